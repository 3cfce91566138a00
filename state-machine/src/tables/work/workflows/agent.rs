//! All changes to the rows of workflows. None of them calls the program, so a command can make them in its own transaction.
//!
//! A step ends at once, also in a workflow that is halted. So only the order of the log decides between a message and a timeout.

use std::collections::BTreeMap;

use protocol::machine::failure::one_line;
use rusqlite::{OptionalExtension, Result, Row, params};
use serde_json::json;
use serde_json::value::RawValue;

use super::journal::{CANCELLED, Kind, LOST, Refused, Workflow};
use super::length::{forget_length, note_length};
use super::replay::{Changes, NewStep, NewWait};
use super::{Outcome, State, state};
use crate::machine::{Event, Position};
use crate::tables::sql::{Failure, INVALID_VALUE, Sql};
use crate::tables::work::run::{MAX_TIME_MS, check_name};
use crate::tables::work::{self, MAX_SENT_BYTES, NewEffect, Task, causes, effect_keys, key};

const MAX_ID_BYTES: usize = 200;
/// Most messages that a workflow has not received yet.
const MAX_MESSAGES: u32 = 1000;
/// Ended workflows are deleted at multiples of this time, so that many share an entry.
const DELETION_STEP_MS: u64 = 1000;
const CANCELLATION: &str = "Cancelled";

/// Changes workflows at one entry.
pub(crate) struct Agent<'a> {
    pub(crate) sql: &'a Sql,
    pub(crate) index: u64,
    pub(crate) time_ms: u64,
    /// Of the effects and workflows that it begins. See [`origins`](work::origins).
    pub(crate) origins: Option<&'a str>,
    /// Of the next timer, effect or message of the entry.
    pub(crate) number: &'a mut u64,
    /// Gets the workflows that may be able to go on.
    pub(crate) woken: &'a mut Vec<String>,
}

fn rejected(kind: &'static str, detail: String) -> Failure {
    Failure::Rejected { kind, code: 0, detail }
}

fn cancelled() -> Refused {
    Refused::new(CANCELLATION, "it was cancelled")
}

/// Returns the columns `value`, `refusal` and `detail`.
fn columns(outcome: &Outcome) -> [Option<&str>; 3] {
    match outcome {
        Ok(value) => [Some(value), None, None],
        Err(refusal) => [None, Some(&refusal.kind), Some(&refusal.detail)],
    }
}

impl Agent<'_> {
    pub(crate) fn next_position(&mut self) -> Position {
        *self.number += 1;
        Position(self.index, *self.number - 1)
    }

    fn after(&self, ms: u64) -> u64 {
        self.time_ms.saturating_add(ms).min(MAX_TIME_MS)
    }

    fn now(&self) -> i64 {
        self.time_ms.cast_signed()
    }

    // What commands and operators ask for.

    pub(crate) fn start_asked(
        &mut self,
        id: &str,
        name: &str,
        args: &RawValue,
        cause: &str,
    ) -> Result<(), Failure> {
        if id.is_empty() || id.len() > MAX_ID_BYTES || id.contains(char::is_control) {
            let detail = format!(
                "the id of a workflow has 1 to {MAX_ID_BYTES} bytes, and no control character"
            );
            return Err(rejected(INVALID_VALUE, detail));
        }
        let is_new = self.start(id, (name, args), cause, None).map_err(Failure::Machine)?;
        if is_new {
            return Ok(());
        }
        let detail = match state(self.sql, id).map_err(Failure::Machine)? {
            Some((State::Ended, _)) => format!(
                "there is already a workflow {id}. It has ended, but its id is taken as long as it is kept"
            ),
            Some(_) | None => format!("there is already a workflow {id}"),
        };
        Err(rejected("WorkflowExists", detail))
    }

    pub(crate) fn send(&mut self, id: &str, name: &str, message: &RawValue) -> Result<(), Failure> {
        check_name(name)?;
        if message.get().len() > MAX_SENT_BYTES {
            return Err(rejected(
                INVALID_VALUE,
                format!("the message {name} has more than {} KiB", MAX_SENT_BYTES >> 10),
            ));
        }
        let detail = match state(self.sql, id).map_err(Failure::Machine)? {
            None => format!("there is no workflow {}", one_line(id)),
            Some((State::Ended, _)) => format!("the workflow {id} has ended"),
            // In JSON, they can only be white space. The journal must fit into a line.
            Some(_)
                if self
                    .deliver(id, name, &message.get().replace(['\n', '\r'], ""))
                    .map_err(Failure::Machine)? =>
            {
                return Ok(());
            }
            Some(_) => {
                return Err(rejected(
                    "TooManyMessages",
                    format!(
                        "the workflow {id} has {MAX_MESSAGES} messages that it has not received"
                    ),
                ));
            }
        };
        Err(rejected("NoWorkflow", detail))
    }

    /// Returns whether that is news for a workflow that has not ended.
    pub(crate) fn cancel(&mut self, id: &str) -> Result<bool> {
        let update = "UPDATE outrigger_workflows SET is_cancelled = 1 WHERE id = ? AND ended_ms IS NULL AND NOT is_cancelled";
        let is_news = self.sql.change(update, params![id])? > 0;
        self.woken.extend(is_news.then(|| id.to_owned()));
        Ok(is_news)
    }

    pub(crate) fn park(&mut self, id: &str) -> Result<()> {
        let update =
            "UPDATE outrigger_workflows SET state = 'parked' WHERE id = ? AND ended_ms IS NULL";
        self.sql.change(update, params![id])?;
        self.leave_parent(id)?;
        self.forget_wakes(id)
    }

    /// A halted child cannot end. So a parent that no longer wants it goes on without it.
    fn leave_parent(&mut self, id: &str) -> Result<()> {
        let select = "SELECT parent, parent_step FROM outrigger_workflows w JOIN outrigger_steps ON workflow = parent AND number = parent_step \
                      WHERE id = ? AND state IN ('failed', 'parked') AND withdrawn IS NOT NULL";
        let found: Option<(String, u32)> =
            self.sql.own(select)?.query_one([id], |row| row.try_into()).optional()?;
        let Some((parent, step)) = found else { return Ok(()) };
        self.sql
            .change("UPDATE outrigger_workflows SET parent = NULL WHERE id = ?", params![id])?;
        self.end_step(&parent, step, Err(cancelled()))
    }

    /// Lets a halted workflow be woken again.
    pub(crate) fn resume(&mut self, id: &str) -> Result<()> {
        let update = "UPDATE outrigger_workflows SET state = 'running', error = NULL WHERE id = ? AND ended_ms IS NULL";
        self.sql.change(update, params![id])?;
        self.forget_wakes(id)
    }

    /// Ends a workflow without its function. Its effects are withdrawn, and its children are cancelled.
    pub(crate) fn drop_workflow(&mut self, id: &str, keep_ms: u64) -> Result<()> {
        self.withdraw(id, CANCELLED)?;
        // Their ends must not reach a later workflow with this id.
        for (number, kind, link) in self.open_steps(id, true)? {
            match (kind, link.as_deref().and_then(Position::of).map(key)) {
                (Kind::Effect, Some([entry, place])) => self.sql.change(
                    "UPDATE outrigger_effects SET workflow = NULL WHERE entry = ? AND number = ?",
                    params![entry, place],
                ),
                _ => self.sql.change(
                    "UPDATE outrigger_workflows SET parent = NULL WHERE id = ?",
                    params![link],
                ),
            }?;
            self.end_step(id, number, Err(cancelled()))?;
        }
        self.forget_wakes(id)?;
        self.end(
            id,
            "dropped",
            Err(Refused::new(CANCELLATION, "an operator has dropped it")),
            keep_ms,
        )
    }

    // What ends a step.

    /// Returns false if the workflow has too many messages.
    fn deliver(&mut self, id: &str, name: &str, message: &str) -> Result<bool> {
        let waits = "SELECT number FROM outrigger_steps WHERE workflow = ? AND ended_ms IS NULL AND kind = 'receive' AND name = ? \
                     ORDER BY number LIMIT 1";
        let step = self.sql.own(waits)?.query_one([id, name], |row| row.get(0)).optional()?;
        if let Some(step) = step {
            return self.end_step(id, step, Ok(message.to_owned())).map(|()| true);
        }
        let count = "SELECT count(*) FROM outrigger_messages WHERE workflow = ?";
        if self.sql.own(count)?.query_one([id], |row| row.get::<_, u32>(0))? >= MAX_MESSAGES {
            return Ok(false);
        }
        let [entry, number] = key(self.next_position());
        // The replay check at a switch must read it.
        self.note_move(id)?;
        let insert = "INSERT INTO outrigger_messages VALUES (?, ?, ?, ?, ?, ?)";
        self.sql.change(insert, params![id, entry, number, name, self.now(), message]).map(|_| true)
    }

    /// The time of a sleep, or of a `receive`, is over.
    pub(crate) fn end_time(&mut self, id: &str, number: u32) -> Result<()> {
        let select = "SELECT name FROM outrigger_steps WHERE workflow = ? AND number = ? AND kind = 'receive'";
        let name: Option<String> =
            self.sql.own(select)?.query_one(params![id, number], |row| row.get(0)).optional()?;
        let timed_out =
            |name| Err(Refused::new("TimedOut", format!("no message {name} has come in time")));
        self.end_step(id, number, name.map_or(Ok("null".to_owned()), timed_out))
    }

    pub(crate) fn end_effect(&mut self, id: &str, number: u32, event: &Event) -> Result<()> {
        let outcome = match (&event.error, event.result.as_deref().unwrap_or_default()) {
            (Some(error), _) => Err(Refused::new("GivenUp", error)),
            // Only the trial of an upgrade sends that. It cannot know a value of the type.
            (None, "") => Err(Refused::new("GivenUp", "the effect has no result")),
            (None, result) => Ok(serde_json::from_str::<&RawValue>(result).map_or_else(
                |_text| json!(result).to_string(),
                |it| it.get().replace(['\n', '\r'], ""),
            )),
        };
        self.end_step(id, number, outcome)
    }

    pub(crate) fn end_step(&mut self, id: &str, number: u32, outcome: Outcome) -> Result<()> {
        let select = "SELECT kind, is_first, withdrawn IS NOT NULL, wait FROM outrigger_steps WHERE workflow = ? AND number = ? AND ended_ms IS NULL";
        let read = |row: &Row<'_>| {
            Ok((Kind::at(row, 0)?, row.get::<_, bool>(1)?, row.get::<_, bool>(2)?, row.get(3)?))
        };
        let Some((kind, is_first, is_withdrawn, first_step)) =
            self.sql.own(select)?.query_one(params![id, number], read).optional()?
        else {
            return Ok(());
        };
        let outcome = outcome.map_err(|refusal| if is_withdrawn { cancelled() } else { refusal });
        let [value, refusal, detail] = columns(&outcome);
        let update = "UPDATE outrigger_steps SET ended_ms = ?, value = ?, refusal = ?, detail = ? WHERE workflow = ? AND number = ?";
        self.sql.change(update, params![self.now(), value, refusal, detail, id, number])?;
        self.note_refusal(id, number, &outcome)?;
        if kind.is_pause() {
            self.sql.change(
                "DELETE FROM outrigger_work WHERE workflow = ? AND step = ?",
                params![id, number],
            )?;
        }
        if is_first && !is_withdrawn {
            self.withdraw(id, LOST)?;
        }
        let open = "SELECT 1 FROM outrigger_steps WHERE workflow = ? AND ended_ms IS NULL ORDER BY number DESC";
        if !self.sql.own(open)?.exists([id])? {
            match (self.sql.accounts_for_work(), is_first) {
                (true, true) => self.let_late_success_win(id, first_step)?,
                (true, false) => self.detach_unseen_children(id, first_step)?,
                (false, _) => {}
            }
            self.woken.push(id.to_owned());
        }
        Ok(())
    }

    fn note_refusal(&self, id: &str, number: u32, outcome: &Outcome) -> Result<()> {
        if outcome.as_ref().is_err_and(|refusal| refusal.is_mistake) {
            let update =
                "UPDATE outrigger_steps SET is_mistake = 1 WHERE workflow = ? AND number = ?";
            self.sql.change(update, params![id, number])?;
        }

        let data = outcome.as_ref().err().and_then(Refused::data);
        let update =
            "UPDATE outrigger_steps SET refusal_data = ? WHERE workflow = ? AND number = ?";
        data.map_or(Ok(()), |data| self.sql.change(update, params![data, id, number]).map(drop))
    }

    pub(crate) fn withdraw_for_cancellation(&mut self, id: &str) -> Result<()> {
        self.withdraw(id, CANCELLED)
    }

    /// Ends the open steps that are still wanted. An effect or a child that has begun is only told, and ends by itself.
    fn withdraw(&mut self, id: &str, why: &str) -> Result<()> {
        let steps = self.open_steps(id, false)?;
        let update = "UPDATE outrigger_steps SET withdrawn = ? WHERE workflow = ? AND ended_ms IS NULL AND withdrawn IS NULL";
        self.sql.change(update, params![why, id])?;
        for (number, kind, link) in steps {
            match (kind, link) {
                (Kind::Effect, Some(effect)) => {
                    let [entry, place] = key(Position::of(&effect).unwrap_or_default());
                    let update = "UPDATE outrigger_effects SET is_withdrawn = 1 WHERE entry = ? AND number = ?";
                    self.sql.change(update, params![entry, place])?;
                }
                (_, Some(child)) => self.cancel(&child).and_then(|_| self.leave_parent(&child))?,
                (_, None) => self.end_step(id, number, Err(cancelled()))?,
            }
        }
        Ok(())
    }

    /// Returns the number, the kind and the link of each.
    fn open_steps(
        &self,
        id: &str,
        are_withdrawn: bool,
    ) -> Result<Vec<(u32, Kind, Option<String>)>> {
        let select = "SELECT number, kind, link FROM outrigger_steps WHERE workflow = ? AND ended_ms IS NULL AND (withdrawn IS NOT NULL) = ? \
                      ORDER BY number";
        let read = |row: &Row<'_>| Ok((row.get(0)?, Kind::at(row, 1)?, row.get(2)?));
        self.sql.own(select)?.query_map(params![id, are_withdrawn], read)?.collect()
    }

    // What follows from a replay.

    /// Returns false if the id is taken.
    fn start(
        &mut self,
        id: &str,
        (name, args): (&str, &RawValue),
        cause: &str,
        parent: Option<(&str, u32)>,
    ) -> Result<bool> {
        let insert = "INSERT OR IGNORE INTO outrigger_workflows (id, name, state, moved, started_ms, parent, parent_step, cause, args, edition, began, origins) \
                      SELECT ?1, ?2, 'running', ?3, ?4, ?5, ?6, ?7, ?8, edition, ?3, ?9 FROM outrigger_facts";
        let (parent, step) = parent.unzip();
        let values = params![
            id,
            name,
            self.index.cast_signed(),
            self.now(),
            parent,
            step,
            cause,
            args.get(),
            self.origins
        ];
        let is_new = self.sql.change(insert, values)? > 0;
        self.woken.extend(is_new.then(|| id.to_owned()));
        Ok(is_new)
    }

    /// A later replay check must look at this workflow again.
    pub(crate) fn note_move(&mut self, id: &str) -> Result<()> {
        let update = "UPDATE outrigger_workflows SET moved = ?1, \
                      continued = CASE WHEN moved < (SELECT max(first) FROM outrigger_versions) THEN substr(coalesce(continued, '') \
                      || coalesce((SELECT version || ' ' FROM outrigger_versions WHERE first <= moved ORDER BY first DESC LIMIT 1), ''), -8 * 17) \
                      ELSE continued END WHERE id = ?2 AND moved <> ?1";
        self.sql.change(update, params![self.index.cast_signed(), id]).map(drop)
    }

    pub(crate) fn note_changes(&mut self, workflow: &Workflow, changes: &Changes) -> Result<()> {
        if changes.at.keys().any(|name| !workflow.changed_at.contains_key(name)) {
            let all: BTreeMap<_, _> = changes.at.iter().chain(&workflow.changed_at).collect();
            let update = "UPDATE outrigger_workflows SET changed_at = ? WHERE id = ?";
            self.sql.change(update, params![json!(all).to_string(), workflow.id])?;
        }
        let new = changes
            .are_new
            .iter()
            .filter(|(name, is_new)| **is_new && !workflow.changes.contains(name));
        let all: Vec<_> = workflow.changes.iter().chain(new.map(|(name, _)| name)).collect();
        if all.len() > workflow.changes.len() {
            self.sql.change(
                "UPDATE outrigger_workflows SET changes = ? WHERE id = ?",
                params![json!(all).to_string(), workflow.id],
            )?;
        }
        Ok(())
    }

    /// Call it before the first step of a workflow, which then keeps this rule.
    pub(crate) fn set_guessing(&self, id: &str, guesses: bool) -> Result<()> {
        let update = "UPDATE outrigger_workflows SET guesses_compensation = ? WHERE id = ?";
        self.sql.change(update, params![guesses.then_some(true), id]).map(drop)
    }

    /// Takes what a corrected version says about the open wait.
    pub(crate) fn mark_open_wait(&self, id: &str, compensates: bool) -> Result<()> {
        let update = "UPDATE outrigger_steps SET compensates = ?2 \
                      WHERE workflow = ?1 AND wait = (SELECT max(wait) FROM outrigger_steps WHERE workflow = ?1)";
        self.sql.change(update, params![id, compensates]).map(drop)
    }

    /// Adds a wait whose only step is a command that has just run.
    pub(crate) fn add_call(
        &mut self,
        workflow: &Workflow,
        (wait, call): (&NewWait, &NewStep),
        outcome: &Outcome,
    ) -> Result<()> {
        let ([value, refusal, detail], number) = (columns(outcome), workflow.next_number());
        let insert = "INSERT INTO outrigger_steps (workflow, number, wait, is_first, kind, name, began_ms, ended_ms, args, value, refusal, detail, compensates) \
                      VALUES (?1, ?2, ?2, 0, 'call', ?3, ?4, ?4, ?5, ?6, ?7, ?8, ?9)";
        let (now, args) = (self.now(), call.args().get());
        let values = params![
            workflow.id,
            number,
            call.name,
            now,
            args,
            value,
            refusal,
            detail,
            wait.compensates
        ];
        self.sql.change(insert, values)?;
        note_length(self.sql, &workflow.id, number)?;
        self.note_refusal(&workflow.id, number, outcome)
    }

    /// Call it before [`Self::begin_wait`].
    pub(crate) fn claim_keys(&self, wait: &NewWait) -> Result<(), Failure> {
        let effects = wait.steps.iter().filter(|it| it.kind == Kind::Effect);
        effects.filter_map(|it| Some((it, it.key.as_deref()?))).try_for_each(|(it, key)| {
            effect_keys::claim(self.sql, (&it.name, key), it.args(), self.time_ms).map(drop)
        })
    }

    /// Adds the steps of a wait, and begins them. Its commands are left to the caller.
    pub(crate) fn begin_wait(&mut self, workflow: &Workflow, wait: &NewWait) -> Result<()> {
        let (id, first_number) = (&*workflow.id, workflow.next_number());
        let (is_cancelled, received) = (workflow.must_cancel(wait), self.receivable(id, wait)?);
        // If a `first` has its winner at once, none of its other steps begins.
        let begins = !is_cancelled && (!wait.first || received.is_empty() && !wait.has_call());
        for (number, step) in (first_number..).zip(&wait.steps) {
            let link = if begins {
                self.begin_step(workflow, &wait.steps[..(number - first_number) as usize], step)?
            } else {
                None
            };
            let insert = "INSERT INTO outrigger_steps (workflow, number, wait, is_first, kind, name, began_ms, link, args, compensates) \
                          VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)";
            let (kind, args) = (step.kind.name(), step.args().get());
            self.sql.change(
                insert,
                params![
                    id,
                    number,
                    first_number,
                    wait.first,
                    kind,
                    step.name,
                    self.now(),
                    link,
                    args,
                    wait.compensates
                ],
            )?;
            note_length(self.sql, id, number)?;
        }
        if is_cancelled {
            return self.withdraw(id, CANCELLED);
        }
        for (place, [entry, number]) in
            received.into_iter().take(if wait.first { 1 } else { usize::MAX })
        {
            let delete = "DELETE FROM outrigger_messages WHERE workflow = ? AND entry = ? AND number = ? RETURNING value";
            let message =
                self.sql.take_row(delete, params![id, entry, number], |row| row.get(0))?;
            self.end_step(id, first_number + place, Ok(message.unwrap_or_default()))?;
        }
        Ok(())
    }

    /// Returns the messages that have come before this wait, the oldest first, each with the place of the step that gets it.
    fn receivable(&self, id: &str, wait: &NewWait) -> Result<Vec<(u32, [i64; 2])>> {
        let mut steps: Vec<_> =
            (0..).zip(&wait.steps).filter(|(_, it)| it.kind == Kind::Receive).collect();
        let (mut found, mut select) =
            (Vec::new(), self.sql.own("SELECT name, entry, number FROM outrigger_messages WHERE workflow = ? ORDER BY entry, number")?);
        let mut rows = select.query([id])?;
        while !steps.is_empty()
            && let Some(row) = rows.next()?
        {
            let name = row.get_ref(0)?.as_str()?;
            if let Some(at) = steps.iter().position(|(_, it)| it.name == name) {
                found.push((steps.remove(at).0, [row.get(1)?, row.get(2)?]));
            }
        }
        Ok(found)
    }

    /// Begins a step that follows these steps of its wait. Returns its link.
    fn begin_step(
        &mut self,
        workflow: &Workflow,
        before: &[NewStep],
        step: &NewStep,
    ) -> Result<Option<String>> {
        let number = before.iter().fold(workflow.next_number(), |number, _| number + 1);
        let cause = || workflow.cause_of(number, before, &step.name, step.args());
        let (id, name, args) = (&*workflow.id, &*step.name, step.args());
        match (step.kind, step.after_ms) {
            (Kind::Call, _) | (Kind::Receive, None) => Ok(None),
            (Kind::Sleep | Kind::Receive, ms) => {
                self.add_timer(id, &workflow.name, Some(number), ms.unwrap_or(0)).map(|()| None)
            }
            (Kind::Effect, _) => {
                let of_key = step.key.as_ref().map(|key| effect_keys::id_of(self.sql, name, key));
                let (at, cause) = (self.next_position(), of_key.transpose()?.unwrap_or_else(cause));
                let effect = NewEffect {
                    name,
                    args,
                    time_ms: self.time_ms,
                    tries: step.tries,
                    give_up_ms: step.give_up_after_ms.map(|ms| self.after(ms)),
                    then: step.then.as_deref(),
                    id: Some(&cause),
                    step: Some((id, number)),
                    origins: self.origins,
                };
                work::add_effect(self.sql, at, &effect)
                    .map(|()| Some(work::effect_id(0, at, Some(&cause))))
            }
            (Kind::Child, _) => {
                // The id stays short however deep the children go. Only a command that means to can have taken it.
                let (mut cause, start) =
                    (cause(), &id[..id.floor_char_boundary(MAX_ID_BYTES - 17)]);
                loop {
                    let child = format!("{start}/{}", &cause[..16]);
                    if self.start(&child, (name, args), &cause, Some((id, number)))? {
                        return Ok(Some(child));
                    }
                    cause = causes::hash(&[&cause]);
                }
            }
        }
    }

    fn add_timer(&mut self, id: &str, name: &str, step: Option<u32>, after_ms: u64) -> Result<()> {
        let ([entry, number], at_ms) =
            (key(self.next_position()), self.after(after_ms).cast_signed());
        let insert = "INSERT INTO outrigger_work (entry, number, name, args, at_ms, workflow, step) VALUES (?, ?, ?, '{}', ?, ?, ?)";
        self.sql.change(insert, params![entry, number, name, at_ms, id, step]).map(drop)
    }

    /// Lets a later entry wake it.
    pub(crate) fn wake_later(&mut self, id: &str, name: &str) -> Result<()> {
        self.forget_wakes(id)?;
        self.add_timer(id, name, None, 0)
    }

    /// Lets the end of the pause of this function wake it.
    pub(crate) fn wake_after_pause(&mut self, id: &str, name: &str, function: &str) -> Result<()> {
        self.forget_wakes(id)?;
        Task::of_workflow(self.next_position(), name, id).hold(self.sql, function, self.time_ms)
    }

    /// Removes its failed work, and a wake-up that waits.
    fn forget_wakes(&mut self, id: &str) -> Result<()> {
        self.sql
            .change("DELETE FROM outrigger_work WHERE workflow = ? AND step IS NULL", params![id])
            .map(drop)
    }

    pub(crate) fn fail(&mut self, id: &str, error: &str) -> Result<()> {
        self.sql.change(
            "UPDATE outrigger_workflows SET state = 'failed', error = ? WHERE id = ?",
            params![one_line(error), id],
        )?;
        self.leave_parent(id)?;
        self.forget_wakes(id)
    }

    pub(crate) fn begin_again(&mut self, workflow: &Workflow, args: &RawValue) -> Result<()> {
        let (id, cause) = (&workflow.id, causes::hash(&[&workflow.cause, "again"]));
        self.release_refused_children(id, self.now())?;
        self.sql.change("DELETE FROM outrigger_steps WHERE workflow = ?", params![id])?;
        forget_length(self.sql, id)?;
        let update = "UPDATE outrigger_workflows SET changed_at = NULL, edition = (SELECT edition FROM outrigger_facts) WHERE id = ?";
        self.sql.change(update, params![id])?;
        let update = "UPDATE outrigger_workflows SET args = ?, cause = ?, started_ms = ?, changes = '[]', is_cancelled = is_cancelled AND ? WHERE id = ?";
        self.sql
            .change(
                update,
                params![args.get(), cause, self.now(), !workflow.knows_of_cancellation(), id],
            )
            .map(drop)
    }

    pub(crate) fn finish(
        &mut self,
        workflow: &Workflow,
        outcome: Outcome,
        keep_ms: u64,
    ) -> Result<()> {
        let state = match &outcome {
            Ok(_) => "done",
            Err(refusal) if refusal.kind == CANCELLATION => "cancelled",
            Err(_) => "refused",
        };
        if workflow.is_owed_cancellation() && state != "cancelled" {
            let update = "UPDATE outrigger_workflows SET cancelled_too_late = 1 WHERE id = ?";
            self.sql.change(update, params![workflow.id])?;
        }
        self.end(&workflow.id, state, outcome, keep_ms)
    }

    fn end(&mut self, id: &str, state: &str, outcome: Outcome, keep_ms: u64) -> Result<()> {
        let delete_ms = self.after(keep_ms).next_multiple_of(DELETION_STEP_MS).cast_signed();
        // A mistake that goes to the parent is kept for a retry.
        let delete_ms = (!outcome.as_ref().is_err_and(|it| it.is_mistake)).then_some(delete_ms);
        if let Some(delete_ms) = delete_ms {
            self.release_refused_children(id, delete_ms)?;
        }

        let error = outcome.as_ref().err().map(|it| format!("{}: {}", it.kind, it.detail));
        let update = "UPDATE outrigger_workflows SET state = ?, ended_ms = ?, delete_ms = ?, result = ?, error = ? WHERE id = ? \
                      RETURNING parent, parent_step";
        let values = params![state, self.now(), delete_ms, outcome.as_ref().ok(), error, id];
        let parent: Option<(Option<String>, Option<u32>)> =
            self.sql.take_row(update, values, |row| row.try_into())?;
        if let Some((Some(parent), Some(step))) = parent {
            self.end_step(&parent, step, outcome)
        } else {
            Ok(())
        }
    }
}
