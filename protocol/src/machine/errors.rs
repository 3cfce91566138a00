//! Why a call of a state machine has failed. `raft` decides by the variant, and shows the text.

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::entries::BatchError;
use super::failure::Failure;
use crate::level::{FLOOR, Level};

/// Why a call was rejected. Except for `Stopping`, the call was not executed. The caller can retry
/// after the error is resolved.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum AccessError {
    /// The connection did not attach, or attached with another boot counter.
    #[error("this connection is not attached with that boot counter: attach first")]
    NotAttached,
    /// A newer process of the same node uses the state machine. The caller must stop using it.
    #[error("fenced: a newer process of this node (boot {newest}) uses the state machine")]
    Fenced {
        /// Highest boot counter that attached.
        newest: u64,
    },
    /// The queue is full. Wait for an answer, then retry.
    #[error("the queue of the state machine is full")]
    Busy,
    /// The process is stopping. The call may have been executed. Connect and attach again to find
    /// out.
    #[error("the state machine is stopping")]
    Stopping,
}

/// Why `attach` was rejected.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum AttachError {
    /// The data directory belongs to another cluster.
    #[error(
        "the state machine belongs to cluster {ours:032x}, raft to cluster {theirs:032x}: use a separate data directory for each"
    )]
    ForeignCluster {
        /// Cluster id of the state machine.
        ours: u128,
        /// Cluster id of the caller.
        theirs: u128,
    },
    /// The data directory belongs to another node of the cluster.
    #[error(
        "the state machine belongs to node {ours:016x}, raft is node {theirs:016x}: use a separate data directory for each"
    )]
    ForeignNode {
        /// Node id of the state machine.
        ours: u64,
        /// Node id of the caller.
        theirs: u64,
    },
    /// Entries are applied, but the record of cluster and node is missing. Or the state was
    /// discarded.
    #[error(
        "the data directory of the state machine cannot be used: it has applied index {applied_index}, but does not name its cluster, or its state was discarded because it differs from the other nodes. Empty the directory; raft restores it"
    )]
    NoRecord {
        /// Last applied index.
        applied_index: u64,
    },
    /// Node id 0 is reserved.
    #[error("node id 0 is not valid")]
    NoNode,
    /// A newer process of the same node has attached.
    #[error(
        "fenced: a newer process of this node (boot {newest}) has attached; this is boot {theirs}"
    )]
    Fenced {
        /// Highest boot counter that attached.
        newest: u64,
        /// Boot counter of the caller.
        theirs: u64,
    },
    /// The call was rejected.
    #[error(transparent)]
    Access(#[from] AccessError),
    /// The program behind the state machine does not run. Attach again: it is restarted.
    #[error(transparent)]
    NotRunning(Failure),
}

/// Why a batch was not applied. None of its entries was applied.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum ApplyError {
    /// The call was rejected.
    #[error(transparent)]
    Access(#[from] AccessError),
    /// Entries between the applied index and the batch are missing. The batch has waited for them.
    #[error("missing entries: the batch starts at index {got}, expected {expected}")]
    Gap {
        /// The applied index plus one.
        expected: u64,
        /// First index of the batch.
        got: u64,
    },
    /// The batch cannot be decoded.
    #[error("malformed batch: {0}")]
    Malformed(#[from] BatchError),
    /// The first index is 0, or the last one or an index floor overflows.
    #[error("invalid index: the batch starts at index {first_index} and has {entries} entries")]
    BadIndex {
        /// First index of the batch.
        first_index: u64,
        /// Number of entries.
        entries: u64,
    },
}

/// Why queries have no answer.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum QueryError {
    /// The call was rejected.
    #[error(transparent)]
    Access(#[from] AccessError),
    /// The applied index is below the requested one.
    #[error(
        "the state machine has applied index {applied_index}, the query needs {min_applied_index}"
    )]
    Behind {
        /// Last applied index.
        applied_index: u64,
        /// As in the request.
        min_applied_index: u64,
    },
    /// The tables cannot answer now. They may later, and so may those of another node.
    #[error("{reason}")]
    Unavailable {
        /// Cause.
        reason: String,
    },
}

/// Why a question about the state has no answer.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum QuestionError {
    /// The call was rejected.
    #[error(transparent)]
    Access(#[from] AccessError),
    /// The state machine works, but cannot tell, for this reason.
    #[error("{0}")]
    Declined(String),
}

/// Why a request to tables was not carried out. Nothing has changed.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum TablesError {
    /// The call was rejected.
    #[error(transparent)]
    Access(#[from] AccessError),
    /// The state machine is of another kind.
    #[error("this state machine has no tables")]
    NoTables,
    /// Only the tables of a dry run answer this.
    #[error("these tables belong to no dry run")]
    NoDryRun,
    /// The entries cannot be decoded.
    #[error("malformed batch: {0}")]
    Malformed(#[from] BatchError),
    /// Entries of this level can only be repeated.
    #[error("no command runs at level {0}: this release needs level {FLOOR}")]
    OldLevel(Level),
    /// The repetition does not begin at the next entry.
    #[error("the next entry of the tables is {expected}, not {got}")]
    NotNext {
        /// The applied index plus one.
        expected: u64,
        /// First index of the repetition.
        got: u64,
    },
    /// The repetition has no entry, or has writes for an entry outside of it.
    #[error("the indexes of the repetition are invalid")]
    BadIndex,
    /// The files of the tables cannot be written or read, for this reason.
    #[error("{0}")]
    Storage(String),
}

/// Why a snapshot cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum SnapshotError {
    /// The call was rejected.
    #[error(transparent)]
    Access(#[from] AccessError),
    /// This snapshot does not exist, or was released. Begin a new one.
    #[error("snapshot {snapshot} does not exist or was released: begin a new one")]
    Unknown {
        /// As in the request.
        snapshot: u64,
    },
    /// Chunks must be read in order.
    #[error("the next chunk starts at byte {expected}, not at {got}")]
    BadOffset {
        /// Offset of the next chunk.
        expected: u64,
        /// As in the request.
        got: u64,
    },
    /// The state machine cannot take a snapshot now. It continues to work.
    #[error("no snapshot: {reason}")]
    Failed {
        /// Cause.
        reason: String,
    },
}

/// Why a restore failed. The old state is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum RestoreError {
    /// The call was rejected.
    #[error(transparent)]
    Access(#[from] AccessError),
    /// This restore does not exist, or was discarded. Begin a new one.
    #[error("restore {restore} does not exist or was discarded: begin a new one")]
    Unknown {
        /// As in the request.
        restore: u64,
    },
    /// Chunks must be sent in order.
    #[error("the next chunk starts at byte {expected}, not at {got}")]
    BadOffset {
        /// Bytes received so far.
        expected: u64,
        /// As in the request.
        got: u64,
    },
    /// The chunk does not match its checksum, or exceeds [`MAX_CHUNK_BYTES`](super::MAX_CHUNK_BYTES). Send it again.
    #[error("the chunk at byte {offset} is damaged or too large: send it again")]
    BadChunk {
        /// Offset of the chunk.
        offset: u64,
    },
    /// The snapshot is damaged, or is from another type of state machine. The restore is discarded.
    #[error("invalid snapshot: {reason}")]
    BadSnapshot {
        /// Cause.
        reason: String,
    },
    /// The snapshot is older than the applied state. The state never goes back.
    #[error(
        "the snapshot ends at index {snapshot_index}, the state machine has already applied {applied_index}"
    )]
    Behind {
        /// Last index that the snapshot includes.
        snapshot_index: u64,
        /// Last applied index.
        applied_index: u64,
    },
    /// The snapshot cannot be stored, most often because the disk is full. The restore is
    /// discarded; retry when there is space.
    #[error("the snapshot cannot be stored: {reason}")]
    CannotStore {
        /// The storage error.
        reason: String,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attach_error_names_both_nodes() {
        let error = AttachError::ForeignNode { ours: 0xa1, theirs: 0xb2 };
        assert_eq!(
            error.to_string(),
            "the state machine belongs to node 00000000000000a1, raft is node 00000000000000b2: use a separate data directory for each"
        );
    }
}
