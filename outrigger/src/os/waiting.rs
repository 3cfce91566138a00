//! How a command waits. Most commands are plain threads, and start a runtime only to talk to nodes.

use std::io;
use std::time::Duration;

use tokio::runtime::Runtime;

pub(crate) fn runtime() -> io::Result<Runtime> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()
}

/// Blocks this thread, for example between two checks of a process.
#[allow(clippy::disallowed_methods, reason = "the caller checks a condition and a deadline")]
pub(crate) fn pause(time: Duration) {
    std::thread::sleep(time);
}
