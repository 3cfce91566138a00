//! Runs simulated clusters, each from a seed. Reports errors and coverage.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "prints the results")]

use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use clap::{Parser, ValueEnum as _};
use proof::world::coverage::Coverage;
use proof::world::{Feature, MACHINE_REFUSAL, Plan, Report, SECOND, run};

/// Simulates whole clusters with random faults, each from a seed.
#[derive(Debug, Parser)]
struct Options {
    /// Run only this seed
    #[arg(long)]
    seed: Option<u64>,
    /// Number of seeds
    #[arg(long, default_value_t = 100)]
    seeds: u64,
    /// First seed
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Run for this time, instead of a number of seeds
    #[arg(long)]
    minutes: Option<u64>,
    /// Seeds that run at the same time
    #[arg(long, default_value_t = 2)]
    jobs: usize,
    /// Time with faults for each seed, in simulated seconds
    #[arg(long, default_value_t = 300)]
    chaos: u64,
    /// Give every cluster a program with versions [default: one in six]
    #[arg(long)]
    versions: bool,
    /// Give every cluster a program with timers and effects [default: one in six]
    #[arg(long)]
    effects: bool,
    /// Give every cluster these features, and a state machine that has them. Of two that exclude
    /// each other, the last one counts [default: some features in one of three]
    #[arg(long, value_delimiter = ',')]
    with: Vec<Feature>,
    /// Name the seeds in which this counter of the report is above zero, as for a test that needs a rare event
    #[arg(long, value_name = "COUNTER")]
    find: Vec<String>,
    /// Print all events
    #[arg(long)]
    trace: bool,
    /// Fail if fewer seeds ran
    #[arg(long, default_value_t = 0)]
    floor_seeds: u64,
    /// Fail if fewer simulated hours had enough operations and faults
    #[arg(long, default_value_t = 0)]
    floor_hours: u64,
}

#[derive(Default)]
struct Tally {
    seeds: u64,
    counted: u64,
    simulated_us: u64,
    counted_us: u64,
    answered: u64,
    unknown: u64,
    committed: u64,
    terms: u64,
    coverage: Coverage,
    failed: Vec<u64>,
}

fn main() -> ExitCode {
    let options = Options::parse();
    let begun = Instant::now();
    let tally = Mutex::new(Tally::default());
    let (next, stop) = (AtomicU64::new(0), AtomicBool::new(false));
    let total = if options.seed.is_some() { 1 } else { options.seeds };
    let first = options.seed.unwrap_or(options.from);
    let limit = options.minutes.map(|minutes| Duration::from_secs(60 * minutes));
    std::thread::scope(|scope| {
        for _ in 0..options.jobs.max(1) {
            scope.spawn(|| {
                loop {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    let over = match limit {
                        Some(limit) => begun.elapsed() >= limit,
                        None => number >= total,
                    };
                    if over || stop.load(Ordering::Relaxed) {
                        return;
                    }
                    let seed = first + number;
                    let plan = Plan::of(seed, options.chaos);
                    let plan = if options.versions { plan.with_versions() } else { plan };
                    let plan = if options.effects { plan.with_agenda() } else { plan };
                    let plan = options.with.iter().copied().fold(plan, Plan::with);
                    let end = run(seed, &plan, options.trace);
                    let mut tally = tally.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
                    match end {
                        Ok(report) => {
                            let is_seen = |it: &&String| report.coverage.seen.contains_key(&***it);
                            for counter in options.find.iter().filter(is_seen) {
                                println!("seed {seed}: {counter}");
                            }
                            tally.add(&report);
                        }
                        Err(failure) => {
                            println!("seed {seed} failed: {failure}");
                            println!("repeat it: {}", repeat(seed, &options));
                            tally.failed.push(seed);
                            stop.store(tally.failed.len() >= 10, Ordering::Relaxed);
                        }
                    }
                }
            });
        }
    });
    let tally = tally.into_inner().unwrap_or_else(std::sync::PoisonError::into_inner);
    tally.print(begun.elapsed());
    tally.verdict(&options)
}

fn repeat(seed: u64, options: &Options) -> String {
    let (chaos, versions) = (options.chaos, if options.versions { " --versions" } else { "" });
    let effects = if options.effects { " --effects" } else { "" };
    let names = options.with.iter().filter_map(Feature::to_possible_value);
    let with: String = names.flat_map(|it| [" --with ".to_owned(), it.get_name().into()]).collect();
    format!(
        "cargo run --release -p proof --bin simulate -- --seed {seed} --chaos {chaos}{versions}{effects}{with}"
    )
}

impl Tally {
    fn add(&mut self, report: &Report) {
        self.seeds += 1;
        self.simulated_us += report.simulated;
        if report.counts() {
            self.counted += 1;
            self.counted_us += report.simulated;
        }
        self.answered += report.answered;
        self.unknown += report.unknown as u64;
        self.committed += report.committed;
        self.terms += report.terms as u64;
        self.coverage.add(&report.coverage);
        if self.seeds == 1 {
            println!("digest of the first run that ended: {:016x}", report.trace);
        }
    }

    fn print(&self, took: Duration) {
        let seconds = self.simulated_us / SECOND;
        let speed = seconds * 1_000 / u64::try_from(took.as_millis().max(1)).unwrap_or(u64::MAX);
        println!("{}", self.coverage);
        println!(
            "{} seeds, {} failed, {} events, {} s, {} simulated s: {speed} times real time",
            self.seeds,
            self.failed.len(),
            self.coverage.steps,
            took.as_secs(),
            seconds,
        );
        println!(
            "{} operations answered ({} per simulated s), {} unknown; {} entries committed, {} terms",
            self.answered,
            self.answered / seconds.max(1),
            self.unknown,
            self.committed,
            self.terms,
        );
        println!(
            "{} seeds and {}.{:02} simulated hours count: at least 20 operations per second and a fault every 10 s",
            self.counted,
            self.counted_us / SECOND / 3_600,
            self.counted_us / SECOND % 3_600 / 36,
        );
    }

    /// Returns what has never happened, although these options allow it.
    fn missing(&self, options: &Options) -> Vec<&'static str> {
        if !options.with.is_empty() {
            return options.with.iter().flat_map(|it| self.coverage.missing_of(*it)).collect();
        }
        let mut missing = self.coverage.missing();
        if options.versions || options.effects {
            // The refusal almost never takes effect on a program, and only the store has leases.
            missing.retain(|it| *it != MACHINE_REFUSAL && !Feature::Leases.counters().contains(it));
        }
        missing
    }

    fn verdict(&self, options: &Options) -> ExitCode {
        if !self.failed.is_empty() {
            println!("FAILED: seeds {:?}", self.failed);
            return ExitCode::FAILURE;
        }
        let hours = self.counted_us / SECOND / 3_600;
        let missing = self.missing(options);
        let is_long = options.minutes.is_some() || self.seeds >= 100;
        if self.seeds < options.floor_seeds.max(1)
            || hours < options.floor_hours
            || is_long && !missing.is_empty()
            || options.seed.is_none() && self.counted * 4 < self.seeds * 3
        {
            println!(
                "NOT ENOUGH: {} seeds, {hours} hours that count, never happened: {missing:?}",
                self.seeds
            );
            return ExitCode::FAILURE;
        }
        println!("ok");
        ExitCode::SUCCESS
    }
}
