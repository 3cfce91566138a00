//! The numbers of each function of a program with tables. They travel as JSON, so each release reads the fields that it knows.
//!
//! A node counts the calls that its own program runs. [`Functions::merge`] joins the nodes.

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};

use crate::machine::failure::one_line;

/// The upper bounds of [`Function::buckets`]. A last bucket has the slower calls.
pub const BOUNDS_US: [u64; 11] = [
    250, 1_000, 2_500, 10_000, 25_000, 100_000, 250_000, 1_000_000, 2_500_000, 10_000_000,
    30_000_000,
];
/// Most failures in [`Functions`].
pub(crate) const MAX_FAILURES: usize = 50;
/// A function that has failed so often in a row is broken. Fewer failures can be those of one bad request.
pub(crate) const BROKEN_AFTER: u64 = 3;
/// Most steps in the journal of a workflow, because each wake-up replays all of it.
pub const MAX_STEPS: u32 = 1000;
/// A warning about a function stays for this long after its last cause.
const WARNING_MS: u64 = 3_600_000;

/// The numbers of one node, or of all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Functions {
    /// In the order of their kinds and names.
    pub functions: Vec<Function>,
    /// The newest first.
    pub failures: Vec<Failure>,
    /// For each name: what the tables remember of its effects that were given up. That outlasts a restart.
    pub given_up: Vec<GivenUp>,
    /// The versions whose work an operator has paused.
    pub paused_versions: Vec<String>,
    /// For each of some functions: one of its workflows that near [`MAX_STEPS`].
    pub long_workflows: Vec<LongWorkflow>,
    /// Of the processes of the program on this node.
    pub replacements: Vec<Replacements>,
}

/// A running workflow with a long journal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LongWorkflow {
    /// Of its function.
    pub name: String,
    /// Of the workflow.
    pub id: String,
    /// In its journal.
    pub steps: u32,
}

/// What a process of a program is for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs, reason = "they are the words of the manual")]
pub enum WorkerRole {
    #[default]
    Commands,
    Queries,
    Effects,
}

/// What a process has too much of.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs, reason = "they are the words of the manual")]
pub enum Leak {
    #[default]
    Memory,
    Files,
}

/// How often the processes with one role were replaced for one leak.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Replacements {
    /// Of the processes.
    #[serde(rename = "duty")]
    pub role: WorkerRole,
    /// Why they were replaced.
    pub leak: Leak,
    /// Since `state-machine` has started.
    pub count: u64,
    /// Whether that has been needed often lately.
    pub is_frequent: bool,
}

/// The newest effect of a name that has failed at its last try.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct GivenUp {
    /// Of its function.
    pub name: String,
    /// By the cluster's time.
    pub at_ms: u64,
    /// Of its last try.
    pub error: String,
}

/// What a function is called for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs, reason = "they are the words of the manual")]
pub enum Kind {
    #[default]
    Command,
    Query,
    Timer,
    Outcome,
    Effect,
    Workflow,
}

/// One function, since `state-machine` has started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Function {
    /// With the name, it identifies the function.
    pub kind: Kind,
    /// As the program calls it.
    pub name: String,
    /// All its calls.
    #[serde(flatten)]
    pub counts: Counts,
    /// How many calls have taken at most each of [`BOUNDS_US`], and more than the bound before.
    pub buckets: [u64; BOUNDS_US.len() + 1],
    /// The last hour, the oldest minute first. A minute without calls is left out.
    pub minutes: Vec<Minute>,
    /// What waits for it.
    pub queue: Option<Queue>,
    /// Its newest slow call.
    pub slow: Option<SlowCall>,
    /// The failures since its last success, or since the version has begun. Effects and workflows have other signs.
    pub failures_in_row: u64,
    /// The effects that were given up, because they have failed at each try.
    pub given_up: u64,
    /// When one of these two numbers has last grown.
    pub troubled_ms: u64,
}

/// Some calls of a function.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Counts {
    /// With those that were refused or have failed.
    pub calls: u64,
    /// The program has meant these.
    pub refusals: u64,
    /// Exceptions, timeouts and broken limits.
    pub failures: u64,
    /// The sum of their times.
    pub total_us: u64,
    /// The time of the slowest.
    pub max_us: u64,
}

/// The calls that have ended in one minute.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Minute {
    /// Its number since 1970.
    pub minute: u64,
    /// Its calls.
    #[serde(flatten)]
    pub counts: Counts,
}

/// The timers, effects or workflows of one name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Queue {
    /// They go on by themselves.
    pub waiting: u64,
    /// They need an operator, or a new version.
    pub failed: u64,
    /// Of the oldest that waits. A timer ages from the moment at which it is due.
    pub age_ms: u64,
}

/// Where the time of a slow call has gone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SlowCall {
    /// When it ended, in milliseconds since 1970.
    pub at_ms: u64,
    /// Its time.
    pub took_us: u64,
    /// How many statements it has run.
    pub statements: u64,
    /// The one with the most time. `None` if no statement has taken long.
    pub statement: Option<SlowStatement>,
}

/// All runs of one statement in a call.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SlowStatement {
    /// Its text, with `?` in place of each literal.
    pub sql: String,
    /// How often the call has run it.
    pub times: u64,
    /// The sum of their times.
    pub took_us: u64,
    /// The lines of `EXPLAIN QUERY PLAN`, indented.
    pub plan: Vec<String>,
}

/// The newest failure of a function with one class of error.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Failure {
    /// In milliseconds since 1970.
    pub at_ms: u64,
    /// The name of the node. Only `raft` knows it.
    pub node: String,
    /// Of the function.
    pub kind: Kind,
    /// Of the function.
    pub name: String,
    /// How many such failures there were.
    pub count: u64,
    /// On one line.
    pub error: String,
    /// If the program has sent one.
    pub traceback: Option<String>,
}

impl Kind {
    /// Returns the word for metrics and logs.
    pub fn word(self) -> &'static str {
        ["command", "query", "timer", "outcome", "effect", "workflow"][self as usize]
    }
}

impl WorkerRole {
    /// Returns the word for metrics and logs.
    pub fn word(self) -> &'static str {
        ["commands", "queries", "effects"][self as usize]
    }
}

impl Leak {
    /// Returns the word for metrics and logs.
    pub fn word(self) -> &'static str {
        ["memory", "files"][self as usize]
    }
}

impl LongWorkflow {
    fn warning(&self) -> String {
        let Self { name, id, steps } = self;
        format!(
            "the workflow {} has {steps} of at most {MAX_STEPS} steps, and others of {name} may have as many. \
             Deploy a version that ends each round with flow.again, before they fail",
            one_line(id)
        )
    }
}

impl Replacements {
    fn warning(&self) -> String {
        let advice = match self.leak {
            Leak::Memory => "Find the leak, or raise --max-growth-mib of state-machine",
            Leak::Files => {
                "Close the files and connections that it opens, or raise the limit of open files"
            }
        };
        let leak = self.leak.word();
        let role = self.role.word();
        format!(
            "the program leaks {leak}, so its process for {role} must be replaced again and again. {advice}"
        )
    }
}

impl Counts {
    /// Adds other calls.
    pub fn add(&mut self, other: Self) {
        self.calls = self.calls.saturating_add(other.calls);
        self.refusals = self.refusals.saturating_add(other.refusals);
        self.failures = self.failures.saturating_add(other.failures);
        self.total_us = self.total_us.saturating_add(other.total_us);
        self.max_us = self.max_us.max(other.max_us);
    }
}

impl Function {
    /// Adds calls of a minute.
    pub fn add_minute(&mut self, Minute { minute, counts }: Minute) {
        match self.minutes.binary_search_by_key(&minute, |it| it.minute) {
            Ok(at) => self.minutes[at].counts.add(counts),
            Err(at) => self.minutes.insert(at, Minute { minute, counts }),
        }
    }

    fn merge(&mut self, other: Self) {
        self.counts.add(other.counts);
        for (sum, more) in self.buckets.iter_mut().zip(other.buckets) {
            *sum = sum.saturating_add(more);
        }
        for minute in other.minutes {
            self.add_minute(minute);
        }
        self.failures_in_row = self.failures_in_row.max(other.failures_in_row);
        self.given_up = self.given_up.saturating_add(other.given_up);
        self.troubled_ms = self.troubled_ms.max(other.troubled_ms);
        self.slow = self.slow.take().into_iter().chain(other.slow).max_by_key(|it| it.at_ms);
    }
}

impl Failure {
    fn class(&self) -> (Kind, &str, Option<&str>) {
        (self.kind, &self.name, self.error.split(':').next())
    }
}

impl Functions {
    /// Returns a sentence for each function that is broken or whose effects were given up, and for each limit that is near.
    pub fn warnings(&self, now_ms: u64) -> impl Iterator<Item = String> {
        let recent =
            self.functions.iter().filter(move |it| now_ms.abs_diff(it.troubled_ms) < WARNING_MS);
        let counted = recent.filter_map(|Function { kind, name, failures_in_row, given_up, .. }| {
            let newest = self.failures.iter().find(|it| (it.kind, &it.name) == (*kind, name));
            let error = newest.map_or_default(|it| format!(": {}", it.error));
            if *given_up > 0 {
                return Some(format!(
                    "effects {name} were given up after their last try, {given_up} since this node has started{error}"
                ));
            }
            (*failures_in_row >= BROKEN_AFTER).then(|| {
                format!("the {} {name} has failed {failures_in_row} times, with no success in between{error}", kind.word())
            })
        });

        let is_counted = move |name: &String| {
            let is_recent = |it: &Function| now_ms.abs_diff(it.troubled_ms) < WARNING_MS;
            self.functions.iter().any(|it| it.name == *name && it.given_up > 0 && is_recent(it))
        };
        let remembered = self
            .given_up
            .iter()
            .filter(move |it| now_ms.abs_diff(it.at_ms) < WARNING_MS && !is_counted(&it.name))
            .map(|GivenUp { name, error, .. }| {
                format!("effects {name} were given up after their last try, and `outrigger effects` lists them: {error}")
            });
        let paused = self.paused_versions.iter().map(|version| {
            format!("the work of version {version} is paused. To go on: outrigger resume --version {version}")
        });
        let long = self.long_workflows.iter().map(LongWorkflow::warning);
        let leaks = self.replacements.iter().filter(|it| it.is_frequent).map(Replacements::warning);
        paused.chain(long).chain(leaks).chain(counted).chain(remembered)
    }

    /// Adds the calls of another node. The queues stay, because all nodes have the same.
    pub fn merge(&mut self, other: Self) {
        for function in other.functions {
            let key = (function.kind, &function.name);
            match self.functions.binary_search_by(|it| (it.kind, &it.name).cmp(&key)) {
                Ok(at) => self.functions[at].merge(function),
                Err(at) => self.functions.insert(at, Function { queue: None, ..function }),
            }
        }
        for failure in other.failures {
            add_failure(&mut self.failures, failure);
        }
    }
}

/// Adds a failure to a list that has the newest first. One function cannot displace all others.
pub fn add_failure(all: &mut Vec<Failure>, mut new: Failure) {
    const MOST_OF_FUNCTION: usize = 5;
    if let Some(at) = all.iter().position(|it| it.class() == new.class()) {
        let old = all.remove(at);
        let count = old.count.saturating_add(new.count);
        new = Failure { count, ..if old.at_ms > new.at_ms { old } else { new } };
    }
    let (kind, name, mut seen) = (new.kind, new.name.clone(), 0);
    all.insert(0, new);
    all.sort_by_key(|it| Reverse(it.at_ms));
    all.retain(|it| {
        let is_same = it.kind == kind && it.name == name;
        seen += usize::from(is_same);
        !is_same || seen <= MOST_OF_FUNCTION
    });
    all.truncate(MAX_FAILURES);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failure(name: &str, at_ms: u64, error: &str) -> Failure {
        Failure { name: name.into(), at_ms, count: 1, error: error.into(), ..Failure::default() }
    }

    fn node(name: &str, minute: u64, max_us: u64) -> Functions {
        let counts = Counts { calls: 1, total_us: max_us, max_us, ..Counts::default() };
        let function = Function {
            name: name.into(),
            counts,
            minutes: vec![Minute { minute, counts }],
            queue: Some(Queue { waiting: 3, ..Queue::default() }),
            ..Function::default()
        };
        Functions {
            functions: vec![function],
            failures: vec![failure(name, max_us, "E: x")],
            ..Functions::default()
        }
    }

    #[test]
    fn calls_of_nodes_add_up_but_their_queues_do_not() {
        let mut all = node("b", 7, 10);
        for other in [node("b", 7, 30), node("a", 7, 1), node("b", 6, 20)] {
            all.merge(serde_json::from_value(serde_json::json!(other)).unwrap());
        }
        let [a, b] = &all.functions[..] else { panic!("{all:?}") };
        assert_eq!((&*a.name, b.counts.calls, b.counts.max_us), ("a", 3, 30));
        let minutes: Vec<_> = b.minutes.iter().map(|it| (it.minute, it.counts.total_us)).collect();
        assert_eq!((minutes, b.queue.unwrap().waiting), (vec![(6, 20), (7, 40)], 3));
        let failures: Vec<_> = all.failures.iter().map(|it| (it.at_ms, it.count)).collect();
        assert_eq!(failures, [(30, 3), (1, 1)]);
    }

    #[test]
    fn function_with_ever_new_errors_leaves_the_failures_of_others() {
        let mut all = vec![failure("rare", 0, "KeyError: 1")];
        for number in 1..1_000 {
            add_failure(&mut all, failure("noisy", number, &format!("error {number}")));
        }
        assert_eq!((all.len(), all[0].at_ms, &*all[5].name), (6, 999, "rare"));
    }
}
