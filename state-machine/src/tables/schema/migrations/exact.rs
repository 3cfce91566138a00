//! Passes the statements of new migrations through the [rules for amounts](crate::tables::sql::amounts). Only the leader does that.
//!
//! A table or an index is rewritten once, because its rows depend on its text. A view or a trigger is created as it is written,
//! since it may name a table that comes later. It is [rewritten](dependents) before a statement can use it, and again whenever something
//! that it names has changed, because a column may have become an amount.
//!
//! What an earlier release has created stays as it is, because stored answers never change.

mod dependents;

use std::collections::{BTreeMap, BTreeSet};

use rusqlite::OptionalExtension;

use super::authored::{Authored, Object};
use super::foreign;
use crate::tables::sql::amounts::{
    Catalog, Definition, Head, ObjectKind, Refusal, is_of_rows, makes_amounts,
    may_need_exact_index, names_in, with_exact_types,
};
use crate::tables::sql::tokens::{begins, statements, whole_tokens};
use crate::tables::sql::{Failure, Mode, Sql, rejected};

/// Why a migration is not rewritten.
pub(super) enum Unwritten {
    /// With the line, the object, the expression, and what to write instead.
    Refused(String),
    Machine(rusqlite::Error),
}

impl From<rusqlite::Error> for Unwritten {
    fn from(error: rusqlite::Error) -> Self {
        Self::Machine(error)
    }
}

impl From<Unwritten> for Failure {
    fn from(why: Unwritten) -> Self {
        match why {
            Unwritten::Refused(reason) => rejected(reason),
            Unwritten::Machine(error) => Self::Machine(error),
        }
    }
}

/// A view or a trigger, by its name in lower case.
type Key = (ObjectKind, String);

fn key(kind: ObjectKind, name: &str) -> Key {
    (kind, name.to_ascii_lowercase())
}

fn lines_in(text: &str) -> usize {
    text.matches('\n').count()
}

/// One statement between its rewriting and its end.
#[derive(Default)]
pub(super) struct Planned {
    /// What runs in its place.
    pub(super) script: Option<String>,
    /// The statement with the types of amounts.
    written: Option<String>,
    /// For an `ALTER TABLE`: see [`Authored::around`].
    around: Vec<Object>,
    /// Whether it creates a table or an index with a changed text.
    creates: bool,
}

/// Follows the schema through all new migrations.
pub(super) struct Rewriter<'a> {
    sql: &'a Sql,
    authored: Authored,
    /// Whether the schema has had an amount, or a cast that makes one. Until then, nothing is parsed.
    has_amounts: bool,
    /// The views and triggers that an earlier release has stored in a form which the rules would change.
    old: BTreeSet<Key>,
    /// The names that have got another meaning since the views and triggers were last rewritten.
    changed: BTreeSet<String>,
    /// For each view and trigger of the running migration, the line of its name.
    lines: BTreeMap<Key, usize>,
    /// The names in each text of a view or a trigger.
    names: BTreeMap<String, BTreeSet<String>>,
    /// Whether a column has had the type `NUMERIC`, which no earlier release could run as it is meant.
    pub(super) has_exact_types: bool,
    /// `None` after a change of the schema that it has not followed.
    catalog: Option<Catalog>,
}

impl<'a> Rewriter<'a> {
    pub(super) fn new(sql: &'a Sql) -> rusqlite::Result<Self> {
        let has_amounts = Object::all(sql)?.iter().any(|object| makes_amounts(&object.stored));
        let mut rewriter = Self {
            sql,
            authored: Authored::load(sql)?,
            has_amounts,
            old: BTreeSet::new(),
            changed: BTreeSet::new(),
            lines: BTreeMap::new(),
            names: BTreeMap::new(),
            has_exact_types: false,
            catalog: None,
        };

        for object in &Object::code(sql)? {
            if has_amounts && !rewriter.authored.is_rewritten(object) {
                let Definition { text, refusal, .. } = rewriter.rewrite(&object.stored)?;
                if text.is_some() || refusal.is_some() {
                    rewriter.old.insert(key(object.kind, &object.name));
                }
            }
        }
        Ok(rewriter)
    }

    fn catalog(&mut self) -> rusqlite::Result<&mut Catalog> {
        let catalog = self.catalog.take().map_or_else(|| Catalog::of(self.sql), Ok)?;
        Ok(self.catalog.insert(catalog))
    }

    /// For a text that SQLite has accepted.
    fn rewrite(&mut self, text: &str) -> rusqlite::Result<Definition> {
        let sql = self.sql;
        let catalog = self.catalog()?;
        if catalog.concerns(sql, text)? { catalog.rewrite(text) } else { Ok(Definition::default()) }
    }

    /// Whether SQLite can prepare a statement. If not, the statement runs as it is, and fails with SQLite's own error.
    fn accepts(&self, statement: &str) -> rusqlite::Result<bool> {
        self.sql.guard().is_of_rows = is_of_rows(statement);
        match self.sql.guarded(Mode::Migration, |db| db.prepare(statement).map(drop)) {
            // With an unknown name in double quotes, it gets a second try, in which that name is a text.
            Err(Failure::Rejected { detail, .. }) => {
                Ok(foreign::quoted_text(&detail).is_some() || may_need_exact_index(&detail))
            }
            Ok(()) | Err(Failure::TimeIsOver) => Ok(true),
            Err(Failure::Machine(error)) => Err(error),
        }
    }

    /// Call it after [`Self::before`] for a statement that begins in this line, and [`Self::note`] when it has run.
    pub(super) fn plan(&mut self, statement: &str, line: usize) -> Result<Planned, Unwritten> {
        self.has_amounts |= makes_amounts(statement);
        let head = Head::of(statement);
        if let Some(head) = head.as_ref().filter(|head| head.kind.is_code()) {
            let line = line + lines_in(&statement[..head.span.start]);
            self.lines.insert(key(head.kind, &head.name), line);
            return Ok(Planned::default());
        } else if !self.has_amounts || begins(statement, &["DROP"]) {
            return Ok(Planned::default());
        }

        let refuse = |text: &str, refusal: Refusal| {
            let object =
                head.as_ref().map(|head| format!(", in the {} {}", head.kind.word(), head.name));
            let line = line + lines_in(&text[..text.floor_char_boundary(refusal.at)]);
            Unwritten::Refused(format!(
                "in line {line}{}, {}",
                object.unwrap_or_default(),
                refusal.text
            ))
        };
        let typed = with_exact_types(self.sql, statement).map_err(|why| refuse(statement, why))?;
        let written = typed.as_deref().unwrap_or(statement);
        self.has_exact_types |= typed.is_some();

        let sql = self.sql;
        let is_concerned = self.catalog()?.concerns(sql, written)? && self.accepts(written)?;
        let definition =
            if is_concerned { self.catalog()?.rewrite(written)? } else { Definition::default() };
        if let Some(refusal) = definition.refusal {
            return Err(refuse(written, refusal));
        }

        let is_rewritten = definition.text.is_some();
        let mut planned =
            Planned { script: definition.text.or(typed.clone()), ..Planned::default() };
        match &head {
            Some(head) if begins(statement, &["ALTER"]) => {
                planned.around = self.authored.around(sql, &head.name, is_rewritten)?;
            }
            Some(head) => {
                let is_copy = begins(&statement[head.span.end..], &["AS"]);
                planned.creates = is_rewritten && !is_copy && self.stored(head)?.is_none();
            }
            None => {}
        }
        Ok(Planned { written: typed, ..planned })
    }

    fn stored(&self, head: &Head) -> rusqlite::Result<Option<String>> {
        let select =
            "SELECT sql FROM main.sqlite_schema WHERE type = ? AND name = ? COLLATE NOCASE";
        self.sql.own(select)?.query_one([head.kind.word(), &head.name], |row| row.get(0)).optional()
    }

    /// Call it when the statement has run.
    pub(super) fn note(&mut self, statement: &str, planned: &Planned) -> rusqlite::Result<()> {
        if begins(statement, &["ROLLBACK"]) {
            self.catalog = None;
            self.changed.extend(Object::all(self.sql)?.into_iter().map(|object| object.table));
        }
        let written = planned.written.as_deref().unwrap_or(statement);
        let Some(head) = Head::of(written) else { return Ok(()) };
        self.follow(written, &head)?;

        if !planned.around.is_empty() {
            self.authored.follow_alter(self.sql, written, &planned.around)?;
        } else if planned.creates
            && let Some(stored) = self.stored(&head)?
            && let Some(stored_head) = Head::of(&stored)
        {
            // SQLite keeps the text from the name on, after words of its own.
            let rest = written[head.span.start..].trim_end_matches(';').trim_end();
            let written = [&stored[..stored_head.span.start], rest].concat();
            self.authored.note(stored, written);
        }
        Ok(())
    }

    /// Notes which names a statement has given another meaning.
    fn follow(&mut self, statement: &str, head: &Head) -> rusqlite::Result<()> {
        let mut rest = whole_tokens(&statement[head.span.end..]).filter(|token| !token.is(&[";"]));
        let mut catalog = self.catalog.take();
        self.changed.insert(head.name.to_ascii_lowercase());

        let other = if begins(statement, &["DROP"]) {
            self.forget_dropped()?;
            None
        } else if begins(statement, &["ALTER"]) {
            // It may be the new name.
            rest.last()
        } else if head.kind == ObjectKind::Index {
            // The `ON CONFLICT` of a trigger has to follow the indexes of this table.
            rest.nth(1)
        } else {
            // To read the whole schema again after each new table would take long.
            catalog.iter_mut().try_for_each(|catalog| catalog.add(self.sql, Some(&head.name)))?;
            self.catalog = catalog;
            None
        };
        self.changed.extend(other.map_or_default(|name| names_in(name.text)));
        Ok(())
    }

    /// The rules go by names alone, so a temporary table or view must not hide one that has to do with amounts.
    pub(super) fn check_temporary(&self, statement: &str, line: usize) -> Result<(), Unwritten> {
        let hidden = "SELECT own.name FROM sqlite_temp_schema own CROSS JOIN main.sqlite_schema other \
                      WHERE own.type IN ('table', 'view') AND other.type IN ('table', 'view') AND own.name = other.name COLLATE NOCASE \
                      AND (other.type = 'view' OR own.sql || other.sql LIKE '%decimal%')";
        if !self.has_amounts || Head::of(statement).is_none() {
            return Ok(());
        }
        self.sql.texts(hidden)?.first().map_or(Ok(()), |name| {
            Err(Unwritten::Refused(format!(
                "in line {line}, a temporary {name} hides another one, so its amounts are not certain. Give it a name of its own"
            )))
        })
    }

    /// A view or a trigger that is created again is no longer old. A table takes its triggers with it.
    fn forget_dropped(&mut self) -> rusqlite::Result<()> {
        if !self.old.is_empty() {
            let all = Object::all(self.sql)?;
            let left: BTreeSet<_> =
                all.iter().map(|object| key(object.kind, &object.name)).collect();
            self.old.retain(|old| left.contains(old));
        }
        Ok(())
    }

    /// Call it at the end of a migration. Returns the author's texts that the tables lack.
    pub(super) fn end_migration(&mut self) -> rusqlite::Result<BTreeMap<String, String>> {
        self.lines.clear();
        self.catalog = None;
        if self.has_amounts { self.authored.unsaved(self.sql) } else { Ok(BTreeMap::new()) }
    }
}

/// For the connection of a test: lets `run` execute the exact form of a statement that changes the schema.
pub(crate) fn run_alone(
    sql: &Sql,
    statement: &str,
    run: impl Fn(&str) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let run_all = |script: &str| statements(script).try_for_each(&run);
    let mut rewriter = Rewriter::new(sql).map_err(Failure::Machine)?;
    run_all(&rewriter.before(statement)?)?;
    let planned = rewriter.plan(statement, 1)?;
    planned.script.as_deref().map_or_else(|| run(statement), run_all)?;
    sql.guarded(Mode::Node, |_| rewriter.note(statement, &planned))?;
    run_all(&rewriter.before("")?)?;

    let definitions = rewriter.end_migration().map_err(Failure::Machine)?;
    if definitions.is_empty() {
        return Ok(());
    }
    Authored::save_definitions(sql, &definitions).map_err(Failure::Machine)
}
