//! Makes sure that one copy of a program runs.
//!
//! A program can outlive a `state-machine` that was killed, and still change its data. So it
//! inherits a locked file, by which the next `state-machine` recognises and kills it. A process id
//! alone proves nothing, because the system reuses ids.
//!
//! A daemon that the program has started can inherit the lock, too. It has its own session, and is
//! no part of the program. It keeps the old file, and the next copy gets a new one.

use std::fs::{self, File, Metadata, TryLockError};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use rustix::event::PollFlags;
use rustix::io::{Errno, FdFlags};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use tracing::warn;

use super::error::ProgramError;
use super::process::wait_for;
use super::processes::Seen;

const DOING: &str = "lock the program's directory";
/// Longest wait for the end of a killed process.
const KILL_WAIT: Duration = Duration::from_secs(1);

/// Returns the locked file. Each process that starts while it is open inherits it.
pub(super) fn acquire(path: &Path) -> Result<File, ProgramError> {
    let open = || File::options().write(true).create(true).truncate(false).open(path);
    let mut file = open().map_err(ProgramError::system(DOING))?;
    match file.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            let earlier = earlier_copy(path).map_err(ProgramError::system(DOING))?;
            if !earlier.is_empty() {
                let killed = earlier.iter().try_for_each(kill);
                killed.map_err(ProgramError::system("kill an earlier copy of the program"))?;
                return Err(ProgramError::Leftover);
            }
            file =
                fs::remove_file(path).and_then(|()| open()).map_err(ProgramError::system(DOING))?;
            file.try_lock().map_err(ProgramError::system(DOING))?;
        }
        Err(TryLockError::Error(error)) => return Err(ProgramError::system(DOING)(error)),
    }
    file.set_len(0).map_err(ProgramError::system(DOING))?;
    rustix::io::fcntl_setfd(&file, FdFlags::empty()).map_err(ProgramError::system(DOING))?;
    Ok(file)
}

/// Writes id, session and start of the program into the file. Call it before the first request.
pub(super) fn record(mut file: File, id: u32) -> Result<(), ProgramError> {
    let more = Seen::with_id(id).map(|program| format!(" {} {}", program.session, program.start));
    file.write_all(format!("{id}{}", more.unwrap_or_default()).as_bytes())
        .map_err(ProgramError::system("write the program's lock"))
}

/// Returns the processes of the program that the locked file names.
fn earlier_copy(path: &Path) -> io::Result<Vec<Seen>> {
    let (text, lock) = (fs::read(path)?, path.metadata()?);
    let text = String::from_utf8_lossy(&text);
    let mut numbers = text.split_whitespace().map(|number| number.parse::<u64>().ok());
    let [id, session, start] = std::array::from_fn(|_| numbers.next().flatten());
    let is_in_group = |process: &Seen| Some(process.group.into()) == id;
    let is_proven = |process: &Seen| {
        (Some(process.id.into()), Some(process.start)) == (id, start) || holds(process, &lock)
    };
    let mut processes: Vec<_> = Seen::all().collect();
    if !processes.iter().any(|process| process.id == std::process::id()) {
        return Err(io::Error::other("another process has the lock, and /proc cannot be read"));
    }
    // A wrapper such as `timeout` runs the program in another group of the same session.
    processes.retain(|process| is_in_group(process) || Some(process.session.into()) == session);
    let is_our_group = processes.iter().any(|process| is_in_group(process) && is_proven(process));
    processes.retain(|process| is_our_group && is_in_group(process) || is_proven(process));
    Ok(processes)
}

/// Whether a process holds the lock of this file. To have the file open is not enough.
fn holds(process: &Seen, lock: &Metadata) -> bool {
    fs::read_dir(process.file("fd")).into_iter().flatten().flatten().any(|open| {
        let info = fs::read_to_string(process.file("fdinfo").join(open.file_name()));
        let is_same = |file: Metadata| (file.dev(), file.ino()) == (lock.dev(), lock.ino());
        info.is_ok_and(|info| info.contains("\nlock:"))
            && fs::metadata(open.path()).is_ok_and(is_same)
    })
}

fn kill(process: &Seen) -> Result<(), Errno> {
    let id = Pid::from_raw(process.id.cast_signed()).ok_or(Errno::INVAL)?;
    let killed = pidfd_open(id, PidfdFlags::empty()).and_then(|handle| {
        // From here on, the handle names one process, even if its id is reused.
        if Seen::with_id(process.id) == Some(*process) {
            pidfd_send_signal(&handle, Signal::KILL)?;
            warn!(pid = process.id, "killed a process of an earlier copy of the program");
            wait_for(handle.as_fd(), PollFlags::IN, KILL_WAIT);
        }
        Ok(())
    });
    if killed == Err(Errno::SRCH) { Ok(()) } else { killed }
}
