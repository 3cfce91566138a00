//! The etcd port, with JSON as Patroni uses it.

use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};

use crate::harness::cluster::Cluster;
use crate::harness::command::fail;
use crate::harness::plain_http::{Http, ask};
use crate::harness::ports::ETCD;
use crate::harness::wait::wait_until;

pub(super) fn base64(text: &str) -> String {
    BASE64_STANDARD.encode(text)
}

pub(super) fn connect(cluster: &Cluster, node: usize) -> Http {
    Http::at(cluster.port(node, ETCD)).unwrap()
}

pub(super) fn post(http: &mut Http, path: &str, headers: &[&str], body: &Value) -> (u16, Value) {
    let mut reply = http.ask(&format!("POST /v3/{path}"), headers, &body.to_string()).unwrap();
    let is_in_parts = reply.headers.contains_key("transfer-encoding") && path.starts_with("kv/");
    let parts = std::iter::from_fn(|| is_in_parts.then(|| http.chunk().unwrap()));
    reply.body.extend(parts.take_while(|part| !part.is_empty()));
    (reply.status, serde_json::from_str(&reply.body).unwrap())
}

/// Repeats the call while there is no leader.
pub(super) fn call(cluster: &Cluster, node: usize, path: &str, body: &Value) -> Value {
    let mut answer = (0, Value::Null);
    wait_until(path, || {
        answer = post(&mut connect(cluster, node), path, &[], body);
        answer.0 != 503
    });
    assert_eq!(answer.0, 200, "{}", answer.1);
    answer.1
}

pub(super) fn number(value: &Value) -> u64 {
    value.as_str().unwrap().parse().unwrap()
}

pub(super) fn put(cluster: &Cluster, node: usize, key: &str, value: &str) -> u64 {
    let answer =
        call(cluster, node, "kv/put", &json!({"key": base64(key), "value": base64(value)}));
    number(&answer["header"]["revision"])
}

/// Watches all keys. 0: from now on.
pub(super) fn watch(cluster: &Cluster, node: usize, from: u64) -> Http {
    let mut http = connect(cluster, node);
    let create =
        json!({"create_request": {"key": "AA==", "range_end": "AA==", "start_revision": from}});
    assert_eq!(post(&mut http, "watch", &[], &create).1["result"]["created"], true);
    http
}

pub(super) fn next(watch: &mut Http) -> Value {
    serde_json::from_str(&watch.chunk().unwrap()).unwrap()
}

pub(super) fn events(watch: &mut Http, count: usize) -> Vec<Value> {
    let mut events = Vec::new();
    while events.len() < count {
        events.extend(next(watch)["result"]["events"].as_array().unwrap().clone());
    }
    events
}

fn revisions(events: &[Value]) -> Vec<u64> {
    events.iter().map(|event| number(&event["kv"]["mod_revision"])).collect()
}

#[test]
fn all_interfaces_and_nodes_see_one_store_and_a_lease_ends_by_itself() {
    let cluster = Cluster::started(&["--etcd"]);
    wait_until("all members have their URL", || {
        let members = call(&cluster, 2, "cluster/member/list", &json!({}))["members"].to_string();
        (1..=3)
            .all(|node| members.contains(&format!("http://127.0.0.1:{}", cluster.port(node, ETCD))))
    });
    cluster.client(&["put", "plain", "1"]);
    let found = call(&cluster, 3, "kv/range", &json!({"key": base64("plain")}));
    assert_eq!((&found["kvs"][0]["value"], &found["count"]), (&json!("MQ=="), &json!("1")));
    for round in 0..20 {
        let revision = put(&cluster, 2, "own", &round.to_string());
        let found =
            call(&cluster, 2, "kv/range", &json!({"key": base64("own"), "serializable": true}));
        assert_eq!(number(&found["kvs"][0]["mod_revision"]), revision, "a node has its own writes");
    }
    assert_eq!(cluster.client(&["get", "own"]), "19\n");
    let mut watch = watch(&cluster, 3, 0);
    let lease = call(&cluster, 1, "lease/grant", &json!({"TTL": 3}))["ID"].clone();
    let take = json!({
        "compare": [{"target": "CREATE", "create_revision": "0", "key": base64("leader")}],
        "success": [{"request_put": {"key": base64("leader"), "value": "bjE=", "lease": lease}}],
    });
    assert_eq!(call(&cluster, 2, "kv/txn", &take)["succeeded"], true);
    let is_leader = |event: &Value| event["kv"]["key"] == base64("leader");
    let mut changes = std::iter::repeat_with(|| events(&mut watch, 1)).flatten().filter(is_leader);
    assert_eq!(changes.next().unwrap()["kv"]["lease"], lease);
    assert_eq!(changes.next().unwrap()["type"], "DELETE");
    let renewed = call(&cluster, 2, "lease/keepalive", &json!({"ID": lease}));
    assert_eq!((&renewed["result"]["ID"], renewed["result"].get("TTL")), (&lease, None));
}

#[test]
fn largest_value_passes_each_way_and_a_snapshot() {
    let cluster = Cluster::started(&["--etcd"]);
    cluster.make_leader(1);
    let largest = "x".repeat(1536 << 10);
    let write = |value: &str| ask(&cluster, 2, "PUT /v1/kv/big", &[], value);
    let first = put(&cluster, 3, "big", &largest);
    assert_eq!((write(&largest).status, write(&format!("{largest}!")).status), (204, 413));
    let mut watch = connect(&cluster, 2);
    let from = json!({"key": base64("big"), "start_revision": first + 1, "prev_kv": true});
    post(&mut watch, "watch", &[], &json!({"create_request": from}));
    let change = events(&mut watch, 1).remove(0);
    assert!(["kv", "prev_kv"].iter().all(|it| change[it]["value"] == base64(&largest)));
    assert!(cluster.client(&["list", "big"]).contains(&largest));
    assert!(cluster.client(&["log"]).contains("PUT big xxx"));

    let (loaded, backup) = (Cluster::new(), cluster.path("backup"));
    cluster.control(&["save", &backup]);
    loaded.start(&["--nodes", "1", "--load", &backup]);
    assert!(loaded.client(&["get", "big"]).trim_end() == largest);
}

#[test]
fn more_long_ranges_than_a_node_reads_at_a_time_all_end() {
    // Without optimisation, each step waits long for the JSON of all others, and a scan ends after 30 s
    // without one. So the pairs are just too large for a short answer, and take a single step.
    let patient = "--raft-flags=--request-timeout-ms 60000";
    let cluster = Cluster::started(&["--etcd", "--nodes=1", patient]);
    for key in ["a", "b", "c"] {
        put(&cluster, 1, key, &"x".repeat(176_000));
    }
    let all = json!({"key": "AA==", "range_end": "AA==", "sort_target": "VALUE"});
    std::thread::scope(|threads| {
        for _ in 0..20 {
            threads.spawn(|| assert_eq!(call(&cluster, 1, "kv/range", &all)["count"], "3"));
        }
    });
}

#[test]
fn watch_continues_over_a_killed_leader_and_a_restart_and_is_told_of_a_compaction() {
    let cluster = Cluster::started(&["--etcd"]);
    let first = put(&cluster, 1, "a", "0");
    let mut open = watch(&cluster, 2, first);
    cluster.control(&["kill", "node1"]);
    let last = (1..5).map(|round| put(&cluster, 3, "a", &round.to_string())).max().unwrap();
    let mut seen = events(&mut open, 5);
    while revisions(&seen).last() != Some(&last) {
        seen.extend(events(&mut open, 1));
    }
    let versions: Vec<_> = seen.iter().map(|event| number(&event["kv"]["version"])).collect();
    assert_eq!(versions, (1..).take(seen.len()).collect::<Vec<_>>());
    cluster.control(&["stop"]);
    assert_eq!(next(&mut open)["error"]["grpc_code"], 14);
    cluster.start(&[]);
    assert_eq!(events(&mut watch(&cluster, 1, first), seen.len()), seen);
    // A follower acknowledges a compaction before its own store has applied it.
    for node in [1, 2, 3].repeat(3) {
        let last = put(&cluster, node, "a", "later");
        call(&cluster, node, "kv/compaction", &json!({"revision": last}));
        let mut late = watch(&cluster, node, last - 1);
        assert_eq!(next(&mut late)["result"]["compact_revision"], last.to_string(), "node {node}");
        assert_eq!(late.chunk().unwrap(), "", "the stream ends");
    }
}

/// Found with Patroni, which discards an answer whose term is lower than one that it knows.
#[test]
fn follower_has_each_revision_that_it_has_told() {
    let cluster = Cluster::started(&["--etcd"]);
    cluster.make_leader(1);
    let key = base64("k");
    std::thread::scope(|scope| {
        let writer = || scope.spawn(|| (0..200).for_each(|_| _ = put(&cluster, 1, "k", "v")));
        let writers = [writer(), writer(), writer()];
        let mut http = connect(&cluster, 2);
        let mut revision_of = |path, body: Value| {
            let mut answer = (0, Value::Null);
            wait_until(path, || {
                answer = post(&mut http, path, &[], &body);
                answer.0 != 503
            });
            assert_eq!(answer.0, 200, "{body}: {}", answer.1);
            number(&answer.1["header"]["revision"])
        };
        while !writers.iter().all(std::thread::ScopedJoinHandle::is_finished) {
            let told = revision_of("kv/range", json!({"key": key}));
            let at_it = json!({"key": key, "serializable": true, "revision": told});
            assert!(revision_of("kv/range", at_it) >= told);
            let told = revision_of("kv/range", json!({"key": key}));
            assert!(revision_of("maintenance/status", json!({})) >= told);
        }
    });
}

#[test]
fn term_does_not_fall_in_a_restart_without_a_leader() {
    let cluster = Cluster::started(&["--etcd"]);
    let term = |answer: Value| number(&answer["header"]["raft_term"]);
    let before = term(call(&cluster, 3, "kv/put", &json!({"key": "YQ=="})));
    for words in [["kill", "node1"], ["kill", "node2"], ["kill", "node3"], ["start", "node3"]] {
        cluster.control(&words);
    }
    wait_until("the node listens", || Http::at(cluster.port(3, ETCD)).is_ok());
    assert!(before > 1 && term(call(&cluster, 3, "cluster/member/list", &json!({}))) >= before);
}

#[test]
fn slow_watcher_that_does_not_read_holds_up_nobody_and_then_gets_everything() {
    let cluster = Cluster::started(&["--etcd", "--nodes", "1"]);
    let (mut slow, value) = (watch(&cluster, 1, 0), "x".repeat(900_000));
    // More than the sockets and the memory of the node hold, and less than the history.
    let put = |key| ask(&cluster, 1, &format!("PUT /v1/kv/{key}"), &[], &value);
    let index = |key| put(key).headers["outrigger-index"].parse().unwrap();
    let (written, mut seen): (Vec<u64>, Vec<u64>) = ((0..20).map(index).collect(), Vec::new());
    while seen.len() < written.len() {
        match slow.chunk() {
            Ok(line) => {
                let answer: Value = serde_json::from_str(&line).unwrap();
                seen.extend(revisions(answer["result"]["events"].as_array().unwrap()));
            }
            // On a slow machine, it has not read for 30 s, and was disconnected.
            Err(_) => slow = watch(&cluster, 1, seen.last().map_or(written[0], |last| last + 1)),
        }
    }
    assert_eq!(seen, written);
}

#[test]
fn invalid_calls_get_the_errors_of_etcd_and_the_connection_stays() {
    let cluster = Cluster::started(&["--etcd", "--nodes", "1"]);
    let mut http = connect(&cluster, 1);
    let many = vec![json!({"request_range": {"key": "YQ=="}}); 129];
    for (path, body, status, code, text) in [
        ("kv/put", json!({}), 400, 3, "etcdserver: key is not provided"),
        ("kv/put", json!({"key": "a b"}), 400, 3, "key: must be base64"),
        (
            "kv/put",
            json!({"key": "YQ==", "lease": 7}),
            404,
            5,
            "etcdserver: requested lease not found",
        ),
        (
            "kv/put",
            json!({"key": "YQ==", "value": "eHh4".repeat(530_000)}),
            400,
            3,
            "request is too large",
        ),
        (
            "kv/range",
            json!({"key": "YQ==", "revision": 1_000_000}),
            400,
            11,
            "is a future revision",
        ),
        ("kv/txn", json!({"success": many}), 400, 3, "too many operations"),
        ("auth/authenticate", json!({"name": "a", "password": "b"}), 412, 9, "is not enabled"),
        ("auth/user/add", json!({}), 501, 12, "outrigger token"),
        ("cluster/member/add", json!({}), 501, 12, "--join"),
        ("kv/nothing", json!({}), 404, 5, "no such path"),
    ] {
        let (got, error) = post(&mut http, path, &[], &body);
        assert_eq!((got, &error["code"]), (status, &json!(code)), "{path}: {error}");
        assert!(error["error"].as_str().unwrap().contains(text), "{path}: {error}");
    }
    assert_eq!(
        post(&mut http, "kv/put", &["Origin: https://other.example"], &json!({"key": "YQ=="})).0,
        403
    );
    assert_eq!(
        post(&mut http, "kv/put", &[], &json!({"key": "/wA=", "field_of_tomorrow": 1})).0,
        200
    );
    assert!(http.ask("GET /version", &[], "{}").unwrap().body.contains(r#""etcdcluster":"3.5.0""#));
    assert_eq!(http.ask("GET /health", &[], "").unwrap().body, r#"{"health":"true","reason":""}"#);
    let as_grpc = ["Content-Type: application/grpc", "Origin: https://other.example"];
    let refused = http.ask("POST /etcdserverpb.KV/Range", &as_grpc, "").unwrap();
    assert_eq!(refused.headers["grpc-status"], "7", "a web page can send this type, too");
    fail(&["dev", "--etcd", "--", "python3", "counter.py"], "--etcd needs the key-value store");
}

/// Found in rolling upgrades: etcdctl came back during a change of the leader, and gave up its watch.
#[test]
fn new_watch_that_needs_a_leader_waits_for_an_election() {
    let cluster = Cluster::started(&["--etcd"]);
    put(&cluster, 1, "a", "1");
    for node in ["2", "3"] {
        cluster.control(&["stop", node]);
    }
    wait_until("node 1 has no leader", || {
        let status = ask(&cluster, 1, "GET /v1/status", &[], "").body;
        serde_json::from_str::<Value>(&status).unwrap().get("leader") == Some(&Value::Null)
    });
    let (began, create) = (Instant::now(), json!({"create_request": {"key": base64("a")}}));
    let (_, answer) = post(&mut connect(&cluster, 1), "watch", &["hasleader: true"], &create);
    assert!(answer.to_string().contains("etcdserver: no leader"), "{answer}");
    assert!(began.elapsed() > Duration::from_secs(1), "it was refused at once");
}
