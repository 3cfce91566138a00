//! Runs what no client has sent: timers, and the outcomes of effects.
//!
//! A panic cannot be answered by skipping the entry: the timer would break the next one. So the work
//! is [kept](protocol::machine::timers), and the state is [rebuilt](crate::machine::mishaps) without its changes.

use std::panic::{AssertUnwindSafe, catch_unwind};

use protocol::machine::failure::one_line;
use protocol::machine::timers::{Work, function_of};
use serde::{Deserialize, Serialize};

use super::agenda::TIMERS_PER_ENTRY;
use super::context::timer_id;
use super::{Context, InMemory, State};
use crate::machine::mishaps::FAILURES_PER_ENTRY;
use crate::machine::{Bytes, Effect, Event, MachineError, Position};
use crate::server::worker::panic_text;

/// One bug often fails many timers. So after a failure, the state is saved before this many runs.
const CAREFUL_RUNS: usize = 16;
/// A larger state is saved only for one run.
const CAREFUL_BYTES: usize = 4 << 20;
const SHOWN_BYTES: usize = 200;

#[derive(Debug)]
pub(super) enum Task {
    /// With its time and its command.
    Timer(Position, u64, Bytes),
    Outcome(Effect, Result<String, String>),
}

/// The last run of a task.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Failure {
    pub(super) index: u64,
    time_ms: u64,
    attempts: u64,
    /// From the log.
    error: Option<String>,
}

impl Task {
    pub(super) fn position(&self) -> Position {
        match self {
            Self::Timer(position, ..) => *position,
            Self::Outcome(effect, _) => Position::of(&effect.id).unwrap_or_default(),
        }
    }

    pub(super) fn id(&self) -> String {
        match self {
            Self::Timer(position, ..) => timer_id(*position),
            Self::Outcome(effect, _) => effect.id.clone(),
        }
    }

    pub(super) fn describe(&self, failure: &Failure) -> Work {
        let mut work = Work::default();
        Failure {
            index: work.index,
            time_ms: work.time_ms,
            attempts: work.attempts,
            error: work.error,
        } = failure.clone();
        work.id = self.id();
        match self {
            Self::Timer(.., command) => work.command = Some(beginning(command)),
            Self::Outcome(effect, _) => work.effect = Some(effect.name.clone()),
        }
        work
    }

    /// The error is the reason of a refusal.
    fn run(&self, state: &mut impl State, context: &mut Context) -> Result<(), String> {
        match self {
            Self::Timer(position, _, command) => {
                context.timer = Some(timer_id(*position));
                state.apply(command, context).map(drop).map_err(|reason| reason.to_string())
            }
            Self::Outcome(effect, outcome) => {
                state.performed(effect, outcome.as_deref().map_err(String::as_str), context);
                Ok(())
            }
        }
    }
}

pub(super) fn beginning(command: &[u8]) -> String {
    String::from_utf8_lossy(&command[..command.len().min(SHOWN_BYTES)]).into_owned()
}

impl<S: State> InMemory<S> {
    pub(super) fn fire_timers(&mut self, context: &mut Context) -> Result<(), MachineError> {
        let (mut fired, mut failures) = (0, 0);
        while fired < TIMERS_PER_ENTRY
            && failures < FAILURES_PER_ENTRY
            && let Some(timer) = self.plans.pop_due(context.time_ms, context.index)
        {
            failures += usize::from(self.run_task(timer, 0, context)?);
            fired += 1;
        }
        Ok(())
    }

    pub(super) fn apply_event(
        &mut self,
        event: Event,
        context: &mut Context,
    ) -> Result<(), MachineError> {
        self.mishaps.note_event(context.index, &event);
        let Event { effect, result, error, retry, drop, failed, reason, fire, .. } = event;
        if let Some(effect) = effect.and_then(|id| self.plans.remove_effect(&id)) {
            let outcome = result.ok_or(error.unwrap_or_default());
            self.run_task(Task::Outcome(effect, outcome), 0, context)?;
        } else if let Some(timer) = fire.and_then(|id| self.plans.cancel(Position::of(&id)?)) {
            self.run_task(timer, 0, context)?;
        } else if let Some((task, failure)) = retry.and_then(|id| self.plans.take_failed(&id)) {
            self.run_task(task, failure.attempts, context)?;
        } else if let Some((task, failure)) = failed.and_then(|id| self.plans.take_failed(&id)) {
            self.plans.keep(task, Failure { error: reason, ..failure });
        } else if let Some(id) = drop {
            self.plans.take_failed(&id);
        }
        Ok(())
    }

    /// Returns whether it has failed and is kept. After an error, the state must be rebuilt.
    fn run_task(
        &mut self,
        task: Task,
        attempts: u64,
        context: &mut Context,
    ) -> Result<bool, MachineError> {
        let Context { index, time_ms, added, .. } = *context;
        let failure = Failure { index, time_ms, attempts: attempts + 1, error: None };
        let with = |error| task.describe(&Failure { error: Some(error), ..failure });
        if self.keeps && self.mishaps.spoilers(index..=index).any(|it| it.id == task.id()) {
            self.mishaps.passed(index..=index);
        } else {
            let before = self.careful_copy();
            let ran = catch_unwind(AssertUnwindSafe(|| task.run(&mut self.state, context)));
            let changes = context.take_changes();
            context.timer = None;
            let work = match ran {
                Ok(Ok(())) => {
                    self.plans.change(changes);
                    return Ok(false);
                }
                Ok(Err(reason)) => {
                    self.mishaps.refused(with(reason));
                    return Ok(false);
                }
                Err(panic) => with(panic_text(panic.as_ref())),
            };
            if !self.keeps {
                self.warning = Some((dropped(&task, work.error_text()), time_ms));
                return Ok(false);
            }
            tracing::warn!(
                index,
                "{} has failed and is kept: {}",
                one_line(&work.name()),
                work.error_text()
            );
            let Some(state) = before.and_then(|it| S::load(&it).ok()) else {
                self.is_spoiled = true;
                return Err(self.mishaps.spoiled(work).unwrap_or_else(super::spoiled));
            };
            // As if it had not run.
            (self.state, context.added) = (state, added);
            self.mishaps.failed(work);
        }
        self.careful_runs = CAREFUL_RUNS;
        self.plans.keep(task, failure);
        Ok(true)
    }

    fn careful_copy(&mut self) -> Option<Bytes> {
        self.careful_runs = self.careful_runs.checked_sub(1)?;
        let saved = self.save_exactly().ok();
        if saved.as_ref().is_none_or(|it| it.len() > CAREFUL_BYTES) {
            self.careful_runs = 0;
        }
        saved
    }
}

fn dropped(task: &Task, error: &str) -> String {
    let name = match task {
        Task::Timer(.., command) => {
            format!("the timer {:?}", function_of(&String::from_utf8_lossy(command)))
        }
        Task::Outcome(effect, _) => format!("the outcome of the effect {}", effect.id),
    };
    one_line(&format!("{name} failed and was dropped; its changes stay: {error}"))
}
