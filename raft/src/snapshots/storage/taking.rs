//! Writes a new snapshot of this node.

use protocol::machine::{self, snapshot::Relabel};

use super::file::{AppendFile, SnapshotReader};
use super::frame::{
    HEADER_BYTES, Head, Kind, MAX_HEAD_BYTES, MAX_SESSION_TABLE_BYTES, PIECE_BYTES, Progress,
};
use super::store::BusyGuard;
use super::{SnapshotError, SnapshotId, Store, StoredSnapshot};
use crate::consensus::SnapshotMeta;

/// A snapshot that is being written. If it is dropped before [`NewSnapshot::finish`], the file is
/// deleted.
pub struct NewSnapshot {
    store: Store,
    output: AppendFile,
    id: SnapshotId,
    meta: SnapshotMeta,
    progress: Progress,
    /// The next frame: room for its header, then the payload so far.
    frame: Vec<u8>,
    /// Whether the file has its final name.
    settled: bool,
    given_up: bool,
    _guard: BusyGuard,
}

impl Store {
    /// Starts a new snapshot with its session table. The caller then adds the data of the state
    /// machine. If the new snapshot is older than all kept snapshots, it is deleted as soon as it
    /// is finished.
    ///
    /// # Errors
    /// Another snapshot is being taken, a part is too long, or the disk fails.
    pub fn take(
        &self,
        meta: &SnapshotMeta,
        cluster: u128,
        session_table: &[u8],
    ) -> Result<NewSnapshot, SnapshotError> {
        let guard = BusyGuard::taking(self)?;
        let origin = self.origin().unwrap_or(cluster);
        let head = Head { id: self.fresh_id(), cluster, origin, meta: meta.clone() };
        let payload = head.encode();
        limited("the head", payload.len() as u64, MAX_HEAD_BYTES as u64)?;
        limited("the session table", session_table.len() as u64, MAX_SESSION_TABLE_BYTES)?;
        let mut taking = NewSnapshot {
            output: self.begin_taking()?,
            store: self.clone(),
            id: head.id,
            meta: head.meta,
            progress: Progress::default(),
            frame: Vec::with_capacity(HEADER_BYTES + PIECE_BYTES),
            settled: false,
            given_up: false,
            _guard: guard,
        };
        taking.write(Kind::Head, &payload)?;
        for piece in session_table.chunks(PIECE_BYTES) {
            taking.write(Kind::SessionTable, piece)?;
        }
        taking.frame.resize(HEADER_BYTES, 0);
        Ok(taking)
    }

    /// Writes a snapshot with another head and session table. Copies the state machine's data from
    /// another snapshot, and labels it with the last entry of `meta`.
    ///
    /// # Errors
    /// `state` is damaged or cannot be read, or the disk fails. The store has no new snapshot.
    pub(crate) fn copy_state(
        &self,
        mut state: SnapshotReader,
        meta: &SnapshotMeta,
        cluster: u128,
        session_table: &[u8],
    ) -> Result<StoredSnapshot, SnapshotError> {
        let mut copy = self.take(meta, cluster, session_table)?;
        let last = machine::LogId { term: meta.last.term.0, index: meta.last.index.0 };
        let mut relabel = Relabel::new(last);
        while let Some(piece) = state.next_piece()? {
            copy.push(&relabel.push(&piece))?;
        }
        copy.push(&relabel.finish())?;
        copy.finish()
    }
}

impl NewSnapshot {
    /// Appends data of the state machine, of any length.
    ///
    /// # Errors
    /// The disk fails. This snapshot cannot be finished.
    pub fn push(&mut self, mut bytes: &[u8]) -> Result<(), SnapshotError> {
        while !bytes.is_empty() {
            let room = HEADER_BYTES + PIECE_BYTES - self.frame.len();
            let (now, later) = bytes.split_at(bytes.len().min(room));
            self.frame.extend_from_slice(now);
            bytes = later;
            if now.len() == room {
                self.flush()?;
            }
        }
        Ok(())
    }

    /// Finishes the snapshot. When this returns, it is durable and listed, and old ones are
    /// deleted.
    ///
    /// # Errors
    /// The disk fails. The snapshot does not exist.
    pub fn finish(mut self) -> Result<StoredSnapshot, SnapshotError> {
        self.flush()?;
        let end = self.progress.end();
        self.write(Kind::End, &end[HEADER_BYTES..])?;
        self.output.sync()?;
        let bytes = self.progress.offset;
        let stored = StoredSnapshot { id: self.id, meta: self.meta.clone(), bytes };
        self.store.publish(&self.output.path, &stored)?;
        self.settled = true;
        Ok(stored)
    }

    /// Writes the payload so far as a frame.
    fn flush(&mut self) -> Result<(), SnapshotError> {
        if self.frame.len() == HEADER_BYTES {
            return Ok(());
        }
        let mut frame = std::mem::take(&mut self.frame);
        let written = self.write_frame(Kind::Machine, &mut frame);
        frame.truncate(HEADER_BYTES);
        self.frame = frame;
        written
    }

    fn write(&mut self, kind: Kind, payload: &[u8]) -> Result<(), SnapshotError> {
        let mut frame = vec![0; HEADER_BYTES];
        frame.extend_from_slice(payload);
        self.write_frame(kind, &mut frame)
    }

    fn write_frame(&mut self, kind: Kind, frame: &mut [u8]) -> Result<(), SnapshotError> {
        if self.given_up {
            return Err(SnapshotError::GivenUp);
        }
        let at = self.progress.offset;
        self.progress.seal(self.id, kind, frame);
        let written = self.output.write(frame, at);
        self.given_up = written.is_err();
        Ok(written?)
    }
}

impl Drop for NewSnapshot {
    fn drop(&mut self) {
        if !self.settled {
            self.store.discard(&self.output.path);
        }
    }
}

fn limited(part: &'static str, bytes: u64, limit: u64) -> Result<(), SnapshotError> {
    if bytes <= limit { Ok(()) } else { Err(SnapshotError::TooLong { part, bytes, limit }) }
}
