//! What clients of etcd expect of its port: probes, deadlines, streams, and answers of any size.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::etcd::{base64, call, connect, events, next, number, post, put, watch};
use crate::harness::cluster::Cluster;
use crate::harness::command::{is_installed, shell};
use crate::harness::plain_http::{Http, ask};
use crate::harness::ports::ETCD;
use crate::harness::wait::wait_until;

/// Sends the head of a request whose body follows in [`send_chunk`].
fn open_stream(cluster: &Cluster, path: &str) -> Http {
    let mut http = connect(cluster, 1);
    let head = format!("POST /v3/{path} HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n");
    http.send(&head).unwrap();
    http
}

fn send_chunk(http: &mut Http, text: &str) {
    http.send(&format!("{:x}\r\n{text}\r\n", text.len())).unwrap();
}

#[test]
fn node_without_a_leader_is_alive_but_not_ready_and_keeps_deadlines() {
    let cluster = Cluster::started(&["--etcd"]);
    put(&cluster, 1, "a", "1");
    let probe = |path: &str| {
        let reply = connect(&cluster, 1).ask(&format!("GET {path}"), &[], "").unwrap();
        (reply.status, reply.body)
    };
    wait_until("it is ready", || probe("/readyz") == (200, "ok\n".to_owned()));
    assert!(probe("/readyz?verbose").1.contains("[+]linearizable_read ok"));
    for node in ["2", "3"] {
        cluster.control(&["stop", node]);
    }
    wait_until("it has no leader", || probe("/health").1.contains("RAFT NO LEADER"));
    for (path, status) in [
        ("/livez", 200),
        ("/health?serializable=true&exclude=NOSPACE", 200),
        ("/readyz", 503),
        ("/readyz?exclude=linearizable_read", 200),
        ("/readyz/serializable_read", 200),
        ("/readyz/linearizable_read", 503),
        ("/readyz/other", 404),
    ] {
        assert_eq!(probe(path).0, status, "{path}");
    }
    let read = |headers: &[&str], serializable: bool| {
        let range = json!({"key": base64("a"), "serializable": serializable});
        post(&mut connect(&cluster, 1), "kv/range", headers, &range).1
    };
    assert_eq!(read(&[], true)["count"], "1");
    assert_eq!(read(&["Grpc-Metadata-hasleader: true"], true)["message"], "etcdserver: no leader");
    let began = Instant::now();
    let late = read(&["Grpc-Timeout: 50m"], false);
    assert!(late["code"] == 4 || late["code"] == 14, "{late}");
    assert!(began.elapsed() < Duration::from_secs(2), "it has waited for its own time limit");
    let check = format!(
        "head -c 5 /dev/zero | curl -s --noproxy '*' --http2-prior-knowledge --data-binary @- \
         -H content-type:application/grpc http://{}/grpc.health.v1.Health/Check | od -An -tu1",
        cluster.address(1, ETCD)
    );
    if is_installed("curl") {
        let serving = shell(cluster.root(), &check);
        assert_eq!(serving.split_whitespace().collect::<String>(), "0000281");
    }
}

#[test]
fn only_a_web_page_needs_a_known_host_name() {
    let cluster = Cluster::started(&["--etcd", "--nodes=1"]);
    put(&cluster, 1, "a", "1");
    for (origin, status) in [("", 200), ("Origin: http://store.example:2379\r\n", 403)] {
        let mut http = connect(&cluster, 1);
        let head = "POST /v3/kv/range HTTP/1.1\r\nHost: store.example:2379\r\nContent-Length: 14";
        http.send(&format!("{head}\r\n{origin}\r\n{{\"key\":\"YQ==\"}}")).unwrap();
        assert_eq!(http.reply().unwrap().status, status, "{origin}");
    }
}

#[test]
fn requests_of_a_json_stream_are_answered_while_it_is_open() {
    let cluster = Cluster::started(&["--etcd", "--nodes=1"]);
    let lease = call(&cluster, 1, "lease/grant", &json!({"TTL": 600}))["ID"].clone();
    let (mut stream, request) = (open_stream(&cluster, "lease/keepalive"), json!({"ID": lease}));
    send_chunk(&mut stream, &request.to_string());
    assert!(stream.reply().unwrap().body.contains(r#""TTL":"600""#));
    for part in request.to_string().split_inclusive(':') {
        send_chunk(&mut stream, part);
    }
    assert_eq!(next(&mut stream)["result"]["TTL"], "600");
}

#[test]
fn refused_watch_ends_no_other_and_progress_never_overtakes_an_event() {
    let cluster = Cluster::started(&["--etcd", "--nodes=1"]);
    let large = "x".repeat(100_000);
    let written: Vec<_> = (0..40).map(|_| put(&cluster, 1, "a", &large)).collect();
    let create = |key: &str| {
        json!({"create_request": {"key": base64(key), "start_revision": written[0]}}).to_string()
    };
    let (mut stream, progress) = (open_stream(&cluster, "watch"), r#"{"progress_request": {}}"#);
    send_chunk(&mut stream, &[&create("a"), progress, &create(&"k".repeat(9_000))].concat());
    assert!(stream.reply().unwrap().body.contains("created"));
    std::thread::scope(|threads| {
        let writer = threads.spawn(|| (0..100).map(|_| put(&cluster, 1, "a", "y")).max());
        let (mut seen, mut told, mut refusals) = (0, 0, 0);
        while seen < 140 || told == 0 || refusals == 0 {
            let answer = next(&mut stream)["result"].take();
            for event in answer["events"].as_array().into_iter().flatten() {
                assert!(number(&event["kv"]["mod_revision"]) > told, "{told} was told before");
                seen += 1;
            }
            if answer["canceled"] == true {
                refusals += 1;
            } else if answer["events"].is_null() {
                told = number(&answer["header"]["revision"]);
            }
            send_chunk(&mut stream, progress);
        }
        assert!(writer.join().unwrap() >= Some(told));
    });
}

#[test]
fn observer_gets_each_value_of_the_leader() {
    let cluster = Cluster::started(&["--etcd", "--nodes=1"]);
    let lease = call(&cluster, 1, "lease/grant", &json!({"TTL": 600}))["ID"].clone();
    let campaign = json!({"name": base64("e"), "lease": lease});
    let leader = call(&cluster, 1, "election/campaign", &campaign)["leader"].clone();
    let mut observer = connect(&cluster, 1);
    post(&mut observer, "election/observe", &[], &json!({"name": base64("e")}));
    let proclaim = json!({"leader": leader, "value": "eA=="});
    std::thread::scope(|threads| {
        for _ in 0..4 {
            threads.spawn(|| {
                (0..10).for_each(|_| drop(call(&cluster, 1, "election/proclaim", &proclaim)));
            });
        }
    });
    for version in 2..=41 {
        assert_eq!(number(&next(&mut observer)["result"]["kv"]["version"]), version);
    }
}

#[test]
fn long_answer_is_of_one_revision_while_the_history_moves_on() {
    let cluster = Cluster::started(&["--etcd", "--nodes=1"]);
    let (keys, value) = (["k/a", "k/b", "k/c", "k/d", "k/e", "k/f"], base64(&"x".repeat(900_000)));
    for key in keys {
        call(&cluster, 1, "kv/put", &json!({"key": base64(key), "value": value}));
    }
    let ends = ["k/", "k/z"].map(|key| json!({"request_put": {"key": base64(key)}}));
    let (is_done, range) =
        (AtomicBool::new(false), json!({"key": base64("k/"), "range_end": base64("k0")}));
    let change = || {
        let revision =
            call(&cluster, 1, "kv/txn", &json!({"success": ends}))["header"]["revision"].take();
        call(&cluster, 1, "kv/compaction", &json!({"revision": revision}));
    };
    change();
    let answers = std::thread::scope(|threads| {
        threads.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                change();
            }
        });
        let twice = json!({"success": [{"request_range": range}, {"request_range": range}]});
        let answers = [("kv/range", &range), ("kv/txn", &twice)]
            .map(|(path, body)| post(&mut connect(&cluster, 1), path, &[], body).1);
        is_done.store(true, Ordering::Relaxed);
        answers
    });
    let [alone, txn] = &answers;
    let nested = |place: usize| (&txn["responses"][place]["response_range"], txn);
    for (found, answer) in [(alone, alone), nested(0), nested(1)] {
        let pairs: &[Value] = found["kvs"].as_array().unwrap();
        assert_eq!((pairs.len(), &found["count"]), (8, &json!("8")));
        assert!(pairs[1..7].iter().all(|pair| pair["value"] == value));
        assert!([0, 7].iter().all(|&it| pairs[it]["mod_revision"] == answer["header"]["revision"]));
    }
    if is_installed("etcdctl") {
        let get =
            format!("etcdctl --endpoints {} get --prefix k/ | wc -c", cluster.address(1, ETCD));
        assert_eq!(shell(cluster.root(), &get).trim(), "5400039");
    }
}

#[test]
fn watch_of_a_quiet_key_outlasts_the_history() {
    let cluster = Cluster::started(&["--etcd", "--nodes=1"]);
    cluster.control(&["history", "--limit-mib", "1"]);
    let mut quiet = connect(&cluster, 1);
    post(&mut quiet, "watch", &[], &json!({"create_request": {"key": base64("quiet")}}));
    let (first, large) = (put(&cluster, 1, "loud", ""), "x".repeat(700_000));
    std::thread::scope(|threads| {
        for _ in 0..16 {
            threads.spawn(|| ask(&cluster, 1, "PUT /v1/kv/loud", &[], &large));
        }
    });
    let revision = put(&cluster, 1, "quiet", "1");
    assert_eq!(number(&events(&mut quiet, 1)[0]["kv"]["mod_revision"]), revision);

    assert!(!cluster.control(&["status"]).contains("outrigger history"));
    assert_eq!(next(&mut watch(&cluster, 1, first))["result"]["canceled"], true);
    cluster.until_told(&["status"], "To keep more: outrigger history --limit-mib 4");
    cluster.control(&["history", "--limit-mib", "4"]);
    wait_until("the warning is gone", || {
        !cluster.control(&["status"]).contains("outrigger history")
    });
}
