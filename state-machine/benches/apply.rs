//! Measures how fast the `state-machine` process applies batches.
//!
//! Run it with `cargo bench -p state-machine --bench apply [-- PROGRAM]`. PROGRAM is another
//! `state-machine` to compare with.
//!
//! A client sends `PUT` entries (24-byte keys, 256-byte values, random keys) over the Unix socket.
//! Like raft, it keeps four batches in flight. The output is entries per second and CPU time for
//! each entry.
#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "a program for people at a terminal")]

use std::collections::VecDeque;
use std::fs;
use std::process::Command;
use std::time::Instant;

use protocol::machine::MAX_APPLIES_IN_FLIGHT;
use protocol::machine::entries::EntryBatch;

use support::{Daemon, Raft, blob};

#[allow(dead_code, reason = "the tests use the rest")]
#[path = "../tests/process/support.rs"]
mod support;

const VALUE_BYTES: usize = 256;
const ENTRIES: u64 = 400_000;

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let named = std::env::args().skip(1).find(|argument| !argument.starts_with("--"));
    let program = named.unwrap_or_else(|| env!("CARGO_BIN_EXE_state-machine").to_owned());
    println!(
        "{:>10} {:>10} {:>16} {:>12} {:>14}",
        "machine", "keys", "entries/batch", "entries/s", "CPU µs/entry"
    );
    for (machine, keys) in [("kv", 1_000), ("kv", 1_000_000), ("memory-kv", 1_000_000)] {
        for batch_entries in [1, 16, 256, 2048] {
            run(&program, machine, keys, batch_entries).await;
        }
    }
}

async fn run(program: &str, machine: &str, keys: u64, batch_entries: u64) {
    let data_dir = tempfile::tempdir().unwrap();
    let mut command = Command::new(program);
    command.arg("--data-dir").arg(data_dir.path()).args(["--machine", machine]);
    let daemon = Daemon::start_command(command, &data_dir).await;
    let (raft, _) = Raft::attach(&daemon.unix(), 1).await;

    let batches = (ENTRIES / batch_entries).min(20_000);
    let mut seed = 1;
    let (start, cpu_start) = (Instant::now(), cpu_us(&daemon));
    let mut in_flight = VecDeque::new();
    for batch in 0..batches {
        if in_flight.len() == MAX_APPLIES_IN_FLIGHT {
            let oldest: tokio::task::JoinHandle<_> = in_flight.pop_front().unwrap();
            oldest.await.unwrap();
        }
        let first_index = batch * batch_entries + 1;
        let entries = random_puts(keys, batch_entries, &mut seed);
        let raft = raft.clone();
        in_flight.push_back(tokio::spawn(async move {
            raft.try_apply(first_index, entries).await.unwrap().unwrap();
        }));
    }
    for call in in_flight {
        call.await.unwrap();
    }
    let entries = u32::try_from(batches * batch_entries).unwrap();
    let per_second = f64::from(entries) / start.elapsed().as_secs_f64();
    let cpu = (cpu_us(&daemon) - cpu_start) / f64::from(entries);
    println!("{machine:>10} {keys:>10} {batch_entries:>16} {per_second:>12.0} {cpu:>14.1}");
}

fn random_puts(keys: u64, count: u64, seed: &mut u64) -> EntryBatch {
    let put = |_| {
        *seed =
            seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let key = format!("PUT key-{:020} ", (*seed >> 33) % keys);
        [key.as_bytes(), &[b'v'; VALUE_BYTES]].concat()
    };
    blob(&(0..count).map(put).collect::<Vec<_>>())
}

/// Returns the CPU time of the process so far, with a resolution of 10 ms; 0 without /proc.
fn cpu_us(daemon: &Daemon) -> f64 {
    let stat = fs::read_to_string(format!("/proc/{}/stat", daemon.ready.pid)).unwrap_or_default();
    let after_name = stat.rsplit(") ").next().unwrap_or_default();
    let ticks =
        after_name.split(' ').skip(11).take(2).filter_map(|ticks| ticks.parse::<f64>().ok());
    ticks.sum::<f64>() * 10_000.0
}
