//! Random simulations of whole clusters. The seed determines the run. Five nodes and some joiners
//! run on an unreliable network and on disks that lose unsynced writes. Nodes crash, and the
//! network splits. Meanwhile the cluster takes snapshots, changes its configuration and transfers
//! leadership, and nodes leave and return. All invariants are checked after every step. At the end
//! all faults stop, and the cluster must make progress.
//!
//! A failure prints the command that repeats it. `SEED=n` runs one seed, `SEEDS=n` runs the first n
//! seeds (at least 200), and `TRACE=1` prints every event (with `-- --nocapture`).

mod clients;
mod course;
mod elections;
mod healing;
mod invariants;
mod large_messages;
mod leaving;
mod nemesis;
mod network;
mod partial_connectivity;
mod snapshots;
mod world;

use std::panic::{AssertUnwindSafe, catch_unwind};

use self::world::World;
use crate::support::coverage::{Coverage, first_seed, seed_count};

const DEFAULT_SEEDS: u64 = 1000;
/// Fewer seeds would not reach the rare events.
const MIN_SEEDS: u64 = 200;

pub const INSTALLED_SNAPSHOTS: &str = "installed snapshots";

/// Events that must happen in a hundred seeds, with their minimum number.
const EXPECTED_EVENTS: [(&str, u64); 17] = [
    ("terms with a leader", 300),
    ("committed entries", 4_000),
    ("answered reads", 500),
    ("configuration changes", 100),
    (INSTALLED_SNAPSHOTS, 20),
    ("compactions that kept entries of the snapshot", 20),
    ("broken snapshot streams", 10),
    ("logs replaced by a snapshot at a restart", 2),
    ("reads from disk", 20),
    ("crashes", 300),
    ("truncations", 20),
    ("elections in a joint configuration", 5),
    ("leadership transfers", 100),
    ("isolated leaders with a stopped clock", 100),
    ("removed voters", 10),
    ("nodes that left", 20),
    ("returned voters", 1),
];

#[test]
fn every_invariant_holds_in_every_run() {
    if let Ok(seed) = std::env::var("SEED") {
        return println!("{}", World::new(seed.parse().expect("SEED is a number")).run());
    }
    let count = seed_count(DEFAULT_SEEDS).max(MIN_SEEDS);
    let mut total = Coverage::default();
    for seed in first_seed()..first_seed() + count {
        let run = catch_unwind(AssertUnwindSafe(|| World::new(seed).run()));
        let coverage = run.unwrap_or_else(|_| {
            panic!("to repeat: SEED={seed} cargo test -p raft --test integration every_invariant")
        });
        total.add_all(&coverage);
    }
    println!("{count} seeds:\n{total}");
    for (event, minimum) in EXPECTED_EVENTS {
        total.require(&[event], minimum * count / 100);
    }
}

#[test]
fn slow_same_seed_gives_same_cluster_run() {
    for seed in 0..5 {
        assert_eq!(World::new(seed).run(), World::new(seed).run(), "seed {seed}");
    }
}
