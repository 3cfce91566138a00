//! What the second stage does with the answers of the state machine.

use std::sync::Arc;

use protocol::client::Outcome;
use protocol::machine::{Applied, CommandResult, Info, ProgramInfo};
use protocol::tables::execution::Repeated;

use super::answers::outcome;
use super::attachment::Machine;
use super::batches::Sent;
use super::{DetachCause, DigestCommits, MACHINE_TIMEOUT, MachineEvent, MachineTask};
use crate::consensus::{Index, LogId, Term};

impl DigestCommits {
    /// Handles the events of the link to the state machine.
    pub fn on_link_events(&mut self, events: impl IntoIterator<Item = MachineEvent>) {
        for event in events {
            self.on_link_event(event);
        }
        self.refuse_wrong_machine();
    }

    fn on_link_event(&mut self, event: MachineEvent) {
        self.health.has_answered |= matches!(
            event,
            MachineEvent::Applied(_)
                | MachineEvent::Ran(_)
                | MachineEvent::Repeated(_)
                | MachineEvent::Answered { .. }
                | MachineEvent::Unanswered { .. }
        );
        match event {
            MachineEvent::Attached { attachment, info } => self.on_attached(attachment, *info),
            MachineEvent::Detached {
                reason,
                cause: DetachCause::Poison { entry, blamed_error },
            } => {
                self.detach_poisoned(entry, &reason, blamed_error.as_deref());
            }
            MachineEvent::Detached { reason, cause } => {
                self.detach(cause, &reason);
                if self.sessions.resolution().is_some() {
                    self.call(MachineTask::KeepTables);
                }
            }
            MachineEvent::Alive => {
                self.health.has_answered |=
                    self.execution.is_at_work(self.now, self.health.timeout_ticks());
                let is_reading = self.reads.can_be_running(self.applied.index)
                    || self.checks.checksums.is_awaited();
                if is_reading && !self.can.has_tables {
                    self.health.is_busy(self.now);
                }
            }
            MachineEvent::Applied(Applied { results, agenda, traces, .. }) => {
                self.reviews.agenda = agenda.map(|(index, agenda)| (Index(index), agenda));
                self.checks.results.note_traces(traces);
                self.digest_results(results);
            }
            MachineEvent::Ran(ran) => {
                self.execution.note_ran(&self.sessions, ran, self.now, self.health.timeout_ticks());
            }
            MachineEvent::Repeated(repeated) => self.on_repeated(repeated),
            MachineEvent::Answered { call, results } => {
                self.checks.checksums.is_touched = true;
                // A replay before the query may have turned out wrong. The query is then asked again.
                let is_usable = !self.checks.results.has_suspects();
                self.reads.answer(call, results.into_iter().filter(|_| is_usable).map(outcome));
            }
            MachineEvent::Unanswered { call, reason } => self.reads.fail_call(call, &reason),
            MachineEvent::Checksum { index, checksum } => {
                self.checks.checksums.answered(index, checksum, self.now);
            }
            MachineEvent::Reviewed(report) => self.reviews.answered(*report),
            MachineEvent::AttemptEnded => self.reviews.note_attempt(),
            MachineEvent::Restored { applied } => {
                self.checks.checksums.is_touched = true;
                if let Machine::Restoring { since } = self.machine {
                    self.checks.forget_state(self.switching.saved, self.highest_applied);
                    self.checks.checksums.note_restore(self.now - since);
                    self.machine = Machine::Attaching { applied };
                }
            }
        }
    }

    fn on_attached(&mut self, attachment: u64, info: Info) {
        let Info { name, applied_term, applied_index, is_durable, program, can, .. } = info;
        let ProgramInfo { surroundings, failure, not_admitted } = program;
        self.execution.note_attaching(failure.map(Arc::from), not_admitted.map(Arc::from));
        self.checks.results.describe_machine(Arc::new(surroundings), is_durable);
        self.levels.note_machine(can.level);

        // Nothing that the last connection had in flight gets an answer.
        self.detach(DetachCause::Other, "attaching");
        self.checks.results.note_attached(can.has_tables);
        self.machine_name = name;
        self.can = can;
        self.switching.running = can.program;
        self.reads.are_batched = can.has_keys();
        self.attachment = attachment;

        let applied = LogId::new(Term(applied_term), Index(applied_index));
        self.machine = Machine::Attaching { applied };
    }

    fn on_repeated(&mut self, repeated: Repeated) {
        let agenda = repeated.agenda();
        let patience = repeated.patience_s / MACHINE_TIMEOUT.as_secs();
        let not_admitted = repeated.not_admitted.map(Arc::from);
        let Some(entries) = self.execution.note_repeated(patience, not_admitted) else { return };
        self.reviews.has_news |= repeated.effects > 0;

        if let Some(entry) = repeated.differs_at {
            self.batches.returned(self.now);
            self.check(|checks, view| checks.results.note_unrepeated(view, Index(entry)));
            self.stop_wrong_copy();
            return self.drain(&Arc::clone(&self.reason));
        }
        self.reviews.agenda = entries.last().map(|last| (last.id.index, agenda));
        self.digest_results(entries.into_iter().map(|entry| entry.result).collect());
    }

    /// Takes the results of the oldest batch in flight, and answers their callers.
    fn digest_results(&mut self, results: Vec<CommandResult>) {
        let Some(batch) = self.batches.returned(self.now) else { return };
        if results.len() != batch.len() {
            let (expected, got) = (batch.len(), results.len());
            let reason = format!("got {got} results for a batch of {expected} entries");
            return self.refuse(&reason);
        }
        for (Sent { id, command_id, is_command, refusal }, result) in batch.into_iter().zip(results)
        {
            (self.applied, self.switching.reached) = (id, id.index);
            let is_checked = self.can.has_user_code();
            if is_checked {
                self.check(|checks, view| checks.check(view, is_command.then_some(&result)));
            }
            self.highest_applied = self.highest_applied.max(id.index);
            if is_checked && self.checks.results.is_stopped() {
                continue;
            }
            let outcome =
                refusal.map_or_else(|| outcome(result), |why| Outcome::Refused(why.into()));
            // A late result of a quarantined command does not count.
            if let Some(command_id) = command_id.filter(|_| !self.sessions.skips(id.index)) {
                self.sessions.keep_result(command_id, id.index, &outcome);
            }
            self.callers.applied(id.index, outcome, &self.sessions);
        }
        self.attach_when_drained();
    }
}
