//! The messages that only the etcd port reads and writes.

use bytes::Bytes;

use super::store::{Event, KeyValue, ResponseHeader};
use crate::etcd::schema::{enums, messages};

enums! {
    Filter { NoPut = 0 "NOPUT", NoDelete = 1 "NODELETE" }
    AlarmAction { Get = 0 "GET", Activate = 1 "ACTIVATE", Deactivate = 2 "DEACTIVATE" }
    AlarmType { None = 0 "NONE", NoSpace = 1 "NOSPACE" }
}

messages! {
    /// Each request whose fields make no difference here.
    Empty {}
    WatchRequest {
        1 create_request: Option<WatchCreateRequest> [message, optional],
        2 cancel_request: Option<WatchCancelRequest> [message, optional],
        3 progress_request: Option<Empty> [message, optional],
    }
    WatchCreateRequest {
        1 key: Bytes [bytes = "bytes"],
        2 range_end: Bytes [bytes = "bytes"],
        3 start_revision: i64 [int64],
        4 progress_notify: bool [bool],
        5 filters: Vec<i32> [enumeration = "Filter", repeated] in Filter,
        6 prev_kv: bool [bool],
        7 watch_id: i64 [int64],
        8 fragment: bool [bool],
    }
    WatchCancelRequest {
        1 watch_id: i64 [int64],
    }
    WatchResponse {
        1 header: Option<ResponseHeader> [message, optional],
        2 watch_id: i64 [int64],
        3 created: bool [bool],
        4 canceled: bool [bool],
        5 compact_revision: i64 [int64],
        6 cancel_reason: String [string],
        7 fragment: bool [bool],
        11 events: Vec<Event> [message, repeated],
    }
    Member {
        1 id as "ID": u64 [uint64],
        2 name: String [string],
        3 peer_urls as "peerURLs": Vec<String> [string, repeated],
        4 client_urls as "clientURLs": Vec<String> [string, repeated],
        5 is_learner as "isLearner": bool [bool],
    }
    MemberListResponse {
        1 header: Option<ResponseHeader> [message, optional],
        2 members: Vec<Member> [message, repeated],
    }
    #[doc(hidden)]
    MemberListRequest {
        1 linearizable: bool [bool],
    }
    /// Of `grpc.health.v1`.
    #[doc(hidden)]
    HealthRequest {
        1 service: String [string],
    }
    #[doc(hidden)]
    HealthResponse {
        1 status: u32 [uint32],
    }
    StatusResponse {
        1 header: Option<ResponseHeader> [message, optional],
        2 version: String [string],
        3 db_size as "dbSize": i64 [int64],
        4 leader: u64 [uint64],
        5 raft_index as "raftIndex": u64 [uint64],
        6 raft_term as "raftTerm": u64 [uint64],
        7 raft_applied_index as "raftAppliedIndex": u64 [uint64],
        8 errors: Vec<String> [string, repeated],
        9 db_size_in_use as "dbSizeInUse": i64 [int64],
        10 is_learner as "isLearner": bool [bool],
    }
    AlarmRequest {
        1 action: i32 [enumeration = "AlarmAction"] in AlarmAction,
    }
    AlarmMember {
        1 member_id as "memberID": u64 [uint64],
        2 alarm: i32 [enumeration = "AlarmType"] in AlarmType,
    }
    AlarmResponse {
        1 header: Option<ResponseHeader> [message, optional],
        2 alarms: Vec<AlarmMember> [message, repeated],
    }
    HashRequest {
        1 revision: i64 [int64],
    }
    HashResponse {
        1 header: Option<ResponseHeader> [message, optional],
        2 hash: u32 [uint32],
        3 compact_revision: i64 [int64],
    }
    SnapshotResponse {
        1 header: Option<ResponseHeader> [message, optional],
        2 remaining_bytes: u64 [uint64],
        3 blob: Bytes [bytes = "bytes"],
    }
    MoveLeaderRequest {
        1 target_id as "targetID": u64 [uint64],
    }
    AuthenticateRequest {
        2 password: String [string],
    }
    AuthenticateResponse {
        1 header: Option<ResponseHeader> [message, optional],
        2 token: String [string],
    }
    /// For a lock, and for a campaign.
    LockRequest {
        1 name: Bytes [bytes = "bytes"],
        2 lease: i64 [int64],
        3 value: Bytes [bytes = "bytes"],
    }
    LockResponse {
        1 header: Option<ResponseHeader> [message, optional],
        2 key: Bytes [bytes = "bytes"],
    }
    UnlockRequest {
        1 key: Bytes [bytes = "bytes"],
    }
    LeaderKey {
        1 name: Bytes [bytes = "bytes"],
        2 key: Bytes [bytes = "bytes"],
        3 rev: i64 [int64],
        4 lease: i64 [int64],
    }
    CampaignResponse {
        1 header: Option<ResponseHeader> [message, optional],
        2 leader: Option<LeaderKey> [message, optional],
    }
    /// To proclaim, and to resign.
    ProclaimRequest {
        1 leader: Option<LeaderKey> [message, optional],
        2 value: Bytes [bytes = "bytes"],
    }
    LeaderRequest {
        1 name: Bytes [bytes = "bytes"],
    }
    LeaderResponse {
        1 header: Option<ResponseHeader> [message, optional],
        2 kv: Option<KeyValue> [message, optional],
    }
}
