//! An *export* is a plain file of SQLite with the program's tables and `outrigger_migrations`. It is made from
//! the tables in a snapshot, and a test can begin with it.
//!
//! Any SQLite must understand the file, so [its schema](plain) lacks what needs our functions. The real schema is then
//! kept as data, and the copy for a test [gets it back](objects).

mod clauses;
mod objects;
mod plain;
mod portable;

use std::fs::{self, File};
use std::io;
use std::path::Path;

use rusqlite::Connection;
use rusqlite::config::DbConfig;

use crate::machine::MachineError;
use crate::tables::old_levels::pages;
use crate::tables::schema::migrations;
use crate::tables::sql::{Sql, failure, quoted, searches};
use crate::tables::storage::cut_kind;
use crate::tables::storage::{file, vacuum};

const DOING: &str = "exporting the tables";
/// The tables of the node that an export keeps, because later migrations depend on them. Only the first always exists.
const KEPT: [&str; 4] = [
    "outrigger_migrations",
    "outrigger_definitions",
    "outrigger_rewritten_migrations",
    objects::REAL,
];
const OF_NODE: &str =
    "SELECT name FROM sqlite_schema WHERE type = 'table' AND name GLOB 'outrigger_*'";

/// Why there is no export, or why a test cannot begin with one.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    /// The snapshot is of the store, or of a program that owns its state.
    #[error("only a program with tables can be exported")]
    NoTables,
    /// The snapshot is older than the first migration.
    #[error("no migration has run yet, so there are no tables")]
    NotMigrated,
    /// The file is something else.
    #[error("it is no file of `outrigger export`")]
    NoExport,
    /// It cannot be read or written.
    #[error(transparent)]
    File(#[from] io::Error),
    /// SQLite has failed.
    #[error(transparent)]
    Tables(#[from] MachineError),
}

impl From<rusqlite::Error> for ExportError {
    fn from(error: rusqlite::Error) -> Self {
        Self::Tables(failure(DOING)(error))
    }
}

/// Opens the tables in the body of a snapshot, which is of no use afterwards.
pub(crate) fn open_body(body: &Path) -> Result<Sql, ExportError> {
    if !cut_kind(File::options().read(true).write(true).open(body)?)? {
        return Err(ExportError::NoTables);
    }
    let sql = Sql::existing(body)?;
    sql.db.execute_batch("PRAGMA synchronous = OFF")?;
    file::check_format(&sql, body)?;
    Ok(sql)
}

/// Writes an export to an empty file. `body` has the body of a snapshot, and is of no use afterwards.
/// Returns a line for each part of the schema that is left out, or has become plain values.
///
/// # Errors
/// The snapshot has no tables or is damaged, or the disk fails.
pub fn export(body: &Path, to: &Path) -> Result<Vec<String>, ExportError> {
    let sql = open_body(body)?;
    if migrations::count_done(&sql.db)? == 0 {
        return Err(ExportError::NotMigrated);
    }
    sql.db.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY, false)?;
    // A view that asks for the time gets the moment of the export.
    let position = "SELECT entry, time_ms FROM outrigger_position";
    let (index, time_ms): (i64, i64) = sql.db.query_one(position, [], |row| row.try_into())?;
    sql.guard().enter((index.cast_unsigned(), time_ms.cast_unsigned()), None, None);

    for name in sql.texts(OF_NODE)?.iter().filter(|name| !KEPT.contains(&name.as_str())) {
        sql.db.execute_batch(&format!("DROP TABLE {}", quoted(name)))?;
    }
    migrations::forget_texts(&sql)?;
    searches::forget_deleted(&sql)?;
    let notes = plain::make_plain(&sql.db)?;

    // It copies only rows, so no free page comes along. The new pages have no room for checksums.
    let uri = checked_pages::uri(to);
    vacuum::in_steps(sql, &(uri + "?vfs=unix&reserve=0"), File::open(to)?.into(), File::sync_data)?;
    Connection::open(to)?.execute_batch("PRAGMA user_version = 0; PRAGMA application_id = 0")?;
    Ok(notes)
}

/// Returns the tables of an export that stand for views. Another file of SQLite has none.
pub(crate) fn stored_views(db: &Connection) -> rusqlite::Result<Vec<String>> {
    let real = objects::saved_real(db)?.unwrap_or_default();
    Ok(real.into_iter().filter(|object| object.kind == "view").map(|view| view.name).collect())
}

/// Makes a file for tables that begin with an export. It has no timers, effects and keys.
pub(super) fn copy_for_test(export: &Path, copy: &Path) -> Result<(), ExportError> {
    // Not `fs::copy`, which would keep a file read-only.
    io::copy(&mut File::open(export)?, &mut File::create(copy)?)?;
    let is_export = |names: Vec<String>| {
        names.iter().any(|name| name == KEPT[0])
            && names.iter().all(|name| KEPT.contains(&name.as_str()))
    };
    let Some(sql) = Sql::existing(copy).ok().filter(|sql| sql.texts(OF_NODE).is_ok_and(is_export))
    else {
        drop(fs::remove_file(copy));
        return Err(ExportError::NoExport);
    };

    if let Some(real) = objects::saved_real(&sql.db)? {
        objects::loosen(&sql.db)?;
        objects::change_to(&sql.db, &real)?;
        sql.db.execute(&format!("DROP TABLE {}", objects::REAL), [])?;
    }
    file::add_own_tables(&sql.db)?;
    drop(sql);
    Ok(pages::add_checksums(copy)?)
}
