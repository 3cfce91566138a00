//! Reads the snapshots of this node: to restore the state machine, and to send them to peers.
//!
//! A damaged file is renamed, and the process ends. The next start uses the previous snapshot, and
//! the log continues from there. Without a previous snapshot, raft refuses to start.

use tokio::sync::mpsc;

use crate::consensus::{LogId, SnapshotMeta};
use crate::fatal::FatalError;
use crate::pipeline::machine_link::{SnapshotPieces, SnapshotSource, SourceError};
use crate::snapshots::storage::{SnapshotError, SnapshotReader, Store, StoredSnapshot};

/// The snapshots of this node, for reading.
#[derive(Clone, Debug)]
pub struct LocalSnapshots {
    store: Store,
    failed: mpsc::Sender<FatalError>,
}

impl LocalSnapshots {
    /// Reports each damaged file to `failed`.
    pub fn new(store: Store, failed: mpsc::Sender<FatalError>) -> Self {
        Self { store, failed }
    }

    /// The snapshot files.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Returns the snapshot that ends at this entry.
    pub fn find(&self, last: LogId) -> Option<StoredSnapshot> {
        self.store.all().into_iter().find(|snapshot| snapshot.meta.last == last)
    }

    /// Returns the snapshot that ends at this entry, or a newer one that has replaced it.
    pub fn find_or_newer(&self, last: LogId) -> Option<StoredSnapshot> {
        let is_newer = |newest: &StoredSnapshot| newest.meta.last.index > last.index;
        self.find(last).or_else(|| self.store.newest().filter(is_newer))
    }

    /// Opens the file of a snapshot. Blocks.
    ///
    /// # Errors
    /// See [`Store::read`].
    pub fn read(&self, of: &StoredSnapshot) -> Result<SnapshotReader, SnapshotError> {
        self.store.read(of).inspect_err(|error| self.report(of, error))
    }

    /// Reads a whole snapshot to check it, after a peer has reported damage. Blocks.
    ///
    /// # Errors
    /// The snapshot is damaged or cannot be read.
    pub fn verify(&self, of: &StoredSnapshot) -> Result<(), SnapshotError> {
        let read = || {
            let mut reader = self.store.read(of)?;
            while reader.next_piece()?.is_some() {}
            Ok(())
        };
        read().inspect_err(|error| self.report(of, error))
    }

    /// Returns the encoded session table of a snapshot. Blocks.
    ///
    /// # Errors
    /// See [`Store::session_table`].
    pub fn session_table(&self, of: &StoredSnapshot) -> Result<Vec<u8>, SnapshotError> {
        self.store.session_table(of).inspect_err(|error| self.report(of, error))
    }

    /// Renames a damaged file, and ends the process.
    fn report(&self, of: &StoredSnapshot, error: &SnapshotError) {
        let SnapshotError::Damaged(damage) = error else { return };
        if let Err(error) = self.store.set_aside(of, damage) {
            tracing::warn!(%error, "cannot rename a damaged snapshot");
        }
        // If the queue is full, the process is already ending because of another damaged file.
        drop(self.failed.try_send(damage.clone().into()));
    }
}

impl SnapshotSource for LocalSnapshots {
    fn open(&self, meta: &SnapshotMeta) -> Result<SnapshotPieces, SourceError> {
        let gone = || SourceError::Unavailable(format!("there is no snapshot up to {}", meta.last));
        let of = self.find(meta.last).ok_or_else(gone)?;
        let mut reader = self.read(&of).map_err(|error| source_error(&error))?;
        let local_snapshots = self.clone();
        Ok(Box::new(std::iter::from_fn(move || {
            let piece = reader.next_piece().inspect_err(|error| local_snapshots.report(&of, error));
            piece.map_err(|error| source_error(&error)).transpose()
        })))
    }
}

fn source_error(error: &SnapshotError) -> SourceError {
    let is_damaged = matches!(error, SnapshotError::Damaged(_));
    let kind = if is_damaged { SourceError::Damaged } else { SourceError::Unavailable };
    kind(error.to_string())
}
