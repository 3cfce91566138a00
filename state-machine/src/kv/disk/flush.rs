//! Writes collected changes to the store on another thread, so that commands need not wait for the
//! disk.

use std::panic::resume_unwind;
use std::thread::{Builder, JoinHandle};

use fjall::PersistMode;

use super::overlay::Overlay;
use super::store::Store;
use crate::machine::{LogId, MachineError};

type Written = Result<Store, MachineError>;

/// One batch on its way to the store. Dropping it waits for its end.
pub(super) struct Flush {
    /// Reads must look here until the end: the store may not have the changes yet.
    pub(super) changes: Overlay,
    /// Whether the batch is durable at the end.
    pub(super) is_synced: bool,
    thread: Option<JoinHandle<Written>>,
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
        let thread = Builder::new().name("store".to_owned()).spawn(job()).ok();
        let written = thread.is_none().then(job());
        Self { changes, is_synced, thread, written }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.thread.as_ref().is_none_or(JoinHandle::is_finished)
    }

    /// Waits for the end. Returns the store with the batch.
    pub(super) fn finish(mut self) -> Written {
        match self.thread.take() {
            Some(thread) => thread.join().unwrap_or_else(|panic| resume_unwind(panic)),
            None => self.written.take().expect("without a thread, `begin` has written"),
        }
    }
}

impl Drop for Flush {
    fn drop(&mut self) {
        drop(self.thread.take().map(JoinHandle::join));
    }
}
