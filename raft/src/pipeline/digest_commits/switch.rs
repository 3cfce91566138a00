//! Lets no version of the program get an entry of another version.
//!
//! The node needs the version of the first entry after its newest snapshot. That version gets the
//! entries up to the next switch. There, the node takes a snapshot, and so needs the next version.
//! Nothing else is stored, so a crash in the middle of a switch needs no code of its own.
//!
//! Releases up to 0.1.22 took no such snapshot of tables, but noted in the data directory that these had [`Passed`] the
//! switch. The note still counts, because otherwise sound tables would be discarded, and rebuilt by a version that may not run
//! any more. Tables that are lost take the way of any other state: the old snapshot, and the old version.
//!
//! Once results have begun, any version can get any entry, because only writes are repeated. A node then
//! simply needs the newest version, which runs all entries that lack a result. So each such switch reaches
//! back. A snapshot follows the entry at which results begin, so that no copy needs an old version again.
//!
//! A switch that reaches back stands in the log after entries that it concerns. After a restart, a
//! program may have obeyed it although this stage has not got to it yet. Such a program waits.

use protocol::machine::failure::{BUSY, RESTARTS, SWITCHING};
use protocol::machine::versions::Version;
use serde::Deserialize;

use super::attachment::Machine;
use super::{DetachCause, DigestCommits, MachineTask, Versions};
use crate::command::{Command, Kind, Tagged};
use crate::consensus::{Entry, Index, NodeId, Payload};
use crate::session::{Sessions, Switch};

/// A switch is no failure of the state machine for this many of its timeouts.
const PATIENCE: u64 = 10;

/// The tables of this node have got each entry up to `entry` from the right version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub struct Passed {
    /// The last entry before a switch.
    pub entry: Index,
    /// The version after it.
    pub version: Version,
}

/// Where this node is among the switches.
#[derive(Debug, Default)]
pub(super) struct Switching {
    /// Last entry of the newest snapshot.
    pub(super) saved: Index,
    passed: Option<Passed>,
    /// The last entry that the connected state machine has applied.
    pub(super) reached: Index,
    /// Version of the connected state machine. `None` if its node keeps no versions.
    pub(super) running: Option<Version>,
    /// Whether the attached state machine has missed an entry after the next switch.
    pub(super) has_withheld: bool,
    /// Tick at which the present switch has begun.
    since: Option<u64>,
    /// Last entry of the inherited log that is, or may be, a switch that reaches back.
    last_correction: Index,
}

impl Switching {
    /// The switch that the tables have passed, unless a snapshot is as new.
    fn passed(&self) -> Option<Passed> {
        self.passed.filter(|it| it.entry > self.saved)
    }

    /// The versions begin after this entry.
    pub(super) fn base(&self) -> Index {
        self.passed().map_or(self.saved, |it| it.entry)
    }

    /// The state may have obeyed the switches up to this entry before the start of this process.
    fn last_obeyed(&self) -> Index {
        self.last_correction.max(self.passed().map_or(Index(0), |it| it.entry))
    }

    /// Whether this node has passed all entries that its own program had to run.
    pub(super) fn only_repeats(&self, sessions: &Sessions) -> bool {
        sessions.runs_once(self.saved.max(self.reached).next())
    }

    fn needed(&self, sessions: &Sessions) -> Option<Version> {
        if self.only_repeats(sessions) {
            // After a restart, the program may already be of a later switch.
            let newest = sessions.switches().newest().map(|switch| switch.version);
            return newest.filter(|_| sessions.last_index() >= self.last_correction);
        }
        // After a restart, the session table has not got to that switch yet.
        let unseen = self.passed().filter(|_| sessions.last_index() < self.last_obeyed());
        unseen.map(|it| it.version).or_else(|| sessions.version_at(self.base().next()))
    }

    fn next(&self, sessions: &Sessions) -> Option<Switch> {
        sessions.switches().after(self.base().next()).filter(|_| !self.only_repeats(sessions))
    }

    /// Returns the needed version, if another one is connected.
    fn wrong_version(&self, sessions: &Sessions) -> Option<Version> {
        self.needed(sessions).filter(|needed| self.running.is_some_and(|runs| runs != *needed))
    }

    /// Returns whether the attached state machine gets this entry.
    pub(super) fn is_before_switch(&mut self, sessions: &Sessions, index: Index) -> bool {
        self.has_withheld |= self.next(sessions).is_some_and(|next| next.from <= index);
        !self.has_withheld
    }
}

/// Returns the entry at which this command lets a corrected version continue.
pub(super) fn corrected_entry(command: &Command) -> Option<Index> {
    (command.kind == Kind::Switch).then(|| command.switch().1)?.filter(|from| *from > Index(1))
}

impl DigestCommits {
    /// Records the log of this `node` at the start of this process: its newest entries, and its end.
    pub fn inherit(&mut self, node: NodeId, tail: &[Entry], last: Index) {
        let begins_results = |entry: &Entry| matches!(&entry.payload, Payload::Command(it) if Tagged::begins_results(it));
        let may_run_once = self.sessions.resolution().is_some() || tail.iter().any(begins_results);
        let is_correction = |entry: &&Entry| match &entry.payload {
            Payload::Command(it) => Command::decode(it).is_some_and(|it| {
                corrected_entry(&it).is_some() || it.kind == Kind::Switch && may_run_once
            }),
            Payload::Noop | Payload::Membership(_) => false,
        };
        let unseen = tail.first().map_or(last, |first| first.id.index.prev());
        let found = tail.iter().rev().find(is_correction);
        self.switching.last_correction = found.map_or(unseen, |entry| entry.id.index);
        self.inherited = last;
        self.checks.results.node = Some(node);
    }

    /// Returns whether the connected program, which has applied `applied`, may know a switch that
    /// this stage does not know yet. `last` is the present end of the log.
    pub fn awaits_switch(&mut self, applied: Index, last: Index) -> bool {
        let Switching { saved, passed, running, last_correction, reached, .. } =
            &mut self.switching;
        (*last_correction, *reached) = (last.min(*last_correction), applied);
        if let Some(passed) = passed {
            // The tables can have lost their last entries, or all.
            passed.entry = passed.entry.min(applied);
        }
        let may_know = running.is_some() && applied > *saved;
        let waits = may_know && self.sessions.last_index() < self.switching.last_obeyed();
        if waits {
            self.switching.since.get_or_insert(self.now);
        }
        waits
    }

    /// Sets what the data directory says at the start.
    #[must_use]
    pub fn with_passed(mut self, passed: Option<Passed>) -> Self {
        self.switching.passed = passed;
        self
    }

    /// Records the last entry of the newest snapshot.
    pub fn note_snapshot(&mut self, last: Index) {
        self.switching.saved = last;
        self.checks.results.note_captured(last);
    }

    pub(super) fn versions(&self) -> Versions {
        let current = self.sessions.version_at(self.poison().unwrap_or(Index(u64::MAX)));
        let unsaved = self.switching.saved.next()..=self.applied.index;
        let is_unsaved =
            self.sessions.resolution().is_some_and(|it| unsaved.contains(&it.begun_at));
        Versions {
            needed: self.switching.needed(&self.sessions),
            current,
            needs_snapshot: self.needs_snapshot() || is_unsaved && self.is_attached(),
        }
    }

    /// The version that gets entries.
    pub(super) fn running(&self) -> Option<Version> {
        self.switching.running.filter(|_| {
            self.is_attached() && self.switching.wrong_version(&self.sessions).is_none()
        })
    }

    fn needs_snapshot(&self) -> bool {
        let is_next = |switch: Switch| switch.from == self.applied.index.next();
        self.is_attached() && self.switching.next(&self.sessions).is_some_and(is_next)
    }

    /// Returns whether the connected state machine, which has applied `applied`, can be attached.
    pub fn has_needed_version(&mut self, applied: Index) -> bool {
        if let Some(reason) = self.execution.lacks_program().cloned()
            && !self.switching.only_repeats(&self.sessions)
        {
            // These entries need the program.
            self.refuse(&format!("{reason}{RESTARTS}"));
            return false;
        }
        if let Some(Switch { from, .. }) =
            self.switching.next(&self.sessions).filter(|next| next.from <= applied)
        {
            // The switch has reached back, or its snapshot is lost. Or a later one replaces it.
            if applied <= self.sessions.last_index() {
                self.discard(&format!("entry {from}, and has no snapshot from the switch there"));
            }
            return false;
        }
        let Some(needed) = self.switching.wrong_version(&self.sessions) else { return true };
        self.call(MachineTask::Switch(needed));
        self.detach(DetachCause::Switching, &format!("{SWITCHING}{needed}"));
        self.switching.since.get_or_insert(self.now);
        false
    }

    /// Stops feeding a state machine if a snapshot or a switch has changed what it must get.
    pub(super) fn follow_switches(&mut self) {
        let Some(needed) = self.switching.needed(&self.sessions).filter(|_| self.is_attached())
        else {
            return;
        };
        let (given, has_withheld) = (self.last_given(), self.switching.has_withheld);
        let is_fed_wrongly = match self.switching.next(&self.sessions) {
            Some(Switch { from, .. }) => from <= given || has_withheld && given.next() < from,
            None => has_withheld,
        };
        if is_fed_wrongly || self.switching.wrong_version(&self.sessions).is_some() {
            self.drain(&format!("{SWITCHING}{needed}"));
        } else if self.needs_snapshot() {
            self.switching.since.get_or_insert(self.now);
        } else {
            self.switching.since = None;
        }
    }

    /// All nodes switch at the same entry, so another leader would not help, unless the program
    /// of this node fails.
    pub(super) fn is_excused_by_switch(&self) -> bool {
        let patience = PATIENCE * self.health.timeout_ticks();
        let has_failed = matches!(&self.machine, Machine::Detached(cause)
            if ![DetachCause::Switching, DetachCause::Starting].contains(cause));
        self.switching.since.is_some_and(|at| self.now < at + patience && !has_failed)
            && !self.health.is_broken()
    }

    /// Returns for what an attached state machine waits at a switch, and since which tick.
    pub(super) fn switch_stall(&self) -> Option<(String, u64)> {
        let next = self.switching.next(&self.sessions).filter(|_| self.needs_snapshot())?;
        Some((format!("{BUSY}the snapshot for version {}", next.version), self.switching.since?))
    }
}
