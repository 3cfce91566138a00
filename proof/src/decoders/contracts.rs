//! Messages between clients, `raft`, `member` and the state machine.

use bytes::Bytes;
use protocol::client::{ClientServiceRequest, OpenSession, Query, Submit};
use protocol::hex::from_hex;
use protocol::machine::StateMachineServiceResponse;
use protocol::member::MemberServiceRequest;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tarpc::ClientMessage;

use super::frames::{answer, answer_frame, request, request_frame};

pub(super) fn machine_answers(frame: &[u8]) -> bool {
    let Some((_, answer)) = answer::<StateMachineServiceResponse>(frame) else { return false };
    if let StateMachineServiceResponse::Apply(Ok(applied)) = answer {
        assert!(applied.results.len() <= frame.len(), "each result has at least one byte");
    }
    true
}

/// Requests that the ports of a `raft` without peers can answer.
pub(super) fn basic_client_requests() -> Vec<ClientServiceRequest> {
    let bytes = Bytes::from_static(b"PUT a b");
    let submit = Submit {
        session: 0,
        sequence: 1,
        acked_below: 1,
        command: bytes.clone(),
        forward: true,
        for_kv: false,
    };
    let query = Query { query: bytes, after_index: 0, forward: false, for_kv: false };
    vec![
        ClientServiceRequest::OpenSession { request: OpenSession { forward: true, ttl_ms: 500 } },
        ClientServiceRequest::Submit { request: submit },
        ClientServiceRequest::Query { request: query },
        ClientServiceRequest::Status {},
        ClientServiceRequest::Members {},
    ]
}

/// Returns the recorded messages whose names begin with `prefix`: one of each kind.
pub(super) fn recorded<T: DeserializeOwned>(prefix: &str) -> impl Iterator<Item = T> {
    include_str!("../../tests/messages/recorded.txt").lines().filter_map(move |line| {
        let hex = line.strip_prefix(prefix)?.split(' ').nth(1)?;
        Some(postcard::from_bytes(&from_hex(hex).unwrap()).unwrap())
    })
}

pub(super) fn requests<T: Serialize + DeserializeOwned>(prefix: &str) -> Vec<Vec<u8>> {
    recorded(prefix).map(|message| request_frame::<T>(1, &message)).collect()
}

pub(super) fn answers<T: Serialize + DeserializeOwned>(prefix: &str) -> Vec<Vec<u8>> {
    recorded(prefix).map(|message| answer_frame::<T>(1, &message)).collect()
}

/// Decodes a frame. Checks tags as the server does.
pub(super) fn member_requests(frame: &[u8]) -> bool {
    let Some(message) = request::<MemberServiceRequest>(frame) else { return false };
    if let ClientMessage::Request(request) = message
        && let MemberServiceRequest::SetTags { tags } = request.message
        && tags.check().is_ok()
    {
        let bytes = postcard::to_vec(&tags).unwrap().len();
        assert!(bytes < 1000, "the tags do not fit into a datagram");
    }
    true
}
