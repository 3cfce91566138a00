//! Adds known bugs (mutants) to a copy of the source tree and checks that the tests fail. Started
//! by `scripts/checks/mutants.sh`.

#![allow(clippy::print_stdout, reason = "prints the results")]

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::num::NonZero;
use std::process::ExitCode;
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use clap::Parser;
use proof::mutants::{
    Catalogue, Layout, Mutant, Pace, Programs, Report, Trial, prepare, write_table,
};

/// Checks that the tests find known bugs.
#[derive(Debug, Parser)]
enum Command {
    /// Check that the list of bugs matches the sources
    Check,
    /// Test bugs with their named tests and with random seeds
    Run {
        /// Names of the bugs. Without names, tests all bugs and updates docs/internals/mutants.md
        names: Vec<String>,
        /// Time limit of a simulator for one bug, in seconds
        #[arg(long, default_value_t = SEEDS_LIMIT.as_secs())]
        seeds_seconds: u64,
    },
}

/// Default time limit of a simulator for one bug.
const SEEDS_LIMIT: Duration = Duration::from_mins(10);

fn main() -> Result<ExitCode> {
    let layout = Layout::here()?;
    let catalogue = Catalogue::read(&layout.catalogue())?;
    let missed = match Command::parse() {
        Command::Check => {
            catalogue.edited(&layout.root)?;
            catalogue.check_tests(&layout.root)?;
            println!("{} bugs match the sources", catalogue.mutants.len());
            return Ok(ExitCode::SUCCESS);
        }
        Command::Run { names, seeds_seconds } => {
            run(&layout, &catalogue, &names, Duration::from_secs(seeds_seconds))?
        }
    };
    if missed.is_empty() {
        return Ok(ExitCode::SUCCESS);
    }
    println!("NOT FOUND: {}", missed.join(", "));
    Ok(ExitCode::FAILURE)
}

/// Updates the copy and builds the programs for these mutants.
fn build(layout: &Layout, catalogue: &Catalogue, mutants: &[&Mutant]) -> Result<Programs> {
    catalogue.check_tests(&layout.root)?;
    prepare(layout, catalogue)?;
    let tests = mutants.iter().map(|mutant| &mutant.test).collect();
    let simulators = mutants.iter().flat_map(|mutant| mutant.simulators.iter().copied()).collect();
    Programs::build(layout, &tests, &simulators, Pace::Search)
}

/// Runs the named tests and random seeds. Returns the names of the mutants that were not found.
fn run(
    layout: &Layout,
    catalogue: &Catalogue,
    names: &[String],
    seeds_limit: Duration,
) -> Result<Vec<String>> {
    let mutants = catalogue.select(names)?;
    let programs = build(layout, catalogue, &mutants)?;
    let trial = Trial { layout, programs: &programs, seeds_limit };
    expect_sound(&trial, &mutants)?;
    let reports = search(&trial, &mutants)?;
    if names.is_empty() {
        write_table(&layout.table(), catalogue, &reports)?;
    }
    Ok(not_caught(reports).collect())
}

/// Runs the named tests and random seeds, and prints the results.
fn search(trial: &Trial<'_>, mutants: &[&Mutant]) -> Result<BTreeMap<String, Report>> {
    let reports = in_parallel(mutants.to_vec(), |mutant| {
        let report = trial.of(mutant)?;
        println!("{}: {report}", mutant.name);
        Ok(report)
    })?;
    let mut seeds = BTreeSet::new();
    for Mutant { name, options, .. } in mutants {
        let findings = reports[name].seeds.iter();
        seeds.extend(findings.filter_map(|it| Some((it.simulator, it.seed?, options))));
    }
    for (simulator, seed, options) in seeds {
        trial.expect_sound_seed(simulator, seed, options)?;
    }
    Ok(reports)
}

fn not_caught(reports: BTreeMap<String, Report>) -> impl Iterator<Item = String> {
    reports.into_iter().filter(|(_, report)| !report.is_caught()).map(|(name, _)| name)
}

/// Checks that every named test passes without a mutant.
fn expect_sound(trial: &Trial<'_>, mutants: &[&Mutant]) -> Result<()> {
    let tests: BTreeSet<_> = mutants.iter().map(|mutant| &mutant.test).collect();
    let failures: Vec<String> = tests
        .into_iter()
        .filter_map(|test| trial.expect_sound(test).err())
        .map(|failure| failure.to_string())
        .collect();
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

/// Tests the mutants, as many at a time as there are cores. Returns the results by name.
fn in_parallel<T: Send>(
    mutants: Vec<&Mutant>,
    test: impl Fn(&Mutant) -> Result<T> + Sync,
) -> Result<BTreeMap<String, T>> {
    let queue = Mutex::new(VecDeque::from(mutants));
    let work = || -> Result<Vec<(String, T)>> {
        let mut results = Vec::new();
        loop {
            let next = queue.lock().unwrap_or_else(PoisonError::into_inner).pop_front();
            let Some(mutant) = next else { return Ok(results) };
            results.push((mutant.name.clone(), test(mutant)?));
        }
    };
    thread::scope(|scope| {
        let threads = thread::available_parallelism().map_or(1, NonZero::get);
        let workers: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        let mut results = BTreeMap::new();
        for worker in workers {
            results.extend(worker.join().map_err(|_panic| anyhow!("a worker panicked"))??);
        }
        Ok(results)
    })
}
