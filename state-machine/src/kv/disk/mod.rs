//! The [`Engine`] on disk, based on fjall.
//!
//! Files in its directory:
//!
//! | name | content |
//! |---|---|
//! | `current` | number of the store in use, in decimal |
//! | `store-N` | a fjall database with the keyspace `kv`; in it, the directory of the [`pages`] |
//! | `synced` | format (1 byte), an index that the store has at least (8 bytes), CRC32C of both |
//! | `opening` | exists while the store is opened |
//!
//! A new format, also one of fjall, must get a new number in `synced`. Older versions would
//! otherwise take it for damage.
//!
//! A restore fills store N + 1 and then replaces `current` by a rename. So after a crash, one
//! complete store is in use. The next start deletes the others.
//!
//! Changes are collected in memory. They are written to the store as one batch on a sync, or when
//! they reach a size limit. Meanwhile the next changes are collected. After a crash, the state is
//! the one after the last written batch. A [large one](large_batch) bypasses the journal.
//!
//! Keys in the keyspace:
//!
//! | key | value |
//! |---|---|
//! | `0x00` | applied term and index (8 bytes each, little-endian), format (1 byte), number of the last batch (8 bytes) |
//! | `0x00`, number of a batch (big-endian) | empty; see [`position`] |
//! | `0x01`, user's key | the [stored] value, or its stub |
//! | `0x02`, key of a page | its [place](pages::Place); it hides a value under `0x01` |
//! | `0x03`, user's key | the stored value of a stub, which is kept [`apart`] |
//!
//! All are in one keyspace and one write batch, so they agree after a crash. A separate keyspace
//! for the log id would be flushed rarely, and keep old journals alive.

mod apart;
mod checks;
mod directory;
mod flush;
mod large_batch;
mod loading;
mod merging;
mod overlay;
mod pages;
mod position;
mod store;
mod view;

use std::mem::take;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use bytes::Bytes;
use fjall::PersistMode;

use super::engine::{Changes, Engine, Pair, Pairs};
use super::reader::{Reader, Span, Values};
use super::stored;
use crate::machine::{LogId, MachineError, RestoreFailure};
use crate::os::crash_point::crash_point;
use crate::os::files::sync_directory;
use checks::{damaged, guard_opening, note_synced, synced_index};
use directory::{current_store, read_current, remove_other_stores, write_current};
use flush::Flush;
use loading::Loading;
use overlay::Overlay;
use store::Store;
use view::View;

/// Time between two looks at whether the files of the store still exist.
const FILES_INTERVAL: Duration = Duration::from_secs(1);

/// An engine with its own data directory.
pub struct DiskEngine {
    directory: PathBuf,
    /// The changes before those of `overlay`.
    flush: Option<Flush>,
    /// Whether a sync waits for the end of `flush`.
    owes_sync: bool,
    keeps_apart: bool,
    store: Store,
    /// Changes that are not in the store yet.
    overlay: Overlay,
    /// The last batch of the store, unless it was huge. Keys that change often need no search there.
    written: Overlay,
    applied: LogId,
    durable_index: u64,
    restoring: Option<Loading>,
    files_checked: Instant,
}

impl DiskEngine {
    /// Opens the store in an existing directory. Creates an empty store in an empty directory. The
    /// opened state is durable.
    ///
    /// # Errors
    /// The storage failed, or its data is damaged or of a newer version.
    pub fn open(directory: &Path) -> Result<DiskEngine, MachineError> {
        let mut store = open_store(directory)?;
        remove_other_stores(directory, store.number)
            .map_err(MachineError::storage("removing an unfinished restore"))?;
        if store.position.format == 1 {
            store = convert(directory, store)?;
        }
        let applied = store.position.applied;
        store.sync(PersistMode::SyncAll)?;
        sync_directory(directory).map_err(MachineError::storage("opening the store"))?;
        let durable_index = applied.index;
        note_synced(directory, store.position);
        Ok(DiskEngine {
            directory: directory.to_owned(),
            flush: None,
            owes_sync: false,
            keeps_apart: false,
            store,
            overlay: Overlay::default(),
            written: Overlay::default(),
            applied,
            durable_index,
            restoring: None,
            files_checked: Instant::now(),
        })
    }

    /// Reads all data of a closed engine, to find damage.
    pub(crate) fn verify(directory: &Path) -> Result<(), MachineError> {
        open_store(directory)?.pairs(Span::ALL, Values::All).try_for_each(|pair| pair.map(drop))
    }

    /// Begins to write the collected changes to the store, as one batch, after the batch before.
    fn begin_flush(&mut self) -> Result<(), MachineError> {
        self.finish_flush()?;
        self.store.keeps_apart = self.keeps_apart;
        let (changes, is_synced) = (take(&mut self.overlay), take(&mut self.owes_sync));
        self.flush = Some(Flush::begin(&self.store, changes, self.applied, is_synced));
        Ok(())
    }

    fn finish_flush(&mut self) -> Result<(), MachineError> {
        let Some(flush) = self.flush.take() else { return Ok(()) };
        let (is_synced, changes) = (flush.is_synced, flush.changes.clone());
        self.store = flush.finish()?;
        self.written = if changes.is_huge() { Overlay::default() } else { changes };
        if is_synced {
            self.durable_index = self.store.position.applied.index;
            note_synced(&self.directory, self.store.position);
        }
        Ok(())
    }

    fn check_files(&mut self) -> Result<(), MachineError> {
        self.files_checked = Instant::now();
        // Other errors may pass, such as a lack of file descriptors.
        if read_current(&self.directory).is_ok_and(|number| number != Some(self.store.number)) {
            return Err(damaged(&self.directory, "was deleted, moved or replaced"));
        }
        self.store.check_files()
    }

    /// The changes that the store may lack, the older ones first.
    fn layers(&self) -> impl Iterator<Item = &Overlay> {
        self.flush.iter().map(|flush| &flush.changes).chain([&self.overlay])
    }

    fn is_flushing(&self) -> bool {
        self.flush.as_ref().is_some_and(|flush| !flush.has_ended())
    }

    /// Records the store to use after the next start.
    fn switch_to(&self, number: u64) -> Result<(), RestoreFailure> {
        let doing = "switching to the restored store";
        // The directory entry of the store must be durable before `current` names it.
        let named = sync_directory(&self.directory);
        named.map_err(|error| RestoreFailure::CannotStore(MachineError::storage(doing)(error)))?;
        let Err(error) = write_current(&self.directory, number) else { return Ok(()) };
        let error = MachineError::storage(doing)(error);
        // If the rename succeeded but its sync failed, either store may be in use after a power
        // failure.
        let is_old = read_current(&self.directory)? == Some(self.store.number);
        Err(if is_old { RestoreFailure::CannotStore(error) } else { error.into() })
    }
}

/// Opens and checks the store in use.
fn open_store(directory: &Path) -> Result<Store, MachineError> {
    let synced = synced_index(directory)?;
    let number = current_store(directory)?;
    let store = guard_opening(directory, || Store::open(directory, number))?;
    let applied = store.position.applied.index;
    if applied < synced {
        return Err(damaged(&store.path, &format!("had entry {synced}, but ends at {applied}")));
    }
    Ok(store)
}

/// Replaces a store of format 1 by a copy in the present format, in the steps of a restore.
fn convert(directory: &Path, old: Store) -> Result<Store, MachineError> {
    tracing::info!(path = %old.path.display(), "converting the store of an older version");
    let mut loading = Loading::begin(directory, old.number + 1)?;
    for pair in old.pairs(Span::ALL, Values::All) {
        let (key, value) = pair?;
        loading.push(vec![(key, stored::from_format_1(&value))], false)?;
    }
    loading.complete(old.position.applied)?;
    sync_directory(directory)
        .and_then(|()| write_current(directory, loading.number()))
        .map_err(MachineError::storage("switching to the converted store"))?;
    old.remove();
    Ok(loading.into_store())
}

impl Engine for DiskEngine {
    fn applied(&self) -> LogId {
        self.applied
    }

    fn is_durable(&self) -> bool {
        true
    }

    fn durable_index(&self) -> u64 {
        self.durable_index
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, MachineError> {
        let flushed = || self.flush.as_ref()?.changes.get(key);
        match self.overlay.get(key).or_else(flushed).or_else(|| self.written.get(key)) {
            Some(change) => Ok(change.clone()),
            None => self.store.get(key, lsm_tree::SeqNo::MAX),
        }
    }

    fn write(&mut self, changes: Changes, applied: LogId) -> Result<(), MachineError> {
        self.overlay.add(changes);
        self.applied = applied;
        if self.overlay.is_full() { self.begin_flush() } else { Ok(()) }
    }

    fn sync(&mut self) -> Result<(), MachineError> {
        self.owes_sync = true;
        self.begin_flush()?;
        self.finish_flush()
    }

    fn begin_sync(&mut self) -> Result<(), MachineError> {
        self.owes_sync = true;
        self.poll().map(drop)
    }

    fn poll(&mut self) -> Result<bool, MachineError> {
        if self.files_checked.elapsed() >= FILES_INTERVAL {
            self.check_files()?;
        }
        if self.is_flushing() {
            self.store.check_progress()?;
        } else if self.owes_sync {
            self.begin_flush()?;
        } else {
            self.finish_flush()?;
        }
        Ok(self.flush.is_some())
    }

    fn has_room(&self) -> bool {
        !(self.overlay.is_half_full() && self.is_flushing())
    }

    fn is_small(&self) -> bool {
        !self.layers().any(Overlay::is_huge) && self.store.is_small()
    }

    fn pairs_from(&self, from: Bound<&[u8]>) -> Pairs {
        self.pairs_in(Span { from, before: None }, Values::All)
    }

    fn pairs_in(&self, span: Span<'_>, values: Values) -> Pairs {
        self.layers().fold(self.store.pairs(span, values), |older, layer| layer.merge(older, span))
    }

    fn pin(&self) -> Option<Box<dyn Reader>> {
        Some(Box::new(View::new(self.applied.index, self.layers().cloned().collect(), &self.store)))
    }

    fn keep_long_values_apart(&mut self) {
        self.keeps_apart = true;
    }

    fn begin_restore(&mut self) -> Result<(), RestoreFailure> {
        self.abandon_restore();
        // Files of an earlier restore must not become part of this one.
        remove_other_stores(&self.directory, self.store.number)
            .map_err(MachineError::storage("removing an unfinished restore"))
            .map_err(RestoreFailure::CannotStore)?;
        let begun = Loading::begin(&self.directory, self.store.number + 1);
        self.restoring = Some(begun.map_err(RestoreFailure::CannotStore)?);
        Ok(())
    }

    fn write_restore(&mut self, pairs: Vec<Pair>) -> Result<(), RestoreFailure> {
        let Some(loading) = &mut self.restoring else { return Ok(()) };
        loading.push(pairs, self.keeps_apart).map_err(RestoreFailure::CannotStore)
    }

    fn finish_restore(&mut self, applied: LogId) -> Result<(), RestoreFailure> {
        self.finish_flush()?;
        let Some(loading) = &mut self.restoring else { return Ok(()) };
        loading.complete(applied).map_err(RestoreFailure::CannotStore)?;
        let number = loading.number();
        self.switch_to(number)?;
        let Some(loading) = self.restoring.take() else { return Ok(()) };
        let old = std::mem::replace(&mut self.store, loading.into_store());
        self.overlay.clear();
        self.written.clear();
        self.applied = applied;
        self.durable_index = applied.index;
        note_synced(&self.directory, self.store.position);
        crash_point("switched");
        old.remove();
        Ok(())
    }

    fn abandon_restore(&mut self) {
        if let Some(loading) = self.restoring.take() {
            loading.into_store().remove();
        }
    }
}
