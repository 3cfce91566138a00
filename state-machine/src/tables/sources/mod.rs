//! Where the rows of an [import](crate::tables::import) come from. This runs in the command `outrigger`, and in no node.
//!
//! | module | content |
//! |---|---|
//! | `files`, `choices` | the files of `outrigger import` and their kinds; the tables and columns that they fill |
//! | `database`, `dump` | a file of SQLite; a dump, which first becomes such a file |
//! | `postgres`, `arrays` | the output of `pg_dump`; arrays of PostgreSQL as JSON |
//! | `csv`, `cells`, `currencies`, `json_lines`, `text` | CSV as spreadsheets save it; its numbers and dates; the signs around an amount; JSON lines; the encoding of all |
//! | `targets`, `times`, `amounts` | what a column of the program takes; the spellings of times; the digits of amounts |
//! | `triggers` | the searches that would be wrong, because an import fires no trigger |
//! | `past` | the rows that `outrigger bring-back` takes from a past moment |

#![allow(clippy::doc_markdown, reason = "PostgreSQL and SQLAlchemy are names, and no code")]

mod amounts;
mod arrays;
mod cells;
mod choices;
mod csv;
mod currencies;
mod database;
mod dump;
mod files;
mod json_lines;
mod past;
mod postgres;
mod targets;
mod text;
mod times;
mod triggers;

use std::path::{Path, PathBuf};
use std::{fmt, io};

use protocol::tables::edits::{Edit, SLICE_BYTES, Step};
use rusqlite::types::ValueRef;

use self::amounts::Amounts;
pub use self::choices::Choices;
pub use self::files::Files;
pub use self::past::{ReturningRows, RowRequest};
use crate::tables::import::rows;
use crate::tables::sql::{Failure, MAX_VALUE_BYTES, Secret, Sql};
use crate::tables::tools::export::{ExportError, open_body};
use crate::tables::work::edits;

const SHOWN_CHARACTERS: usize = 60;
const MAX_ROW_BYTES: usize = MAX_VALUE_BYTES + SLICE_BYTES;

/// Why rows cannot be read, or are not taken.
#[derive(Debug, thiserror::Error)]
pub enum SourceError {
    /// The content of a file is not as it must be.
    #[error("{place}: {what}")]
    Content {
        /// The file, and perhaps a line.
        place: String,
        /// The cause, and what to do.
        what: String,
    },
    /// A file cannot be read.
    #[error("cannot read {}: {}", .0.display(), .1)]
    File(PathBuf, io::Error),
    /// The tables do not take the rows, or the request makes no sense for them.
    #[error("{0}")]
    Refused(String),
    /// Nobody takes the steps any more.
    #[error("the import has ended")]
    Stopped,
    /// SQLite has failed on a temporary file.
    #[error(transparent)]
    Sqlite(#[from] rusqlite::Error),
    /// A snapshot cannot be opened.
    #[error(transparent)]
    Snapshot(#[from] ExportError),
}

impl From<Failure> for SourceError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Rejected { detail, .. } => Self::Refused(detail),
            Failure::TimeIsOver => Self::Stopped,
            Failure::Machine(error) => Self::Sqlite(error),
        }
    }
}

fn fault(place: impl fmt::Display, what: impl fmt::Display) -> SourceError {
    SourceError::Content { place: place.to_string(), what: what.to_string() }
}

fn bad_value(place: &str, value: &str, column: &str, why: &dyn fmt::Display) -> SourceError {
    let shown: String = value.chars().take(SHOWN_CHARACTERS).collect();
    fault(place, format!("{shown:?} in the column {column} {why}"))
}

fn too_large(place: &str) -> SourceError {
    fault(place, format!("a row has at most {} MiB", MAX_VALUE_BYTES >> 20))
}

fn unreadable(path: &Path) -> impl Fn(io::Error) -> SourceError {
    move |error| SourceError::File(path.to_owned(), error)
}

/// Takes each step, with the number of rows so far.
pub type Sink<'a> = dyn FnMut(Step, u64) -> Result<(), SourceError> + 'a;

/// Divides the rows of the parts into steps.
struct Slicer<'a, 'b> {
    sink: &'a mut Sink<'b>,
    part: u32,
    rows: Vec<u8>,
    /// Where the present row begins.
    start: usize,
    count: u64,
    /// For each column of each part. It is empty for rows that the cluster has had before.
    amounts: &'a [Vec<Option<Amounts>>],
    /// The next one of the present row.
    column: usize,
    /// A value of the present row that is no amount, and its column.
    unfit: Option<(String, String)>,
}

impl<'a, 'b> Slicer<'a, 'b> {
    fn new(sink: &'a mut Sink<'b>) -> Self {
        let rows = Vec::new();
        Self { sink, part: 0, rows, start: 0, count: 0, amounts: &[], column: 0, unfit: None }
    }

    fn begin_row(&mut self, place: u64) {
        self.start = self.rows.len();
        self.column = 0;
        rows::begin_row(&mut self.rows, place);
    }

    fn add(&mut self, value: ValueRef<'_>) {
        let columns = self.amounts.get(self.part as usize);
        let amounts = columns.and_then(|columns| columns.get(self.column)?.as_ref());
        self.column += 1;

        let Some(amounts) = amounts.filter(|_| value != ValueRef::Null) else {
            return self.add_as_it_is(value);
        };
        match amounts.convert(value) {
            Ok(amount) => self.add_as_it_is(amount.as_str().into()),
            Err(text) => self.unfit = Some((text, amounts.name.clone())),
        }
    }

    fn add_as_it_is(&mut self, value: ValueRef<'_>) {
        // `end_row` refuses the row, so its further values need no memory.
        if self.rows.len() - self.start <= MAX_ROW_BYTES {
            rows::add_value(&mut self.rows, value);
        }
    }

    /// `place` names the row in an error.
    fn end_row(&mut self, place: impl FnOnce() -> String) -> Result<(), SourceError> {
        if self.rows.len() - self.start > MAX_ROW_BYTES {
            return Err(too_large(&place()));
        } else if let Some((value, column)) = &self.unfit {
            let why = "is no amount such as 12.50. Correct the value, or make it NULL";
            return Err(bad_value(&place(), value, column, &why));
        }
        self.count += 1;
        if self.rows.len() >= SLICE_BYTES { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> Result<(), SourceError> {
        let mut rows = bytes::Bytes::from(std::mem::take(&mut self.rows));
        // The last row goes beyond a slice, and an entry has room for nearly two.
        while rows.len() > SLICE_BYTES + SLICE_BYTES / 2 {
            (self.sink)(Step::Piece(rows.split_to(SLICE_BYTES)), self.count)?;
        }
        if rows.is_empty() {
            Ok(())
        } else {
            (self.sink)(Step::Rows { part: self.part, rows }, self.count)
        }
    }

    fn end_part(&mut self) -> Result<(), SourceError> {
        self.flush().map(|()| self.part += 1)
    }
}

/// A private copy of the tables, on which an import is tried.
pub struct ImportTrial {
    sql: Sql,
    steps: u32,
}

impl ImportTrial {
    /// `body` has the body of a snapshot, and is of no use afterwards.
    ///
    /// # Errors
    /// The snapshot has no tables, or is damaged.
    pub fn open(body: &Path) -> Result<Self, SourceError> {
        Self::of(open_body(body)?)
    }

    fn of(sql: Sql) -> Result<Self, SourceError> {
        // One transaction that is never committed, so the journal has only the pages that were there before.
        sql.db.execute_batch("PRAGMA cache_size = -32768; BEGIN")?;
        crate::tables::import::abandon(&sql)?;
        sql.note_schema()?;
        let mut guard = sql.guard();
        guard.time_ms = protocol::wall_clock_ms();
        guard.secret = Some(Secret::default());
        drop(guard);
        Ok(Self { sql, steps: 0 })
    }

    /// Takes the next step as the cluster would.
    ///
    /// # Errors
    /// What the cluster would say.
    pub fn take(&mut self, step: Step) -> Result<(), SourceError> {
        edits::execute(&self.sql, &Edit::Import { id: 0, number: self.steps, step }, false)?;
        self.steps += 1;
        Ok(())
    }
}
