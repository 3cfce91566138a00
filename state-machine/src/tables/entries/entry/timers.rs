//! Fires the timers that are due at an entry, and lets them take turns with commands.
//!
//! A long job is a chain of timers. If each waiting command fired the next timer before itself, the commands would wait for the
//! whole job. So a timer fires only after the entries that had arrived when the run that set it ended. The log tells which those
//! are: the entries before the result entry of that run.
//!
//! An entry also fires timers only for one [`TURN`]. The timers that are left then wait in the same way, as if that entry had set them.
//! Only the leader decides this, and its writes say what has fired. So no copy needs to know the turns. A dry run has no
//! clock for them, because both versions must stop at the same place. It stops where the log says that the leader has stopped.

use std::time::Duration;

use protocol::tables::execution::{EarlierBatch, Turn};

use super::{RunMode, Step};
use crate::machine::mishaps::FAILURES_PER_ENTRY;
use crate::tables::schema::schedule_runs;
use crate::tables::work::{self, Task, origins, workflows};

/// It must be the same on all nodes.
const TIMERS_PER_ENTRY: u32 = 1000;
/// After so much time for background work, an entry begins no further timer, and no further step of a workflow.
const TURN: Duration = Duration::from_millis(100);

/// What the leader knows about whose turn it is.
#[derive(Debug, Default)]
pub(crate) struct Turns {
    /// Of the running batch.
    pub(crate) overlapping: Vec<EarlierBatch>,
    /// Of the entry of a dry run.
    pub(crate) logged: Turn,
    /// The last entry that has used up its turn.
    used_up_at: Option<u64>,
}

impl Turns {
    /// Returns the first entry whose run had not ended when this entry arrived. The running batch begins at `first_index`.
    fn first_unended(&self, index: u64, first_index: u64) -> u64 {
        let unended = self.overlapping.iter().find(|batch| batch.result_index > index);
        unended.map_or(first_index, |batch| batch.first_index)
    }
}

impl<M: RunMode> Step<'_, M> {
    /// Whether background work has had its time in this entry.
    fn is_turn_over(&self) -> bool {
        let takes_turns = self.tables.sql.accounts_for_work() && !self.tables.storage.is_scratch;
        takes_turns && self.background_time >= TURN
    }

    /// Counts a command that a workflow wants to call. Returns false if that must wait for a later entry. The first one never
    /// waits for a turn, so that each entry gains something.
    pub(super) fn begin_call(&mut self) -> bool {
        let calls = self.calls;
        if self.tables.turns.logged.calls == Some(calls) || calls > 0 && self.is_turn_over() {
            self.note_turn(|turn| turn.calls = Some(calls));
            return false;
        }
        self.calls += 1;
        true
    }

    fn note_turn(&self, change: impl FnOnce(&mut Turn)) {
        let sql = &self.tables.sql;
        if let Some(journal) = sql.journal.borrow_mut().as_mut().filter(|_| sql.accounts_for_work())
        {
            change(journal.writes.turn.get_or_insert_default());
        }
    }

    pub(super) fn fire_timers(&mut self) -> Result<(), M::Stop> {
        if self.plans.wake_at_ms.is_none_or(|at_ms| at_ms > self.time_ms) {
            return Ok(());
        }

        let set_before = self.timers_set_before();
        let (mut fired, mut failures) = (0, 0);
        while self.tables.turns.logged.timers != Some(fired)
            && let Some(task) = self.take_next(set_before)?
        {
            let is_retry = task.has_failed();
            failures += self.fire(task)?;
            fired += 1;

            let has_room = fired < TIMERS_PER_ENTRY && failures < FAILURES_PER_ENTRY;
            if !has_room || !self.mode.may_fire_more(self.tables) || self.is_turn_over() {
                // Failed work comes after all due timers, so it must not hold back those that become due meanwhile.
                if !is_retry {
                    self.tables.turns.used_up_at = Some(self.index);
                }
                break;
            }
        }

        workflows::delete_ended(&self.tables.sql, self.time_ms)?;
        self.plans.wake_at_ms = work::next_due(&self.tables.sql)?;
        if self.plans.wake_at_ms.is_some_and(|at_ms| at_ms <= self.time_ms) {
            self.note_turn(|turn| turn.timers = Some(fired));
        }
        Ok(())
    }

    /// Returns the first entry whose timers this entry must not fire.
    fn timers_set_before(&self) -> u64 {
        if !self.tables.sql.accounts_for_work() {
            return self.index;
        }

        let turns = &self.tables.turns;
        let first_unended = turns.first_unended(self.index, self.tables.applied.index + 1);
        // A later entry has used up its turn in a run that did not count.
        let is_turn_of_commands =
            turns.used_up_at.is_some_and(|entry| (first_unended..self.index).contains(&entry));
        if is_turn_of_commands { 0 } else { first_unended }
    }

    fn take_next(&self, set_before: u64) -> rusqlite::Result<Option<Task>> {
        let (sql, is_spare) = (&self.tables.sql, self.budget.takes_any());
        match work::take_due(sql, set_before, self.time_ms, is_spare)? {
            // No command waits for failed work in its own entry.
            None if is_spare => {
                work::next_retry(sql)?.map_or(Ok(None), |at| work::take(sql, at, true))
            }
            due => Ok(due),
        }
    }

    /// Returns how much work has failed.
    fn fire(&mut self, mut timer: Task) -> Result<usize, M::Stop> {
        let sql = &self.tables.sql;
        let rule = self.tables.declaration.schedules.get(&timer.name).map(|it| &it.rule);
        // An earlier version can have planned it. A dry run compares its runs all the same.
        let is_compared = rule.is_some() && self.tables.storage.is_scratch;
        let is_outdated = timer.rule.is_some() && timer.rule.as_ref() != rule;
        if is_outdated && timer.is_late_run {
            // Its pause has ended before the plan for the new rule has come.
            timer.origins = Some(origins::of_work(sql, timer.at.0, None)?);
        } else if is_outdated && !is_compared {
            return Ok(0);
        }

        if let Some((rule, at_ms)) = timer.rule.as_deref().zip(timer.at_ms) {
            schedule_runs::note(sql, &timer.name, rule, timer.at.0, at_ms)?;
        }
        Ok(usize::from(self.run_task(timer)?) + self.wake_workflows()?)
    }
}
