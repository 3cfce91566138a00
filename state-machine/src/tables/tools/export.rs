//! An *export* is a plain file of SQLite with the program's tables and `outrigger_migrations`. It is made from
//! the tables in a snapshot, and a test can begin with it.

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
///
/// # Errors
/// The snapshot has no tables or is damaged, or the disk fails.
pub fn export(body: &Path, to: &Path) -> Result<(), ExportError> {
    let sql = open_body(body)?;
    if migrations::count_done(&sql.db)? == 0 {
        return Err(ExportError::NotMigrated);
    }
    sql.db.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY, false)?;
    let of_node = "SELECT name FROM sqlite_schema WHERE type = 'table' AND name GLOB 'outrigger_*' AND name <> 'outrigger_migrations'";
    for name in sql.texts(of_node)? {
        sql.db.execute_batch(&format!("DROP TABLE {}", quoted(&name)))?;
    }
    migrations::forget_texts(&sql)?;
    searches::forget_deleted(&sql)?;
    // It copies only rows, so no free page comes along. The new pages have no room for checksums.
    let uri = checked_pages::uri(to);
    vacuum::in_steps(sql, &(uri + "?vfs=unix&reserve=0"), File::open(to)?.into(), File::sync_data)?;
    Ok(Connection::open(to)?.execute_batch("PRAGMA user_version = 0; PRAGMA application_id = 0")?)
}

/// Makes a file for tables that begin with an export. It has no timers, effects and keys.
pub(super) fn copy_for_test(export: &Path, copy: &Path) -> Result<(), ExportError> {
    // Not `fs::copy`, which would keep a file read-only.
    io::copy(&mut File::open(export)?, &mut File::create(copy)?)?;
    let db = Connection::open(copy)?;
    let names = "SELECT group_concat(name) FROM sqlite_schema WHERE name GLOB 'outrigger_*'";
    if db.query_one(names, [], |row| row.get(0)) != Ok("outrigger_migrations".to_owned()) {
        drop(fs::remove_file(copy));
        return Err(ExportError::NoExport);
    }
    file::add_own_tables(&db)?;
    drop(db);
    Ok(pages::add_checksums(copy)?)
}
