//! Restores the state machine from a snapshot of this node, over the existing connection.
//!
//! A large state takes long, so the calls wait as long as the process answers the link's pings.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use protocol::machine::{
    AccessError, BeginRestore, FinishRestore, Info, RestoreError, Restoring,
    StateMachineServiceClient, WriteRestore,
};
use protocol::wire::MAX_DEADLINE;
use tarpc::client::RpcError;

use super::Down;
use crate::consensus::{Index, LogId, SnapshotMeta, Term};
use crate::deadline;
use crate::pipeline::digest_commits::MachineEvent;

/// Source of snapshots. All calls block.
pub trait SnapshotSource: fmt::Debug + Send + Sync {
    /// Opens the state machine's part of the snapshot that ends at `meta.last`.
    ///
    /// # Errors
    /// The snapshot does not exist, or cannot be read.
    fn open(&self, meta: &SnapshotMeta) -> Result<SnapshotPieces, SourceError>;
}

/// The state machine's part of a snapshot, in pieces of at most
/// [`MAX_CHUNK_BYTES`](protocol::machine::MAX_CHUNK_BYTES). `None` means that the whole snapshot
/// was read and is valid. After an error, do not use the pieces before it.
pub type SnapshotPieces = Box<dyn Iterator<Item = Result<Bytes, SourceError>> + Send>;

/// Why a snapshot cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SourceError {
    /// Temporary: the snapshot or a newer one may be readable later.
    #[error("{0}")]
    Unavailable(String),
    /// The file is damaged. A retry does not help.
    #[error("{0}")]
    Damaged(String),
}

impl From<SourceError> for Down {
    fn from(error: SourceError) -> Self {
        match error {
            SourceError::Unavailable(reason) => {
                Self::Broken(format!("cannot read the snapshot for a restore: {reason}"))
            }
            SourceError::Damaged(reason) => {
                Self::Refused(format!("the snapshot for a restore is damaged: {reason}"))
            }
        }
    }
}

pub(super) async fn restore(
    client: StateMachineServiceClient,
    boot: u64,
    meta: SnapshotMeta,
    source: Arc<dyn SnapshotSource>,
) -> Result<MachineEvent, Down> {
    let last = meta.last;
    tracing::info!(snapshot = %last, "restoring the state machine");
    let pieces = blocking(move || source.open(&meta)).await?;
    let mut transfer = Transfer { client, boot, last, restore: 0, offset: 0 };
    transfer.begin().await?;
    let mut next = read(pieces).await?;
    while let (pieces, Some(bytes)) = next {
        transfer.write(bytes).await?;
        next = read(pieces).await?;
    }
    let info = transfer.finish().await?;
    let applied = LogId::new(Term(info.applied_term), Index(info.applied_index));
    if applied != last {
        let reason = format!(
            "restored the state machine up to {last}, but it reports {applied}. It must take its \
             position from `applied` of the restore, not from the snapshot"
        );
        return Err(Down::Refused(reason));
    }
    tracing::info!(snapshot = %last, bytes = transfer.offset, "state machine restored");
    Ok(MachineEvent::Restored { applied })
}

async fn read(mut pieces: SnapshotPieces) -> Result<(SnapshotPieces, Option<Bytes>), Down> {
    blocking(move || pieces.next().transpose().map(|piece| (pieces, piece))).await
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, SourceError> + Send + 'static,
) -> Result<T, Down> {
    match tokio::task::spawn_blocking(work).await {
        Ok(done) => Ok(done?),
        Err(error) => Err(Down::Broken(format!("reading the snapshot failed: {error}"))),
    }
}

struct Transfer {
    client: StateMachineServiceClient,
    boot: u64,
    last: LogId,
    /// Id that the state machine gave to this restore.
    restore: u64,
    /// Bytes that the state machine has received.
    offset: u64,
}

impl Transfer {
    async fn begin(&mut self) -> Result<(), Down> {
        let LogId { term: Term(applied_term), index: Index(applied_index) } = self.last;
        let request = BeginRestore { boot: self.boot, applied_term, applied_index };
        let answer = self.client.begin_restore(deadline(MAX_DEADLINE), request).await;
        let begun = checked(answer)?;
        self.restore = begun.restore;
        self.expect(begun, 0)
    }

    async fn write(&mut self, bytes: Bytes) -> Result<(), Down> {
        let (boot, restore, offset) = (self.boot, self.restore, self.offset);
        let end = offset + bytes.len() as u64;
        let checksum = crc32c::crc32c(&bytes);
        let request = WriteRestore { boot, restore, offset, bytes, checksum };
        let answer = self.client.write_restore(deadline(MAX_DEADLINE), request).await;
        self.expect(checked(answer)?, end)
    }

    async fn finish(&mut self) -> Result<Info, Down> {
        let (boot, restore, snapshot_bytes) = (self.boot, self.restore, self.offset);
        let request = FinishRestore { boot, restore, snapshot_bytes };
        let answer = self.client.finish_restore(deadline(MAX_DEADLINE), request).await;
        checked(answer)
    }

    /// Checks that the state machine has received all bytes up to `offset`.
    fn expect(&mut self, answer: Restoring, offset: u64) -> Result<(), Down> {
        if answer != (Restoring { restore: self.restore, offset }) {
            let Restoring { offset: got, .. } = answer;
            let reason = format!("the state machine got {got} instead of {offset} bytes");
            return Err(Down::Refused(reason));
        }
        self.offset = offset;
        Ok(())
    }
}

fn checked<T>(answer: Result<Result<T, RestoreError>, RpcError>) -> Result<T, Down> {
    match answer {
        Ok(Ok(done)) => Ok(done),
        Ok(Err(error @ RestoreError::BadSnapshot { .. })) => {
            Err(Down::Refused(format!("the state machine refused the snapshot: {error}")))
        }
        Ok(Err(RestoreError::Access(AccessError::Stopping))) => Err(Down::Ended),
        // After the next connection, the pipeline decides again what the state machine needs.
        Ok(Err(error)) => Err(Down::Broken(format!("did not restore a snapshot: {error}"))),
        Err(error) => Err(Down::Broken(format!("no answer while it restores a snapshot: {error}"))),
    }
}
