//! Tests with real `member` processes on loopback: join, crash, restart and invalid input.
#![cfg(test)]

use std::net::{SocketAddr, UdpSocket};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use protocol::keys::{ClusterKeys, KeyFile};
use protocol::member::{MemberServiceClient, MemberView, State, Tags, TagsError, View, connect};
use protocol::wire::Endpoint;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tarpc::context;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Generous limit for any wait on a busy machine.
const DEADLINE: Duration = Duration::from_secs(30);

/// Cluster key of all members in these tests.
const KEY_FILE: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/cluster.key");

/// Polls until `Some` is returned.
async fn eventually<T>(what: &str, mut poll: impl AsyncFnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(value) = poll().await {
            return value;
        }
        assert!(start.elapsed() < DEADLINE, "not in time: {what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// A `member` process, killed on drop.
struct Process {
    child: Child,
    addresses: Value,
}

impl Drop for Process {
    fn drop(&mut self) {
        // The process may have exited already.
        let _gone = self.child.kill();
        let _status = self.child.wait();
    }
}

fn command(directory: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_member"));
    command.env_clear().env("RUST_LOG", "info").stderr(Stdio::piped()).stdin(Stdio::null());
    command.env("OUTRIGGER_KEY_FILE", KEY_FILE);
    command.arg("--data-dir").arg(directory).args(args);
    command
}

impl Process {
    /// Starts a process with short intervals and free ports, and waits until it is ready.
    async fn start(directory: &Path, args: &[&str]) -> Self {
        KeyFile::new(KEY_FILE).create().unwrap();
        let ready_file = directory.join("ready.json");
        let _none_yet = std::fs::remove_file(&ready_file);
        let timings =
            ["--probe-interval-ms=100", "--probe-timeout-ms=40", "--rejoin-interval-ms=1000"];
        let ready = ["--ready-file", ready_file.to_str().unwrap()];
        let mut command = command(directory, &[&timings[..], &ready, args].concat());
        if !args.iter().any(|arg| arg.starts_with("--port-base")) {
            command.arg("--port-base=0");
        }
        let child = command.stderr(Stdio::null()).spawn().unwrap();
        let addresses = eventually("ready file", async || {
            serde_json::from_slice(&std::fs::read(&ready_file).ok()?).ok()
        });
        Self { addresses: addresses.await, child }
    }

    fn address(&self, key: &str) -> SocketAddr {
        self.addresses[key].as_str().unwrap().parse().unwrap()
    }

    fn socket(&self) -> Endpoint {
        Endpoint::Unix(self.addresses["socket"].as_str().unwrap().into())
    }

    fn id(&self) -> u64 {
        u64::from_str_radix(self.addresses["id"].as_str().unwrap(), 16).unwrap()
    }

    async fn client(&self) -> MemberServiceClient {
        connect(&self.socket(), DEADLINE).await.unwrap()
    }

    /// Returns this member as it sees itself.
    async fn own_view(&self) -> MemberView {
        let view = self.client().await.watch(context::current(), 0).await.unwrap();
        view.members.into_iter().find(|member| member.id == self.id()).unwrap()
    }

    /// Sends SIGTERM. The process must exit with 0.
    async fn terminate(&mut self) {
        kill_process(Pid::from_child(&self.child), Signal::TERM).unwrap();
        let exit = eventually("exit", async || self.child.try_wait().unwrap()).await;
        assert_eq!(exit.code(), Some(0));
    }

    fn kill(self) {
        drop(self);
    }

    /// Follows the view with `watch` until it satisfies the condition.
    async fn expect(&self, what: &str, wanted: impl Fn(&View) -> bool) -> View {
        let client = self.client().await;
        let start = Instant::now();
        let mut view = View::default();
        while !wanted(&view) {
            assert!(start.elapsed() < DEADLINE, "not in time: {what}; {view:#?}");
            view = client.watch(context::current(), view.version).await.unwrap();
        }
        view
    }

    async fn expect_state(&self, id: u64, state: State) {
        self.expect(&format!("{id:x} {state}"), |view| state_of(view, id) == Some(state)).await;
    }
}

fn state_of(view: &View, id: u64) -> Option<State> {
    view.members.iter().find(|member| member.id == id).map(|member| member.state)
}

/// Starts an introducer and two members that join through it, and waits until all know each other.
async fn three() -> (TempDir, Process, Process, Process) {
    let root = tempfile::tempdir().unwrap();
    let introducer = Process::start(&root.path().join("a"), &["--introducer", "--name=a"]).await;
    let seed = introducer.address("introducer").to_string();
    let b = Process::start(&root.path().join("b"), &["--seed", &seed, "--name=b"]).await;
    let c = Process::start(&root.path().join("c"), &["--seed", &seed, "--name=c"]).await;
    for process in [&introducer, &b, &c] {
        for other in [&introducer, &b, &c] {
            process.expect_state(other.id(), State::Alive).await;
        }
    }
    (root, introducer, b, c)
}

#[tokio::test]
async fn members_detect_join_crash_and_return() {
    let (root, a, b, c) = three().await;
    let view = a.expect("three", |view| view.members.len() == 3).await;
    assert!(view.members.is_sorted_by_key(|member| member.id));
    let names: std::collections::BTreeSet<_> =
        view.members.iter().map(|member| member.name.as_str()).collect();
    assert_eq!(names, ["a", "b", "c"].into());

    let (id, before) = (c.id(), c.own_view().await);
    c.kill();
    a.expect_state(id, State::Dead).await;
    b.expect_state(id, State::Dead).await;

    let seed = a.address("introducer").to_string();
    let c = Process::start(&root.path().join("c"), &["--seed", &seed]).await;
    assert_eq!(c.id(), id);
    assert!(c.own_view().await.incarnation > before.incarnation);
    b.expect_state(id, State::Alive).await;
    let view = a.expect("new address", |view| {
        let gossip = c.address("gossip").to_string();
        view.members.iter().any(|member| member.id == id && member.gossip_address == gossip)
    });
    view.await;
}

#[tokio::test]
async fn tags_are_gossiped_and_survive_restart() {
    let (root, a, mut b, _c) = three().await;
    let tags = Tags {
        cluster: Some(7),
        node: Some(9),
        raft_address: "127.0.0.1:6004".to_owned(),
        role: "voter".to_owned(),
        ..Tags::default()
    };
    let client = b.client().await;
    client.set_tags(context::current(), tags.clone()).await.unwrap().unwrap();
    let wanted =
        |view: &View| view.members.iter().any(|member| member.id == b.id() && member.tags == tags);
    a.expect("tags", wanted).await;

    let long = Tags { raft_address: "x".repeat(300), ..tags.clone() };
    let refused = client.set_tags(context::current(), long).await.unwrap();
    assert!(matches!(refused, Err(TagsError::TooLong { limit: 259, .. })), "{refused:?}");

    b.terminate().await;
    let b = Process::start(&root.path().join("b"), &[]).await;
    assert_eq!(b.own_view().await.tags, tags);
}

#[tokio::test]
async fn introducer_that_lost_its_data_rejoins() {
    let (root, a, b, c) = three().await;
    let (gossip, introducer) = (a.address("gossip").port(), a.address("introducer").port());
    let old_id = a.id();
    a.kill();
    std::fs::remove_dir_all(root.path().join("a")).unwrap();
    std::fs::create_dir(root.path().join("a")).unwrap();
    let (gossip, introducer) =
        (format!("--gossip-port={gossip}"), format!("--introducer-port={introducer}"));
    let a = Process::start(&root.path().join("a"), &["--introducer", &gossip, &introducer]).await;
    assert_ne!(a.id(), old_id);
    for process in [&b, &c] {
        process.expect_state(a.id(), State::Alive).await;
        a.expect_state(process.id(), State::Alive).await;
        process.expect_state(old_id, State::Dead).await;
    }
}

#[tokio::test]
async fn member_that_left_can_rejoin() {
    let (_root, a, b, mut c) = three().await;
    let client = b.client().await;
    client.leave(context::current()).await.unwrap();
    client.leave(context::current()).await.unwrap();
    a.expect_state(b.id(), State::Left).await;
    b.expect_state(b.id(), State::Left).await;
    client.join(context::current()).await.unwrap();
    a.expect_state(b.id(), State::Alive).await;

    // A member that only stops does not leave.
    c.terminate().await;
    a.expect_state(c.id(), State::Dead).await;
}

#[tokio::test]
async fn view_shows_when_all_seeds_were_tried() {
    let root = tempfile::tempdir().unwrap();
    for (name, args) in [("none", &[][..]), ("bad", &["--seed=name.invalid:1", "--seed=[::1]:1"])] {
        let process = Process::start(&root.path().join(name), args).await;
        process.expect("seeds tried", |view| view.seeds_tried).await;
    }
}

#[tokio::test]
async fn watch_returns_unchanged_view_before_the_deadline() {
    let root = tempfile::tempdir().unwrap();
    let process = Process::start(root.path(), &[]).await;
    let client = process.client().await;
    let view = client.watch(context::current(), 0).await.unwrap();
    let mut hurried = context::current();
    hurried.deadline = Instant::now() + Duration::from_secs(1);
    let unchanged = client.watch(hurried, view.version).await.unwrap();
    assert_eq!(unchanged, view);
    let since_other_run = client.watch(context::current(), view.version + 100).await;
    assert_eq!(since_other_run.unwrap(), view);
}

#[tokio::test]
async fn restarted_members_find_each_other_without_seeds() {
    let (root, a, b, c) = three().await;
    let remembered = |name: &str| root.path().join(name).join("member/peers");
    let mut ports = Vec::new();
    for (name, process) in [("a", a), ("b", b), ("c", c)] {
        eventually("remembered", async || {
            let text = std::fs::read_to_string(remembered(name)).ok()?;
            (text.lines().count() == 2).then_some(())
        })
        .await;
        ports.push((name, format!("--gossip-port={}", process.address("gossip").port())));
        process.kill();
    }
    let mut processes = Vec::new();
    for (name, port) in &ports {
        processes.push(Process::start(&root.path().join(name), &[port]).await);
    }
    for process in &processes {
        for other in &processes {
            process.expect_state(other.id(), State::Alive).await;
        }
    }
}

#[tokio::test]
async fn member_without_the_cluster_key_stays_alone() {
    let (root, a, b, c) = three().await;
    let foreign = root.path().join("foreign.key");
    KeyFile::new(&foreign).write(&ClusterKeys::random()).unwrap();
    let (key, seed) = (format!("--key-file={}", foreign.display()), a.address("introducer"));
    let foreign_member =
        Process::start(&root.path().join("x"), &[&key, &format!("--seed={seed}")]).await;
    foreign_member.expect("seeds tried", |view| view.seeds_tried).await;
    // When another member has joined, the foreign member has had enough time to join, too.
    let d = Process::start(&root.path().join("d"), &[&format!("--seed={seed}")]).await;
    for process in [&a, &b, &c] {
        process.expect_state(d.id(), State::Alive).await;
        let view = process.client().await.watch(context::current(), 0).await.unwrap();
        assert_eq!(state_of(&view, foreign_member.id()), None);
    }
}

#[tokio::test]
async fn nonsense_on_every_port_harms_nobody() {
    let (_root, a, b, _c) = three().await;
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    for length in [0, 1, 24, 100, 1_400, 1_401, 9_000] {
        for byte in [0, 0xff, b'O'] {
            let bytes = [&b"OG\x01\x00"[..], &vec![byte; length]].concat();
            for port in ["gossip", "introducer"] {
                socket.send_to(&bytes, a.address(port)).unwrap();
                socket.send_to(&bytes[4..], a.address(port)).unwrap();
            }
        }
    }
    for bytes in [&b"GET / HTTP/1.1\r\n\r\n"[..], &[0xff; 4_096], b""] {
        let mut stream = a.socket().connect(None, DEADLINE).await.unwrap();
        stream.write_all(bytes).await.unwrap();
        stream.shutdown().await.unwrap();
        let mut answer = Vec::new();
        // Closed normally or by a reset.
        let _closed =
            tokio::time::timeout(DEADLINE, stream.read_to_end(&mut answer)).await.unwrap();
    }
    a.expect("three alive", |view| {
        view.members.len() == 3 && view.members.iter().all(|member| member.state == State::Alive)
    })
    .await;
    b.expect_state(a.id(), State::Alive).await;
}

/// Runs a process until it exits. Returns exit code and log.
fn fail(directory: &Path, args: &[&str]) -> (Option<i32>, String) {
    let output = command(directory, args).output().unwrap();
    (output.status.code(), String::from_utf8(output.stderr).unwrap())
}

#[tokio::test]
async fn invalid_start_exits_with_documented_code() {
    let root = tempfile::tempdir().unwrap();
    let (first, second) = (root.path().join("first"), root.path().join("second"));
    let process = Process::start(&first, &[]).await;
    let taken = format!("--gossip-port={}", process.address("gossip").port());
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let taken_rpc = format!("--rpc-port={}", listener.local_addr().unwrap().port());
    std::fs::write(root.path().join("file"), "").unwrap();
    std::fs::create_dir_all(root.path().join("damaged/member")).unwrap();
    std::fs::write(root.path().join("damaged/member/identity"), "OUTRMEMB\x01nonsense").unwrap();
    let any = "--port-base=0";
    for (directory, args, code, expected) in [
        (&first, vec![any], 4, "locked by another member process"),
        (&root.path().join("file/x"), vec![any], 4, "cannot use"),
        (&second, vec![any, &taken], 3, "cannot listen on 127.0.0.1"),
        (&second, vec![any, &taken_rpc], 3, "/tcp"),
        (&root.path().join("d".repeat(120)), vec![any], 3, "choose a shorter --data-dir"),
        (&second, vec!["--port-base=65535"], 2, "must be 0 to 65531"),
        (&second, vec!["--port-base=65536"], 2, "65536"),
        (&second, vec![any, "--bind=0.0.0.0", "--advertise=::1"], 1, "IP version"),
        (&root.path().join("damaged"), vec![any], 11, "identity is damaged"),
    ] {
        let (exit_code, log) = fail(directory, &args);
        assert_eq!(exit_code, Some(code), "{args:?}: {log}");
        assert!(log.contains(expected), "{args:?}: {log}");
    }
}
