//! What each node has last said about itself.

use std::collections::BTreeMap;

use protocol::client::effects::EffectsStatus;
use protocol::level::Level;
use serde::{Deserialize, Serialize};

use super::own_copy::{Findings, OwnFiles, Raised};
use super::switches::Standing;
use crate::consensus::{Index, NodeId, Status};

/// From the greetings of the peers, and from the tasks of this node.
#[derive(Debug, Default)]
pub(crate) struct Reports {
    nodes: BTreeMap<NodeId, Said>,
    /// The highest entry that a peer has applied, even one that is silent or removed now.
    pub(crate) highest_applied: Index,
    /// From the present leader, if that is another node.
    pub(crate) of_leader: Option<(Majority, Option<EffectsStatus>)>,
    /// Of this node. `None` if it keeps no versions.
    pub(crate) files: Option<OwnFiles>,
}

/// The fields are those of a greeting. For this node, [`super::OwnCopy`] has the first four.
#[derive(Debug, Default)]
pub(crate) struct Said {
    pub(crate) known_level: Option<Level>,
    pub(crate) program: Option<Standing>,
    pub(crate) raised: Option<Raised>,
    pub(crate) findings: Option<Findings>,
    pub(crate) etcd_url: Option<String>,
    pub(crate) lack_of_room: Option<String>,
    pub(crate) is_not_admitted: bool,
}

impl Reports {
    pub(crate) fn of(&self, node: NodeId) -> Option<&Said> {
        self.nodes.get(&node)
    }

    /// Returns the place for news of a node. Forgets the peers that are no members.
    pub(crate) fn note(&mut self, node: NodeId, status: &Status) -> &mut Said {
        self.nodes
            .retain(|it, _| [node, status.id].contains(it) || status.membership.contains(*it));
        self.nodes.entry(node).or_default()
    }

    pub(crate) fn etcd_urls(&self) -> impl Iterator<Item = (NodeId, &String)> {
        self.nodes.iter().filter_map(|(node, said)| Some((*node, said.etcd_url.as_ref()?)))
    }
}

/// Whether the cluster commits, and which voters do not help.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Majority {
    /// The leader, if known.
    pub leader: Option<NodeId>,
    /// Whether the leader reaches no majority, or has committed none of its waiting entries for a
    /// second.
    pub is_stalled: bool,
    /// Whether the leader has not applied an entry within the request timeout after its commit.
    pub is_behind: bool,
    /// Voters that do not store new entries.
    pub missing: Vec<NodeId>,
}

impl Majority {
    /// Whether new entries are committed.
    pub fn commits(&self) -> bool {
        self.leader.is_some() && !self.is_stalled
    }
}
