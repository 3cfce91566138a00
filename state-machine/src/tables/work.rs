//! Timers, effects and [failed work](protocol::machine::timers) as rows.

use protocol::machine::agenda::MAX_WAITING_EFFECTS;
use protocol::machine::inspection::WorkKind;
use protocol::machine::timers::{Listing, Selection, Timer, Work};
use rusqlite::{OptionalExtension, Result, Row, params};
use serde_json::json;
use serde_json::value::RawValue;

use super::Tables;
use super::sql::{Sql, failure};
use crate::machine::{Effect, Event, MachineError, Position};

pub(super) const MAX_ARGS_BYTES: usize = 64 << 10;
/// Characters of the arguments that operators see.
const SHOWN_CHARS: usize = 200;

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
}

pub(super) struct NewEffect<'a> {
    pub(super) name: &'a str,
    pub(super) args: &'a RawValue,
    pub(super) time_ms: u64,
    pub(super) tries: Option<u32>,
    pub(super) give_up_ms: Option<u64>,
    pub(super) then: Option<&'a str>,
}

pub(super) fn timer_id(Position(entry, number): Position) -> String {
    format!("{entry}-{number}")
}

/// With the start of the cluster's id, so that receivers can tell clusters apart.
pub(super) fn effect_id(cluster: u128, at: Position) -> String {
    format!("{}-{:08x}", timer_id(at), cluster >> 96)
}

impl Task {
    /// Reads `entry, number, name, args, effect, outcome, attempts, rule`.
    fn of(row: &Row<'_>) -> Result<Self> {
        let effect: Option<String> = row.get(4)?;
        let after = effect.map(|effect| json_at(row, 5).map(|it| (effect, it))).transpose()?;
        Ok(Self {
            at: position_of(row)?,
            name: row.get(2)?,
            args: json_at(row, 3)?,
            after,
            attempts: row.get(6)?,
            rule: row.get(7)?,
        })
    }

    pub(super) fn id(&self, cluster: u128) -> String {
        if self.after.is_some() { effect_id(cluster, self.at) } else { timer_id(self.at) }
    }

    fn command(&self) -> String {
        if let Some(rule) = &self.rule {
            return format!("{}, at {rule}", self.name);
        }
        format!("{} {}", self.name, self.args.get().chars().take(SHOWN_CHARS).collect::<String>())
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
        work
    }

    /// Puts it back, as work that has failed at this entry.
    pub(super) fn keep(&mut self, sql: &Sql, index: u64, time_ms: u64) -> Result<()> {
        self.attempts = self.attempts.saturating_add(1);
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
        sql.change(insert, values).map(drop)
    }
}

fn key(Position(entry, number): Position) -> [i64; 2] {
    [entry, number].map(|it| it.try_into().unwrap_or(i64::MAX))
}

fn number_at(row: &Row<'_>, column: usize) -> Result<u64> {
    row.get(column).map(i64::cast_unsigned)
}

fn position_of(row: &Row<'_>) -> Result<Position> {
    Ok(Position(number_at(row, 0)?, number_at(row, 1)?))
}

fn json_at(row: &Row<'_>, column: usize) -> Result<Box<RawValue>> {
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
) -> Result<()> {
    let [entry, number] = key(at);
    let insert =
        "INSERT INTO outrigger_work (entry, number, name, args, at_ms) VALUES (?, ?, ?, ?, ?)";
    sql.change(insert, params![entry, number, name, args.get(), at_ms.cast_signed()]).map(drop)
}

/// Removes a timer, also one that has failed. Returns whether there was one.
pub(super) fn cancel(sql: &Sql, at: Position) -> Result<bool> {
    let delete = "DELETE FROM outrigger_work WHERE entry = ? AND number = ? AND effect IS NULL AND rule IS NULL";
    let [entry, number] = key(at);
    Ok(sql.change(delete, params![entry, number])? > 0)
}

pub(super) fn next_due(sql: &Sql) -> Result<Option<u64>> {
    let first = "SELECT at_ms FROM outrigger_work WHERE at_ms IS NOT NULL ORDER BY at_ms LIMIT 1";
    sql.own(first)?.query_one([], |row| number_at(row, 0)).optional()
}

/// Removes the next timer that is due at this entry. Those that the entry has set are last, and wait.
pub(super) fn take_due(sql: &Sql, index: u64, time_ms: u64) -> Result<Option<Task>> {
    let first = "SELECT entry, number FROM outrigger_work WHERE at_ms <= ? ORDER BY at_ms, entry, number LIMIT 1";
    let first = sql.own(first)?.query_one([time_ms.cast_signed()], position_of).optional()?;
    first.filter(|at| at.0 < index).map_or(Ok(None), |at| take(sql, at, false))
}

/// Removes a waiting timer, or failed work.
pub(super) fn take(sql: &Sql, at: Position, has_failed: bool) -> Result<Option<Task>> {
    let [entry, number] = key(at);
    let delete = "DELETE FROM outrigger_work WHERE entry = ? AND number = ? AND (at_ms IS NULL) = ? \
                  RETURNING entry, number, name, args, effect, outcome, attempts, rule";
    sql.take_row(delete, params![entry, number, has_failed], Task::of)
}

pub(super) fn set_error(sql: &Sql, at: Position, error: Option<&str>) -> Result<()> {
    let [entry, number] = key(at);
    let update =
        "UPDATE outrigger_work SET error = ? WHERE entry = ? AND number = ? AND at_ms IS NULL";
    sql.change(update, params![error, entry, number]).map(drop)
}

/// The cluster's time was set back. What waits keeps its distance, and schedules are planned again.
pub(super) fn set_back(sql: &Sql, back_ms: u64) -> Result<()> {
    sql.change("DELETE FROM outrigger_work WHERE rule IS NOT NULL", &[])?;
    for update in [
        "UPDATE outrigger_work SET at_ms = max(at_ms - ?, 0) WHERE at_ms IS NOT NULL",
        "UPDATE outrigger_effects SET give_up_ms = give_up_ms - ?",
        "UPDATE outrigger_keys SET end_ms = end_ms - ?",
    ] {
        sql.change(update, params![back_ms.cast_signed()])?;
    }
    Ok(())
}

pub(super) fn list(sql: &Sql, cluster: u128, selection: &Selection) -> Result<Listing> {
    let mut listing = Listing::default();
    let count = |text| sql.own(text)?.query_one([], |row| number_at(row, 0));
    // `raft` asks for failed work several times a second.
    if selection.waiting > 0 {
        listing.waiting_count =
            count("SELECT count(*) FROM outrigger_work WHERE at_ms IS NOT NULL")?;
        let waiting = "SELECT entry, number, name, args, effect, outcome, attempts, rule, at_ms FROM outrigger_work \
                       WHERE at_ms IS NOT NULL ORDER BY at_ms, entry, number LIMIT ? OFFSET ?";
        let timer = |row: &Row<'_>| {
            let (task, mut timer) = (Task::of(row)?, Timer::default());
            (timer.id, timer.command, timer.at_ms) =
                (task.id(cluster), task.command(), number_at(row, 8)?);
            Ok(timer)
        };
        listing.waiting = sql
            .own(waiting)?
            .query_map([selection.waiting, selection.skip], timer)?
            .collect::<Result<_>>()?;
    }
    listing.failed_count =
        count("SELECT count(*) FROM outrigger_work WHERE failed_entry IS NOT NULL")?;
    let failed = "SELECT entry, number, name, args, effect, outcome, attempts, rule, failed_entry, failed_ms, error \
                  FROM outrigger_work WHERE failed_entry IS NOT NULL AND (?1 IS NULL OR (entry, number) = (?1, ?2)) \
                  ORDER BY failed_entry, entry, number LIMIT ?3";
    let only = selection.only.as_deref().map(|id| Position::of(id).map_or([-1; 2], key));
    let work = |row: &Row<'_>| {
        Ok(Task::of(row)?.describe(cluster, number_at(row, 8)?, number_at(row, 9)?, row.get(10)?))
    };
    let values = params![only.map(|it| it[0]), only.map(|it| it[1]), selection.failed];
    listing.failed = sql.own(failed)?.query_map(values, work)?.collect::<Result<_>>()?;
    Ok(listing)
}

pub(super) fn add_effect(sql: &Sql, at: Position, it: &NewEffect<'_>) -> Result<()> {
    let ([entry, number], give_up_ms) = (key(at), it.give_up_ms.map(u64::cast_signed));
    let values = params![
        entry,
        number,
        it.name,
        it.args.get(),
        it.time_ms.cast_signed(),
        it.tries,
        give_up_ms,
        it.then
    ];
    sql.change("INSERT INTO outrigger_effects VALUES (?, ?, ?, ?, ?, ?, ?, ?)", values).map(drop)
}

pub(super) fn count_effects(sql: &Sql) -> Result<u64> {
    sql.own("SELECT count(*) FROM outrigger_effects")?.query_one([], |row| number_at(row, 0))
}

/// Whether too many effects of this name wait.
pub(super) fn is_full(sql: &Sql, name: &str) -> Result<bool> {
    let count = "SELECT count(*) FROM outrigger_effects WHERE name = ?";
    Ok(sql.own(count)?.query_one([name], |row| number_at(row, 0))? >= MAX_WAITING_EFFECTS as u64)
}

pub(super) fn effects(
    sql: &Sql,
    cluster: u128,
    from: Position,
    limit: usize,
) -> Result<Vec<Effect>> {
    let select = "SELECT entry, number, name, args, time_ms FROM outrigger_effects \
                  WHERE (entry, number) >= (?, ?) ORDER BY entry, number";
    let effect = |row: &Row<'_>| {
        let id = effect_id(cluster, position_of(row)?);
        Ok(Effect { id, name: row.get(2)?, data: json_at(row, 3)?, time_ms: number_at(row, 4)? })
    };
    sql.own(select)?.query_map(key(from), effect)?.take(limit).collect()
}

pub(super) fn is_last_try(sql: &Sql, at: Position, attempt: u32, now_ms: u64) -> Result<bool> {
    let [entry, number] = key(at);
    let select = "SELECT 1 FROM outrigger_effects WHERE entry = ? AND number = ? AND (tries <= ? OR give_up_ms <= ?)";
    sql.own(select)?.exists(params![entry, number, attempt, now_ms.cast_signed()])
}

/// Takes the kind, the name and the arguments of some work.
type Visitor<'a> = dyn FnMut(WorkKind, &str, &RawValue) -> Result<(), MachineError> + 'a;

impl Tables {
    /// After an error, it counts as waiting.
    pub(crate) fn has_effect(&self, at: Position) -> bool {
        let select = "SELECT 1 FROM outrigger_effects WHERE entry = ? AND number = ?";
        self.committed(|sql| sql.own(select)?.exists(key(at))).unwrap_or(true)
    }

    /// Visits all work that waits or has failed. A schedule is no such work: it ends with its version.
    pub(crate) fn visit_work(&self, visit: &mut Visitor<'_>) -> Result<(), MachineError> {
        let unreadable = |error| failure("listing the waiting work")(error);
        for (kind, select) in [
            (WorkKind::Effect, "SELECT name, args FROM outrigger_effects"),
            (WorkKind::Outcome, "SELECT next, args FROM outrigger_effects WHERE next IS NOT NULL"),
            (WorkKind::Outcome, "SELECT name, args FROM outrigger_work WHERE effect IS NOT NULL"),
            (
                WorkKind::Timer,
                "SELECT name, args FROM outrigger_work WHERE effect IS NULL AND rule IS NULL",
            ),
        ] {
            let mut select = self.sql.own(select).map_err(unreadable)?;
            let read = |row: &Row<'_>| Ok((row.get::<_, String>(0)?, json_at(row, 1)?));
            for row in select.query_map([], read).map_err(unreadable)? {
                let (name, args) = row.map_err(unreadable)?;
                visit(kind, &name, &args)?;
            }
        }
        Ok(())
    }
}

/// Removes the effect that an event ends. Returns what runs next.
pub(super) fn end_effect(sql: &Sql, at: Position, event: &Event) -> Result<Option<Task>> {
    let outcome = match &event.error {
        Some(error) => json!({ "error": error }),
        None => json!({ "result": event.result.as_deref().unwrap_or_default() }),
    };
    let outcome = serde_json::value::to_raw_value(&outcome).expect("strings can be encoded");
    let delete =
        "DELETE FROM outrigger_effects WHERE entry = ? AND number = ? RETURNING next, args, name";
    let ([entry, number], read) =
        (key(at), |row: &Row<'_>| Ok((row.get(0)?, json_at(row, 1)?, row.get(2)?)));
    let ended = sql.take_row(delete, params![entry, number], read)?;
    let Some((Some(name), args, effect)) = ended else { return Ok(None) };
    Ok(Some(Task { at, name, args, after: Some((effect, outcome)), attempts: 0, rule: None }))
}
