//! The queries of the store that are never entries of the log. So they need no level, and can grow.
//!
//! An inquiry is `0x01 0x80 0x00 0x00` and then protobuf.
//!
//! A *scan* answers a transaction that only reads, at any size, from one view of the store. gRPC needs
//! the size of an answer before its first byte. So the store first measures the answer, and then gives
//! its [`Frame`] and its pairs. Each step is short, so that commands get a turn.

use bytes::Bytes;
use prost::{Message, Oneof};
use serde::{Deserialize, Serialize};

use super::history::HistoryRequest;
use super::messages::{RangeResponse, TxnRequest, TxnResponse};

const HEAD: [u8; 4] = [1, 0x80, 0, 0];

/// The limit of the history until one is set (32 MiB).
pub const DEFAULT_HISTORY_BYTES: u64 = 32 << 20;
/// The limits that can be set, in MiB.
pub const HISTORY_MIB: std::ops::RangeInclusive<u64> = 1..=1 << 20;

/// A query. Each can be repeated.
#[derive(Clone, PartialEq, Oneof)]
#[non_exhaustive]
pub enum Inquiry {
    /// Begins a scan. Returns [`Scanned`].
    #[prost(message, tag = 1)]
    Open(Open),
    /// Returns [`Scanned`].
    #[prost(message, tag = 2)]
    Next(Next),
    /// Ends the scan with this id. Returns nothing.
    #[prost(fixed64, tag = 3)]
    Close(u64),
    /// Returns a [`HistoryPart`](super::HistoryPart).
    #[prost(message, tag = 4)]
    Follow(Follow),
    /// Returns the [`Retention`].
    #[prost(message, tag = 5)]
    Retention(()),
}

/// The first step of a scan.
#[derive(Clone, PartialEq, Message)]
#[non_exhaustive]
pub struct Open {
    /// It only reads.
    #[prost(message, required, tag = 1)]
    pub txn: TxnRequest,
    /// A random number. Without it, there is no second step.
    #[prost(fixed64, optional, tag = 2)]
    pub id: Option<u64>,
}

/// A further step of a scan.
#[derive(Clone, Copy, PartialEq, Message)]
#[non_exhaustive]
pub struct Next {
    /// See [`Open::id`].
    #[prost(fixed64, tag = 1)]
    pub id: u64,
    /// From 1 on.
    #[prost(uint64, tag = 2)]
    pub step: u64,
}

/// Reads the history for a watch that has begun. A compaction does not end it, as long as the store
/// still has the changes of its keys.
#[derive(Clone, PartialEq, Message)]
#[non_exhaustive]
pub struct Follow {
    /// What to read.
    #[prost(message, required, tag = 1)]
    pub request: HistoryRequest,
    /// Otherwise the node reads for itself, and a gap is no [miss](Retention::misses).
    #[prost(bool, tag = 2)]
    pub is_for_client: bool,
}

/// The answer to a step.
#[derive(Clone, PartialEq, Message)]
#[non_exhaustive]
pub struct Scanned {
    /// The revision of the view.
    #[prost(int64, tag = 1)]
    pub revision: i64,
    /// `None`: the store does not have this scan. It had no id, has found no room, or has ended.
    #[prost(oneof = "Part", tags = "2, 3, 4, 5")]
    pub part: Option<Part>,
}

/// What a step has brought.
#[derive(Clone, PartialEq, Oneof)]
#[non_exhaustive]
pub enum Part {
    /// The whole answer. The scan has ended.
    #[prost(message, tag = 2)]
    Whole(TxnResponse),
    /// Nothing yet.
    #[prost(message, tag = 3)]
    Measuring(()),
    /// All later steps bring pairs.
    #[prost(message, tag = 4)]
    Frame(Frame),
    /// The next pairs of one range: an encoded [`RangeResponse`] that has only `kvs`.
    #[prost(bytes = "bytes", tag = 5)]
    Pairs(Bytes),
}

/// An answer without its pairs.
#[derive(Clone, PartialEq, Message)]
#[non_exhaustive]
pub struct Frame {
    /// Its ranges have no `kvs`.
    #[prost(message, required, tag = 1)]
    pub answer: TxnResponse,
    /// The bytes that [`Part::Pairs`] will bring for each of its [`ranges`].
    #[prost(uint64, repeated, tag = 2)]
    pub sizes: Vec<u64>,
}

/// How much history the store keeps.
#[derive(Clone, Copy, PartialEq, Message, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Retention {
    /// `None`: [`DEFAULT_HISTORY_BYTES`].
    #[prost(uint64, optional, tag = 1)]
    pub limit_bytes: Option<u64>,
    /// Its size.
    #[prost(uint64, tag = 2)]
    pub bytes: u64,
    /// It is complete from this revision on. 0: it has not begun.
    #[prost(int64, tag = 3)]
    pub first_revision: i64,
    /// The revision of the store.
    #[prost(int64, tag = 4)]
    pub revision: i64,
    /// How often this process has refused a revision only because of the limit.
    #[prost(uint64, tag = 5)]
    pub misses: u64,
}

#[derive(Message)]
struct Envelope {
    #[prost(oneof = "Inquiry", tags = "1, 2, 3, 4, 5")]
    inquiry: Option<Inquiry>,
}

impl Scanned {
    /// Joins the parts.
    pub fn new(revision: i64, part: Option<Part>) -> Self {
        Self { revision, part }
    }
}

impl Frame {
    /// Joins the parts.
    pub fn new(answer: TxnResponse, sizes: Vec<u64>) -> Self {
        Self { answer, sizes }
    }
}

impl Inquiry {
    /// See [`Open`].
    pub fn open(txn: TxnRequest, id: Option<u64>) -> Self {
        Self::Open(Open { txn, id })
    }

    /// See [`Next`].
    pub fn next(id: u64, step: u64) -> Self {
        Self::Next(Next { id, step })
    }

    /// See [`Follow`].
    pub fn follow(request: HistoryRequest, is_for_client: bool) -> Self {
        Self::Follow(Follow { request, is_for_client })
    }

    /// Returns the bytes of the query.
    pub fn into_query(self) -> Bytes {
        let mut bytes = HEAD.to_vec();
        self.encode(&mut bytes);
        bytes.into()
    }

    /// Returns `None` for any other query.
    pub fn of(query: &Bytes) -> Option<Self> {
        Envelope::decode(query.slice_ref(query.strip_prefix(&HEAD)?)).ok()?.inquiry
    }
}

/// Returns the ranges of an answer in their order, also the nested ones.
pub fn ranges(answer: &mut TxnResponse) -> Vec<&mut RangeResponse> {
    let mut all = Vec::new();
    for response in &mut answer.responses {
        all.extend(&mut response.response_range);
        all.extend(response.response_txn.iter_mut().flat_map(ranges));
    }
    all
}
