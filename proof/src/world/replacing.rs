//! Replacement of disks by operators.

use raft::consensus::{LogId, NodeId};
use raft::pipeline::digest_entries::EntriesEvent;
use rand::RngExt;

use super::World;
use super::event::{Event, Part};
use super::features::Feature;
use super::machine::MachineDisk;
use super::queue::{MS, SECOND, Time};
use super::random::stream;
use super::shadow::{Lost, Shadow};
use crate::support::simulated_disk::SimulatedDisk;

impl World {
    /// Schedules the replacement of the disks of a machine.
    pub fn replace_later(&mut self, slot: usize, pause: Time) {
        let generation = self.slots[slot].generation;
        self.at(pause, Event::Replace(slot, generation));
    }

    /// Another node may have started over since this disk was damaged, or be refused and about to do so.
    /// An operator leaves a disk that still works in place, as long as the majority needs it.
    pub fn replace_if_spared(&mut self, slot: usize) {
        let slots = self.slots.len();
        let is_refused = |other: &usize| {
            self.ask_stage(*other, EntriesEvent::Condition).is_some_and(|it| it.refusal.is_some())
        };
        let refused: Vec<_> = (0..slots).filter(is_refused).collect();
        let here = &self.slots[slot];
        let stays = |voter| {
            voter != here.node && self.places.get(&voter).is_some_and(|at| !refused.contains(at))
        };
        let members = self.invariants.committed.newest_membership();
        if !here.needs_new_disk && members.is_some_and(|it| !it.is_quorum(stays)) {
            return self.replace_later(slot, SECOND);
        }
        self.replace(slot);
    }

    /// Replaces the disks of a machine with empty ones. It starts again as a new node.
    pub fn replace(&mut self, slot: usize) {
        self.coverage.count("replaced disks");
        self.slots[slot].needs_new_disk = true;
        self.end_raft(slot);
        self.kill_machine(slot);
        self.kill_member(slot);
        self.erase_copies(slot);
        let old = self.slots[slot].node;
        self.places.remove(&old);
        let lost =
            Lost { log: self.slots[slot].shadow.clone(), snapshot: self.slots[slot].snapshot };
        self.lost.insert(old, lost);
        let generation = self.slots[slot].generation + 1;
        let node = node_id(self.seed, slot, generation);
        self.places.insert(node, slot);
        let here = &mut self.slots[slot];
        here.generation = generation;
        here.node = node;
        here.boot = 0;
        here.cluster = None;
        here.is_doubted = false;
        here.incarnation = 0;
        here.disk = SimulatedDisk::seeded(stream(self.seed, &format!("disk {slot} {generation}")));
        let rng = stream(self.seed, &format!("machine {slot} {generation}"));
        here.machine_disk = MachineDisk::new(here.machine_disk.keeps(), rng)
            .with_tables(self.plan.has(Feature::Tables));
        here.shadow = Shadow::default();
        here.snapshot = LogId::default();
        here.possible_logs.clear();
        here.hangs_until = 0;
        here.needs_new_disk = false;
        let pause = self.rng.random_range(50 * MS..SECOND);
        self.at(pause, Event::Start(slot, Part::Raft));
    }
}

/// Returns the node ID of a machine. Each generation has its own.
pub fn node_id(seed: u64, slot: usize, generation: u64) -> NodeId {
    let mut rng = stream(seed, &format!("node {slot} {generation}"));
    NodeId(rng.random_range(1..=u64::MAX >> 8) << 8 | (slot as u64 + 1))
}
