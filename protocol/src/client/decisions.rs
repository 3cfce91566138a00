//! What a node has seen and decided, for `outrigger explain`. It travels and is stored as JSON.

use std::fmt;

use serde::{Deserialize, Serialize};

/// One line in the history of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decision {
    /// Rises with each line of the node, also over restarts.
    pub number: u64,
    /// Wall clock of the node, in milliseconds since 1970.
    pub at_ms: u64,
    /// Term of the last leader that the node has known. Unlike clocks, terms agree between nodes.
    pub term: u64,
    /// What has happened.
    #[serde(flatten)]
    pub what: What,
}

/// What has happened on a node. Leaders are given by name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "what", rename_all = "kebab-case")]
#[allow(missing_docs, reason = "`Display` says what each means")]
pub enum What {
    Started,
    Stopping,
    Failed {
        reason: String,
    },
    Paused {
        ms: u64,
    },
    DiskStalled,
    MachineFails {
        reason: String,
    },
    MachineWorks,
    Operation {
        client: String,
        operation: String,
    },
    Resigned {
        reason: String,
    },
    HandsOver {
        leader: String,
    },
    LeaderLost {
        leader: String,
        has_closed: bool,
    },
    NewLeader {
        leader: String,
        without_leader_ms: Option<u64>,
    },
    NotReady {
        reason: String,
    },
    Ready,
    #[serde(other)]
    OfALaterRelease,
}

impl fmt::Display for What {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Started => f.write_str("raft has started"),
            Self::Stopping => f.write_str("raft begins to stop in order"),
            Self::Failed { reason } => write!(f, "raft ends with an error: {reason}"),
            Self::Paused { ms } => write!(f, "raft has not run for {ms} ms"),
            Self::DiskStalled => f.write_str("a write to the log does not complete"),
            Self::MachineFails { reason } => write!(f, "the state machine fails: {reason}"),
            Self::MachineWorks => f.write_str("the state machine works"),
            Self::Operation { client, operation } => write!(f, "{client} asks for: {operation}"),
            Self::Resigned { reason } => write!(f, "no longer leads: {reason}"),
            Self::HandsOver { leader } => write!(f, "{leader} hands over"),
            Self::LeaderLost { leader, has_closed: true } => {
                write!(f, "the leader {leader} has closed its connections without handing over")
            }
            Self::LeaderLost { leader, .. } => write!(f, "has lost the leader {leader}"),
            Self::NewLeader { leader, .. } => write!(f, "{leader} leads"),
            Self::NotReady { reason } => write!(f, "not ready: {reason}"),
            Self::Ready => f.write_str("ready"),
            Self::OfALaterRelease => f.write_str("an event of a later release"),
        }
    }
}
