//! A leader commits only entries of its own term that are durable on a majority. The check reads
//! the disks, not the leader's match indexes.

use raft::consensus::{Index, LogId, Membership, RoleName};

use super::{Nodes, Step};
use crate::support::invariants::{Durable, is_majority};
use crate::support::node::Node;

pub fn check(step: &Step<'_>) {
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
