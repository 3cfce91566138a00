//! Work knows its version, so that an operator can hold or drop what a bad one has begun.
//!
//! The entry of a timer, an effect or a workflow tells its version. But a wrong amount lives on in the work that follows from
//! it, also when another version runs that. So such work has *origins*, too: the versions of its causes.

use std::ops::Range;

use rusqlite::{OptionalExtension, Result, Row, params};

use super::{number_at, pauses};
use crate::tables::sql::Sql;

/// Work of earlier versions can no longer be selected.
const KEPT_SWITCHES: u32 = 32;
/// The newest ones stay. A timer that sets itself again would collect all versions.
const MAX_ORIGINS: usize = 8;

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

/// Returns the versions of a timer, an effect or an outcome, in the form of origins.
pub(crate) fn of_work(sql: &Sql, entry: u64, origins: Option<&str>) -> Result<String> {
    if sql.has_first_schema() {
        return Ok(String::new());
    }
    let select = "SELECT version || ' ' FROM outrigger_versions WHERE first <= ? ORDER BY first DESC LIMIT 1";
    let own: Option<String> =
        sql.own(select)?.query_one([entry.cast_signed()], |row| row.get(0)).optional()?;
    Ok([origins.unwrap_or_default(), &own.unwrap_or_default()].concat())
}

/// The same for a workflow. The version that has begun it comes last, because it is the last that may be forgotten.
pub(crate) fn of_workflow(sql: &Sql, id: &str) -> Result<String> {
    let select = "SELECT coalesce(origins, '') || coalesce(continued, '') \
                  || coalesce((SELECT version || ' ' FROM outrigger_versions WHERE first <= moved ORDER BY first DESC LIMIT 1), '') \
                  || coalesce((SELECT version || ' ' FROM outrigger_versions WHERE first <= began ORDER BY first DESC LIMIT 1), '') \
                  FROM outrigger_workflows WHERE id = ?";
    sql.own(select)?.query_one([id], |row| row.get(0))
}

/// Returns the origins of the work that follows, at the present entry, from work of these versions.
pub(crate) fn passed_on(sql: &Sql, versions: &str) -> Result<Option<String>> {
    if versions.is_empty() {
        return Ok(None);
    }
    let select = "SELECT version FROM outrigger_versions ORDER BY first DESC LIMIT 1";
    let running: String = sql.own(select)?.query_one([], |row| row.get(0))?;

    let mut kept = Vec::new();
    for version in versions.split_whitespace().rev() {
        if version != running && !kept.contains(&version) && kept.len() < MAX_ORIGINS {
            kept.insert(0, version);
        }
    }
    Ok((!kept.is_empty()).then(|| kept.join(" ") + " "))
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
            let entries = number_at(row, 0)?
                ..row.get::<_, Option<i64>>(1)?.map_or(u64::MAX, i64::cast_unsigned);
            Ok(Span { entries, version: row.get(2)?, since_ms: number_at(row, 3)? })
        };
        sql.own(select)?.query_map([], read)?.collect::<Result<_>>().map(Self)
    }

    /// Returns a span of one of these versions.
    pub(crate) fn of_any(&self, versions: &str) -> Option<&Span> {
        self.0.iter().find(|span| versions.contains(&span.version))
    }

    pub(super) fn at(&self, entry: u64) -> Option<&Span> {
        self.0.iter().find(|span| span.entries.contains(&entry))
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
        pauses::give_version_time_back(sql, version, since_ms.cast_unsigned(), time_ms)?;
    }
    let update = "UPDATE outrigger_versions SET paused_ms = ? WHERE version = ?";
    sql.change(update, params![is_paused.then_some(time_ms.cast_signed()), version])?;
    Ok(Some(true))
}
