//! One fjall database with its key-value pairs.

use std::error::Error;
use std::fs;
use std::io;
use std::iter::successors;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use fjall::{
    CompressionType, Database, Keyspace, KeyspaceCreateOptions, KvSeparationOptions, PersistMode,
};
use lsm_tree::{AbstractTree, Guard, SeqNo, Slice};

use super::apart;
use super::checks::{check_format, check_manifests, damaged};
use super::directory::store_path;
use super::large_batch::{self, Items};
use super::merging::{self, EarlyMerges};
use super::pages::{Pages, Pin};
use super::position::{FORMAT_WITH_PAGES, FORMAT_WITH_STUBS, POSITION_KEY, Position};
use crate::kv::engine::{Changes, Pair, Pairs};
use crate::kv::reader::{Span, Values};
use crate::kv::{own, stored};
use crate::machine::{LogId, MachineError};
use crate::os::crash_point::crash_point;

const KEYSPACE: &str = "kv";
const USER_PREFIX: u8 = 1;
const PLACE_PREFIX: u8 = 2;
const VALUE_PREFIX: u8 = 3;

/// With one worker, the journal grows past its limit, and the next start replays it for 30 seconds.
/// The first of several workers only flushes, and it spins while all the others are compacting.
const WORKERS: usize = 4;
const MAX_JOURNAL_BYTES: u64 = 64 << 20;
/// Small, because most of the apply time is the search in the memtable, which should fit the CPU
/// caches.
const MAX_MEMTABLE_BYTES: u64 = 2 << 20;
/// Such values get files of their own, so that merges do not copy them.
const LARGE_VALUE_BYTES: u32 = 2 << 10;
/// fjall ends a block as soon as it has this size.
const BLOCK_BYTES: usize = 4 << 10;
/// A file of large values is rewritten when this share of it is outdated.
const STALE_SHARE: f32 = 0.5;
/// Small, because each snapshot and each list fills it with large values. The kernel has a cache, too.
const CACHE_BYTES: u64 = 16 << 20;
/// Limits of a small store. Deleted keys and old values count, until a merge drops them.
const SMALL_ITEMS: usize = 20_000;
const SMALL_BYTES: u64 = 16 << 20;
/// From these numbers on, fjall halts a write until its workers have caught up.
const HALTING_MEMTABLES: usize = 4;
const HALTING_RUNS: usize = 30;
/// Only damage leads beyond it. At twice this number, fjall panics at each write.
const MAX_SEQUENCE_NUMBER: u64 = 1 << 62;

/// Clones share the database, but not the position and the pages.
#[derive(Clone)]
pub(super) struct Store {
    pub(super) path: PathBuf,
    pub(super) number: u64,
    pub(super) position: Position,
    /// Whether new long values are kept [apart].
    pub(super) keeps_apart: bool,
    pages: Pages,
    /// Ends before the database is closed.
    early_merges: Arc<EarlyMerges>,
    database: Database,
    keyspace: Keyspace,
}

/// A pinned state.
pub(super) struct Snapshot {
    _pages: Option<Pin>,
    tables: fjall::Snapshot,
}

impl Snapshot {
    pub(super) fn at(&self) -> SeqNo {
        self.tables.seqno()
    }
}

impl Store {
    /// Opens a store, or creates an empty one.
    pub(super) fn open(directory: &Path, number: u64) -> Result<Store, MachineError> {
        let path = store_path(directory, number);
        let is_new = matches!(path.try_exists(), Ok(false));
        Store::open_at(path.clone(), number).inspect_err(|_| {
            if is_new {
                // The next start would take half a store for damage.
                remove_tree(&path);
            }
        })
    }

    fn open_at(path: PathBuf, number: u64) -> Result<Store, MachineError> {
        check_manifests(&path)?;
        let database = Database::builder(&path)
            .worker_threads(WORKERS)
            .max_journaling_size(MAX_JOURNAL_BYTES)
            .journal_compression(CompressionType::None)
            .cache_size(CACHE_BYTES)
            .open()
            .map_err(broken("opening the store"))?;
        if database.seqno() > MAX_SEQUENCE_NUMBER {
            return Err(damaged(&path, "has a batch with an impossible sequence number"));
        }
        let options = || {
            let options = KeyspaceCreateOptions::default().compaction_strategy(merging::usual());
            // fjall keeps the options with which a store was created.
            let separation = KvSeparationOptions::default()
                .separation_threshold(LARGE_VALUE_BYTES)
                .staleness_threshold(STALE_SHARE)
                .compression(CompressionType::None);
            options.max_memtable_size(MAX_MEMTABLE_BYTES).with_kv_separation(Some(separation))
        };
        let keyspace =
            database.keyspace(KEYSPACE, options).map_err(broken("opening the keyspace"))?;
        let position = read_position(&keyspace, &path)?;
        let pages = Pages::open(&path, range(&keyspace, PLACE_PREFIX, Span::ALL, SeqNo::MAX))?;
        Ok(Store {
            path,
            number,
            position,
            keeps_apart: false,
            pages,
            early_merges: Arc::default(),
            database,
            keyspace,
        })
    }

    /// Reads the state of a [`Snapshot`], or with `SeqNo::MAX` the newest one.
    pub(super) fn get(&self, key: &[u8], at: SeqNo) -> Result<Option<Bytes>, MachineError> {
        let get = |prefix| {
            let value = self.keyspace.tree.get(prefixed(prefix, key), at);
            value.map_err(fjall::Error::from).map_err(broken("reading a value"))
        };
        if self.pages.has(key)
            && let Some(place) = get(PLACE_PREFIX)?
        {
            return self.pages.read(&place).map(Some);
        }
        let value = match get(USER_PREFIX)? {
            Some(stub) if self.has_stubs() && stored::is_stub(&stub) => {
                Some(get(VALUE_PREFIX)?.ok_or_else(apart::missing)?)
            }
            value => value,
        };
        Ok(value.map(detached))
    }

    /// A batch that is being written may bring the first ones.
    fn has_stubs(&self) -> bool {
        self.keeps_apart || self.position.format >= FORMAT_WITH_STUBS
    }

    pub(super) fn is_small(&self) -> bool {
        self.keyspace.disk_space() <= SMALL_BYTES && self.keyspace.approximate_len() <= SMALL_ITEMS
    }

    /// Writes the changes and the applied log id, atomically.
    pub(super) fn write(&mut self, changes: &Changes, applied: LogId) -> Result<(), MachineError> {
        let mut items = Items::with_capacity(changes.len() + 4);
        let mut next = self.position.next(applied);
        let places = self.pages.write(next.batches, changes);
        let places = places.map_err(MachineError::storage("writing the history"))?;
        for (key, change) in changes {
            if let Some(place) = places.get(key) {
                items.push((prefixed(PLACE_PREFIX, key), Some(own::encode(place))));
                next.format = next.format.max(FORMAT_WITH_PAGES);
                continue;
            }
            if self.pages.forget(key) {
                items.push((prefixed(PLACE_PREFIX, key), None));
            }
            let stub = change.as_ref().map(|value| self.stub(key, value)).transpose()?.flatten();
            if stub.is_some() {
                items.push((prefixed(VALUE_PREFIX, key), change.clone()));
                next.format = FORMAT_WITH_STUBS;
            } else if self.position.format >= FORMAT_WITH_STUBS && !key.starts_with(own::PREFIX) {
                let apart = prefixed(VALUE_PREFIX, key);
                let exists =
                    self.keyspace.contains_key(&apart).map_err(broken("writing a batch"))?;
                items.extend(exists.then_some((apart, None)));
            }
            items.push((prefixed(USER_PREFIX, key), stub.or_else(|| change.clone())));
        }
        let (old, new) = (self.position.links(), next.links());
        items.extend(old.iter().filter(|it| !new.contains(it)).map(|it| (it.clone(), None)));
        items
            .extend(new.into_iter().filter(|it| !old.contains(it)).map(|it| (it, Some("".into()))));
        self.position = next;
        items.push((POSITION_KEY.into(), Some(self.position.encode().into())));
        self.commit(items).map_err(|error| self.refused("writing a batch", error))
    }

    fn stub(&self, key: &[u8], value: &Bytes) -> Result<Option<Bytes>, MachineError> {
        if self.keeps_apart { apart::stub(key, value) } else { Ok(None) }
    }

    fn commit(&self, items: Items) -> fjall::Result<()> {
        let bytes = items.iter().map(|(key, it)| key.len() + it.as_ref().map_or(0, Bytes::len));
        let is_large = bytes.sum::<usize>() as u64 >= MAX_MEMTABLE_BYTES;
        if is_large && large_batch::is_allowed(&self.keyspace) {
            large_batch::write(&self.database, &self.keyspace, items)?;
            self.early_merges.note_new_table(&self.database, &self.keyspace);
            return Ok(());
        }
        let mut batch = self.database.batch();
        for (key, value) in items {
            match value {
                Some(value) => batch.insert(&self.keyspace, key, value),
                None => batch.remove(&self.keyspace, key),
            }
        }
        batch.commit()
    }

    /// Writes pairs directly as tables, without journal and memtable. They are durable afterwards.
    /// Keys must be in ascending order.
    pub(super) fn load(&mut self, pairs: &[Pair]) -> Result<(), MachineError> {
        let (mut near, mut apart) = (Vec::with_capacity(pairs.len()), Vec::new());
        for (key, value) in pairs {
            let stub = self.stub(key, value)?;
            apart.extend(stub.is_some().then(|| (key, value.clone())));
            near.push((key, stub.unwrap_or_else(|| value.clone())));
        }
        if !apart.is_empty() {
            self.position.format = FORMAT_WITH_STUBS;
        }
        // One table with both would overlap all others.
        for (prefix, pairs) in [(USER_PREFIX, near), (VALUE_PREFIX, apart)] {
            let doing = "loading a snapshot";
            let mut tables = self.keyspace.start_ingestion().map_err(broken(doing))?;
            for (key, value) in pairs {
                tables.write(prefixed(prefix, key), value).map_err(broken(doing))?;
            }
            tables.finish().map_err(broken(doing))?;
        }
        Ok(())
    }

    pub(super) fn sync(&self, mode: PersistMode) -> Result<(), MachineError> {
        self.database.persist(mode).map_err(|error| self.refused("syncing the store", error))?;
        self.pages.remove_unused_files();
        Ok(())
    }

    /// Fails if a write waits for a worker that has died. fjall would let it wait for ever.
    pub(super) fn check_progress(&self) -> Result<(), MachineError> {
        let tree = &self.keyspace.tree;
        // The question needs the journal, which is free while writes are halted.
        let is_halted = tree.sealed_memtable_count() >= HALTING_MEMTABLES
            || tree.l0_run_count() >= HALTING_RUNS;
        if !is_halted {
            return Ok(());
        }
        self.database.persist(PersistMode::Buffer).map_err(|error| {
            if self.has_no_space() {
                return self.refused("writing a batch", error);
            }
            MachineError::Program(format!(
                "a thread of the store has failed ({error}): the disk may have been full. Start \
                 again. If this repeats, check the disk"
            ))
        })
    }

    /// Fails if a file is gone that the next start needs. The open store would not notice that.
    pub(super) fn check_files(&self) -> Result<(), MachineError> {
        // A version keeps the files of its tables, also after a merge.
        let version = self.keyspace.tree.current_version();
        let tables = version.iter_tables().map(|table| table.path.to_path_buf());
        let values = version.blob_files.iter().map(|file| file.path().to_owned());
        let mut needed = tables.chain(values).chain([self.path.join("version")]);
        if let Some(path) = needed.find(|path| matches!(path.try_exists(), Ok(false))) {
            return Err(damaged(&path, "is missing"));
        }
        let Ok(files) = fs::read_dir(&self.path) else { return Ok(()) };
        let is_journal = |file: fs::DirEntry| file.path().extension().is_some_and(|it| it == "jnl");
        if files.into_iter().any(|file| file.map_or(true, is_journal)) {
            return Ok(());
        }
        Err(damaged(&self.path, "has no journal"))
    }

    /// Adds the probable reason to an error. After a worker of the store failed, later calls fail
    /// without a reason; usually the disk is full.
    fn refused(&self, doing: &'static str, error: fjall::Error) -> MachineError {
        if matches!(error, fjall::Error::Poisoned) && self.has_no_space() {
            let source = io::Error::new(io::ErrorKind::StorageFull, error);
            return MachineError::Storage { doing, source };
        }
        broken(doing)(error)
    }

    fn has_no_space(&self) -> bool {
        rustix::fs::statvfs(&self.path)
            .is_ok_and(|disk| disk.f_bavail.saturating_mul(disk.f_frsize) < 2 * MAX_MEMTABLE_BYTES)
    }

    /// Pins the present state. While it lives, fjall also keeps all later tables and memtables.
    pub(super) fn snapshot(&self, span: Span<'_>) -> Snapshot {
        Snapshot { _pages: self.pages.pin(span), tables: self.database.snapshot() }
    }

    /// Returns the size of all memtables, with those that only snapshots need.
    pub(super) fn memtables_bytes(&self) -> u64 {
        self.keyspace.tree.version_memtable_size_sum()
    }

    /// Returns an iterator over the present state, which stays pinned.
    pub(super) fn pairs(&self, span: Span<'_>, values: Values) -> Pairs {
        self.pairs_at(&self.snapshot(span), span, values)
    }

    /// The iterator needs no snapshot any more. Those of the tree own the tables that they read.
    pub(super) fn pairs_at(&self, snapshot: &Snapshot, span: Span<'_>, values: Values) -> Pairs {
        self.early_merges.note_iterator(&self.database, &self.keyspace);
        let range = |prefix| range(&self.keyspace, prefix, span, snapshot.at());
        let is_own = span.before.is_some_and(|before| before <= &own::END[..])
            && matches!(span.from, Bound::Included(from) if from >= &own::PREFIX[..]);
        let mut pairs = range(USER_PREFIX);
        if values == Values::All && self.has_stubs() && !is_own {
            pairs = apart::joined(pairs, range(VALUE_PREFIX));
        }
        match self.pages.pin(span) {
            Some(pin) => self.pages.merge(pairs, range(PLACE_PREFIX), pin),
            None => pairs,
        }
    }

    /// Closes the store and deletes its files. Files that cannot be deleted now are deleted at the
    /// next start.
    pub(super) fn remove(self) {
        let Store { path, early_merges, database, keyspace, .. } = self;
        drop(early_merges);
        drop(keyspace);
        drop(database);
        crash_point("closed a store that is to be removed");
        if let Err(error) = fs::remove_dir_all(&path) {
            tracing::warn!(path = %path.display(), %error, "cannot delete an old store");
        }
    }
}

/// Removes what it can. Unlike `remove_dir_all`, it needs only one file descriptor.
fn remove_tree(path: &Path) {
    if fs::remove_file(path).is_err() {
        let inside: Vec<_> =
            fs::read_dir(path).into_iter().flatten().flatten().map(|item| item.path()).collect();
        for item in inside {
            remove_tree(&item);
        }
        drop(fs::remove_dir(path));
    }
}

fn prefixed(prefix: u8, key: &[u8]) -> Vec<u8> {
    [&[prefix], key].concat()
}

fn range(keyspace: &Keyspace, prefix: u8, span: Span<'_>, at: SeqNo) -> Pairs {
    let start = match span.from.map(|key| prefixed(prefix, key)) {
        Bound::Unbounded => Bound::Included(vec![prefix]),
        bounded @ (Bound::Included(_) | Bound::Excluded(_)) => bounded,
    };
    let end = Bound::Excluded(span.before.map_or(vec![prefix + 1], |key| prefixed(prefix, key)));
    Box::new(keyspace.tree.range((start, end), at, None).map(read_pair))
}

fn read_pair(guard: impl Guard) -> Result<Pair, MachineError> {
    let pair = guard.into_inner().map_err(fjall::Error::from);
    let (key, value) = pair.map_err(broken("reading a snapshot"))?;
    Ok((Bytes::copy_from_slice(&key[1..]), detached(value)))
}

/// A short slice would keep its whole block in memory, with a neighbour that may be large.
fn detached(value: Slice) -> Bytes {
    if value.len() < BLOCK_BYTES { Bytes::copy_from_slice(&value) } else { value.into() }
}

/// Reads and checks the position. A store without one must be empty.
fn read_position(keyspace: &Keyspace, path: &Path) -> Result<Position, MachineError> {
    let doing = "reading the applied index";
    let position = match keyspace.get(POSITION_KEY).map_err(broken(doing))? {
        Some(bytes) => Position::decode(&bytes)
            .ok_or_else(|| damaged(path, "has a malformed applied index"))?,
        None if keyspace.is_empty().map_err(broken(doing))? => Position::EMPTY,
        None => return Err(damaged(path, "has data but no applied index")),
    };
    check_format(path, position.format)?;
    let expected = position.links();
    let links = keyspace
        .range((Bound::Excluded(POSITION_KEY), Bound::Excluded([USER_PREFIX])))
        .take(expected.len() + 1);
    let links: Result<Vec<_>, _> = links.map(|link| link.key().map(|key| key.to_vec())).collect();
    if links.map_err(broken(doing))? != expected {
        return Err(damaged(path, "has lost a batch, or the order of its batches"));
    }
    Ok(position)
}

/// Separates I/O errors from damaged data.
fn broken(doing: &'static str) -> impl FnOnce(fjall::Error) -> MachineError {
    move |error| match io_error_kind(&error) {
        Some(kind) => MachineError::Storage { doing, source: io::Error::new(kind, error) },
        None => MachineError::Damaged { doing, what: error.to_string() },
    }
}

/// Returns the kind of the underlying I/O error, except for kinds that mean damaged data.
fn io_error_kind(error: &fjall::Error) -> Option<io::ErrorKind> {
    if matches!(error, fjall::Error::Poisoned | fjall::Error::Locked) {
        return Some(io::ErrorKind::Other);
    }
    // A damaged name or offset causes the last two.
    let bad_content = [
        io::ErrorKind::UnexpectedEof,
        io::ErrorKind::InvalidData,
        // Without its file `version`, fjall tries to create the store again.
        io::ErrorKind::AlreadyExists,
        io::ErrorKind::NotFound,
        io::ErrorKind::InvalidInput,
    ];
    let mut causes = successors(Some::<&(dyn Error + 'static)>(error), |&error| error.source());
    let kind = causes.find_map(|error| error.downcast_ref().map(io::Error::kind));
    kind.filter(|kind| !bad_content.contains(kind))
}

#[cfg(test)]
mod tests {
    use super::super::{Flush, Overlay};
    use super::*;

    #[test]
    fn many_iterators_merge_the_new_tables() {
        let directory = tempfile::tempdir().unwrap();
        let mut store = Store::open(directory.path(), 1).unwrap();
        for index in 1..=8 {
            let changes = [("key".into(), Some(index.to_string().into()))].into();
            store.write(&changes, LogId { term: 1, index }).unwrap();
            store.keyspace.rotate_memtable_and_wait().unwrap();
        }
        let read = |store: &Store| store.pairs(Span::ALL, Values::All).next().unwrap().unwrap().1;
        let reads =
            (0..200_000).take_while(|_| read(&store) == "8" && store.keyspace.l0_table_count() > 1);
        assert!(reads.count() >= 2_000, "a few reads cost no merge");
        assert_eq!((store.keyspace.l0_table_count(), read(&store)), (0, "8".into()));
        drop(store);
        assert_eq!(read(&Store::open(directory.path(), 1).unwrap()), "8");
    }

    #[test]
    fn single_new_table_is_merged_later_in_a_larger_store() {
        let directory = tempfile::tempdir().unwrap();
        // The first table may go to the last level at once.
        for (index, bytes, least) in [(1, 1, 0), (2, 1, 19_999), (3, 25 << 20, 59_999)] {
            // Opened again, so that the searches during the last merge do not count.
            let mut store = Store::open(directory.path(), 1).unwrap();
            let changes = [("key".into(), Some(vec![7; bytes].into()))].into();
            store.write(&changes, LogId { term: 1, index }).unwrap();
            store.keyspace.rotate_memtable_and_wait().unwrap();
            let has_new_table = |_: &u32| {
                drop(store.pairs(Span::ALL, Values::All));
                store.keyspace.tree.sealed_memtable_count() + store.keyspace.l0_table_count() > 0
            };
            let reads = (0..20_000_000).take_while(has_new_table).count();
            assert!((least..20_000_000).contains(&reads), "{index}: {reads}");
        }
    }

    /// On a disk that was first slow and then full, the store neither ended nor recovered.
    #[test]
    fn write_that_waits_for_a_dead_worker_fails() {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(directory.path(), 1).unwrap();
        let tree = &store.keyspace.tree;
        // No worker hears of these memtables.
        for number in 0..HALTING_MEMTABLES {
            tree.insert(number.to_string(), "", 0);
            tree.rotate_memtable().unwrap();
        }
        let flush = Flush::begin(&store, Overlay::default(), LogId { term: 1, index: 1 }, false);
        let tables = store.keyspace.path().join("tables");
        fs::remove_dir(&tables).unwrap();
        fs::write(tables, "").unwrap();
        while !store.keyspace.rotate_memtable().unwrap() {
            std::thread::yield_now();
        }
        let error = flush.finish().err().expect("no worker is left to end the halt");
        assert!(error.to_string().contains("a thread of the store has failed"), "{error}");
    }

    #[test]
    fn deleted_table_or_journal_of_an_open_store_is_noticed() {
        for is_table in [true, false] {
            let directory = tempfile::tempdir().unwrap();
            let mut store = Store::open(directory.path(), 1).unwrap();
            let changes = [("key".into(), Some("value".into()))].into();
            store.write(&changes, LogId { term: 1, index: 1 }).unwrap();
            store.keyspace.rotate_memtable_and_wait().unwrap();
            store.check_files().unwrap();
            let table = store.keyspace.path().join("tables/0");
            fs::remove_file(if is_table { table } else { store.path.join("0.jnl") }).unwrap();
            assert!(matches!(store.check_files(), Err(MachineError::Damaged { .. })));
        }
    }

    #[test]
    fn large_value_has_a_file_of_its_own_whose_damage_is_noticed() {
        let directory = tempfile::tempdir().unwrap();
        let (mut store, value) = (Store::open(directory.path(), 1).unwrap(), vec![7; 40_000]);
        let changes = [("key".into(), Some(value.clone().into()))].into();
        store.write(&changes, LogId { term: 1, index: 1 }).unwrap();
        store.keyspace.rotate_memtable_and_wait().unwrap();
        let file = store.keyspace.path().join("blobs/0");
        drop(store);
        let read = || Store::open(directory.path(), 1)?.get(b"key", SeqNo::MAX);
        let whole = fs::read(&file).unwrap();
        for at in (0..100).chain([20_000]).chain((40_000..whole.len()).step_by(7)) {
            let mut bytes = whole.clone();
            bytes[at] ^= 1;
            fs::write(&file, bytes).unwrap();
            match super::super::guard_opening(directory.path(), read) {
                Ok(found) => assert!(found.is_some_and(|it| it == value) && at != 20_000, "{at}"),
                Err(error) => {
                    assert!(matches!(error, MachineError::Damaged { .. }), "{at}: {error}");
                }
            }
        }
        fs::write(&file, whole).unwrap();
        let store = Store::open(directory.path(), 1).unwrap();
        fs::remove_file(file).unwrap();
        assert!(matches!(store.check_files(), Err(MachineError::Damaged { .. })));
        drop(store);
        assert!(matches!(read(), Err(MachineError::Damaged { .. })));
    }

    #[test]
    fn overwritten_large_values_give_their_space_back() {
        let directory = tempfile::tempdir().unwrap();
        let mut store = Store::open(directory.path(), 1).unwrap();
        // Each file keeps one value that is never written again.
        for index in 1..=60 {
            let keys = (0..7).map(|key| key.to_string()).chain([format!("kept {index}")]);
            let changes = keys.map(|key| (key.into(), Some(vec![7; 32 << 10].into()))).collect();
            store.write(&changes, LogId { term: 1, index }).unwrap();
            store.keyspace.rotate_memtable_and_wait().unwrap();
        }
        for _ in 0..8 {
            store.keyspace.major_compact().unwrap();
        }
        assert_eq!(store.pairs(Span::ALL, Values::All).map(Result::unwrap).count(), 67);
        let values = store.keyspace.disk_space() >> 15;
        assert!((67..150).contains(&values), "space for {values} of 480 values");
    }

    #[test]
    fn deleted_keys_count_for_a_small_store() {
        let directory = tempfile::tempdir().unwrap();
        let mut store = Store::open(directory.path(), 1).unwrap();
        assert!(store.is_small());
        // They fit into the memtable, so no merge drops them.
        let deleted = (0..SMALL_ITEMS).map(|key| (key.to_string().into(), None)).collect();
        store.write(&deleted, LogId { term: 1, index: 1 }).unwrap();
        assert_eq!((store.pairs(Span::ALL, Values::All).count(), store.is_small()), (0, false));
    }

    #[test]
    fn many_iterators_flush_a_memtable_of_old_values() {
        let directory = tempfile::tempdir().unwrap();
        let mut store = Store::open(directory.path(), 1).unwrap();
        for index in 1..=8 {
            let changes = [("key".into(), Some(vec![7; 100 << 10].into()))].into();
            store.write(&changes, LogId { term: 1, index }).unwrap();
        }
        let has_old_values = |_: &u32| {
            drop(store.pairs(Span::ALL, Values::All));
            store.keyspace.tree.active_memtable().size() > 0
        };
        assert!((2_000..2_000_000).contains(&(0..2_000_000).take_while(has_old_values).count()));
    }

    /// Found with ten million keys: each state machine grew to 700 MiB during its snapshots.
    #[test]
    fn iterator_keeps_its_own_state_but_no_later_one() {
        let directory = tempfile::tempdir().unwrap();
        let mut store = Store::open(directory.path(), 1).unwrap();
        let state =
            |index: u64| (0..500).map(move |key| (key.to_string().into(), index.to_string()));
        let write = |store: &mut Store, index| {
            let changes = state(index).map(|(key, value)| (key, Some(value.into()))).collect();
            store.write(&changes, LogId { term: 1, index }).unwrap();
            store.keyspace.rotate_memtable_and_wait().unwrap();
        };
        write(&mut store, 1);
        let pairs = store.pairs(Span::ALL, Values::All);
        for index in 2..=10 {
            write(&mut store, index);
            store.keyspace.major_compact().unwrap();
        }
        let old_states = store.keyspace.tree.version_free_list_len();
        assert!(old_states < 10, "{old_states} old states are kept");
        let values: Vec<_> = pairs.map(|pair| pair.unwrap().1).collect();
        assert_eq!(values, vec![Bytes::from("1"); 500]);
    }
}
