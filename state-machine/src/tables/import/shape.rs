//! What the schema says about one table: its columns, its key, and its foreign keys.

use rusqlite::{Connection, OptionalExtension, Result};

use crate::tables::sql::{code, is_reserved, quoted};

pub(crate) const ROWID: &str = "_rowid_";

#[derive(Clone)]
pub(crate) struct Shape {
    /// As the schema spells it.
    pub(crate) name: String,
    /// The statement that has made it.
    pub(crate) create: String,
    pub(crate) is_search: bool,
    /// Whether it has rowids that no column shows.
    pub(crate) hides_rowid: bool,
    /// Those that a statement can write.
    pub(crate) columns: Vec<Column>,
    /// The generated columns.
    pub(crate) computed: Vec<String>,
    /// The primary key, or else [`ROWID`].
    pub(crate) key: Vec<String>,
}

#[derive(Clone)]
pub(crate) struct Column {
    pub(crate) name: String,
    /// In upper case.
    pub(crate) declared: String,
    pub(crate) is_required: bool,
}

/// A foreign key.
#[derive(Clone)]
pub(crate) struct Link {
    pub(crate) id: i64,
    pub(crate) parent: String,
    pub(crate) from: Vec<String>,
    pub(crate) to: Vec<String>,
    pub(crate) on_delete: String,
}

/// Returns the names in double quotes, with commas between them.
pub(crate) fn listed(names: &[String]) -> String {
    names.iter().map(|it| quoted(it)).collect::<Vec<_>>().join(", ")
}

pub(crate) fn position(names: &[String], name: &str) -> Option<usize> {
    names.iter().position(|it| it.eq_ignore_ascii_case(name))
}

/// Returns the tables and searches of the program, in the order of their names.
pub(crate) fn names(db: &Connection) -> Result<Vec<String>> {
    let select = "SELECT name FROM pragma_table_list WHERE schema = 'main' AND type IN ('table', 'virtual') \
                  AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\' ORDER BY name";
    let all: Vec<String> =
        db.prepare(select)?.query_map([], |row| row.get(0))?.collect::<Result<_>>()?;
    Ok(all.into_iter().filter(|it| !is_reserved(it)).collect())
}

impl Shape {
    /// Returns `None` unless the program has such a table or search.
    pub(crate) fn of(db: &Connection, name: &str) -> Result<Option<Self>> {
        let select = "SELECT it.name, it.type = 'virtual', it.wr, s.sql FROM pragma_table_list(?) it JOIN main.sqlite_schema s \
                      ON s.name = it.name AND s.type = 'table' WHERE it.schema = 'main' AND it.type IN ('table', 'virtual')";
        let found =
            db.query_one(select, [name], |row| <(String, bool, bool, String)>::try_from(row));
        let is_of_program =
            |it: &(String, _, _, _)| !is_reserved(&it.0) && !it.0.starts_with("sqlite_");
        let Some((name, is_search, lacks_rowid, create)) = found.optional()?.filter(is_of_program)
        else {
            return Ok(None);
        };
        let select = "SELECT name, upper(type), \"notnull\", pk, hidden FROM pragma_table_xinfo(?, 'main') WHERE hidden <> 1";
        let (mut columns, mut computed, mut key) = (Vec::new(), Vec::new(), Vec::new());
        for column in db.prepare(select)?.query_map([&name], |row| row.try_into())? {
            let (name, declared, is_required, place, hidden): (String, _, _, u32, u32) = column?;
            key.extend((place > 0).then(|| (place, name.clone())));
            if hidden == 0 {
                columns.push(Column { name, declared, is_required });
            } else {
                computed.push(name);
            }
        }
        key.sort();
        let has_index = "SELECT 1 FROM pragma_index_list(?, 'main') WHERE origin = 'pk'";
        let hides_rowid =
            !lacks_rowid && (key.is_empty() || db.prepare(has_index)?.exists([&name])?);
        let mut key: Vec<_> = key.into_iter().map(|(_, name)| name).collect();
        key.extend(key.is_empty().then(|| ROWID.to_owned()));
        Ok(Some(Self { name, create, is_search, hides_rowid, columns, computed, key }))
    }

    pub(crate) fn column_names(&self) -> Vec<String> {
        self.columns.iter().map(|it| it.name.clone()).collect()
    }

    /// Returns the collation by which a unique index compares a column, as a foreign key that refers to it does.
    pub(crate) fn collation(&self, db: &Connection, column: &str) -> Result<String> {
        let select = "SELECT it.coll FROM pragma_index_list(?, 'main') list, pragma_index_xinfo(list.name, 'main') it \
                      WHERE list.\"unique\" AND it.key AND it.name = ? COLLATE NOCASE ORDER BY list.origin = 'c', list.name";
        let found =
            db.query_row(select, [&self.name, column], |row| row.get::<_, String>(0)).optional()?;
        Ok(quoted(found.as_deref().unwrap_or("BINARY")))
    }

    /// Returns the default of a column, as an expression.
    pub(crate) fn default_of(&self, db: &Connection, column: &str) -> Result<String> {
        let select = "SELECT coalesce(dflt_value, 'NULL') FROM pragma_table_xinfo(?, 'main') WHERE name = ? COLLATE NOCASE";
        let text: String = db.query_one(select, [&self.name, column], |row| row.get(0))?;
        let values = ["NULL", "TRUE", "FALSE", "CURRENT_DATE", "CURRENT_TIME", "CURRENT_TIMESTAMP"];
        // Only here does SQLite take a name for a text.
        let is_name = !text.starts_with(|it: char| it.is_ascii_digit() || it == '\'');
        Ok(match code(&text).collect::<Vec<_>>()[..] {
            [name] if is_name && !name.is(&values) => {
                format!("'{}'", name.unquoted().replace('\'', "''"))
            }
            _ => format!("({text}\n)"),
        })
    }

    /// Whether SQLite gives the id of a deleted row to a new one.
    pub(crate) fn reuses_ids(&self) -> bool {
        let is_id = |it: &Column| self.key == [&*it.name] && it.declared == "INTEGER";
        !self.hides_rowid
            && self.columns.iter().any(is_id)
            && !code(&self.create).any(|it| it.is(&["AUTOINCREMENT", "WITHOUT"]))
    }

    /// Whether the table has a model for certain: it has a comment of our generator, or the white space of `sqlalchemy`.
    pub(crate) fn has_model_comment(&self) -> bool {
        let has = |text: &str| self.create.contains(text);
        has("/* model: ") || has("/* model */") || has(", \n\t") && !has(",\n")
    }

    /// Whether `sqlalchemy` may have generated the table from a model. It has its own spellings of times.
    pub(crate) fn is_of_model(&self, db: &Connection) -> Result<bool> {
        if self.has_model_comment() {
            return Ok(true);
        }
        if let Some(is_of_model) = has_key_of_model(&self.create) {
            return Ok(is_of_model);
        }
        let mut select = db.prepare("SELECT sql FROM sqlite_schema WHERE type = 'table'")?;
        let all: Vec<String> = select.query_map([], |row| row.get(0))?.collect::<Result<_>>()?;
        Ok(all.iter().any(|it| has_key_of_model(it) == Some(true)))
    }

    /// Whether `sqlite_sequence` has the highest id that the table has given out.
    pub(crate) fn counts_ids(&self) -> bool {
        code(&self.create).any(|it| it.is(&["AUTOINCREMENT"]))
    }

    pub(crate) fn links(&self, db: &Connection) -> Result<Vec<Link>> {
        let select = "SELECT id, \"table\", \"from\", \"to\", on_delete FROM pragma_foreign_key_list(?, 'main') ORDER BY id, seq";
        let mut links: Vec<Link> = Vec::new();
        for column in db.prepare(select)?.query_map([&self.name], |row| row.try_into())? {
            let (id, parent, from, to, on_delete): (_, _, String, Option<String>, _) = column?;
            let new = || Link { id, parent, from: Vec::new(), to: Vec::new(), on_delete };
            let mut link = links.pop_if(|it| it.id == id).unwrap_or_else(new);
            link.from.push(from);
            link.to.extend(to);
            links.push(link);
        }
        for link in links.iter_mut().filter(|it| it.to.is_empty()) {
            link.to = Self::of(db, &link.parent)?.map_or_default(|it| it.key);
        }
        Ok(links)
    }
}

/// A model has its primary key in a line of its own, where people write it behind its column. Returns `None` for
/// several columns, because all write such a key alike.
fn has_key_of_model(create: &str) -> Option<bool> {
    for line in create.lines().skip(1).map(|it| it.trim().trim_end_matches(',')) {
        let named = line.strip_prefix("CONSTRAINT ").and_then(|it| it.split_once(' '));
        if let Some(key) = named.map_or(line, |it| it.1).strip_prefix("PRIMARY KEY (") {
            return (!key.contains(',')).then_some(true);
        } else if line.ends_with(" INTEGER NOT NULL PRIMARY KEY AUTOINCREMENT") {
            return Some(true);
        }
    }
    Some(false)
}
