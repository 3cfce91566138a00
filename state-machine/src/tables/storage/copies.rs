//! Snapshots, restores and comparisons. Commands go on while another thread reads the tables.
//!
//! A snapshot is a file of SQLite, and then the byte [`KIND`]. It is a [copy of the rows](super::vacuum), with their rowids, so it has nothing
//! that was deleted. Its pages are checked on each part of that way.

use std::fs::{self, File};
use std::io::{self, Cursor, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::{Builder, JoinHandle};

use protocol::internal::SCRATCH_VARIABLE;
use protocol::internal::system::punch_hole;
use protocol::large_file::{self, Paced};
use protocol::machine::versions::LOADED_LINK;

use super::checksum::{self, Checked};
use super::vacuum::{SYNC_BYTES, TEMPORARY, Temporary, Vacuum, sync_and_rest};
use super::{Storage, base, file::check_format};
use crate::machine::{
    Comparable, Equality, MachineError, NoSnapshot, RestoreFailure, cannot_store, no_restore,
};
use crate::tables::reads::Database;
use crate::tables::sql::{Sql, failure, free_bytes, is_damage};

/// The snapshots of programs that own their state end with other bytes.
pub const KIND: &[u8] = b"T";
const RESTORED: &str = "copy-restored";
/// The copy for the newest snapshot, while the node loads another cluster. That ends with a restore of this very
/// snapshot under a new index, which then need not write it again.
const FOR_JUMP: &str = "copy-for-jump";
/// The tables as they were when they last could not repeat a result.
pub(crate) const DIFFERED: &str = "differed.sqlite";
/// Setting tables aside takes two copies, and the snapshot that then replaces them takes three.
const COPIES_FOR_REPAIR: u64 = 5;

type Stream = Box<dyn Read + Send>;

/// Keeps the present state readable. Its stream is made at the first read, which is on another thread.
#[allow(clippy::large_enum_variant, reason = "each one has a box of its own")]
enum Pinned {
    Rows(Vacuum, Arc<Database>),
    Checksum { sql: Sql, database: Arc<Database>, _copying: Arc<()> },
    Read(Stream),
}

impl Read for Pinned {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let stream = match std::mem::replace(self, Self::Read(Box::new(io::empty()))) {
            Self::Read(stream) => Ok(stream),
            Self::Rows(vacuum, database) => match vacuum.finish() {
                Ok(copy) => {
                    let will_jump = std::env::var_os(SCRATCH_VARIABLE).is_none();
                    let is_kept = keep_for_jump(&copy, will_jump, free_bytes(&copy.path));
                    let file = ReadOnce { is_kept, ..ReadOnce::of(&copy) };
                    Ok(Box::new(Checked::new(file).chain(KIND)) as Stream)
                }
                Err(MachineError::Damaged { what, .. }) => {
                    Err(database.damage.get_or_init(|| what).clone())
                }
                Err(error) => Err(error.to_string()),
            },
            Self::Checksum { sql, database, _copying } => {
                checksum::of_rows(&sql).map(stream_of).map_err(|error| {
                    if is_damage(&error) {
                        database.damage.get_or_init(|| error.to_string());
                    }
                    error.to_string()
                })
            }
        };
        let mut stream = stream.unwrap_or_else(|why| Box::new(Unreadable(why)));
        let outcome = stream.read(buffer);
        *self = Self::Read(stream);
        outcome
    }
}

/// Gives the disk back what has been read. At the end, that would hold up the syncs of the log.
struct ReadOnce {
    file: Arc<File>,
    read: u64,
    freed: u64,
    /// It has another name, and so keeps its content.
    is_kept: bool,
}

impl ReadOnce {
    /// The open file keeps its content when it loses its name.
    fn of(copy: &Temporary) -> Self {
        Self { file: Arc::clone(&copy.file), read: 0, freed: 0, is_kept: false }
    }
}

impl Read for ReadOnce {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes = self.file.read(buffer)?;
        self.read += bytes as u64;
        while !self.is_kept && self.read >= self.freed + SYNC_BYTES {
            punch_hole(&self.file, self.freed, SYNC_BYTES);
            self.freed += SYNC_BYTES;
        }
        Ok(bytes)
    }
}

/// Returns whether the copy is now also [`FOR_JUMP`].
/// A scratch node loads a cluster, too, but never jumps.
fn keep_for_jump(copy: &Temporary, will_jump: bool, free_bytes: Option<u64>) -> bool {
    // The copy is in `machine/tables`.
    let link = copy.path.ancestors().nth(3).map(|node| node.join("raft").join(LOADED_LINK));
    let is_loading = link.is_some_and(|link| link.is_symlink());

    // The snapshot would otherwise grow into the room that the copy gives back.
    let needed_bytes = copy.file.metadata().map_or(u64::MAX, |file| 2 * file.len());
    let has_room = free_bytes.is_some_and(|free| free >= needed_bytes);

    is_loading
        && will_jump
        && has_room
        && fs::hard_link(&copy.path, copy.path.with_file_name(FOR_JUMP)).is_ok()
}

fn stream_of(sum: u64) -> Stream {
    Box::new(Cursor::new(sum.to_le_bytes()))
}

impl Storage {
    fn pin_checksum(&self) -> Stream {
        let pinned = self.database.connect(None).and_then(|sql| {
            sql.db.execute_batch("BEGIN")?;
            sql.db.query_row("SELECT 1 FROM outrigger_position", [], |_| Ok(()))?;
            Ok(sql)
        });
        match pinned {
            Ok(sql) => Box::new(Pinned::Checksum {
                sql,
                database: Arc::clone(&self.database),
                _copying: Arc::clone(&self.database.copying),
            }),
            Err(error) => Box::new(Unreadable(error.to_string())),
        }
    }

    fn pin_snapshot(&self) -> Stream {
        // It is that of an older snapshot, and the new copy may need its room.
        drop(fs::remove_file(self.database.path.with_file_name(FOR_JUMP)));

        match Vacuum::begin(&self.database, sync_and_rest) {
            Ok(vacuum) => Box::new(Pinned::Rows(vacuum, Arc::clone(&self.database))),
            Err(error) => Box::new(Unreadable(error.to_string())),
        }
    }

    pub(crate) fn snapshot(&self) -> Stream {
        self.wants_snapshot.set(false);
        self.pin_snapshot()
    }

    /// Keeps a copy for the operator, because a snapshot will replace these tables. That must not wait for it.
    pub(crate) fn set_aside(&mut self) {
        if !self.is_scratch && self.aside.as_ref().is_none_or(JoinHandle::is_finished) {
            self.aside = self.copy_aside();
        }
    }

    fn copy_aside(&self) -> Option<JoinHandle<()>> {
        let path = &self.database.path;
        let needed = COPIES_FOR_REPAIR * path.metadata().ok()?.len();
        if free_bytes(path).is_some_and(|free| free < needed) {
            tracing::warn!("the disk has no room to keep the tables that differ");
            return None;
        }
        let (mut tables, kept) = (self.pin_snapshot(), path.with_file_name(DIFFERED));
        let temporary = path.with_file_name(format!("{TEMPORARY}{DIFFERED}"));
        let mut keep = move || {
            let copy = File::create(&temporary)?;
            let written = Paced::copy(&mut tables, &copy)
                .and_then(|bytes| copy.set_len(bytes - KIND.len() as u64))
                .and_then(|()| copy.sync_all())
                .and_then(|()| fs::rename(&temporary, &kept));
            written.map(|()| kept.clone()).inspect_err(|_| drop(large_file::remove(&temporary)))
        };
        let work = move || match keep() {
            Ok(file) => tracing::warn!(file = %file.display(), "the tables that differ are kept"),
            Err(error) => tracing::warn!(%error, "cannot keep the tables that differ"),
        };
        Builder::new().name("set aside".to_owned()).spawn(work).ok()
    }

    pub(crate) fn comparable(&self) -> Comparable {
        Comparable { saved: self.pin_checksum(), equality: Equality::Bytes }
    }

    pub(crate) fn restored(&self) -> PathBuf {
        self.database.path.with_file_name(RESTORED)
    }

    pub(crate) fn begin_restore(&mut self) -> Result<(), RestoreFailure> {
        self.abandon_restore();
        let restored = self.restored();
        let is_kept = fs::rename(restored.with_file_name(FOR_JUMP), &restored).is_ok();
        let file = File::options().read(true).write(true).create_new(!is_kept).open(restored);
        self.restoring = Some(file.map_err(cannot_store)?);
        Ok(())
    }

    pub(crate) fn write_restore(&mut self, bytes: &[u8]) -> Result<(), RestoreFailure> {
        let file = self.restoring.as_mut().ok_or_else(no_restore)?;
        let before = file.stream_position().map_err(cannot_store)?;
        write_unless_there(file, before, bytes).map_err(cannot_store)?;
        let is_due = (before + bytes.len() as u64) / SYNC_BYTES > before / SYNC_BYTES;
        let sync = if self.is_scratch { sync_and_rest } else { File::sync_data };
        if is_due { sync(file).map_err(cannot_store) } else { Ok(()) }
    }

    /// Ends the writes of a restore, and opens the received file. The inner error says that it cannot be used.
    pub(crate) fn received(&mut self) -> Result<Result<Sql, MachineError>, RestoreFailure> {
        let mut file = self.restoring.take().ok_or_else(no_restore)?;
        file.stream_position().and_then(|end| file.set_len(end)).map_err(cannot_store)?;
        if cut_kind(file).map_err(cannot_store)? {
            if self.is_scratch {
                base::lay_under(&self.restored()).map_err(cannot_store)?;
            }
            return Ok(self.open_received());
        }
        let reason =
            "this program has tables, but the state is of one that has none. Begin a new cluster";
        Err(RestoreFailure::BadSnapshot(reason.to_owned()))
    }

    fn open_received(&self) -> Result<Sql, MachineError> {
        let doing = "reading a snapshot";
        let sql = Sql::existing(&self.restored()).map_err(failure(doing))?;
        sql.db.execute_batch("PRAGMA synchronous = OFF").map_err(failure(doing))?;
        // A trial checks only the pages that it reads.
        if check_format(&sql, &self.restored())?.is_some() && !self.is_scratch {
            let file = File::open(self.restored()).map_err(MachineError::storage(doing))?;
            io::copy(&mut Checked::new(file), &mut io::sink())
                .map_err(|error| MachineError::Damaged { doing, what: error.to_string() })?;
        }
        Ok(sql)
    }

    pub(crate) fn abandon_restore(&mut self) {
        self.restoring = None;
        for end in ["", "-journal"] {
            drop(large_file::remove(
                &self.database.path.with_file_name(format!("{RESTORED}{end}")),
            ));
        }
    }
}

/// `at`: the position of the file.
fn write_unless_there(file: &mut File, at: u64, bytes: &[u8]) -> io::Result<()> {
    let end = at + bytes.len() as u64;
    if file.metadata()?.len() >= end {
        let mut present = vec![0; bytes.len()];
        if file.read_exact_at(&mut present, at).is_ok() && present == bytes {
            return file.seek(SeekFrom::Start(end)).map(drop);
        }
    }
    file.write_all(bytes)
}

/// Leaves the file of SQLite that a snapshot begins with. Returns whether it is a snapshot of tables.
#[allow(clippy::needless_pass_by_value, reason = "SQLite opens it after it is closed")]
pub(crate) fn cut_kind(file: File) -> io::Result<bool> {
    let (end, mut kind) = (file.metadata()?.len().saturating_sub(1), [0]);
    let has_tables = file.read_exact_at(&mut kind, end).is_ok() && kind == KIND;
    if has_tables { file.set_len(end).map(|()| true) } else { Ok(false) }
}

/// A stream that fails when it is read. An error of `Machine::snapshot` would end the process.
struct Unreadable(String);

impl Read for Unreadable {
    fn read(&mut self, _buffer: &mut [u8]) -> io::Result<usize> {
        Err(io::Error::other(NoSnapshot(format!("cannot copy the tables: {}", self.0))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Found by reading: a restore test and a load on a short disk needed room for a fourth copy.
    #[test]
    fn copy_is_kept_only_for_a_jump_and_only_with_room_to_spare() {
        let node = tempfile::tempdir().unwrap();
        let tables = node.path().join("machine/tables/tables.sqlite");
        fs::create_dir_all(tables.parent().unwrap()).unwrap();
        fs::create_dir(node.path().join("raft")).unwrap();
        let copy = Temporary::beside(&tables).unwrap();
        copy.file.set_len(1000).unwrap();
        assert!(!keep_for_jump(&copy, true, Some(2000)), "the node loads nothing");

        std::os::unix::fs::symlink("backup", node.path().join("raft").join(LOADED_LINK)).unwrap();
        assert!(!keep_for_jump(&copy, false, Some(2000)));
        assert!(!keep_for_jump(&copy, true, Some(1999)));
        assert!(!tables.with_file_name(FOR_JUMP).exists());

        assert!(keep_for_jump(&copy, true, Some(2000)));
        assert!(tables.with_file_name(FOR_JUMP).exists());
    }
}
