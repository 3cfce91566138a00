//! Errors of snapshot files.

use std::path::PathBuf;

use super::SnapshotId;
use crate::wal::DiskError;

/// A snapshot file is damaged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the snapshot {} is damaged at byte {offset}: {what}", .file.display())]
pub struct SnapshotDamage {
    /// The file.
    pub file: PathBuf,
    /// Start of the damaged frame, in bytes.
    pub offset: u64,
    /// Description of the damage.
    pub what: String,
}

/// Why a snapshot cannot be read, taken or received. The log and all other snapshots are unchanged.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The file is damaged.
    #[error(transparent)]
    Damaged(#[from] SnapshotDamage),
    /// The snapshot belongs to another cluster.
    #[error(
        "{} is a snapshot of cluster {found:032x}, but this node belongs to cluster \
         {expected:032x}. Nothing was changed. Move the file away if it was copied by mistake",
        .file.display()
    )]
    Foreign {
        /// The file.
        file: PathBuf,
        /// Cluster in the file.
        found: u128,
        /// The cluster of this node.
        expected: u128,
    },
    /// The file has another format version.
    #[error(
        "{} has snapshot format {found}, but this program reads format {supported}. Nothing was \
         changed. Use the version of the program that wrote it",
        .file.display()
    )]
    UnknownVersion {
        /// The file.
        file: PathBuf,
        /// Version of the file.
        found: u32,
        /// Version that this program reads.
        supported: u32,
    },
    /// The received snapshot is not the offered one.
    #[error("the received snapshot is not the offered one: {what}. The transfer was stopped")]
    Mismatch {
        /// Description of the difference.
        what: String,
    },
    /// The transfer is not complete. The received part stays.
    #[error("only {have} of {want} bytes of the snapshot were received")]
    Incomplete {
        /// Received bytes.
        have: u64,
        /// Size of the snapshot in bytes.
        want: u64,
    },
    /// The snapshot was deleted or replaced.
    #[error("snapshot {id} no longer exists: a newer one has replaced it")]
    Gone {
        /// Id of the snapshot.
        id: SnapshotId,
    },
    /// Another snapshot is being taken or received.
    #[error("another snapshot is being {action}")]
    Busy {
        /// `taken` or `received`.
        action: &'static str,
    },
    /// An earlier call failed, so this snapshot cannot be finished. Drop the value.
    #[error("an earlier error stopped this snapshot")]
    GivenUp,
    /// A part of the snapshot is too long.
    #[error("{part} of the snapshot has {bytes} bytes, but the maximum is {limit}")]
    TooLong {
        /// Name of the part.
        part: &'static str,
        /// Its length in bytes.
        bytes: u64,
        /// Maximum length in bytes.
        limit: u64,
    },
    /// The disk has too little free space. The received part stays.
    #[error(
        "not enough disk space in {} for the rest of the snapshot: {rest} bytes needed, {free} \
         bytes free, {spare} of them reserved for the log. Free some space; the transfer is \
         retried",
        .dir.display()
    )]
    NoRoom {
        /// Directory of the snapshots.
        dir: PathBuf,
        /// Bytes that are still to be received.
        rest: u64,
        /// Free bytes on the disk.
        free: u64,
        /// Free bytes that are reserved for the log.
        spare: u64,
    },
    /// The disk is full. The unfinished file was deleted, to leave its space to the log.
    #[error("{0}. The disk is full, but nothing is lost. Free some space")]
    NoSpace(DiskError),
    /// A disk operation failed. Only the unfinished file is affected.
    #[error(
        "{0}. The snapshot was stopped, everything else is unchanged. Check the directory and the \
         disk"
    )]
    Disk(DiskError),
}

impl From<DiskError> for SnapshotError {
    fn from(error: DiskError) -> Self {
        if error.is_full() { Self::NoSpace(error) } else { Self::Disk(error) }
    }
}
