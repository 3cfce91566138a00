//! The directory of snapshots.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rand::rngs::ChaCha12Rng;
use rand::{RngExt, SeedableRng};

use super::file::AppendFile;
use super::frame::Head;
use super::names::{self, PART, TAKING};
use super::{SnapshotDamage, SnapshotError, SnapshotId, SnapshotReader, StoredSnapshot};
use crate::consensus::SnapshotMeta;
use crate::wal::{Disk, DiskError, During};

/// Free bytes that a received snapshot must leave to the log.
pub const SPARE_BYTES: u64 = 16 << 20;

/// The snapshots of this node. All methods block. Clones share the same state.
#[derive(Clone)]
pub struct Store {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    keep: usize,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    /// Oldest first.
    snapshots: Vec<StoredSnapshot>,
    /// Seeded generator of ids, for simulations. `None`: ids are random.
    ids: Option<ChaCha12Rng>,
    origin: Option<u128>,
    is_taking: bool,
    is_receiving: bool,
}

impl std::fmt::Debug for Store {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Store").field("dir", &self.dir).finish_non_exhaustive()
    }
}

impl Store {
    /// Opens or creates the directory. Deletes an unfinished snapshot of this node, and all but the
    /// `keep` newest snapshots (at least one). A partly received snapshot stays only if it is newer
    /// than these.
    ///
    /// Checks only the head and the end of each file; the rest is checked when it is read. A
    /// damaged file is renamed and returned, and the next older snapshot is used.
    ///
    /// The caller must hold the lock of the data directory: only one store may use it.
    ///
    /// # Errors
    /// A snapshot belongs to another cluster than `cluster` (if known) or has a newer format, or
    /// the disk fails.
    pub fn open(
        disk: Arc<dyn Disk>,
        dir: &Path,
        cluster: Option<u128>,
        keep: usize,
    ) -> Result<(Self, Vec<SnapshotDamage>), SnapshotError> {
        disk.create_dir(dir).during("create", dir)?;
        let store = Self { disk, dir: dir.to_owned(), keep: keep.max(1), state: Arc::default() };
        // An earlier rename may not be durable yet, but the log will rely on it.
        store.disk.sync_dir(&store.dir).during("sync", &store.dir)?;
        let names = store.disk.list(&store.dir).during("list", &store.dir)?;
        if names.iter().any(|name| name == TAKING) {
            store.remove(TAKING)?;
        }
        let mut damages = Vec::new();
        for name in names.iter().filter(|name| names::last_of(name).is_some()) {
            match store.check(name, cluster) {
                Ok(stored) => store.add(&stored),
                Err(SnapshotError::Damaged(damage)) => {
                    store.rename_damaged(name, &damage)?;
                    damages.push(damage);
                }
                Err(error) => return Err(error),
            }
        }
        let newest = store.state().snapshots.last().map(|newest| newest.meta.last.index);
        if store.open_part()?.is_some_and(|part| Some(part.head.meta.last.index) <= newest) {
            store.discard(&store.part_path());
        }
        store.prune();
        Ok((store, damages))
    }

    /// Sets the seed for the ids of new snapshots, for simulations. Ids must be unique in a
    /// cluster.
    #[must_use]
    pub fn with_seed(self, seed: u64) -> Self {
        self.state().ids = Some(ChaCha12Rng::seed_from_u64(seed));
        self
    }

    /// In a cluster that began with `--load`, returns the id of the first cluster that had the
    /// state. State machines get this id, because they seed random numbers with it. Snapshots carry
    /// it to other nodes and into backups.
    pub fn origin(&self) -> Option<u128> {
        self.state().origin
    }

    /// Sets the origin for new snapshots.
    pub(crate) fn set_origin(&self, origin: u128) {
        self.state().origin = Some(origin);
    }

    pub(super) fn note_origin(&self, head: &Head) {
        if head.origin != head.cluster {
            self.set_origin(head.origin);
        }
    }

    /// For `--load`: gives the file of another node's snapshot a second name here. Returns false if the file system
    /// cannot do that. The file keeps its cluster and its membership, so see [`Self::describe`].
    pub(crate) fn share(&self, file: &SnapshotReader) -> Result<bool, SnapshotError> {
        let own = self.path(&names::of(file.head.meta.last));
        if std::fs::hard_link(&file.path, own).is_err() {
            return Ok(false);
        }

        self.disk.sync_dir(&self.dir).during("sync", &self.dir)?;
        Ok(true)
    }

    /// Lists the snapshot that ends at the same entry with this membership, in place of the one in its file.
    pub(crate) fn describe(&self, meta: &SnapshotMeta) {
        let mut state = self.state();
        if let Some(same) = state.snapshots.iter_mut().find(|it| it.meta.last == meta.last) {
            same.meta.clone_from(meta);
        }
    }

    /// Returns the newest snapshot.
    pub fn newest(&self) -> Option<StoredSnapshot> {
        self.state().snapshots.last().cloned()
    }

    /// Returns all snapshots, oldest first.
    pub fn all(&self) -> Vec<StoredSnapshot> {
        self.state().snapshots.clone()
    }

    /// Deletes a partly received snapshot. Call it only while none is being received.
    pub(crate) fn discard_part(&self) {
        self.discard(&self.part_path());
    }

    /// For a purge and a jump: deletes all but the newest snapshot, the damaged ones, and a part that is not being received.
    pub(crate) fn keep_only_newest(&self) -> Result<(), SnapshotError> {
        let mut state = self.state();
        let too_many = state.snapshots.len().saturating_sub(1);
        state.snapshots.drain(..too_many);
        let (newest, is_receiving) =
            (state.snapshots.first().map(|it| it.meta.last.index), state.is_receiving);
        drop(state);
        for name in self.disk.list(&self.dir).during("list", &self.dir)? {
            let is_old = names::last_of(&name).is_some_and(|it| Some(it.index) < newest);
            if is_old || names::set_aside_at(&name).is_some() || name == PART && !is_receiving {
                self.remove(&name)?;
            }
        }
        Ok(self.disk.sync_dir(&self.dir).during("sync", &self.dir)?)
    }

    /// Returns the session table of a snapshot, as given to [`Store::take`].
    ///
    /// # Errors
    /// The file is damaged or deleted, or the disk fails.
    pub fn session_table(&self, of: &StoredSnapshot) -> Result<Vec<u8>, SnapshotError> {
        self.read(of)?.session_table()
    }

    /// Opens the file of a listed snapshot.
    ///
    /// # Errors
    /// The file is damaged or deleted, or the disk fails.
    pub fn read(&self, of: &StoredSnapshot) -> Result<SnapshotReader, SnapshotError> {
        let gone = || SnapshotError::Gone { id: of.id };
        let path = self.path(&names::of(of.meta.last));
        match SnapshotReader::open(&*self.disk, &path) {
            Ok(reader) if reader.head.id == of.id => Ok(reader),
            Ok(_) => Err(gone()),
            Err(SnapshotError::Disk(error)) if is_missing(&error) => Err(gone()),
            Err(error) => Err(error),
        }
    }

    /// Removes a damaged snapshot from the list, and renames its file.
    ///
    /// # Errors
    /// The disk fails.
    pub fn set_aside(
        &self,
        of: &StoredSnapshot,
        damage: &SnapshotDamage,
    ) -> Result<(), SnapshotError> {
        let mut state = self.state();
        let count = state.snapshots.len();
        state.snapshots.retain(|known| known.id != of.id);
        let was_listed = state.snapshots.len() < count;
        drop(state);
        if was_listed { self.rename_damaged(&names::of(of.meta.last), damage) } else { Ok(()) }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // No thread can panic in the middle of a change of the state.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn fresh_id(&self) -> SnapshotId {
        let mut state = self.state();
        SnapshotId(state.ids.as_mut().map_or_else(rand::random, RngExt::random))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    /// Checks the name, the head and the end of a file.
    fn check(&self, name: &str, cluster: Option<u128>) -> Result<StoredSnapshot, SnapshotError> {
        let file = self.path(name);
        let reader = SnapshotReader::open(&*self.disk, &file)?;
        let head = &reader.head;
        if let Some(expected) = cluster.filter(|cluster| *cluster != head.cluster) {
            return Err(SnapshotError::Foreign { file, found: head.cluster, expected });
        }
        reader.check_name()?;
        reader.check_end()?;
        self.note_origin(head);
        Ok(StoredSnapshot { id: head.id, meta: head.meta.clone(), bytes: reader.bytes })
    }

    /// Adds a snapshot to the list. It replaces a snapshot with the same last entry, because both
    /// have the same file name.
    fn add(&self, new: &StoredSnapshot) {
        let mut state = self.state();
        state.snapshots.retain(|known| known.meta.last != new.meta.last);
        state.snapshots.push(new.clone());
        state.snapshots.sort_by_key(|known| (known.meta.last.index, known.meta.last.term));
    }

    /// Gives a complete, synced file its final name, and deletes old snapshots.
    ///
    /// If the last sync fails, the snapshot is not listed, because its name may not survive a power
    /// failure. If an older snapshot had the same name, it is lost. The next start syncs the
    /// directory and lists the new one.
    pub(super) fn publish(&self, from: &Path, new: &StoredSnapshot) -> Result<(), SnapshotError> {
        self.disk.rename(from, &self.path(&names::of(new.meta.last))).during("rename", from)?;
        self.state().snapshots.retain(|known| known.meta.last != new.meta.last);
        self.disk.sync_dir(&self.dir).during("sync", &self.dir)?;
        self.add(new);
        self.prune();
        Ok(())
    }

    /// Deletes all but the newest snapshots, and the damaged files before them. If a file cannot be
    /// deleted, the next start tries again.
    fn prune(&self) {
        let mut state = self.state();
        let too_many = state.snapshots.len().saturating_sub(self.keep);
        let old: Vec<_> = state.snapshots.drain(..too_many).collect();
        let oldest_kept = state.snapshots.first().map(|kept| kept.meta.last.index);
        drop(state);
        let names = self.disk.list(&self.dir).unwrap_or_default();
        let set_aside = names.into_iter().filter(|name| {
            names::set_aside_at(name).is_some_and(|at| oldest_kept.is_some_and(|kept| at < kept))
        });
        let names = old.iter().map(|old| names::of(old.meta.last)).chain(set_aside);
        for name in names.collect::<Vec<_>>() {
            if let Err(error) = self.remove(&name) {
                tracing::warn!(%error, "cannot delete an old snapshot");
            }
        }
    }

    fn rename_damaged(&self, name: &str, damage: &SnapshotDamage) -> Result<(), SnapshotError> {
        let (from, to) = (self.path(name), self.path(&names::set_aside(name)));
        tracing::error!(
            %damage,
            set_aside = %to.display(),
            "found a damaged snapshot; check the disk"
        );
        self.disk.rename(&from, &to).during("rename", &from)?;
        Ok(self.disk.sync_dir(&self.dir).during("sync", &self.dir)?)
    }

    fn remove(&self, name: &str) -> Result<(), DiskError> {
        let path = self.path(name);
        self.disk.remove(&path).during("remove", &path)
    }

    /// Deletes an unfinished file. If that fails, the next start or the next attempt deletes it.
    pub(super) fn discard(&self, path: &Path) {
        match self.disk.remove(path).during("remove", path) {
            Err(error) if !is_missing(&error) => {
                tracing::warn!(%error, "cannot delete an unfinished snapshot");
            }
            Ok(()) | Err(_) => {}
        }
    }

    pub(super) fn begin_taking(&self) -> Result<AppendFile, DiskError> {
        self.begin(self.path(TAKING))
    }

    /// Creates the file for a received snapshot. Its name is durable, so that a power failure does
    /// not lose the received part.
    pub(super) fn begin_receiving(&self) -> Result<AppendFile, DiskError> {
        let part = self.begin(self.part_path())?;
        let synced = self.disk.sync_dir(&self.dir).during("sync", &self.dir);
        synced.inspect_err(|_| self.discard(&part.path))?;
        Ok(part)
    }

    /// Checks that the disk has space for `rest` more bytes and for the growing log.
    pub(super) fn check_room(&self, rest: u64) -> Result<(), SnapshotError> {
        let free = self.disk.free_bytes(&self.dir).during("read the free space of", &self.dir)?;
        if rest == 0 || free.saturating_sub(SPARE_BYTES) >= rest {
            return Ok(());
        }
        Err(SnapshotError::NoRoom { dir: self.dir.clone(), rest, free, spare: SPARE_BYTES })
    }

    /// Creates an empty file. Deletes the file of an earlier attempt.
    fn begin(&self, path: PathBuf) -> Result<AppendFile, DiskError> {
        self.discard(&path);
        let file = self.disk.create(&path).during("create", &path)?;
        Ok(AppendFile::new(file, path))
    }

    pub(super) fn part_path(&self) -> PathBuf {
        self.path(PART)
    }

    /// Opens the received part, if its head is complete.
    pub(super) fn open_part(&self) -> Result<Option<SnapshotReader>, SnapshotError> {
        match SnapshotReader::open(&*self.disk, &self.part_path()) {
            Ok(part) => Ok(Some(part)),
            Err(SnapshotError::Disk(error)) if is_missing(&error) => Ok(None),
            Err(SnapshotError::Damaged(_) | SnapshotError::UnknownVersion { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

fn is_missing(error: &DiskError) -> bool {
    error.source.kind() == std::io::ErrorKind::NotFound
}

/// Allows only one snapshot to be taken, and only one to be received, at a time.
pub(super) struct BusyGuard {
    store: Store,
    flag: fn(&mut State) -> &mut bool,
}

impl BusyGuard {
    pub(super) fn taking(store: &Store) -> Result<Self, SnapshotError> {
        Self::new(store, "taken", |state| &mut state.is_taking)
    }

    pub(super) fn receiving(store: &Store) -> Result<Self, SnapshotError> {
        Self::new(store, "received", |state| &mut state.is_receiving)
    }

    fn new(
        store: &Store,
        action: &'static str,
        flag: fn(&mut State) -> &mut bool,
    ) -> Result<Self, SnapshotError> {
        if std::mem::replace(flag(&mut store.state()), true) {
            return Err(SnapshotError::Busy { action });
        }
        Ok(Self { store: store.clone(), flag })
    }
}

impl Drop for BusyGuard {
    fn drop(&mut self) {
        *(self.flag)(&mut self.store.state()) = false;
    }
}
