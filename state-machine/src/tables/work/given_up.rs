//! The newest effects that have failed at their last try. They are rows, so that no restart hides a charge that was never made.

use protocol::machine::failure::one_line;
use protocol::tables::functions::GivenUp;
use rusqlite::{Result, Row, params};

use super::{key, number_at};
use crate::machine::Position;
use crate::tables::sql::Sql;

const KEPT: u32 = 1000;

/// Call it before the effect is removed.
pub(crate) fn note(sql: &Sql, at: Position, error: &str, time_ms: u64) -> Result<()> {
    let [entry, number] = key(at);
    let insert = "INSERT INTO outrigger_given_up (id, name, time_ms, error, args) \
                  SELECT id, name, ?, ?, args FROM outrigger_effects WHERE entry = ? AND number = ?";
    sql.change(insert, params![time_ms.cast_signed(), one_line(error), entry, number])?;

    let delete = "DELETE FROM outrigger_given_up WHERE number <= (SELECT max(number) FROM outrigger_given_up) - ?";
    sql.change(delete, params![KEPT]).map(drop)
}

/// Returns the newest one of each name.
pub(crate) fn newest(sql: &Sql) -> Result<Vec<GivenUp>> {
    if !sql.has_origins() {
        return Ok(Vec::new());
    }
    let select = "SELECT name, time_ms, error, max(number) FROM outrigger_given_up GROUP BY name";
    let read = |row: &Row<'_>| {
        Ok(GivenUp { name: row.get(0)?, at_ms: number_at(row, 1)?, error: row.get(2)? })
    };
    sql.own(select)?.query_map([], read)?.collect()
}

/// For a purge: arguments and errors can quote values.
pub(crate) fn forget_texts(sql: &Sql) -> Result<()> {
    if !sql.has_origins() {
        return Ok(());
    }
    sql.execute_own("UPDATE outrigger_given_up SET args = '{}', error = '(purged)'")
}
