//! The whole `member` process, as a function for `main`: settings, log, signals, exit code.
//!
//! Exit codes: 0 stopped · 1 unexpected error · 2 invalid flag or configuration · 3 address not
//! available · 4 data directory not writable or locked · 11 damaged file · 16 no free file
//! descriptor, memory or thread.

use std::pin::pin;
use std::process::ExitCode;
use std::time::Duration;

use protocol::settings::{self, Loaded};
use tokio::signal::unix::{SignalKind, signal};
use tracing::error;

use crate::daemon::{Daemon, DaemonError};
use crate::settings::Flags;

/// Longest wait for open name lookups when the process stops.
const SHUTDOWN_GRACE: Duration = Duration::from_millis(500);

/// Runs the program `member`.
pub fn main() -> ExitCode {
    settings::main::<Flags>(|loaded| match run(loaded).map_err(DaemonError::or_shortage) {
        Ok(()) => 0,
        Err(error) => {
            error!("{error}");
            error.exit_code()
        }
    })
}

fn run(loaded: Loaded<Flags>) -> Result<(), DaemonError> {
    let failed = |what| move |source| DaemonError::System { what, source };
    let runtime = protocol::shortage::runtime().map_err(failed("cannot start the runtime"))?;
    let outcome = runtime.block_on(async {
        let mut terminate =
            signal(SignalKind::terminate()).map_err(failed("cannot listen for SIGTERM"))?;
        let mut interrupt =
            signal(SignalKind::interrupt()).map_err(failed("cannot listen for SIGINT"))?;
        let hangups = loaded.reload_on_sighup().map_err(failed("cannot listen for SIGHUP"))?;
        tokio::spawn(hangups);
        let mut stop = pin!(async {
            tokio::select! {
                _ = terminate.recv() => {}
                _ = interrupt.recv() => {}
            }
        });
        let daemon = tokio::select! {
            () = &mut stop => return Ok(()),
            daemon = Daemon::start(loaded.config) => daemon?,
        };
        daemon.run(stop).await
    });
    runtime.shutdown_timeout(SHUTDOWN_GRACE);
    outcome
}
