//! A command runs once. Each run of [the program](super::super::machine) draws its *luck*, and puts that into its result,
//! into a row, and into its effect. Only the luck of the result that counts may show anywhere.

use std::collections::BTreeMap;

use bytes::Buf as _;
use protocol::client::Outcome;
use protocol::machine::agenda::Review;
use protocol::machine::{CommandResult, TablesError};
use protocol::tables::execution::{Ran, Repetition, RunRequest};
use raft::command::{Command, Kind};
use raft::consensus::{Index, LogId, Term};
use raft::pipeline::digest_commits::MachineEvent;
use rand::RngExt;
use state_machine::machine::MachineError;

use super::super::World;
use super::super::event::LinkEvent;
use super::super::machine::{Ticket, is_bad_luck};
use super::super::queue::{SECOND, Time};
use super::Feature;
use super::imports::{IMPORTED, REPEATED};

const VOID: &str = "results that do not count";
const LONG: &str = "results in several parts";
const ABORTED_RUNS: &str = "runs that have ended without a result";
const FAILED: &str = "commands that have failed on the leader alone";
const QUARANTINED: &str = "commands that were quarantined before their result";
const STRUCK: &str = "leaders that were struck between a run and its commit";
const EARLY: &str = "commands that have run before their commit";
const UNREPEATED: &str = "copies that could not repeat a result";
const MAILS: &str = "effects of runs that count";
const DONE: &str = "workflows that are done";
const CANCELLED: &str = "workflows that were cancelled";
pub(super) const COUNTERS: &[&str] = &[
    VOID,
    LONG,
    ABORTED_RUNS,
    FAILED,
    QUARANTINED,
    STRUCK,
    EARLY,
    UNREPEATED,
    MAILS,
    DONE,
    CANCELLED,
    IMPORTED,
    REPEATED,
];

pub struct Once {
    /// The slot that was last given writes which it cannot repeat, and when.
    spoiled: Option<(usize, Time)>,
    /// The last entry that any copy has applied.
    applied: u64,
    has_imports: bool,
    /// The runs of commands that were not committed yet, by index and luck, with the terms of those commands.
    early: BTreeMap<(u64, u64), Term>,
}

impl Once {
    pub(super) fn new(seed: u64) -> Self {
        let (has_imports, early) = (seed % 3 == 2, BTreeMap::new());
        Self { spoiled: None, applied: 0, has_imports, early }
    }
}

/// Removes the luck from the end of a result, and returns it.
fn take_luck(result: &mut bytes::Bytes) -> u64 {
    result.split_off(result.len() - size_of::<u64>()).get_u64()
}

impl World {
    pub(super) fn exercise_once(&mut self) {
        if self.features.once.has_imports {
            self.exercise_imports();
        }
        if self.is_fault_due(2) {
            self.quarantine_newest();
        }
    }

    /// An operator quarantines the newest entry, whatever it is. It may have its result by then. An event
    /// stays, because the leader would not write its outcome again.
    fn quarantine_newest(&mut self) {
        let committed = &self.invariants.committed;
        let entry = committed.last();
        if committed.results.resolved.is_some()
            && committed.get(entry).is_some_and(|it| it.written.event.is_none())
            && let Some(slot) = self.leader()
        {
            self.submit_and_forget(slot, Kind::Quarantine, Command::quarantine_body(entry));
        }
    }

    /// Lets the program in the state machine process run entries.
    pub fn run_entries(
        &mut self,
        slot: usize,
        ticket: Ticket,
        boot: u64,
        request: &RunRequest,
    ) -> Result<(), MachineError> {
        let early_in = self.check_run(slot, Index(request.first_index), &request.entries);
        let Some(machine) = &mut self.slots[slot].machine else { return Ok(()) };
        let answer = machine.host.run(boot, request);
        let calls = self.slots[slot].script.as_ref().map(super::Script::take_calls);
        let answer = answer?;

        if let Ok(ran) = &answer {
            if self.plan.has(Feature::Brakes) {
                self.invariants.committed.brakes.note_calls(&ran.runs, &calls.unwrap_or_default());
            }
            if ran.aborted_run.is_some() {
                self.coverage.count(ABORTED_RUNS);
            } else if let Some(term) = early_in {
                self.note_early(term, ran);
            }
        }
        self.answer_execution(slot, ticket, answer.map(MachineEvent::Ran))
    }

    /// Lets the tables in the state machine process repeat writes.
    pub fn repeat_writes(
        &mut self,
        slot: usize,
        ticket: Ticket,
        boot: u64,
        mut repetition: Repetition,
    ) -> Result<(), MachineError> {
        if let Some(last) = repetition.writes.last_mut().filter(|_| self.may_spoil(slot)) {
            last.writes = "no writes".into();
        }
        let Some(machine) = &mut self.slots[slot].machine else { return Ok(()) };
        let answer = machine.host.repeat(boot, &repetition);
        let place = machine.place();
        drop(self.slots[slot].script.as_ref().map(super::Script::take_calls));
        let answer = answer?;

        if answer.is_ok() {
            self.check_state(slot, place);
        }
        self.answer_execution(slot, ticket, answer.map(MachineEvent::Repeated))
    }

    fn answer_execution(
        &mut self,
        slot: usize,
        ticket: Ticket,
        answer: Result<MachineEvent, TablesError>,
    ) -> Result<(), MachineError> {
        let process = self.slots[slot].machine.as_ref();
        let is_running = process.is_some_and(|it| it.host.machine().is_running());
        let event = match answer {
            Ok(event) => LinkEvent::Executed(ticket.1, event),
            Err(refused) => LinkEvent::Down(ticket.1, refused.to_string()),
        };
        self.reply_from_machine(slot, ticket, event);
        if !is_running {
            return Err(MachineError::Program("the program has ended".to_owned()));
        }
        if self.leader() == Some(slot) {
            self.strike(slot);
        }
        Ok(())
    }

    fn note_early(&mut self, term: Term, ran: &Ran) {
        self.coverage.count(EARLY);
        for run in &ran.runs {
            if let CommandResult::Done(mut result) = run.result()
                && result.len() >= size_of::<u64>()
            {
                self.features.once.early.insert((run.index, take_luck(&mut result)), term);
            }
        }
    }

    /// A run and its commit are close together, so other faults seldom come between.
    fn strike(&mut self, slot: usize) {
        if self.nemesis.stopped || !self.features.rng.random_ratio(1, 800) {
            return;
        }
        self.coverage.count(STRUCK);
        match self.features.rng.random_range(0..4) {
            0 => self.kill_machine(slot),
            1 => self.kill_raft(slot),
            2 => self.cut_power(slot),
            _ => self.transfer_leadership(slot, None),
        }
    }

    /// One copy at a time, because only an operator could help if none were left.
    fn may_spoil(&mut self, slot: usize) -> bool {
        let is_quiet = self.features.once.spoiled.is_none_or(|(_, at)| self.now > at + 10 * SECOND);
        let members = self.invariants.committed.newest_membership();
        // While its `raft` is down, only the note in its directory shows that a copy is stopped.
        let is_unusable = |other| self.is_stopped(other) || self.slots[other].is_doubted;
        let has_unusable = (0..self.slots.len()).any(is_unusable);
        let may = self.features.rng.random_ratio(1, 3_000)
            && is_quiet
            && !self.nemesis.stopped
            && members.is_some_and(|it| it.voters.len() >= 3)
            && !has_unusable;
        if may {
            self.features.once.spoiled = Some((slot, self.now));
        }
        may
    }

    /// Checks that only the copy is stopped which could not repeat a result.
    pub fn check_unrepeated(&mut self, slot: usize, text: &str) {
        self.coverage.count(UNREPEATED);
        let spoiled = self.features.once.spoiled.map(|(slot, _)| slot);
        assert!(spoiled == Some(slot), "slot {slot} is stopped: {text}");
    }

    pub fn note_applied(&mut self, entry: u64) {
        self.features.once.applied = self.features.once.applied.max(entry);
    }

    /// A read has seen all entries up to its index. Linearizability does not demand that for a command
    /// without a result, but its client may know that it is committed.
    pub fn check_read_index(&self, index: u64) {
        let applied = self.features.once.applied;
        assert!(
            index <= applied || !self.plan.has(Feature::Once),
            "a read is answered at entry {index}, but no copy has got beyond entry {applied}"
        );
    }

    /// Checks the effects that have begun since the last call.
    pub fn check_mails(&mut self, slot: usize, review: &Review) {
        let mails = self.slots[slot].script.as_ref().map(super::Script::take_mails);
        for effect in mails.into_iter().flatten() {
            self.check_not_paused(slot, review, &effect.name);
            let args: BTreeMap<String, u64> =
                serde_json::from_str(effect.data.get()).expect("it is JSON");
            let luck = args["luck"];
            let counted = match self.invariants.committed.results.of(args["entry"]).cloned() {
                Some(CommandResult::Done(mut result)) => Some(take_luck(&mut result)),
                Some(_) | None => None,
            };
            assert_eq!(
                counted,
                Some(luck),
                "slot {slot} performs {}, of a run that does not count",
                effect.id
            );
            self.invariants.effects.note_mail(effect.id);
            self.coverage.count(MAILS);
        }
    }

    /// Checks what a client is told about its command, and removes the luck. Returns whether the command
    /// has changed nothing, for another reason than the rule of its version.
    pub fn has_failed(&mut self, entry: u64, said: &mut Outcome) -> bool {
        let results = &self.invariants.committed.results;
        if results.is_quarantined(entry) {
            assert!(
                !matches!(said, Outcome::Done(_)),
                "entry {entry} is quarantined, but its client gets {said:?}"
            );
            self.coverage.count(QUARANTINED);
            return true;
        }
        match (results.of(entry), &mut *said) {
            (None, _) | (Some(CommandResult::Done(_)), Outcome::AlreadyApplied) => false,
            (Some(CommandResult::Done(counted)), Outcome::Done(told)) if counted == told => {
                take_luck(told);
                false
            }
            (Some(CommandResult::Refused(counted)), told)
                if *told == Outcome::AlreadyApplied
                    || *told == Outcome::Refused(counted.clone()) =>
            {
                let has_failed = is_bad_luck(counted);
                if has_failed {
                    self.coverage.count(FAILED);
                }
                has_failed
            }
            (counted, told) => {
                panic!("entry {entry} has the result {counted:?}, but its client gets {told:?}")
            }
        }
    }

    /// Requires a row for each command whose result is a value, with the luck of that result, and no other row.
    pub fn check_luck(&mut self) {
        let results = &self.invariants.committed.results;
        assert!(results.resolved.is_some(), "results have not begun");
        let luck = |(entry, result): (u64, &CommandResult)| {
            let CommandResult::Done(result) = result else { return None };
            Some((entry, take_luck(&mut result.clone())))
        };
        let is_command = |(entry, _): &(u64, _)| {
            self.invariants
                .committed
                .get(Index(*entry))
                .is_some_and(|it| it.written.event.is_none())
        };
        let counted: Vec<_> = results.all().filter(is_command).filter_map(luck).collect();
        for run @ (entry, _) in &counted {
            if let Some(term) = self.features.once.early.get(run) {
                self.invariants.committed.check_early(LogId::new(*term, Index(*entry)));
            }
        }
        let slot = self.leader().expect("there is a leader");
        let rows = self.slots[slot].machine.as_ref().expect("its machine runs").lucks();
        let first_difference = counted.iter().zip(&rows).find(|(counted, row)| counted != row);
        assert_eq!(
            (first_difference, counted.len()),
            (None, rows.len()),
            "the rows are of other runs"
        );
        let seen = [(VOID, results.void), (LONG, results.long)];
        for (what, _) in seen.into_iter().filter(|(_, count)| *count > 0) {
            self.coverage.count(what);
        }
    }

    /// Requires that each workflow has ended, with each of its commands run once, and that no effect waits any more.
    pub fn check_mails_end(&mut self) {
        let counts =
            |world: &Self| world.slots[world.leader()?].machine.as_ref()?.workflow_counts();
        // A cluster in which nothing has run has no such table.
        if counts(self).is_some() {
            self.require("end of all workflows", 30 * SECOND, |world| {
                counts(world).is_some_and(|[wrong, ..]| wrong == 0)
            });
        }
        let [_, done, cancelled] = counts(self).unwrap_or_default();
        for (what, _) in
            [(DONE, done), (CANCELLED, cancelled)].into_iter().filter(|(_, count)| *count > 0)
        {
            self.coverage.count(what);
        }
        self.require("end of all effects", 30 * SECOND, |world| {
            let machine = world.leader().and_then(|slot| world.slots[slot].machine.as_ref());
            machine.and_then(|it| it.host.machine().agenda()).is_some_and(|it| it.effects == 0)
        });
    }
}
