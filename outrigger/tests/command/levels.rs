//! Levels with real processes: the raise, and directories that a later release has written.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use protocol::level::{FLOOR, KNOWN};
use raft::command::{Command, Kind};
use raft::consensus::{Entry, LogId, Payload, Persist};
use raft::snapshots::storage::{self, Store};
use raft::wal::{Options, RealDisk, Wal};

use super::releases::start_node;
use crate::harness::cluster::Cluster;
use crate::harness::command::{expect_outputs, is_installed, run};
use crate::harness::plain_http::ask;
use crate::harness::wait::wait_until;

pub(crate) fn wait_for_level(cluster: &Cluster, node: usize) {
    let line = format!("\noutrigger_level {KNOWN}\n");
    wait_until("the level is raised", || {
        ask(cluster, node, "GET /metrics", &[], "").body.contains(&line)
    });
}

fn one_node() -> Cluster {
    let cluster = Cluster::started(&["--nodes", "1"]);
    wait_for_level(&cluster, 1);
    cluster.client(&["put", "a", "1"]);
    cluster
}

#[test]
fn level_is_shown_saved_and_loaded() {
    let (first, second) = (one_node(), Cluster::new());
    let inspected = format!("level       {KNOWN}\n");
    expect_outputs(
        first.root(),
        &[
            ("outrigger --data data status", &format!("{KNOWN} (this node knows {KNOWN})")),
            ("outrigger raft log dump data/node1 | grep level", &format!("bytes: {KNOWN}")),
            (
                "outrigger save backup --data data; outrigger raft snapshot inspect backup",
                &inspected,
            ),
        ],
    );
    second.start(&["--nodes", "1", "--load", &format!("{}/../backup", first.data())]);
    let inspect = "outrigger raft snapshot inspect data/node1/raft/snapshots/*.snapshot";
    expect_outputs(second.root(), &[(inspect, &inspected)]);
}

#[test]
fn node_stops_at_a_later_level_and_says_so() {
    let mut cluster = one_node();
    cluster.control(&["stop"]);
    let log = Path::new(&cluster.data()).join("node1/raft/wal");
    let (mut wal, _) = Wal::open(Arc::new(RealDisk), &log, Options::default()).unwrap();
    let known = wal.last().index.0;
    for (kind, body) in
        [(Kind::Level, Command::level_body(KNOWN + 1)), (Kind::Apply, "PUT a 2".into())]
    {
        let command = Command { kind, time_ms: 0, session: 0, sequence: 0, acked_below: 0, body };
        let id = LogId::new(wal.last().term, wal.last().index.next());
        let append = vec![Entry { id, payload: Payload::Command(command.encode()) }];
        wal.append(&[Persist { append, ..Persist::default() }]).unwrap();
    }
    drop(wal);

    start_node(&mut cluster, 1, &[]);
    let directory = cluster.directory(1);
    let reason = format!("this raft knows only level {KNOWN}. Upgrade Outrigger on this node");
    wait_until("status says why", || run(&["--data", &directory, "status"]).1.contains(&reason));
    let get = |route| ask(&cluster, 1, &format!("GET {route}"), &[], "");
    let ready = get("/readyz");
    assert!(ready.status == 503 && ready.body.contains(&reason), "{ready:?}");
    assert!(get("/metrics").body.contains("\noutrigger_upgrade_needed 1\n"));
    assert_eq!(get("/v1/kv/a?timeout_ms=300").status, 504);
    let status: serde_json::Value = serde_json::from_str(&get("/v1/status").body).unwrap();
    assert!(status["applied_index"].as_u64().unwrap() <= known, "{status}");
    assert_eq!(status["level"]["cluster"], KNOWN + 1);
    wait_until("one error says why", || {
        let logs = cluster.log(1);
        logs.lines().filter(|line| line.contains("ERROR") && line.contains(&reason)).count() == 1
    });
}

#[test]
fn snapshot_in_a_later_format_ends_the_start_and_is_kept() {
    let cluster = one_node();
    cluster.control(&["snapshot"]);
    cluster.control(&["stop"]);
    let snapshots = Path::new(&cluster.data()).join("node1/raft/snapshots");
    let file = fs::read_dir(&snapshots).unwrap().next().unwrap().unwrap().path();
    let old = storage::inspect(&RealDisk, &file).unwrap();
    fs::remove_file(&file).unwrap();
    let (store, _) = Store::open(Arc::new(RealDisk), &snapshots, None, 1).unwrap();
    store.take(&old.stored.meta, old.cluster, &[99, 0]).unwrap().finish().unwrap();

    let text = cluster.fails_to_start(&[], "format 99");
    assert!(text.contains("Use a newer raft"), "{text}");
    assert!(file.exists());
}

/// The first command came before the level that checks results, so a replay could change its answer.
#[test]
fn new_cluster_of_a_program_answers_only_at_the_level_that_checks_results() {
    let Some(cluster) = is_installed("python3").then(Cluster::new) else { return };
    let program = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/python/counter.py");
    cluster.start(&["--nodes", "1", "--", "python3", program]);
    assert_eq!(ask(&cluster, 1, "POST /v1/submit", &[], "5").body, "5");
    let metrics = ask(&cluster, 1, "GET /metrics", &[], "").body;
    let checks = |level| metrics.contains(&format!("\noutrigger_level {level}\n"));
    assert!((FLOOR..=KNOWN).any(checks), "{metrics}");
}
