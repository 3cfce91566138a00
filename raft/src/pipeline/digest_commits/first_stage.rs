//! What the first stage tells the second one, and what it may know of it.

use protocol::machine::Capabilities;
use protocol::tables::queues::Queues;

use super::{CommitsEvent, DigestCommits, MachineTask};
use crate::control::OwnCopy;
use crate::pipeline::execution::Execution;
use crate::pipeline::pending::LEADERSHIP_MOVED;
use crate::session::Sessions;

/// What this stage is occupied with.
#[derive(Clone, Copy, Debug)]
pub(in crate::pipeline) struct Workload {
    /// Number of reads whose callers wait.
    pub(in crate::pipeline) reads: usize,
    /// Effects have news, so their controller should not wait for its tick.
    pub(in crate::pipeline) has_review_news: bool,
    /// This node still has the indexes of the cluster that it has loaded.
    pub(in crate::pipeline) is_loading: bool,
}

/// The state of this node's copy, as far as a change of the leader or of the program depends on it.
#[derive(Clone, Copy, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(in crate::pipeline) struct Standing {
    /// A comparison has shown that the copy differs from the others.
    pub(in crate::pipeline) differs: bool,
    /// Its results contradict the log, so it gets no entries.
    pub(in crate::pipeline) is_stopped: bool,
    /// As a leader, this node writes the marks by which the others check their results.
    pub(in crate::pipeline) marks_results: bool,
    /// It has results that no mark covers yet.
    pub(in crate::pipeline) has_results_to_mark: bool,
    /// It waits for a mark, before it can save its state.
    pub(in crate::pipeline) awaits_mark: bool,
    /// A comparison would take too long for a transfer to wait for it.
    pub(in crate::pipeline) is_comparison_costly: bool,
    /// Whether its tables can follow the log without their program. `None` before results begin.
    pub(in crate::pipeline) only_repeats: Option<bool>,
}

impl DigestCommits {
    /// Handles an event of the first stage. What follows from it is done in the next [`Self::flush`].
    pub fn handle(&mut self, event: CommitsEvent<'_>) {
        match event {
            CommitsEvent::Core { term, leads, last } => {
                self.checks.results.follow_core(term, leads, last, self.inherited);
            }
            CommitsEvent::OtherLeader(leader) => self.other_leader = leader,
            CommitsEvent::Time(time_ms) => self.time_ms = time_ms,
            CommitsEvent::MissedTicks(missed) => self.missed = self.missed.max(missed),

            CommitsEvent::Read(id, read, index) => self.reads.add(id, read, index),
            CommitsEvent::ReadConfirmed(id, index) => self.reads.confirm(id, index),
            CommitsEvent::ReadRefused(id, error) => self.reads.refuse(id, error),
            CommitsEvent::Capture(capture) => self.captures.wait(capture, self.now),
            CommitsEvent::ForgetResults(entry) => self.sessions.forget_results_up_to(entry),

            CommitsEvent::Stopping => self.checks.results.is_stopping = true,
            CommitsEvent::LeadershipMoved => {
                self.callers.give_up(LEADERSHIP_MOVED, false, |_| true);
            }
            CommitsEvent::NoSuccessor => self.execution.note_no_successor(),

            CommitsEvent::ResultAppended(at) => self.execution.note_appended(at, self.now),

            CommitsEvent::PeerLevel(level) => self.levels.note_of_peer(level),
            CommitsEvent::PeerRaised(raised, error) => {
                let (checks, view) = self.checks_mut();
                checks.broken_entry.note_exception(&view, raised, error, false);
            }

            CommitsEvent::ReportSeen => self.reviews.report = None,
            CommitsEvent::Review(review) => {
                self.reviews.is_open = true;
                self.call(MachineTask::Review(review));
            }
            CommitsEvent::Hold(raised) => self.checks.broken_entry.hold(raised, self.now),
            CommitsEvent::Compare => self.checks.checksums.is_urgent = true,
            CommitsEvent::Differs(reason) => self.checks.checksums.difference = Some(reason),
            CommitsEvent::Confirmation(entry, confirmation) => {
                self.check(|checks, view| checks.confirm(view, entry, confirmation));
            }
            CommitsEvent::ForgetOdd => self.checks.results.forget_odd(),
            CommitsEvent::WantsDoubtNoted(is_so) => self.checks.results.doubt.want_note(is_so),
            CommitsEvent::DoubtNoted => self.checks.results.doubt.note_written(),
        }
    }

    /// The session table after the last entry that this stage has taken.
    pub(in crate::pipeline) fn sessions(&self) -> &Sessions {
        &self.sessions
    }

    /// The entries between their commit and their apply.
    pub(in crate::pipeline) fn execution(&self) -> &Execution {
        &self.execution
    }

    pub(in crate::pipeline) fn workload(&self) -> Workload {
        Workload {
            reads: self.reads.waiting(),
            has_review_news: self.reviews.has_news,
            is_loading: self.is_loading,
        }
    }

    /// Returns the queues in the newest report, and whether an attempt at an effect has ended.
    pub(in crate::pipeline) fn take_review_news(&mut self) -> (Option<Queues>, bool) {
        self.reviews.take_news()
    }

    pub(in crate::pipeline) fn standing(&self) -> Standing {
        let (results, view) = (&self.checks.results, self.view());
        Standing {
            differs: self.checks.checksums.difference.is_some(),
            is_stopped: results.is_stopped(),
            marks_results: view.marks_results(),
            has_results_to_mark: results.has_some_to_mark(&view),
            awaits_mark: results.awaits_mark(&view),
            is_comparison_costly: self.checks.checksums.is_costly(),
            only_repeats: self
                .sessions
                .resolution()
                .map(|_| self.switching.only_repeats(&self.sessions)),
        }
    }

    /// Returns what the controllers see of this stage.
    pub(in crate::pipeline) fn own_copy(&self) -> OwnCopy<'_> {
        let is_current = self.is_attached()
            && self.applied.index >= self.caught_up_at
            && self.execution.lacks_program().is_none();
        let is_reviewable = is_current && self.can.has_agenda && !self.reviews.is_open;
        let (view, broken_entry) = (self.view(), &self.checks.broken_entry);
        OwnCopy {
            attached: self.is_attached().then_some(&self.machine_name),
            applied: self.applied.index,
            ever_applied: view.copy.ever_applied,
            inherited: self.inherited,
            given: self.batches.given(),
            in_flight: self.batches.last_in_flight(),
            is_loading: self.is_loading,
            level: self.levels.status(),
            logged_level: self.levels.own,
            halt: self.levels.halt(),
            running: self.running(),
            versions: self.versions(),
            poison: broken_entry.poison(&view),
            is_poison_corrected: broken_entry.is_corrected(&view),
            raised: broken_entry.raised(&view).filter(|(raised, _)| raised.entry > self.inherited),
            skipped: broken_entry.last_skipped(&view),
            is_beyond_repair: broken_entry.is_beyond_repair(&view),
            findings: self.checks.findings(&view),
            checks: self.checks.summary(&view, self.captures.is_waiting()),
            compared: self.checks.checksums.newest,
            no_checksum: self.checks.checksums.problem.as_deref(),
            is_comparison_urgent: self.checks.checksums.is_urgent,
            is_rested: self.checks.checksums.is_rested(self.now),
            has_tables: self.can.has_tables,
            not_admitted: self.execution.not_admitted().map(|step| &**step),
            has_agenda: self.can.has_agenda,
            reviewable: is_reviewable.then_some(self.attachment),
            report: self.reviews.report.as_ref(),
            agenda: self.reviews.agenda.as_ref(),
        }
    }

    /// Whether results have not begun, although the program has tables. With `is_wary`, also if it has not said so yet.
    pub(in crate::pipeline) fn may_need_results(&self, is_wary: bool) -> bool {
        let machine = &**self.sessions.machine();
        let may_be_program =
            machine.is_empty() || Capabilities::of_type(machine).has_child_process();
        let is_unknown = self.levels.status().known.is_none() && may_be_program;
        self.sessions.resolution().is_none() && (self.can.has_tables || is_wary && is_unknown)
    }
}
