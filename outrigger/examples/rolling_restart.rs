//! Measures how long writes stall while the nodes of a cluster restart one by one.
//!
//! Each node stops its three processes with SIGTERM and starts them again, under load from 16
//! clients. `scripts/bench/rolling-restart.sh` builds and runs it.
//!
//! Exits with 0 if no write failed, and each was applied exactly once.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "printing is its purpose")]

use std::time::Duration;

use clap::Parser;
use raft_client::{Client, Options};

use harness::cluster::Cluster;
use harness::load::{CLIENTS, Load};

#[allow(dead_code, reason = "the tests use the rest")]
#[path = "../tests/harness/mod.rs"]
mod harness;

/// Acknowledged writes between two restarts.
const WRITES_BETWEEN: u64 = 2_000;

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
    load.proceeds(WRITES_BETWEEN).await;
    println!("before: {:.1} ms", milliseconds(load.take_longest()));
    let mut longest = Duration::ZERO;
    for round in 1..=rounds {
        let all = if leader { vec![cluster.leader().await] } else { cluster.numbers().collect() };
        for node in all {
            let role = cluster.answer(node).await.role;
            load.take_longest();
            cluster.node(node).terminate_all().await;
            cluster.node(node).start_all().await;
            cluster.all_vote().await;
            cluster.all_catch_up().await;
            let stall = load.take_longest();
            println!("round {round:>3}: {:>6.1} ms  node {node} ({role})", milliseconds(stall));
            longest = longest.max(stall);
            load.proceeds(WRITES_BETWEEN).await;
        }
    }
    let ledger = load.stop().await;
    ledger.check(&cluster).await;
    println!(
        "longest stall: {:.1} ms; {} writes, none failed, each was applied once",
        milliseconds(longest),
        ledger.acknowledged()
    );
}

fn client(cluster: &Cluster, number: usize) -> Client {
    let mut endpoints = cluster.endpoints();
    endpoints.rotate_left(number % cluster.numbers().count());
    Client::new(Options::new(endpoints))
}

fn milliseconds(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1_000.0
}
