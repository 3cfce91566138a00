//! An in-memory disk with faults: lost or torn sectors, flipped bits, I/O errors and a full disk.
//!
//! The disk separates the page cache, which processes see, from durable content.
//! [`SimulatedDisk::power_cut`] creates a new disk from the durable content and a chosen subset of
//! the unsynced changes. This includes names: without a sync of the directory, a rename may be
//! lost.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use raft::wal::{Disk, DiskFile};

use super::unsynced::{Change, Contents, Fate, NameChange, SECTOR_BYTES};

/// Fault of a disk operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The operation fails. A failed sync loses its data, which reads still return. A failed write
    /// stores the first half of its sectors. Other operations have no effect.
    Error,
    /// The operation fails because the disk is full, and has no effect.
    NoSpace,
}

/// A simulated disk. Clones share its content.
#[derive(Clone)]
pub struct SimulatedDisk {
    state: Arc<Mutex<State>>,
}

#[derive(Clone, Default)]
struct State {
    names: BTreeMap<PathBuf, u64>,
    durable_names: BTreeMap<PathBuf, u64>,
    name_changes: Vec<NameChange>,
    files: BTreeMap<u64, Contents>,
    locks: BTreeSet<PathBuf>,
    capacity_bytes: Option<usize>,
    free_bytes: Option<u64>,
    fails_reads: bool,
    fault: Option<(usize, Fault)>,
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

    fn with(state: State) -> Arc<Self> {
        Arc::new(Self { state: Arc::new(Mutex::new(state)) })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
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
        Self::with(self.state().clone().power_cut(fate))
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

    /// Limits the total size of all files, in bytes.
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

    /// Removes a file durably.
    pub fn destroy(&self, path: &Path) {
        let mut state = self.state();
        state.names.remove(path);
        state.durable_names.remove(path);
    }
}

impl State {
    fn power_cut(mut self, mut fate: impl FnMut() -> Fate) -> Self {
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
        Self {
            names: self.durable_names.clone(),
            durable_names: self.durable_names,
            files: self.files,
            capacity_bytes: self.capacity_bytes,
            ..Self::default()
        }
    }

    /// Counts an operation. Returns the fault if it must fail.
    fn begin(&mut self, name: &str, path: &Path) -> Option<Fault> {
        let number = self.trace.len();
        self.trace.push(format!("{name} {}", path.display()));
        self.fault.filter(|(at, _)| *at == number).map(|(_, fault)| fault)
    }

    fn end(&mut self) {
        if let Some(mut snapshots) = self.snapshots.take() {
            let now = Self { locks: BTreeSet::new(), ..self.clone() };
            snapshots.push((self.mark, now));
            self.snapshots = Some(snapshots);
        }
    }

    /// Runs an operation that succeeds completely or has no effect.
    fn change<T>(
        &mut self,
        name: &str,
        path: &Path,
        effect: impl FnOnce(&mut Self) -> io::Result<T>,
    ) -> io::Result<T> {
        let fault = self.begin(name, path);
        fault.map_or(Ok(()), |fault| Err(fault.error()))?;
        let result = effect(self);
        self.end();
        result
    }

    fn link(&mut self, path: &Path) -> u64 {
        let id = self.files.keys().next_back().map_or(0, |last| last + 1);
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

    fn used_bytes(&self) -> usize {
        self.names.values().map(|id| self.files[id].seen.len()).sum()
    }
}

impl Fault {
    fn error(self) -> io::Error {
        match self {
            Self::Error => io::Error::other("simulated I/O error"),
            Self::NoSpace => io::ErrorKind::StorageFull.into(),
        }
    }
}

impl Disk for SimulatedDisk {
    fn create_dir(&self, _dir: &Path) -> io::Result<()> {
        Ok(())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let state = self.state();
        let names = state.names.keys().filter_map(|path| path.strip_prefix(dir).ok());
        Ok(names.map(|name| name.to_str().unwrap().to_owned()).collect())
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        if self.state().names.contains_key(path) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        self.state().change("create", path, |state| Ok(state.link(path)))?;
        self.open(path)
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        let id = *self.state().names.get(path).ok_or(io::ErrorKind::NotFound)?;
        Ok(Box::new(SimulatedFile { disk: self.clone(), path: path.to_owned(), id }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.state().change("rename", to, |state| {
            let id = *state.names.get(from).ok_or(io::ErrorKind::NotFound)?;
            state.change_name(NameChange::Rename(from.to_owned(), to.to_owned(), id));
            Ok(())
        })
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.state().change("remove", path, |state| {
            state.names.get(path).ok_or(io::ErrorKind::NotFound)?;
            state.change_name(NameChange::Unlink(path.to_owned()));
            Ok(())
        })
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.state().change("sync_dir", dir, |state| {
            for change in std::mem::take(&mut state.name_changes) {
                change.apply(&mut state.durable_names);
            }
            Ok(())
        })
    }

    fn free_bytes(&self, _dir: &Path) -> io::Result<u64> {
        Ok(self.state().free_bytes.unwrap_or(u64::MAX))
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Send>> {
        if !self.state().locks.insert(path.to_owned()) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        Ok(Box::new(SimulatedLock { disk: self.clone(), path: path.to_owned() }))
    }
}

struct SimulatedLock {
    disk: SimulatedDisk,
    path: PathBuf,
}

impl Drop for SimulatedLock {
    fn drop(&mut self) {
        self.disk.state().locks.remove(&self.path);
    }
}

struct SimulatedFile {
    disk: SimulatedDisk,
    path: PathBuf,
    id: u64,
}

impl DiskFile for SimulatedFile {
    fn size_bytes(&self) -> io::Result<u64> {
        Ok(self.disk.state().contents(self.id).seen.len() as u64)
    }

    fn resize(&self, bytes: u64) -> io::Result<()> {
        let bytes = usize::try_from(bytes).unwrap();
        self.disk.state().change("resize", &self.path, |state| {
            let grown = bytes.saturating_sub(state.contents(self.id).seen.len());
            if state.capacity_bytes.is_some_and(|capacity| state.used_bytes() + grown > capacity) {
                return Err(io::ErrorKind::StorageFull.into());
            }
            state.contents(self.id).apply(Change::Resize(bytes));
            Ok(())
        })
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let offset = usize::try_from(offset).unwrap();
        let mut state = self.disk.state();
        if state.fails_reads {
            return Err(Fault::Error.error());
        }
        let found = state.contents(self.id).seen.get(offset..offset + buffer.len());
        buffer.copy_from_slice(found.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let offset = usize::try_from(offset).unwrap();
        let mut state = self.disk.state();
        let fault = state.begin("write", &self.path);
        let grown = (offset + bytes.len()).saturating_sub(state.contents(self.id).seen.len());
        let is_full =
            state.capacity_bytes.is_some_and(|capacity| state.used_bytes() + grown > capacity);
        let fault = if grown > 0 && is_full { fault.or(Some(Fault::NoSpace)) } else { fault };
        let done = match fault {
            None => bytes,
            Some(Fault::Error) => &bytes[..bytes.len() / SECTOR_BYTES / 2 * SECTOR_BYTES],
            Some(Fault::NoSpace) => &[],
        };
        state.contents(self.id).apply(Change::Write { offset, bytes: done.to_vec() });
        state.end();
        fault.map_or(Ok(()), |fault| Err(fault.error()))
    }

    fn sync_data(&self) -> io::Result<()> {
        let mut state = self.disk.state();
        let fault = state.begin("sync", &self.path);
        let contents = state.contents(self.id);
        if fault.is_some() {
            contents.forget();
        } else {
            contents.sync();
        }
        state.end();
        fault.map_or(Ok(()), |fault| Err(fault.error()))
    }
}
