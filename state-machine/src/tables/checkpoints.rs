//! Copies the WAL into the file of the tables, beside the commands.
//!
//! SQLite would do that in a commit. But no page can be copied while a snapshot, a comparison or a query reads an
//! older state, and the commit after its end would copy them all.
//!
//! The WAL starts again only when all of it is copied, which another thread cannot achieve while commands go on.
//! So a commit still copies the last pages.

use std::fs::File;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{Builder, JoinHandle};
use std::time::{Duration, Instant};

use rusqlite::hooks::Wal;

use super::sql::{CHECKPOINT_PAGES, Sql, failure};
use super::{Database, Tables};
use crate::machine::MachineError;
use crate::mutex::locked;

/// A commit may copy so many pages (1 MiB).
const FEW_PAGES: i32 = 256;
/// From this size of the WAL on (256 MiB), new queries wait for the running ones and for a checkpoint.
pub(super) const MAX_WAL_PAGES: i32 = if cfg!(test) { 5000 } else { 1 << 16 };
const LONGEST_GAP: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(20);

/// The hook of the writer. Dropping it waits for its thread.
struct Checkpoints {
    copier: Arc<Mutex<Copier>>,
    thread: Option<JoinHandle<Option<Copied>>>,
}

struct Copier {
    sql: Sql,
    file: Arc<File>,
    database: Arc<Database>,
    synced_pages: i32,
}

/// The pages that the WAL had, and how many of them are in the file.
#[derive(Clone, Copy)]
struct Copied {
    all: i32,
    done: i32,
}

impl Tables {
    /// Lets another thread make the checkpoints.
    pub(super) fn checkpoint_beside_commands(&mut self) -> Result<(), MachineError> {
        let (doing, database) = ("opening the tables", Arc::clone(&self.database));
        let sql = Sql::existing(&database.path).map_err(failure(doing))?;
        let file = database.open_file().map_err(MachineError::storage(doing))?;
        let copier = Arc::new(Mutex::new(Copier { sql, file, database, synced_pages: 0 }));
        let mut checkpoints = Checkpoints { copier, thread: None };
        let hook = move |wal: &mut Wal, pages| {
            if checkpoints.is_turn_of_commit(pages) {
                // The commit has succeeded. The next one tries again.
                drop(wal.checkpoint());
            }
            Ok(())
        };
        self.sql.db.wal_hook(Some(hook)).map_err(failure(doing))
    }
}

impl Checkpoints {
    /// Starts the thread if that is due. Returns whether it has done what it can.
    fn is_turn_of_commit(&mut self, pages: i32) -> bool {
        let ended = self.thread.take_if(|thread| thread.is_finished()).map(JoinHandle::join);
        if pages < CHECKPOINT_PAGES || self.thread.is_some() {
            return false;
        }
        // Commands that are faster than the disk must wait for it.
        if let Some(Ok(Some(Copied { all, done }))) = ended
            && (done == all || pages - done <= FEW_PAGES)
        {
            return true;
        }
        let copier = Arc::clone(&self.copier);
        let work = move || {
            let mut copier = locked(&copier);
            // The second round takes what has come during the first.
            copier.copy().and_then(|_| copier.copy())
        };
        self.thread = Builder::new().name("checkpoint".to_owned()).spawn(work).ok();
        self.thread.is_none()
    }
}

impl Drop for Checkpoints {
    fn drop(&mut self) {
        drop(self.thread.take().map(JoinHandle::join));
    }
}

impl Copier {
    /// Returns `None` if nothing is known, or the file is damaged.
    fn copy(&mut self) -> Option<Copied> {
        let copied = copy(&self.sql).ok()??;
        // SQLite would leave that to the checkpoint that copies the last page.
        if std::mem::replace(&mut self.synced_pages, copied.done) != copied.done
            && let Err(lost) = self.file.sync_data()
        {
            // It takes these pages for written, and a second sync may succeed without them.
            self.database.damage.get_or_init(|| format!("the disk has lost a write: {lost}"));
        }
        self.database.damage.get().is_none().then_some(copied)
    }
}

impl Database {
    /// Queries that overlap keep the WAL from starting again. So if it is too long, they leave a gap.
    pub(super) fn wait_for_long_wal(&self, sql: &Sql) -> rusqlite::Result<()> {
        // No gap helps while a snapshot or a comparison reads.
        let needs_no_gap = |Copied { all, done }| {
            all <= MAX_WAL_PAGES || done == all || Arc::strong_count(&self.copying) > 1
        };
        if checkpoint(sql, "PRAGMA wal_checkpoint(NOOP)")?.is_none_or(needs_no_gap) {
            return Ok(());
        }
        let _alone = self.readers.write().unwrap_or_else(PoisonError::into_inner);
        copy_until(sql, LONGEST_GAP, needs_no_gap)
    }
}

/// Gives the space of the WAL back, unless a reader needs it for longer than SQLite waits.
pub(super) fn shrink_wal(sql: &Sql) {
    drop(checkpoint(sql, "PRAGMA wal_checkpoint(TRUNCATE)"));
}

/// Lets the next commit give the space of the WAL back.
pub(super) fn copy_after_restore(sql: &Sql) {
    drop(copy_until(sql, Duration::from_mins(1), |_| true));
}

#[allow(clippy::disallowed_methods, reason = "SQLite does not tell the end of another checkpoint")]
fn copy_until(
    sql: &Sql,
    limit: Duration,
    is_enough: impl Fn(Copied) -> bool,
) -> rusqlite::Result<()> {
    let began = Instant::now();
    while !copy(sql)?.is_some_and(&is_enough) && began.elapsed() < limit {
        std::thread::sleep(PAUSE);
    }
    Ok(())
}

/// Copies the pages that no reader holds back. Returns `None` if another connection is doing that.
fn copy(sql: &Sql) -> rusqlite::Result<Option<Copied>> {
    checkpoint(sql, "PRAGMA wal_checkpoint(PASSIVE)")
}

fn checkpoint(sql: &Sql, pragma: &'static str) -> rusqlite::Result<Option<Copied>> {
    let (is_busy, all, done) =
        sql.own(pragma)?.query_one([], |row| <(bool, i32, i32)>::try_from(row))?;
    Ok((!is_busy).then_some(Copied { all, done }))
}
