//! Measures how long writes stall while the nodes of a cluster restart one by one.
//!
//! Each node stops its three processes with SIGTERM and starts them again, under load from 16
//! clients. `scripts/rolling-restart.sh` builds and runs it.
//!
//! More clients write over HTTP without a session, through nodes that are not restarting. They
//! cannot retry a write whose outcome is unknown.
//!
//! Exits with 0 if no write failed, each was applied exactly once, and no outcome was unknown.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "printing is its purpose")]

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clap::Parser;
use raft_client::{Client, Options};
use tokio::sync::RwLock;
use tokio::task::JoinSet;

use harness::cluster::Cluster;
use harness::http::HttpCaller;
use harness::load::{CLIENTS, Load};

#[allow(dead_code, reason = "the tests use the rest")]
#[path = "../tests/harness/mod.rs"]
mod harness;

/// Acknowledged writes between two restarts.
const WRITES_BETWEEN: u64 = 2_000;
/// HTTP clients without a session, for each node.
const PLAIN_CLIENTS: usize = 4;

#[derive(Parser)]
#[command(about = "Restarts every node in turn under load and measures how long writes stall")]
struct Arguments {
    /// Number of nodes
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=7))]
    nodes: u8,
    /// Restarts of each node
    #[arg(default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=100))]
    rounds: u32,
    /// Restart only the leader in each round
    #[arg(long)]
    leader: bool,
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let Arguments { nodes, rounds, leader } = Arguments::parse();
    let mut cluster = Cluster::form(nodes.into(), &[]).await;
    println!(
        "{nodes} nodes, {CLIENTS} clients; each node's three processes stop by SIGTERM and restart\n\
         stall: longest write from the stop of a node until the node has caught up"
    );
    let load = Load::start_with("rolling", |number| client(&cluster, number)).without_pauses();
    let stop = Arc::<AtomicBool>::default();
    let up: Vec<_> = cluster.numbers().map(|_| Arc::<RwLock<()>>::default()).collect();
    let mut plain_clients = JoinSet::new();
    for number in 0..PLAIN_CLIENTS * up.len() {
        let node = number % up.len();
        let caller = HttpCaller::new(vec![cluster.http(node)], 0);
        let writing = write_without_session(caller, Arc::clone(&up[node]), Arc::clone(&stop));
        plain_clients.spawn(writing);
    }
    load.proceeds(WRITES_BETWEEN).await;
    println!("before: {:.1} ms", milliseconds(load.take_longest()));
    let mut longest = Duration::ZERO;
    for round in 1..=rounds {
        let all = if leader { vec![cluster.leader().await] } else { cluster.numbers().collect() };
        for node in all {
            let role = cluster.answer(node).await.role;
            let stopped = up[node].write().await;
            load.take_longest();
            cluster.node(node).terminate_all().await;
            cluster.node(node).start_all().await;
            cluster.all_vote().await;
            cluster.all_catch_up().await;
            drop(stopped);
            let stall = load.take_longest();
            println!("round {round:>3}: {:>6.1} ms  node {node} ({role})", milliseconds(stall));
            longest = longest.max(stall);
            load.proceeds(WRITES_BETWEEN).await;
        }
    }
    stop.store(true, Ordering::Relaxed);
    let ledger = load.stop().await;
    ledger.check(&cluster).await;
    check_plain(&cluster, plain_clients.join_all().await).await;
    println!(
        "longest stall: {:.1} ms; {} writes, none failed, each was applied once",
        milliseconds(longest),
        ledger.acknowledged()
    );
}

fn client(cluster: &Cluster, number: usize) -> Client {
    let mut endpoints = cluster.endpoints();
    endpoints.rotate_left(number % cluster.numbers().len());
    Client::new(Options::new(endpoints))
}

/// Increments a shared counter while the node is `up`. Returns the number of answers of each kind.
async fn write_without_session(
    mut caller: HttpCaller,
    up: Arc<RwLock<()>>,
    stop: Arc<AtomicBool>,
) -> BTreeMap<String, i64> {
    let mut answers = BTreeMap::new();
    while !stop.load(Ordering::Relaxed) {
        let _up = up.read().await;
        let answer = match caller.ask("POST /v1/submit", &[], "INCR plain").await {
            Ok(reply) if reply.status == 200 => "applied".to_owned(),
            Ok(reply) => format!("{}: {}", reply.json()["outcome"], reply.json()["detail"]),
            Err(error) => format!("no answer: {error}"),
        };
        *answers.entry(answer).or_default() += 1;
    }
    answers
}

async fn check_plain(cluster: &Cluster, clients: Vec<BTreeMap<String, i64>>) {
    let mut answers = BTreeMap::<String, i64>::new();
    for (answer, times) in clients.into_iter().flatten() {
        *answers.entry(answer).or_default() += times;
    }
    println!("writes without a session: {answers:#?}");
    let sum = client(cluster, 0).get("plain").await.expect("the cluster answers").result;
    let sum = sum.map(|sum| String::from_utf8_lossy(&sum).into_owned());
    let is_known = |answer: &String| answer == "applied" || answer.starts_with("\"refused\"");
    assert!(answers.keys().all(is_known), "a write has an unknown outcome; applied: {sum:?}");
    assert_eq!(sum, Some(answers["applied"].to_string()), "counter differs from the acknowledged");
}

fn milliseconds(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1_000.0
}
