//! Lets workflows go on: replays a function, begins the steps that it asks for, and repeats that until the workflow waits.
//!
//! The command of a step is a run of its own, between two replays. So it has a savepoint, a time limit and a second try
//! like any timer, and a step that fails leaves the earlier steps as they are.
//!
//! A replay costs time by the bytes of its journal, and commands wait meanwhile. So a long journal is left to an entry that only
//! wakes the tables. `raft` writes one of these at a time, so a command waits for one such replay, however many are due.

use std::time::Duration;

use protocol::tables::Refusal;
use protocol::tables::functions;
use serde_json::value::RawValue;

use super::{Plans, RunMode, Step};
use crate::tables::sql::Failure;
use crate::tables::work::numbers::Ending;
use crate::tables::work::origins::{self, Paused};
use crate::tables::work::workflows::{self, NewWait, Next, Outcome, Refused, Unfit, Workflow};
use crate::tables::work::{self, End, Kind, MAX_JOURNAL_BYTES, Run, Task};

/// Most replays for one command, event or timer. The others wait for a later entry, so that commands get their turn.
const REPLAYS: usize = 32;
/// Most bytes of journals that one entry reads (1 MiB). An entry that only wakes the tables may pass this with its last journal.
const REPLAYED_BYTES: usize = 1 << 20;
/// The results of its last wait can take a journal past its limit. It may then still end, or begin again, unless it has more than this (72 MiB).
const MAX_READ_BYTES: usize = 72 << 20;

const UNHANDLED: &str = "The workflow has not caught that. `outrigger workflows retry` repeats the step, and a new version does not";

/// What an entry may still spend on replays.
#[derive(Default)]
pub(super) struct Budget {
    /// Whether it only wakes the tables, or an operator waits to hear what a workflow does.
    pub(super) is_for_replays: bool,
    spent_bytes: usize,
}

impl Budget {
    /// Whether it has room for a journal of any size.
    pub(super) fn takes_any(&self) -> bool {
        self.is_for_replays && self.spent_bytes < REPLAYED_BYTES
    }

    fn has_room(&self, bytes: usize) -> bool {
        self.takes_any() || self.spent_bytes + bytes <= REPLAYED_BYTES
    }

    fn spend(&mut self, bytes: usize) -> bool {
        let has_room = self.has_room(bytes);
        self.spent_bytes += if has_room { bytes } else { 0 };
        has_room
    }
}

/// Why a workflow does not go on.
enum Halt {
    Waits,
    /// It could go on, but not in this entry.
    Later,
    /// An operator has paused this function, or this version.
    Paused(String),
    Fails(String),
}

impl<M: RunMode> Step<'_, M> {
    /// Lets all workflows go on that were woken. Returns how many have failed.
    pub(super) fn wake_workflows(&mut self) -> Result<usize, M::Stop> {
        let (mut replays, mut failures) = (REPLAYS, 0);
        while !self.woken.is_empty() {
            for id in std::mem::take(&mut self.woken) {
                failures += usize::from(self.wake(&id, None, &mut replays)?);
                // A run that hangs begins the entry again, twice, so many of them would hold up all commands for minutes.
                if failures > 0 {
                    replays = 0;
                }
            }
        }
        Ok(failures)
    }

    /// Runs a timer of a workflow, or its failed work. Returns whether the workflow has failed.
    pub(super) fn wake_by_task(&mut self, task: Task) -> Result<bool, M::Stop> {
        match task.workflow.clone() {
            Some((id, Some(workflows::PROOF))) => self.prove(&id, &mut None),
            Some((id, Some(step))) => {
                self.agent().end_time(&id, step).map(|()| false).map_err(Into::into)
            }
            Some((id, None)) if task.has_failed() => self.retry(&id, Some(task)),
            Some((id, None)) => self.wake(&id, Some(task), &mut { REPLAYS }),
            None => Ok(false),
        }
    }

    /// Lets a halted workflow go on for an operator, who may also repeat a step that the node has refused.
    pub(super) fn retry_for_operator(&mut self, id: &str) -> Result<bool, M::Stop> {
        self.agent().repeat_unhandled(id)?;
        self.retry(id, None)
    }

    /// Lets a halted workflow go on. No replay check has looked at it, so it is replayed even if it still waits.
    fn retry(&mut self, id: &str, mut task: Option<Task>) -> Result<bool, M::Stop> {
        self.agent().resume(id)?;
        Ok(self.prove(id, &mut task)? || self.wake(id, task, &mut { REPLAYS })?)
    }

    /// Lets a workflow fail that waits, and does not fit. Returns whether it has failed.
    fn prove(&mut self, id: &str, task: &mut Option<Task>) -> Result<bool, M::Stop> {
        // A long journal that does not fit fails when its wait ends.
        if workflows::weigh(&self.tables.sql, id)?
            .is_some_and(|(_, bytes)| bytes <= MAX_READ_BYTES && self.budget.has_room(bytes))
            && let Some(workflow) =
                Workflow::running(&self.tables.sql, id)?.filter(|it| it.open_wait().is_some())
        {
            let end = self.replay(&workflow)?;
            // It may hang, and so would the others of its function.
            if matches!(end, End::Failed(_))
                && workflows::forget_replay_checks(&self.tables.sql, Some(&workflow.name))? > 0
            {
                tracing::warn!(
                    name = workflow.name,
                    "no further workflow of this name is proven; one that does not fit fails when it wakes"
                );
            }
            if let Err(unfit) = workflow.judge(end) {
                return self
                    .fail(id, &workflow.name, task.take(), unfit.to_string())
                    .map(|()| true);
            }
        }
        Ok(false)
    }

    /// `task` is kept if there is one, so that failed work keeps its id.
    fn fail(
        &mut self,
        id: &str,
        name: &str,
        task: Option<Task>,
        error: String,
    ) -> Result<(), M::Stop> {
        self.agent().fail(id, &error)?;
        self.count_end(name, Ending::Failed(&error, self.traceback.as_deref()));
        let task =
            task.unwrap_or_else(|| Task::of_workflow(self.agent().next_position(), name, id));
        self.keep_failed(task, error)
    }

    /// The replay itself is counted already.
    fn count_end(&self, name: &str, ending: Ending<'_>) {
        self.tables.database().numbers.note(functions::Kind::Workflow, name, None, ending);
    }

    /// Returns whether it has failed.
    fn wake(&mut self, id: &str, task: Option<Task>, replays: &mut usize) -> Result<bool, M::Stop> {
        let mut name = None;
        let halt = loop {
            let Some((its_name, bytes)) = workflows::weigh(&self.tables.sql, id)? else {
                break Halt::Waits;
            };
            if name.replace(its_name.clone()).is_none() {
                let sql = &self.tables.sql;
                let versions = origins::of_workflow(sql, id)?;
                if let Some(span) = Paused::read(sql)?.of_any(&versions) {
                    break Halt::Paused(span.pause());
                }
                self.origins = origins::passed_on(sql, &versions)?;
                self.agent().note_move(id)?;
            }
            if self.is_paused(&its_name) {
                break Halt::Paused(its_name);
            } else if bytes > MAX_READ_BYTES {
                break Halt::Fails(Unfit::TooLong(MAX_JOURNAL_BYTES).to_string());
            }
            if !self.budget.spend(bytes) {
                break Halt::Later;
            }
            let Some(mut workflow) = Workflow::running(&self.tables.sql, id)? else {
                break Halt::Waits;
            };
            self.choose_rules(&mut workflow)?;
            let known = self.woken.len();
            let halt = self.advance(&workflow, replays)?;
            // This loop looks at its own workflow again.
            self.woken.extract_if(known.., |it| it == id).for_each(drop);
            if let Some(halt) = halt {
                break halt;
            }
        };
        let (name, has_failed) = (name.unwrap_or_default(), matches!(halt, Halt::Fails(_)));
        match halt {
            Halt::Waits => {}
            Halt::Later => self.agent().wake_later(id, &name)?,
            Halt::Paused(function) => self.agent().wake_after_pause(id, &name, &function)?,
            Halt::Fails(error) => self.fail(id, &name, task, error)?,
        }
        *self.plans = Plans { wake_at_ms: work::next_due(&self.tables.sql)?, have_changed: true };
        Ok(has_failed)
    }

    /// A workflow keeps the rules with which it has asked for its first step.
    fn choose_rules(&mut self, workflow: &mut Workflow) -> rusqlite::Result<()> {
        // For a workflow without the edition, no package says which steps are compensation.
        let guesses = self.tables.declaration.guesses_compensation() || workflow.edition.is_none();
        let may_choose = workflow.is_at_start() && self.tables.sql.accounts_for_work();
        if may_choose && workflow.guesses_compensation != guesses {
            workflow.guesses_compensation = guesses;
            self.agent().set_guessing(&workflow.id, guesses)?;
        }
        Ok(())
    }

    /// Tests and dry runs refuse each unmarked step, so that the author hears of it before a cancellation meets it.
    fn refuses(&self, workflow: &Workflow, wait: &NewWait) -> bool {
        let is_strict = self.tables.is_test || self.tables.storage.is_scratch;
        (is_strict || workflow.is_owed_cancellation()) && workflow.is_unmarked(wait)
    }

    /// Asks the code whether the open wait is compensation. A version with marks may have come since that wait began.
    fn mark_open_wait(
        &mut self,
        workflow: &Workflow,
        number: u32,
    ) -> Result<Option<Halt>, M::Stop> {
        let unfit = match workflow.judge(self.replay(workflow)?) {
            Ok((Next::Waits(Some(NewWait { compensates: Some(mark), .. })), _)) => {
                self.agent().mark_open_wait(&workflow.id, mark)?;
                return Ok(None);
            }
            Ok(_) => Unfit::Unmarked(number),
            Err(unfit) => unfit,
        };
        Ok(Some(Halt::Fails(unfit.to_string())))
    }

    /// The function has returned, or has raised a refusal.
    fn finish(
        &mut self,
        workflow: &Workflow,
        mut outcome: Outcome,
    ) -> rusqlite::Result<Option<Halt>> {
        if let Err(refusal) = &mut outcome {
            if let Some(step) = workflow.unhandled_mistake(refusal) {
                if !self.agent().note_unhandled(workflow)? {
                    return Ok(Some(Halt::Fails(format!(
                        "{}. {UNHANDLED}",
                        step.describe_refusal()
                    ))));
                }
                refusal.is_mistake = true;
            }
            self.count_end(&workflow.name, Ending::Refused);
        }

        let keep_ms = workflows::keep_ms(&self.tables.declaration, &workflow.name);
        self.agent().finish(workflow, outcome, keep_ms).map(|()| None)
    }

    /// Does the next thing that a workflow can do.
    fn advance(
        &mut self,
        workflow: &Workflow,
        replays: &mut usize,
    ) -> Result<Option<Halt>, M::Stop> {
        let id = &workflow.id;
        if let Some(wait) = workflow.open_wait() {
            if workflow.must_mark_open_wait() {
                return self.mark_open_wait(workflow, wait.number());
            } else if workflow.must_cancel_open_wait() {
                return Ok(self.agent().withdraw_for_cancellation(id).map(|()| None)?);
            }
            let mut calls =
                wait.open_calls().take(if wait.first { 1 } else { usize::MAX }).peekable();
            let halt = calls.peek().is_none().then_some(Halt::Waits);
            for step in calls {
                if !self.mode.may_fire_more(self.tables) {
                    return Ok(Some(Halt::Later));
                }
                match self.call(workflow, step.number, &step.name, &step.args)? {
                    Ok(outcome) => self.agent().end_step(id, step.number, outcome)?,
                    Err(halt) => return Ok(Some(halt)),
                }
            }
            return Ok(halt);
        }
        if *replays == 0 || !self.mode.may_fire_more(self.tables) {
            return Ok(Some(Halt::Later));
        }
        *replays -= 1;
        let number = workflow.next_number();
        let (next, changes) = match workflow.judge(self.replay(workflow)?) {
            Ok(replayed) => replayed,
            // A dry run meets workflows that have ended since. Its replay check judges those that still wait.
            Err(Unfit::Differs { .. }) if self.tables.storage.is_scratch => {
                return Ok(Some(Halt::Waits));
            }
            Err(unfit) => return Ok(Some(Halt::Fails(unfit.to_string()))),
        };
        self.agent().note_changes(workflow, &changes)?;
        if workflow.mistake().is_some() && !matches!(next, Next::Ends(_)) {
            self.agent().note_handled(id)?;
        }
        if self.tables.storage.is_scratch && matches!(next, Next::Ends(_) | Next::Again(_)) {
            let numbers = &self.tables.database().numbers;
            numbers.note(
                functions::Kind::Workflow,
                &workflow.name,
                Some(Duration::ZERO),
                Ending::Done,
            );
        }
        match next {
            Next::Waits(_) => return Ok(Some(Halt::Waits)),
            Next::Ends(outcome) => return Ok(self.finish(workflow, outcome)?),
            Next::Wait(ref wait) if self.refuses(workflow, wait) => {
                return Ok(Some(Halt::Fails(Unfit::Unmarked(number).to_string())));
            }
            Next::Again(args) => self.agent().begin_again(workflow, &args)?,
            // A command that fails is not in the journal, so that the next version may call another one.
            Next::Wait(ref wait)
                if let Some(call) = wait.only_call().filter(|_| !workflow.must_cancel(wait)) =>
            {
                match self.call(workflow, number, &call.name, call.args())? {
                    Ok(outcome) => self.agent().add_call(workflow, (wait, call), &outcome)?,
                    Err(halt) => return Ok(Some(halt)),
                }
            }
            Next::Wait(wait) => {
                match (!workflow.must_cancel(&wait)).then(|| self.agent().claim_keys(&wait)) {
                    Some(Err(Failure::Machine(error))) => return Err(error.into()),
                    Some(Err(reused)) => {
                        return Ok(Some(Halt::Fails(Unfit::from(reused).to_string())));
                    }
                    Some(Ok(())) | None => {}
                }
                let known = self.woken.len();
                self.agent().begin_wait(workflow, &wait)?;
                // That saves reading the journal again.
                if !wait.has_call() && !self.woken[known..].contains(id) {
                    return Ok(Some(Halt::Waits));
                }
            }
        }
        Ok(None)
    }

    pub(super) fn replay(&mut self, workflow: &Workflow) -> Result<End, M::Stop> {
        let work = format!("{}, before step {}", workflow.id, workflow.next_number());
        let run = self.new_run(Kind::Workflow, &workflow.name, &workflow.args);
        self.run(&Run { work: Some(&work), workflow: Some(workflow), ..run })
    }

    /// Runs the command of a step. The workflow sees its refusal, but not its exception.
    fn call(
        &mut self,
        workflow: &Workflow,
        number: u32,
        name: &str,
        args: &RawValue,
    ) -> Result<Result<Outcome, Halt>, M::Stop> {
        if self.is_paused(name) {
            return Ok(Err(Halt::Paused(name.to_owned())));
        } else if !self.begin_call() {
            return Ok(Err(Halt::Later));
        }
        let (work, cause) =
            (format!("{}, step {number}", workflow.id), workflow.cause_of(number, &[], name, args));
        let run = Run {
            work: Some(&work),
            cause: Some(&cause),
            without_edition: workflow.edition.is_none(),
            ..self.new_run(Kind::Step, name, args)
        };
        let fails = |error| Halt::Fails(format!("step {number}, the call of {name}: {error}"));
        Ok(match self.run(&run)? {
            End::Value(value) => Ok(Ok(String::from_utf8_lossy(&value).into_owned())),
            End::Refused(refusal) => {
                let sql = &self.tables.sql;
                let is_mistake = sql.accounts_for_work() && run.is_mistake(sql, &refusal);
                let Refusal { error: kind, detail, .. } = refusal;
                let data = run.remarks.into_inner().and_then(|it| it.refusal_data);
                let refused = Refused { kind, detail, data, is_mistake }.checked();
                refused.map(Err).map_err(|unfit| fails(unfit.to_string()))
            }
            End::Raised(error) | End::Failed(error) => Err(fails(error)),
        })
    }
}
