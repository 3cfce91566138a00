//! Errors of the calls of operators. The released services send them as sentences.

use std::io;

use protocol::client::WatchError;
use protocol::client::operation::OperationError;
use tokio::task::JoinError;

use crate::snapshots::storage::SnapshotError;

#[derive(Debug, thiserror::Error)]
pub(super) enum CallError {
    #[error("this node is stopping")]
    Stopping,
    #[error(
        "no leader has begun the comparison in time. `outrigger status --all` shows whether writes \
         work, and the release of the leader"
    )]
    NoComparison,
    #[error("newer snapshots have replaced this one; try again")]
    Replaced,
    #[error(
        "it has no snapshot, and can take none: its state machine does not run, or no leader has \
         confirmed its entries since it has started"
    )]
    NoSnapshot,
    #[error("cannot write {0}: {1}")]
    Write(&'static str, io::Error),
    /// The reason came as a sentence, from a released function.
    #[error("{0}")]
    Refused(String),
    #[error(transparent)]
    Timers(#[from] super::timers::Declined),
    #[error(transparent)]
    Operation(#[from] OperationError),
    #[error(transparent)]
    Log(#[from] WatchError),
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error(transparent)]
    Panic(#[from] JoinError),
}

impl From<CallError> for String {
    fn from(error: CallError) -> Self {
        error.to_string()
    }
}
