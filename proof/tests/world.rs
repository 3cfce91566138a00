//! Tests of the simulation: it finds no errors in the product, the same seed always gives the same
//! run, and it detects planted bugs.

use proof::support::coverage::seed_count;
use proof::world::coverage::Coverage;
use proof::world::{Plan, PlantedBug, run};

/// Simulated seconds with faults in each run. The program `simulate` runs longer ones.
const CHAOS_SECONDS: u64 = 40;
/// Fewer seeds may not inject every kind of fault.
const MIN_SEEDS: u64 = 50;

#[test]
fn simulated_clusters_survive_all_faults() {
    let seeds = seed_count(MIN_SEEDS).max(MIN_SEEDS);
    let (mut answered, mut coverage) = (0, Coverage::default());
    for seed in 1..=seeds {
        match run(seed, &Plan::of(seed, CHAOS_SECONDS), false) {
            Ok(report) => {
                answered += report.answered;
                coverage.add(&report.coverage);
            }
            Err(failure) => panic!(
                "seed {seed}: {failure}\nrepeat it: cargo run -p proof --bin simulate -- --seed {seed} --chaos {CHAOS_SECONDS}"
            ),
        }
    }
    assert!(answered > 400 * seeds, "only {answered} operations");
    let missing = coverage.missing();
    assert!(missing.is_empty(), "never happened: {missing:?}\n{coverage}");
}

#[test]
fn same_seed_gives_the_same_run() {
    let mut traces = Vec::new();
    for seed in 1..=5 {
        let trace = || run(seed, &Plan::of(seed, CHAOS_SECONDS), false).unwrap().trace;
        let first = trace();
        assert_eq!(first, trace(), "seed {seed}");
        traces.push(first);
    }
    traces.dedup();
    assert_eq!(traces.len(), 5, "two seeds gave the same run");
}

/// Tries seeds until the simulation detects the planted bug. Returns the reported error.
fn find(plant: PlantedBug) -> String {
    let mut failures = (1..=60).filter_map(|seed| {
        let plan = Plan { plant: Some(plant), ..Plan::of(seed, CHAOS_SECONDS) };
        run(seed, &plan, false).err()
    });
    failures.next().expect("sixty seeds do not find the bug")
}

#[test]
fn simulation_detects_acknowledgement_before_sync() {
    let what = find(PlantedBug::AcknowledgeBeforeSync);
    assert!(
        what.contains("durable") || what.contains("on disk") || what.contains("disks"),
        "{what}"
    );
}

#[test]
fn simulation_detects_lost_vote() {
    let what = find(PlantedBug::ForgetVotes);
    assert!(what.contains("vote") || what.contains("two leaders"), "{what}");
}

#[test]
fn simulation_detects_read_without_quorum() {
    let what = find(PlantedBug::ReadWithoutAsking);
    assert!(what.contains("not linearizable"), "{what}");
}

#[test]
fn simulation_detects_retry_applied_twice() {
    let what = find(PlantedBug::RetryUnderNewNumber);
    assert!(what.contains("not linearizable") || what.contains("not exactly once"), "{what}");
}
