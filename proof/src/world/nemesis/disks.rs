//! Faults of raft's disks: slow, hanging, refusing, full, crashing and damaged.

use rand::RngExt;

use super::super::World;
use super::super::event::Event;
use super::super::queue::{MS, SECOND};
use super::super::random::pick;
use super::FaultEnd;
use crate::support::simulated_disk::Fault;

impl World {
    pub(super) fn fault_slow_disk(&mut self) -> bool {
        let slot = self.likely_leader();
        self.slots[slot].sync = pick([MS, 5 * MS, 40 * MS, 150 * MS], &mut self.nemesis.rng);
        true
    }

    pub(super) fn fault_hanging_disk(&mut self) -> bool {
        let slot = self.likely_leader();
        let lasts = self.nemesis.rng.random_range(300 * MS..4 * SECOND);
        self.slots[slot].hangs_until = self.now + lasts;
        true
    }

    pub(super) fn fault_disk_error(&mut self) -> bool {
        let (slot, after) = (self.any_slot(), self.nemesis.rng.random_range(0..6));
        self.slots[slot].disk.fail_after(after, Fault::Refuse);
        false
    }

    pub(super) fn fault_full_disk(&mut self) -> bool {
        let slot = self.any_slot();
        self.slots[slot].disk.fill(true);
        self.slots[slot].machine_disk.fill(true);
        let lasts = self.nemesis.rng.random_range(500 * MS..4 * SECOND);
        self.at(lasts, Event::FaultEnd(FaultEnd::FullDisk(slot)));
        true
    }

    pub(super) fn fault_disk_crash(&mut self) -> bool {
        let (slot, after) = (self.any_slot(), self.nemesis.rng.random_range(0..40));
        let disk = &self.slots[slot].disk;
        if self.nemesis.rng.random_bool(0.1) {
            disk.crash_in_snapshot();
        } else {
            disk.fail_after(after, Fault::Crash);
        }
        false
    }

    /// Damages a disk, if the atlas permits it. Usually also kills raft, so that it reads the disk
    /// again.
    pub(super) fn fault_damage(&mut self) -> bool {
        let slot = self.any_slot();
        let node = self.slots[slot].node;
        let permits = self
            .invariants
            .committed
            .newest_membership()
            .is_some_and(|membership| self.atlas.permits(node, membership));
        if !permits || self.slots[slot].needs_new_disk || !self.can_lose_a_node() {
            return false;
        }
        // A node that waits to start over is as good as lost, and a cluster need not survive the loss of a majority.
        if self.nemesis.refused.is_some_and(|node| self.places.contains_key(&node)) {
            return false;
        }
        let kind = self.nemesis.rng.random_range(0..4);
        let disk = &self.slots[slot].disk;
        match kind {
            0 if disk.flip_any(".wal") => self.coverage.count("bits flipped in a log"),
            1 if disk.flip_any(".snapshot") => self.coverage.count("bits flipped in a snapshot"),
            2 => {
                disk.lie(true);
                let lasts = self.nemesis.rng.random_range(SECOND..4 * SECOND);
                let generation = self.slots[slot].generation;
                self.at(lasts, Event::FaultEnd(FaultEnd::LyingSyncs(slot, generation)));
            }
            3 => disk.fail_after(0, Fault::Misdirect),
            _ => return false,
        }
        self.atlas.mark(slot, node, kind == 2);
        // An operator replaces the disk later, even if no process has detected the damage.
        let pause = self.nemesis.rng.random_range(2 * SECOND..10 * SECOND);
        self.replace_later(slot, pause);
        // A misdirected write has not happened yet. `finish_sync` may kill raft after it.
        if kind != 3 && self.nemesis.rng.random_bool(0.7) {
            self.kill_raft(slot);
        }
        kind != 3
    }
}
