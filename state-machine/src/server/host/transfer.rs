//! Snapshots in pieces: reading a pinned snapshot, and restoring one.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use protocol::compat::Worded;
use protocol::machine::snapshot::{ParseError, SnapshotParser, SnapshotReader};
use protocol::machine::{
    BeginRestore, BeginSnapshot, FinishRestore, Info, MAX_CHUNK_BYTES, ReadSnapshot, RestoreError,
    Restoring, SnapshotError, SnapshotInfo, WriteRestore,
};

use super::{Host, MAX_INDEX, PinnedSnapshot};
use crate::machine::hosted::Hosted;
use crate::machine::{Comparable, LogId, MachineError, RestoreFailure};

/// Time without a read after which a pinned snapshot is released. Until then, the store keeps all
/// values that were replaced since the snapshot began.
pub const SNAPSHOT_IDLE: Duration = Duration::from_mins(5);

/// The current snapshot. This is a weak reference, so that the snapshot is dropped with its
/// connection.
#[derive(Debug)]
pub(super) struct Pinned {
    snapshot: Weak<PinnedSnapshot>,
    used: Instant,
}

/// A restore in progress.
#[derive(Debug)]
pub(super) struct Restore {
    state: Restoring,
    applied: LogId,
    parser: SnapshotParser,
}

impl Restore {
    /// Checks a piece. Returns `false` if it was already written.
    fn check(&self, piece: &WriteRestore) -> Result<bool, RestoreError> {
        let offset = piece.offset;
        let whole =
            piece.bytes.len() <= MAX_CHUNK_BYTES && crc32c::crc32c(&piece.bytes) == piece.checksum;
        if !whole {
            return Err(RestoreError::BadChunk { offset });
        }
        if offset.saturating_add(piece.bytes.len() as u64) <= self.state.offset {
            return Ok(false);
        }
        if offset != self.state.offset {
            return Err(RestoreError::BadOffset { expected: self.state.offset, got: offset });
        }
        Ok(true)
    }
}

impl From<ParseError> for RestoreFailure {
    fn from(error: ParseError) -> Self {
        RestoreFailure::BadSnapshot(error.to_string())
    }
}

impl<M: Hosted, T> Host<M, T> {
    /// Pins the present state, and releases the previous snapshot.
    ///
    /// Read the returned snapshot on another thread. It holds the state until it is dropped. It is
    /// released earlier by a new snapshot, a newer boot, a restore, or after [`SNAPSHOT_IDLE`].
    ///
    /// # Errors
    /// The state machine is broken.
    pub fn begin_snapshot(
        &mut self,
        now: Instant,
        request: &BeginSnapshot,
    ) -> Result<Result<(SnapshotInfo, Arc<PinnedSnapshot>), SnapshotError>, MachineError> {
        if let Err(refused) = self.check_boot(request.boot) {
            return Ok(Err(refused.into()));
        }
        self.release_snapshot();
        // After the snapshot, raft deletes the log that it covers. So the state must be durable
        // first.
        self.machine_mut().sync()?;
        let applied = self.machine().applied();
        let reader =
            SnapshotReader::new(self.machine().name(), applied, self.machine().snapshot()?);
        let snapshot = Arc::new(PinnedSnapshot::new(self.new_transfer_id(), reader));
        self.snapshot = Some(Pinned { snapshot: Arc::downgrade(&snapshot), used: now });
        let info = SnapshotInfo {
            snapshot: snapshot.id(),
            applied_term: applied.term,
            applied_index: applied.index,
        };
        Ok(Ok((info, snapshot)))
    }

    /// Saves the state after the entry `index` for a comparison. The inner error says why not.
    ///
    /// # Errors
    /// The state machine has failed.
    pub fn comparable(&self, index: u64) -> Result<Worded<Comparable>, MachineError> {
        let applied = self.machine().applied().index;
        if applied != index {
            return Ok(Err(format!("the state machine is at entry {applied}")));
        }
        // A program saves one state at a time, and would give up the snapshot.
        if self.snapshot.as_ref().is_some_and(|pinned| pinned.snapshot.strong_count() > 0) {
            return Ok(Err("a snapshot is being taken".to_owned()));
        }
        let never = "this state machine offers no state to compare; see docs/own-state/copies.md";
        Ok(self.machine().comparable()?.ok_or_else(|| never.to_owned()))
    }

    /// Returns the pinned snapshot, for reading a piece.
    ///
    /// # Errors
    /// This boot is not attached, or the snapshot does not exist.
    pub fn pinned_snapshot(
        &mut self,
        now: Instant,
        request: &ReadSnapshot,
    ) -> Result<Arc<PinnedSnapshot>, SnapshotError> {
        self.check_boot(request.boot)?;
        let unknown = SnapshotError::Unknown { snapshot: request.snapshot };
        let Some(pinned) = &mut self.snapshot else { return Err(unknown) };
        let snapshot = pinned.snapshot.upgrade();
        let named = snapshot.filter(|snapshot| snapshot.id() == request.snapshot);
        pinned.used = now;
        named.ok_or(unknown)
    }

    /// Returns when the pinned snapshot expires, unless it is read before.
    pub(super) fn snapshot_expiry(&self) -> Option<Instant> {
        let pinned = self.snapshot.as_ref()?;
        let kept = pinned.snapshot.upgrade().and_then(|snapshot| snapshot.used());
        Some(kept.map_or(pinned.used, |kept| kept.max(pinned.used)) + SNAPSHOT_IDLE)
    }

    /// Tells the reader of the pinned snapshot why it will be released.
    pub(super) fn fail_snapshot(&self, error: &MachineError) {
        if let Some(snapshot) = self.snapshot.as_ref().and_then(|pinned| pinned.snapshot.upgrade())
        {
            snapshot.failure.get_or_init(|| error.to_string());
        }
    }

    pub(super) fn release_snapshot(&mut self) {
        let pinned = self.snapshot.take();
        if let Some(snapshot) = pinned.and_then(|pinned| pinned.snapshot.upgrade()) {
            snapshot.release();
        }
    }

    /// Starts a restore beside the present state. Discards an earlier restore.
    ///
    /// # Errors
    /// The state machine is broken.
    pub fn begin_restore(
        &mut self,
        request: &BeginRestore,
    ) -> Result<Result<Restoring, RestoreError>, MachineError> {
        if let Err(refused) = self.check_boot(request.boot) {
            return Ok(Err(refused.into()));
        }
        let snapshot_index = request.applied_index;
        let applied_index = self.machine().applied().index;
        if snapshot_index < applied_index {
            return Ok(Err(RestoreError::Behind { snapshot_index, applied_index }));
        }
        if snapshot_index > MAX_INDEX {
            let reason = format!("no entry can have the index {snapshot_index}");
            return self.fail_restore(RestoreFailure::BadSnapshot(reason)).map(Err);
        }
        self.restore = None;
        if let Some(level) = request.level {
            self.machine_mut().follow_level(level);
        }
        if let Err(failure) = self.machine_mut().begin_restore() {
            return self.fail_restore(failure).map(Err);
        }
        let applied = LogId { term: request.applied_term, index: snapshot_index };
        let state = Restoring { restore: self.new_transfer_id(), offset: 0 };
        let parser = SnapshotParser::new(self.machine().name(), applied);
        self.restore = Some(Restore { state, applied, parser });
        Ok(Ok(state))
    }

    /// Writes the next piece. A repeated piece is ignored.
    ///
    /// # Errors
    /// The state machine is broken.
    pub fn write_restore(
        &mut self,
        request: &WriteRestore,
    ) -> Result<Result<Restoring, RestoreError>, MachineError> {
        if let Err(refused) = self.check_boot(request.boot) {
            return Ok(Err(refused.into()));
        }
        let restore =
            self.restore.as_mut().filter(|restore| restore.state.restore == request.restore);
        let Some(restore) = restore else {
            return Ok(Err(RestoreError::Unknown { restore: request.restore }));
        };
        match restore.check(request) {
            Err(refused) => return Ok(Err(refused)),
            Ok(false) => return Ok(Ok(restore.state)),
            Ok(true) => {}
        }
        let body = restore.parser.push(&request.bytes).map_err(RestoreFailure::from);
        if let Err(failure) =
            body.and_then(|body| self.hosted.as_machine_mut().write_restore(&body))
        {
            return self.fail_restore(failure).map(Err);
        }
        restore.state.offset += request.bytes.len() as u64;
        Ok(Ok(restore.state))
    }

    /// Replaces the present state by the restored one. Waiting batches stay, because they may
    /// follow the snapshot.
    ///
    /// # Errors
    /// The state machine is broken.
    pub fn finish_restore(
        &mut self,
        request: &FinishRestore,
    ) -> Result<Result<Info, RestoreError>, MachineError> {
        if let Err(refused) = self.check_boot(request.boot) {
            return Ok(Err(refused.into()));
        }
        let Some(restore) =
            self.restore.take_if(|restore| restore.state.restore == request.restore)
        else {
            return Ok(Err(RestoreError::Unknown { restore: request.restore }));
        };
        let expected = restore.state.offset;
        if expected != request.snapshot_bytes {
            self.restore = Some(restore);
            return Ok(Err(RestoreError::BadOffset { expected, got: request.snapshot_bytes }));
        }
        match self.switch_to(restore) {
            Ok(()) => Ok(Ok(self.info())),
            Err(failure) => self.fail_restore(failure).map(Err),
        }
    }

    fn switch_to(&mut self, restore: Restore) -> Result<(), RestoreFailure> {
        restore.parser.finish()?;
        // Entries may have been applied since the restore began.
        if restore.applied.index < self.machine().applied().index {
            let reason = "the state machine has already applied later entries";
            return Err(RestoreFailure::BadSnapshot(reason.to_owned()));
        }
        // The pinned snapshot reads from the old state, which is deleted next.
        self.release_snapshot();
        self.machine_mut().finish_restore(restore.applied)
    }

    fn fail_restore(&mut self, failure: RestoreFailure) -> Result<RestoreError, MachineError> {
        self.restore = None;
        let refused = match failure {
            RestoreFailure::BadSnapshot(reason) => RestoreError::BadSnapshot { reason },
            RestoreFailure::CannotStore(error) => {
                RestoreError::CannotStore { reason: error.to_string() }
            }
            // Nothing is deleted, because a restart may use the restored state.
            RestoreFailure::Machine(error) => return Err(error),
        };
        self.machine_mut().abandon_restore();
        Ok(refused)
    }

    /// Releases the pinned snapshot, and discards a restore in progress.
    pub(super) fn abandon_transfers(&mut self) {
        self.release_snapshot();
        if self.restore.take().is_some() {
            self.machine_mut().abandon_restore();
        }
    }

    fn new_transfer_id(&mut self) -> u64 {
        let id = self.next_transfer;
        self.next_transfer += 1;
        id
    }
}
