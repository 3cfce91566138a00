//! The whole `state-machine` process, as functions for `main`.

use std::env;
use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use protocol::machine::failure::NOT_A_PROGRAM;
use protocol::settings::{self, DaemonSettings, Loaded, SUPERVISOR_VARIABLE};
use protocol::shortage;
use tokio::signal::unix::{SignalKind, signal};
use tracing::error;

use crate::daemon::settings::{Flags, ProcessConfig, ProcessFlags};
use crate::daemon::trials::executable::{self, EXECUTABLE_VARIABLE};
use crate::daemon::{self, DaemonError};
use crate::machine::{Machine, MachineError};
use crate::programs::subprocess::PROGRAM_VARIABLE;

/// Runs the program `state-machine`.
pub fn main() -> ExitCode {
    start(async |it: Loaded<Flags>, stop| {
        let config = it.config;
        match env::var_os(EXECUTABLE_VARIABLE) {
            Some(file) => executable::keep(file, config.process, config.has_versions, stop).await,
            None => daemon::run(config, stop).await.map(|()| 0),
        }
    })
}

/// Runs a process that takes the place of `state-machine`, with your state machine.
///
/// Under `outrigger --executable`, it has versions (`docs/own-state/versions.md`). `main` then also runs for
/// trials, beside the running process. So it must write no file outside of its directory.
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
    start_executable(machine.name(), |config, stop| {
        daemon::run_machine(config, |_| Ok(machine), stop)
    })
}

/// Like [`serve`], for a state machine with files. `open` gets the directory for them.
///
/// After [`MachineError::Damaged`], the files are moved aside, and the process ends with code 1. At
/// the next start, raft rebuilds the state. A second time within ten minutes, the code is 11.
pub fn open_and_serve<M: Machine>(open: impl FnOnce(&Path) -> Result<M, MachineError>) -> ExitCode {
    let open = |directory: &Path| Ok(open(directory)?);
    start_executable("", |config, stop| daemon::run_with_files(config, open, stop))
}

/// Like [`start`], if this version is the one to run. `name` is empty if it is not known yet.
fn start_executable<P: Future<Output = Result<(), DaemonError>>>(
    name: &str,
    process: impl FnOnce(ProcessConfig, BoxFuture<'static, ()>) -> P,
) -> ExitCode {
    if let Err(error) = executable::introduce(name) {
        drop(writeln!(io::stderr(), "error: cannot get a version from state-machine: {error}"));
        return ExitCode::FAILURE;
    }
    start(async |it: Loaded<ProcessFlags>, stop| process(it.config, stop).await.map(|()| 0))
}

/// Reads the settings and runs the process, unless it was started in place of a program.
fn start<S: DaemonSettings + 'static, P: Future<Output = Result<u8, DaemonError>>>(
    process: impl FnOnce(Loaded<S>, BoxFuture<'static, ()>) -> P,
) -> ExitCode {
    if env::var_os(PROGRAM_VARIABLE).is_some() && env::var_os(SUPERVISOR_VARIABLE).is_none() {
        let file = env::args_os().next().unwrap_or_default();
        drop(writeln!(io::stderr(), "error: {NOT_A_PROGRAM} {}", file.display()));
        return ExitCode::from(2);
    }
    settings::main(|loaded: Loaded<S>| match shortage::runtime() {
        Ok(runtime) => runtime.block_on(run(loaded, process)),
        Err(error) => {
            error!("cannot start: {error}. {}", shortage::ADVICE);
            shortage::EXIT_CODE
        }
    })
}

/// Runs a process until SIGTERM or SIGINT. Returns its exit code.
async fn run<S: DaemonSettings + 'static, P: Future<Output = Result<u8, DaemonError>>>(
    loaded: Loaded<S>,
    process: impl FnOnce(Loaded<S>, BoxFuture<'static, ()>) -> P,
) -> u8 {
    let (stop, hangups) = match (stop_signal(), loaded.reload_on_sighup()) {
        (Ok(stop), Ok(hangups)) => (stop, hangups),
        (Err(error), _) | (_, Err(error)) => {
            error!("cannot listen for signals: {error}");
            return 1;
        }
    };
    protocol::task::spawn(hangups);
    match process(loaded, stop).await {
        Ok(code) => code,
        Err(error) => {
            error!("{}", error.explain());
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
