//! The process: opens the state machine, and serves it over a Unix socket until it stops.
//!
//! ```text
//!   raft ══ machine.sock ══▶ Connection ─▶ queue ─▶ thread: Host ─▶ Machine
//! ```

use std::ffi::OsString;
use std::fs::{File, TryLockError};
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use futures_util::future::FusedFuture;
use protocol::machine::versions::Version;
use protocol::wire::{Io, Listener};
use protocol::{compat, machine, shortage};
use serde::Serialize;
use thiserror::Error;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{debug, info, warn};

use crate::any_machine::AnyMachine;
use crate::attachment::AttachmentFile;
use crate::bindings::LOCK_FILE;
use crate::bindings::effect_workers::{EffectWorkers, Open};
use crate::bindings::process::CommandLine;
use crate::bindings::program::successor::Successor;
use crate::bindings::program::with_tables::WithTables;
use crate::bindings::program::{Launcher, Program};
use crate::bindings::query_workers::QueryWorkers;
use crate::bindings::socket::SocketLauncher;
use crate::files::{create_directory, replace_file};
use crate::host::Host;
use crate::kv::{DiskEngine, Kv, MemoryEngine};
use crate::machine::{Machine, MachineError};
use crate::register::Register;
use crate::repair::{self, Repairs};
use crate::server::Connection;
use crate::settings::{Config, MachineKind, ProcessConfig};
use crate::versions::choice::Choice;
use crate::versions::service::Keeper;
use crate::worker::{self, Ended, MachineHandle, Panic};

/// Maximum number of connections at a time. Raft needs two.
pub const MAX_CONNECTIONS: usize = 64;

/// Time to send pending answers when the process stops.
const FLUSH_WAIT: Duration = Duration::from_millis(50);
/// Longest wait after a panic, until raft has asked for its text.
const REPORT_WAIT: Duration = Duration::from_secs(2);
/// Pause after a failed accept. The usual cause is a lack of file descriptors or memory.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Why the process failed.
#[derive(Debug, Error)]
pub enum DaemonError {
    /// The data directory cannot be used.
    #[error(
        "cannot use the data directory {path}: {source}; check its permissions, or choose another \
         --data-dir"
    )]
    Directory {
        /// File or directory that failed.
        path: PathBuf,
        /// Error of the operating system.
        source: io::Error,
    },
    /// Another process uses the data directory.
    #[error(
        "{path} is locked: another state-machine uses this data directory; stop it, or choose \
         another --data-dir"
    )]
    Locked {
        /// Lock file.
        path: PathBuf,
    },
    /// Cannot listen on the TCP port or the Unix socket.
    #[error("{0}. A path can have about 100 bytes: if it is too long, choose a shorter --data-dir")]
    Listen(io::Error),
    /// The ready file cannot be written.
    #[error("cannot write the ready file {path}: {source}")]
    ReadyFile {
        /// Path of the ready file.
        path: PathBuf,
        /// Error of the operating system.
        source: io::Error,
    },
    /// The state machine failed.
    #[error(transparent)]
    Machine(#[from] MachineError),
    /// The thread of the state machine did not start, or panicked.
    #[error("the state machine's thread {0}")]
    Thread(String),
}

impl DaemonError {
    /// Exit code: 1 unexpected failure, 3 cannot listen, 4 data directory, 11 damaged files, 13 a
    /// write or sync failed, 14 no space left on the disk, 16 a shortage that passes.
    pub fn exit_code(&self) -> u8 {
        let is_full = |cause: &io::Error| {
            matches!(cause.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
        };
        // After a failed sync, written data may be lost, whatever the cause.
        let is_sync = matches!(self, Self::Machine(MachineError::Storage { doing, .. }) if compat::is_sync(doing));
        match self {
            _ if self.causes().any(is_full) => 14,
            _ if !is_sync && self.causes().any(shortage::is_cause_of) => shortage::EXIT_CODE,
            DaemonError::Thread(_) | DaemonError::Machine(MachineError::Program(_)) => 1,
            DaemonError::Listen(_) => 3,
            DaemonError::Directory { .. }
            | DaemonError::Locked { .. }
            | DaemonError::ReadyFile { .. } => 4,
            DaemonError::Machine(MachineError::Damaged { .. } | MachineError::UnknownFormat(_)) => {
                11
            }
            DaemonError::Machine(MachineError::Storage { .. }) => 13,
        }
    }

    /// Returns the errors of the operating system behind this one.
    fn causes(&self) -> impl Iterator<Item = &io::Error> {
        let first: &(dyn std::error::Error + 'static) =
            if let Self::Listen(error) = self { error } else { self };
        std::iter::successors(Some(first), |error| error.source())
            .filter_map(|error| error.downcast_ref())
    }

    /// Returns the last line of the log. A full disk and a shortage have their own advice.
    pub(crate) fn explain(&self) -> String {
        let advice = match self.exit_code() {
            14 => "Free some space on the disk",
            shortage::EXIT_CODE => shortage::ADVICE,
            _ => return self.to_string(),
        };
        match self {
            Self::Directory { path, source } => {
                format!("cannot open {}: {source}. {advice}", path.display())
            }
            Self::Listen(source) => format!("{source}. {advice}"),
            Self::Locked { .. } | Self::ReadyFile { .. } | Self::Machine(_) | Self::Thread(_) => {
                format!("{self}. {advice}")
            }
        }
    }
}

/// Runs until `stop` resolves. Then finishes queued calls and syncs.
///
/// # Errors
/// [`DaemonError`]. Acknowledged entries are not affected.
pub async fn run(config: Config, stop: impl Future<Output = ()>) -> Result<(), DaemonError> {
    run_with(config, true, stop).await
}

/// Like [`run`]. `versions`: the flag of that name.
pub(crate) async fn run_with(
    config: Config,
    versions: bool,
    stop: impl Future<Output = ()>,
) -> Result<(), DaemonError> {
    let Config { process, machine, program: command, frames, answer_timeout } = config;
    if frames {
        let launcher = |program: CommandLine, directory: &Path, limit| {
            let program = Some(program).filter(|program| !program.command.is_empty());
            SocketLauncher::listen(directory, program, limit)
        };
        let runner = Runner { command, answer_timeout, launcher };
        if runner.command.is_empty() {
            // It has a supervisor of its own. Its files cannot be moved: it may be running.
            let open = |directory: &Path| Ok(WithTables::new(runner.open(directory, None)?, None));
            return run_machine(process, open, stop).await;
        }
        return run_program(process, runner, versions, stop).await;
    }
    if !command.is_empty() {
        let runner = Runner { command, answer_timeout, launcher: |program, _, _| Ok(program) };
        return run_program(process, runner, versions, stop).await;
    }
    match machine {
        MachineKind::Kv => run_kv(process, stop).await,
        MachineKind::MemoryKv => {
            run_machine(process, |_| Ok(Kv::new(MemoryEngine::new())), stop).await
        }
        MachineKind::Register => run_machine(process, |_| Ok(Register::new()), stop).await,
    }
}

/// How this process runs a program.
pub(crate) struct Runner<L> {
    pub(crate) command: Vec<OsString>,
    answer_timeout: Duration,
    launcher: fn(CommandLine, &Path, Duration) -> io::Result<L>,
}

impl<L: Launcher> Runner<L> {
    /// Prepares the program in the directory of a state machine.
    pub(crate) fn open(
        &self,
        directory: &Path,
        versions: Option<Choice>,
    ) -> Result<Program<L>, DaemonError> {
        create_directory(directory).map_err(MachineError::storage("creating a directory"))?;
        let (command, lock) = (self.command.clone(), directory.join(LOCK_FILE));
        let launcher =
            (self.launcher)(CommandLine { command, lock }, directory, self.answer_timeout);
        let launcher = launcher.map_err(DaemonError::Listen)?;
        Ok(Program::new(launcher, directory, self.answer_timeout)?.with_versions(versions))
    }
}

/// Runs a program that this process starts, and beside it the service for its versions.
async fn run_program<L: Launcher>(
    config: ProcessConfig,
    runner: Runner<L>,
    has_versions: bool,
    stop: impl Future<Output = ()>,
) -> Result<(), DaemonError> {
    let (runner, (locked, is_locked)) = (Arc::new(runner), oneshot::channel());
    let keeper =
        has_versions.then(|| Keeper::new(Arc::<Runner<L>>::clone(&runner), &config)).transpose()?;
    let choice = keeper.as_ref().map(|keeper| keeper.choice.clone());
    let [effects, queries, next] =
        ["effects", "queries", "next"].map(|name| config.data_dir.join(name));
    let open = |directory: &Path| {
        let _ = locked.send(());
        let program = runner.open(directory, choice.clone())?;
        let open_worker = move |directory: &Path, version: Option<Version>| {
            let choice = choice.as_ref().zip(version).map(|(choice, it)| choice.apart(it));
            runner.open(directory, choice).map_err(|error| MachineError::Program(error.to_string()))
        };
        let open_worker: Arc<Open<L>> = Arc::new(open_worker);
        let program = program.with_performer(EffectWorkers::new(effects, Arc::clone(&open_worker)));
        let program = program.with_successor(Successor::new(&next, Arc::clone(&open_worker)));
        Ok(WithTables::new(program, Some(QueryWorkers::new(queries, open_worker))))
    };
    let versions = async {
        is_locked.await.ok()?;
        keeper?.run().await.err()
    };
    tokio::select! {
        end = run_with_files(config, open, stop) => end,
        Some(error) = versions => Err(DaemonError::Listen(error)),
    }
}

/// Creates the directory and locks it until the returned file is closed.
pub(crate) fn lock(directory: &Path) -> Result<File, DaemonError> {
    let path = directory.join("lock");
    let refused = |source| DaemonError::Directory { path: path.clone(), source };
    create_directory(directory).map_err(refused)?;
    let file = File::options().create(true).truncate(false).write(true).open(&path);
    let file = file.map_err(refused)?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(DaemonError::Locked { path: path.clone() }),
        Err(TryLockError::Error(error)) => Err(refused(error)),
    }
}

/// Like [`run`], for any state machine. `open` gets the directory for its files.
///
/// # Errors
/// [`DaemonError`]. Acknowledged entries are not affected.
pub async fn run_machine<M: Machine>(
    config: ProcessConfig,
    open: impl FnOnce(&Path) -> Result<M, DaemonError>,
    stop: impl Future<Output = ()>,
) -> Result<(), DaemonError> {
    let directory = config.data_dir.join("machine");
    let _lock = lock(&directory)?;
    let machine = open(&directory)?;
    if machine.applied().index == 0 {
        repair::forget_damaged_owner(&directory)?;
    }
    serve(&config, &directory, AnyMachine::new(machine), stop).await
}

/// Like [`run_machine`], for a state machine whose files are all in its directory. Damaged files
/// are set aside for the next start.
pub(crate) async fn run_with_files<M: Machine>(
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

async fn open_and_serve<M: Machine>(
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

#[cfg(test)]
mod tests {
    use rustix::io::Errno;

    use super::*;

    #[test]
    fn each_error_has_its_exit_code() {
        let source = || io::Error::other("x");
        let path = PathBuf::from("x");
        let doing = "x";
        let full = io::ErrorKind::StorageFull.into();
        let nested = io::Error::other(fjall::Error::Io(Errno::NOMEM.into()));
        let cases: [(DaemonError, u8); 15] = [
            (DaemonError::ReadyFile { path: path.clone(), source: Errno::NOSPC.into() }, 14),
            (DaemonError::Directory { path: path.clone(), source: Errno::DQUOT.into() }, 14),
            (DaemonError::Listen(Errno::NOSPC.into()), 14),
            (MachineError::storage(doing)(Errno::NFILE).into(), 16),
            (MachineError::storage(doing)(nested).into(), 16),
            (MachineError::storage("syncing the store")(Errno::NOMEM).into(), 13),
            (DaemonError::Thread("panicked".to_owned()), 1),
            (DaemonError::Listen(source()), 3),
            (DaemonError::Directory { path: path.clone(), source: source() }, 4),
            (DaemonError::Locked { path: path.clone() }, 4),
            (DaemonError::ReadyFile { path, source: source() }, 4),
            (MachineError::Damaged { doing, what: String::new() }.into(), 11),
            (MachineError::UnknownFormat(String::new()).into(), 11),
            (MachineError::Storage { doing, source: source() }.into(), 13),
            (MachineError::Storage { doing, source: full }.into(), 14),
        ];
        for (error, code) in cases {
            assert_eq!(error.exit_code(), code, "{error}");
        }
    }
}
