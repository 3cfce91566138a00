//! Tests the HTTP port with real connections. A scripted stage answers the requests.

mod access;
mod commands;
mod connections;
mod kv;
mod log;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use protocol::client::{Answer, MAX_COMMAND_BYTES, MemberStatus, Outcome, QueryError, SubmitError};
use protocol::keys::ClusterKeys;
use protocol::token::{Role, Token};
use protocol::wire::Listener;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, HandshakeKind, NamedGroup, RootCertStore};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::{Connections, https, run};
use crate::api::client_access::{ClientAccess, ClientAuth};
use crate::api::handles::Handles;
use crate::command::Kind;
use crate::consensus::{Entry, Index, LogId, Membership, NodeId, Status, Term};
use crate::observe::reports::Reports;
use crate::peer::gossip_link::GossipView;
use crate::peer::peers::{Route, Routes};
use crate::pipeline::digest_entries::{Condition, EntriesEvent, Submission};
use crate::pipeline::{QueryOutcome, StageError, SubmitOutcome};

/// Much longer than any step takes.
const TIMEOUT: Duration = Duration::from_mins(1);
const LEADER: NodeId = NodeId(0x2a);
const MAX_CONNECTIONS: usize = 4;

/// Answers of the stage to commands and to reads.
#[derive(Clone)]
struct Script {
    submit: SubmitOutcome,
    query: QueryOutcome,
    /// Committed entries; the log is compacted before them.
    log: Vec<Entry>,
    /// Last committed entry. The channel is closed, unless a test keeps its sender.
    committed: watch::Receiver<Index>,
    condition: Condition,
}

impl Default for Script {
    fn default() -> Self {
        let done = || Outcome::Done(Bytes::from_static(b"\xffraw\n"));
        let answer = Answer { read_index: 6, outcome: done() };
        Self {
            submit: Ok((Index(5), done())),
            query: Ok(answer),
            log: Vec::new(),
            condition: Condition::default(),
            committed: watch::channel(Index(9)).1,
        }
    }
}

/// Returns a script for commands that were applied before, and whose results are no longer kept.
fn forgotten() -> Script {
    Script { submit: Ok((Index(5), Outcome::AlreadyApplied)), ..Script::default() }
}

/// A running HTTP port, and the requests that reached the stage.
struct Served {
    reports: Arc<Reports>,
    address: SocketAddr,
    stop: watch::Sender<bool>,
    connections: Connections,
    server: JoinHandle<()>,
    commands: Arc<Mutex<Vec<Submission>>>,
    queries: Arc<Mutex<Vec<Bytes>>>,
    keys: ClusterKeys,
    _dir: tempfile::TempDir,
}

async fn serve(script: Script) -> Served {
    serve_as(script, ClientAccess::open(), Connections::new).await
}

async fn serve_as(
    script: Script,
    access: ClientAccess,
    connections: fn(watch::Receiver<bool>) -> Connections,
) -> Served {
    let (dir, shared, events) = Handles::for_tests();
    let (commands, queries) = (Arc::default(), Arc::default());
    let committed = script.committed.clone();
    let stage = Stage { script, commands, queries, id: shared.node.id };
    let (commands, queries) = (Arc::clone(&stage.commands), Arc::clone(&stage.queries));
    tokio::spawn(stage.run(events));
    let leader = MemberStatus {
        name: "other".to_owned(),
        id: LEADER.to_string(),
        state: "alive".to_owned(),
        configured: "voter".to_owned(),
        raft_address: "other:6004".to_owned(),
        gossip_address: String::new(),
        http_address: "other:6003".to_owned(),
    };
    let gossip_view = GossipView { members: Arc::new([leader]), ..GossipView::default() };
    let shared = Handles {
        routes: watch::channel(routes()).1,
        gossip_view: watch::channel(gossip_view).1,
        leader: watch::channel(Some(LEADER)).1,
        committed,
        access,
        ..shared
    };
    let (reports, keys) = (Arc::clone(&shared.reports), shared.node.keys());
    let listener = Listener::tcp("127.0.0.1:0").await.unwrap();
    let address = listener.local_address().unwrap();
    let (stop, stopping) = watch::channel(false);
    let connections = connections(stopping);
    let handles = Arc::new(shared);
    let server = tokio::spawn(run(listener, handles, MAX_CONNECTIONS, connections.clone()));
    Served { reports, address, stop, connections, server, commands, queries, keys, _dir: dir }
}

/// The leader's address is known, but nothing can be forwarded to it.
fn routes() -> Routes {
    let (forwards, _closed) = mpsc::channel(1);
    let route = Route { address: "other:6004".to_owned(), forwards };
    Arc::new([(LEADER, route)].into())
}

struct Stage {
    script: Script,
    commands: Arc<Mutex<Vec<Submission>>>,
    queries: Arc<Mutex<Vec<Bytes>>>,
    id: NodeId,
}

impl Stage {
    async fn run(self, mut events: mpsc::Receiver<EntriesEvent>) {
        while let Some(event) = events.recv().await {
            if let EntriesEvent::Submit(submission) = event {
                self.submit(submission);
            } else if let EntriesEvent::Query { query, reply, .. } = event {
                self.queries.lock().unwrap().push(query);
                drop(reply.send(self.script.query.clone()));
            } else if let EntriesEvent::ReadLog { from, reply } = event {
                let log = &self.script.log;
                let at = log.iter().position(|entry| entry.id.index == from);
                drop(reply.send(at.map(|at| log[at..].to_vec()).ok_or(Index(7))));
            } else if let EntriesEvent::Status(reply) = event {
                drop(reply.send(self.status()));
            } else if let EntriesEvent::Condition(reply) = event {
                drop(reply.send(self.script.condition.clone()));
            } else {
                // The handlers do without these answers.
                let is_optional = matches!(
                    event,
                    EntriesEvent::Lineage(_)
                        | EntriesEvent::Brakes(_)
                        | EntriesEvent::Access(_)
                        | EntriesEvent::ClockStep(_)
                );
                assert!(is_optional, "unexpected: {event:?}");
            }
        }
    }

    fn submit(&self, submission: Submission) {
        let (reply, _closed) = oneshot::channel();
        let kept = Submission { body: submission.body.clone(), reply, ..submission };
        self.commands.lock().unwrap().push(kept);
        drop(submission.reply.send(self.script.submit.clone()));
    }

    fn status(&self) -> Status {
        Status {
            term: Term(7),
            leader: Some(LEADER),
            commit_index: Index(3),
            last: LogId::new(Term(7), Index(4)),
            membership: Membership { voters: [self.id].into(), ..Membership::default() },
            ..Status::of_leader(self.id)
        }
    }
}

fn test_file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src/api/http/test-data").join(name)
}

async fn connect_encrypted(address: SocketAddr, provider: CryptoProvider) -> TlsStream<TcpStream> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(test_file("certificate.pem")).unwrap()).unwrap();
    let config = ClientConfig::builder_with_provider(Arc::new(provider))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let stream = TcpStream::connect(address).await.unwrap();
    let name = "localhost".try_into().unwrap();
    TlsConnector::from(Arc::new(config)).connect(name, stream).await.unwrap()
}

#[tokio::test]
#[allow(deprecated, reason = "as for `provider`")]
async fn https_takes_the_quick_curve_at_once_and_the_slow_one_if_it_must() {
    use rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};

    let https = https::read(&test_file("certificate.pem"), &test_file("key.pem")).ok();
    let access = ClientAccess { https, ..ClientAccess::open() };
    let served = serve_as(Script::default(), access, Connections::new).await;
    for kx_groups in [vec![X25519, SECP256R1, SECP384R1], vec![SECP256R1], vec![SECP384R1]] {
        let first = kx_groups[0].name();
        let provider = CryptoProvider { kx_groups, ..protocol::wire::provider() };
        let (_, client) = connect_encrypted(served.address, provider).await.into_inner();
        assert_eq!(client.negotiated_key_exchange_group().unwrap().name(), first);
        assert_eq!(client.handshake_kind(), Some(HandshakeKind::Full));
    }
    // Programs, and `import-etcd`, reach other servers with these.
    let offered: Vec<_> = protocol::wire::provider().kx_groups.iter().map(|it| it.name()).collect();
    assert_eq!(offered, [NamedGroup::X25519, NamedGroup::secp256r1, NamedGroup::secp384r1]);
}

/// Sends a request over HTTPS, and returns the response.
async fn send_encrypted(address: SocketAddr, request: &str) -> String {
    let mut stream = connect_encrypted(address, protocol::wire::provider()).await;
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    // The server may close the connection without the end of TLS.
    drop(timeout(TIMEOUT, stream.read_to_string(&mut response)).await.unwrap());
    response
}

#[tokio::test]
async fn clients_need_a_token_by_default() {
    let https = https::read(&test_file("certificate.pem"), &test_file("key.pem")).unwrap();
    let access = ClientAccess { https: Some(https), ..ClientAccess::default() };
    let served = serve_as(Script::default(), access, Connections::new).await;
    let get = |headers: &str| {
        format!("GET /v1/status HTTP/1.1\r\nHost: x\r\nConnection: close\r\n{headers}\r\n")
    };
    let token = |role| Token::new(&served.keys, role, TIMEOUT, &[]);
    let bearer = |role| format!("Authorization: Bearer {}\r\n", token(role));
    assert_eq!(served.send(get("")).await.problem(), "401 denied refused");
    assert_eq!(
        served.send(get(&bearer(Role::Read))).await.status,
        200,
        "this machine needs no HTTPS"
    );
    assert_eq!(served.send(get("").replace("/v1/status", "/livez")).await.status, 200);
    for (request, status) in [
        (get(""), "401"),
        (get("Authorization: Bearer nonsense\r\n"), "401"),
        (get(&bearer(Role::Read)), "200"),
        (get(&bearer(Role::Read)).replace("GET /v1/status", "POST /v1/submit"), "403"),
    ] {
        let response = send_encrypted(served.address, &request).await;
        assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{request}{response}");
    }
}

#[tokio::test]
async fn requests_with_the_name_of_another_site_are_refused() {
    let served = serve(Script::default()).await;
    let get =
        |host| format!("GET /v1/status HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n");
    assert_eq!(served.send(get("localhost:6003")).await.status, 200);
    let with_token = get("x").replace("\r\n\r\n", "\r\nAuthorization: Bearer old\r\n\r\n");
    assert_eq!(served.send(with_token).await.status, 401, "an invalid token is not ignored");
    let refused = served.send(get("evil.example:6003")).await;
    assert_eq!(refused.problem(), "403 cross-origin refused");
}

/// A parsed HTTP response.
#[derive(Debug)]
struct Reply {
    status: u16,
    head: String,
    body: Vec<u8>,
}

impl Reply {
    fn parse(bytes: &[u8]) -> Self {
        let text = String::from_utf8_lossy(bytes);
        let status = text.split(' ').nth(1).and_then(|status| status.parse().ok());
        let status = status.unwrap_or_else(|| panic!("no answer: {text}"));
        let at = bytes.windows(4).position(|four| four == b"\r\n\r\n").expect("a head");
        let head = String::from_utf8_lossy(&bytes[..at]).into_owned();
        Self { status, head, body: bytes[at + 4..].to_vec() }
    }

    fn header(&self, name: &str) -> Option<&str> {
        let fields = self.head.lines().filter_map(|line| line.split_once(": "));
        fields.filter(|(field, _)| *field == name).map(|(_, value)| value).next()
    }

    fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap()
    }

    /// Returns status, type and outcome of a problem document. Checks its other members.
    fn problem(&self) -> String {
        assert_eq!(self.header("content-type"), Some("application/problem+json"), "{self:?}");
        let document = self.json();
        assert_eq!(document["status"], self.status);
        assert!(document["title"].is_string() && document["detail"].is_string(), "{document}");
        let text = |name: &str| document[name].as_str().unwrap();
        let kind = text("type").strip_prefix("urn:outrigger:problem:").unwrap();
        format!("{} {kind} {}", self.status, text("outcome"))
    }
}

impl Served {
    async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.address).await.unwrap()
    }

    /// Sends bytes, and returns all bytes that arrive until the connection ends.
    async fn exchange(&self, bytes: &[u8]) -> Vec<u8> {
        let mut stream = self.connect().await;
        // The server may have refused the request and closed the connection.
        drop(stream.write_all(bytes).await);
        read_all(&mut stream).await
    }

    async fn send(&self, request: impl AsRef<[u8]>) -> Reply {
        Reply::parse(&self.exchange(request.as_ref()).await)
    }

    /// Returns a connection that stays open after its first request.
    async fn keep_alive(&self) -> TcpStream {
        let mut stream = self.connect().await;
        stream.write_all(b"GET /livez HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
        timeout(TIMEOUT, stream.read_u8()).await.unwrap().unwrap();
        stream
    }

    async fn ask(&self, line: &str, headers: &[&str], body: &str) -> Reply {
        let fields: String = headers.iter().flat_map(|field| [field, "\r\n"]).collect();
        let length = body.len();
        self.send(format!(
            "{line} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: {length}\r\n{fields}\r\n{body}"
        ))
        .await
    }
}

async fn read_all(stream: &mut TcpStream) -> Vec<u8> {
    let mut bytes = Vec::new();
    let end = timeout(TIMEOUT, stream.read_to_end(&mut bytes)).await;
    drop(end.expect("the connection ends"));
    bytes
}

#[tokio::test]
async fn status_members_health_and_metrics_are_served() {
    let served = serve(Script::default()).await;
    served.ask("POST /v1/submit", &[], "x").await;
    let reply = served.ask("GET /v1/status", &[], "").await;
    let status = reply.json();
    assert_eq!((&status["term"], &status["applied_index"]), (&7.into(), &3.into()));
    assert_eq!(status["leader"]["id"], LEADER.to_string());
    assert_eq!(status["http_address"], "127.0.0.1:1");
    let members = served.ask("GET /v1/members", &[], "").await.json();
    assert_eq!(members[0]["http_address"], "other:6003");
    assert_eq!(served.ask("GET /livez", &[], "").await.status, 200);
    let reply = served.ask("GET /readyz?verbose", &[], "").await;
    let report = String::from_utf8(reply.body).unwrap();
    assert_eq!(reply.status, 503, "{report}");
    assert!(report.starts_with("[-]membership this node belongs to no cluster yet\n"), "{report}");
    assert!(report.contains("[+]machine ok\n"), "{report}");
    let reply = served.ask("GET /metrics", &[], "").await;
    let page = String::from_utf8(reply.body).unwrap();
    for line in [
        "outrigger_term 7",
        "outrigger_role{role=\"leader\"} 1",
        "outrigger_role{role=\"follower\"} 0",
        "outrigger_commit_index 3",
        "outrigger_last_index 4",
        "outrigger_submits_total{outcome=\"applied\"} 1",
        "outrigger_submit_seconds_count 1",
        "outrigger_submit_seconds_bucket{le=\"+Inf\"} 1",
        "outrigger_machine_attached 1",
        "outrigger_gossip_members{state=\"alive\"} 1",
        "outrigger_http_connections 1",
        "# EOF",
    ] {
        assert!(page.lines().any(|found| found == line), "{line} in:\n{page}");
    }
}

#[tokio::test]
async fn bad_requests_are_refused_with_their_status() {
    let served = serve(Script::default()).await;
    let long_key = format!("GET /v1/kv/{}", "k".repeat(4097));
    let half_named = "Outrigger-Session: 0000000000000005";
    let nothing: &[&str] = &[];
    for (line, headers, status, kind) in [
        ("GET /v1", nothing, 404, "no-such-route"),
        ("POST /v1/submit/", nothing, 404, "no-such-route"),
        ("GET /v1/submit", nothing, 405, "method-not-allowed"),
        ("POST /v1/kv/k", nothing, 405, "method-not-allowed"),
        ("BREW /v1/kv/k", nothing, 405, "method-not-allowed"),
        ("PUT /v1/kv/", nothing, 400, "bad-request"),
        ("POST /v1/kv", nothing, 400, "bad-request"),
        ("POST /v1/kv", &["If-Match: *"], 400, "bad-request"),
        ("GET /v1/kv?limit=0", nothing, 400, "bad-request"),
        ("GET /v1/log?from=0", nothing, 400, "bad-request"),
        ("GET /v1/log?limit=0", nothing, 400, "bad-request"),
        ("GET /v1/log?limit=1001", nothing, 400, "bad-request"),
        ("GET /v1/log?index=1", nothing, 400, "bad-request"),
        ("GET /log", nothing, 400, "bad-request"),
        ("GET /log?index=-1", nothing, 400, "bad-request"),
        ("GET /request", nothing, 405, "method-not-allowed"),
        ("GET /v1/kv?limit=10001", nothing, 400, "bad-request"),
        ("GET /v1/kv?prefiks=a", nothing, 400, "bad-request"),
        ("PUT /v1/kv", nothing, 405, "method-not-allowed"),
        ("GET /v1/kv/%zz", nothing, 400, "bad-request"),
        (&long_key, nothing, 400, "bad-request"),
        ("POST /v1/submit?timeout=5", nothing, 400, "bad-request"),
        ("POST /v1/submit?timeout_ms=soon", nothing, 400, "bad-request"),
        ("POST /v1/submit?timeout_ms=0", nothing, 400, "bad-request"),
        ("POST /v1/submit?ttl_ms=5", nothing, 400, "bad-request"),
        ("POST /v1/sessions?ttl_ms=0", nothing, 400, "bad-request"),
        ("POST /v1/sessions?ttl_ms=86400001", nothing, 400, "bad-request"),
        ("POST /v1/sessions?ttl_ms=soon", nothing, 400, "bad-request"),
        ("PUT /v1/sessions/5", nothing, 400, "bad-request"),
        ("DELETE /v1/sessions/000000000000000g", nothing, 400, "bad-request"),
        ("GET /v1/sessions/0000000000000005", nothing, 405, "method-not-allowed"),
        ("POST /v1/submit", &[half_named], 400, "bad-request"),
        ("POST /v1/query", &["Outrigger-Forward: maybe"], 400, "bad-request"),
        ("GET /readyz?verbos", nothing, 400, "bad-request"),
        ("POST /v1/submit", &["Origin: http://evil.example"], 403, "cross-origin"),
        ("POST /v1/submit", &["If-Match: \"1\""], 400, "bad-request"),
        ("PUT /v1/kv/k", &["If-Match: W/\"1\""], 400, "bad-request"),
        ("DELETE /v1/kv/k", &["If-None-Match: \"1\""], 400, "bad-request"),
    ] {
        let reply = served.ask(line, headers, "").await;
        assert_eq!(reply.problem(), format!("{status} {kind} refused"), "{line}");
        assert_eq!(reply.header("allow").is_some(), status == 405, "{line}: {reply:?}");
    }
    assert!(served.commands.lock().unwrap().is_empty());
    assert!(served.queries.lock().unwrap().is_empty());
}
