//! Log compaction, nodes that join by snapshot, restored state machines, and retries during all of
//! them.

use std::fs;
use std::path::PathBuf;

use protocol::client::NodeStatus;
use protocol::kv::command::Command;
use protocol::settings::Program;
use raft::snapshots::storage::PIECE_BYTES;
use serde_json::Value;

use crate::harness::caller::{Caller, number};
use crate::harness::cluster::Cluster;
use crate::harness::http::HttpCaller;
use crate::harness::load::{ENOUGH_COMMANDS, Load};
use crate::harness::process::{called, outcome};
use crate::harness::settings::{
    CRAWLING, LONG_TAIL, NO_TAIL, ORDERED_SNAPSHOTS, SLOW_SNAPSHOTS, SNAPPY,
};
use crate::harness::typed::{ask, succeed};
use crate::harness::wait::eventually;

/// Size of the values that fill a log, in bytes.
const BIG: usize = 256 * 1024;

/// Writes this many large values.
pub(crate) async fn fill(cluster: &Cluster, values: usize) {
    let mut caller = Caller::with_session(cluster.endpoints()).await;
    let value = "v".repeat(BIG);
    for place in 0..values {
        caller.put(&format!("big/{place:04}"), &value).await;
    }
}

/// Takes a snapshot on a node. Returns its last index.
pub(crate) fn take_snapshot(cluster: &Cluster, node: usize) -> u64 {
    let name = format!("node{node}");
    let words = ["--output", "json", "snapshot", &name];
    let taken = ask(&cluster.endpoints(), &words);
    assert_eq!(taken.code, Some(0), "{}{}", taken.out, taken.err);
    taken.json()["snapshot_index"].as_u64().unwrap()
}

/// Whether the node has a snapshot and a compacted log.
pub(crate) fn is_compacted(status: &NodeStatus) -> bool {
    status.snapshot_index > 0 && status.first_index > 1
}

fn newest_snapshot(cluster: &mut Cluster, node: usize) -> PathBuf {
    let directory = cluster.node(node).data_dir().join("raft/snapshots");
    let files = fs::read_dir(&directory).unwrap().map(|file| file.unwrap().path());
    files.filter(|path| path.extension().is_some_and(|e| e == "snapshot")).max().unwrap()
}

async fn metric(cluster: &Cluster, node: usize, name: &str) -> u64 {
    let mut caller = HttpCaller::new(vec![cluster.http(node)], 0);
    let page = caller.ask("GET /metrics", &[], "").await.expect("it answers").text();
    let line = page.lines().find(|line| line.split(' ').next() == Some(name));
    let value =
        line.and_then(|line| line.split(' ').nth(1)).unwrap_or_else(|| panic!("{name} in {page}"));
    value.parse().unwrap()
}

/// Bytes of snapshots that a node has sent.
async fn sent(cluster: &Cluster, node: usize) -> u64 {
    metric(cluster, node, "outrigger_snapshot_sent_bytes_total").await
}

#[tokio::test]
async fn new_node_joins_by_snapshot_under_load() {
    let mut cluster = Cluster::form(3, SNAPPY).await;
    let load = Load::start(&cluster, "short");
    fill(&cluster, 12).await;
    for node in cluster.numbers() {
        cluster.until(node, "took a snapshot and compacted its log", is_compacted).await;
    }
    load.proceeds(ENOUGH_COMMANDS).await;
    let joined = cluster.add_node().await;
    cluster.until(joined, "has a snapshot", |status| status.snapshot_index > 0).await;
    cluster.all_catch_up().await;
    // Regression: this counter was exported but never increased.
    let installed = r#"outrigger_snapshots_total{outcome="installed"}"#;
    assert!(metric(&cluster, joined, installed).await > 0);
    load.proceeds(ENOUGH_COMMANDS).await;
    let ledger = load.stop().await;
    ledger.check(&cluster).await;
    let mut through_it = Caller::new(vec![cluster.endpoint(joined)], 0);
    assert_eq!(through_it.get("big/0011").await.map(|value| value.len()), Some(BIG));
}

#[tokio::test]
async fn log_command_starts_after_compacted_entries() {
    let cluster = Cluster::form(1, ORDERED_SNAPSHOTS).await;
    fill(&cluster, 2).await;
    take_snapshot(&cluster, 1);
    cluster.until(1, "compacted its log", is_compacted).await;
    // The log may have no entry since the snapshot.
    succeed(&cluster.endpoints(), &["PUT", "k", "v"]);
    let log = succeed(&cluster.endpoints(), &["log"]);
    let first: u64 = log.split_once(' ').unwrap().0.parse().unwrap();
    assert!(first > 1, "{first}");
    let refused = ask(&cluster.endpoints(), &["log", "1"]);
    assert_eq!(refused.code, Some(1));
    assert!(refused.err.contains("the log begins at index"), "{}", refused.err);
}

#[tokio::test]
async fn slow_snapshot_transfer_resumes_after_five_interruptions() {
    const CUTS: u64 = 5;
    // Maximum amount that is sent again: the largest chunk in flight, and the received part of a
    // frame.
    const PIECE: u64 = (1 << 20) + PIECE_BYTES as u64;
    let mut cluster = Cluster::form(3, SLOW_SNAPSHOTS).await;
    fill(&cluster, 80).await;
    let leader = cluster.leader().await;
    take_snapshot(&cluster, leader);
    let bytes = cluster.answer(leader).await.snapshot_bytes;
    let joined = cluster.add_node().await;
    for cut in 1..=CUTS {
        let goal = bytes * cut / (CUTS + 1);
        let enough = async || Some(sent(&cluster, leader).await).filter(|sent| *sent >= goal);
        let so_far = eventually("progress of the transfer", enough).await;
        assert!(so_far < bytes, "the transfer is over before cut {cut}");
        cluster.node(joined).bounce(Program::Raft).await;
    }
    cluster.until(joined, "has a snapshot", |status| status.snapshot_index > 0).await;
    cluster.all_catch_up().await;
    let sent = sent(&cluster, leader).await;
    println!("{sent} bytes sent for a snapshot of {bytes} that was cut {CUTS} times");
    assert!(sent >= bytes && sent <= bytes + CUTS * PIECE, "{sent} bytes sent for {bytes}");
}

#[tokio::test]
async fn empty_state_machine_is_restored() {
    let mut cluster = Cluster::form(3, SNAPPY).await;
    let load = Load::start(&cluster, "rebuilt");
    fill(&cluster, 8).await;
    for node in cluster.numbers() {
        take_snapshot(&cluster, node);
        cluster.until(node, "compacted its log", is_compacted).await;
    }
    load.proceeds(ENOUGH_COMMANDS).await;
    for node in cluster.numbers() {
        cluster.node(node).kill(Program::StateMachine);
        let machine = cluster.node(node).data_dir().join("machine");
        fs::remove_dir_all(&machine).unwrap();
        cluster.node(node).start(Program::StateMachine).await;
        cluster.all_catch_up().await;
        load.proceeds(ENOUGH_COMMANDS).await;
    }
    load.stop().await.check(&cluster).await;
    for node in cluster.numbers() {
        if cluster.leader().await != node {
            succeed(&[cluster.endpoint(node)], &["campaign"]);
        }
        let mut direct = Caller::new(vec![cluster.endpoint(node)], 0);
        assert_eq!(direct.get("big/0007").await.map(|value| value.len()), Some(BIG), "node {node}");
    }
}

#[tokio::test]
async fn retry_is_recognized_after_snapshot_install() {
    let mut cluster = Cluster::form(3, SNAPPY).await;
    let mut caller = Caller::with_session(cluster.endpoints()).await;
    let add = |by| Command::Incr { key: "n".into(), by };
    let first = caller.submit_as(1, 1, &add(5)).await;
    let third = caller.submit_as(3, 1, &add(7)).await;
    fill(&cluster, 8).await;
    for node in cluster.numbers() {
        take_snapshot(&cluster, node);
    }
    let joined = cluster.add_node().await;
    cluster.until(joined, "has a snapshot", |status| status.snapshot_index > 0).await;
    let another = cluster.add_node().await;
    cluster.until(another, "has a snapshot", |status| status.snapshot_index > 0).await;
    cluster.all_vote().await;
    succeed(&[cluster.endpoint(joined)], &["campaign"]);
    assert_eq!(caller.submit_as(1, 1, &add(5)).await, first, "through a node that joined later");
    cluster.restart().await;
    assert_eq!(caller.submit_as(3, 1, &add(7)).await.index, third.index);
    assert_eq!(number(caller.submit_as(2, 1, &add(1)).await.outcome), Some(13));
}

#[tokio::test]
async fn restarted_node_compacts_log_up_to_snapshot() {
    let mut cluster = Cluster::form(1, LONG_TAIL).await;
    fill(&cluster, 8).await;
    take_snapshot(&cluster, 1);
    assert_eq!(cluster.answer(1).await.first_index, 1, "the whole log stays for slow followers");
    cluster.node(1).kill(Program::Raft);
    cluster.node(1).set(NO_TAIL);
    cluster.node(1).start(Program::Raft).await;
    cluster.until(1, "compacts its log", is_compacted).await;
}

#[tokio::test]
async fn sessions_of_single_commands_are_closed() {
    let mut cluster = Cluster::form(1, LONG_TAIL).await;
    let mut stays = Caller::new(cluster.endpoints(), 0);
    stays.open_session().await;
    for value in ["1", "2", "3"] {
        succeed(&cluster.endpoints(), &["PUT", "k", value]);
    }
    let refused = ask(&cluster.endpoints(), &["INCR", "k", "9223372036854775807"]);
    assert_eq!(refused.code, Some(1), "the sum is beyond 64 bits: {}", refused.err);
    // With JSON output the command prints its session, which therefore stays open.
    assert_eq!(ask(&cluster.endpoints(), &["--output=json", "PUT", "k", "4"]).code, Some(0));
    let index = take_snapshot(&cluster, 1);
    let file = newest_snapshot(&mut cluster, 1);
    let file = file.to_str().unwrap();
    let (code, output) =
        outcome(called("raft").args(["snapshot", "inspect", "--output", "json", file]));
    let inspected: Value = serde_json::from_str(output.lines().next().unwrap()).unwrap();
    assert_eq!((code, inspected["last"]["index"].as_u64()), (Some(0), Some(index)), "{output}");
    assert_eq!(inspected["sessions"], 2, "{output}");
}

#[tokio::test]
async fn machine_failure_aborts_only_current_snapshot() {
    let mut cluster = Cluster::form(3, CRAWLING).await;
    let follower = cluster.follower().await;
    fill(&cluster, 16).await;
    let endpoints = cluster.endpoints();
    let name = format!("node{follower}");
    let taking = tokio::task::spawn_blocking({
        let (endpoints, name) = (endpoints.clone(), name.clone());
        move || ask(&endpoints, &["snapshot", &name])
    });
    let part = cluster.node(follower).data_dir().join("raft/snapshots/taking.tmp");
    eventually("a snapshot that is being taken", async || part.exists().then_some(())).await;
    cluster.node(follower).bounce(Program::StateMachine).await;
    let failed = taking.await.unwrap();
    assert_eq!(failed.code, Some(1), "{}{}", failed.out, failed.err);
    assert!(failed.err.contains("no snapshot: the state machine"), "{}", failed.err);
    assert!(!part.exists(), "the incomplete file is deleted");
    cluster.all_catch_up().await;
    let index = take_snapshot(&cluster, follower);
    cluster.until(follower, "has it", |status| status.snapshot_index >= index).await;
}

#[tokio::test]
async fn node_uses_previous_snapshot_if_newest_damaged() {
    let mut cluster = Cluster::form(3, SNAPPY).await;
    let follower = cluster.follower().await;
    fill(&cluster, 8).await;
    let older = take_snapshot(&cluster, follower);
    fill(&cluster, 1).await;
    cluster.all_catch_up().await;
    let newer = take_snapshot(&cluster, follower);
    assert!(newer > older);
    cluster.node(follower).kill(Program::Raft);
    let newest = newest_snapshot(&mut cluster, follower);
    let mut bytes = fs::read(&newest).unwrap();
    bytes[40] ^= 1;
    fs::write(&newest, bytes).unwrap();
    cluster.node(follower).start(Program::Raft).await;
    let name = newest.file_name().unwrap().to_str().unwrap().to_owned();
    assert!(cluster.node(follower).log_text(Program::Raft).contains(&name));
    cluster.all_catch_up().await;
    assert_eq!(cluster.node(follower).terminate(Program::Raft).await, Some(0));
    cluster.node(follower).start(Program::Raft).await;
    cluster.all_catch_up().await;
}
