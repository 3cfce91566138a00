//! An *export* is a plain file of SQLite with the program's tables and `outrigger_migrations`. It is made from
//! the tables in a snapshot, and a test can begin with it.

use std::fmt::Write;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use rusqlite::Connection;

use super::copies::KIND;
use super::sql::{Sql, failure, quoted};
use super::{Tables, file, migrations, tokens};
use crate::machine::MachineError;

const DOING: &str = "exporting the tables";

/// Why there is no export, or why a test cannot begin with one.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    /// The snapshot is of the store, or of a program that owns its state.
    #[error("only a program with tables can be exported")]
    NoTables,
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

/// Writes an export to an empty file. `body` has the body of a snapshot, and is of no use afterwards.
///
/// # Errors
/// The snapshot has no tables or is damaged, or the disk fails.
pub fn export(body: &Path, to: &Path) -> Result<(), ExportError> {
    let opened = File::options().read(true).write(true).open(body)?;
    let (end, mut kind) = (opened.metadata()?.len().saturating_sub(1), [0]);
    if opened.read_exact_at(&mut kind, end).is_err() || kind != KIND {
        return Err(ExportError::NoTables);
    }
    opened.set_len(end)?;
    drop(opened);
    let sql = Sql::existing(body)?;
    sql.db.execute_batch("PRAGMA synchronous = OFF")?;
    file::create_or_check(&sql, body)?;
    let of_node = "SELECT name FROM sqlite_schema WHERE type = 'table' AND name GLOB 'outrigger_*' AND name <> 'outrigger_migrations'";
    for name in sql.texts(of_node)? {
        sql.db.execute_batch(&format!("DROP TABLE {}", quoted(&name)))?;
    }
    migrations::forget_texts(&sql)?;
    // The index of a search keeps the words of deleted rows until it is written anew.
    let searches = "SELECT substr(name, 1, length(name) - 5) FROM pragma_table_list WHERE type = 'shadow' AND name GLOB '*_data'";
    for name in sql.texts(searches)? {
        let mut select = sql.own("SELECT sql FROM sqlite_schema WHERE name = ?")?;
        let create: String = select.query_one([&name], |row| row.get(0))?;
        let order = if has_own_content(&create) { "rebuild" } else { "optimize" };
        let name = quoted(&name);
        sql.db.execute(&format!("INSERT INTO {name} ({name}) VALUES (?)"), [order])?;
    }
    // It copies only rows, so no free page comes along. The new pages have no room for checksums.
    let mut uri = "file:".to_owned();
    to.as_os_str().as_encoded_bytes().iter().for_each(|byte| _ = write!(uri, "%{byte:02x}"));
    sql.db.execute("VACUUM INTO ?", [uri + "?vfs=unix&reserve=0"])?;
    Ok(Connection::open(to)?.execute_batch("PRAGMA user_version = 0; PRAGMA application_id = 0")?)
}

/// Whether the statement that has made a search lacks the option `content`.
fn has_own_content(create: &str) -> bool {
    let code: Vec<_> = tokens::code(create).collect();
    !code.array_windows().any(|[option, sign]| option.is(&["content"]) && sign.is(&["="]))
}

impl Tables {
    /// Replaces these tables by a copy of an export. It has no timers, effects and keys.
    pub(super) fn begin_with_export(&mut self, export: &Path) -> Result<(), ExportError> {
        let copy = self.database.path.with_file_name("copy-export");
        // Not `fs::copy`, which would keep a file read-only.
        io::copy(&mut File::open(export)?, &mut File::create(&copy)?)?;
        let db = Connection::open(&copy)?;
        let names = "SELECT group_concat(name) FROM sqlite_schema WHERE name GLOB 'outrigger_*'";
        if db.query_one(names, [], |row| row.get(0)) != Ok("outrigger_migrations".to_owned()) {
            drop(fs::remove_file(copy));
            return Err(ExportError::NoExport);
        }
        file::create(&db)?;
        drop(db);
        Ok(self.replace_file(&copy)?)
    }
}
