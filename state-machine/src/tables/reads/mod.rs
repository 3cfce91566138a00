//! What other threads read, on connections of their own: `queries`, the `cursors` of operators, and the `queues` for monitors.
//! `wal` lets the WAL start again between these reads.

mod cursors;
pub(super) mod queries;
mod queues;
pub(super) mod wal;

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, OnceLock, atomic::AtomicBool};

use protocol::tables::{functions::Functions, live::Written};
use rusqlite::FileControl;
use tokio::sync::watch;

pub(crate) use self::queries::{Reader, query_failed};
use super::sql::{Sql, live::Announcer};
use super::work::numbers::Numbers;
use crate::machine::tables::Observed;
use crate::os::mutex::locked;

/// The file, for other threads.
#[derive(Debug, Default)]
pub(crate) struct Database {
    pub(crate) path: PathBuf,
    /// To sync and search it. It outlives the connections, because closing it would drop their locks.
    /// The lock is held while the file is replaced.
    pub(super) file: Mutex<Option<Arc<File>>>,
    /// What another thread has found.
    pub(super) damage: OnceLock<String>,
    /// For `outrigger check`: whether rows without `ORDER BY` come in reverse.
    pub(super) reverses_rows: AtomicBool,
    readers: wal::Readers,
    /// Each snapshot, comparison and cursor has a clone while it reads.
    pub(super) copying: Arc<()>,
    cursors: cursors::Cursors,
    /// Counts migrations and restores. A query of a new version waits for them.
    schemas: Mutex<u64>,
    new_schema: Condvar,
    pub(super) announcer: Announcer,
    pub(crate) numbers: Numbers,
    queues: queues::Counting,
}

impl Database {
    pub(super) fn at(path: PathBuf) -> Self {
        Self { path, ..Self::default() }
    }

    pub(super) fn note_schema(&self) {
        *locked(&self.schemas) += 1;
        self.new_schema.notify_all();
        self.announcer.everything();
    }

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
        let check = || {
            if ours.as_ref().is_none_or(|file| self.check_name(file, &self.path)) {
                return Ok(());
            }
            // With this code, whoever meets the error first has the tables rebuilt.
            let gone = rusqlite::ffi::Error::new(libsqlite3_sys::SQLITE_CORRUPT);
            Err(rusqlite::Error::SqliteFailure(gone, self.damage.get().cloned()))
        };
        check()?;
        let open = Sql::existing(&self.path).and_then(|sql| {
            // The first read opens the WAL, by its name.
            sql.db.query_one("PRAGMA user_version", [], |_| Ok(())).map(|()| sql)
        });
        // The file can go between both steps.
        open.or_else(|error| check().and(Err(error)))
    }

    /// Returns whether an open file still has its name. Otherwise that is damage.
    pub(super) fn check_name(&self, file: &File, path: &Path) -> bool {
        let is_gone = is_gone(file, path);
        if is_gone {
            self.damage.get_or_init(|| format!("{} was deleted or replaced", path.display()));
        }
        !is_gone
    }

    /// Returns the present file, for reads, syncs and reservations past SQLite.
    pub(super) fn open_file(&self) -> io::Result<Arc<File>> {
        let mut file = locked(&self.file);
        let open = || File::options().read(true).write(true).open(&self.path).map(Arc::new);
        let open = file.take().map_or_else(open, Ok)?;
        Ok(Arc::clone(file.insert(open)))
    }
}

impl Observed for Database {
    fn written(&self) -> watch::Receiver<Written> {
        self.announcer.subscribe()
    }

    fn functions(self: Arc<Self>, with_queues: bool) -> Functions {
        self.numbers.with_queues(with_queues.then(|| queues::recent(&self)).flatten().as_ref())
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
