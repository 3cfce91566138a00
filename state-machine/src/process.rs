//! The whole `state-machine` process, as functions for `main`.

use std::io;
use std::path::Path;
use std::process::ExitCode;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use protocol::settings::{self, DaemonSettings, Loaded};
use tokio::signal::unix::{SignalKind, signal};
use tracing::error;

use crate::daemon::{self, DaemonError};
use crate::machine::{Machine, MachineError};
use crate::settings::{Flags, ProcessFlags};

/// Runs the program `state-machine`.
pub fn main() -> ExitCode {
    settings::main(|loaded: Loaded<Flags>| run(loaded, daemon::run))
}

/// Runs a process that takes the place of `state-machine`, with your state machine.
///
/// It reads the same settings (`--help`), and stops at SIGTERM. Return the exit code from `main`:
///
/// ```no_run
/// # use state_machine::register::Register as Bank;
/// fn main() -> std::process::ExitCode {
///     state_machine::serve(Bank::default())
/// }
/// ```
pub fn serve(machine: impl Machine) -> ExitCode {
    settings::main(|loaded: Loaded<ProcessFlags>| {
        run(loaded, |config, stop| daemon::run_machine(config, |_| Ok(machine), stop))
    })
}

/// Like [`serve`], for a state machine with files. `open` gets the directory for them.
///
/// After [`MachineError::Damaged`], the files are moved aside, and the process ends with code 1. At
/// the next start, raft rebuilds the state. A second time within ten minutes, the code is 11.
pub fn open_and_serve<M: Machine>(open: impl FnOnce(&Path) -> Result<M, MachineError>) -> ExitCode {
    let open = |directory: &Path| Ok(open(directory)?);
    settings::main(|loaded: Loaded<ProcessFlags>| {
        run(loaded, |config, stop| daemon::run_with_files(config, open, stop))
    })
}

/// Runs a process until SIGTERM or SIGINT. Returns its exit code.
#[tokio::main(flavor = "current_thread")]
async fn run<S: DaemonSettings + 'static, P: Future<Output = Result<(), DaemonError>>>(
    loaded: Loaded<S>,
    process: impl FnOnce(S::Config, BoxFuture<'static, ()>) -> P,
) -> u8 {
    let (stop, hangups) = match (stop_signal(), loaded.reload_on_sighup()) {
        (Ok(stop), Ok(hangups)) => (stop, hangups),
        (Err(error), _) | (_, Err(error)) => {
            error!("cannot listen for signals: {error}");
            return 1;
        }
    };
    tokio::spawn(hangups);
    match process(loaded.config, stop).await {
        Ok(()) => 0,
        Err(error) => {
            error!("{error}");
            error.exit_code()
        }
    }
}

/// Resolves at the first SIGTERM or SIGINT.
fn stop_signal() -> io::Result<BoxFuture<'static, ()>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let stop = async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    };
    Ok(stop.boxed())
}
