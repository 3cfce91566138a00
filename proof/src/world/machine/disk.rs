//! Simulated disk of a state machine. It keeps data when the process ends, and injects faults.
//!
//! | fault | effect |
//! |---|---|
//! | process ends | a random number of the writes since the last sync is kept, oldest first |
//! | refused | an operation fails: the process ends, or the restore fails |
//! | crash | the node loses power during an operation, which may or may not take effect |
//! | full | the next write fails and the process ends; a restore fails |
//! | erased | an operator moved the data directory away; the disk is empty |
//! | drift | each write adds a key that other copies lack, until the disk is replaced |

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use rand::RngExt;
use state_machine::kv::Changes;
use state_machine::machine::attachment::{Attachment, AttachmentStore};
use state_machine::machine::{LogId, MachineError};

use super::super::random::{Rng, pick};
use super::tables::TableFiles;

/// Faults that can be injected into an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MachineFault {
    /// The operation fails.
    Refuse,
    /// The machine loses power.
    Crash,
}

/// Handle to the disk of a state machine. Clones share the disk.
#[derive(Clone)]
pub struct MachineDisk(Arc<Mutex<State>>);

struct State {
    /// Whether the state survives the end of the process.
    keeps: bool,
    pairs: BTreeMap<Bytes, Bytes>,
    applied: LogId,
    /// Writes since the last sync, in order.
    unsynced: Vec<(Changes, LogId)>,
    attachment: Option<Attachment>,
    /// Pending fault, and the number of operations that succeed before it.
    fault: Option<(u64, MachineFault)>,
    dead: bool,
    full: bool,
    /// The value that each write adds to the state.
    drift: Option<Bytes>,
    /// `None`: the program has no tables.
    tables: Option<TableFiles>,
    rng: Rng,
}

impl std::fmt::Debug for MachineDisk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MachineDisk").finish_non_exhaustive()
    }
}

impl MachineDisk {
    /// Creates an empty disk. With `keeps` = false, the state is lost when the process ends.
    pub fn new(keeps: bool, rng: Rng) -> Self {
        Self(Arc::new(Mutex::new(State {
            keeps,
            pairs: BTreeMap::new(),
            applied: LogId::default(),
            unsynced: Vec::new(),
            attachment: None,
            fault: None,
            dead: false,
            full: false,
            drift: None,
            tables: None,
            rng,
        })))
    }

    /// Returns this disk with room for tables, which are always durable.
    #[must_use]
    pub fn with_tables(self, has_tables: bool) -> Self {
        let mut state = self.state();
        (state.keeps, state.tables) = (state.keeps || has_tables, has_tables.then(TableFiles::new));
        drop(state);
        self
    }

    pub(super) fn tables(&self) -> Option<PathBuf> {
        self.state().tables.as_ref().map(TableFiles::path)
    }

    pub(super) fn note_tables_synced(&self) {
        self.state().tables.iter_mut().for_each(TableFiles::note_synced);
    }

    /// Call it while the tables are open: SQLite would make all durable when it closes them.
    pub(super) fn cut_tables(&self) {
        let State { tables: Some(tables), rng, .. } = &mut *self.state() else { return };
        *tables = tables.after_power_cut(pick([0, 30, 80, 100], rng));
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether the state survives the end of the process.
    pub fn keeps(&self) -> bool {
        self.state().keeps
    }

    /// Injects `fault` after this number of successful operations.
    pub fn fail_after(&self, operations: u64, fault: MachineFault) {
        self.state().fault = Some((operations, fault));
    }

    /// Cancels the pending fault.
    pub fn cancel_fault(&self) {
        self.state().fault = None;
    }

    /// Sets whether the disk is full.
    pub fn fill(&self, full: bool) {
        self.state().full = full;
    }

    /// Makes this copy differ from all that have another value, or none.
    pub fn begin_drift(&self, value: Bytes) {
        self.state().drift = Some(value);
    }

    /// Returns the value that makes this copy differ.
    pub fn drift(&self) -> Option<Bytes> {
        self.state().drift.clone()
    }

    /// Returns whether the machine lost power during an operation.
    pub fn is_dead(&self) -> bool {
        self.state().dead
    }

    /// Returns the cluster and node that own the data.
    pub fn attachment(&self) -> Option<Attachment> {
        self.state().attachment
    }

    /// Ends the process. Keeps a random number of the unsynced writes, oldest first.
    pub fn process_ends(&self) {
        let mut state = self.state();
        (state.dead, state.fault) = (false, None);
        if !state.keeps {
            return state.clear();
        }
        let written = state.unsynced.len();
        let kept = state.rng.random_range(0..=written);
        state.unsynced.truncate(kept);
        state.flush();
    }

    /// Deletes all data, as if an operator had moved the data directory away.
    pub fn erase(&self) {
        let mut state = self.state();
        state.clear();
        state.attachment = None;
        state.tables = state.tables.take().map(|_| TableFiles::new());
    }

    /// Returns all data.
    pub(super) fn load(&self) -> Result<(BTreeMap<Bytes, Bytes>, LogId), MachineError> {
        let mut state = self.state();
        state.begin("opening the store", |_| {})?;
        Ok((state.pairs.clone(), state.applied))
    }

    pub(super) fn durable_index(&self) -> u64 {
        let state = self.state();
        if state.keeps { state.applied.index } else { 0 }
    }

    pub(super) fn write(&self, changes: Changes, applied: LogId) -> Result<(), MachineError> {
        let mut state = self.state();
        if !state.keeps {
            return Ok(());
        }
        state.check_space("writing")?;
        state.begin("writing", |state| state.unsynced.push((changes, applied)))
    }

    pub(super) fn sync(&self) -> Result<(), MachineError> {
        self.state().begin("syncing", State::flush)
    }

    /// Checks that there is space for the next piece of a restore, or for a write to tables.
    pub(super) fn use_space(&self) -> Result<(), MachineError> {
        let mut state = self.state();
        state.check_space("restoring")?;
        state.begin("restoring", |_| {})
    }

    /// Replaces all data with the restored state.
    pub(super) fn replace(
        &self,
        pairs: BTreeMap<Bytes, Bytes>,
        applied: LogId,
    ) -> Result<(), MachineError> {
        self.state().begin("switching to the restored store", |state| {
            state.unsynced.clear();
            (state.pairs, state.applied) = (pairs, applied);
        })
    }
}

impl State {
    fn check_space(&self, doing: &'static str) -> Result<(), MachineError> {
        let full = || io::Error::from(io::ErrorKind::StorageFull);
        if self.full { Err(MachineError::storage(doing)(full())) } else { Ok(()) }
    }

    /// Runs an operation, or injects the pending fault.
    fn begin(
        &mut self,
        doing: &'static str,
        effect: impl FnOnce(&mut Self),
    ) -> Result<(), MachineError> {
        let refused = || MachineError::storage(doing)(io::Error::other("the simulated disk fails"));
        if self.dead {
            return Err(refused());
        }
        let fault = match &mut self.fault {
            Some((0, fault)) => Some(*fault),
            Some((left, _)) => {
                *left -= 1;
                None
            }
            None => None,
        };
        let Some(fault) = fault else {
            effect(self);
            return Ok(());
        };
        self.fault = None;
        self.dead = fault == MachineFault::Crash;
        if self.dead && self.rng.random_bool(0.5) {
            effect(self);
        }
        Err(refused())
    }

    fn flush(&mut self) {
        for (changes, applied) in self.unsynced.drain(..) {
            for (key, change) in changes {
                match change {
                    Some(value) => drop(self.pairs.insert(key, value)),
                    None => drop(self.pairs.remove(&key)),
                }
            }
            self.applied = applied;
        }
    }

    fn clear(&mut self) {
        self.pairs.clear();
        self.unsynced.clear();
        self.applied = LogId::default();
    }
}

impl AttachmentStore for MachineDisk {
    fn load(&self) -> Result<Option<Attachment>, MachineError> {
        Ok(self.attachment())
    }

    fn store(&mut self, attachment: &Attachment) -> Result<(), MachineError> {
        let attachment = Some(*attachment);
        self.state().begin("writing the attachment", |state| state.attachment = attachment)
    }

    fn remove(&mut self) -> Result<(), MachineError> {
        self.state().begin("removing the attachment", |state| state.attachment = None)
    }
}
