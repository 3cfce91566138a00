//! Work that is due while its function is [paused](protocol::tables::brakes). It is *held*: its row has no time, so it asks for no entry.
//!
//! The tables do not store the pauses, because each batch names them. Effects need no hold, because `raft` starts them.

use rusqlite::{OptionalExtension, Result, params};

use super::origins::Paused;
use super::{Task, key};
use crate::tables::sql::Sql;

impl Task {
    /// Puts it back, until the pause of this function ends.
    pub(crate) fn hold(&self, sql: &Sql, function: &str, time_ms: u64) -> Result<()> {
        let insert = "INSERT INTO outrigger_work (entry, number, name, args, effect, outcome, rule, attempts, cause, workflow, \
                      waits_for, due_ms) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)";
        let (effect, outcome) = self.after.as_ref().map(|(effect, it)| (effect, it.get())).unzip();
        let ([entry, number], workflow) = (key(self.at), self.workflow.as_ref().map(|it| &it.0));
        let (Self { name, rule, attempts, cause, .. }, args) = (self, self.args.get());
        let due_ms = self.at_ms.unwrap_or(time_ms.cast_signed());
        let values = params![
            entry, number, name, args, effect, outcome, rule, attempts, cause, workflow, function,
            due_ms
        ];
        sql.change(insert, values)?;
        self.keep_origins(sql)
    }
}

/// Gives the work its time back whose function is no longer paused. Returns whether there was any.
pub(crate) fn release(sql: &Sql, paused: &[String]) -> Result<bool> {
    let next =
        "SELECT waits_for FROM outrigger_work WHERE waits_for > ? ORDER BY waits_for LIMIT 1";
    let update = "UPDATE outrigger_work SET at_ms = due_ms, due_ms = NULL, waits_for = NULL WHERE waits_for = ?";
    let (mut name, mut has_released) = (String::new(), false);
    while let Some(found) = { sql.own(next)?.query_one([&name], |row| row.get(0)).optional()? } {
        name = found;
        let is_paused =
            paused.contains(&name) || Paused::read(sql)?.0.iter().any(|span| span.pause() == name);
        has_released |= !is_paused && sql.change(update, params![name])? > 0;
    }
    Ok(has_released)
}

/// The time of a pause does not count against `give_up_after`. Without a name, all effects were paused.
pub(crate) fn give_time_back(
    sql: &Sql,
    name: Option<&str>,
    since_ms: u64,
    time_ms: u64,
) -> Result<()> {
    let update = "UPDATE outrigger_effects SET give_up_ms = give_up_ms + max(?1 - max(?2, time_ms), 0) \
                  WHERE give_up_ms IS NOT NULL AND coalesce(name = ?3, 1)";
    sql.change(update, params![time_ms.cast_signed(), since_ms.cast_signed(), name]).map(drop)
}

/// The same for the effects of a version that was paused.
pub(super) fn give_version_time_back(
    sql: &Sql,
    version: &str,
    since_ms: u64,
    time_ms: u64,
) -> Result<()> {
    let update = "UPDATE outrigger_effects SET give_up_ms = give_up_ms + max(?1 - max(?2, time_ms), 0) WHERE give_up_ms IS NOT NULL \
                  AND (instr(origins, ?3) OR (SELECT version FROM outrigger_versions WHERE first <= entry ORDER BY first DESC LIMIT 1) IS ?3)";
    sql.change(update, params![time_ms.cast_signed(), since_ms.cast_signed(), version]).map(drop)
}

/// The hold after a restore is like a pause that has begun at the last entry of the old cluster, at `last_ms`.
pub(crate) fn follow_hold(sql: &Sql, is_held: bool, last_ms: u64, time_ms: u64) -> Result<()> {
    let since_ms: Option<i64> =
        sql.own("SELECT held_ms FROM outrigger_facts")?.query_one([], |row| row.get(0))?;
    if since_ms.is_some() == is_held {
        return Ok(());
    }

    if let Some(since_ms) = since_ms {
        give_time_back(sql, None, since_ms.cast_unsigned(), time_ms)?;
    }
    sql.change(
        "UPDATE outrigger_facts SET held_ms = ?",
        params![is_held.then_some(last_ms.cast_signed())],
    )
    .map(drop)
}

/// Whether the effects have not yet got the time of a hold back. For any connection.
pub(super) fn owes_time(sql: &Sql) -> Result<bool> {
    Ok(sql.db.column_exists(Some("main"), "outrigger_facts", "held_ms")?
        && sql.own("SELECT 1 FROM outrigger_facts WHERE held_ms IS NOT NULL")?.exists([])?)
}
