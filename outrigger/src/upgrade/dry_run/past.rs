//! The first half of a dry run: chosen entries run on the data that they have met.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use bytes::Bytes;
use protocol::machine::CommandResult;
use protocol::machine::entries::{Entry, EntryKind};
use protocol::tables::edits::Edit;
use protocol::tables::execution::{EntryWrites, Repetition, Run};
use protocol::tables::{Invocation, Refusal};
use raft::consensus::{Index, LogId, Term};
use state_machine::tables::Logged;

use crate::upgrade::comparison::{ENOUGH_COMMANDS, load_both};
use crate::upgrade::findings::{Findings, Subject};
use crate::upgrade::history::History;
use crate::upgrade::nodes::{Change, Node};
use crate::upgrade::trial::Trial;
use crate::upgrade::waiting::{Pair, Point};

/// Besides the newest commands, it runs so many entries of each shape, so that a rare branch is tried.
const OF_EACH_SHAPE: usize = 5;
const MAX_SHAPES: usize = 1000;
/// A new migration runs anew for each entry, because the logged writes may not fit its tables. After this time, it runs only once.
const SLOW_MIGRATION: Duration = Duration::from_millis(100);
/// One slow run is not enough, because the first run also warms the caches.
const SLOW_RUNS: usize = 2;
/// About so many bytes of writes are repeated in one request.
const REPEATED_BYTES: usize = 1 << 20;
const WITHOUT_EDITION: &str = "the earlier data is from before the tables had the edition";

/// Returns the versions if they have come to the present data, unchanged. The error says why the past cannot be used.
pub(super) async fn run(
    change: &Change,
    node: &Node,
    history: &History,
    findings: &mut Findings,
) -> Result<Option<Pair>> {
    let mut past = Box::pin(Past::load(change, node, history)).await?;
    findings.begin_with(&past.trials[1]).await;
    let arrival = past.run(findings).await;
    past.into_pair(arrival).await
}

/// Brings both versions to the present data, and compares nothing on the way.
pub(super) async fn skip(change: &Change, node: &Node, history: &History) -> Option<Pair> {
    if !history.is_complete() {
        return None;
    }
    let mut past = Box::pin(Past::load(change, node, history)).await.ok()?;
    let arrival = past.repeat_rest().await;
    past.into_pair(arrival).await.ok()?
}

/// Where both versions are after the chosen entries.
enum Arrival {
    AtPresent,
    /// The history ends earlier, the new version has committed its migrations, or a version is not admitted.
    Elsewhere,
}

/// The entries that both versions run.
#[derive(Default)]
struct Choice {
    entries: BTreeSet<u64>,
    /// The last entry of the history that has brought a migration, or 0.
    last_migration: u64,
}

/// Entries of one shape have probably taken the same branch of the program.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Shape<'a> {
    /// `None` for a timer or an outcome.
    command: Option<&'a str>,
    refusal: Option<String>,
    /// [`Logged::shape`], or 0 once there are too many shapes.
    writes: u64,
}

/// Both versions on their way through a history.
struct Past<'a> {
    history: &'a History,
    runs: &'a BTreeMap<u64, Run>,
    trials: [Trial; 2],
    applied: u64,
    /// What the new version must commit before the next writes.
    migrations: Option<Bytes>,
    left_out: Option<LeftOut>,
}

/// The last entry whose tables have not admitted both versions.
#[derive(Clone, Copy)]
struct LeftOut {
    index: u64,
    /// How many commands were compared before it.
    compared: usize,
}

impl<'a> Past<'a> {
    async fn load(change: &Change, node: &Node, history: &'a History) -> Result<Self> {
        let runs = history.runs.as_ref().context("the log lacks what some entries have written")?;
        let loaded = Box::pin(load_both(change, node, history)).await;
        // The error would advise the step to the edition, which the operator has taken since.
        if !matches!(loaded, Ok((Ok(_), _)))
            && history.start().index > Index(0)
            && runs.values().any(|run| Logged::of(&run.writes).changes_edition)
        {
            bail!(WITHOUT_EDITION);
        }
        let (old, new) = loaded.map_err(|objection| anyhow!("on earlier data, {objection}"))?;
        let old = old.map_err(|fault| anyhow!("the old version {fault}"))?;

        let applied = history.start().index.0;
        Ok(Self { history, runs, trials: [old, new], applied, migrations: None, left_out: None })
    }

    /// Ends both versions, unless they are at the present data.
    async fn into_pair(self, arrival: Result<Arrival>) -> Result<Option<Pair>> {
        if let Ok(Arrival::AtPresent) = arrival {
            let last = LogId::new(Term(self.term_at(self.applied)), Index(self.applied));
            let at = Point { last, ..Point::before(self.history) };
            return Ok(Some(Pair { trials: self.trials, at }));
        }
        let [old, new] = self.trials;
        tokio::join!(old.end(), new.end());
        arrival.map(|_| None)
    }

    async fn run(&mut self, findings: &mut Findings) -> Result<Arrival> {
        let has_migrated = self.compare_chosen(findings).await?;

        // Migrations that fail on all earlier data may still work on the present data.
        if let Some(why) = findings.unmigrated.take()
            && findings.comparison.differences.compared == 0
        {
            bail!("on earlier data, {why}");
        }
        if self.left_out.is_some_and(|it| it.compared == findings.comparison.differences.compared) {
            bail!(WITHOUT_EDITION);
        }
        let before = self.left_out.map_or(self.history.start().index.0, |it| it.index);
        findings.comparison.first = before + 1;

        if has_migrated || !self.history.is_complete() {
            return Ok(Arrival::Elsewhere);
        }
        self.repeat_rest().await
    }

    async fn repeat_rest(&mut self) -> Result<Arrival> {
        self.repeat_to(self.history.covered.0).await?;
        Ok(if self.are_admitted().await? { Arrival::AtPresent } else { Arrival::Elsewhere })
    }

    async fn are_admitted(&self) -> Result<bool> {
        let [old, new] = &self.trials;
        Ok(old.is_admitted().await? && new.is_admitted().await?)
    }

    /// Returns whether the new migrations were so slow that the new version has to commit them.
    async fn compare_chosen(&mut self, findings: &mut Findings) -> Result<bool> {
        let choice = self.choose();
        let mut slow_runs = 0;
        let mut has_migrated = false;

        for (done, &index) in choice.entries.iter().enumerate() {
            // The new migrations can be committed only after the logged ones. If they are slow, the entries before are left out.
            let can_commit = index > choice.last_migration;
            let Some(at) = self.place(index) else { continue };
            if slow_runs >= SLOW_RUNS && !can_commit {
                continue;
            }
            if !findings.goes_on(choice.entries.len() - done) {
                break;
            }

            self.repeat_to(index - 1).await?;
            // A version that is not admitted refuses each command, which says nothing about its code.
            if !self.are_admitted().await? {
                let compared = findings.comparison.differences.compared;
                self.left_out = Some(LeftOut { index, compared });
                continue;
            }

            let History { entries, callers, level, .. } = self.history;
            let subject = Subject {
                index,
                entry: &entries[at],
                caller: callers.of(index),
                // The new version may use what the level of that entry has lacked, but will never run at it.
                level: *level,
                turn: Logged::of(&self.runs[&index].writes).turn,
            };
            let migration = findings.compare(&self.trials, index, &subject).await;

            if let Some((writes, took)) = migration
                && took > SLOW_MIGRATION
            {
                slow_runs += 1;
                if slow_runs >= SLOW_RUNS && can_commit && !has_migrated {
                    self.migrations = Some(writes);
                    has_migrated = true;
                }
            }
        }
        Ok(has_migrated)
    }

    /// Chooses the newest commands, and the newest entries of each shape.
    fn choose(&self) -> Choice {
        let mut choice = Choice::default();
        let mut seen = BTreeMap::<Shape<'_>, usize>::new();
        let mut commands = 0;

        for (&index, run) in self.runs.iter().rev() {
            let Some(at) = self.place(index) else { continue };
            let entry = &self.history.entries[at];
            let is_command = entry.header.kind == EntryKind::Command;
            commands += usize::from(is_command);

            let logged = Logged::of(&run.writes);
            if logged.migrations.is_some() {
                choice.last_migration = choice.last_migration.max(index);
            }

            let invocation = Invocation::parse(&entry.command).ok().filter(|_| is_command);
            let shape = Shape {
                command: invocation.map(|invocation| invocation.name),
                refusal: refusal_of(run),
                writes: if seen.len() < MAX_SHAPES { logged.shape } else { 0 },
            };
            let of_this_shape = seen.entry(shape).or_default();
            *of_this_shape += 1;

            // Ends of effects and timers are many, and alike.
            let most = if is_command { OF_EACH_SHAPE } else { 4 * OF_EACH_SHAPE };
            let is_recent_command = is_command && commands <= ENOUGH_COMMANDS;
            if calls_program(entry) && (*of_this_shape <= most || is_recent_command) {
                choice.entries.insert(index);
            }
        }
        choice
    }

    /// Gives both versions the logged writes, up to this entry.
    async fn repeat_to(&mut self, last: u64) -> Result<()> {
        while self.applied < last {
            let of_old = self.next_repetition(last);
            let last_index = of_old.last_index;

            let mut of_new = of_old.clone();
            if let Some(writes) = self.migrations.take() {
                let index = of_new.first_index;
                of_new.writes.insert(0, EntryWrites { index, writes, may_differ: false });
            }

            let [old, new] = &self.trials;
            let (old_outcome, new_outcome) = tokio::join!(old.repeat(of_old), new.repeat(of_new));
            old_outcome?;
            new_outcome.map_err(|why| anyhow!("after the new migrations, {why}"))?;
            self.applied = last_index;
        }
        Ok(())
    }

    /// Returns the writes after the applied entry, up to `last` or to [`REPEATED_BYTES`].
    fn next_repetition(&self, last: u64) -> Repetition {
        let first_index = self.applied + 1;
        let mut last_index = last;
        let mut writes = Vec::new();
        let mut bytes = 0;

        for (&index, run) in self.runs.range(first_index..=last) {
            writes.push(EntryWrites { index, writes: run.writes.clone(), may_differ: false });
            bytes += run.writes.len();
            if bytes >= REPEATED_BYTES {
                last_index = index;
                break;
            }
        }

        let level = self.place(last_index).map_or(0, |at| self.history.levels[at]);
        Repetition { first_index, last_index, last_term: self.term_at(last_index), level, writes }
    }

    /// The place of an entry in the history.
    fn place(&self, index: u64) -> Option<usize> {
        index.checked_sub(self.history.start().index.0 + 1)?.try_into().ok()
    }

    fn term_at(&self, index: u64) -> u64 {
        self.place(index)
            .map_or(self.history.start().term.0, |at| self.history.entries[at].header.term)
    }
}

/// An import or an operator's SQL does not, so both versions would do the same.
fn calls_program(entry: &Entry) -> bool {
    if entry.header.kind == EntryKind::Command {
        return true;
    }
    match Edit::decode(&entry.command) {
        Some(edit) => matches!(edit, Edit::Timer { .. } | Edit::Workflow { .. }),
        None => entry.event().is_some_and(|event| event.sql.is_none()),
    }
}

/// Returns the kind of the refusal.
fn refusal_of(run: &Run) -> Option<String> {
    let CommandResult::Refused(why) = run.result() else { return None };
    Refusal::parse(&why).map(|refusal| refusal.error)
}
