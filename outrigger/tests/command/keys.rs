//! Times to live and watches of keys, without the etcd port.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use crate::harness::cluster::Cluster;
use crate::harness::command::{expect_outputs, outrigger};
use crate::harness::plain_http::{Http, ask};

/// Returns the text up to the end of the next event with data.
fn next_event(stream: &mut Http) -> String {
    std::iter::repeat_with(|| stream.chunk().unwrap()).find(|text| text.contains("data: ")).unwrap()
}

#[test]
fn key_with_a_ttl_ends_and_a_watch_by_http_sees_it() {
    // The first command of a new cluster may come before its level.
    let cluster = Cluster::started(&["--nodes", "1"]);
    let put = ask(&cluster, 1, "PUT /v1/kv/a/1?ttl_ms=300", &["If-None-Match: *"], "<b>\n");
    assert_eq!(put.status, 204, "{}", put.body);
    let index = &put.headers["outrigger-index"];
    cluster.client(&["put", "b", "other"]);
    let mut stream = Http::connect(&cluster, 1).unwrap();
    stream.ask(&format!("GET /v1/watch?prefix=a/&from={index}"), &[], "").unwrap();
    let mut text = next_event(&mut stream);
    let change = r#"{"changes":[{"key":"a/1","op":"put","value":"<b>\n"}]"#;
    assert!(text.starts_with(&format!("id: {index}\ndata: {change}")), "{text}");
    while !text.contains(r#"[{"key":"a/1","op":"delete"}]"#) {
        text = next_event(&mut stream);
    }
    assert_eq!(ask(&cluster, 1, "GET /v1/kv/a/1", &[], "").status, 404);
    for line in ["PUT /v1/kv/a?ttl_ms=0", "GET /v1/watch?key=a&prefix=a", "GET /v1/watch?key="] {
        assert_eq!(ask(&cluster, 1, line, &[], "").status, 400, "{line}");
    }
    expect_outputs(
        cluster.root(),
        &[
            ("outrigger --data data put --ttl 1h k v", "Success! Set \"k\" to: \"v\" (for 1h)"),
            ("outrigger --data data log", "(binary) PUT k v; EXPIRE k 3600000 ms"),
            ("outrigger --data data put k v --ttl 1h", "--ttl is stored as a part of the value"),
            ("outrigger --data data get k", "v --ttl 1h"),
            ("outrigger --data data put --ttl 30 k v", "write a unit"),
            ("outrigger --data data put --ttl 0s k v", "must be 1 to"),
            ("outrigger --data data effects", "has no effects"),
        ],
    );
}

#[test]
fn edit_keeps_the_time_to_live_and_refuses_a_key_that_has_changed() {
    let cluster = Cluster::started(&["--nodes", "1"]);
    let edit = |key: &str, index: &str| {
        let body = format!(r#"{{"op":"edit","key":"{key}","value":"new","index":{index}}}"#);
        ask(&cluster, 1, "POST /v1/kv", &["Content-Type: application/json"], &body)
    };
    for (key, parameters, expires) in [("plain", "", false), ("timed", "?ttl_ms=3600000", true)] {
        let put = ask(&cluster, 1, &format!("PUT /v1/kv/{key}{parameters}"), &[], "old");
        let index = &put.headers["outrigger-index"];
        let expires = format!(r#""expires":{expires}"#);
        assert!(edit(key, index).body.contains(&expires));
        let again = edit(key, index);
        assert!((400..500).contains(&again.status), "{}", again.body);
        let now = ask(&cluster, 1, &format!("GET /v1/kv/{key}"), &[], "");
        assert_eq!(now.body, "new");
        assert!(edit(key, now.headers["etag"].trim_matches('"')).body.contains(&expires));
    }
    let log = cluster.client(&["log"]);
    assert!(log.contains("(binary) etcd txn [put timed new"), "{log}");
}

#[test]
fn watch_of_the_command_continues_over_a_killed_leader() {
    let cluster = Cluster::started(&[]);
    cluster.client(&["put", "before", "1"]);
    let refused = "outrigger --data data watch --prefix --from 1";
    expect_outputs(cluster.root(), &[(refused, "knows its changes only from index")]);
    let from = &ask(&cluster, 1, "PUT /v1/kv/k1", &[], "a b").headers["outrigger-index"];
    let words = ["--data", &cluster.data(), "watch", "--prefix", "k", "--from", from];
    let mut watch = outrigger().args(words).stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(watch.stdout.take().unwrap()).lines();
    let mut lines = lines.map(|line| line.unwrap().split_once(' ').unwrap().1.to_owned());
    let first = lines.next();
    cluster.control(&["kill", "leader"]);
    for words in [&["put", "other", "1"][..], &["incr", "k2"], &["del", "k1"]] {
        cluster.client(words);
    }
    let all: Vec<_> = first.into_iter().chain(lines.take(2)).collect();
    watch.kill().unwrap();
    watch.wait().unwrap();
    assert_eq!(all, ["put k1 a b", "put k2 1", "delete k1"]);
}
