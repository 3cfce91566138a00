//! Programs with tables: the node keeps the data in SQLite, and the program has only [`Rules`].
//!
//! ```text
//!  entries ─▶ once, batch ─▶ entry ─ run ─▶ the program
//!               │                            │ statements, timers, effects
//!               │ writes                     ▼
//!               ▼                           run ─▶ sql, work ─▶ tables.sqlite ◀─ queries, copies
//!            the log ─▶ repeat ─────────────────────▲
//! ```
//!
//! | module | content |
//! |---|---|
//! | `declaration` | what a program says about itself; its migrations |
//! | `editions` | the rules that a program asks for; the stored times that do not fit them |
//! | `entry` | what one entry does: due timers, and then its event or its command |
//! | `once` | the leader runs entries in a transaction that stays open |
//! | `writes`, `repeat` | the statements that an entry has written; each copy executes them, without the program |
//! | `batch` | before results have begun: each copy runs the entries, in one transaction |
//! | `run` | one call of the program, and what it may ask for |
//! | `sql`, `guard`, `functions`, `secret`, `values`, `parameters` | the statements of a program, the same on all copies |
//! | `tokens`, `advice` | reads the text of SQL; says what to write in place of the SQL of other databases |
//! | `room` | keeps one batch of the leader from filling the disks |
//! | `alarm` | stops a statement at its time limit |
//! | `work`, `schedules`, `keys`, `same_json` | timers and effects, schedules, and idempotency keys, as rows |
//! | `causes` | the ids of effects, which are the same after a restore |
//! | `workflows` | their journals as rows, their wake-ups, and the proof of a new version |
//! | `migrations` | brings the schema to that of the program |
//! | `queries`, `cursors`, `openapi` | reads, on connections of their own |
//! | `live` | which tables a query has read, and which ones a commit has written |
//! | `numbers`, `stopwatch` | the calls, failures and queues of each function; the slowest statement of a slow call |
//! | `copies`, `checksum` | snapshots, restores and comparisons |
//! | `vacuum`, `searches`, `purge` | a copy of the tables, or a new file for them, that has nothing deleted |
//! | `edits`, `import` | what operators write: scripts of SQL, and rows from outside |
//! | `sources`, `export` | in the command `outrigger`: where those rows come from; the tables as a plain file of SQLite |
//! | `file`, `conversion` | the formats of the file, and the way from the first to the second, whose pages have checksums |
//! | `watch` | looks for damage and for deleted files, in the background |
//! | `syncs`, `checkpoints` | make the WAL of SQLite durable, and keep it short, beside the commands |
//! | `simulation`, `test_connection` | all of this for the tests of a program, without a cluster |
//!
//! The node's own tables begin with `outrigger_`. `user_version` names their format.

mod advice;
mod alarm;
mod batch;
mod causes;
mod checkpoints;
mod checksum;
mod conversion;
mod copies;
mod cursors;
mod declaration;
mod editions;
mod edits;
mod entry;
mod export;
mod file;
mod functions;
mod guard;
mod import;
mod keys;
mod live;
mod migrations;
mod numbers;
mod once;
mod openapi;
mod parameters;
mod purge;
mod queries;
mod repeat;
mod room;
mod run;
mod same_json;
mod schedules;
mod searches;
mod secret;
pub(crate) mod simulation;
pub(crate) mod sources;
mod sql;
mod stopwatch;
mod syncs;
mod test_connection;
#[cfg(test)]
mod tests;
mod tokens;
mod vacuum;
mod values;
mod watch;
mod work;
mod workflows;
mod writes;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, OnceLock, RwLock};
use std::thread::JoinHandle;
use std::time::Duration;

use checked_pages::Pages;
use protocol::compat::Worded;
use protocol::level::{self, Level};
use protocol::machine::calls::Trace;
use protocol::machine::timers::{Listing, Selection};
use rusqlite::Connection;

pub(crate) use self::advice::warn_once;
pub(crate) use self::batch::{Fault, has_time};
pub use self::copies::KIND as SNAPSHOT_OF_TABLES;
pub(crate) use self::declaration::{Declaration, Stray};
pub use self::export::{ExportError, export};
pub use self::migrations::CHECKED_VARIABLE;
pub(crate) use self::numbers::Ending;
pub(crate) use self::once::{Terms, run_once};
pub use self::queries::WARNINGS_QUERY;
pub(crate) use self::queries::{Reader, query_failed, unavailable};
pub(crate) use self::repeat::repeat;
pub(crate) use self::run::{
    Broken, End, MAX_LINE_BYTES, OneRequest, QUERY_LIMIT, Remarks, Reply, Rules, Run, Said, request,
};
use self::sql::{Sql, failure};
use self::syncs::Syncer;
pub(crate) use self::work::EffectTerms;
pub use self::workflows::note_trial;
pub use self::writes::describe_writes;
use crate::files::{create_directory, sync_directory};
use crate::machine::{Agenda, Effect, LogId, MachineError, Position};
use crate::mishaps::Mishaps;
use crate::mutex::locked;

/// In the directory of the state machine.
pub(crate) const DIRECTORY: &str = "tables";
const FILE: &str = "tables.sqlite";

/// Returns the size of the tables of the node in this directory, if it has some.
pub fn bytes_of_tables(node: &Path) -> Option<u64> {
    node.join("machine").join(DIRECTORY).join(FILE).metadata().ok().map(|file| file.len())
}

/// A trial must not fill the disk under the running node.
///
/// # Errors
/// The disk of this node has no room for so many copies of its tables.
pub fn check_room(node: &Path, copies: u64) -> Worded<()> {
    let needed = copies * bytes_of_tables(node).unwrap_or(0);
    let Some(free) = room::free_bytes(node).filter(|free| *free < needed) else { return Ok(()) };
    Err(format!(
        "the trial needs {} MiB for copies of the tables, but the disk of {} has {} MiB free",
        needed.div_ceil(1 << 20),
        node.display(),
        free >> 20
    ))
}

/// Which migrations are checked before they run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Scrutiny {
    /// For tests, and for a cluster that is known to be new.
    #[default]
    All,
    /// For a trial: all but so many, which its cluster has run. The trial may have to repeat those.
    After(usize),
    /// For a node. Only the level of an entry tells whether an earlier release has applied it.
    ByLevel,
}

/// The file, for other threads.
#[derive(Debug, Default)]
pub(crate) struct Database {
    path: PathBuf,
    /// To sync and search it. It outlives the connections, because closing it would drop their locks.
    /// The lock is held while the file is replaced.
    file: Mutex<Option<Arc<File>>>,
    examined: Mutex<Option<conversion::Examined>>,
    /// What another thread has found.
    damage: OnceLock<String>,
    /// For `outrigger check`: whether rows without `ORDER BY` come in reverse.
    reverses_rows: AtomicBool,
    /// Whether the last batch was below [`level::SOUND_TABLES`]. Queries follow the rules of commands.
    has_old_rules: AtomicBool,
    /// Whether the file is that of a purge, and was not restored since.
    is_purged: AtomicBool,
    /// Queries share it. One that finds the WAL too long takes it alone.
    readers: RwLock<()>,
    /// Each snapshot, comparison and cursor has a clone while it reads.
    copying: Arc<()>,
    cursors: cursors::Cursors,
    /// Counts migrations and restores. A query of a new version waits for them.
    schemas: Mutex<u64>,
    new_schema: Condvar,
    announcer: live::Announcer,
    pub(crate) numbers: numbers::Numbers,
}

impl Database {
    fn note_schema(&self) {
        *locked(&self.schemas) += 1;
        self.new_schema.notify_all();
        self.announcer.everything();
    }
}

/// The state of a program with tables. Only this writes to its file.
pub(crate) struct Tables {
    sql: Sql,
    /// `None` in the first format.
    pages: Option<Arc<Pages>>,
    pub(crate) conversion: conversion::Conversion,
    watch: Option<watch::Watch>,
    database: Arc<Database>,
    declaration: Arc<Declaration>,
    cluster: u128,
    /// Time for one call of the program.
    limit: Duration,
    applied: LogId,
    /// Of the last entry that had one.
    time_ms: u64,
    syncer: Syncer,
    /// Whether the program has a migration that the tables lack.
    is_behind: bool,
    pub(crate) proofs: workflows::Proofs,
    /// The time of the last edit that the node has run itself.
    edited_ms: Option<u64>,
    pub(crate) scrutiny: Scrutiny,
    agenda: Agenda,
    /// Whether failed work causes a warning in the agenda, as a trial expects.
    pub(crate) warns: bool,
    /// Of the next entries.
    pub(crate) callers: crate::machine::Callers,
    /// Of the next entries. It is that of this build until a batch names one, as in trials and tests.
    pub(crate) level: Level,
    /// Whether these are the tables of a trial, which need not outlive their process.
    pub(crate) is_scratch: bool,
    mishaps: Mishaps,
    /// Work that has not ended in time, by entry and number. After the second time, it has its error.
    stuck: BTreeMap<(u64, u64), Option<String>>,
    traces: Cell<Vec<Trace>>,
    restoring: Option<File>,
    /// What the leader has run, until the log says whether it counts.
    uncommitted: Option<repeat::Uncommitted>,
    /// Reads while `sql` has a transaction open.
    reader: Cell<Option<Sql>>,
    /// Copies the tables after they could not repeat a result.
    aside: Option<JoinHandle<()>>,
}

impl Tables {
    /// Opens or creates the database in this directory.
    pub(crate) fn open(
        directory: &Path,
        cluster: u128,
        limit: Duration,
    ) -> Result<Self, MachineError> {
        let doing = "opening the tables";
        create_directory(directory).map_err(MachineError::storage(doing))?;
        copies::remove_temporary(directory);
        file::finish_replacement(directory).map_err(MachineError::storage(doing))?;
        let path = directory.join(FILE);
        let sql = Sql::writer(&path).map_err(failure(doing))?;
        let pages = file::create_or_check(&sql, &path)?;
        let syncer = Syncer::open(&path, 0)?;
        let database = Database { path, ..Database::default() };
        let mut tables = Self {
            sql,
            pages,
            conversion: conversion::Conversion::default(),
            watch: None,
            database: Arc::new(database),
            declaration: Arc::default(),
            cluster,
            limit,
            applied: LogId::default(),
            time_ms: 0,
            syncer,
            is_behind: false,
            proofs: workflows::Proofs::default(),
            edited_ms: None,
            scrutiny: Scrutiny::default(),
            agenda: Agenda::default(),
            warns: false,
            callers: crate::machine::Callers::default(),
            level: level::KNOWN,
            is_scratch: false,
            mishaps: Mishaps::default(),
            stuck: BTreeMap::new(),
            traces: Cell::default(),
            restoring: None,
            uncommitted: None,
            reader: Cell::default(),
            aside: None,
        };
        tables.load().map_err(failure(doing))?;
        tables.force_sync()?;
        sync_directory(directory).map_err(MachineError::storage(doing))?;
        Ok(tables)
    }

    /// Takes the program that has just started. Its migrations run at the next entry with a time.
    pub(crate) fn serve(&mut self, declaration: Arc<Declaration>) -> Result<(), MachineError> {
        self.undo().map_err(failure("undoing a batch"))?;
        schedules::admit(&declaration.schedules, self.scrutiny, &self.database.path)?;
        declaration.admit_flaws(self.scrutiny == Scrutiny::All)?;
        self.is_behind = self.admit_migrations(&declaration)?;
        self.database.numbers.declare(&declaration);
        self.database.announcer.everything();
        self.proofs.has_edition = declaration.edition.is_some();
        self.declaration = declaration;
        self.proofs.look(&self.sql).map_err(failure("reading the workflows"))
    }

    /// Forgets what another version of the program has done.
    pub(crate) fn forget_runs(&mut self) {
        self.stuck.clear();
    }

    fn load(&mut self) -> rusqlite::Result<()> {
        let position = "SELECT term, entry, time_ms FROM outrigger_position";
        let (term, index, time_ms) =
            self.sql.own(position)?.query_one([], |row| <(i64, i64, i64)>::try_from(row))?;
        self.applied = LogId { term: term.cast_unsigned(), index: index.cast_unsigned() };
        self.time_ms = time_ms.cast_unsigned();
        self.database.is_purged.store(false, Ordering::Relaxed);
        // Until a batch names its level, only checksums prove that the cluster has the new rules.
        self.database.has_old_rules.store(self.pages.is_none(), Ordering::Relaxed);
        self.sql.note_schema()?;
        self.database.note_schema();
        self.agenda.wake_at_ms = work::next_due(&self.sql)?;
        self.agenda.effects = work::count_effects(&self.sql)?;
        self.proofs.look(&self.sql)
    }

    /// Rolls back what is not committed. Call it before anything else than a run uses the writer.
    fn undo(&mut self) -> rusqlite::Result<()> {
        self.uncommitted = None;
        // The transaction may have had migrations, also one that SQLite has ended.
        self.sql.roll_back().and_then(|()| self.sql.note_schema())
    }

    /// Calls `read` with a connection that sees no run whose result may not count.
    fn committed<T>(&self, read: impl FnOnce(&Sql) -> rusqlite::Result<T>) -> rusqlite::Result<T> {
        if self.sql.db.is_autocommit() {
            return read(&self.sql);
        }
        let reader = self.database.connect(self.reader.take())?;
        let outcome = read(&reader);
        self.reader.set(Some(reader));
        outcome
    }

    fn follow_level(&self) {
        let has_old_rules = self.level < level::SOUND_TABLES;
        self.sql.level.set(self.level);
        self.database.has_old_rules.store(has_old_rules, Ordering::Relaxed);
    }

    pub(crate) fn free_bytes(&self) -> Option<u64> {
        room::free_bytes(&self.database.path)
    }

    pub(crate) fn database(&self) -> &Arc<Database> {
        &self.database
    }

    /// Whether a migration is due on tables that are in use.
    pub(crate) fn must_change(&self) -> bool {
        self.is_behind && self.time_ms > 0
    }

    /// Lets SQLite sort and keep its savepoints on this disk. That holds for the whole process.
    pub(crate) fn take_temporary_files(&self) -> Result<(), MachineError> {
        let directory = self.database.path.with_file_name("");
        let Some(directory) = directory.to_str() else { return Ok(()) };
        let set = Connection::open_in_memory()
            .and_then(|it| it.pragma_update(None, "temp_store_directory", directory));
        set.map_err(failure("opening the tables"))
    }

    /// Lets rows without `ORDER BY` come in reverse. A new index or release of SQLite could do that.
    pub(crate) fn reverse_rows(&self) -> Result<(), MachineError> {
        self.database.reverses_rows.store(true, Ordering::Relaxed);
        self.sql.reverse_rows().map_err(failure("opening the tables"))
    }

    pub(crate) fn applied(&self) -> LogId {
        self.applied
    }

    pub(crate) fn agenda(&self) -> Agenda {
        let wake_at_ms =
            if self.is_behind || self.proofs.is_due { Some(0) } else { self.agenda.wake_at_ms };
        Agenda { wake_at_ms, ..self.agenda.clone() }
    }

    pub(crate) fn take_traces(&self) -> Vec<Trace> {
        self.traces.take()
    }

    /// Reports the damage that another thread has found, or its failed sync.
    pub(crate) fn check(&self) -> Result<(), MachineError> {
        self.syncer.check()?;
        let of_pages = self.pages.as_ref().and_then(|it| it.damage()).map(ToString::to_string);
        let damaged = |what| MachineError::Damaged { doing: "reading the tables", what };
        of_pages.or_else(|| self.database.damage.get().cloned()).map(damaged).map_or(Ok(()), Err)
    }

    pub(crate) fn effects(
        &self,
        from: Position,
        limit: usize,
    ) -> Result<Vec<Effect>, MachineError> {
        let effects = self.committed(|sql| work::effects(sql, self.cluster, from, limit));
        effects.map_err(failure("listing the effects"))
    }

    pub(crate) fn timers(&self, selection: &Selection) -> Result<Listing, MachineError> {
        let list = |sql: &Sql| {
            let mut listing = work::list(sql, self.cluster, selection)?;
            listing.plans = schedules::plans(sql, &self.declaration.schedules, self.time_ms)?;
            Ok(listing)
        };
        Ok(self.mishaps.complete(self.committed(list).map_err(failure("listing the timers"))?))
    }
}

fn store_position(sql: &Sql, applied: LogId, time_ms: u64) -> rusqlite::Result<()> {
    let values = [applied.term, applied.index, time_ms].map(u64::cast_signed);
    sql.own("UPDATE outrigger_position SET term = ?, entry = ?, time_ms = ?")?
        .execute(values)
        .map(drop)
}
