//! An in-memory disk with faults. Tests of log and snapshots choose each fault; the simulation of
//! whole clusters draws them from a seed.
//!
//! The disk separates the page cache, which processes see, from durable content.
//! [`SimulatedDisk::power_cut`] creates a new disk from the durable content and a chosen subset of
//! the unsynced changes. This includes names: without a sync of the directory, a rename may be
//! lost.

mod files;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rand::RngExt;
use rand::rngs::Xoshiro256PlusPlus as Rng;

use super::unsynced::{Contents, Fate, NameChange};

/// Fault of a disk operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The operation fails. A failed sync loses its data, which reads still return. A failed write
    /// stores the first half of its sectors. Other operations have no effect.
    Error,
    /// The operation fails because the disk is full, and has no effect.
    NoSpace,
    /// Like `Error`, but a write stores a random number of its sectors.
    Refuse,
    /// The machine loses power during the operation. All operations fail until the power is back.
    Crash,
    /// The next write succeeds, but lands up to 16 sectors away.
    Misdirect,
}

/// Faults that have occurred.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hit {
    /// An injected fault.
    Fault(Fault),
    /// The machine lost power while it wrote a snapshot.
    CrashInSnapshot,
    /// A write failed because the disk was full.
    Full,
}

/// A simulated disk. Clones share its content.
#[derive(Clone)]
pub struct SimulatedDisk {
    state: Arc<Mutex<State>>,
}

impl std::fmt::Debug for SimulatedDisk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SimulatedDisk").finish_non_exhaustive()
    }
}

#[derive(Clone, Default)]
#[allow(clippy::struct_excessive_bools, reason = "independent faults")]
struct State {
    names: BTreeMap<PathBuf, u64>,
    durable_names: BTreeMap<PathBuf, u64>,
    name_changes: Vec<NameChange>,
    files: BTreeMap<u64, Contents>,
    last_file_id: u64,
    /// Whether the memory of deleted files is freed, although they may be open.
    frees_deleted: bool,
    locks: BTreeSet<PathBuf>,
    capacity_bytes: Option<usize>,
    free_bytes: Option<u64>,
    fails_reads: bool,
    /// Pending fault, and the number of its operation.
    fault: Option<(usize, Fault)>,
    /// Fault of the next write to a snapshot.
    snapshot_fault: Option<Fault>,
    /// All operations fail.
    dead: bool,
    lies: bool,
    rng: Option<Rng>,
    hits: Vec<Hit>,
    /// Names of the operations so far.
    trace: Vec<String>,
    /// Position of the test, stored with each snapshot.
    mark: usize,
    /// States after each operation, if recorded.
    snapshots: Option<Vec<(usize, State)>>,
}

impl SimulatedDisk {
    pub fn new() -> Arc<Self> {
        Self::with(State::default())
    }

    /// Returns a disk for long runs with random faults.
    pub fn seeded(rng: Rng) -> Self {
        let state = State { rng: Some(rng), frees_deleted: true, ..State::default() };
        Self { state: Arc::new(Mutex::new(state)) }
    }

    fn with(state: State) -> Arc<Self> {
        Arc::new(Self { state: Arc::new(Mutex::new(state)) })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Copies the disk as processes see it, without loss. Open handles and locks are not copied.
    pub fn copy(&self) -> Arc<Self> {
        let state = self.state().clone();
        Self::with(State { locks: BTreeSet::new(), fault: None, snapshots: None, ..state })
    }

    /// Copies the disk, with other content in one file.
    pub fn copy_with(&self, path: &Path, bytes: Vec<u8>) -> Arc<Self> {
        let copy = self.copy();
        copy.overwrite(path, bytes);
        copy
    }

    /// Returns the disk after a power cut. `keeps` decides for each unsynced sector, name and
    /// length.
    pub fn power_cut(&self, mut keeps: impl FnMut() -> bool) -> Arc<Self> {
        self.power_cut_by(|| keeps().into())
    }

    /// Like `power_cut`, but sectors may also be torn.
    pub fn power_cut_by(&self, fate: impl FnMut() -> Fate) -> Arc<Self> {
        let mut state = self.state().clone();
        state.power_cut(fate);
        let State { names, durable_names, files, last_file_id, capacity_bytes, .. } = state;
        let fresh = State::default();
        Self::with(State { names, durable_names, files, last_file_id, capacity_bytes, ..fresh })
    }

    /// Number of unsynced sectors, names and lengths, which is the number of decisions in a power
    /// cut.
    pub fn unsynced(&self) -> usize {
        let mut asked = 0;
        self.power_cut(|| {
            asked += 1;
            true
        });
        asked
    }

    /// Starts recording the state after each operation.
    pub fn record(&self) {
        self.state().snapshots = Some(Vec::new());
    }

    /// Sets the test's position, which [`SimulatedDisk::snapshots`] returns.
    pub fn mark(&self, mark: usize) {
        self.state().mark = mark;
    }

    pub fn marked(&self) -> usize {
        self.state().mark
    }

    /// Returns the recorded disk after each operation, with the mark at that time.
    pub fn snapshots(&self) -> Vec<(usize, Arc<Self>)> {
        let snapshots = self.state().snapshots.take().unwrap_or_default();
        snapshots.into_iter().map(|(mark, state)| (mark, Self::with(state))).collect()
    }

    pub fn operations(&self) -> usize {
        self.state().trace.len()
    }

    /// Names of the operations so far.
    pub fn trace(&self) -> Vec<String> {
        self.state().trace.clone()
    }

    /// Makes operation number `at` (from 0) fail.
    pub fn fail_at(&self, at: usize, fault: Fault) {
        self.state().fault = Some((at, fault));
    }

    /// Injects `fault` after this number of successful operations.
    pub fn fail_after(&self, operations: u64, fault: Fault) {
        self.fail_at(self.operations() + usize::try_from(operations).unwrap(), fault);
    }

    /// Cuts the power during the next write to a snapshot.
    pub fn crash_in_snapshot(&self) {
        self.state().snapshot_fault = Some(Fault::Crash);
    }

    /// Cancels the pending fault.
    pub fn cancel_fault(&self) {
        let mut state = self.state();
        (state.fault, state.snapshot_fault) = (None, None);
    }

    /// Returns whether the machine lost power during an operation.
    pub fn is_dead(&self) -> bool {
        self.state().dead
    }

    /// Returns the faults that have occurred since the last call.
    pub fn take_hits(&self) -> Vec<Hit> {
        std::mem::take(&mut self.state().hits)
    }

    /// Sets whether syncs succeed without making the data durable.
    pub fn lie(&self, lies: bool) {
        self.state().lies = lies;
    }

    /// Sets whether the disk is full.
    pub fn fill(&self, full: bool) {
        self.set_capacity(full.then_some(0));
    }

    /// Rejects all operations until the process has ended.
    pub fn stop(&self) {
        self.state().dead = true;
    }

    /// Ends the process. All its writes are kept, because the machine still has power.
    pub fn process_ends(&self) {
        let mut state = self.state();
        (state.dead, state.fault, state.snapshot_fault) = (false, None, None);
        state.locks.clear();
    }

    /// Cuts the power of this disk, not of a copy. Keeps a random part of the unsynced data.
    pub fn lose_power(&self) {
        self.process_ends();
        let mut state = self.state();
        let mut rng = state.rng().clone();
        // Sometimes keeps everything or nothing, which independent draws would hardly ever do.
        let share = [0.0, 0.3, 0.5, 0.9, 1.0][rng.random_range(0..5)];
        state.power_cut(|| rng.random_bool(share).into());
        state.rng = Some(rng);
    }

    /// Limits the total size of all files, in bytes. With 0, no file can be created.
    pub fn set_capacity(&self, bytes: Option<usize>) {
        self.state().capacity_bytes = bytes;
    }

    /// Sets the free space that the disk reports; unknown by default.
    pub fn set_free(&self, bytes: Option<u64>) {
        self.state().free_bytes = bytes;
    }

    pub fn fail_reads(&self, fails: bool) {
        self.state().fails_reads = fails;
    }

    /// Files with this suffix and their content, sorted by name.
    pub fn files(&self, suffix: &str) -> Vec<(PathBuf, Vec<u8>)> {
        let state = self.state();
        let named = state.names.iter().filter(|(path, _)| path.to_str().unwrap().ends_with(suffix));
        named.map(|(path, id)| (path.clone(), state.files[id].seen.clone())).collect()
    }

    /// Replaces the content of a file durably, to simulate damage.
    pub fn overwrite(&self, path: &Path, bytes: Vec<u8>) {
        let mut state = self.state();
        let id = state.names.get(path).copied().unwrap_or_else(|| state.link(path));
        state.durable_names.insert(path.to_owned(), id);
        state.files.insert(id, Contents::synced(bytes));
    }

    pub fn flip(&self, path: &Path, bit: usize) {
        let mut state = self.state();
        let id = state.names[path];
        let contents = state.files.get_mut(&id).unwrap();
        contents.seen[bit / 8] ^= 1 << (bit % 8);
        contents.durable[bit / 8] ^= 1 << (bit % 8);
    }

    /// Flips a bit in a random file whose name ends with `suffix`. Returns false if there is no
    /// such file, or if the file is blank.
    pub fn flip_any(&self, suffix: &str) -> bool {
        let files = self.files(suffix);
        if files.is_empty() {
            return false;
        }
        let mut state = self.state();
        let (path, seen) = &files[state.rng().random_range(0..files.len())];
        let durable = &state.files[&state.names[path]].durable;
        let used: Vec<usize> = (0..durable.len().min(seen.len()))
            .filter(|at| durable[*at] != 0 && seen[*at] == durable[*at])
            .collect();
        if used.is_empty() {
            return false;
        }
        let at = used[state.rng().random_range(0..used.len())];
        let bit: u32 = state.rng().random_range(0..8);
        drop(state);
        self.flip(path, at * 8 + bit as usize);
        true
    }

    /// Removes a file durably.
    pub fn destroy(&self, path: &Path) {
        let mut state = self.state();
        state.names.remove(path);
        state.durable_names.remove(path);
    }
}

impl State {
    fn power_cut(&mut self, mut fate: impl FnMut() -> Fate) {
        for change in std::mem::take(&mut self.name_changes) {
            if fate() != Fate::Lost {
                change.apply(&mut self.durable_names);
            }
        }
        for contents in self.files.values_mut() {
            contents.power_cut(&mut fate);
        }
        let linked: BTreeSet<u64> = self.durable_names.values().copied().collect();
        self.files.retain(|id, _| linked.contains(id));
        self.names = self.durable_names.clone();
    }

    /// Counts an operation that changes the disk. Returns the fault to inject, if any.
    fn begin(&mut self, name: &str, path: &Path) -> io::Result<Option<Fault>> {
        if self.dead {
            return Err(io::Error::other("the machine has no power"));
        }
        let number = self.trace.len();
        self.trace.push(format!("{name} {}", path.display()));
        let fits = |fault| fault != Fault::Misdirect || name == "write";
        let due = self.fault.take_if(|(at, fault)| *at <= number && fits(*fault));
        let Some((_, fault)) = due else { return Ok(None) };
        self.hits.push(Hit::Fault(fault));
        self.dead = fault == Fault::Crash;
        Ok(Some(fault))
    }

    fn end(&mut self) {
        if let Some(mut snapshots) = self.snapshots.take() {
            let now = Self { locks: BTreeSet::new(), ..self.clone() };
            snapshots.push((self.mark, now));
            self.snapshots = Some(snapshots);
        }
    }

    /// Runs an operation that succeeds completely or has no effect.
    fn change(
        &mut self,
        name: &str,
        path: &Path,
        effect: impl FnOnce(&mut Self) -> io::Result<()>,
    ) -> io::Result<()> {
        if let Some(fault) = self.begin(name, path)? {
            // The operation may have taken effect although it failed.
            if fault == Fault::Crash && self.rng().random_bool(0.5) {
                effect(self)?;
            }
            return Err(fault.error());
        }
        let result = effect(self);
        self.end();
        result
    }

    fn rng(&mut self) -> &mut Rng {
        self.rng.as_mut().expect("only a seeded disk has random faults")
    }

    fn link(&mut self, path: &Path) -> u64 {
        self.last_file_id += 1;
        let id = self.last_file_id;
        self.files.insert(id, Contents::default());
        self.change_name(NameChange::Link(path.to_owned(), id));
        id
    }

    fn change_name(&mut self, change: NameChange) {
        change.apply(&mut self.names);
        self.name_changes.push(change);
    }

    fn contents(&mut self, id: u64) -> &mut Contents {
        self.files.get_mut(&id).unwrap()
    }

    /// Fails if a file cannot grow to this length.
    fn check_room(&mut self, id: u64, bytes: usize) -> io::Result<()> {
        let grown = bytes.saturating_sub(self.contents(id).seen.len());
        let used = || self.names.values().map(|id| self.files[id].seen.len()).sum::<usize>();
        if grown > 0 && self.capacity_bytes.is_some_and(|capacity| used() + grown > capacity) {
            return Err(self.disk_full());
        }
        Ok(())
    }

    fn disk_full(&mut self) -> io::Error {
        self.hits.push(Hit::Full);
        io::ErrorKind::StorageFull.into()
    }

    /// Records a power loss during a write to this file, if it is a snapshot.
    fn note_crash(&mut self, id: u64) {
        if self.is_snapshot(id) {
            self.hits.push(Hit::CrashInSnapshot);
        }
    }

    fn is_snapshot(&self, id: u64) -> bool {
        let in_directory =
            |path: &PathBuf| path.parent().is_some_and(|dir| dir.ends_with("snapshots"));
        self.names.iter().any(|(path, file)| *file == id && in_directory(path))
    }

    /// Frees files that have no name any more, also not on disk. Processes that still have such a
    /// file open see it as empty.
    fn empty_unnamed(&mut self) {
        let named: BTreeSet<u64> =
            self.names.values().chain(self.durable_names.values()).copied().collect();
        for (_, contents) in self.files.iter_mut().filter(|(id, _)| !named.contains(id)) {
            *contents = Contents::default();
        }
    }
}

impl Fault {
    fn error(self) -> io::Error {
        if self == Self::NoSpace {
            return io::ErrorKind::StorageFull.into();
        }
        io::Error::other("simulated I/O error")
    }
}
