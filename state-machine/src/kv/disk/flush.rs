//! Writes collected changes to the store on another thread, so that commands need not wait for the
//! disk.

use std::panic::resume_unwind;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::sync::{Mutex, PoisonError};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use fjall::PersistMode;

use super::overlay::Overlay;
use super::store::Store;
use crate::machine::{LogId, MachineError};

/// Time between two looks at a store that lets a batch wait.
const PATIENCE: Duration = Duration::from_millis(100);

type Written = Result<Store, MachineError>;

/// One batch on its way to the store. Dropping it waits for its end.
pub(super) struct Flush {
    /// Reads must look here until the end: the store may not have the changes yet.
    pub(super) changes: Overlay,
    /// Whether the batch is durable at the end.
    pub(super) is_synced: bool,
    store: Store,
    /// The channel closes when the thread ends. The mutex only keeps the engine `Sync`.
    thread: Option<(JoinHandle<Written>, Mutex<Receiver<!>>)>,
    /// The outcome, if no thread could be started.
    written: Option<Written>,
}

impl Flush {
    pub(super) fn begin(store: &Store, changes: Overlay, applied: LogId, is_synced: bool) -> Self {
        let job = || {
            let (mut store, changes) = (store.clone(), changes.clone());
            move || {
                if store.position.applied != applied || !changes.changes().is_empty() {
                    store.write(changes.changes(), applied)?;
                }
                if is_synced {
                    store.sync(PersistMode::SyncData)?;
                }
                Ok(store)
            }
        };
        let (work, (runs, ended)) = (job(), mpsc::channel());
        let thread = Builder::new().name("store".to_owned()).spawn(move || {
            let _runs = runs;
            work()
        });
        let thread = thread.ok().map(|thread| (thread, Mutex::new(ended)));
        let written = thread.is_none().then(job());
        Self { changes, is_synced, store: store.clone(), thread, written }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.thread.as_ref().is_none_or(|(thread, _)| thread.is_finished())
    }

    /// Waits for the end. Returns the store with the batch.
    pub(super) fn finish(mut self) -> Written {
        match self.join()? {
            Some(ended) => ended.unwrap_or_else(|panic| resume_unwind(panic)),
            None => self.written.take().expect("without a thread, `begin` has written"),
        }
    }

    /// A thread that would never end is left behind. The process must end then.
    fn join(&mut self) -> Result<Option<std::thread::Result<Written>>, MachineError> {
        let Some((thread, ended)) = self.thread.take() else { return Ok(None) };
        let ended = ended.into_inner().unwrap_or_else(PoisonError::into_inner);
        while ended.recv_timeout(PATIENCE) == Err(RecvTimeoutError::Timeout) {
            self.store.check_progress()?;
        }
        Ok(Some(thread.join()))
    }
}

impl Drop for Flush {
    fn drop(&mut self) {
        drop(self.join());
    }
}
