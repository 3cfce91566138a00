//! [`Tables`] applies the entries of the log.
//!
//! | module | content |
//! |---|---|
//! | `entry` | what one entry does: due timers, and then its event or its command |
//! | `once` | the leader runs entries in a transaction that stays open |
//! | `repeat` | each copy executes the statements that an entry has written, without the program |
//! | `admission` | tables that have run without the edition call no program |
//! | `recorded_changes` | what an entry has done, for a dry run |
//! | `replay_check` | replays the workflows that wait, in a trial and at a switch |
//! | `files` | syncs, and how the tables go on in another file |
//! | `old_levels` | before results have begun: each copy runs the entries, in one transaction |

mod admission;
mod entry;
mod files;
mod old_levels;
mod once;
mod recorded_changes;
mod repeat;
mod replay_check;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use protocol::level::{self, FLOOR, Level};
use protocol::machine::Trace;
use protocol::machine::timers::{Listing, Selection};
use protocol::tables::execution::PausedSince;

use self::admission::Admission;
use self::entry::Turns;
pub(crate) use self::old_levels::{Fault, has_time};
pub(crate) use self::once::RunOptions;
use self::replay_check::ReplayChecks;
pub use self::replay_check::note_trial;
use super::old_levels::pages;
use super::reads::Database;
use super::schema::{CheckedMigrations, Declaration, migrations, schedules};
use super::sql::{Sql, disk, failure};
use super::storage::{OPENING, Storage, file};
use super::work::numbers::Remembered;
use super::work::origins::Paused;
use super::work::{self, EffectOptions, given_up, workflows};
use crate::machine::mishaps::Mishaps;
use crate::machine::{Agenda, Attempt, Callers, Effect, LogId, MachineError, Position};

/// The state of a program with tables. Only this writes to its file.
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct Tables {
    pub(super) sql: Sql,
    pub(crate) storage: Storage,
    pub(super) declaration: Arc<Declaration>,
    pub(super) cluster: u128,
    /// Time for one call of the program.
    pub(super) limit: Duration,
    pub(super) applied: LogId,
    /// Of the last entry that had one.
    pub(super) time_ms: u64,
    /// Whether the program has a migration that the tables lack.
    pub(super) is_behind: bool,
    pub(crate) replay_checks: ReplayChecks,
    admission: Admission,
    /// The time of the last edit that the node has run itself.
    edited_ms: Option<u64>,
    pub(crate) checked_migrations: CheckedMigrations,
    pub(super) agenda: Agenda,
    /// Whether failed work causes a warning in the agenda, as a trial expects.
    pub(crate) warns: bool,
    /// Whether these are the tables of a `Sandbox`.
    pub(super) is_test: bool,
    /// Of the next entries.
    pub(crate) callers: Callers,
    /// The functions that the next entries must not call.
    pub(crate) paused: Vec<String>,
    /// Since when the log has each pause.
    pub(crate) pauses: Vec<PausedSince>,
    /// Whether effects are held after a restore.
    pub(crate) holds_effects: bool,
    pub(crate) turns: Turns,
    /// As committed.
    paused_versions: Paused,
    /// See [`Queues::edits`](protocol::tables::queues::Queues::edits).
    pub(crate) effect_edits: u64,
    /// Of the next entries. It is that of this build until a batch names one, as in trials and tests.
    pub(crate) level: Level,
    pub(super) mishaps: Mishaps,
    /// Work that has not ended in time, by entry and number. After the second time, it has its error.
    pub(super) stuck: BTreeMap<(u64, u64), Option<String>>,
    pub(super) traces: Cell<Vec<Trace>>,
    /// What the leader has run, until the log says whether it counts.
    pub(super) uncommitted: Option<repeat::Uncommitted>,
}

impl Tables {
    /// Opens or creates the database in this directory.
    pub(crate) fn open(
        directory: &Path,
        cluster: u128,
        limit: Duration,
    ) -> Result<Self, MachineError> {
        let path = file::find_or_create(directory)?;
        if let Some(new) = pages::with_checksums(&path)? {
            file::replace_by(&new).map_err(MachineError::storage(OPENING))?;
        }

        let (storage, sql) = Storage::open(path)?;
        let mut tables = Self {
            sql,
            storage,
            declaration: Arc::default(),
            cluster,
            limit,
            applied: LogId::default(),
            time_ms: 0,
            is_behind: false,
            replay_checks: ReplayChecks::default(),
            admission: Admission::default(),
            edited_ms: None,
            checked_migrations: CheckedMigrations::default(),
            agenda: Agenda::default(),
            warns: false,
            is_test: false,
            callers: Callers::default(),
            paused: Vec::new(),
            pauses: Vec::new(),
            holds_effects: false,
            turns: Turns::default(),
            paused_versions: Paused::default(),
            effect_edits: 0,
            level: level::KNOWN,
            mishaps: Mishaps::default(),
            stuck: BTreeMap::new(),
            traces: Cell::default(),
            uncommitted: None,
        };
        tables.begin_with_file(OPENING).map(|()| tables)
    }

    /// Takes the program that has just started. Its migrations run at the next entry with a time.
    pub(crate) fn serve(&mut self, declaration: Arc<Declaration>) -> Result<(), MachineError> {
        self.undo().map_err(failure("undoing a batch"))?;
        schedules::admit(&declaration.schedules, self.checked_migrations, &self.database().path)?;
        declaration.admit_flaws(self.checked_migrations == CheckedMigrations::All)?;
        self.is_behind = migrations::admit(
            &self.sql,
            &declaration,
            self.checked_migrations,
            self.applied.index == 0,
        )?;
        self.database().numbers.declare(&declaration);
        self.database().announcer.everything();
        self.admission.forget_old_times();
        self.declaration = declaration;
        self.replay_checks.look(&self.sql).map_err(failure("reading the workflows"))
    }

    /// Forgets what another version of the program has done.
    pub(crate) fn forget_runs(&mut self) {
        self.stuck.clear();
        self.database().numbers.begin_version();
    }

    /// Rolls back what is not committed. Call it before anything else than a run uses the writer.
    pub(super) fn undo(&mut self) -> rusqlite::Result<()> {
        self.uncommitted = None;
        // The transaction may have had migrations, also one that SQLite has ended.
        self.sql.roll_back().and_then(|()| self.sql.note_schema())
    }

    /// Call it when no transaction is open, and versions or effects that were given up may have changed.
    fn remember(&mut self) -> rusqlite::Result<()> {
        self.paused_versions = Paused::read(&self.sql)?;
        let paused_versions =
            self.paused_versions.0.iter().map(|span| span.version.clone()).collect();
        let given_up = given_up::newest(&self.sql)?;
        self.database().numbers.remember(Remembered { given_up, paused_versions });
        self.remember_long_workflows()
    }

    fn remember_long_workflows(&self) -> rusqlite::Result<()> {
        self.database().numbers.remember_long(workflows::long_workflows(&self.sql)?);
        Ok(())
    }

    /// Calls `read` with a connection that sees no run whose result may not count.
    pub(super) fn committed<T>(
        &self,
        read: impl FnOnce(&Sql) -> rusqlite::Result<T>,
    ) -> rusqlite::Result<T> {
        if self.sql.db.is_autocommit() { read(&self.sql) } else { self.storage.read(read) }
    }

    pub(super) fn follow_level(&self) {
        self.sql.level.set(self.level);
    }

    /// Returns the level for calls of the program that belong to no entry. An old level is over before they count.
    pub(crate) fn present_level(&self) -> Level {
        self.level.max(FLOOR)
    }

    pub(crate) fn free_bytes(&self) -> Option<u64> {
        disk::free_bytes(&self.database().path)
    }

    pub(crate) fn database(&self) -> &Arc<Database> {
        &self.storage.database
    }

    /// Whether a migration is due on tables that are in use.
    pub(crate) fn must_change(&self) -> bool {
        self.is_behind && self.time_ms > 0
    }

    pub(crate) fn applied(&self) -> LogId {
        self.applied
    }

    pub(crate) fn agenda(&self) -> Agenda {
        let wake_at_ms = if !self.is_admitted() {
            (self.is_behind || self.is_admission_due()).then_some(0)
        } else if self.is_behind || self.replay_checks.is_due {
            Some(0)
        } else {
            self.agenda.wake_at_ms
        };
        Agenda { wake_at_ms, ..self.agenda.clone() }
    }

    pub(crate) fn take_traces(&self) -> Vec<Trace> {
        self.traces.take()
    }

    pub(crate) fn effects(
        &self,
        from: Position,
        limit: usize,
    ) -> Result<Vec<Effect>, MachineError> {
        let paused = &self.paused_versions;
        let effects = self.committed(|sql| work::effects(sql, self.cluster, paused, from, limit));
        effects.map_err(failure("listing the effects"))
    }

    pub(crate) fn timers(&self, selection: &Selection) -> Result<Listing, MachineError> {
        let list = |sql: &Sql| {
            let mut listing = work::list(sql, self.cluster, selection)?;
            listing.plans = schedules::plans(sql, &self.declaration.schedules, self.time_ms)?;
            listing.retries_itself = sql.finds_schedule_runs()?;
            Ok(listing)
        };
        Ok(self.mishaps.complete(self.committed(list).map_err(failure("listing the timers"))?))
    }

    /// After an error, it counts as waiting.
    pub(crate) fn has_effect(&self, at: Position) -> bool {
        self.committed(|sql| work::has_effect(sql, at)).unwrap_or(true)
    }

    /// Returns the terms of the try with this number, which begins at `now_ms`.
    ///
    /// Tables that are not admitted allow no try, because they would refuse its outcome. `raft` may not know that yet: it has
    /// attached to empty tables, and has then filled them from a snapshot or an old log.
    pub(crate) fn options_of_effect(
        &self,
        at: Position,
        number: u32,
        now_ms: u64,
    ) -> Result<EffectOptions, MachineError> {
        if let Some(step) = self.step_to_admission() {
            return Err(MachineError::Program(step));
        }

        self.committed(|sql| work::options_of_effect(sql, at, number, now_ms))
            .map_err(failure("reading an effect"))
    }

    /// Returns how an effect ends that the cluster before a restore has done already.
    pub(crate) fn known_end(&self, effect: &Effect) -> Result<Option<Attempt>, MachineError> {
        self.committed(|sql| work::later_effects::known_end(sql, effect))
            .map_err(failure("reading the effects of the old cluster"))
    }

    /// After an error, their next attempt finds out that they are withdrawn.
    pub(crate) fn withdrawn_effects(&self) -> Vec<Position> {
        let read = || self.committed(work::withdrawn_effects).ok();
        (!self.sql.has_first_schema()).then(read).flatten().unwrap_or_default()
    }

    pub(crate) fn visit_work(&self, visit: &mut work::Visitor<'_>) -> Result<(), MachineError> {
        work::visit(&self.sql, visit)
    }
}
