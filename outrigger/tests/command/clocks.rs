//! Nodes whose clock is wrong. These tests need libfaketime.

use std::fs;
use std::path::PathBuf;
use std::time::UNIX_EPOCH;

use serde_json::Value;

use crate::harness::cluster::Cluster;
use crate::harness::command::{skip, succeed};
use crate::harness::plain_http::{ask, body};
use crate::harness::settings::LOYAL;
use crate::harness::wait::wait_until;

/// Returns the variables with which the clock of a node follows [`set_clock`].
fn fake_clock(cluster: &Cluster) -> Option<[(&'static str, PathBuf); 4]> {
    let directories = fs::read_dir("/usr/lib").unwrap().flatten();
    let mut places = directories.map(|found| found.path().join("faketime/libfaketimeMT.so.1"));
    let Some(library) = places.find(|place| place.exists()) else {
        skip("libfaketime is not installed");
        return None;
    };
    set_clock(cluster, "+0");
    Some([
        ("LD_PRELOAD", library),
        ("FAKETIME_TIMESTAMP_FILE", cluster.path("offset").into()),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".into()),
        ("FAKETIME_CACHE_DURATION", "1".into()),
    ])
}

fn set_clock(cluster: &Cluster, offset: &str) {
    fs::write(cluster.path("offset.new"), offset).unwrap();
    fs::rename(cluster.path("offset.new"), cluster.path("offset")).unwrap();
}

/// Returns how many whole hours the time of a new entry is from the true time.
fn error_hours(cluster: &Cluster, node: usize) -> u64 {
    let json = |text: &str| serde_json::from_str::<Value>(text.lines().next().unwrap()).unwrap();
    let index = json(&cluster.succeed(node, &["--output=json", "put", "k", "v"]))["index"].clone();
    let mut log = (false, String::new());
    wait_until("the entry is in the log", || {
        log = cluster.ask(node, &["--output=json", "log", &index.to_string()]);
        log.0 && log.1.contains("time_ms")
    });
    let time_s = json(&log.1)["time_ms"].as_u64().unwrap() / 1_000;
    (time_s.abs_diff(UNIX_EPOCH.elapsed().unwrap().as_secs()) + 1_800) / 3_600
}

#[tokio::test]
async fn time_does_not_follow_a_leader_with_a_wrong_clock() {
    let mut cluster = Cluster::form(3, LOYAL).await;
    let Some(variables) = fake_clock(&cluster) else { return };
    cluster.node(2).shut_down();
    cluster.define(2).launch_with(&[], &variables);
    for (offset, side) in [("+1d", "ahead of"), ("-1d", "behind")] {
        set_clock(&cluster, offset);
        let warning = format!("the clock of node2 is 86400 s {side} the cluster's time");
        wait_until("node2 is named", || cluster.succeed(1, &["status"]).contains(&warning));
        cluster.make_leader(2);
        assert_eq!(error_hours(&cluster, 2), 0, "{offset}");
    }
    wait_until("the metric names node2", || {
        body(&cluster, 1, "/metrics").contains("name=\"node2\"} -86")
    });
    wait_until("the log names node2", || cluster.log(1).contains("the clock of node2 is"));
}

#[tokio::test]
async fn time_that_is_a_year_ahead_comes_back_also_from_a_backup() {
    let mut cluster = Cluster::new();
    let Some(variables) = fake_clock(&cluster) else { return };
    set_clock(&cluster, "+365d");
    cluster.define(1).new_cluster(&[]).launch_with(&["--bootstrap", "now"], &variables);
    cluster.until_voters(1, 1).await;
    assert_eq!(error_hours(&cluster, 1), 365 * 24, "the only voter is its own majority");
    let backup = &cluster.path("backup");
    succeed(&["save", backup, "--data", &cluster.directory(1)]);
    set_clock(&cluster, "+0");
    cluster.define(2).new_cluster(&["--load", backup]).launch(&[]);
    for node in [1, 2] {
        wait_until("the time is set back", || cluster.log(node).contains("is set back"));
        cluster.node(node).shut_down();
        cluster.define(node).launch(&[]);
        cluster.until_voters(node, 1).await;
        assert_eq!(error_hours(&cluster, node), 0, "node {node}");
    }
}

#[tokio::test]
async fn step_of_the_clocks_counts_against_no_key_and_no_session() {
    let mut cluster = Cluster::new();
    let Some(variables) = fake_clock(&cluster) else { return };
    cluster.member(1).launch_with(&[], &variables);
    // A time to live needs a lower level than a step does.
    cluster.founder_has_its_level().await;
    cluster.succeed(1, &["put", "--ttl", "600s", "leader", "pg1"]);
    let opened = ask(&cluster, 1, "POST /v1/sessions", &[], "").body;
    let session = serde_json::from_str::<Value>(&opened).unwrap()["session"].take();
    set_clock(&cluster, "+1d");
    wait_until("the time has stepped", || error_hours(&cluster, 1) == 24);
    cluster.succeed(1, &["put", "--ttl", "1s", "short", "1"]);
    wait_until("keys still end", || !cluster.ask(1, &["get", "short"]).0);
    assert_eq!(cluster.succeed(1, &["get", "leader"]), "pg1");
    let renew = format!("PUT /v1/sessions/{}", session.as_str().unwrap());
    assert_eq!(ask(&cluster, 1, &renew, &[], "").status / 100, 2);
}
