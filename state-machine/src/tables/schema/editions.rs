//! An *edition* is the set of rules that a program asks for. A program without one keeps the rules of its release.
//!
//! Most of these rules are in the libraries. The node notes the edition, so that a workflow can keep the one with which it
//! began, and refuses it over times that are stored as a program without it writes them.

use protocol::internal::EDITIONS_LEVEL;
use protocol::level::Level;
use rusqlite::{Result, params};

use crate::machine::MachineError;
use crate::tables::import::shape::{Column, Shape};
use crate::tables::sql::{Sql, failure, quoted};

pub(crate) const KNOWN: u16 = 2027;
const TIME: &str =
    "[0-9][0-9][0-9][0-9]-[01][0-9]-[0-3][0-9] [0-2][0-9]:[0-5][0-9]:[0-5][0-9].[0-9][0-9][0-9]";
/// Most columns that one statement looks at, and that an error names.
const COLUMNS_AT_A_TIME: usize = 500;
const NAMED_COLUMNS: usize = 8;

/// Gives the tables what level 13 needs, and notes the edition of the program, as writes of the present entry.
pub(crate) fn follow(sql: &Sql, edition: Option<u16>) -> Result<()> {
    if !sql.has_editions() {
        add_columns(sql)?;
        if let Some(journal) = sql.journal.borrow_mut().as_mut() {
            journal.writes.adds_editions = true;
        }
    }
    if stored(sql)? != edition {
        sql.change("UPDATE outrigger_facts SET edition = ?", params![edition])?;
    }
    Ok(())
}

pub(crate) fn add_columns(sql: &Sql) -> Result<()> {
    sql.extend_own_tables(include_str!("editions.sql"))
}

fn stored(sql: &Sql) -> Result<Option<u16>> {
    if !sql.has_editions() {
        return Ok(None);
    }
    sql.own("SELECT edition FROM outrigger_facts")?.query_one([], |row| row.get(0))
}

/// Whether the program has an edition that these tables have not admitted yet.
pub(crate) fn is_new(sql: &Sql, edition: Option<u16>) -> Result<bool> {
    Ok(edition.is_some() && stored(sql)?.is_none())
}

/// Call it after the migrations, which may have converted the times. It reads all rows once, when the edition is new.
pub(crate) fn admit(
    sql: &Sql,
    (edition, may_have_models): (u16, bool),
    level: Level,
    can_go_back: bool,
) -> Result<(), MachineError> {
    let unreadable = failure("looking for stored times");
    // Without a version to go back to, a refusal would outlast the level. The library fails each command meanwhile.
    if level < EDITIONS_LEVEL && can_go_back {
        return Err(MachineError::Program(format!(
            "the edition {edition} needs level {EDITIONS_LEVEL}: upgrade all nodes, and release the level if you hold it"
        )));
    }
    let look = || {
        let is_due = level >= EDITIONS_LEVEL && stored(sql)?.is_none();
        is_due
            .then(|| columns_with_old_times(sql, may_have_models))
            .transpose()
            .map(Option::unwrap_or_default)
    };
    let mut found = look().map_err(unreadable)?;
    if found.len() > NAMED_COLUMNS {
        let more = found.split_off(NAMED_COLUMNS).len();
        found.push(format!("{more} more columns"));
    }
    if found.is_empty() {
        return Ok(());
    }
    Err(MachineError::Program(format!(
        "the edition {edition} needs a new migration that converts the stored times, as docs/reference/editions.md shows. \
         Comparisons would miss the times of the older form in {}",
        found.join(", ")
    )))
}

/// The older form has six digits after the seconds also if they end with zeros, and `Z` if the time has a zone.
/// A model of `sqlalchemy` writes six digits with and without the edition, so its columns may have them.
fn columns_with_old_times(sql: &Sql, may_have_models: bool) -> Result<Vec<String>> {
    let mut found = Vec::new();
    let tables = "SELECT name FROM pragma_table_list WHERE schema = 'main' AND type = 'table' \
                  AND name NOT GLOB 'sqlite_*' AND name NOT GLOB 'outrigger_*' ORDER BY name";
    for table in sql.texts(tables)? {
        let Some(shape) = Shape::of(&sql.db, &table)? else { continue };
        let (is_of_model, columns) =
            (may_have_models && shape.is_of_model(&sql.db)?, shape.columns);
        for columns in columns.chunks(COLUMNS_AT_A_TIME) {
            let has_one = |Column { name, declared, .. }: &Column| {
                format!(
                    "max(octet_length({it}) IN (26, 27) AND typeof({it}) = 'text' \
                     AND ({it} GLOB '{TIME}[0-9][0-9][0-9]Z' OR {it} GLOB '{TIME}000' AND {is_plain})) IS 1",
                    it = quoted(name),
                    is_plain = u8::from(!is_of_model || !declared.eq_ignore_ascii_case("DATETIME"))
                )
            };
            let tests: Vec<_> = columns.iter().map(has_one).collect();
            let select = format!("SELECT {} FROM {}", tests.join(", "), quoted(&table));
            sql.db.query_one(&select, [], |row| {
                for (at, Column { name, .. }) in columns.iter().enumerate() {
                    found.extend(row.get::<_, bool>(at)?.then(|| format!("{table}.{name}")));
                }
                Ok(())
            })?;
        }
    }
    Ok(found)
}
