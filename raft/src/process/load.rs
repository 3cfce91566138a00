//! `--load`: a new cluster that begins with a saved state, or with the data of a node whose cluster
//! has lost most of its nodes. The copy of a log has the old indexes, until it [jumps](super::jump).

use std::num::NonZeroU128;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use protocol::machine::versions::LOADED_LINK;
use protocol::tables::later_effects;

use super::jump::{FIRST_INDEX_VARIABLE, Jump, SUCCESSOR_VARIABLE, Source, Whole};
use super::stored::Stored;
use super::{RunError, StorageOptions};
use crate::consensus::{
    BatchNo, HardState, Index, LogId, Membership, NodeInfo, Payload, Persist, SnapshotMeta, Term,
};
use crate::fatal::FatalError;
use crate::membership::identity::{self, DataDir, IdentityError};
use crate::offline::{ReadOnlyDisk, wrong_file};
use crate::session::SessionTable;
use crate::settings::Config;
use crate::snapshots::storage::{self, SnapshotError, SnapshotReader, Store};
use crate::wal::{Disk, During, Wal};

/// Size of the entries that are copied at once.
const COPY_BYTES: usize = 4 << 20;

/// Refuses a node whose `--load` did not finish. It would otherwise create an empty cluster.
///
/// # Errors
/// `--load` did not finish.
pub(super) fn check_finished(data_dir: &DataDir) -> Result<(), RunError> {
    let identity = data_dir.identity();
    if identity.boot == 0 && identity.cluster.is_some() {
        return Err(RunError::UnfinishedLoad { directory: data_dir.path().to_owned() });
    }
    Ok(())
}

/// Finds what can be known of a source without a node that loads it.
///
/// # Errors
/// The file is no intact backup, or the directory is not that of a stopped node.
pub fn check_source(source: &Path) -> Result<(), RunError> {
    if !source.is_dir() {
        return Saved::of_file(source).map(drop);
    }
    let path = source.join("raft");
    let opened = if identity::exists(&path) {
        DataDir::open(&path).map(drop).map_err(RunError::from)
    } else {
        Err(RunError::NothingToLoad)
    };
    opened.map_err(|error| RunError::LoadNode {
        directory: source.to_owned(),
        source: Box::new(error),
    })
}

/// Creates a cluster with this node as its only voter. `source` is a snapshot file, or the data
/// directory of another node. Does nothing if this node has already started in a cluster. After a
/// crash in the middle, it begins again.
///
/// # Errors
/// The source or the data directory cannot be used.
pub(super) fn load(
    config: &Config,
    source: &Path,
    info: NodeInfo,
    data_dir: &mut DataDir,
    disk: &Arc<dyn Disk>,
) -> Result<(), RunError> {
    let real = |path: &Path| path.canonicalize().ok();
    if source.is_dir() && real(source) == real(&config.data_dir) {
        return Err(RunError::LoadItself);
    }
    let identity = data_dir.identity();
    if identity.boot > 0 && identity.cluster.is_none() {
        return Err(RunError::StartedWithoutLoad { directory: data_dir.path().to_owned() });
    }
    if identity.boot > 0 {
        tracing::warn!(
            source = %source.display(),
            "not loaded: this node has data already. Remove --load, or use an empty directory"
        );
        return Ok(());
    }
    // Open the source before writing, so that a wrong source changes nothing.
    let saved = if source.is_dir() {
        Saved::of_node(config, source, disk).map_err(|error| RunError::LoadNode {
            directory: source.to_owned(),
            source: Box::new(error),
        })?
    } else {
        Saved::of_file(source)?
    };
    let first = std::env::var(FIRST_INDEX_VARIABLE).ok().and_then(|it| it.parse().ok()).map(Index);
    let last = saved.last();
    if let Some(first) = first.filter(|first| *first <= last.index) {
        let reason =
            format!("it ends at index {}, so --first-index {first} is too low", last.index);
        Err(io::Error::other(reason))
            .during("continue", source)
            .map_err(|error| RunError::Load { file: source.to_owned(), source: error.into() })?;
    }
    if identity.cluster.is_some() {
        data_dir.clear()?;
        Jump::remove(data_dir, &**disk)?;
    }
    let options = StorageOptions::of(config, data_dir);
    let ((log, found), store) = (options.open_log(disk)?, options.open_snapshots(disk)?);
    let is_blank = found.last == LogId::default() && found.hard_state == HardState::default();
    if !is_blank || store.newest().is_some() {
        return Err(RunError::LoadOverLog { directory: data_dir.path().to_owned() });
    }
    let named = std::env::var(SUCCESSOR_VARIABLE).ok();
    let named = named.and_then(|id| NonZeroU128::from_str_radix(&id, 16).ok());
    let cluster = match identity.cluster {
        Some(cluster) => cluster,
        None => data_dir.bootstrap_cluster_as(named.unwrap_or_else(rand::random))?,
    };
    let is_replaced = named.is_some_and(|id| id.get() == cluster);
    let from = Some(Source { cluster: saved.cluster, is_replaced });
    let membership = Membership {
        voters: [identity.node].into(),
        nodes: [(identity.node, info)].into(),
        ..Membership::default()
    };
    let origin = saved.origin;
    store.set_origin(origin);
    let is_jump_due = saved.write(log, &store, cluster, &membership, (first, from))?;
    link_to_source(source, data_dir)?;
    keep_later_effects(source, data_dir)?;
    if is_jump_due {
        Jump { after: last.index, origin, first, source: from }.write(data_dir, &**disk)?;
    }
    data_dir.finish_bootstrap()?;
    tracing::info!(
        source = %source.display(), cluster = format_args!("{cluster:032x}"), %last,
        "created a cluster with a saved state"
    );
    Ok(())
}

/// Lets `state-machine` find the versions of the program that the old commands need.
fn link_to_source(source: &Path, data_dir: &DataDir) -> Result<(), IdentityError> {
    let path = data_dir.path().join(LOADED_LINK);
    // An earlier attempt may have left it.
    drop(fs::remove_file(&path));
    if !source.is_dir() {
        return Ok(());
    }
    let linked = source.canonicalize().and_then(|source| symlink(source, &path));
    linked.map_err(|source| IdentityError::Io { path, source })
}

/// Release 0.1.22 may have unpacked the archive. That directory is deleted after the load.
fn keep_later_effects(source: &Path, data_dir: &DataDir) -> Result<(), IdentityError> {
    let (from, path) =
        (source.join(later_effects::FILE), data_dir.path().join(later_effects::FILE));
    let copy = || fs::copy(&from, &path).and_then(|_| fs::File::open(&path)?.sync_all());
    let copied = if from.exists() { copy() } else { Ok(()) };
    copied.map_err(|source| IdentityError::Io { path, source })
}

/// The state with which a cluster begins.
struct Saved {
    snapshot: Option<SavedSnapshot>,
    /// The log of the other node, and the lock of its directory.
    log: Option<(Wal, DataDir)>,
    /// The new cluster continues the terms of the old one.
    term: Term,
    /// See [`Store::origin`].
    origin: u128,
    /// The cluster that has had this state last.
    cluster: u128,
}

struct SavedSnapshot {
    last: LogId,
    session_table: SessionTable,
    state: SnapshotReader,
    /// Whether the file has this very session table.
    is_unchanged: bool,
}

impl Saved {
    fn last(&self) -> LogId {
        let of_log = self.log.as_ref().map(|(log, _)| log.last());
        of_log.or(self.snapshot.as_ref().map(|it| it.last)).unwrap_or_default()
    }

    fn of_file(file: &Path) -> Result<Self, RunError> {
        let unusable =
            |error| RunError::Load { file: file.to_owned(), source: wrong_file::explain(error) };
        let found = storage::inspect(&ReadOnlyDisk::Strict, file).map_err(unusable)?;
        if let Some(fault) = found.fault {
            return Err(unusable(fault));
        }
        let last = found.stored.meta.last;
        let mut state = SnapshotReader::open(&ReadOnlyDisk::Strict, file).map_err(unusable)?;
        let bytes = state.session_table().map_err(unusable)?;
        let table = if bytes.is_empty() {
            Ok(SessionTable::default())
        } else {
            SessionTable::decode(&bytes)
        };
        let table = table.map_err(|source| RunError::SessionTable { snapshot: last, source })?;
        // Without the sessions: the table can be newer than the state in this file.
        let session_table = table.without_sessions(last.index);
        let (origin, cluster) = (state.origin(), state.cluster());
        let snapshot = Some(SavedSnapshot { last, session_table, state, is_unchanged: false });
        Ok(Self { snapshot, log: None, term: last.term, origin, cluster })
    }

    /// Opens the data of a stopped node.
    fn of_node(config: &Config, directory: &Path, disk: &Arc<dyn Disk>) -> Result<Self, RunError> {
        let path = directory.join("raft");
        if !identity::exists(&path) {
            return Err(RunError::NothingToLoad);
        }
        let data_dir = DataDir::open(&path)?;
        let options =
            StorageOptions { keep_snapshots: usize::MAX, ..StorageOptions::of(config, &data_dir) };
        set_damaged_aside(&options.open_snapshots(disk)?)?;
        let Stored { wal, store, session_table, .. } = Stored::open(disk, &options)?;
        if wal.last() == LogId::default() {
            return Err(RunError::NothingToLoad);
        }
        let (jump, own) = (Jump::read(&data_dir)?, data_dir.identity().cluster);
        let origin = jump.map(|jump| jump.origin).or(store.origin());
        let origin = origin.or(own).ok_or(RunError::NothingToLoad)?;
        let cluster = jump.and_then(|jump| jump.source).map(|source| source.cluster);
        let cluster = cluster.or(own).unwrap_or(origin);
        let snapshot = match store.newest().zip(session_table) {
            Some((newest, session_table)) => Some(SavedSnapshot {
                last: newest.meta.last,
                is_unchanged: session_table.last_index() <= wal.last().index,
                // The node may not have received all entries that are in the table.
                session_table: session_table.up_to(wal.last().index),
                state: store.read(&newest)?,
            }),
            None => None,
        };
        let term = wal.hard_state().term;
        Ok(Self { snapshot, term, log: Some((wal, data_dir)), origin, cluster })
    }

    /// Writes the snapshot, and the entries after it, for a cluster with this membership. Returns
    /// whether they have their old indexes.
    fn write(
        self,
        mut log: Wal,
        store: &Store,
        cluster: u128,
        membership: &Membership,
        (first, source): (Option<Index>, Option<Source>),
    ) -> Result<bool, RunError> {
        if let Some(SavedSnapshot { last, session_table, state, is_unchanged }) = self.snapshot {
            let membership = membership.clone();
            if self.log.is_none() {
                let whole = Whole { state, session_table, membership, end: last, source };
                whole.jump(first, &mut log, store, cluster)?;
            } else {
                let meta = SnapshotMeta { last, membership, membership_index: last.index };
                // Only this node reads it, and only until the jump.
                let is_shared = is_unchanged && store.share(&state)?;
                if !is_shared {
                    store.copy_state(state, &meta, cluster, &session_table.encode())?;
                }
                log.compact(&meta).map_err(FatalError::from)?;
            }
        }
        let hard_state = Some(HardState { term: self.term, vote: None });
        let vote = Persist { batch: BatchNo(1), hard_state, ..Persist::default() };
        log.append(&[vote]).map_err(FatalError::from)?;
        let Some((mut old, _lock)) = self.log else { return Ok(false) };
        copy_entries(&mut old, &mut log, membership)?;
        Ok(true)
    }
}

/// Reads the newest snapshot. If it is damaged, renames it and tries the next older one.
fn set_damaged_aside(store: &Store) -> Result<(), SnapshotError> {
    while let Some(newest) = store.newest() {
        let read = || -> Result<(), SnapshotError> {
            let mut snapshot = store.read(&newest)?;
            while snapshot.next_piece()?.is_some() {}
            Ok(())
        };
        match read() {
            Err(SnapshotError::Damaged(damage)) => store.set_aside(&newest, &damage)?,
            result => return result,
        }
    }
    Ok(())
}

/// Copies the entries that `to` does not have. Replaces each membership with the new one.
fn copy_entries(from: &mut Wal, to: &mut Wal, membership: &Membership) -> Result<(), FatalError> {
    let last = from.last().index;
    while to.last().index < last {
        let mut append = from.read(to.last().index.next(), last, COPY_BYTES)?;
        for entry in &mut append {
            if let Payload::Membership(old) = &mut entry.payload {
                (**old).clone_from(membership);
            }
        }
        to.append(&[Persist { append, ..Persist::default() }])?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use bytes::Bytes;

    use super::*;
    use crate::consensus::{Entry, Index, NodeId};
    use crate::process::jump;
    use crate::session::Sessions;
    use crate::wal::RealDisk;

    const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

    fn config(directory: &Path) -> Config {
        let flags = ["raft", "--data-dir", directory.to_str().unwrap(), "--port-base", "0"];
        protocol::settings::load::<crate::settings::Settings>(flags).unwrap().config
    }

    fn id(index: u64) -> LogId {
        LogId::new(Term(3), Index(index))
    }

    /// Writes the data of a node with the entries 1 to 8, and perhaps a snapshot up to entry 5,
    /// whose session table ends at `table`.
    fn write_node(directory: &Path, disk: &Arc<dyn Disk>, table: Option<u64>) {
        let mut data_dir = DataDir::open(&directory.join("raft")).unwrap();
        data_dir.adopt_cluster(7).unwrap();
        let options = StorageOptions::of(&config(directory), &data_dir);
        let membership = Membership { voters: NODES.into(), ..Membership::default() };
        let (mut log, _) = options.open_log(disk).unwrap();
        let command = |index| Entry { id: id(index), payload: Payload::Command(Bytes::new()) };
        let mut append: Vec<_> = (1..=8).map(command).collect();
        append[0].payload = Payload::Membership(Box::new(membership.clone()));
        append[6].payload = Payload::Membership(Box::new(membership.clone()));
        let hard_state = Some(HardState { term: Term(4), vote: Some(NODES[1]) });
        log.append(&[Persist { hard_state, append, ..Persist::default() }]).unwrap();
        if let Some(table) = table {
            let meta = SnapshotMeta { last: id(5), membership, membership_index: Index(1) };
            let sessions = Sessions::after(Index(table)).session_table().encode();
            let store = options.open_snapshots(disk).unwrap();
            let mut snapshot = store.take(&meta, 7, &sessions).unwrap();
            snapshot.push(b"state").unwrap();
            snapshot.finish().unwrap();
            log.compact(&meta).unwrap();
        }
        data_dir.begin_boot(false).unwrap();
    }

    #[test]
    fn new_cluster_begins_with_the_log_of_a_surviving_node() {
        let disk: Arc<dyn Disk> = Arc::new(RealDisk);
        // In the third case, the node received a snapshot, but not all entries in its session
        // table.
        for table in [None, Some(5), Some(11)] {
            let root = tempfile::tempdir().unwrap();
            let (old, new) = (root.path().join("old"), root.path().join("new"));
            write_node(&old, &disk, table);
            let config = config(&new);
            let mut data_dir = DataDir::open(&new.join("raft")).unwrap();
            let us = data_dir.identity().node;
            // The second time is a repetition after a crash.
            for _ in 0..2 {
                load(&config, &old, NodeInfo::default(), &mut data_dir, &disk).unwrap();
            }
            let options = StorageOptions::of(&config, &data_dir);
            assert!(data_dir.identity().cluster.is_some_and(|cluster| cluster != 7));
            let stored = Stored::open(&disk, &options).unwrap();
            assert_eq!((stored.restored.last, stored.restored.hard_state.term), (id(8), Term(4)));
            assert_eq!(stored.wal.first_index(), Index(table.map_or(1, |_| 6)));
            assert_eq!(stored.store.newest().map(|found| found.meta.last), table.map(|_| id(5)));
            let table_end = stored.session_table.map(|table| table.last_index().0);
            assert_eq!(table_end, table.map(|index| index.min(8)));
            let memberships = stored.restored.memberships.iter().map(|(_, found)| found);
            let snapshots = stored.restored.base.iter().chain(&stored.restored.snapshot);
            let snapshots = snapshots.map(|meta| &meta.membership);
            for membership in memberships.chain(snapshots) {
                assert_eq!(membership.voters, [us].into());
            }
        }
    }

    #[test]
    fn log_jumps_when_a_snapshot_has_all_old_entries() {
        let disk: Arc<dyn Disk> = Arc::new(RealDisk);
        // In the second case, the snapshot has the new index already.
        for snapshot in [8, 1 << 50] {
            let root = tempfile::tempdir().unwrap();
            let (old, new) = (root.path().join("old"), root.path().join("new"));
            write_node(&old, &disk, Some(5));
            let config = config(&new);
            let mut data_dir = DataDir::open(&new.join("raft")).unwrap();
            load(&config, &old, NodeInfo::default(), &mut data_dir, &disk).unwrap();
            let source = Some(Source { cluster: 7, is_replaced: false });
            let due = Jump { after: Index(8), origin: 7, first: None, source };
            assert_eq!(jump::attempt(&config, &data_dir, &disk).unwrap(), Some(due));
            let store = Stored::open(&disk, &StorageOptions::of(&config, &data_dir)).unwrap().store;
            store.set_origin(due.origin);
            let meta = SnapshotMeta { last: id(snapshot), ..store.newest().unwrap().meta };
            let sessions = Sessions::after(Index(snapshot)).session_table().encode();
            let cluster = data_dir.identity().cluster.unwrap();
            let taken = store.take(&meta, cluster, &sessions).unwrap().finish().unwrap();

            assert_eq!(jump::attempt(&config, &data_dir, &disk).unwrap(), None);
            assert_eq!(Jump::read(&data_dir).unwrap(), None);
            let options = StorageOptions::of(&config, &data_dir);
            let Stored { wal, store, .. } = Stored::open(&disk, &options).unwrap();
            assert!(wal.last().index >= Index(1 << 50));
            assert_eq!((store.all().len(), store.origin()), (1, Some(7)));
            let is_copied = store.newest().unwrap().id != taken.id;
            assert_eq!(is_copied, snapshot == 8);
        }
    }

    /// Found with 1 GB: a restore from an archive wrote the data eight times.
    #[test]
    fn loaded_snapshot_is_not_copied_before_the_jump() {
        let disk: Arc<dyn Disk> = Arc::new(RealDisk);
        let root = tempfile::tempdir().unwrap();
        let (old, new) = (root.path().join("old"), root.path().join("new"));
        write_node(&old, &disk, Some(5));
        let config = config(&new);
        let mut data_dir = DataDir::open(&new.join("raft")).unwrap();
        load(&config, &old, NodeInfo::default(), &mut data_dir, &disk).unwrap();
        let file = fs::read_dir(data_dir.snapshots()).unwrap().next().unwrap().unwrap();
        assert_eq!(file.metadata().unwrap().nlink(), 2);

        // The new node does not depend on the old one. Here, its snapshot has all entries.
        fs::remove_dir_all(&old).unwrap();
        Jump { after: Index(5), origin: 7, first: None, source: None }
            .write(&data_dir, &*disk)
            .unwrap();
        assert_eq!(jump::attempt(&config, &data_dir, &disk).unwrap(), None);

        let options = StorageOptions::of(&config, &data_dir);
        assert_eq!(options.cluster, data_dir.identity().cluster);
        let store = options.open_snapshots(&disk).unwrap();
        let [only] = &store.all()[..] else { panic!("{:?}", store.all()) };
        assert_eq!(only.meta.membership.voters, [data_dir.identity().node].into());
        assert_eq!(store.origin(), Some(7));
    }

    #[test]
    fn only_copy_of_a_saved_file_has_the_new_index() {
        let disk: Arc<dyn Disk> = Arc::new(RealDisk);
        let root = tempfile::tempdir().unwrap();
        let (old, new) = (root.path().join("old"), root.path().join("new"));
        write_node(&old, &disk, Some(5));
        let file = fs::read_dir(old.join("raft/snapshots")).unwrap().next().unwrap().unwrap();
        let config = config(&new);
        let mut data_dir = DataDir::open(&new.join("raft")).unwrap();
        // The first two have crashed before the node has started.
        for source in [old, file.path(), file.path()] {
            load(&config, &source, NodeInfo::default(), &mut data_dir, &disk).unwrap();
        }
        assert_eq!(Jump::read(&data_dir).unwrap(), None);
        let Stored { restored, store, .. } =
            Stored::open(&disk, &StorageOptions::of(&config, &data_dir)).unwrap();
        assert!(restored.last.index > Index(1 << 50));
        assert_eq!((restored.last.term, restored.hard_state.term), (Term(3), Term(3)));
        let [only] = &store.all()[..] else { panic!("{:?}", store.all()) };
        assert_eq!((only.meta.last, store.origin()), (restored.last, Some(7)));
        assert_eq!(only.meta.membership.voters, [data_dir.identity().node].into());
    }

    #[test]
    fn load_does_not_delete_a_log_that_lost_its_identity() {
        let disk: Arc<dyn Disk> = Arc::new(RealDisk);
        let root = tempfile::tempdir().unwrap();
        let (old, new) = (root.path().join("old"), root.path().join("new"));
        write_node(&old, &disk, None);
        write_node(&new, &disk, None);
        fs::remove_file(new.join("raft/identity")).unwrap();
        let config = config(&new);
        for _ in 0..2 {
            let mut data_dir = DataDir::open(&new.join("raft")).unwrap();
            let error = load(&config, &old, NodeInfo::default(), &mut data_dir, &disk);
            assert!(matches!(error, Err(RunError::LoadOverLog { .. })), "{error:?}");
            let (log, _) = StorageOptions::of(&config, &data_dir).open_log(&disk).unwrap();
            assert_eq!(log.last(), id(8));
        }
    }

    #[test]
    fn directory_without_a_node_is_refused() {
        let disk: Arc<dyn Disk> = Arc::new(RealDisk);
        let root = tempfile::tempdir().unwrap();
        let mut data_dir = DataDir::open(&root.path().join("new/raft")).unwrap();
        let config = config(&root.path().join("new"));
        let error = load(&config, root.path(), NodeInfo::default(), &mut data_dir, &disk);
        assert!(matches!(error, Err(RunError::LoadNode { .. })), "{error:?}");
        assert_eq!(data_dir.identity().cluster, None);
    }
}
