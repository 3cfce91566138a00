//! Settings and results of a run. A run fails if something is wrong, or if it did too little.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use super::fault::{Fault, Kind};
use crate::history::{History, Tally, Verdict, Violation};

/// Minimum numbers for a run with all kinds of faults. The run continues until it reaches them, up
/// to twice the planned time.
const ANSWERED: u64 = 10_000;
/// A shorter run needs proportionally fewer answers. A longer run does not need more.
const ANSWERED_IN: Duration = Duration::from_mins(1);
const LEADER_CHANGES: u64 = 5;
const KILLS: u64 = 3;
const MOST_UNKNOWN_PERCENT: usize = 20;
const LEAST_KINDS: usize = 4;

/// Number of occurrences by event.
pub(super) type Counts = BTreeMap<String, u64>;

/// Settings of a run.
#[derive(Debug, Clone)]
pub struct Plan {
    /// Time with faults.
    pub length: Duration,
    /// Seed of the faults and of the clients' operations.
    pub seed: u64,
    /// Kinds of faults; empty means all that are possible here.
    pub kinds: Vec<Kind>,
    /// Number of clients. Each runs one operation at a time.
    pub clients: u64,
    /// The directory that receives the effects, if the nodes run a program.
    pub receiver: Option<PathBuf>,
    /// The etcd port of each node as `host:port`, if the clients use etcd's API.
    pub etcd: Option<Vec<String>>,
}

/// Results of a run.
#[derive(Debug, Default)]
pub struct Report {
    seed: u64,
    length: Duration,
    is_mixed: bool,
    /// Kinds of faults that the run could choose from.
    possible: Vec<Kind>,
    events: Vec<String>,
    /// Faults with a visible effect.
    faults: BTreeMap<Kind, u64>,
    /// Faults without a visible effect.
    without_effect: BTreeMap<Kind, u64>,
    skipped: Vec<String>,
    counts: Counts,
    tally: Tally,
    longest_recovery: Duration,
    verdict: String,
    errors: Vec<String>,
}

impl Report {
    pub(super) fn new(plan: &Plan) -> Self {
        Self {
            seed: plan.seed,
            length: plan.length,
            is_mixed: plan.kinds.is_empty(),
            ..Self::default()
        }
    }

    /// Whether the run found no errors and did enough.
    pub fn has_passed(&self) -> bool {
        self.errors.is_empty() && self.shortfalls().is_empty()
    }

    /// Whether these numbers reach the minimum.
    pub(super) fn is_enough(&self, answered: u64, counts: &Counts) -> bool {
        self.missing(answered, counts).is_empty()
    }

    pub(super) fn set_possible(&mut self, kinds: &[Kind]) {
        kinds.clone_into(&mut self.possible);
    }

    pub(super) fn log_event(&mut self, at: Duration, what: &str) {
        self.events.push(format!("{:6.1} s  {what}", at.as_secs_f64()));
    }

    pub(super) fn count(&mut self, fault: &Fault, has_effect: bool) {
        let faults = if has_effect { &mut self.faults } else { &mut self.without_effect };
        *faults.entry(fault.kind).or_default() += 1;
    }

    pub(super) fn skipped(&mut self, kind: Kind, why: &str) {
        self.skipped.push(format!("{}: {why}", kind.name()));
    }

    pub(super) fn note_recovery(&mut self, took: Duration) {
        self.longest_recovery = self.longest_recovery.max(took);
    }

    pub(super) fn error(&mut self, what: String) {
        self.errors.push(what);
    }

    pub(super) fn add_counts(&mut self, counts: Counts) {
        self.counts.extend(counts);
    }

    pub(super) fn add_results(
        &mut self,
        watched: Counts,
        (counted, errors): (Counts, Vec<String>),
    ) {
        self.counts.extend(watched);
        self.counts.extend(counted);
        self.errors.extend(errors);
    }

    pub(super) fn add_verdict(
        &mut self,
        history: &History,
        verdict: &Verdict,
        appends: Result<(), Violation>,
    ) {
        self.tally = history.tally();
        match verdict {
            Verdict::Linearizable => self.verdict.push_str("linearizable"),
            Verdict::Violated(violation) => {
                self.errors.push(format!("not linearizable: {violation}"));
            }
            Verdict::Undecided => {
                self.errors.push("the check of the history reached its limit".to_owned());
            }
        }
        match appends {
            Ok(()) => self.verdict += ", exactly once, 0 lost",
            Err(violation) => self.errors.push(format!("not exactly once: {violation}")),
        }
    }

    /// Returns the minimum numbers that the run did not reach.
    fn shortfalls(&self) -> Vec<String> {
        let Tally { answered, refused, unknown } = self.tally;
        let mut shortfalls = self.missing(answered as u64, &self.counts);
        if unknown * 100 > (answered + refused + unknown) * MOST_UNKNOWN_PERCENT {
            shortfalls
                .push(format!("not enough: more than {MOST_UNKNOWN_PERCENT} % unknown outcomes"));
        }
        shortfalls
    }

    fn missing(&self, answered: u64, counts: &Counts) -> Vec<String> {
        let mut missing = Vec::new();
        let mut least = |what: &str, number: u64, least: u64| {
            if number < least {
                missing.push(format!("not enough: {number} {what}, minimum {least}"));
            }
        };
        let counted = |what: &str| counts.get(what).copied().unwrap_or_default();
        let share = self.length.min(ANSWERED_IN).as_secs();
        least("answered operations", answered, ANSWERED * share / ANSWERED_IN.as_secs());
        if self.is_mixed {
            let kills = counts.iter().filter(|(what, _)| what.starts_with("kill -9"));
            least("kills", kills.map(|(_, count)| count).sum(), KILLS);
            for (what, number) in [
                ("leader changes", LEADER_CHANGES),
                ("snapshot installs", 1),
                ("configuration changes", 1),
            ] {
                least(what, counted(what), number);
            }
            least("kinds of faults", self.faults.len() as u64, LEAST_KINDS as u64);
        } else {
            // Each selected kind must have an effect. At least one kind is selected, so a run
            // without faults is never valid.
            for kind in &self.possible {
                let seen = self.faults.get(kind).copied().unwrap_or_default();
                least(&format!("effects of {}", kind.name()), seen, 1);
            }
        }
        missing
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "seed {}, {} s of faults", self.seed, self.length.as_secs())?;
        self.events.iter().try_for_each(|line| writeln!(f, "{line}"))?;
        let Tally { answered, refused, unknown } = self.tally;
        writeln!(f, "operations: {answered} answered, {refused} refused, {unknown} unknown")?;
        writeln!(f, "faults: {}", self.faults.values().sum::<u64>())?;
        for (kind, count) in &self.faults {
            writeln!(f, "  {count:5} {}", kind.name())?;
        }
        for (kind, count) in &self.without_effect {
            writeln!(f, "  {count:5} {}, without effect (does not count)", kind.name())?;
        }
        writeln!(f, "counted:")?;
        for (what, count) in &self.counts {
            writeln!(f, "  {count:5} {what}")?;
        }
        writeln!(f, "longest recovery: {:.1} s", self.longest_recovery.as_secs_f64())?;
        self.skipped.iter().try_for_each(|line| writeln!(f, "skipped: {line}"))?;
        writeln!(f, "history: {}", self.verdict)?;
        self.errors
            .iter()
            .chain(&self.shortfalls())
            .try_for_each(|line| writeln!(f, "ERROR: {line}"))?;
        write!(f, "{}", if self.has_passed() { "passed" } else { "failed" })
    }
}

#[cfg(test)]
mod tests {
    use clap::ValueEnum as _;

    use super::*;

    fn report(chosen: &[Kind], length: Duration) -> Report {
        let plan = Plan {
            length,
            seed: 1,
            kinds: chosen.to_vec(),
            clients: 1,
            receiver: None,
            etcd: None,
        };
        let mut report = Report::new(&plan);
        report.set_possible(if chosen.is_empty() { Kind::value_variants() } else { chosen });
        report
    }

    #[test]
    fn every_selected_fault_must_have_an_effect() {
        let mut report = report(&[Kind::Slow, Kind::Deaf], ANSWERED_IN);
        let fault = |kind| Fault { kind, node: 0, other: 1 };
        report.count(&fault(Kind::Slow), true);
        report.count(&fault(Kind::Deaf), false);
        let missing = report.missing(ANSWERED, &Counts::new());
        assert_eq!(missing, ["not enough: 0 effects of deaf, minimum 1"]);
        report.count(&fault(Kind::Deaf), true);
        assert!(report.is_enough(ANSWERED, &Counts::new()));
    }

    #[test]
    fn run_without_faults_is_not_valid() {
        for chosen in [vec![], vec![Kind::KillRaft]] {
            let report = report(&chosen, Duration::ZERO);
            assert!(!report.is_enough(ANSWERED, &Counts::new()), "{chosen:?}");
        }
    }
}
