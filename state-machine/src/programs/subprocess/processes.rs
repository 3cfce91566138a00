//! The processes of this system, as `/proc` shows them, and the means to wait for one.

use std::fs;
use std::os::fd::BorrowedFd;
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::error::ProgramError;

/// A process that has not ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Seen {
    pub(super) id: u32,
    pub(super) parent: u32,
    pub(super) group: u32,
    pub(super) session: u32,
    /// In clock ticks since the boot. Distinguishes processes that had the same id.
    pub(super) start: u64,
}

impl Seen {
    pub(super) fn all() -> impl Iterator<Item = Seen> {
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        entries.filter_map(|entry| Seen::with_id(entry.file_name().to_str()?.parse().ok()?))
    }

    pub(super) fn with_id(id: u32) -> Option<Seen> {
        let stat = fs::read(format!("/proc/{id}/stat")).ok()?;
        let stat = String::from_utf8_lossy(&stat);
        // The fields after the name, see proc_pid_stat(5).
        let fields: Vec<_> = stat.rsplit_once(") ")?.1.split(' ').collect();
        let start = fields.get(19)?.parse().ok()?;
        let (group, session) = (fields[2].parse().ok()?, fields[3].parse().ok()?);
        (fields[0] != "Z").then_some(Seen {
            id,
            parent: fields[1].parse().ok()?,
            group,
            session,
            start,
        })
    }

    pub(super) fn file(&self, name: &str) -> PathBuf {
        format!("/proc/{}/{name}", self.id).into()
    }
}

pub(crate) fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> Result<(), ProgramError> {
    let thread = thread::Builder::new().name(name.to_owned()).spawn(work);
    thread.map(drop).map_err(ProgramError::system("start a thread"))
}

/// Waits until the file is ready, at most `limit`. Returns whether it is.
pub(super) fn wait_for(file: BorrowedFd<'_>, flags: PollFlags, limit: Duration) -> bool {
    let limit = Timespec::try_from(limit).ok();
    let ready = poll(&mut [PollFd::from_borrowed_fd(file, flags)], limit.as_ref());
    ready.is_ok_and(|files| files > 0)
}
