//! Measures how long writes stall after a failure on the leader's node.
//!
//! `scripts/bench/failover.sh` builds and runs it.
//!
//! Exits with 0 if every round ran and each acknowledged command was applied exactly once.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "printing is its purpose")]

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use clap::{Parser, ValueEnum};
use protocol::settings::Program;
use rustix::process::Signal;

use harness::cluster::Cluster;
use harness::load::{CLIENTS, Ledger, Load};

#[allow(dead_code, reason = "the tests use the rest")]
#[path = "../tests/harness/mod.rs"]
mod harness;

/// Acknowledged commands between two faults.
const COMMANDS_BETWEEN: u64 = 2_000;

#[derive(Parser)]
#[command(about = "Measures how long writes stall after a failure on the leader's node")]
struct Arguments {
    /// Number of faults
    #[arg(default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    rounds: u32,
    /// Number of nodes
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=7))]
    nodes: u8,
    /// What fails on the leader's node
    #[arg(long, value_enum, default_value = "raft-killed")]
    fault: Fault,
}

#[derive(Clone, Copy, ValueEnum)]
enum Fault {
    /// Kill raft
    RaftKilled,
    /// Kill the state machine and restart it when writes continue
    MachineDown,
    /// Pause the state machine (SIGSTOP) until writes continue
    MachineHung,
    /// Fill the disk of the state machine until writes continue; needs root to mount a tmpfs
    MachineDiskFull,
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let Arguments { rounds, nodes, fault } = Arguments::parse();
    let mut cluster = Cluster::form(nodes.into(), &[]).await;
    let mut disks = Vec::new();
    if matches!(fault, Fault::MachineDiskFull) {
        for node in cluster.numbers() {
            disks.push(SmallDisk::mount(&mut cluster, node).await);
        }
    }
    let load = Load::start(&cluster, "failover").without_pauses();
    println!(
        "{nodes} nodes, {CLIENTS} clients\n\
         stall: longest time from a write's first attempt to its acknowledgement"
    );
    let mut stalls = Vec::new();
    for round in 1..=rounds {
        load.proceeds(COMMANDS_BETWEEN).await;
        cluster.all_catch_up().await;
        load.take_longest();
        let old = cluster.leader().await;
        inject_fault(&mut cluster, old, fault, &disks).await;
        load.proceeds(COMMANDS_BETWEEN).await;
        let stall = load.take_longest();
        let new = cluster.leader().await;
        remove_fault(&mut cluster, old, fault, &disks).await;
        println!("round {round:>3}: {:>6.1} ms  leader {old} → {new}", milliseconds(stall));
        stalls.push(stall);
    }
    let ledger = load.stop().await;
    report_stalls(stalls);
    report_ledger(&ledger, &cluster).await;
}

async fn inject_fault(cluster: &mut Cluster, leader: usize, fault: Fault, disks: &[SmallDisk]) {
    match fault {
        Fault::RaftKilled => cluster.node(leader).bounce(Program::Raft).await,
        Fault::MachineDown => cluster.node(leader).kill(Program::StateMachine),
        Fault::MachineHung => cluster.node(leader).signal(Program::StateMachine, Signal::STOP),
        Fault::MachineDiskFull => {
            disks[leader - 1].fill();
            cluster.node(leader).ended(Program::StateMachine).await;
        }
    }
}

async fn remove_fault(cluster: &mut Cluster, node: usize, fault: Fault, disks: &[SmallDisk]) {
    match fault {
        Fault::RaftKilled => {}
        Fault::MachineDown => cluster.node(node).start(Program::StateMachine).await,
        Fault::MachineHung => cluster.node(node).signal(Program::StateMachine, Signal::CONT),
        Fault::MachineDiskFull => {
            disks[node - 1].free();
            cluster.node(node).start(Program::StateMachine).await;
        }
    }
}

/// A tmpfs for the data of one state machine.
struct SmallDisk(PathBuf);

impl SmallDisk {
    /// Restarts a state machine with an empty disk. It applies the whole log again.
    async fn mount(cluster: &mut Cluster, node: usize) -> Self {
        let path = cluster.node(node).data_dir().join("machine");
        cluster.node(node).terminate(Program::StateMachine).await;
        fs::remove_dir_all(&path).expect("the state machine has stopped");
        fs::create_dir(&path).expect("the directory was removed");
        run("mount", &["-t", "tmpfs", "-o", "size=256m", "none"], &path);
        cluster.node(node).start(Program::StateMachine).await;
        Self(path)
    }

    fn fill(&self) {
        let mut filler = File::create(self.filler()).expect("there is room for a file");
        let error = io::copy(&mut io::repeat(0), &mut filler).expect_err("the disk is small");
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
    }

    fn free(&self) {
        fs::remove_file(self.filler()).expect("the disk was filled");
    }

    fn filler(&self) -> PathBuf {
        self.0.join("filler")
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        run("umount", &["--lazy"], &self.0);
    }
}

fn run(program: &str, arguments: &[&str], path: &Path) {
    let status = Command::new(program).args(arguments).arg(path).status();
    assert!(status.is_ok_and(|status| status.success()), "{program} {} failed", path.display());
}

fn report_stalls(mut stalls: Vec<Duration>) {
    stalls.sort_unstable();
    let at = |percent: usize| milliseconds(stalls[(stalls.len() - 1) * percent / 100]);
    println!(
        "stalls of {} rounds, in ms: min {:.1}, median {:.1}, p90 {:.1}, max {:.1}",
        stalls.len(),
        at(0),
        at(50),
        at(90),
        at(100)
    );
}

async fn report_ledger(ledger: &Ledger, cluster: &Cluster) {
    ledger.check(cluster).await;
    println!(
        "{} commands acknowledged, each applied once ({} failed attempts were retried)",
        ledger.acknowledged(),
        ledger.failures().len()
    );
}

fn milliseconds(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1_000.0
}
