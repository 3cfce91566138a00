//! The write-ahead log.
//!
//! ```text
//!  data/raft/wal/   00000007.wal   00000008.wal   00000009.wal  next-3.tmp
//!                   └ oldest kept  └ cut at its   └ newest:     └ zero-filled,
//!                                    last frame     grows here    will be 0000000a
//!
//!  00000009.wal     | start: state so far | frame | frame | frame | zeros …
//!                     └ seq 812             └ 813   └ 814   └ 815
//!  a frame          | hard state | truncation | entry | entry | … | commit hint |
//!                     └ spread over blocks of 512 bytes
//! ```
//!
//! [`Wal::append`] writes one frame and syncs it. The next frame is written only after that sync
//! has returned. Together with the checksum in each block, this rule tells a torn write from damage
//! (`recovery.rs`). Data is never overwritten: a truncation is a record. Each segment starts with
//! the state that a reader needs. So compaction writes one record with the new base, then deletes
//! or reuses the files before it.
//!
//! At start, the last frame may exist only in the page cache, for example because its sync failed.
//! So the log copies that frame into a new segment, and syncs the segment before `open` returns.
//! From then on the old copy is ignored. If the old segment contains nothing else, the new one
//! replaces it.
//!
//! Assumptions about the disk: data is durable when a sync returns. A sector of 512 bytes is
//! written completely or not at all. A write does not change other sectors. If a disk breaks these
//! rules and the damage is visible, the log does not open, and the error names the place.
//!
//! Formats: `block.rs`, `record.rs`. [`Writer`] runs a [`Wal`] on its own thread.

mod block;
mod disk;
mod error;
mod frame;
mod inspection;
mod log;
mod opening;
mod prepare;
mod reading;
mod record;
mod recovery;
mod segment;
mod writer;
mod writing;

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;

pub use self::disk::{Disk, DiskFile, RealDisk};
pub use self::error::{Damage, DiskError, InvalidRecord, OpenError, ReadError, WriteError};
pub(crate) use self::error::{During, REPLACE_NODE};
pub use self::inspection::{Inspection, Item, LogState, SegmentSummary, inspect};
pub(crate) use self::opening::LOCK_FILE;
pub(crate) use self::record::{decode_meta, encode_meta};
pub(crate) use self::writer::Errands;
pub use self::writer::{Question, Request, SyncCost, WalEvent, Worker, Writer};

use self::block::BLOCK_BYTES;
use self::frame::FrameBuffer;
use self::log::Log;
use self::prepare::Preparer;
use self::record::{Record, records_of};
pub(crate) use self::segment::SEGMENT_MIB;
use self::segment::{Identity, MIN_FILE_BYTES, Segment};
use crate::consensus::{BatchNo, HardState, Index, LogId, Persist, SnapshotMeta};

/// Payload size at which a frame ends, in bytes. A larger append continues in another frame.
pub const FRAME_BYTES: usize = 8 << 20;
/// Maximum size of a record, in bytes. The largest entry is 21 bytes smaller.
pub const MAX_RECORD_BYTES: usize = 64 << 20;

/// Settings of a log.
#[derive(Clone, Debug)]
pub struct Options {
    /// Size of a segment file, in bytes: a multiple of 512, from 4 KiB to 1 GiB. A larger frame
    /// gets a larger file.
    pub segment_bytes: u64,
    /// Size of the newest entries that `open` returns as
    /// [`tail`](crate::consensus::Restored::tail), in bytes
    /// ([`weight_bytes`](crate::consensus::Entry::weight_bytes)).
    pub tail_cache_bytes: usize,
    /// False for `--unsafe-no-fsync`: appends are acknowledged before they are durable.
    pub sync: bool,
    /// Whether a thread prepares the next segment. Simulations turn this off, for a fixed order of
    /// operations.
    pub background: bool,
    /// Seed for the salts of new segments. Except in simulations, never reuse a seed in the same
    /// directory.
    pub seed: u64,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            segment_bytes: SEGMENT_MIB << 20,
            tail_cache_bytes: 16 << 20,
            sync: true,
            background: true,
            seed: rand::random(),
        }
    }
}

impl Options {
    fn check(&self) -> Result<(), OpenError> {
        let range = MIN_FILE_BYTES..=1 << 30;
        if range.contains(&self.segment_bytes)
            && self.segment_bytes.is_multiple_of(BLOCK_BYTES as u64)
        {
            return Ok(());
        }
        let allowed = "a multiple of 512 between 4 KiB and 1 GiB";
        Err(OpenError::Option { option: "segment_bytes", allowed, got: self.segment_bytes })
    }
}

/// State on disk after an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Durable {
    /// Last durable batch.
    pub batch: BatchNo,
    /// Term and vote on disk.
    pub hard_state: HardState,
    /// End of the log on disk.
    pub last: LogId,
}

/// An open log with a single owner, usually [`Writer`].
pub struct Wal {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    options: Options,
    identity: Identity,
    log: Log,
    /// Oldest first, with consecutive numbers. The last one is written to. Never empty.
    segments: VecDeque<Segment>,
    next_seq: u64,
    frame: FrameBuffer,
    preparer: Preparer,
    /// A purge has begun this segment. The files of earlier ones are not reused.
    first_clean: u32,
    /// An append or a compaction failed.
    stopped: bool,
    _lock: Box<dyn Send>,
}

impl Wal {
    /// Makes these batches durable, in order, with one frame and one sync. More than
    /// [`FRAME_BYTES`] need several frames; a failure can then leave a part of a batch.
    ///
    /// # Errors
    /// [`WriteError`]: some, all or none of the batches are durable. All later calls fail too.
    pub fn append(&mut self, batches: &[Persist]) -> Result<Durable, WriteError> {
        let known = self.log.commit_index();
        let is_news =
            |record: &Record<'_>| !matches!(record, Record::Commit(index) if *index <= known);
        self.guarded(|wal| wal.write(batches.iter().flat_map(records_of).filter(is_news)))?;
        Ok(Durable {
            batch: batches.last().map_or(BatchNo::default(), |batch| batch.batch),
            hard_state: self.log.hard_state(),
            last: self.log.last(),
        })
    }

    /// Makes the log begin after `base`, a committed entry. Later entries stay if the log contains
    /// that entry. Otherwise the whole log is replaced (paper Figure 13, step 6). Segments with
    /// only older entries are deleted or reused. An older base changes nothing.
    ///
    /// A durable snapshot must include `base`. It may include later entries too.
    ///
    /// # Errors
    /// [`WriteError`]: as for [`Wal::append`].
    pub fn compact(&mut self, base: &SnapshotMeta) -> Result<(), WriteError> {
        self.guarded(|wal| {
            let Some(record) = wal.log.base_record(base) else { return Ok(()) };
            wal.write(std::iter::once(record))?;
            wal.drop_old_segments()?;
            Ok(())
        })
    }

    /// Returns the last index to compact if at least `keep_bytes` of entries up to `index` must
    /// stay, as records on disk. If the log has fewer, returns its base.
    pub fn compaction_index(&self, index: Index, keep_bytes: u64) -> Index {
        self.log.compaction_index(index, keep_bytes)
    }

    /// Returns the size of the entries after `index`, as records on disk, in bytes.
    pub fn bytes_after(&self, index: Index) -> u64 {
        self.log.bytes_after(index)
    }

    /// First index of the log. An empty log will begin there.
    pub fn first_index(&self) -> Index {
        self.log.first()
    }

    /// Last entry of the log.
    pub fn last(&self) -> LogId {
        self.log.last()
    }

    /// Current term and vote.
    pub fn hard_state(&self) -> HardState {
        self.log.hard_state()
    }

    /// Size of all segment files, in bytes.
    pub fn disk_bytes(&self) -> u64 {
        self.segments.iter().map(Segment::file_bytes).sum()
    }

    /// Number of segment files.
    pub fn segments(&self) -> usize {
        self.segments.len()
    }

    /// Runs `change`, unless an earlier change failed.
    fn guarded(
        &mut self,
        change: impl FnOnce(&mut Self) -> Result<(), WriteError>,
    ) -> Result<(), WriteError> {
        if self.stopped {
            return Err(WriteError::Stopped);
        }
        // A panic in `change` stops the log too.
        self.stopped = true;
        change(self)?;
        self.stopped = false;
        Ok(())
    }
}
