//! The times for which each schedule has run, so that none runs twice when the cluster's time is set back.
//!
//! The last time alone would not do: after a clock that was a year ahead, the schedule would be silent for a year. So the times
//! are kept as *spans*, and each leap of the time begins a new span.

use rusqlite::{OptionalExtension, Result, params};

use crate::tables::sql::Sql;

/// Of each schedule. The tables keep as many leaps.
const KEPT_SPANS: u32 = 16;

/// Notes that a schedule runs for the time `at_ms`, which this entry has planned.
pub(crate) fn note(sql: &Sql, name: &str, rule: &str, entry: u64, at_ms: i64) -> Result<()> {
    if !sql.accounts_for_work() {
        return Ok(());
    }

    // A run that a pause has held comes a second time, with the same entry.
    let entry = entry.cast_signed();
    let extend = "UPDATE outrigger_schedule_runs AS span SET entry = ?3, last_ms = max(last_ms, ?4) \
                  WHERE name = ?1 AND rule = ?2 AND entry = (SELECT max(entry) FROM outrigger_schedule_runs WHERE name = ?1) \
                  AND NOT EXISTS (SELECT 1 FROM outrigger_leaps WHERE entry > span.entry AND entry <= ?3)";
    if sql.change(extend, params![name, rule, entry, at_ms])? > 0 {
        return Ok(());
    }

    let insert = "REPLACE INTO outrigger_schedule_runs VALUES (?1, ?3, ?2, ?4, ?4)";
    sql.change(insert, params![name, rule, entry, at_ms])?;
    let delete = "DELETE FROM outrigger_schedule_runs WHERE name = ?1 \
                  AND entry <= (SELECT entry FROM outrigger_schedule_runs WHERE name = ?1 ORDER BY entry DESC LIMIT 1 OFFSET ?2)";
    sql.change(delete, params![name, KEPT_SPANS]).map(drop)
}

/// Returns the end of the span that has this time, if the schedule has run for that time. For any connection.
pub(super) fn end_of_span(sql: &Sql, name: &str, rule: &str, at_ms: u64) -> Result<Option<u64>> {
    if !sql.finds_schedule_runs()? {
        return Ok(None);
    }
    let select = "SELECT last_ms FROM outrigger_schedule_runs WHERE name = ? AND rule = ? AND ? BETWEEN first_ms AND last_ms LIMIT 1";
    let values = params![name, rule, at_ms.cast_signed()];
    sql.own(select)?.query_one(values, |row| row.get(0).map(i64::cast_unsigned)).optional()
}

/// For a schedule that the program no longer has.
pub(super) fn forget(sql: &Sql, name: &str) -> Result<()> {
    sql.change("DELETE FROM outrigger_schedule_runs WHERE name = ?", params![name]).map(drop)
}
