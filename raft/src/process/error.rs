//! Errors that end the process, and their exit codes.

use std::io;
use std::path::PathBuf;

use protocol::keys::KeyFileError;
use protocol::level::{FLOOR, Level};
use protocol::shortage;

use crate::consensus::LogId;
use crate::fatal::FatalError;
use crate::membership::identity::IdentityError;
use crate::membership::start_over;
use crate::membership::starts::Proof;
use crate::process::other_cluster::OtherCluster;
use crate::session::SessionTableError;
use crate::snapshots::continuity::LogSnapshotMismatch;
use crate::snapshots::storage::{SnapshotDamage, SnapshotError};
use crate::wal::{DiskError, OpenError, ReadError, WriteError};

/// An error that ends the process.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The data directory cannot be used.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The cluster key cannot be used.
    #[error(transparent)]
    Key(#[from] KeyFileError),
    /// The log cannot be opened.
    #[error(transparent)]
    Log(#[from] OpenError),
    /// Log and snapshots do not fit together.
    #[error(transparent)]
    Discontinuous(#[from] LogSnapshotMismatch),
    /// The log failed while the process was running. It is not retried.
    #[error(
        "the log failed: {0}. The process ends, so that it acknowledges no write that may be lost"
    )]
    LogFailed(FatalError),
    /// The snapshots cannot be opened.
    #[error(transparent)]
    Snapshots(#[from] SnapshotError),
    /// The file of --load cannot be used. Nothing was changed.
    #[error("cannot load {}: {source}. Correct --load", file.display())]
    Load {
        /// The file.
        file: PathBuf,
        /// The reason.
        source: SnapshotError,
    },
    /// The data of another node cannot be loaded.
    #[error(
        "cannot load the data in {}. Keep this directory, whatever the following cause advises: it can be \
         the last copy. If its node runs, stop that. Otherwise try another node, or a saved file. \
         Cause: {source}",
        directory.display()
    )]
    LoadNode {
        /// The data directory of that node.
        directory: PathBuf,
        /// The reason.
        source: Box<RunError>,
    },
    /// --load would replace a log.
    #[error("{} contains a log already. Keep it, and load into an empty --data-dir", directory.display())]
    LoadOverLog {
        /// Data directory of this node.
        directory: PathBuf,
    },
    /// --load names the data directory of this node.
    #[error("--load names the directory of this node. Load it into a new --data-dir")]
    LoadItself,
    /// The directory of --load is not the data directory of a node, or the node had no data yet.
    #[error(
        "there is no data of a node. Name the directory that contains raft/. An archive is loaded by \
         `outrigger new-cluster --load`. Keys of etcd are copied with etcd_copy.py: see docs/store/etcd.md"
    )]
    NothingToLoad,
    /// An earlier start with --load was interrupted.
    #[error(
        "{} has an unfinished --load. Start again with the same --load, or use an empty --data-dir",
        directory.display()
    )]
    UnfinishedLoad {
        /// Data directory of the node.
        directory: PathBuf,
    },
    /// The node has waited for a cluster before, without --load.
    #[error("the node in {} was started before without --load. Load into an empty --data-dir", directory.display())]
    StartedWithoutLoad {
        /// Data directory of the node.
        directory: PathBuf,
    },
    /// An operator holds a level at which this release writes nothing.
    #[error(
        "the node in {shown} holds level {level}, but this release needs level {FLOOR}. To stay at level {level}, install the old \
         release again. To go on, make a backup, stop all nodes, run `outrigger level release --data {shown}` for each, and start \
         them with this release",
        shown = directory.display()
    )]
    HeldBelowFloor {
        /// Data directory of the node.
        directory: PathBuf,
        /// The level of its data.
        level: Level,
    },
    /// A snapshot turned out to be damaged while the process was running.
    #[error("{0}. The next start uses the previous snapshot")]
    SnapshotDamaged(SnapshotDamage),
    /// The snapshot is intact, but its session table cannot be used.
    #[error("cannot use the session table in the snapshot up to {snapshot}: {source}")]
    SessionTable {
        /// Last entry of the snapshot.
        snapshot: LogId,
        /// The reason.
        source: SessionTableError,
    },
    /// A port cannot be opened.
    #[error(
        "{0}. If another process uses the port, stop it, or choose another \
         --port-base, --raft-port, --http-port or --etcd-port"
    )]
    Listen(io::Error),
    /// The ready file cannot be written.
    #[error("cannot write the ready file {path}: {source}")]
    ReadyFile {
        /// Path of the file.
        path: String,
        /// Error of the operating system.
        source: io::Error,
    },
    /// The operating system refuses a thread or a socket.
    #[error("cannot start: {0}")]
    System(#[from] io::Error),
    /// This node is refused, and must start over.
    #[error(
        "refused: {0}. The node must start over as a new node. `outrigger node` and `outrigger dev` \
         do that by themselves. Otherwise, stop all processes of the node, move raft/, machine/ and \
         member/ out of its data directory, and start them again"
    )]
    Refused(Proof),
    /// The settings name another cluster than the data directory.
    #[error(transparent)]
    OtherCluster(#[from] OtherCluster),
    /// File descriptors, memory or threads are used up.
    #[error("{0}. {advice}", advice = shortage::ADVICE)]
    Shortage(String),
    /// A task that owns state panicked.
    #[error("internal error, please report it: {0}")]
    Panic(String),
}

impl From<FatalError> for RunError {
    fn from(failure: FatalError) -> Self {
        match failure {
            FatalError::Snapshot(damage) => Self::SnapshotDamaged(damage),
            FatalError::Identity(error) => Self::Identity(error),
            FatalError::Refused(proof) => Self::Refused(proof),
            FatalError::OtherCluster(error) => Self::OtherCluster(error),
            FatalError::Write(WriteError::Disk(DiskError { path, source, .. }))
                if source.kind() == io::ErrorKind::NotFound =>
            {
                Self::LogFailed(FatalError::Missing { path })
            }
            FatalError::Write(_)
            | FatalError::Read(_)
            | FatalError::Missing { .. }
            | FatalError::TooSlow => Self::LogFailed(failure),
        }
    }
}

impl RunError {
    /// Replaces an error that a shortage has caused. Its advice and its exit code would be wrong.
    pub(super) fn or_shortage(self) -> Self {
        match self.system_error().filter(|(_, source)| shortage::is_cause_of(source)) {
            Some((action, source)) => Self::Shortage(format!("cannot {action}: {source}")),
            None => self,
        }
    }

    /// Returns what the operating system has refused, and its error.
    #[allow(clippy::wildcard_enum_match_arm, reason = "the others contain no such error")]
    fn system_error(&self) -> Option<(String, &io::Error)> {
        match self {
            Self::Log(OpenError::Disk(error) | OpenError::Unreadable(ReadError::Disk(error)))
            | Self::LogFailed(
                FatalError::Write(WriteError::Disk(error))
                | FatalError::Read(ReadError::Disk(error)),
            )
            | Self::Snapshots(SnapshotError::Disk(error))
            | Self::Load { source: SnapshotError::Disk(error), .. } => {
                Some((format!("{} {}", error.action, error.path.display()), &error.source))
            }
            Self::Identity(IdentityError::Io { path, source })
            | Self::Key(KeyFileError { path, source }) => {
                Some((format!("use {}", path.display()), source))
            }
            Self::ReadyFile { path, source } => Some((format!("write {path}"), source)),
            Self::Listen(source) => Some(("listen".to_owned(), source)),
            Self::System(source) => Some(("start".to_owned(), source)),
            Self::LoadNode { source, .. } => source.system_error(),
            _ => None,
        }
    }

    /// Returns the documented exit code.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Key(_)
            | Self::Load { .. }
            | Self::LoadNode { .. }
            | Self::LoadOverLog { .. }
            | Self::LoadItself
            | Self::NothingToLoad
            | Self::UnfinishedLoad { .. }
            | Self::HeldBelowFloor { .. }
            | Self::StartedWithoutLoad { .. } => 2,
            Self::Listen(_) => 3,
            Self::Shortage(_) => shortage::EXIT_CODE,
            Self::Identity(IdentityError::Io { .. } | IdentityError::Locked { .. })
            | Self::Log(OpenError::Locked { .. }) => 4,
            Self::Identity(
                IdentityError::Damaged { .. }
                | IdentityError::OtherFormat { .. }
                | IdentityError::LogMissing { .. }
                | IdentityError::LogOfAnother { .. },
            )
            | Self::Log(
                OpenError::Damaged(_)
                | OpenError::UnknownVersion { .. }
                | OpenError::Unreadable(ReadError::Damaged(_)),
            )
            | Self::Discontinuous(_)
            | Self::SessionTable { .. }
            | Self::Snapshots(SnapshotError::Damaged(_) | SnapshotError::UnknownVersion { .. })
            | Self::LogFailed(FatalError::Read(ReadError::Damaged(_))) => 11,
            Self::Identity(IdentityError::ForeignCluster { .. })
            | Self::OtherCluster(_)
            | Self::Log(OpenError::Foreign { .. })
            | Self::Snapshots(SnapshotError::Foreign { .. }) => 12,
            Self::LogFailed(FatalError::Write(WriteError::NoSpace(_)))
            | Self::Log(OpenError::NoSpace(_))
            | Self::Snapshots(SnapshotError::NoSpace(_)) => 14,
            Self::LogFailed(_) => 13,
            Self::Refused(_) => start_over::EXIT_CODE,
            Self::Log(OpenError::Disk(error)) | Self::Snapshots(SnapshotError::Disk(error))
                if is_unusable(error) =>
            {
                4
            }
            Self::Log(OpenError::Option { .. } | OpenError::Unreadable(_) | OpenError::Disk(_))
            | Self::Snapshots(_)
            | Self::SnapshotDamaged(_)
            | Self::ReadyFile { .. }
            | Self::System(_)
            | Self::Panic(_) => 1,
        }
    }
}

/// Returns whether the directory cannot be used. Otherwise the disk has failed.
fn is_unusable(error: &DiskError) -> bool {
    matches!(
        error.source.kind(),
        io::ErrorKind::PermissionDenied
            | io::ErrorKind::ReadOnlyFilesystem
            | io::ErrorKind::AlreadyExists
            | io::ErrorKind::NotADirectory
            | io::ErrorKind::IsADirectory
    )
}
