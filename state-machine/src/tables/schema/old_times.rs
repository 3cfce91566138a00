//! Finds the times that a package has stored without the edition, and writes the migration that converts them.
//!
//! The older form is `2026-01-01 12:00:00.000000Z`: it has six digits after the seconds also if they end with zeros, and
//! `Z` if the time has a zone. SQL takes that text for later than the same time as the edition spells it.

use std::fmt;

use rusqlite::{Connection, Result};

use crate::tables::import::shape::{self, Column, Shape};
use crate::tables::sql::quoted;

const MILLISECONDS: &str =
    "[0-9][0-9][0-9][0-9]-[01][0-9]-[0-3][0-9] [0-2][0-9]:[0-5][0-9]:[0-5][0-9].[0-9][0-9][0-9]";
/// Most columns that one statement looks at.
const COLUMNS_AT_A_TIME: usize = 500;
/// Most columns that a migration converts, so that its text fits into each error.
const MAX_CONVERTED: usize = 200;

/// The columns that have a time in the older form, each with its table.
#[derive(Debug)]
pub(crate) struct OldTimes(Vec<(String, String)>);

impl OldTimes {
    /// Reads all rows, because nothing records which columns have times.
    pub(crate) fn find(db: &Connection, may_have_models: bool) -> Result<Self> {
        let mut found = Vec::new();
        for table in shape::names(db)? {
            let Some(shape) = Shape::of(db, &table)?.filter(|it| !it.is_search) else { continue };
            let is_of_model = may_have_models && shape.is_of_model(db)?;

            for columns in shape.columns.chunks(COLUMNS_AT_A_TIME) {
                let tests: Vec<_> =
                    columns.iter().map(|it| has_old_time(it, is_of_model)).collect();
                let select = format!("SELECT {} FROM {}", tests.join(", "), quoted(&table));
                db.query_one(&select, [], |row| {
                    for (at, column) in columns.iter().enumerate() {
                        if row.get(at)? {
                            found.push((table.clone(), column.name.clone()));
                        }
                    }
                    Ok(())
                })?;
            }
        }
        Ok(Self(found))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// A model of SQLAlchemy writes six digits with and without the edition, so its columns may have them.
fn has_old_time(column: &Column, is_of_model: bool) -> String {
    let name = quoted(&column.name);
    let is_plain = u8::from(!is_of_model || !column.declared.eq_ignore_ascii_case("DATETIME"));
    format!(
        "max(octet_length({name}) IN (26, 27) AND typeof({name}) = 'text' \
         AND ({name} GLOB '{MILLISECONDS}[0-9][0-9][0-9]Z' OR {name} GLOB '{MILLISECONDS}000' AND {is_plain})) IS 1"
    )
}

/// The migration, with a line for each column. It changes only the times with six digits after the seconds.
impl fmt::Display for OldTimes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (table, column) in self.0.iter().take(MAX_CONVERTED) {
            let table = quoted(table);
            let time = quoted(column);
            write!(
                f,
                "\nUPDATE {table} SET {time} = substr({time}, 1, CASE WHEN {time} GLOB '*.000000*' THEN 19 \
                 WHEN {time} GLOB '*.???000*' THEN 23 ELSE 26 END) WHERE rtrim({time}, 'Z') GLOB '????-??-?? ??:??:??.??????';"
            )?;
        }
        match self.0.len().saturating_sub(MAX_CONVERTED) {
            0 => Ok(()),
            more => write!(f, "\n-- The next `outrigger upgrade` names {more} more columns."),
        }
    }
}
