//! The steps from the first schema of the node's own tables to the present one. New tables take them, too.
//!
//! They cannot be taken at a start: logged writes name no columns, so they fit only the schema of their level. The first entry
//! that runs at level 14 or above takes the steps up to its level, and its writes tell the other copies so.

use protocol::level::Level;
use protocol::machine::versions::Version;
use rusqlite::{Result, params};

use crate::tables::schema::Declaration;
use crate::tables::sql::{OwnTables, Sql, Writes};
use crate::tables::work::origins;

const WORKFLOWS: &str = include_str!("level_12.sql");
const EDITIONS: &str = include_str!("level_13.sql");
const ORIGINS: &str = include_str!("level_14.sql");
const ACCOUNTING: &str = include_str!("level_15.sql");

/// Returns the schema on which an entry of this level runs. `None` for the levels whose entries can only be repeated.
pub(crate) fn for_entry_at(level: Level) -> Option<OwnTables> {
    match level {
        ..12 => Some(OwnTables::First),
        12 | 13 => None,
        14 => Some(OwnTables::WithOrigins),
        15.. => Some(OwnTables::Present),
    }
}

/// The entry that widens the tables.
pub(crate) struct FirstRun<'a> {
    pub(crate) index: u64,
    pub(crate) cluster: u128,
    pub(crate) version: Option<Version>,
    pub(crate) declaration: &'a Declaration,
}

/// Takes the steps that the tables lack, as writes of the present entry. Call it after the migrations of that entry, because
/// a copy keeps that order.
pub(crate) fn widen(sql: &Sql, needed: OwnTables, run: &FirstRun<'_>) -> Result<()> {
    let before = sql.own_tables();
    assert!(before < needed, "each step is taken only once");
    let steps = Writes {
        adds_workflows: before < OwnTables::WithWorkflows,
        adds_editions: before < OwnTables::WithEditions,
        adds_origins: before < OwnTables::WithOrigins,
        adds_accounting: needed == OwnTables::Present,
        ..Writes::default()
    };
    repeat(sql, &steps)?;
    if let Some(journal) = sql.journal.borrow_mut().as_mut() {
        journal.writes.adds_workflows = steps.adds_workflows;
        journal.writes.adds_editions = steps.adds_editions;
        journal.writes.adds_origins = steps.adds_origins;
        journal.writes.adds_accounting = steps.adds_accounting;
    }

    if steps.adds_workflows {
        let facts = params![format!("{:032x}", run.cluster), run.version.map(|it| it.to_string())];
        sql.change("INSERT INTO outrigger_facts (origin, version) VALUES (?, ?)", facts)?;
    }
    if steps.adds_origins {
        keep_newest_failed_runs(sql, run.declaration)?;
        origins::note_switch(sql, run.index)?;
    }
    Ok(())
}

/// Takes the steps that these writes name.
pub(crate) fn repeat(sql: &Sql, writes: &Writes) -> Result<()> {
    let steps = [
        (writes.adds_workflows, WORKFLOWS),
        (writes.adds_editions, EDITIONS),
        (writes.adds_origins, ORIGINS),
        (writes.adds_accounting, ACCOUNTING),
    ];
    for (_, statements) in steps.into_iter().filter(|(is_named, _)| *is_named) {
        // At a savepoint, a search writes what it has gathered, which a change of the schema would lose.
        sql.db.execute_batch(&format!("SAVEPOINT level; {statements} RELEASE level"))?;
        sql.note_schema()?;
    }
    Ok(())
}

/// The older schemas keep each failed run of a schedule like a timer. The present one keeps the newest, and marks it.
fn keep_newest_failed_runs(sql: &Sql, declaration: &Declaration) -> Result<()> {
    let update = "UPDATE outrigger_work SET is_of_schedule = 1 \
                  WHERE failed_entry IS NOT NULL AND name = ? AND args = '{}' AND coalesce(effect, workflow) IS NULL";
    let delete = "DELETE FROM outrigger_work WHERE failed_entry IS NOT NULL AND is_of_schedule AND name = ?1 AND (entry, number) < \
                  (SELECT entry, number FROM outrigger_work WHERE failed_entry IS NOT NULL AND is_of_schedule AND name = ?1 \
                  ORDER BY entry DESC, number DESC LIMIT 1)";
    for name in declaration.schedules.keys() {
        sql.change(update, params![name])?;
        sql.change(delete, params![name])?;
    }
    Ok(())
}
