//! The dry run of a program whose commands run once. Each recent entry runs on the data that it has met.
//!
//! ```text
//!  a kept snapshot ─▶ both versions run an entry, and undo it ─▶ both repeat what it has written ─▶ … ─▶ the present data
//! ```
//!
//! On the present data, an old command is mostly refused before it reaches a bug. And the writes of the new version cannot be
//! kept: with a new random id, no later command would find its row.
//!
//! The migrations, the proof of the workflows and the work that waits then meet the present data. No snapshot is taken for
//! that, because it would push out the one that the next dry run needs.
//!
//! Large tables have a log that is too long to repeat. Then its first part runs on the data that it has met, and its newest
//! commands run on the present data, which a new snapshot brings.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};
use bytes::Bytes;
use protocol::internal::RESULTS_LEVEL;
use protocol::internal::edits::Edit;
use protocol::internal::orders::{EntryWrites, Repetition, Run};
use protocol::machine::CommandResult;
use protocol::machine::agenda::Event;
use protocol::machine::entries::{Entry, EntryKind};
use protocol::machine::tables::{Invocation, Refusal};
use raft::consensus::{Index, LogId, Term};
use state_machine::internal::Logged;
use state_machine::machine::Callers;
use tokio::task::spawn_blocking;

use super::comparison::{
    self, COPIES_OF_TABLES, Comparison, ENOUGH_COMMANDS, Terms, load_both, show_new_warnings,
};
use super::findings::{Findings, Subject};
use super::history::{History, Recorded};
use super::nodes::{Change, Node};
use super::objection::Objection;
use super::trial::Trial;
use super::waiting::Pair;
use super::{proof, waiting};
use crate::base::output::print;
use crate::supervisor::control::Description;

/// The dry run begins about so many entries ago, if the node has a snapshot from then.
const ENTRIES: usize = 20_000;
/// Besides the newest commands, it runs so many entries of each shape, so that a rare branch is tried.
const OF_EACH_SHAPE: usize = 5;
const MAX_SHAPES: usize = 1000;
/// A new migration runs anew for each entry, because the logged writes may not fit its tables. After this time, it runs only once.
const SLOW_MIGRATION: Duration = Duration::from_millis(100);
const REPEATED_BYTES: usize = 1 << 20;

/// Prints what the dry run of any program finds.
pub(super) async fn show(
    cluster: &Description,
    change: &Change,
    terms: Terms,
) -> Result<(), Objection> {
    let Change { old, new, .. } = *change;
    print(&format!("Comparing the new version {new} with the cluster's version {old}…\n"));
    let (node, history) = Box::pin(comparison::read(change)).await?;
    state_machine::check_room(&node.description.directory, COPIES_OF_TABLES)
        .map_err(Objection::NoRoom)?;
    // The futures are large, and their callers would be, too.
    if history.level >= RESULTS_LEVEL && comparison::has_tables(node) {
        Box::pin(run(cluster, change, node, history, terms)).await
    } else {
        Box::pin(comparison::run(cluster, change, node, history, terms)).await
    }
}

async fn run(
    cluster: &Description,
    change: &Change,
    node: &Node,
    history: History,
    terms: Terms,
) -> Result<(), Objection> {
    let history = spawn_blocking(move || history.with_earlier(ENTRIES, ENOUGH_COMMANDS)).await;
    let history = history.map_err(|panic| Objection::Unusable(panic.to_string()))?;
    let (mut findings, end) = (Findings::new(terms.limit), history.end);
    let (mut present, mut commands, mut first) = (None, Vec::new(), None);
    let time_of_later = if history.later.is_empty() { Duration::ZERO } else { terms.limit / 2 };
    findings.comparison.time_left = terms.limit.saturating_sub(time_of_later);
    match Box::pin(run_past(change, node, &history, &mut findings)).await {
        Ok(_) if !history.later.is_empty() && findings.comparison.failure.is_none() => {
            print(
                "The newest commands run on the present data, where many are refused early. The reason: \
                 the log since the last snapshot is too long to repeat\n",
            );
            let Comparison { time_left, gaps, .. } = &mut findings.comparison;
            *time_left += time_of_later;
            gaps.extend(history.gap());
            first = Some(history.start().index.0 + 1);
            commands = history.into_later();
        }
        Ok(pair) => present = pair,
        Err(why) if findings.comparison.failure.is_none() => {
            print(&format!(
                "The commands run on the present data, where many are refused early. The reason: {}\n",
                why.to_string().lines().collect::<Vec<_>>().join(" ")
            ));
            findings.begin_again(terms.limit);
            commands = spawn_blocking(move || history.newest_commands(ENOUGH_COMMANDS))
                .await
                .unwrap_or_default();
        }
        Err(_) => {}
    }
    let mut pair = if let Some(pair) = present {
        pair
    } else {
        let now = match comparison::save(cluster, change, node, end).await? {
            Some(now) => now,
            None => comparison::read(change).await?.1,
        };
        match Box::pin(load_both(change, node, &now)).await? {
            (Ok(old), new) => Pair { last: now.start(), ..Pair::after(&now, [old, new]) },
            (Err(fault), new) => {
                show_new_warnings(None, &new).await;
                print(&format!(
                    "Nothing is compared, because the old version {fault}\n{}",
                    waiting::NOT_TRIED
                ));
                let proven =
                    proof::run(&new, change, (now.start().index.0, now.level), terms.is_forced)
                        .await;
                migrate(&new, now.start(), (now.time_ms, now.level)).await?;
                findings.count_ends(&new).await;
                print(&findings.ends_in_words());
                return proven;
            }
        }
    };
    let [old, new] = &pair.trials;
    show_new_warnings(Some(old), new).await;
    // Before any entry, because its timers would let workflows move with the new code.
    let proven = proof::run(new, change, (pair.last.index.0, pair.level), terms.is_forced).await;
    if proven.is_err() && !terms.is_forced {
        return proven;
    }
    let unfit_of =
        async |trial: &Trial| trial.inspect().await.ok().flatten().unwrap_or_default().unfit;
    let mut unfit = unfit_of(new).await;
    // A version that was rolled back can have left work that the old one cannot run, either.
    for known in if unfit.is_empty() { Vec::new() } else { unfit_of(old).await } {
        unfit.retain(|it| {
            (it.kind, &it.name) != (known.kind, &known.name) || it.count > known.count
        });
    }
    let (is_behind, began) = (new.awaits_migration().await.unwrap_or(false), Instant::now());
    migrate(new, pair.last, (pair.time_ms, pair.level)).await?;
    let (took, is_old_able) =
        (began.elapsed(), migrate(old, pair.last, (pair.time_ms, pair.level)).await.is_ok());
    pair.last.index = pair.last.index.next();
    for (done, Recorded { index, command, caller }) in commands.iter().enumerate() {
        // With its idempotency key, it would get its first answer without a run.
        let Ok(Invocation { name, args, .. }) = Invocation::parse(command) else { continue };
        let mut entry = Entry::with_command(format!("{name} {args}"));
        entry.header.time_ms = pair.time_ms.max(1);
        let subject = Subject {
            logged_at: *index,
            index: pair.last.index.0 + 1,
            entry: &entry,
            caller: caller.as_deref(),
            level: pair.level,
        };
        if !findings.goes_on(commands.len() - done) {
            break;
        }
        findings.compare(&pair.trials, &subject).await;
    }
    findings.comparison.first = first.unwrap_or(findings.comparison.first);
    print(&findings.to_string());
    if is_behind {
        print(&(waiting::migrations_work(took) + "\n"));
    }
    let (text, broken) = if findings.comparison.failure.is_none() && is_old_able {
        Box::pin(waiting::run(&pair, true, terms.limit)).await
    } else {
        (waiting::NOT_TRIED.to_owned(), Vec::new())
    };
    print(&text);
    let new = &pair.trials[1];
    findings.count_ends(new).await;
    print(&findings.ends_in_words());
    let is_strict = !terms.is_of_author && new.has_edition().await;
    let objection = findings
        .comparison
        .objection()
        .or_else(|| findings.breaks(&unfit, &broken).filter(|_| is_strict));
    proven.and(objection.map_or(Ok(()), Err))
}

/// Applies the entry after `last`, at which the migrations run.
async fn migrate(
    trial: &Trial,
    last: LogId,
    (time_ms, level): (u64, u16),
) -> Result<(), Objection> {
    let mut entry = Entry::with_event(&Event::default(), time_ms.max(1));
    entry.header.term = last.term.0;
    let applied = trial.apply(last.index.0 + 1, &[entry], &Callers::default(), level).await;
    applied
        .map(drop)
        .map_err(|fault| Objection::Unusable(format!("fails on the present data:\n{fault}")))
}

/// Returns the versions if they have come to the present data, unchanged. The error says why the past cannot be used.
async fn run_past(
    change: &Change,
    node: &Node,
    history: &History,
    findings: &mut Findings,
) -> Result<Option<Pair>> {
    let runs = history.runs.as_ref().context("the log lacks what some entries have written")?;
    let (old, new) = Box::pin(load_both(change, node, history))
        .await
        .map_err(|it| anyhow!("on earlier data, {it}"))?;
    let trials = [old.map_err(|it| anyhow!("the old version {it}"))?, new];
    let mut past =
        Past { history, runs, trials, applied: history.start().index.0, migrations: None };
    match past.run(findings).await {
        Ok(true) => {
            let last = LogId::new(Term(past.term_at(past.applied)), Index(past.applied));
            Ok(Some(Pair { last, ..Pair::after(history, past.trials) }))
        }
        outcome => {
            let [old, new] = past.trials;
            findings.count_ends(&new).await;
            tokio::join!(old.end(), new.end());
            outcome.map(|_| None)
        }
    }
}

/// Both versions on their way through a history.
struct Past<'a> {
    history: &'a History,
    runs: &'a BTreeMap<u64, Run>,
    trials: [Trial; 2],
    applied: u64,
    /// What the new version must commit before the next writes.
    migrations: Option<Bytes>,
}

impl Past<'_> {
    /// The place of an entry in the history.
    fn place(&self, index: u64) -> Option<usize> {
        index.checked_sub(self.history.start().index.0 + 1)?.try_into().ok()
    }

    fn term_at(&self, index: u64) -> u64 {
        self.place(index)
            .map_or(self.history.start().term.0, |at| self.history.entries[at].header.term)
    }

    /// Returns the entries to run, and the last one that has brought a migration.
    fn choose(&self) -> (BTreeSet<u64>, u64) {
        let (mut chosen, mut shapes, mut commands, mut migrated) =
            (BTreeSet::new(), BTreeMap::new(), 0, 0);
        for (&index, run) in self.runs.iter().rev() {
            let (Some(at), logged) = (self.place(index), Logged::of(&run.writes)) else { continue };
            migrated = migrated.max(if logged.migrations.is_some() { index } else { 0 });
            let entry = &self.history.entries[at];
            let is_command = entry.header.kind == EntryKind::Command;
            let calls_program = is_command
                || match Edit::decode(&entry.command) {
                    Some(edit) => matches!(edit, Edit::Timer { .. } | Edit::Workflow { .. }),
                    None => entry.event().is_some_and(|it| it.sql.is_none()),
                };
            let name =
                Invocation::parse(&entry.command).ok().filter(|_| is_command).map(|it| it.name);
            let refusal = if let CommandResult::Refused(why) = run.result() {
                Refusal::parse(&why).map(|it| it.error)
            } else {
                None
            };
            let has_room = shapes.len() < MAX_SHAPES;
            let count =
                shapes.entry((name, refusal, if has_room { logged.shape } else { 0 })).or_insert(0);
            (*count, commands) = (*count + 1, commands + usize::from(is_command));
            // Ends of effects and timers are many, and alike.
            let most = if is_command { OF_EACH_SHAPE } else { 4 * OF_EACH_SHAPE };
            if calls_program && (*count <= most || is_command && commands <= ENOUGH_COMMANDS) {
                chosen.insert(index);
            }
        }
        (chosen, migrated)
    }

    /// Returns whether both versions have the present data.
    async fn run(&mut self, findings: &mut Findings) -> Result<bool> {
        let ((chosen, migrated), mut slow_runs, mut has_migrated) = (self.choose(), 0, false);
        for (done, &index) in chosen.iter().enumerate() {
            let Some(at) = self.place(index).filter(|_| slow_runs < 2 || index > migrated) else {
                continue;
            };
            if !findings.goes_on(chosen.len() - done) {
                break;
            }
            self.repeat_to(index - 1).await?;
            let History { entries, callers, levels, .. } = self.history;
            let subject = Subject {
                logged_at: index,
                index,
                entry: &entries[at],
                caller: callers.of(index),
                level: levels[at],
            };
            // The first run also warms the caches.
            if let Some((migrations, took)) = findings.compare(&self.trials, &subject).await
                && took > SLOW_MIGRATION
            {
                slow_runs += 1;
                if slow_runs >= 2 && index > migrated && !has_migrated {
                    (self.migrations, has_migrated) = (Some(migrations), true);
                }
            }
        }
        if let Some(why) =
            findings.unmigrated.take().filter(|_| findings.comparison.differences.compared == 0)
        {
            return Err(anyhow!("on earlier data, {why}"));
        }
        findings.comparison.first = self.history.start().index.0 + 1;
        if has_migrated || !self.history.is_complete() {
            return Ok(false);
        }
        self.repeat_to(self.history.covered.0).await.map(|()| true)
    }

    async fn repeat_to(&mut self, last: u64) -> Result<()> {
        while self.applied < last {
            let (first_index, mut bytes) = (self.applied + 1, 0);
            let runs = self.runs.range(first_index..=last).take_while(|(_, run)| {
                let has_room = bytes < REPEATED_BYTES;
                bytes += run.writes.len();
                has_room
            });
            let writes = |index, writes| EntryWrites { index, writes, may_differ: false };
            let all: Vec<_> = runs.map(|(index, run)| writes(*index, run.writes.clone())).collect();
            let last_index =
                all.last().filter(|_| bytes >= REPEATED_BYTES).map_or(last, |it| it.index);
            let level = self.place(last_index).map_or(0, |at| self.history.levels[at].into());
            let of_old = Repetition {
                first_index,
                last_index,
                last_term: self.term_at(last_index),
                level,
                writes: all,
            };
            let mut of_new = of_old.clone();
            of_new.writes.splice(..0, self.migrations.take().map(|it| writes(first_index, it)));
            let [old, new] = &self.trials;
            let (old, new) = tokio::join!(old.repeat(of_old), new.repeat(of_new));
            old?;
            new.map_err(|why| anyhow!("after the new migrations, {why}"))?;
            self.applied = last_index;
        }
        Ok(())
    }
}
