//! Log rotation: if standard error is a file, it follows the name that the file had at the start.

use std::fs::{self, File};
use std::io::{self, Stderr};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use rustix::fs::{Mode, OFlags};
use rustix::process::geteuid;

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
    let file = open(path, create, &[0, geteuid().as_raw(), fs::metadata(STANDARD_ERROR)?.uid()])?;
    if identity(STANDARD_OUTPUT) == old {
        rustix::stdio::dup2_stdout(&file)?;
    }
    Ok(rustix::stdio::dup2_stderr(&file)?)
}

/// Opens only a plain file of one of the `owners`. Another user may be able to put a file, a link or
/// a pipe at the path, for example in /tmp.
fn open(path: &Path, create: bool, owners: &[u32]) -> io::Result<File> {
    let flags =
        OFlags::WRONLY | OFlags::APPEND | OFlags::CLOEXEC | OFlags::NOFOLLOW | OFlags::NONBLOCK;
    let flags = if create { flags | OFlags::CREATE } else { flags };
    let file = File::from(rustix::fs::open(path, flags, Mode::RUSR | Mode::WUSR)?);
    let found = file.metadata()?;
    if found.is_file() && found.nlink() == 1 && owners.contains(&found.uid()) {
        return Ok(file);
    }
    Err(io::Error::other(format!("{} is not a plain file of this user", path.display())))
}

fn identity(path: impl AsRef<Path>) -> Option<(u64, u64)> {
    fs::metadata(path).ok().map(|file| (file.dev(), file.ino()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_continues_only_in_a_plain_file_of_a_known_user() {
        let (root, user) = (tempfile::tempdir().unwrap(), geteuid().as_raw());
        let [file, soft, hard, pipe] = ["a", "b", "c", "d"].map(|name| root.path().join(name));
        open(&file, true, &[user]).unwrap();
        open(&file, false, &[user + 1]).unwrap_err();
        std::os::unix::fs::symlink(&file, &soft).unwrap();
        open(&soft, true, &[user]).unwrap_err();
        fs::hard_link(&file, &hard).unwrap();
        open(&hard, true, &[user]).unwrap_err();
        rustix::fs::mkfifoat(rustix::fs::CWD, &pipe, Mode::RWXU).unwrap();
        let _reader = File::options().read(true).write(true).open(&pipe).unwrap();
        open(&pipe, true, &[user]).unwrap_err();
    }
}
