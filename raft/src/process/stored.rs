//! Opens the data on this node's disk: the log, the snapshots, and the session table.

use std::path::PathBuf;
use std::sync::Arc;

use super::{JUMP_FILE, RunError};
use crate::consensus::{Index, Restored, SnapshotMeta};
use crate::fatal::FatalError;
use crate::membership::identity::DataDir;
use crate::session::SessionTable;
use crate::settings::Config;
use crate::snapshots::continuity::{self, Joined};
use crate::snapshots::storage::{SnapshotError, Store, StoredSnapshot};
use crate::wal::{Disk, OpenError, Options, Wal};

/// Bytes of the newest payloads that are read at start. Followers that are a little behind need
/// them, and the cluster's time continues from the last command among them.
const TAIL_BYTES: usize = 4 * protocol::client::MAX_COMMAND_BYTES;

/// Where log and snapshots are, and how to open them.
#[derive(Clone, Debug)]
pub struct StorageOptions {
    /// Directory of the log.
    pub wal: PathBuf,
    /// Directory of the snapshots.
    pub snapshots: PathBuf,
    /// Cluster of the node; `None` if it belongs to none yet, or may still have a snapshot of the one that it has loaded.
    pub cluster: Option<u128>,
    /// Number of snapshots to keep.
    pub keep_snapshots: usize,
    /// Options for opening the log.
    pub log: Options,
}

impl StorageOptions {
    pub(super) fn of(config: &Config, data_dir: &DataDir) -> Self {
        let log = Options {
            segment_bytes: config.segment_bytes,
            tail_cache_bytes: TAIL_BYTES.min(config.log_cache_bytes),
            sync: config.fsync,
            seed: rand::random(),
            ..Options::default()
        };
        let (wal, snapshots) = (data_dir.wal(), data_dir.snapshots());
        let is_loading = data_dir.path().join(JUMP_FILE).exists();
        let cluster = data_dir.identity().cluster.filter(|_| !is_loading);
        Self { wal, snapshots, cluster, keep_snapshots: config.keep_snapshots, log }
    }

    pub(super) fn open_log(&self, disk: &Arc<dyn Disk>) -> Result<(Wal, Restored), OpenError> {
        Wal::open(Arc::clone(disk), &self.wal, self.log.clone())
    }

    pub(super) fn open_snapshots(&self, disk: &Arc<dyn Disk>) -> Result<Store, SnapshotError> {
        let (store, _damages) =
            Store::open(Arc::clone(disk), &self.snapshots, self.cluster, self.keep_snapshots)?;
        Ok(store)
    }
}

/// The opened data.
pub struct Stored {
    /// The log, ready for appends.
    pub wal: Wal,
    /// State of the core, from log and snapshots together.
    pub restored: Restored,
    /// The snapshots, without damaged ones.
    pub store: Store,
    /// Session table of the newest snapshot.
    pub session_table: Option<SessionTable>,
}

impl Stored {
    /// Opens log and snapshots, and joins them. Damaged snapshots are renamed; a damaged log is
    /// refused.
    ///
    /// # Errors
    /// See [`RunError`]. The process must not start with this data.
    pub fn open(disk: &Arc<dyn Disk>, options: &StorageOptions) -> Result<Self, RunError> {
        let (mut wal, log) = options.open_log(disk)?;
        let store = options.open_snapshots(disk)?;
        if let (None, Some(base)) = (options.cluster, &log.base) {
            // A loaded snapshot names the old nodes, and the log the new one.
            store.describe(base);
        }

        let (snapshot, session_table) = newest_usable(&store)?.unzip();
        let Joined { mut restored, replace_log } = continuity::join(log, snapshot.clone())?;
        if let Some(base) = &replace_log {
            wal.compact(base).map_err(FatalError::from)?;
        } else if let (Some(meta), true) =
            (&snapshot, lacks_entries(session_table.as_ref(), &restored))
        {
            wal.compact(meta).map_err(FatalError::from)?;
            drop(wal);
            let again = Options { seed: options.log.seed.wrapping_add(1), ..options.log.clone() };
            let (shorter, log) = Wal::open(Arc::clone(disk), &options.wal, again)?;
            (wal, restored) = (shorter, continuity::join(log, snapshot)?.restored);
        }
        Ok(Self { wal, restored, store, session_table })
    }
}

/// Returns whether the log begins earlier than the session table's list of skipped commands. This
/// happens when the snapshot came from a node whose log began later. A state machine that needs
/// the entries before the list must be restored from the snapshot.
fn lacks_entries(session_table: Option<&SessionTable>, restored: &Restored) -> bool {
    let base = restored.base.as_ref().map_or(Index(0), |base| base.last.index);
    session_table.is_some_and(|session_table| base < session_table.skips_known_after())
}

/// Returns the newest snapshot with an intact session table, and the table. Damaged snapshots are
/// renamed.
fn newest_usable(store: &Store) -> Result<Option<(SnapshotMeta, SessionTable)>, RunError> {
    while let Some(newest) = store.newest() {
        match load_session_table(store, &newest) {
            Ok(session_table) => return Ok(Some((newest.meta, session_table))),
            Err(RunError::Snapshots(SnapshotError::Damaged(damage))) => {
                store.set_aside(&newest, &damage)?;
            }
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

/// Loads the session table of a snapshot.
fn load_session_table(store: &Store, of: &StoredSnapshot) -> Result<SessionTable, RunError> {
    let wrong = |source| RunError::SessionTable { snapshot: of.meta.last, source };
    SessionTable::beside(&of.meta, &store.session_table(of)?).map_err(wrong)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;
    use crate::consensus::{
        BatchNo, Entry, HardState, LogId, Membership, NodeId, NodeInfo, Payload, Persist, Term,
    };
    use crate::session::Sessions;
    use crate::wal::RealDisk;

    fn id(index: u64) -> LogId {
        LogId::new(Term(1), Index(index))
    }

    /// Takes a snapshot up to `index`. Its session table does not know which entries up to
    /// `unknown` were skipped.
    fn take(store: &Store, index: u64, unknown: u64) -> StoredSnapshot {
        let nodes = [(NodeId(1), NodeInfo::default())].into();
        let membership = Membership { voters: [NodeId(1)].into(), nodes, ..Membership::default() };
        let meta = SnapshotMeta { last: id(index), membership, membership_index: Index(1) };
        let mut sessions = Sessions::after(Index(unknown));
        sessions.advance(Index(index));
        store.take(&meta, 7, &sessions.session_table().encode()).unwrap().finish().unwrap()
    }

    fn store(dir: &Path) -> Store {
        Store::open(Arc::new(RealDisk), dir, None, 2).unwrap().0
    }

    #[test]
    fn damaged_session_table_falls_back_to_previous_snapshot() {
        let dir = tempfile::tempdir().unwrap();
        let store = store(dir.path());
        let older = take(&store, 5, 0);
        let newer = take(&store, 9, 0);
        let path = dir.path().join(format!("{:016x}-{:016x}.snapshot", 9, 1));
        let mut bytes = fs::read(&path).unwrap();
        // The file ends with one frame of the table and an end frame of 29 bytes.
        let in_table = bytes.len() - 29 - 10;
        bytes[in_table] ^= 1;
        fs::write(&path, bytes).unwrap();
        assert_eq!(store.newest(), Some(newer), "head and end are intact");
        let (meta, _session_table) = newest_usable(&store).unwrap().unwrap();
        assert_eq!(meta, older.meta);
        assert!(!path.exists() && path.with_extension("snapshot.damaged").exists());
    }

    /// The session table of another node, whose log began later, does not say which of the oldest
    /// entries a state machine must skip.
    #[test]
    fn log_is_compacted_to_what_the_session_table_knows() {
        for (unknown, first) in [(0, 1), (3, 6)] {
            let dir = tempfile::tempdir().unwrap();
            let flags = ["raft", "--data-dir", dir.path().to_str().unwrap(), "--port-base", "0"];
            let config =
                protocol::settings::load::<crate::settings::Settings>(flags).unwrap().config;
            let data_dir = DataDir::open(&dir.path().join("raft")).unwrap();
            let disk: Arc<dyn Disk> = Arc::new(RealDisk);
            let options = StorageOptions::of(&config, &data_dir);
            let (mut wal, _) = options.open_log(&disk).unwrap();
            let append = (1..=8).map(|index| Entry { id: id(index), payload: Payload::Noop });
            let persist = Persist {
                batch: BatchNo(1),
                hard_state: Some(HardState { term: Term(1), vote: None }),
                append: append.collect(),
                commit_index: Index(8),
                ..Persist::default()
            };
            wal.append(&[persist]).unwrap();
            drop(wal);
            take(&store(&data_dir.snapshots()), 5, unknown);
            let stored = Stored::open(&disk, &options).unwrap();
            assert_eq!(stored.wal.first_index(), Index(first), "unknown up to {unknown}");
            let base = stored.restored.base.map_or(0, |base| base.last.index.0);
            assert_eq!((base + 1, stored.restored.last), (first, id(8)));
        }
    }
}
