//! The main function of the `raft` process: settings, logs, signals, exit code.

use std::process::ExitCode;

use protocol::settings::{self, Loaded};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio::time::timeout;

use super::{RunError, RunMode, STOP_TIMEOUT, effects_grace};
use crate::fatal::FatalError;
use crate::offline;
use crate::settings::Settings;

/// Runs the program `raft`.
pub fn main() -> ExitCode {
    if let Some(code) = offline::main(std::env::args_os()) {
        return code;
    }
    settings::main::<Settings>(|loaded| match start(loaded).map_err(RunError::or_shortage) {
        Ok(()) => 0,
        Err(error) => {
            tracing::error!("{error}");
            error.exit_code()
        }
    })
}

fn start(loaded: Loaded<Settings>) -> Result<(), RunError> {
    let runtime = protocol::shortage::runtime()?;
    let outcome = runtime.block_on(async {
        let (mode, modes) = watch::channel(RunMode::Run);
        let (leaves, leave_limit) = (loaded.config.leave_on_terminate, loaded.config.leave_timeout);
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        protocol::task::spawn(loaded.reload_on_sighup()?);
        let running = super::run(loaded.config, modes);
        tokio::pin!(running);
        let stop_limit = effects_grace() + STOP_TIMEOUT;
        let too_slow = || Err(FatalError::TooSlow.into());
        let leave = tokio::select! {
            outcome = &mut running => return outcome,
            _ = interrupt.recv() => false,
            _ = terminate.recv() => leaves,
        };
        if leave {
            mode.send_replace(RunMode::Leave);
            tokio::select! {
                outcome = timeout(leave_limit + stop_limit, &mut running) => {
                    return outcome.unwrap_or_else(|_elapsed| too_slow());
                }
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
            }
        }
        tracing::info!("stopping; syncing the log");
        mode.send_replace(RunMode::Stop);
        timeout(stop_limit, running).await.unwrap_or_else(|_elapsed| too_slow())
    });
    // The remaining tasks have nothing to finish.
    runtime.shutdown_background();
    outcome
}
