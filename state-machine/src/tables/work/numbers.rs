//! Counts the calls of each function on this node, and keeps its newest failures and its newest slow call.
//!
//! Only a call that has reached the program is counted, so the names that clients make up add nothing.
//! All of it is in memory: it describes this process, and no copy depends on it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use protocol::machine::failure::one_line;
use protocol::tables::functions::{
    BOUNDS_US, Counts, Failure, Function, Functions, GivenUp, Kind, LongWorkflow, Minute, Queue,
    SlowCall, add_failure,
};
use protocol::tables::is_name;
use protocol::wall_clock_ms;

use crate::os::mutex::locked;
use crate::tables::schema::Declaration;
use crate::tables::work::replaced::Replaced;

/// A program can make up the names of its timers. Further names of a kind share [`OTHERS`].
const MAX_NAMES_OF_KIND: usize = 250;
const OTHERS: &str = "(others)";
const MINUTES: u64 = 60;
/// So much of the beginning of a traceback is kept, and as much of its end.
const TRACEBACK_END_BYTES: usize = 4 << 10;
/// A function gets at most one line about slow calls in this time.
const QUIET_MS: u64 = 60_000;

/// How a call has ended.
#[derive(Clone, Copy)]
pub(crate) enum Ending<'a> {
    Done,
    Refused,
    /// With the error, and its traceback.
    Failed(&'a str, Option<&'a str>),
}

pub(crate) type Queues = BTreeMap<(Kind, String), Queue>;

#[derive(Debug, Default)]
pub(crate) struct Numbers(Mutex<Counted>);

#[derive(Clone, Debug, Default)]
struct Counted {
    functions: BTreeMap<Kind, BTreeMap<String, Function>>,
    failures: Vec<Failure>,
    /// When a slow call of each function was last logged.
    logged_ms: BTreeMap<(Kind, String), u64>,
    /// The functions of the present version.
    declared: BTreeSet<(Kind, String)>,
    remembered: Remembered,
    long_workflows: Vec<LongWorkflow>,
    replaced: Arc<Replaced>,
}

/// What monitors must hear from the tables. It is copied, so that they never wait for those.
#[derive(Clone, Debug, Default)]
pub(crate) struct Remembered {
    pub(crate) given_up: Vec<GivenUp>,
    pub(crate) paused_versions: BTreeSet<String>,
}

impl Counted {
    fn of(&mut self, kind: Kind, name: &str) -> &mut Function {
        let all = self.functions.entry(kind).or_default();
        let has_room = || all.len() < MAX_NAMES_OF_KIND && is_name(name);
        let name = if all.contains_key(name) || has_room() { name } else { OTHERS };
        if !all.contains_key(name) {
            let new = Function { kind, name: name.to_owned(), ..Function::default() };
            all.insert(name.to_owned(), new);
        }
        all.get_mut(name).expect("it was just added")
    }
}

pub(crate) fn micros(time: Duration) -> u64 {
    time.as_micros().try_into().unwrap_or(u64::MAX)
}

fn shortened(traceback: &str) -> String {
    if traceback.len() <= 2 * TRACEBACK_END_BYTES {
        return traceback.to_owned();
    }
    let head = traceback.floor_char_boundary(TRACEBACK_END_BYTES);
    let tail = traceback.floor_char_boundary(traceback.len() - TRACEBACK_END_BYTES);
    format!("{}\n…\n{}", &traceback[..head], &traceback[tail..])
}

impl Numbers {
    /// Lists the functions of a version before their first call, so that a monitor sees that call as an increase.
    /// Forgets those that neither this version nor the one before has, so that the metrics do not grow with each upgrade.
    pub(crate) fn declare(&self, declaration: &Declaration) {
        let Declaration { commands, queries, effects, workflows, functions, .. } = declaration;
        let mut counted = locked(&self.0);
        let all = (commands.keys().map(|it| (Kind::Command, it)))
            .chain(queries.keys().map(|it| (Kind::Query, it)))
            .chain(effects.keys().map(|it| (Kind::Effect, it)))
            .chain(workflows.keys().map(|it| (Kind::Workflow, it)))
            .chain([Kind::Timer, Kind::Outcome, Kind::Effect].into_iter().flat_map(|kind| {
                functions.get(kind.word()).into_iter().flatten().map(move |it| (kind, it))
            }));
        let declared: BTreeSet<_> = all.map(|(kind, name)| (kind, name.clone())).collect();

        let Counted { functions, logged_ms, declared: before, .. } = &mut *counted;
        // A program that has only restarted keeps the names that it has made up.
        let is_kept = |key: &(Kind, String)| {
            *before == declared || before.contains(key) || declared.contains(key)
        };
        for (kind, all) in functions {
            all.retain(|name, it| {
                it.counts != Counts::default() && is_kept(&(*kind, name.clone()))
            });
        }
        logged_ms.retain(|key, _| is_kept(key));

        for (kind, name) in &declared {
            counted.of(*kind, name);
        }
        counted.declared = declared;
    }

    /// Counts a call that has taken this time. Without a time, only its ending is counted, which was not known before.
    pub(crate) fn note(&self, kind: Kind, name: &str, took: Option<Duration>, ending: Ending<'_>) {
        let (at_ms, took_us) = (wall_clock_ms(), took.map_or(0, micros));
        let counts = Counts {
            calls: took.is_some().into(),
            refusals: matches!(ending, Ending::Refused).into(),
            failures: matches!(ending, Ending::Failed(..)).into(),
            total_us: took_us,
            max_us: took_us,
        };
        let (mut counted, minute) = (locked(&self.0), at_ms / 60_000);
        let function = counted.of(kind, name);
        function.counts.add(counts);
        // A refusal says nothing, because it may come before the bug.
        if matches!(ending, Ending::Done) {
            function.failures_in_row = 0;
        } else if counts.failures > 0 && ![Kind::Effect, Kind::Workflow].contains(&kind) {
            (function.failures_in_row, function.troubled_ms) =
                (function.failures_in_row + 1, at_ms);
        }
        function.buckets[BOUNDS_US.partition_point(|bound| *bound < took_us)] += counts.calls;
        if function.minutes.last().is_none_or(|last| last.minute != minute) {
            keep_hour(function, minute);
        }
        function.add_minute(Minute { minute, counts });
        if let Ending::Failed(error, traceback) = ending {
            let (name, error) = (function.name.clone(), one_line(error));
            let (node, traceback) = (String::new(), traceback.map(shortened));
            let failure = Failure { at_ms, node, kind, name, count: 1, error, traceback };
            add_failure(&mut counted.failures, failure);
        }
    }

    /// An effect of this name has failed at its last try.
    pub(crate) fn note_given_up(&self, name: &str) {
        let mut counted = locked(&self.0);
        let function = counted.of(Kind::Effect, name);
        (function.given_up, function.troubled_ms) = (function.given_up + 1, wall_clock_ms());
    }

    pub(crate) fn remember(&self, remembered: Remembered) {
        locked(&self.0).remembered = remembered;
    }

    pub(crate) fn remember_long(&self, workflows: Vec<LongWorkflow>) {
        locked(&self.0).long_workflows = workflows;
    }

    /// Reports these replacements from now on.
    pub(crate) fn follow(&self, replaced: &Arc<Replaced>) {
        locked(&self.0).replaced = Arc::clone(replaced);
    }

    /// The failures of another version say nothing about this one.
    pub(crate) fn begin_version(&self) {
        let mut counted = locked(&self.0);
        counted.replaced.begin_version();
        for function in counted.functions.values_mut().flat_map(BTreeMap::values_mut) {
            function.failures_in_row = 0;
        }
    }

    pub(super) fn note_slow(&self, kind: Kind, name: &str, call: SlowCall) {
        let mut counted = locked(&self.0);
        let function = counted.of(kind, name);
        function.slow = Some(call.clone());
        let key = (kind, function.name.clone());
        let logged_ms = counted.logged_ms.entry(key).or_default();
        if call.at_ms.abs_diff(*logged_ms) < QUIET_MS {
            return;
        }
        *logged_ms = call.at_ms;
        drop(counted);
        let SlowCall { took_us, statements, statement, .. } = call;
        let slowest = statement.as_ref();
        tracing::info!(
            kind = kind.word(),
            name,
            took_ms = took_us / 1_000,
            statements,
            statement = slowest.map(|it| &*it.sql),
            statement_ms = slowest.map(|it| it.took_us / 1_000),
            times = slowest.map(|it| it.times),
            plan = slowest.map(|it| it.plan.join("; ")),
            "a call was slow"
        );
    }

    pub(crate) fn with_queues(&self, queues: Option<&Queues>) -> Functions {
        let (mut counted, now) = (locked(&self.0).clone(), wall_clock_ms() / 60_000);
        for ((kind, name), queue) in queues.into_iter().flatten() {
            let sum = counted.of(*kind, name).queue.get_or_insert_default();
            (sum.waiting, sum.failed) = (sum.waiting + queue.waiting, sum.failed + queue.failed);
            sum.age_ms = sum.age_ms.max(queue.age_ms);
        }
        let finish = |mut function: Function| {
            keep_hour(&mut function, now);
            if queues.is_some() && ![Kind::Command, Kind::Query].contains(&function.kind) {
                function.queue.get_or_insert_default();
            }
            function
        };
        let functions = counted.functions.into_values().flat_map(BTreeMap::into_values);
        Functions {
            functions: functions.map(finish).collect(),
            failures: counted.failures,
            given_up: counted.remembered.given_up,
            paused_versions: Vec::from_iter(counted.remembered.paused_versions),
            long_workflows: counted.long_workflows,
            replacements: counted.replaced.report(Instant::now()),
        }
    }

    /// For a purge: errors and tracebacks can quote values.
    pub(crate) fn forget_failures(&self) {
        locked(&self.0).failures.clear();
    }
}

fn keep_hour(function: &mut Function, now: u64) {
    function.minutes.retain(|it| it.minute <= now && now - it.minute < MINUTES);
}
