//! The requests of the store: a number (1 byte), then the message in protobuf. The answer is the
//! message of [`Call::Answer`], or a [`Refusal`](super::Refusal) as text.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::Message;

use super::history::{HistoryPart, HistoryRequest};
use super::messages::{
    CompactionRequest, DeleteRangeRequest, DeleteRangeResponse, Done, LeaseGrantRequest,
    LeaseKeepAliveRequest, LeaseLeasesRequest, LeaseLeasesResponse, LeaseResponse,
    LeaseRevokeRequest, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, PutRequest, PutResponse,
    RangeRequest, RequestOp, TxnRequest, TxnResponse,
};
use super::range::RangePart;
use crate::kv::command::MalformedAnswer;

/// A message that is a [`Request`].
pub trait Call: Into<Request> {
    /// What the store answers.
    type Answer: Message + Default;

    /// Decodes the answer.
    ///
    /// # Errors
    /// The answer is not from a key-value store.
    fn decode_answer(answer: Bytes) -> Result<Self::Answer, MalformedAnswer> {
        Self::Answer::decode(answer).or(Err(MalformedAnswer))
    }
}

macro_rules! requests {
    ($($(#[$doc:meta])* $number:literal $name:ident($request:ty) -> $answer:ty;)*) => {
        /// A request for the store. Later releases add variants.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Request { $($(#[$doc])* $name($request)),* }

        impl Request {
            pub(crate) fn encode(&self, bytes: &mut BytesMut) {
                match self {$(Self::$name(request) => {
                    bytes.reserve(1 + request.encoded_len());
                    bytes.put_u8($number);
                    request.encode(bytes).expect("memory can be written");
                })*}
            }

            /// Refuses unknown fields: a later release would obey them, and its copy would differ.
            pub(crate) fn decode(mut bytes: Bytes) -> Option<Self> {
                let (number, length) = (bytes.try_get_u8().ok()?, bytes.len());
                match number {
                    $($number => {
                        let request = <$request>::decode(bytes).ok();
                        request.filter(|it| it.encoded_len() == length).map(Self::$name)
                    })*
                    _ => None,
                }
            }
        }

        $(
            impl From<$request> for Request {
                fn from(request: $request) -> Self {
                    Self::$name(request)
                }
            }

            impl Call for $request {
                type Answer = $answer;
            }
        )*
    };
}

requests! {
    /// Reads the first part of a range.
    1 Range(RangeRequest) -> RangePart;
    /// Sets a key.
    2 Put(PutRequest) -> PutResponse;
    /// Deletes a key or a range.
    3 DeleteRange(DeleteRangeRequest) -> DeleteRangeResponse;
    /// Compares, and then executes one of two lists.
    4 Txn(TxnRequest) -> TxnResponse;
    /// Forgets the history before a revision.
    5 Compact(CompactionRequest) -> Done;
    /// Creates a lease.
    6 Grant(LeaseGrantRequest) -> LeaseResponse;
    /// Deletes a lease, and its keys.
    7 Revoke(LeaseRevokeRequest) -> Done;
    /// Gives a lease its full time again.
    8 KeepAlive(LeaseKeepAliveRequest) -> LeaseResponse;
    /// Tells the remaining time. It is an entry of the log, because only entries have a time.
    9 TimeToLive(LeaseTimeToLiveRequest) -> LeaseTimeToLiveResponse;
    /// Lists the leases.
    10 Leases(LeaseLeasesRequest) -> LeaseLeasesResponse;
    /// Reads a part of the history.
    11 History(HistoryRequest) -> HistoryPart;
}

impl Default for Request {
    /// An empty transaction. As a command, it only makes the store begin its history.
    fn default() -> Self {
        Self::Txn(TxnRequest::default())
    }
}

impl Request {
    /// Returns whether it can be sent as a query.
    pub fn is_query(&self) -> bool {
        matches!(self, Self::Range(_) | Self::Leases(_) | Self::History(_))
            || matches!(self, Self::Txn(txn) if txn.only_reads())
    }
}

/// What a [`RequestOp`] contains.
#[derive(Clone, Copy, Debug)]
pub enum Operation<'a> {
    /// Reads a whole range.
    Range(&'a RangeRequest),
    /// Sets a key.
    Put(&'a PutRequest),
    /// Deletes a key or a range.
    DeleteRange(&'a DeleteRangeRequest),
    /// A nested transaction.
    Txn(&'a TxnRequest),
}

impl RequestOp {
    /// Returns `None` unless exactly one field is set.
    pub fn operation(&self) -> Option<Operation<'_>> {
        let Self { request_range, request_put, request_delete_range, request_txn } = self;
        match (request_range, request_put, request_delete_range, request_txn) {
            (Some(range), None, None, None) => Some(Operation::Range(range)),
            (None, Some(put), None, None) => Some(Operation::Put(put)),
            (None, None, Some(delete), None) => Some(Operation::DeleteRange(delete)),
            (None, None, None, Some(txn)) => Some(Operation::Txn(txn)),
            _ => None,
        }
    }
}

impl From<RangeRequest> for RequestOp {
    fn from(request: RangeRequest) -> Self {
        Self { request_range: Some(request.into()), ..Self::default() }
    }
}

impl From<PutRequest> for RequestOp {
    fn from(request: PutRequest) -> Self {
        Self { request_put: Some(request.into()), ..Self::default() }
    }
}

impl From<DeleteRangeRequest> for RequestOp {
    fn from(request: DeleteRangeRequest) -> Self {
        Self { request_delete_range: Some(request.into()), ..Self::default() }
    }
}

impl TxnRequest {
    /// Returns whether neither list can change anything.
    pub fn only_reads(&self) -> bool {
        self.success.iter().chain(&self.failure).all(|op| match op.operation() {
            Some(Operation::Put(_) | Operation::DeleteRange(_)) => false,
            Some(Operation::Txn(nested)) => nested.only_reads(),
            Some(Operation::Range(_)) | None => true,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_has_its_released_bytes_and_no_unknown_field() {
        let put = Request::from(PutRequest { key: "a".into(), lease: 7, ..PutRequest::default() });
        let mut bytes = BytesMut::new();
        put.encode(&mut bytes);
        assert_eq!(bytes[..], *b"\x02\x0a\x01a\x18\x07");
        assert_eq!(Request::decode(bytes.clone().freeze()), Some(put));
        bytes.put_slice(b"\x38\x01");
        assert_eq!(Request::decode(bytes.freeze()), None);
    }
}
