//! A new store that is filled from a snapshot, beside the store in use.

use std::path::Path;

use fjall::PersistMode;

use super::flush::Flush;
use super::overlay::Overlay;
use super::store::Store;
use crate::kv::engine::Pair;
use crate::machine::{LogId, MachineError};
use crate::os::crash_point::crash_point;

/// Pairs are collected up to this size (8 MiB) and written as one table. This limits the memory.
const LOAD_BYTES: usize = 8 << 20;

pub(super) struct Loading {
    store: Store,
    pending: Vec<Pair>,
    pending_bytes: usize,
}

impl Loading {
    /// Creates an empty store. It is not in use yet.
    pub(super) fn begin(directory: &Path, number: u64) -> Result<Loading, MachineError> {
        crash_point("about to begin");
        let store = Store::open(directory, number)?;
        crash_point("begun");
        Ok(Loading { store, pending: Vec::new(), pending_bytes: 0 })
    }

    pub(super) fn number(&self) -> u64 {
        self.store.number
    }

    /// Adds pairs. Keys must be in ascending order over all calls.
    pub(super) fn push(&mut self, pairs: Vec<Pair>, keeps_apart: bool) -> Result<(), MachineError> {
        self.store.keeps_apart = keeps_apart;
        self.pending_bytes +=
            pairs.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>();
        self.pending.extend(pairs);
        if self.pending_bytes >= LOAD_BYTES {
            self.write_pending()?;
            crash_point("wrote some");
        }
        Ok(())
    }

    fn write_pending(&mut self) -> Result<(), MachineError> {
        self.store.load(&self.pending)?;
        self.pending.clear();
        self.pending_bytes = 0;
        Ok(())
    }

    /// Writes the remaining pairs and the applied log id, durably.
    pub(super) fn complete(&mut self, applied: LogId) -> Result<(), MachineError> {
        self.write_pending()?;
        crash_point("wrote all");
        self.store = Flush::begin(&self.store, Overlay::default(), applied, false).finish()?;
        crash_point("wrote the applied index");
        self.store.sync(PersistMode::SyncAll)?;
        crash_point("synced");
        Ok(())
    }

    pub(super) fn into_store(self) -> Store {
        self.store
    }
}
