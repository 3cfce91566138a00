//! Work knows its version, so that an operator can hold or drop what a bad one has begun.
//!
//! The entry of a timer, an effect or a workflow tells its version. But a wrong amount lives on in the work that follows from
//! it, also when another version runs that. So such work has an *origin*, too: an entry of the version before.

use std::ops::Range;

use rusqlite::{Result, Row, params};

use super::{number_at, pauses};
use crate::tables::sql::Sql;

/// Work of earlier versions can no longer be selected.
const KEPT_SWITCHES: u32 = 32;

/// Gives the tables what level 14 needs, as writes of the present entry.
pub(crate) fn begin(sql: &Sql, index: u64) -> Result<()> {
    add_tables(sql)?;
    if let Some(journal) = sql.journal.borrow_mut().as_mut() {
        journal.writes.adds_origins = true;
    }
    note_switch(sql, index)
}

pub(crate) fn add_tables(sql: &Sql) -> Result<()> {
    sql.extend_own_tables(include_str!("origins.sql"))
}

/// The version in `outrigger_facts` runs the entries from this one on.
pub(crate) fn note_switch(sql: &Sql, index: u64) -> Result<()> {
    let insert = "INSERT INTO outrigger_versions \
                  SELECT ?, version, (SELECT max(paused_ms) FROM outrigger_versions WHERE version = f.version) \
                  FROM outrigger_facts f WHERE version IS NOT NULL";
    sql.change(insert, params![index.cast_signed()])?;

    let delete = "DELETE FROM outrigger_versions \
                  WHERE first <= (SELECT first FROM outrigger_versions ORDER BY first DESC LIMIT 1 OFFSET ?) \
                  AND NOT EXISTS (SELECT 1 FROM outrigger_versions v WHERE v.first <= outrigger_versions.first AND v.paused_ms IS NOT NULL)";
    sql.change(delete, params![KEPT_SWITCHES]).map(drop)
}

/// Returns the origin of the work that follows from the work of this entry and origin.
pub(crate) fn passed_on(sql: &Sql, entry: u64, origin: Option<u64>) -> Result<Option<u64>> {
    if !sql.has_origins() {
        return Ok(None);
    }
    let has_switched = sql
        .own("SELECT 1 FROM outrigger_versions WHERE first > ?")?
        .exists([entry.cast_signed()])?;
    Ok(if has_switched { Some(entry) } else { origin })
}

pub(super) fn entry_at(row: &Row<'_>, column: usize) -> Result<Option<u64>> {
    Ok(super::newer::<i64>(row, column)?.map(i64::cast_unsigned))
}

/// The entries by which a workflow belongs to versions.
#[derive(Default)]
pub(crate) struct OfWorkflow {
    pub(crate) began: Option<u64>,
    pub(crate) moved: u64,
    pub(crate) origin: Option<u64>,
}

impl OfWorkflow {
    pub(crate) fn read(sql: &Sql, id: &str) -> Result<Self> {
        if !sql.has_origins() {
            return Ok(Self::default());
        }
        let read = |row: &Row<'_>| {
            Ok(Self {
                began: entry_at(row, 0)?,
                moved: number_at(row, 1)?,
                origin: entry_at(row, 2)?,
            })
        };
        sql.own("SELECT began, moved, origin FROM outrigger_workflows WHERE id = ?")?
            .query_one([id], read)
    }
}

/// The versions whose work is paused.
#[derive(Clone, Debug, Default)]
pub(crate) struct Paused(pub(crate) Vec<Span>);

/// Entries that one paused version has run.
#[derive(Clone, Debug)]
pub(crate) struct Span {
    pub(crate) entries: Range<u64>,
    pub(crate) version: String,
    pub(crate) since_ms: u64,
}

impl Span {
    /// What its held work waits for. No function has such a name.
    pub(crate) fn pause(&self) -> String {
        format!("--version {}", self.version)
    }
}

impl Paused {
    pub(crate) fn read(sql: &Sql) -> Result<Self> {
        if !sql.has_origins() {
            return Ok(Self::default());
        }
        let select = "SELECT first, (SELECT min(first) FROM outrigger_versions WHERE first > v.first), version, paused_ms \
                      FROM outrigger_versions v WHERE paused_ms IS NOT NULL";
        let read = |row: &Row<'_>| {
            let entries = number_at(row, 0)?..entry_at(row, 1)?.unwrap_or(u64::MAX);
            Ok(Span { entries, version: row.get(2)?, since_ms: number_at(row, 3)? })
        };
        sql.own(select)?.query_map([], read)?.collect::<Result<_>>().map(Self)
    }

    /// Returns the span that holds work with these entries.
    pub(crate) fn holding(&self, entries: &[Option<u64>]) -> Option<&Span> {
        self.0
            .iter()
            .find(|span| entries.iter().flatten().any(|entry| span.entries.contains(entry)))
    }
}

/// Returns whether that is news. `None` if the tables do not remember this version.
pub(crate) fn set_pause(
    sql: &Sql,
    version: &str,
    is_paused: bool,
    time_ms: u64,
) -> Result<Option<bool>> {
    let select = "SELECT count(*) > 0, max(paused_ms) FROM outrigger_versions WHERE version = ?";
    let (is_known, since_ms): (bool, Option<i64>) =
        sql.own(select)?.query_one([version], |row| row.try_into())?;
    if !is_known || since_ms.is_some() == is_paused {
        return Ok(is_known.then_some(false));
    }

    if let Some(since_ms) = since_ms {
        for span in Paused::read(sql)?.0.iter().filter(|span| span.version == version) {
            pauses::give_span_time_back(sql, &span.entries, since_ms.cast_unsigned(), time_ms)?;
        }
    }
    let update = "UPDATE outrigger_versions SET paused_ms = ? WHERE version = ?";
    sql.change(update, params![is_paused.then_some(time_ms.cast_signed()), version])?;
    Ok(Some(true))
}
