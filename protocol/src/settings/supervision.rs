//! A daemon stops when its supervisor ends, even if the supervisor was killed.

use std::io::{self, Write};
use std::os::fd::OwnedFd;
use std::thread;

use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::retry_on_intr;
use rustix::process::{
    Pid, PidfdFlags, Signal, getpid, getppid, kill_process, pidfd_open,
    set_parent_process_death_signal,
};

/// Environment variable with the process id of the supervisor.
pub const SUPERVISOR_VARIABLE: &str = "OUTRIGGER_SUPERVISOR";

/// Arranges that this process gets SIGTERM when its supervisor ends. Returns false, and prints why,
/// if the supervisor has ended already or cannot be watched.
pub fn stop_with_supervisor() -> bool {
    let supervisor = std::env::var(SUPERVISOR_VARIABLE).ok();
    let Some(supervisor) = supervisor.and_then(|pid| Pid::from_raw(pid.parse().ok()?)) else {
        return true;
    };
    // If this fails, the daemon still works. It only outlives a killed supervisor.
    let _ = set_parent_process_death_signal(Some(Signal::TERM));
    if getppid() == Some(supervisor) {
        return true;
    }
    // The parent is a wrapper, such as a shell script. It can outlive the supervisor.
    let handle = pidfd_open(supervisor, PidfdFlags::empty()).map_err(io::Error::from);
    let Err(error) = handle.and_then(watch) else { return true };
    let pid = supervisor.as_raw_nonzero();
    drop(writeln!(
        io::stderr(),
        "stopping: cannot watch the supervisor ({SUPERVISOR_VARIABLE}={pid}): {error}"
    ));
    false
}

fn watch(supervisor: OwnedFd) -> io::Result<()> {
    let wait = move || {
        retry_on_intr(|| poll(&mut [PollFd::new(&supervisor, PollFlags::IN)], None))?;
        kill_process(getpid(), Signal::TERM)
    };
    thread::Builder::new().name("supervision".to_owned()).spawn(wait).map(drop)
}
