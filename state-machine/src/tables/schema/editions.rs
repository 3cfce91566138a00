//! The *edition* is the set of rules that every program has. Up to release 0.1.22, a program had to ask for it.
//!
//! Tables that have run without it have times in [another spelling](super::old_times), and their program may count on
//! the older rules. A package is no part of a version, so `pip install -U` alone would change those rules. Therefore such
//! tables are *not admitted* until a version names the edition, and no old time is left.
//!
//! The tables note the edition, so that a workflow can keep the rules with which it began.

use std::path::Path;

use rusqlite::{Connection, OpenFlags, Result, params};

use super::old_times::OldTimes;
use crate::tables::sql::{Sql, disk};

pub(crate) const KNOWN: u16 = 2027;

/// What the `hello` of a program says about the edition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Claim {
    /// Its author has named the edition.
    Named,
    /// Its package follows the edition, but its author may not know that.
    Assumed,
    /// It has no package, and so spells its own times.
    WithoutPackage,
    /// Its package is of a release before 0.2.0, and follows the older rules.
    OlderRules,
}

/// Notes the edition if the tables are admitted, as a write of the present entry.
pub(crate) fn follow(sql: &Sql, is_admitted: bool) -> Result<()> {
    if is_admitted && !is_noted(&sql.db)? {
        sql.change("UPDATE outrigger_facts SET edition = ?", params![KNOWN])?;
    }
    Ok(())
}

/// Whether the last entry that has run had the edition.
pub(crate) fn is_noted(db: &Connection) -> Result<bool> {
    let has_column = db.table_exists(Some("main"), "outrigger_facts")?
        && db.column_exists(Some("main"), "outrigger_facts", "edition")?;
    let select = "SELECT 1 FROM outrigger_facts WHERE edition NOT NULL";
    Ok(has_column && db.prepare(select)?.exists([])?)
}

/// Whether an entry has run, and the last one had no edition.
pub(crate) fn is_lacking(db: &Connection) -> Result<bool> {
    let has_run = db.prepare("SELECT 1 FROM outrigger_position WHERE time_ms > 0")?.exists([])?;
    Ok(has_run && !is_noted(db)?)
}

/// Returns what gets the tables admitted for such a program. Without `old_times`, nobody has looked for them yet.
pub(crate) fn step(claim: Claim, old_times: Option<&OldTimes>) -> String {
    const NAME_IT: &str = "the program has run without the edition, and its rules must not change unnoticed. \
        Read docs/reference/editions.md, give the App edition=2027 (in TypeScript, edition: 2027)";

    match (claim, old_times.filter(|it| !it.is_empty())) {
        (Claim::Named, None) => "the leader is reading the tables for the edition. Try again. \
             If this lasts, `outrigger status --all` has the step"
            .to_owned(),
        (Claim::Named, Some(migration)) => format!(
            "the edition {KNOWN} needs a new migration that converts the stored times, because comparisons would miss \
             those of the older form. Add this one, as docs/reference/editions.md explains, and run `outrigger upgrade`:{migration}"
        ),
        (_, None) => format!("{NAME_IT}, and run `outrigger upgrade`"),
        (_, Some(migration)) => format!(
            "{NAME_IT}, add this migration for the stored times, and run `outrigger upgrade`:{migration}"
        ),
    }
}

/// Returns what the program of the running node in this directory needs, if its tables lack the edition.
///
/// # Errors
/// The tables cannot be read.
pub fn step_to_edition(node: &Path) -> Result<Option<String>> {
    let db = Connection::open_with_flags(disk::file_of(node), OpenFlags::SQLITE_OPEN_READ_ONLY)?;
    if !is_lacking(&db)? {
        return Ok(None);
    }
    Ok(Some(step(Claim::Assumed, Some(&OldTimes::find(&db, true)?))))
}
