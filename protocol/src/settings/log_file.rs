//! Log rotation: if standard error is a file, it follows the name that the file had at the start.

use std::fs;
use std::io::{self, Stderr};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use rustix::fs::{Mode, OFlags};

const STANDARD_ERROR: &str = "/proc/self/fd/2";
const STANDARD_OUTPUT: &str = "/proc/self/fd/1";

/// `None` for a terminal, a pipe or a socket.
static PATH: LazyLock<Option<PathBuf>> = LazyLock::new(|| {
    let path = fs::read_link(STANDARD_ERROR).ok()?;
    (path.is_file() && identity(&path) == identity(STANDARD_ERROR)).then_some(path)
});

/// Returns the function that gives the output for each line. It notices a new file without a signal.
pub(super) fn writer() -> impl Fn() -> Stderr {
    LazyLock::force(&PATH);
    || {
        // If this fails, the line goes to the old file.
        drop(follow(false));
        io::stderr()
    }
}

/// Continues in a new file, if the old one was moved or deleted.
pub(super) fn reopen() -> io::Result<()> {
    follow(true)
}

fn follow(create: bool) -> io::Result<()> {
    let Some(path) = &*PATH else { return Ok(()) };
    let old = identity(STANDARD_ERROR);
    if identity(path) == old {
        return Ok(());
    }
    // Another user may be able to put a link or a pipe there, for example in /tmp.
    let flags =
        OFlags::WRONLY | OFlags::APPEND | OFlags::CLOEXEC | OFlags::NOFOLLOW | OFlags::NONBLOCK;
    let flags = if create { flags | OFlags::CREATE } else { flags };
    let file = rustix::fs::open(path, flags, Mode::RUSR | Mode::WUSR)?;
    if identity(STANDARD_OUTPUT) == old {
        rustix::stdio::dup2_stdout(&file)?;
    }
    Ok(rustix::stdio::dup2_stderr(&file)?)
}

fn identity(path: impl AsRef<Path>) -> Option<(u64, u64)> {
    fs::metadata(path).ok().map(|file| (file.dev(), file.ino()))
}
