//! Tests one mutant: first its named test, then simulators with random seeds.

use std::fmt;
use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};

use super::copy_sources::UNKNOWN_MUTANT;
use super::{Layout, Mutant, NamedTest, Programs, Simulator};

/// Exit code of `timeout` when the time limit is reached.
const TIME_IS_UP: i32 = 124;
/// Exit code of `timeout` when it had to kill the program.
const KILLED: i32 = 137;
/// Test name of the consensus simulator.
const CORE_TEST: &str = "core_simulation::every_invariant_holds_in_every_run";

/// Time limit of a named test.
const TEST_LIMIT: Duration = Duration::from_mins(5);

/// Programs and limits for the test of a mutant.
#[derive(Clone, Copy, Debug)]
pub struct Trial<'a> {
    /// Paths of sources and logs.
    pub layout: &'a Layout,
    /// Built test programs.
    pub programs: &'a Programs,
    /// Time limit of one simulator.
    pub seeds_limit: Duration,
}

/// Test result of one mutant.
#[derive(Clone, Debug)]
pub struct Report {
    /// Whether the named test fails with the mutant.
    pub named: bool,
    /// Result of each simulator with random seeds.
    pub seeds: Vec<Finding>,
}

/// First seed with which a simulator found the mutant.
#[derive(Clone, Copy, Debug)]
pub struct Finding {
    /// Simulator that ran.
    pub simulator: Simulator,
    /// The seed; `None` if the time limit was reached first.
    pub seed: Option<u64>,
    /// Time of the search, in seconds.
    pub seconds: f64,
}

impl Report {
    /// Whether both the named test and a simulator found the mutant.
    pub fn is_caught(&self) -> bool {
        self.named && self.seeds.iter().any(|finding| finding.seed.is_some())
    }

    /// Describes the results of the simulators.
    pub(super) fn seeds(&self) -> String {
        self.seeds.iter().map(Finding::to_string).collect::<Vec<_>>().join("; ")
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let test = if self.named { "found" } else { "NOT FOUND" };
        write!(f, "{test} by its test; {}", self.seeds())
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { simulator, seed, seconds } = self;
        match seed {
            Some(seed) => write!(f, "{simulator}: seed {seed}, {seconds:.1} s"),
            None => write!(f, "{simulator}: **not found** in {seconds:.0} s"),
        }
    }
}

/// How a program ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Passed,
    Failed,
    TimeIsUp,
}

impl Trial<'_> {
    /// Checks that the named test passes without a mutant.
    ///
    /// # Errors
    /// If it fails.
    pub fn expect_sound(&self, test: &NamedTest) -> Result<()> {
        let name = format!("none-{}-{}", test.target, test.path.replace("::", "-"));
        let end = self.run_test(test, None, &name)?;
        ensure!(
            end == End::Passed,
            "{test} fails without any mutant: see {}",
            self.log(&name).display()
        );
        Ok(())
    }

    /// Runs the named test, then the simulators, until one of them finds the mutant.
    ///
    /// # Errors
    /// If a program cannot be run.
    pub fn of(&self, mutant: &Mutant) -> Result<Report> {
        let named = self.named(mutant)?;
        let mut seeds = Vec::new();
        for &simulator in &mutant.simulators {
            let finding = self.random_seeds(mutant, simulator)?;
            seeds.push(finding);
            if finding.seed.is_some() {
                break;
            }
        }
        Ok(Report { named, seeds })
    }

    /// Returns whether the named test fails with the mutant.
    ///
    /// # Errors
    /// If the test cannot be run.
    pub fn named(&self, mutant: &Mutant) -> Result<bool> {
        let log = format!("{}-test", mutant.name);
        // A timeout does not count as found.
        Ok(self.run_test(&mutant.test, Some(&mutant.name), &log)? == End::Failed)
    }

    /// Checks that a seed passes without a mutant. Otherwise, its failure proves nothing. `options`
    /// are [`Mutant::options`].
    ///
    /// # Errors
    /// If it fails.
    pub fn expect_sound_seed(
        &self,
        simulator: Simulator,
        seed: u64,
        options: &[String],
    ) -> Result<()> {
        let name = format!("none-{simulator}-{seed}{}", options.concat());
        let mut command = self.simulator(simulator)?;
        match simulator {
            Simulator::Core => command.env("SEED", seed.to_string()),
            Simulator::World => command.args(["--seed", &seed.to_string()]).args(options),
        };
        ensure!(
            self.end(command, None, &name)? == End::Passed,
            "seed {seed} of {simulator} fails without any mutant: see {}",
            self.log(&name).display()
        );
        Ok(())
    }

    fn random_seeds(&self, mutant: &Mutant, simulator: Simulator) -> Result<Finding> {
        let mut command = self.simulator(simulator)?;
        match simulator {
            Simulator::Core => command.env("SEEDS", u32::MAX.to_string()),
            Simulator::World => {
                let minutes = self.seeds_limit.as_secs().div_ceil(60);
                command.args(&mutant.options);
                command.args(["--from", "0", "--jobs", "1", "--minutes", &minutes.to_string()])
            }
        };
        command.env("MUTANT", &mutant.name);
        let began = Instant::now();
        let seed = self.search(command, simulator, &format!("{}-{simulator}", mutant.name))?;
        Ok(Finding { simulator, seed, seconds: began.elapsed().as_secs_f64() })
    }

    /// Runs a simulator until it reports a failing seed or the time limit is reached.
    fn search(&self, mut command: Command, simulator: Simulator, log: &str) -> Result<Option<u64>> {
        let mut log = self.create_log(log)?;
        command.stdout(Stdio::piped()).stderr(log.try_clone()?);
        let mut child = command.spawn().context("running a simulator of the copy")?;
        let said = child.stdout.take().context("the simulator has no output")?;
        for line in BufReader::new(said).lines() {
            let line = line?;
            writeln!(log, "{line}")?;
            if let Some(seed) = seed_in(&line, simulator) {
                // `timeout` forwards the signal.
                kill_process(Pid::from_child(&child), Signal::TERM)?;
                child.wait()?;
                return Ok(Some(seed));
            }
        }
        end_of(child.wait()?)?;
        Ok(None)
    }

    fn simulator(&self, simulator: Simulator) -> Result<Command> {
        let program = self.programs.simulator(simulator)?;
        let mut command = limited(program, self.seeds_limit);
        match simulator {
            Simulator::Core => {
                command.current_dir(self.layout.tree().join("raft"));
                command.args(["--exact", CORE_TEST]);
            }
            Simulator::World => drop(command.current_dir(self.layout.tree())),
        }
        Ok(command)
    }

    fn run_test(&self, test: &NamedTest, mutant: Option<&str>, log: &str) -> Result<End> {
        let mut command = limited(self.programs.test(test)?, TEST_LIMIT);
        command.current_dir(self.layout.tree().join(&test.package));
        command.args(["--exact", &test.path]);
        let end = self.end(command, mutant, log)?;
        let said = std::fs::read_to_string(self.log(log))?;
        ensure!(said.contains("running 1 test"), "there is no test {test}");
        Ok(end)
    }

    fn end(&self, mut command: Command, mutant: Option<&str>, log: &str) -> Result<End> {
        match mutant {
            Some(name) => command.env("MUTANT", name),
            None => command.env_remove("MUTANT"),
        };
        let log = self.create_log(log)?;
        command.stdout(log.try_clone()?).stderr(log);
        end_of(command.status().context("running a program of the copy")?)
    }

    fn create_log(&self, name: &str) -> Result<File> {
        std::fs::create_dir_all(self.layout.logs())?;
        Ok(File::create(self.log(name))?)
    }

    fn log(&self, name: &str) -> PathBuf {
        self.layout.logs().join(name)
    }
}

/// Returns a command with a time limit. It stays in the foreground process group, so that Ctrl-C
/// reaches it.
fn limited(program: &Path, limit: Duration) -> Command {
    let mut command = Command::new("timeout");
    command.args(["--foreground", "--kill-after=5", &limit.as_secs().to_string()]).arg(program);
    for variable in ["FIRST_SEED", "SEED", "SEEDS", "TRACE"] {
        command.env_remove(variable);
    }
    command
}

fn end_of(status: ExitStatus) -> Result<End> {
    match status.code() {
        Some(0) => Ok(End::Passed),
        Some(TIME_IS_UP | KILLED) => Ok(End::TimeIsUp),
        Some(UNKNOWN_MUTANT) => bail!("the copy is older than the list of mutants"),
        Some(_) | None => Ok(End::Failed),
    }
}

/// Returns the failing seed that a line of simulator output names.
fn seed_in(line: &str, simulator: Simulator) -> Option<u64> {
    let sign = match simulator {
        Simulator::Core => "SEED=",
        Simulator::World => "--seed ",
    };
    let (_, after) = line.split_once(sign)?;
    let digits: String = after.chars().take_while(char::is_ascii_digit).collect();
    digits.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failing_seed_is_parsed_from_simulator_output() {
        let core = "to repeat: SEED=17 cargo test -p raft --test integration";
        let world = "repeat it: cargo run -p proof --bin simulate -- --seed 5 --chaos 300";
        assert_eq!(seed_in(core, Simulator::Core), Some(17));
        assert_eq!(seed_in(world, Simulator::World), Some(5));
        assert_eq!(seed_in(world, Simulator::Core), None);
        assert_eq!(seed_in("--seed none", Simulator::World), None);
    }
}
