//! Finds what migrations lose although their SQL does not say so, and counts the rows that go on purpose.
//!
//! Foreign keys are off, so a row can go in only three ways: by a `DELETE`, by a `REPLACE`, or because the name of its table comes
//! to mean another table. Commands wait meanwhile, so a table is counted only when one of the last two is about to happen to it.
//!
//! Rows are judged after each migration, because the new rows of a later one would hide the loss. A name without a table, a trigger
//! and a uniqueness wait for the last migration, which may bring them back.
//!
//! All names of tables are in lower case.

use std::collections::BTreeMap;

use rusqlite::{OptionalExtension, Result};

use super::protections::Protections;
use crate::tables::sql::tokens::{Kind, code, tokens};
use crate::tables::sql::{Content, Intent, Intents, Sql, content_of, quoted};

/// With a line of these words and a name, a migration says that a loss is meant. A later migration can say it, too, because
/// the author may not edit one that has run in another cluster, where it has lost nothing.
const DROPS: &str = "-- outrigger: drops ";
/// So many losses are named in a refusal.
const MAX_SHOWN: usize = 10;

/// Follows the statements of the new migrations.
pub(super) struct Losses {
    may_replace: bool,
    /// Those that have begun. The last one runs.
    migrations: Vec<Begun>,
    books: Books,
    /// As they were at each open savepoint.
    saved: Vec<Books>,
}

struct Begun {
    name: String,
    /// The names in its lines [`DROPS`], each in its [`plain`] form.
    declared: Vec<String>,
}

/// Something that was there, and is gone.
#[derive(Clone)]
pub(super) struct Loss {
    /// Its place among the new ones.
    pub(super) migration: usize,
    /// For the line [`DROPS`].
    pub(super) name: String,
    /// Such as `the trigger audit of orders`.
    pub(super) what: String,
    pub(super) remedy: &'static str,
}

/// What a `ROLLBACK TO` takes back.
#[derive(Clone, Default)]
struct Books {
    /// For each table or view from before the running migration, the name that it had then. Other tables have nothing to lose.
    origins: BTreeMap<String, String>,
    /// What each name had before it could lose rows.
    former: BTreeMap<String, Former>,
    /// The rows of each table from which triggers delete, before the first of a series of such statements. SQLite does not count those.
    watched: BTreeMap<String, u64>,
    /// The rows that the running migration has deleted from its own tables. One of them may become the heir of a name.
    deleted_from_new: BTreeMap<String, u64>,
    /// The rows that each migration has deleted from each other table.
    deleted: BTreeMap<(usize, String), u64>,
    lost_rows: Vec<Loss>,
    protections: Protections,
}

#[derive(Clone)]
struct Former {
    migration: usize,
    rows: u64,
    /// Since then.
    deleted: u64,
    is_dropped: bool,
}

impl Losses {
    /// `may_replace`: a write may resolve a conflict by deleting another row.
    pub(super) fn new(may_replace: bool) -> Self {
        Self { may_replace, migrations: Vec::new(), books: Books::default(), saved: Vec::new() }
    }

    fn running(&self) -> usize {
        self.migrations.len() - 1
    }

    /// `text` is the part of the migration that runs.
    pub(super) fn begin_migration(&mut self, sql: &Sql, name: &str, text: &str) -> Result<()> {
        let comments = tokens(text).filter(|token| token.kind == Kind::Comment);
        let declared = comments.filter_map(|comment| comment.text.strip_prefix(DROPS)).map(plain);
        self.migrations.push(Begun { name: name.to_owned(), declared: declared.collect() });

        let names = "SELECT lower(name) FROM main.sqlite_schema WHERE type IN ('table', 'view') AND name NOT GLOB 'sqlite_*'";
        for name in sql.texts(names)? {
            self.books.origins.entry(name.clone()).or_insert(name);
        }
        Ok(())
    }

    /// Call it after a statement about a savepoint.
    pub(super) fn follow_savepoint(&mut self, sql: &Sql, is_rollback: bool) {
        self.saved.resize_with(sql.open_savepoints(), || self.books.clone());
        if let Some(saved) = self.saved.last().filter(|_| is_rollback) {
            self.books = saved.clone();
        }
    }

    /// Call it when a statement is prepared, and has not run yet.
    pub(super) fn before(&mut self, sql: &Sql, statement: &str, intents: &Intents) -> Result<()> {
        let (migration, books) = (self.running(), &mut self.books);
        if let Some(name) = dropped_protection(statement) {
            books.protections.release(&name);
        }

        for (table, &intent) in intents {
            if intent != Intent::DeleteInTrigger {
                books.end_watch(sql, migration, table)?;
            }
            match intent {
                Intent::Write if self.may_replace => books.expect_replace(sql, migration, table)?,
                Intent::Write | Intent::Delete => {}
                Intent::DeleteInTrigger => books.watch(sql, table)?,
                Intent::Alter => {
                    if let Some(new_name) = new_name(statement) {
                        books.vacate(sql, migration, table, Some(&new_name))?;
                    }
                }
                Intent::Drop => books.vacate(sql, migration, table, None)?,
            }
        }
        Ok(())
    }

    /// `changes` are the rows that the statement itself has changed, without those of its triggers.
    pub(super) fn after(&mut self, intents: &Intents, changes: u64) {
        for (table, _) in intents.iter().filter(|(_, intent)| **intent == Intent::Delete) {
            self.books.note_deleted(self.running(), table, changes);
        }
    }

    pub(super) fn end_migration(&mut self, sql: &Sql) -> Result<()> {
        let (migration, books) = (self.running(), &mut self.books);
        for table in books.watched.keys().cloned().collect::<Vec<_>>() {
            books.end_watch(sql, migration, &table)?;
        }
        for table in books.former.keys().cloned().collect::<Vec<_>>() {
            books.settle(sql, &table)?;
        }
        books.deleted_from_new.clear();
        Ok(())
    }

    /// Call it after the last migration. Returns why they are refused, if they are.
    pub(super) fn refusal(&self, sql: &Sql) -> Result<Option<String>> {
        let missing = self.books.protections.missing(sql)?;
        let is_declared = |loss: &&Loss| {
            let name = plain(&loss.name);
            self.migrations[loss.migration..].iter().any(|begun| begun.declared.contains(&name))
        };
        let describe = |Loss { migration, name, what, remedy }: &Loss| {
            format!(
                "the migration {} would lose {what}. {remedy}, or write the line `{DROPS}{name}` if you mean that.\n",
                self.migrations[*migration].name
            )
        };

        let losses = self.books.lost_rows.iter().chain(&missing).filter(|loss| !is_declared(loss));
        let lines: String = losses.take(MAX_SHOWN).map(describe).collect();
        let hint = "If another cluster has run the migration, write such a line into a new one";
        Ok((!lines.is_empty()).then(|| lines + hint))
    }

    /// Returns a sentence for each table that loses rows on purpose, in the order of the migrations.
    pub(super) fn removals(&self) -> Vec<String> {
        let Books { former, deleted, lost_rows, .. } = &self.books;
        let deleted = deleted.iter().map(|((migration, table), count)| {
            (*migration, format!("deletes {} of {table}", rows_in_words(*count)))
        });
        let declared =
            lost_rows.iter().map(|loss| (loss.migration, format!("drops {}", loss.what)));
        let dropped = former.iter().filter(|(_, former)| former.is_dropped && former.rows > 0);
        let dropped = dropped.map(|(table, Former { migration, rows, .. })| {
            (*migration, format!("drops the table {table} with {}", rows_in_words(*rows)))
        });

        let mut all: Vec<_> = deleted.chain(declared).chain(dropped).collect();
        all.sort_by_key(|(migration, _)| *migration);
        let sentence = |(migration, deed): (usize, String)| {
            format!("The migration {} {deed}.", self.migrations[migration].name)
        };
        all.into_iter().map(sentence).collect()
    }
}

impl Books {
    fn expect_replace(&mut self, sql: &Sql, migration: usize, table: &str) -> Result<()> {
        let is_old = self.origins.get(table).is_some_and(|origin| origin == table);
        if is_old && !self.former.contains_key(table) {
            self.remember(sql, migration, table, false)?;
        }
        Ok(())
    }

    fn remember(
        &mut self,
        sql: &Sql,
        migration: usize,
        table: &str,
        is_dropped: bool,
    ) -> Result<()> {
        let rows = count_rows(sql, table)?.unwrap_or(0);
        self.former.insert(table.to_owned(), Former { migration, rows, deleted: 0, is_dropped });
        Ok(())
    }

    /// A table or a view is about to give up its name: for a new one, or because it is dropped.
    fn vacate(
        &mut self,
        sql: &Sql,
        migration: usize,
        table: &str,
        new_name: Option<&str>,
    ) -> Result<()> {
        self.settle(sql, table)?;
        let origin = self.origins.remove(table);
        let deleted = self.deleted_from_new.remove(table).unwrap_or(0);

        // The new table of a rebuild takes the name of the old one.
        if let Some(name) = new_name.filter(|name| self.former.contains_key(*name)) {
            self.note_deleted(migration, name, deleted);
            return Ok(());
        }
        // The old table of a rebuild has made way under another name, and its heir answers for its rows.
        let Some(origin) = origin else { return Ok(()) };
        if origin != table && sql.db.table_exists(Some("main"), origin.as_str())? {
            return Ok(());
        }

        if let Some(name) = new_name {
            self.origins.insert(name.to_owned(), origin);
            self.protections.follow_rename(table, name);
        }
        self.protections.remember(sql, migration, table)?;
        self.remember(sql, migration, table, new_name.is_none())
    }

    /// Compares a table with what its name had before, if the name has a table now.
    fn settle(&mut self, sql: &Sql, table: &str) -> Result<()> {
        let Some(&Former { migration, rows, deleted, .. }) = self.former.get(table) else {
            return Ok(());
        };
        let Some(now) = count_rows(sql, table)? else { return Ok(()) };
        self.former.remove(table);
        self.origins.insert(table.to_owned(), table.to_owned());

        let lost = rows.saturating_sub(deleted + now);
        if lost > 0 {
            self.lost_rows.push(Loss {
                migration,
                name: table.to_owned(),
                what: format!("{lost} of the {} of {table}", rows_in_words(rows)),
                remedy: "Keep them",
            });
        }
        Ok(())
    }

    fn watch(&mut self, sql: &Sql, table: &str) -> Result<()> {
        if !self.watched.contains_key(table) {
            self.watched.insert(table.to_owned(), count_rows(sql, table)?.unwrap_or(0));
        }
        Ok(())
    }

    fn end_watch(&mut self, sql: &Sql, migration: usize, table: &str) -> Result<()> {
        if let Some(before) = self.watched.remove(table) {
            let now = count_rows(sql, table)?.unwrap_or(0);
            self.note_deleted(migration, table, before.saturating_sub(now));
        }
        Ok(())
    }

    fn note_deleted(&mut self, migration: usize, table: &str, count: u64) {
        if count == 0 {
            return;
        }
        let owner = self.former.get_key_value(table).map(|(name, _)| name);
        let Some(owner) = owner.or_else(|| self.origins.get(table)).cloned() else {
            *self.deleted_from_new.entry(table.to_owned()).or_default() += count;
            return;
        };

        if let Some(former) = self.former.get_mut(&owner) {
            former.deleted += count;
        }
        *self.deleted.entry((migration, owner)).or_default() += count;
    }
}

/// `None`: there is no such table, or it is a search without texts of its own.
fn count_rows(sql: &Sql, table: &str) -> Result<Option<u64>> {
    let find = "SELECT rootpage = 0, sql FROM main.sqlite_schema WHERE type = 'table' AND name = ? COLLATE NOCASE";
    let found: Option<(bool, String)> =
        sql.own(find)?.query_one([table], |row| row.try_into()).optional()?;
    match found {
        Some((false, _)) => {
            let count = format!("SELECT count(*) FROM main.{}", quoted(table));
            sql.db.query_one(&count, [], |row| row.get(0).map(i64::cast_unsigned)).map(Some)
        }
        // FTS5 itself would read each text.
        Some((true, create)) if content_of(&create) == Content::Own => {
            count_rows(sql, &format!("{table}_content"))
        }
        Some((true, _)) | None => Ok(None),
    }
}

pub(super) fn rows_in_words(count: u64) -> String {
    if count == 1 { "1 row".to_owned() } else { format!("{count} rows") }
}

/// Returns a name without what authors and tools write in different ways.
fn plain(name: &str) -> String {
    let is_kept = |letter: &char| !letter.is_whitespace() && !"\"'`[];".contains(*letter);
    name.to_ascii_lowercase().chars().filter(is_kept).collect()
}

/// Returns the name after `RENAME TO`.
fn new_name(statement: &str) -> Option<String> {
    let words: Vec<_> = code(statement).collect();
    let found =
        words.array_windows().find(|[one, next, _]| one.is(&["RENAME"]) && next.is(&["TO"]));
    found.map(|[.., name]| name.unquoted().to_ascii_lowercase())
}

/// Returns the name that a `DROP TRIGGER` or a `DROP INDEX` has. SQLite does not tell it if the object has gone with its table.
fn dropped_protection(statement: &str) -> Option<String> {
    let mut words = code(statement);
    let is_drop = words.next()?.is(&["DROP"]) && words.next()?.is(&["TRIGGER", "INDEX"]);
    let name = is_drop.then(|| words.filter(|word| !word.is(&[";"])).last())??;
    Some(name.unquoted().to_owned())
}
