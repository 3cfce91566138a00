//! Runs one entry with both versions of a program with tables, often enough to tell a change of the program from chance.
//!
//! A random id or the clock gives another value in each run, so a second run of the old version reveals that value. But a coin
//! falls on the same side in half of all second runs. So a difference counts only if it lasts through many runs of both versions.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use protocol::level::Level;
use protocol::machine::CommandResult;
use protocol::machine::entries::Entry;
use protocol::tables::Refusal;
use protocol::tables::execution::{Cause, Turn};
use protocol::tables::recorded_changes::RecordedChanges;
use state_machine::tables::Logged;

use crate::upgrade::differences::without_noise;
use crate::upgrade::recorded_changes::{self, Target};
use crate::upgrade::trial::Trial;

/// Most further runs of each version. A coin then looks like a change at one of 60 million entries.
const ROUNDS: usize = 12;
/// No further round begins after this time, because a function can take seconds.
const ROUNDS_LIMIT: Duration = Duration::from_secs(10);

/// An entry, and as which entry it runs now.
pub(in crate::upgrade) struct Subject<'a> {
    pub(in crate::upgrade) index: u64,
    pub(in crate::upgrade) entry: &'a Entry,
    pub(in crate::upgrade) caller: Option<&'a str>,
    pub(in crate::upgrade) level: Level,
    /// Of its run in the log, if it meets the same data now.
    pub(in crate::upgrade) turn: Turn,
}

/// What a version has done at an entry.
pub(super) struct Outcome {
    pub(super) result: CommandResult,
    pub(super) logged: Logged,
    pub(super) recorded_changes: Option<RecordedChanges>,
    /// Of its command, or of a timer, an outcome or a workflow.
    pub(super) failure: Option<String>,
    /// Whether that is the failure of its migrations.
    pub(super) is_unmigrated: bool,
}

impl Outcome {
    /// Runs the entry, and undoes it.
    pub(super) async fn of(
        trial: &Trial,
        &Subject { index, entry, caller, level, turn }: &Subject<'_>,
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
                let is_unmigrated = matches!(aborted_run.cause(), Cause::Migrations | Cause::Level);
                failed(aborted_run.reason, is_unmigrated)
            }
        }
    }

    pub(super) fn refusal(&self) -> Option<Refusal> {
        if let CommandResult::Refused(why) = &self.result { Refusal::parse(why) } else { None }
    }

    pub(super) fn is_done(&self) -> bool {
        matches!(self.result, CommandResult::Done(_))
    }
}

/// Where two versions can differ at an entry.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Place {
    Answer,
    Changes(Target),
}

/// What both versions have done at one entry.
pub(super) struct Runs {
    /// At least one. Where these runs differ from each other, the new version may do anything.
    pub(super) old: Vec<Outcome>,
    /// The run that is most like those of the old version.
    pub(super) new: Outcome,
}

impl Runs {
    pub(super) fn has_old_failed(&self) -> bool {
        self.old.iter().any(|run| run.failure.is_some())
    }

    pub(super) fn old_results(&self) -> Vec<CommandResult> {
        self.old.iter().map(|run| run.result.clone()).collect()
    }

    /// `None` if a run cannot tell what it has changed.
    pub(super) fn old_changes(&self) -> Option<Vec<&RecordedChanges>> {
        self.old.iter().map(|run| run.recorded_changes.as_ref()).collect()
    }

    /// Runs the old version a second time, unless both versions have done the same. So it sees the clock change, too.
    pub(super) async fn repeat_old(&mut self, old: &Trial, subject: &Subject<'_>) {
        let [first, new] =
            [&self.old[0], &self.new].map(|run| (&run.result, &run.recorded_changes, &run.failure));
        if first != new {
            self.old.push(Outcome::of(old, subject).await);
        }
    }

    /// Repeats both versions while they differ at a place that is not `known` to differ. Adds the places that still differ then.
    pub(super) async fn rule_out_chance(
        &mut self,
        [old, new]: &[Trial; 2],
        subject: &Subject<'_>,
        known: &mut BTreeSet<Place>,
    ) {
        let began = Instant::now();
        for _ in 0..ROUNDS {
            // A failure may be a time limit, which each further run would wait for again.
            let has_failed = self.has_old_failed() || self.new.failure.is_some();
            if has_failed || self.differences(&self.new).is_subset(known) {
                return;
            } else if began.elapsed() > ROUNDS_LIMIT {
                break;
            }

            self.old.push(Outcome::of(old, subject).await);
            let other = Outcome::of(new, subject).await;
            let is_closer = self.differences(&other).len() < self.differences(&self.new).len();
            if is_closer && other.failure.is_none() {
                self.new = other;
            }
        }
        known.append(&mut self.differences(&self.new));
    }

    fn differences(&self, new: &Outcome) -> BTreeSet<Place> {
        let mut places = BTreeSet::new();
        if without_noise(&self.old_results(), &new.result).is_some() {
            places.insert(Place::Answer);
        }
        if let Some((old, new)) = self.old_changes().zip(new.recorded_changes.as_ref()) {
            places.extend(recorded_changes::differences(&old, new).into_keys().map(Place::Changes));
        }
        places
    }
}
