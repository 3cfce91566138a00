//! Moves the log of a loaded cluster to indexes that no client has seen.
//!
//! The old cluster may have continued after its state was saved. Its clients then hold indexes
//! (`ETag`s, positions of watches) that must not get another meaning. A log has no gaps, so the jump
//! is a snapshot of the whole loaded state, under a new index. A saved file is such a state, so its only
//! copy is the jump. After a log, the snapshot that ends the replay [gets the new index](Jump::at_once).
//!
//! The *origin* is the id of the first cluster. State machines get it, because it seeds their
//! random numbers. Snapshots carry it, so a new node attaches its state machine only after its
//! first entry or snapshot.
//!
//! The file `jump` exists from the `--load` of a log until the jump. Integers are little-endian:
//!
//! | offset | bytes | content |
//! |---|---|---|
//! | 0 | 8 | last index of the old cluster |
//! | 8 | 16 | origin |
//! | 24 | 8 or 0 | the new index, if the operator has chosen one |
//! | then | 17 | the id of the old cluster, and whether notes name this one as its successor. Release 0.1.22 has left both out |
//! | then | 4 | CRC32C of the above |

use std::fs::{self, File};
use std::io::{self, Write};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use protocol::machine::versions::LOADED_LINK;
use protocol::tables::lineage::Restoration;

use super::{RunError, StorageOptions, Stored};
use crate::archive;
use crate::consensus::{Index, LogId, Membership, SnapshotMeta};
use crate::fatal::FatalError;
use crate::membership::identity::{DataDir, IdentityError};
use crate::pipeline::snapshot_capture::Label;
use crate::session::{SessionTable, Sessions};
use crate::settings::Config;
use crate::snapshots::storage::{SnapshotReader, Store};
use crate::wal::{Disk, Wal};

const FILE: &str = super::JUMP_FILE;
/// Indexes stay below 2^53, so that they are exact in JavaScript. This is in the year 2184, and
/// leaves room for 2^51 entries.
const MAX_CLOCK_US: u64 = 3 << 51;
/// No replay adds so many entries. So a snapshot that is this far beyond the old log has the new index.
const FAR: u64 = 1 << 20;
/// The highest index that an operator may choose.
pub const MAX_FIRST_INDEX: u64 = MAX_CLOCK_US;
/// With `--load`: the index at which the new cluster continues, in place of one from the clock.
pub const FIRST_INDEX_VARIABLE: &str = "STARTED_WITH_OUTRIGGER_FIRST_INDEX";
/// With `--load`: the id of the new cluster, which a restore has named as the successor in its notes.
pub const SUCCESSOR_VARIABLE: &str = "STARTED_WITH_OUTRIGGER_SUCCESSOR";

/// Where the loaded data comes from. See [`Restoration`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Source {
    pub(super) cluster: u128,
    pub(super) is_replaced: bool,
}

/// A jump that has not happened yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Jump {
    /// Last entry of the old cluster. The jump needs a snapshot that contains it.
    pub(super) after: Index,
    /// See [`Store::origin`].
    pub(super) origin: u128,
    pub(super) first: Option<Index>,
    pub(super) source: Option<Source>,
}

impl Jump {
    pub(super) fn read(data_dir: &DataDir) -> Result<Option<Self>, IdentityError> {
        let path = data_dir.path().join(FILE);
        match fs::read(&path).map(|bytes| Self::decode(&bytes)) {
            Ok(Some(jump)) => Ok(Some(jump)),
            Ok(None) => Err(IdentityError::Damaged { path, what: "wrong checksum".to_owned() }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(IdentityError::Io { path, source }),
        }
    }

    /// Not atomic: after a crash, `--load` begins again.
    pub(super) fn write(self, data_dir: &DataDir, disk: &dyn Disk) -> Result<(), IdentityError> {
        let path = data_dir.path().join(FILE);
        let written = File::create(&path).and_then(|mut file| {
            file.write_all(&self.encode())?;
            file.sync_all()?;
            disk.sync_dir(data_dir.path())
        });
        written.map_err(|source| IdentityError::Io { path, source })
    }

    pub(super) fn remove(data_dir: &DataDir, disk: &dyn Disk) -> Result<(), IdentityError> {
        let path = data_dir.path().join(FILE);
        match disk.remove(&path).and_then(|()| disk.sync_dir(data_dir.path())) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(|source| IdentityError::Io { path, source }),
        }
    }

    /// Returns the head with which a snapshot of the whole loaded state is the jump itself. Returns `None` if the new index
    /// is near the old ones, or needs a warning: then [`attempt`] copies that snapshot.
    pub(super) fn at_once(self, taken: &Label) -> Option<Label> {
        let Label { meta, session_table } = taken;
        let clock = clock();
        let index = self.first.unwrap_or_else(|| new_index(clock, meta.last.index));
        let is_far = index.0.saturating_sub(meta.last.index.0) >= FAR;
        let is_whole = meta.last.index >= self.after;

        (is_whole && is_far && !is_behind(clock, session_table)).then(|| {
            let last = LogId::new(meta.last.term, index);
            label(last, meta.membership.clone(), session_table.clone(), self.source)
        })
    }

    fn encode(self) -> Vec<u8> {
        let mut bytes = [&self.after.0.to_le_bytes()[..], &self.origin.to_le_bytes()].concat();
        bytes.extend(self.first.into_iter().flat_map(|first| first.0.to_le_bytes()));
        if let Some(Source { cluster, is_replaced }) = self.source {
            bytes.extend(cluster.to_le_bytes());
            bytes.push(is_replaced.into());
        }
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (after, rest) = bytes.split_first_chunk()?;
        let (origin, rest) = rest.split_first_chunk()?;
        let (rest, _checksum) = rest.split_last_chunk::<4>()?;
        let (rest, source) = match rest.split_last_chunk::<17>() {
            Some((rest, [cluster @ .., flag])) => {
                let cluster = u128::from_le_bytes(*cluster);
                (rest, Some(Source { cluster, is_replaced: *flag == 1 }))
            }
            None => (rest, None),
        };
        let first = rest.first_chunk().map(|first| Index(u64::from_le_bytes(*first)));
        let (after, origin) = (Index(u64::from_le_bytes(*after)), u128::from_le_bytes(*origin));
        let jump = Self { after, origin, first, source };
        (jump.encode() == bytes).then_some(jump)
    }
}

/// Makes a jump that is due. Returns it instead if no snapshot contains all old entries yet. After
/// a crash in the middle, the log may jump once more.
///
/// # Errors
/// The data directory cannot be used.
pub(super) fn attempt(
    config: &Config,
    data_dir: &DataDir,
    disk: &Arc<dyn Disk>,
) -> Result<Option<Jump>, RunError> {
    let Some((jump, cluster)) = Jump::read(data_dir)?.zip(data_dir.identity().cluster) else {
        return Ok(None);
    };
    // No log continues a snapshot from before the jump.
    let options = StorageOptions { keep_snapshots: 1, ..StorageOptions::of(config, data_dir) };
    let Stored { mut wal, store, session_table, .. } = Stored::open(disk, &options)?;
    let whole = store.newest().filter(|newest| newest.meta.last.index >= jump.after);
    let Some((whole, session_table)) = whole.zip(session_table) else { return Ok(Some(jump)) };

    if whole.meta.last.index.0 - jump.after.0 >= FAR {
        // Opening the log has let it continue there.
        announce(jump.after, whole.meta.last.index, &session_table);
    } else {
        store.set_origin(jump.origin);
        let state = store.read(&whole)?;
        let membership = whole.meta.membership;
        let whole =
            Whole { state, session_table, membership, end: wal.last(), source: jump.source };
        whole.jump(jump.first, &mut wal, &store, cluster)?;
    }
    // Without the file `jump`, a snapshot of the old cluster would be refused.
    store.keep_only_newest()?;

    let link = data_dir.path().join(LOADED_LINK);
    if let Ok(source) = fs::read_link(&link) {
        archive::remove_restored(&source);
    }
    drop(fs::remove_file(link));
    Jump::remove(data_dir, &**disk)?;
    Ok(None)
}

/// A state that has all entries of the old cluster.
pub(super) struct Whole {
    pub(super) state: SnapshotReader,
    pub(super) session_table: SessionTable,
    /// Of the new cluster.
    pub(super) membership: Membership,
    /// The last entry that has an old index.
    pub(super) end: LogId,
    pub(super) source: Option<Source>,
}

impl Whole {
    /// Copies it under the new index, and lets the log continue there. `first`: see [`FIRST_INDEX_VARIABLE`].
    pub(super) fn jump(
        self,
        first: Option<Index>,
        wal: &mut Wal,
        store: &Store,
        cluster: u128,
    ) -> Result<(), RunError> {
        let Self { state, session_table, membership, end, source } = self;
        let clock = clock();
        let next = end.index.next();
        let index = first.map_or_else(|| new_index(clock, end.index), |first| first.max(next));
        if first.is_none() && (index == next || is_behind(clock, &session_table)) {
            tracing::warn!(
                "the clock is behind that of the old cluster, so old ETags and log positions may be used \
                 again. If this clock is wrong, set it, and load again"
            );
        }

        let Label { meta, session_table } =
            label(LogId::new(end.term, index), membership, session_table, source);
        store.copy_state(state, &meta, cluster, &session_table.encode())?;
        wal.compact(&meta).map_err(FatalError::from)?;
        announce(end.index, index, &session_table);
        Ok(())
    }
}

/// Returns what the loaded state has in its snapshot at the new index.
fn label(
    last: LogId,
    membership: Membership,
    session_table: SessionTable,
    source: Option<Source>,
) -> Label {
    let mut sessions = Sessions::from_table(session_table);
    sessions.advance(last.index);
    sessions.compacted(last.index);
    // The old cluster may have performed them, or may still run.
    let Source { cluster, is_replaced } = source.unwrap_or_default();
    let source = format!("{cluster:032x}");
    sessions.begin_after_load(Restoration { source, is_successor: is_replaced });

    let meta = SnapshotMeta { last, membership, membership_index: last.index };
    Label { meta, session_table: sessions.session_table() }
}

fn announce(old: Index, new: Index, session_table: &SessionTable) {
    if Sessions::from_table(session_table.clone()).holds_effects() {
        tracing::info!("effects of the program are held until `outrigger effects resume`");
    }
    tracing::info!(old = old.0, new = new.0, "the loaded log continues at a new index");
}

fn clock() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

fn is_behind(clock: Duration, old: &SessionTable) -> bool {
    clock < Duration::from_millis(old.time_ms())
}

/// `clock`: time since 1970. No cluster keeps up one entry in each microsecond, so the clock is also
/// ahead of clusters that were loaded earlier.
fn new_index(clock: Duration, last: Index) -> Index {
    let clock_us = u64::try_from(clock.as_micros()).unwrap_or(u64::MAX);
    Index(clock_us.min(MAX_CLOCK_US)).max(last.next())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_index_is_the_time_but_never_goes_back() {
        for (clock_s, last, expected) in [
            (1_800_000_000, 7, 1_800_000_000_000_000),
            (1_800_000_000, 1 << 51, (1 << 51) + 1),
            (0, 7, 8),
            (u64::MAX, 7, (1 << 53) - (1 << 51)),
        ] {
            assert_eq!(new_index(Duration::from_secs(clock_s), Index(last)), Index(expected));
        }
    }

    #[test]
    fn snapshot_is_the_jump_only_if_it_is_whole_and_the_new_index_far() {
        for (taken, first, expected) in [
            (9, Some(9 + FAR), Some(9 + FAR)),
            (9, Some(8 + FAR), None),
            (9, Some(9), None),
            (7, Some(1 << 40), None),
        ] {
            let last = LogId::new(crate::consensus::Term(3), Index(taken));
            let meta = SnapshotMeta {
                last,
                membership: Membership::default(),
                membership_index: Index(1),
            };
            let taken = Label { meta, session_table: Sessions::after(last.index).session_table() };
            let jump = Jump { after: Index(8), origin: 7, first: first.map(Index), source: None };

            let ends =
                jump.at_once(&taken).map(|it| [it.meta.last.index, it.session_table.last_index()]);
            assert_eq!(ends, expected.map(|index| [Index(index); 2]));
        }
    }

    #[test]
    fn damaged_jump_file_is_refused() {
        let jump = Jump { after: Index(8), origin: 7, first: None, source: None };
        assert_eq!(Jump::decode(&jump.encode()), Some(jump));
        for at in 0..jump.encode().len() {
            let mut bytes = jump.encode();
            bytes[at] ^= 1;
            assert_eq!((Jump::decode(&bytes), Jump::decode(&bytes[..at])), (None, None));
        }
    }
}
