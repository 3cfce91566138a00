//! Sends arbitrary bytes to the two ports of `raft`. A stub behind them answers at once.

use std::path::PathBuf;
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Duration;

use bytes::Bytes;
use protocol::client::{Answer, ClientServiceRequest, Outcome, batch};
use protocol::keys::{ClusterKeys, KeyFile};
use protocol::wire::{Hello, Listener, Service};
use raft::api::connection_limits::ConnectionLimits;
use raft::api::handles::{Handles, MAX_SESSION_OPENINGS};
use raft::api::http::{self, Connections};
use raft::api::rpc;
use raft::consensus::{
    Config, Index, LogId, Membership, NodeId, Raft, Restored, RoleName, Status, Term,
};
use raft::membership::identity::DataDir;
use raft::membership::node::Node;
use raft::peer::gossip_link::GossipView;
use raft::peer::peer_contract::PeerServiceRequest;
use raft::peer::peer_search::Introductions;
use raft::peer::snapshot_transfer::Receiver;
use raft::pipeline::digest_commits::CommitsStatus;
use raft::pipeline::digest_entries::{Condition, EntriesEvent, Greeted};
use raft::pipeline::local_snapshots::LocalSnapshots;
use raft::pipeline::machine_link::KnownMachine;
use raft::settings::{ClientAccess, ClientAuth};
use raft::snapshots::storage::Store;
use raft::wal::RealDisk;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::runtime::Runtime;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::time::timeout;

use super::contracts::basic_client_requests;
use super::frames::{framed, request_frame};
use crate::support::victim::agree;

const CLUSTER: u128 = 5;
/// Time limit for an answer, much longer than necessary. An HTTP connection has ended by then.
///
/// The port for clients and peers does not answer malformed requests. Their connection stays open
/// until the call times out. Other clients must still get answers.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Size of a hello without its checksum.
const HELLO_BYTES: usize = 48;
/// Offset of the expected node in a hello.
const EXPECTED: usize = 40;

/// The ports of a `raft` process, without log, state machine and peers.
struct Ports {
    runtime: Runtime,
    node: NodeId,
    raft: PathBuf,
    http: PathBuf,
    /// Never used; the ports stay open.
    _stop: watch::Sender<bool>,
    _dir: tempfile::TempDir,
}

/// Without a sender, the node would count as stopping.
static COMMITTED: LazyLock<watch::Sender<Index>> = LazyLock::new(|| watch::Sender::new(Index(3)));
static PORTS: LazyLock<Mutex<Ports>> = LazyLock::new(|| Mutex::new(Ports::open()));

impl Ports {
    fn open() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let (raft, http) = (dir.path().join("raft.sock"), dir.path().join("http.sock"));
        let room = ConnectionLimits { clients: 64, http: 64, unauthenticated: 64 };
        let (shared, stop) = (shared(&dir), watch::Sender::new(false));
        let node = shared.node.id;
        runtime.block_on(async {
            let listeners =
                (Listener::unix(&raft).await.unwrap(), Listener::unix(&http).await.unwrap());
            let connections = Connections::new(stop.subscribe());
            let handles = Arc::new(shared);
            tokio::spawn(rpc::run(listeners.0, Arc::clone(&handles), room));
            tokio::spawn(http::run(listeners.1, handles, room.http, connections));
        });
        Self { runtime, node, raft, http, _stop: stop, _dir: dir }
    }

    /// Sends the bytes, and closes the sending side if `ends` is set. Returns the received bytes,
    /// and whether the server closed the connection in time.
    fn exchange(&self, port: &PathBuf, bytes: &[u8], ends: bool) -> (Vec<u8>, bool) {
        self.runtime.block_on(async {
            let mut received = Vec::new();
            let mut stream = UnixStream::connect(port).await.unwrap();
            let both = async {
                // The server may close the connection before it has read everything.
                let said = stream.write_all(bytes).await;
                let said = if ends { said.and(stream.shutdown().await) } else { said };
                stream.read_to_end(&mut received).await.and(said)
            };
            // Errors are allowed here. Only the timeout matters.
            let has_ended = timeout(TIMEOUT, both).await.is_ok();
            (received, has_ended)
        })
    }

    /// Whether a client still gets the status.
    fn serves(&self) -> bool {
        let request = request_frame(1, &ClientServiceRequest::Status {});
        let bytes = [hello(Service::Client), framed(&[request])].concat();
        let (received, has_ended) =
            self.exchange(&self.raft, &with_checksum(bytes, self.node), true);
        has_ended && String::from_utf8_lossy(&received).contains("leader")
    }
}

fn shared(dir: &tempfile::TempDir) -> Handles {
    let mut data_dir = DataDir::open(dir.path()).unwrap();
    data_dir.adopt_cluster(CLUSTER).unwrap();
    let (keys, address) = (ClusterKeys::random(), || "127.0.0.1:1".to_owned());
    let node = Arc::new(Node::new(data_dir, &keys, "test".to_owned(), address(), address()));
    let (inbox, events) = mpsc::channel(64);
    let id = node.id;
    std::thread::spawn(move || answer(events, id));
    let store = Store::open(Arc::new(RealDisk), &dir.path().join("snapshots"), None, 1).unwrap().0;
    let local_snapshots = LocalSnapshots::new(store, mpsc::channel(1).0);
    let receiver = Receiver::new(local_snapshots, Arc::clone(&node), inbox.clone(), Arc::default());
    let status = CommitsStatus {
        applied: Index(3),
        machine: Arc::from("attached"),
        cluster_machine: Arc::from("kv"),
        ..CommitsStatus::default()
    };
    Handles {
        introductions: Introductions::default(),
        session_openings: Arc::new(Semaphore::new(MAX_SESSION_OPENINGS)),
        snapshot_requests: mpsc::channel(1).0,
        receiver: Arc::new(receiver),
        node,
        inbox,
        routes: watch::channel(Arc::default()).1,
        commits: watch::channel(status).1,
        machine: watch::channel(KnownMachine::default()).1,
        gossip_view: watch::channel(GossipView::default()).1,
        leader: watch::channel(None).1,
        committed: COMMITTED.subscribe(),
        leaving: Arc::default(),
        election_timeout: Duration::ZERO,
        tick: Duration::from_millis(10),
        request_timeout: Duration::from_secs(1),
        fsync: true,
        access: ClientAccess { auth: ClientAuth::Remote, ..ClientAccess::default() },
        key_file: KeyFile::new(dir.path().join("cluster.key")),
        reports: Arc::default(),
        metrics: Arc::default(),
        watchers: Arc::default(),
        last_overview: Arc::default(),
        quota_bytes: None,
    }
}

/// Stub of the event loop. Answers commands, reads and peers, and drops all other requests.
fn answer(mut events: mpsc::Receiver<EntriesEvent>, id: NodeId) {
    let done = || Outcome::Done(Bytes::from_static(b"42"));
    while let Some(event) = events.blocking_recv() {
        if let EntriesEvent::Submit(submission) = event {
            drop(submission.reply.send(Ok((Index(5), done()))));
        } else if let EntriesEvent::Query { reply, .. } = event {
            drop(reply.send(Ok(Answer { read_index: 6, outcome: done() })));
        } else if let EntriesEvent::Status(reply) = event {
            drop(reply.send(status(id)));
        } else if let EntriesEvent::Condition(reply) = event {
            drop(reply.send(Condition::default()));
        } else if let EntriesEvent::Greet { reply, .. } = event {
            drop(reply.send(Greeted::default()));
        } else if let EntriesEvent::PeerRequest { question, reply } = event
            && let Some(answer) = agree(&question)
        {
            drop(reply.send(answer));
        }
    }
}

fn status(id: NodeId) -> Status {
    Status {
        role: RoleName::Leader,
        term: Term(7),
        leader: Some(id),
        commit_index: Index(3),
        last: LogId::new(Term(7), Index(4)),
        membership: Membership { voters: [id].into(), ..Membership::default() },
        membership_index: Index(1),
        leader_ready: true,
        leader_serves: true,
        ..Raft::new(Config::new(id, 0), Restored::default()).status()
    }
}

/// Port for clients and peers: a hello, then frames. Corrects the checksum of the hello. If the
/// hello expects no certain node, sets it to this node.
pub(super) fn raft_port(bytes: &[u8]) -> bool {
    let ports = PORTS.lock().unwrap();
    let (received, has_ended) =
        ports.exchange(&ports.raft, &with_checksum(bytes.to_vec(), ports.node), true);
    assert!(has_ended || ports.serves(), "the connection stays open and blocks other clients");
    received.get(7) == Some(&0)
}

fn with_checksum(mut bytes: Vec<u8>, node: NodeId) -> Vec<u8> {
    if let Some((hello, rest)) = bytes.split_at_mut_checked(HELLO_BYTES)
        && rest.len() >= 4
    {
        if hello[EXPECTED..] == [0; 8] {
            hello[EXPECTED..].copy_from_slice(&node.0.to_be_bytes());
        }
        rest[..4].copy_from_slice(&crc32c::crc32c(hello).to_be_bytes());
    }
    bytes
}

/// HTTP port.
pub(super) fn http_port(bytes: &[u8]) -> bool {
    let ports = PORTS.lock().unwrap();
    // A complete request is followed by one that asks the server to close the connection.
    let is_complete = http_port_seeds().iter().any(|seed| seed == bytes);
    let (received, has_ended) = if is_complete {
        let bytes =
            [bytes, b"GET /livez HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"].concat();
        ports.exchange(&ports.http, &bytes, false)
    } else {
        ports.exchange(&ports.http, bytes, true)
    };
    let text = String::from_utf8_lossy(bytes);
    let waits_for_changes = text.contains("/v1/watch") || text.contains("after_index");
    assert!(has_ended || waits_for_changes, "the connection stays open after the last request");
    assert!(received.is_empty() || received.starts_with(b"HTTP/1."), "the answer is not HTTP");
    !received.is_empty()
}

fn hello(service: Service) -> Vec<u8> {
    let hello = Hello::new(service, CLUSTER, 3, 1);
    let mut bytes = b"OUTR".to_vec();
    bytes.extend([service as u8, hello.versions.0, hello.versions.1, 0]);
    bytes.extend(hello.cluster.to_be_bytes());
    for number in [hello.node, hello.boot, 0] {
        bytes.extend(number.to_be_bytes());
    }
    bytes.extend([0; 4]);
    bytes
}

pub(super) fn raft_port_seeds() -> Vec<Vec<u8>> {
    let requests = basic_client_requests();
    let frames: Vec<_> =
        (1..).zip(&requests).map(|(id, request)| request_frame(id, request)).collect();
    let forward = request_frame(1, &PeerServiceRequest::ForwardRest { ticket: 3 });
    let call = |request| batch::Call::Client { id: 1, timeout_ms: 500, request };
    let calls = requests.into_iter().flat_map(|request| postcard::to_vec(&call(request)).unwrap());
    let mut with_batches = hello(Service::Client);
    with_batches[6] = batch::VERSION;
    vec![
        hello(Service::Client),
        [with_batches, framed(&[calls.collect()])].concat(),
        [hello(Service::Client), framed(&frames)].concat(),
        [hello(Service::Peer), framed(&[forward])].concat(),
    ]
}

pub(super) fn http_port_seeds() -> Vec<Vec<u8>> {
    let requests = [
        "GET /v1/kv/a%20key/b?timeout_ms=500 HTTP/1.1\r\nHost: a\r\n\r\n",
        "PUT /v1/kv/key HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\nOutrigger-Session: 0000000000000007\r\nOutrigger-Sequence: 1\r\n\r\nvalue",
        "DELETE /v1/kv/key HTTP/1.1\r\nHost: a\r\nOutrigger-Forward: no\r\n\r\n",
        "POST /v1/submit HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\nOutrigger-Acked-Below: 1\r\n\r\n7\r\nPUT a b\r\n0\r\n\r\n",
        "POST /v1/query HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nGET a",
        "POST /v1/sessions?ttl_ms=500 HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n",
        "PUT /v1/sessions/0000000000000007 HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n",
        "GET /v1/status HTTP/1.1\r\nHost: a\r\nOrigin: http://a\r\n\r\nGET /v1/members HTTP/1.1\r\nHost: a\r\n\r\n",
        "GET /readyz?verbose HTTP/1.1\r\nHost: a\r\n\r\n",
        "GET /livez HTTP/1.0\r\n\r\n",
        "GET /metrics HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n",
        "GET /v1/kv?prefix=a%20&after=%FF&limit=5&keys_only=true HTTP/1.1\r\nHost: a\r\n\r\n",
        "DELETE /v1/kv/key HTTP/1.1\r\nHost: a\r\nIf-Match: \"12\"\r\n\r\n",
        "POST /v1/kv HTTP/1.1\r\nHost: a\r\nContent-Length: 81\r\n\r\n[{\"op\":\"incr\",\"key\":\"a\"},{\"op\":\"cas\",\"key\":\"b\",\"expected\":null,\"value_hex\":\"ff\"}]",
        "POST /request HTTP/1.1\r\nHost: a\r\nContent-Length: 17\r\n\r\n{\"entry\":\"PUT a\"}",
        "GET /v1/log?from=2&limit=5 HTTP/1.1\r\nHost: a\r\n\r\nGET /log?index=2 HTTP/1.1\r\nHost: a\r\n\r\n",
    ];
    requests.iter().map(|request| request.as_bytes().to_vec()).collect()
}
