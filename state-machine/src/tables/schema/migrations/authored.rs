//! Keeps the author's text of each table, index, view and trigger that SQLite stores in a [rewritten](super::exact) form.
//!
//! The key is the stored text itself. So an entry is never wrong, whatever is dropped, renamed or rolled back: it only falls out of use.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use rusqlite::config::DbConfig;
use rusqlite::{Connection, Result};

use crate::tables::sql::amounts::{ObjectKind, names_in};
use crate::tables::sql::{ExactMigration, Sql};

/// They appear with the first migration that is rewritten.
const TABLES: &str = "CREATE TABLE IF NOT EXISTS outrigger_definitions (stored TEXT PRIMARY KEY, written TEXT NOT NULL);
                      CREATE TABLE IF NOT EXISTS outrigger_rewritten_migrations (number INTEGER PRIMARY KEY)";

/// A row of `sqlite_schema` that belongs to the program.
#[derive(Clone)]
pub(super) struct Object {
    pub(super) kind: ObjectKind,
    pub(super) name: String,
    /// In lower case. A table and a view have their own name here.
    pub(super) table: String,
    pub(super) stored: String,
    pub(super) is_temporary: bool,
    rowid: i64,
}

impl Object {
    /// In the order of their creation.
    pub(super) fn all(sql: &Sql) -> Result<Vec<Self>> {
        let mut select = sql.own(
            "SELECT * FROM (SELECT type, name, lower(tbl_name), sql, 0 AS is_temporary, rowid AS place FROM main.sqlite_schema \
             UNION ALL SELECT type, name, lower(tbl_name), sql, 1, rowid FROM sqlite_temp_schema) \
             WHERE sql NOT NULL AND name NOT GLOB 'sqlite_*' AND name NOT GLOB 'outrigger_*' ORDER BY is_temporary, place",
        )?;
        let read = |row: &rusqlite::Row<'_>| {
            let (kind, name, table, stored, is_temporary, rowid): (String, _, _, _, _, _) =
                row.try_into()?;
            let kind = ObjectKind::named(&kind).ok_or(rusqlite::Error::InvalidQuery)?;
            Ok(Self { kind, name, table, stored, is_temporary, rowid })
        };
        select.query_map([], read)?.collect()
    }

    /// Returns the views and triggers. SQLite runs their texts only with a statement that uses them, so they can be created again at no cost.
    pub(super) fn code(sql: &Sql) -> Result<Vec<Self>> {
        let mut all = Self::all(sql)?;
        all.retain(|object| object.kind.is_code());
        Ok(all)
    }
}

/// The author's texts, by the stored ones.
pub(super) struct Authored(BTreeMap<String, String>);

fn has_tables(db: &Connection) -> Result<bool> {
    db.table_exists(Some("main"), "outrigger_definitions")
}

fn text_at(db: &Connection, rowid: i64) -> Result<String> {
    db.query_one("SELECT sql FROM main.sqlite_schema WHERE rowid = ?", [rowid], |row| row.get(0))
}

impl Authored {
    pub(super) fn load(sql: &Sql) -> Result<Self> {
        if !has_tables(&sql.db)? {
            return Ok(Self(BTreeMap::new()));
        }
        let mut select = sql.own("SELECT stored, written FROM outrigger_definitions")?;
        select.query_map([], |row| row.try_into())?.collect::<Result<_>>().map(Self)
    }

    /// Each copy calls it when it has noted a migration in `outrigger_migrations`.
    pub(super) fn save(sql: &Sql, exact: &ExactMigration) -> Result<()> {
        sql.db.execute_batch(TABLES)?;
        sql.execute_own("INSERT INTO outrigger_rewritten_migrations SELECT max(number) FROM outrigger_migrations")?;
        Self::save_definitions(sql, &exact.definitions)
    }

    pub(super) fn save_definitions(
        sql: &Sql,
        definitions: &BTreeMap<String, String>,
    ) -> Result<()> {
        sql.db.execute_batch(TABLES)?;
        for (stored, written) in definitions {
            sql.own("REPLACE INTO outrigger_definitions VALUES (?, ?)")?
                .execute([stored, written])?;
        }
        sql.execute_own("DELETE FROM outrigger_definitions WHERE stored NOT IN (SELECT sql FROM main.sqlite_schema WHERE sql NOT NULL)")
    }

    pub(super) fn text_of<'a>(&'a self, stored: &'a str) -> &'a str {
        self.0.get(stored).map_or(stored, String::as_str)
    }

    pub(super) fn is_rewritten(&self, object: &Object) -> bool {
        self.0.contains_key(&object.stored)
    }

    pub(super) fn note(&mut self, stored: String, written: String) {
        if stored != written {
            self.0.insert(stored, written);
        }
    }

    /// Returns the entries that are in use, and that the tables lack.
    pub(super) fn unsaved(&self, sql: &Sql) -> Result<BTreeMap<String, String>> {
        let saved = Self::load(sql)?;
        let objects = Object::all(sql)?.into_iter().filter(|object| !object.is_temporary);
        let entries = objects.filter_map(|object| self.0.get_key_value(&object.stored));
        let new = entries.filter(|(stored, written)| saved.text_of(stored) != *written);
        Ok(new.map(|(stored, written)| (stored.clone(), written.clone())).collect())
    }

    /// Returns what [`Self::follow_alter`] needs, from before the statement: the table, and the rewritten tables and indexes that
    /// name it. It is empty if no author's text can change. `is_rewritten`: the statement itself is.
    pub(super) fn around(&self, sql: &Sql, table: &str, is_rewritten: bool) -> Result<Vec<Object>> {
        let table = table.to_ascii_lowercase();
        let mut all = Object::all(sql)?;
        let is_temporary = all.iter().any(|object| object.is_temporary && object.table == table);
        all.retain(|object| !object.is_temporary && !object.kind.is_code());

        let is_affected = |object: &Object| {
            self.is_rewritten(object) && names_in(&object.stored).contains(&table)
        };
        let mut tables: BTreeSet<_> =
            all.iter().filter(|it| is_affected(it)).map(|it| it.table.clone()).collect();
        if is_temporary || tables.is_empty() && !is_rewritten {
            return Ok(Vec::new());
        }

        tables.insert(table.clone());
        all.retain(|object| {
            object.kind == ObjectKind::Table && tables.contains(&object.table)
                || is_affected(object)
        });
        all.sort_by_key(|object| object.kind);
        Ok(all)
    }

    /// Call it when an `ALTER TABLE` has run. Only SQLite knows which words of a text mean the table or its column. So it runs the
    /// author's statement once more, on the author's texts in an empty database.
    pub(super) fn follow_alter(
        &mut self,
        sql: &Sql,
        statement: &str,
        around: &[Object],
    ) -> Result<()> {
        let empty = Sql::existing(Path::new(":memory:"))?;
        let legacy = DbConfig::SQLITE_DBCONFIG_LEGACY_ALTER_TABLE;
        for (setting, is_on) in [
            (legacy, sql.db.db_config(legacy)?),
            (DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY, false),
            (DbConfig::SQLITE_DBCONFIG_DQS_DDL, true),
            (DbConfig::SQLITE_DBCONFIG_DQS_DML, true),
        ] {
            empty.db.set_db_config(setting, is_on)?;
        }

        let mut rowids = Vec::new();
        for object in around {
            empty.db.execute_batch(self.text_of(&object.stored))?;
            let mut find =
                empty.own("SELECT rowid FROM sqlite_schema WHERE type = ? AND name = ?")?;
            rowids.push(find.query_one([object.kind.word(), &object.name], |row| row.get(0))?);
        }
        empty.db.execute_batch(statement)?;

        for (object, rowid) in around.iter().zip(rowids) {
            self.note(text_at(&sql.db, object.rowid)?, text_at(&empty.db, rowid)?);
        }
        Ok(())
    }
}

/// Returns the numbers of the migrations that have run in a rewritten form.
pub(crate) fn rewritten_numbers(db: &Connection) -> Result<BTreeSet<i64>> {
    if !has_tables(db)? {
        return Ok(BTreeSet::new());
    }
    let mut select = db.prepare("SELECT number FROM outrigger_rewritten_migrations")?;
    select.query_map([], |row| row.get(0))?.collect()
}
