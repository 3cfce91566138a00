//! Draws histories of an old cluster, its successors, a bucket and a bank, each from one seed.
//!
//! A restore, the lookout of an archiver and the [`Fence`](raft::pipeline::digest_entries::Fence) of each node run their real code. Elections, the
//! log and its upload are modelled: `simulate --with fence` has the real ones, for one cluster.
//!
//! | module | content |
//! |---|---|
//! | [`actors`] | lets blocking code run in simulated time, one thread at a time; the bucket |
//! | [`world`] | the clusters, the bank, and the checks |
//!
//! `SEEDS` and `FIRST_SEED` choose the histories.

mod actors;
mod world;

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Result;
use rand::RngExt;
use rand::seq::IndexedRandom;

use self::actors::{Actor, Simulation};
use self::world::{Entry, OLD, World};
use super::folders::Folders;
use super::prefix::Prefix;
use super::takeover::{self, Request, Takeover, Until};

const FAULTS_MS: u64 = 400_000;
/// Longer than any restore.
const HEALING_MS: u64 = 400_000;
const MOST_SUCCESSORS: usize = 2;

/// What the operator types.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Flags {
    /// No archive, and no `--replaces`.
    OfTest,
    /// The prefix of production, without `--replaces`.
    Forgotten,
    /// The same, but only the node gets that prefix, and `new-cluster` does not.
    ForgottenUntilTheStart,
    /// It names only the first cluster, whatever has happened since.
    OfOld,
    /// What the refusals advise.
    Advised,
}

/// Runs a restore into one of two directories, and starts its node a while later.
fn restore(actor: &Actor, flags: Flags, directory: usize) -> Result<()> {
    let prefix: &dyn Prefix = actor;
    let (source, replaces) = match flags {
        Flags::OfTest | Flags::Forgotten | Flags::ForgottenUntilTheStart => {
            (OLD.to_owned(), Vec::new())
        }
        Flags::OfOld => (OLD.to_owned(), vec![OLD.to_owned()]),
        Flags::Advised => {
            let folders = Folders::below(prefix)?;
            let newest = folders.later_than(OLD).map_or(OLD, |(id, _)| id);
            (newest.to_owned(), folders.0.keys().cloned().collect())
        }
    };
    let (until, earlier_id, new_id) = actor.with(|world| {
        let until = *[Until::End, Until::Now].choose(&mut world.rng).unwrap();
        world.has_asked_to_replace |= !replaces.is_empty();
        (
            until,
            world.directories[directory].clone(),
            format!("{:032x}", world.rng.random::<u128>()),
        )
    });
    let has_target = !matches!(flags, Flags::OfTest | Flags::ForgottenUntilTheStart);
    let request = Request {
        source: Some((prefix, &source)),
        target: has_target.then_some(prefix),
        replaces: &replaces,
        until,
        earlier_id,
        new_id: new_id.clone(),
    };

    let read = || -> Result<Vec<Entry>> {
        prefix.files(&source)?;
        let (log, seconds) = actor.with(|world| {
            let seconds = *[0, 1, 5, 90].choose(&mut world.rng).unwrap();
            (world.archives[&source].0.clone(), seconds)
        });
        for _ in 0..seconds {
            prefix.pause(1_000);
            prefix.clusters()?;
        }
        Ok(log)
    };
    let (id, log) = if let Some(takeover) = Takeover::check(request)? {
        actor.with(|world| world.directories[directory] = Some(takeover.successor.clone()));
        (takeover.successor.clone(), takeover.run("operator", read)?)
    } else {
        (new_id, read()?)
    };
    if flags == Flags::OfTest {
        actor.with(|world| world.count("restores for a test"));
        return Ok(());
    }

    prefix.pause(actor.with(|world| *[0, 2_000, 100_000].choose(&mut world.rng).unwrap()));
    takeover::check_is_alone(&Folders::below(prefix)?, Some(&id), "the prefix")?;
    actor.with(|world| {
        world.directories[directory] = None;
        world.begin_successor(id, log);
    });
    Ok(())
}

fn start_restore(simulation: &mut Simulation, flags: Flags, directory: usize) {
    simulation.start_restore(directory, move |actor| {
        let Err(error) = restore(actor, flags, directory) else { return };
        let error = error.to_string();
        let kinds = [
            "nothing stops",
            "still grows",
            "meanwhile",
            "has gone on",
            "is itself",
            "is down",
            "lacks its last",
        ];
        let kind = kinds.into_iter().find(|kind| error.contains(kind));
        actor.with(|world| {
            world.trace(&format!("a restore with the flags {flags:?} fails: {error}"));
            world.count(kind.unwrap_or("other refusals"));
        });
    });
}

/// Faults come at least a second apart.
fn draw_fault(simulation: &mut Simulation) {
    let (kind, successors, directory) = simulation.with(|world| {
        (world.rng.random_range(0..20), world.clusters.len() - 1, world.rng.random_range(0..2))
    });
    match kind {
        0..4 if successors < MOST_SUCCESSORS => {
            let all = [
                Flags::OfTest,
                Flags::Forgotten,
                Flags::ForgottenUntilTheStart,
                Flags::OfOld,
                Flags::Advised,
                Flags::Advised,
            ];
            let flags = simulation.with(|world| *all.choose(&mut world.rng).unwrap());
            start_restore(simulation, flags, directory);
        }
        4 if successors == 0 => {
            start_restore(simulation, Flags::OfOld, 0);
            start_restore(simulation, Flags::OfOld, 1);
        }
        5 => simulation.kill_restore(directory),
        6 => simulation.with(World::overrule),
        7 | 8 => simulation.with(World::take_bucket_down),
        _ => simulation.with(World::fail_nodes),
    }
}

fn run(seed: u64) -> BTreeMap<&'static str, u64> {
    let mut simulation = Simulation::new(Arc::new(World::new(seed).into()));
    simulation.run_for(10_000);
    while simulation.with(|world| world.now_ms) < FAULTS_MS {
        draw_fault(&mut simulation);
        let pause_ms = simulation
            .with(|world| *[1_000, 3_000, 12_000, 40_000].choose(&mut world.rng).unwrap());
        simulation.run_for(pause_ms);
    }

    simulation.with(World::heal);
    simulation.run_for(HEALING_MS);
    // A restore that has failed halfway leaves no cluster that works. An operator who follows the refusals gets one.
    if simulation.with(|world| world.working().is_empty()) {
        start_restore(&mut simulation, Flags::Advised, 0);
        simulation.run_for(HEALING_MS);
    }
    // After half an overrule, each cluster has a note, and the admin must repeat it.
    if simulation.with(|world| world.working().is_empty()) {
        simulation.with(World::overrule);
        simulation.run_for(HEALING_MS);
    }
    simulation.with(|world| {
        world.check_end();
        std::mem::take(&mut world.counts)
    })
}

#[test]
fn slow_drawn_restores_leave_one_history() {
    let number =
        |name, default| std::env::var(name).map_or(default, |it| it.parse::<u64>().unwrap());
    let (first, count) = (number("FIRST_SEED", 1), number("SEEDS", 50));

    let mut seen = BTreeMap::<_, u64>::new();
    for seed in first..first + count {
        for (what, times) in run(seed) {
            *seen.entry(what).or_default() += times;
        }
    }
    println!("{count} histories: {seen:#?}");

    let expected = [
        "successors",
        "fences",
        "overrules",
        "restores for a test",
        "nothing stops",
        "still grows",
        "meanwhile",
        "is down",
    ];
    for what in expected.into_iter().filter(|_| count >= 50) {
        assert!(seen.contains_key(what), "no history has had this: {what}");
    }
}
