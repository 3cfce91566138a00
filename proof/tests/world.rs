//! Tests of the simulation: it finds no errors in the product, the same seed always gives the same
//! run, and it detects planted bugs.

use proof::support::coverage::seed_count;
use proof::world::coverage::Coverage;
use proof::world::{Feature, Plan, PlantedBug, run};

/// Simulated seconds with faults in each run. The program `simulate` runs longer ones.
const CHAOS_SECONDS: u64 = 40;
const SEEDS: u64 = 250;
/// Every kind of fault must have happened after this many seeds.
const MOST_SEEDS: u64 = 200;
/// The longest test shares the cores with all others. In one thread, it would end minutes after them.
const THREADS: u64 = 4;

/// Runs a fifth of `SEEDS`. Unless that is lowered, as in CI, it then runs more seeds until every kind of fault has
/// taken effect. Rare coincidences need the longer runs of `simulate`, which requires them too.
#[test]
fn slow_simulated_clusters_survive_all_faults() {
    let survive = |seed| {
        run(seed, &Plan::of(seed, CHAOS_SECONDS), false).unwrap_or_else(|failure| {
            panic!(
                "seed {seed}: {failure}\nrepeat it: cargo run -p proof --bin simulate -- --seed {seed} --chaos {CHAOS_SECONDS}"
            )
        })
    };
    let (mut seed, mut answered, mut coverage) = (0, 0, Coverage::default());
    let is_search = seed_count(SEEDS) >= SEEDS;
    let is_lacking = |coverage: &Coverage| is_search && !coverage.missing_faults().is_empty();
    while seed < seed_count(SEEDS) / 5 || is_lacking(&coverage) && seed < MOST_SEEDS {
        let reports = std::thread::scope(|scope| {
            let threads: Vec<_> = (seed + 1..=seed + THREADS)
                .map(|seed| scope.spawn(move || survive(seed)))
                .collect();
            threads
                .into_iter()
                .map(|it| it.join().expect("its message is above"))
                .collect::<Vec<_>>()
        });
        seed += THREADS;
        for report in reports {
            answered += report.answered;
            coverage.add(&report.coverage);
        }
    }
    let missing = coverage.missing_faults();
    assert!(!is_lacking(&coverage), "never happened: {missing:?}\n{coverage}");
    assert!(answered > 400 * seed, "only {answered} operations");
}

#[test]
fn slow_same_seed_gives_the_same_run() {
    let mut traces = Vec::new();
    for seed in 1..=3 {
        let plan = Plan::of(seed, CHAOS_SECONDS);
        let plan = match seed {
            1 => plan.with(Feature::Leases).with(Feature::Room).with(Feature::RecentReads),
            2 => plan.with(Feature::Comparisons).with(Feature::Quarantine),
            _ => plan.with_agenda(),
        };
        let trace = || run(seed, &plan, false).unwrap().trace;
        let first = trace();
        assert_eq!(first, trace(), "seed {seed}");
        traces.push(first);
    }
    traces.dedup();
    assert_eq!(traces.len(), 3, "two seeds gave the same run");
}

#[test]
fn slow_simulated_clusters_with_tables_survive_faults_and_migrations() {
    let mut coverage = Coverage::default();
    for seed in 1..=20 {
        if seed > 3 && coverage.missing_of(Feature::Tables).next().is_none() {
            break;
        }
        let report = run(seed, &Plan::of(seed, CHAOS_SECONDS).with(Feature::Tables), false);
        let repeat = format!("simulate --seed {seed} --chaos {CHAOS_SECONDS} --with tables");
        coverage.add(&report.unwrap_or_else(|failure| panic!("{repeat}: {failure}")).coverage);
    }
    assert_eq!(coverage.missing_of(Feature::Tables).next(), None);
}

/// The simulated operator must wipe no disk while a voter waits to start over, or the cluster would lose its majority.
#[test]
fn slow_simulation_damages_no_disk_while_a_voter_waits_to_start_over() {
    for seed in [2, 3] {
        let report = run(seed, &Plan::of(seed, 60).with_versions(), false).unwrap();
        assert!(report.coverage.seen.contains_key("nodes that started over for lack of a version"));
    }
}

#[test]
fn slow_simulated_clusters_show_only_the_run_that_counts() {
    let (mut seed, mut coverage) = (0, Coverage::default());
    while seed < 2 || coverage.missing_of(Feature::Once).next().is_some() && seed < 20 {
        seed += 1;
        let report = run(seed, &Plan::of(seed, CHAOS_SECONDS).with(Feature::Once), false);
        let repeat = format!("simulate --seed {seed} --chaos {CHAOS_SECONDS} --with once");
        coverage.add(&report.unwrap_or_else(|failure| panic!("{repeat}: {failure}")).coverage);
    }
    assert_eq!(coverage.missing_of(Feature::Once).next(), None, "{coverage}");
}

/// The simulator has found with seed 4 that the run of a `resume` fired a held timer, although the next pause was committed.
/// In seed 3, a barred version would come back if the nodes offered its files.
#[test]
fn slow_simulated_cluster_obeys_pauses_and_rollbacks() {
    let mut coverage = Coverage::default();
    for seed in [3, 4] {
        coverage
            .add(&run(seed, &Plan::of(seed, 20).with(Feature::Brakes), false).unwrap().coverage);
    }
    for what in [
        "pauses that have outlasted their leader",
        "rollbacks after which the nodes kept the bad files",
    ] {
        assert!(coverage.seen.contains_key(what), "{coverage}");
    }
}

#[test]
fn slow_simulated_cluster_stops_behind_its_fence() {
    let mut coverage = Coverage::default();
    for seed in 1..=20 {
        if seed > 3 && coverage.missing_of(Feature::Fence).next().is_none() {
            break;
        }
        coverage.add(&run(seed, &Plan::of(seed, 20).with(Feature::Fence), false).unwrap().coverage);
    }
    assert_eq!(coverage.missing_of(Feature::Fence).next(), None, "{coverage}");
}

/// The simulator has found this: a version kept killing its program, and each death moved the leadership.
/// So no leader led for long enough to see that a voter was dead, and the switch to the fix waited for that voter.
#[test]
fn slow_simulated_cluster_switches_away_from_a_version_that_keeps_dying() {
    run(15, &Plan::of(15, 30).with(Feature::Once), false).unwrap();
}

/// Tries seeds until the simulation detects the planted bug. Returns the reported error.
fn find(plant: PlantedBug) -> String {
    let mut failures = (1..=60).filter_map(|seed| {
        let plan = Plan { plant: Some(plant), ..Plan::of(seed, CHAOS_SECONDS) };
        let needs_versions = plant == PlantedBug::NewRulesForOldEntries;
        let plan = if needs_versions { plan.with_versions() } else { plan };
        let plan = if plant == PlantedBug::HideResults { plan.with_agenda() } else { plan };
        run(seed, &plan, false).err()
    });
    failures.next().expect("sixty seeds do not find the bug")
}

#[test]
fn slow_simulation_detects_acknowledgement_before_sync() {
    let what = find(PlantedBug::AcknowledgeBeforeSync);
    assert!(
        what.contains("durable") || what.contains("on disk") || what.contains("disks"),
        "{what}"
    );
}

#[test]
fn slow_simulation_detects_lost_vote() {
    let what = find(PlantedBug::ForgetVotes);
    assert!(what.contains("vote") || what.contains("two leaders"), "{what}");
}

#[test]
fn slow_simulation_detects_read_without_quorum() {
    let what = find(PlantedBug::ReadWithoutAsking);
    assert!(what.contains("not linearizable"), "{what}");
}

#[test]
fn slow_simulation_detects_retry_applied_twice() {
    let what = find(PlantedBug::RetryUnderNewNumber);
    assert!(what.contains("not linearizable") || what.contains("not exactly once"), "{what}");
}

#[test]
fn slow_simulation_detects_old_entries_with_new_rules() {
    let what = find(PlantedBug::NewRulesForOldEntries);
    assert!(what.contains("slot 0 applies entry") && what.contains("another version"), "{what}");
}

#[test]
fn slow_simulation_detects_effect_repeated_without_a_reason() {
    let what = find(PlantedBug::HideResults);
    assert!(what.contains("repeats the finished effect"), "{what}");
}
