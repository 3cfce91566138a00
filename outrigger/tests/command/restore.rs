//! Clusters that begin with `--load`, and clients that knew the old cluster.

use std::fs;

use raft_client::{Client, Options};

use crate::harness::cluster::Cluster;
use crate::harness::command::{is_installed, run, succeed};
use crate::harness::plain_http::{Reply, ask};
use crate::harness::wait::wait_until;

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/python");
/// Its state depends on all that an entry says. `fail` breaks it, and `set` its snapshots.
const DICE: &str = r#"from outrigger import Machine, run

class Dice(Machine):
    state = []

    def apply(self, command, entry):
        command != "fail" or exit("a bug")
        if command == "set":
            self.state.append(set())
        self.state.append([entry.index, entry.time_ms, entry.random.random()])

    def check(self, types=True):
        pass

    def query(self, query):
        return [self.cluster, self.state]

run(Dice())
"#;

fn write_dice(cluster: &Cluster) -> String {
    fs::copy(format!("{EXAMPLES}/outrigger.py"), cluster.path("outrigger.py")).unwrap();
    fs::write(cluster.path("dice.py"), DICE).unwrap();
    cluster.path("dice.py")
}

fn save(cluster: &Cluster) -> String {
    cluster.control(&["save", &cluster.path("backup")]);
    cluster.path("backup")
}

/// Returns the directory of the only node. Its last commands are in no snapshot.
fn crash(cluster: &Cluster) -> String {
    cluster.crash();
    cluster.path("data/node1")
}

fn get(cluster: &Cluster, route: &str) -> Reply {
    ask(cluster, 1, &format!("GET {route}"), &[], "")
}

fn put(cluster: &Cluster, if_match: Option<u64>, value: &str) -> Reply {
    let condition = if_match.map(|index| format!("If-Match: \"{index}\""));
    ask(cluster, 1, "PUT /v1/kv/owner", condition.as_deref().as_slice(), value)
}

fn index(reply: &Reply) -> u64 {
    reply.headers["outrigger-index"].parse().unwrap()
}

#[test]
fn etag_from_before_a_restore_matches_only_the_same_value() {
    let old = Cluster::started(&["--nodes", "1"]);
    put(&old, None, "saved");
    // A read waits for the entry that fixes the ETags. A backup from before it gets new ones.
    let saved = get(&old, "/v1/kv/owner").headers["etag"].trim_matches('"').parse().unwrap();
    let backup = save(&old);
    let mut lost: Vec<_> = (0..8).map(|_| index(&put(&old, None, "lost"))).collect();
    // The second cluster must not use the indexes of the first either.
    for _ in 0..2 {
        let new = Cluster::started(&["--nodes", "1", "--load", &backup]);
        let written = put(&new, Some(saved), "somebody else");
        assert_eq!(written.status, 204);
        for etag in &lost {
            assert_eq!(put(&new, Some(*etag), "mine").status, 412);
            assert!((etag + 1..1 << 53).contains(&index(&written)), "{etag}: {written:?}");
        }
        lost.push(index(&written));
    }
}

/// As in etcd-io/etcd issue 14303: a watcher is ahead of the restored cluster, and hears nothing.
#[test]
fn watcher_from_before_a_restore_is_told_to_read_again() {
    let old = Cluster::started(&["--nodes", "1"]);
    put(&old, None, "saved");
    let backup = save(&old);
    let seen = (0..20).map(|_| index(&put(&old, None, "lost"))).max().unwrap();
    let new = Cluster::started(&["--nodes", "1", "--load", &backup]);
    let watched = ask(&new, 1, "GET /v1/watch", &[&format!("Last-Event-ID: {seen}")], "");
    assert!(watched.body.starts_with("event: compacted"), "{watched:?}");
    assert_eq!(get(&new, &format!("/v1/log?from={seen}")).status, 410);
    let read = get(&new, &format!("/v1/kv/owner?after_index={seen}"));
    assert!(read.body == "saved" && index(&read) > seen, "{read:?}");
    let next = index(&put(&new, None, "next"));
    let watched = get(&new, &format!("/v1/watch?from={next}"));
    assert!(watched.body.starts_with(&format!("id: {next}\n")), "{watched:?}");
    assert!(new.client(&["log"]).contains("PUT owner next"));
}

#[tokio::test]
async fn position_beyond_the_log_gets_an_answer() {
    // A read that waits would outlast the patience of its client.
    let cluster = Cluster::started(&["--raft-flags", "--request-timeout-ms 600000"]);
    let beyond = index(&put(&cluster, None, "value")) + 1_000;
    let ask_at = |node| {
        let get = |route| ask(&cluster, node, &format!("GET {route}={beyond}"), &[], "");
        for refused in [get("/v1/watch?from"), get("/v1/log?from")] {
            assert!(refused.status == 404 && refused.body.contains("no-such-entry"), "{refused:?}");
        }
        assert_eq!(get("/v1/kv/owner?after_index").body, "value");
    };
    // Each answer waits for an election timeout.
    std::thread::scope(|scope| {
        scope.spawn(|| ask_at(1));
        ask_at(2);
    });
    let from = beyond.to_string();
    let (_, text) = cluster.run(&["log", "--follow", &from]);
    assert!(text.contains("there is no entry"), "{text}");
    let client = Client::new(Options::new(vec![cluster.endpoint(1)]));
    let text = client.watch(beyond).await.unwrap_err().to_string();
    assert!(text.contains("there is no entry"), "{text}");
}

#[test]
fn loaded_directory_keeps_conditional_writes_and_sessions() {
    let old = Cluster::started(&["--nodes", "1"]);
    save(&old);
    let first = index(&put(&old, None, "first"));
    let second = index(&put(&old, Some(first), "second"));
    assert_eq!(put(&old, Some(first), "refused").status, 412);
    let session = &ask(&old, 1, "POST /v1/sessions", &[], "").headers["outrigger-session"];
    let id = [&format!("Outrigger-Session: {session}"), "Outrigger-Sequence: 1"];
    let count = |cluster| ask(cluster, 1, "POST /v1/submit", &id, "INCR count").body;
    assert_eq!([count(&old), count(&old)], ["1", "1"]);
    let new = Cluster::started(&["--load", &crash(&old)]);
    // Only the state machine of the leader answers queries.
    for node in [1, 3] {
        new.make_leader(node);
        let read = get(&new, "/v1/kv/owner");
        assert_eq!((&*read.body, &read.headers["etag"]), ("second", &format!("\"{second}\"")));
        assert!(index(&read) > 1 << 50, "{read:?}");
        assert_eq!([count(&new), get(&new, "/v1/kv/count").body], ["1", "1"]);
    }
}

/// Loads a directory without a snapshot, then one with a snapshot, then a file.
fn state_survives_three_restores(program: &str, first: &str, command: &str, query: &str) {
    if !is_installed("python3") {
        return;
    }
    let start =
        |flags: &[&str]| Cluster::started(&[flags, &["--", "python3", "-B", program]].concat());
    let state = |cluster: &Cluster| cluster.client(&["query", query]);
    let mut old = start(&["--nodes", "1"]);
    old.client(&["submit", first]);
    for (source, nodes) in [(crash as fn(&Cluster) -> String, "1"), (crash, "1"), (save, "3")] {
        old.client(&["submit", command]);
        let expected = state(&old);
        old = start(&["--nodes", nodes, "--load", &source(&old)]);
        assert_eq!(state(&old), expected);
    }
    old.client(&["submit", command]);
    let expected = state(&old);
    old.make_leader(2);
    assert_eq!(state(&old), expected, "a node that joined later");
    old.control(&["snapshot", "node3"]);
    old.control(&["stop"]);
    old.start(&[]);
    old.make_leader(3);
    assert_eq!(state(&old), expected, "after a restart from its own snapshot");
}

#[test]
fn program_keeps_indexes_and_random_numbers_across_restores() {
    let files = Cluster::new();
    state_survives_three_restores(&write_dice(&files), "roll", "roll", "all");
}

#[test]
fn slow_durable_program_keeps_random_numbers_across_restores() {
    let (create, insert) = ("CREATE TABLE t (a)", "INSERT INTO t VALUES (random())");
    let program = format!("{EXAMPLES}/sqlite.py");
    state_survives_three_restores(&program, create, insert, "SELECT a FROM t");
}

#[test]
fn slow_load_says_why_the_program_cannot_save_its_state() {
    if !is_installed("python3") {
        return;
    }
    let (old, new) = (Cluster::new(), Cluster::new());
    let dice = write_dice(&old);
    old.start(&["--nodes", "1", "--", "python3", &dice]);
    old.client(&["submit", "set"]);
    let load = ["--nodes", "1", "--load", &crash(&old), "--", "python3", &dice];
    new.fails_to_start(&load, "cannot save the loaded state");
    fs::write(&dice, DICE.replace("set()", "'repaired'")).unwrap();
    new.fails_to_start(&[], "upgrade --recompute");
    new.control(&["upgrade", "--recompute"]);
    assert!(new.client(&["query", "all"]).contains("repaired"));
}

#[test]
fn load_that_a_command_breaks_continues_after_restart_and_quarantine() {
    if !is_installed("python3") {
        return;
    }
    let (old, mut new) = (Cluster::new(), Cluster::new());
    let dice = write_dice(&old);
    old.start(&["--nodes", "1", "--", "python3", &dice]);
    old.client(&["submit", "roll"]);
    let expected = old.client(&["query", "all"]);
    let poison = index(&ask(&old, 1, "POST /v1/submit", &[], "fail")).to_string();
    let data = new.directory(1);
    let shows =
        |text: &str| wait_until(text, || run(&["--data", &data, "status"]).1.contains(text));
    new.define(1).new_cluster(&["--load", &crash(&old)]).launch(&["--", "python3", &dice]);
    shows("a bug");
    succeed(&["stop", "--data", &data]);
    assert_eq!(new.node(1).exit_code(), Some(0));
    new.define(1).launch(&["--", "python3", &dice]);
    shows(&format!("outrigger quarantine {poison}"));
    assert_eq!(ask(&new, 1, "POST /v1/submit", &[], "roll").status, 503);
    assert_eq!(get(&new, "/readyz").status, 503);
    assert!(new.client(&["log", &poison]).contains("fail"));
    succeed(&["--data", &data, "quarantine", &poison]);
    assert_eq!(new.client(&["--timeout-ms", "60000", "query", "all"]), expected);
    assert!(index(&ask(&new, 1, "POST /v1/submit", &[], "roll")) > 1 << 50);
    succeed(&["stop", "--data", &data]);
    assert_eq!(new.node(1).exit_code(), Some(0));
}
