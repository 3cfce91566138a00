//! Waits for state machines that catch up, and shows how far they are.
//!
//! The time in which a state machine works does not count. Its node detects if it hangs.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use protocol::compat::MachineState;
use protocol::wire::MAX_DEADLINE;
use raft_client::NodeStatus;

use crate::os::output::eprint_line;

/// Time before the first line about a node, and between two lines.
const SHOW_INTERVAL: Duration = Duration::from_secs(3);

/// Progress of the nodes for which a command waits.
#[derive(Debug)]
pub(crate) struct CatchUp {
    nodes: BTreeMap<String, Progress>,
    worked: Instant,
}

impl CatchUp {
    pub(crate) fn new() -> Self {
        Self { nodes: BTreeMap::new(), worked: Instant::now() }
    }

    /// Records the status of a node that must apply its own log, and at least the entry `wanted`.
    pub(crate) fn observe(&mut self, status: &NodeStatus, wanted: u64) {
        let now = Instant::now();
        let node = self.nodes.entry(status.name.clone());
        let node = node.or_insert_with(|| Progress::new(status.last_index, now));
        let goal = node.log_end.max(wanted).min(status.commit_index);
        let Some(work) = node.work(&status.state_machine, status.applied_index, goal, now) else {
            return;
        };
        self.worked = now;
        if now >= node.shown + SHOW_INTERVAL {
            node.shown = now;
            let seconds = node.since.elapsed().as_secs();
            // Scripts read standard output.
            eprint_line(&format!("{} is {work} ({seconds} s)", status.name));
        }
    }

    /// Time since a state machine last worked.
    pub(crate) fn stalled(&self) -> Duration {
        self.worked.elapsed()
    }

    /// Takes the reason from `logged` if the status only said that the program of `node` ended. It
    /// has the reason for a moment, which can fall between two looks.
    pub(crate) fn complete(&mut self, node: &str, logged: impl FnOnce() -> Option<String>) {
        if let Some(failure) = self.nodes.get_mut(node).and_then(|node| node.failure.as_mut())
            && MachineState::of(failure) == MachineState::Ended
            && let Some(reason) = logged()
        {
            *failure = reason;
        }
    }

    /// Adds the failures to `reason`. The status shows a failure only until the next attempt.
    pub(crate) fn explain(&self, reason: &str) -> String {
        let failures = self.nodes.iter().filter_map(|(name, node)| {
            let failure = node.failure.as_ref().filter(|failure| !reason.contains(*failure))?;
            Some(format!("\n{name}: {failure}"))
        });
        format!("{reason}{}", failures.collect::<String>())
    }
}

#[derive(Debug)]
struct Progress {
    since: Instant,
    shown: Instant,
    /// Last entry at the first look. Commands that arrive later must not extend the wait.
    log_end: u64,
    highest_applied: u64,
    /// When `highest_applied` last rose.
    advanced: Instant,
    has_worked: bool,
    /// Why the work failed. The next attempt counts only when it gets further.
    failure: Option<String>,
}

impl Progress {
    fn new(log_end: u64, now: Instant) -> Self {
        let (since, shown, advanced) = (now, now, now);
        Self {
            since,
            shown,
            log_end,
            highest_applied: 0,
            advanced,
            has_worked: false,
            failure: None,
        }
    }

    /// Returns what the state machine does, if that is a reason to wait.
    fn work(&mut self, machine: &str, applied: u64, goal: u64, now: Instant) -> Option<String> {
        if applied > self.highest_applied {
            (self.highest_applied, self.advanced, self.failure) = (applied, now, None);
        }
        let state = MachineState::of(machine);
        // That it has ended says less than the reason of the attempt before.
        let is_news = state != MachineState::Ended || self.failure.is_none();
        if self.has_worked && !state.is_normal() && is_news {
            self.failure = Some(machine.to_owned());
        }
        let work = if state == MachineState::RestoringSnapshot {
            machine.to_owned()
        } else if state == MachineState::RestoringCluster {
            format!("{machine}: at entry {applied}")
        } else if state.runs() && applied < goal {
            format!("catching up: entry {applied} of {goal}")
        } else {
            return None;
        };
        self.has_worked = true;
        (self.failure.is_none() && now < self.advanced + MAX_DEADLINE).then_some(work)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recorded::sentence;

    #[test]
    fn repeated_work_is_no_reason_to_wait() {
        let now = Instant::now();
        let mut progress = Progress::new(9, now);
        for (machine, applied, waits) in [
            ("the connection ended", 0, false),
            ("restoring the snapshot at index 3", 0, true),
            ("attached", 5, true),
            ("the program ended", 5, false),
            ("restoring the snapshot at index 3", 5, false),
            ("attached", 4, false),
            ("attached", 6, true),
            ("attached", 9, false),
        ] {
            let work = progress.work(machine, applied, 9, now);
            assert_eq!(work.is_some(), waits, "{machine} {applied}");
        }
    }

    #[test]
    fn next_end_does_not_hide_the_reason_of_the_last_one() {
        let (now, reason) = (Instant::now(), "no answer to restore");
        let mut progress = Progress::new(9, now);
        for machine in ["restoring the snapshot at index 3", reason, sentence("status/ended")] {
            progress.work(machine, 0, 9, now);
        }
        assert_eq!(progress.failure.as_deref(), Some(reason));
    }

    #[test]
    fn reason_that_fell_between_two_looks_comes_from_the_log() {
        let (now, mut catch_up) = (Instant::now(), CatchUp::new());
        for (name, failure) in [("a", sentence("status/ended")), ("b", "it is on fire")] {
            let mut progress = Progress::new(9, now);
            progress.work("restoring the snapshot at index 3", 0, 9, now);
            progress.work(failure, 0, 9, now);
            catch_up.nodes.insert(name.to_owned(), progress);
            catch_up.complete(name, || Some("no answer to restore".to_owned()));
        }
        assert_eq!(catch_up.explain("late"), "late\na: no answer to restore\nb: it is on fire");
    }

    #[test]
    fn recorded_states_are_normal_or_work_or_a_failure() {
        let catching_up = Some("catching up: entry 1 of 9");
        for (name, expected, work) in [
            ("status/attached", true, catching_up),
            ("status/busy", true, catching_up),
            ("status/restoring-snapshot", true, Some("restoring the snapshot at index 3")),
            (
                "status/restoring-cluster",
                true,
                Some("restoring the state of the old cluster, up to entry 7: at entry 1"),
            ),
            ("status/not-connected", true, None),
            ("status/absent", true, None),
            ("status/starting", true, None),
            ("status/attaching", true, None),
            ("status/behind", true, None),
            ("status/switching", true, None),
            ("status/ended", false, None),
            ("status/stuck", false, None),
        ] {
            let (machine, now) = (sentence(name), Instant::now());
            assert_eq!(MachineState::of(machine).is_normal(), expected, "{name}");
            assert_eq!(Progress::new(9, now).work(machine, 1, 9, now).as_deref(), work, "{name}");
        }
    }
}
