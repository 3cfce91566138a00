//! Invariants checked after every step. The checks read messages, disks and outputs, not only the
//! state of the core. `support::invariants` has the checks that `proof::world` uses too.

mod committed_entries_are_durable;
mod committed_entries_never_change;
mod compacted_entries_are_in_snapshot;
mod log_matching;
mod ready_is_durable;

use std::collections::BTreeMap;

use raft::consensus::{
    Entry, Envelope, Index, LogId, Membership, NodeId, Output, Raft, SnapshotMeta, Term,
};

use crate::support::invariants::{
    Before, Leaders, Votes, check_completeness, check_nothing_went_back, check_promise,
};
use crate::support::log::membership_of;
use crate::support::node::Node;

pub use committed_entries_are_durable::check_match_indexes;

pub type Nodes = BTreeMap<NodeId, Node>;

/// Number of recent committed entries to check on a new leader. Log matching covers the older ones.
const CHECKED_ENTRIES: usize = 64;

/// One executed step of one node.
#[derive(Clone, Copy)]
pub struct Step<'a> {
    pub id: NodeId,
    pub nodes: &'a Nodes,
    pub output: &'a Output,
    pub before: Before,
}

impl<'a> Step<'a> {
    fn node(&self) -> &'a Node {
        &self.nodes[&self.id]
    }

    fn raft(&self) -> &'a Raft {
        self.node().raft()
    }

    /// Entries that this step committed on this node.
    fn newly_committed(&self) -> Vec<Entry> {
        let commit_index = self.raft().commit_index();
        if commit_index == self.before.commit_index {
            return Vec::new();
        }
        self.node().disk.read(self.before.commit_index.next(), commit_index)
    }
}

/// All committed entries, in log order.
#[derive(Debug, Default)]
pub struct Committed {
    /// Each entry, with the term of the first leader that committed it.
    entries: BTreeMap<Index, (Entry, Term)>,
}

impl Committed {
    pub fn last(&self) -> Index {
        self.entries.keys().next_back().copied().unwrap_or_default()
    }

    pub fn id(&self, index: Index) -> Option<LogId> {
        self.entries.get(&index).map(|(entry, _)| entry.id)
    }

    /// The configuration in effect at `index`, and the index of its entry.
    fn membership_at(&self, index: Index) -> Option<(Index, Membership)> {
        self.entries.range(..=index).rev().find_map(|(_, (entry, _))| membership_of(entry))
    }
}

#[derive(Debug, Default)]
pub struct Invariants {
    pub committed: Committed,
    pub leaders: Leaders,
    votes: Votes,
    logs: log_matching::Logs,
    lower_bounds: compacted_entries_are_in_snapshot::LowerBounds,
}

impl Invariants {
    pub fn check(&mut self, step: Step<'_>) {
        let (id, before, raft) = (step.id, &step.before, step.raft());
        check_nothing_went_back(id, before, raft);
        self.leaders.check(id, step.node().incarnation, raft);
        self.logs.check(&step);
        let newest = self.committed.entries.values().rev().take(CHECKED_ENTRIES);
        check_completeness(id, before, raft, newest.map(|(entry, term)| (entry.id, *term)));
        committed_entries_are_durable::check(&step);
        committed_entries_never_change::check(&step, &mut self.committed);
        ready_is_durable::check(&step, &self.committed);
        self.lower_bounds.check(&step);
        step.output.compact.iter().for_each(|base| self.check_described(base));
    }

    /// Checks the metadata of a snapshot, or of the last compacted entry.
    pub fn check_described(&self, meta: &SnapshotMeta) {
        compacted_entries_are_in_snapshot::check_described(meta, &self.committed);
    }

    /// Checks a message as it leaves its node.
    pub fn check_sent(&mut self, nodes: &Nodes, envelope: &Envelope) {
        self.votes.check(envelope);
        check_promise(envelope, &nodes[&envelope.from].disk);
    }
}
