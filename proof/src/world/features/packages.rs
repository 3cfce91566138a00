//! A package changes behind the version's back: on one machine, on two, or on all. A program loads
//! it at its next start, and then [refuses some commands](Package).
//!
//! If no healthy copy is left, the operator tries the old and the new package in turn. After the
//! faults, all machines get the old one. `invariants::answers_stay` has the checks.

use protocol::level::FLOOR;
use raft::consensus::MachineState;
use raft::pipeline::digest_entries::EntriesEvent;
use rand::RngExt;
use rand::seq::SliceRandom;

use super::super::World;
use super::super::machine::Script;
use super::super::queue::{SECOND, Time};
use super::super::random::pick;
use super::Feature;
use crate::kv_program::Package;

/// The operator waits this long for a healthy copy.
const PATIENCE: Time = 4 * SECOND;
/// After the faults, the operator accepts new results once so many changes of the package have failed.
const TRIES: u32 = 3;
/// Without faults, all copies run again within this time.
const REPAIR: Time = 90 * SECOND;

const STOPPED: &str = "copies that were stopped because of a result";
pub const RESTORED_COPIES: &str = "stopped copies that were restored in place";
const NONE_LEFT: &str = "packages that were changed because no healthy copy was left";
pub(super) const COUNTERS: &[&str] = &[STOPPED, RESTORED_COPIES, NONE_LEFT];

#[derive(Default)]
pub(super) struct Packages {
    /// `None` until a machine has got it.
    new: Option<Package>,
    /// What the operator has last installed on all machines.
    wanted: Package,
    /// Since when no voter has a healthy copy.
    stuck_since: Option<Time>,
    /// How often the operator has changed the package since the end of the faults.
    tries: u32,
}

impl World {
    pub(super) fn exercise_packages(&mut self) {
        if self.is_fault_due(12) {
            self.fault_package();
        }
        let slot = self.draw_slot();
        if self.slots[slot].script.as_ref().is_some_and(Script::has_outdated_package)
            && (self.nemesis.stopped || self.features.rng.random_bool(0.3))
        {
            self.kill_machine(slot);
        }
        self.operate_packages();
    }

    fn fault_package(&mut self) {
        // The results of a lower level have no marks.
        let leader = self.leader().and_then(|slot| self.slots[slot].raft.as_ref());
        if leader.is_none_or(|raft| raft.entries.commits().status().level < FLOOR) {
            return;
        }
        let (after, rng) = (self.invariants.committed.last().0, &mut self.features.rng);
        let first = || Package::New { after, every: pick([7, 41, 199], rng) };
        let new = *self.features.packages.new.get_or_insert_with(first);
        let package = if rng.random_bool(0.6) { new } else { Package::Old };
        let mut slots: Vec<_> = (0..self.slots.len()).collect();
        slots.shuffle(rng);
        slots.truncate(pick([1, 2, slots.len()], rng));
        let restart = rng.random_range(0..6);
        self.print(|| format!("slots {slots:?} get the package {package:?}"));
        self.coverage.fault("changes of a package");
        for slot in slots {
            self.slots[slot].script.iter().for_each(|script| script.install(package));
            match restart {
                0 => self.cut_power(slot),
                1 => self.kill_machine(slot),
                _ => {}
            }
        }
    }

    fn install_everywhere(&mut self, package: Package) {
        self.print(|| format!("all slots get the package {package:?}"));
        self.features.packages.wanted = package;
        self.scripts().for_each(|script| script.install(package));
    }

    /// Gives all machines the old package: at the start, and at the end of the faults.
    pub fn restore_package(&mut self) {
        if !self.plan.has(Feature::Packages) {
            return;
        }
        (self.features.packages.stuck_since, self.features.packages.tries) = (None, 0);
        self.install_everywhere(Package::Old);
    }

    fn has_healthy_copy(&self, slot: usize) -> bool {
        let raft = self.slots[slot].raft.as_ref();
        let state = raft.map(|raft| raft.entries.raft().status().machine);
        matches!(state, Some(MachineState::Works | MachineState::Recovering))
    }

    /// Does what the message of a stopped copy says, if no healthy one is left.
    fn operate_packages(&mut self) {
        let members = self.invariants.committed.newest_membership().into_iter();
        let voters = members.flat_map(|it| &it.voters).filter_map(|node| self.places.get(node));
        let is_stuck = voters.clone().any(|slot| self.is_stopped(*slot))
            && !voters.clone().any(|slot| self.has_healthy_copy(*slot));
        let Packages { new, wanted, stuck_since, tries } = &mut self.features.packages;
        *stuck_since = stuck_since.or(Some(self.now)).filter(|_| is_stuck);
        if stuck_since.take_if(|since| self.now >= *since + PATIENCE).is_none() {
            return;
        }
        if self.nemesis.stopped && *tries >= TRIES {
            return self.recompute();
        }
        *tries += 1;
        let other = new.filter(|_| *wanted == Package::Old).unwrap_or_default();
        self.install_everywhere(other);
        self.coverage.count(NONE_LEFT);
        for slot in 0..self.slots.len() {
            if self.is_stopped(slot) {
                self.kill_machine(slot);
                self.slots[slot].machine_disk.erase();
            }
        }
    }

    fn recompute(&mut self) {
        let Some(slot) = self.leader() else { return };
        self.permit_recompute(slot);
        self.ask_stage(slot, EntriesEvent::Recompute);
    }

    /// Checks a node that stops its copy because of a result.
    pub fn check_stop(&mut self, slot: usize, text: &str) {
        self.print(|| format!("slot {slot} stops its copy: {text}"));
        self.coverage.count(STOPPED);
        assert!(self.features.packages.new.is_some(), "no package has changed, but: {text}");
    }

    /// Requires that the copies of all members run again, with one package.
    pub fn check_stopped_copies_return(&mut self) {
        self.require("return of the stopped copies", REPAIR, |world| {
            let members = world.invariants.committed.newest_membership().into_iter();
            let nodes = members.flat_map(|it| it.nodes.keys());
            nodes.filter_map(|node| world.places.get(node)).all(|slot| !world.is_stopped(*slot))
                && !world.scripts().any(Script::has_outdated_package)
        });
    }
}
