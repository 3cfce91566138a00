//! Serves a client that sends [batches](protocol::client::batch).
//!
//! Most calls are small commands at a healthy leader. These go straight to the first stage: the
//! state of the node is checked once for the batch, and a command needs no future of its own. All
//! other calls, and the commands that the stage turns away, take the general path.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Instant;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use protocol::client::batch::{self, Call, Reply};
use protocol::client::{
    ClientServiceRequest as Request, ClientServiceResponse as Response, QueryError, Submit,
    SubmitError, Submitted,
};
use protocol::machine::KV_TYPE;
use protocol::token::Role;
use protocol::wire::{Io, MAX_REQUESTS_PER_CONNECTION};
use tarpc::server::Serve;
use tokio::sync::oneshot;
use tokio::task::coop::unconstrained;

use super::stopping::UntilStopping;
use crate::api::calls::{ClientServer, stopping};
use crate::api::limits::Rest;
use crate::command::Kind;
use crate::intake::Place;
use crate::observe::counters::Ticket;
use crate::pipeline::backlog::SMALL_BYTES;
use crate::pipeline::{StageError, SubmitOutcome};

/// Serves one connection after the hellos. Calls continue while the client does not read, and are
/// dropped with the connection.
pub(super) async fn serve(io: Io, server: ClientServer) -> io::Result<()> {
    let (sender, mut receiver) = batch::split::<Reply, Call>(io);
    let mut calls = Calls::new(&server);
    let (mut idle_sender, mut sending) = (Some(sender), FuturesUnordered::new());
    loop {
        calls.begin_received();
        if !calls.replies.is_empty()
            && let Some(mut sender) = idle_sender.take()
        {
            let replies = std::mem::take(&mut calls.replies);
            sending.push(async move { sender.send(replies).await.map(|()| sender) });
        }
        let has_room = calls.received.len() == 0;
        let receive = async {
            server.lane.until_clear().await;
            receiver.receive().await
        };
        tokio::select! {
            biased;
            Some(sent) = sending.next() => idle_sender = Some(sent?),
            ended = poll_fn(|context| calls.poll_ended(context)) => ended?,
            batch = receive, if has_room => calls.received = batch?.into_iter(),
        }
    }
}

/// The calls of a connection, from their arrival until their replies are sent.
struct Calls<'a> {
    server: &'a ClientServer,
    /// They wait while the connection has too many other calls.
    received: std::vec::IntoIter<Call>,
    direct: Vec<Direct>,
    general: FuturesUnordered<BoxFuture<'a, io::Result<Reply>>>,
    replies: Vec<Reply>,
}

/// A command that has gone straight to the first stage.
struct Direct {
    id: u64,
    began: Instant,
    deadline: Instant,
    request: Submit,
    outcome: oneshot::Receiver<SubmitOutcome>,
    _place: Place,
    _waits: Ticket,
}

/// Which commands may go straight to the first stage.
#[derive(Clone, Copy)]
struct Admission {
    below_bytes: u64,
    is_kv: bool,
}

impl Admission {
    fn of(server: &ClientServer) -> Option<Self> {
        let shared = &server.shared;
        let (machine, commits) = (shared.machine.borrow(), shared.commits.borrow());
        let is_open = server.role >= Role::Write
            && !shared.is_stopping()
            && *shared.leader.borrow() == Some(shared.node.id)
            && machine.name.as_deref() == Some(&*commits.cluster_machine);
        let below_bytes = machine.validate_from_bytes?.min(SMALL_BYTES as u64);
        is_open.then_some(Self { below_bytes, is_kv: &*commits.cluster_machine == KV_TYPE })
    }

    fn takes(self, request: &Submit) -> bool {
        (request.command.len() as u64) < self.below_bytes && (self.is_kv || !request.for_kv)
    }
}

impl<'a> Calls<'a> {
    fn new(server: &'a ClientServer) -> Self {
        let (received, general) = (Vec::new().into_iter(), FuturesUnordered::new());
        Self { server, received, direct: Vec::new(), general, replies: Vec::new() }
    }

    fn begin_received(&mut self) {
        if self.received.len() == 0 {
            return;
        }
        let (now, admission) = (Instant::now(), Admission::of(self.server));
        let open = self.direct.len() + self.general.len() + self.replies.len();
        for call in self.received.by_ref().take(MAX_REQUESTS_PER_CONNECTION.saturating_sub(open)) {
            let deadline = now + call.timeout();
            let due = self.server.due_from(now, deadline);
            #[allow(clippy::wildcard_enum_match_arm, reason = "all other calls")]
            match call {
                Call::Client { id, request: Request::Submit { request }, .. }
                    if admission.is_some_and(|admission| admission.takes(&request))
                        && !self.server.is_busy()
                        && matches!(
                            self.server.check_request(&request.command),
                            Ok(Rest::Nothing)
                        )
                        && let Some(place) = self.server.try_enter(&request.command)
                        && let Ok(outcome) = self.server.propose(
                            due.saturating_duration_since(now),
                            Kind::Apply,
                            request.clone(),
                        ) =>
                {
                    let waits = self.server.shared.reports.requests_waiting.issue();
                    self.direct.push(Direct {
                        id,
                        began: now,
                        deadline,
                        request,
                        outcome,
                        _place: place,
                        _waits: waits,
                    });
                }
                call => self.general.push(answer(self.server, call, deadline)),
            }
        }
    }

    /// Is ready when there are new replies.
    fn poll_ended(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let (before, server, now) = (self.replies.len(), self.server, Instant::now());
        self.direct.retain_mut(|direct| {
            let Poll::Ready(outcome) =
                Pin::new(&mut unconstrained(&mut direct.outcome)).poll(context)
            else {
                return true;
            };
            let Direct { id, began, deadline, .. } = *direct;
            let submitted = match outcome.unwrap_or_else(|_gone| Err(stopping().into())) {
                Ok((index, outcome)) => Ok(Submitted { index: index.0, outcome }),
                // Not applied. The general path finds the next leader, or waits for room.
                Err(
                    StageError::NotLeader { .. }
                    | StageError::NotReady
                    | StageError::Final(SubmitError::Busy),
                ) => {
                    let again = server.answer_submit(began, deadline, direct.request.clone());
                    self.general
                        .push(again.map(move |end| Ok(reply(id, Response::Submit(end)))).boxed());
                    return false;
                }
                Err(StageError::Final(error)) => Err(error),
            };
            let submitted = server.end_submit(now - began, &direct.request.command, submitted);
            self.replies.push(reply(id, Response::Submit(submitted)));
            false
        });
        while let Poll::Ready(Some(reply)) = self.general.poll_next_unpin(context) {
            self.replies.push(reply?);
        }
        if self.replies.len() > before { Poll::Ready(Ok(())) } else { Poll::Pending }
    }
}

/// The general path.
fn answer(
    server: &ClientServer,
    call: Call,
    deadline: Instant,
) -> BoxFuture<'_, io::Result<Reply>> {
    let is_stopping = server.shared.is_stopping();
    match call {
        // The future of `UntilStopping` is as large as that of the largest call.
        Call::Client { id, request: Request::Submit { request }, .. } if !is_stopping => {
            let submitting = server.answer_submit(Instant::now(), deadline, request);
            submitting.map(move |end| Ok(reply(id, Response::Submit(end)))).boxed()
        }
        Call::Client { id, request: Request::Query { request }, .. } if !is_stopping => {
            let reading = server.answer_query(deadline, request);
            reading.map(move |end| Ok(reply(id, Response::Query(end)))).boxed()
        }
        Call::Client { id, request, .. } => {
            let mut context = tarpc::context::current();
            context.deadline = deadline;
            let serving = UntilStopping(server.clone()).serve(context, request);
            serving.map(move |end| Ok(reply(id, end.map_err(io::Error::other)?))).boxed()
        }
        Call::RecentQuery { id, request, .. } => Box::pin(async move {
            let response = if is_stopping {
                Err(QueryError::NotLeader { hint: None })
            } else {
                server.answer_recent(deadline, request).await
            };
            Ok(Reply::RecentQuery { id, response })
        }),
        _ => Box::pin(async { Err(io::ErrorKind::Unsupported.into()) }),
    }
}

fn reply(id: u64, response: Response) -> Reply {
    Reply::Client { id, response }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use protocol::client::Outcome;
    use tokio::net::UnixStream;
    use tokio::sync::{mpsc, watch};

    use super::*;
    use crate::api::handles::Handles;
    use crate::consensus::Index;
    use crate::pipeline::digest_entries::{EntriesEvent, Submission};
    use crate::pipeline::machine_link::KnownMachine;

    const DONE: Outcome = Outcome::Done(Bytes::new());

    /// Returns the server of a leader with this state machine, and what its first stage gets.
    fn leader(machine: &str) -> (tempfile::TempDir, ClientServer, mpsc::Receiver<EntriesEvent>) {
        let (dir, shared, _) = Handles::for_tests();
        let (inbox, events) = mpsc::channel(2 * MAX_REQUESTS_PER_CONNECTION);
        let mut known = KnownMachine::default();
        (known.name, known.validate_from_bytes) = (Some(machine.to_owned()), Some(10));
        let (machine, leader) = (watch::channel(known).1, watch::channel(Some(shared.node.id)).1);
        // A closed channel would mean that the node stops.
        let committed = Box::leak(Box::new(watch::Sender::new(Index(0)))).subscribe();
        let shared = Handles { inbox, machine, leader, committed, ..shared };
        (dir, ClientServer::of_connection(Arc::new(shared)), events)
    }

    fn command(id: u64, bytes: usize) -> Call {
        let (command, forward, for_kv) = (vec![0; bytes].into(), false, true);
        let request = Submit { session: 1, sequence: id, acked_below: 0, command, forward, for_kv };
        Call::Client { id, timeout_ms: 60_000, request: Request::Submit { request } }
    }

    async fn next(events: &mut mpsc::Receiver<EntriesEvent>) -> Submission {
        let Some(EntriesEvent::Submit(submission)) = events.recv().await else { panic!() };
        submission
    }

    #[tokio::test]
    async fn only_commands_that_need_no_check_go_straight_to_the_stage() {
        for (machine, role, bytes, direct) in [
            ("kv", Role::Write, 9, 1),
            ("kv", Role::Write, 10, 0),
            ("kv", Role::Read, 9, 0),
            ("bank", Role::Write, 9, 0),
        ] {
            let (_dir, server, _events) = leader(machine);
            let server = server.for_client(role, String::new());
            let mut calls = Calls::new(&server);
            calls.received = vec![command(1, bytes)].into_iter();
            calls.begin_received();
            let begun = (calls.direct.len(), calls.general.len());
            assert_eq!(begun, (direct, 1 - direct), "{machine} {role:?} {bytes}");
        }
    }

    #[tokio::test]
    async fn open_and_unsent_calls_of_a_connection_are_limited() {
        let (_dir, server, mut events) = leader("kv");
        let mut calls = Calls::new(&server);
        let all: Vec<_> =
            (0..=MAX_REQUESTS_PER_CONNECTION as u64).map(|id| command(id, 1)).collect();
        calls.received = all.into_iter();
        calls.begin_received();
        next(&mut events).await.reply.send(Ok((Index(1), DONE))).unwrap();
        poll_fn(|context| calls.poll_ended(context)).await.unwrap();
        calls.begin_received();
        assert_eq!((calls.received.len(), calls.replies.len()), (1, 1));
        calls.replies.clear();
        calls.begin_received();
        assert_eq!(calls.received.len(), 0);
    }

    #[tokio::test]
    async fn each_command_gets_its_own_answer_and_waits_for_no_other() {
        let (_dir, server, mut events) = leader("kv");
        let (ours, theirs) = UnixStream::pair().unwrap();
        tokio::spawn(serve(Io::Unix(theirs), server));
        let (mut sender, mut receiver) = batch::split::<Call, Reply>(Io::Unix(ours));
        sender.send((1..=3).map(|id| command(id, 1)).collect()).await.unwrap();
        let mut answer = async || match receiver.receive().await.unwrap().pop() {
            Some(Reply::Client { id, response: Response::Submit(answer) }) => (id, answer),
            other => panic!("{other:?}"),
        };
        let (first, second) = (next(&mut events).await, next(&mut events).await);
        let turned_away = next(&mut events).await;
        turned_away.reply.send(Err(StageError::NotLeader { leader: None })).unwrap();
        let again = next(&mut events).await;
        assert_eq!(again.sequence, 3);
        again.reply.send(Ok((Index(9), DONE))).unwrap();
        assert_eq!(answer().await, (3, Ok(Submitted { index: 9, outcome: DONE })));
        second.reply.send(Err(SubmitError::Busy.into())).unwrap();
        let expired = SubmitError::SessionExpired { session: 1 };
        next(&mut events).await.reply.send(Err(expired.clone().into())).unwrap();
        assert_eq!(answer().await, (2, Err(expired)));
        drop(first);
        assert_eq!(answer().await, (1, Err(stopping())));
    }
}
