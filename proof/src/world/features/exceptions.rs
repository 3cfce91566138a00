//! Commands raise exceptions: for ever on all copies, for some seconds on one, or for some seconds
//! when they are applied again. Only the first kind may be skipped.
//!
//! A node does not report an entry from before its start. Then an operator must skip it.

use std::collections::BTreeMap;

use protocol::client::Outcome;
use raft::command::{Command, Kind};
use raft::consensus::Index;
use rand::RngExt;

use super::super::World;
use super::super::event::Part;
use super::super::machine::breaks_at;
use super::super::queue::{SECOND, Time};

/// The operator waits this long for the cluster.
const PATIENCE: Time = 6 * SECOND;
/// Without faults, an entry is applied or skipped within this time.
const SKIP: Time = 30 * SECOND;

const AUTOMATIC: &str = "commands that the cluster skipped by itself";
const PASSING: &str = "exceptions at a command that must not be skipped";
pub(super) const COUNTERS: &[&str] = &[AUTOMATIC, PASSING];

#[derive(Default)]
pub struct Exceptions {
    /// The entries at which all copies raise an exception, if they are commands.
    lasting: BTreeMap<u64, Fate>,
    /// The other entries, each with the end of its exceptions.
    passing: BTreeMap<u64, Time>,
    is_operator_away: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    /// No program has got to it.
    Planned,
    /// A program has raised the exception by this time.
    Raised(Time),
    /// The operator has asked for a quarantine.
    Asked,
    Skipped,
}

impl Exceptions {
    /// Returns whether the command at this entry breaks all copies. Checks that the client's answer
    /// says the same.
    pub fn is_refused(&self, index: u64, answer: &Outcome) -> bool {
        let Some(fate) = self.lasting.get(&index) else { return false };
        assert!(
            *fate == Fate::Skipped && matches!(answer, Outcome::Refused(_)),
            "no copy has applied entry {index}, but its client gets {answer:?}"
        );
        true
    }

    /// Returns whether the operator is skipping an entry. The manual forbids an upgrade meanwhile.
    pub fn is_skipping(&self) -> bool {
        self.lasting.values().any(|fate| *fate == Fate::Asked)
    }

    fn is_free(&self, entry: u64) -> bool {
        !self.lasting.contains_key(&entry) && !self.passing.contains_key(&entry)
    }
}

impl World {
    /// Begins and ends exceptions, and lets the operator look for a cluster that is stuck.
    pub(super) fn exercise_exceptions(&mut self) {
        let now = self.now;
        let passing = &mut self.features.exceptions.passing;
        for (entry, _) in passing.extract_if(.., |_, end| *end <= now).collect::<Vec<_>>() {
            if self.scripts().any(|script| script.has_raised(entry)) {
                self.coverage.count(PASSING);
            }
            self.scripts().for_each(|script| script.end_raising(entry));
        }
        self.operate_quarantine();
        let members = self.invariants.committed.newest_membership();
        if members.is_some_and(|it| it.voters.len() >= 3 && it.outgoing.is_empty())
            && self.is_fault_due(10)
        {
            match self.features.rng.random_range(0..5) {
                0 | 1 => drop(self.raise_everywhere()),
                2 | 3 => {
                    let slot = self.draw_likely_leader();
                    self.raise_on_one_copy(slot);
                }
                _ => self.raise_in_replay(),
            }
        }
    }

    /// Returns an entry that is not committed yet, and at which no version ends.
    fn coming_entry(&self) -> u64 {
        let mut entry = self.invariants.committed.last().0 + 1;
        while breaks_at(entry) || !self.features.exceptions.is_free(entry) {
            entry += 1;
        }
        entry
    }

    fn raise_everywhere(&mut self) -> u64 {
        let entry = self.coming_entry();
        self.print(|| format!("entry {entry} raises an exception on all copies"));
        self.scripts().for_each(|script| script.begin_raising(entry));
        self.features.exceptions.lasting.insert(entry, Fate::Planned);
        entry
    }

    fn raise_on_one_copy(&mut self, slot: usize) -> u64 {
        let entry = self.coming_entry();
        self.print(|| format!("entry {entry} raises an exception in slot {slot}"));
        self.slots[slot].script.iter().for_each(|script| script.begin_raising(entry));
        // So the leader hears of the exception before any copy has applied the entry.
        let until = self.now + self.features.rng.random_range(SECOND / 2..2 * SECOND);
        for other in (0..self.slots.len()).filter(|other| *other != slot) {
            let paused_until = &mut self.slots[other].paused_until[Part::Machine as usize];
            *paused_until = until.max(*paused_until);
        }
        self.end_raising_later(entry);
        entry
    }

    /// Restarts all programs, which then fail at a command that they have applied before.
    fn raise_in_replay(&mut self) {
        let members = self.invariants.committed.newest_membership().into_iter();
        let applied = members.flat_map(|members| members.nodes.keys()).map(|node| {
            let raft = self.slots[*self.places.get(node)?].raft.as_ref()?;
            Some(raft.entries.commits().status().highest_applied.0)
        });
        let Some(entry) = applied.min().flatten() else { return };
        // The operator of the versions would take the entry for one that was never applied.
        if self.plan.has_versions || !self.features.exceptions.is_free(entry) {
            return;
        }
        self.print(|| format!("entry {entry} raises an exception in a replay"));
        self.scripts().for_each(|script| script.begin_raising(entry));
        self.end_raising_later(entry);
        let cuts_power = self.features.rng.random_bool(0.5);
        for slot in 0..self.slots.len() {
            if cuts_power { self.cut_power(slot) } else { self.kill_machine(slot) }
        }
    }

    fn end_raising_later(&mut self, entry: u64) {
        let lasts = self.features.rng.random_range(2 * SECOND..5 * SECOND);
        self.features.exceptions.passing.insert(entry, self.now + lasts);
    }

    /// Skips the first entry that breaks all copies, if the cluster does not and no upgrade runs.
    fn operate_quarantine(&mut self) {
        let Exceptions { lasting, is_operator_away, .. } = &self.features.exceptions;
        let has_raised = |entry| self.scripts().any(|script| script.has_raised(entry));
        let open = lasting.iter().find(|(at, fate)| **fate != Fate::Skipped && has_raised(**at));
        let Some((&entry, &fate)) = open.filter(|_| !is_operator_away) else { return };
        let version = self.invariants.committed.version_at(Index(entry));
        let fate = match fate {
            Fate::Planned => Fate::Raised(self.now),
            Fate::Raised(at) if self.now < at + PATIENCE || version != self.upgrades.target => fate,
            Fate::Raised(_) | Fate::Asked | Fate::Skipped => {
                let slot = self.draw_slot();
                let body = Command::quarantine_body(Index(entry));
                self.submit_and_forget(slot, Kind::Quarantine, body);
                Fate::Asked
            }
        };
        self.features.exceptions.lasting.insert(entry, fate);
    }

    /// Checks a quarantine that was committed.
    pub(super) fn check_quarantine(&mut self, entry: u64) {
        let Some(fate) = self.features.exceptions.lasting.get_mut(&entry) else {
            panic!("entry {entry} is skipped, although copies can apply it");
        };
        match std::mem::replace(fate, Fate::Skipped) {
            Fate::Planned | Fate::Raised(_) => self.coverage.count(AUTOMATIC),
            Fate::Asked => self.coverage.count("commands that an operator skipped"),
            Fate::Skipped => {}
        }
    }

    /// Requires that the cluster applies a command that breaks only the leader's copy, and skips
    /// one that breaks all copies, without an operator.
    pub fn check_exception_is_skipped(&mut self) {
        self.features.exceptions.is_operator_away = true;
        self.pass_exception(|world| world.raise_on_one_copy(world.leader().unwrap_or_default()));
        self.require_progress("progress after an exception on one copy");
        let entry = self.pass_exception(Self::raise_everywhere);
        let is_skipped = self.features.exceptions.lasting[&entry] == Fate::Skipped;
        assert!(is_skipped, "a copy has passed entry {entry} without a quarantine");
        self.require_progress("progress after the quarantine");
    }

    /// Plans exceptions until one is at a command. Returns its entry, once a copy has passed it.
    fn pass_exception(&mut self, plan: fn(&mut Self) -> u64) -> u64 {
        for _ in 0..100 {
            let entry = plan(self);
            self.require("end of an exception", SKIP, |world| {
                let mut machines = world.slots.iter().filter_map(|slot| slot.machine.as_ref());
                machines.any(|machine| machine.place().0 >= entry)
            });
            if self.scripts().any(|script| script.has_raised(entry)) {
                return entry;
            }
        }
        panic!("no command raises an exception");
    }
}
