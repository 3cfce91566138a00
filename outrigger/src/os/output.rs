//! Prints to a terminal or a pipe that may have been closed.

use std::io::{self, Write};
use std::process::ExitCode;

use anyhow::{Result, bail};

use super::error::CommandError;

/// Prints text. Continues if the terminal or the pipe was closed.
pub(crate) fn print(text: &str) {
    let mut out = io::stdout().lock();
    drop(out.write_all(text.as_bytes()).and_then(|()| out.flush()));
}

/// Returns each of these lines as a warning.
pub(crate) fn as_warnings(lines: &[u8]) -> String {
    String::from_utf8_lossy(lines).lines().flat_map(|it| ["warning: ", it, "\n"]).collect()
}

/// Prints a line to standard error. If that fails, the exit code still tells the result.
pub(crate) fn eprint_line(line: &str) {
    drop(writeln!(io::stderr(), "{line}"));
}

/// Prints a line.
///
/// # Errors
/// [`CommandError::Interrupted`] if the reader, such as `head`, has closed the pipe.
pub(crate) fn print_line(line: &str) -> Result<()> {
    match io::stdout().lock().write_all(format!("{line}\n").as_bytes()) {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => bail!(CommandError::Interrupted),
        other => Ok(other?),
    }
}

/// Prints the last line of a command that has succeeded.
///
/// # Errors
/// As for [`print_line`].
pub(crate) fn succeed_with(line: &str) -> Result<ExitCode> {
    print_line(line).map(|()| ExitCode::SUCCESS)
}
