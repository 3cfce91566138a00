//! The program has [tables](super::super::machine).

use super::super::World;
use super::super::machine::Past;
use super::super::queue::SECOND;

impl World {
    /// Compares the rows of this copy with those of the others after the same entry.
    pub fn check_rows(&mut self, slot: usize) {
        let Some(machine) = &self.slots[slot].machine else { return };
        let applied = machine.place().0;
        // Before a quarantine, one copy can have run the command that another copy has skipped.
        if applied >= self.invariants.committed.results.old_quarantine_at.0
            && let Some(rows) = machine.rows()
        {
            self.invariants.states.check(slot, (applied, rows), Past::default());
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
