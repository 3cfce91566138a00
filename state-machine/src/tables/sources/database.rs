//! Reads a file of SQLite in one transaction. Its values are taken as they are, and its rows keep their rowids.

use std::path::Path;

use protocol::tables::edits::Part;
use rusqlite::limits::Limit;
use rusqlite::{Connection, ErrorCode, OpenFlags, OptionalExtension};

use super::choices::{Choices, find_table, lacks_table};
use super::{MAX_ROW_BYTES, Slicer, SourceError, fault, too_large};
use crate::tables::import::shape::{self, ROWID, Shape, listed};
use crate::tables::sql::{Content, content_of, functions, has_word, is_damage, quoted};
use crate::tables::tools::export::stored_views;

/// An application can have collations of its own, as Android has `LOCALIZED`. Rows are read in their stored order, so any
/// collation can stand in.
pub(super) fn accept_any_collation(db: &Connection) -> rusqlite::Result<()> {
    db.collation_needed(|db, name| db.create_collation(name, str::cmp))
}

pub(super) struct Database {
    db: Connection,
    name: String,
    /// Each with the statement that reads its rows.
    pub(super) parts: Vec<(Part, String)>,
    pub(super) rows: Vec<u64>,
}

fn explain(name: &str, error: SourceError) -> SourceError {
    match error {
        SourceError::Sqlite(error) if is_damage(&error) => {
            fault(name, format!("the file is damaged, cut or still being copied: {error}"))
        }
        SourceError::Sqlite(error) => fault(name, error),
        SourceError::Refused(what) => fault(name, what),
        SourceError::Content { .. }
        | SourceError::File(..)
        | SourceError::Stopped
        | SourceError::Snapshot(_) => error,
    }
}

impl Database {
    pub(super) fn open(
        path: &Path,
        name: &str,
        schema: &Connection,
        choices: &Choices,
        notes: &mut Vec<String>,
    ) -> Result<Self, SourceError> {
        let mut open = || {
            let db = Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
            functions::add_pure(&db)?;
            accept_any_collation(&db)?;
            // So SQLite does not load a value that no row can have.
            db.set_limit(Limit::SQLITE_LIMIT_LENGTH, MAX_ROW_BYTES.try_into().unwrap_or(i32::MAX))?;
            db.execute_batch("BEGIN")?;
            // SQLite reads the missing end of the last page as zeros.
            let page: u32 = db.pragma_query_value(None, "page_size", |row| row.get(0))?;
            if path.metadata().is_ok_and(|it| it.len() % u64::from(page) != 0) {
                return Err(fault(
                    name,
                    "the file ends within a page, so it is cut or still being copied",
                ));
            }
            let mut database =
                Self { db, name: name.to_owned(), parts: Vec::new(), rows: Vec::new() };
            let views = stored_views(&database.db)?;
            for table in shape::names(&database.db)?.iter().filter(|name| !views.contains(name)) {
                database.add_table(table, schema, choices, notes)?;
            }
            Ok(database)
        };
        open().map_err(|it| explain(name, it))
    }

    fn add_table(
        &mut self,
        name: &str,
        schema: &Connection,
        choices: &Choices,
        notes: &mut Vec<String>,
    ) -> Result<(), SourceError> {
        if choices.leaves_out(name)
            || choices.table.as_ref().is_some_and(|it| !it.eq_ignore_ascii_case(name))
        {
            return Ok(());
        }
        let create: String = self.db.query_one(
            "SELECT sql FROM sqlite_schema WHERE type = 'table' AND name = ?",
            [name],
            |row| row.get(0),
        )?;
        // These only index other tables.
        let is_index = |create: &str| {
            create.starts_with("CREATE VIRTUAL")
                && (content_of(create) != Content::Own || has_word(create, "fts5vocab"))
        };
        let Some(source) =
            (!is_index(&create)).then(|| Shape::of(&self.db, name)).transpose()?.flatten()
        else {
            return Ok(());
        };
        let rows: i64 =
            self.db.query_one(&format!("SELECT count(*) FROM {}", quoted(name)), [], |row| {
                row.get(0)
            })?;
        let counter = self.counter(name)?;
        let target = match find_table(schema, name)? {
            Some(target) if !is_index(&target.create) && (rows > 0 || counter.is_some()) => target,
            Some(_) => return Ok(()),
            None => return lacks_table(name, rows > 0, notes),
        };
        if self.parts.iter().any(|it| it.0.table == target.name) {
            return Err(SourceError::Refused(format!(
                "both {name} and a table with a similar name would fill the table {}. Leave one out with --without",
                target.name
            )));
        }
        let (mut from, mut columns) = (Vec::new(), Vec::new());
        for name in source.column_names() {
            if let Some(column) = choices.column(&target, &name)? {
                columns.push(column.name.clone());
                from.push(name);
            }
        }
        // A search can refer to them.
        let keeps_rowids = target.hides_rowid && (source.hides_rowid || self.has_rowids(name)?);
        let rowid = keeps_rowids.then(|| ROWID.to_owned());
        columns.extend(rowid.clone());
        from.extend(rowid);
        let select = format!("SELECT {} FROM {} NOT INDEXED", listed(&from), quoted(name));
        let origin = format!("{}, table {name}, row", self.name);
        self.parts
            .push((Part { table: target.name, columns, origin, counter, relinks: false }, select));
        self.rows.push(rows.cast_unsigned());
        Ok(())
    }

    fn has_rowids(&self, table: &str) -> rusqlite::Result<bool> {
        self.db.query_one(
            "SELECT NOT wr FROM pragma_table_list(?) WHERE schema = 'main'",
            [table],
            |row| row.get(0),
        )
    }

    fn counter(&self, table: &str) -> rusqlite::Result<Option<i64>> {
        if !self
            .db
            .prepare("SELECT 1 FROM sqlite_schema WHERE name = 'sqlite_sequence'")?
            .exists([])?
        {
            return Ok(None);
        }
        let select = "SELECT max(CAST(seq AS INTEGER)) FROM sqlite_sequence WHERE name = ?";
        self.db.query_one(select, [table], |row| row.get(0)).optional().map(Option::flatten)
    }

    pub(super) fn send(&self, slicer: &mut Slicer<'_, '_>) -> Result<(), SourceError> {
        let send = |(part, select): &(Part, String)| {
            let unreadable = |error: rusqlite::Error| explain(&self.name, error.into());
            let mut select = self.db.prepare(select).map_err(unreadable)?;
            let (mut rows, mut number) = (select.query([])?, 0);
            while let Some(row) = rows.next().map_err(|error| {
                if error.sqlite_error_code() == Some(ErrorCode::TooBig) {
                    too_large(&format!("{} {}", part.origin, number + 1))
                } else {
                    unreadable(error)
                }
            })? {
                number += 1;
                slicer.begin_row(number);
                (0..part.columns.len())
                    .try_for_each(|it| row.get_ref(it).map(|it| slicer.add(it)))?;
                slicer.end_row(|| format!("{} {number}", part.origin))?;
            }
            slicer.end_part()
        };
        self.parts.iter().try_for_each(send)
    }
}
