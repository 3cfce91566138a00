//! Second stage: owns the session table and the link to the state machine, and answers the callers.
//!
//! Committed entries arrive in order. Each one is added to the session table once. Commands then go
//! to the state machine in batches, of which several can be in flight. After a reconnect, the state
//! machine gets the entries that it lacks. Duplicates, and refused and quarantined commands are
//! replaced by entries that it skips.
//!
//! ```text
//!             Attached                 FeedStarted
//!  Detached ───────────▶ Attaching ──────────────────▶ Attached
//!     ▲                   │     ▲                         │ Install or Compacted: it is behind;
//!     │                   │     │                         │ or an entry was quarantined
//!     │      MachineBehind│     │Restored     none left   ▼
//!     │                   ▼     │         ┌─────────── Draining: waits for the batches in flight
//!  (from any            Restoring         ▼
//!   state)                           Attaching
//! ```
//!
//! A snapshot from the leader brings the session table of another node. The state machine is then
//! behind the log, and is restored from the snapshot. Before that, the stage waits for the batches
//! in flight, so that their results are not mistaken for results of later entries.

mod answers;
mod callers;
mod captures;
mod events;
mod flow;
mod health;
mod pace;
mod quarantine;
mod reads;
mod stall;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use protocol::client::Outcome;
use protocol::machine::{CommandResult, KV_TYPE, PROGRAM_TYPE};

pub use self::events::{
    Capture, CaptureRefused, CommitsActions, CommitsEvent, CommitsStatus, MachineCall,
    MachineEvent, MachineTask,
};
pub use self::health::MACHINE_TIMEOUT;

use self::answers::CallerAnswer;
use self::callers::Callers;
use self::captures::Captures;
use self::events::ATTACHED;
use self::flow::{Flow, Sent};
use self::health::Health;
use self::pace::Pace;
use self::reads::Reads;
use self::stall::Unanswered;
use super::pending::{NO_RESPONSE, Waiting};
use super::{Committed, FromCommits, HOUSEKEEPING_TICKS, ToCommits};
use crate::consensus::{Index, LogId, NodeId, SnapshotMeta};
use crate::pipeline::session::{SessionTable, Sessions};

/// Default of [`DigestCommits::with_machine_timeout`].
const MACHINE_TIMEOUT_TICKS: u64 = 100;

#[derive(Debug)]
enum Machine {
    /// Not connected.
    Detached,
    /// Connected. The first stage was asked which entries the state machine needs.
    Attaching {
        /// Its last applied entry.
        applied: LogId,
    },
    /// Loads a snapshot.
    Restoring,
    /// Gets entries in order.
    Attached,
    /// Behind a new snapshot, or an entry was quarantined. After the batches in flight, the first
    /// stage is asked again.
    Draining,
}

/// The second stage.
#[derive(Debug)]
pub struct DigestCommits {
    sessions: Sessions,
    machine: Machine,
    /// Type of the attached state machine.
    machine_name: String,
    attachment: u64,
    /// [`ATTACHED`], or the reason why the state machine gets no entries.
    reason: Arc<str>,
    applied: LogId,
    flow: Flow,
    callers: Callers,
    reads: Reads,
    captures: Captures,
    health: Health,
    /// Whether the state machine cannot continue, because an entry breaks it each time.
    is_stuck: bool,
    /// The last entry that broke the state machine each time.
    poison: Option<Index>,
    /// What `reason` was when that entry was reported.
    poison_reason: Arc<str>,
    unanswered: Option<Unanswered>,
    /// Highest entry that a state machine has applied since the start of this process. `applied`
    /// can be lower: a program that keeps its state in memory loses it at each restart.
    highest_applied: Index,
    /// Quarantined entries that the state machine may have applied, each with the index of its
    /// quarantine.
    maybe_applied: BTreeMap<Index, Index>,
    /// Newest entry when the state machine was attached. Before this entry, progress does not count
    /// for its health.
    caught_up_at: Index,
    /// The leader, if it is another node.
    other_leader: Option<NodeId>,
    now: u64,
}

impl DigestCommits {
    /// Starts after `session_table`; without a session table, before entry `first`.
    pub fn new(first: Index, session_table: Option<SessionTable>) -> Self {
        let sessions = match session_table {
            Some(session_table) => Sessions::from_table(session_table),
            None => Sessions::after(first.prev()),
        };
        Self {
            sessions,
            machine: Machine::Detached,
            machine_name: String::new(),
            attachment: 0,
            reason: Arc::from("not connected yet"),
            applied: LogId::default(),
            flow: Flow::default(),
            callers: Callers::default(),
            reads: Reads::default(),
            captures: Captures::default(),
            health: Health::new(MACHINE_TIMEOUT_TICKS),
            is_stuck: false,
            poison: None,
            poison_reason: Arc::default(),
            unanswered: None,
            highest_applied: Index(0),
            maybe_applied: BTreeMap::new(),
            caught_up_at: Index(0),
            other_leader: None,
            now: 0,
        }
    }

    /// Sets after how many ticks without progress the state machine counts as broken.
    #[must_use]
    pub fn with_machine_timeout(self, ticks: u64) -> Self {
        Self { health: Health::new(ticks), ..self }
    }

    /// Handles all events in the queue.
    pub fn handle(&mut self, events: &mut Vec<CommitsEvent>) -> CommitsActions {
        let mut actions = CommitsActions::default();
        let mut has_answered = false;
        for event in events.drain(..) {
            match event {
                CommitsEvent::FromEntries(message) => {
                    self.on_entries_message(message, &mut actions);
                }
                CommitsEvent::Machine(event) => {
                    has_answered |= matches!(
                        event,
                        MachineEvent::Applied { .. } | MachineEvent::Answered { .. }
                    );
                    self.on_machine_event(event, &mut actions);
                }
                CommitsEvent::Capture(capture) => self.captures.wait(capture, self.now),
            }
        }
        self.refuse_wrong_machine(&mut actions);
        self.send_batches(&mut actions);
        self.note_unanswered();
        self.ask_ready_reads(&mut actions);
        self.update_health(has_answered, &mut actions);
        self.captures.answer_if_ready(&self.sessions, self.results_up_to());
        actions
    }

    /// Returns the status for other tasks.
    pub fn status(&self) -> CommitsStatus {
        CommitsStatus {
            applied: self.applied.index,
            machine: Arc::clone(&self.reason),
            poison: self.poison(),
            stall: self.stall(),
            highest_applied: self.highest_applied,
            cluster_machine: Arc::clone(self.sessions.machine()),
        }
    }

    fn is_attached(&self) -> bool {
        matches!(self.machine, Machine::Attached)
    }

    fn on_entries_message(&mut self, message: ToCommits, actions: &mut CommitsActions) {
        match message {
            ToCommits::Committed(batch) => self.take(batch, actions),
            ToCommits::FeedStarted { attachment } => {
                if let Some(applied) = self.attaching(attachment) {
                    match self.applied_quarantined(applied.index) {
                        Some(entry) => self.discard(entry, actions),
                        None => self.begin_feeding(applied, actions),
                    }
                }
            }
            ToCommits::MachineBehind { attachment, snapshot } => {
                if self.attaching(attachment).is_some() {
                    self.restore(snapshot, actions);
                }
            }
            ToCommits::MachineRefused { attachment, reason } => {
                if attachment == self.attachment {
                    self.refuse(&reason, actions);
                }
            }
            ToCommits::Install { meta, session_table, callers } => {
                self.install(&meta, *session_table, callers, actions);
            }
            ToCommits::Compacted(base) => {
                self.sessions.compacted(base);
                self.check_behind_log(base, actions);
            }
            ToCommits::Query { read_index, read } => self.reads.wait(read_index, read),
            ToCommits::LeaderElsewhere(leader) => self.other_leader = leader,
            ToCommits::Tick(now) => {
                self.now = now;
                if now.is_multiple_of(HOUSEKEEPING_TICKS) {
                    self.expire();
                }
            }
        }
    }

    fn on_machine_event(&mut self, event: MachineEvent, actions: &mut CommitsActions) {
        match event {
            MachineEvent::Attached { attachment, applied, name } => {
                self.detach("attaching");
                self.machine_name = name;
                self.attachment = attachment;
                self.ask_to_feed(applied, actions);
            }
            MachineEvent::Detached { reason, poison } => {
                match poison {
                    Some(entry) => self.detach_poisoned(entry, &reason),
                    None => self.detach(&reason),
                }
                self.release_taken(actions);
            }
            MachineEvent::Alive => {
                if self.reads.can_be_running(self.applied.index) {
                    self.health.is_busy(self.now);
                }
            }
            MachineEvent::Applied { results } => self.digest_results(results, actions),
            MachineEvent::Answered { query, result } => self.reads.answer(query, outcome(result)),
            MachineEvent::Restored { applied } => {
                if matches!(self.machine, Machine::Restoring) {
                    self.ask_to_feed(applied, actions);
                }
            }
        }
    }

    /// Returns the last applied entry of the state machine, if this connection waits for the answer
    /// of the first stage.
    fn attaching(&self, attachment: u64) -> Option<LogId> {
        if let Machine::Attaching { applied } = self.machine
            && attachment == self.attachment
        {
            Some(applied)
        } else {
            None
        }
    }

    /// Asks the first stage what the state machine needs. `applied` is its last applied entry.
    fn ask_to_feed(&mut self, applied: LogId, actions: &mut CommitsActions) {
        self.machine = Machine::Attaching { applied };
        let from = applied.index.min(self.sessions.last_index()).next();
        let attachment = self.attachment;
        actions.to_entries.push(FromCommits::Attach { attachment, applied, from });
    }

    /// Adds a batch to the session table, and queues it for the state machine.
    fn take(&mut self, batch: Vec<Committed>, actions: &mut CommitsActions) {
        let Some(last) = batch.last().map(|committed| committed.entry.id.index) else { return };
        for Committed { entry, waiting } in batch {
            let index = entry.id.index;
            if index > self.sessions.last_index() || waiting.is_some() {
                let answer = self.sessions.fold_entry(&entry);
                if let CallerAnswer::Quarantined(entry) = answer {
                    self.quarantine(entry, index, actions);
                }
                if let Some(waiting) = waiting {
                    self.answer(index, waiting, answer);
                }
            }
            if self.is_attached() && index > self.last_given() {
                self.flow.push(self.sessions.prepare(&entry));
            }
        }
        self.flow.took(last);
        self.release_taken(actions);
    }

    /// Newest entry that the state machine has or will get.
    fn last_given(&self) -> Index {
        self.flow.last().unwrap_or(self.applied.index)
    }

    /// Answers a caller, or lets it wait for the result.
    fn answer(&mut self, index: Index, waiting: Waiting, answer: CallerAnswer) {
        match answer {
            CallerAnswer::Now(outcome) => waiting.answer(outcome),
            CallerAnswer::Quarantined(_) => {
                waiting.answer(Ok((index, Outcome::Done(Bytes::new()))));
            }
            CallerAnswer::ResultOf(source) if source.first <= self.applied.index => {
                waiting.answer(Ok((source.first, self.sessions.outcome_of(source))));
            }
            CallerAnswer::ResultOf(source) => self.callers.wait(index, waiting, source),
        }
    }

    /// Handles a snapshot from the leader, which has replaced the log. Answers the callers of the
    /// replaced entries from the session table of the snapshot. If an attached state machine lacks
    /// some of these entries, it is restored from the snapshot.
    fn install(
        &mut self,
        meta: &SnapshotMeta,
        session_table: SessionTable,
        callers: Vec<Waiting>,
        actions: &mut CommitsActions,
    ) {
        self.sessions.install(session_table);
        for waiting in callers {
            let outcome = self.sessions.outcome_of_replaced(waiting.command_id, waiting.checksum);
            waiting.answer(outcome);
        }
        self.check_behind_log(meta.last.index, actions);
    }

    /// Prepares to restore an attached state machine if it lacks entries up to `base`, because the
    /// log no longer has them.
    fn check_behind_log(&mut self, base: Index, actions: &mut CommitsActions) {
        if self.is_attached() && self.last_given() < base {
            self.drain(&format!("behind the log, which begins after index {base}"), actions);
        }
    }

    /// Drops the queued entries. After the batches in flight, the first stage decides what the
    /// state machine gets next.
    fn drain(&mut self, reason: &str, actions: &mut CommitsActions) {
        self.flow.drop_unsent();
        self.release_taken(actions);
        self.machine = Machine::Draining;
        self.reason = Arc::from(reason);
        self.ask_when_drained(actions);
    }

    fn ask_when_drained(&mut self, actions: &mut CommitsActions) {
        if matches!(self.machine, Machine::Draining) && self.flow.nothing_in_flight() {
            self.ask_to_feed(self.applied, actions);
        }
    }

    fn restore(&mut self, snapshot: SnapshotMeta, actions: &mut CommitsActions) {
        self.machine = Machine::Restoring;
        self.reason = Arc::from(format!("restoring the snapshot at index {}", snapshot.last.index));
        actions.calls.push(self.call(MachineTask::Restore(snapshot)));
    }

    fn send_batches(&mut self, actions: &mut CommitsActions) {
        while let Some((first, entries)) = self.flow.next_batch(self.now) {
            actions.calls.push(self.call(MachineTask::Apply { first, entries }));
        }
        self.release_taken(actions);
    }

    /// Tells the first stage which batches are no longer queued here.
    fn release_taken(&mut self, actions: &mut CommitsActions) {
        actions.to_entries.extend(self.flow.released().into_iter().map(FromCommits::Taken));
    }

    fn digest_results(&mut self, results: Vec<CommandResult>, actions: &mut CommitsActions) {
        let Some(batch) = self.flow.returned(self.now) else { return };
        if results.len() != batch.len() {
            let (expected, got) = (batch.len(), results.len());
            let reason = format!("got {got} results for a batch of {expected} entries");
            return self.refuse(&reason, actions);
        }
        for (Sent { id, command_id }, result) in batch.into_iter().zip(results) {
            self.applied = id;
            self.highest_applied = self.highest_applied.max(id.index);
            let outcome = outcome(result);
            // A late result of a quarantined command does not count.
            if let Some(command_id) = command_id.filter(|_| !self.sessions.skips(id.index)) {
                self.sessions.keep_result(command_id, id.index, &outcome);
            }
            self.callers.applied(id.index, outcome, &self.sessions);
        }
        actions.to_entries.push(FromCommits::Applied(self.applied.index));
        self.ask_when_drained(actions);
    }

    /// Reports whether the state machine works. If it is broken, answers all callers when another
    /// node leads. Without another leader, callers get an answer only if an entry breaks the state
    /// machine each time.
    fn update_health(&mut self, has_answered: bool, actions: &mut CommitsActions) {
        let applied = self.applied.index;
        let is_idle = applied >= self.sessions.last_index() && self.reads.are_answered();
        let is_well =
            self.is_attached() && (is_idle || has_answered && applied >= self.caught_up_at);
        let news = self.health.observe(self.now, is_well, self.flow.given());
        actions.to_entries.extend(news.map(FromCommits::Machine));
        if let Some(leader) = self.other_leader.filter(|_| self.health.is_broken()) {
            self.callers.give_up(&self.no_result_reason(), false, |_| true);
            self.reads.give_up(leader);
        } else if self.is_stuck && self.health.is_broken_for_long(self.now) {
            self.callers.give_up(&self.reason, true, |_| true);
            self.reads.refuse(&self.reason);
        }
    }

    fn begin_feeding(&mut self, applied: LogId, actions: &mut CommitsActions) {
        self.machine = Machine::Attached;
        self.reason = Arc::from(ATTACHED);
        self.maybe_applied.clear();
        self.flow.begin(applied.index, Pace::new(&self.machine_name, self.health.timeout_ticks()));
        self.caught_up_at = self.sessions.last_index();
        self.health.attached(self.now);
        self.applied = applied;
        self.highest_applied = self.highest_applied.max(applied.index);
        self.callers.applied_before_attach(applied.index, &self.sessions);
        actions.to_entries.push(FromCommits::Applied(applied.index));
    }

    /// Results are known up to this entry. Without an attached state machine, no more results are
    /// expected.
    fn results_up_to(&self) -> Index {
        if self.is_attached() { self.applied.index } else { Index(u64::MAX) }
    }

    fn no_result_reason(&self) -> Arc<str> {
        match (self.is_attached(), self.poison()) {
            (true, Some(_)) => Arc::clone(&self.poison_reason),
            (true, None) => Arc::from(NO_RESPONSE),
            (false, _) => Arc::clone(&self.reason),
        }
    }

    fn call(&self, task: MachineTask) -> MachineCall {
        MachineCall { attachment: self.attachment, task }
    }

    /// Disconnects a state machine of another type than that of the cluster. It would give other
    /// results.
    fn refuse_wrong_machine(&mut self, actions: &mut CommitsActions) {
        let (cluster, ours) = (self.sessions.machine(), &self.machine_name);
        if !matches!(self.machine, Machine::Detached) && !cluster.is_empty() && **cluster != **ours
        {
            let reason = format!(
                "the cluster runs {}, but this node runs {}. Start it with the same program as the \
                 others, or begin a new cluster with an empty directory",
                machine_text(cluster),
                machine_text(ours)
            );
            self.refuse(&reason, actions);
        }
    }

    fn refuse(&mut self, reason: &str, actions: &mut CommitsActions) {
        actions.calls.push(self.call(MachineTask::Refuse(reason.to_owned())));
        self.detach(reason);
    }

    fn detach(&mut self, reason: &str) {
        self.machine = Machine::Detached;
        self.is_stuck = false;
        self.reason = Arc::from(reason);
        self.flow.abandon();
        self.reads.ask_again();
        self.health.detached();
    }

    fn ask_ready_reads(&mut self, actions: &mut CommitsActions) {
        while self.is_attached()
            && let Some(task) = self.reads.next_ready(self.applied.index, self.flow.given())
        {
            actions.calls.push(self.call(task));
        }
    }

    fn expire(&mut self) {
        let (now, reason) = (self.now, self.no_result_reason());
        let is_stuck = self.poison().is_some();
        self.callers.give_up(&reason, is_stuck, |waiting| waiting.expires <= now);
        self.reads.expire(now, &reason);
        self.captures.expire(self.now, self.sessions.last_index());
    }
}

fn machine_text(name: &str) -> String {
    match name {
        KV_TYPE => "the key-value store".to_owned(),
        PROGRAM_TYPE => "an external program (-- PROGRAM)".to_owned(),
        other => format!("the state machine \"{other}\""),
    }
}

fn outcome(result: CommandResult) -> Outcome {
    match result {
        CommandResult::Done(bytes) => Outcome::Done(bytes),
        CommandResult::Refused(bytes) => Outcome::Refused(bytes),
        CommandResult::Skipped => Outcome::AlreadyApplied,
    }
}
