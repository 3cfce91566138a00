//! Fires the timers that are due at an entry, and lets them take turns with commands.
//!
//! A long job is a chain of timers. If each waiting command fired the next timer before itself, the commands would wait for the
//! whole job. So a timer fires only after the entries that had arrived when the run that set it ended. The log tells which those
//! are: the entries before the result entry of that run.
//!
//! An entry also fires timers only for one [`TURN`]. The timers that are left then wait in the same way, as if that entry had set them.
//! Only the leader decides this, and its writes say what has fired. So no copy needs to know the turns.

use std::time::Duration;

use protocol::tables::execution::EarlierBatch;

use super::{RunMode, Step};
use crate::machine::mishaps::FAILURES_PER_ENTRY;
use crate::tables::schema::schedule_runs;
use crate::tables::work::{self, Task, origins, workflows};

/// It must be the same on all nodes.
const TIMERS_PER_ENTRY: usize = 1000;
/// After so much time for background work, an entry begins no further timer, and no further step of a workflow.
const TURN: Duration = Duration::from_millis(100);

/// What the leader knows about whose turn it is.
#[derive(Debug, Default)]
pub(crate) struct Turns {
    /// Of the running batch.
    pub(crate) overlapping: Vec<EarlierBatch>,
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
    pub(super) fn is_turn_over(&self) -> bool {
        // A dry run compares two versions, so neither may stop earlier than the other.
        let takes_turns = self.tables.sql.accounts_for_work() && !self.tables.storage.is_scratch;
        takes_turns && self.background_time >= TURN
    }

    pub(super) fn fire_timers(&mut self) -> Result<(), M::Stop> {
        if self.plans.wake_at_ms.is_none_or(|at_ms| at_ms > self.time_ms) {
            return Ok(());
        }

        let set_before = self.timers_set_before();
        let (mut fired, mut failures) = (0, 0);
        while let Some(task) = self.take_next(set_before)? {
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
