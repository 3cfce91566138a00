//! The process: opens the state machine, and serves it over a Unix socket until it stops.
//!
//! ```text
//!   raft ══ machine.sock ══▶ Connection ─▶ queue ─▶ thread: Host ─▶ Machine
//! ```
//!
//! | module | content |
//! |---|---|
//! | `entry_points` | `main`, and the functions that a user's `main` calls |
//! | [`settings`] | the flags, and their checks |
//! | `runner` | starts a user's program, and its workers |
//! | `trials` | offers new versions, and runs them beside the present one |
//! | `repair` | sets damaged data aside, so that `raft` rebuilds it |
//! | `directory_lock`, `error` | the lock of the data directory; the errors, with their exit codes |

mod directory_lock;
pub(crate) mod entry_points;
mod error;
mod repair;
mod runner;
pub mod settings;
pub(crate) mod trials;

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use futures_util::future::FusedFuture;
use protocol::machine;
use protocol::wire::{Io, Listener};
use serde::Serialize;
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{debug, info, warn};

use self::runner::{Runner, run_program};
use crate::daemon::directory_lock::lock;
pub use crate::daemon::error::DaemonError;
use crate::daemon::repair::Repairs;
use crate::daemon::settings::{Config, MachineKind, ProcessConfig};
use crate::kv::{DiskEngine, Kv, MemoryEngine};
use crate::machine::MachineError;
use crate::machine::attachment::AttachmentFile;
use crate::machine::hosted::{AnyMachine, Hosted};
use crate::machine::register::Register;
use crate::os::files::replace_file;
use crate::programs::any::any_program;
use crate::programs::subprocess::CommandLine;
use crate::programs::subprocess::socket::SocketLauncher;
use crate::programs::with_tables::Setup;
use crate::server::host::Host;
use crate::server::rpc::Connection;
use crate::server::worker::{self, Ended, MachineHandle, Panic};

/// Maximum number of connections at a time. Raft needs three.
pub const MAX_CONNECTIONS: usize = 64;

/// Time to send pending answers when the process stops.
const FLUSH_WAIT: Duration = Duration::from_millis(50);
/// Longest wait after a panic, until raft has asked for its text.
const REPORT_WAIT: Duration = Duration::from_secs(2);
/// Pause after a failed accept. The usual cause is a lack of file descriptors or memory.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Runs until `stop` resolves. Then finishes queued calls and syncs.
///
/// # Errors
/// [`DaemonError`]. Acknowledged entries are not affected.
pub async fn run(config: Config, stop: impl Future<Output = ()>) -> Result<(), DaemonError> {
    let (command, answer_timeout) = (config.program.clone(), config.answer_timeout);
    if config.frames {
        let launcher = |program: CommandLine, directory: &Path, limit| {
            let program = Some(program).filter(|program| !program.command.is_empty());
            SocketLauncher::listen(directory, program, limit)
        };
        let runner = Runner { command, answer_timeout, launcher };
        if runner.command.is_empty() {
            // It has a supervisor of its own. Its files cannot be moved: it may be running.
            let open = |directory: &Path| {
                Ok(any_program(runner.open(directory, None)?, Setup::for_node(None)))
            };
            return run_machine(config.process, open, stop).await;
        }
        return run_program(config, runner, stop).await;
    }
    if !command.is_empty() {
        let runner = Runner { command, answer_timeout, launcher: |program, _, _| Ok(program) };
        return run_program(config, runner, stop).await;
    }
    let Config { process, machine, .. } = config;
    match machine {
        MachineKind::Kv => run_kv(process, stop).await,
        MachineKind::MemoryKv => {
            run_machine(process, |_| Ok(Kv::new(MemoryEngine::new())), stop).await
        }
        MachineKind::Register => run_machine(process, |_| Ok(Register::new()), stop).await,
    }
}

/// Like [`run`], for any state machine. `open` gets the directory for its files.
///
/// # Errors
/// [`DaemonError`]. Acknowledged entries are not affected.
pub async fn run_machine<M: Hosted>(
    config: ProcessConfig,
    open: impl FnOnce(&Path) -> Result<M, DaemonError>,
    stop: impl Future<Output = ()>,
) -> Result<(), DaemonError> {
    let directory = config.data_dir.join("machine");
    let _lock = lock(&directory)?;
    let machine = AnyMachine::new(open(&directory)?);
    if machine.applied().index == 0 {
        repair::forget_damaged_owner(&directory)?;
    }
    serve(&config, &directory, machine, stop).await
}

/// Like [`run_machine`], for a state machine whose files are all in its directory. Damaged files
/// are set aside for the next start.
pub(crate) async fn run_with_files<M: Hosted>(
    config: ProcessConfig,
    open: impl FnOnce(&Path) -> Result<M, DaemonError>,
    stop: impl Future<Output = ()>,
) -> Result<(), DaemonError> {
    let directory = config.data_dir.join("machine");
    let _lock = lock(&directory)?;
    let outcome = open_and_serve(&config, &directory, open, stop).await;
    let Err(DaemonError::Machine(error)) = outcome else { return outcome };
    if repair::was_recent(&directory) {
        // It did not help. Another one would delete the original files.
        return Err(error.into());
    }
    repair::set_aside(&directory, error)?;
    Err(MachineError::Program("the next start rebuilds the damaged state".to_owned()).into())
}

/// Runs the key-value store. After damage, it continues with an empty one, which raft fills.
async fn run_kv(config: ProcessConfig, stop: impl Future<Output = ()>) -> Result<(), DaemonError> {
    let directory = config.data_dir.join("machine");
    let open = |directory: &Path| Ok(Kv::new(DiskEngine::open(directory)?));
    let (mut stop, mut repairs) = (pin!(stop.fuse()), Repairs::default());
    while !stop.is_terminated() {
        let _lock = lock(&directory)?;
        let outcome = open_and_serve(&config, &directory, open, &mut stop).await;
        let Err(DaemonError::Machine(mut error)) = outcome else { return outcome };
        if !repairs.allow(Instant::now()) {
            warn!("the store fails again and again; it is not rebuilt. Check the disk");
            return Err(error.into());
        }
        if !directory.join("lock").exists() && config.data_dir.exists() {
            warn!(%error, "the state machine's files were deleted; opening the directory again");
            continue;
        }
        // If a compaction finds damage, the store only reports that it has failed.
        if let MachineError::Storage { source, .. } = &error
            && source.kind() == io::ErrorKind::Other
        {
            warn!(%error, "the store failed; reading all of it to look for damage");
            error = match DiskEngine::verify(&directory) {
                Err(found) => found,
                // The cause is unknown, and may be over. The next start checks what the store has.
                Ok(()) => MachineError::Program(format!(
                    "{error}. No damage was found: a thread of the store may have lacked file \
                     descriptors or memory. Start again. If this repeats, check the disk"
                )),
            };
        }
        repair::set_aside(&directory, error)?;
        repair::free_space(&directory).map_err(MachineError::storage("deleting damaged files"))?;
    }
    Ok(())
}

async fn open_and_serve<M: Hosted>(
    config: &ProcessConfig,
    directory: &Path,
    open: impl FnOnce(&Path) -> Result<M, DaemonError>,
    stop: impl Future<Output = ()>,
) -> Result<(), DaemonError> {
    repair::prepare(directory)?;
    let machine = repair::with_owner(AnyMachine::new(open(directory)?), directory)?;
    serve(config, directory, machine, stop).await
}

/// Serves an opened state machine until `stop` resolves, or the state machine fails.
async fn serve(
    config: &ProcessConfig,
    directory: &Path,
    machine: AnyMachine,
    stop: impl Future<Output = ()>,
) -> Result<(), DaemonError> {
    let (name, applied) = (machine.name(), machine.applied());
    info!(
        machine = name,
        applied_index = applied.index,
        path = %directory.display(),
        "state machine opened"
    );
    let mut host = Host::new(machine, Box::new(AttachmentFile::new(directory)))?;
    host.suspects = Panic::take_suspects(directory);
    let (handle, mut ended) = worker::spawn(host, config.sync)
        .map_err(|error| DaemonError::Thread(format!("could not start: {error}")))?;
    let listeners = listen(config, name).await?;
    let (tasks, stopping) = (TaskTracker::new(), CancellationToken::new());
    let acceptor = Acceptor {
        machine: handle.clone(),
        slots: Arc::new(Semaphore::new(MAX_CONNECTIONS)),
        tasks: tasks.clone(),
        stopping: stopping.clone(),
    };
    for listener in listeners {
        let accepting = acceptor.clone().accept_from(listener);
        tasks.spawn(stopping.clone().run_until_cancelled_owned(accepting));
    }
    tasks.close();
    let mut outcome = tokio::select! {
        () = stop => {
            info!("state machine stopping");
            handle.stop();
            wait_for_end(&mut ended).await
        }
        outcome = wait_for_end(&mut ended) => outcome,
    };
    if let Some(panic) = handle.panic() {
        panic.note_suspects(directory);
        let _ = timeout(REPORT_WAIT, handle.panic_reported().notified()).await;
        outcome = Err(DaemonError::Thread(format!("panicked: {}", panic.text)));
    }
    stopping.cancel();
    tasks.wait().await;
    if outcome.is_ok() {
        info!("state machine stopped");
    }
    outcome
}

async fn wait_for_end(ended: &mut Ended) -> Result<(), DaemonError> {
    match ended.await {
        Ok(outcome) => Ok(outcome?),
        Err(_dropped) => Err(DaemonError::Thread("panicked".to_owned())),
    }
}

/// Content of the ready file.
#[derive(Serialize)]
struct Ready<'a> {
    pid: u32,
    machine: &'a str,
    tcp: Option<SocketAddr>,
    unix: &'a Path,
}

/// Listens on the Unix socket, and on a TCP port if configured. Then writes the ready file.
async fn listen(config: &ProcessConfig, machine: &str) -> Result<Vec<Listener>, DaemonError> {
    let unix = config.data_dir.join("machine.sock");
    let mut listeners = vec![Listener::unix(&unix).await.map_err(DaemonError::Listen)?];
    if let Some(address) = config.listen.map(protocol::wire::net::on_loopback) {
        listeners.push(Listener::tcp(&address.to_string()).await.map_err(DaemonError::Listen)?);
    }
    let tcp = listeners.iter().find_map(Listener::local_address);
    info!(path = %unix.display(), tcp = tcp.map(|tcp| tcp.to_string()), "listening");
    if let Some(path) = &config.ready_file {
        let ready = Ready { pid: std::process::id(), machine, tcp, unix: &unix };
        let json = serde_json::to_string(&ready).map_err(io::Error::other);
        json.and_then(|json| replace_file(path, format!("{json}\n").as_bytes()))
            .map_err(|source| DaemonError::ReadyFile { path: path.clone(), source })?;
    }
    Ok(listeners)
}

/// Accepts the connections of all listeners.
#[derive(Clone)]
struct Acceptor {
    machine: MachineHandle<AnyMachine>,
    slots: Arc<Semaphore>,
    tasks: TaskTracker,
    stopping: CancellationToken,
}

impl Acceptor {
    async fn accept_from(self, listener: Listener) {
        loop {
            match listener.accept().await {
                Ok(io) => self.serve_connection(io),
                Err(error) => {
                    warn!(%error, "cannot accept a connection; trying again");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    fn serve_connection(&self, io: Io) {
        let slot = Arc::clone(&self.slots).try_acquire_owned().ok();
        let serving = machine::serve(io, slot.is_some(), Connection::new(self.machine.clone()));
        let stopping = self.stopping.clone();
        self.tasks.spawn(async move {
            let mut serving = pin!(serving);
            let outcome = tokio::select! {
                outcome = &mut serving => outcome,
                () = stopping.cancelled() => timeout(FLUSH_WAIT, serving).await.unwrap_or(Ok(())),
            };
            match outcome {
                Ok(()) => debug!("connection closed"),
                Err(error) => warn!(%error, "connection ended"),
            }
            drop(slot);
        });
    }
}
