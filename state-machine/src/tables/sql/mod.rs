//! A connection to the database, for the statements of the node and those of a program.
//!
//! `guard`, `functions`, `secret`, `values` and `parameters` make a statement do the same on all copies, and `writes` notes it
//! for them. `amounts` makes it exact for decimals. `tokens` reads its text, `advice` corrects the SQL of other databases, and `alarm` and `disk` set its limits.
//! `old_levels` says which rules a stored entry has had.

pub(super) mod advice;
mod alarm;
pub(super) mod amounts;
mod counters;
pub(super) mod disk;
mod fixed_dates;
pub(super) mod functions;
mod guard;
pub(super) mod live;
pub(super) mod modifiers;
mod old_levels;
pub(super) mod parameters;
mod savepoints;
mod schema;
pub(super) mod searches;
mod secret;
pub(super) mod tokens;
pub(super) mod values;
mod writes;

use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::io::{self, Write};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use protocol::level::{self, Level};
use rusqlite::config::DbConfig;
use rusqlite::hooks::{Action, AuthContext, Authorization};
use rusqlite::limits::Limit;
use rusqlite::types::{Value, ValueRef};
use rusqlite::{
    CachedStatement, Connection, Error, ErrorCode, InterruptHandle, OpenFlags, OptionalExtension,
    Row, StatementStatus, ToSql, params_from_iter,
};
use serde_json::value::RawValue;
use xxhash_rust::xxh3::{Xxh3, xxh3_64_with_seed};

use self::alarm::Alarm;
use self::amounts::{Parameter, Rewritten};
use self::counters::SameRowid;
pub(super) use self::disk::{FILE, free_bytes};
use self::functions::Functions;
use self::guard::{Guard, Phase};
pub(super) use self::guard::{
    Intent, Intents, Migrated, Mode, TableChanges, denial_of_joins, is_reserved,
};
pub(super) use self::old_levels::Semantics;
use self::savepoints::Savepoints;
pub(super) use self::schema::OwnTables;
use self::schema::Schema;
pub(super) use self::secret::Secret;
pub(super) use self::tokens::{code, has_word};
pub(super) use self::values::MAX_VALUE_BYTES;
use self::writes::Touched;
pub use self::writes::describe_writes;
pub(super) use self::writes::{
    Counters, ExactMigration, Journal, MAX_RUN_BYTES, Migration, Statement, Writes, drawn_key,
};
pub(super) use self::{live::Words, searches::Content, searches::content_of};
use crate::machine::MachineError;
use crate::os::mutex::locked;

/// The kinds of [`Failure::Rejected`] that a program can tell apart.
pub(super) const CONSTRAINT: &str = "ConstraintFailed";
pub(super) const INVALID_VALUE: &str = "InvalidValue";
pub(super) const LAST_ROWID: &str = "the rowid 9223372036854775807 is not allowed";
/// With this much free, the disk has not caused SQLite's error "full".
const ROOM_BYTES: u64 = 16 << 20;
const OTHER: &str = "SqlError";
/// The answer to a statement that only does something.
pub(super) const NO_ROWS: &[u8] = br#""rows":[],"columns":[],"changes":0"#;
const SEARCH_DIFFERS: &str = "the index of a search does not fit its content. Check the triggers that fill it, and then \
                              run INSERT INTO name (name) VALUES ('rebuild')";
/// Most rows of one statement. Their JSON has at most [`MAX_VALUE_BYTES`].
const MAX_ROWS: usize = 100_000;
/// The library looks for a second statement by recursion.
const MAX_SEMICOLONS: usize = 100;
/// Most answers fit into this.
const ANSWER_BYTES: usize = 256;
const CACHED_STATEMENTS: usize = 256;
/// The library counts only statements, and one with a long list has megabytes. So its cache is emptied after so many new bytes.
const CACHED_BYTES: usize = 16 << 20;
/// The clock is read after this many instructions of SQLite. That stops a series of short statements,
/// and the [`Alarm`] stops a long one.
const INSTRUCTIONS: i32 = 10_000;
/// A WAL with so many pages (16 MB) is copied into the file.
pub(super) const CHECKPOINT_PAGES: i32 = 4000;
/// Only a checkpoint or a recovery can keep a connection waiting.
pub(super) const BUSY_LIMIT: Duration = Duration::from_secs(10);

pub(crate) struct Sql {
    pub(super) db: Connection,
    guard: Arc<Mutex<Guard>>,
    functions: Functions,
    interrupt: Arc<InterruptHandle>,
    /// Whose rules the statements follow.
    pub(super) level: Cell<Level>,
    schema: Cell<Schema>,
    /// Of the present run.
    counters: Cell<Counters>,
    savepoints: RefCell<Savepoints>,
    same_rowid: Arc<SameRowid>,
    /// Whether the largest rowid stands in the last statement of the program, or among its values.
    names_last_rowid: Cell<bool>,
    /// Notes the writes while the leader runs an entry.
    pub(super) journal: RefCell<Option<Journal>>,
    touched: RefCell<Touched>,
    /// Of the program's statements that were prepared since the cache was emptied.
    prepared_bytes: Cell<usize>,
    amounts: RefCell<amounts::Known>,
}

/// Why a statement of a program has no rows.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The same happens on all copies. `code` is the extended one of SQLite, or 0.
    Rejected {
        kind: &'static str,
        code: i32,
        detail: String,
    },
    TimeIsOver,
    /// The disk, the memory or the file of this node.
    Machine(Error),
}

/// A statement as a program sends it.
#[derive(Clone, Copy)]
pub(super) struct Asked<'a> {
    pub(super) text: &'a str,
    pub(super) values: &'a [&'a RawValue],
    /// Whether the program converts the columns that the answer lists as `amounts`.
    pub(super) takes_amounts: bool,
}

/// The answer to a statement, as members of a JSON object.
type Rows = Result<Vec<u8>, Failure>;

/// What a statement that can write has done.
pub(super) struct Written {
    changes: u64,
    /// The extended code of its error, or 0.
    code: i32,
    /// Of all that it has given. `None` if the node has undone the statement.
    pub(super) checksum: Option<u64>,
    /// As it has seen them.
    counters: Counters,
    /// Its key in [`Touched`].
    key: u128,
}

/// Sums up the rows or the error code of a statement, and its number of changes. The log keeps that.
pub(super) fn checksum_of(answer: &[u8], changes: u64) -> u64 {
    xxh3_64_with_seed(answer, changes)
}

/// Returns a function for `map_err` that adds the failed operation.
pub(super) fn failure(doing: &'static str) -> impl FnOnce(Error) -> MachineError {
    move |error| {
        if is_damage(&error) {
            return MachineError::Damaged { doing, what: error.to_string() };
        }
        // The second code is that of a WAL whose index finds no room, as at a start on a full disk.
        let is_full = error.sqlite_error().is_some_and(|it| {
            it.code == ErrorCode::DiskFull
                || it.extended_code.get() == libsqlite3_sys::SQLITE_IOERR_SHMSIZE
        });
        let kind = if is_full { io::ErrorKind::StorageFull } else { io::ErrorKind::Other };
        MachineError::Storage { doing, source: io::Error::new(kind, error) }
    }
}

pub(super) fn is_damage(error: &Error) -> bool {
    matches!(error.sqlite_error_code(), Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase))
}

pub(super) fn is_of_machine(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::CannotOpen
            | ErrorCode::DatabaseBusy
            | ErrorCode::DatabaseCorrupt
            | ErrorCode::DiskFull
            | ErrorCode::FileLockingProtocolFailed
            | ErrorCode::InternalMalfunction
            | ErrorCode::NoLargeFileSupport
            | ErrorCode::NotADatabase
            | ErrorCode::OutOfMemory
            | ErrorCode::PermissionDenied
            | ErrorCode::ReadOnly
            | ErrorCode::SchemaChanged
            | ErrorCode::SystemIoFailure
    )
}

pub(super) fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

pub(super) fn rejected(detail: impl Into<String>) -> Failure {
    Failure::Rejected { kind: OTHER, code: 0, detail: detail.into() }
}

impl Sql {
    pub(super) fn writer(path: &Path) -> rusqlite::Result<Self> {
        let sql =
            Self::open(path, OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_CREATE)?;
        sql.db.execute_batch(
            "PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; PRAGMA cache_size = -32768;
             PRAGMA journal_size_limit = 67108864",
        )?;
        sql.db.pragma_update(None, "wal_autocheckpoint", CHECKPOINT_PAGES)?;
        Ok(sql)
    }

    /// For a file that exists.
    pub(super) fn existing(path: &Path) -> rusqlite::Result<Self> {
        Self::open(path, OpenFlags::SQLITE_OPEN_READ_WRITE)
    }

    fn open(path: &Path, flags: OpenFlags) -> rusqlite::Result<Self> {
        let flags = flags | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let mut db = Connection::open_with_flags_and_vfs(path, flags, checked_pages::vfs())?;
        let guard = Arc::<Mutex<Guard>>::default();
        db.busy_timeout(BUSY_LIMIT)?;
        db.set_prepared_statement_cache_capacity(CACHED_STATEMENTS);
        db.set_limit(Limit::SQLITE_LIMIT_LENGTH, MAX_VALUE_BYTES.try_into().expect("it is small"))?;
        db.set_db_config(DbConfig::SQLITE_DBCONFIG_DEFENSIVE, true)?;
        db.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY, true)?;
        // A misspelt name in double quotes must not become text.
        db.set_db_config(DbConfig::SQLITE_DBCONFIG_DQS_DML, false)?;
        db.set_db_config(DbConfig::SQLITE_DBCONFIG_DQS_DDL, false)?;
        let functions = Functions::replace(&db, &guard)?;
        let [first, second, third] = [(); 3].map(|()| Arc::clone(&guard));
        db.authorizer(Some(move |it: AuthContext<'_>| {
            let mut guard = locked(&first);
            if guard.has_own_triggers && it.accessor.is_some_and(is_reserved) {
                return Authorization::Allow;
            }
            guard.note(&it.action, it.accessor);
            let denial = guard.denial_of(&it.action);
            guard.denial = guard.denial.or(denial);
            match denial {
                Some(_) => Authorization::Deny,
                None if guard.mode.hides(&it.action) => Authorization::Ignore,
                None => Authorization::Allow,
            }
        }))?;
        db.progress_handler(
            INSTRUCTIONS,
            Some(move || {
                let guard = locked(&second);
                guard.mode != Mode::Node && guard.deadline.is_some_and(|at| Instant::now() >= at)
            }),
        )?;
        let same_rowid = Arc::<SameRowid>::default();
        let inserts = Arc::clone(&same_rowid);
        db.update_hook(Some(move |action, _: &str, _: &str, rowid| {
            if action == Action::SQLITE_INSERT {
                inserts.note_insert(rowid);
            }
            if rowid == i64::MAX {
                locked(&third).has_last_rowid = true;
            }
        }))?;
        let interrupt = Arc::new(db.get_interrupt_handle());
        Ok(Self {
            db,
            guard,
            functions,
            interrupt,
            level: Cell::new(level::KNOWN),
            schema: Cell::default(),
            counters: Cell::default(),
            savepoints: RefCell::default(),
            same_rowid,
            names_last_rowid: Cell::default(),
            journal: RefCell::default(),
            touched: RefCell::default(),
            prepared_bytes: Cell::default(),
            amounts: RefCell::default(),
        })
    }

    /// Returns the rules of the entry that is applied.
    pub(super) fn semantics(&self) -> Semantics {
        Semantics::of(self.level.get())
    }

    /// No log has the statements that only read, so they never need old rules.
    fn semantics_in(&self, mode: Mode) -> Semantics {
        match mode {
            Mode::Query | Mode::Operator | Mode::Reader => Semantics::PRESENT,
            Mode::Node | Mode::Command | Mode::Migration | Mode::Bookkeeping => self.semantics(),
        }
    }

    pub(super) fn reverse_rows(&self) -> rusqlite::Result<()> {
        self.db.execute_batch("PRAGMA reverse_unordered_selects = ON")
    }

    pub(super) fn guard(&self) -> MutexGuard<'_, Guard> {
        locked(&self.guard)
    }

    /// Prepares a statement of the node.
    pub(super) fn own(&self, text: &'static str) -> rusqlite::Result<CachedStatement<'_>> {
        self.db.prepare_cached(text)
    }

    /// Runs a statement of the node that has no values.
    pub(super) fn execute_own(&self, text: &'static str) -> rusqlite::Result<()> {
        self.own(text)?.execute([]).map(drop)
    }

    /// Runs a statement by which an entry changes the node's tables. Returns the number of changed rows.
    pub(super) fn change(
        &self,
        text: &'static str,
        values: &[&dyn ToSql],
    ) -> rusqlite::Result<u64> {
        let changes = self.own(text)?.execute(values)? as u64;
        self.note_change(text, values, changes).map(|()| changes)
    }

    /// Like [`Self::change`], for a statement that changes at most one row, and returns it.
    pub(super) fn take_row<T>(
        &self,
        text: &'static str,
        values: &[&dyn ToSql],
        read: impl FnOnce(&Row<'_>) -> rusqlite::Result<T>,
    ) -> rusqlite::Result<Option<T>> {
        let row = self.own(text)?.query_one(values, read).optional()?;
        self.note_change(text, values, row.is_some().into()).map(|()| row)
    }

    fn note_change(&self, text: &str, values: &[&dyn ToSql], changes: u64) -> rusqlite::Result<()> {
        let mut journal = self.journal.borrow_mut();
        let Some(journal) = journal.as_mut().filter(|_| changes > 0) else { return Ok(()) };
        // Only SQLite can tell what a `ToSql` binds.
        let mut echo = self.own("SELECT ?")?;
        let values = values.iter().map(|it| echo.query_one([it], |row| Ok(row.get_ref(0)?.into())));
        journal.note_own(text, values.collect::<rusqlite::Result<_>>()?, changes);
        Ok(())
    }

    /// Ends the transaction, unless SQLite has done so.
    pub(super) fn roll_back(&self) -> rusqlite::Result<()> {
        if self.db.is_autocommit() { Ok(()) } else { self.execute_own("ROLLBACK") }
    }

    /// Runs SQL of a program, by the rules of `mode`.
    #[allow(clippy::wildcard_enum_match_arm, reason = "the library has many errors")]
    pub(super) fn guarded<T>(
        &self,
        mode: Mode,
        work: impl FnOnce(&Connection) -> rusqlite::Result<T>,
    ) -> Result<T, Failure> {
        let semantics = self.semantics_in(mode);
        self.functions.fit(&self.db, mode, semantics).map_err(Failure::Machine)?;
        if self.guard().semantics != semantics {
            // The guard sees a statement only when it is prepared, and another level has other rules.
            self.db.flush_prepared_statement_cache();
        }
        let deadline = {
            let mut guard = self.guard();
            (guard.mode, guard.semantics, guard.phase) = (mode, semantics, Phase::Unseen);
            guard.deadline.filter(|_| mode != Mode::Node)
        };
        let alarm = deadline.map(|at| Alarm::set(&self.interrupt, at));
        let before = io::Error::last_os_error();
        let outcome = work(&self.db);
        // At once, because the next system call that fails replaces it.
        let after = io::Error::last_os_error();
        drop(alarm);
        let mut guard = self.guard();
        (guard.mode, guard.phase) = (Mode::Node, Phase::Unseen);
        let denial = guard.denial.take();
        // Where a command runs once, "full" can also be the limit of its growth, at which no system call fails.
        let may_lack_rowid =
            guard.secret.is_none() || guard.has_last_rowid || self.names_last_rowid.get();
        outcome.map_err(|error| {
            let (cause, detail) = match &error {
                Error::SqlInputError { error, msg, .. } => (Some(error), msg.clone()),
                Error::MultipleStatement => (None, "send one statement at a time".to_owned()),
                Error::InvalidParameterCount(..) => {
                    (None, "the number of values is not that of the ?".to_owned())
                }
                other => (other.sqlite_error(), other.to_string()),
            };
            match cause.map(|it| (it.code, it.extended_code.get())) {
                Some((ErrorCode::OperationInterrupted, _)) => Failure::TimeIsOver,
                Some((ErrorCode::DiskFull, code))
                    if may_lack_rowid && self.lacks_rowid(&before, &after) =>
                {
                    Failure::Rejected { kind: CONSTRAINT, code, detail: LAST_ROWID.to_owned() }
                }
                Some((code, extended))
                    if code == ErrorCode::TooBig || detail == "integer overflow" =>
                {
                    Failure::Rejected { kind: INVALID_VALUE, code: extended, detail }
                }
                Some((ErrorCode::Unknown, code))
                    if let Some(detail) = functions::invalid_value(&detail) =>
                {
                    Failure::Rejected { kind: INVALID_VALUE, code, detail }
                }
                // The pages are sound, or their checksums would have told.
                Some((_, code @ libsqlite3_sys::SQLITE_CORRUPT_VTAB)) => {
                    Failure::Rejected { kind: OTHER, code, detail: SEARCH_DIFFERS.to_owned() }
                }
                Some((code, _)) if is_of_machine(code) => Failure::Machine(error),
                Some((ErrorCode::ConstraintViolation, code)) => {
                    Failure::Rejected { kind: CONSTRAINT, code, detail }
                }
                other => {
                    let (code, detail) =
                        (other.map_or(0, |it| it.1), denial.map_or(detail, str::to_owned));
                    Failure::Rejected { kind: OTHER, code, detail }
                }
            }
        })
    }

    /// Whether SQLite's error "full" is that of AUTOINCREMENT, which has no rowid left.
    ///
    /// Free space does not tell: SQLite has removed its journals and temporary files by now. But it blames
    /// the disk only after a write has failed, which shows in the last error of this thread. So no system
    /// call must have failed, except the search for a free name. In doubt, the node fails, and tries again.
    fn lacks_rowid(&self, before: &io::Error, after: &io::Error) -> bool {
        let is_as_before = after.raw_os_error() == before.raw_os_error()
            && after.kind() != io::ErrorKind::StorageFull;
        self.schema.get().counts
            && (is_as_before || after.kind() == io::ErrorKind::NotFound)
            && self.has_room()
    }

    fn has_room(&self) -> bool {
        self.db.path().and_then(|path| free_bytes(path.as_ref())) >= Some(ROOM_BYTES)
    }

    /// Whether AUTOINCREMENT has seen the largest rowid, even in a row that was not inserted.
    pub(super) fn has_counted_all(&self) -> rusqlite::Result<bool> {
        // SQLite reads a text in this table as a number, but a comparison puts it above all numbers.
        let select = if self.semantics().casts_counters {
            "SELECT 1 FROM main.sqlite_sequence WHERE CAST(seq AS INTEGER) = 9223372036854775807"
        } else {
            "SELECT 1 FROM main.sqlite_sequence WHERE seq >= 9223372036854775807"
        };
        Ok(self.schema.get().counts && self.own(select)?.exists([])?)
    }

    /// Runs one statement of a program. Returns the members `columns`, `rows` and `changes` of a JSON
    /// object. One that can write is added to `writes`, and to the journal.
    pub(super) fn statement(
        &self,
        mode: Mode,
        text: &str,
        values: &[&RawValue],
        writes: &mut Xxh3,
    ) -> Result<Vec<u8>, Failure> {
        self.asked_statement(mode, Asked { text, values, takes_amounts: true }, writes)
    }

    /// Like [`Self::statement`], for a program that may expect numbers where it would now get amounts.
    pub(super) fn asked_statement(
        &self,
        mode: Mode,
        Asked { text, values: given, takes_amounts }: Asked<'_>,
        writes: &mut Xxh3,
    ) -> Result<Vec<u8>, Failure> {
        let convert = |(number, it): (u32, &&RawValue)| {
            values::from_json(it).map_err(|error| Failure::Rejected {
                kind: INVALID_VALUE,
                code: 0,
                detail: format!("value {number}: {error}"),
            })
        };
        let values = (1..).zip(given).map(convert).collect::<Result<Vec<Value>, _>>()?;
        let is_ordinary = self.semantics_in(mode).is_ordinary;
        let has_many = text.matches(';').count() > MAX_SEMICOLONS
            && (!is_ordinary || code(text).filter(|it| it.is(&[";"])).count() > MAX_SEMICOLONS);
        if text.contains('\0') || has_many {
            return Err(rejected("send one statement at a time, and pass text as a value"));
        } else if let Some(why) = denial_of_joins(mode, text) {
            return Err(rejected(why));
        } else if is_ordinary
            && !mode.is_of_person()
            && values.is_empty()
            && self.savepoint(text)?
        {
            return Ok(NO_ROWS.into());
        }

        // Logged writes are repeated by `execute`, so they keep their casts.
        if self.semantics_in(mode).refuses_wrong_casts
            && let Some(why) = advice::wrong_cast(text, &values)
        {
            return Err(rejected(why));
        }

        let pairs = given.iter().zip(&values);
        let has_decimal = pairs.clone().any(|(json, value)| values::is_decimal(json, value));
        let describe = |(json, value): (&&RawValue, _)| {
            if values::is_decimal(json, value) { Parameter::Decimal } else { Parameter::of(value) }
        };
        let rewritten =
            self.with_amounts(mode, text, has_decimal, || pairs.map(describe).collect())?;
        let change_of_type =
            rewritten.as_ref().and_then(|rewritten| rewritten.change_of_type.as_ref());
        if let Some(why) = change_of_type.filter(|_| !takes_amounts) {
            return Err(rejected(why));
        }
        let text = Rewritten::text(rewritten.as_deref(), text);

        let mut journal = self.journal.borrow_mut();
        // Only a command that each copy runs must draw numbers that follow from its entry.
        self.guard().secret = (journal.is_some() || mode != Mode::Command).then(Secret::default);
        let (mut outcome, written) = self.execute(mode, text, &values)?;
        match &mut outcome {
            // It is no part of the checksum, because a copy knows it only where a statement asks for it.
            Ok(json) if is_ordinary && written.is_some() => {
                json.extend_from_slice(br#","last_rowid":"#);
                values::write_json(json, ValueRef::Integer(self.counters.get().last_rowid))
                    .expect("it is no text");
            }
            Err(Failure::Rejected { detail, .. }) if is_ordinary => advice::add(detail, text),
            Ok(_) | Err(_) => {}
        }
        if let (Ok(json), Some(rewritten)) = (&mut outcome, &rewritten)
            && !rewritten.computed.is_empty()
        {
            write!(json, r#","amounts":{:?}"#, rewritten.computed).expect("memory can be written");
        }
        let Some(Written { changes, code, checksum, counters, key }) = written else {
            return outcome;
        };
        if let Some(journal) = journal.as_mut() {
            if let Some(checksum) = checksum {
                let touched = self.touched.borrow();
                journal.note(text, &values, (checksum, counters), &self.guard(), touched.of(key));
            }
            return outcome;
        }
        let head =
            [text.into(), ValueRef::Integer(changes.cast_signed()), ValueRef::Integer(code.into())];
        head.into_iter()
            .chain(values.iter().map(ValueRef::from))
            .for_each(|it| values::add(writes, it));
        outcome
    }

    /// Does the work of [`Self::statement`]. The outer error is a failure of the node's own statements.
    pub(super) fn execute(
        &self,
        mode: Mode,
        text: &str,
        values: &[Value],
    ) -> Result<(Rows, Option<Written>), Failure> {
        let names_last =
            || text.contains("9223372036854775807") || values.contains(&Value::Integer(i64::MAX));
        self.names_last_rowid.set(self.schema.get().counts && names_last());
        let Semantics { is_ordinary, numbers_parameters, undoes_rejected_writes, .. } =
            self.semantics_in(mode);
        let has_counters = is_ordinary && mode == Mode::Command;
        let counters = has_counters.then(|| self.show_counters(text)).transpose();
        let counters = counters.map_err(Failure::Machine)?.unwrap_or_default();
        let numbered = if numbers_parameters {
            parameters::by_number(text, values.len())
        } else {
            Cow::from(text)
        };
        let (mut can_write, mut has_savepoint, before) = (false, false, self.db.total_changes());
        let (mut changes, mut is_new) = (0, false);
        // The guard sees a statement only when it is prepared. So each mode has its own in the cache.
        let prepared = [mode.comment(), &numbered].concat();
        let outcome = self.guarded(mode, |db| {
            let mut statement = db.prepare_cached(&prepared)?;
            is_new = self.guard().phase != Phase::Unseen;
            can_write = !statement.readonly();
            if statement.is_explain() != 0 && is_ordinary {
                can_write = false;
            } else if statement.is_explain() != 0 && mode == Mode::Command {
                return Ok(Err(rejected(guard::OF_COPY)));
            }
            if is_new {
                advice::warn_of_statement(text);
                let bytes = statement.get_status(StatementStatus::MemUsed).unsigned_abs() as usize;
                self.prepared_bytes.update(|sum| sum + bytes + prepared.len());
            }
            let denial = self.guard().begin(can_write);
            if let Some(why) = denial {
                can_write = false;
                statement.discard();
                return Ok(Err(rejected(why)));
            }
            // RETURNING makes all its changes before the first row, and we may reject a row.
            if undoes_rejected_writes
                && mode == Mode::Command
                && can_write
                && statement.column_count() > 0
            {
                self.guard().mode = Mode::Node;
                self.execute_own("SAVEPOINT statement")?;
                (self.guard().mode, has_savepoint) = (mode, true);
            }
            let rows = rows(&mut statement, values)?;
            if has_counters && can_write && rows.is_ok() {
                changes = self.read_counters(text);
            }
            Ok(rows)
        });
        let (key, touched) = (Touched::key(&prepared), std::mem::take(&mut self.guard().touched));
        let knows_others = self.touched.borrow_mut().note(key, touched, is_new);
        if !knows_others || self.prepared_bytes.get() > CACHED_BYTES {
            self.db.flush_prepared_statement_cache();
            self.prepared_bytes.set(0);
        }
        let is_undone = has_savepoint && matches!(outcome, Ok(Err(_)));
        // After the other failures, the whole batch is undone.
        if has_savepoint && matches!(outcome, Ok(_) | Err(Failure::Rejected { .. })) {
            self.end_savepoint(is_undone).map_err(Failure::Machine)?;
        }
        let mut outcome = outcome.flatten();
        if can_write && outcome.is_ok() && self.has_counted_all().map_err(Failure::Machine)? {
            self.guard().has_last_rowid = true;
        }
        // Otherwise SQLite may still have the number of an earlier statement.
        let has_changed = outcome.is_ok() && self.db.total_changes() != before;
        if has_changed && !is_ordinary {
            changes = self.db.changes();
        }
        if let Ok(json) = &mut outcome {
            write!(json, r#","changes":{changes}"#).expect("memory can be written");
        }
        let written = can_write.then(|| {
            let code = if let Err(Failure::Rejected { code, .. }) = outcome { code } else { 0 };
            // With the rows of triggers, and those that `OR FAIL` keeps. But also with those of FTS5, which
            // writes at other moments on each copy.
            let all_changes = self.db.total_changes().wrapping_sub(before);
            let all_changes = if self.guard().searches.is_empty() { all_changes } else { changes };
            let checksum =
                checksum_of(outcome.as_deref().unwrap_or(&code.to_le_bytes()), all_changes);
            Written { changes, code, checksum: (!is_undone).then_some(checksum), counters, key }
        });
        Ok((outcome, written))
    }

    /// Ends the savepoint of a statement, unless that has ended the transaction.
    fn end_savepoint(&self, undoes: bool) -> rusqlite::Result<()> {
        if self.db.is_autocommit() {
            return Ok(());
        }
        if undoes {
            self.execute_own("ROLLBACK TO statement")?;
        }
        self.execute_own("RELEASE statement")
    }

    pub(super) fn texts(&self, select: &'static str) -> rusqlite::Result<Vec<String>> {
        self.own(select)?.query_map([], |row| row.get(0))?.collect()
    }
}

fn rows(
    statement: &mut CachedStatement<'_>,
    values: &[Value],
) -> rusqlite::Result<Result<Vec<u8>, Failure>> {
    let (mut json, mut count) = (Vec::with_capacity(ANSWER_BYTES), 0);
    json.extend_from_slice(br#""rows":["#);
    let mut rows = statement.query(params_from_iter(values))?;
    while let Some(row) = rows.next()? {
        json.extend_from_slice(if count == 0 { b"[" } else { b",[" });
        for column in 0..row.as_ref().column_count() {
            json.extend((column > 0).then_some(b','));
            if let Err(error) = values::write_json(&mut json, row.get_ref(column)?) {
                return Ok(Err(rejected(format!("column {}: {error}", column + 1))));
            }
            if count == MAX_ROWS || json.len() > MAX_VALUE_BYTES {
                let most = format!("{MAX_ROWS} rows and {} MiB", MAX_VALUE_BYTES >> 20);
                return Ok(Err(rejected(format!(
                    "a statement returns at most {most}; add a LIMIT"
                ))));
            }
        }
        json.push(b']');
        count += 1;
    }
    drop(rows);
    // Only now: a statement is prepared again if the schema has changed.
    json.extend_from_slice(br#"],"columns":"#);
    let names: Vec<_> = statement.column_names().map(amounts::column_name).collect();
    serde_json::to_writer(&mut json, &names).expect("memory can be written");
    Ok(Ok(json))
}
