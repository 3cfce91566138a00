//! Receives snapshots: one transfer at a time, from the newest leader.

use std::sync::Arc;
use std::time::Duration;

use protocol::task::spawn_blocking;
use tokio::sync::{Mutex, mpsc};
use tokio::task::JoinError;

use crate::consensus::{NodeId, Term, check_snapshot};
use crate::membership::node::Node;
use crate::observe::counters::Metrics;
use crate::peer::peer_contract::{SnapshotOffer, SnapshotPiece, SnapshotRefusal};
use crate::pipeline::digest_entries::EntriesEvent;
use crate::pipeline::local_snapshots::LocalSnapshots;
use crate::session::SessionTable;
use crate::snapshots::storage::{IncomingSnapshot, SnapshotError, SnapshotId, StoredSnapshot};

/// Time between two checks for progress. A partly received snapshot without progress is deleted.
const STALL_CHECK_INTERVAL: Duration = Duration::from_mins(10);

/// Receives snapshots for all connections of the process.
#[derive(Debug)]
pub struct Receiver {
    local_snapshots: LocalSnapshots,
    node: Arc<Node>,
    inbox: mpsc::Sender<EntriesEvent>,
    metrics: Arc<Metrics>,
    current: Mutex<Option<Transfer>>,
}

struct Transfer {
    from: NodeId,
    term: Term,
    offered: StoredSnapshot,
    /// `None` while a thread writes to it.
    file: Option<IncomingSnapshot>,
}

/// The current transfer, and how many bytes have arrived.
type Progress = Option<(SnapshotId, Option<u64>)>;

impl std::fmt::Debug for Transfer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut debug = f.debug_struct("Transfer");
        debug.field("from", &self.from).field("term", &self.term);
        debug.field("offered", &self.offered).finish_non_exhaustive()
    }
}

impl Receiver {
    /// Starts without a transfer.
    pub fn new(
        local_snapshots: LocalSnapshots,
        node: Arc<Node>,
        inbox: mpsc::Sender<EntriesEvent>,
        metrics: Arc<Metrics>,
    ) -> Self {
        Self { local_snapshots, node, inbox, metrics, current: Mutex::default() }
    }

    /// The snapshots of this node.
    pub fn local_snapshots(&self) -> &LocalSnapshots {
        &self.local_snapshots
    }

    /// Starts or resumes a transfer. Returns the number of bytes that have arrived.
    ///
    /// # Errors
    /// A newer leader's transfer is running, the offer is invalid, or the file cannot be created.
    pub async fn offer(&self, from: NodeId, offer: SnapshotOffer) -> Result<u64, SnapshotRefusal> {
        let mut current = self.current.lock().await;
        if current.as_ref().is_some_and(|transfer| transfer.term > offer.term) {
            return Err(SnapshotRefusal::Superseded);
        }
        let SnapshotOffer { term, id, meta, bytes } = offer;
        if let Err(reason) = check_snapshot(&meta, term) {
            return Err(SnapshotRefusal::Bad { reason: reason.to_owned() });
        }
        let offered = StoredSnapshot { id: SnapshotId(id), meta, bytes };
        if let Some(transfer) = current.as_mut().filter(|transfer| transfer.offered == offered)
            && let Some(file) = &transfer.file
        {
            (transfer.from, transfer.term) = (from, term);
            return Ok(file.offset());
        }
        *current = None;
        let newest = self.local_snapshots.store().newest();
        if let Some(newest) = newest.filter(|own| own.meta.last.index >= offered.meta.last.index) {
            // The core may have ignored the first event, or this process has restarted since.
            self.announce(newest).await?;
            return Ok(bytes);
        }
        let (store, cluster) =
            (self.local_snapshots.store().clone(), self.node.known_cluster().await);
        let wanted = offered.clone();
        // The file may already be complete, if the previous process crashed before the rename.
        let found = spawn_blocking(move || settle(store.receive(&wanted, cluster)?, &wanted)).await;
        let found = found.map_err(|panic| panicked(&panic))?;
        if let Ok(Written::Part(file)) = &found {
            let (index, have) = (offered.meta.last.index.0, file.offset());
            tracing::info!(from = %self.node.named(from), index, bytes, have, "receiving a snapshot");
        }
        let transfer = Transfer { from, term, offered, file: None };
        self.after_write(&mut current, transfer, found).await
    }

    /// Writes the next piece. Returns the number of bytes that have arrived. After the last piece
    /// the snapshot is durable, and the core is told.
    ///
    /// # Errors
    /// [`SnapshotRefusal`]. The leader must offer the snapshot again, except after a wrong offset.
    pub async fn write(&self, from: NodeId, piece: SnapshotPiece) -> Result<u64, SnapshotRefusal> {
        let mut current = self.current.lock().await;
        let SnapshotPiece { term, id, offset, bytes } = piece;
        let is_current = |transfer: &&mut Transfer| {
            (transfer.from, transfer.term, transfer.offered.id.0) == (from, term, id)
        };
        let transfer = current.as_mut().filter(is_current).ok_or(SnapshotRefusal::Superseded)?;
        // If this call is cancelled, the file is closed. The next offer reads how much has arrived.
        let mut file = transfer.file.take().ok_or(SnapshotRefusal::Superseded)?;
        if offset != file.offset() {
            let have = file.offset();
            transfer.file = Some(file);
            // The piece was repeated, because the answer was lost.
            let is_known = offset < have && offset + bytes.len() as u64 <= have;
            return if is_known {
                Ok(have)
            } else {
                Err(SnapshotRefusal::WrongOffset { have, got: offset })
            };
        }
        let (length, wanted) = (bytes.len() as u64, transfer.offered.clone());
        let written = spawn_blocking(move || {
            file.push(offset, &bytes)?;
            settle(file, &wanted)
        });
        let written = written.await.map_err(|panic| panicked(&panic))?;
        self.metrics.snapshot_bytes_received.inc_by(length);
        let transfer = current.take().ok_or(SnapshotRefusal::Superseded)?;
        self.after_write(&mut current, transfer, written).await
    }

    /// Deletes partly received snapshots whose transfer does not continue. Runs until the process
    /// ends.
    pub(crate) async fn drop_stalled_transfers(&self) {
        let mut progress = None;
        loop {
            tokio::time::sleep(STALL_CHECK_INTERVAL).await;
            progress = self.drop_if_stalled(progress).await;
        }
    }

    /// Deletes the received part if the progress is still the same. Returns the progress.
    pub(super) async fn drop_if_stalled(&self, before: Progress) -> Progress {
        let mut current = self.current.lock().await;
        let transfer = current.as_ref();
        let progress = transfer.map(|transfer| {
            (transfer.offered.id, transfer.file.as_ref().map(IncomingSnapshot::offset))
        });
        if progress == before {
            *current = None;
            let store = self.local_snapshots.store().clone();
            // If the thread panics, the part stays until the next attempt.
            drop(spawn_blocking(move || store.discard_part()).await);
        }
        progress
    }

    /// Handles the result of an offer or a write: continues, completes or ends the transfer.
    async fn after_write(
        &self,
        current: &mut Option<Transfer>,
        transfer: Transfer,
        written: Result<Written, SnapshotError>,
    ) -> Result<u64, SnapshotRefusal> {
        let from = transfer.from;
        match written {
            Ok(Written::Part(file)) => {
                let have = file.offset();
                *current = Some(Transfer { file: Some(*file), ..transfer });
                Ok(have)
            }
            Ok(Written::Whole(stored)) => {
                let (index, bytes) = (stored.meta.last.index.0, stored.bytes);
                self.announce(stored).await?;
                tracing::info!(from = %self.node.named(from), index, bytes, "received a snapshot");
                Ok(bytes)
            }
            Ok(Written::Invalid(reason)) => {
                tracing::warn!(from = %self.node.named(from), reason, "received snapshot is invalid");
                Err(SnapshotRefusal::Bad { reason })
            }
            Err(error) => {
                tracing::warn!(from = %self.node.named(from), %error, "cannot receive a snapshot");
                Err(SnapshotRefusal::from(&error))
            }
        }
    }

    /// Gives the core a durable snapshot with its session table.
    async fn announce(&self, stored: StoredSnapshot) -> Result<(), SnapshotRefusal> {
        let (local_snapshots, wanted) = (self.local_snapshots.clone(), stored.clone());
        let session_table =
            spawn_blocking(move || load_session_table(&local_snapshots, &wanted)).await;
        let session_table = session_table.map_err(|panic| panicked(&panic))??;
        let meta = stored.meta;
        let event = EntriesEvent::SnapshotReceived { meta, session_table: Box::new(session_table) };
        let stopping =
            |_closed| SnapshotRefusal::Storage { reason: "this node is stopping".to_owned() };
        self.inbox.send(event).await.map_err(stopping)
    }
}

enum Written {
    Part(Box<IncomingSnapshot>),
    Whole(StoredSnapshot),
    /// Complete, but its session table is damaged or of another version. Contains the reason.
    Invalid(String),
}

/// Finishes the file if all bytes have arrived.
fn settle(file: IncomingSnapshot, offered: &StoredSnapshot) -> Result<Written, SnapshotError> {
    if file.offset() < offered.bytes {
        return Ok(Written::Part(Box::new(file)));
    }
    // Checked before the rename: an invalid session table would prevent the next start.
    if let Err(error) = SessionTable::beside(&offered.meta, &file.session_table()?) {
        file.discard();
        return Ok(Written::Invalid(error.to_string()));
    }
    file.finish().map(Written::Whole)
}

fn load_session_table(
    local_snapshots: &LocalSnapshots,
    snapshot: &StoredSnapshot,
) -> Result<SessionTable, SnapshotRefusal> {
    let bytes =
        local_snapshots.session_table(snapshot).map_err(|error| SnapshotRefusal::from(&error))?;
    let session_table = SessionTable::beside(&snapshot.meta, &bytes);
    session_table.map_err(|error| SnapshotRefusal::Bad { reason: error.to_string() })
}

impl From<&SnapshotError> for SnapshotRefusal {
    fn from(error: &SnapshotError) -> Self {
        let reason = error.to_string();
        match error {
            SnapshotError::NoRoom { .. } | SnapshotError::NoSpace(_) => Self::NoRoom { reason },
            SnapshotError::Disk(_)
            | SnapshotError::Busy { .. }
            | SnapshotError::Gone { .. }
            | SnapshotError::Incomplete { .. } => Self::Storage { reason },
            SnapshotError::Damaged(_)
            | SnapshotError::Foreign { .. }
            | SnapshotError::UnknownVersion { .. }
            | SnapshotError::Mismatch { .. }
            | SnapshotError::GivenUp
            | SnapshotError::TooLong { .. } => Self::Bad { reason },
        }
    }
}

fn panicked(panic: &JoinError) -> SnapshotRefusal {
    SnapshotRefusal::Storage { reason: format!("internal error: {panic}") }
}

#[cfg(test)]
impl Receiver {
    /// A receiver without transfers, for tests of other parts.
    pub(crate) fn idle(dir: &std::path::Path, node: &Arc<Node>) -> Arc<Self> {
        let (failed, _failures) = mpsc::channel(1);
        let (inbox, _events) = mpsc::channel(1);
        let disk = Arc::new(crate::wal::RealDisk);
        let opened = crate::snapshots::storage::Store::open(disk, &dir.join("snapshots"), None, 1);
        let (store, _damages) = opened.expect("an empty directory");
        let local_snapshots = LocalSnapshots::new(store, failed);
        Arc::new(Self::new(local_snapshots, Arc::clone(node), inbox, Arc::default()))
    }
}
