//! Keeps the views and triggers up to date with what they name. SQLite cannot change their text, so they are created again.

use std::collections::{BTreeMap, BTreeSet};

use super::{Rewriter, Unwritten, key, lines_in};
use crate::tables::schema::migrations::authored::Object;
use crate::tables::schema::migrations::unusable;
use crate::tables::sql::amounts::{Definition, Head, ObjectKind, Refusal, is_of_rows, names_in};
use crate::tables::sql::quoted;
use crate::tables::sql::tokens::{begins, code};

/// The new text of some views and triggers, by their positions among all.
type Texts = BTreeMap<usize, String>;

/// Whether a statement can read a view or fire a trigger. The empty one stands for the end of a migration.
fn uses_code(statement: &str) -> bool {
    let is_copy =
        |head: Head| head.kind == ObjectKind::Table && begins(&statement[head.span.end..], &["AS"]);
    statement.is_empty() || is_of_rows(statement) || Head::of(statement).is_some_and(is_copy)
}

impl Rewriter<'_> {
    /// Returns the statements that have to run before this one.
    pub(crate) fn before(&mut self, statement: &str) -> Result<String, Unwritten> {
        if !self.has_amounts {
            return Ok(String::new());
        } else if uses_code(statement) {
            return self.rewrite_dependents();
        }

        let edits_code = begins(statement, &["ALTER"])
            && code(statement).any(|word| word.is(&["RENAME", "DROP"]));
        match Head::of(statement).filter(|_| edits_code) {
            Some(head) => Ok(self.restore_dependents(&head.name)?),
            None => Ok(String::new()),
        }
    }

    /// SQLite checks all views and triggers when it renames or drops something, and edits those that name it. It has to do
    /// both with the author's texts, because a rewritten text has a list of columns for each `*`.
    fn restore_dependents(&mut self, table: &str) -> rusqlite::Result<String> {
        self.changed.insert(table.to_ascii_lowercase());
        let objects = Object::code(self.sql)?;

        let mut texts = Texts::new();
        for at in self.dependents(&objects, self.changed.clone()) {
            let Object { name, stored, .. } = &objects[at];
            texts.insert(at, self.authored.text_of(stored).to_owned());
            self.changed.insert(name.to_ascii_lowercase());
        }
        Ok(replacement(objects, texts))
    }

    fn rewrite_dependents(&mut self) -> Result<String, Unwritten> {
        let changed = std::mem::take(&mut self.changed);
        if changed.is_empty() {
            return Ok(String::new());
        }
        let objects = Object::code(self.sql)?;
        let dependents = self.dependents(&objects, changed);

        // A view can name a later one, whose columns then get other types. Each round settles at least one more view.
        let mut texts = Texts::new();
        let mut refusals = Vec::new();
        for _ in 0..=dependents.len() {
            let known = texts.clone();
            refusals.clear();
            for &at in &dependents {
                match self.exact_text(&objects[at])? {
                    Ok(text) => drop(texts.insert(at, text)),
                    Err(refusal) => refusals.push((at, refusal)),
                }
            }
            if texts == known {
                break;
            }
        }

        for (at, refusal) in refusals {
            self.postpone(&objects[at], &refusal)?;
            texts.remove(&at);
        }
        Ok(replacement(objects, texts))
    }

    /// Returns the positions of the views and triggers that name something changed, also through other views.
    fn dependents(&mut self, objects: &[Object], mut changed: BTreeSet<String>) -> BTreeSet<usize> {
        let mut found = BTreeSet::new();
        loop {
            let known = found.len();
            for (at, Object { kind, table, stored, .. }) in objects.iter().enumerate() {
                // A rewritten text has all the names of the author's text.
                if !self.names.contains_key(stored) {
                    self.names.insert(stored.clone(), names_in(stored));
                }
                if !self.names[stored].is_disjoint(&changed) {
                    found.insert(at);
                    changed.extend((*kind == ObjectKind::View).then(|| table.clone()));
                }
            }
            if found.len() == known {
                found.retain(|at| !self.old.contains(&key(objects[*at].kind, &objects[*at].name)));
                return found;
            }
        }
    }

    fn exact_text(&mut self, object: &Object) -> rusqlite::Result<Result<String, Refusal>> {
        let written = self.authored.text_of(&object.stored).to_owned();
        let Definition { text, refusal, .. } = self.rewrite(&written)?;
        if let Some(refusal) = refusal {
            return Ok(Err(refusal));
        }

        let text = text.unwrap_or_else(|| written.clone());
        if object.kind == ObjectKind::View {
            self.catalog()?.declare_view(&object.name, &text);
        }
        self.authored.note(text.clone(), written);
        Ok(Ok(text))
    }

    /// Lets a view or a trigger wait if it lacks a table or a column, because nothing can use it then. Otherwise the refusal counts.
    fn postpone(&mut self, object: &Object, refusal: &Refusal) -> Result<(), Unwritten> {
        self.catalog = None;
        if unusable::is_unusable(self.sql, object)? {
            self.changed.insert(object.name.to_ascii_lowercase());
            return Ok(());
        }

        let what = format!("the {} {}", object.kind.word(), object.name);
        let written = self.authored.text_of(&object.stored);
        let before = &written[..written.floor_char_boundary(refusal.at)];
        let place = match self.lines.get(&key(object.kind, &object.name)) {
            Some(line) => format!("in line {}, in {what}", line + lines_in(before)),
            None => format!("it changes a column of {what}, and there"),
        };
        Err(Unwritten::Refused(format!("{place}, {}", refusal.text)))
    }
}

/// Returns the statements that give some objects their new texts.
///
/// A view takes its triggers with it. And all triggers of a table are created again, because their order decides which fires first.
fn replacement(mut objects: Vec<Object>, texts: Texts) -> String {
    let mut replaced = Vec::new();
    for (at, text) in texts {
        if objects[at].stored != text {
            objects[at].stored = text;
            replaced.push(at);
        }
    }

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
