//! Finds the workflows whose journals near the limit of steps, while a new version can still save them.

use protocol::tables::functions::{LongWorkflow, MAX_STEPS};
use rusqlite::{Result, Row, params};

use crate::tables::sql::Sql;

const LONG_STEPS: u32 = MAX_STEPS / 5 * 4;
/// So many functions are named.
const MAX_NAMED: usize = 5;

/// The journal of a workflow has got the step with this number.
pub(super) fn note_length(sql: &Sql, id: &str, number: u32) -> Result<()> {
    if number >= LONG_STEPS {
        let update = "UPDATE outrigger_workflows SET is_long = 1 WHERE id = ? AND is_long IS NULL";
        sql.change(update, params![id])?;
    }
    Ok(())
}

/// Its journal is empty again.
pub(super) fn forget_length(sql: &Sql, id: &str) -> Result<()> {
    let update = "UPDATE outrigger_workflows SET is_long = NULL WHERE id = ? AND is_long";
    sql.change(update, params![id]).map(drop)
}

/// Returns a long workflow of each function that has one. It reads one row for each, however many there are.
pub(crate) fn long_workflows(sql: &Sql) -> Result<Vec<LongWorkflow>> {
    let next = "SELECT name, id, (SELECT max(number) FROM outrigger_steps WHERE workflow = id) \
                FROM outrigger_workflows INDEXED BY outrigger_long_workflows \
                WHERE is_long AND state = 'running' AND name > ? ORDER BY name LIMIT 1";
    let read =
        |row: &Row<'_>| Ok(LongWorkflow { name: row.get(0)?, id: row.get(1)?, steps: row.get(2)? });

    let mut found = Vec::<LongWorkflow>::new();
    while sql.has_origins() && found.len() < MAX_NAMED {
        let after = found.last().map_or("", |last| &last.name);
        let Some(workflow) = sql.own(next)?.query_map([after], read)?.next() else { break };
        found.push(workflow?);
    }
    Ok(found)
}
