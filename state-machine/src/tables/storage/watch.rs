//! Looks for damage before a command meets it, while the other copies are still sound.
//!
//! A thread sees whether the files still have their names: SQLite would go on writing to a deleted one.
//! It also reads all their pages, slowly and again and again.

use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use checked_pages::{PAGE_BYTES, Pages};
use protocol::internal::system::drop_from_cache;

use crate::tables::reads::Database;
use crate::tables::sql::disk::FILE;

const STEP: Duration = Duration::from_millis(if cfg!(test) { 5 } else { 1000 });
/// One step reads so many pages of the file (1 MiB), and as many of the WAL.
const STEP_PAGES: u32 = 256;
/// Small tables are read once in so many steps.
const ROUND_STEPS: u32 = 30;

/// Dropping it ends its thread.
pub(super) struct Watch {
    stop: SyncSender<()>,
    thread: Option<JoinHandle<()>>,
}

struct Watcher {
    database: Arc<Database>,
    pages: Arc<Pages>,
    file: Arc<File>,
    wal: (File, PathBuf),
    /// Since this round has begun.
    steps: u32,
}

impl Watch {
    pub(super) fn start(database: Arc<Database>, pages: Arc<Pages>) -> io::Result<Self> {
        let (file, wal) =
            (database.open_file()?, database.path.with_file_name(format!("{FILE}-wal")));
        let mut watcher =
            Watcher { database, pages, file, wal: (File::open(&wal)?, wal), steps: 0 };
        let (stop, stopped) = sync_channel(1);
        let work = move || {
            while stopped.recv_timeout(STEP) == Err(RecvTimeoutError::Timeout) {
                watcher.step();
            }
        };
        Ok(Self { stop, thread: Some(Builder::new().name("watch".to_owned()).spawn(work)?) })
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        _ = self.stop.try_send(());
        drop(self.thread.take().map(JoinHandle::join));
    }
}

impl Watcher {
    fn step(&mut self) {
        let (wal, wal_path) = &self.wal;
        self.database.check_name(&self.file, &self.database.path);
        self.database.check_name(wal, wal_path);
        let pages = &self.pages;
        let (first, end) = (self.steps * STEP_PAGES, (self.steps + 1).saturating_mul(STEP_PAGES));
        // Otherwise the kernel would answer from its cache, and hide what is on the disk.
        let bytes = |pages| u64::from(pages) * PAGE_BYTES as u64;
        drop_from_cache(&self.file, bytes(first), bytes(STEP_PAGES));
        let has_pages = pages.search_file(&self.file, first + 1..end.saturating_add(1));
        let has_frames = pages.search_wal(wal, first as usize..end as usize);
        self.steps += 1;
        if !has_pages && !has_frames && self.steps >= ROUND_STEPS {
            self.steps = 0;
        }
    }
}
