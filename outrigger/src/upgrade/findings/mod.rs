//! Compares two versions of a program with tables, entry by entry, and sums up what that has found.

mod coverage;
mod runs;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use bytes::Bytes;
use protocol::machine::CommandResult;
use protocol::machine::entries::EntryKind;
use protocol::tables::inspection::Unfit;
use protocol::tables::{Invocation, Refusal, UNKNOWN_NAME};

use self::coverage::Coverage;
pub(super) use self::runs::Subject;
use self::runs::{Outcome, Place, Runs};
use super::comparison::{Comparison, Failure};
use super::differences::one_line;
use super::objection::Objection;
use super::recorded_changes::{Origin, OtherChanges};
use super::trial::Trial;
use super::waiting::{self, Sample};
use crate::os::output::print;

/// An entry that fails after this time has probably met its time limit.
const HANGS: Duration = Duration::from_secs(1);
/// Most lines about what breaks.
const MAX_SHOWN: usize = 10;

/// How the versions have answered one command.
#[derive(Default)]
struct Calls {
    has_new_result: bool,
    /// A refusal of the new version, where the old one has a result.
    new_refusal: Option<Refusal>,
}

pub(super) struct Findings {
    pub(super) comparison: Comparison,
    /// Why the new version could not migrate the data of an entry.
    pub(super) unmigrated: Option<String>,
    /// The commands at which the old version fails slowly. Events have no name.
    hanging: BTreeSet<String>,
    pub(super) recorded_changes: OtherChanges,
    calls: BTreeMap<String, Calls>,
    /// The kinds of refusals in whose place the new version gives another, and that one.
    replaced: BTreeMap<String, String>,
    /// The kinds that the new version has given.
    kinds: BTreeSet<String>,
    /// For each command or kind of waiting work: where the versions differ by more than chance. Events have no name.
    lasting: BTreeMap<String, BTreeSet<Place>>,
    coverage: Coverage,
}

impl Findings {
    pub(super) fn new(limit: Duration) -> Self {
        Self {
            comparison: Comparison::new(limit),
            unmigrated: None,
            hanging: BTreeSet::new(),
            recorded_changes: OtherChanges::default(),
            calls: BTreeMap::new(),
            replaced: BTreeMap::new(),
            kinds: BTreeSet::new(),
            lasting: BTreeMap::new(),
            coverage: Coverage::default(),
        }
    }

    /// Call it before the first entry that this trial of the new version runs. What it has called so far was not compared.
    pub(super) async fn begin_with(&mut self, new: &Trial) {
        self.coverage.look(new).await;
    }

    /// Whether the next of so many entries may run.
    pub(super) fn goes_on(&mut self, left: usize) -> bool {
        let is_late = self.comparison.time_left.is_zero();
        self.comparison.late = if is_late { left } else { 0 };
        !is_late && self.comparison.failure.is_none()
    }

    fn spend(&mut self, time: Duration) {
        self.comparison.time_left = self.comparison.time_left.saturating_sub(time);
    }

    /// Takes the first run of the old version at an entry, and returns whether the run has hung.
    fn note_old_run(&mut self, name: &str, has_failed: bool, time: Duration) -> bool {
        // Such entries would use up the time, and so keep their own repair out.
        let hangs = has_failed && time > HANGS;
        if hangs {
            self.hanging.insert(name.to_owned());
        } else {
            self.spend(time);
        }
        hangs
    }

    /// Takes the entry `logged_at` of the log. Returns the new version's migrations, if they have run, and about the time
    /// that they have taken.
    pub(super) async fn compare(
        &mut self,
        trials @ [old, new]: &[Trial; 2],
        logged_at: u64,
        subject: &Subject<'_>,
    ) -> Option<(Bytes, Duration)> {
        let entry = subject.entry;
        let is_command = entry.header.kind == EntryKind::Command;
        let name =
            Invocation::parse(&entry.command).ok().filter(|_| is_command).map_or("", |it| it.name);
        (!self.hanging.contains(name)).then_some(())?;
        let (began, first) = (Instant::now(), Outcome::of(old, subject).await);
        if self.note_old_run(name, first.failure.is_some(), began.elapsed()) {
            let what = if is_command { name } else { "timer" };
            print(&format!(
                "The old version fails slowly at entry {logged_at}, so no further {what} is compared.\n"
            ));
            return None;
        }

        let (new_began, mut second) = (Instant::now(), Outcome::of(new, subject).await);
        // On a busy machine, both versions are slow.
        let extra = new_began.elapsed().saturating_sub(2 * (new_began - began));
        let migrations = second.logged.migrations.take().map(|it| (it, extra));
        let mut runs = Runs { old: vec![first], new: second };
        runs.repeat_old(old, subject).await;
        self.spend(new_began.elapsed());
        self.comparison.first = logged_at;

        let rounds_began = Instant::now();
        let lasting = self.lasting.entry(name.to_owned()).or_default();
        let known = lasting.len();
        runs.rule_out_chance(trials, subject, lasting).await;
        // Each difference is confirmed only once, and many of them must not leave the other commands without time.
        if lasting.len() == known {
            self.spend(rounds_began.elapsed());
        }
        let called = self.coverage.look(new).await;

        match runs.new.failure.take() {
            Some(why) if runs.new.is_unmigrated => self.unmigrated = Some(why),
            Some(why) if !runs.has_old_failed() => {
                let works = CommandResult::Done("(works)".into());
                let old = if is_command { runs.old[0].result.clone() } else { works };
                let answers: [Result<_>; 2] = [Ok(vec![old]), Err(anyhow!(why))];
                self.comparison.failure =
                    Some(Failure::new(logged_at, std::slice::from_ref(entry), answers));
            }
            _ => {
                let what = if is_command {
                    one_line(&entry.command)
                } else if called.is_empty() {
                    "a step of a workflow".to_owned()
                } else {
                    coverage::in_words(&called)
                };
                let origin = Origin::Entry { command: name.to_owned() };
                self.note_changes(&origin, logged_at, &format!("entry {logged_at}: {what}"), &runs);
                if is_command {
                    self.note_answers(name, logged_at, &entry.command, &runs);
                }
                if !runs.has_old_failed() {
                    self.coverage.add(called);
                }
            }
        }
        migrations
    }

    /// Compares what a timer, a schedule or the outcome of an effect will do. [`waiting`] tells of its failures.
    pub(super) async fn compare_waiting(
        &mut self,
        trials @ [old, new]: &[Trial; 2],
        sample: &Sample,
        subject: &Subject<'_>,
    ) {
        let first = Outcome::of(old, subject).await;
        if first.failure.is_some() {
            return;
        }

        let mut runs = Runs { old: vec![first], new: Outcome::of(new, subject).await };
        if runs.new.failure.is_none() {
            runs.repeat_old(old, subject).await;
        }
        let lasting = self.lasting.entry(format!("waiting {}", sample.kind)).or_default();
        runs.rule_out_chance(trials, subject, lasting).await;
        let called = self.coverage.look(new).await;

        let origin = Origin::Waiting { kind: sample.kind.clone() };
        let has_failed = runs.has_old_failed() || runs.new.failure.is_some();
        let what = one_line(sample.name.as_bytes());
        if !has_failed && self.note_changes(&origin, subject.index, &what, &runs) {
            self.coverage.add(called);
        }
    }

    /// Returns whether both versions could tell what they have changed.
    fn note_changes(&mut self, origin: &Origin, index: u64, what: &str, runs: &Runs) -> bool {
        let Some((old, new)) = runs.old_changes().zip(runs.new.recorded_changes.as_ref()) else {
            self.recorded_changes.unknown +=
                usize::from(runs.old[0].is_done() && runs.new.is_done());
            return false;
        };
        self.recorded_changes.add(origin, index, what, &old, new);
        true
    }

    /// Takes an entry at which nothing is due.
    pub(super) async fn compare_schedules(
        &mut self,
        [old, new]: &[Trial; 2],
        subject: &Subject<'_>,
    ) {
        let (old, new) = tokio::join!(Outcome::of(old, subject), Outcome::of(new, subject));
        if let Some((old, new)) = old.recorded_changes.zip(new.recorded_changes) {
            self.recorded_changes.note_schedules(&old, &new);
        }
    }

    fn note_answers(&mut self, name: &str, index: u64, command: &[u8], runs: &Runs) {
        let Runs { old, new } = runs;
        // The new version may be the repair for this very command.
        if old.iter().chain([new]).any(|run| run.result == CommandResult::Skipped) {
            return;
        }
        self.comparison.differences.add(index, command, &runs.old_results(), new.result.clone());

        let calls = self.calls.entry(name.to_owned()).or_default();
        calls.has_new_result |= new.is_done();
        let Some(refusal) = new.refusal() else { return };
        self.kinds.insert(refusal.error.clone());
        if let Some(was) =
            old[0].refusal().filter(|it| it.error != refusal.error && !is_of_interface(it))
        {
            self.replaced.insert(was.error, refusal.error);
        } else if old.iter().all(Outcome::is_done)
            && !calls.new_refusal.as_ref().is_some_and(is_of_interface)
        {
            calls.new_refusal = Some(refusal);
        }
    }

    /// Returns what would fail for the clients of the old version, or of the work that waits.
    pub(super) fn breaks(&self, unfit: &[Unfit], failing: &[String]) -> Option<Objection> {
        let refused = self.calls.iter().filter_map(|(name, it)| {
            let Refusal { error, detail, .. } =
                it.new_refusal.as_ref().filter(|why| is_of_interface(why) || !it.has_new_result)?;
            let which = if it.has_new_result { "calls" } else { "each call" };
            Some(format!("It refuses {which} of {name}: {error}: {detail}"))
        });
        let replaced = self.replaced.iter().filter(|(old, _)| !self.kinds.contains(*old));
        let lines =
            refused
                .chain(replaced.map(|(old, new)| {
                    format!("Its clients get the refusal {new} in place of {old}")
                }))
                .chain(
                    self.comparison
                        .differences
                        .lost_fields()
                        .map(|it| format!("Its answers lack the field `{it}`")),
                )
                .chain(failing.iter().map(|it| format!("It fails at {it}, as shown above")))
                .chain(unfit.iter().map(|it| format!("It cannot run {}", waiting::in_words(it))));
        let lines: Vec<_> =
            lines.take(MAX_SHOWN).map(|it| format!("  {}\n", one_line(it.as_bytes()))).collect();
        (!lines.is_empty()).then(|| Objection::Breaks(lines.concat()))
    }
}

/// Whether the function or its parameters have changed, and not its rules.
fn is_of_interface(refusal: &Refusal) -> bool {
    [UNKNOWN_NAME, "InvalidArguments"].contains(&&*refusal.error)
}

impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.coverage.fmt(f)?;
        self.comparison.fmt(f)?;
        self.recorded_changes.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_slow_failure_of_the_old_version_costs_the_dry_run_no_time() {
        let limit = 10 * HANGS;
        for (has_failed, time, hangs, left) in [
            (true, 20 * HANGS, true, limit),
            (true, HANGS, false, 9 * HANGS),
            (false, 20 * HANGS, false, Duration::ZERO),
        ] {
            let mut findings = Findings::new(limit);
            assert_eq!(findings.note_old_run("add", has_failed, time), hangs);
            assert_eq!(findings.hanging.contains("add"), hangs);
            assert_eq!(findings.comparison.time_left, left);
        }
    }
}
