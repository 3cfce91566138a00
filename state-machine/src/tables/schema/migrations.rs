//! Brings the schema to that of the program. A migration runs once, and never backwards.
//!
//! The new ones begin the transaction of their batch, so they are never stored without their entry.
//! Foreign keys are off meanwhile: otherwise a table that is rebuilt would lose its children. The keys
//! are [checked at the end](rows).
//!
//! A migration that would not run as its author means it, or not alike on all copies, is refused. But
//! earlier releases have run such migrations, and each new copy must repeat that. So [`CheckedMigrations`] says which
//! ones are checked, and a check only refuses: it never changes what a migration does.
//!
//! The leader [rewrites](exact) the checked ones to be exact for amounts, and the other copies run what the log has.
//!
//! No migration can be taken back. So the new ones are also refused if they [lose something](losses) without saying so, or leave
//! [a view or a trigger that does not work](unusable).

mod authored;
mod exact;
#[cfg(test)]
mod exact_tests;
mod flaws;
pub(crate) mod floats;
mod foreign;
mod losses;
#[cfg(test)]
mod losses_tests;
mod protections;
mod rows;
#[cfg(test)]
mod rows_tests;
mod statements;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod tool_tests;
mod triggers;
mod unusable;

use std::borrow::Cow;
use std::cell::Cell;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use rusqlite::config::DbConfig;
use rusqlite::{Connection, ErrorCode, OpenFlags, params};
use tracing::warn;
use xxhash_rust::xxh3::xxh3_128;

use self::authored::Authored;
pub(crate) use self::authored::rewritten_numbers;
use self::exact::Rewriter;
pub(crate) use self::exact::run_alone;
use self::losses::Losses;
use self::statements::{Script, Texts};
use super::CheckedMigrations;
use super::declaration::{Declaration, Stray};
use crate::machine::MachineError;
use crate::tables::import;
use crate::tables::sql::disk::file_of;
use crate::tables::sql::{
    ExactMigration, Failure, MAX_VALUE_BYTES, Migration, Mode, Sql, advice, failure, has_word,
};

/// For `state-machine`: its cluster has had the checks of migrations from its beginning.
pub const CHECKED_VARIABLE: &str = "STARTED_WITH_OUTRIGGER_CHECKED_MIGRATIONS";

/// Time for all new migrations. Commands wait meanwhile.
pub(crate) const LIMIT: Duration = Duration::from_mins(30);
pub(crate) const DOING: &str = "migrating the tables";
/// With a line of these words and a name, a later migration says that a cluster has already run that one.
/// A test or a new cluster cannot know that, and its author may no longer edit it.
const HAS_RUN: &str = "-- outrigger: has run ";
/// SQLite tells equal names of columns apart as `id`, and `id:1` to `id:4`. Further numbers are random.
const LAST_COUNTED: u64 = 4;
/// Most warnings about the habits of other databases.
const MAX_HABITS: usize = 100;
/// So many of them are named in a refusal.
const MAX_REASONS: usize = 5;

impl CheckedMigrations {
    /// For a trial beside the node in this directory. If its tables tell nothing, the switch decides.
    pub(crate) fn beside(node: &Path) -> Self {
        // Without checksums, because only the process that writes can check the WAL.
        let count = Connection::open_with_flags(file_of(node), OpenFlags::SQLITE_OPEN_READ_ONLY)
            .and_then(|db| count_done(&db));
        Self::After(count.ok().filter(|count| *count > 0).unwrap_or(usize::MAX))
    }

    /// Returns how many migrations are not checked, as long as no entry is known.
    pub(crate) fn unchecked(self) -> usize {
        match self {
            Self::All => 0,
            Self::After(count) => count,
            Self::ByLevel => usize::MAX,
        }
    }
}

/// The migrations that some tables lack.
pub(crate) struct Pending<'a> {
    sql: &'a Sql,
    /// These run as in earlier releases, before the others.
    unchecked: &'a [Migration],
    checked: &'a [Migration],
    /// So many of the first run with their down sections, as they did in earlier releases.
    whole: usize,
    /// So many of the first run as they are written, or as the log has them. The others are rewritten for amounts.
    as_written: usize,
    /// How many have run without an error.
    passed: Cell<usize>,
    /// Whose tables they meet, if it is certain that no earlier release has run the checked ones there.
    switch: Option<CheckedMigrations>,
}

/// The migrations that have just run.
#[derive(Default)]
pub(crate) struct Ran {
    pub(crate) migrations: Vec<Migration>,
    /// A sentence for each table from which they have removed rows on purpose.
    pub(crate) removals: Vec<String>,
}

/// Why migrations have not run.
#[derive(Debug)]
pub(crate) enum Stop {
    /// A CHECK or a trigger refuses a row. It may do that both long before and long after its entry.
    Rule(MachineError),
    /// The cause is in the rows, so it may be the time.
    Rows(MachineError),
    /// They can run once the cluster has a higher level.
    Level(String),
    Other(MachineError),
}

impl From<Stop> for MachineError {
    fn from(stop: Stop) -> Self {
        match stop {
            Stop::Rule(error) | Stop::Rows(error) | Stop::Other(error) => error,
            Stop::Level(reason) => Self::Program(reason),
        }
    }
}

impl From<MachineError> for Stop {
    fn from(error: MachineError) -> Self {
        Self::Other(error)
    }
}

impl From<rusqlite::Error> for Stop {
    fn from(error: rusqlite::Error) -> Self {
        Self::Other(failure(DOING)(error))
    }
}

/// Checks the migrations of a program that has just started. Returns whether the tables lack one.
/// `is_new`: the tables have applied no entry.
pub(crate) fn admit(
    sql: &Sql,
    declaration: &Declaration,
    checked_migrations: CheckedMigrations,
    is_new: bool,
) -> Result<bool, MachineError> {
    let pending = Pending::of(sql, declaration, checked_migrations.unchecked())?;
    match checked_migrations {
        CheckedMigrations::All => refuse_strays(declaration)?,
        CheckedMigrations::After(_) => refuse_blank(pending.checked)?,
        CheckedMigrations::ByLevel => warn_of_flaws(sql, declaration)?,
    }
    if is_new {
        // A mistake in the first version must not wait for the log.
        pending.try_out(0)?;
    }
    Ok(!pending.is_empty())
}

/// Call it first in a transaction. The guard has the entry at which they run, and `sql` has its level.
pub(crate) fn run_pending(
    sql: &Sql,
    declaration: &Declaration,
    checked_migrations: CheckedMigrations,
) -> Result<Ran, Stop> {
    let is_new =
        checked_migrations == CheckedMigrations::ByLevel && sql.semantics().checks_migrations;
    let is_first = count_done(&sql.db).map_err(failure(DOING))? == 0;
    // Later, the version store knows which strays an upgrade adds.
    if is_new && is_first {
        refuse_strays(declaration)?;
    }
    let pending =
        Pending::of(sql, declaration, if is_new { 0 } else { checked_migrations.unchecked() })?
            .at_switch(checked_migrations);
    // Only here is the level certain. A node that starts may have to repeat what an earlier release has admitted.
    if sql.semantics().refuses_traps {
        pending.checked.iter().try_for_each(refuse_traps)?;
    }
    pending.apply(Some(LIMIT))
}

/// Executes migrations that the leader has run, without their checks and without a time limit. The
/// guard has their entry. [`MachineError::Program`] says that they fail here.
pub(crate) fn repeat(sql: &Sql, migrations: &[Migration]) -> Result<(), MachineError> {
    run_again(sql, migrations, migrations.len())
}

/// Like [`repeat`], for the texts of their authors. All but the first `as_written` are rewritten anew.
pub(crate) fn run_again(
    sql: &Sql,
    migrations: &[Migration],
    as_written: usize,
) -> Result<(), MachineError> {
    let whole = count_whole(sql, migrations);
    let pending = Pending {
        sql,
        unchecked: migrations,
        checked: &[],
        whole,
        as_written,
        passed: Cell::new(0),
        switch: None,
    };
    Ok(pending.apply(None).map(drop)?)
}

pub(crate) fn count_done(db: &Connection) -> rusqlite::Result<usize> {
    let count = "SELECT count(*) FROM outrigger_migrations";
    db.query_one(count, [], |row| row.get::<_, u32>(0)).map(|count| count as usize)
}

/// Returns how many of the first migrations have run in some cluster, by a line [`HAS_RUN`].
fn count_vouched(migrations: &[Migration]) -> usize {
    let vouched = |(place, later): (usize, &Migration)| {
        let lines = later.sql.trim_start_matches('\u{feff}').lines();
        let names = lines.filter_map(|line| line.trim().strip_prefix(HAS_RUN));
        names.filter_map(|name| migrations[..place].iter().position(|it| it.name == name)).max()
    };
    migrations.iter().enumerate().filter_map(vouched).max().map_or(0, |last| last + 1)
}

/// Returns how many of these new migrations run with their down sections. Each copy gets the same number.
fn count_whole(sql: &Sql, pending: &[Migration]) -> usize {
    if sql.semantics().is_ordinary { count_vouched(pending) } else { pending.len() }
}

/// Returns the part of a text that runs.
fn running(text: &str, is_whole: bool) -> Cow<'_, str> {
    if is_whole { text.into() } else { foreign::without_down(text) }
}

fn refuse_strays(declaration: &Declaration) -> Result<(), MachineError> {
    declaration.strays().first().map_or(Ok(()), |it| Err(MachineError::Program(it.to_string())))
}

/// Refuses the habits of other databases, as far as the text tells.
fn refuse_traps(Migration { name, sql, .. }: &Migration) -> Result<(), MachineError> {
    let reasons = advice::for_migration(&running(sql, false));
    let reasons = &reasons[..reasons.len().min(MAX_REASONS)];
    if reasons.is_empty() { Ok(()) } else { Err(refusal(name, &reasons.join("; "))) }
}

/// A shell makes the file before a generator fills it, and leaves it empty if the generator fails. Once it had run, nobody could fill it.
fn refuse_blank(new: &[Migration]) -> Result<(), MachineError> {
    new.iter().find(|it| it.text().is_empty()).map_or(Ok(()), |Migration { name, .. }| {
        Err(MachineError::Program(format!(
            "the migration {name} is empty, and could not be edited after it has run. Write its SQL, or remove it. \
             If it is meant to do nothing, write a comment into it"
        )))
    })
}

/// Returns what would be refused in a new cluster, as far as the files tell.
pub(crate) fn warnings(declaration: &Declaration) -> Vec<String> {
    let all = &declaration.migrations;
    let flaws = all[count_vouched(all)..].iter().filter_map(|Migration { name, sql, .. }| {
        let flaw = flaws::find(name, &running(sql, false))?;
        Some(format!("the migration {name} would be refused as a new one: {flaw}"))
    });
    let habits = all.iter().flat_map(|Migration { name, sql, .. }| {
        let found = advice::for_migration(&running(sql, false)).into_iter();
        found.map(move |it| format!("in the migration {name}, {it}"))
    });
    // An author can still change the newest.
    let habits = habits.rev().take(MAX_HABITS);
    flaws.chain(declaration.strays().iter().map(Stray::to_string)).chain(habits).collect()
}

fn warn_of_flaws(sql: &Sql, declaration: &Declaration) -> Result<(), MachineError> {
    for warning in warnings(declaration) {
        warn!("{warning}");
    }
    for name in with_random_columns(sql).map_err(failure(DOING))? {
        warn!("{name} has a column with a random name, so copies differ. Drop it in a migration");
    }
    Ok(())
}

/// Leaves only the summary of each text, because a text can have rows that were deleted since.
pub(crate) fn forget_texts(sql: &Sql) -> rusqlite::Result<()> {
    let whole = "SELECT number FROM outrigger_migrations \
                 WHERE length(sql) > 99 OR sql NOT GLOB '-- [0-9]* bytes with the checksum *'";
    let whole: Vec<i64> =
        sql.own(whole)?.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?;
    for number in whole {
        let mut select = sql.own("SELECT sql FROM outrigger_migrations WHERE number = ?")?;
        let text: String = select.query_one([number], |row| row.get(0))?;
        sql.own("UPDATE outrigger_migrations SET sql = ? WHERE number = ?")?
            .execute(params![summary(&text), number])?;
    }
    Ok(())
}

/// Stands in the tables for a text that is too long for a row, and for each text in an export or after a purge.
pub(crate) fn summary(text: &str) -> String {
    format!("-- {} bytes with the checksum {:032x}", text.len(), xxh3_128(text.as_bytes()))
}

/// Returns how many migrations the tables have had. Fails if the program has other ones in their places.
pub(super) fn check_done(
    db: &Connection,
    declaration: &Declaration,
) -> Result<usize, MachineError> {
    let done = || -> rusqlite::Result<Vec<(String, String)>> {
        let mut select =
            db.prepare("SELECT name, sql FROM outrigger_migrations ORDER BY number")?;
        select.query_map([], |row| row.try_into())?.collect()
    };
    let done = done().map_err(failure(DOING))?;
    for (migration, (was, stored)) in declaration.migrations.iter().zip(&done) {
        let (name, text) = (&migration.name, migration.text());
        let reason = if name != was && declaration.migrations.iter().any(|it| it.name == *was) {
            format!(
                "the migration {name} has the place of {was}, which has run. A new one must be the last: give it a higher number"
            )
        } else if name != was {
            format!(
                "the migration {name} has the place of {was}, which has run, and is missing now. Put it back"
            )
        } else if text != *stored && summary(&text) != *stored {
            format!(
                "the migration {name} was edited after it has run. Undo the edit, and add a new migration"
            )
        } else {
            continue;
        };
        return Err(MachineError::Program(reason));
    }
    Ok(done.len())
}

impl<'a> Pending<'a> {
    /// An older version may know fewer migrations than the tables have. The first `unchecked` of all are not checked.
    pub(crate) fn of(
        sql: &'a Sql,
        declaration: &'a Declaration,
        unchecked: usize,
    ) -> Result<Self, MachineError> {
        let done = check_done(&sql.db, declaration)?;
        let all = declaration.migrations.get(done..).unwrap_or_default();
        // A trial knows better what its cluster has run.
        let unchecked =
            if unchecked == 0 { count_vouched(&declaration.migrations) } else { unchecked };
        let (unchecked, checked) = all.split_at(unchecked.saturating_sub(done).min(all.len()));
        let whole = count_whole(sql, all);
        for (place, Migration { name, sql, .. }) in (unchecked.len()..).zip(checked) {
            if let Some(flaw) = flaws::find(name, &running(sql, place < whole)) {
                return Err(refusal(name, &format!("{flaw}. {}", flaw.advice())));
            }
        }
        let as_written = if sql.semantics().refuses_traps { unchecked.len() } else { all.len() };
        Ok(Self { sql, unchecked, checked, whole, as_written, passed: Cell::new(0), switch: None })
    }

    /// Lets them be refused for what they leave behind, too.
    pub(crate) fn at_switch(self, checked_migrations: CheckedMigrations) -> Self {
        let is_checked = self.sql.semantics().refuses_damage && !self.checked.is_empty();
        Self { switch: is_checked.then_some(checked_migrations), ..self }
    }

    fn all(&self) -> impl Iterator<Item = &'a Migration> {
        self.unchecked.iter().chain(self.checked)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.all().next().is_none()
    }

    /// Runs them, and undoes them. `time_ms` is that of the tables, which is 0 before their first entry.
    pub(crate) fn try_out(&self, time_ms: u64) -> Result<(), MachineError> {
        if self.is_empty() {
            return Ok(());
        }
        let now_ms = protocol::wall_clock_ms();
        let Err(stop) = self.try_as_cluster(if time_ms == 0 { now_ms } else { time_ms }) else {
            return Ok(());
        };
        // An earlier release may have run a down section, on which later migrations rely.
        let has_down = |it: &Migration| running(&it.sql, false) != it.sql;
        if self.unchecked.iter().skip(self.whole).any(has_down)
            && (Self { whole: self.unchecked.len(), passed: Cell::new(0), ..*self })
                .try_out(time_ms)
                .is_ok()
        {
            return Ok(());
        }
        // The entry has another time. It can be years old, if this copy repeats the log.
        let may_be_time = time_ms == 0 && self.all().any(|it| flaws::reads_clock(&it.sql));
        match stop {
            Stop::Rule(_) if may_be_time => Ok(()),
            Stop::Rows(error) if may_be_time => {
                let long_ago =
                    self.try_as_cluster(0).map_err(|stop| MachineError::from(stop).to_string());
                if long_ago == Err(error.to_string()) { Err(error) } else { Ok(()) }
            }
            Stop::Rule(_) | Stop::Rows(_) | Stop::Level(_) | Stop::Other(_) => Err(stop.into()),
        }
    }

    /// Of the unchecked ones, an earlier release has run the first as they are written, and this release has rewritten the others.
    /// Only the log tells where that has changed. So all are rewritten, but those up to one that fails in that form.
    fn try_as_cluster(&self, time_ms: u64) -> Result<(), Stop> {
        let may_rewrite = self.sql.semantics().rewrites_migrations;
        let mut as_written =
            if may_rewrite { self.whole.min(self.as_written) } else { self.as_written };
        let mut earlier = None;
        loop {
            let attempt = Self { as_written, passed: Cell::new(0), ..*self };
            let Err(stop) = attempt.try_at(time_ms, || Ok(())) else { return Ok(()) };
            let passed = attempt.passed.get();
            if passed < as_written {
                // This one may have been the first that was rewritten.
                let attempt = Self { as_written: passed, passed: Cell::new(0), ..*self };
                if passed + 1 < as_written && attempt.try_at(time_ms, || Ok(())).is_ok() {
                    return Ok(());
                }
                // It fails in both forms, and the error of the rewritten one is that of this release.
                return Err(earlier.unwrap_or(stop));
            } else if as_written == self.as_written {
                return Err(stop);
            }
            as_written = self.as_written.min(passed + 1);
            earlier = Some(stop);
        }
    }

    /// `check` sees the tables as the migrations leave them.
    pub(crate) fn try_at(
        &self,
        time_ms: u64,
        check: impl FnOnce() -> Result<(), MachineError>,
    ) -> Result<(), Stop> {
        self.sql.guard().time_ms = time_ms;
        self.sql.execute_own("BEGIN IMMEDIATE")?;
        let outcome = self.apply(Some(LIMIT)).and_then(|_| check().map_err(Stop::Other));
        self.sql.roll_back().and_then(|()| self.sql.note_schema())?;
        outcome
    }

    fn apply(&self, limit: Option<Duration>) -> Result<Ran, Stop> {
        let (sql, Some(last)) = (self.sql, self.all().last()) else { return Ok(Ran::default()) };
        // The pragma does nothing in a transaction, where it could lose count of broken keys. None is broken yet.
        let enforce = |is_on| sql.db.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY, is_on);
        sql.guard().deadline = limit.map(|limit| Instant::now() + limit);
        enforce(false)?;
        let outcome = self.run_all(&last.name);
        enforce(true)?;
        // A migration that has failed can have left these.
        drop(sql.forget_savepoints());
        sql.db.set_db_config(DbConfig::SQLITE_DBCONFIG_LEGACY_ALTER_TABLE, false)?;
        let ran = outcome?;
        sql.note_schema()?;
        Ok(ran)
    }

    fn run_all(&self, last: &str) -> Result<Ran, Stop> {
        let sql = self.sql;
        sql.guard().has_last_rowid = false;
        // Its rows wait in tables that follow the old schema.
        import::abandon(sql)?;
        let own = own_names(sql)?;
        // A new cluster and a test have nothing to lose, and must get through the old migrations.
        let can_lose = self.switch.is_some_and(|checked| checked != CheckedMigrations::All)
            && count_done(&sql.db)? > 0;
        let rows = rows::Before::these(sql, self.all())?;
        if sql.semantics().is_ordinary {
            statements::drop_temporary(sql)?;
            // The guard must see each statement again, because a view or a trigger can have changed.
            sql.db.flush_prepared_statement_cache();
        }
        let mut rewriter = None;
        let mut migrations = Vec::new();
        for (place, migration) in self.unchecked.iter().enumerate() {
            migrations.push(self.run(place, migration, &mut rewriter, None)?);
        }
        sql.note_triggers()?;
        let before = if self.checked.is_empty() { None } else { Some(with_random_columns(sql)?) };
        let were_unusable = self.switch.map(|_| unusable::all(sql)).transpose()?;
        let mut losses = can_lose.then(|| Losses::new(rows.may_replace));
        for (place, migration) in (self.unchecked.len()..).zip(self.checked) {
            migrations.push(self.run(place, migration, &mut rewriter, losses.as_mut())?);
            let is_new = |name: &String| before.as_ref().is_some_and(|it| !it.contains(name));
            if let Some(name) = with_random_columns(sql)?.into_iter().find(is_new) {
                let reason = format!(
                    "{name} has six or more columns with one name, so SQLite gives them random \
                     names. Name the columns with AS"
                );
                return Err(Stop::Other(refusal(&migration.name, &reason)));
            } else if let Some(reason) = triggers::denial(sql)? {
                return Err(Stop::Other(refusal(&migration.name, &reason)));
            }
        }
        let after = |fault| MachineError::Program(format!("after the migration {last}, {fault}"));
        if own_names(sql)? != own {
            let fault = "the schema has the text outrigger_, which belongs to the node";
            return Err(Stop::Other(after(fault.to_owned())));
        }
        if let Some(losses) = &losses
            && let Some(reason) = losses.refusal(sql)?
        {
            return Err(Stop::Other(MachineError::Program(reason)));
        }
        if let Some(before) = &were_unusable
            && let Some(reason) = unusable::refusal(sql, before, self.checked)?
        {
            return Err(Stop::Other(MachineError::Program(reason)));
        }
        // The check can find a key that refers to no unique column.
        let fault = sql.guarded(Mode::Node, |_| rows.fault_of_rows(sql));
        let fault = fault.map_err(|why| stop(last, "", why, true))?;
        if let Some(fault) = fault {
            return Err(Stop::Rows(after(fault)));
        }
        Ok(Ran { migrations, removals: losses.map_or_default(|losses| losses.removals()) })
    }

    /// Runs one migration, and notes it in the tables. Returns it as the log is to have it.
    fn run(
        &self,
        place: usize,
        migration: &Migration,
        rewriter: &mut Option<Rewriter<'a>>,
        losses: Option<&mut Losses>,
    ) -> Result<Migration, Stop> {
        let sql = self.sql;
        let text = migration.text();
        let script = Script {
            name: &migration.name,
            text: &running(&text, place < self.whole),
            first_line: migration.first_line(),
            is_checked: place >= self.unchecked.len(),
        };
        let texts = match rewriter {
            _ if place < self.as_written => Texts::Logged(migration.exact.as_ref()),
            Some(rewriter) => Texts::Rewritten(rewriter),
            None => Texts::Rewritten(rewriter.insert(Rewriter::new(sql)?)),
        };
        let changes = statements::run(sql, script, texts, losses)?;

        let exact = Some(changes).filter(ExactMigration::has_changes).or(migration.exact.clone());
        note(sql, &migration.name, &text)?;
        if let Some(exact) = &exact {
            Authored::save(sql, exact)?;
        }
        self.passed.set(place + 1);
        Ok(Migration { exact, ..migration.clone() })
    }
}

fn refusal(name: &str, reason: &str) -> MachineError {
    MachineError::Program(format!(
        "the migration {name} is refused: {reason}. If an earlier release of Outrigger has run it, leave it as it is, \
         and write the line `{HAS_RUN}{name}` into a new migration"
    ))
}

/// `has_begun`: SQLite has accepted the statement, and has failed while it ran.
fn stop(name: &str, place: &str, why: Failure, has_begun: bool) -> Stop {
    match why {
        Failure::Rejected { detail, code, .. } => {
            let limit = if code == libsqlite3_sys::SQLITE_TOOBIG {
                format!(". A row has at most {} MiB", MAX_VALUE_BYTES >> 20)
            } else {
                String::new()
            };
            let reason = format!("the migration {name} fails: {detail}{place}{limit}");
            let error = MachineError::Program(reason);
            match code {
                libsqlite3_sys::SQLITE_CONSTRAINT_CHECK
                | libsqlite3_sys::SQLITE_CONSTRAINT_TRIGGER => Stop::Rule(error),
                _ if has_begun => Stop::Rows(error),
                _ => Stop::Other(error),
            }
        }
        Failure::TimeIsOver => Stop::Other(MachineError::Program(format!(
            "the migration {name} takes more than {} minutes",
            LIMIT.as_secs() / 60
        ))),
        Failure::Machine(error) => error.into(),
    }
}

fn note(sql: &Sql, name: &str, text: &str) -> Result<(), Stop> {
    let time_ms = sql.guard().time_ms.cast_signed();
    let note = |text: &str| {
        sql.own("INSERT INTO outrigger_migrations VALUES (NULL, ?, ?, ?)")?
            .execute(params![name, text, time_ms])
    };
    match note(text) {
        Err(error) if error.sqlite_error_code() == Some(ErrorCode::TooBig) => {
            if !sql.semantics().summarizes_long_migrations {
                let most = MAX_VALUE_BYTES >> 20;
                return Err(Stop::Other(MachineError::Program(format!(
                    "the migration {name} has more than {most} MiB"
                ))));
            }
            note(&summary(text))?
        }
        outcome => outcome?,
    };
    Ok(())
}

/// Returns the tables and views that have a column to which SQLite has given a random name.
fn with_random_columns(sql: &Sql) -> rusqlite::Result<BTreeSet<String>> {
    let suspects =
        "SELECT name FROM sqlite_schema WHERE type = 'view' OR type = 'table' AND sql LIKE '%:4%'";
    let suspects: Vec<String> =
        sql.own(suspects)?.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?;
    let mut found = BTreeSet::new();
    for name in suspects {
        let columns = sql.guarded(Mode::Node, |_| {
            let mut select = sql.own("SELECT lower(name) FROM pragma_table_xinfo(?)")?;
            select.query_map([&name], |row| row.get(0))?.collect()
        });
        let columns: BTreeSet<String> = match columns {
            Ok(columns) => columns,
            Err(Failure::Machine(error)) => return Err(error),
            // A view can name a table that does not exist yet.
            Err(Failure::Rejected { .. } | Failure::TimeIsOver) => continue,
        };
        let is_random = |(stem, number): (&str, &str)| {
            number.parse().is_ok_and(|number: u64| number > LAST_COUNTED)
                && columns.contains(&format!("{stem}:{LAST_COUNTED}"))
        };
        if columns.iter().filter_map(|column| column.rsplit_once(':')).any(is_random) {
            found.insert(name);
        }
    }
    Ok(found)
}

/// Counts the parts of the schema in which an author has named something of the node. A rewritten part calls the node's functions.
fn own_names(sql: &Sql) -> rusqlite::Result<usize> {
    let authored = Authored::load(sql)?;
    let all = sql.texts(
        r"SELECT sql FROM sqlite_schema WHERE sql LIKE '%outrigger\_%' ESCAPE '\'
          AND sql NOT GLOB 'CREATE TABLE outrigger_definitions (*' AND sql NOT GLOB 'CREATE TABLE outrigger_rewritten_migrations (*'",
    )?;
    Ok(all.iter().filter(|stored| has_word(authored.text_of(stored), "outrigger_")).count())
}
