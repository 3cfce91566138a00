//! The file of the tables: its format, and its replacement by another file.
//!
//! A file is replaced in two steps, because its WAL would damage the new one. The new file first gets the
//! name [`NEXT`], and from then on it counts. Queries that run meanwhile end on the old file.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use checked_pages::Pages;
use rusqlite::Connection;

use super::OPENING;
use super::vacuum::{TEMPORARY, remove_temporary};
use crate::machine::{LogId, MachineError};
use crate::os::files::{create_directory, sync_directory};
use crate::tables::sql::{FILE, Sql, failure};

/// The formats, as `user_version`. The second has the same tables, and a checksum in each page.
const UNCHECKED: u32 = 1;
pub(crate) const CHECKED: u32 = 2;
/// "Otrg".
const APPLICATION_ID: u32 = 0x4f74_7267;
const SCHEMA: &str = include_str!("schema.sql");
const NEXT: &str = "next.sqlite";

/// Returns the file of the tables in this directory, after it has tidied up behind a crash.
pub(crate) fn find_or_create(directory: &Path) -> Result<PathBuf, MachineError> {
    create_directory(directory).map_err(MachineError::storage(OPENING))?;
    remove_temporary(directory);
    finish_replacement(directory).map_err(MachineError::storage(OPENING))?;

    let path = directory.join(FILE);
    let is_missing = match path.metadata() {
        Ok(file) => file.len() == 0,
        Err(error) if error.kind() == ErrorKind::NotFound => true,
        Err(error) => return Err(MachineError::storage(OPENING)(error)),
    };
    if is_missing {
        let new = directory.join(format!("{TEMPORARY}new"));
        create(&new).map_err(failure(OPENING))?;
        replace_by(&new).map_err(MachineError::storage(OPENING))?;
    }
    Ok(path)
}

/// Only `VACUUM INTO` can make a file whose pages have room for checksums.
fn create(path: &Path) -> rusqlite::Result<()> {
    let db = Connection::open_in_memory()?;
    add_own_tables(&db)?;
    db.pragma_update(None, "user_version", CHECKED)?;
    db.execute("VACUUM INTO ?", [checked_pages::new_file(path)]).map(drop)
}

/// Returns the pages of a file, if these have checksums.
pub(crate) fn check_format(sql: &Sql, path: &Path) -> Result<Option<Arc<Pages>>, MachineError> {
    let doing = OPENING;
    let format = sql.db.pragma_query_value(None, "user_version", |row| row.get(0));
    match (format.map_err(failure(doing))?, Pages::of(path)) {
        // An earlier release has stopped before its first commit.
        (0, None) => add_own_tables(&sql.db).map(|()| None).map_err(failure(doing)),
        (UNCHECKED, pages @ None) | (CHECKED, pages @ Some(_)) => Ok(pages),
        (format @ ..=CHECKED, _) => {
            let what = format!("the header of the file does not fit its format {format}");
            Err(MachineError::Damaged { doing, what })
        }
        (format, _) => Err(MachineError::UnknownFormat(format!(
            "the tables have format {format}, and this release reads up to format {CHECKED}. Use a newer one"
        ))),
    }
}

/// Adds the node's tables to a file without checksums, such as the copy of an export.
pub(crate) fn add_own_tables(db: &Connection) -> rusqlite::Result<()> {
    let pragmas =
        format!("PRAGMA application_id = {APPLICATION_ID}; PRAGMA user_version = {UNCHECKED}");
    db.execute_batch(&format!("BEGIN; {SCHEMA} {pragmas}; COMMIT"))
}

/// Lets a closed file in the same directory take the place of the present one, durably.
pub(crate) fn replace_by(new: &Path) -> io::Result<()> {
    let directory = new.with_file_name("");
    File::open(new)?.sync_all()?;
    fs::rename(new, directory.join(NEXT))?;
    sync_directory(&directory)?;
    finish_replacement(&directory)
}

fn finish_replacement(directory: &Path) -> io::Result<()> {
    if !fs::exists(directory.join(NEXT))? {
        return Ok(());
    }
    // The file goes first: a connection to a file that is gone leaves the names of the others alone.
    for end in [""].into_iter().chain(checked_pages::COMPANIONS) {
        match fs::remove_file(directory.join(format!("{FILE}{end}"))) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
    }
    sync_directory(directory)?;
    fs::rename(directory.join(NEXT), directory.join(FILE))?;
    sync_directory(directory)
}

pub(crate) fn store_position(sql: &Sql, applied: LogId, time_ms: u64) -> rusqlite::Result<()> {
    let values = [applied.term, applied.index, time_ms].map(u64::cast_signed);
    sql.own("UPDATE outrigger_position SET term = ?, entry = ?, time_ms = ?")?
        .execute(values)
        .map(drop)
}
