//! Decides from the numbers of the functions whether a deployment has gone well. No I/O.
//!
//! The nodes count the calls of each function, and a deployment reads these numbers at three moments:
//!
//! ```text
//!  before ── the switch ── start ── the watch ── now
//! ```
//!
//! If a deployment was interrupted, the next run watches again with the same `before`. Then hours of calls can lie
//! between the switch and `start`. Their failures count, too, if no success has followed them, or if they were effects
//! that are now given up.
//!
//! Each function gets [one finding](Conduct::finding), and the deployment fails if a function has begun to fail.
//! A rollback cannot undo what the new version has written. So the cluster [goes back](Conduct::must_go_back) by itself
//! only if a command or a query that has worked before now fails five times, and has no success during the watch.

use protocol::tables::functions::{Function, Functions, Kind};

/// So many failures without a success take a version back. Fewer can be those of one bad request.
/// A function that had so many in a row before the deployment does not count as working.
const FAILURES_FOR_ROLLBACK: u64 = 5;

/// The numbers of all functions, at the three moments.
#[derive(Clone, Copy)]
pub(super) struct Moments<'a> {
    pub(super) before: &'a Functions,
    pub(super) start: &'a Functions,
    pub(super) now: &'a Functions,
}

#[derive(Debug, Default)]
pub(super) struct Verdict {
    /// The functions that have begun to fail. With any of them, the deployment fails.
    /// The caller adds the web servers that fail, which the numbers of the functions do not show.
    pub(super) failing: Vec<Failing>,
    /// Whether `deploy` asks for a rollback. The cluster refuses that if a migration has run.
    pub(super) must_go_back: bool,
    /// Lines for the user, which decide nothing.
    pub(super) notes: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Failing {
    pub(super) sentence: String,
    /// The name for `outrigger pause`. A query cannot be paused.
    pub(super) pausable: Option<String>,
}

impl Verdict {
    pub(super) fn of(moments: Moments<'_>) -> Self {
        let mut verdict = Self::default();
        let mut working = Vec::new();
        let mut uncalled = Vec::new();

        for function in &moments.now.functions {
            let Function { kind, name, .. } = function;
            let subject = format!("the {} {name}", kind.word());
            let error = newest_error(moments.now, function);

            let conduct = Conduct::of(function, moments);
            match conduct.finding() {
                Finding::BeginsToFail { times } => {
                    verdict.must_go_back |= conduct.must_go_back();
                    verdict.failing.push(Failing {
                        sentence: format!(
                            "{subject} has begun to fail, {times} times so far{error}"
                        ),
                        pausable: (*kind != Kind::Query).then(|| name.clone()),
                    });
                }
                Finding::FailsAsBefore => verdict
                    .notes
                    .push(format!("warning: {subject} fails, as before this deployment{error}")),
                Finding::FailsSometimes { failures, calls } => verdict.notes.push(format!(
                    "warning: {subject} has failed at {failures} of {calls} calls{error}"
                )),
                Finding::Works { calls } => working.push(format!("{name} {calls}")),
                Finding::Uncalled if uncalled.contains(name) => {}
                Finding::Uncalled => uncalled.push(name.clone()),
            }
        }

        // One name can have several kinds, such as a command that is also a timer.
        uncalled.retain(|name| !is_called_as_any_kind(name, moments));
        verdict.note_list("Calls without a failure", &working);
        verdict.note_list("Nobody has called", &uncalled);
        verdict
    }

    fn note_list(&mut self, title: &str, items: &[String]) {
        if !items.is_empty() {
            self.notes.push(format!("{title}: {}", items.join(", ")));
        }
    }
}

/// What the watch says about one function.
enum Finding {
    /// The deployment is not to blame.
    FailsAsBefore,
    /// Its calls fail and none succeeds, or its timers, effects or workflows have stopped.
    BeginsToFail {
        times: u64,
    },
    /// The callers may be to blame, so this is only a warning.
    FailsSometimes {
        failures: u64,
        calls: u64,
    },
    Works {
        calls: u64,
    },
    Uncalled,
}

/// How a function did before the deployment.
#[derive(PartialEq)]
enum Record {
    Worked,
    /// It had failures and no success, or it ended with [`FAILURES_FOR_ROLLBACK`] failures in a row.
    Failed,
    /// It is new, or had neither a success nor a failure.
    Unknown,
}

impl Record {
    fn of(before: &Function) -> Self {
        if successes(before) > 0 && before.failures_in_row < FAILURES_FOR_ROLLBACK {
            Self::Worked
        } else if before.counts.failures > 0 {
            Self::Failed
        } else {
            Self::Unknown
        }
    }
}

/// What one function has done with the new version.
struct Conduct {
    kind: Kind,
    record: Record,
    /// The calls during the watch, and how they have ended.
    calls: u64,
    successes: u64,
    failures_in_watch: u64,
    /// If it has failed between the switch and the watch: its present failures in a row, or its effects that
    /// were given up. These can include failures during the watch, so the two numbers are never added.
    lasting_failures: u64,
    has_succeeded_since_switch: bool,
    /// Its timers, effects and workflows that have stopped since the switch, and wait for an operator.
    stopped_work: u64,
}

impl Conduct {
    fn of(now: &Function, moments: Moments<'_>) -> Self {
        let before = find(moments.before, now);
        let start = find(moments.start, now);

        // `troubled_ms` is the last time at which a call has failed, or an effect was given up.
        let has_failed_before_watch = start.troubled_ms > before.troubled_ms;
        let given_up = now.given_up.saturating_sub(before.given_up);
        let lasting_failures =
            if has_failed_before_watch { now.failures_in_row.max(given_up) } else { 0 };

        // A node that restarts counts from zero, so each number can shrink. The calls that it has forgotten do not count.
        Self {
            kind: now.kind,
            record: Record::of(&before),
            calls: now.counts.calls.saturating_sub(start.counts.calls),
            successes: successes(now).saturating_sub(successes(&start)),
            failures_in_watch: now.counts.failures.saturating_sub(start.counts.failures),
            lasting_failures,
            has_succeeded_since_switch: successes(now) > successes(&before),
            stopped_work: stopped_work(now).saturating_sub(stopped_work(&before)),
        }
    }

    fn failures(&self) -> u64 {
        self.failures_in_watch.max(self.lasting_failures)
    }

    /// The first rule that fits decides.
    fn finding(&self) -> Finding {
        let failures = self.failures();
        let only_fails = failures > 0 && self.successes == 0;

        if failures > 0 && self.record == Record::Failed {
            Finding::FailsAsBefore
        } else if only_fails || self.stopped_work > 0 {
            Finding::BeginsToFail { times: failures.max(self.stopped_work) }
        } else if failures > 0 {
            Finding::FailsSometimes { failures, calls: self.calls.max(failures + self.successes) }
        } else if self.calls > 0 {
            Finding::Works { calls: self.calls }
        } else {
            Finding::Uncalled
        }
    }

    /// For a function that has begun to fail: whether clients could use it before, and now surely cannot.
    fn must_go_back(&self) -> bool {
        // Other work waits for a corrected version, and an effect can fail because of its receiver.
        let has_clients = matches!(self.kind, Kind::Command | Kind::Query);

        // The numbers do not say in which order things happened before the watch. If that time has had a success,
        // the function may have recovered, so only the failures during the watch count.
        let failures =
            if self.has_succeeded_since_switch { self.failures_in_watch } else { self.failures() };

        has_clients && self.record == Record::Worked && failures >= FAILURES_FOR_ROLLBACK
    }
}

/// A refusal shows neither that a function works, nor that it fails.
fn successes(Function { counts, .. }: &Function) -> u64 {
    counts.calls.saturating_sub(counts.failures + counts.refusals)
}

fn stopped_work(function: &Function) -> u64 {
    function.queue.map_or(0, |queue| queue.failed)
}

/// Returns the numbers of the same function at another moment. A new function has zeros.
fn find(all: &Functions, wanted: &Function) -> Function {
    let is_same = |other: &&Function| other.kind == wanted.kind && other.name == wanted.name;
    all.functions.iter().find(is_same).cloned().unwrap_or_default()
}

fn is_called_as_any_kind(name: &str, moments: Moments<'_>) -> bool {
    let mut kinds = moments.now.functions.iter().filter(|function| function.name == name);
    kinds.any(|function| Conduct::of(function, moments).calls > 0)
}

/// Returns the end of a sentence: a colon and the error, or nothing.
fn newest_error(all: &Functions, function: &Function) -> String {
    let mut failures = all.failures.iter();
    let newest =
        failures.find(|failure| failure.kind == function.kind && failure.name == function.name);
    newest.map_or_default(|failure| format!(": {}", failure.error))
}

#[cfg(test)]
mod tests {
    use protocol::tables::functions::Counts;

    use super::*;

    fn judge(before: &Functions, start: &Functions, now: &Functions) -> Verdict {
        Verdict::of(Moments { before, start, now })
    }

    fn numbers(kind: Kind, (calls, failures): (u64, u64)) -> Functions {
        let counts = Counts { calls, failures, ..Counts::default() };
        let function = Function { kind, name: "pay".to_owned(), counts, ..Function::default() };
        Functions { functions: vec![function], failures: Vec::new(), ..Functions::default() }
    }

    #[test]
    fn effects_that_were_given_up_before_a_second_watch_count() {
        let (before, mut now) = (numbers(Kind::Effect, (9, 0)), numbers(Kind::Effect, (3, 3)));
        (now.functions[0].given_up, now.functions[0].troubled_ms) = (1, 1);
        assert_eq!(judge(&before, &now, &now).failing.len(), 1);
    }

    #[test]
    fn second_watch_does_not_go_back_from_a_version_that_has_had_successes() {
        let (before, mut now) = (numbers(Kind::Command, (9, 0)), numbers(Kind::Command, (900, 5)));
        (now.functions[0].failures_in_row, now.functions[0].troubled_ms) = (5, 1);
        assert!(!judge(&before, &now, &now).must_go_back);
    }

    #[test]
    fn function_of_two_kinds_is_uncalled_once_or_not_at_all() {
        let both = |calls| {
            let mut all = numbers(Kind::Command, (0, 0));
            all.functions.extend(numbers(Kind::Timer, (calls, 0)).functions);
            all
        };
        assert_eq!(judge(&both(0), &both(0), &both(0)).notes, ["Nobody has called: pay"]);
        let notes = judge(&both(0), &both(0), &both(2)).notes;
        assert_eq!(notes, ["Calls without a failure: pay 2"]);
    }

    #[test]
    fn refusal_is_no_success() {
        let (mut before, mut now) =
            (numbers(Kind::Command, (9, 0)), numbers(Kind::Command, (15, 5)));
        now.functions[0].counts.refusals = 1;
        assert!(judge(&before, &before, &now).must_go_back);
        (before.functions[0].counts.refusals, now.functions[0].counts.refusals) = (9, 10);
        assert!(!judge(&before, &before, &now).must_go_back);
    }

    #[test]
    fn only_five_crashes_of_what_has_worked_take_a_version_back() {
        for (kind, before, now, fails, goes_back, note) in [
            (Kind::Command, (9, 0), (14, 5), true, true, ""),
            (Kind::Query, (9, 1), (14, 6), true, true, ""),
            (Kind::Command, (9, 0), (13, 4), true, false, ""),
            (Kind::Command, (0, 0), (9, 9), true, false, ""),
            (Kind::Effect, (9, 0), (99, 90), true, false, ""),
            (Kind::Command, (9, 0), (19, 9), false, false, "at 9 of 10 calls"),
            (Kind::Command, (9, 9), (19, 19), false, false, "as before"),
            (Kind::Command, (9, 0), (9, 0), false, false, "Nobody has called: pay"),
            (Kind::Command, (9, 0), (12, 0), false, false, "without a failure: pay 3"),
        ] {
            let before = numbers(kind, before);
            let verdict = judge(&before, &before, &numbers(kind, now));
            assert_eq!(
                (!verdict.failing.is_empty(), verdict.must_go_back),
                (fails, goes_back),
                "{now:?}"
            );
            assert!(verdict.notes.concat().contains(note), "{verdict:?}");
        }
    }
}
