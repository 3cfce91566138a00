//! Shows the [checks](crate::checks) their view, and carries out their verdicts.

use super::{DetachCause, DigestCommits, MachineTask};
use crate::checks::{Checks, Poisoned, Progress, Repair, Verdict, View};
use crate::consensus::{Index, SnapshotMeta};
use crate::session::SessionTable;

impl DigestCommits {
    /// Lets the copies be compared after this many ticks in which the program has run, and after
    /// each switch.
    #[must_use]
    pub fn with_compare_interval(mut self, ticks: Option<u64>) -> Self {
        self.checks.checksums.interval = ticks;
        self
    }

    /// Sets whether the last process has left a state that must not be used.
    #[must_use]
    pub fn with_doubt(mut self, is_doubted: bool) -> Self {
        self.checks.results.doubt.is_doubted = is_doubted;
        self
    }

    pub(super) fn view(&self) -> View<'_> {
        let copy = Progress {
            can: self.can,
            running: self.switching.running,
            is_attached: self.is_attached(),
            is_broken: self.health.is_broken(),
            has_withheld: self.switching.has_withheld,
            has_batch_in_flight: !self.batches.nothing_in_flight(),
            has_other_leader: self.other_leader.is_some(),
            applied: self.applied,
            highest_applied: self.highest_applied,
            ever_applied: self.highest_applied.max(self.switching.base()),
            given: self.batches.given(),
            last_given: self.last_given(),
            next: self.next,
            saved: self.switching.saved,
            now: self.now,
            timeout_ticks: self.health.timeout_ticks(),
        };
        View { sessions: &self.sessions, copy }
    }

    /// Returns the checks, to be changed, with their view.
    pub(super) fn checks_mut(&mut self) -> (&mut Checks, View<'_>) {
        let copy = self.view().copy;
        (&mut self.checks, View { sessions: &self.sessions, copy })
    }

    /// Runs a check, and carries out its verdict.
    pub(super) fn check(&mut self, run: impl FnOnce(&mut Checks, &View<'_>) -> Verdict) {
        let (checks, view) = self.checks_mut();
        let verdict = run(checks, &view);
        self.obey(verdict);
    }

    fn obey(&mut self, verdict: Verdict) {
        if let Verdict::Stop(entry) = verdict {
            self.sessions.forget_results_from(entry);
        }
    }

    /// Judges the results. A copy that is stopped goes out of use, after the batches in flight.
    pub(super) fn stop_wrong_copy(&mut self) {
        self.check(|checks, view| checks.results.judge(view));
        if let Some(reason) = self.checks.results.reason_for_stop().filter(|_| self.is_attached()) {
            self.drain(&reason);
            self.health.stopped(self.now);
        }
    }

    /// Returns whether the connected state machine, which has applied `applied`, must not get the next
    /// entries. It is restored if `snapshot` is new enough.
    pub(in crate::pipeline) fn awaits_repair(
        &mut self,
        applied: Index,
        snapshot: Option<&SnapshotMeta>,
    ) -> bool {
        let (checks, view) = self.checks_mut();
        let Some(repair) = checks.repair(&view, applied, snapshot) else { return false };
        match repair {
            Repair::Restore(snapshot) => self.restore(snapshot),
            Repair::Wait(reason) => self.reason = reason,
            Repair::Judged(verdict) => self.obey(verdict),
            Repair::Discard => self.discard("entries whose results were not checked"),
        }
        true
    }

    /// Takes the results from the session table of a healthy copy, for the retries of clients.
    pub(in crate::pipeline) fn adopt_results(&mut self, healthy: &SessionTable) {
        if self.checks.results.is_stopped() && !self.is_attached() {
            self.sessions.adopt_results(healthy);
        }
    }

    /// Records that the state machine is disconnected, because `entry` breaks it each time.
    pub(super) fn detach_poisoned(
        &mut self,
        entry: Index,
        reason: &str,
        blamed_error: Option<&str>,
    ) {
        let was_taken = self.batches.has_taken(entry);
        let (checks, view) = self.checks_mut();
        match checks.broken_entry.note_poison(&view, entry, was_taken, reason, blamed_error) {
            Poisoned::Skipped(reason) => self.detach(DetachCause::Other, &reason),
            Poisoned::Stuck(reason) => {
                // In this order, because each disconnection ends the last stuck state.
                self.detach(DetachCause::Other, &reason);
                self.checks.broken_entry.note_stuck(reason.into());
            }
        }
    }

    /// Makes the state machine skip `entry`, because of the quarantine at `quarantined_at`.
    pub(super) fn quarantine(&mut self, entry: Index, quarantined_at: Index) {
        let outcome = self.checks.broken_entry.outcome_of(&self.view(), entry);
        self.sessions.replace_result(entry, &outcome);
        self.checks.results.forget_from(entry);
        self.callers.quarantined(entry, &outcome);
        if self.sessions.runs_once(entry) {
            // It has no result, so no copy has applied it.
            return self.execution.note_quarantined(entry);
        }
        if let Some(reason) = self.checks.broken_entry.freed_by(entry) {
            self.detach(DetachCause::Other, &reason);
        }
        // It was applied before the start of this process, if at all, and not known to be skipped.
        let may_be_stored =
            quarantined_at > self.inherited && (!self.is_attached() || self.applied.index >= entry);
        if !self.batches.has_taken(entry) && !may_be_stored {
            return;
        }
        self.checks.broken_entry.note_maybe_applied(entry, quarantined_at);
        if self.is_attached() {
            self.drain(&format!("entry {entry} was quarantined"));
        }
    }

    /// Disconnects a state machine that has applied `what` no other has, and lets it be rebuilt.
    pub(super) fn discard(&mut self, what: &str) {
        let reason = format!(
            "the state machine has applied {what}. Its state differs from the other nodes, and must \
             be rebuilt"
        );
        self.checks.broken_entry.note_discarded(self.now);
        self.call(MachineTask::Discard(reason.clone()));
        self.detach(DetachCause::Other, &reason);
    }
}
