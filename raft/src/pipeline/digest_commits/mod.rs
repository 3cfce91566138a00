//! Second stage: owns the session table and the link to the state machine, and answers the callers.
//!
//! Committed entries arrive in order. Each one is added to the session table once. Commands then go
//! to the state machine in batches, of which several can be in flight. After a reconnect, the state
//! machine gets the entries that it lacks. Duplicates, and refused and quarantined commands are
//! replaced by entries that it skips.
//!
//! A program with tables gets no commands in this way once results have begun: see [`execution`](super::execution).
//!
//! Whether the copy is right is not decided here, but in `checks`.
//!
//! No field is open to the first stage. What that tells and asks is in `first_stage`, and what the state machine says is in `link_events`.

mod answers;
mod attachment;
mod batches;
mod callers;
mod captures;
pub(crate) mod events;
#[cfg(test)]
mod execution_tests;
mod first_stage;
mod health;
mod link_events;
mod pace;
mod reads;
mod reviews;
mod stall;
mod switch;
mod verdicts;

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use protocol::client::log::name_of;
use protocol::client::{Outcome, SubmitError};
use protocol::level::{self, Level};
use protocol::machine::Capabilities;
use protocol::machine::entries::EntryKind;
use protocol::machine::failure::tables_go_on;

pub use self::batches::MAX_QUEUED_BYTES;
pub use self::events::CommitsEvent;
pub use self::events::{
    Capture, CaptureRefused, CommitsStatus, Connected, DetachCause, MachineCall, MachineEvent,
    MachineTask,
};
pub use self::health::MACHINE_TIMEOUT;
pub use self::reads::Read;
pub use self::switch::Passed;
pub use crate::control::{Findings, Raised, Versions};

use self::answers::{CallerAnswer, Source};
use self::attachment::Machine;
use self::batches::Batches;
use self::callers::Callers;
use self::captures::Captures;
use self::health::Health;
use self::reads::Reads;
use self::reviews::Reviews;
use self::stall::Unanswered;
use self::switch::Switching;
use super::HOUSEKEEPING_TICKS;
use super::execution::{Execution, Situation};
use super::levels::Levels;
use super::pending::{Waiting, no_response};
use crate::checks::Checks;
use crate::command::{Command, Kind, ResultPart, Tagged};
use crate::consensus::{Entry, Index, LogId, MachineState, NodeId, Payload, Term};
use crate::old_levels;
use crate::session::{SessionTable, Sessions};

/// Default of [`DigestCommits::with_machine_timeout`].
const MACHINE_TIMEOUT_TICKS: u64 = 100;

/// The second stage.
#[derive(Debug)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct DigestCommits {
    sessions: Sessions,
    levels: Levels,
    /// The entry to take next. It goes back for a state machine that lacks older entries.
    next: Index,
    /// The limits for batches and queries in flight also limit these.
    calls: VecDeque<MachineCall>,
    machine: Machine,
    /// Type of the attached state machine.
    machine_name: String,
    /// Of the last attached state machine.
    can: Capabilities,
    attachment: u64,
    /// `attached`, or the reason why the state machine gets no entries.
    reason: Arc<str>,
    applied: LogId,
    batches: Batches,
    execution: Execution,
    callers: Callers,
    reads: Reads,
    captures: Captures,
    checks: Checks,
    reviews: Reviews,
    health: Health,
    switching: Switching,
    /// End of the log at the start. This process does not know which of these entries were applied.
    inherited: Index,
    /// Whether this node still has the indexes of the cluster that it has loaded.
    is_loading: bool,
    /// The time of all queries, if the node only answers about the past.
    past_ms: Option<u64>,
    unanswered: Option<Unanswered>,
    /// Highest entry that a state machine has applied since the start of this process. `applied`
    /// can be lower: a program that keeps its state in memory loses it at each restart.
    highest_applied: Index,
    /// Newest entry when the state machine was attached. Before this entry, progress does not count
    /// for its health.
    caught_up_at: Index,
    /// The leader, if it is another node.
    other_leader: Option<NodeId>,
    now: u64,
    /// Ticks that a busy or suspended process has left out.
    missed: u64,
    /// The cluster's time, for queries.
    time_ms: u64,
}

impl DigestCommits {
    /// Starts after `session_table`; without a session table, before entry `first`.
    pub fn new(first: Index, session_table: Option<SessionTable>) -> Self {
        let sessions = match session_table {
            Some(session_table) => Sessions::from_table(session_table),
            None => Sessions::after(first.prev()),
        };
        Self {
            levels: Levels::new(level::KNOWN, sessions.level()),
            sessions,
            next: first,
            calls: VecDeque::new(),
            machine: Machine::Detached(DetachCause::Other),
            machine_name: String::new(),
            can: Capabilities::default(),
            attachment: 0,
            reason: Arc::from("not connected yet"),
            applied: LogId::default(),
            batches: Batches::default(),
            execution: Execution::default(),
            callers: Callers::default(),
            reads: Reads::default(),
            captures: Captures::default(),
            checks: Checks::default(),
            reviews: Reviews::default(),
            health: Health::new(MACHINE_TIMEOUT_TICKS),
            switching: Switching::default(),
            inherited: Index(0),
            is_loading: false,
            past_ms: None,
            unanswered: None,
            highest_applied: Index(0),
            caught_up_at: Index(0),
            other_leader: None,
            now: 0,
            missed: 0,
            time_ms: 0,
        }
    }

    /// Sets after how many ticks without progress the state machine counts as broken.
    #[must_use]
    pub fn with_machine_timeout(self, ticks: u64) -> Self {
        Self { health: Health::new(ticks), ..self }
    }

    /// While it loads, a node fires no timer: the old cluster may have used the ids of its effects.
    pub(crate) fn with_loading(self, is_loading: bool, past_ms: Option<u64>) -> Self {
        Self { is_loading, past_ms: past_ms.filter(|_| is_loading), ..self }
    }

    /// Sets the highest level that this `raft` knows, to simulate another release.
    #[must_use]
    pub fn with_known_level(self, known: Level) -> Self {
        Self { levels: Levels::new(known, self.sessions.level()), ..self }
    }

    /// Removes the oldest call for the state machine.
    pub fn next_link_call(&mut self) -> Option<MachineCall> {
        self.calls.pop_front()
    }

    /// Returns the entry that this stage takes next, and for how many bytes it has room.
    pub fn wanted(&self) -> (Index, usize) {
        let for_tables = MAX_QUEUED_BYTES.saturating_sub(self.execution.queued_bytes());
        (self.next, self.batches.room_bytes().min(for_tables))
    }

    /// Adds a committed, durable entry to the session table, and queues it for the state machine.
    /// `waiting` is its caller, if the caller waits on this node.
    pub fn take(&mut self, entry: &Entry, waiting: Option<Waiting>) {
        let index = entry.id.index;
        self.next = index.next();
        let (command, tagged, part) = match &entry.payload {
            Payload::Command(it) if let Some(command) = Command::decode(it) => {
                (Some(command), None, None)
            }
            Payload::Command(it) => (None, Tagged::decode(it), ResultPart::of(it)),
            Payload::Noop | Payload::Membership(_) => (None, None, None),
        };
        if !self.levels.admit(entry, command.as_ref()) {
            if let Some(waiting) = waiting {
                // The session table of the other nodes may refuse the command.
                let reason = self.levels.halt().unwrap_or_default();
                waiting.answer(Err(SubmitError::Unknown { reason }.into()));
            }
            return;
        }
        let is_new = index > self.sessions.last_index();
        if let Some(tagged) = tagged.as_ref().filter(|_| is_new) {
            self.sessions.fold_tagged(index, tagged);
        } else if let Some(part) = part.as_ref().filter(|_| is_new) {
            self.sessions.fold_result(index, part);
        }
        if is_new || waiting.is_some() {
            let mut answer = self.fold(index, command.as_ref());
            if self.can.has_tables && command.as_ref().is_some_and(|it| it.kind == Kind::Event) {
                answer = CallerAnswer::ResultOf(Source { first: index, command_id: None });
            }
            if let Some(waiting) = waiting {
                self.answer(index, waiting, answer);
            }
        }
        if is_new {
            self.execution.note_judged(&self.sessions, entry.id);
        }
        self.checks.results.note_taken(entry.id.term);
        if let Some(Tagged::Results(mark)) = tagged {
            self.check(|checks, view| checks.results.take_mark(view, entry.id, mark, is_new));
        }
        let is_next = self.is_attached()
            && index > self.last_given()
            && self.switching.is_before_switch(&self.sessions, index);
        if is_next && self.sessions.runs_once(index) {
            self.execution.note_committed(
                &self.sessions,
                entry.id,
                command.as_ref(),
                part.as_ref(),
            );
        } else if is_next {
            let runs = command.as_ref().filter(|it| matches!(it.kind, Kind::Apply | Kind::Event));
            let time_ms = runs.map(|it| it.time_ms).filter(|_| self.can.has_tables);
            let mut prepared = self.sessions.prepare(entry.id, command, self.can.has_agenda);
            // Migrations run at the first entry with a time. A later quarantine must not change which.
            prepared.header.time_ms = time_ms.unwrap_or(prepared.header.time_ms);
            let level = self.sessions.level_at(index);
            prepared.level = old_levels::named_for(self.can, level);
            if prepared.header.kind == EntryKind::Command
                && let Some(reason) = self.can.refusal(&prepared.command, level)
            {
                // A state machine that has such rules refuses an empty command.
                (prepared.command, prepared.refusal) = (Bytes::new(), Some(reason));
            }
            if let (true, Payload::Command(payload)) = (self.can.has_user_code(), &entry.payload) {
                prepared.caller = Command::caller_of(payload).and_then(name_of).map(Into::into);
            }
            prepared.is_keeping =
                self.can.keeps_failed_work && old_levels::keeps_failed_work(level);
            if self.can.has_user_code()
                && (prepared.header.kind == EntryKind::Command || time_ms.is_some())
            {
                let (checks, view) = self.checks_mut();
                checks.results.note_queued(&view, index);
            }
            self.batches.push(prepared);
        }
    }

    /// Adds an entry to the session table, and does what else it demands of this stage.
    fn fold(&mut self, index: Index, command: Option<&Command>) -> CallerAnswer {
        let (mut is_skipped, checksums) = (false, &mut self.checks.checksums);
        match command.filter(|_| index > self.sessions.last_index()) {
            Some(it) if it.is_comparison() => checksums.note_comparison(index, self.now),
            Some(it) if it.kind == Kind::Apply => checksums.is_touched = true,
            Some(it) if it.kind == Kind::Event => checksums.is_touched |= self.can.has_agenda,
            Some(it) if it.kind == Kind::Switch && self.sessions.switches().newest().is_some() => {
                self.checks.note_switch(it.switch().1.unwrap_or(index));
                if let Some(entry) =
                    switch::corrected_entry(it).filter(|at| self.batches.has_taken(*at))
                {
                    self.checks.broken_entry.note_maybe_applied(entry, index);
                }
            }
            Some(it) if it.kind == Kind::Quarantine => {
                is_skipped = self.sessions.skips(it.quarantined());
            }
            Some(_) | None => {}
        }
        let answer = self.sessions.fold_entry(index, command);
        // After a second quarantine, a copy that has obeyed the first would look wrong.
        if let (CallerAnswer::Quarantined(entry), false) = (&answer, is_skipped) {
            self.quarantine(*entry, index);
        }
        answer
    }

    /// Makes calls of the queued entries and reads. Returns the health of the state machine, if it
    /// has changed.
    pub fn flush(&mut self) -> Option<MachineState> {
        self.refuse_wrong_machine();
        self.stop_wrong_copy();
        self.follow_switches();
        let (checks, view) = self.checks_mut();
        let held = checks.first_held(&view);
        while let Some((sent, entries)) =
            self.batches.next_batch(self.now, self.checks.checksums.wanted, held)
        {
            self.call(MachineTask::Apply { first: *sent.start(), entries });
            if self.checks.checksums.ask(*sent.end(), self.now) {
                self.call(MachineTask::Checksum(*sent.end()));
            }
        }
        if self.is_attached() && self.sessions.resolution().is_some() {
            if let Some(failure) = self.execution.next_go_back(&self.sessions, self.running()) {
                self.call(MachineTask::GoBack(failure));
            }

            let stop = self.checks.checksums.wanted;
            if self.batches.last().is_none()
                && let Some((repetition, entries)) =
                    self.execution.next_repetition(&self.sessions, stop, self.now)
            {
                let last = self.batches.note_sent(entries);
                self.call(MachineTask::Repeat(repetition));
                if self.checks.checksums.ask(last, self.now) {
                    self.call(MachineTask::Checksum(last));
                }
            }
        }
        self.note_unanswered();
        self.ask_ready_reads();
        self.answer_capture();
        self.update_health()
    }

    /// Lets the program run the next batch, if one is due. This node leads in `leads_in`, and has seen all
    /// entries of earlier terms. Its log ends at `last`. `entries` returns the entries from an index on.
    pub(super) fn begin_run(
        &mut self,
        (leads_in, last): (Option<Term>, Index),
        tick_ms: u64,
        entries: impl FnOnce(Index) -> Vec<Entry>,
    ) {
        let can_run = self.is_attached()
            && self.sessions.level() >= level::FLOOR
            && self.execution.lacks_program().is_none()
            && self.batches.last().is_none()
            && self.next > self.sessions.last_index()
            && !self.checks.results.has_suspects();
        let (sessions, now) = (&self.sessions, self.now);
        let situation = Situation { sessions, leads_in, last, can_run, now, tick_ms };
        if let Some(request) = self.execution.next_run(&situation, self.applied.index, entries) {
            self.call(MachineTask::Run(request));
        }
    }

    /// Sets the time, in ticks.
    pub fn tick(&mut self, now: u64) {
        self.now = now;
        if now.is_multiple_of(HOUSEKEEPING_TICKS) {
            let (deadline, reason) = (self.deadline(0), self.no_result_reason());
            let is_stuck = self.poison().is_some();
            self.callers.give_up(&reason, is_stuck, |waiting| waiting.expires <= deadline);
            self.reads.expire(deadline, &reason);
            self.captures.expire(now, self.sessions.last_index());
        }
    }

    /// Returns when a caller's timeout ends. Missed ticks count: they also pass for the client, which
    /// would otherwise give up before it learns that its command is committed.
    pub(super) fn deadline(&self, timeout_ticks: u64) -> u64 {
        (self.now + self.missed).saturating_add(timeout_ticks)
    }

    /// Handles a snapshot from the leader, which has replaced the log. Answers the callers of the
    /// replaced entries from the session table of the snapshot. If an attached state machine lacks
    /// some of these entries, it is restored from the snapshot.
    pub fn install(&mut self, last: Index, session_table: SessionTable, callers: Vec<Waiting>) {
        self.sessions.install(session_table);
        self.levels.note_committed(self.sessions.level());
        for waiting in callers {
            let outcome = self.sessions.outcome_of_replaced(waiting.command_id, waiting.checksum);
            waiting.answer(outcome);
        }
        self.next = last.next();
        self.check_behind_log(last);
    }

    /// Records that the log no longer has the entries up to `base`.
    pub fn compacted(&mut self, base: Index) {
        self.next = self.next.max(base.next());
        self.sessions.compacted(base);
        self.check_behind_log(base);
    }

    /// Last entry that the state machine has applied.
    pub fn applied(&self) -> Index {
        self.applied.index
    }

    /// Returns the status for other tasks.
    pub fn status(&self) -> CommitsStatus {
        let connected = match (self.is_attached(), self.execution.lacks_program()) {
            (false, _) => Connected::Nothing,
            (true, Some(_)) => Connected::OnlyTables,
            (true, None) => Connected::Machine,
        };
        CommitsStatus {
            applied: self.applied.index,
            connected,
            machine: Arc::clone(&self.reason),
            poison: self.poison(),
            stall: self.stall(),
            highest_applied: self.highest_applied,
            highest_marked: self.checks.results.highest_marked,
            cluster_machine: Arc::clone(self.sessions.machine()),
            versions: self.versions(),
            level: self.sessions.level(),
        }
    }

    pub(super) fn can_answer_reads(&self) -> bool {
        self.is_attached()
            && !self.health.is_broken()
            && self.checks.results.may_show_state(&self.view())
    }

    /// Returns the entry that breaks the state machine each time, if it was never applied.
    fn poison(&self) -> Option<Index> {
        self.checks.broken_entry.poison(&self.view())
    }

    fn is_attached(&self) -> bool {
        matches!(self.machine, Machine::Attached)
    }

    /// Newest entry that the state machine has or will get.
    fn last_given(&self) -> Index {
        self.execution.last_queued().or(self.batches.last()).unwrap_or(self.applied.index)
    }

    /// Answers a caller, or lets it wait for the result.
    fn answer(&mut self, index: Index, waiting: Waiting, answer: CallerAnswer) {
        match answer {
            CallerAnswer::Now(outcome) => waiting.answer(outcome),
            CallerAnswer::Quarantined(_) => {
                waiting.answer(Ok((index, Outcome::Done(Bytes::new()))));
            }
            CallerAnswer::ResultOf(source)
                if source.first <= self.applied.index
                    && self.checks.results.may_show_state(&self.view()) =>
            {
                waiting.answer(Ok((source.first, self.sessions.outcome_of(source))));
            }
            CallerAnswer::ResultOf(source) => self.callers.wait(index, waiting, source),
        }
    }

    /// Reports whether the state machine works. If it is broken, answers all callers when another
    /// node leads. Without another leader, callers get an answer only if an entry breaks the state
    /// machine each time.
    fn update_health(&mut self) -> Option<MachineState> {
        let has_answered = std::mem::take(&mut self.health.has_answered);
        let applied = self.applied.index;
        let only_waits = self.execution.only_waits() && self.batches.last().is_none();
        let is_idle = (applied >= self.sessions.last_index() || only_waits)
            && (self.can.has_tables || self.reads.are_answered());
        let is_well =
            self.is_attached() && (is_idle || has_answered && applied >= self.caught_up_at);
        let is_well =
            is_well && self.execution.lacks_program().is_none() || self.is_excused_by_switch();
        let news = self.health.observe(self.now, is_well, self.batches.given());
        let view = self.view();
        let is_hopeless = self.checks.broken_entry.is_stuck_for_good(&view)
            && self.health.is_broken_for_long(self.now)
            || self.checks.results.is_stopped_for_long(&view);
        if let Some(leader) = self.other_leader.filter(|_| self.health.is_broken()) {
            self.callers.give_up(&self.no_result_reason(), false, |_| true);
            self.reads.give_up(leader);
        } else if is_hopeless {
            self.callers.give_up(&self.reason, true, |_| true);
            self.reads.refuse_all(&self.reason);
        }
        news
    }

    fn no_result_reason(&self) -> Arc<str> {
        let unfit = self.sessions.resolution().and_then(|it| it.unfit.as_deref()).map(Arc::from);
        let unfit =
            unfit.or_else(|| self.execution.lacks_program().map(|it| tables_go_on(it).into()));
        match (self.is_attached(), self.checks.broken_entry.reason(&self.view()).or(unfit)) {
            (true, Some(reason)) => reason,
            (true, None) => Arc::from(no_response(self.health.is_broken())),
            (false, _) => Arc::clone(&self.reason),
        }
    }

    fn call(&mut self, task: MachineTask) {
        self.calls.push_back(MachineCall { attachment: self.attachment, task });
    }

    fn ask_ready_reads(&mut self) {
        if self.reads.waiting() == 0 {
            return;
        }
        if self.is_attached() && !self.checks.results.may_show_state(&self.view()) {
            return self.other_leader.into_iter().for_each(|leader| self.reads.redirect(leader));
        }
        let has_time = self.can.has_agenda && self.can.has_user_code();
        let time_ms = has_time.then_some(self.past_ms.unwrap_or(self.time_ms));
        while self.is_attached()
            && let Some(task) =
                self.reads.next_ready(self.applied.index, self.batches.given(), time_ms)
        {
            self.call(task);
        }
    }
}
