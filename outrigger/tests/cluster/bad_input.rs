//! Invalid input on every port, and from unknown peers. It must be refused, and all processes must
//! keep running.

use std::net::UdpSocket;
use std::time::Duration;

use protocol::client;
use protocol::settings::Program;
use protocol::wire::ConnectError;
use protocol::wire::{Endpoint, Hello, HelloError, HelloRefusal, MAX_FRAME_BYTES, Service};
use raft::peer::peer_contract as contract;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use crate::harness::caller::Caller;
use crate::harness::cluster::Cluster;
use crate::harness::ports::GOSSIP;
use crate::harness::process::credentials;
use crate::harness::settings::{QUICK, STEADY};
use crate::harness::wait::PATIENCE;

/// A cluster id with a typing error.
const FOREIGN: u128 = 0x000f_0e1d;
/// Id of an unknown node.
const UNKNOWN_NODE: u64 = 7;

async fn ids(cluster: &Cluster, node: usize) -> (u128, u64) {
    let status = cluster.answer(node).await;
    let cluster = u128::from_str_radix(&status.cluster.unwrap(), 16).unwrap();
    (cluster, u64::from_str_radix(&status.id, 16).unwrap())
}

#[tokio::test]
async fn clients_and_peers_of_other_cluster_are_refused() {
    let cluster = Cluster::form(1, QUICK).await;
    let (own, id) = ids(&cluster, 1).await;
    let endpoint = cluster.endpoint(1);
    let as_client = |cluster| client::connect(&endpoint, None, cluster, PATIENCE);
    assert!(as_client(own).await.is_ok());
    let as_peer = |cluster, expected| {
        let hello = Hello::new(Service::Peer, cluster, UNKNOWN_NODE, 1).expecting(expected);
        let endpoint = endpoint.clone();
        async move { contract::connect(&endpoint, &credentials(), hello, PATIENCE).await }
    };
    let refused = [
        (as_client(FOREIGN).await.err(), HelloRefusal::ForeignCluster),
        (as_peer(FOREIGN, id).await.err(), HelloRefusal::ForeignCluster),
        (as_peer(0, id).await.err(), HelloRefusal::ForeignCluster),
        (as_peer(own, id + 1).await.err(), HelloRefusal::WrongNode),
    ];
    for (error, expected) in refused {
        let error = error.expect("a refusal");
        let text = error.to_string();
        assert!(
            text.contains(&endpoint.to_string()) && text.contains(&expected.to_string()),
            "{text}"
        );
        let ConnectError::Hello { source, .. } = error else { panic!("{text}") };
        let HelloError::RefusedByPeer { refusal, theirs } = source else { panic!("{text}") };
        assert_eq!((refusal, theirs.cluster), (expected, own));
    }
    cluster.all_vote().await;
}

/// A frame: four bytes of length, then the message.
fn frame(message: &[u8]) -> Vec<u8> {
    let length = u32::try_from(message.len()).unwrap();
    [&length.to_be_bytes()[..], message].concat()
}

/// An encoded call of this method, without arguments and with a deadline in seconds.
fn call_due_in(seconds: u64, method: u8) -> Vec<u8> {
    let mut message = vec![0];
    let mut rest = seconds;
    while rest >= 0x80 {
        message.push(rest.to_le_bytes()[0] | 0x80);
        rest >>= 7;
    }
    message.push(rest.to_le_bytes()[0]);
    let (no_nanoseconds, trace, span, sampled, request) = ([0], [0; 16], [0], [1], [1]);
    message.extend([&no_nanoseconds[..], &trace, &span, &sampled, &request, &[method]].concat());
    frame(&message)
}

fn nonsense() -> Vec<Vec<u8>> {
    let oversized = u32::try_from(MAX_FRAME_BYTES + 1).unwrap().to_be_bytes();
    vec![
        Vec::new(),
        vec![0],
        vec![0; 65_536],
        vec![0xff; 65_536],
        b"OUTR".to_vec(),
        [&b"OUTR"[..], &[0xff; 100]].concat(),
        b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n".to_vec(),
        u32::MAX.to_be_bytes().to_vec(),
        [&oversized[..], &[0; 1000]].concat(),
        frame(&[]),
        frame(&[0xff; 1000]),
        frame(&[0; 1000])[..500].to_vec(),
        call_due_in(u64::MAX, 0),
        call_due_in(u64::MAX / 2, 0),
        call_due_in(u64::MAX / 4, 0xff),
        call_due_in(0, 0),
    ]
}

/// Connects, sends the hello (if any) and the bytes, and reads until the node closes the
/// connection. Peers need credentials.
async fn send(endpoint: &Endpoint, hello: Option<Hello>, bytes: &[u8]) -> Vec<u8> {
    let is_peer = hello.is_some_and(|hello| hello.service == Service::Peer);
    let credentials = is_peer.then(credentials);
    let mut io = endpoint.connect(credentials.as_ref(), PATIENCE).await.unwrap();
    if let Some(hello) = hello {
        hello.open(&mut io).await.unwrap();
    }
    let mut answer = Vec::new();
    // The node may close the connection before it has read everything.
    let _sent = io.write_all(bytes).await;
    let _shut = io.shutdown().await;
    let closed = timeout(PATIENCE, io.read_to_end(&mut answer)).await;
    // Closed normally or by a reset.
    let _either = closed.unwrap_or_else(|_| panic!("{endpoint} keeps a connection open"));
    answer
}

#[tokio::test]
async fn nonsense_on_every_port_harms_nobody() {
    let mut cluster = Cluster::form(3, STEADY).await;
    let terms = cluster.terms().await;
    let victim = cluster.leader().await;
    let (own, id) = ids(&cluster, victim).await;
    let data_dir = cluster.node(victim).data_dir();
    let socket = |name: &str| Endpoint::Unix(data_dir.join(name));
    let raft = cluster.endpoint(victim);
    let as_client = Hello::new(Service::Client, 0, 0, 0);
    let as_peer = Hello::new(Service::Peer, own, UNKNOWN_NODE, 1).expecting(id);
    let as_raft = Hello::new(Service::StateMachine, own, id, 1);
    let to_member = Hello::new(Service::Member, 0, 0, 0);
    for (endpoint, hello) in [
        (&raft, as_client),
        (&raft, as_peer),
        (&socket("machine.sock"), as_raft),
        (&socket("member.sock"), to_member),
    ] {
        for bytes in nonsense() {
            send(endpoint, None, &bytes).await;
            send(endpoint, Some(hello), &bytes).await;
        }
    }
    send_datagrams(&cluster, victim);

    for node in cluster.numbers() {
        for program in Program::ALL {
            assert!(cluster.node(node).runs(program), "{program:?} of node {node}");
            let log = cluster.node(node).log_text(program);
            assert!(!log.contains("panicked"), "{program:?} of node {node}");
        }
    }
    cluster.all_vote().await;
    assert_eq!(cluster.terms().await, terms, "no election");
    let mut caller = Caller::with_session(vec![raft]).await;
    caller.put("k", "still there").await;
    assert_eq!(caller.get("k").await.as_deref(), Some("still there"));
    assert_eq!(caller.failures, Vec::<String>::new());
}

fn send_datagrams(cluster: &Cluster, victim: usize) {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let gossip = cluster.address(victim, GOSSIP);
    for length in [0, 1, 3, 24, 100, 1_400, 1_401, 9_000, 60_000] {
        for byte in [0, 0x4f, 0xff] {
            socket.send_to(&vec![byte; length], &gossip).unwrap();
            socket.send_to(&[&b"OG\x01\x00"[..], &vec![byte; length]].concat(), &gossip).unwrap();
        }
    }
}

#[tokio::test]
async fn stalled_client_does_not_delay_others() {
    const YEARS: Duration = Duration::from_hours(1_000_000);
    const STATUS: u8 = 3;
    let cluster = Cluster::form(1, QUICK).await;
    let endpoint = cluster.endpoint(1);
    // An incomplete hello.
    let mut slow = endpoint.connect(None, PATIENCE).await.unwrap();
    slow.write_all(b"OUT").await.unwrap();
    let hello = Hello::new(Service::Client, 0, 0, 0);
    let mut io = endpoint.connect(None, PATIENCE).await.unwrap();
    hello.open(&mut io).await.unwrap();
    io.write_all(&call_due_in(YEARS.as_secs(), STATUS)).await.unwrap();
    let length = timeout(PATIENCE, io.read_u32()).await.unwrap().unwrap();
    let mut answer = vec![0; length as usize];
    timeout(PATIENCE, io.read_exact(&mut answer)).await.unwrap().unwrap();
    let text = String::from_utf8_lossy(&answer);
    assert!(text.contains("leader") && text.contains("attached"), "{text}");
    // The node finally closes the slow connection.
    let mut rest = Vec::new();
    let _closed = timeout(PATIENCE, slow.read_to_end(&mut rest)).await.unwrap();
}
