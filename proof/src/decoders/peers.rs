//! Messages of peers, delivered to a consensus core. The core checks its invariants after every
//! step.

use bytes::Bytes;
use raft::consensus::{
    AppendOutcome, AppendRequest, AppendResponse, Entry, Envelope, Index, Input, LogId, Message,
    NodeId, Payload, Proposal, ProposalId, SnapshotMeta, SnapshotResponse, Term, Token,
    VoteRequest, VoteResponse,
};
use raft::peer::peer_contract::{
    AppendEntries, AppendReply, Ballot, BallotReply, InstallReply, InstallSnapshot,
    PeerServiceRequest as Request, PeerServiceResponse as Response,
};
use raft::pipeline::entries;
use tarpc::ClientMessage;

use super::contracts::recorded;
use super::frames::{answer, answer_frame, framed, frames, request, request_frame};
use crate::support::membership;
use crate::support::victim::{ME, Victim};

/// The id of a request or answer. Its bits select the sender, and what else happens to the replica.
#[derive(Clone, Copy)]
struct MessageId(u64);

impl MessageId {
    fn sender(self) -> NodeId {
        NodeId(2 + self.0 % 3)
    }

    fn run_events(self, victim: &mut Victim) {
        let bits = |from: u32, count: u32| (self.0 >> from) & ((1 << count) - 1);
        victim.sync(usize::try_from(bits(2, 2)).unwrap());
        match bits(4, 4) {
            1 => victim.peers_respond(),
            2 => victim.receive_snapshot(),
            3 => victim.take_snapshot(Index(bits(8, 4))),
            4 => victim.crash(usize::try_from(bits(8, 2)).unwrap()),
            5 => victim.step(Input::Campaign),
            6 => victim.step(Input::Tick),
            7 => propose(victim, bits(8, 4)),
            _ => {}
        }
    }
}

fn propose(victim: &mut Victim, id: u64) {
    let command = Bytes::from_static(b"PUT a b");
    victim.step(Input::Propose(vec![Proposal { id: ProposalId(id), command }]));
}

/// Creates a follower, a candidate, or a leader with one entry of its own term.
fn victim(role: u8) -> Victim {
    let mut victim = Victim::default();
    victim.sync(9);
    if !role.is_multiple_of(3) {
        victim.step(Input::Campaign);
        victim.sync(9);
    }
    if role % 3 > 1 {
        for _ in 0..4 {
            victim.peers_respond();
            victim.sync(9);
        }
        propose(&mut victim, 1);
    }
    victim
}

/// Input: a byte for the role, then frames of requests.
pub(super) fn requests(bytes: &[u8]) -> bool {
    let Some((role, bytes)) = bytes.split_first() else { return false };
    let (mut victim, mut understood) = (victim(*role), false);
    for frame in frames(bytes) {
        match request::<Request>(frame) {
            Some(ClientMessage::Request(request)) => {
                let id = MessageId(request.id);
                understood |= request_arrives(&mut victim, id, request.message);
                id.run_events(&mut victim);
            }
            Some(_) => understood = true,
            None => {}
        }
    }
    understood
}

/// Delivers the request as the server does.
fn request_arrives(victim: &mut Victim, id: MessageId, request: Request) -> bool {
    let (term, body) = match request {
        Request::AppendEntries { request } => match append(&request) {
            Some(append) => (request.term, Message::Append(append)),
            None => return false,
        },
        Request::PreVote { request } => (request.term, Message::PreVote(request.request)),
        Request::RequestVote { request } => (request.term, Message::Vote(request.request)),
        Request::TimeoutNow { term } => (term, Message::TimeoutNow),
        Request::InstallSnapshot { request } => {
            (request.term, Message::InstallSnapshot(request.meta))
        }
        // Snapshot data has its own target. The core never receives these requests directly.
        Request::OfferSnapshot { .. }
        | Request::WriteSnapshot { .. }
        | Request::Greet { .. }
        | Request::Forward { .. }
        | Request::ForwardRest { .. } => return true,
    };
    arrives(victim, id, term, body);
    true
}

fn append(request: &AppendEntries) -> Option<AppendRequest> {
    let entries = entries::decode(request.prev, &request.entries).ok()?;
    let again = entries::decode(request.prev, &entries::encode(&entries)).unwrap();
    assert_eq!(again, entries, "the entries have changed");
    let AppendEntries { prev, commit_index, read_seq, serves, .. } = *request;
    Some(AppendRequest { prev, entries, commit_index: Index(commit_index), read_seq, serves })
}

fn arrives(victim: &mut Victim, id: MessageId, term: Term, body: Message) {
    let (from, token) = (id.sender(), Token(1));
    victim.step(Input::Message(Envelope { from, to: ME, term, token, body }));
}

/// Input: a byte for the role, then frames of answers.
pub(super) fn answers(bytes: &[u8]) -> bool {
    let Some((role, bytes)) = bytes.split_first() else { return false };
    let (mut victim, mut understood) = (victim(role.wrapping_add(2)), false);
    for frame in frames(bytes) {
        let Some((id, answer)) = answer::<Response>(frame) else { continue };
        let id = MessageId(id);
        answer_arrives(&mut victim, id, &answer);
        id.run_events(&mut victim);
        understood = true;
    }
    understood
}

fn answer_arrives(victim: &mut Victim, id: MessageId, answer: &Response) {
    let (term, body) = match answer {
        Response::AppendEntries(reply) => (reply.term, Message::AppendResponse(reply.response)),
        Response::PreVote(reply) => (reply.term, Message::PreVoteResponse(reply.response)),
        Response::RequestVote(reply) => (reply.term, Message::VoteResponse(reply.response)),
        Response::InstallSnapshot(reply) => (reply.term, Message::SnapshotResponse(reply.response)),
        Response::TimeoutNow(())
        | Response::Greet(_)
        | Response::Forward(_)
        | Response::ForwardRest(_)
        | Response::OfferSnapshot(_)
        | Response::WriteSnapshot(_) => return,
    };
    arrives(victim, id, term, body);
}

fn id(index: u64, term: u64) -> LogId {
    LogId::new(Term(term), Index(index))
}

fn meta(index: u64) -> SnapshotMeta {
    let membership = membership(&[1, 2, 3], &[]);
    SnapshotMeta { last: id(index, 4), membership, membership_index: Index(1) }
}

fn append_entries(prev: LogId, payloads: &[Payload], commit_index: u64) -> Request {
    let entries: Vec<Entry> = (prev.index.0 + 1..)
        .zip(payloads)
        .map(|(index, payload)| Entry { id: id(index, 5), payload: payload.clone() })
        .collect();
    let entries = entries::encode(&entries);
    let request =
        AppendEntries { term: Term(5), prev, commit_index, read_seq: 3, entries, serves: true };
    Request::AppendEntries { request }
}

/// Requests of each kind, alone and in sequence.
pub(super) fn request_seeds() -> Vec<Vec<u8>> {
    let command = Payload::Command(Bytes::from_static(b"\x01command of a client"));
    let change = Payload::Membership(Box::new(membership(&[1, 2, 3, 4], &[5])));
    let ballot = Ballot { term: Term(5), request: VoteRequest { last: id(1, 1), transfer: false } };
    let install = InstallSnapshot { term: Term(5), meta: meta(9) };
    let requests = [
        append_entries(id(1, 1), &[Payload::Noop, command.clone(), change.clone()], 2),
        append_entries(id(4, 5), &[command], 4),
        append_entries(id(2, 5), &[change], 1),
        Request::PreVote { request: ballot },
        Request::RequestVote { request: ballot },
        Request::TimeoutNow { term: Term(5) },
        Request::InstallSnapshot { request: install },
    ];
    // The recorded append contains no valid entries.
    let others = recorded("peer-request/")
        .filter(|request| !matches!(request, Request::AppendEntries { .. }));
    let requests: Vec<_> = requests.into_iter().chain(others).collect();
    conversations(&requests, request_frame)
}

/// Answers of each kind, alone and in sequence.
pub(super) fn answer_seeds() -> Vec<Vec<u8>> {
    let append = |outcome| {
        let response = AppendResponse { outcome, read_seq: 1, applied: Some(Index(1)) };
        Response::AppendEntries(AppendReply { term: Term(1), response })
    };
    let vote = VoteResponse { asked_term: Term(1), granted: true };
    let ballot = BallotReply { term: Term(1), response: vote };
    let response = SnapshotResponse { installed: Some(id(2, 1)) };
    let refused = AppendOutcome::Rejected {
        refused_prev: Index(1),
        conflict_term: Term(0),
        conflict_index: Index(0),
        last_index: Index(0),
    };
    let answers = [
        append(AppendOutcome::Accepted { match_index: Index(3) }),
        append(AppendOutcome::Accepted { match_index: Index(2) }),
        append(refused),
        Response::PreVote(ballot),
        Response::RequestVote(ballot),
        Response::TimeoutNow(()),
        Response::InstallSnapshot(InstallReply { term: Term(1), response }),
        Response::OfferSnapshot(Ok(77)),
    ];
    conversations(&answers, answer_frame)
}

/// Returns each message alone, then all of them for a follower, a candidate and a leader, with
/// other events in between.
fn conversations<T>(messages: &[T], frame: fn(u64, &T) -> Vec<u8>) -> Vec<Vec<u8>> {
    let role = |role: u8, frames: &[Vec<u8>]| [&[role][..], &framed(frames)].concat();
    let alone = messages.iter().map(|message| role(0, &[frame(0, message)]));
    let all = (0..3_u8).map(|number| {
        let ids = (0..).map(|place: u64| 1 + (place << 4) + (3 << 2));
        let frames: Vec<_> = ids.zip(messages).map(|(id, message)| frame(id, message)).collect();
        role(number, &frames)
    });
    alone.chain(all).collect()
}
