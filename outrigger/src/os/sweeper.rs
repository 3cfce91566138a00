//! A second process that removes temporary files when this one has ended, in whatever way.
//!
//! Its input has their paths, each after [`REMOVE`] or [`KEEP`], and ended by a zero byte. The end of that input is its signal.

use std::ffi::OsStr;
use std::fs;
use std::io::{self, BufRead, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, Stdio};
use std::sync::LazyLock;
use std::time::Duration;

use tempfile::TempDir;

use crate::os::signals::StopSignals;
use crate::os::waiting::{pause, runtime};

/// This program is the sweeper if it is started under this name. `pkill outrigger` misses it.
pub(crate) const NAME: &str = "temp-sweeper";
/// A process that is ending can still create files in a directory.
const ATTEMPTS: u32 = 50;
const INTERVAL: Duration = Duration::from_millis(100);
const REMOVE: u8 = b'-';
const KEEP: u8 = b'+';

/// The path must have a random name. Without a sweeper, only a regular end removes it.
pub(crate) fn remove_at_exit(path: &Path) {
    tell(REMOVE, path);
}

/// Takes back [`remove_at_exit`], for a path that another process goes on to use.
pub(crate) fn keep(path: &Path) {
    tell(KEEP, path);
}

fn tell(order: u8, path: &Path) {
    static SWEEPER: LazyLock<io::Result<Child>> = LazyLock::new(|| {
        let mut command = Command::new(protocol::internal::system::own_file()?);
        command.arg0(NAME).process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()
    });
    if let Ok(Child { stdin: Some(input), .. }) = &*SWEEPER {
        drop((&*input).write_all(&[&[order], path.as_os_str().as_bytes(), b"\0"].concat()));
    }
}

/// Returns a temporary directory that only this user can read.
pub(crate) fn private_directory(purpose: &str) -> io::Result<TempDir> {
    private_directory_in(&std::env::temp_dir(), purpose)
}

pub(crate) fn private_directory_in(parent: &Path, purpose: &str) -> io::Result<TempDir> {
    let (prefix, mode) = (format!("outrigger-{purpose}-"), fs::Permissions::from_mode(0o700));
    let directory =
        tempfile::Builder::new().prefix(&prefix).permissions(mode).tempdir_in(parent)?;
    remove_at_exit(directory.path());
    Ok(directory)
}

pub(crate) fn main() -> ExitCode {
    // `top` would show "exe".
    drop(fs::write("/proc/self/comm", NAME));
    // A service manager sends its signal to all processes at once.
    let _survived = runtime().map(|runtime| runtime.block_on(async { StopSignals::listen() }));
    let mut paths: Vec<PathBuf> = Vec::new();
    for line in io::stdin().lock().split(0).map_while(Result::ok) {
        let Some((&order, path)) = line.split_first() else { continue };
        let path = Path::new(OsStr::from_bytes(path));
        paths.retain(|known| known != path && known.exists());
        if order == REMOVE {
            paths.push(path.to_owned());
        }
    }
    for _ in 0..ATTEMPTS {
        paths.retain(|path| path.exists());
        if paths.is_empty() {
            return ExitCode::SUCCESS;
        }
        for path in &paths {
            drop(fs::remove_file(path).or_else(|_| fs::remove_dir_all(path)));
        }
        pause(INTERVAL);
    }
    ExitCode::FAILURE
}
