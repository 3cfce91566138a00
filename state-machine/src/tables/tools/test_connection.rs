//! A connection for tests, in a [simulation](super::simulation). It has the rules of commands for rows, and
//! those of migrations for the schema. Unlike either, it begins and ends its own transactions.

use rusqlite::config::DbConfig;
use serde_json::value::RawValue;
use xxhash_rust::xxh3::Xxh3;

use crate::tables::schema::migrations;
use crate::tables::sql::{Failure, Mode, NO_ROWS, Sql, tokens};

/// Returns the members of a JSON object, as [`Sql::statement`] does.
pub(crate) fn run(
    sql: &Sql,
    text: &str,
    values: &[&RawValue],
    time_ms: u64,
) -> Result<Vec<u8>, Failure> {
    let begins = |words| tokens::code(text).next().is_some_and(|it| it.is(words));
    {
        let mut guard = sql.guard();
        (guard.deadline, guard.time_ms) = (None, time_ms);
        (guard.is_checked, guard.is_of_rows) = (false, false);
    }
    if sql.savepoint(text)? {
        sql.note_schema().map_err(Failure::Machine)?;
        return Ok(NO_ROWS.into());
    }
    let outcome = if begins(&["BEGIN", "COMMIT", "END", "ROLLBACK"]) {
        let is_due = sql.db.is_autocommit() == begins(&["BEGIN"]);
        drop(sql.forget_savepoints());
        let order = |db: &rusqlite::Connection| if is_due { db.execute(text, []) } else { Ok(0) };
        sql.guarded(Mode::Node, order).map(|_| NO_ROWS.into())
    } else if begins(&["CREATE", "ALTER", "DROP", "REINDEX"]) {
        sql.stop_guarding_dates().map_err(Failure::Machine)?;
        // As in a migration, a table that is rebuilt keeps its children.
        let enforce = |is_on| {
            sql.db
                .set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY, is_on)
                .map_err(Failure::Machine)
        };
        enforce(false)?;
        let outcome = change_schema(sql, text, values);
        enforce(true).and(outcome).map(|()| NO_ROWS.into())
    } else {
        return sql.statement(Mode::Command, text, values, &mut Xxh3::new());
    };
    sql.note_schema().map_err(Failure::Machine)?;
    outcome
}

/// A view is created before it is rewritten, so a refusal has to undo it.
fn change_schema(sql: &Sql, text: &str, values: &[&RawValue]) -> Result<(), Failure> {
    let run = |text: &str| sql.statement(Mode::Migration, text, values, &mut Xxh3::new()).map(drop);
    if !values.is_empty() {
        return run(text);
    }

    sql.execute_own("SAVEPOINT schema").map_err(Failure::Machine)?;
    let outcome = migrations::run_alone(sql, text, run);
    let end = if outcome.is_ok() { "RELEASE schema" } else { "ROLLBACK TO schema; RELEASE schema" };
    outcome.and(sql.db.execute_batch(end).map_err(Failure::Machine))
}
