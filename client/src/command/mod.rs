//! The `raft-client` command.

mod access;
mod arguments;
mod brakes;
mod cli;
mod common;
mod effects;
mod error;
mod explain;
mod health;
mod history;
mod input;
mod keeper;
mod kv;
mod later_effects;
mod lock;
mod log;
mod measure;
mod naming;
mod nodes;
mod operations;
mod output;
mod own_tables;
mod program;
mod quoting;
mod read;
mod results;
mod rotation;
mod rows;
mod run;
mod selection;
mod sql;
mod status;
mod timers;
mod top;
mod watch;
mod workflows;

use std::ffi::OsString;
use std::io::{self, IsTerminal, Write};
use std::path::Path;
use std::process::ExitCode;

use clap::CommandFactory;
use tracing_subscriber::EnvFilter;

use crate::Endpoint;
use crate::endpoints::Sources;
pub use arguments::matches;
use error::CliError;
pub use keeper::LOCK_KEEPER;
pub use keeper::upload::upload;
pub use log::ReadArchive;
use output::Format;
pub use results::{Each, LogSource, ReadResults};

/// Runs the command with these arguments. The first one is the name of the program.
// The calling crate compiles this, and every `async fn` of the commands with it. For `cargo install`,
// that crate is not optimised, which is much quicker to build.
#[inline]
pub fn main(arguments: &[OsString]) -> ExitCode {
    let read_archive: ReadArchive =
        |_, _, _| anyhow::bail!("raft-client reads no archives. Use `outrigger log`");
    main_with(arguments, read_archive, None)
}

/// Like [`main`], in a program that can read archives, and maybe the results in a log.
#[inline]
pub fn main_with(
    arguments: &[OsString],
    read_archive: ReadArchive,
    read_results: Option<ReadResults>,
) -> ExitCode {
    if arguments.first().is_some_and(|name| name == LOCK_KEEPER) {
        return keeper::main(&arguments[1..]);
    }
    let mut cli = match arguments::parse(arguments) {
        Ok(cli) => cli,
        Err(error) if error.use_stderr() && arguments::asks_for_json(arguments) => {
            return fail(Format::Json, &CliError::Usage(error.render().to_string()));
        }
        // Prints help and version, too.
        Err(error) => error.exit(),
    };
    let filter = EnvFilter::try_from_default_env();
    tracing_subscriber::fmt()
        .with_env_filter(filter.unwrap_or_else(|_unset| EnvFilter::new("error")))
        .with_ansi(io::stderr().is_terminal())
        .with_writer(io::stderr)
        .init();
    cli.verb.warning().into_iter().for_each(warn);
    let format = cli.common.output;
    let finish = |outcome: Result<output::Report, CliError>| match outcome {
        Ok(report) if report.is_silent => ExitCode::from(report.exit_code),
        Ok(report) => match print(&report.text(format)) {
            Ok(()) => ExitCode::from(report.exit_code),
            Err(error) => fail(Format::Human, &CliError::Print(error)),
        },
        Err(failure) => fail(format, &failure),
    };
    if let cli::Verb::Log(log) = &mut cli.verb {
        log.read_results = read_results;
    }
    if let cli::Verb::Log(log) = &cli.verb
        && let Some(archive) = &log.archive
    {
        return finish(log.print_archive(read_archive, archive, format));
    }
    run::run(cli, finish)
}

/// Whether the command goes to the default endpoint, and any other node of that cluster could answer it.
pub fn can_leave_default_node(arguments: &[OsString]) -> bool {
    let Ok(cli::Cli { common, verb }) = arguments::parse(arguments) else { return false };
    verb.suits_any_node() && Sources::new(common.endpoints, common.endpoints_file).are_unset()
}

/// Returns the nodes to which the command goes, unless it has a token or names a key file.
pub fn endpoints_without_credentials(arguments: &[OsString]) -> Option<Vec<Endpoint>> {
    let cli::Cli { common, verb } = arguments::parse(arguments).ok()?;
    if common.key_file.is_some() || common.token().is_some() {
        return None;
    }
    run::endpoints(&common, &verb).ok()
}

/// Returns the definition of all arguments.
pub fn definition() -> clap::Command {
    cli::Cli::command()
}

fn fail(format: Format, failure: &CliError) -> ExitCode {
    let printed = match format {
        // One write, so that the lines of parallel clients do not mix.
        Format::Human => {
            io::stderr().write_all(format!("{}: {failure}\n", program_name()).as_bytes())
        }
        Format::Json => print(output::explain_json(failure).as_bytes()),
    };
    // If this cannot be printed either, the exit code still tells the result.
    drop(printed);
    ExitCode::from(failure.exit_code())
}

/// The command works without its warnings.
fn warn(text: &str) {
    drop(writeln!(io::stderr(), "{}: warning: {text}", program_name()));
}

/// Returns the name by which the user called this program.
fn program_name() -> String {
    let path = std::env::args_os().next().unwrap_or_default();
    let name = Path::new(&path).file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

fn print(text: &[u8]) -> io::Result<()> {
    let mut out = io::stdout().lock();
    match out.write_all(text).and_then(|()| out.flush()) {
        // The reader closed the pipe, such as `head`.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        other => other,
    }
}
