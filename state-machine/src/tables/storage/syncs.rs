//! Makes the commits durable. No commit waits for the disk, because the log has its entries.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Mutex, OnceLock};
use std::thread::Builder;

use crate::machine::MachineError;
use crate::os::mutex::locked;
use crate::tables::sql::disk::FILE;

pub(super) const DOING: &str = "syncing the tables";

/// Syncs the WAL. Its thread starts when it is first needed, and ends when this is dropped.
pub(crate) struct Syncer {
    pub(crate) wal: Arc<Wal>,
    wake: Option<SyncSender<()>>,
}

pub(crate) struct Wal {
    /// It stays open, so that it hears of each lost write, also of one that SQLite has heard of.
    /// SQLite has no lock on this file that closing it could drop.
    pub(crate) file: Mutex<File>,
    wanted_index: AtomicU64,
    durable_index: AtomicU64,
    /// It stays, because a second sync may succeed without the lost pages.
    failure: OnceLock<io::Error>,
}

impl Syncer {
    pub(super) fn open(database: &Path, durable_index: u64) -> Result<Self, MachineError> {
        let file = File::open(database.with_file_name(format!("{FILE}-wal")));
        let wal = Wal {
            file: Mutex::new(file.map_err(MachineError::storage(DOING))?),
            wanted_index: durable_index.into(),
            durable_index: durable_index.into(),
            failure: OnceLock::new(),
        };
        Ok(Self { wal: Arc::new(wal), wake: None })
    }

    fn start(&self) -> io::Result<SyncSender<()>> {
        let (wal, (wake, woken)) = (Arc::clone(&self.wal), sync_channel(1));
        let work = move || woken.iter().for_each(|()| wal.sync());
        Builder::new().name("sync".to_owned()).spawn(work).map(|_| wake)
    }

    pub(crate) fn durable_index(&self) -> u64 {
        self.wal.durable_index.load(Ordering::Acquire)
    }

    /// Commands go on meanwhile. [`Syncer::check`] reports a failure.
    pub(crate) fn begin_sync(&mut self, index: u64) -> Result<(), MachineError> {
        self.wal.wanted_index.store(index, Ordering::Release);
        let wake = self.wake.take().map_or_else(|| self.start(), Ok);
        // If the channel is full, a sync is still to begin.
        _ = self.wake.insert(wake.map_err(MachineError::storage(DOING))?).try_send(());
        self.check()
    }

    pub(super) fn check(&self) -> Result<(), MachineError> {
        let Some(failure) = self.wal.failure.get() else { return Ok(()) };
        Err(MachineError::storage(DOING)(io::Error::new(failure.kind(), failure.to_string())))
    }

    pub(super) fn sync(&self, index: u64) -> Result<(), MachineError> {
        self.wal.wanted_index.store(index, Ordering::Release);
        self.wal.sync();
        self.check()
    }
}

impl Wal {
    fn sync(&self) {
        let file = locked(&self.file);
        let index = self.wanted_index.load(Ordering::Acquire);
        match file.sync_data() {
            Ok(()) if self.failure.get().is_some() => {}
            Ok(()) => self.durable_index.store(index, Ordering::Release),
            Err(error) => drop(self.failure.set(error)),
        }
    }
}
