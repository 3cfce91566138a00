//! Which table and which column get what a file has: by their names, and by the flags of `outrigger import`.

use std::cell::RefCell;
use std::collections::BTreeSet;

use clap::{Args, ValueEnum};
use rusqlite::Connection;

use super::SourceError;
use super::cells::{DateOrder, DecimalSeparator};
use super::times::Times;
use crate::tables::import::shape::{self, Column, Shape, position};

/// Other tools list their migrations there.
const OF_TOOLS: [&str; 10] = [
    "__diesel_schema_migrations",
    "__drizzle_migrations",
    "_litestream_lock",
    "_litestream_seq",
    "_prisma_migrations",
    "_sqlx_migrations",
    "alembic_version",
    "flyway_schema_history",
    "goose_db_version",
    "schema_migrations",
];

/// What becomes of the apostrophe in a cell such as `'=1+1`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Apostrophes {
    /// It belongs to the text
    Keep,
    /// `outrigger sql` has added it
    Remove,
}

/// The flags of `outrigger import` that say how its files are read.
#[derive(Args, Clone, Debug, Default)]
pub struct Choices {
    /// The table that CSV or JSON lines fill [default: the name of the file]. Of a SQLite file or a dump, only this table
    #[arg(long, value_name = "NAME")]
    pub(super) table: Option<String>,
    /// Tables or columns of the files to leave out, such as sessions,orders.note
    #[arg(long, value_name = "LIST", value_delimiter = ',')]
    pub(super) without: Vec<String>,
    /// For CSV: the decimal mark [default: as the cells prove]
    #[arg(long, value_name = "MARK")]
    pub(super) decimal: Option<DecimalSeparator>,
    /// For CSV: how to read a date such as 01/02/2024 [default: as the cells prove]
    #[arg(long, value_name = "ORDER")]
    pub(super) dates: Option<DateOrder>,
    /// For CSV: the earliest year that two digits can mean. With 1970, the year 69 is 2069 [default: such a date stops the import]
    #[arg(long, value_name = "YEAR", requires = "dates", value_parser = clap::value_parser!(i16).range(1000..=9900))]
    pub(super) years_from: Option<i16>,
    /// For CSV: a column may have amounts in several currencies, and only the numbers are stored
    #[arg(long)]
    pub(super) mixed_currencies: bool,
    /// How the program writes its times [default: sqlalchemy in tables that SQLAlchemy has generated, otherwise sqlite]
    #[arg(long, value_name = "SPELLING")]
    pub(super) times: Option<Times>,
    /// For CSV: what becomes of the apostrophe in '=1+1 [default: such a cell stops the import]
    #[arg(long, value_name = "WHAT")]
    pub(super) apostrophes: Option<Apostrophes>,
    /// For CSV: the cell that means NULL. An empty cell is then an empty text [default: an empty cell]
    #[arg(long, value_name = "WORD")]
    pub(super) null: Option<String>,
    /// For CSV and dumps, such as windows-1252 [default: UTF-8, UTF-16, or what a dump names]
    #[arg(long, value_name = "NAME")]
    pub(super) encoding: Option<String>,
    /// The places in `without` whose names a file has had.
    #[arg(skip)]
    met: RefCell<BTreeSet<usize>>,
}

/// People write `Unit Price` for `unit_price`.
pub(super) fn is_same_name(a: &str, b: &str) -> bool {
    let letters = |it: &str| {
        it.chars()
            .filter(|it| !it.is_whitespace() && !"_-".contains(*it))
            .flat_map(char::to_lowercase)
            .collect::<String>()
    };
    letters(a) == letters(b)
}

pub(super) fn find_table(schema: &Connection, name: &str) -> rusqlite::Result<Option<Shape>> {
    let all = shape::names(schema)?;
    let found = position(&all, name).or_else(|| all.iter().position(|it| is_same_name(it, name)));
    found.map_or(Ok(None), |at| Shape::of(schema, &all[at]))
}

/// For a table of a database that the program lacks. Fails if rows would be lost.
pub(super) fn lacks_table(
    name: &str,
    has_rows: bool,
    notes: &mut Vec<String>,
) -> Result<(), SourceError> {
    if has_rows && !OF_TOOLS.contains(&name) {
        return Err(SourceError::Refused(format!(
            "the program has no table {name}. Add it by a migration, or leave it out with --without {name}"
        )));
    }
    let note = format!("{name} is left out, because the program has no such table");
    notes.extend((notes.last() != Some(&note)).then_some(note));
    Ok(())
}

impl Choices {
    /// Returns a name in `without` that no file has had.
    pub(super) fn unmet(&self) -> Option<&String> {
        self.without
            .iter()
            .enumerate()
            .find(|(at, _)| !self.met.borrow().contains(at))
            .map(|it| it.1)
    }

    /// Only the case of the letters may differ, because `--without _users` must not leave out `users`.
    pub(super) fn leaves_out(&self, name: &str) -> bool {
        let found = self.without.iter().position(|it| it.trim().eq_ignore_ascii_case(name.trim()));
        self.met.borrow_mut().extend(found);
        found.is_some()
    }

    /// Returns the column of the table that gets a column of a file, or `None` if that is left out.
    pub(super) fn column<'a>(
        &self,
        table: &'a Shape,
        name: &str,
    ) -> Result<Option<&'a Column>, SourceError> {
        let (exact, full) = (
            table.columns.iter().find(|it| it.name.eq_ignore_ascii_case(name)),
            format!("{}.{name}", table.name),
        );
        match exact.or_else(|| table.columns.iter().find(|it| is_same_name(&it.name, name))) {
            _ if self.leaves_out(&full) => Ok(None),
            None if table.computed.iter().any(|it| is_same_name(it, name)) => Ok(None),
            None => Err(SourceError::Refused(format!(
                "the table {} has no column {name:?}, but {}. Rename it, or leave it out with --without '{full}'",
                table.name,
                table.column_names().join(", ")
            ))),
            found => Ok(found),
        }
    }
}
