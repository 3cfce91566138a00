//! One copy at a time gets a key that the others lack. The cluster must find it by its checksums.
//!
//! The snapshots of a wrong leader spread its state. So a majority can become wrong, and outvote a
//! correct copy. Only then may a correct copy be named.

use std::collections::{BTreeMap, BTreeSet};

use raft::consensus::{Index, NodeId};

use super::super::World;
use super::super::queue::{SECOND, Time};

/// Pause between two comparisons.
pub const COMPARE_TICKS: u64 = 50;
/// Without faults, a wrong copy is rebuilt within this time. Failed comparisons lengthen the pause.
const REBUILD: Time = 120 * SECOND;

const WRONG_CHECKSUMS: &str = "checksums of a copy that differs";
const CORRECT_CHECKSUMS: &str = "checksums of a correct copy";
pub const REBUILT_COPIES: &str = "nodes that started over because their copy differed";
pub(super) const COUNTERS: &[&str] = &[WRONG_CHECKSUMS, CORRECT_CHECKSUMS, REBUILT_COPIES];

#[derive(Default)]
pub(super) struct Copies {
    /// For each comparison, whether the copy of each node was wrong.
    compared: BTreeMap<Index, BTreeMap<NodeId, bool>>,
    /// Nodes that have discarded their state. A durable program does not return from that.
    discarded: BTreeSet<NodeId>,
}

impl World {
    /// Makes the copy of a member differ, if the cluster can do without its node.
    pub(super) fn fault_drift(&mut self) {
        let slot = self.draw_likely_leader();
        let (node, committed) = (self.slots[slot].node, &self.invariants.committed);
        if committed.newest_membership().is_some_and(|it| self.atlas.permits(node, it))
            && committed.newest_version().is_some()
            && self.can_lose_a_node()
        {
            self.print(|| format!("the copy in slot {slot} differs from now on"));
            self.slots[slot].machine_disk.begin_drift(node.to_string().into());
        }
    }

    /// Returns whether the copy in this slot differs, or will after its next entry.
    pub fn has_wrong_copy(&self, slot: usize) -> bool {
        let here = &self.slots[slot];
        here.machine_disk.drift().is_some()
            || here.machine.as_ref().is_some_and(|machine| machine.state().is_wrong)
    }

    /// Records that a state machine has computed its checksum.
    pub fn note_checksum(&mut self, slot: usize, index: Index) {
        let here = &self.slots[slot];
        let is_wrong = here.machine.as_ref().is_some_and(|machine| machine.state().is_wrong);
        *self.features.copies.compared.entry(index).or_default().entry(here.node).or_default() |=
            is_wrong;
        self.coverage.count(if is_wrong { WRONG_CHECKSUMS } else { CORRECT_CHECKSUMS });
    }

    /// Records that raft discards the state of its state machine.
    pub fn note_discard(&mut self, slot: usize) {
        self.coverage.count("discarded states");
        self.features.copies.discarded.insert(self.slots[slot].node);
    }

    /// Checks a node which says that its copy differs.
    pub fn check_difference(&self, slot: usize) {
        let (node, copies) = (self.slots[slot].node, &self.features.copies);
        let is_outvoted = |all: &BTreeMap<NodeId, bool>| {
            let has_spread = all.values().filter(|is_wrong| **is_wrong).count() > 1;
            all.get(&node).is_some_and(|is_wrong| *is_wrong || has_spread)
        };
        assert!(
            copies.discarded.contains(&node) || copies.compared.values().rev().any(is_outvoted),
            "slot {slot} takes its correct copy for a wrong one"
        );
    }

    /// Requires that no member has a wrong copy, as long as the correct ones are a majority.
    pub fn check_wrong_copy_is_rebuilt(&mut self) {
        self.fault_drift();
        self.require("rebuild of the copy that differs", REBUILD, |world| {
            let is_wrong =
                |node| world.places.get(&node).is_some_and(|slot| world.has_wrong_copy(*slot));
            world.invariants.committed.newest_membership().is_some_and(|members| {
                !members.nodes.keys().copied().any(is_wrong)
                    || !members.is_quorum(|node| !is_wrong(node))
            })
        });
        self.require_progress("progress after the rebuild");
    }
}
