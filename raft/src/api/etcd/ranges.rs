//! Ranges, and transactions that only read. Their answers can have any size.

use prost::Message;
use protocol::etcd::messages::{
    HashRequest, HashResponse, KeyValue, RangeRequest, RangeResponse, TxnRequest, TxnResponse,
};
use protocol::etcd::{HistoryRequest, KeyRange, Operation};
use protocol::token::Role;
use tonic::Status;

use super::caller::{Caller, Reply};
use super::kv;
use super::layout::Layout;
use crate::api::store::{Found, Source};

fn source(is_serializable: bool) -> Source {
    if is_serializable { Source::Nearest } else { Source::Leader }
}

async fn scan_one(caller: &Caller, source: Source, range: RangeRequest) -> Result<Found, Status> {
    let txn = TxnRequest { success: vec![range.into()], ..TxnRequest::default() };
    Ok(Box::pin(caller.store().scan(caller.deadline(), source, txn)).await?)
}

/// Returns the answer to [`scan_one`].
fn only_range(caller: &Caller, mut answer: TxnResponse) -> RangeResponse {
    let range = answer.responses.pop().and_then(|it| it.response_range).unwrap_or_default();
    RangeResponse { header: caller.complete(answer.header.as_ref()), ..range }
}

pub(super) async fn range(caller: &Caller, request: RangeRequest) -> Result<Reply, Status> {
    let source = source(request.serializable);
    let answer = if request.range_end.is_empty() && request.revision <= 0 {
        let keys_only = request.keys_only;
        let mut found = caller.read(source, request).await?.found;
        // The store keeps it to sort by it.
        found.kvs.iter_mut().filter(|_| keys_only).for_each(|kv| kv.value.clear());
        RangeResponse { header: caller.complete(found.header.as_ref()), ..found }
    } else {
        match scan_one(caller, source, request).await? {
            Found::Whole(answer) => only_range(caller, answer),
            Found::Long(frame, scan) => {
                let range = only_range(caller, frame.answer);
                return Ok(Layout::of_range(caller.encoding, range, frame.sizes).fill(scan));
            }
        }
    };
    Ok(Reply::Whole(caller.encoding.encode(&answer)))
}

pub(super) async fn txn(caller: &Caller, request: TxnRequest) -> Result<Reply, Status> {
    let completed = |answer: TxnResponse| TxnResponse {
        header: caller.complete(answer.header.as_ref()),
        ..answer
    };
    let answer = if request.only_reads() {
        let source = source(is_serializable(&request));
        match Box::pin(caller.store().scan(caller.deadline(), source, request)).await? {
            Found::Whole(answer) => completed(answer),
            Found::Long(frame, scan) => {
                let answer = completed(frame.answer);
                return Ok(Layout::of_txn(caller.encoding, answer, frame.sizes).fill(scan));
            }
        }
    } else {
        caller.require(Role::Write)?;
        kv::txn(caller, request).await?
    };
    Ok(Reply::Whole(caller.encoding.encode(&answer)))
}

fn is_serializable(txn: &TxnRequest) -> bool {
    let mut operations = txn.success.iter().chain(&txn.failure).peekable();
    operations.peek().is_some()
        && operations
            .all(|op| matches!(op.operation(), Some(Operation::Range(it)) if it.serializable))
}

/// Hands out each pair of a range. Returns the rest of the answer.
pub(super) async fn for_each(
    caller: &Caller,
    source: Source,
    request: RangeRequest,
    mut take: impl FnMut(KeyValue),
) -> Result<RangeResponse, Status> {
    let (frame, mut scan) = match scan_one(caller, source, request).await? {
        Found::Whole(answer) => {
            let mut range = only_range(caller, answer);
            range.kvs.drain(..).for_each(take);
            return Ok(range);
        }
        Found::Long(frame, scan) => (frame, scan),
    };
    let mut left_bytes: u64 = frame.sizes.iter().sum();
    while left_bytes > 0 {
        let pairs = scan.next_pairs().await?;
        left_bytes = left_bytes.saturating_sub(pairs.len() as u64);
        super::layout::decode(pairs)?.into_iter().for_each(&mut take);
    }
    Ok(only_range(caller, frame.answer))
}

/// A checksum of all pairs in the copy of this node.
pub(super) async fn hash(
    caller: &Caller,
    HashRequest { revision }: HashRequest,
) -> Result<HashResponse, Status> {
    let (request, mut hash) =
        (RangeRequest { revision, ..KeyRange::of_prefix("".into()).into() }, 0);
    caller.store().reach_told_revision(caller.deadline()).await?;
    let add =
        |kv: KeyValue| hash = crc32c::crc32c_append(hash, &kv.encode_length_delimited_to_vec());
    let header = for_each(caller, Source::ThisNode, request, add).await?.header;
    let first = caller.read(Source::ThisNode, HistoryRequest::default()).await?.first_revision;
    Ok(HashResponse { header, hash, compact_revision: if first == 0 { -1 } else { first } })
}
