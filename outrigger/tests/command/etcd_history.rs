//! Revisions that clients of etcd remember: the limit of the history, a restore, and an import.

use serde_json::{Value, json};

use super::etcd::{base64, call, connect, events, next, number, post, put, watch};
use crate::harness::cluster::Cluster;
use crate::harness::command::{fail, succeed};
use crate::harness::plain_http::ask;
use crate::harness::ports::{ETCD, HTTP};
use crate::harness::wait::wait_until;

fn history(cluster: &Cluster) -> Value {
    serde_json::from_str(&cluster.control(&["--output=json", "history"])).unwrap()
}

#[test]
fn limit_of_the_history_is_raised_once_and_then_is_the_operators() {
    let cluster = Cluster::started(&["--etcd"]);
    put(&cluster, 1, "a", "1");
    wait_until("the leader raises it", || {
        history(&cluster)["limit_bytes"].as_u64() > Some(32 << 20)
    });
    cluster.refuses(&["history", "--limit-mib", "0"], "not in 1..=");
    cluster.control(&["history", "--limit-mib", "32"]);
    cluster.control(&["stop"]);
    cluster.start(&[]);
    let revision = put(&cluster, 2, "a", "2");
    let found = history(&cluster);
    assert_eq!((&found["limit_bytes"], &found["revision"]), (&json!(32 << 20), &json!(revision)));
}

#[test]
fn history_counts_towards_the_quota_until_it_is_compacted() {
    let cluster = Cluster::started(&["--etcd", "--nodes=1", "--raft-flags=--quota-mib 8"]);
    cluster.control(&["history", "--limit-mib", "64"]);
    put(&cluster, 1, "a", "");
    let large = "x".repeat(1_000_000);
    wait_until("one key fills it", || ask(&cluster, 1, "PUT /v1/kv/a", &[], &large).status == 507);
    let alarms = || call(&cluster, 1, "maintenance/alarm", &json!({}))["alarms"].clone();
    wait_until("the alarm is listed", || alarms()[0]["alarm"] == "NOSPACE");
    let revision = history(&cluster)["revision"].clone();
    call(&cluster, 1, "kv/compaction", &json!({"revision": revision}));
    wait_until("there is room", || ask(&cluster, 1, "PUT /v1/kv/a", &[], "1").status == 204);
    wait_until("the alarm has ended", || alarms().is_null());
}

#[test]
fn operator_chooses_the_first_index_after_a_backup() {
    let (cluster, loaded) = (Cluster::started(&["--etcd", "--nodes=1"]), Cluster::new());
    let (old, backup) = (put(&cluster, 1, "a", "1"), cluster.path("backup"));
    cluster.control(&["save", &backup]);
    let flags = |first| ["--etcd", "--load", &backup, "--first-index", first];
    Cluster::new().fails_to_start(&flags("2"), "--first-index");
    loaded.start(&flags("1000000000"));
    assert!((1_000_000_000..1_000_001_000).contains(&put(&loaded, 3, "b", "2")));
    assert_eq!(next(&mut watch(&loaded, 2, old + 1))["result"]["canceled"], true);
}

/// Our own port stands for etcd.
#[test]
fn import_keeps_revisions_versions_and_leases() {
    let (source, loaded) = (Cluster::started(&["--etcd", "--nodes=1"]), Cluster::new());
    let lease = call(&source, 1, "lease/grant", &json!({"TTL": 600}))["ID"].clone();
    call(&source, 1, "kv/put", &json!({"key": "AP8=", "lease": lease}));
    let puts = (0..100).map(|key| json!({"request_put": {"key": base64(&key.to_string())}}));
    call(&source, 1, "kv/txn", &json!({"success": puts.collect::<Vec<_>>()}));
    let last = put(&source, 1, "7", &"x".repeat(5_000));
    let (url, file) = (format!("http://{}", source.address(1, ETCD)), source.path("imported"));
    fail(&["import-etcd", "localhost", &file], "must be http://HOST:PORT");
    fail(&["import-etcd", &format!("http://{}", source.address(1, HTTP)), &file], "127.0.0.1");
    assert!(succeed(&["import-etcd", &url, &file]).contains("keys: 101, leases: 1"));
    fail(&["import-etcd", &url, &file], "exists");

    loaded.start(&["--etcd", "--load", &file]);
    let all = |cluster| call(cluster, 1, "kv/range", &json!({"key": "AA==", "range_end": "AA=="}));
    assert_eq!(all(&loaded)["kvs"], all(&source)["kvs"]);
    let before = json!({"key": base64("7"), "revision": last});
    assert_eq!(post(&mut connect(&loaded, 1), "kv/range", &[], &before).1["code"], 11);
    let mut changes = watch(&loaded, 3, 0);
    call(&loaded, 2, "lease/revoke", &json!({"ID": lease}));
    let deleted = events(&mut changes, 1).remove(0);
    assert!(deleted["kv"]["key"] == "AP8=" && number(&deleted["kv"]["mod_revision"]) > last);
}
