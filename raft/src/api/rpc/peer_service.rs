//! Serves the requests of peers as messages for the core.

use std::collections::BTreeMap;
use std::convert::identity;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use futures_util::future::poll_immediate;
use futures_util::stream::{self, BoxStream, FuturesUnordered, StreamExt};
use protocol::client::operation::Operate;
use protocol::client::{ChangeSession, OpenSession, Query, Submit, SubmitError, Submitted};
use tarpc::context::Context;
use tokio::sync::{mpsc, oneshot};
use tokio_util::task::AbortOnDropHandle;

use crate::api::calls::ClientServer;
use crate::api::handles::Handles;
use crate::api::operator::OperatorServer;
use crate::consensus::{AppendRequest, Envelope, Index, Message, NodeId, Term, Token};
use crate::intake::Lane;
use crate::peer::forward;
use crate::peer::greeter::Greeter;
use crate::peer::later::Later;
use crate::peer::peer_contract::{
    Answers, AppendEntries, AppendReply, Ballot, BallotReply, Forward, ForwardResponse, Greeting,
    InstallReply, InstallSnapshot, PeerService, SnapshotOffer, SnapshotPiece, SnapshotRefusal,
};
use crate::pipeline::digest_entries::{EntriesEvent, Turn};
use crate::pipeline::{StageError, entries};

/// Maximum number of partly answered batches of one peer. Beyond it, a batch is answered when all
/// its requests are done.
const MAX_PARKED_BATCHES: usize = 1024;

/// Serves one peer.
#[derive(Clone, Debug)]
pub(super) struct PeerServer {
    shared: Arc<Handles>,
    peer: NodeId,
    local: ClientServer,
    parked: Arc<Mutex<Parked>>,
    pub(super) greeter: Arc<Greeter>,
    was_greeted: Arc<AtomicBool>,
}

/// The future answers of a batch, each with the position of its request.
type Unanswered = BoxStream<'static, (usize, ForwardResponse)>;

/// Partly answered batches. They are dropped with their connection.
#[derive(Default)]
struct Parked {
    /// Each with the time since which it waits for the next call.
    batches: BTreeMap<u64, (Instant, Unanswered)>,
    newest: u64,
}

impl std::fmt::Debug for Parked {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Parked").field("batches", &self.batches.len()).finish_non_exhaustive()
    }
}

impl PeerServer {
    pub(super) fn new(shared: Arc<Handles>, peer: NodeId) -> Self {
        let lane = Lane::of_peer(&shared.reports.intake);
        let local = ClientServer { lane, ..ClientServer::of_connection(Arc::clone(&shared)) };
        let greeter = Arc::new(Greeter::new(shared.inbox.clone(), peer));
        Self { shared, peer, local, parked: Arc::default(), greeter, was_greeted: Arc::default() }
    }

    fn operator(&self) -> OperatorServer {
        OperatorServer::new(self.local.clone())
    }

    fn envelope(&self, term: Term, body: Message) -> Envelope {
        Envelope { from: self.peer, to: self.shared.node.id, term, token: Token::default(), body }
    }

    /// Returns the core's answer. The core ignores some requests, for example from outside the
    /// configuration. Then this call waits until the caller gives up.
    async fn ask_core(&self, question: Envelope) -> Envelope {
        let (reply, answer) = oneshot::channel();
        let sent = self.shared.inbox.send(EntriesEvent::PeerRequest { question, reply }).await;
        match (sent, answer.await) {
            (Ok(()), Ok(answer)) => answer,
            _ => std::future::pending().await,
        }
    }

    async fn ask_for_vote(&self, term: Term, question: Message) -> BallotReply {
        let answer = self.ask_core(self.envelope(term, question)).await;
        let (Message::VoteResponse(response) | Message::PreVoteResponse(response)) = answer.body
        else {
            unreachable!("the core answers a vote by {:?}", answer.body);
        };
        BallotReply { term: answer.term, response }
    }

    async fn forward_one(&self, request: Forward, remaining_ms: u32) -> ForwardResponse {
        let (now, remaining) = (Instant::now(), Duration::from_millis(remaining_ms.into()));
        let due = now + remaining.min(self.shared.request_timeout);
        // The sender has checked the type of the state machine.
        let (forward, for_kv) = (false, false);
        match request {
            Forward::Submit(request) => {
                let request = Submit { forward, for_kv, ..request };
                let submitted = self.local.submit_until(due, request).await;
                ForwardResponse::Submit(submitted.map(|it| self.local.backlog.hold_result(it)))
            }
            Forward::OpenSession { nonce, ttl_ms } => {
                let request = OpenSession { forward, ttl_ms };
                ForwardResponse::Submit(self.local.open_session_until(due, nonce, request).await)
            }
            Forward::ChangeSession(request) => {
                let request = ChangeSession { forward, ..request };
                ForwardResponse::Submit(self.local.change_session_until(due, request).await)
            }
            Forward::Query(request) if let Some(later) = Later::of(&request) => {
                self.answer_later(due, later).await
            }
            Forward::Query(request) => {
                let request = Query { forward, for_kv, ..request };
                ForwardResponse::Query(self.local.query_until(due, request).await)
            }
            Forward::Operate(operation) => {
                let request = Operate { operation, forward };
                // An operation can take longer than the request timeout.
                ForwardResponse::Operate(
                    self.operator().operate_until(now + remaining, request).await,
                )
            }
            Forward::Leave => ForwardResponse::Leave(self.operator().may_leave(self.peer).await),
        }
    }

    async fn answer_later(&self, due: Instant, later: Later) -> ForwardResponse {
        let of = |forwarded_for| ClientServer { forwarded_for, ..self.local.clone() };
        ForwardResponse::Submit(match later {
            Later::Access(known) => {
                return ForwardResponse::Query(self.operator().tell_access(known).await);
            }
            Later::Submit(caller, request) => {
                let request = Submit { forward: false, for_kv: false, ..request };
                let submitted = of(Some(caller)).submit_until(due, request).await;
                submitted.map(|it| self.local.backlog.hold_result(it))
            }
            Later::Record(caller, json) => match serde_json::from_slice(json.as_bytes()) {
                Ok(entry) => {
                    match Box::pin(OperatorServer::new(of(caller)).record_locally(due, entry)).await
                    {
                        Ok((index, outcome)) => Ok(Submitted { index: index.0, outcome }),
                        Err(StageError::Final(error)) => Err(error),
                        Err(_not_leading) => Err(SubmitError::NotLeader { hint: None }),
                    }
                }
                Err(error) => Err(SubmitError::Refused { reason: error.to_string() }),
            },
        })
    }

    /// Waits for the first answer. Adds the other answers that are ready, and fit.
    async fn answer(
        &self,
        mut unanswered: Unanswered,
        on_parking: fn(Unanswered) -> Unanswered,
    ) -> Answers {
        let (mut answers, mut bytes) = (Answers::default(), 0);
        let mut next = unanswered.next().await;
        while let Some(outcome) = next {
            bytes += forward::result_bytes(&outcome.1);
            answers.outcomes.push(outcome);
            let ready = if forward::is_full(bytes) {
                None
            } else {
                poll_immediate(unanswered.next()).await
            };
            next = match ready {
                Some(next) => next,
                None => match self.park(unanswered, on_parking) {
                    Ok(ticket) => {
                        answers.rest = Some(ticket);
                        break;
                    }
                    Err(no_room) => {
                        unanswered = no_room;
                        unanswered.next().await
                    }
                },
            };
        }
        forward::bound_answer(answers.outcomes.iter_mut().map(|(_, response)| response));
        answers
    }

    /// A peer that was paused has given up, and never asks. Its answers would fill its backlog.
    pub(super) fn forget_lost_tickets(&self, now: Instant) {
        let mut parked = self.parked.lock().unwrap_or_else(PoisonError::into_inner);
        let patience = self.shared.request_timeout + Duration::from_secs(1);
        parked.batches.retain(|_, (since, _)| now < *since + patience);
    }

    fn park(
        &self,
        unanswered: Unanswered,
        prepare: fn(Unanswered) -> Unanswered,
    ) -> Result<u64, Unanswered> {
        let mut parked = self.parked.lock().unwrap_or_else(PoisonError::into_inner);
        if parked.batches.len() >= MAX_PARKED_BATCHES {
            return Err(unanswered);
        }
        parked.newest += 1;
        let ticket = parked.newest;
        parked.batches.insert(ticket, (Instant::now(), prepare(unanswered)));
        Ok(ticket)
    }
}

/// Lets requests go on while nobody asks for their answers. Otherwise a peer that hangs would keep their
/// [places](crate::intake).
fn in_background(mut unanswered: Unanswered) -> Unanswered {
    let (done, mut answers) = mpsc::channel(forward::BATCH_ITEMS);
    let task = AbortOnDropHandle::new(tokio::spawn(async move {
        while let Some(answer) = unanswered.next().await {
            drop(done.send(answer).await);
        }
    }));
    stream::poll_fn(move |context| {
        let _runs = &task;
        answers.poll_recv(context)
    })
    .boxed()
}

/// Runs a write to disk in its own task. If the call is cancelled, the task still holds the lock of
/// the receiver until the write ends. So the next call cannot write at the same time.
async fn uncancelled(
    write: impl Future<Output = Result<u64, SnapshotRefusal>> + Send + 'static,
) -> Result<u64, SnapshotRefusal> {
    let written = tokio::spawn(write).await;
    written.unwrap_or_else(|panic| Err(SnapshotRefusal::Storage { reason: panic.to_string() }))
}

impl PeerService for PeerServer {
    async fn greet(self, _: Context, greeting: Greeting) -> Greeting {
        self.forget_lost_tickets(Instant::now());
        let turn =
            if self.was_greeted.swap(true, Ordering::Relaxed) { Turn::Later } else { Turn::First };
        match self.greeter.hear(greeting, turn).await {
            Some(ours) => ours.greeting,
            // The process is about to end.
            None => std::future::pending().await,
        }
    }

    async fn append_entries(self, _: Context, request: AppendEntries) -> AppendReply {
        let entries = match entries::decode(request.prev, &request.entries) {
            Ok(entries) => entries,
            Err(error) => {
                tracing::warn!(peer = %self.shared.node.named(self.peer), %error, "append from peer dropped");
                return std::future::pending().await;
            }
        };
        let body = Message::Append(AppendRequest {
            prev: request.prev,
            entries,
            commit_index: Index(request.commit_index),
            read_seq: request.read_seq,
            serves: request.serves,
        });
        let answer = self.ask_core(self.envelope(request.term, body)).await;
        let Message::AppendResponse(response) = answer.body else {
            unreachable!("the core answers an append by {:?}", answer.body);
        };
        AppendReply { term: answer.term, response }
    }

    async fn pre_vote(self, _: Context, Ballot { term, request }: Ballot) -> BallotReply {
        self.ask_for_vote(term, Message::PreVote(request)).await
    }

    async fn request_vote(self, _: Context, Ballot { term, request }: Ballot) -> BallotReply {
        self.ask_for_vote(term, Message::Vote(request)).await
    }

    async fn timeout_now(self, _: Context, term: Term) {
        let message = self.envelope(term, Message::TimeoutNow);
        drop(self.shared.inbox.send(EntriesEvent::PeerMessage(message)).await);
    }

    async fn forward(self, _: Context, batch: Vec<(Forward, u32)>) -> Answers {
        if batch.len() > forward::BATCH_ITEMS {
            tracing::warn!(peer = %self.shared.node.named(self.peer), requests = batch.len(), "forwarded batch dropped: too long");
            return Answers::default();
        }
        // The requests must not own the parked batches that contain them. Otherwise the requests
        // would continue after the connection ends.
        let server = Self { parked: Arc::default(), ..self.clone() };
        let unanswered: FuturesUnordered<_> = (0..)
            .zip(batch)
            .map(|(place, (request, remaining_ms))| {
                let server = server.clone();
                async move { (place, server.forward_one(request, remaining_ms).await) }
            })
            .collect();
        self.answer(unanswered.boxed(), in_background).await
    }

    async fn forward_rest(self, _: Context, ticket: u64) -> Answers {
        let parked = {
            let mut parked = self.parked.lock().unwrap_or_else(PoisonError::into_inner);
            parked.batches.remove(&ticket)
        };
        match parked {
            Some((_, unanswered)) => self.answer(unanswered, identity).await,
            None => Answers::default(),
        }
    }

    async fn offer_snapshot(
        self,
        _: Context,
        offer: SnapshotOffer,
    ) -> Result<u64, SnapshotRefusal> {
        // The leader would otherwise send the whole file again and again.
        let level = self.local.condition().await.unwrap_or_default().level.cluster;
        if level > protocol::level::KNOWN {
            let reason = format!("the node does not know level {level}: upgrade it");
            return Err(SnapshotRefusal::Storage { reason });
        }
        let (receiver, from) = (Arc::clone(&self.shared.receiver), self.peer);
        uncancelled(async move { Box::pin(receiver.offer(from, offer)).await }).await
    }

    async fn write_snapshot(
        self,
        _: Context,
        piece: SnapshotPiece,
    ) -> Result<u64, SnapshotRefusal> {
        let (receiver, from) = (Arc::clone(&self.shared.receiver), self.peer);
        uncancelled(async move { Box::pin(receiver.write(from, piece)).await }).await
    }

    async fn install_snapshot(self, _: Context, request: InstallSnapshot) -> InstallReply {
        let question = Message::InstallSnapshot(request.meta);
        let answer = self.ask_core(self.envelope(request.term, question)).await;
        let Message::SnapshotResponse(response) = answer.body else {
            unreachable!("the core answers an install by {:?}", answer.body);
        };
        InstallReply { term: answer.term, response }
    }
}
