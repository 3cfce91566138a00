//! The real in-memory engine over a simulated disk. It also maintains a digest of the state.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use state_machine::kv::{Changes, Engine, MemoryEngine, Pair, Pairs};
use state_machine::machine::{LogId, MachineError, RestoreFailure};

use super::super::trace::digest;
use super::disk::MachineDisk;
use crate::kv_program::Package;

/// Only a wrong copy has this key. No client reads it, and the digest leaves it out.
const DRIFT_KEY: &[u8] = b"drift";
/// The store expects the index of the last change before each value.
const DRIFT_INDEX: [u8; 8] = 1_u64.to_le_bytes();

/// The entries that the new package has refused on the way to a state. With the log, it fixes that state.
pub type Past = Arc<BTreeSet<u64>>;

/// Observable state of a state machine.
#[derive(Clone, Debug, Default)]
pub struct MachineState {
    /// Digest of the state.
    pub digest: u64,
    pub past: Past,
    /// Whether the state has a key that correct copies lack.
    pub is_wrong: bool,
    /// Whether a restore is in progress.
    pub is_restoring: bool,
}

/// Shared handle to the observable state.
#[derive(Clone, Debug, Default)]
pub struct SharedState(Arc<Mutex<MachineState>>);

impl SharedState {
    pub fn get(&self) -> MachineState {
        self.lock().clone()
    }

    /// Shows an empty state.
    pub fn clear(&self) {
        *self.lock() = MachineState::default();
    }

    fn lock(&self) -> MutexGuard<'_, MachineState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Debug)]
pub struct WorldEngine {
    memory: MemoryEngine,
    disk: MachineDisk,
    digest: u64,
    past: Past,
    view: SharedState,
}

impl WorldEngine {
    /// Loads the data from the disk.
    ///
    /// # Errors
    /// The disk returns an error.
    pub fn open(disk: MachineDisk, view: SharedState) -> Result<Self, MachineError> {
        let (pairs, applied) = disk.load()?;
        let (memory, past) = (MemoryEngine::new(), Past::default());
        let mut engine = Self { memory, disk, digest: 0, past, view };
        let loaded = engine.memory.begin_restore();
        let loaded = loaded.and_then(|()| engine.memory.write_restore(pairs.into_iter().collect()));
        loaded
            .and_then(|()| engine.memory.finish_restore(applied))
            .expect("a restore in memory cannot fail");
        engine.weigh_all();
        Ok(engine)
    }

    fn show(&self) {
        let mut view = self.view.lock();
        (view.digest, view.past) = (self.digest, Arc::clone(&self.past));
        view.is_wrong = matches!(self.memory.get(DRIFT_KEY), Ok(Some(_)));
    }

    fn weigh_all(&mut self) {
        let pairs = self.memory.pairs_from(Bound::Unbounded);
        let weights = pairs.flatten().map(|(key, value)| weight(&key, &value));
        self.digest = weights.fold(0, u64::wrapping_add);
        let pairs = self.memory.pairs_from(Bound::Unbounded).flatten();
        self.past = Arc::new(pairs.filter_map(|(key, _)| Package::refused_entry(&key)).collect());
        self.show();
    }

    fn use_space(&self) -> Result<(), RestoreFailure> {
        self.disk.use_space().map_err(|error| {
            if self.disk.is_dead() {
                RestoreFailure::Machine(error)
            } else {
                RestoreFailure::CannotStore(error)
            }
        })
    }

    fn weigh(&self, key: &[u8]) -> Result<u64, MachineError> {
        Ok(self.memory.get(key)?.map_or(0, |value| weight(key, &value)))
    }
}

fn weight(key: &[u8], value: &[u8]) -> u64 {
    if key == DRIFT_KEY {
        return 0;
    }
    digest(key).rotate_left(17) ^ digest(value).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

impl Engine for WorldEngine {
    fn applied(&self) -> LogId {
        self.memory.applied()
    }

    fn durable_index(&self) -> u64 {
        self.disk.durable_index()
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, MachineError> {
        self.memory.get(key)
    }

    fn write(&mut self, mut changes: Changes, applied: LogId) -> Result<(), MachineError> {
        if let Some(value) = self.disk.drift() {
            changes.insert(DRIFT_KEY.into(), Some([&DRIFT_INDEX[..], &value].concat().into()));
        }
        self.disk.write(changes.clone(), applied)?;
        for (key, change) in &changes {
            let after = change.as_ref().map_or(0, |value| weight(key, value));
            self.digest = self.digest.wrapping_sub(self.weigh(key)?).wrapping_add(after);
            if let Some(entry) = Package::refused_entry(key) {
                Arc::make_mut(&mut self.past).insert(entry);
            }
        }
        self.memory.write(changes, applied)?;
        self.show();
        Ok(())
    }

    fn sync(&mut self) -> Result<(), MachineError> {
        self.disk.sync()
    }

    fn pairs_from(&self, from: Bound<&[u8]>) -> Pairs {
        self.memory.pairs_from(from)
    }

    fn begin_restore(&mut self) -> Result<(), RestoreFailure> {
        self.use_space()?;
        self.view.lock().is_restoring = true;
        self.memory.begin_restore()
    }

    fn write_restore(&mut self, pairs: Vec<Pair>) -> Result<(), RestoreFailure> {
        self.use_space()?;
        self.memory.write_restore(pairs)
    }

    fn finish_restore(&mut self, applied: LogId) -> Result<(), RestoreFailure> {
        self.memory.finish_restore(applied)?;
        let pairs = self.memory.pairs_from(Bound::Unbounded);
        let pairs = pairs.collect::<Result<BTreeMap<_, _>, _>>()?;
        self.disk.replace(pairs, applied)?;
        self.view.lock().is_restoring = false;
        self.weigh_all();
        Ok(())
    }

    fn abandon_restore(&mut self) {
        self.view.lock().is_restoring = false;
        self.memory.abandon_restore();
    }
}
