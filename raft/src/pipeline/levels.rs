//! Decides when the leader raises the [level](protocol::level), and when a node must stop applying.
//!
//! A node that skipped an entry which it cannot read would differ from the others for good. So it
//! stops there. It still votes and stores entries, but installs no snapshot. It continues after its
//! upgrade.
//!
//! An operator can hold the level on a node. That node then offers no level, so no leader raises it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use protocol::kv;
use protocol::level::{self, FIRST_OF_STORE, Level, LevelStatus};
use protocol::machine::{KV_TYPE, PROGRAM_TYPE};

use crate::command::{Command, Kind};
use crate::consensus::{Entry, Index, Membership, NodeId, Payload};

/// What a node that holds the level names as its highest one. Every release that greets knows level 1,
/// so no other node says this. And a leader of a release without holds waits for such a node, too.
pub(super) const HOLDS: Option<Level> = Some(0);

/// The level of the cluster, and the highest level that each of its parts knows.
#[derive(Debug, Default)]
pub(super) struct Levels {
    /// Highest committed level that an entry, a snapshot or a peer has named.
    cluster: Level,
    /// The same without the peers.
    own: Level,
    raft: Level,
    has_attached: bool,
    /// Of the key-value store, or of the process that gives a program its events. `None` for other
    /// state machines: their rules do not depend on the level.
    machine: Option<Level>,
    is_store: bool,
    peers: BTreeMap<NodeId, Option<Level>>,
    unreadable: Option<Index>,
    /// Whether an operator holds the level on this node.
    pub(super) holds: Arc<AtomicBool>,
}

/// The leader's view of the next level.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Raise {
    /// No member knows it.
    Unknown,
    /// These members hold it back. Each has the level that it knows, if it says so now.
    WaitsFor(Vec<(NodeId, Option<Level>)>),
    Due(Level),
}

impl Levels {
    pub(super) fn new(raft: Level, cluster: Level) -> Self {
        Self { cluster, own: cluster, raft, ..Self::default() }
    }

    pub(super) fn status(&self) -> LevelStatus {
        let known = self.machine.map_or(self.raft, |machine| machine.min(self.raft));
        LevelStatus { cluster: self.cluster, known: self.has_attached.then_some(known) }
    }

    /// Passes on no level of a peer: a wrong one would stay until all nodes stop at once.
    pub(super) fn for_greeting(&self) -> LevelStatus {
        LevelStatus { cluster: self.own, known: self.offered() }
    }

    /// Returns the highest level to which this node lets the cluster rise.
    fn offered(&self) -> Option<Level> {
        if self.holds.load(Ordering::Relaxed) { HOLDS } else { self.status().known }
    }

    /// Returns the nodes that hold the level, or did when they last greeted. `own` is this node.
    pub(super) fn holders(&self, own: NodeId, membership: &Membership) -> Vec<NodeId> {
        let peers = self.peers.iter().filter(|(node, _)| membership.contains(**node));
        let all = peers.map(|(node, known)| (*node, *known)).chain([(own, self.offered())]);
        all.filter(|(_, known)| *known == HOLDS).map(|(node, _)| node).collect()
    }

    pub(super) fn note_committed(&mut self, level: Level) {
        self.own = self.own.max(level);
        self.cluster = self.cluster.max(level);
    }

    pub(super) fn note_machine(&mut self, name: &str, version: &str) {
        self.has_attached = true;
        self.is_store = name == KV_TYPE;
        self.machine = match name {
            KV_TYPE => Some(level::of_store(version)),
            PROGRAM_TYPE => Some(level::named_in(version)),
            _ => None,
        };
    }

    /// The peer may be the only source of the level: a newer snapshot can be unreadable here.
    pub(super) fn note_peer(&mut self, peer: NodeId, theirs: LevelStatus, members: &Membership) {
        self.cluster = self.cluster.max(theirs.cluster);
        self.peers.insert(peer, theirs.known);
        self.peers.retain(|node, _| members.contains(*node));
    }

    /// Returns whether `raft` may use this committed entry. After the first `false`, it uses none.
    /// `command` is its decoded payload.
    pub(super) fn admit(&mut self, entry: &Entry, command: Option<&Command>) -> bool {
        match command {
            Some(raise) if raise.kind == Kind::Level => self.note_committed(raise.level()),
            None if matches!(entry.payload, Payload::Command(_)) => {
                self.unreadable.get_or_insert(entry.id.index);
            }
            Some(_) | None => {}
        }
        self.cluster <= self.raft && self.unreadable.is_none()
    }

    /// Returns why the state machine must get nothing, and what to do.
    pub(super) fn halt(&self) -> Option<String> {
        let lacks = |program, known| {
            format!(
                "the cluster has level {}, but this {program} knows only level {known}",
                self.cluster
            )
        };
        let cause = match (self.unreadable, self.machine) {
            _ if self.raft < self.cluster => lacks("raft", self.raft),
            (Some(index), _) => format!("this raft cannot read entry {index}"),
            (None, Some(known)) if known < self.cluster => lacks("state-machine", known),
            (None, _) => return None,
        };
        Some(format!("{cause}. Upgrade Outrigger on this node, and keep its data"))
    }

    /// Returns why the key-value store must not get a command that was committed at this level. A
    /// store that knows a higher level might execute what older stores refuse, or have refused.
    pub(super) fn refusal(&self, command: &Bytes, level: Level) -> Option<String> {
        let level = level.max(FIRST_OF_STORE);
        self.machine.filter(|store| self.is_store && *store > level)?;
        match kv::command::Command::decode(command).map(|command| command.level()) {
            Ok(needed) if needed <= level => None,
            Ok(needed) => Some(format!(
                "this command needs level {needed}, but the cluster has level {level}: upgrade all nodes"
            )),
            Err(error) => Some(error.to_string()),
        }
    }

    /// The next level is due when a majority of the voters and all members that are not dead know
    /// it. What a silent peer has said does not count: it may return with an older release.
    /// But its hold counts, also when it is dead.
    pub(super) fn raise(
        &self,
        leader: NodeId,
        membership: &Membership,
        answers: impl Fn(NodeId) -> bool,
        is_dead: impl Fn(NodeId) -> bool,
    ) -> Raise {
        let known = |node| match self.peers.get(&node) {
            _ if node == leader => self.offered(),
            Some(&HOLDS) => HOLDS,
            said => *said.filter(|_| answers(node))?,
        };
        let knows_next = |node| known(node) > Some(self.cluster);
        let members = membership.nodes.keys().copied();
        if !members.clone().any(knows_next) {
            return Raise::Unknown;
        }
        let has_majority = membership.is_quorum(knows_next);
        let is_passed_over = |node| has_majority && is_dead(node) && known(node) != HOLDS;
        let waits = members.filter(|node| !(knows_next(*node) || is_passed_over(*node)));
        let waits: Vec<_> = waits.map(|node| (node, known(node))).collect();
        if waits.is_empty() { Raise::Due(self.cluster + 1) } else { Raise::WaitsFor(waits) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::NodeInfo;

    #[test]
    fn raise_needs_a_majority_and_every_member_that_is_not_dead() {
        let membership = Membership {
            voters: [1, 2, 3].map(NodeId).into(),
            learners: [NodeId(4)].into(),
            nodes: [1, 2, 3, 4].map(|id| (NodeId(id), NodeInfo::default())).into(),
            ..Membership::default()
        };
        let waits = |ids: &[u64], known| {
            Raise::WaitsFor(ids.iter().map(|id| (NodeId(*id), known)).collect())
        };
        for (known, silent, dead, expected) in [
            ([1, 1, 1, 1], vec![], vec![], Raise::Unknown),
            ([3, 3, 3, 3], vec![], vec![], Raise::Due(2)),
            ([1, 2, 2, 2], vec![], vec![], waits(&[1], Some(1))),
            ([2, 2, 2, 1], vec![], vec![], waits(&[4], Some(1))),
            ([2, 2, 2, 2], vec![3], vec![], waits(&[3], None)),
            ([2, 2, 1, 1], vec![3, 4], vec![3, 4], Raise::Due(2)),
            ([2, 2, 2, 2], vec![2, 3], vec![2, 3], waits(&[2, 3], None)),
        ] {
            let mut levels = Levels::new(known[0], 1);
            levels.note_machine("counter", "1");
            for (peer, known) in (1..).zip(known.map(Some)).skip(1) {
                levels.note_peer(NodeId(peer), LevelStatus { cluster: 1, known }, &membership);
            }
            let answers = |node: NodeId| !silent.contains(&node.0);
            let raise =
                levels.raise(NodeId(1), &membership, answers, |node| dead.contains(&node.0));
            assert_eq!(raise, expected, "{known:?} {silent:?} {dead:?}");
        }
    }
}
