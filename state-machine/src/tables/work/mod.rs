//! Timers, effects and [failed work](protocol::machine::timers) as rows, and what else a call of the program needs.
//!
//! | module | content |
//! |---|---|
//! | `run` | one call of the program, and what it may ask for |
//! | `mistakes` | the refusals that make failed work |
//! | `edits` | what operators write in place of a program |
//! | `workflows` | their journals as rows, and their wake-ups |
//! | `keys`, `same_json` | idempotency keys |
//! | `causes`, `effect_keys` | the ids of effects, which are the same after a restore |
//! | `later_effects` | what the old cluster has done after the moment of a restore |
//! | `pauses` | work whose function an operator has paused |
//! | `leaps` | what becomes of waiting work when the cluster's time is set back, or leaps ahead |
//! | `origins` | the version that has begun some work |
//! | `given_up` | the effects that have failed at their last try |
//! | `numbers`, `stopwatch` | the calls and failures of each function; the slowest statement of a slow call |
//! | `replaced` | how often the processes of the program were replaced for a leak |

mod causes;
pub(super) mod edits;
pub(super) mod effect_keys;
pub(super) mod given_up;
pub(super) mod keys;
pub(super) mod later_effects;
pub(super) mod leaps;
mod mistakes;
pub(super) mod numbers;
pub(super) mod origins;
pub(super) mod pauses;
pub(super) mod replaced;
mod run;
mod same_json;
mod stopwatch;
pub(super) mod workflows;

use protocol::internal::shortened;
use protocol::machine::agenda::MAX_WAITING_EFFECTS;
use protocol::machine::timers::{Listing, Selection, Timer, Work};
use protocol::tables::inspection::WorkKind;
use protocol::tables::queues::MAX_AT_ONCE;
use rusqlite::types::FromSql;
use rusqlite::{OptionalExtension, Result, Row, params};
use serde_json::json;
use serde_json::value::RawValue;

#[cfg(test)]
pub(super) use self::run::Replied;
pub(super) use self::run::{Answers, Kind, Ran, error_reply, seed, too_slow};
pub(crate) use self::run::{
    Broken, End, MAX_LINE_BYTES, OneRequest, QUERY_LIMIT, Remarks, Reply, Rules, Run, Said,
    even_null, request,
};
use crate::machine::{Effect, Event, MachineError, Position};
use crate::tables::sql::{Sql, Statement, failure};

/// Longest text of a refusal (64 KiB).
pub(super) const MAX_DETAIL_BYTES: usize = 64 << 10;
/// Characters of the arguments that operators see.
const SHOWN_CHARS: usize = 200;
/// Removes an effect without an outcome. A copy knows that by this text.
pub(super) const DISCARD_EFFECT: &str =
    "DELETE FROM outrigger_effects WHERE (entry, number) = (?, ?)";

/// The arguments of a function, a message, or the result of a step (256 KiB).
pub(super) const MAX_SENT_BYTES: usize = 256 << 10;
/// The same for an entry that runs on the first schema (64 KiB).
const MAX_SENT_BYTES_IN_FIRST_SCHEMA: usize = 64 << 10;
/// The journal of one workflow (12 MiB).
pub(super) const MAX_JOURNAL_BYTES: usize = 12 << 20;

/// Returns why a journal cannot hold this result.
pub(crate) fn long_result(result: &[u8]) -> Option<String> {
    (result.len() > MAX_SENT_BYTES).then(|| {
        format!(
            "its result has more than {} KiB as JSON: {} bytes. Keep the data in a table or a bucket, and return its key",
            MAX_SENT_BYTES >> 10,
            result.len()
        )
    })
}

/// A call that no client has sent, taken out of its table.
#[derive(Debug)]
pub(super) struct Task {
    pub(super) at: Position,
    pub(super) name: String,
    pub(super) args: Box<RawValue>,
    /// The name of the effect that it follows, and its outcome.
    pub(super) after: Option<(String, Box<RawValue>)>,
    attempts: u32,
    /// Of its schedule.
    pub(super) rule: Option<String>,
    pub(super) at_ms: Option<i64>,
    /// The first schema has none. That of an outcome is the id of its effect.
    pub(super) cause: Option<String>,
    /// The workflow that it wakes in place of a function, and the step whose time is then over.
    pub(super) workflow: Option<(String, Option<u32>)>,
    /// See [`origins`].
    pub(super) origins: Option<String>,
    /// Whether it is the run of a schedule that has failed, or was held. Failed work has no `rule`.
    pub(super) is_late_run: bool,
}

/// What an attempt at an effect must know beyond the effect.
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct EffectOptions {
    /// For its receiver, if that is not the id for operators.
    pub(crate) id: Option<String>,
    /// Whether it is given up if this try fails.
    pub(crate) is_last_try: bool,
    /// From this time on, each try is the last one.
    pub(crate) give_up_ms: Option<u64>,
    /// Whether its workflow no longer wants it.
    pub(crate) is_withdrawn: bool,
    /// Whether a workflow or an outcome function gets its result.
    pub(crate) has_reader: bool,
    /// Whether it is a step of a workflow that has begun without an edition.
    pub(crate) without_edition: bool,
}

pub(super) struct NewEffect<'a> {
    pub(super) name: &'a str,
    pub(super) args: &'a RawValue,
    pub(super) time_ms: u64,
    pub(super) tries: Option<u32>,
    pub(super) give_up_ms: Option<u64>,
    pub(super) then: Option<&'a str>,
    /// The first schema has none.
    pub(super) id: Option<&'a str>,
    /// The workflow and the step that wait for it.
    pub(super) step: Option<(&'a str, u32)>,
    pub(super) origins: Option<&'a str>,
}

pub(super) fn timer_id(Position(entry, number): Position) -> String {
    format!("{entry}-{number}")
}

/// Returns the id for `raft` and operators. It ends with the id for the receiver. An effect from the first schema has
/// only this one, with the start of the cluster's id, so that receivers can tell clusters apart.
pub(super) fn effect_id(cluster: u128, at: Position, id: Option<&str>) -> String {
    id.map_or_else(
        || format!("{}-{:08x}", timer_id(at), cluster >> 96),
        |id| format!("{}-{id}", timer_id(at)),
    )
}

/// Reads a column that an older schema lacks.
pub(super) fn newer<T: FromSql>(row: &Row<'_>, column: usize) -> Result<Option<T>> {
    if column < row.as_ref().column_count() { row.get(column) } else { Ok(None) }
}

/// Reads a workflow and a step.
fn step_at(row: &Row<'_>, column: usize) -> Result<Option<(String, Option<u32>)>> {
    let step = newer(row, column + 1)?;
    Ok(newer(row, column)?.map(|workflow| (workflow, step)))
}

impl Task {
    fn new(at: Position, name: String, args: Box<RawValue>) -> Self {
        Self {
            at,
            name,
            args,
            after: None,
            attempts: 0,
            rule: None,
            at_ms: None,
            cause: None,
            workflow: None,
            origins: None,
            is_late_run: false,
        }
    }

    /// Returns the wake-up of a workflow.
    pub(super) fn of_workflow(at: Position, name: &str, id: &str) -> Self {
        let args = RawValue::from_string("{}".to_owned()).expect("it is JSON");
        Self { workflow: Some((id.to_owned(), None)), ..Self::new(at, name.to_owned(), args) }
    }

    /// Reads a whole row of `outrigger_work`.
    fn of(row: &Row<'_>) -> Result<Self> {
        let effect: Option<String> = row.get(5)?;
        let after = effect.map(|effect| json_at(row, 6).map(|it| (effect, it))).transpose()?;
        let rule: Option<String> = row.get(7)?;
        Ok(Self {
            at: position_of(row)?,
            name: row.get(2)?,
            args: json_at(row, 3)?,
            after,
            attempts: row.get(10)?,
            at_ms: row.get(4)?,
            cause: newer(row, 12)?,
            workflow: step_at(row, 13)?,
            origins: newer(row, 17)?,
            is_late_run: newer::<bool>(row, 18)?.is_some(),
            rule,
        })
    }

    pub(super) fn id(&self, cluster: u128) -> String {
        if self.after.is_some() {
            effect_id(cluster, self.at, self.cause.as_deref())
        } else {
            timer_id(self.at)
        }
    }

    pub(super) fn is_of_schedule(&self) -> bool {
        self.rule.is_some() || self.is_late_run
    }

    pub(super) fn has_failed(&self) -> bool {
        self.attempts > 0
    }

    /// Returns the cause of the work that its run at this time plans.
    pub(super) fn find_cause(&mut self, sql: &Sql, time_ms: u64) -> Result<Option<String>> {
        if self.cause.is_some() || sql.has_first_schema() {
            return Ok(self.cause.clone());
        }
        // A schedule that an operator has fired early runs again at its time.
        let Some(at_ms) =
            self.at_ms.filter(|it| self.rule.is_some() && *it <= time_ms.cast_signed())
        else {
            return causes::first(sql, &format!("work {}", timer_id(self.at))).map(Some);
        };
        self.cause = Some(causes::first(sql, &format!("schedule {} {at_ms}", self.name))?);
        Ok(self.cause.clone())
    }

    fn command(&self) -> String {
        match &self.workflow {
            Some((id, Some(workflows::PROOF))) => {
                return format!("{}: the proof of the workflow {id}", self.name);
            }
            Some((id, Some(step))) => {
                return format!("{}: the workflow {id}, step {step}", self.name);
            }
            Some((id, None)) => return format!("{}: the workflow {id}", self.name),
            None => {}
        }
        if let Some(rule) = &self.rule {
            return format!("{}, at {rule}", self.name);
        }
        format!("{} {}", self.name, shortened(self.args.get(), SHOWN_CHARS))
    }

    /// Describes its run at this entry.
    pub(super) fn describe(
        &self,
        cluster: u128,
        index: u64,
        time_ms: u64,
        error: Option<String>,
    ) -> Work {
        let mut work = Work::default();
        (work.id, work.index, work.time_ms, work.error) = (self.id(cluster), index, time_ms, error);
        work.effect = self.after.as_ref().map(|(effect, _)| effect.clone());
        work.command = work.effect.is_none().then(|| self.command());
        work.attempts = self.attempts.into();
        work.workflow = self.workflow.as_ref().map(|(id, _)| id.clone());
        work
    }

    /// Puts it back, as work that has failed at this entry.
    pub(super) fn keep(&mut self, sql: &Sql, index: u64, time_ms: u64) -> Result<()> {
        self.attempts = self.attempts.saturating_add(1);
        if self.is_of_schedule() && !sql.has_first_schema() {
            // One run makes up for all that have failed, as after an outage.
            let delete = "DELETE FROM outrigger_work WHERE failed_entry IS NOT NULL AND name = ? AND is_of_schedule RETURNING attempts";
            let earlier = sql.take_row(delete, params![self.name], |row| row.get(0))?;
            self.attempts = self.attempts.saturating_add(earlier.unwrap_or(0));
        }
        let (effect, outcome) = self.after.as_ref().map(|(effect, it)| (effect, it.get())).unzip();
        let ([entry, number], failed) = (key(self.at), [index, time_ms].map(u64::cast_signed));
        let values = params![
            entry,
            number,
            self.name,
            self.args.get(),
            effect,
            outcome,
            failed[0],
            failed[1],
            self.attempts
        ];
        let insert = "INSERT INTO outrigger_work (entry, number, name, args, effect, outcome, failed_entry, failed_ms, \
                      attempts) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)";
        sql.change(insert, values)?;
        if sql.has_first_schema() {
            return Ok(());
        }

        let update =
            "UPDATE outrigger_work SET cause = ?, workflow = ? WHERE entry = ? AND number = ?";
        sql.change(
            update,
            params![self.cause, self.workflow.as_ref().map(|it| &it.0), entry, number],
        )?;
        self.keep_origins(sql)
    }

    /// Completes a row that was put back.
    fn keep_origins(&self, sql: &Sql) -> Result<()> {
        if self.origins.is_none() && !self.is_of_schedule() {
            return Ok(());
        }
        let [entry, number] = key(self.at);
        let update = "UPDATE outrigger_work SET origins = ?, is_of_schedule = ? WHERE entry = ? AND number = ?";
        sql.change(
            update,
            params![self.origins, self.is_of_schedule().then_some(true), entry, number],
        )
        .map(drop)
    }
}

pub(super) fn key(Position(entry, number): Position) -> [i64; 2] {
    [entry, number].map(|it| it.try_into().unwrap_or(i64::MAX))
}

pub(super) fn number_at(row: &Row<'_>, column: usize) -> Result<u64> {
    row.get(column).map(i64::cast_unsigned)
}

fn position_of(row: &Row<'_>) -> Result<Position> {
    Ok(Position(number_at(row, 0)?, number_at(row, 1)?))
}

pub(super) fn json_at(row: &Row<'_>, column: usize) -> Result<Box<RawValue>> {
    // Only damage can have changed it.
    let damaged = rusqlite::ffi::Error::new(libsqlite3_sys::SQLITE_CORRUPT);
    RawValue::from_string(row.get(column)?)
        .map_err(|it| rusqlite::Error::SqliteFailure(damaged, Some(it.to_string())))
}

pub(super) fn add_timer(
    sql: &Sql,
    at: Position,
    name: &str,
    args: &RawValue,
    at_ms: u64,
    cause: Option<&str>,
    origins: Option<&str>,
) -> Result<()> {
    let [entry, number] = key(at);
    if origins.is_some() {
        let insert = "INSERT INTO outrigger_work (entry, number, name, args, at_ms, cause, origins) VALUES (?, ?, ?, ?, ?, ?, ?)";
        let values = params![entry, number, name, args.get(), at_ms.cast_signed(), cause, origins];
        return sql.change(insert, values).map(drop);
    } else if let Some(cause) = cause {
        let insert = "INSERT INTO outrigger_work (entry, number, name, args, at_ms, cause) VALUES (?, ?, ?, ?, ?, ?)";
        return sql
            .change(insert, params![entry, number, name, args.get(), at_ms.cast_signed(), cause])
            .map(drop);
    }
    let insert =
        "INSERT INTO outrigger_work (entry, number, name, args, at_ms) VALUES (?, ?, ?, ?, ?)";
    sql.change(insert, params![entry, number, name, args.get(), at_ms.cast_signed()]).map(drop)
}

/// Removes a timer, also one that has failed. Returns whether there was one.
pub(super) fn cancel(sql: &Sql, at: Position) -> Result<bool> {
    let delete = if sql.has_first_schema() {
        "DELETE FROM outrigger_work WHERE entry = ? AND number = ? AND effect IS NULL AND rule IS NULL"
    } else {
        "DELETE FROM outrigger_work WHERE entry = ? AND number = ? AND coalesce(effect, rule, workflow) IS NULL"
    };
    let [entry, number] = key(at);
    Ok(sql.change(delete, params![entry, number])? > 0)
}

pub(super) fn next_due(sql: &Sql) -> Result<Option<u64>> {
    let first = "SELECT at_ms FROM outrigger_work WHERE at_ms IS NOT NULL ORDER BY at_ms LIMIT 1";
    let timer = sql.own(first)?.query_one([], |row| number_at(row, 0)).optional()?;
    let retry = next_retry(sql)?.map(|_| 0);
    Ok(timer.into_iter().chain(retry).chain(workflows::next_deletion(sql)?).min())
}

/// Returns the oldest work that has failed before the running version began. At level 14, `raft` asks for each such retry.
pub(super) fn next_retry(sql: &Sql) -> Result<Option<Position>> {
    if !sql.accounts_for_work() {
        return Ok(None);
    }
    let first = "SELECT entry, number FROM outrigger_work WHERE failed_entry < (SELECT max(first) FROM outrigger_versions) \
                 ORDER BY failed_entry, entry, number LIMIT 1";
    sql.own(first)?.query_one([], position_of).optional()
}

/// Removes the next timer that is due, if an entry before `set_before` has set it. Otherwise all timers wait, so that they keep their order.
/// `with_replays`: also one that only goes on with a workflow for which an earlier entry had no time. Otherwise it looks
/// past as many of those as an entry would fire.
pub(super) fn take_due(
    sql: &Sql,
    set_before: u64,
    time_ms: u64,
    with_replays: bool,
) -> Result<Option<Task>> {
    let first = if with_replays || sql.has_first_schema() {
        "SELECT entry, number FROM outrigger_work WHERE at_ms <= ? ORDER BY at_ms, entry, number LIMIT 1"
    } else {
        "SELECT entry, number FROM (SELECT at_ms, entry, number, workflow, step FROM outrigger_work WHERE at_ms <= ? \
         ORDER BY at_ms, entry, number LIMIT 1000) WHERE workflow IS NULL OR step IS NOT NULL LIMIT 1"
    };
    let first = sql.own(first)?.query_one([time_ms.cast_signed()], position_of).optional()?;
    first.filter(|at| at.0 < set_before).map_or(Ok(None), |at| take(sql, at, false))
}

/// Removes a waiting timer, or failed work.
pub(super) fn take(sql: &Sql, at: Position, has_failed: bool) -> Result<Option<Task>> {
    let [entry, number] = key(at);
    let delete = "DELETE FROM outrigger_work WHERE entry = ? AND number = ? AND (failed_entry IS NOT NULL) = ? RETURNING *";
    sql.take_row(delete, params![entry, number, has_failed], Task::of)
}

pub(super) fn set_error(sql: &Sql, at: Position, error: Option<&str>) -> Result<()> {
    let [entry, number] = key(at);
    let update =
        "UPDATE outrigger_work SET error = ? WHERE entry = ? AND number = ? AND at_ms IS NULL";
    sql.change(update, params![error, entry, number]).map(drop)
}

pub(super) fn list(sql: &Sql, cluster: u128, selection: &Selection) -> Result<Listing> {
    let mut listing = Listing::default();
    let count = |text| sql.own(text)?.query_one([], |row| number_at(row, 0));
    // `raft` asks for failed work several times a second.
    if selection.waiting > 0 {
        listing.waiting_count =
            count("SELECT count(*) FROM outrigger_work WHERE failed_entry IS NULL")?;
        // Held work has no time, and comes first.
        let waiting = "SELECT * FROM outrigger_work WHERE at_ms IS NULL AND failed_entry IS NULL UNION ALL SELECT * FROM \
                       (SELECT * FROM outrigger_work WHERE at_ms IS NOT NULL ORDER BY at_ms, entry, number LIMIT ?1 + ?2) LIMIT ?1 OFFSET ?2";
        let timer = |row: &Row<'_>| {
            let (task, mut timer) = (Task::of(row)?, Timer::default());
            let held = newer::<String>(row, 15)?.map(|it| format!("(until `resume {it}`) "));
            (timer.id, timer.command) =
                (task.id(cluster), held.unwrap_or_default() + &task.command());
            timer.at_ms = task.at_ms.or(newer(row, 16)?).unwrap_or_default().cast_unsigned();
            Ok(timer)
        };
        listing.waiting = sql
            .own(waiting)?
            .query_map([selection.waiting, selection.skip], timer)?
            .collect::<Result<_>>()?;
    }
    listing.failed_count =
        count("SELECT count(*) FROM outrigger_work WHERE failed_entry IS NOT NULL")?;
    // SQLite compiles a statement again whenever its LIMIT is bound.
    if listing.failed_count == 0 {
        return Ok(listing);
    }

    let failed = "SELECT * FROM outrigger_work WHERE failed_entry IS NOT NULL AND (?1 IS NULL OR (entry, number) = (?1, ?2)) \
                  ORDER BY failed_entry, entry, number LIMIT ?3";
    let only = selection.only.as_deref().map(|id| Position::of(id).map_or([-1; 2], key));
    let work = |row: &Row<'_>| {
        Ok(Task::of(row)?.describe(cluster, number_at(row, 8)?, number_at(row, 9)?, row.get(11)?))
    };
    let values = params![only.map(|it| it[0]), only.map(|it| it[1]), selection.failed];
    listing.failed = sql.own(failed)?.query_map(values, work)?.collect::<Result<_>>()?;
    Ok(listing)
}

pub(super) fn add_effect(sql: &Sql, at: Position, it: &NewEffect<'_>) -> Result<()> {
    let ([entry, number], give_up_ms) = (key(at), it.give_up_ms.map(u64::cast_signed));
    let (workflow, step) = it.step.unzip();
    let values = params![
        entry,
        number,
        it.name,
        it.args.get(),
        it.time_ms.cast_signed(),
        it.tries,
        give_up_ms,
        it.then,
        it.id,
        workflow,
        step,
        it.origins
    ];
    let changed = if sql.has_first_schema() {
        sql.change("INSERT INTO outrigger_effects VALUES (?, ?, ?, ?, ?, ?, ?, ?)", &values[..8])
    } else {
        sql.change(
            "INSERT INTO outrigger_effects VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, NULL, ?)",
            values,
        )
    };
    changed.map(drop)
}

/// Returns by how many a statement in the log has changed the number of waiting effects. All releases have written
/// those statements with these beginnings, and the log keeps how many rows each has changed.
pub(super) fn effects_added_by(statement: &Statement) -> i64 {
    let is = |start| i64::from(statement.is_own && statement.sql.starts_with(start));
    (is("INSERT INTO outrigger_effects ") - is("DELETE FROM outrigger_effects "))
        .saturating_mul(statement.outcome.cast_signed())
}

pub(super) fn count_effects(sql: &Sql) -> Result<u64> {
    sql.own("SELECT count(*) FROM outrigger_effects")?.query_one([], |row| number_at(row, 0))
}

/// Whether too many effects of this name wait. After the first schema, only the quota limits them.
pub(super) fn is_full(sql: &Sql, name: &str) -> Result<bool> {
    let count = "SELECT count(*) FROM outrigger_effects WHERE name = ?";
    Ok(sql.has_first_schema()
        && sql.own(count)?.query_one([name], |row| number_at(row, 0))?
            >= MAX_WAITING_EFFECTS as u64)
}

/// Leaves out those of paused versions, so that they take no place of the others.
pub(super) fn effects(
    sql: &Sql,
    cluster: u128,
    paused: &origins::Paused,
    mut from: Position,
    limit: usize,
) -> Result<Vec<Effect>> {
    let select =
        "SELECT * FROM outrigger_effects WHERE (entry, number) >= (?, ?) ORDER BY entry, number";
    let mut select = sql.own(select)?;
    let mut all = Vec::new();

    'spans: loop {
        let mut rows = select.query(key(from))?;
        while all.len() < limit
            && let Some(row) = rows.next()?
        {
            let at = position_of(row)?;
            if let Some(span) = paused.at(at.0) {
                from = Position(span.entries.end, 0);
                continue 'spans;
            } else if paused.of_any(&newer::<String>(row, 12)?.unwrap_or_default()).is_none() {
                let id = effect_id(cluster, at, newer::<String>(row, 8)?.as_deref());
                all.push(Effect {
                    id,
                    name: row.get(2)?,
                    data: json_at(row, 3)?,
                    time_ms: number_at(row, 4)?,
                });
            }
        }
        return Ok(all);
    }
}

/// Takes the kind, the name and the arguments of some work.
pub(super) type Visitor<'a> = dyn FnMut(WorkKind, &str, &RawValue) -> Result<(), MachineError> + 'a;

pub(super) fn has_effect(sql: &Sql, at: Position) -> Result<bool> {
    sql.own("SELECT 1 FROM outrigger_effects WHERE entry = ? AND number = ?")?.exists(key(at))
}

/// Returns the terms of the try with this number, which begins at `now_ms`.
pub(super) fn options_of_effect(
    sql: &Sql,
    at: Position,
    number: u32,
    now_ms: u64,
) -> Result<EffectOptions> {
    let select = "SELECT * FROM outrigger_effects WHERE entry = ? AND number = ?";
    // If the schema is older than editions, the name means the column of the outer query.
    let is_older = "SELECT (SELECT edition FROM outrigger_workflows WHERE id = ?) IS NULL FROM (SELECT NULL AS edition)";
    let read = |row: &Row<'_>| {
        let workflow: Option<String> = newer(row, 9)?;
        let is_older = |id: &String| sql.own(is_older)?.query_one([id], |row| row.get(0));
        let (tries, give_up_ms): (Option<u32>, Option<i64>) = (row.get(5)?, row.get(6)?);
        let is_late = give_up_ms.is_some_and(|it| it <= now_ms.cast_signed());
        let is_last_try =
            tries.is_some_and(|it| it <= number) || is_late && !pauses::owes_time(sql)?;
        Ok(EffectOptions {
            id: newer(row, 8)?,
            is_last_try,
            give_up_ms: give_up_ms.map(|at_ms| at_ms.max(0).cast_unsigned()),
            is_withdrawn: newer::<bool>(row, 11)?.is_some(),
            has_reader: newer::<String>(row, 7)?.is_some() || workflow.is_some(),
            without_edition: workflow.as_ref().map_or(Ok(false), is_older)?,
        })
    };
    sql.own(select)?.query_one(key(at), read)
}

/// Returns the oldest effects that their workflow no longer wants.
pub(super) fn withdrawn_effects(sql: &Sql) -> Result<Vec<Position>> {
    let select = "SELECT entry, number FROM outrigger_effects WHERE is_withdrawn IS NOT NULL ORDER BY entry, number LIMIT ?";
    sql.own(select)?.query_map([2 * MAX_AT_ONCE], position_of)?.collect()
}

/// Visits all work that waits or has failed. A schedule is no such work: it ends with its version.
pub(super) fn visit(sql: &Sql, visit: &mut Visitor<'_>) -> Result<(), MachineError> {
    let unreadable = |error| failure("listing the waiting work")(error);
    for (kind, select) in [
        (WorkKind::Effect, "SELECT name, args FROM outrigger_effects"),
        (WorkKind::Outcome, "SELECT next, args FROM outrigger_effects WHERE next IS NOT NULL"),
        (WorkKind::Outcome, "SELECT name, args FROM outrigger_work WHERE effect IS NOT NULL"),
    ] {
        let mut select = sql.own(select).map_err(unreadable)?;
        let read = |row: &Row<'_>| Ok((row.get::<_, String>(0)?, json_at(row, 1)?));
        for row in select.query_map([], read).map_err(unreadable)? {
            let (name, args) = row.map_err(unreadable)?;
            visit(kind, &name, &args)?;
        }
    }

    // The columns that tell a timer from other work depend on the schema.
    let mut select =
        sql.own("SELECT * FROM outrigger_work WHERE effect IS NULL").map_err(unreadable)?;
    for task in select.query_map([], Task::of).map_err(unreadable)? {
        let task = task.map_err(unreadable)?;
        if !task.is_of_schedule() && task.workflow.is_none() {
            visit(WorkKind::Timer, &task.name, &task.args)?;
        }
    }
    Ok(())
}

/// What follows the end of an effect.
#[derive(Default)]
pub(super) struct Followers {
    pub(super) outcome: Option<Task>,
    /// The workflow and the step that have waited for it.
    pub(super) step: Option<(String, Option<u32>)>,
}

/// Removes the effect that an event ends.
pub(super) fn end_effect(sql: &Sql, at: Position, event: &Event) -> Result<Followers> {
    let outcome = match &event.error {
        Some(error) => json!({ "error": error }),
        None => json!({ "result": event.result.as_deref().unwrap_or_default() }),
    };
    let outcome = serde_json::value::to_raw_value(&outcome).expect("strings can be encoded");
    let read = |row: &Row<'_>| {
        let (args, after, cause) = (json_at(row, 3)?, Some((row.get(2)?, outcome)), newer(row, 8)?);
        let origins = newer(row, 12)?;
        let task = |name| Task { after, cause, origins, ..Task::new(at, name, args) };
        Ok(Followers {
            outcome: row.get::<_, Option<String>>(7)?.map(task),
            step: step_at(row, 9)?,
        })
    };
    let ([entry, number], delete) =
        (key(at), "DELETE FROM outrigger_effects WHERE entry = ? AND number = ? RETURNING *");
    Ok(sql.take_row(delete, params![entry, number], read)?.unwrap_or_default())
}
