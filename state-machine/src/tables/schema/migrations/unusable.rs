//! Finds the views and triggers that cannot be prepared. SQLite accepts any names in them, and fails only at their first use.

use std::collections::BTreeMap;

use rusqlite::Result;

use super::authored::Object;
use crate::tables::sql::amounts::ObjectKind;
use crate::tables::sql::tokens::code;
use crate::tables::sql::{Failure, Migration, Mode, Sql, advice, quoted};

/// A use of a view or a table that fails.
pub(super) struct Unusable {
    /// The view or the table.
    target: String,
    /// `SELECT`, or the kind of write that fires the triggers.
    verb: String,
    /// One of them has the mistake. SQLite does not say which.
    triggers: Vec<String>,
    error: String,
}

/// Prepares a read of each view, and each write that fires a trigger. Nothing runs.
pub(super) fn all(sql: &Sql) -> Result<Vec<Unusable>> {
    let mut found = Vec::new();
    for view in
        sql.texts("SELECT name FROM main.sqlite_schema WHERE type = 'view' ORDER BY name")?
    {
        // A view may be meant for operators alone, who can read more than a program.
        let select = format!("SELECT * FROM main.{}", quoted(&view));
        if let Some(error) = error_of(sql, Mode::Operator, &select)? {
            let verb = "SELECT".to_owned();
            found.push(Unusable { target: view, verb, triggers: Vec::new(), error });
        }
    }

    for ((target, verb), triggers) in triggers_by_write(sql)? {
        // The triggers of a view that does not work have no columns.
        let is_known = found
            .iter()
            .any(|view| view.triggers.is_empty() && view.target.eq_ignore_ascii_case(&target));
        if !is_known
            && let Some(error) = error_of(sql, Mode::Command, &write(sql, &target, &verb)?)?
        {
            found.push(Unusable { target, verb, triggers, error });
        }
    }
    Ok(found)
}

/// Returns why these migrations are refused, if they have broken something. What was broken before must not stand in the way of a repair.
pub(super) fn refusal(
    sql: &Sql,
    before: &[Unusable],
    migrations: &[Migration],
) -> Result<Option<String>> {
    let is_new = |now: &Unusable| !before.iter().any(|old| old.is_like(now));
    let Some(Unusable { target, verb, triggers, error }) = all(sql)?.into_iter().find(is_new)
    else {
        return Ok(None);
    };

    let names_it = |migration: &&Migration| {
        code(&migration.sql).any(|token| token.unquoted().eq_ignore_ascii_case(&target))
    };
    let suspect = migrations.iter().rfind(names_it).or_else(|| migrations.last());
    let name = suspect.map_or("", |migration| &migration.name);
    let what = if triggers.is_empty() {
        format!("each read of the view {target} would fail")
    } else {
        format!("each {verb} of {target} would fail in the trigger {}", triggers.join(" or "))
    };
    Ok(Some(format!(
        "after the migration {name}, {what}: {error}. Correct that, or drop it. \
         If another cluster has run the migration, do so in a new one"
    )))
}

/// Whether this view or trigger cannot be prepared by its own fault, or by that of the view that it belongs to.
pub(super) fn is_unusable(sql: &Sql, object: &Object) -> Result<bool> {
    let is_trigger = object.kind == ObjectKind::Trigger;
    let is_sibling = |other: &Object| {
        other.kind == ObjectKind::Trigger
            && other.table == object.table
            && other.name != object.name
    };

    // SQLite does not say which trigger of a table has failed, and another one need not fire with this one.
    sql.execute_own("SAVEPOINT outrigger_siblings")?;
    for sibling in Object::code(sql)?.into_iter().filter(|other| is_trigger && is_sibling(other)) {
        sql.db.execute_batch(&format!("DROP TRIGGER {}", quoted(&sibling.name)))?;
    }
    let found = all(sql);
    sql.execute_own("ROLLBACK TO outrigger_siblings")?;
    sql.execute_own("RELEASE outrigger_siblings")?;

    let is_of_object = |unusable: &Unusable| {
        unusable.target.eq_ignore_ascii_case(&object.table)
            && (is_trigger || unusable.triggers.is_empty())
    };
    Ok(found?.iter().any(is_of_object))
}

impl Unusable {
    fn is_like(&self, other: &Self) -> bool {
        self.target.eq_ignore_ascii_case(&other.target)
            && self.verb == other.verb
            && self.error == other.error
    }
}

/// The keys are the table in lower case, and `INSERT`, `UPDATE` or `DELETE`.
fn triggers_by_write(sql: &Sql) -> Result<BTreeMap<(String, String), Vec<String>>> {
    let select = "SELECT name, lower(tbl_name), sql FROM main.sqlite_schema WHERE type = 'trigger' ORDER BY name";
    let triggers: Vec<(String, String, String)> =
        sql.own(select)?.query_map([], |row| row.try_into())?.collect::<Result<_>>()?;

    let mut by_write = BTreeMap::<_, Vec<_>>::new();
    for (name, table, create) in triggers {
        if let Some(verb) = code(&create).find(|token| token.is(&["INSERT", "UPDATE", "DELETE"])) {
            by_write.entry((table, verb.text.to_ascii_uppercase())).or_default().push(name);
        }
    }
    Ok(by_write)
}

/// Returns a statement that fires all triggers of a table for this kind of write.
fn write(sql: &Sql, table: &str, verb: &str) -> Result<String> {
    let name = quoted(table);
    Ok(match verb {
        "INSERT" => format!("INSERT INTO main.{name} DEFAULT VALUES"),
        "DELETE" => format!("DELETE FROM main.{name}"),
        _ => {
            let select = r#"SELECT group_concat(printf('"%w" = NULL', name)) FROM pragma_table_info(?, 'main')"#;
            let columns: String = sql.own(select)?.query_one([table], |row| row.get(0))?;
            format!("UPDATE main.{name} SET {columns}")
        }
    })
}

fn error_of(sql: &Sql, mode: Mode, statement: &str) -> Result<Option<String>> {
    let outcome = sql.guarded(mode, |db| db.prepare(statement).map(drop));
    // The next statement of a command would take these tables for its own.
    sql.guard().touched.clear();
    match outcome {
        Ok(()) | Err(Failure::TimeIsOver) => Ok(None),
        Err(Failure::Rejected { mut detail, .. }) => {
            // The statement that has the call is in some view or trigger.
            if let Some(call) =
                detail.strip_prefix("no such function: ").map(|name| format!("{name}("))
            {
                advice::add(&mut detail, &call);
            }
            Ok(Some(detail))
        }
        Err(Failure::Machine(error)) => Err(error),
    }
}
