//! The program has [tables](super::super::machine), which pass a switch without a snapshot.

use raft::pipeline::digest_entries::ExtraEvent;
use rand::RngExt;
use tokio::sync::oneshot;

use super::super::World;
use super::super::machine::Past;
use super::super::queue::SECOND;

const PASSED: &str = "switches that tables have passed without a snapshot";
pub(super) const COUNTERS: &[&str] = &[PASSED];

impl World {
    /// Models the note in the data directory. Returns false if this node needs a snapshot for its switch.
    pub fn pass_switch(&mut self, slot: usize) -> bool {
        let (here, (reply, mut answer)) = (&mut self.slots[slot], oneshot::channel());
        let Some(raft) = &mut here.raft else { return false };
        raft.entries.handle_extra(ExtraEvent::AskSwitch(reply));
        let Ok(Some(passed)) = answer.try_recv() else { return false };
        if here.passed.replace(passed) == Some(passed) {
            raft.entries.handle_extra(ExtraEvent::SwitchNoted(passed));
        } else {
            // The stage learns of it at the next call, so a crash can come between.
            self.coverage.count(PASSED);
        }
        true
    }

    /// The snapshot after a switch comes late, so that other faults meet the time without one.
    pub fn is_snapshot_owed(&mut self, slot: usize) -> bool {
        let here = &self.slots[slot];
        let status = here.raft.as_ref().map(|raft| raft.entries.commits().status());
        let is_owed = here.passed.zip(status).is_some_and(|(passed, status)| {
            status.is_attached()
                && here.snapshot.index < passed.entry
                && passed.entry <= status.applied
        });
        is_owed && self.features.rng.random_bool(0.03)
    }

    /// Compares the rows of this copy with those of the others after the same entry.
    pub fn check_rows(&mut self, slot: usize) {
        let Some(machine) = &self.slots[slot].machine else { return };
        if let Some(rows) = machine.rows() {
            self.invariants.states.check(slot, (machine.place().0, rows), Past::default());
        }
    }

    /// Requires that an idle cluster fires each timer once.
    pub fn check_timers_in_tables(&mut self) {
        for _ in 0..30 {
            self.run_for(SECOND);
            let machine = self.leader().and_then(|slot| self.slots[slot].machine.as_ref());
            if machine.is_some_and(super::super::machine::MachineProcess::has_fired_all) {
                return;
            }
        }
        panic!("a timer has not fired exactly once: {}", self.summary());
    }
}
