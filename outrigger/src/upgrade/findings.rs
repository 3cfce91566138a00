//! Runs one entry with both versions of a program with tables, and sums up what such runs have found and have not tried.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use bytes::Bytes;
use protocol::level::Level;
use protocol::machine::CommandResult;
use protocol::machine::entries::{Entry, EntryKind};
use protocol::tables::execution::{Cause, Turn};
use protocol::tables::functions::{Counts, Kind};
use protocol::tables::inspection::Unfit;
use protocol::tables::recorded_changes::RecordedChanges;
use protocol::tables::{Invocation, Refusal, UNKNOWN_NAME};
use state_machine::tables::Logged;

use super::comparison::{Comparison, Failure};
use super::differences::one_line;
use super::objection::Objection;
use super::recorded_changes::OtherChanges;
use super::trial::Trial;
use super::waiting;
use crate::os::output::print;

/// An entry that fails after this time has probably met its time limit.
const HANGS: Duration = Duration::from_secs(1);
/// Most lines about what breaks.
const MAX_SHOWN: usize = 10;

/// An entry of the log, and as which entry it runs now.
pub(super) struct Subject<'a> {
    pub(super) logged_at: u64,
    pub(super) index: u64,
    pub(super) entry: &'a Entry,
    pub(super) caller: Option<&'a str>,
    pub(super) level: Level,
    /// Of its run in the log, if it meets the same data now.
    pub(super) turn: Turn,
}

/// What a version has done at an entry.
struct Outcome {
    result: CommandResult,
    logged: Logged,
    recorded_changes: Option<RecordedChanges>,
    /// Of its command, or of a timer, an outcome or a workflow.
    failure: Option<String>,
    /// Whether that is the failure of its migrations.
    is_unmigrated: bool,
}

impl Outcome {
    async fn of(
        trial: &Trial,
        &Subject { index, entry, caller, level, turn, .. }: &Subject<'_>,
    ) -> Self {
        let failed = |why, is_unmigrated| Self {
            result: CommandResult::Skipped,
            logged: Logged::default(),
            recorded_changes: None,
            failure: Some(why),
            is_unmigrated,
        };
        let mut ran = match trial.run(index, entry, caller, level, turn).await {
            Ok(ran) => ran,
            Err(error) => return failed(error.to_string(), false),
        };

        let recorded_changes =
            ran.recorded_changes.take().and_then(|json| serde_json::from_str(&json).ok());
        match ran.into_run() {
            Ok(run) => {
                let logged = Logged::of(&run.writes);
                let failure = run.failure().or_else(|| logged.failures.first().cloned());
                Self {
                    result: run.result(),
                    logged,
                    recorded_changes,
                    failure,
                    is_unmigrated: false,
                }
            }
            Err(aborted_run) => {
                let is_unmigrated = aborted_run.cause() == Cause::Migrations;
                failed(aborted_run.reason, is_unmigrated)
            }
        }
    }

    fn refusal(&self) -> Option<Refusal> {
        if let CommandResult::Refused(why) = &self.result { Refusal::parse(why) } else { None }
    }
}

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
    /// For each function of the new version: the runs that have reached their end.
    ends: BTreeMap<(Kind, String), u64>,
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
            ends: BTreeMap::new(),
        }
    }

    /// The same commands run once more, on other data.
    pub(super) fn begin_again(&mut self, limit: Duration) {
        *self = Self { ends: std::mem::take(&mut self.ends), ..Self::new(limit) };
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

    /// Returns the new version's migrations, if they have run, and about the time that they have taken.
    pub(super) async fn compare(
        &mut self,
        [old, new]: &[Trial; 2],
        subject: &Subject<'_>,
    ) -> Option<(Bytes, Duration)> {
        let Subject { logged_at, entry, .. } = *subject;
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
        // What the old version does differently in two runs does not count. It sees the clock change, too.
        let is_same = (&first.result, &first.recorded_changes, &first.failure)
            == (&second.result, &second.recorded_changes, &second.failure);
        let again = if is_same { None } else { Some(Outcome::of(old, subject).await) };
        let again = again.as_ref().unwrap_or(&first);
        self.spend(new_began.elapsed());
        self.comparison.first = logged_at;
        let has_old_failed = first.failure.is_some() || again.failure.is_some();
        match second.failure.take() {
            Some(why) if second.is_unmigrated => self.unmigrated = Some(why),
            Some(why) if !has_old_failed => {
                let old =
                    if is_command { first.result } else { CommandResult::Done("(works)".into()) };
                let answers: [Result<_>; 2] = [Ok(vec![old]), Err(anyhow!(why))];
                self.comparison.failure =
                    Some(Failure::new(logged_at, std::slice::from_ref(entry), answers));
            }
            _ => {
                if let [Some(old), Some(again), Some(new)] =
                    [&first, again, &second].map(|it| it.recorded_changes.as_ref())
                {
                    let what = if is_command {
                        &entry.command[..]
                    } else {
                        b"a timer, an outcome or a workflow"
                    };
                    self.recorded_changes.add(logged_at, what, [old, again, new]);
                } else if [&first, &second]
                    .iter()
                    .all(|it| matches!(it.result, CommandResult::Done(_)))
                {
                    self.recorded_changes.unknown += 1;
                }
                // The new version may be the repair for this very command.
                if is_command
                    && ![&first, again, &second]
                        .iter()
                        .any(|it| it.result == CommandResult::Skipped)
                {
                    self.note_answers(name, [&first, again, &second]);
                    let old = [first.result.clone(), again.result.clone()];
                    self.comparison.differences.add(logged_at, &entry.command, old, second.result);
                }
            }
        }
        migrations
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

    fn note_answers(&mut self, name: &str, [old, again, new]: [&Outcome; 3]) {
        let is_done = |it: &Outcome| matches!(it.result, CommandResult::Done(_));
        let calls = self.calls.entry(name.to_owned()).or_default();
        calls.has_new_result |= is_done(new);
        let Some(refusal) = new.refusal() else { return };
        self.kinds.insert(refusal.error.clone());
        if let Some(was) =
            old.refusal().filter(|it| it.error != refusal.error && !is_of_interface(it))
        {
            self.replaced.insert(was.error, refusal.error);
        } else if is_done(old)
            && is_done(again)
            && !calls.new_refusal.as_ref().is_some_and(is_of_interface)
        {
            calls.new_refusal = Some(refusal);
        }
    }

    /// Adds the runs of this trial of the new version. Call it once, before the trial ends.
    pub(super) async fn count_ends(&mut self, new: &Trial) {
        let all = new.functions().await.unwrap_or_default().functions;
        let timers: BTreeSet<_> =
            all.iter().filter(|it| it.kind == Kind::Timer).map(|it| it.name.clone()).collect();
        for it in all {
            let Counts { calls, refusals, failures, .. } = it.counts;
            // A workflow can call a timer's function, and that step counts as a command.
            let is_timer = it.kind == Kind::Command && timers.contains(&it.name);
            *self
                .ends
                .entry((if is_timer { Kind::Timer } else { it.kind }, it.name))
                .or_default() += calls.saturating_sub(refusals + failures);
        }
    }

    pub(super) fn ends_in_words(&self) -> String {
        let reached = self
            .ends
            .iter()
            .filter(|it| *it.1 > 0)
            .map(|((_, name), count)| format!("{name} {count}"));
        let (reached, mut untried) =
            (reached.collect::<Vec<_>>().join(", "), BTreeMap::<_, Vec<_>>::new());
        for ((kind, name), _) in self.ends.iter().filter(|it| *it.1 == 0) {
            untried.entry(kind.word()).or_default().push(&**name);
        }
        let of_kind = |(kind, names): (&str, Vec<&str>)| match (kind, &names[..]) {
            (_, [name]) => format!("the {kind} {name}"),
            ("query", _) => format!("the queries {}", names.join(", ")),
            _ => format!("the {kind}s {}", names.join(", ")),
        };
        let untried = untried.into_iter().map(of_kind).collect::<Vec<_>>().join("; ");
        let reached = format!(
            "Runs that reached their end: {}.\n",
            if reached.is_empty() { "none" } else { &reached }
        );
        if untried.is_empty() {
            reached
        } else {
            format!("{reached}Not tried: {untried}. Only your tests show that they work.\n")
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
