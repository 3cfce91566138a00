//! A lock or an election is a queue of keys: `NAME/LEASE`, in the order of their creation. The oldest
//! one holds the lock. etcd's clients use the same keys, so all exclude each other.

use bytes::Bytes;

use super::messages::{
    Compare, CompareTarget, DeleteRangeRequest, KeyValue, PutRequest, RangeRequest, RequestOp,
    SortOrder, SortTarget, TxnRequest, TxnResponse,
};
use super::range::KeyRange;

/// A place in a queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place {
    /// Name of the lock.
    pub name: Bytes,
    /// The key of this place.
    pub key: Bytes,
    /// The place ends with this lease.
    pub lease: i64,
    /// When the key was created; 0 before. It rises from holder to holder.
    pub revision: i64,
}

impl Place {
    /// Returns a place that is not taken yet.
    pub fn new(name: Bytes, lease: i64) -> Self {
        let key = [&name, format!("/{lease:x}").as_bytes()].concat().into();
        Self { name, key, lease, revision: 0 }
    }

    /// Returns the keys of a queue.
    pub fn all(name: &[u8]) -> KeyRange {
        KeyRange::of_prefix([name, b"/"].concat().into())
    }

    /// Reads the holder.
    pub fn first(name: &[u8]) -> RangeRequest {
        RangeRequest { limit: 1, sort_target: SortTarget::Create.into(), ..Self::all(name).into() }
    }

    /// Sets the value of the key.
    pub fn put(&self, value: Bytes) -> RequestOp {
        PutRequest { key: self.key.clone(), value, lease: self.lease, ..PutRequest::default() }
            .into()
    }

    /// Takes the place, or keeps it. The answer is for [`Place::entered`].
    pub fn enter(&self, value: Bytes) -> TxnRequest {
        let read = RangeRequest::from(KeyRange::of_key(self.key.clone()));
        TxnRequest { success: vec![self.put(value), read.into()], ..TxnRequest::default() }
    }

    /// Notes when the key was created.
    pub fn entered(&mut self, answer: &TxnResponse) {
        self.revision = Self::found(answer).map_or(0, |kv| kv.create_revision);
    }

    /// Executes an operation unless the place is lost.
    pub fn if_kept(&self, operation: RequestOp) -> TxnRequest {
        let is_kept = Compare {
            target: CompareTarget::Create.into(),
            key: self.key.clone(),
            create_revision: self.revision,
            ..Compare::default()
        };
        TxnRequest { compare: vec![is_kept], success: vec![operation], failure: Vec::new() }
    }

    /// Deletes the key, unless it belongs to a later place.
    pub fn leave(&self) -> TxnRequest {
        self.if_kept(
            DeleteRangeRequest { key: self.key.clone(), ..DeleteRangeRequest::default() }.into(),
        )
    }

    /// Like [`Place::leave`], unless somebody has entered this place again.
    pub fn withdraw(&self) -> TxnRequest {
        let mut leave = self.leave();
        leave.compare.push(Compare { key: self.key.clone(), version: 1, ..Compare::default() });
        leave
    }

    /// Reads the place before this one. It is [found](Place::found) unless this one holds the lock.
    /// The transaction fails if this place is lost.
    pub fn look_ahead(&self) -> TxnRequest {
        let before = RangeRequest {
            sort_order: SortOrder::Descend.into(),
            max_create_revision: self.revision - 1,
            keys_only: true,
            ..Self::first(&self.name)
        };
        self.if_kept(before.into())
    }

    /// Returns the pair that the last operation has read.
    pub fn found(answer: &TxnResponse) -> Option<&KeyValue> {
        answer.responses.last()?.response_range.as_ref()?.kvs.first()
    }
}
