//! Keys and leases. The store answers; these handlers complete the header, and join the parts of a
//! range.

use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use prost::Message;
use protocol::etcd::messages::{
    CompactionRequest, DeleteRangeRequest, DeleteRangeResponse, Done, HashRequest, HashResponse,
    LeaseGrantRequest, LeaseKeepAliveRequest, LeaseLeasesRequest, LeaseLeasesResponse,
    LeaseResponse, LeaseRevokeRequest, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, PutRequest,
    PutResponse, RangeRequest, RangeResponse, TxnRequest, TxnResponse,
};
use protocol::etcd::{HistoryRequest, KeyRange, Operation, RangePart};
use protocol::token::Role;
use tokio::time::timeout_at;
use tonic::Status;

use super::caller::{Caller, Messages};
use crate::api::server::{Source, StoreError};

/// Longest answer to a range, in bytes (64 MiB).
const MAX_RANGE_BYTES: usize = 64 << 20;
/// Most ranges of several parts that a node joins at a time. Further ones wait.
pub(super) const MAX_LONG_RANGES: usize = 8;
/// A client renews all its leases on one stream.
const MAX_RENEWALS_IN_FLIGHT: usize = 256;

macro_rules! passed_on {
    ($($name:ident($request:ty) -> $answer:ty;)*) => {$(
        pub(super) async fn $name(caller: &Caller, request: $request) -> Result<$answer, Status> {
            let mut answer = caller.ask(request).await?;
            answer.header = caller.complete(answer.header.as_ref());
            Ok(answer)
        }
    )*};
}

passed_on! {
    put(PutRequest) -> PutResponse;
    delete_range(DeleteRangeRequest) -> DeleteRangeResponse;
    compact(CompactionRequest) -> Done;
    grant(LeaseGrantRequest) -> LeaseResponse;
    revoke(LeaseRevokeRequest) -> Done;
    renew(LeaseKeepAliveRequest) -> LeaseResponse;
    time_to_live(LeaseTimeToLiveRequest) -> LeaseTimeToLiveResponse;
    leases(LeaseLeasesRequest) -> LeaseLeasesResponse;
}

fn source(is_serializable: bool) -> Source {
    if is_serializable { Source::Nearest } else { Source::Leader }
}

pub(super) async fn range(
    caller: &Caller,
    mut request: RangeRequest,
) -> Result<RangeResponse, Status> {
    let (mut whole, mut bytes, mut turn) = (RangeResponse::default(), 0, None);
    loop {
        let mut part = caller.read(source(request.serializable), request.clone()).await?;
        let mut part_bytes = 0;
        if !part.next_key.is_empty() {
            let turns = &caller.peer.long_ranges;
            turn = turn.or_else(|| turns.try_acquire().ok());
            if turn.is_none() {
                drop(part);
                let waited = timeout_at(caller.deadline().into(), turns.acquire()).await;
                turn = Some(waited.ok().and_then(Result::ok).ok_or(StoreError::Busy)?);
                continue;
            }
            part_bytes = part.encoded_len();
            copy_out(&mut part);
        }
        if !request.join(&mut whole, part) {
            return Ok(RangeResponse { header: caller.complete(whole.header.as_ref()), ..whole });
        }
        // With a limit, later pairs may have replaced earlier ones.
        bytes = if request.limit > 0 { whole.encoded_len() } else { bytes + part_bytes };
        if bytes > MAX_RANGE_BYTES {
            return Err(Status::resource_exhausted(
                "the answer would have more than 64 MiB; read the range in pages, with a limit",
            ));
        }
    }
}

/// Otherwise the parts would fill the backlog, and the next one would wait for their end.
fn copy_out(part: &mut RangePart) {
    let pairs = part.found.kvs.iter_mut().flat_map(|kv| [&mut kv.key, &mut kv.value]);
    for bytes in pairs.chain([&mut part.next_key]) {
        *bytes = Bytes::copy_from_slice(bytes);
    }
}

pub(super) async fn txn(caller: &Caller, request: TxnRequest) -> Result<TxnResponse, Status> {
    if !request.only_reads() {
        caller.require(Role::Write)?;
    }
    let answer = caller.read(source(is_serializable(&request)), request).await?;
    Ok(TxnResponse { header: caller.complete(answer.header.as_ref()), ..answer })
}

fn is_serializable(txn: &TxnRequest) -> bool {
    let mut operations = txn.success.iter().chain(&txn.failure).peekable();
    operations.peek().is_some()
        && operations
            .all(|op| matches!(op.operation(), Some(Operation::Range(it)) if it.serializable))
}

pub(super) fn keep_alive(
    caller: Caller,
    requests: Messages<LeaseKeepAliveRequest>,
) -> impl Stream<Item = Result<LeaseResponse, Status>> {
    let renewals = requests.map(move |request| {
        let caller = caller.clone();
        async move { renew(&caller, request?).await }
    });
    renewals.buffered(MAX_RENEWALS_IN_FLIGHT)
}

/// A checksum of all pairs in the copy of this node.
pub(super) async fn hash(
    caller: &Caller,
    HashRequest { revision }: HashRequest,
) -> Result<HashResponse, Status> {
    let mut request = RangeRequest { revision, ..KeyRange::of_prefix("".into()).into() };
    let (mut whole, mut hash) = (RangeResponse::default(), 0);
    caller.server().reach_told_revision(caller.deadline()).await?;
    loop {
        let mut part = caller.read(Source::ThisNode, request.clone()).await?;
        for kv in part.found.kvs.drain(..) {
            hash = crc32c::crc32c_append(hash, &kv.encode_length_delimited_to_vec());
        }
        if !request.join(&mut whole, part) {
            let first =
                caller.read(Source::ThisNode, HistoryRequest::default()).await?.first_revision;
            let compact_revision = if first == 0 { -1 } else { first };
            return Ok(HashResponse {
                header: caller.complete(whole.header.as_ref()),
                hash,
                compact_revision,
            });
        }
    }
}
