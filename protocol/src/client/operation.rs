//! Operations for administrators: leadership, leaving, snapshots, quarantine.

use serde::{Deserialize, Serialize};

use super::{LeaderHint, leader_address};
use crate::token::Denied;

/// An operation. Any node accepts it and forwards it to the right node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// Transfers leadership to a voter. Returns [`OperationOutcome::Leads`] when the target leads.
    ///
    /// If the target does not take over within the shortest election timeout, the old leader
    /// continues.
    Transfer {
        /// Target's node id; zero chooses the most suitable voter.
        node: u64,
    },
    /// Makes a node the leader: the current leader transfers leadership to it. Without a leader,
    /// the node starts an election. Returns [`OperationOutcome::Leads`].
    Campaign {
        /// Node id; zero means the node that receives the request.
        node: u64,
    },
    /// Removes a node from the configuration. Its process ends with exit code 0. Returns
    /// [`OperationOutcome::Left`] after the removal. Start the node again to add it back.
    Leave {
        /// Node id; zero means the node that receives the request.
        node: u64,
    },
    /// Takes a snapshot of a node's state machine and shortens its log. Returns
    /// [`OperationOutcome::Snapshot`] when the snapshot is durable.
    Snapshot {
        /// Node id; zero means the node that receives the request.
        node: u64,
    },
    /// Makes every state machine skip an entry that breaks them. Returns
    /// [`OperationOutcome::Quarantined`] when this is committed.
    ///
    /// The leader only checks its own state machine. First make sure that no other node has applied
    /// the entry.
    Quarantine {
        /// Log index of the entry.
        index: u64,
    },
}

/// Requests an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operate {
    /// The operation.
    pub operation: Operation,
    /// Whether a node forwards the request to the right node.
    pub forward: bool,
}

/// Result of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OperationOutcome {
    /// This node is now the leader.
    Leads(LeaderHint),
    /// This node was removed from the configuration.
    Left {
        /// Node id.
        node: u64,
    },
    /// This node has a snapshot of everything that its state machine had applied when the request
    /// arrived.
    Snapshot {
        /// Node id.
        node: u64,
        /// Last log index included in the snapshot.
        index: u64,
        /// Size of the file.
        bytes: u64,
    },
    /// Every state machine skips the entry.
    Quarantined {
        /// Log index of the entry.
        index: u64,
        /// Log index of the quarantine.
        quarantined_at: u64,
    },
}

/// Why an operation failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum OperationError {
    /// Nothing was changed: no leader is known, or it cannot be reached.
    #[error("not the leader{}", leader_address(hint.as_ref()))]
    NotLeader {
        /// The leader, if known.
        hint: Option<LeaderHint>,
    },
    /// Nothing was changed: another leadership transfer is in progress.
    #[error("busy: another leadership transfer is in progress; try again")]
    Busy,
    /// Nothing was changed: the node is not in the configuration.
    #[error("node {node:016x} is not in the configuration")]
    UnknownNode {
        /// Node id.
        node: u64,
    },
    /// Nothing was changed: a learner cannot be the leader.
    #[error("node {node:016x} is a learner and cannot be the leader")]
    Learner {
        /// Node id.
        node: u64,
    },
    /// Nothing was changed: the node is the leader already.
    #[error("node {node:016x} is already the leader")]
    AlreadyLeads {
        /// Node id.
        node: u64,
    },
    /// Nothing was changed: no other voter responds.
    #[error("no other voter responds")]
    NoSuccessor,
    /// The target did not take over in time. The old leader continues, unless the target still wins
    /// the election.
    #[error("node {node:016x} did not take over in time; the old leader continues")]
    TransferTimedOut {
        /// Node id of the target.
        node: u64,
    },
    /// Another node than the target became the leader.
    #[error("another node became the leader: {:016x} at {}", leader.node, leader.address)]
    Elsewhere {
        /// The new leader.
        leader: LeaderHint,
    },
    /// The node must stay in the configuration.
    #[error("the node cannot leave: {reason}")]
    CannotLeave {
        /// Cause.
        reason: String,
    },
    /// No new snapshot was taken. The previous one is kept.
    #[error("no snapshot: {reason}")]
    NoSnapshot {
        /// Cause.
        reason: String,
    },
    /// The entry was not quarantined.
    #[error("entry {index} was not quarantined: {reason}")]
    NotQuarantined {
        /// Log index of the entry.
        index: u64,
        /// Cause.
        reason: String,
    },
    /// Nothing was changed: the client may not operate the cluster.
    #[error(transparent)]
    Denied(#[from] Denied),
    /// The operation may have succeeded, or may succeed later.
    #[error("the operation may have succeeded: {reason}")]
    Unknown {
        /// Cause.
        reason: String,
    },
    /// Nothing was changed: the cluster takes no such entry at present.
    #[error("{reason}")]
    Refused {
        /// Cause.
        reason: String,
    },
}
