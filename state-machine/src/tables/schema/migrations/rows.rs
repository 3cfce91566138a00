//! Checks the rows after migrations: their foreign keys, and what is computed from them.
//!
//! Commands wait meanwhile. So it reads only the tables in which the migrations can have broken something.

use std::collections::BTreeSet;

use rusqlite::{OptionalExtension, Result};

use crate::tables::sql::{Migrated, Migration, Sql, TableChanges, quoted};

/// The tables before the migrations.
pub(super) struct Before {
    /// In lower case.
    tables: BTreeSet<String>,
    /// Whether a write may resolve a conflict by deleting another row, of which SQLite does not tell the guard.
    pub(super) may_replace: bool,
}

/// One column of a foreign key. The names are in lower case.
struct Reference {
    child: String,
    from: String,
    parent: String,
    /// `None`: a column of the primary key.
    to: Option<String>,
}

fn tables_of(sql: &Sql) -> Result<Vec<String>> {
    sql.texts("SELECT lower(name) FROM sqlite_schema WHERE type = 'table'")
}

impl Before {
    pub(super) fn these<'a>(
        sql: &Sql,
        mut migrations: impl Iterator<Item = &'a Migration>,
    ) -> Result<Self> {
        sql.guard().migrated = Migrated::default();
        let may_replace = sql
            .own("SELECT 1 FROM sqlite_schema WHERE sql LIKE '%replace%'")?
            .exists([])?
            || migrations.any(|migration| migration.sql.to_ascii_lowercase().contains("replace"));
        Ok(Self { tables: tables_of(sql)?.into_iter().collect(), may_replace })
    }

    /// Returns what is wrong with the rows now.
    pub(super) fn fault_of_rows(&self, sql: &Sql) -> Result<Option<String>> {
        if sql.guard().has_last_rowid {
            let fault = "a row has the rowid 9223372036854775807, which is not allowed";
            return Ok(Some(fault.to_owned()));
        }

        // The guard hears only the old name of a table that is renamed.
        let mut migrated = std::mem::take(&mut sql.guard().migrated);
        for table in tables_of(sql)? {
            if !sql.semantics().checks_only_changed_tables || !self.tables.contains(&table) {
                migrated.of(&table).is_reshaped = true;
            }
        }

        let has_changed = |table: &str| migrated.tables.contains_key(&table.to_ascii_lowercase());
        sql.check_dates(has_changed)?;
        check_computed_columns(sql, has_changed)?;
        self.broken_key(sql, &migrated)
    }

    fn broken_key(&self, sql: &Sql, migrated: &Migrated) -> Result<Option<String>> {
        let read = |row: &rusqlite::Row<'_>| {
            let (child, parent): (String, String) = (row.get(0)?, row.get(2)?);
            Ok(format!("a row of {child} refers to a row of {parent} that does not exist"))
        };
        // SQLite finds a key that refers to no unique column when it prepares this, without reading a row.
        let mut of_all = sql.db.prepare("PRAGMA main.foreign_key_check")?;
        if !sql.semantics().checks_only_changed_tables {
            return of_all.query_row([], read).optional();
        }

        let mut children = BTreeSet::new();
        for reference in references(sql)? {
            if self.can_have_broken(sql, migrated, &reference)? {
                children.insert(reference.child);
            }
        }
        for child in children {
            let check = format!("PRAGMA main.foreign_key_check({})", quoted(&child));
            if let Some(fault) = sql.db.query_row(&check, [], read).optional()? {
                return Ok(Some(fault));
            }
        }
        Ok(None)
    }

    fn can_have_broken(
        &self,
        sql: &Sql,
        migrated: &Migrated,
        reference: &Reference,
    ) -> Result<bool> {
        let Reference { child, from, parent, to } = reference;
        if let Some(changes) = migrated.tables.get(child)
            && (changes.is_reshaped
                || changes.has_inserts
                || updates_key(sql, child, changes, Some(from))?)
        {
            return Ok(true);
        }

        let Some(changes) = migrated.tables.get(parent) else { return Ok(false) };
        let has_writes = changes.has_inserts || !changes.updated_columns.is_empty();
        Ok(changes.is_reshaped
            || changes.has_deletes
            || has_writes && self.may_replace
            || updates_key(sql, parent, changes, to.as_ref())?)
    }
}

fn references(sql: &Sql) -> Result<Vec<Reference>> {
    let select = r#"SELECT lower(t.name), lower(k."from"), lower(k."table"), lower(k."to")
                    FROM sqlite_schema t, pragma_foreign_key_list(t.name, 'main') k WHERE t.type = 'table' AND t.rootpage"#;
    let read = |row: &rusqlite::Row<'_>| {
        Ok(Reference {
            child: row.get(0)?,
            from: row.get(1)?,
            parent: row.get(2)?,
            to: row.get(3)?,
        })
    };
    sql.own(select)?.query_map([], read)?.collect()
}

/// Whether an update can have changed this column, or the primary key. Any column can feed a generated one.
fn updates_key(
    sql: &Sql,
    table: &str,
    changes: &TableChanges,
    column: Option<&String>,
) -> Result<bool> {
    let updated = &changes.updated_columns;
    if updated.is_empty() {
        return Ok(false);
    } else if updated.contains("rowid") || column.is_some_and(|column| updated.contains(column)) {
        return Ok(true);
    }

    let select =
        "SELECT lower(name), hidden > 0 FROM pragma_table_xinfo(?, 'main') WHERE pk OR hidden";
    let special: Vec<(String, bool)> =
        sql.own(select)?.query_map([table], |row| row.try_into())?.collect::<Result<_>>()?;
    Ok(special.iter().any(|(name, is_generated)| *is_generated || updated.contains(name)))
}

/// A column that cannot be computed for an old row would fail each snapshot.
fn check_computed_columns(sql: &Sql, is_checked: impl Fn(&str) -> bool) -> Result<()> {
    let computed = "SELECT it.name, c.name FROM sqlite_schema it, pragma_table_xinfo(it.name) c \
                    WHERE it.type = 'table' AND c.hidden = 2";
    let computed: Vec<(String, String)> =
        sql.own(computed)?.query_map([], |row| row.try_into())?.collect::<Result<_>>()?;
    for (table, column) in computed.iter().filter(|(table, _)| is_checked(table)) {
        let count = format!("SELECT count({}) FROM {}", quoted(column), quoted(table));
        sql.db.query_row(&count, [], |_| Ok(()))?;
    }
    Ok(())
}
