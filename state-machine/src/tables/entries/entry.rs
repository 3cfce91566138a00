//! What one entry does: its due timers fire, and then its event or its command runs. After each of these, the workflows
//! that it has woken go on.
//!
//! Each call of the program is a *run*, in a savepoint. No result may tell where a batch begins, so
//! deferred keys are checked after each run. A [`RunMode`] says what becomes of a run that fails.

mod operations;
mod selected;
mod timers;
mod wake;

use std::time::Duration;

use protocol::machine::failure::{RAISED, at_entries, one_line};
use protocol::machine::timers::Work;
use protocol::tables::edits::Edit;
use protocol::tables::rejection::Rejection;
use protocol::tables::{Invocation, Refusal, SQL_QUERY};
use serde_json::json;
use serde_json::value::{RawValue, to_raw_value};
use xxhash_rust::xxh3::Xxh3;

pub(crate) use self::timers::Turns;
use self::wake::Budget;
use super::Tables;
use crate::machine::{Agenda, CommandResult, Entry, EntryKind, Event, Position};
use crate::tables::old_levels::own_tables::{self, FirstRun};
use crate::tables::schema::{editions, schedules};
use crate::tables::sql::{CONSTRAINT, Failure, Journal, Secret, Semantics, Sql};
use crate::tables::work::edits::{self, Script};
use crate::tables::work::leaps::{self, Moment};
use crate::tables::work::workflows::Agent;
use crate::tables::work::{
    self, Answers, Broken, End, Followers, Kind, OneRequest, Ran, Rules, Run, Task, given_up, keys,
    origins, pauses,
};

/// What differs between a leader that runs an entry for all, and a copy that runs it for itself.
/// `place` is the number of a run in its entry.
pub(crate) trait RunMode {
    /// Why the entry has no result.
    type Stop: From<rusqlite::Error>;

    /// Returns how a run ends for which the program must not be called.
    fn known_end(&mut self, tables: &Tables, run: &Run<'_>, place: u64) -> Option<End>;

    /// Decides whether a run has a result.
    fn judge(
        &mut self,
        tables: &mut Tables,
        run: &Run<'_>,
        place: u64,
        ran: Ran,
    ) -> Result<End, Self::Stop>;

    /// Undoes a run that has no value, and ends its savepoint. SQLite may have ended the whole transaction.
    fn undo_run(
        &mut self,
        sql: &Sql,
        run: &Run<'_>,
        place: u64,
        end: &End,
    ) -> Result<(), Self::Stop>;

    /// Whether the entry has time and room for a further timer.
    fn may_fire_more(&self, _tables: &Tables) -> bool {
        true
    }

    /// Returns the time since the batch has begun.
    fn elapsed(&self) -> Duration {
        Duration::ZERO
    }

    /// The work at this position has failed, and is kept.
    fn note_failed(
        &mut self,
        tables: &mut Tables,
        at: Position,
        work: Work,
    ) -> rusqlite::Result<()>;

    fn note_refused(&mut self, tables: &mut Tables, work: Work);
}

/// What the entries of a batch have done to the agenda.
pub(crate) struct Plans {
    pub(crate) wake_at_ms: Option<u64>,
    /// Whether the timers or effects have changed.
    pub(crate) have_changed: bool,
}

impl Plans {
    pub(crate) fn of(agenda: &Agenda) -> Self {
        Self { wake_at_ms: agenda.wake_at_ms, have_changed: false }
    }
}

/// The entry that is being applied.
pub(crate) struct Step<'a, M> {
    tables: &'a mut Tables,
    mode: &'a mut M,
    plans: &'a mut Plans,
    rules: &'a dyn Rules,
    index: u64,
    time_ms: u64,
    /// Of the next run, and of the next timer or effect.
    place: u64,
    number: u64,
    /// Of the work that the present timer, outcome or workflow plans.
    origins: Option<String>,
    /// The workflows that can go on.
    woken: Vec<String>,
    budget: Budget,
    /// How long timers, outcomes and workflows have run.
    background_time: Duration,
    /// How many commands its workflows have called.
    calls: u32,
    writes: Xxh3,
    /// Whether the node has refused its command for a backlog. Nothing else is refused for one.
    is_overloaded: bool,
    /// Whether the last run has met its time limit.
    has_timed_out: bool,
    /// For a run that is undone in any case: the tables that it could have changed.
    tried: Option<Vec<String>>,
    /// Of the last run.
    traceback: Option<String>,
}

impl<'a, M: RunMode> Step<'a, M> {
    pub(crate) fn new(
        tables: &'a mut Tables,
        mode: &'a mut M,
        plans: &'a mut Plans,
        rules: &'a dyn Rules,
        index: u64,
        time_ms: u64,
    ) -> Self {
        let writes = Xxh3::new();
        Self {
            tables,
            mode,
            plans,
            rules,
            index,
            time_ms,
            place: 0,
            number: 0,
            origins: None,
            woken: Vec::new(),
            budget: Budget::default(),
            background_time: Duration::ZERO,
            calls: 0,
            writes,
            is_overloaded: false,
            has_timed_out: false,
            tried: None,
            traceback: None,
        }
    }

    /// Returns the result, and a checksum of the writes.
    pub(crate) fn apply(mut self, entry: &Entry) -> Result<(CommandResult, u64), M::Stop> {
        let edit = Edit::decode(&entry.command).filter(|_| entry.header.kind == EntryKind::Skip);
        let event = entry.event();
        self.fit_own_tables()?;
        if !self.tables.sql.has_first_schema() {
            self.follow_facts()?;
            self.follow_pauses(edit.as_ref())?;
        }
        self.budget.is_for_replays = edit.is_none() && event == Some(Event::default());
        let now = Moment { index: self.index, time_ms: self.time_ms, last_ms: self.tables.time_ms };
        if let Some(event) = &event
            && leaps::follow(&self.tables.sql, event, now)?
        {
            self.plans.wake_at_ms = work::next_due(&self.tables.sql)?;
        }
        // An entry that each copy runs has no journal. It is of the past, which the program must repeat in any case.
        let is_held = self.tables.sql.journal.borrow().is_some() && !self.tables.may_call_program();
        if !is_held {
            self.fire_timers()?;
        } else if let Some(refusal) = self.tables.refusal_of(edit.as_ref(), event.as_ref()) {
            return Ok((refusal, self.writes.digest()));
        }
        self.origins = None;
        let caller = self.tables.callers.of(self.index).map(str::to_owned);
        let caller = caller.as_deref();
        let result = match (edit, &event) {
            (Some(Edit::Sql { script, is_dry }), _) => {
                self.tried = is_dry.then(Vec::new);
                self.repair(&Script, &script, caller)
            }
            (Some(Edit::Workflow { id, action }), _) => self.operate_workflow(&id, &action),
            (Some(Edit::Timer { id, fires }), _) => self.operate_timer(&id, fires),
            (Some(Edit::Many { action, ids }), _) => Ok(self.operate_many(action, ids)?),
            (Some(Edit::PauseVersion { version, is_paused }), _) => {
                Ok(self.pause_version(&version, is_paused)?)
            }
            (Some(Edit::Pause { .. } | Edit::Resume { .. }), _) => {
                Ok(CommandResult::Done("{}".into()))
            }
            (Some(edit), _) => self.edit(&edit, caller),
            (None, Some(Event { sql: Some(statement), .. })) => {
                self.repair(&OneRequest, statement, caller)
            }
            (None, Some(event)) => self.apply_event(event).map(|()| CommandResult::Skipped),
            (None, None) => self.command(&entry.command, caller),
        };
        let result = result?;
        self.wake_workflows()?;
        Ok((result, self.writes.digest()))
    }

    /// Afterwards the node's own tables have the schema of the entry's level.
    fn fit_own_tables(&self) -> rusqlite::Result<()> {
        let Tables { sql, cluster, level, declaration, replay_checks, .. } = &*self.tables;
        let needed = own_tables::for_entry_at(*level).expect("no entry runs at another level");
        if sql.own_tables() >= needed {
            return Ok(());
        }
        let run = FirstRun {
            index: self.index,
            cluster: *cluster,
            version: replay_checks.version,
            declaration,
        };
        own_tables::widen(sql, needed, &run)
    }

    /// Notes the edition of the program, and whether effects are held.
    fn follow_facts(&self) -> rusqlite::Result<()> {
        let Tables { sql, holds_effects, time_ms: last_ms, .. } = &*self.tables;

        // Both rarely change, and each statement here costs each command.
        let has_edition = self.tables.notes_edition();
        let unchanged = "SELECT 1 FROM outrigger_facts WHERE (edition NOT NULL) = ? AND (held_ms IS NOT NULL) = ?";
        if sql.own(unchanged)?.exists((has_edition, holds_effects))? {
            return Ok(());
        }

        editions::follow(sql, has_edition)?;
        pauses::follow_hold(sql, *holds_effects, *last_ms, self.time_ms)
    }

    /// Only the batch says what is paused: the log may have paused a function again after the `resume` in this entry.
    fn follow_pauses(&mut self, edit: Option<&Edit>) -> rusqlite::Result<()> {
        let Tables { sql, paused, storage, .. } = &mut *self.tables;
        if let Some(Edit::Resume { function, since_ms, .. }) = edit {
            pauses::give_time_back(sql, function.as_deref(), *since_ms, self.time_ms)?;
        }
        // A dry run knows no pauses, and would fire the whole backlog at each of its entries.
        if !storage.is_scratch && pauses::release(sql, paused)? {
            self.plans.wake_at_ms = work::next_due(sql)?;
        }
        Ok(())
    }

    fn is_paused(&self, name: &str) -> bool {
        self.tables.paused.iter().any(|it| it == name)
    }

    /// Returns the pause that a timer or an outcome must wait for.
    fn pause_of(&self, task: &Task) -> rusqlite::Result<Option<String>> {
        if self.is_paused(&task.name) {
            return Ok(Some(task.name.clone()));
        }
        let paused = origins::Paused::read(&self.tables.sql)?;
        Ok(paused.of_any(&self.versions_of(task)?).map(origins::Span::pause))
    }

    /// A schedule has no arguments, so a version owns its run only if that was due by its rule alone.
    fn versions_of(&self, task: &Task) -> rusqlite::Result<String> {
        if task.is_of_schedule() {
            return Ok(task.origins.clone().unwrap_or_default());
        }
        origins::of_work(&self.tables.sql, task.at.0, task.origins.as_deref())
    }

    fn agent(&mut self) -> Agent<'_> {
        let (index, time_ms) = (self.index, self.time_ms);
        Agent {
            sql: &self.tables.sql,
            index,
            time_ms,
            origins: self.origins.as_deref(),
            number: &mut self.number,
            woken: &mut self.woken,
        }
    }

    /// Returns a run of this entry, without a caller or work.
    fn new_run<'r>(&self, kind: Kind, name: &'r str, args: &'r RawValue) -> Run<'r> {
        let level = self.tables.level;
        Run {
            level: Semantics::of(level).names_level.then_some(level),
            origins: self.origins.clone(),
            repeatable: self.tables.is_test || self.tables.storage.is_scratch,
            ..Run::new(kind, name, args, (self.index, self.time_ms))
        }
    }

    fn command(&mut self, command: &[u8], caller: Option<&str>) -> Result<CommandResult, M::Stop> {
        let command = match Invocation::parse(command) {
            Ok(command) => command,
            Err(refusal) => return Ok(refusal.into_result()),
        };
        if let Some(result) = keys::earlier(&self.tables.sql, &command, caller, self.time_ms)? {
            return Ok(result);
        }
        if !self.tables.declaration.commands.contains_key(command.name) {
            return Ok(self.tables.declaration.unknown("command", command.name).into_result());
        } else if self.is_paused(command.name) {
            let name = command.name;
            let reason = format!("an operator has paused the command {name}. Try again later");
            return Ok(Rejection::Paused(reason.into()).into_result());
        }
        let run = Run { caller, ..self.new_run(Kind::Command, command.name, &command.args) };
        let mut life_ms = keys::LIFE_MS;
        let result = match self.run(&run)? {
            End::Value(value) => CommandResult::Done(value),
            End::Refused(refusal) => refusal.into_result(),
            // No key keeps it, so that the same request works once the bug is fixed.
            End::Raised(text) => {
                return Ok(not_applied(&run, &format!("{RAISED}: {}", one_line(&text))));
            }
            // A full disk is no failure of the command, so it is refused as by the quota. The log has stored that with the last try.
            End::Failed(stored)
                if matches!(Rejection::decode(stored.as_bytes()), Some(Rejection::NoRoom(_))) =>
            {
                return Ok(CommandResult::Refused(stored.into()));
            }
            End::Failed(text) if self.has_timed_out => {
                life_ms = keys::TIMEOUT_LIFE_MS;
                not_applied(&run, &one_line(&text))
            }
            End::Failed(text) => return Ok(not_applied(&run, &one_line(&text))),
        };
        if !self.is_overloaded || !Semantics::of(self.tables.level).forgets_overloads {
            keys::store(&self.tables.sql, &command, caller, (self.time_ms, life_ms), &result)?;
        }
        Ok(result)
    }

    /// Runs the SQL of an operator. No majority decides about an event, so it is like work.
    fn repair(
        &mut self,
        rules: &'a dyn Rules,
        statement: &str,
        caller: Option<&str>,
    ) -> Result<CommandResult, M::Stop> {
        let args = to_raw_value(&json!({ "sql": statement })).expect("strings can be encoded");
        let run = Run { caller, level: None, ..self.new_run(Kind::Timer, SQL_QUERY, &args) };
        self.rules = rules;
        Ok(match self.run(&run)? {
            End::Value(rows) if let Some(tables) = &self.tried => {
                let mut result: serde_json::Value =
                    serde_json::from_slice(&rows).unwrap_or_default();
                result["tables"] = json!(tables);
                CommandResult::Done(result.to_string().into())
            }
            End::Value(rows) => CommandResult::Done(rows),
            End::Refused(refusal) => refusal.into_result(),
            End::Raised(error) | End::Failed(error) => {
                Refusal::new("SqlError", error).into_result()
            }
        })
    }

    /// Runs an edit that needs neither the program nor a time limit.
    fn edit(&mut self, edit: &Edit, caller: Option<&str>) -> Result<CommandResult, M::Stop> {
        let args = to_raw_value(&json!({})).expect("it is empty");
        let (run, place) = (self.new_run(Kind::Timer, SQL_QUERY, &args), self.place);
        let refusal = |why| Refusal::new("SqlError", why);
        if let Some(End::Failed(why)) = self.mode.known_end(self.tables, &run, place) {
            return Ok(refusal(why).into_result());
        }
        let sql = &self.tables.sql;
        sql.execute_own("SAVEPOINT run")?;
        sql.journal.borrow_mut().iter_mut().for_each(Journal::begin_run);
        sql.guard().enter((self.index, self.time_ms), caller, Some(Secret::default()));
        let refusal = match edits::execute(sql, edit, false) {
            Ok(result) => {
                let tables = edits::tables_of(sql, edit)?;
                if let Some(journal) = sql.journal.borrow_mut().as_mut() {
                    journal.note_edit(edit, &result, &sql.guard(), tables);
                }
                sql.execute_own("RELEASE run")?;
                return Ok(CommandResult::Done(result.into()));
            }
            Err(Failure::Machine(error)) => return Err(error.into()),
            Err(Failure::Rejected { detail, .. }) => refusal(detail),
            Err(Failure::TimeIsOver) => refusal("it was interrupted".to_owned()),
        };
        self.mode.undo_run(sql, &run, place, &End::Refused(refusal.clone()))?;
        Ok(refusal.into_result())
    }

    fn apply_event(&mut self, event: &Event) -> Result<(), M::Stop> {
        self.tables.mishaps.note_event(self.index, event);
        let at = |id: &Option<String>| id.as_deref().and_then(Position::of);
        if let Some((at, error)) = at(&event.effect).zip(event.error.as_deref()) {
            self.note_undone_effect(at, error, event)?;
        }

        let sql = &self.tables.sql;
        let task = if let Some(at) = at(&event.effect) {
            self.plans.have_changed = true;
            let Followers { outcome, step } = work::end_effect(sql, at, event)?;
            if let Some((id, Some(step))) = step {
                self.agent().end_effect(&id, step, event)?;
            }
            outcome
        } else if let Some(at) = at(&event.fire) {
            let timer = work::take(sql, at, false)?;
            self.plans.wake_at_ms = work::next_due(sql)?;
            timer.filter(|timer| !self.is_of_removed_schedule(timer))
        } else if let Some(at) = at(&event.retry) {
            work::take(sql, at, true)?
        } else if let Some(at) = at(&event.failed) {
            work::set_error(sql, at, event.reason.as_deref()).map(|()| None)?
        } else if let Some(plan) = &event.plan {
            let at = Position(self.index, self.number);
            schedules::follow(sql, &self.tables.declaration.schedules, plan, at, self.time_ms)?;
            self.plans.wake_at_ms = work::next_due(sql)?;
            None
        } else if let Some(at) = at(&event.drop) {
            // Nothing would wake such a workflow any more.
            if let Some((id, _)) = work::take(sql, at, true)?.and_then(|it| it.workflow) {
                self.agent().park(&id)?;
            }
            None
        } else {
            None
        };
        task.map(|task| self.run_task(task)).transpose().map(drop)
    }

    /// Call it before an effect ends with an error.
    fn note_undone_effect(
        &mut self,
        at: Position,
        error: &str,
        event: &Event,
    ) -> rusqlite::Result<()> {
        let sql = &self.tables.sql;
        if event.has_failed && sql.has_origins() {
            given_up::note(sql, at, error, self.time_ms)
        } else if event.drop.is_some() && !sql.has_first_schema() {
            self.free_untried_key(at).map(drop)
        } else {
            Ok(())
        }
    }

    fn is_of_removed_schedule(&self, task: &Task) -> bool {
        task.is_of_schedule() && !self.tables.declaration.schedules.contains_key(&task.name)
    }

    /// Returns whether it has failed, and is kept.
    fn run_task(&mut self, mut task: Task) -> Result<bool, M::Stop> {
        if task.workflow.is_some() {
            return self.wake_by_task(task);
        } else if !self.tables.sql.has_first_schema() && self.is_of_removed_schedule(&task) {
            return Ok(false);
        } else if let Some(pause) = self.pause_of(&task)? {
            return Ok(task.hold(&self.tables.sql, &pause, self.time_ms).map(|()| false)?);
        }
        self.origins = origins::passed_on(&self.tables.sql, &self.versions_of(&task)?)?;
        let (cluster, index, time_ms) = (self.tables.cluster, self.index, self.time_ms);
        let cause = task.find_cause(&self.tables.sql, time_ms)?;
        let outcome = task.after.as_ref().map(|(_, outcome)| &**outcome);
        // The program knows an effect by the id for its receiver.
        let id =
            task.cause.clone().filter(|_| outcome.is_some()).unwrap_or_else(|| task.id(cluster));
        let kind = if outcome.is_some() { Kind::Outcome } else { Kind::Timer };
        let run = Run {
            work: Some(&id),
            outcome,
            cause: cause.as_deref(),
            ..self.new_run(kind, &task.name, &task.args)
        };
        let error = match self.run(&run)? {
            End::Value(_) => return Ok(false),
            // For a client, it is a result. But here nobody would learn that something is left undone.
            End::Refused(it) if run.is_mistake(&self.tables.sql, &it) => {
                format!("{}: {}", it.error, it.detail)
            }
            End::Refused(Refusal { detail, .. }) => {
                let work = task.describe(cluster, index, time_ms, Some(detail));
                self.mode.note_refused(self.tables, work);
                return Ok(false);
            }
            End::Raised(error) | End::Failed(error) => error,
        };
        self.keep_failed(task, error).map(|()| true)
    }

    fn keep_failed(&mut self, mut task: Task, error: String) -> Result<(), M::Stop> {
        let (cluster, index, time_ms) = (self.tables.cluster, self.index, self.time_ms);
        task.keep(&self.tables.sql, index, time_ms)?;
        self.writes.update(task.id(cluster).as_bytes());
        let work = task.describe(cluster, index, time_ms, Some(error));
        tracing::warn!(index, "{}", kept(&work));
        Ok(self.mode.note_failed(self.tables, task.at, work)?)
    }

    /// Calls the program. Unless that ends with a value, nothing has changed.
    fn run(&mut self, run: &Run<'_>) -> Result<End, M::Stop> {
        let place = self.place;
        (self.place, self.traceback, self.has_timed_out) = (place + 1, None, false);
        if let Some(end) = self.mode.known_end(self.tables, run, place) {
            return Ok(end);
        }
        let Tables { sql, cluster, limit, storage, .. } = &*self.tables;
        // Outside of a transaction, the release of this savepoint would commit the run.
        assert!(!sql.db.is_autocommit(), "{} runs within the transaction of its batch", run.name);
        sql.execute_own("SAVEPOINT run")?;
        sql.journal.borrow_mut().iter_mut().for_each(Journal::begin_run);
        let mut answers = Answers::new(sql, run, *cluster, *limit);
        answers.number = self.number;
        let began = self.mode.elapsed();
        let ran = answers.run(self.rules, place)?;
        if run.work.is_some() {
            self.background_time += self.mode.elapsed().saturating_sub(began);
        }
        let ran = match ran {
            Ran::Ended(End::Value(_)) if sql.has_broken_key()? => {
                Ran::Ended(End::Refused(Refusal::new(CONSTRAINT, "FOREIGN KEY constraint failed")))
            }
            ran @ (Ran::Ended(_) | Ran::Slow | Ran::Broken(_)) => ran,
        };
        // A dry run counts only the workflows that reach their end.
        if !storage.is_scratch || run.kind != Kind::Workflow {
            answers.count(&storage.database.numbers, &ran);
        }
        self.traceback = run.traceback().map(str::to_owned);
        let Answers { number, mut woken, writes, has_planned, is_overloaded, .. } = answers;
        self.is_overloaded = is_overloaded;
        self.has_timed_out = matches!(ran, Ran::Slow | Ran::Broken(Broken::Hangs));
        let end = self.mode.judge(self.tables, run, place, ran)?;
        let sql = &self.tables.sql;
        if let Some(tables) = &mut self.tried {
            tables.extend(sql.journal.borrow().iter().flat_map(Journal::tables_of_run));
        }
        if !matches!(end, End::Value(_)) || self.tried.is_some() {
            return self.mode.undo_run(sql, run, place, &end).map(|()| end);
        }
        self.number = number;
        self.woken.append(&mut woken);
        self.writes.update(&writes.digest().to_le_bytes());
        if has_planned {
            *self.plans = Plans { wake_at_ms: work::next_due(sql)?, have_changed: true };
        }
        sql.execute_own("RELEASE run")?;
        Ok(end)
    }
}

/// Returns what operators are told about work that has failed.
pub(crate) fn kept(work: &Work) -> String {
    one_line(&format!("{} has failed and is kept: {}", work.name(), work.error_text()))
}

/// It is no [`Refusal`]. Clients tell by that whether the program has meant it.
fn not_applied(run: &Run<'_>, reason: &str) -> CommandResult {
    let reason = at_entries(&reason, Some(&(run.index..=run.index)));
    Rejection::Failed(reason.into()).into_result()
}
