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

mod queue;
mod runner;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use protocol::internal::orders::{Order, Unfit};
use protocol::machine::CommandResult;
use protocol::machine::versions::Version;

pub(in crate::pipeline) use self::queue::Queue;
pub(in crate::pipeline) use self::runner::{Runner, Situation};
use super::answers::outcome;
use super::batches::{Batches, Sent};
use super::callers::Callers;
use crate::consensus::{Entry, Index};
use crate::session::Sessions;

/// An order keeps within its limits for this many timeouts, until the tables have said for how many.
const FIRST_PATIENCE: u64 = 3_600;

/// The part of the second stage for the entries that run once.
#[derive(Debug, Default)]
pub(in crate::pipeline) struct Once {
    pub(in crate::pipeline) queue: Queue,
    pub(in crate::pipeline) runner: Runner,
    /// What the tables have said last: for how many timeouts of the state machine an order may be under way.
    pub(super) patience: Option<u64>,
    /// Why the program does not run, if its tables are connected without it.
    pub(super) lacks_program: Option<Arc<str>>,
    /// What an operator must do, if the tables call no program because they have run without the edition.
    pub(in crate::pipeline) not_admitted: Option<Arc<str>>,
    /// The tick of the last order.
    ordered_at: u64,
    /// Whether the attached state machine knows that the migrations of its version fail.
    knows_of_failure: bool,
    /// The repetition that was in flight when the connection ended. The tables may have applied it.
    unconfirmed: Vec<(Sent, CommandResult)>,
}

impl Once {
    /// Returns the order that runs the next batch, if one is due.
    pub(super) fn next_run(
        &mut self,
        situation: &Situation<'_>,
        applied: Index,
        entries: impl FnOnce(Index) -> Vec<Entry>,
    ) -> Option<Order> {
        let first = self.runner.due(situation, &self.queue)?;
        // The runner cannot see whether the tables lack entries that the queue has not got.
        if first > situation.sessions.last_index() && applied != first.prev() {
            return None;
        }
        // A command must see the writes of all earlier ones, and must not run on top of its own.
        assert_eq!(first, applied.next(), "a run begins at the next entry of the tables");

        let entries = entries(first);
        self.runner.begin(situation, &entries).inspect(|_| self.ordered_at = situation.now)
    }

    /// Returns the next order that each copy gets. One repetition is in flight at a time, and ends at `stop`.
    pub(super) fn next_order(
        &mut self,
        sessions: &Sessions,
        running: Option<Version>,
        batches: &mut Batches,
        stop: Option<Index>,
        now: u64,
    ) -> Option<Order> {
        let unfit = running.zip(sessions.resolution()?.unfit.as_ref());
        let knew = std::mem::replace(&mut self.knows_of_failure, unfit.is_some());
        if let Some((version, reason)) = unfit.filter(|_| !knew) {
            return Some(Order::GoBack(Unfit { version: version.0, reason: reason.clone() }));
        }
        batches.last().is_none().then_some(())?;
        let (sent, repetition) = self.queue.next_repetition(sessions, stop)?;
        batches.note_sent(sent);
        self.ordered_at = now;
        Some(Order::Repeat(repetition))
    }

    /// Whether the tables have an order, and may still be keeping within its limits. That is progress.
    pub(super) fn is_at_work(&self, now: u64, timeout_ticks: u64) -> bool {
        let patience = self.patience.unwrap_or(FIRST_PATIENCE).saturating_mul(timeout_ticks);
        (self.runner.is_running() || self.queue.is_repeating()) && now - self.ordered_at < patience
    }

    /// Whether the tables have nothing to do before the log brings a result.
    pub(super) fn only_waits(&self) -> bool {
        self.queue.next_to_run().is_some() && !self.runner.is_running()
    }

    /// Gives out the results of a repetition whose answer was lost, if the tables have applied it. That is usual after a
    /// command has ended its program, and its client must not be told that it was applied.
    pub(super) fn confirm(
        &mut self,
        applied: Index,
        sessions: &mut Sessions,
        callers: &mut Callers,
    ) {
        let unconfirmed = std::mem::take(&mut self.unconfirmed).into_iter();
        for (Sent { id, command_id, .. }, result) in
            unconfirmed.filter(|(it, _)| it.id.index <= applied)
        {
            let outcome = outcome(result);
            if let Some(command_id) = command_id {
                sessions.keep_result(command_id, id.index, &outcome);
            }
            callers.applied(id.index, outcome, sessions);
        }
    }

    /// Forgets all that concerns the attached state machine.
    pub(super) fn abandon(&mut self, batches: &mut Batches, now: u64) {
        if let Some(results) = self.queue.repeated() {
            self.unconfirmed = batches.returned(now).into_iter().flatten().zip(results).collect();
        }
        (self.queue, self.patience, self.knows_of_failure) = (Queue::default(), None, false);
        self.runner.abandon_run();
    }
}
