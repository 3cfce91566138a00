//! The way of an entry once results have begun: the leader's program runs it once, and every copy
//! repeats what it wrote.
//!
//! ```text
//!  command ─▶ log ─▶ Queue: it waits ─▶ Runner (on the leader) ══ Run ══▶ tables, program
//!                                          │ result entry
//!                    Queue: it has run ◀─ log
//!                      ╚══ Repeat ══▶ tables ─▶ the caller gets its result
//! ```
//!
//! The queue keeps no command, and takes a result entry however many entries wait. So reading the log never
//! waits for running. The runner reads the commands again when it is their turn.
//!
//! [`Execution`] does no I/O, and sees neither stage. The stages tell it what has happened (`note_…`), and ask it for the next
//! request to the tables and the next entry for the log (`next_…`).

mod queue;
mod runner;

use std::sync::Arc;

use bytes::Bytes;
use protocol::machine::versions::Version;
use protocol::tables::execution::{FailedMigration, Ran, Repetition, RunRequest};

use self::queue::Queue;
pub(super) use self::queue::Resolved;
use self::runner::Runner;
pub(super) use self::runner::Situation;
use crate::command::{Command, ResultPart};
use crate::consensus::{Entry, Index, LogId};
use crate::session::Sessions;

/// A request keeps within its limits for this many timeouts, until the tables have said for how many.
const FIRST_PATIENCE: u64 = 3_600;

/// All that a node knows about the entries between their commit and their apply. Times are in ticks.
#[derive(Debug, Default)]
pub(super) struct Execution {
    queue: Queue,
    runner: Runner,
    /// What the tables have said last: for how many timeouts of the state machine a request may be under way.
    patience: Option<u64>,
    /// Why the program does not run, if its tables are connected without it.
    lacks_program: Option<Arc<str>>,
    /// What an operator must do, if the tables call no program because they have run without the edition.
    not_admitted: Option<Arc<str>>,
    /// The tick of the last request.
    requested_at: u64,
    /// Whether the attached state machine knows that the migrations of its version fail.
    knows_of_failure: bool,
    /// The repetition that was in flight when the connection ended. The tables may have applied it.
    unconfirmed: Vec<Resolved>,
}

// What the log brings.
impl Execution {
    /// The session table has judged a new entry.
    pub(super) fn note_judged(&self, sessions: &Sessions, id: LogId) {
        self.runner.note_judged(sessions, id);
    }

    /// The attached tables lack this committed entry. `command` or `part` is its decoded payload.
    pub(super) fn note_committed(
        &mut self,
        sessions: &Sessions,
        id: LogId,
        command: Option<&Command>,
        part: Option<&ResultPart>,
    ) {
        self.queue.push(sessions, id, command, part);
    }

    /// This entry will never get a result.
    pub(super) fn note_quarantined(&mut self, entry: Index) {
        self.queue.skip(entry);
    }

    /// The core has given this index to the payload of [`Self::next_payload`].
    pub(super) fn note_appended(&mut self, at: Index, now: u64) {
        self.runner.appended(at, now);
    }

    /// No other node can take over after an aborted run, so this one need not wait.
    pub(super) fn note_no_successor(&mut self) {
        self.runner.note_no_successor();
    }
}

// What the tables say.
impl Execution {
    /// A state machine is about to attach.
    pub(super) fn note_attaching(
        &mut self,
        lacks_program: Option<Arc<str>>,
        not_admitted: Option<Arc<str>>,
    ) {
        self.lacks_program = lacks_program;
        self.not_admitted = not_admitted;
    }

    /// The state machine is accepted, and has applied the entries up to `applied`. Returns those of them whose answer was
    /// lost with the last connection. That is usual after a command has ended its program, and its client must get the real result.
    pub(super) fn note_attached(&mut self, applied: Index) -> Vec<Resolved> {
        let mut confirmed = std::mem::take(&mut self.unconfirmed);
        confirmed.retain(|entry| entry.id.index <= applied);
        confirmed
    }

    /// The program has answered the running batch.
    pub(super) fn note_ran(&mut self, sessions: &Sessions, ran: Ran, now: u64, timeout_ticks: u64) {
        self.runner.answered(sessions, ran, now, timeout_ticks);
    }

    /// The tables have answered a repetition. Returns its entries, unless none was in flight.
    pub(super) fn note_repeated(
        &mut self,
        patience: u64,
        not_admitted: Option<Arc<str>>,
    ) -> Option<Vec<Resolved>> {
        let entries = self.queue.end_repetition()?;
        self.patience = Some(patience);
        self.not_admitted = not_admitted;
        Some(entries)
    }

    /// The tables get no further entry until they are attached again.
    pub(super) fn note_draining(&mut self) {
        self.queue.drop_unsent();
    }

    /// The connection has ended, so no request gets its answer.
    pub(super) fn note_detached(&mut self) {
        if let Some(in_flight) = self.queue.end_repetition() {
            self.unconfirmed = in_flight;
        }
        self.queue = Queue::default();
        self.patience = None;
        self.knows_of_failure = false;
        self.runner.abandon_run();
    }
}

// What the stages must do.
impl Execution {
    /// Returns the request that runs the next batch, if one is due. `entries` returns the log from an index on.
    pub(super) fn next_run(
        &mut self,
        situation: &Situation<'_>,
        applied: Index,
        entries: impl FnOnce(Index) -> Vec<Entry>,
    ) -> Option<RunRequest> {
        let first = self.runner.due(situation, &self.queue)?;
        // The runner cannot see whether the tables lack entries that the queue has not got.
        if first > situation.sessions.last_index() && applied != first.prev() {
            return None;
        }
        // A command must see the writes of all earlier ones, and must not run on top of its own.
        assert_eq!(first, applied.next(), "a run begins at the next entry of the tables");

        let entries = entries(first);
        self.runner.begin(situation, &entries).inspect(|_| self.requested_at = situation.now)
    }

    /// Returns the next result entry for the log. Call [`Self::note_appended`] if the core takes it.
    pub(super) fn next_payload(&self) -> Option<Bytes> {
        self.runner.next_payload()
    }

    /// Returns the request that tells the `running` version, once, that its migrations have failed.
    pub(super) fn next_go_back(
        &mut self,
        sessions: &Sessions,
        running: Option<Version>,
    ) -> Option<FailedMigration> {
        let unfit = running.zip(sessions.resolution()?.unfit.as_ref());
        let knew = std::mem::replace(&mut self.knows_of_failure, unfit.is_some());
        let (version, reason) = unfit.filter(|_| !knew)?;
        Some(FailedMigration { version, reason: reason.clone() })
    }

    /// Returns the next repetition with its entries. It ends at `stop`. Call it only while no batch is in flight.
    pub(super) fn next_repetition(
        &mut self,
        sessions: &Sessions,
        stop: Option<Index>,
        now: u64,
    ) -> Option<(Repetition, &[Resolved])> {
        let repetition = self.queue.next_repetition(sessions, stop)?;
        self.requested_at = now;
        Some((repetition, self.queue.in_flight()))
    }
}

// What the stages may know.
impl Execution {
    /// The newest entry that the tables will get from here.
    pub(super) fn last_queued(&self) -> Option<Index> {
        self.queue.last()
    }

    /// The size of the entries that have their result, and wait for the tables.
    pub(super) fn queued_bytes(&self) -> usize {
        self.queue.bytes()
    }

    /// Whether the leader's program has a batch.
    pub(super) fn is_running(&self) -> bool {
        self.runner.is_running()
    }

    /// Returns the entry that runs before its commit, and a hash of the name of its function.
    pub(super) fn early_run(&self) -> Option<(Index, u32)> {
        self.runner.early_run()
    }

    /// Whether another node should lead, because the program of this one has just died in a run.
    pub(super) fn wants_successor(&self, now: u64) -> bool {
        self.runner.wants_successor(now)
    }

    /// Whether the tables have a request, and may still be keeping within its limits. That is progress.
    pub(super) fn is_at_work(&self, now: u64, timeout_ticks: u64) -> bool {
        let patience = self.patience.unwrap_or(FIRST_PATIENCE).saturating_mul(timeout_ticks);
        (self.runner.is_running() || self.queue.is_repeating())
            && now - self.requested_at < patience
    }

    /// Whether the tables have nothing to do before the log brings a result.
    pub(super) fn only_waits(&self) -> bool {
        self.queue.next_to_run().is_some() && !self.runner.is_running()
    }

    /// Why the program does not run, if its tables are connected without it.
    pub(super) fn lacks_program(&self) -> Option<&Arc<str>> {
        self.lacks_program.as_ref()
    }

    /// Why the leader runs nothing before the level rises.
    pub(super) fn needs_level(&self) -> Option<&String> {
        self.runner.needs_level.as_ref()
    }

    /// What an operator must do, if the tables have run without the edition.
    pub(super) fn not_admitted(&self) -> Option<&Arc<str>> {
        self.not_admitted.as_ref()
    }
}
