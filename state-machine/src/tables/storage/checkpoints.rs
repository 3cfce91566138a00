//! Copies the WAL into the file of the tables, beside the commands.
//!
//! SQLite would do that in a commit. But no page can be copied while a snapshot, a comparison or a query reads an
//! older state, and the commit after its end would copy them all.
//!
//! The WAL starts again only when all of it is copied, which another thread cannot achieve while commands go on.
//! So a commit still copies the last pages.

use std::fs::File;
use std::sync::{Arc, Mutex};
use std::thread::{Builder, JoinHandle};

use rusqlite::hooks::Wal;

use crate::machine::MachineError;
use crate::os::mutex::locked;
use crate::tables::reads::Database;
use crate::tables::reads::wal::{Copied, copy};
use crate::tables::sql::{CHECKPOINT_PAGES, Sql, failure};

/// A commit may copy so many pages (1 MiB).
const FEW_PAGES: i32 = 256;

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

/// Lets another thread make the checkpoints.
pub(crate) fn begin(writer: &mut Sql, database: &Arc<Database>) -> Result<(), MachineError> {
    let (doing, database) = ("opening the tables", Arc::clone(database));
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
    writer.db.wal_hook(Some(hook)).map_err(failure(doing))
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
