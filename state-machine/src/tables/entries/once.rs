//! The leader runs entries in one transaction, and notes their [writes](crate::tables::sql::Writes). The transaction
//! stays open until the log says whether they count, so nobody sees a run that does not.
//!
//! Each run is a savepoint. An exception or a timeout is a result, at the price of a refusal. The death of
//! the program is none, because this machine may be the cause: the log notes an *aborted run*, and the run gets one more try.
//! The same holds for a full disk.

use std::time::Duration;

use prost::Message;
use protocol::level::FLOOR;
use protocol::machine::failure::one_line;
use protocol::machine::timers::Work;
use protocol::tables::execution::{self, AbortedRun, Cause};
use protocol::tables::rejection::Rejection;

use super::entry::{Plans, RunMode, Step};
use super::repeat::{self, Uncommitted, Unrepeated};
use super::replay_check::Unproven;
use super::{Tables, recorded_changes};
use crate::machine::{CommandResult, Entry, MachineError, Position, is_work};
use crate::tables::reads::wal;
use crate::tables::schema::migrations::{self, floats};
use crate::tables::sql::{Journal, Secret, Sql, disk, drawn_key, failure};
use crate::tables::work::{self, Broken, End, Ran, Rules, Run, too_slow};

/// No further entry begins after so many bytes of results and writes (1 MiB).
const BATCH_BYTES: usize = 1 << 20;
const OLDER_PACKAGE: &str = "The workflow has begun with a newer package than this node has: install the package of 0.2.0 or later";

/// How a batch runs.
#[derive(Clone, Copy)]
pub(crate) struct RunOptions<'a> {
    pub(crate) rules: &'a dyn Rules,
    /// These runs fail without the program.
    pub(crate) given_up: &'a [AbortedRun],
    /// No further entry begins after this time.
    pub(crate) budget: Duration,
    /// Of the disk of the tables.
    pub(crate) free_bytes: Option<u64>,
    /// The time since the batch has begun, by the clock of the program.
    pub(crate) elapsed: &'a dyn Fn() -> Duration,
    /// For the one entry of a dry run.
    pub(crate) records_changes: bool,
}

struct Once<'a> {
    options: RunOptions<'a>,
    /// The entries that have ended.
    done: Uncommitted,
    /// What the program has refused in the present entry.
    refused: Vec<Work>,
    /// Why the program must start again.
    broken: Option<String>,
    /// The last run of the present entry that has called the program, and its timer or effect.
    last_run: Option<(u64, Option<String>)>,
    recorded_changes: Option<String>,
}

enum Stop {
    AbortedRun(AbortedRun),
    Machine(MachineError),
}

impl From<rusqlite::Error> for Stop {
    fn from(error: rusqlite::Error) -> Self {
        Self::Machine(failure("writing the tables")(error))
    }
}

impl Tables {
    /// Runs the entries that follow the last applied one. Also returns why the program must start again.
    pub(crate) fn run_once(
        &mut self,
        options: RunOptions<'_>,
        entries: &[Entry],
    ) -> Result<(execution::Ran, Option<String>), MachineError> {
        assert!(self.level >= FLOOR, "the entries of older levels are only repeated");

        let mut once = Once {
            options,
            done: Uncommitted::default(),
            refused: Vec::new(),
            broken: None,
            last_run: None,
            recorded_changes: None,
        };
        let mut ran =
            execution::Ran { last_index: self.applied.index, ..execution::Ran::default() };
        let outcome = once.run_all(self, entries, &mut ran);
        self.sql.journal.take();
        if options.free_bytes.is_some() {
            disk::limit_growth(&self.sql.db, None).map_err(failure("writing the tables"))?;
        }
        if let Err(stop) = outcome {
            // The entries before this one keep their results. This copy then repeats them like any other.
            self.undo().map_err(failure("undoing a batch"))?;
            ran.aborted_run = Some(match (stop, once.last_run) {
                (Stop::AbortedRun(aborted_run), _) => aborted_run,
                (Stop::Machine(error), Some((entry, work))) if error.is_disk_full() => {
                    // The undone pages may have taken the room that the log needs for this note.
                    wal::shrink(&self.sql);
                    no_room(entry, work)
                }
                (Stop::Machine(error), _) => return Err(error),
            });
        }
        ran.recorded_changes = once.recorded_changes;
        // Each copy would otherwise repeat other writes than the leader commits.
        assert_eq!(ran.runs.len(), once.done.writes.len(), "each result has its writes");

        if options.records_changes {
            self.undo().map_err(failure("undoing a batch"))?;
        } else {
            // If its transaction had ended, the leader would have rows that the log may never get.
            let is_open = !self.sql.db.is_autocommit();
            assert!(is_open || ran.aborted_run.is_some(), "a run stays uncommitted");
            self.uncommitted = Some(once.done);
        }
        Ok((ran, once.broken))
    }
}

fn with_journal<T>(sql: &Sql, change: impl FnOnce(&mut Journal) -> T) -> T {
    change(sql.journal.borrow_mut().as_mut().expect("an entry is running"))
}

fn aborted_run(entry: u64, work: Option<&str>, cause: Cause, reason: &str) -> Stop {
    // The error of a migration can end with what to write. A test and a dry run show all of it, and a node cuts it for the log.
    let reason = if cause == Cause::Migrations { reason.to_owned() } else { one_line(reason) };
    Stop::AbortedRun(AbortedRun {
        entry,
        work: work.map(str::to_owned),
        cause: cause.into(),
        reason,
    })
}

fn no_room(entry: u64, work: Option<String>) -> AbortedRun {
    let reason = format!("the writes of entry {entry} do not fit on the leader's disk");
    let reason = Rejection::NoRoom(reason.into()).to_string();
    AbortedRun { entry, work, cause: Cause::Machine.into(), reason }
}

impl Once<'_> {
    fn run_all(
        &mut self,
        tables: &mut Tables,
        entries: &[Entry],
        ran: &mut execution::Ran,
    ) -> Result<(), Stop> {
        if tables.uncommitted.is_some() {
            tables.undo()?;
        }
        // A run must see only committed rows, because each copy repeats its writes on those.
        assert!(tables.sql.db.is_autocommit(), "an earlier run is still open");

        tables.follow_level();
        tables.sql.execute_own("BEGIN IMMEDIATE")?;
        if self.options.free_bytes.is_some() {
            disk::limit_growth(&tables.sql.db, self.options.free_bytes)?;
        }
        let (mut plans, mut bytes) = (Plans::of(&tables.agenda), 0);
        for (index, entry) in (tables.applied.index + 1..).zip(entries) {
            if is_work(entry) {
                let run = self.run_entry(tables, &mut plans, index, entry)?;
                bytes += run.encoded_len();
                ran.runs.push(run);
            }
            ran.last_index = index;
            let is_late = (self.options.elapsed)() >= self.options.budget;
            if !ran.runs.is_empty() && (is_late || bytes >= BATCH_BYTES || self.broken.is_some()) {
                break;
            }
        }
        Ok(())
    }

    fn run_entry(
        &mut self,
        tables: &mut Tables,
        plans: &mut Plans,
        index: u64,
        entry: &Entry,
    ) -> Result<execution::Run, Stop> {
        let time_ms = entry.header.time_ms;
        self.last_run = None;
        // Its statements would be in the leader's transaction, but in no result entry.
        let unfinished = tables.sql.journal.replace(Some(Journal::new(time_ms, tables.level)));
        assert!(unfinished.is_none(), "the journal of the entry before {index} is still open");

        if tables.replay_checks.is_other_version && tables.may_call_program() {
            self.prove(tables, index, time_ms)?;
            plans.wake_at_ms = work::next_due(&tables.sql)?;
        }
        if tables.is_behind && !self.done.changes.has_migrated {
            // They run before any command, and no caller could be refused in their place.
            disk::limit_growth(&tables.sql.db, None)?;
            migrate(tables, index, time_ms)?;
            disk::limit_growth(&tables.sql.db, self.options.free_bytes)?;
        }
        tables.check_edition().map_err(|error| unmigrated(index, error))?;
        let start = self
            .options
            .records_changes
            .then(|| recorded_changes::Start::here(&tables.sql))
            .transpose()?;
        let rules = self.options.rules;
        let result: CommandResult =
            Step::new(tables, self, plans, rules, index, time_ms).apply(entry)?.0;
        let writes = tables.sql.journal.take().expect("it was begun above").finish();
        self.recorded_changes =
            start.and_then(|start| start.recorded_changes(tables, index, &writes));
        self.done.changes.add(&writes);
        self.done.refused.append(&mut self.refused);
        let run = execution::Run::new(index, result, writes.encode_to_vec().into());
        self.done.writes.push((index, run.writes.clone()));
        Ok(run)
    }

    /// A version whose workflows do not fit is like one whose migrations fail: the cluster goes back.
    fn prove(&mut self, tables: &Tables, index: u64, time_ms: u64) -> Result<(), Stop> {
        let reason = match tables.check_replays_at_switch(self.options.rules, (index, time_ms)) {
            Ok(None) => return Ok(()),
            Ok(Some(unfit)) => unfit,
            Err(Unproven::Tables(error)) => return Err(error.into()),
            Err(broken @ Unproven::Program(..)) => {
                let reason = self.broken.insert(broken.to_string());
                if self.options.given_up.iter().all(|it| it.entry != index) {
                    // Logs of earlier releases have this name for the replay check.
                    return Err(aborted_run(index, Some("the proof"), Cause::Machine, reason));
                }
                reason.clone()
            }
        };
        Err(aborted_run(index, None, Cause::Migrations, &reason))
    }

    /// `OR ROLLBACK` and an interrupted write end the whole transaction. The runs before keep their
    /// results, so their writes fill a new one.
    fn begin_again(&self, sql: &Sql, run: &Run<'_>) -> Result<(), Stop> {
        let repeat = || {
            sql.note_schema()?;
            sql.execute_own("BEGIN IMMEDIATE")?;
            for (index, writes) in &self.done.writes {
                repeat::execute(sql, *index, &repeat::decode(*index, writes)?, false)?;
            }
            with_journal(sql, |journal| repeat::execute(sql, run.index, &journal.writes, false))
        };
        repeat().map_err(|error| match error {
            Unrepeated::Machine(error) => Stop::Machine(error),
            Unrepeated::Differs { .. } => {
                aborted_run(run.index, run.work, Cause::Machine, &error.to_string())
            }
        })
    }
}

fn migrate(tables: &Tables, index: u64, time_ms: u64) -> Result<(), Stop> {
    tables.sql.guard().enter((index, time_ms), None, Some(Secret::default()));
    let is_judged = tables.storage.is_scratch && tables.sql.semantics().rewrites_migrations;
    let floats = is_judged.then(|| floats::Before::of(&tables.sql)).transpose()?;
    let ran = migrations::run_pending(&tables.sql, &tables.declaration, tables.checked_migrations)
        .map_err(|stop| match stop {
            migrations::Stop::Level(reason) => aborted_run(index, None, Cause::Level, &reason),
            migrations::Stop::Rule(error)
            | migrations::Stop::Rows(error)
            | migrations::Stop::Other(error) => unmigrated(index, error),
        })?;
    let floats = floats.map(|before| before.report(&tables.sql)).transpose()?;

    with_journal(&tables.sql, |Journal { writes, .. }| {
        writes.migrations = ran.migrations;
        if tables.storage.is_scratch {
            writes.remarks = ran.removals;
        }
        if let Some(floats) = floats {
            writes.remarks.extend(floats.changes);
            writes.floats = floats.objection;
        }
        writes.key_of_migrations = drawn_key(&tables.sql.guard());
    });
    Ok(())
}

fn unmigrated(index: u64, error: MachineError) -> Stop {
    if let MachineError::Program(reason) = &error {
        aborted_run(index, None, Cause::Migrations, reason)
    } else {
        Stop::Machine(error)
    }
}

impl RunMode for Once<'_> {
    type Stop = Stop;

    fn known_end(&mut self, _: &Tables, run: &Run<'_>, _: u64) -> Option<End> {
        let is_of_run = |it: &&AbortedRun| (it.entry, it.work.as_deref()) == (run.index, run.work);
        let end =
            self.options.given_up.iter().find(is_of_run).map(|it| End::Failed(it.reason.clone()));
        self.last_run = end.is_none().then(|| (run.index, run.work.map(str::to_owned)));
        end
    }

    fn judge(&mut self, tables: &mut Tables, run: &Run<'_>, _: u64, ran: Ran) -> Result<End, Stop> {
        let (cause, reason) = match ran {
            Ran::Ended(End::Value(_))
                if !disk::fits_into_log(
                    with_journal(&tables.sql, |it| it.run_bytes()),
                    self.options.free_bytes,
                ) =>
            {
                return Err(Stop::AbortedRun(no_room(run.index, run.work.map(str::to_owned))));
            }
            // The workflow may call what only a newer package has, and another node may have that package.
            Ran::Ended(End::Raised(error))
                if tables.declaration.guesses_compensation()
                    && run.workflow.is_some_and(|workflow| !workflow.guesses_compensation) =>
            {
                (Cause::Machine, format!("{error}. {OLDER_PACKAGE}"))
            }
            Ran::Ended(end) => return Ok(end),
            Ran::Slow => (Cause::Time, too_slow(tables.limit)),
            Ran::Broken(broken) => {
                let cause =
                    if matches!(broken, Broken::Other(_)) { Cause::Machine } else { Cause::Time };
                (cause, self.broken.insert(broken.to_string()).clone())
            }
        };
        // A client can send its command again, but nobody would repeat a timer.
        if cause == Cause::Time && run.work.is_none() {
            return Ok(End::Failed(reason));
        }
        Err(aborted_run(run.index, run.work, cause, &reason))
    }

    fn undo_run(&mut self, sql: &Sql, run: &Run<'_>, _: u64, _: &End) -> Result<(), Stop> {
        with_journal(sql, Journal::undo_run);
        if sql.db.is_autocommit() {
            return self.begin_again(sql, run);
        }
        sql.execute_own("ROLLBACK TO run")?;
        Ok(sql.execute_own("RELEASE run")?)
    }

    fn may_fire_more(&self, tables: &Tables) -> bool {
        (self.options.elapsed)() < tables.limit
            && with_journal(&tables.sql, |it| {
                !it.is_full() && disk::fits_into_log(it.bytes(), self.options.free_bytes)
            })
    }

    fn elapsed(&self) -> Duration {
        (self.options.elapsed)()
    }

    fn note_failed(
        &mut self,
        tables: &mut Tables,
        at: Position,
        work: Work,
    ) -> rusqlite::Result<()> {
        work::set_error(&tables.sql, at, Some(&one_line(work.error_text())))
    }

    fn note_refused(&mut self, _: &mut Tables, work: Work) {
        self.refused.push(work);
    }
}
