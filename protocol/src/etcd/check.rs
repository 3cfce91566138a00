//! What makes a request invalid, whatever the state of the store.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::messages::{
    Compare, CompareResult, CompareTarget, PutRequest, RangeRequest, RequestOp, SortOrder,
    SortTarget, TxnRequest,
};
use super::range::KeyRange;
use super::refusal::Refusal;
use super::request::{Operation, Request};
use crate::kv::command::{MAX_KEY_BYTES, MAX_OPERATIONS, MAX_VALUE_BYTES};

/// Longest time to live, in seconds.
pub const MAX_TTL_S: i64 = 9_000_000_000;
/// Most comparisons and operations in a transaction, with all nested ones.
const MAX_NESTED_OPERATIONS: usize = 4096;
/// Most transactions inside each other. Protobuf is decoded to a depth of 100, two for each.
const MAX_DEPTH: usize = 32;

impl Request {
    /// Checks everything that does not depend on the state.
    ///
    /// # Errors
    /// The same on every node.
    pub fn check(&self) -> Result<(), Refusal> {
        match self {
            Self::Range(range) => check_range(range),
            Self::Put(put) => check_put(put),
            Self::DeleteRange(delete) => check_start(&delete.key),
            Self::Txn(txn) => {
                require(!check_txn(txn, MAX_OPERATIONS, 1, &mut 0)?.overlap, Refusal::DuplicateKey)
            }
            Self::Grant(grant) => require(grant.ttl <= MAX_TTL_S, Refusal::TtlTooLarge),
            Self::History(history) => {
                let longest = history.key.len().max(history.range_end.len());
                require(longest <= MAX_KEY_BYTES + 1, Refusal::KeyTooLong)
            }
            Self::Compact(_)
            | Self::Revoke(_)
            | Self::KeepAlive(_)
            | Self::TimeToLive(_)
            | Self::Leases(_) => Ok(()),
        }
    }

    /// Returns the length of the longest value that it may put.
    #[allow(clippy::wildcard_enum_match_arm, reason = "the others have no value")]
    pub(crate) fn most_value_bytes(&self) -> usize {
        match self {
            Self::Put(put) => put.value.len(),
            Self::Txn(txn) => most_value_bytes(txn),
            _ => 0,
        }
    }
}

fn most_value_bytes(txn: &TxnRequest) -> usize {
    let bytes = txn.success.iter().chain(&txn.failure).map(|operation| {
        let own = operation.request_put.as_ref().map_or(0, |put| put.value.len());
        own.max(operation.request_txn.as_deref().map_or(0, most_value_bytes))
    });
    bytes.max().unwrap_or(0)
}

fn require(holds: bool, otherwise: Refusal) -> Result<(), Refusal> {
    holds.then_some(()).ok_or(otherwise)
}

/// Clients continue a range at its last key and a zero byte.
fn check_start(key: &Bytes) -> Result<(), Refusal> {
    require(!key.is_empty(), Refusal::NoKey)?;
    require(key.len() <= MAX_KEY_BYTES + 1, Refusal::KeyTooLong)
}

fn check_range(range: &RangeRequest) -> Result<(), Refusal> {
    check_start(&range.key)?;
    let is_known = SortOrder::is_valid(range.sort_order) && SortTarget::is_valid(range.sort_target);
    require(is_known, Refusal::UnknownOption)
}

fn check_put(put: &PutRequest) -> Result<(), Refusal> {
    require(!put.key.is_empty(), Refusal::NoKey)?;
    require(put.key.len() <= MAX_KEY_BYTES, Refusal::KeyTooLong)?;
    require(put.value.len() <= MAX_VALUE_BYTES, Refusal::TooLarge)?;
    require(!put.ignore_value || put.value.is_empty(), Refusal::ValueProvided)?;
    require(!put.ignore_lease || put.lease == 0, Refusal::LeaseProvided)
}

fn check_compare(compare: &Compare) -> Result<(), Refusal> {
    check_start(&compare.key)?;
    let is_known =
        CompareResult::is_valid(compare.result) && CompareTarget::is_valid(compare.target);
    require(is_known, Refusal::UnknownOption)
}

/// What a list of operations can change.
#[derive(Default)]
struct Writes {
    puts: BTreeSet<Bytes>,
    deletions: Vec<KeyRange>,
    /// Whether a key can change twice. As in etcd, all other errors come first.
    overlap: bool,
}

impl Writes {
    fn deletes_a_put_of(&self, other: &Self) -> bool {
        self.deletions.iter().any(|range| {
            other.puts.range(range.start.clone()..).next().is_some_and(|key| range.contains(key))
        })
    }

    fn add(&mut self, other: Self) {
        self.overlap |= other.overlap;
        self.puts.extend(other.puts);
        self.deletions.extend(other.deletions);
    }
}

/// As in etcd, a nested list has the `room` that the longest list around it leaves.
fn check_txn(
    txn: &TxnRequest,
    room: usize,
    depth: usize,
    total: &mut usize,
) -> Result<Writes, Refusal> {
    let lengths = [txn.compare.len(), txn.success.len(), txn.failure.len()];
    *total += lengths.iter().sum::<usize>();
    require(*total <= MAX_NESTED_OPERATIONS && depth <= MAX_DEPTH, Refusal::TooManyOperations)?;
    let room = room.checked_sub(lengths.into_iter().fold(0, usize::max));
    let room = room.ok_or(Refusal::TooManyOperations)?;
    txn.compare.iter().try_for_each(check_compare)?;
    let mut writes = check_list(&txn.success, room, depth, total)?;
    writes.add(check_list(&txn.failure, room, depth, total)?);
    Ok(writes)
}

fn check_list(
    list: &[RequestOp],
    room: usize,
    depth: usize,
    total: &mut usize,
) -> Result<Writes, Refusal> {
    let mut all = Writes::default();
    for op in list {
        let mut own = Writes::default();
        match op.operation().ok_or(Refusal::KeyNotFound)? {
            Operation::Range(range) => check_range(range)?,
            Operation::Put(put) => {
                check_put(put)?;
                own.puts.insert(put.key.clone());
            }
            Operation::DeleteRange(delete) => {
                check_start(&delete.key)?;
                // As in etcd, which lets clients delete from a key on, and then put.
                let keys = KeyRange::new(&delete.key, &delete.range_end);
                own.deletions.extend((keys.end[..] != [0]).then_some(keys));
            }
            Operation::Txn(nested) => own = check_txn(nested, room, depth + 1, total)?,
        }
        all.overlap |= own.deletes_a_put_of(&all)
            || all.deletes_a_put_of(&own)
            || !own.puts.is_disjoint(&all.puts);
        all.add(own);
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd::messages::DeleteRangeRequest;

    fn put(key: impl Into<Bytes>) -> RequestOp {
        PutRequest { key: key.into(), ..PutRequest::default() }.into()
    }

    fn delete(key: &'static str, end: &'static str) -> RequestOp {
        DeleteRangeRequest { key: key.into(), range_end: end.into(), prev_kv: false }.into()
    }

    fn nested(success: Vec<RequestOp>, failure: Vec<RequestOp>) -> RequestOp {
        let txn = TxnRequest { compare: Vec::new(), success, failure };
        RequestOp { request_txn: Some(txn.into()), ..RequestOp::default() }
    }

    #[test]
    fn transaction_changes_no_key_twice_and_has_limits() {
        use Refusal::{DuplicateKey, KeyNotFound, KeyTooLong, NoKey, TooManyOperations};
        let puts = |count: usize| (0..count).map(|key| put(key.to_string())).collect::<Vec<_>>();
        let deep = |depth| (1..depth).fold(put("a"), |inner, _| nested(vec![inner], Vec::new()));
        for (success, expected) in [
            (vec![put("a"), put("b"), delete("c", "\0"), delete("c", "")], Ok(())),
            (vec![delete("a", "\0"), put("b")], Ok(())),
            (vec![put("a"), put("a")], Err(DuplicateKey)),
            (vec![put("b"), delete("a", "c")], Err(DuplicateKey)),
            (vec![delete("a", ""), put("a")], Err(DuplicateKey)),
            (vec![nested(vec![put("a")], vec![put("a")])], Ok(())),
            (vec![put("a"), nested(Vec::new(), vec![put("a")])], Err(DuplicateKey)),
            (puts(128), Ok(())),
            (puts(129), Err(TooManyOperations)),
            (vec![nested(puts(128), Vec::new())], Err(TooManyOperations)),
            (vec![deep(MAX_DEPTH)], Ok(())),
            (vec![deep(MAX_DEPTH + 1)], Err(TooManyOperations)),
            (vec![put("a"), put("a"), put("")], Err(NoKey)),
            (vec![put(vec![b'k'; MAX_KEY_BYTES + 1])], Err(KeyTooLong)),
            (vec![RequestOp::default()], Err(KeyNotFound)),
        ] {
            let txn = Request::from(TxnRequest { success, ..TxnRequest::default() });
            assert_eq!(txn.check(), expected, "{txn:?}");
        }
    }
}
