//! Runs the newest commands with the old and the new version, and shows which answers differ.
//!
//! A version can only begin at a snapshot. So the commands after the newest snapshot come first,
//! and then those before it, from one snapshot to the next, while there are few and time is left.
//!
//! A program with tables need not be deterministic, so it cannot repeat its history. It has [its own way](super::dry_run).

use std::cmp::Reverse;
use std::fmt;
use std::io::{self, IsTerminal};
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use protocol::machine::CommandResult;
use protocol::machine::entries::{Entry, EntryKind};
use protocol::machine::failure::name_entries;
use protocol::machine::versions::Version;
use raft::consensus::Index;
use raft::snapshots::storage::SnapshotReader;
use raft_client::NodeStatus;
use serde::{Deserialize, Serialize};
use state_machine::machine::Callers;
use tokio::task::spawn_blocking;

use super::differences::{Answer, Differences, are_equal, commands, one_line, side_by_side};
use super::history::History;
use super::nodes::{Change, Node};
use super::objection::Objection;
use super::snapshot::{client_of, take_snapshot};
use super::trial::Trial;
use super::waiting;
use super::waiting::Pair;
use crate::os::output::{as_warnings, print};
use crate::supervisor::control::Description;

/// If the time runs out before this many, the trial has not passed.
const FEWEST_COMMANDS: usize = 100;
/// With this many, no older commands are needed.
pub(super) const ENOUGH_COMMANDS: usize = 1000;
/// The last entries are applied one by one, so that a failure belongs to one of them.
const SINGLE_ENTRIES: usize = 200;
/// Earlier ones go in batches, which grow while they take less than this.
const BATCH_TIME: Duration = Duration::from_millis(100);
const MAX_BATCH_ENTRIES: usize = 256;
const MAX_BATCH_BYTES: usize = 256 << 10;
/// Both versions have one. The old one saves its own, and the new one loads that.
pub(super) const COPIES_OF_TABLES: u64 = 4;

/// How a trial is run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Terms {
    /// Time after which no more commands are compared. Loading a state and migrating it do not count.
    pub(super) limit: Duration,
    /// The upgrade goes on after an objection, so the rest of the trial still matters.
    pub(super) is_forced: bool,
    /// An author who has saved a file has no clients that it could break.
    pub(super) is_of_author: bool,
    pub(super) on_difference: OnDifference,
}

/// What follows if the new version does other things than the running one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum OnDifference {
    Stop,
    /// The dry run objects, but the operator at the terminal may accept the differences.
    Ask,
    Accept,
}

impl OnDifference {
    /// For a command that has or lacks `--accept-differences`.
    pub(crate) fn of_operator(accepts: bool) -> Self {
        if accepts {
            Self::Accept
        } else if io::stdin().is_terminal() && io::stderr().is_terminal() {
            Self::Ask
        } else {
            Self::Stop
        }
    }
}

impl Terms {
    pub(super) fn admit(self, has_difference: bool) -> Result<(), Objection> {
        let objects = has_difference && self.on_difference != OnDifference::Accept;
        if objects { Err(Objection::Differs) } else { Ok(()) }
    }
}

impl Default for Terms {
    fn default() -> Self {
        Self {
            limit: Duration::from_mins(1),
            is_forced: false,
            is_of_author: false,
            on_difference: OnDifference::Stop,
        }
    }
}

/// Prints the differences of a program with its own state, and what was left out.
pub(super) async fn run(
    cluster: &Description,
    change: &Change,
    node: &Node,
    mut history: History,
    terms: Terms,
) -> Result<(), Objection> {
    let end = history.end;
    if history.has_switch {
        history = save(cluster, change, node, end).await?.unwrap_or(history);
    }
    let (old_trial, new_trial) = Box::pin(load_both(change, node, &history)).await?;
    show_new_warnings(old_trial.as_ref().ok(), &new_trial).await;
    let trials = match old_trial {
        // Without a snapshot, it has not had to load anything yet.
        Ok(_) if new_trial.has_tables() => {
            let fault = "has tables, and cannot take over the state of a program without them";
            return Err(Objection::Unusable(fault.to_owned()));
        }
        Ok(old_trial) if old_trial.has_tables() => {
            print("Nothing is compared, because the old version has never opened its tables.\n");
            return Ok(());
        }
        Ok(old_trial) => [old_trial, new_trial],
        Err(fault) => {
            print(&format!("Nothing is compared, because the old version {fault}\n"));
            print(waiting::NOT_TRIED);
            return Ok(());
        }
    };
    let mut comparison = Comparison::new(terms.limit);
    comparison.run(&trials, &history).await;
    let pair = Pair::after(&history, trials);
    let (mut states, mut waiting) = (None, None);
    if comparison.failure.is_none() && comparison.gaps.is_empty() {
        states = compare_states(&pair.trials, &history).await;
        waiting = Some(Box::pin(pair.try_waiting(terms.limit)).await);
    }
    let trials = Box::pin(comparison.run_earlier(change, node, pair.trials, history)).await?;
    print(&comparison.to_string());
    // Without a new snapshot, the next trial meets the same commands.
    let objection = match comparison.objection() {
        Some(objection) if !terms.is_forced => return Err(objection),
        objection => objection,
    };
    let has_difference = comparison.differences.different > 0 || states.is_some();
    print(&states.filter(|_| comparison.differences.different == 0).unwrap_or_default());
    // These trials have not come to the present state, which has the work that waits.
    if waiting.is_none()
        && let Some(now) = save(cluster, change, node, end).await?
    {
        if let Some([old, new]) = trials {
            tokio::join!(old.end(), new.end());
        }
        match Box::pin(load_both(change, node, &now)).await {
            Ok((Ok(old), new)) => {
                let pair = Pair::after(&now, [old, new]);
                waiting = Some(Box::pin(pair.try_waiting(terms.limit)).await);
            }
            Ok((Err(_), _)) => {}
            Err(fault) => return Err(objection.unwrap_or(fault)),
        }
    }
    print(waiting.as_ref().map_or(waiting::NOT_TRIED, |report| &report.text));
    let has_difference = has_difference || waiting.is_some_and(|report| report.has_difference);
    objection.map_or(terms.admit(has_difference), Err)
}

/// What the cluster's version has had, too, is no news.
pub(super) async fn show_new_warnings(old: Option<&Trial>, new: &Trial) {
    let known = if let Some(old) = old { old.warnings().await } else { String::new() };
    for line in new.warnings().await.lines().filter(|line| !known.lines().any(|it| it == *line)) {
        print(&as_warnings(line.as_bytes()));
    }
}

/// Starts the new version with the present data.
pub(super) async fn load_present(cluster: &Description, change: &Change) -> Option<Trial> {
    let (node, history) = read(change).await.ok()?;
    state_machine::check_room(&node.description.directory, COPIES_OF_TABLES).ok()?;
    let now = save(cluster, change, node, history.end).await.ok()??;
    load(node, change.new, &now, now.state().ok()?).await.ok()
}

pub(super) fn has_tables(node: &Node) -> bool {
    state_machine::bytes_of_tables(&node.description.directory).is_some()
}

/// Returns a history that begins at a new snapshot, which has the entry `wanted`. `None` if the old
/// version cannot take one.
pub(super) async fn save(
    cluster: &Description,
    change: &Change,
    node: &Node,
    wanted: Index,
) -> Result<Option<History>, Objection> {
    if node.program.running == Some(change.old)
        && node.status.poison_index == 0
        && let Ok(saved) = take_snapshot(&client_of(cluster, &node.description), wanted.0).await
    {
        let status = NodeStatus { commit_index: saved, ..node.status.clone() };
        return read_from(node, status).await.map(Some);
    }
    Ok(None)
}

/// Prints how many commands `--recompute` runs again.
pub(super) async fn show_recomputed(change: &Change) -> Result<()> {
    let (node, history) = read(change).await.map_err(|it| it.into_error(change.old))?;
    if has_tables(node) && super::new_release::earlier_executable(change).is_none() {
        // The start checks the new migrations. At an old entry, no node would do that.
        let trial = load(node, change.new, &history, None).await;
        let failed =
            |fault: anyhow::Error| Objection::Unusable(fault.to_string()).into_error(change.old);
        trial.map_err(failed)?.end().await;
        print(
            "The nodes refuse this once the log keeps what the commands write. If it does not yet: ",
        );
    }
    print(&format!(
        "Version {} runs {}{} again, from entry {} on. Unless it gives them the same results, \
         acknowledged data changes, and copies with different snapshots differ.\n",
        change.new,
        if history.is_complete() { "" } else { "at least " },
        commands(history.commands()),
        history.start().index.next(),
    ));
    Ok(())
}

/// Reads the history of the node that knows most. A new node may never have had the old version.
pub(super) async fn read(change: &Change) -> Result<(&Node, History), Objection> {
    let known = |node: &&Node| {
        let runs_old = node.program.running == Some(change.old);
        (runs_old, node.status.commit_index, Reverse(node.status.first_index))
    };
    let node = change.nodes.iter().max_by_key(known).expect("a change has a node");
    Ok((node, read_from(node, node.status.clone()).await?))
}

async fn read_from(node: &Node, status: NodeStatus) -> Result<History, Objection> {
    let directory = node.description.directory.clone();
    let history = async { spawn_blocking(move || History::read(&directory, &status)).await? };
    history.await.map_err(|error| unreadable(node, &error))
}

fn unreadable(node: &Node, error: &anyhow::Error) -> Objection {
    Objection::Unreadable { node: node.name().to_owned(), reason: error.to_string() }
}

/// Only the old version may fail to load.
pub(super) async fn load_both(
    change: &Change,
    node: &Node,
    history: &History,
) -> Result<(Result<Trial>, Trial), Objection> {
    let Change { old, new, .. } = *change;
    let state = || history.state().map_err(|error| unreadable(node, &error));
    let (old_state, new_state) = (state()?, state()?);
    let (old_trial, new_trial) = if has_tables(node) {
        let (old_trial, new_trial) =
            tokio::join!(load(node, old, history, old_state), load(node, new, history, None));
        let new_trial = async {
            let trial = new_trial?;
            if let Some(state) = new_state {
                let other = old_trial.as_ref().ok();
                trial.restore_beside(other, state, history.start()).await.map_err(not_loaded)?;
            }
            Ok(trial)
        };
        let new_trial = new_trial.await;
        (old_trial, new_trial)
    } else {
        tokio::join!(load(node, old, history, old_state), load(node, new, history, new_state))
    };
    Ok((old_trial, new_trial.map_err(|fault| Objection::Unusable(fault.to_string()))?))
}

/// Starts a version with the state before the history. The error says what has failed, and why.
async fn load(
    node: &Node,
    version: Version,
    history: &History,
    state: Option<SnapshotReader>,
) -> Result<Trial> {
    let trial = Trial::start(node, version, history.origin).await;
    let trial = trial.map_err(|reason| anyhow!("does not start:\n{reason}"))?;
    if let Some(state) = state {
        trial.restore(state, history.start()).await.map_err(not_loaded)?;
    }
    Ok(trial)
}

#[allow(clippy::needless_pass_by_value, reason = "it is for map_err")]
fn not_loaded(reason: anyhow::Error) -> anyhow::Error {
    anyhow!("cannot take over the state:\n{reason}")
}

/// A timer that fails only with the new version counts as its failure.
async fn apply_with_both(
    [old, new]: &[Trial; 2],
    first: u64,
    entries: &[Entry],
    callers: &Callers,
) -> [Result<Vec<CommandResult>>; 2] {
    let answers =
        tokio::join!(old.apply(first, entries, callers), new.apply(first, entries, callers));
    if answers.1.is_ok()
        && let Some(warning) = new.warning_of(entries).await
        && old.warning_of(entries).await.is_none()
    {
        return [answers.0, Err(anyhow!(warning))];
    }
    answers.into()
}

/// A version that misreads the state can still give a few commands the same answers.
async fn compare_states([old, new]: &[Trial; 2], history: &History) -> Option<String> {
    let (first, new) = tokio::join!(old.query(history.time_ms), new.query(history.time_ms));
    // Unlike a command, a query may read the clock.
    let is_steady = are_equal(&first, &old.query(history.time_ms).await);
    (is_steady && matches!(first, Ok(CommandResult::Done(_))) && !are_equal(&first, &new)).then(|| {
        let both = side_by_side(&first, &new);
        format!("An empty query differs. Check that the new version understands the state. The state of \
             the cluster stays that of the old one.\n{both}")
    })
}

pub(super) struct Comparison {
    pub(super) differences: Differences,
    pub(super) time_left: Duration,
    /// The first entry that was looked at.
    pub(super) first: u64,
    /// Later entries for which there was no time or memory.
    pub(super) gaps: Vec<RangeInclusive<u64>>,
    /// The number of commands for which there was no time.
    pub(super) late: usize,
    pub(super) failure: Option<Failure>,
}

/// It ends the comparison.
pub(super) struct Failure {
    entries: RangeInclusive<u64>,
    /// The old version has answered.
    is_of_new: bool,
    text: String,
}

impl Comparison {
    pub(super) fn new(limit: Duration) -> Self {
        let (differences, gaps) = (Differences::default(), Vec::new());
        Self { differences, time_left: limit, first: 0, gaps, late: 0, failure: None }
    }

    async fn run(&mut self, trials: &[Trial; 2], history: &History) {
        self.first = history.start().index.next().0;
        let (mut next, mut rest, mut most) = (self.first, &history.entries[..], 1);
        while !rest.is_empty() && !self.time_left.is_zero() {
            let batch = next_batch(rest, most);
            let begun = Instant::now();
            match apply_with_both(trials, next, batch, &history.callers).await {
                [Ok(old), Ok(new)] => {
                    for ((index, entry), (old, new)) in
                        (next..).zip(batch).zip(old.into_iter().zip(new))
                    {
                        if entry.header.kind == EntryKind::Command {
                            self.differences.add(index, &entry.command, &[old], new);
                        }
                    }
                }
                answers => return self.failure = Some(Failure::new(next, batch, answers)),
            }
            let took = begun.elapsed();
            self.time_left = self.time_left.saturating_sub(took);
            most = if took < BATCH_TIME { 2 * batch.len() } else { batch.len() / 2 };
            (next, rest) = (next + batch.len() as u64, &rest[batch.len()..]);
        }
        self.late += rest.iter().filter(|entry| entry.header.kind == EntryKind::Command).count();
        self.gaps.extend(Some(next..=history.end.0).filter(|gap| !gap.is_empty()));
    }

    pub(super) fn objection(&self) -> Option<Objection> {
        if let Some(Failure { entries, is_of_new: true, .. }) = &self.failure {
            return Some(Objection::Fails { entries: name_entries(entries) });
        }
        let compared = self.differences.compared;
        (self.late > 0 && compared < FEWEST_COMMANDS)
            .then_some(Objection::OutOfTime { compared, all: compared + self.late })
    }

    /// Goes back from `history`, one snapshot at a time. `trials` have run it. Returns those that still run.
    async fn run_earlier(
        &mut self,
        change: &Change,
        node: &Node,
        trials: [Trial; 2],
        mut history: History,
    ) -> Result<Option<[Trial; 2]>, Objection> {
        let (version, mut running) = (change.old, Some(trials));
        while self.failure.is_none()
            && self.differences.compared < ENOUGH_COMMANDS
            && !self.time_left.is_zero()
        {
            // The node may have deleted the snapshot meanwhile.
            let Ok(Ok(Some(earlier))) = spawn_blocking(move || history.earlier(version)).await
            else {
                break;
            };
            history = earlier;
            if let Some([old, new]) = running.take() {
                tokio::join!(old.end(), new.end());
            }
            let (Ok(old), new) = Box::pin(load_both(change, node, &history)).await? else { break };
            self.run(running.insert([old, new]), &history).await;
        }
        Ok(running)
    }
}

/// Returns the first entries of `rest`: at least one, and otherwise no more than `most`.
fn next_batch(rest: &[Entry], most: usize) -> &[Entry] {
    let most = most.min(MAX_BATCH_ENTRIES).min(rest.len().saturating_sub(SINGLE_ENTRIES));
    let mut bytes = 0;
    let fitting = rest.iter().take(most).take_while(|entry| {
        bytes += entry.command.len();
        bytes <= MAX_BATCH_BYTES
    });
    &rest[..fitting.count().max(1)]
}

impl Failure {
    pub(super) fn new(
        first: u64,
        batch: &[Entry],
        answers: [Result<Vec<CommandResult>>; 2],
    ) -> Self {
        let (entries, is_of_new) = (first..=first + batch.len() as u64 - 1, answers[0].is_ok());
        let what = match batch {
            [entry] if entry.event().is_some() => "(a timer or an effect)".to_owned(),
            [entry] => one_line(&entry.command),
            _ => "(applied together)".to_owned(),
        };
        let [old, new]: [Answer; 2] = answers.map(|results| {
            Ok(match &results?[..] {
                [result] => result.clone(),
                _ => CommandResult::Done("(answers all)".into()),
            })
        });
        let text = format!("  {}: {what}\n{}", name_entries(&entries), side_by_side(&old, &new));
        Self { entries, is_of_new, text }
    }
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // "No answer differs" would look like a pass.
        if self.failure.is_none() || self.differences.different > 0 {
            if self.late > 0 {
                let late = commands(self.late);
                writeln!(f, "The dry run is incomplete: its time ran out, with {late} left.")?;
            }
            self.differences.fmt(f)?;
        }
        for gap in &self.gaps {
            writeln!(f, "Not compared, to save time and memory: {}.", name_entries(gap))?;
        }
        if let Some(failure) = &self.failure {
            return write!(f, "The comparison ends at a failure:\n{}", failure.text);
        }
        if self.first > 1 {
            writeln!(f, "Commands before entry {} were not compared.", self.first)?;
        }
        if self.differences.different > 0 {
            f.write_str(
                "Old commands keep their old answers. The differences only show what the new rules \
                 would do.\n",
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_and_large_entries_are_applied_one_by_one() {
        let small = vec![Entry::with_command("a"); SINGLE_ENTRIES + 10];
        let large = vec![Entry::with_command(vec![0; MAX_BATCH_BYTES + 1]); SINGLE_ENTRIES + 10];
        let cases = [(&small[..], 0), (&small, 4), (&small, 99), (&small[10..], 4), (&large, 4)];
        let lengths = cases.map(|(rest, most)| next_batch(rest, most).len());
        assert_eq!(lengths, [1, 4, 10, 1, 1]);
    }

    #[test]
    fn trial_that_runs_out_of_time_says_so_and_passes_only_with_many_commands() {
        for (compared, late, objects) in
            [(0, 0, false), (0, 5, true), (99, 1, true), (100, 1, false)]
        {
            let mut comparison = Comparison::new(Duration::ZERO);
            (comparison.differences.compared, comparison.late) = (compared, late);
            assert_eq!(comparison.objection().is_some(), objects, "{compared} {late}");
            assert_eq!(comparison.to_string().starts_with("The dry run is incomplete"), late > 0);
        }
    }
}
