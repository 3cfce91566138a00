//! The handle of a program to its replica.

use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;

use bytes::Bytes;
use protocol::settings::{self, SettingError};
use protocol::wire::Endpoint;
use raft::membership::start_over;
use raft::process::{RunError, RunMode};
use raft::settings::{Config, Settings};
use raft::wal::{Disk, RealDisk};
use raft_client::{
    Answer, Client, Credentials, DEFAULT_SNAPSHOT_TIMEOUT, Error, NodeStatus, Options, Receipt,
    SnapshotTaken,
};
use state_machine::daemon::DaemonError;
use state_machine::machine::Machine;
use tokio::sync::{broadcast, oneshot, watch};

use crate::notice::{MAX_WAITING, Notice, Notices};
use crate::thread::{self, Outcome};

/// Name of the socket between the program and its replica, in the data directory.
const CLIENT_SOCKET: &str = "raft.sock";
/// Name of the socket between the replica and its state machine, in the data directory.
const MACHINE_SOCKET: &str = "machine.sock";
/// Maximum length of the path of the data directory. The path of a socket can have 107 bytes.
const MAX_PATH_BYTES: usize = 107 - MACHINE_SOCKET.len() - 1;

/// Why a replica did not start, or ended.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ReplicaError {
    /// The log, the network or the settings failed. No acknowledged command is lost.
    #[error(transparent)]
    Raft(Arc<RunError>),
    /// The state machine failed.
    #[error(transparent)]
    Machine(Arc<DaemonError>),
    /// The data directory cannot be used.
    #[error("cannot use the data directory {path}: {source}. Check its permissions")]
    Directory {
        /// Path of the directory.
        path: PathBuf,
        /// Error of the operating system.
        source: Arc<io::Error>,
    },
    /// The path of the data directory is too long for the sockets in it.
    #[error(
        "the path {path} has more than {MAX_PATH_BYTES} bytes. Choose a shorter data directory"
    )]
    PathTooLong {
        /// Path of the directory.
        path: PathBuf,
    },
    /// The operating system refuses a thread.
    #[error("cannot start a thread for the replica: {0}")]
    Thread(Arc<io::Error>),
    /// The state machine did not stop in time. Its thread still runs.
    #[error("the state machine did not stop in time")]
    TooSlow,
    /// The thread of the replica panicked.
    #[error("internal error: the thread of the replica panicked; please report it")]
    Panicked,
}

impl ReplicaError {
    /// Returns the exit code for a program that ends with this error. `raft --help` explains the
    /// codes.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Raft(error) => error.exit_code(),
            Self::Machine(error) => error.exit_code(),
            Self::PathTooLong { .. } => 2,
            Self::Directory { .. } => 4,
            Self::Thread(_) | Self::TooSlow | Self::Panicked => 1,
        }
    }
}

/// Returns the settings of replica `id` in a peers file. The first replica has id 1.
///
/// The other settings come from the environment variables of `raft` (`raft --help`), or have their
/// defaults. You can change the fields of the returned value.
///
/// # Errors
/// Names the wrong setting, and its source.
pub fn settings(
    peers: impl AsRef<Path>,
    id: usize,
    data_dir: impl AsRef<Path>,
) -> Result<Config, SettingError> {
    let id = id.to_string();
    let flags = [
        "replica".as_ref(),
        "--peers".as_ref(),
        peers.as_ref().as_os_str(),
        "--id".as_ref(),
        id.as_ref(),
        "--data-dir".as_ref(),
        data_dir.as_ref().as_os_str(),
    ];
    Ok(settings::load::<Settings>(flags)?.config)
}

/// A replica that runs in this program, on threads of its own.
///
/// Call [`stop`](Self::stop) to stop it. Dropping it does the same, but blocks the current thread
/// until the replica has stopped.
#[derive(Debug)]
pub struct Replica {
    client: Client,
    /// Sends requests only to this replica. `client` may also send them to the leader.
    own: Client,
    notices: broadcast::WeakSender<Notice>,
    mode: Arc<watch::Sender<RunMode>>,
    ended: watch::Receiver<Option<Outcome>>,
    thread: Option<JoinHandle<()>>,
}

impl Replica {
    /// Starts a replica. Returns when its files and ports are open; the cluster may not have a
    /// leader yet.
    ///
    /// Only the current user can access the data directory afterwards.
    ///
    /// # Errors
    /// The data directory or a port cannot be used.
    pub async fn start(mut config: Config, machine: impl Machine) -> Result<Self, ReplicaError> {
        protect(&config.data_dir)?;
        // A state machine that has data has opened its files already.
        if machine.applied().index == 0 {
            start_over::move_aside(&config.data_dir).map_err(|source| ReplicaError::Directory {
                path: config.data_dir.clone(),
                source: Arc::new(source),
            })?;
        }
        let socket = config.data_dir.join(CLIENT_SOCKET);
        let options = Options {
            discover: false,
            timeout: config.request_timeout,
            ..Options::new(vec![Endpoint::Unix(socket.clone())])
        };
        config.client_socket = Some(socket);
        let key_file = config.key_file.clone();
        config.state_machine = Endpoint::Unix(config.data_dir.join(MACHINE_SOCKET));
        let (notices, _) = broadcast::channel(MAX_WAITING);
        let mode = Arc::new(watch::Sender::new(RunMode::Run));
        let (ending, ended) = watch::channel(None);
        let (started, starting) = oneshot::channel();
        let (waiting, own_mode) = (notices.downgrade(), Arc::clone(&mode));
        let thread = thread::spawn(config, machine, notices, own_mode, started, ending);
        let thread = thread.map_err(|error| ReplicaError::Thread(Arc::new(error)))?;
        let mut replica = Self {
            client: Client::new(options.clone()),
            own: Client::new(options.clone()),
            notices: waiting,
            mode,
            ended,
            thread: Some(thread),
        };
        match starting.await {
            Ok(()) => {
                // The cluster key exists now. A client needs it for each node but its own.
                let keys = key_file.read().ok().flatten();
                let credentials = keys.map(|keys| Credentials::from_keys(&keys));
                replica.client = Client::new(Options { credentials, ..options });
                Ok(replica)
            }
            Err(_ended) => Err(replica.ended().await.err().unwrap_or(ReplicaError::Panicked)),
        }
    }

    /// Applies a command once on every replica, and returns the answer of the state machine. Any
    /// replica accepts it, and forwards it to the leader.
    ///
    /// # Errors
    /// [`Error`] says whether the command was, or may be, applied.
    pub async fn submit(&self, command: impl Into<Bytes>) -> Result<Receipt<Bytes>, Error> {
        self.client.submit(command.into()).await
    }

    /// Reads from the state machine of the leader. The answer includes all commands that were
    /// acknowledged before.
    ///
    /// # Errors
    /// [`Error`]. A read changes nothing.
    pub async fn query(&self, query: impl Into<Bytes>) -> Result<Answer<Bytes>, Error> {
        self.client.query(query.into()).await
    }

    /// Returns the status of this replica.
    ///
    /// # Errors
    /// The replica has stopped.
    pub async fn status(&self) -> Result<NodeStatus, Error> {
        self.own.status().await
    }

    /// Takes a snapshot of the state machine on this replica, and compacts its log.
    ///
    /// # Errors
    /// The previous snapshot stays, or the outcome is unknown.
    pub async fn snapshot(&self) -> Result<SnapshotTaken, Error> {
        let status = self.own.status().await?;
        let node = u64::from_str_radix(&status.id, 16)
            .map_err(|error| Error::UnexpectedAnswer { what: format!("id: {error}") })?;
        self.own.snapshot(node, DEFAULT_SNAPSHOT_TIMEOUT).await
    }

    /// Returns the notices from now on.
    pub fn notices(&self) -> Notices {
        // If the replica has stopped, the stream ends at once.
        let notices = self.notices.upgrade();
        Notices::new(notices.map_or_else(|| broadcast::channel(1).1, |notices| notices.subscribe()))
    }

    /// Returns the client of this replica, for all other requests.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Waits until the replica ends by itself: it was removed from its cluster, or it failed. After
    /// a failure, its files can stay locked for some seconds.
    ///
    /// # Errors
    /// Why it failed.
    pub async fn ended(&self) -> Result<(), ReplicaError> {
        let mut ended = self.ended.clone();
        let outcome = ended.wait_for(Option::is_some).await;
        outcome.map_or(Err(ReplicaError::Panicked), |outcome| outcome.clone().unwrap_or(Ok(())))
    }

    /// Transfers leadership if necessary, finishes requests, syncs the log, and stops. A state machine
    /// in memory takes a snapshot first, if that needs less than 15 s.
    ///
    /// # Errors
    /// The replica has failed before, or the last sync failed. No acknowledged command is lost.
    pub async fn stop(self) -> Result<(), ReplicaError> {
        self.mode.send_replace(RunMode::Stop);
        self.ended().await
    }
}

impl Drop for Replica {
    fn drop(&mut self) {
        self.mode.send_replace(RunMode::Stop);
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!("the thread of the replica panicked");
        }
    }
}

/// Creates the data directory. Only this user may read the log, and connect to the sockets.
fn protect(directory: &Path) -> Result<(), ReplicaError> {
    if directory.as_os_str().len() > MAX_PATH_BYTES {
        return Err(ReplicaError::PathTooLong { path: directory.to_owned() });
    }
    let owner_only = fs::Permissions::from_mode(0o700);
    let created = if directory.is_dir() { Ok(()) } else { RealDisk.create_dir(directory) };
    created.and_then(|()| fs::set_permissions(directory, owner_only)).map_err(|source| {
        ReplicaError::Directory { path: directory.to_owned(), source: Arc::new(source) }
    })
}
