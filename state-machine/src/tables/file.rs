//! The file of the tables: its format, connections to it, and its replacement by another file.
//!
//! A file is replaced in two steps, because its WAL would damage the new one. The new file first gets the
//! name [`NEXT`], and from then on it counts. Queries that run meanwhile end on the old file.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use checked_pages::Pages;
use rusqlite::{Connection, FileControl};

use super::sql::{Sql, failure};
use super::{Database, FILE, Tables};
use crate::files::sync_directory;
use crate::machine::MachineError;
use crate::mutex::locked;

/// The formats, as `user_version`. The second has the same tables, and a checksum in each page.
const UNCHECKED: u32 = 1;
pub(super) const CHECKED: u32 = 2;
/// "Otrg".
const APPLICATION_ID: u32 = 0x4f74_7267;
const SCHEMA: &str = include_str!("schema.sql");
const NEXT: &str = "next.sqlite";

/// New tables have the first format, because the cluster may have nodes that know no other.
/// Returns their pages, if these have checksums.
pub(super) fn create_or_check(sql: &Sql, path: &Path) -> Result<Option<Arc<Pages>>, MachineError> {
    let doing = "opening the tables";
    let format = sql.db.pragma_query_value(None, "user_version", |row| row.get(0));
    match (format.map_err(failure(doing))?, Pages::of(path)) {
        (0, None) => create(&sql.db).map(|()| None).map_err(failure(doing)),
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

/// Adds the node's tables to a new file, or to the copy of an export.
pub(super) fn create(db: &Connection) -> rusqlite::Result<()> {
    let marks =
        format!("PRAGMA application_id = {APPLICATION_ID}; PRAGMA user_version = {UNCHECKED}");
    db.execute_batch(&format!("BEGIN; {SCHEMA} {marks}; COMMIT"))
}

/// Call it before the tables are opened.
pub(super) fn finish_replacement(directory: &Path) -> io::Result<()> {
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

impl Database {
    /// Returns a connection to the present file: the known one, unless its file was replaced.
    pub(super) fn connect(&self, known: Option<Sql>) -> rusqlite::Result<Sql> {
        if let Some(sql) = known {
            let mut has_moved = 0;
            sql.db.file_control(Some(c"main"), FileControl::HasMoved(&mut has_moved))?;
            if has_moved == 0 {
                return Ok(sql);
            }
        }
        let ours = locked(&self.file);
        if ours.as_ref().is_some_and(|file| !self.check_name(file, &self.path)) {
            let gone = rusqlite::ffi::Error::new(libsqlite3_sys::SQLITE_CANTOPEN);
            return Err(rusqlite::Error::SqliteFailure(gone, self.damage.get().cloned()));
        }
        let sql = Sql::existing(&self.path)?;
        // The first read opens the WAL, by its name.
        sql.db.query_one("PRAGMA user_version", [], |_| Ok(()))?;
        Ok(sql)
    }

    /// Returns whether an open file still has its name. Otherwise that is damage.
    pub(super) fn check_name(&self, file: &File, path: &Path) -> bool {
        let is_gone = is_gone(file, path);
        if is_gone {
            self.damage.get_or_init(|| format!("{} was deleted or replaced", path.display()));
        }
        !is_gone
    }

    /// Returns the present file, for reads and syncs past SQLite.
    pub(super) fn open_file(&self) -> io::Result<Arc<File>> {
        let mut file = locked(&self.file);
        let open = file.take().map_or_else(|| File::open(&self.path).map(Arc::new), Ok)?;
        Ok(Arc::clone(file.insert(open)))
    }
}

impl Tables {
    pub(super) fn format(&self) -> u32 {
        if self.pages.is_some() { CHECKED } else { UNCHECKED }
    }

    /// Lets a closed file in the same directory take the place of the present one, durably.
    pub(super) fn replace_file(&mut self, new: &Path) -> Result<(), MachineError> {
        let (doing, database) = ("replacing the tables", Arc::clone(&self.database));
        let (was_tended, directory) = (self.watch.take().is_some(), new.with_file_name(""));
        drop(self.reader.take());
        let mut file = locked(&database.file);
        let rename = || {
            File::open(new)?.sync_all()?;
            fs::rename(new, directory.join(NEXT))?;
            sync_directory(&directory)?;
            finish_replacement(&directory)
        };
        rename().map_err(MachineError::storage(doing))?;
        self.sql = Sql::writer(&database.path).map_err(failure(doing))?;
        self.pages = create_or_check(&self.sql, &database.path)?;
        *file = None;
        drop(file);
        if database.reverses_rows.load(Ordering::Relaxed) {
            self.reverse_rows()?;
        }
        self.load().map_err(failure(doing))?;
        self.force_sync()?;
        sync_directory(&directory).map_err(MachineError::storage(doing))?;
        if was_tended { self.tend() } else { Ok(()) }
    }
}

/// Another error, such as a lack of memory, says nothing about the file.
fn is_gone(file: &File, path: &Path) -> bool {
    match (file.metadata(), fs::metadata(path)) {
        (Ok(open), Ok(named)) => (open.dev(), open.ino()) != (named.dev(), named.ino()),
        (_, Err(error)) => error.kind() == ErrorKind::NotFound,
        (Err(_), Ok(_)) => false,
    }
}
