//! Makes the commits durable. No commit waits for the disk, because the log has its entries.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{SyncSender, TrySendError, sync_channel};
use std::thread::{Builder, JoinHandle};

use super::sql::failure;
use super::{FILE, FORMAT, Tables};
use crate::machine::MachineError;

const DOING: &str = "syncing the tables";

/// A thread that syncs the WAL. It ends when this is dropped, or at its first error.
pub(super) struct Syncer {
    wake: SyncSender<()>,
    indexes: Arc<Indexes>,
    thread: JoinHandle<io::Result<()>>,
}

#[derive(Default)]
struct Indexes {
    wanted: AtomicU64,
    durable: AtomicU64,
}

impl Syncer {
    /// SQLite has no lock on the WAL, so closing this file drops none.
    fn start(wal: &Path) -> io::Result<Self> {
        let (wal, (wake, woken)) = (File::open(wal)?, sync_channel(1));
        let indexes = Arc::<Indexes>::default();
        let shared = Arc::clone(&indexes);
        let work = move || {
            woken.iter().try_for_each(|()| {
                let index = shared.wanted.load(Ordering::Acquire);
                wal.sync_data().map(|()| shared.durable.store(index, Ordering::Release))
            })
        };
        Ok(Self { wake, indexes, thread: Builder::new().name("sync".to_owned()).spawn(work)? })
    }

    fn ask(self, index: u64) -> io::Result<Self> {
        self.indexes.wanted.store(index, Ordering::Release);
        match self.wake.try_send(()) {
            Ok(()) | Err(TrySendError::Full(())) => Ok(self),
            Err(TrySendError::Disconnected(())) => {
                let error = self.thread.join().ok().and_then(Result::err);
                Err(error.unwrap_or_else(|| io::Error::other("its thread has ended")))
            }
        }
    }
}

impl Tables {
    pub(crate) fn durable_index(&self) -> u64 {
        let later = self.syncer.as_ref().map(|it| it.indexes.durable.load(Ordering::Acquire));
        self.synced_index.max(later.unwrap_or(0))
    }

    /// Commands go on meanwhile. The next call reports a failure.
    pub(crate) fn begin_sync(&mut self) -> Result<(), MachineError> {
        let start = || Syncer::start(&self.database.path.with_file_name(format!("{FILE}-wal")));
        let syncer = self.syncer.take().map_or_else(start, Ok);
        let syncer = syncer.and_then(|it| it.ask(self.applied.index));
        self.syncer = Some(syncer.map_err(MachineError::storage(DOING))?);
        Ok(())
    }

    pub(crate) fn sync(&mut self) -> Result<(), MachineError> {
        if self.durable_index() < self.applied.index { self.force_sync() } else { Ok(()) }
    }

    /// A commit that waits for the disk also waits for all earlier ones.
    pub(super) fn force_sync(&mut self) -> Result<(), MachineError> {
        let commit = format!(
            "PRAGMA synchronous = FULL; PRAGMA user_version = {FORMAT}; PRAGMA synchronous = NORMAL"
        );
        self.sql.db.execute_batch(&commit).map_err(failure(DOING))?;
        // After a restore, the thread would know an index and a file of the earlier state.
        (self.synced_index, self.syncer) = (self.applied.index, None);
        Ok(())
    }
}
