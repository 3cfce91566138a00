//! A backup that a signal cuts short has failed, and the nodes must learn that.

use std::process::{self, ExitCode};
use std::sync::atomic::Ordering;
use std::thread;

use anyhow::{Result, anyhow};
use tokio::sync::oneshot;

use super::Save;
use crate::os::output::eprint_line;
use crate::os::signals::StopSignals;
use crate::os::waiting::runtime;

const REASON: &str = "`save` was stopped by a signal before the backup was complete";

/// Does the work. A signal ends this process; the keeper and the sweeper then clean up.
pub(super) fn reported(save: &Save, work: impl FnOnce() -> Result<ExitCode>) -> Result<ExitCode> {
    let runtime = runtime()?;
    let mut signals = runtime.block_on(async { StopSignals::listen() })?;
    thread::scope(|scope| {
        let (_works, done) = oneshot::channel::<()>();
        scope.spawn(move || {
            let is_stopped = runtime.block_on(async {
                tokio::select! {
                    () = signals.recv() => true,
                    _ = done => false,
                }
            });
            if is_stopped {
                #[expect(
                    clippy::exit,
                    reason = "the work can wait in a call that nothing interrupts"
                )]
                process::exit(stop(save));
            }
        });
        work()
    })
}

/// Returns the exit code. A schedule may be stopped between two backups.
fn stop(save: &Save) -> i32 {
    if !save.is_at_work.load(Ordering::Relaxed) {
        return save.every.is_none_or(|every| every.is_zero()).into();
    }
    eprint_line(&format!("outrigger: {REASON}"));
    if let Ok(source) = save.source.find() {
        save.tell(&source, Err(anyhow!(REASON)));
    }
    1
}
