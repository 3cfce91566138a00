//! The messages that the store reads and writes. They are in its log and its snapshots, so a new
//! field needs a [level](crate::level).

use bytes::Bytes;

use crate::etcd::schema::{enums, messages};

enums! {
    EventType { Put = 0 "PUT", Delete = 1 "DELETE" }
    SortOrder { None = 0 "NONE", Ascend = 1 "ASCEND", Descend = 2 "DESCEND" }
    SortTarget { Key = 0 "KEY", Version = 1 "VERSION", Create = 2 "CREATE", Mod = 3 "MOD", Value = 4 "VALUE" }
    CompareResult { Equal = 0 "EQUAL", Greater = 1 "GREATER", Less = 2 "LESS", NotEqual = 3 "NOT_EQUAL" }
    CompareTarget { Version = 0 "VERSION", Create = 1 "CREATE", Mod = 2 "MOD", Value = 3 "VALUE", Lease = 4 "LEASE" }
}

messages! {
    /// The store sets only the revision.
    ResponseHeader {
        1 cluster_id: u64 [uint64],
        2 member_id: u64 [uint64],
        3 revision: i64 [int64],
        4 raft_term: u64 [uint64],
    }
    KeyValue {
        1 key: Bytes [bytes = "bytes"],
        2 create_revision: i64 [int64],
        3 mod_revision: i64 [int64],
        4 version: i64 [int64],
        5 value: Bytes [bytes = "bytes"],
        6 lease: i64 [int64],
    }
    Event {
        1 kind as "type": i32 [enumeration = "EventType"] in EventType,
        2 kv: Option<KeyValue> [message, optional],
        3 prev_kv: Option<KeyValue> [message, optional],
    }
    RangeRequest {
        1 key: Bytes [bytes = "bytes"],
        2 range_end: Bytes [bytes = "bytes"],
        3 limit: i64 [int64],
        4 revision: i64 [int64],
        5 sort_order: i32 [enumeration = "SortOrder"] in SortOrder,
        6 sort_target: i32 [enumeration = "SortTarget"] in SortTarget,
        7 serializable: bool [bool],
        8 keys_only: bool [bool],
        9 count_only: bool [bool],
        10 min_mod_revision: i64 [int64],
        11 max_mod_revision: i64 [int64],
        12 min_create_revision: i64 [int64],
        13 max_create_revision: i64 [int64],
    }
    RangeResponse {
        1 header: Option<ResponseHeader> [message, optional],
        2 kvs: Vec<KeyValue> [message, repeated],
        3 more: bool [bool],
        4 count: i64 [int64],
    }
    PutRequest {
        1 key: Bytes [bytes = "bytes"],
        2 value: Bytes [bytes = "bytes"],
        3 lease: i64 [int64],
        4 prev_kv: bool [bool],
        5 ignore_value: bool [bool],
        6 ignore_lease: bool [bool],
    }
    PutResponse {
        1 header: Option<ResponseHeader> [message, optional],
        2 prev_kv: Option<KeyValue> [message, optional],
    }
    DeleteRangeRequest {
        1 key: Bytes [bytes = "bytes"],
        2 range_end: Bytes [bytes = "bytes"],
        3 prev_kv: bool [bool],
    }
    DeleteRangeResponse {
        1 header: Option<ResponseHeader> [message, optional],
        2 deleted: i64 [int64],
        3 prev_kvs: Vec<KeyValue> [message, repeated],
    }
    Compare {
        1 result: i32 [enumeration = "CompareResult"] in CompareResult,
        2 target: i32 [enumeration = "CompareTarget"] in CompareTarget,
        3 key: Bytes [bytes = "bytes"],
        4 version: i64 [int64],
        5 create_revision: i64 [int64],
        6 mod_revision: i64 [int64],
        7 value: Bytes [bytes = "bytes"],
        8 lease: i64 [int64],
        64 range_end: Bytes [bytes = "bytes"],
    }
    RequestOp {
        1 request_range: Option<Box<RangeRequest>> [message, optional, boxed],
        2 request_put: Option<Box<PutRequest>> [message, optional, boxed],
        3 request_delete_range: Option<Box<DeleteRangeRequest>> [message, optional, boxed],
        4 request_txn: Option<Box<TxnRequest>> [message, optional, boxed],
    }
    ResponseOp {
        1 response_range: Option<RangeResponse> [message, optional],
        2 response_put: Option<PutResponse> [message, optional],
        3 response_delete_range: Option<DeleteRangeResponse> [message, optional],
        4 response_txn: Option<TxnResponse> [message, optional],
    }
    TxnRequest {
        1 compare: Vec<Compare> [message, repeated],
        2 success: Vec<RequestOp> [message, repeated],
        3 failure: Vec<RequestOp> [message, repeated],
    }
    TxnResponse {
        1 header: Option<ResponseHeader> [message, optional],
        2 succeeded: bool [bool],
        3 responses: Vec<ResponseOp> [message, repeated],
    }
    CompactionRequest {
        1 revision: i64 [int64],
    }
    /// The answer to each call that answers nothing else.
    Done {
        1 header: Option<ResponseHeader> [message, optional],
    }
    LeaseGrantRequest {
        1 ttl as "TTL": i64 [int64],
        2 id as "ID": i64 [int64],
    }
    /// The answer to a grant, and to a keep-alive.
    LeaseResponse {
        1 header: Option<ResponseHeader> [message, optional],
        2 id as "ID": i64 [int64],
        3 ttl as "TTL": i64 [int64],
    }
    LeaseRevokeRequest {
        1 id as "ID": i64 [int64],
    }
    LeaseKeepAliveRequest {
        1 id as "ID": i64 [int64],
    }
    LeaseTimeToLiveRequest {
        1 id as "ID": i64 [int64],
        2 keys: bool [bool],
    }
    LeaseTimeToLiveResponse {
        1 header: Option<ResponseHeader> [message, optional],
        2 id as "ID": i64 [int64],
        3 ttl as "TTL": i64 [int64],
        4 granted_ttl as "grantedTTL": i64 [int64],
        5 keys: Vec<Bytes> [bytes = "bytes", repeated],
    }
    LeaseLeasesRequest {}
    LeaseStatus {
        1 id as "ID": i64 [int64],
    }
    LeaseLeasesResponse {
        1 header: Option<ResponseHeader> [message, optional],
        2 leases: Vec<LeaseStatus> [message, repeated],
    }
}

impl ResponseHeader {
    /// Returns the header of an answer at this revision.
    #[allow(clippy::unnecessary_wraps, reason = "the type of the field")]
    pub fn at(revision: i64) -> Option<Self> {
        Some(Self { revision, ..Self::default() })
    }

    /// Returns the revision of an answer.
    pub fn revision(header: Option<&Self>) -> i64 {
        header.map_or(0, |header| header.revision)
    }
}

impl Event {
    /// Returns the key that has changed.
    pub fn key(&self) -> &[u8] {
        self.kv.as_ref().map_or(&[], |kv| &kv.key)
    }

    /// Returns the revision of the change.
    pub fn revision(&self) -> i64 {
        self.kv.as_ref().map_or(0, |kv| kv.mod_revision)
    }
}
