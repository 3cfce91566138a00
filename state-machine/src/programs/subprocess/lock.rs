//! Makes sure that one copy of a program runs.
//!
//! A program can outlive a `state-machine` that was killed, and still change its data. So it
//! inherits a locked file, by which the next `state-machine` recognises and kills it. A process id
//! alone proves nothing, because the system reuses ids.
//!
//! A daemon that the program has started can inherit the lock, too. It has its own session and
//! its own standard input, and is no part of the program. It keeps the old file, and the next copy
//! gets a new one.
//!
//! An effect may leave no daemon behind, because that could still act beside the next attempt. Its
//! descendants are known by their parent, or by a variable that they inherit.

use std::fs::{self, File, Metadata, TryLockError};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Child;
use std::time::{Duration, UNIX_EPOCH};

use protocol::internal::system;
use rustix::event::PollFlags;
use rustix::io::{Errno, FdFlags};
use rustix::process::Pid;
use tracing::warn;

use super::error::ProgramError;
use super::processes::{Seen, wait_for};

/// Name of the locked file, in the directory of a state machine.
pub(crate) const LOCK_FILE: &str = "program.lock";
pub(super) const OWNER_VARIABLE: &str = "STARTED_BY_OUTRIGGER_IN";

const DOING: &str = "lock the program's directory";
const HIDDEN: &str = "a process that this user cannot inspect holds program.lock. It may be an \
    earlier copy of the program: end it. If it is not, delete the file";
/// Longest wait for the end of a killed process.
const KILL_WAIT: Duration = Duration::from_secs(1);
/// A process can start another one just before it dies.
const KILL_ROUNDS: usize = 10;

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

/// Kills the program that holds this lock, if there is one.
pub(crate) fn end_holder(path: &Path) {
    if File::open(path).is_ok_and(|file| matches!(file.try_lock(), Err(TryLockError::WouldBlock)))
        && let Ok(holders) = earlier_copy(path)
    {
        // The next `acquire` tries again, and reports an error.
        let _ = holders.iter().try_for_each(kill);
    }
}

/// Names the directory of a lock. Its path could be the same in another container, and its inode
/// that of a deleted one.
pub(super) fn owner(path: &Path) -> Option<String> {
    let directory = path.parent()?.metadata().ok()?;
    let birth = directory.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    Some(format!(
        "{}:{}:{}",
        directory.dev(),
        directory.ino(),
        birth.unwrap_or_default().as_nanos()
    ))
}

/// Returns all that was started under this lock, also daemons, unless they have lost both their
/// parent and their environment.
pub(super) fn descendants(path: &Path) -> Vec<Seen> {
    let Some(owner) = owner(path) else { return Vec::new() };
    let owner = format!("{OWNER_VARIABLE}={owner}");
    let is_ours = |process: &Seen| {
        let variables = fs::read(process.file("environ")).unwrap_or_default();
        variables.split(|byte| *byte == 0).any(|variable| variable == owner.as_bytes())
    };
    let (mut found, mut others): (Vec<_>, Vec<_>) = Seen::all().partition(is_ours);
    let mut next = 0;
    while let Some(&Seen { id, .. }) = found.get(next) {
        found.extend(others.extract_if(.., |process| process.parent == id));
        next += 1;
    }
    found
}

/// Calls `end_program`, and kills the [`descendants`] that are left.
pub(super) fn end_descendants(path: &Path, end_program: impl FnOnce()) {
    let before = descendants(path);
    end_program();
    for process in &before {
        // It may belong to another user.
        let _ = kill_quietly(process);
    }
    for _ in 0..KILL_ROUNDS {
        if descendants(path).iter().filter(|it| kill_quietly(it) == Ok(true)).count() == 0 {
            return;
        }
    }
}

/// Writes id, session, start and input pipe of the program into the file. Call it before the first
/// request.
pub(super) fn record(mut file: File, program: &Child) -> Result<(), ProgramError> {
    let mut numbers = vec![program.id().to_string()];
    if let Some(seen) = Seen::with_id(program.id()) {
        numbers.extend([seen.session.to_string(), seen.start.to_string()]);
        let pipe = program.stdin.as_ref().and_then(|pipe| rustix::fs::fstat(pipe).ok());
        numbers.extend(pipe.map(|pipe| pipe.st_ino.to_string()));
    }
    file.write_all(numbers.join(" ").as_bytes())
        .map_err(ProgramError::system("write the program's lock"))
}

/// Returns the processes of the program that the locked file names. None, if only daemons hold it.
fn earlier_copy(path: &Path) -> io::Result<Vec<Seen>> {
    let (text, lock) = (fs::read(path)?, path.metadata()?);
    let text = String::from_utf8_lossy(&text);
    let mut numbers = text.split_whitespace().map(|number| number.parse::<u64>().ok());
    let [id, session, start, pipe] = std::array::from_fn(|_| numbers.next().flatten());
    let mut processes: Vec<_> = Seen::all().collect();
    let holders: Vec<_> = processes.iter().copied().filter(|seen| holds(seen, &lock)).collect();
    let is_in_group = |process: &Seen| Some(process.group.into()) == id;
    let is_proven = |process: &Seen| {
        (Some(process.id.into()), Some(process.start)) == (id, start) || holders.contains(process)
    };
    let reads_requests = |process: &Seen| {
        let input = fs::read_link(process.file("fd/0")).unwrap_or_default();
        pipe.is_some_and(|pipe| input == Path::new(&format!("pipe:[{pipe}]")))
    };
    // A wrapper can run the program in another group (`timeout`), or in another session (`su -c`).
    processes.retain(|process| {
        is_in_group(process) || Some(process.session.into()) == session || reads_requests(process)
    });
    let is_our_group = processes.iter().any(|process| is_in_group(process) && is_proven(process));
    processes.retain(|process| is_our_group && is_in_group(process) || is_proven(process));
    if processes.is_empty() && holders.is_empty() {
        // The holder may have ended meanwhile.
        File::open(path)?.try_lock().map_err(|_locked| io::Error::other(HIDDEN))?;
    }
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
    if kill_quietly(process)? {
        warn!(pid = process.id, "killed a process of an earlier copy of the program");
    }
    Ok(())
}

/// Returns whether the process was still there.
fn kill_quietly(process: &Seen) -> Result<bool, Errno> {
    let id = Pid::from_raw(process.id.cast_signed()).ok_or(Errno::INVAL)?;
    let killed = system::process_handle(id).and_then(|handle| {
        // From here on, the handle names one process, even if its id is reused.
        let is_there = Seen::with_id(process.id).is_some_and(|it| it.start == process.start);
        if is_there {
            system::kill(&handle)?;
            wait_for(handle.as_fd(), PollFlags::IN, KILL_WAIT);
        }
        Ok(is_there)
    });
    if killed == Err(Errno::SRCH) { Ok(false) } else { killed }
}

#[cfg(test)]
mod tests {
    use std::io::IoSlice;
    use std::mem::MaybeUninit;
    use std::os::unix::net::UnixStream;

    use rustix::net::{SendAncillaryBuffer, SendAncillaryMessage, SendFlags, sendmsg};

    use super::*;

    #[test]
    fn lock_of_a_hidden_process_is_not_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("program.lock");
        let file = File::create(&path).unwrap();
        file.lock().unwrap();
        // While a file waits in a socket, `/proc` shows no process that has it.
        let (socket, _other_end) = UnixStream::pair().unwrap();
        {
            let (files, mut space) = ([file.as_fd()], [MaybeUninit::uninit(); 64]);
            let mut control = SendAncillaryBuffer::new(&mut space);
            assert!(control.push(SendAncillaryMessage::ScmRights(&files)));
            sendmsg(&socket, &[IoSlice::new(b"x")], &mut control, SendFlags::empty()).unwrap();
        }
        drop(file);
        // A process that another test is starting can have a copy.
        while Seen::all().any(|process| holds(&process, &path.metadata().unwrap())) {}
        assert!(acquire(&path).unwrap_err().to_string().contains(HIDDEN));
    }
}
