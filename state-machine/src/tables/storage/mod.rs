//! The file of the tables, and the threads that look after it.
//!
//! | module | content |
//! |---|---|
//! | `file` | the format of the file, its creation and its replacement |
//! | `syncs`, `checkpoints` | make the WAL of SQLite durable, and keep it short, beside the commands |
//! | `watch` | looks for damage and for deleted files, in the background |
//! | `copies`, `checksum` | snapshots, restores and comparisons |
//! | `base` | one copy of the data for all trials of a dry run |
//! | `vacuum`, `purge` | a copy of the tables, or a new file for them, that has nothing deleted |

mod base;
mod checkpoints;
pub(super) mod checksum;
mod copies;
pub(super) mod file;
mod purge;
mod syncs;
pub(super) mod vacuum;
mod watch;

use std::cell::Cell;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::{Arc, atomic::Ordering};
use std::thread::JoinHandle;

use checked_pages::Pages;

pub use self::base::share_base;
pub use self::copies::KIND;
pub(super) use self::copies::cut_kind;
use self::{syncs::Syncer, watch::Watch};
use super::reads::Database;
use super::sql::{Sql, failure};
use crate::machine::MachineError;
use crate::os::mutex::locked;

pub(super) const OPENING: &str = "opening the tables";

/// The state of the file, apart from its rows. The methods that write get the connection of the writer.
pub(crate) struct Storage {
    pages: Arc<Pages>,
    watch: Option<Watch>,
    /// Reads while the writer has a transaction open.
    reader: Cell<Option<Sql>>,
    pub(super) database: Arc<Database>,
    pub(super) syncer: Syncer,
    /// Whether these are the tables of a trial, which need not outlive their process.
    pub(crate) is_scratch: bool,
    /// Whether the file is that of a purge, and was not restored since.
    pub(crate) is_purged: bool,
    /// Whether a copy that begins at the newest snapshot may have to migrate the tables again.
    pub(crate) wants_snapshot: Cell<bool>,
    restoring: Option<File>,
    /// Copies the tables after they could not repeat a result.
    pub(super) aside: Option<JoinHandle<()>>,
}

fn pages_of(writer: &Sql, path: &Path) -> Result<Arc<Pages>, MachineError> {
    let what = "the file has lost its checksums".to_owned();
    file::check_format(writer, path)?.ok_or(MachineError::Damaged { doing: OPENING, what })
}

impl Storage {
    /// Opens a file that has checksums. Also returns the writer.
    pub(super) fn open(path: PathBuf) -> Result<(Self, Sql), MachineError> {
        let writer = Sql::writer(&path).map_err(failure(OPENING))?;
        let storage = Self {
            pages: pages_of(&writer, &path)?,
            watch: None,
            reader: Cell::default(),
            syncer: Syncer::open(&path, 0)?,
            database: Arc::new(Database::at(path)),
            is_scratch: false,
            is_purged: false,
            wants_snapshot: Cell::default(),
            restoring: None,
            aside: None,
        };
        Ok((storage, writer))
    }

    /// Lets other threads make the checkpoints, and look for damage. These tables must not be scratch.
    pub(super) fn tend(&mut self, writer: &mut Sql) -> Result<(), MachineError> {
        if self.watch.is_none() {
            checkpoints::begin(writer, &self.database)?;
            let watch = Watch::start(Arc::clone(&self.database), Arc::clone(&self.pages));
            self.watch = Some(watch.map_err(MachineError::storage(OPENING))?);
        }
        Ok(())
    }

    /// Calls `read` with another connection than the writer.
    pub(super) fn read<T>(
        &self,
        read: impl FnOnce(&Sql) -> rusqlite::Result<T>,
    ) -> rusqlite::Result<T> {
        let reader = self.database.connect(self.reader.take())?;
        let outcome = read(&reader);
        self.reader.set(Some(reader));
        outcome
    }

    /// Reports the damage that another thread has found, or its failed sync.
    pub(crate) fn check(&self) -> Result<(), MachineError> {
        self.syncer.check()?;
        let of_pages = self.pages.damage().map(ToString::to_string);
        let damaged = |what| MachineError::Damaged { doing: "reading the tables", what };
        of_pages.or_else(|| self.database.damage.get().cloned()).map(damaged).map_or(Ok(()), Err)
    }

    /// Begins with a new syncer, because a restored state can have a lower index, and another file.
    pub(super) fn force_sync(&mut self, writer: &Sql, index: u64) -> Result<(), MachineError> {
        let format = file::CHECKED;
        let commit = format!(
            "PRAGMA synchronous = FULL; PRAGMA user_version = {format}; PRAGMA synchronous = NORMAL"
        );
        writer.db.execute_batch(&commit).map_err(failure(syncs::DOING))?;
        self.syncer.sync(index)?;
        self.syncer = Syncer::open(&self.database.path, index)?;
        Ok(())
    }

    /// Lets the writer go on in a new file. Returns whether the old one was [tended](Self::tend).
    pub(super) fn replace(&mut self, writer: &mut Sql, new: &Path) -> Result<bool, MachineError> {
        let (doing, was_tended) = ("replacing the tables", self.watch.take().is_some());
        drop(self.reader.take());
        let mut open = locked(&self.database.file);
        file::replace_by(new).map_err(MachineError::storage(doing))?;
        *writer = Sql::writer(&self.database.path).map_err(failure(doing))?;
        self.pages = pages_of(writer, &self.database.path)?;
        *open = None;
        if self.database.reverses_rows.load(Ordering::Relaxed) {
            writer.reverse_rows().map_err(failure(OPENING))?;
        }
        Ok(was_tended)
    }
}
