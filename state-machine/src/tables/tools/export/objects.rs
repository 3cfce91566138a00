//! Gives the rows of a file another schema: the plain one for an export, and the real one again for a test.

use rusqlite::config::DbConfig;
use rusqlite::limits::Limit;
use rusqlite::{Connection, Error, Result};

use crate::tables::import::shape::{Shape, listed, position};
use crate::tables::sql::{is_reserved, quoted};

/// The table of an export that has the real schema. It exists only if the export has another schema.
pub(super) const REAL: &str = "outrigger_real_schema";
const OLD: &str = "outrigger_old";

/// A table, an index, a view or a trigger of the program.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Object {
    pub(super) kind: String,
    pub(super) name: String,
    /// What an index or a trigger belongs to.
    pub(super) table: String,
    pub(super) create: String,
}

fn read(db: &Connection, select: &str) -> Result<Vec<Object>> {
    let object = |row: &rusqlite::Row<'_>| {
        let (kind, name, table, create) = row.try_into()?;
        Ok(Object { kind, name, table, create })
    };
    db.prepare(select)?.query_map([], object)?.collect()
}

/// Returns the objects in the order of their creation, without those that SQLite makes by itself.
pub(super) fn all(db: &Connection) -> Result<Vec<Object>> {
    let select = "SELECT type, name, tbl_name, sql FROM sqlite_schema WHERE tbl_name NOT GLOB 'sqlite_*' AND sql NOT NULL \
                  AND tbl_name NOT IN (SELECT name FROM pragma_table_list WHERE type = 'shadow') ORDER BY rowid";
    let mut all = read(db, select)?;
    all.retain(|object| !is_reserved(&object.table));
    Ok(all)
}

pub(super) fn save_real(db: &Connection, real: &[Object]) -> Result<()> {
    db.execute(
        &format!("CREATE TABLE {REAL} (type TEXT, name TEXT, tbl_name TEXT, sql TEXT)"),
        [],
    )?;
    let mut insert = db.prepare(&format!("INSERT INTO {REAL} VALUES (?, ?, ?, ?)"))?;
    real.iter().try_for_each(|Object { kind, name, table, create }| {
        insert.execute([kind, name, table, create]).map(drop)
    })
}

/// Returns `None` if the file has its real schema.
pub(super) fn saved_real(db: &Connection) -> Result<Option<Vec<Object>>> {
    let select = format!("SELECT type, name, tbl_name, sql FROM {REAL} ORDER BY rowid");
    db.table_exists(Some("main"), REAL)?.then(|| read(db, &select)).transpose()
}

/// Prepares a connection to a private file for [`change_to`].
pub(super) fn loosen(db: &Connection) -> Result<()> {
    db.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY, false)?;
    // A table gets another name without any change in the objects that refer to it.
    db.set_db_config(DbConfig::SQLITE_DBCONFIG_LEGACY_ALTER_TABLE, true)?;
    // A migration can have written a text in double quotes.
    db.set_db_config(DbConfig::SQLITE_DBCONFIG_DQS_DDL, true)?;
    db.set_db_config(DbConfig::SQLITE_DBCONFIG_DQS_DML, true)?;
    // The values of generated columns and views can make a row longer than any that a program has written.
    db.set_limit(Limit::SQLITE_LIMIT_LENGTH, i32::MAX)?;
    // A CHECK can depend on the time, and a WAL would hold a further copy of a table.
    db.execute_batch(
        "PRAGMA ignore_check_constraints = ON; PRAGMA journal_mode = DELETE; PRAGMA synchronous = OFF;
         PRAGMA secure_delete = OFF; PRAGMA cache_size = -65536",
    )
}

/// Makes the schema the wanted one, with exactly its texts. A table stays unless a view takes its name.
pub(super) fn change_to(db: &Connection, wanted: &[Object]) -> Result<()> {
    let namesake = |object: &Object| {
        wanted.iter().find(|other| other.kind != "trigger" && other.name == object.name)
    };
    // All triggers go, because the order of their creation decides in which order they fire.
    for object in all(db)? {
        let stays = match object.kind.as_str() {
            "table" => namesake(&object).is_none_or(|other| other.kind == "table"),
            "index" => namesake(&object) == Some(&object),
            _ => false,
        };
        if !stays {
            db.execute(&format!("DROP {} IF EXISTS {}", object.kind, quoted(&object.name)), [])?;
        }
    }

    for table in all(db)?.iter().filter(|object| object.kind == "table") {
        if let Some(new) = namesake(table).filter(|new| new.create != table.create) {
            rebuild(db, new)?;
        }
    }

    let mut present = all(db)?;
    present.sort();
    for kind in ["index", "view", "trigger"] {
        let is_due =
            |object: &&Object| object.kind == kind && present.binary_search(object).is_err();
        for object in wanted.iter().filter(is_due) {
            db.execute(&object.create, [])?;
        }
    }
    Ok(())
}

/// Copies the rows of a table into its new definition, with their rowids and its counter. Its indexes are lost.
fn rebuild(db: &Connection, table: &Object) -> Result<()> {
    let name = quoted(&table.name);
    db.execute(&format!("ALTER TABLE {name} RENAME TO {OLD}"), [])?;
    db.execute(&table.create, [])?;

    let shape = Shape::of(db, &table.name)?.ok_or(Error::QueryReturnedNoRows)?;
    let mut columns = shape.column_names();
    let is_free =
        |rowid: &&str| position(&columns, rowid).or(position(&shape.computed, rowid)).is_none();
    let rowid = ["_rowid_", "rowid", "oid"].into_iter().find(is_free).filter(|_| shape.hides_rowid);
    columns.extend(rowid.map(str::to_owned));
    let columns = listed(&columns);
    let copy =
        format!("INSERT OR ABORT INTO {name} ({columns}) SELECT {columns} FROM {OLD} NOT INDEXED");
    db.execute(&copy, [])?;

    if db.table_exists(Some("main"), "sqlite_sequence")? {
        db.execute("DELETE FROM sqlite_sequence WHERE name = ?", [&table.name])?;
        db.execute("UPDATE sqlite_sequence SET name = ? WHERE name = ?", [&table.name, OLD])?;
    }
    db.execute(&format!("DROP TABLE {OLD}"), []).map(drop)
}
