//! The triggers and the unique keys of a table. SQLite drops them with the table, so a rebuild must create them again.
//!
//! All names of tables and columns are in lower case.

use rusqlite::{OptionalExtension, Result};

use super::losses::Loss;
use crate::tables::sql::Sql;

/// By it, only equal bytes are equal. So a key with any other collation refuses at least the same rows.
const BINARY: &str = "binary";

/// Those of the tables and views that have given up their names.
#[derive(Clone, Default)]
pub(super) struct Protections(Vec<Former>);

#[derive(Clone)]
struct Former {
    migration: usize,
    /// The name, and then those to which its heirs were renamed.
    names: Vec<String>,
    table: Table,
}

#[derive(Clone)]
struct Table {
    columns: Vec<String>,
    triggers: Vec<String>,
    keys: Vec<Key>,
}

/// A primary key, a `UNIQUE`, or a unique index.
#[derive(Clone)]
struct Key {
    /// Only `CREATE UNIQUE INDEX` gives it a name.
    index: Option<String>,
    parts: Vec<Part>,
    is_partial: bool,
}

#[derive(Clone)]
struct Part {
    /// `None` for an expression.
    column: Option<String>,
    collation: String,
}

impl Protections {
    /// Call it before a table or a view gives up its name.
    pub(super) fn remember(&mut self, sql: &Sql, migration: usize, name: &str) -> Result<()> {
        if let Some(table) = Table::read(sql, name)? {
            self.0.push(Former { migration, names: vec![name.to_owned()], table });
        }
        Ok(())
    }

    pub(super) fn follow_rename(&mut self, old: &str, new: &str) {
        let is_heir = |former: &&mut Former| former.names.iter().any(|name| name == old);
        self.0.iter_mut().filter(is_heir).for_each(|former| former.names.push(new.to_owned()));
    }

    /// A statement drops this trigger or index by its name.
    pub(super) fn release(&mut self, name: &str) {
        let is_named = |other: &String| other.eq_ignore_ascii_case(name);
        for Former { table, .. } in &mut self.0 {
            table.triggers.retain(|trigger| !is_named(trigger));
            table.keys.retain(|key| !key.index.as_ref().is_some_and(is_named));
        }
    }

    /// Returns what the heirs lack. A table that is dropped for good has no heir, and nothing left to protect.
    pub(super) fn missing(&self, sql: &Sql) -> Result<Vec<Loss>> {
        let mut losses = Vec::new();
        for former in &self.0 {
            for name in &former.names {
                // A view that takes the name of a table keeps old code working. The rows and their keys are elsewhere.
                let is_alike =
                    |heir: &Table| heir.columns.is_empty() == former.table.columns.is_empty();
                if let Some(heir) = Table::read(sql, name)?.filter(is_alike) {
                    losses.extend(former.missing_in(name, &heir));
                    break;
                }
            }
        }
        Ok(losses)
    }
}

impl Former {
    fn missing_in(&self, table: &str, heir: &Table) -> Vec<Loss> {
        let loss = |name, what, remedy| Loss { migration: self.migration, name, what, remedy };
        let mut losses = Vec::new();

        for trigger in &self.table.triggers {
            if !heir.triggers.iter().any(|other| other.eq_ignore_ascii_case(trigger)) {
                let what = format!("the trigger {trigger} of {table}");
                losses.push(loss(trigger.clone(), what, "Create it again"));
            }
        }

        let is_kept = |key: &&Key| heir.keys.iter().any(|new| self.is_kept_by(key, new, heir));
        for key in self.table.keys.iter().filter(|key| !is_kept(key)) {
            losses.push(if let Some(index) = &key.index {
                let what = format!("the unique index {index} of {table}");
                loss(index.clone(), what, "Create it again")
            } else {
                let columns: Vec<_> =
                    key.parts.iter().filter_map(|part| part.column.as_deref()).collect();
                let name = format!("{table}({})", columns.join(", "));
                let what = format!("the uniqueness of {name}");
                loss(name, what, "Declare it in the new table")
            });
        }
        losses
    }

    /// Whether the new key refuses all rows that the old one has refused. An index that is written again under its name is meant as it is.
    fn is_kept_by(&self, old: &Key, new: &Key, heir: &Table) -> bool {
        if let (Some(old), Some(new)) = (&old.index, &new.index)
            && old.eq_ignore_ascii_case(new)
        {
            return true;
        }

        let is_as_strict = |old: &Part, new: &Part| {
            let (Some(was), Some(is)) = (&old.column, &new.column) else { return false };
            // Only the statement that copies the rows could tell which column has become which.
            let may_be_renamed = !heir.columns.contains(was) && !self.table.columns.contains(is);
            (was == is || may_be_renamed)
                && (old.collation == BINARY || old.collation == new.collation)
        };
        !new.is_partial
            && new.parts.iter().all(|new| old.parts.iter().any(|old| is_as_strict(old, new)))
    }
}

impl Table {
    /// A view and a search have only triggers.
    fn read(sql: &Sql, name: &str) -> Result<Option<Self>> {
        let find = "SELECT rootpage > 0 FROM main.sqlite_schema WHERE type IN ('table', 'view') AND name = ? COLLATE NOCASE";
        let Some(is_stored) = sql.own(find)?.query_one([name], |row| row.get(0)).optional()? else {
            return Ok(None);
        };

        let triggers = "SELECT name FROM main.sqlite_schema WHERE type = 'trigger' AND tbl_name = ? COLLATE NOCASE";
        let triggers = texts(sql, triggers, name)?;
        let (columns, keys) = if is_stored {
            let columns = "SELECT lower(name) FROM pragma_table_xinfo(?, 'main')";
            (texts(sql, columns, name)?, keys_of(sql, name)?)
        } else {
            Default::default()
        };
        Ok(Some(Self { columns, triggers, keys }))
    }
}

fn texts(sql: &Sql, select: &'static str, table: &str) -> Result<Vec<String>> {
    sql.own(select)?.query_map([table], |row| row.get(0))?.collect()
}

fn keys_of(sql: &Sql, table: &str) -> Result<Vec<Key>> {
    let indexes = r#"SELECT name, origin = 'c', partial FROM pragma_index_list(?, 'main') WHERE "unique" ORDER BY name"#;
    let indexes: Vec<(String, bool, bool)> =
        sql.own(indexes)?.query_map([table], |row| row.try_into())?.collect::<Result<_>>()?;

    let mut keys = Vec::new();
    for (name, is_named, is_partial) in indexes {
        let parts = "SELECT lower(name), lower(coll) FROM pragma_index_xinfo(?, 'main') WHERE key";
        let read =
            |row: &rusqlite::Row<'_>| Ok(Part { column: row.get(0)?, collation: row.get(1)? });
        let parts = sql.own(parts)?.query_map([&name], read)?.collect::<Result<_>>()?;
        keys.push(Key { index: is_named.then_some(name), parts, is_partial });
    }

    // An `INTEGER PRIMARY KEY` has no index.
    let rowid = "SELECT lower(name) FROM pragma_table_info(?1, 'main') \
                 WHERE pk AND NOT EXISTS (SELECT 1 FROM pragma_index_list(?1, 'main') WHERE origin = 'pk')";
    for column in texts(sql, rowid, table)? {
        let part = Part { column: Some(column), collation: BINARY.to_owned() };
        keys.push(Key { index: None, parts: vec![part], is_partial: false });
    }
    Ok(keys)
}
