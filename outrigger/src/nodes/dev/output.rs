//! Shows once what the program prints, although many of its processes print the same.
//!
//! | who repeats a line | what is shown |
//! |---|---|
//! | each node, when it starts a version | the line of the first node |
//! | the further processes of a node, for queries, effects and trials, when they start | nothing |
//! | a trial, which runs recent commands again | only a line that was never shown |
//! | each node, if the program owns its state | the line of the first node |
//!
//! The log of a node does not say which process has printed a line, so the events around the line decide.
//! *Cost:* while a trial runs commands, a line of a real call is left out if an earlier call has printed the
//! same text. The log files keep everything.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use protocol::compat::{ProgramLine, log_message};
use protocol::settings::Program;

use crate::os::logs::{self, Follower, ProgramOutput};

/// Another thread logs standard error, so a line can come after the event that the process is ready.
const LATE: Duration = Duration::from_millis(250);
/// Time in which the other nodes start the same version.
const START_COPIES: Duration = Duration::from_secs(30);
/// Time in which the other nodes apply the same command.
const CALL_COPIES: Duration = Duration::from_secs(2);
/// Most texts that are remembered. A forgotten text is shown once too often.
const MAX_TEXTS: usize = 10_000;

/// The logs of the state machines of a cluster.
#[derive(Debug, Default)]
pub(super) struct Output {
    logs: Vec<Follower>,
    filter: Filter,
}

impl Output {
    /// Begins at the present end of the logs, which need not exist yet.
    pub(super) fn new(cluster: &Path, nodes: usize) -> Self {
        let mut output = Self::default();
        output.follow(cluster, nodes);
        output
    }

    /// Also reads the logs of the nodes that were added.
    pub(super) fn follow(&mut self, cluster: &Path, nodes: usize) {
        for number in self.logs.len() + 1..=nodes {
            let node = cluster.join(format!("node{number}"));
            self.logs.push(Follower::at_end(logs::file_of(&node, Program::StateMachine)));
        }
    }

    /// Returns what the program has printed at its start, without the output of replayed commands.
    pub(super) fn of_start(&mut self, has_tables: bool) -> String {
        let (mut text, began) = (String::new(), SystemTime::now());
        loop {
            let lines = self.new_lines();
            // A program that prints all the time must not keep this loop going.
            let is_last = lines.last().is_none_or(|(_, line)| time_of(line) > began);
            for (node, line) in lines {
                let shown = self.filter.look_at(node, &line, has_tables);
                if self.filter.nodes[&node].phase(time_of(&line)) == Phase::FirstStart {
                    text.extend(shown);
                }
            }
            if is_last {
                return text;
            }
        }
    }

    /// Returns what the program has printed since the last call.
    pub(super) fn news(&mut self, has_tables: bool) -> String {
        let lines = self.new_lines().into_iter();
        lines.filter_map(|(node, line)| self.filter.look_at(node, &line, has_tables)).collect()
    }

    /// Returns lines with the numbers of their nodes, the oldest first.
    fn new_lines(&mut self) -> Vec<(usize, String)> {
        let mut lines = Vec::new();
        for (node, log) in (1..).zip(&mut self.logs) {
            lines.extend(log.new_lines().into_iter().map(|line| (node, line)));
        }
        lines.sort_by_cached_key(|(_, line)| time_of(line));
        lines
    }
}

fn time_of(line: &str) -> SystemTime {
    let time = line.split(' ').next().and_then(|time| humantime::parse_rfc3339(time).ok());
    time.unwrap_or(UNIX_EPOCH)
}

/// Decides which lines are shown. It knows texts by their hashes.
#[derive(Debug, Default)]
struct Filter {
    nodes: BTreeMap<usize, Node>,
    hasher: RandomState,
    of_starts: BTreeSet<u64>,
    of_calls: BTreeSet<u64>,
    copies: BTreeMap<u64, Copies>,
}

/// How often each node has printed a text lately.
#[derive(Debug)]
struct Copies {
    counts: BTreeMap<usize, usize>,
    until: SystemTime,
}

impl Filter {
    /// Handles the next line in the log of a node. Returns the lines for the terminal, if any.
    fn look_at(&mut self, node: usize, line: &str, has_tables: bool) -> Option<String> {
        let (state, at) = (self.nodes.entry(node).or_default(), time_of(line));
        state.note(line, at);
        let message = state.runs.look_at(line)?;
        let (phase, is_replaying) = (state.phase(at), state.is_replaying);
        // The paths in a traceback differ between the copies of a version, so its error stands for it.
        let (error, _) = logs::split_traceback(&message);
        let text = self.hasher.hash_one(error);
        if self.of_starts.len().max(self.of_calls.len()).max(self.copies.len()) >= MAX_TEXTS {
            self.of_starts.clear();
            self.of_calls.clear();
            self.copies.clear();
        }
        let is_shown = if phase == Phase::FirstStart {
            self.of_starts.insert(text);
            // The package for Node.js ends what was printed before `run` with an empty line.
            !error.is_empty() && self.is_first_copy(node, text, at, START_COPIES)
        } else if phase == Phase::FurtherStart && self.of_starts.contains(&text) {
            false
        } else {
            self.of_starts.remove(&text);
            let is_new = self.of_calls.insert(text);
            // Only one node runs a call of a program with tables, but each node reports a poison entry.
            let is_alone =
                has_tables && matches!(ProgramLine::of(line), Some(ProgramLine::Output(_)));
            (is_new || !is_replaying)
                && (is_alone || self.is_first_copy(node, text, at, CALL_COPIES))
        };
        let printed = logs::with_line_breaks(&message);
        let lines = printed.split('\n');
        let title = format!("node{node} | ");
        is_shown.then(|| lines.flat_map(|line| [title.as_str(), line, "\n"]).collect())
    }

    /// Counts a text. Returns whether no other node has printed the text as often.
    fn is_first_copy(&mut self, node: usize, text: u64, at: SystemTime, time: Duration) -> bool {
        let none = || Copies { counts: BTreeMap::new(), until: at };
        let copies = self.copies.entry(text).or_insert_with(none);
        if copies.until < at {
            *copies = none();
        }
        let shown = copies.counts.values().copied().max().unwrap_or_default();
        let count = copies.counts.entry(node).or_default();
        *count += 1;
        let is_first = *count > shown;
        if is_first {
            copies.until = at + time;
        }
        is_first
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// The first process of a node, or of a new version, is starting.
    FirstStart,
    FurtherStart,
    Running,
}

/// What the processes of a node's program are doing.
#[derive(Debug, Default)]
struct Node {
    runs: ProgramOutput,
    /// The end of the first start, which is `None` while that start lasts.
    first_start: Option<SystemTime>,
    /// Processes that are not ready yet.
    starting: usize,
    last_ready: Option<SystemTime>,
    trials: usize,
    /// A trial has a program that is ready.
    is_replaying: bool,
}

impl Node {
    fn note(&mut self, line: &str, at: SystemTime) {
        let is = |target: &str, event: &str| {
            log_message(line, target).is_some_and(|message| message.starts_with(event))
        };
        let is_ready = is("state_machine::bindings::program", "program ready");
        if is("state_machine::daemon", "state machine opened") {
            if line.rsplit('/').nth(1).is_some_and(|directory| directory.starts_with("trial")) {
                self.trials += 1;
            } else {
                *self = Self::default();
            }
        } else if is("state_machine::daemon", "state machine stopped") {
            self.trials = self.trials.saturating_sub(1);
            self.is_replaying &= self.trials > 0;
        } else if is("state_machine::daemon::trials::service", "the program's files have changed") {
            (self.first_start, self.trials, self.is_replaying) = (None, 0, false);
        } else if is("state_machine::programs::subprocess::child", "program started") {
            self.starting += 1;
        } else if is_ready || ProgramLine::of(line) == Some(ProgramLine::Failed) {
            self.starting = self.starting.saturating_sub(1);
            self.last_ready = Some(at);
            self.first_start.get_or_insert(at);
            self.is_replaying |= is_ready && self.trials > 0;
        }
    }

    fn phase(&self, at: SystemTime) -> Phase {
        if self.first_start.is_none_or(|end| at < end + LATE) {
            Phase::FirstStart
        } else if self.starting > 0 || self.last_ready.is_some_and(|end| at < end + LATE) {
            Phase::FurtherStart
        } else {
            Phase::Running
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each step is the number of a node, and an event or a printed text. `wait` lets three seconds pass.
    fn shown(has_tables: bool, steps: &str) -> String {
        let (mut filter, mut now, mut shown) = (Filter::default(), UNIX_EPOCH, String::new());
        for step in steps.split(", ") {
            let Some((node, what)) = step.split_once(' ') else {
                now += Duration::from_secs(3);
                continue;
            };
            let text = format!("program: {what}");
            let event = match what {
                "start" => "state_machine::programs::subprocess::child: program started pid=\"7\"",
                "ready" => "state_machine::bindings::program: program ready name=\"shop\"",
                "save" => {
                    "state_machine::daemon::trials::service: the program's files have changed; starting"
                }
                "trial" => "state_machine::daemon: state machine opened path=node1/trial0/machine",
                "end" => "state_machine::daemon: state machine stopped",
                _ => &text,
            };
            let line = format!("{}  INFO {event}", humantime::format_rfc3339_micros(now));
            shown.extend(filter.look_at(node.parse().unwrap(), &line, has_tables));
        }
        shown
            .lines()
            .map(|line| line.replace("node", "").replace(" |", ""))
            .collect::<Vec<_>>()
            .join(", ")
    }

    #[test]
    fn each_line_is_shown_as_often_as_the_author_has_printed_it() {
        let start = "1 start, 2 start, 1 hi, 1 hi, 2 hi, 1 ready, 2 ready, 2 hi, wait";
        for (has_tables, steps, expected) in [
            (true, "1 a, 1 a, 2 a, wait, 1 a", "1 a, 1 a, 2 a, 1 a"),
            (true, "1 start, 1 hi, 1 a, 1 ready, 1 hi, 1 a, wait, 1 hi", "1 a, 1 a, 1 hi"),
            (
                true,
                "1 a, 1 trial, 1 start, 1 a, 1 ready, 1 a, 1 b, 1 b, 1 end, 1 a",
                "1 a, 1 a, 1 b, 1 a",
            ),
            (true, "1 save, 1 start, 1 new, 1 ready, 2 save, 2 start, 2 new, 2 ready", "1 new"),
            (false, "1 a, 1 a, 2 a, 2 a, 2 a, 1 a, wait, 1 a, 2 a", "1 a, 1 a, 2 a, 1 a"),
            (true, r#"1 Error: x traceback="Error: x\n    at a""#, "1 Error: x, 1     at a"),
        ] {
            let shown = shown(has_tables, &format!("{start}, {steps}"));
            assert_eq!(shown, format!("1 hi, 1 hi, {expected}"), "{steps}");
        }
    }
}
