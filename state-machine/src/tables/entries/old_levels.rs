//! Before results have begun, each copy runs each entry. A batch is one transaction with its position.
//!
//! If a run ends the whole transaction, as `OR ROLLBACK` does, the batch begins again without that run.
//!
//! After an exception in a command, the whole batch is undone. `raft` sends it again, without that
//! command once a majority has failed at it. So no result of the others is lost.
//!
//! It belongs to [`old_levels`](crate::tables::old_levels), but is here because it is a part of [`Tables`].

use std::collections::BTreeMap;

use protocol::machine::Trace;
use protocol::machine::timers::Work;

use super::Tables;
use super::entry::{Plans, RunMode, Step, kept};
use crate::machine::{CommandResult, Entry, LogId, MAX_TRACES, MachineError, Position, is_work};
use crate::tables::old_levels::own_tables;
use crate::tables::sql::{Sql, failure};
use crate::tables::work::{self, Broken, End, Kind, Ran, Rules, Run, seed, too_slow};
use crate::tables::{schema::migrations, storage::file::store_position};

/// Why no entry of a batch was applied.
#[derive(Debug)]
pub(crate) enum Fault {
    /// The command of this entry is the cause. The program can go on, unless it is broken, too.
    Command {
        entry: u64,
        text: String,
        is_broken: bool,
    },
    /// The program has failed at this entry.
    Program {
        entry: u64,
        reason: String,
    },
    Migration {
        entry: u64,
        reason: String,
    },
    Machine(MachineError),
}

enum Stop {
    /// The transaction has ended, and the run that is to blame will not be repeated.
    Again,
    Fault(Fault),
}

impl From<rusqlite::Error> for Stop {
    fn from(error: rusqlite::Error) -> Self {
        Self::Fault(Fault::Machine(failure("writing the tables")(error)))
    }
}

/// The runs that have ended an earlier try of this batch, by entry and number.
#[derive(Default)]
struct Ended(BTreeMap<(u64, u64), End>);

/// Whether this entry can run code or migrations. A command that is skipped keeps its time for the migrations.
pub(crate) fn has_time(entry: &Entry) -> bool {
    entry.header.time_ms > 0 || is_work(entry)
}

fn unmigrated(entry: u64, error: MachineError) -> Fault {
    if let MachineError::Program(reason) = error {
        Fault::Migration { entry, reason }
    } else {
        Fault::Machine(error)
    }
}

impl Tables {
    pub(crate) fn apply(
        &mut self,
        rules: &dyn Rules,
        entries: &[Entry],
    ) -> Result<Vec<CommandResult>, Fault> {
        self.check_level(entries).map_err(Fault::Machine)?;
        self.follow_level();
        // Only in a trial does a batch follow a run.
        if self.uncommitted.is_some() {
            self.undo().map_err(failure("undoing a batch")).map_err(Fault::Machine)?;
        }
        let mut ended = Ended::default();
        loop {
            let outcome = self.try_batch(rules, entries, &mut ended);
            let mut undone = self.sql.roll_back();
            // The batch may have changed the schema.
            if self.is_behind || outcome.is_err() {
                undone = undone.and_then(|()| self.sql.note_schema());
            }
            undone.map_err(failure("undoing a batch")).map_err(Fault::Machine)?;
            match outcome {
                Ok(results) => return Ok(results),
                Err(Stop::Again) => {}
                Err(Stop::Fault(fault)) => return Err(fault),
            }
        }
    }

    /// Results begin at level 9. A log has later entries before that only if its program was broken while the level rose.
    fn check_level(&self, entries: &[Entry]) -> Result<(), MachineError> {
        let first_work = (self.applied.index + 1..).zip(entries).find(|(_, entry)| is_work(entry));
        let (Some((index, _)), None) = (first_work, own_tables::for_entry_at(self.level)) else {
            return Ok(());
        };
        Err(MachineError::UnknownFormat(format!(
            "entry {index} has level {}, but the log does not keep what it has written. Open this data with release 0.1.22, \
             run `outrigger snapshot`, and then use this release again",
            self.level
        )))
    }

    /// The entries before the first one with a time change nothing, so the migrations can pass them.
    /// Returns the entry at which they have run.
    fn migrate(&self, entries: &[Entry]) -> Result<Option<u64>, Fault> {
        let mut times = (self.applied.index + 1..).zip(entries.iter().map(|it| it.header.time_ms));
        let Some((entry, time_ms)) = times.find(|(_, time_ms)| self.is_behind && *time_ms > 0)
        else {
            return Ok(None);
        };
        self.sql.guard().enter((entry, time_ms), None, None);
        self.sql.guard().seed = seed(self.cluster, entry, time_ms, u64::MAX);
        let ran = migrations::run_pending(&self.sql, &self.declaration, self.checked_migrations);
        ran.map(|_| Some(entry)).map_err(|error| unmigrated(entry, error.into()))
    }

    fn try_batch(
        &mut self,
        rules: &dyn Rules,
        entries: &[Entry],
        ended: &mut Ended,
    ) -> Result<Vec<CommandResult>, Stop> {
        self.sql.execute_own("BEGIN IMMEDIATE")?;
        let migrated_at = self.migrate(entries).map_err(Stop::Fault)?;
        let (mut last, mut time_ms, mut plans) =
            (self.applied, self.time_ms, Plans::of(&self.agenda));
        let (mut results, mut new_traces) = (Vec::with_capacity(entries.len()), Vec::new());
        for entry in entries {
            last = LogId { term: entry.header.term, index: last.index + 1 };
            if !is_work(entry) {
                results.push(CommandResult::Skipped);
                continue;
            }
            time_ms = entry.header.time_ms;
            let step = Step::new(self, ended, &mut plans, rules, last.index, time_ms);
            let (result, writes) = step.apply(entry)?;
            results.push(result);
            let [a, b, c, d, ..] = writes.to_le_bytes();
            new_traces.push(Trace::new(last.index, Some(u32::from_le_bytes([a, b, c, d]))));
        }
        store_position(&self.sql, last, time_ms)?;
        let effects =
            if plans.have_changed { work::count_effects(&self.sql)? } else { self.agenda.effects };
        self.sql.execute_own("COMMIT")?;
        if !new_traces.is_empty() {
            // No journal has noted the tables.
            self.database().announcer.everything();
        }
        if let Some(entry) = migrated_at {
            self.is_behind = false;
            self.database().note_schema();
            tracing::info!(entry, "the migrations have run");
        }
        (self.applied, self.time_ms) = (last, time_ms);
        (self.agenda.wake_at_ms, self.agenda.effects) = (plans.wake_at_ms, effects);
        self.stuck.retain(|(index, _), _| *index > last.index);
        let traces = self.traces.get_mut();
        traces.drain(..traces.len().saturating_sub(MAX_TRACES));
        traces.append(&mut new_traces);
        Ok(results)
    }
}

impl RunMode for Ended {
    type Stop = Stop;

    fn known_end(&mut self, tables: &Tables, run: &Run<'_>, place: u64) -> Option<End> {
        let stuck = tables.stuck.get(&(run.index, place)).filter(|_| run.kind != Kind::Command);
        let stuck = stuck.cloned().flatten().map(End::Failed);
        stuck.or_else(|| self.0.get(&(run.index, place)).cloned())
    }

    fn judge(
        &mut self,
        tables: &mut Tables,
        run: &Run<'_>,
        place: u64,
        ran: Ran,
    ) -> Result<End, Stop> {
        let (entry, is_command) = (run.index, run.kind == Kind::Command);
        let (text, is_broken) = match ran {
            Ran::Ended(End::Raised(text) | End::Failed(text)) if is_command => (text, false),
            Ran::Ended(end) => return Ok(end),
            Ran::Broken(Broken::Other(reason)) => {
                return Err(Stop::Fault(Fault::Program { entry, reason }));
            }
            Ran::Slow => (too_slow(tables.limit), false),
            Ran::Broken(broken) => (broken.to_string(), true),
        };
        if is_command {
            return Err(Stop::Fault(Fault::Command { entry, text, is_broken }));
        }
        // No majority decides about work. So it counts as failed only the second time: the first can be a
        // pause of this machine.
        let reason = format!("{}: {text}", run.name);
        tables.stuck.entry((entry, place)).and_modify(|it| *it = Some(text)).or_default();
        Err(Stop::Fault(Fault::Program { entry, reason }))
    }

    fn undo_run(&mut self, sql: &Sql, run: &Run<'_>, place: u64, end: &End) -> Result<(), Stop> {
        if sql.db.is_autocommit() {
            self.0.insert((run.index, place), end.clone());
            return Err(Stop::Again);
        }
        sql.execute_own("ROLLBACK TO run")?;
        Ok(sql.execute_own("RELEASE run")?)
    }

    fn note_failed(
        &mut self,
        tables: &mut Tables,
        _: Position,
        work: Work,
    ) -> rusqlite::Result<()> {
        if tables.warns {
            tables.agenda.warning = Some((kept(&work), work.time_ms));
        }
        tables.mishaps.failed(work);
        Ok(())
    }

    fn note_refused(&mut self, tables: &mut Tables, work: Work) {
        tables.mishaps.refused(work);
    }
}
