//! Proves a version: each workflow that is running must come to the same wait with it.
//!
//! The trial of an upgrade proves all of them on a copy, while commands go on, and leaves a note with the entry of that copy.
//! The first entry of the new version then proves those that have moved since. Without a note, it proves all.
//!
//! Nothing may refuse a rollback, a forced upgrade, or a version that has none to go back to, as after `--load`. Timers then prove
//! the workflows in the background. One that does not fit fails, and is kept for the next version.

use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, io};

use protocol::machine::versions::Version;
use protocol::tables::replay_check::ReplayCheck;
use rusqlite::{OptionalExtension, params};
use serde::{Deserialize, Serialize};

use super::Tables;
use crate::machine::MachineError;
use crate::tables::schema::Declaration;
use crate::tables::sql::{Sql, disk, failure};
use crate::tables::work::workflows::{self, ASKS_NOTHING, Next, Unfit, Unreceived, Workflow};
use crate::tables::work::{Broken, Kind, Rules, Run, error_reply, keys, number_at, origins};

const NOTE: &str = "trial.json";
/// A trial gets an answer after this time.
const PART_TIME: Duration = Duration::from_secs(2);
/// In a note: no entry is later, so no workflow needs a replay check at the switch.
const FORCED: u64 = i64::MAX as u64 - 1;

/// Whether the running version still has to be proven.
#[derive(Debug, Default)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct ReplayChecks {
    /// Of the program, if these are the tables of a node that keeps versions.
    pub(crate) version: Option<Version>,
    pub(crate) can_go_back: bool,
    /// Whether the version has come by a rollback.
    pub(crate) is_rolled_back: bool,
    /// Whether another version may have run the last entry.
    pub(crate) is_other_version: bool,
    /// Whether that is certain. Then the tables ask for an entry at once, which proves the workflows and notes the version.
    pub(crate) is_due: bool,
}

/// What a trial has done.
#[derive(Serialize, Deserialize)]
struct Note {
    version: String,
    /// The workflows that have not moved after this entry need no further replay check.
    entry: u64,
}

/// Why there is no verdict.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unproven {
    #[error(transparent)]
    Tables(#[from] rusqlite::Error),
    #[error("the replay of the workflow {0} has failed: {1}")]
    Program(String, Broken),
}

/// Tells the node in this directory that a trial has proven this version on the tables after `entry`. `None` stands for an
/// operator who accepts that workflows do not fit.
///
/// # Errors
/// The note cannot be written.
pub fn note_trial(node: &Path, version: Version, entry: Option<u64>) -> io::Result<()> {
    let note = Note { version: version.to_string(), entry: entry.unwrap_or(FORCED) };
    // A note that is cut counts as none.
    fs::write(disk::file_of(node).with_file_name(NOTE), serde_json::to_vec(&note)?)
}

impl ReplayChecks {
    /// Call it when the program or the tables were exchanged, and while `is_other_version` holds.
    pub(super) fn look(&mut self, sql: &Sql) -> rusqlite::Result<()> {
        (self.is_other_version, self.is_due) = match self.version {
            Some(version) if !sql.has_first_schema() => {
                let select = "SELECT 1 FROM outrigger_facts WHERE version IS NOT ?";
                let is_other = sql.own(select)?.exists([version.to_string()])?;
                (is_other, is_other)
            }
            version => (version.is_some(), false),
        };
        Ok(())
    }
}

impl Tables {
    /// Goes on with the replay check of a trial, for a while.
    pub(crate) fn continue_replay_check(
        &self,
        rules: &dyn Rules,
        mut replay_check: ReplayCheck,
    ) -> Result<ReplayCheck, MachineError> {
        let end = Instant::now() + PART_TIME;
        match self.prove(rules, &self.declaration, &mut replay_check, |_| Instant::now() < end) {
            Ok(()) => Ok(replay_check),
            Err(Unproven::Tables(error)) => Err(failure("reading the workflows")(error)),
            Err(broken @ Unproven::Program(..)) => Err(MachineError::Program(broken.to_string())),
        }
    }

    /// Returns why the running version must not run an entry. Otherwise that entry notes it as proven.
    pub(crate) fn check_replays_at_switch(
        &self,
        rules: &dyn Rules,
        (index, time_ms): (u64, u64),
    ) -> Result<Option<String>, Unproven> {
        let Some(version) = self
            .replay_checks
            .version
            .filter(|_| !self.sql.has_first_schema())
            .map(|it| it.to_string())
        else {
            return Ok(None);
        };
        // Without a version, the tables come from a node that has kept none.
        let is_other = "SELECT 1 FROM outrigger_facts WHERE version <> ?";
        if self.sql.own(is_other)?.exists([&version])? {
            let note = fs::read(self.database().path.with_file_name(NOTE))
                .ok()
                .and_then(|it| serde_json::from_slice::<Note>(&it).ok());
            let first =
                note.filter(|it| it.version == version).map_or(0, |it| it.entry.saturating_add(1));
            let may_refuse = self.replay_checks.can_go_back
                && !self.replay_checks.is_rolled_back
                && first <= FORCED;
            if may_refuse && let Some(unfit) = self.first_unfit(rules, &self.declaration, first)? {
                return Ok(Some(unfit));
            }
            keys::forget_timeouts(&self.sql, time_ms)?;
            if !may_refuse {
                workflows::plan_replay_checks(&self.sql, index, time_ms)?;
            }
        }
        let update = "UPDATE outrigger_facts SET version = ?1 WHERE version IS NOT ?1";
        // Older tables note the switch when this entry widens them.
        if self.sql.change(update, params![version])? > 0 && self.sql.has_origins() {
            origins::note_switch(&self.sql, index)?;
        }
        Ok(None)
    }

    /// Proves the workflows that have moved from this entry on, until one does not fit.
    pub(crate) fn first_unfit(
        &self,
        rules: &dyn Rules,
        declaration: &Declaration,
        from: u64,
    ) -> Result<Option<String>, Unproven> {
        let mut replay_check =
            ReplayCheck { after: (from, String::new()), ..ReplayCheck::default() };
        self.prove(rules, declaration, &mut replay_check, |replay_check| replay_check.unfit == 0)?;
        Ok(replay_check.first_unfit.map(|(id, why)| {
            format!("the workflow {id} does not fit this version (see flow.changed): {why}")
        }))
    }

    fn prove(
        &self,
        rules: &dyn Rules,
        declaration: &Declaration,
        replay_check: &mut ReplayCheck,
        goes_on: impl Fn(&ReplayCheck) -> bool,
    ) -> Result<(), Unproven> {
        for (name, workflow) in &declaration.workflows {
            for change in &workflow.changes {
                replay_check
                    .old_ways
                    .entry(name.clone())
                    .or_default()
                    .entry(change.clone())
                    .or_default();
            }
        }
        let next = "SELECT moved, id FROM outrigger_workflows WHERE state = 'running' AND (moved, id) > (?, ?) ORDER BY moved, id LIMIT 1";
        while goes_on(replay_check) {
            let (moved, id) =
                (i64::try_from(replay_check.after.0).unwrap_or(i64::MAX), &replay_check.after.1);
            let read = || {
                self.sql
                    .own(next)?
                    .query_one(params![moved, id], |row| Ok((number_at(row, 0)?, row.get(1)?)))
                    .optional()
            };
            let found = if self.sql.has_first_schema() { None } else { read()? };
            let Some(after) = found else {
                replay_check.is_complete = true;
                break;
            };
            replay_check.after = after;
            if let Some(workflow) = Workflow::running(&self.sql, &replay_check.after.1)? {
                self.replay(rules, &workflow, replay_check)?;
            }
        }
        Ok(())
    }

    fn replay(
        &self,
        rules: &dyn Rules,
        workflow: &Workflow,
        replay_check: &mut ReplayCheck,
    ) -> Result<(), Unproven> {
        let Workflow { id, name, args, .. } = workflow;
        let messages = Unreceived::of(&self.sql, id)?;
        let run = Run {
            work: Some(id),
            replay_check: Some(&messages),
            level: Some(self.present_level()),
            workflow: Some(workflow),
            ..Run::new(Kind::Workflow, name, args, (self.applied.index, self.time_ms))
        };
        let end = rules
            .run(&run, Instant::now() + self.limit, &mut |_| error_reply("SqlError", ASKS_NOTHING));
        replay_check.count += 1;
        let judged = workflow.judge(end.map_err(|broken| Unproven::Program(id.clone(), broken))?);
        // At the switch, an unmarked step is no reason to go back, because the earlier version has it, too.
        let is_strict = self.is_test || self.storage.is_scratch;
        let judged = judged.and_then(|replayed| match (&replayed.0, workflow.open_wait()) {
            (Next::Waits(Some(wait)), Some(open)) if is_strict && workflow.is_unmarked(wait) => {
                Err(Unfit::Unmarked(open.number()))
            }
            _ => Ok(replayed),
        });
        match judged {
            Ok((_, changes)) => {
                for (change, is_new) in changes.are_new {
                    *replay_check
                        .old_ways
                        .entry(name.clone())
                        .or_default()
                        .entry(change)
                        .or_default() += u64::from(!is_new);
                }
            }
            Err(unfit) => {
                replay_check.unfit += 1;
                replay_check
                    .first_unfit
                    .get_or_insert_with(|| (format!("{id} ({name})"), unfit.to_string()));
            }
        }
        Ok(())
    }
}
