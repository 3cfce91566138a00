//! Syncs the tables, and lets them go on in another file: after a restore or a purge.

use std::io;
use std::path::Path;
use std::sync::atomic::Ordering;

use protocol::level::Level;
use rusqlite::Connection;

use super::{Admission, Tables};
use crate::machine::{LogId, MachineError, RestoreFailure};
use crate::os::files::sync_directory;
use crate::tables::old_levels::pages;
use crate::tables::schema::{editions, migrations};
use crate::tables::sql::{Semantics, Sql, failure};
use crate::tables::storage::{OPENING, file::store_position};
use crate::tables::work;

impl Tables {
    fn load(&mut self) -> rusqlite::Result<()> {
        let position = "SELECT term, entry, time_ms FROM outrigger_position";
        let (term, index, time_ms) =
            self.sql.own(position)?.query_one([], |row| <(i64, i64, i64)>::try_from(row))?;
        self.applied = LogId { term: term.cast_unsigned(), index: index.cast_unsigned() };
        self.time_ms = time_ms.cast_unsigned();
        self.storage.is_purged = false;
        self.admission = Admission::of(&self.sql.db)?;
        self.sql.note_schema()?;
        self.database().note_schema();
        self.agenda.wake_at_ms = work::next_due(&self.sql)?;
        self.agenda.effects = work::count_effects(&self.sql)?;
        self.replay_checks.look(&self.sql)
    }

    /// Call it when the writer has opened another file.
    pub(super) fn begin_with_file(&mut self, doing: &'static str) -> Result<(), MachineError> {
        self.load().and_then(|()| self.remember()).map_err(failure(doing))?;
        self.force_sync()?;
        sync_directory(&self.database().path.with_file_name(""))
            .map_err(MachineError::storage(doing))
    }

    /// Lets a closed file in the same directory take the place of the present one, durably.
    pub(crate) fn replace_file(&mut self, new: &Path) -> Result<(), MachineError> {
        let was_tended = self.storage.replace(&mut self.sql, new)?;
        self.begin_with_file("replacing the tables")?;
        if was_tended { self.tend() } else { Ok(()) }
    }

    pub(crate) fn tend(&mut self) -> Result<(), MachineError> {
        self.storage.tend(&mut self.sql)
    }

    /// Call it now and then, also while no entry comes.
    pub(crate) fn check_files(&self) -> Result<(), MachineError> {
        self.storage.check()?;
        self.database().give_room_back(&self.sql).map_err(failure("shrinking the WAL"))
    }

    /// Lets SQLite sort and keep its savepoints on this disk. That holds for the whole process.
    pub(crate) fn take_temporary_files(&self) -> Result<(), MachineError> {
        let directory = self.database().path.with_file_name("");
        let Some(directory) = directory.to_str() else { return Ok(()) };
        let set = Connection::open_in_memory()
            .and_then(|it| it.pragma_update(None, "temp_store_directory", directory));
        set.map_err(failure(OPENING))
    }

    /// Lets rows without `ORDER BY` come in reverse. A new index or release of SQLite could do that.
    pub(crate) fn reverse_rows(&self) -> Result<(), MachineError> {
        self.database().reverses_rows.store(true, Ordering::Relaxed);
        self.sql.reverse_rows().map_err(failure(OPENING))
    }

    pub(crate) fn durable_index(&self) -> u64 {
        self.storage.syncer.durable_index()
    }

    pub(crate) fn begin_sync(&mut self) -> Result<(), MachineError> {
        self.storage.syncer.begin_sync(self.applied.index)
    }

    pub(crate) fn sync(&mut self) -> Result<(), MachineError> {
        if self.durable_index() < self.applied.index { self.force_sync() } else { Ok(()) }
    }

    fn force_sync(&mut self) -> Result<(), MachineError> {
        self.undo().map_err(failure("syncing the tables"))?;
        self.storage.force_sync(&self.sql, self.applied.index)
    }

    /// Takes the level that the next batch names.
    pub(crate) fn note_level(&mut self, level: Level) {
        self.level = level;
    }

    /// The inner error has left the tables as they were.
    pub(crate) fn purge(&mut self) -> Result<io::Result<()>, MachineError> {
        self.undo().map_err(failure("purging the tables"))?;
        let new = self.storage.purged(&self.sql)?;
        if let Ok(new) = &new {
            self.replace_file(new)?;
            self.storage.is_purged = true;
        }
        Ok(new.map(drop))
    }

    pub(crate) fn finish_restore(&mut self, applied: LogId) -> Result<(), RestoreFailure> {
        let prepared = self.storage.received()?.and_then(|it| self.prepare(&it, applied));
        let prepared = prepared.and_then(|is_behind| {
            pages::add_checksums(&self.storage.restored()).map(|()| is_behind)
        });
        let prepared = prepared.inspect_err(|_| self.storage.abandon_restore());
        let is_behind = prepared.map_err(|error| match error {
            MachineError::Storage { .. } => RestoreFailure::CannotStore(error),
            MachineError::Damaged { what: reason, .. } | MachineError::UnknownFormat(reason) => {
                RestoreFailure::BadSnapshot(reason)
            }
            MachineError::Program(_) => error.into(),
        })?;
        self.undo().map_err(failure("restoring the tables"))?;
        self.replace_file(&self.storage.restored())?;
        self.is_behind = is_behind;
        self.stuck.clear();
        Ok(())
    }

    /// Returns whether the tables of a snapshot lack a migration of the program. These are run and undone
    /// here, so that no node is ready for a version that cannot take over the data.
    fn prepare(&self, sql: &Sql, applied: LogId) -> Result<bool, MachineError> {
        let (doing, is_scratch) = ("reading a snapshot", self.storage.is_scratch);
        let time_ms =
            sql.db.query_one("SELECT time_ms FROM outrigger_position", [], |row| row.get(0));
        let time_ms = time_ms.map(i64::cast_unsigned).map_err(failure(doing))?;
        sql.level.set(self.level);
        let pending =
            migrations::Pending::of(sql, &self.declaration, self.checked_migrations.unchecked())?
                .at_switch(self.checked_migrations);
        // The log has them, and before them perhaps the repair of the data at which they would fail now.
        if is_scratch || !Semantics::of(self.level).logs_writes {
            pending.try_out(time_ms)?;
        }
        // A node finds this out at the first entry of the version, when commands wait.
        if is_scratch && editions::is_lacking(&sql.db).map_err(failure(doing))? {
            pending.try_at(time_ms, || self.check_version(&sql.db))?;
        }
        store_position(sql, applied, time_ms).map_err(failure(doing))?;
        Ok(!pending.is_empty())
    }
}
