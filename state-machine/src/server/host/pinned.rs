//! A snapshot that is being read. Any thread can read it while the state machine applies entries.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock};
use std::time::Instant;

use bytes::Bytes;
use protocol::machine::snapshot::SnapshotReader;
use protocol::machine::{MAX_CHUNK_BYTES, SnapshotChunk, SnapshotError};

use crate::machine::{MachineError, NoSnapshot};
use crate::os::mutex::locked;

/// A pinned state and the read position. The state is released when this is dropped, after the last
/// piece was read, or by [`PinnedSnapshot::release`].
#[derive(Debug)]
pub struct PinnedSnapshot {
    id: u64,
    is_released: AtomicBool,
    /// Why the state machine failed while it was pinned.
    pub(crate) failure: OnceLock<String>,
    /// When a reader last used it without the host.
    used: Mutex<Option<Instant>>,
    reading: Mutex<Option<Reading>>,
}

impl PinnedSnapshot {
    pub(super) fn new(id: u64, reader: SnapshotReader) -> PinnedSnapshot {
        let reading = Reading { reader: Some(reader), offset: 0, last_piece: None };
        PinnedSnapshot {
            id,
            is_released: AtomicBool::new(false),
            failure: OnceLock::new(),
            used: Mutex::new(None),
            reading: Mutex::new(Some(reading)),
        }
    }

    /// Id in [`ReadSnapshot`](protocol::machine::ReadSnapshot).
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Records that a reader still needs the snapshot. Returns false if it was released.
    pub(crate) fn keep(&self, now: Instant) -> bool {
        *locked(&self.used) = Some(now);
        !self.is_released.load(Ordering::SeqCst)
    }

    pub(super) fn used(&self) -> Option<Instant> {
        *locked(&self.used)
    }

    /// Reads the piece at `offset`: the next one, or the last one again. Blocks for the disk and
    /// for other readers.
    ///
    /// # Errors
    /// The state machine is broken.
    pub fn read(&self, offset: u64) -> Result<Result<SnapshotChunk, SnapshotError>, MachineError> {
        let piece = locked(&self.reading).as_mut().map(|reading| reading.read(offset));
        // `release` may have been called during the read. Then the store may be gone, and the
        // result of the read does not matter.
        if self.is_released.load(Ordering::SeqCst) || self.failure.get().is_some() {
            locked(&self.reading).take();
            return Ok(Err(self.why_released()));
        }
        piece.unwrap_or_else(|| Ok(Err(self.why_released())))
    }

    /// Releases the pinned state without blocking: at once, or when the current read ends.
    pub fn release(&self) {
        self.is_released.store(true, Ordering::SeqCst);
        if let Ok(mut reading) = self.reading.try_lock() {
            reading.take();
        }
    }

    fn why_released(&self) -> SnapshotError {
        match self.failure.get() {
            Some(reason) => SnapshotError::Failed { reason: reason.clone() },
            None => SnapshotError::Unknown { snapshot: self.id },
        }
    }
}

#[derive(Debug)]
struct Reading {
    /// `None` after the last piece, so that the state machine can drop the old state.
    reader: Option<SnapshotReader>,
    /// Offset of the next piece.
    offset: u64,
    /// The last piece, which is sent again if its answer was lost.
    last_piece: Option<SnapshotChunk>,
}

impl Reading {
    fn read(&mut self, offset: u64) -> Result<Result<SnapshotChunk, SnapshotError>, MachineError> {
        if let Some(again) = self.last_piece.as_ref().filter(|piece| piece.offset == offset) {
            return Ok(Ok(again.clone()));
        }
        let Some(reader) = self.reader.as_mut().filter(|_| offset == self.offset) else {
            return Ok(Err(SnapshotError::BadOffset { expected: self.offset, got: offset }));
        };
        let bytes = match reader.next_piece(MAX_CHUNK_BYTES) {
            Ok(piece) => Bytes::from(piece),
            Err(error) => match error.downcast::<NoSnapshot>() {
                Ok(NoSnapshot(reason)) => return Ok(Err(SnapshotError::Failed { reason })),
                Err(error) => return Err(MachineError::storage("reading a snapshot")(error)),
            },
        };
        let last = reader.is_at_end();
        if last {
            self.reader = None;
        }
        self.offset += bytes.len() as u64;
        let checksum = crc32c::crc32c(&bytes);
        let chunk = SnapshotChunk { offset, bytes, checksum, last };
        Ok(Ok(self.last_piece.insert(chunk).clone()))
    }
}
