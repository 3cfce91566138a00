//! What the words for the roles of nodes mean.

use crate::client::introduction::MEMBER_NOT_USED;
use crate::client::{MemberStatus, NodeStatus};

/// What a node does in Raft, as it says itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Role {
    /// It leads.
    Leader,
    /// It replicates, and does not vote.
    Learner,
    /// The cluster refuses its directory.
    Refused,
    /// It follows or campaigns.
    Other,
}

impl Role {
    /// Reads the role in a status.
    pub fn of(name: &str) -> Self {
        match name {
            "leader" => Self::Leader,
            "learner" => Self::Learner,
            "refused" => Self::Refused,
            _ => Self::Other,
        }
    }
}

impl NodeStatus {
    /// Whether the node says that it leads. It may not yet know of a later term.
    pub fn is_leader(&self) -> bool {
        Role::of(&self.role) == Role::Leader
    }

    /// Whether the node knows where its peers are: by gossip, or from a peers file.
    pub fn finds_peers(&self) -> bool {
        finds_peers(&self.member)
    }
}

/// [`NodeStatus::member`] while the member daemon answers.
pub const MEMBER_CONNECTED: &str = "connected";

/// Reads [`NodeStatus::member`], like [`NodeStatus::finds_peers`].
pub fn finds_peers(member: &str) -> bool {
    [MEMBER_CONNECTED, MEMBER_NOT_USED].contains(&member)
}

/// The place of a node in the configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Seat {
    /// It votes.
    Voter,
    /// It votes until a change is complete. A word of a later release counts as this.
    Outgoing,
    /// It only replicates.
    Learner,
    /// Only gossip knows it.
    None,
}

impl MemberStatus {
    /// Returns what [`MemberStatus::configured`] means.
    #[doc(hidden)]
    pub fn seat(&self) -> Seat {
        match &*self.configured {
            "voter" => Seat::Voter,
            "learner" => Seat::Learner,
            "none" => Seat::None,
            _ => Seat::Outgoing,
        }
    }

    /// Whether gossip holds the node to be alive.
    pub fn is_alive(&self) -> bool {
        self.state == "alive"
    }
}

/// Why a leader has stepped down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Resignation {
    /// Its disk was stalled.
    Disk,
    /// It was no voter any more.
    Removed,
    /// It heard from no majority.
    NoQuorum,
    /// It saw a higher term, or had any other reason.
    Other,
}

impl Resignation {
    /// Reads the reason that the consensus core gives.
    pub fn of(reason: &str) -> Self {
        let words = [("disk", Self::Disk), ("voter", Self::Removed), ("quorum", Self::NoQuorum)];
        words.iter().find(|(word, _)| reason.contains(word)).map_or(Self::Other, |(_, why)| *why)
    }
}
