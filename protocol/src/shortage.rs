//! Shortages that pass: no free file descriptor, memory or thread.
//!
//! They are neither damage nor a wrong setting. A process waits for a short time. Then it ends with
//! [`EXIT_CODE`], which frees what it holds itself, and its supervisor restarts it.

use std::io;
use std::panic::catch_unwind;
use std::time::{Duration, Instant};

use rustix::io::Errno;
use tokio::runtime::{Builder, Runtime};

/// Exit code of a process that a shortage has ended.
pub const EXIT_CODE: u8 = 16;
/// The end of the last message of such a process.
pub const ADVICE: &str = "File descriptors, memory or threads are used up. No data is lost: start \
    again. If this repeats, raise the limit (ulimit -n, ulimit -u, fs.file-max, memory)";

/// Longest wait. It must end well within the time that a process has to stop.
const PATIENCE: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(20);

/// Whether the system reports a shortage. An error that wraps another one never does.
pub fn is_cause_of(error: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(Errno::MFILE | Errno::NFILE | Errno::NOMEM | Errno::NOBUFS | Errno::AGAIN)
    )
}

/// Repeats `attempt` during a shortage. Blocks for up to 3 s. Never use it for a sync.
///
/// # Errors
/// The error of the last attempt.
#[allow(clippy::disallowed_methods, reason = "the system does not tell when a shortage ends")]
pub fn retry<T>(mut attempt: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    match attempt() {
        Err(error) if is_cause_of(&error) => tracing::warn!(%error, "cannot open a file; retrying"),
        outcome => return outcome,
    }
    let began = Instant::now();
    loop {
        std::thread::sleep(PAUSE);
        match attempt() {
            Err(error) if is_cause_of(&error) && began.elapsed() < PATIENCE => {}
            outcome => return outcome.inspect(|_| tracing::info!("files can be opened again")),
        }
    }
}

/// Builds the runtime of a daemon, which keeps its threads for blocking work. If tokio cannot start
/// one more, it queues the work. But it panics if it has none.
///
/// # Errors
/// A shortage.
pub fn runtime() -> io::Result<Runtime> {
    let built = catch_unwind(|| {
        let runtime =
            Builder::new_current_thread().enable_all().thread_keep_alive(Duration::MAX).build()?;
        drop(runtime.spawn_blocking(|| ()));
        Ok(runtime)
    });
    built.unwrap_or_else(|_panic| Err(Errno::AGAIN.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_shortages_are_retried() {
        for (errno, expected) in
            [(Errno::NFILE, Some(7)), (Errno::NOMEM, Some(7)), (Errno::IO, None)]
        {
            let mut outcomes = [Err(errno.into()), Ok(7)].into_iter();
            assert_eq!(retry(|| outcomes.next().unwrap()).ok(), expected, "{errno}");
        }
    }
}
