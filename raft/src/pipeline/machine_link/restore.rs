//! Restores the state machine from a snapshot of this node, over the existing connection.
//!
//! A large state takes long, so the calls wait as long as the process answers the link's pings.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use protocol::level::Level;
use protocol::machine::{
    AccessError, BeginRestore, FinishRestore, RestoreError, Restoring, StateMachineServiceClient,
    WriteRestore,
};
use protocol::wire::MAX_DEADLINE;
use tarpc::client::RpcError;

use super::Down;
use super::calls::CallResult;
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
    level: Option<Level>,
    source: Arc<dyn SnapshotSource>,
) -> CallResult {
    let last = meta.last;
    tracing::info!(snapshot = %last, "restoring the state machine");
    let pieces = blocking(move || source.open(&meta)).await?;
    let request =
        BeginRestore { boot, applied_term: last.term.0, applied_index: last.index.0, level };
    let begun = checked(client.begin_restore(deadline(MAX_DEADLINE), request).await)?;
    let (restore, mut offset) = (begun.restore, 0);
    expect(begun, restore, offset)?;
    let mut next = read(pieces).await?;
    while let (pieces, Some(bytes)) = next {
        let (end, checksum) = (offset + bytes.len() as u64, crc32c::crc32c(&bytes));
        let request = WriteRestore { boot, restore, offset, bytes, checksum };
        let written = checked(client.write_restore(deadline(MAX_DEADLINE), request).await)?;
        expect(written, restore, end)?;
        (offset, next) = (end, read(pieces).await?);
    }
    let request = FinishRestore { boot, restore, snapshot_bytes: offset };
    let info = checked(client.finish_restore(deadline(MAX_DEADLINE), request).await)?;
    let applied = LogId::new(Term(info.applied_term), Index(info.applied_index));
    if applied != last {
        let reason = format!(
            "restored the state machine up to {last}, but it reports {applied}. It must take its \
             position from `applied` of the restore, not from the snapshot"
        );
        return Err(Down::Refused(reason));
    }
    tracing::info!(snapshot = %last, bytes = offset, "state machine restored");
    Ok(MachineEvent::Restored { applied })
}

async fn read(mut pieces: SnapshotPieces) -> Result<(SnapshotPieces, Option<Bytes>), Down> {
    blocking(move || pieces.next().transpose().map(|piece| (pieces, piece))).await
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, SourceError> + Send + 'static,
) -> Result<T, Down> {
    match protocol::task::spawn_blocking(work).await {
        Ok(done) => Ok(done?),
        Err(error) => Err(Down::Broken(format!("reading the snapshot failed: {error}"))),
    }
}

/// Checks that the state machine has received all bytes up to `offset`.
fn expect(answer: Restoring, restore: u64, offset: u64) -> Result<(), Down> {
    if answer == (Restoring { restore, offset }) {
        return Ok(());
    }
    Err(Down::Refused(format!("the state machine got {} instead of {offset} bytes", answer.offset)))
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
