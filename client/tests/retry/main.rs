//! The client's retry rules, tested against fake nodes with scripted answers.
#![allow(clippy::unwrap_used, reason = "a failed helper must fail its test")]

mod fake;
#[path = "../../../proof/tests/messages/recorded.rs"]
mod recorded;

use std::iter::repeat_n;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use protocol::client::operation::OperationError;
use protocol::client::{LeaderHint, QueryError, SESSION_WINDOW, SessionChange, SubmitError};
use raft_client::{Client, CommandId, Endpoint, Error, MAX_COMMAND_BYTES, Options, Refusal};
use tokio::sync::Notify;
use tokio::time::timeout;

use fake::{CLUSTER, Fake, State, Step};

/// Generous timeout for requests that must succeed.
const AMPLE: Duration = Duration::from_mins(1);
/// Timeout for requests that must time out.
const SHORT: Duration = Duration::from_millis(500);

fn options(endpoints: &[&Endpoint]) -> Options {
    let endpoints = endpoints.iter().copied().cloned().collect();
    Options { timeout: AMPLE, hedging_delay: AMPLE, discover: false, ..Options::new(endpoints) }
}

fn client(nodes: &[&Fake]) -> Client {
    Client::new(options(&nodes.iter().map(|node| &node.endpoint).collect::<Vec<_>>()))
}

fn client_in_a_hurry(node: &Fake) -> Client {
    Client::new(Options { timeout: SHORT, ..options(&[&node.endpoint]) })
}

/// Repeats a case while it returns nothing. On a busy machine, the time of a client in a hurry can end
/// before the node has answered, and the client then rightly knows less than the case is about.
async fn undisturbed<T>(case: impl AsyncFn() -> Option<T>) -> T {
    let repeat = async {
        loop {
            if let Some(outcome) = case().await {
                return outcome;
            }
        }
    };
    timeout(AMPLE, repeat).await.expect("the time always ends before an answer")
}

fn ends_in_an_attempt(error: &Error) -> bool {
    error.to_string().contains("no answer in time")
}

fn command() -> Bytes {
    Bytes::from_static(b"INCR k")
}

fn not_leader(hint: Option<&Endpoint>) -> SubmitError {
    let hint = hint.map(|endpoint| LeaderHint { node: 7, address: endpoint.to_string() });
    SubmitError::NotLeader { hint }
}

fn unknown() -> SubmitError {
    SubmitError::Unknown { reason: "the leader was lost".to_owned() }
}

/// Submits a command, which must succeed.
async fn submitted(client: &Client) -> CommandId {
    client.submit(command()).await.unwrap().command_id
}

async fn wait_while(condition: impl Fn() -> bool) {
    let mut looks = tokio::time::interval(Duration::from_millis(5));
    let began = looks.tick().await;
    while condition() {
        assert!(looks.tick().await < began + AMPLE, "not in time");
    }
}

/// An address where nothing listens. On 127.0.0.1, the node of another test could get the port.
async fn dead() -> Endpoint {
    let freed = Fake::start().await.crash().await.to_string();
    Endpoint::Tcp(freed.replace("127.0.0.1", "127.0.0.2"))
}

#[tokio::test]
async fn first_command_opens_a_session_and_later_ones_use_it() {
    let node = Fake::start().await;
    let client = client(&[&node]);
    for sequence in 1..=3 {
        let receipt = client.submit(command()).await.unwrap();
        assert_eq!(receipt.command_id, CommandId { session: 101, sequence });
        assert_eq!(receipt.result.as_deref(), Some(&b"done"[..]));
    }
    assert!(matches!(*node.state(), State { sessions: 1, connections: 1, .. }));
    let acked: Vec<_> = node.state().submits.iter().map(|submit| submit.acked_below).collect();
    assert_eq!(acked, [1, 2, 3]);
    assert!(node.state().submits.iter().all(|submit| submit.forward));
}

#[tokio::test]
async fn client_follows_leader_hint_and_remembers_it() {
    let leader = Fake::start().await;
    let follower = Fake::start().await.then([Step::Say(not_leader(Some(&leader.endpoint)))]);
    let client = client(&[&follower]);
    client.submit(command()).await.unwrap();
    assert_eq!(
        follower.command_ids(),
        leader.command_ids(),
        "the same session and sequence number"
    );
    client.submit(command()).await.unwrap();
    assert_eq!((follower.command_ids().len(), leader.command_ids().len()), (1, 2));
}

#[tokio::test]
async fn command_succeeds_despite_circular_leader_hints() {
    let (a, b) = (Fake::start().await, Fake::start().await);
    let (to_b, to_a) = (not_leader(Some(&b.endpoint)), not_leader(Some(&a.endpoint)));
    let a = a.then([Step::Say(to_b.clone()), Step::Say(to_b)]);
    let b = b.then([Step::Say(to_a.clone()), Step::Say(to_a)]);
    client(&[&a]).submit(command()).await.unwrap();
    assert_eq!(a.command_ids().len() + b.command_ids().len(), 5);
}

#[tokio::test]
async fn client_retries_during_election() {
    let node = Fake::start().await.then((0..10).map(|_| Step::Say(not_leader(None))));
    let receipt = client(&[&node]).submit(command()).await.unwrap();
    let command_id = (receipt.command_id.session, receipt.command_id.sequence);
    assert_eq!(node.command_ids(), vec![command_id; 11]);
}

#[tokio::test]
async fn busy_node_is_retried_without_trying_others() {
    let busy =
        Fake::start().await.then([Step::Say(SubmitError::Busy), Step::Say(SubmitError::Busy)]);
    let other = Fake::start().await;
    client(&[&busy, &other]).submit(command()).await.unwrap();
    assert_eq!((busy.command_ids().len(), other.command_ids().len()), (3, 0));
}

#[tokio::test]
async fn command_keeps_number_after_reconnect() {
    let node = Fake::start().await.then([Step::Break, Step::Say(unknown())]);
    let receipt = client(&[&node]).submit(command()).await.unwrap();
    let command_id = (receipt.command_id.session, receipt.command_id.sequence);
    assert_eq!(node.command_ids(), [command_id; 3]);
    assert_eq!(node.state().connections, 2);
}

/// Found by review.
#[tokio::test]
async fn watch_leaves_a_silent_connection_after_the_hedging_delay() {
    let node = Fake::with(|state| state.deaf_connections = 1).await;
    let options =
        Options { timeout: 8 * SHORT, hedging_delay: SHORT, ..options(&[&node.endpoint]) };
    assert_eq!(Client::new(options).watch(7).await.unwrap().next, 7);
}

#[tokio::test]
async fn node_that_does_not_run_is_skipped() {
    let (nobody, node) = (dead().await, Fake::start().await);
    let client = Client::new(options(&[&nobody, &node.endpoint]));
    client.submit(command()).await.unwrap();
    assert_eq!(node.command_ids().len(), 1);
}

#[tokio::test]
async fn leader_that_takes_long_gets_each_command_once() {
    let released = Arc::new(Notify::new());
    let leader = Fake::with(|node| node.role = Some("leader")).await;
    let (leader, other) = (leader.then([Step::Wait(Arc::clone(&released))]), Fake::start().await);
    let options = options(&[&leader.endpoint, &other.endpoint]);
    let client = Client::new(Options { hedging_delay: 2 * SHORT, ..options });
    tokio::join!(submitted(&client), async {
        wait_while(|| leader.state().asked_for_status < 3 && other.state().submits.is_empty())
            .await;
        released.notify_one();
    });
    assert_eq!((leader.command_ids().len(), other.command_ids().len()), (1, 0));
}

#[tokio::test]
async fn large_commands_wait_in_the_client_and_small_ones_pass() {
    let node = Fake::start().await.then([(); 4].map(|()| Step::Hang));
    let client = client(&[&node]);
    let large = || {
        let client = client.clone();
        tokio::spawn(async move { client.submit(vec![7; MAX_COMMAND_BYTES].into()).await })
    };
    let _flood = [(); 5].map(|()| large());
    wait_while(|| node.state().submits.len() < 4).await;
    submitted(&client).await;
    let sizes: Vec<_> = node.state().submits.iter().map(|it| it.command.len()).collect();
    assert_eq!(sizes[3..], [MAX_COMMAND_BYTES, command().len()]);
}

#[tokio::test]
async fn unresponsive_node_makes_client_try_another() {
    let silent = Fake::start().await.then([Step::Hang]);
    let node = Fake::start().await;
    let options = options(&[&silent.endpoint, &node.endpoint]);
    let client = Client::new(Options { hedging_delay: SHORT, ..options });
    client.submit(command()).await.unwrap();
    assert_eq!(silent.command_ids(), node.command_ids());
    client.submit(command()).await.unwrap();
    assert_eq!(node.command_ids().len(), 2, "the unresponsive node is not tried again");
}

/// Found with a value that needs a level: each node waits a moment for it.
#[tokio::test]
async fn late_refusal_of_two_nodes_is_no_unknown_outcome() {
    let released = [(); 2].map(|()| Arc::<Notify>::default());
    let refusal = SubmitError::Refused { reason: "too early".to_owned() };
    let [one, other] = released.clone().map(|it| [Step::SayAfter(it, refusal.clone())]);
    let (first, second) = (Fake::start().await.then(one), Fake::start().await.then(other));
    let options = options(&[&first.endpoint, &second.endpoint]);
    let client = Client::new(Options { hedging_delay: 2 * SHORT, ..options });
    let (end, ()) = tokio::join!(client.submit(command()), async {
        wait_while(|| second.command_ids().is_empty()).await;
        released[0].notify_one();
        released[1].notify_one();
    });
    assert_eq!(end, Err(Refusal::Machine("too early".into()).into()));
}

#[tokio::test]
async fn waiting_command_stays_pending_during_other_attempts() {
    let released = Arc::<Notify>::default();
    let waiting = Fake::start().await.then([Step::Wait(Arc::clone(&released))]);
    let refusing = Fake::start().await.then([Step::Say(SubmitError::Busy), Step::Hang]);
    let options = options(&[&waiting.endpoint, &refusing.endpoint]);
    let client = Client::new(Options { hedging_delay: SHORT, ..options });
    let submit = tokio::spawn(async move { client.submit(command()).await });
    wait_while(|| refusing.command_ids().len() < 2).await;
    released.notify_one();
    assert_eq!(submit.await.unwrap().unwrap().index, 1);
    assert_eq!(waiting.command_ids()[0], refusing.command_ids()[0]);
}

#[tokio::test]
async fn timeout_reports_known_outcome() {
    let committed = |is_stuck| {
        let reason = "crashed".to_owned();
        Step::Say(SubmitError::CommittedNotApplied { index: 8, reason, is_stuck })
    };
    let fail = async |first: Step, rest: SubmitError| {
        undisturbed(async || {
            let steps = repeat_n(rest.clone(), 1000).map(Step::Say);
            let node = Fake::start().await.then([first.clone()]).then(steps);
            let error = client_in_a_hurry(&node).submit(command()).await.unwrap_err();
            let attempts = node.command_ids().len();
            let is_as_planned = matches!(first, Step::Hang) || !ends_in_an_attempt(&error);
            (attempts > 0 && is_as_planned).then_some((error, attempts))
        })
        .await
    };
    let nobody = not_leader(None);

    let (error, _) = fail(Step::Say(nobody.clone()), nobody.clone()).await;
    assert!(matches!(error, Error::NoLeader { waited, .. } if waited >= SHORT), "{error}");

    let (error, _) = fail(Step::Break, nobody.clone()).await;
    let Error::Unknown { command_id, .. } = error else { panic!("{error}") };
    assert_eq!(command_id, CommandId { session: 101, sequence: 1 });

    let (error, _) = fail(committed(false), unknown()).await;
    assert!(matches!(error, Error::CommittedNotApplied { index: 8, .. }), "{error}");

    let (error, attempts) = fail(committed(true), unknown()).await;
    assert!(matches!(error, Error::CommittedNotApplied { index: 8, .. }), "{error}");
    assert_eq!(attempts, 1, "a repetition does not help");

    let (error, _) = fail(Step::Say(SubmitError::Busy), SubmitError::Busy).await;
    assert!(matches!(error, Error::Refused(Refusal::Busy { .. })), "{error}");

    let (error, _) = fail(Step::Hang, nobody).await;
    assert!(matches!(error, Error::Unknown { .. }), "{error}");
}

#[tokio::test]
async fn unsent_command_is_reported_as_not_applied() {
    let nobody = dead().await;
    let client = Client::new(Options { timeout: SHORT, ..options(&[&nobody]) });
    let error = client.submit(command()).await.unwrap_err();
    assert!(matches!(&error, Error::NoLeader { tried, .. } if tried.0[0].0 == nobody), "{error}");

    let node = Fake::with(|node| node.failing_openings.extend(vec![unknown(); 1000])).await;
    let error = client_in_a_hurry(&node).submit(command()).await.unwrap_err();
    assert!(matches!(error, Error::NoLeader { .. }), "{error}");
    assert_eq!(node.command_ids(), []);
}

#[tokio::test]
async fn expired_session_is_replaced_if_command_was_not_applied() {
    let expired = SubmitError::SessionExpired { session: 101 };
    let node = Fake::start().await.then([Step::Say(SubmitError::Busy), Step::Say(expired)]);
    let client = client(&[&node]);
    let receipt = client.submit(command()).await.unwrap();
    assert_eq!(receipt.command_id, CommandId { session: 102, sequence: 1 });
    assert_eq!(node.command_ids(), [(101, 1), (101, 1), (102, 1)]);
    assert_eq!(submitted(&client).await, CommandId { session: 102, sequence: 2 });
}

#[tokio::test]
async fn session_expired_after_uncertain_attempt_means_unknown() {
    let expired = SubmitError::SessionExpired { session: 101 };
    let node = Fake::start().await.then([Step::Say(unknown()), Step::Say(expired)]);
    let error = client(&[&node]).submit(command()).await.unwrap_err();
    assert!(matches!(error, Error::Unknown { .. }), "{error}");
    assert_eq!(node.state().sessions, 1);
}

#[tokio::test]
async fn many_commands_share_one_connection_and_one_session() {
    let node = Fake::start().await;
    let client = client(&[&node]);
    futures_util::future::join_all(vec![client; 100].iter().map(submitted)).await;
    let mut sequences: Vec<_> = node.command_ids().iter().map(|(_, sequence)| *sequence).collect();
    sequences.sort_unstable();
    assert_eq!(sequences, (1..=100).collect::<Vec<_>>());
    assert!(matches!(*node.state(), State { sessions: 1, connections: 1, .. }));
}

#[tokio::test]
async fn sluggish_command_never_falls_out_of_window() {
    let released = Arc::<Notify>::default();
    let node = Fake::start().await.then([Step::Wait(Arc::clone(&released))]);
    let client = client(&[&node]);
    let submit = |client: Client| tokio::spawn(async move { client.submit(command()).await });
    let slow = submit(client.clone());
    wait_while(|| node.command_ids().is_empty()).await;
    let others: Vec<_> = (0..2 * SESSION_WINDOW).map(|_| submit(client.clone())).collect();
    wait_while(|| node.command_ids().len() < usize::try_from(SESSION_WINDOW).unwrap()).await;
    released.notify_one();
    slow.await.unwrap().unwrap();
    for other in others {
        other.await.unwrap().unwrap();
    }
    for submit in &node.state().submits {
        assert!(submit.acked_below <= submit.sequence);
        assert!(submit.sequence < submit.acked_below + SESSION_WINDOW);
    }
}

#[tokio::test]
async fn foreign_cluster_is_refused_with_both_ids() {
    let foreign = Fake::of_cluster(0xf0).await;
    let pinned = Options { cluster: CLUSTER, ..options(&[&foreign.endpoint]) };
    let error = Client::new(pinned).submit(command()).await.unwrap_err();
    let endpoint = foreign.endpoint.clone();
    assert_eq!(error, Refusal::ForeignCluster { endpoint, ours: CLUSTER, theirs: 0xf0 }.into());
}

/// The peer may disappear without closing the connection. Then no answer and no error ever arrives.
#[tokio::test]
async fn unresponsive_connection_is_not_reused() {
    let (node, client, error) = undisturbed(async || {
        let node = Fake::start().await.then([Step::Hang]);
        let client = client_in_a_hurry(&node);
        let error = client.submit(command()).await.unwrap_err();
        (!node.command_ids().is_empty()).then_some((node, client, error))
    })
    .await;
    assert!(matches!(error, Error::Unknown { .. }), "{error}");
    while client.submit(command()).await.is_err() {}
    assert!(node.state().connections > 1, "another one was opened");
}

#[tokio::test]
async fn client_skips_nodes_of_other_clusters() {
    let (node, foreign) = (Fake::start().await, Fake::of_cluster(0xf0).await);
    let client = client(&[&node, &foreign]);
    client.submit(command()).await.unwrap();
    let node = node.then([Step::Say(not_leader(Some(&foreign.endpoint)))]);
    client.submit(command()).await.unwrap();
    assert_eq!((node.command_ids().len(), foreign.command_ids().len()), (3, 0));
}

#[tokio::test]
async fn non_raft_server_is_reported_at_once() {
    for (greeting, part) in [
        (&b"HTTP/1.1 400 Bad Request\r\n\r\n"[..], "is an HTTP port"),
        (b"SSH-2.0-OpenSSH_9.2\r\n", "does not speak this protocol"),
    ] {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint: Endpoint = listener.local_addr().unwrap().to_string().parse().unwrap();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                stream.writable().await.unwrap();
                stream.try_write(greeting).unwrap();
            }
        });
        let error = Client::new(options(&[&endpoint])).submit(command()).await.unwrap_err();
        assert!(matches!(error, Error::Refused(_)), "{error}");
        let text = error.to_string();
        assert!(text.contains(part) && text.contains(&endpoint.to_string()), "{text}");
    }
}

#[tokio::test]
async fn oversized_commands_and_queries_are_not_sent() {
    let node = Fake::start().await;
    let client = client(&[&node]);
    let long = Bytes::from(vec![b'x'; MAX_COMMAND_BYTES + 1]);
    for error in [
        client.submit(long.clone()).await.unwrap_err(),
        client.query(long).await.unwrap_err(),
        client.put("k", vec![b'x'; 2 * MAX_COMMAND_BYTES]).await.unwrap_err(),
        client.put("", "v").await.unwrap_err(),
    ] {
        assert!(matches!(error, Error::Refused(_)), "{error}");
    }
    assert_eq!(node.state().connections, 0);
}

#[tokio::test]
async fn read_error_tells_missing_answer_from_missing_leader() {
    let lost = QueryError::Unavailable { reason: "the leader was lost".to_owned() };
    let nobody = QueryError::NotLeader { hint: None };
    let errors = [nobody.clone(), QueryError::Busy, lost.clone()];
    let node = Fake::with(|node| node.failing_queries.extend(errors)).await;
    let answer = client(&[&node]).query(Bytes::from_static(b"q")).await.unwrap();
    assert_eq!((answer.read_index, &answer.result[..]), (1, &b"q"[..]));

    let error = undisturbed(async || {
        let node = Fake::with(|node| node.failing_queries.extend(vec![nobody.clone(); 1000])).await;
        client_in_a_hurry(&node).query(command()).await.err().filter(|it| !ends_in_an_attempt(it))
    })
    .await;
    assert!(matches!(error, Error::NoLeader { .. }), "{error}");

    let node = Fake::with(|node| node.failing_queries.extend(vec![lost; 1000])).await;
    let error = client_in_a_hurry(&node).query(command()).await.unwrap_err();
    assert!(matches!(error, Error::NoAnswer { .. }), "{error}");
}

#[tokio::test]
async fn client_discovers_other_nodes() {
    let other = Fake::start().await;
    let named = Fake::start().await.knowing(&other, false);
    let client = Client::new(Options { discover: true, ..options(&[&named.endpoint]) });
    client.submit(command()).await.unwrap();
    wait_while(|| named.state().asked_for_members == 0).await;
    // The client receives the list of members before the answer to a later command.
    client.submit(command()).await.unwrap();
    named.crash().await;
    client.submit(command()).await.unwrap();
    assert_eq!(other.command_ids(), [(101, 3)]);
}

#[tokio::test]
async fn client_contacts_reported_leader_directly() {
    let leader = Fake::start().await;
    let follower = Fake::start().await.knowing(&leader, true);
    let client = Client::new(Options { discover: true, ..options(&[&follower.endpoint]) });
    while leader.command_ids().is_empty() {
        client.submit(command()).await.unwrap();
    }
}

#[tokio::test]
async fn command_uses_given_session_and_number() {
    let node = Fake::start().await;
    let command_id = CommandId { session: 42, sequence: 5000 };
    let receipt = client(&[&node]).repeating(command_id).submit(command()).await.unwrap();
    assert_eq!((receipt.command_id, node.command_ids()), (command_id, vec![(42, 5000)]));
    assert_eq!(node.state().sessions, 0);
    assert_eq!(node.state().submits[0].acked_below, 5000 - (SESSION_WINDOW - 1));

    let expired = SubmitError::SessionExpired { session: 42 };
    let node = node.then([Step::Say(expired)]);
    let error = client(&[&node]).repeating(command_id).submit(command()).await.unwrap_err();
    assert!(
        matches!(error, Error::Unknown { command_id: named, .. } if named == command_id),
        "the attempt before may have been applied: {error:?}"
    );
}

#[tokio::test]
async fn nodes_are_told_not_to_forward() {
    let node = Fake::start().await;
    let client = Client::new(Options { forward: false, ..options(&[&node.endpoint]) });
    client.submit(command()).await.unwrap();
    assert!(!node.state().submits[0].forward);
}

#[tokio::test]
async fn status_of_all_includes_dead_and_discovered_nodes() {
    let other = Fake::start().await;
    let named = Fake::start().await.knowing(&other, false);
    let nobody = dead().await;
    let statuses = Client::new(options(&[&named.endpoint, &nobody])).status_of_all().await;
    assert_eq!(statuses.len(), 3);
    for (endpoint, status) in statuses {
        assert_eq!(status.is_err(), endpoint == nobody, "{endpoint}");
    }
}

#[tokio::test]
async fn uncertain_operator_request_is_not_repeated() {
    let unknown = OperationError::Unknown { reason: "the link ended".to_owned() };
    let doubtful = Fake::with(|node| node.failing_operations.extend([unknown])).await;
    let other = Fake::start().await;
    let outcome = client(&[&doubtful, &other]).transfer(None).await;
    assert!(matches!(outcome, Err(Error::Undecided { .. })), "{outcome:?}");
    assert_eq!((doubtful.state().asked_to_operate, other.state().asked_to_operate), (1, 0));
}

#[tokio::test]
async fn log_filter_is_set_on_one_node_only() {
    let (silent, other) = (Fake::start().await, Fake::start().await);
    let options = options(&[&silent.endpoint, &other.endpoint]);
    let client = Client::new(Options { timeout: SHORT, hedging_delay: SHORT / 10, ..options });
    let outcome = client.log_filter(Some("debug".to_owned())).await;
    assert!(matches!(outcome, Err(Error::Undecided { .. })), "{outcome:?}");
    assert_eq!((silent.state().asked_to_operate, other.state().asked_to_operate), (1, 0));
}

/// Regression: `raft-client --timeout-ms 2000 snapshot` retried for ten minutes when no node was
/// running.
#[tokio::test]
async fn snapshot_request_respects_timeout() {
    let options = Options { timeout: SHORT, ..options(&[&dead().await]) };
    let outcome = timeout(AMPLE, Client::new(options).snapshot(9, 10 * AMPLE)).await;
    assert!(matches!(outcome, Ok(Err(Error::NoLeader { .. }))), "{outcome:?}");
}

#[tokio::test]
async fn operator_request_is_redirected_or_refused() {
    let elsewhere = OperationError::NotLeader { hint: None };
    let first = Fake::with(|node| node.failing_operations.extend([elsewhere])).await;
    let second = Fake::start().await;
    assert_eq!(client(&[&first, &second]).transfer(None).await.unwrap().node, 9);
    assert_eq!((first.state().asked_to_operate, second.state().asked_to_operate), (1, 1));

    let learner = OperationError::Learner { node: 4 };
    let refusing = Fake::with(|node| node.failing_operations.extend([learner.clone()])).await;
    let refused = client(&[&refusing, &second]).campaign(4).await;
    assert_eq!(refused, Err(Error::Refused(Refusal::Operation(learner))));
}

/// A client with a session timeout so short that it renews the session at once.
fn client_with_short_lease(node: &Fake) -> Client {
    Client::new(Options { session_ttl: Duration::from_millis(60), ..options(&[&node.endpoint]) })
}

async fn changes(node: &Fake, at_least: usize) -> Vec<(u64, SessionChange)> {
    wait_while(|| node.state().changes.len() < at_least).await;
    node.state().changes.clone()
}

#[tokio::test]
async fn idle_session_is_renewed_after_failures_too() {
    let failures = [SubmitError::Busy, unknown()];
    let node = Fake::with(|node| node.failing_changes.extend(failures)).await;
    let client = client_with_short_lease(&node);
    let session = submitted(&client).await.session;
    let renewals = changes(&node, 5).await;
    assert!(renewals.iter().all(|change| *change == (session, SessionChange::Renew)));
    assert_eq!(submitted(&client).await, CommandId { session, sequence: 2 });
    assert_eq!(node.state().sessions, 1);
}

#[tokio::test]
async fn session_of_dropped_client_is_not_renewed() {
    let node = Fake::start().await;
    let client = client_with_short_lease(&node);
    client.submit(command()).await.unwrap();
    drop(client);
    let before = node.state().changes.len();
    // A second client of the same kind shows that there was time for a renewal.
    let other = client_with_short_lease(&node);
    let session = other.submit(command()).await.unwrap().command_id.session;
    let all = changes(&node, before + 4).await;
    let of_the_first = all.iter().skip(before).filter(|(renewed, _)| *renewed != session).count();
    assert!(
        of_the_first <= 1,
        "one renewal may have been under way when the client was dropped: {all:?}"
    );
}

#[tokio::test]
async fn session_that_expired_while_idle_is_replaced_by_the_next_command() {
    let expired = SubmitError::SessionExpired { session: 101 };
    let node = Fake::with(|node| node.failing_changes.extend([expired.clone()])).await;
    let client = client_with_short_lease(&node);
    assert_eq!(submitted(&client).await.session, 101);
    changes(&node, 1).await;
    let _node = node.then([Step::Say(expired)]);
    assert_eq!(submitted(&client).await.session, 102);
}

#[tokio::test]
async fn command_after_close_opens_new_session() {
    let node = Fake::start().await;
    let client = client(&[&node]);
    client.close().await.unwrap();
    assert_eq!(node.state().changes, [], "there is no session to close");
    client.submit(command()).await.unwrap();
    client.clone().close().await.unwrap();
    assert_eq!(node.state().changes, [(101, SessionChange::Close)]);
    assert_eq!(submitted(&client).await.session, 102);
}

#[tokio::test]
async fn command_after_a_dropped_one_has_a_new_number() {
    let node = Fake::start().await.then([Step::Hang]);
    let client = client(&[&node]);
    // Drops a request after each number of steps, until one has reached the node.
    for polls in (1..10_000).take_while(|_| node.state().submits.is_empty()) {
        let mut dropped = std::pin::pin!(client.submit(Bytes::from_static(b"dropped")));
        for _ in (0..polls).take_while(|_| node.state().submits.is_empty()) {
            if futures_util::future::poll_immediate(&mut dropped).await.is_some() {
                break;
            }
            tokio::task::yield_now().await;
        }
    }
    let receipt = client.submit(command()).await.unwrap();
    assert_eq!(receipt.result.as_deref(), Some(&b"done"[..]));
    let mut submits = node.state().submits.clone();
    submits.retain(|submit| submit.sequence >= receipt.command_id.sequence);
    assert_eq!((submits.len(), &submits[0].command), (1, &command()));
    assert_eq!(submits[0].acked_below, receipt.command_id.sequence, "no number stays open");
}

#[tokio::test]
async fn given_number_of_another_command_is_refused_not_unknown() {
    let node = Fake::start().await.then([Step::Say(SubmitError::sequence_reused(7))]);
    let repeating = client(&[&node]).repeating(CommandId { session: 42, sequence: 7 });
    let error = repeating.submit(command()).await.unwrap_err().to_string();
    assert!(error.starts_with("refused: sequence 7 was used for another command"), "{error}");
}

#[tokio::test]
async fn client_finds_the_node_with_the_recorded_role_of_the_leader() {
    let leader = Fake::with(|node| node.role = Some(recorded::sentence("role/leader"))).await;
    let follower = Fake::start().await.knowing(&leader, false);
    assert_eq!(client(&[&follower]).leader().await.unwrap().0, leader.endpoint);
}
