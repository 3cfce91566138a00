//! Errors with which a task ends the running process.

use std::path::PathBuf;

use crate::membership::identity::IdentityError;
use crate::membership::starts::Proof;
use crate::snapshots::storage::SnapshotDamage;
use crate::wal::{ReadError, WriteError};

/// An error of this node's files that ends the running process.
#[derive(Debug, thiserror::Error)]
pub enum FatalError {
    /// A write or sync failed.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// Entries that must exist cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// A snapshot is damaged. Its file is renamed.
    #[error(transparent)]
    Snapshot(#[from] SnapshotDamage),
    /// The identity of a new cluster cannot be written.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// A file was deleted, moved or replaced, so no restart would find what this process writes.
    #[error(
        "{} is missing, or was replaced. If it was moved, move it back. Then start the node again: \
         it says if it cannot do without the file. Delete nothing more", path.display()
    )]
    Missing {
        /// The missing file.
        path: PathBuf,
    },
    /// The directory is old or copied, and is marked to be moved aside.
    #[error(transparent)]
    Refused(Proof),
    /// The settings name another cluster than the data directory.
    #[error(transparent)]
    OtherCluster(#[from] OtherCluster),
    /// The process had to stop, but needed too long.
    #[error("the process did not stop in time after a signal")]
    TooSlow,
}

/// The settings name another cluster than the data directory.
#[derive(Debug, thiserror::Error)]
#[error(
    "{} belongs to cluster {ours:032x}, but {setting} belongs to another cluster. A node that is \
     started without --join creates a cluster of its own. To join the other cluster, move this \
     directory away and start again with a join token: what was written to this node is not in \
     that cluster. To keep this cluster, start without --join and the token",
    directory.display()
)]
pub struct OtherCluster {
    pub(crate) directory: PathBuf,
    pub(crate) ours: u128,
    pub(crate) setting: String,
}
