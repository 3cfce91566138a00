//! What a column of the program takes, and in which spelling. The schema tells both, because the tables are still empty.

use std::borrow::Cow;

use jiff::civil::Time;
use rusqlite::Connection;
use rusqlite::types::ValueRef;

use super::times::{Moment, Times};
use crate::tables::import::shape::{Column, Shape};
use crate::tables::sql::quoted;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Integer,
    Number,
    /// A text with the collation `decimal`.
    Decimal,
    Day,
    Moment,
    Clock,
    Bytes,
    Json,
    /// A text in which a UUID has no hyphens, as SQLAlchemy writes it.
    Hex,
    Text,
    /// It has no type, so it would keep a number as a text.
    Any,
}

impl Kind {
    /// Follows the rules by which SQLite finds the affinity of a type.
    fn of(declared: &str) -> Self {
        let has = |words: &[&str]| words.iter().any(|it| declared.contains(it));
        match declared.split('(').next().unwrap_or_default().trim_end() {
            _ if declared == "CHAR(32)" => Self::Hex,
            _ if has(&["POINT", "INTERVAL"]) => Self::Text,
            _ if has(&["INT", "BOOL"]) => Self::Integer,
            _ if has(&["CHAR", "CLOB", "TEXT"]) => Self::Text,
            _ if has(&["BLOB", "BYTEA", "BINARY"]) => Self::Bytes,
            _ if has(&["DATETIME", "TIMESTAMP"]) => Self::Moment,
            _ if has(&["DATE"]) => Self::Day,
            _ if has(&["REAL", "FLOA", "DOUB", "NUM", "DEC", "MONEY"]) => Self::Number,
            "TIME" => Self::Clock,
            "JSON" | "JSONB" => Self::Json,
            "" | "ANY" => Self::Any,
            _ => Self::Text,
        }
    }
}

/// A value that may borrow from its cell.
#[derive(Debug, PartialEq)]
pub(super) enum Cell<'a> {
    Plain(ValueRef<'a>),
    Text(String),
    Bytes(bytes::Bytes),
}

impl Cell<'_> {
    pub(super) fn value(&self) -> ValueRef<'_> {
        match self {
            Self::Plain(it) => *it,
            Self::Text(it) => it.as_str().into(),
            Self::Bytes(it) => ValueRef::Blob(it),
        }
    }
}

/// Why a column cannot keep a value.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Unfit {
    #[error("has a time of day, but its column is a DATE. Declare the column DATETIME")]
    TimeOfDay,
    #[error(
        "would become a number in a column of this type. Give the column a type of text, such as TEXT, or CHAR(32) for a UUID of a model"
    )]
    BecomesNumber,
    #[error("is no JSON. Correct the value, or declare the column TEXT")]
    NoJson,
    #[error(
        "is found only in the program's own spelling, which the schema and the file do not tell for certain. Add --times sqlalchemy if models write the table, or --times sqlite if plain SQL does"
    )]
    Spelling,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Target {
    pub(super) kind: Kind,
    pub(super) times: Times,
    /// Whether both a model and a person could have declared the column, so that nothing tells its spelling.
    pub(super) is_in_doubt: bool,
    /// Whether SQLite turns a text that looks like a number into that number.
    pub(super) prefers_numbers: bool,
    /// Whether SQLite turns an integer into a float.
    pub(super) is_float: bool,
}

fn is_decimal(schema: &Connection, table: &Shape, column: &str) -> rusqlite::Result<bool> {
    if table.is_search {
        return Ok(false);
    }
    // Only an index tells the collation of a column.
    schema.execute(
        &format!("CREATE INDEX outrigger_probe ON {} ({})", quoted(&table.name), quoted(column)),
        [],
    )?;
    let select =
        "SELECT coll LIKE 'decimal' FROM pragma_index_xinfo('outrigger_probe') WHERE seqno = 0";
    let is_decimal = schema.query_one(select, [], |row| row.get(0));
    schema.execute_batch("DROP INDEX outrigger_probe").and(is_decimal)
}

fn is_uuid(text: &str) -> bool {
    text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
        && text.bytes().all(|it| it == b'-' || it.is_ascii_hexdigit())
}

pub(super) fn is_json(text: &str) -> bool {
    serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok()
}

impl Target {
    /// `times` is what the user has said.
    pub(super) fn of(
        (schema, table): (&Connection, &Shape),
        Column { name, declared, .. }: &Column,
        times: Option<Times>,
    ) -> rusqlite::Result<Self> {
        let has_comment = table.has_model_comment();
        let is_in_doubt =
            times.is_none() && !has_comment && (declared == "UUID" || table.is_of_model(schema)?);
        let is_of_model = times == Some(Times::Sqlalchemy) || has_comment || is_in_doubt;
        let kind = if is_decimal(schema, table, name)? {
            Kind::Decimal
        } else if is_of_model && declared == "UUID" {
            Kind::Hex
        } else {
            Kind::of(declared)
        };
        let has = |words: &[&str]| words.iter().any(|it| declared.contains(it));
        Ok(Self {
            kind,
            times: times.unwrap_or(if is_of_model { Times::Sqlalchemy } else { Times::Sqlite }),
            is_in_doubt,
            is_float: kind == Kind::Number && has(&["REAL", "FLOA", "DOUB"]),
            prefers_numbers: has(&["INT"])
                || kind != Kind::Any && !has(&["CHAR", "CLOB", "TEXT", "BLOB"]),
        })
    }

    /// For a spelling that the user has not chosen.
    pub(super) fn note_on_times(self) -> Option<String> {
        let note = if self.times == Times::Sqlalchemy {
            "times are stored as models write them, in the tables that SQLAlchemy has generated. If plain SQL writes them, add --times sqlite"
        } else {
            "times are stored as plain SQL writes them. If SQLAlchemy writes them, add --times sqlalchemy"
        };
        (!self.is_in_doubt).then(|| note.to_owned())
    }

    fn spelt(self, text: String) -> Result<Cell<'static>, Unfit> {
        if self.is_in_doubt { Err(Unfit::Spelling) } else { Ok(Cell::Text(text)) }
    }

    pub(super) fn clock(self, time: Time) -> Result<Cell<'static>, Unfit> {
        self.spelt(self.times.clock(time))
    }

    pub(super) fn moment(self, moment: Moment) -> Result<Cell<'static>, Unfit> {
        if self.kind != Kind::Day {
            self.spelt(self.times.moment(moment))
        } else if moment.at.time() == Time::midnight() {
            Ok(Cell::Text(moment.at.date().to_string()))
        } else {
            Err(Unfit::TimeOfDay)
        }
    }

    /// Returns a value that must stay a text.
    pub(super) fn text(self, text: &str) -> Result<Cell<'_>, Unfit> {
        let text: Cow<'_, str> = if self.kind == Kind::Hex && is_uuid(text) {
            text.replace('-', "").to_ascii_lowercase().into()
        } else {
            text.into()
        };
        let is_number =
            || text.trim().parse::<f64>().is_ok() && text.contains(|it: char| it.is_ascii_digit());
        match text {
            _ if self.prefers_numbers && is_number() => Err(Unfit::BecomesNumber),
            Cow::Borrowed(it) => Ok(Cell::Plain(it.into())),
            // The type is `UUID`. Unlike `CHAR(32)`, it does not rule out the hyphens.
            Cow::Owned(it) if self.prefers_numbers => self.spelt(it),
            Cow::Owned(it) => Ok(Cell::Text(it)),
        }
    }

    /// A column of the type `JSON` keeps a bare number as a number, whoever writes it.
    pub(super) fn json(self, text: &str) -> Result<Cell<'_>, Unfit> {
        let bare = text.trim();
        if !is_json(text) {
            Err(Unfit::NoJson)
        } else if !self.prefers_numbers || bare.parse::<i64>().is_ok() {
            Ok(Cell::Plain(text.into()))
        } else if let Some(it) =
            bare.parse().ok().filter(|it: &f64| it.is_finite() && bare.contains(['.', 'e', 'E']))
        {
            Ok(Cell::Plain(ValueRef::Real(it)))
        } else {
            self.text(text)
        }
    }
}
