//! Invariants checked after every step. The checks read messages, disks and outputs, not only the
//! state of the core. `support::invariants` has the checks that `proof::world` uses too.

use std::collections::BTreeMap;

use raft::consensus::{
    Entry, Envelope, Index, LogId, Membership, NodeId, Output, Payload, Raft, RoleName,
    SnapshotMeta, Term,
};

use crate::support::invariants::{
    Before, Durable, Leaders, Votes, check_completeness, check_nothing_went_back, check_overlap,
    check_promise, is_majority,
};
use crate::support::log::membership_of;
use crate::support::node::Node;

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
    logs: Logs,
    lower_bounds: LowerBounds,
}

impl Invariants {
    pub fn check(&mut self, step: Step<'_>) {
        let (id, before, raft) = (step.id, &step.before, step.raft());
        check_nothing_went_back(id, before, raft);
        self.leaders.check(id, step.node().incarnation, raft);
        self.logs.check(&step);
        let newest = self.committed.entries.values().rev().take(CHECKED_ENTRIES);
        check_completeness(id, before, raft, newest.map(|(entry, term)| (entry.id, *term)));
        committed_entries_are_durable(&step);
        committed_entries_never_change(&step, &mut self.committed);
        ready_is_durable(&step, &self.committed);
        self.lower_bounds.check(&step);
        step.output.compact.iter().for_each(|base| self.check_described(base));
    }

    /// Checks the metadata of a snapshot, or of the last compacted entry.
    pub fn check_described(&self, meta: &SnapshotMeta) {
        check_described(meta, &self.committed);
    }

    /// Checks a message as it leaves its node.
    pub fn check_sent(&mut self, nodes: &Nodes, envelope: &Envelope) {
        self.votes.check(envelope);
        check_promise(envelope, &nodes[&envelope.from].disk);
    }
}

/// A leader commits only entries of its own term that are durable on a majority. The check reads
/// the disks, not the leader's match indexes.
fn committed_entries_are_durable(step: &Step<'_>) {
    let (raft, before) = (step.raft(), step.before);
    // A leader that steps down in this step keeps its term.
    if raft.commit_index() == before.commit_index || !before.led_term_of(raft) {
        return;
    }
    let id = LogId { term: before.hard_state.term, index: raft.commit_index() };
    assert_eq!(raft.term_at(id.index), Some(id.term), "{} commits an older term", step.id);
    let membership = deciding_membership(step);
    let holds = |voter: &_| step.nodes.get(voter).is_some_and(|node| node.disk.holds(id));
    assert!(is_majority(&membership, holds), "{id} is not durable on a majority: {membership:?}");
}

/// Checks the copies that leaders count, before they add up to a commit. The disk of the peer has
/// the entry, and the leader's term, so no earlier leader can replace the entry.
pub fn check_match_indexes(nodes: &Nodes) {
    let running = nodes.values().filter_map(Node::up);
    for raft in running.filter(|raft| raft.role() == RoleName::Leader) {
        let leader = raft.status();
        for (peer, status) in leader.peers.iter().filter(|(_, peer)| peer.match_index > Index(0)) {
            let (disk, index) = (&nodes[peer].disk, status.match_index);
            let holds = raft.term_at(index).is_none_or(|term| disk.holds(LogId { term, index }));
            let term = disk.hard_state().term;
            assert!(
                term > leader.term || term == leader.term && holds,
                "{} counts entry {index} on {peer}, whose disk does not confirm it",
                leader.id
            );
        }
    }
}

/// The configuration before this step, which may have appended the next one.
fn deciding_membership(step: &Step<'_>) -> Membership {
    let appended = step.output.persist.as_ref().map_or(0, |persist| persist.append.len() as u64);
    step.node().disk.membership_at(Index(step.raft().last().index.0 - appended)).1
}

/// A committed index keeps its entry forever, on every node.
fn committed_entries_never_change(step: &Step<'_>, committed: &mut Committed) {
    let term = step.raft().hard_state().term;
    for entry in step.newly_committed() {
        let index = entry.id.index;
        if let Some((known, _)) = committed.entries.get(&index) {
            assert_eq!(*known, entry, "{} committed another entry at {index}", step.id);
            continue;
        }
        if let Payload::Membership(next) = &entry.payload
            && let Some((_, current)) = committed.membership_at(index)
        {
            check_overlap(&current, next);
        }
        committed.entries.insert(index, (entry, term));
    }
}

/// Entries for the state machine are committed and durable on this node. The state machine can
/// outlive the process, and must never be ahead of the log.
fn ready_is_durable(step: &Step<'_>, committed: &Committed) {
    let ready = step.raft().ready_index();
    assert!(
        ready <= step.raft().commit_index(),
        "{} has a ready index after its commit index",
        step.id
    );
    let advanced = (ready > step.before.ready_index).then_some(ready);
    assert_eq!(step.output.ready_index, advanced, "{} reports a wrong ready index", step.id);
    if advanced.is_none() {
        return;
    }
    let id = committed.id(ready).expect("a committed entry");
    assert!(
        step.node().disk.holds(id),
        "{} has the ready entry {id}, which is not durable",
        step.id
    );
}

/// Every entry ever written, with the term of the previous entry.
#[derive(Debug, Default)]
struct Logs {
    entries: BTreeMap<LogId, (Term, Payload)>,
}

impl Logs {
    /// Log matching (paper §5.3): if two logs contain an entry with the same index and term, this entry
    /// and all entries before it are equal. A leader never truncates its own log.
    fn check(&mut self, step: &Step<'_>) {
        let Some(persist) = &step.output.persist else { return };
        if step.before.role == RoleName::Leader && step.raft().role() == RoleName::Leader {
            assert_eq!(persist.truncate_from, None, "leader {} truncates its own log", step.id);
        }
        let Some(first) = persist.append.first() else { return };
        let mut before = step
            .raft()
            .term_at(first.id.index.prev())
            .expect("the entry before an append is known");
        for Entry { id, payload } in &persist.append {
            let known = self.entries.entry(*id).or_insert_with(|| (before, payload.clone()));
            assert_eq!(known, &(before, payload.clone()), "{} has another entry {id}", step.id);
            before = id.term;
        }
    }
}

/// Indexes and terms that each node must not fall below.
#[derive(Debug, Default)]
struct LowerBounds {
    by_node: BTreeMap<NodeId, LowerBound>,
}

#[derive(Clone, Copy, Debug, Default)]
struct LowerBound {
    incarnation: u64,
    term: Term,
    base: Index,
    snapshot: Index,
    ready: Index,
}

impl LowerBounds {
    /// A durable snapshot includes all compacted entries, and the metadata of snapshots and log bases
    /// is correct. Snapshots never get older, even across restarts. Entries that a state machine may
    /// have applied are never lost.
    fn check(&mut self, step: &Step<'_>) {
        let (id, node, raft) = (step.id, step.node(), step.node().raft());
        if let Some(meta) = &step.output.install {
            let last = meta.last.index;
            assert!(last > step.before.commit_index, "{id} installs an old snapshot up to {last}");
        }
        let snapshot = raft.snapshot().map_or(Index(0), |meta| meta.last.index);
        let (base, ready) = (raft.first_index().prev(), raft.ready_index());
        let on_disk = node.disk.snapshot().map_or(Index(0), |meta| meta.last.index);
        assert!(
            base <= snapshot,
            "{id} compacted up to {base}, but its snapshot ends at {snapshot}"
        );
        assert!(snapshot <= ready, "{id} has a snapshot after its ready index");
        assert!(snapshot <= on_disk, "{id} has a snapshot that is not durable");
        assert!(node.disk.log_base().index <= base, "the log of {id} on disk starts too late");
        assert!(base <= node.applied, "the state machine of {id} misses entries");

        let bound = self.by_node.entry(id).or_default();
        let term = node.disk.hard_state().term;
        assert!(term >= bound.term, "the durable term of {id} fell");
        assert!(snapshot >= bound.snapshot, "{id} has an older snapshot than before");
        assert!(
            raft.last().index >= bound.ready,
            "{id} lost entries that its state machine may have applied"
        );
        let same_process = bound.incarnation == node.incarnation;
        assert!(
            !same_process || base >= bound.base,
            "the log of {id} contains compacted entries again"
        );
        let (incarnation, ready) = (node.incarnation, bound.ready.max(ready));
        *bound = LowerBound { incarnation, term, base, snapshot, ready };
    }
}

fn check_described(meta: &SnapshotMeta, committed: &Committed) {
    let last = meta.last;
    assert_eq!(committed.id(last.index), Some(last), "a snapshot of uncommitted entries");
    if let Some(expected) = committed.membership_at(last.index) {
        let found = (meta.membership_index, meta.membership.clone());
        assert_eq!(found, expected, "a wrong configuration at {last}");
    }
}
