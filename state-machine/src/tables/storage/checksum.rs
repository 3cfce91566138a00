//! Reads all of the tables, to tell whether they are sound, and whether they equal another copy.

use std::io::{self, BufRead, Read};

use checked_pages::{PAGE_BYTES, check_page};
use rusqlite::{Connection, Row};
use xxhash_rust::xxh3::Xxh3;

use crate::machine::NoSnapshot;
use crate::tables::sql::{Sql, quoted, values};

/// [`Checked`] reads so much at a time.
const BUFFER_BYTES: usize = 64 * PAGE_BYTES;

/// The pages of equal copies can differ. Nodes of two releases compare this, so it must never change.
pub(crate) fn of_rows(sql: &Sql) -> rusqlite::Result<u64> {
    let tables = "SELECT name, wr FROM pragma_table_list WHERE schema = 'main' AND type = 'table' \
                  AND name NOT IN ('sqlite_schema', 'outrigger_position', 'outrigger_keys') ORDER BY name";
    let select = |row: &Row<'_>| {
        let rowid = if row.get(1)? { "" } else { "_rowid_, " };
        Ok(format!("SELECT {rowid}* FROM {} NOT INDEXED", quoted(&row.get::<_, String>(0)?)))
    };
    let mut selects: Vec<String> =
        sql.own(tables)?.query_map([], select)?.collect::<Result<_, _>>()?;
    // The other tables of FTS5, and the other columns of its sizes, depend on where transactions have ended.
    let of_search = "SELECT name FROM pragma_table_list WHERE schema = 'main' AND type = 'shadow' ORDER BY name";
    for name in sql.own(of_search)?.query_map([], |row| row.get::<_, String>(0))? {
        let name = name?;
        let columns =
            [("_content", "*"), ("_docsize", "id, sz")].into_iter().find(|it| name.ends_with(it.0));
        selects.extend(
            columns.map(|it| format!("SELECT {} FROM {} NOT INDEXED", it.1, quoted(&name))),
        );
    }
    selects.push("SELECT name, sql FROM sqlite_schema ORDER BY name".to_owned());
    // The text of a refusal can depend on the release.
    selects.push("SELECT caller, key, end_ms, iif(is_refused, NULL, result) FROM outrigger_keys ORDER BY rowid".to_owned());
    let mut sum = Xxh3::new();
    for select in selects {
        sum.update(b"\n");
        let mut select = sql.db.prepare(&select)?;
        let (columns, mut rows) = (select.column_count(), select.query([])?);
        while let Some(row) = rows.next()? {
            (0..columns)
                .try_for_each(|column| row.get_ref(column).map(|it| values::add(&mut sum, it)))?;
        }
    }
    Ok(sum.digest())
}

/// Runs `quick_check` or `integrity_check`. Only the second compares the indexes with their rows.
pub(crate) fn check_structure(db: &Connection, pragma: &str) -> rusqlite::Result<()> {
    // A CHECK can depend on the time.
    db.execute_batch("PRAGMA ignore_check_constraints = ON")?;
    // A program can give a search other words to forget than it has given it to learn. That is no damage of the disk.
    let is_damage = |it: &String| {
        it != "ok" && !it.starts_with("malformed inverted index") && !it.starts_with("fts5: ")
    };
    let mut check = db.prepare(&format!("PRAGMA {pragma}"))?;
    let mut verdicts = check.query_map([], |row| row.get(0))?;
    let corrupt = || rusqlite::ffi::Error::new(libsqlite3_sys::SQLITE_CORRUPT);
    let damage = verdicts.find(|it| it.as_ref().map_or(true, is_damage)).transpose()?;
    damage.map_or(Ok(()), |it| Err(rusqlite::Error::SqliteFailure(corrupt(), Some(it))))
}

/// Reads a file with checksums past SQLite. It passes on no byte of a damaged page.
pub(super) struct Checked<R> {
    file: R,
    pages: u32,
    buffer: io::Cursor<Vec<u8>>,
}

impl<R: Read> Checked<R> {
    pub(super) fn new(file: R) -> Self {
        Self { file, pages: 0, buffer: io::Cursor::default() }
    }

    fn fill(&mut self) -> io::Result<()> {
        let mut bytes = std::mem::take(&mut self.buffer).into_inner();
        bytes.clear();
        self.file.by_ref().take(BUFFER_BYTES as u64).read_to_end(&mut bytes)?;
        bytes.resize(bytes.len().next_multiple_of(PAGE_BYTES), 0);
        for page in bytes.as_chunks().0 {
            self.pages += 1;
            check_page(self.pages, page).map_err(|damage| {
                io::Error::other(NoSnapshot(format!("a copy of the tables is damaged: {damage}")))
            })?;
        }
        self.buffer = io::Cursor::new(bytes);
        Ok(())
    }
}

impl<R: Read> Read for Checked<R> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        if self.buffer.fill_buf()?.is_empty() {
            self.fill()?;
        }
        self.buffer.read(to)
    }
}
