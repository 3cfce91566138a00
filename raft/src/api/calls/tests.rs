//! Tests forwarded requests when the leader changes. Once, a leader froze, its connections stayed
//! open, and forwarded requests waited until their deadlines.

use std::pin::pin;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use futures_util::future::poll_immediate;
use protocol::client::operation::{Operate, Operation, OperationError};
use protocol::client::recent::RecentQuery;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

use protocol::client::{ClientService, OpenSession, Outcome, Watch, WatchError, WatchResponse};
use protocol::etcd::Request;
use protocol::etcd::messages::LeaseKeepAliveRequest;
use protocol::keys::ClusterKeys;
use protocol::kv::command::Command;

use super::*;
use crate::api::handles::{Handles, MAX_SESSION_OPENINGS, StoreError};
use crate::api::operator::OperatorServer;
use crate::command::Kind;
use crate::consensus::{Index, NodeId};
use crate::peer::forward::ForwardItem;
use crate::peer::peer_contract::ForwardResponse;
use crate::peer::peers::Route;
use crate::pipeline::StageError;
use crate::pipeline::digest_entries::CopyAge;
use crate::recorded::sentence;

const OLD: NodeId = NodeId(7);
const NEW: NodeId = NodeId(8);
/// Much longer than any step takes.
const TIMEOUT: Duration = Duration::from_mins(1);

/// A follower with connections to two other nodes.
struct Follower {
    server: ClientServer,
    leader: watch::Sender<Option<NodeId>>,
    committed: watch::Sender<Index>,
    old: mpsc::Receiver<ForwardItem>,
    new: mpsc::Receiver<ForwardItem>,
    frozen: Option<ForwardItem>,
    _dir: tempfile::TempDir,
}

impl Follower {
    fn new(election_timeout: Duration) -> Self {
        let (dir, shared, events) = Handles::for_tests();
        let (leader, leader_seen) = watch::channel(Some(OLD));
        let (committed, committed_seen) = watch::channel(Index(5));
        tokio::spawn(refuse_all(events, leader_seen.clone()));
        let (to_old, old) = mpsc::channel(8);
        let (to_new, new) = mpsc::channel(8);
        let route = |forwards| Route { address: "host:1".to_owned(), forwards };
        let routes = [(OLD, route(to_old)), (NEW, route(to_new))].into();
        let server = ClientServer::new(Arc::new(Handles {
            routes: watch::channel(Arc::new(routes)).1,
            leader: leader_seen,
            committed: committed_seen,
            election_timeout,
            request_timeout: TIMEOUT,
            ..shared
        }));
        Self { server, leader, committed, old, new, frozen: None, _dir: dir }
    }

    fn submit(&self, session: u64) -> JoinHandle<Result<Submitted, SubmitError>> {
        let (command, forward) = (Bytes::new(), true);
        let request =
            Submit { session, sequence: 1, acked_below: 1, command, forward, for_kv: false };
        let (server, due) = (self.server.clone(), Instant::now() + TIMEOUT);
        tokio::spawn(async move { server.submit_until(due, request).await })
    }

    /// Sends a read. It waits until an entry after `after_index` is committed.
    fn query(&self, after_index: u64) -> JoinHandle<Result<Answer, QueryError>> {
        let request = Query { query: Bytes::new(), after_index, forward: true, for_kv: false };
        tokio::spawn(self.server.clone().query(crate::deadline(TIMEOUT), request))
    }

    /// Submits a command, which is forwarded to the old leader. Then the new leader is elected.
    async fn submit_and_change_leader(
        &mut self,
        session: u64,
    ) -> JoinHandle<Result<Submitted, SubmitError>> {
        let outcome = self.submit(session);
        let frozen = self.old.recv().await.unwrap();
        assert!(!frozen.is_abandoned());
        // The old leader keeps the request and does not answer.
        self.frozen = Some(frozen);
        self.leader.send_replace(None);
        self.leader.send_replace(Some(NEW));
        outcome
    }
}

/// Answers all requests like a node that does not lead.
async fn refuse_all(
    mut events: mpsc::Receiver<EntriesEvent>,
    leader: watch::Receiver<Option<NodeId>>,
) {
    while let Some(event) = events.recv().await {
        let leader = *leader.borrow();
        if let EntriesEvent::Submit(submission) = event {
            drop(submission.reply.send(Err(StageError::NotLeader { leader })));
        } else if let EntriesEvent::Query { reply, .. } = event {
            drop(reply.send(Err(StageError::NotLeader { leader })));
        } else if let EntriesEvent::CopyAge(reply) = event {
            reply.send(CopyAge { steady_ms: 0, reached: None }).unwrap();
        } else {
            panic!("{event:?}");
        }
    }
}

#[tokio::test]
async fn query_counts_as_memory_while_it_waits_for_a_change() {
    let follower = Follower::new(TIMEOUT);
    let shared = &follower.server.shared;
    let request =
        Query { query: vec![0; 5000].into(), after_index: 5, forward: true, for_kv: false };
    let server = ClientServer::of_connection(Arc::clone(shared));
    let mut waiting = pin!(server.query(crate::deadline(TIMEOUT), request));
    assert!(poll_immediate(&mut waiting).await.is_none());
    assert_eq!(shared.reports.backlog_bytes.load(Ordering::Relaxed), 5000);
}

/// Found by review: nothing else ends a call in a batch.
#[tokio::test]
async fn query_that_gets_no_turn_is_busy_at_its_deadline() {
    let server = ClientServer::of_connection(Follower::new(TIMEOUT).server.shared);
    let mut reads = Vec::new();
    while let Some(read) = poll_immediate(pin!(server.backlog.begin_read())).await {
        reads.push(read);
    }
    let request = Query { query: Bytes::new(), after_index: 0, forward: true, for_kv: false };
    let query = server.clone().query(crate::deadline(Duration::ZERO), request);
    assert!(matches!(tokio::time::timeout(TIMEOUT, query).await, Ok(Err(QueryError::Busy))));
}

#[tokio::test]
async fn snapshot_is_refused_while_no_leader_is_known() {
    let follower = Follower::new(Duration::ZERO);
    follower.leader.send_replace(None);
    let request = Operate { operation: Operation::Snapshot { node: 0 }, forward: false };
    let outcome =
        OperatorServer::new(follower.server).operate_until(Instant::now() + TIMEOUT, request).await;
    assert!(matches!(outcome, Err(OperationError::NoSnapshot { .. })), "{outcome:?}");
}

#[tokio::test]
async fn session_command_is_resent_to_the_new_leader() {
    let mut follower = Follower::new(TIMEOUT);
    let outcome = follower.submit_and_change_leader(5).await;
    follower.new.recv().await.unwrap().answer(Ok(applied_at(9)));
    assert_eq!(outcome.await.unwrap().unwrap().index, 9);
}

#[tokio::test]
async fn outcome_without_session_is_unknown_after_leader_change() {
    let mut follower = Follower::new(Duration::ZERO);
    let outcome = follower.submit_and_change_leader(0).await.await.unwrap();
    assert!(matches!(outcome, Err(SubmitError::Unknown { .. })), "{outcome:?}");
    assert!(follower.new.try_recv().is_err(), "it is not sent twice");
}

/// After a transfer, the former leader follows the new one, but still answers requests that were
/// forwarded to it. The follower once gave up too early, and reported an unknown outcome.
#[tokio::test]
async fn former_leader_answers_after_leadership_transfer() {
    let mut follower = Follower::new(TIMEOUT);
    let outcome = follower.submit_and_change_leader(0).await;
    tokio::task::yield_now().await;
    follower.frozen.take().unwrap().answer(Ok(applied_at(9)));
    assert_eq!(outcome.await.unwrap().unwrap().index, 9);
    assert!(follower.new.try_recv().is_err(), "it is not sent twice");
}

#[tokio::test]
async fn refusal_by_new_leader_leaves_outcome_unknown() {
    for refusal in [SubmitError::Busy, SubmitError::SessionExpired { session: 5 }] {
        let mut follower = Follower::new(Duration::ZERO);
        let outcome = follower.submit_and_change_leader(5).await;
        follower
            .new
            .recv()
            .await
            .unwrap()
            .answer(Ok(ForwardResponse::Submit(Err(refusal.clone()))));
        let outcome = outcome.await.unwrap();
        assert!(matches!(outcome, Err(SubmitError::Unknown { .. })), "{refusal}: {outcome:?}");
    }
}

#[tokio::test]
async fn refused_command_waits_for_the_new_leader() {
    let mut follower = Follower::new(TIMEOUT);
    let outcome = follower.submit(0);
    let refused = Err(SubmitError::NotLeader { hint: None });
    follower.old.recv().await.unwrap().answer(Ok(ForwardResponse::Submit(refused)));
    follower.leader.send_replace(Some(NEW));
    follower.new.recv().await.unwrap().answer(Ok(applied_at(3)));
    assert_eq!(outcome.await.unwrap().unwrap().index, 3);
}

/// Found with a client that sent 2,000 reads of 1 MB and did not read the answers. They used 2 GB,
/// and all other clients waited.
#[tokio::test]
async fn reads_wait_while_the_backlog_is_full() {
    let mut follower = Follower::new(TIMEOUT);
    follower.server = ClientServer::of_connection(Arc::clone(&follower.server.shared));
    let answer = |item: ForwardItem| {
        let outcome = Outcome::Done(vec![7; 1024 * 1024].into());
        item.answer(Ok(ForwardResponse::Query(Ok(Answer { read_index: 1, outcome }))));
    };
    let early = follower.query(0);
    let early_item = follower.old.recv().await.unwrap();
    let mut unread = Vec::new();
    while !follower.server.backlog.is_full() {
        let asked = follower.query(0);
        answer(follower.old.recv().await.unwrap());
        unread.push(asked.await.unwrap().unwrap());
    }
    assert_eq!(unread.len(), 64);
    answer(early_item);
    let request = Query { query: Bytes::new(), after_index: 0, forward: true, for_kv: false };
    let hasty = follower.server.clone().query(crate::deadline(Duration::from_millis(200)), request);
    assert_eq!(hasty.await, Err(QueryError::Busy));
    assert!(follower.old.try_recv().is_err(), "nothing more is forwarded");
    drop(unread);
    answer(follower.old.recv().await.unwrap());
    early.await.unwrap().unwrap();
}

#[tokio::test]
async fn commands_wait_for_a_place_until_their_deadline_but_keep_alives_pass() {
    let mut follower = Follower::new(TIMEOUT);
    let submit = |command: Bytes, timeout| {
        let request = Submit { forward: true, ..without_session(command) };
        tokio::spawn(follower.server.clone().submit(crate::deadline(timeout), request))
    };
    let large = || Bytes::from(vec![7; 1_000_000]);
    let _flood = [(); 5].map(|()| submit(large(), TIMEOUT));
    let hasty = submit(large(), Duration::from_millis(200));
    let renewal = Request::from(LeaseKeepAliveRequest { id: i64::MIN });
    let _renewal = submit(Command::Etcd(renewal.into()).encode().unwrap(), TIMEOUT);
    assert_eq!(hasty.await.unwrap(), Err(SubmitError::Busy));
    let mut in_progress: Vec<_> = std::iter::from_fn(|| follower.old.try_recv().ok()).collect();
    assert_eq!(in_progress.len(), 2 + 1);
    in_progress.remove(0).answer(Ok(applied_at(1)));
    assert!(follower.old.recv().await.is_some());
}

/// Found by reading: a query that hangs or ends every state machine went from leader to leader.
#[tokio::test]
async fn read_that_broke_the_former_leaders_machine_is_not_asked_at_the_next_leader() {
    let mut follower = Follower::new(TIMEOUT);
    let asked = follower.query(0);
    let given = follower.old.recv().await.unwrap();
    follower.leader.send_replace(Some(NEW));
    tokio::task::yield_now().await;
    let failed = QueryError::Unavailable { reason: "the machine failed".to_owned() };
    given.answer(Ok(ForwardResponse::Query(Err(failed.clone()))));
    assert_eq!(asked.await.unwrap(), Err(failed));
    assert!(follower.new.try_recv().is_err(), "no other machine gets it");
}

#[tokio::test]
async fn read_is_resent_to_the_new_leader_if_the_old_one_is_silent() {
    let mut follower = Follower::new(Duration::ZERO);
    let asked = follower.query(0);
    let frozen = follower.old.recv().await.unwrap();
    follower.leader.send_replace(Some(NEW));
    follower.new.recv().await.unwrap();
    assert!(frozen.is_abandoned(), "the old request is dropped");
    asked.abort();
}

fn applied_at(index: u64) -> ForwardResponse {
    ForwardResponse::Submit(Ok(Submitted { index, outcome: Outcome::AlreadyApplied }))
}

fn answer_at(read_index: u64) -> Answer {
    Answer { read_index, outcome: Outcome::Done(Bytes::new()) }
}

#[tokio::test]
async fn blocking_query_waits_for_a_new_entry_across_a_leader_change() {
    let mut follower = Follower::new(Duration::ZERO);
    let asked = follower.query(5);
    tokio::task::yield_now().await;
    follower.leader.send_replace(None);
    follower.leader.send_replace(Some(NEW));
    follower.committed.send_replace(Index(5));
    tokio::task::yield_now().await;
    assert!(follower.new.try_recv().is_err(), "nothing has changed");
    follower.committed.send_replace(Index(6));
    follower.new.recv().await.unwrap().answer(Ok(ForwardResponse::Query(Ok(answer_at(6)))));
    assert_eq!(asked.await.unwrap(), Ok(answer_at(6)));
    assert!(follower.old.try_recv().is_err());
}

#[tokio::test]
async fn wait_of_a_blocking_query_ends_before_its_timeout() {
    let follower = Follower::new(TIMEOUT);
    let due = Instant::now() + Duration::from_secs(1);
    follower.server.wait_for_change(due, 5).await;
    assert!(Instant::now() < due, "there is time left for the read");
}

#[tokio::test]
async fn waiting_requests_end_when_the_node_stops() {
    let mut follower = Follower::new(TIMEOUT);
    let asked = follower.query(5);
    let watched = follower.server.clone().watch(crate::deadline(TIMEOUT), Watch { from: 6 });
    let watched = tokio::spawn(watched);
    tokio::task::yield_now().await;
    follower.committed = watch::Sender::default();
    follower.old.recv().await.unwrap().answer(Ok(ForwardResponse::Query(Ok(answer_at(5)))));
    assert_eq!(asked.await.unwrap(), Ok(answer_at(5)));
    assert!(matches!(watched.await.unwrap(), Err(WatchError::Unavailable { .. })));
}

#[tokio::test]
async fn watch_fails_on_an_isolated_node() {
    let follower = Follower::new(TIMEOUT);
    let watch = async || follower.server.watch_until(Instant::now(), 6).await;
    assert_eq!(watch().await, Ok(WatchResponse { entries: Vec::new(), next: 6 }));
    follower.leader.send_replace(None);
    assert!(matches!(watch().await, Err(WatchError::Unavailable { .. })));
}

#[tokio::test]
async fn only_the_role_join_gets_or_replaces_the_cluster_key() {
    let follower = Follower::new(TIMEOUT);
    for role in [Role::Read, Role::Write, Role::Admin] {
        let server = follower.server.clone().for_client(role, String::new());
        assert!(server.clone().join(crate::deadline(TIMEOUT)).await.is_err(), "{role}");
        let keys = ClusterKeys::random().to_text();
        assert!(server.set_keys(crate::deadline(TIMEOUT), keys).await.is_err(), "{role}");
    }
}

#[tokio::test]
async fn concurrent_session_openings_are_limited() {
    let mut follower = Follower::new(TIMEOUT);
    let server = follower.server.clone();
    let open = |nonce| {
        let (server, due) = (server.clone(), Instant::now() + TIMEOUT);
        let request = OpenSession { forward: true, ttl_ms: 0 };
        tokio::spawn(async move { server.open_session_until(due, nonce, request).await });
    };
    let mut openings = Vec::new();
    for nonce in 0..MAX_SESSION_OPENINGS as u64 {
        open(nonce);
        openings.push(follower.old.recv().await.unwrap());
    }
    open(99);
    tokio::task::yield_now().await;
    assert!(follower.old.try_recv().is_err(), "the last one waits");
    openings.pop().unwrap().answer(Ok(applied_at(9)));
    follower.old.recv().await.unwrap();
}

/// Found by a review. Its state machine would check commands by rules that the cluster does not
/// have.
#[tokio::test]
async fn leader_with_wrong_state_machine_takes_no_commands() {
    let (_dir, shared, mut events) = Handles::for_tests();
    let mut machine = shared.machine.borrow().clone();
    machine.name = Some("program".to_owned());
    let server = ClientServer::new(Arc::new(Handles {
        leader: watch::channel(Some(shared.node.id)).1,
        machine: watch::channel(machine).1,
        ..shared
    }));
    let (session, command) = (0, Bytes::new());
    let request =
        Submit { session, sequence: 0, acked_below: 0, command, forward: false, for_kv: false };
    let mut outcome = pin!(server.submit_locally(Instant::now() + TIMEOUT, Kind::Apply, request));
    let outcome = poll_immediate(&mut outcome).await;
    assert!(matches!(outcome, Some(Err(StageError::NotReady))), "{outcome:?}");
    assert!(events.try_recv().is_err(), "nothing is proposed");
}

#[tokio::test]
async fn read_of_a_known_age_without_a_leader_fails_as_recorded() {
    let follower = Follower::new(Duration::ZERO);
    follower.leader.send_replace(None);
    let request =
        RecentQuery { query: Bytes::new(), max_stale_ms: 0, forward: true, for_kv: false };
    let answer = follower.server.answer_recent(Instant::now() + TIMEOUT, request).await;
    let reason = sentence("refusal/no-leader").to_owned();
    assert_eq!(answer.unwrap_err(), QueryError::NoLeader { reason });
}

#[test]
fn store_recognises_the_recorded_refusal_for_a_quota() {
    let reason = || sentence("refusal/no-room").to_owned();
    let sent = postcard::to_vec(&SubmitError::Refused { reason: reason() }).unwrap();
    let error = StoreError::from(postcard::from_bytes::<SubmitError>(&sent).unwrap());
    assert_eq!(error, StoreError::OverQuota(reason()));
}

/// Found by review: the old and the new leader waited for each other's places.
#[tokio::test]
async fn command_that_may_not_be_forwarded_is_refused_without_a_place() {
    let Follower { server, .. } = &Follower::new(TIMEOUT);
    let _all: Vec<_> = std::iter::from_fn(|| server.lane.try_enter(5000)).collect();
    let request = without_session(vec![7; 5000].into());
    let refused = server.submit_until(Instant::now() + TIMEOUT, request).await;
    assert!(matches!(refused, Err(SubmitError::NotLeader { .. })), "{refused:?}");
}
