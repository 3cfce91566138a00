//! `etcdctl snapshot save`: a snapshot file with the [padding](storage::padding) that etcdctl demands.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, TryStreamExt, stream};
use protocol::client::operation::Operation;
use protocol::etcd::messages::{Empty, SnapshotResponse};
use protocol::task::spawn_blocking;
use ring::digest::{Context, SHA256};
use tokio::time::timeout_at;
use tonic::Status;

use super::caller::{Caller, Messages};
use super::cluster::operate;
use crate::api::store::Source;
use crate::snapshots::storage::{self, PIECE_BYTES, SnapshotReader};

/// Longest time to take the snapshot.
const TAKE_TIMEOUT: Duration = Duration::from_mins(10);

struct Sending {
    file: SnapshotReader,
    bytes: u64,
    offset: u64,
    digest: Context,
}

pub(super) fn snapshot(
    caller: Caller,
    _: Messages<Empty>,
) -> impl Stream<Item = Result<SnapshotResponse, Status>> {
    let pieces = |sending| stream::try_unfold(Some(sending), next_piece);
    stream::once(take(caller)).map_ok(pieces).try_flatten()
}

/// The snapshot has every write that was acknowledged before the call.
async fn take(caller: Caller) -> Result<Sending, Status> {
    if caller.known.is_some() {
        caller.require_admin()?;
    }
    let revision = caller.revision(Source::Leader).await?.cast_unsigned();
    let mut commits = caller.shared().commits.clone();
    let applied = async { commits.wait_for(|status| status.applied.0 >= revision).await.is_ok() };
    if timeout_at(caller.deadline().into(), applied).await != Ok(true) {
        return Err(Status::unavailable("this node is behind the others; ask another one"));
    }
    operate(&caller, crate::deadline(TAKE_TIMEOUT), Operation::Snapshot { node: 0 }).await?;
    let receiver = Arc::clone(&caller.shared().receiver);
    blocking(move || {
        let snapshots = receiver.local_snapshots();
        let newest = snapshots.store().newest().ok_or_else(|| unreadable("it is gone"))?;
        let file = snapshots.read(&newest).map_err(unreadable)?;
        snapshots.verify(&newest).map_err(unreadable)?;
        Ok(Sending { file, bytes: newest.bytes, offset: 0, digest: Context::new(&SHA256) })
    })
    .await
}

async fn next_piece(
    sending: Option<Sending>,
) -> Result<Option<(SnapshotResponse, Option<Sending>)>, Status> {
    let Some(mut sending) = sending else { return Ok(None) };
    blocking(move || {
        let piece = sending.file.read_at(sending.offset, PIECE_BYTES).map_err(unreadable)?;
        sending.offset += piece.len() as u64;
        let remaining_bytes = sending.bytes - sending.offset;
        let answer = |blob: Bytes| SnapshotResponse { header: None, remaining_bytes, blob };
        sending.digest.update(&piece);
        if remaining_bytes > 0 {
            return Ok(Some((answer(piece), Some(sending))));
        }
        let padding = storage::padding(sending.bytes);
        sending.digest.update(&padding);
        let end = [&piece[..], &padding, sending.digest.finish().as_ref()].concat();
        Ok(Some((answer(end.into()), None)))
    })
    .await
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Status> + Send + 'static,
) -> Result<T, Status> {
    spawn_blocking(work).await.map_err(unreadable)?
}

fn unreadable(error: impl std::fmt::Display) -> Status {
    Status::internal(format!("cannot read the snapshot: {error}"))
}
