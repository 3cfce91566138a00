//! Tests of the port for clients and peers: hellos, limits and forwarded batches.

use std::pin::pin;

use bytes::Bytes;
use futures_util::future::poll_immediate;
use futures_util::{SinkExt, StreamExt};
use protocol::client::{self, ClientServiceRequest, ClientServiceResponse};
use protocol::keys::ClusterKeys;
use protocol::token::Token;
use protocol::wire::{Credentials, Endpoint};
use tokio::io::AsyncReadExt;
use tokio::sync::{mpsc, watch};

use super::*;
use crate::api::handles::Handles;
use crate::consensus::Index;
use crate::peer::forward;
use crate::peer::peer_contract::{Answers, Forward, PeerService};
use crate::pipeline::digest_entries::Submission;

const CLUSTER: u128 = 9;
const PEER: u64 = 7;
const TIMEOUT: Duration = Duration::from_secs(10);

fn hello(shared: &Handles, boot: u64) -> Hello {
    Hello::new(Service::Peer, CLUSTER, PEER, boot).expecting(shared.node.id.0)
}

async fn listen() -> (Listener, Endpoint) {
    let listener = Listener::tcp("127.0.0.1:0").await.unwrap();
    let endpoint = Endpoint::Tcp(listener.local_address().unwrap().to_string());
    (listener, endpoint)
}

/// Serves a port for one client, and two connections without a hello.
async fn serve(shared: &Handles) -> Endpoint {
    let (listener, endpoint) = listen().await;
    let limits = ConnectionLimits { clients: 1, http: 1, unauthenticated: 2 };
    tokio::spawn(run(listener, Arc::new(shared.clone()), limits));
    endpoint
}

#[test]
fn refused_peer_blocks_no_real_peer() {
    let (_dir, shared, _events) = Handles::for_tests();
    let server = Server::new(Arc::new(shared.clone()), 1);
    let newest = hello(&shared, u64::MAX);
    for (refused, expected) in [
        (Hello { cluster: 0, ..newest }, HelloRefusal::ForeignCluster),
        (Hello { expected: 0, ..newest }, HelloRefusal::ForeignCluster),
        (Hello { node: 0, ..newest }, HelloRefusal::WrongNode),
        (Hello { node: newest.expected, ..newest }, HelloRefusal::WrongNode),
    ] {
        assert_eq!(server.admit(&refused).unwrap_err(), expected, "{refused:?}");
        assert_eq!(shared.node.cluster(), None);
    }
    assert!(server.admit(&hello(&shared, 1)).is_ok());
    assert_eq!(shared.node.cluster(), Some(CLUSTER));
}

#[test]
fn peer_of_another_cluster_blocks_no_real_peer() {
    let (_dir, shared, _events) = Handles::for_tests();
    shared.node.adopt_cluster(CLUSTER).unwrap();
    let server = Server::new(Arc::new(shared.clone()), 1);
    let foreign = Hello { cluster: CLUSTER + 1, ..hello(&shared, u64::MAX) };
    assert_eq!(server.admit(&foreign).unwrap_err(), HelloRefusal::ForeignCluster);
    assert!(server.admit(&hello(&shared, 1)).is_ok());
}

#[tokio::test]
async fn refused_peer_reveals_its_cluster() {
    let (_dir, shared, _events) = Handles::for_tests();
    let (endpoint, node) = (serve(&shared).await, &shared.node);
    let wrong_node = hello(&shared, 1).expecting(node.id.0 ^ 1);
    let refused = contract::connect(&endpoint, &node.credentials(), wrong_node, TIMEOUT).await;
    assert!(refused.is_err(), "not this node");
    let discovered = timeout(TIMEOUT, node.discovered_cluster()).await;
    assert_eq!((discovered, node.cluster()), (Ok(CLUSTER), None));
}

#[tokio::test]
async fn connections_without_hello_are_limited() {
    let (_dir, shared, _events) = Handles::for_tests();
    let endpoint = serve(&shared).await;
    let silent = || async { endpoint.connect(None, TIMEOUT).await.unwrap() };
    let (mut oldest, mut second, _third) = (silent().await, silent().await, silent().await);
    let mut byte = [0];
    let end = timeout(TIMEOUT, oldest.read(&mut byte)).await;
    assert!(matches!(end, Ok(Ok(0) | Err(_))), "closed");
    assert!(poll_immediate(pin!(second.read(&mut byte))).await.is_none(), "still open");
    assert!(client::connect(&endpoint, None, 0, TIMEOUT).await.is_ok(), "others can connect");
}

#[tokio::test]
async fn peer_without_cluster_key_is_refused() {
    let (_dir, shared, _events) = Handles::for_tests();
    let (endpoint, node) = (serve(&shared).await, &shared.node);
    let hello = hello(&shared, u64::MAX);
    let foreign = Credentials::from_keys(&ClusterKeys::random());
    assert!(contract::connect(&endpoint, &foreign, hello, TIMEOUT).await.is_err());
    let token = Token::new(&node.keys(), Role::Admin, TIMEOUT, &[]);
    let token = Credentials::from_token(&token);
    for credentials in [None, Some(&token)] {
        let mut io = endpoint.connect(credentials, TIMEOUT).await.unwrap();
        let refused = hello.open(&mut io).await.unwrap_err().to_string();
        assert!(refused.contains("cluster key"), "{refused}");
    }
    assert_eq!(node.cluster(), None);
    assert!(contract::connect(&endpoint, &node.credentials(), hello, TIMEOUT).await.is_ok());
}

#[tokio::test]
async fn client_that_stops_reading_is_disconnected() {
    let (_dir, shared, mut events) = Handles::for_tests();
    let (listener, endpoint) = listen().await;
    let (client, io) = tokio::join!(endpoint.connect(None, TIMEOUT), listener.accept());
    let mut client = wire::client_transport::<_, ClientServiceResponse>(client.unwrap());
    for id in 0..8 {
        let query = Bytes::new();
        let request = client::Query { query, after_index: 0, forward: false, for_kv: false };
        let message = ClientServiceRequest::Query { request };
        let request = tarpc::Request { context: crate::deadline(TIMEOUT), id, message };
        client.send(tarpc::ClientMessage::Request(request)).await.unwrap();
    }
    let answer = async {
        while let Some(EntriesEvent::Query { reply, .. }) = events.recv().await {
            // More than the kernel buffers on both sides.
            let outcome = client::Outcome::Done(vec![7; 4 * 1024 * 1024].into());
            drop(reply.send(Ok(client::Answer { read_index: 1, outcome })));
        }
    };
    let (_not_stopping, committed) = watch::channel(Index(0));
    let server = ClientServer::of_connection(Arc::new(Handles { committed, ..shared }));
    let hello = Hello::new(Service::Client, 0, 0, 0);
    let serving = async {
        tokio::select! {
            () = Server::serve_client(io.unwrap(), &hello, server, 1) => {}
            () = answer => {}
        }
    };
    timeout(TIMEOUT, serving).await.expect("the server drops the connection");
    while let Some(Ok(_buffered)) = client.next().await {}
}

#[tokio::test]
async fn peers_can_connect_when_the_client_limit_is_reached() {
    let (_dir, shared, _events) = Handles::for_tests();
    shared.node.adopt_cluster(CLUSTER).unwrap();
    let endpoint = serve(&shared).await;
    let _first = client::connect(&endpoint, None, 0, TIMEOUT).await.unwrap();
    let refused = client::connect(&endpoint, None, 0, TIMEOUT).await.expect_err("one too many");
    assert!(refused.to_string().contains(&HelloRefusal::Busy.to_string()), "{refused}");
    assert!(health::connect_monitor(&endpoint, None, TIMEOUT).await.is_ok());
    let credentials = shared.node.credentials();
    for boot in 1..4 {
        let hello = hello(&shared, boot);
        assert!(contract::connect(&endpoint, &credentials, hello, TIMEOUT).await.is_ok());
    }
}

#[tokio::test]
async fn refusal_of_a_token_names_expiry_and_clocks() {
    let (_dir, shared, _events) = Handles::for_tests();
    let endpoint = serve(&shared).await;
    let token = Token::new(&shared.node.keys(), Role::Write, Duration::ZERO, &[]);
    let credentials = Credentials::from_token(&token);
    let refused = client::connect(&endpoint, Some(&credentials), 0, TIMEOUT).await.unwrap_err();
    for words in ["the token expired", "`outrigger token write`", "check the clock"] {
        assert!(refused.to_string().contains(words), "{refused}");
    }
}

#[tokio::test]
async fn connections_end_when_their_token_expires() {
    let (_dir, shared, _events) = Handles::for_tests();
    let token = Token::new(&shared.node.keys(), Role::Read, Duration::from_secs(3), &[]);
    let credentials = Some(&Credentials::from_token(&token));
    let single = client::connect(&serve(&shared).await, credentials, 0, TIMEOUT).await.unwrap();
    let (_calls, mut replies, _) =
        batch::connect(&serve(&shared).await, credentials, 0, TIMEOUT).await.unwrap();
    timeout(TIMEOUT, single.closed).await.expect("the node closes it").unwrap();
    assert_eq!(token.time_left(), Duration::ZERO, "not earlier");
    assert!(timeout(TIMEOUT, replies.receive()).await.expect("the node closes it").is_err());
}

/// Returns a request that waits for the first stage, which does not answer in these tests.
fn slow() -> (Forward, u32) {
    (Forward::OpenSession { nonce: 7, ttl_ms: 0 }, u32::MAX)
}

fn read(bytes: usize) -> (Forward, u32) {
    let query = vec![7; bytes].into();
    (Forward::Query(client::Query { query, after_index: 0, forward: true, for_kv: false }), 1_000)
}

/// Returns a request that is refused at once, because it is too large.
fn quick() -> (Forward, u32) {
    read(protocol::kv::command::MAX_REQUEST_BYTES + 1)
}

/// Returns the command that a handler has sent to the first stage.
fn submission(events: &mut mpsc::Receiver<EntriesEvent>) -> Submission {
    let EntriesEvent::Submit(submission) = events.try_recv().unwrap() else {
        panic!("not a command")
    };
    submission
}

#[tokio::test]
async fn forwarded_request_respects_the_request_timeout() {
    let (_dir, shared, mut events) = Handles::for_tests();
    let peer = PeerServer::new(Arc::new(shared), NodeId(PEER));
    let mut answer = pin!(peer.forward(tarpc::context::current(), vec![slow()]));
    assert!(poll_immediate(&mut answer).await.is_none());
    let timeout_ticks = submission(&mut events).timeout_ticks;
    assert!(timeout_ticks <= 1_000, "{timeout_ticks} ticks");
}

#[tokio::test]
async fn reads_forwarded_by_a_peer_have_a_limited_backlog() {
    let (_dir, shared, mut events) = Handles::for_tests();
    let peer = PeerServer::new(Arc::new(shared), NodeId(PEER));
    let mut answer = pin!(peer.forward(tarpc::context::current(), vec![read(0)]));
    assert!(poll_immediate(&mut answer).await.is_none());
    let EntriesEvent::Query { backlog, .. } = events.try_recv().unwrap() else {
        panic!("not a read")
    };
    let unread: Vec<_> = (0..65).map_while(|_| backlog.hold(vec![7; 1024 * 1024].into())).collect();
    assert!(backlog.is_full(), "{} MiB", unread.len());
}

/// Found by review: a follower that hung kept the places of the leader.
#[tokio::test]
async fn forwarded_request_ends_although_its_peer_never_asks_again() {
    let (_dir, shared, mut events) = Handles::for_tests();
    let (reports, peer) =
        (Arc::clone(&shared.reports), PeerServer::new(Arc::new(shared), NodeId(PEER)));
    let first = peer.clone().forward(tarpc::context::current(), vec![slow(), quick()]).await;
    assert!(first.rest.is_some() && reports.requests_waiting.outstanding() == 1);
    drop(submission(&mut events));
    let ended = async {
        while reports.requests_waiting.outstanding() > 0 {
            tokio::task::yield_now().await;
        }
    };
    timeout(TIMEOUT, ended).await.unwrap();
    peer.forget_lost_tickets(std::time::Instant::now() + 2 * TIMEOUT);
    let rest = peer.forward_rest(tarpc::context::current(), first.rest.unwrap()).await;
    assert_eq!(rest.outcomes, []);
}

#[tokio::test]
async fn sluggish_request_does_not_delay_its_batch() {
    let (_dir, shared, mut events) = Handles::for_tests();
    let peer = PeerServer::new(Arc::new(shared), NodeId(PEER));
    let context = tarpc::context::current();
    let first = peer.clone().forward(context, vec![slow(), quick(), quick()]).await;
    assert!(matches!(first.outcomes[..], [(1, _), (2, _)]), "{first:?}");
    let Some(rest) = first.rest else { panic!("one has no answer yet") };
    drop(submission(&mut events).reply);
    let last = peer.clone().forward_rest(context, rest).await;
    assert!(matches!((&last.outcomes[..], last.rest), ([(0, _)], None)), "{last:?}");
    let again = peer.forward_rest(context, rest).await;
    assert_eq!(again, Answers::default(), "a ticket is valid once");
}

#[tokio::test]
async fn too_long_batch_is_not_executed() {
    let (_dir, shared, mut events) = Handles::for_tests();
    let peer = PeerServer::new(Arc::new(shared), NodeId(PEER));
    let batch = vec![(Forward::Leave, 1_000); forward::BATCH_ITEMS + 1];
    let answer = pin!(peer.forward(tarpc::context::current(), batch));
    assert_eq!(poll_immediate(answer).await, Some(Answers::default()));
    assert!(events.try_recv().is_err());
}

#[tokio::test]
async fn parked_requests_are_dropped_with_their_connection() {
    let (_dir, shared, mut events) = Handles::for_tests();
    let peer = PeerServer::new(Arc::new(shared), NodeId(PEER));
    let first = peer.clone().forward(tarpc::context::current(), vec![slow(), quick()]).await;
    assert!(first.rest.is_some(), "one has no answer yet");
    let mut submission = submission(&mut events);
    assert!(!submission.reply.is_closed());
    drop(peer);
    timeout(TIMEOUT, submission.reply.closed()).await.expect("the handler is dropped");
}
