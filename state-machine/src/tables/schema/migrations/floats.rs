//! Finds the views, triggers, indexes and tables in which SQLite computes an amount with floats.
//!
//! Only a migration that has run as it is written can have left one, as under an earlier release. The node changes none of them
//! by itself, because stored answers never change. But the next version that brings a migration has to create them again.

use std::fmt;

use rusqlite::Result;

use super::authored::{Authored, Object};
use super::losses::rows_in_words;
use crate::tables::sql::amounts::{Catalog, Definition, ObjectKind, has_part, numeric_columns};
use crate::tables::sql::{Failure, Mode, Sql, has_word, quoted};

/// Something of the schema that computes an amount with floats.
pub(crate) struct Inexact {
    object: Object,
    exact: Definition,
}

impl fmt::Display for Inexact {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, "the {} {}", self.object.kind.word(), self.object.name)
    }
}

impl Inexact {
    pub(crate) fn all(sql: &Sql) -> Result<Vec<Self>> {
        let authored = Authored::load(sql)?;
        let mut catalog = Catalog::of(sql)?;
        let mut objects = Object::all(sql)?;
        // A table comes last, because the catalog then knows less about its columns.
        objects.sort_by_key(|object| object.kind == ObjectKind::Table);

        // A table can be rewritten in part, if it has got a column since.
        objects.retain(|object| object.kind == ObjectKind::Table || !authored.is_rewritten(object));

        let mut found = Vec::new();
        for object in objects {
            let written = authored.text_of(&object.stored);
            if catalog.concerns(sql, written)? {
                let exact = catalog.rewrite(written)?;
                if exact.floats.iter().any(|part| has_part(&object.stored, part)) {
                    found.push(Self { object, exact });
                }
            }
        }
        Ok(found)
    }

    /// Returns the sentences for `status`, unless there is nothing to say.
    pub(crate) fn warning(sql: &Sql) -> Result<Option<String>> {
        let inexact: Vec<_> = Self::all(sql)?.iter().map(Self::to_string).collect();
        let mut columns = Vec::new();
        for Object { name, stored, .. } in Object::all(sql)? {
            columns
                .extend(numeric_columns(&stored).iter().map(|column| format!("{name}.{column}")));
        }

        let of_objects = (!inexact.is_empty()).then(|| {
            format!(
                "an earlier release has created {}, where SQLite computes an amount with floats. \
                 The next version with a migration must create that again, and its dry run prints the SQL.",
                inexact.join(", ")
            )
        });
        let of_columns = (!columns.is_empty()).then(|| {
            format!(
                "the type NUMERIC of {} is that of an earlier release, and keeps floats until a migration rebuilds the table.",
                columns.join(", ")
            )
        });
        Ok(of_objects
            .into_iter()
            .chain(of_columns)
            .reduce(|first, second| first + " Also, " + &second))
    }

    /// Returns a sentence for each of its values that would change if it were exact, such as `12 values of fees.amount`.
    pub(super) fn changes(&self, sql: &Sql) -> Result<Vec<String>> {
        let name = &self.object.name;
        let mut changes = Vec::new();
        for (column, exact) in &self.exact.values {
            let select = match column {
                Some(column) => format!(
                    "SELECT count(*) FROM {} WHERE {} IS NOT ({exact})",
                    quoted(name),
                    quoted(column)
                ),
                None => changed_rows_of_view(sql, name, exact)?,
            };
            let count = match sql
                .guarded(Mode::Node, |db| db.query_one(&select, [], |row| row.get::<_, i64>(0)))
            {
                Ok(count) => count.cast_unsigned(),
                Err(Failure::Machine(error)) => return Err(error),
                // The exact form fails at a text that is no number, and the migration will say so.
                Err(Failure::Rejected { .. } | Failure::TimeIsOver) => continue,
            };
            changes.push(match column {
                Some(column) => format!("{name}.{column} in {}", rows_in_words(count)),
                None => format!("{} of the view {name}", rows_in_words(count)),
            });
        }
        Ok(changes)
    }

    /// Returns a migration that creates all of these again, with the texts of their author.
    pub(super) fn repair(sql: &Sql, all: &[Self]) -> Result<String> {
        let authored = Authored::load(sql)?;
        let objects = Object::all(sql)?;
        let create = |object: &Object| {
            let text = authored.text_of(&object.stored);
            let ends_in_comment = text.lines().next_back().is_some_and(|last| last.contains("--"));
            format!("{text}{};\n", if ends_in_comment { "\n" } else { "" })
        };
        let has_rows =
            |object: &Object| matches!(object.kind, ObjectKind::Table | ObjectKind::View);
        let comes_with_table = |object: &Object| {
            !has_rows(object)
                && all.iter().any(|it| has_rows(&it.object) && it.object.table == object.table)
        };

        let mut script = String::new();
        for Self { object, exact } in all {
            if let Some(refusal) = &exact.refusal {
                script.extend(["-- First correct ", &object.name, ": ", &refusal.text, "\n"]);
            }
        }
        for Self { object, .. } in all.iter().filter(|it| !comes_with_table(&it.object)) {
            if object.kind == ObjectKind::Table {
                script += &rebuild(sql, object, &create(object))?;
            } else {
                let kind = object.kind.word().to_ascii_uppercase();
                script.extend(["DROP ", &kind, " ", &quoted(&object.name), ";\n", &create(object)]);
            }
            let parts = objects.iter().filter(|part| !has_rows(part) && part.table == object.table);
            script.extend(parts.filter(|_| has_rows(object)).map(create));
        }
        Ok(script)
    }

    pub(super) fn is_like(&self, other: &Self) -> bool {
        self.object.kind == other.object.kind && self.object.name == other.object.name
    }
}

/// Returns a query that counts the rows of a view which the `exact` query lacks. It compares numbers by their values.
fn changed_rows_of_view(sql: &Sql, view: &str, exact: &str) -> Result<String> {
    let count = "SELECT count(*) FROM pragma_table_info(?)";
    // A view that does not work has no columns, and its query then fails, too.
    let count: i64 = sql.own(count)?.query_one([view], |row| row.get(0)).unwrap_or(0);
    let names: Vec<_> = (0..count).map(|number| format!("c{number}")).collect();
    let values = names.iter().map(|name| format!("CAST({name} AS TEXT) COLLATE decimal_or_text"));

    let names = names.join(", ");
    let values = values.collect::<Vec<_>>().join(", ");
    Ok(format!(
        "WITH \"old rows\"({names}) AS (SELECT * FROM {}), \"new rows\"({names}) AS ({exact}) \
         SELECT count(*) FROM (SELECT {values} FROM \"old rows\" EXCEPT SELECT {values} FROM \"new rows\")",
        quoted(view)
    ))
}

/// Returns the statements that move the rows of a table into a new one with its name. They keep each rowid, and the counter.
fn rebuild(sql: &Sql, table: &Object, create: &str) -> Result<String> {
    let columns = r#"SELECT group_concat(printf('"%w"', name), ', ') || iif(
                         (SELECT wr FROM pragma_table_list(?1)) OR sum(pk > 0) = 1 AND sum(pk AND upper(type) = 'INTEGER'), '', ', _rowid_')
                     FROM pragma_table_info(?1)"#;
    let columns: String = sql.own(columns)?.query_one([&table.name], |row| row.get(0))?;
    let old_name = format!("{}_meanwhile", table.name);
    let [name, old] = [&table.name, &old_name].map(|name| quoted(name));

    let [save_counter, restore_counter] = if has_word(&table.stored, "autoincrement") {
        let [name, old] = [&table.name, &old_name].map(|name| name.replace('\'', "''"));
        [(&old, &name), (&name, &old)].map(|(to, from)| {
            format!("UPDATE sqlite_sequence SET name = '{to}' WHERE name = '{from}';\n")
        })
    } else {
        [String::new(), String::new()]
    };
    // No table is renamed, because a check can name its table. The rows wait in columns without a type, which convert nothing.
    Ok(format!(
        "CREATE TABLE {old} ({columns});\nINSERT INTO {old} SELECT {columns} FROM {name};\n{save_counter}DROP TABLE {name};\n\
         {create}{restore_counter}INSERT OR ABORT INTO {name} ({columns}) SELECT * FROM {old};\nDROP TABLE {old};\n"
    ))
}

/// For a dry run: what the schema has before the new migrations, each with its [changes](Inexact::changes).
pub(crate) struct Before(Vec<(Inexact, Vec<String>)>);

/// What the new migrations have done about the floats.
pub(crate) struct Report {
    /// A sentence for each column and each view that is exact now.
    pub(crate) changes: Vec<String>,
    /// What is still inexact, with the migration that mends it. It is empty if all is exact.
    pub(crate) objection: String,
}

impl Before {
    pub(crate) fn of(sql: &Sql) -> Result<Self> {
        let with_changes =
            |inexact: Inexact| inexact.changes(sql).map(|changes| (inexact, changes));
        Inexact::all(sql)?.into_iter().map(with_changes).collect::<Result<_>>().map(Self)
    }

    /// Call it after the migrations.
    pub(crate) fn report(self, sql: &Sql) -> Result<Report> {
        let left = Inexact::all(sql)?;
        let is_left = |old: &Inexact| left.iter().any(|inexact| inexact.is_like(old));
        let mut changes = Vec::new();
        let mut foreseen = String::new();
        for (old, its_changes) in &self.0 {
            for change in its_changes {
                if is_left(old) {
                    foreseen.extend(["That changes ", change, ".\n"]);
                } else {
                    changes.push(format!("Exact amounts change {change}."));
                }
            }
        }

        let names: Vec<_> = left.iter().map(Inexact::to_string).collect();
        let objection = if left.is_empty() {
            String::new()
        } else {
            let script = Inexact::repair(sql, &left)?;
            format!(
                "{}.\nA new migration with this SQL makes the amounts exact:\n\n{script}\n{foreseen}",
                names.join(", ")
            )
        };
        Ok(Report { changes, objection })
    }
}
