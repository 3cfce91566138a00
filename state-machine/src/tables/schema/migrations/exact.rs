//! Passes the statements of new migrations through the [rules for amounts](crate::tables::sql::amounts). Only the leader does that.
//!
//! A table or an index is rewritten once, because its rows depend on its text. A view or a trigger is created as it is written,
//! since it may name a table that comes later. It is rewritten before a statement can use it, and again whenever something
//! that it names has changed, because a column may have become an amount.
//!
//! What an earlier release has created stays as it is, because stored answers never change.

use std::collections::{BTreeMap, BTreeSet};

use rusqlite::OptionalExtension;

use super::authored::{Authored, Object};
use super::{foreign, unusable};
use crate::tables::sql::amounts::{
    Catalog, Definition, Head, ObjectKind, Refusal, is_of_rows, makes_amounts,
    may_need_exact_index, names_in, with_exact_types,
};
use crate::tables::sql::tokens::{begins, statements, whole_tokens};
use crate::tables::sql::{Failure, Mode, Sql, quoted, rejected};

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
    /// `None` after a change of the schema.
    catalog: Option<Catalog>,
}

impl<'a> Rewriter<'a> {
    pub(super) fn new(sql: &'a Sql) -> rusqlite::Result<Self> {
        let objects = Object::all(sql)?;
        let mut rewriter = Self {
            sql,
            authored: Authored::load(sql)?,
            has_amounts: objects.iter().any(|object| makes_amounts(&object.stored)),
            old: BTreeSet::new(),
            changed: BTreeSet::new(),
            lines: BTreeMap::new(),
            catalog: None,
        };

        for object in objects.iter().filter(|object| object.is_code()) {
            if rewriter.has_amounts && !rewriter.authored.is_rewritten(object) {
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

    /// Call it before a statement that begins in this line runs, and [`Self::note`] afterwards.
    pub(super) fn plan(&mut self, statement: &str, line: usize) -> Result<Planned, Unwritten> {
        self.has_amounts |= makes_amounts(statement);
        let head = Head::of(statement);
        if let Some(head) = head.as_ref().filter(|head| head.is_code()) {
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
        self.catalog = None;
        self.changed.insert(head.name.to_ascii_lowercase());

        if begins(statement, &["DROP"]) {
            self.forget_dropped()?;
        } else if begins(statement, &["ALTER"]) {
            // Its last word may be the new name.
            let last = whole_tokens(statement).filter(|token| !token.is(&[";"])).last();
            self.changed.extend(last.map_or_default(|name| names_in(name.text)));
        }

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

    /// Returns the statements that bring the views and triggers up to date. Run them before a statement can use one.
    pub(super) fn refresh(&mut self) -> Result<String, Unwritten> {
        let changed = std::mem::take(&mut self.changed);
        if changed.is_empty() || !self.has_amounts {
            return Ok(String::new());
        }
        let mut objects = Object::all(self.sql)?;
        objects.retain(Object::is_code);

        let mut replaced = BTreeSet::new();
        for at in self.dependents(&objects, changed) {
            let object = &objects[at];
            if let Some(text) = self.new_text(object)?.filter(|text| *text != object.stored) {
                objects[at].stored = text;
                replaced.insert(at);
            }
        }
        self.catalog = None;
        Ok(replacement(&objects, &replaced))
    }

    /// Returns the positions of the views and triggers that name something changed, each after the views that it names.
    fn dependents(&self, objects: &[Object], mut changed: BTreeSet<String>) -> Vec<usize> {
        let names_of = |object: &Object| names_in(self.authored.text_of(&object.stored));
        let mut waiting: Vec<_> = objects.iter().map(names_of).enumerate().collect();
        let mut views: BTreeSet<_> =
            objects.iter().filter(|it| it.kind == ObjectKind::View).map(|it| &it.table).collect();

        let mut found = Vec::new();
        while !waiting.is_empty() {
            let is_ready = |(at, names): &(usize, BTreeSet<String>)| {
                let object = &objects[*at];
                let is_own = |name| object.kind == ObjectKind::View && name == &object.table;
                !names.iter().any(|name| views.contains(name) && !is_own(name))
            };
            // A column can have the name of a view, so there can seem to be a cycle.
            let (at, names) = waiting.remove(waiting.iter().position(is_ready).unwrap_or(0));
            let object = &objects[at];

            let is_dependent = !names.is_disjoint(&changed);
            if object.kind == ObjectKind::View {
                views.remove(&object.table);
                changed.extend(is_dependent.then(|| object.table.clone()));
            }
            if is_dependent && !self.old.contains(&key(object.kind, &object.name)) {
                found.push(at);
            }
        }
        found
    }

    /// Returns `None` for a view or a trigger that has to wait for a table or a column.
    fn new_text(&mut self, object: &Object) -> Result<Option<String>, Unwritten> {
        let written = self.authored.text_of(&object.stored).to_owned();
        let Definition { text, refusal, .. } = self.rewrite(&written)?;

        if let Some(refusal) = refusal {
            if unusable::all(self.sql)?.iter().any(|unusable| unusable.is_of(&object.name)) {
                self.changed.insert(object.name.to_ascii_lowercase());
                return Ok(None);
            }
            let what = format!("the {} {}", object.kind.word(), object.name);
            let before = &written[..written.floor_char_boundary(refusal.at)];
            let place = match self.lines.get(&key(object.kind, &object.name)) {
                Some(line) => format!("in line {}, in {what}", line + lines_in(before)),
                None => format!("it changes a column of {what}, and there"),
            };
            return Err(Unwritten::Refused(format!("{place}, {}", refusal.text)));
        }

        let stored = text.unwrap_or_else(|| written.clone());
        if object.kind == ObjectKind::View {
            self.catalog()?.declare_view(&object.name, &stored);
        }
        self.authored.note(stored.clone(), written);
        Ok(Some(stored))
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
    let planned = rewriter.plan(statement, 1)?;
    planned.script.as_deref().map_or_else(|| run(statement), run_all)?;
    sql.guarded(Mode::Node, |_| rewriter.note(statement, &planned))?;
    run_all(&rewriter.refresh()?)?;

    let definitions = rewriter.end_migration().map_err(Failure::Machine)?;
    if definitions.is_empty() {
        return Ok(());
    }
    Authored::save_definitions(sql, &definitions).map_err(Failure::Machine)
}

/// Whether a statement can read a view or fire a trigger. The empty one stands for the end of a migration.
pub(super) fn uses_code(statement: &str) -> bool {
    let is_copy =
        |head: Head| head.kind == ObjectKind::Table && begins(&statement[head.span.end..], &["AS"]);
    statement.is_empty() || is_of_rows(statement) || Head::of(statement).is_some_and(is_copy)
}

/// Returns the statements that give the objects at these positions their new text.
///
/// A view takes its triggers with it. And all triggers of a table are created again, because their order decides which fires first.
fn replacement(objects: &[Object], replaced: &BTreeSet<usize>) -> String {
    let tables: BTreeSet<_> = replaced.iter().map(|at| &objects[*at].table).collect();
    let is_trigger = |object: &&Object| object.kind == ObjectKind::Trigger;
    let triggers =
        objects.iter().filter(is_trigger).filter(|trigger| tables.contains(&trigger.table));
    let views = replaced.iter().map(|at| &objects[*at]).filter(|object| !is_trigger(object));
    let database = |object: &Object| if object.is_temporary { "temp." } else { "main." };

    let dropped = triggers.clone().chain(views.clone()).map(|object| {
        let kind = object.kind.word().to_ascii_uppercase();
        format!("DROP {kind} {}{};\n", database(object), quoted(&object.name))
    });
    let created = views.chain(triggers).map(|object| {
        let name_at = Head::of(&object.stored).map_or(0, |head| head.span.start);
        let (create, rest) = object.stored.split_at(name_at);
        // The text of a view can end with a comment.
        format!("{create}{}{rest}\n;\n", database(object))
    });
    dropped.chain(created).collect()
}
