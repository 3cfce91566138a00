//! Turns the text of a value of PostgreSQL into the value that the program would have written into its column.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use rusqlite::types::ValueRef;

use super::super::arrays::{self, json_text};
use super::super::targets::{Cell, Kind, Target, Unfit, is_json};
use super::super::times::{self, Moment, Times};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Base {
    Boolean,
    Integer,
    Numeric,
    Float,
    Date,
    Timestamp,
    Time,
    Interval,
    Bytes,
    Json,
    /// Also an enum or a UUID.
    Text,
    /// `char(n)`. PostgreSQL ignores the spaces at its end, but SQLite would compare them.
    Padded,
    /// SQLite has nothing like it, so only its text can be kept.
    Other,
}

#[derive(Clone, Debug)]
pub(super) struct Type {
    /// For messages.
    pub(super) name: String,
    pub(super) base: Base,
    pub(super) is_array: bool,
}

/// Why a value is not imported.
#[derive(Debug, thiserror::Error)]
pub(super) enum Lost {
    #[error(
        "has the type {0}, which the program's column cannot hold. Declare the column {1}, or convert it in PostgreSQL"
    )]
    Type(String, &'static str),
    #[error(
        "is no number that a program can store. Replace it in PostgreSQL, for example with NULL"
    )]
    Number,
    #[error("would lose digits. Declare the column NUMERIC, or Numeric in a model")]
    Digits,
    #[error(
        "is no time within the years 1 to 9999, so a program cannot read it. Replace it in PostgreSQL, for example with NULL"
    )]
    Time,
    #[error(
        "is no time of day that a program can read. Replace it in PostgreSQL, for example with 23:59:59"
    )]
    Clock,
    #[error(
        "has months or years, whose length is not fixed, or is too long. Convert it to days in PostgreSQL"
    )]
    Interval,
    #[error("is not in the format hex. Dump with PGOPTIONS='-c bytea_output=hex'")]
    Bytes,
    #[error(
        "is an array that does not begin at the index 1, or has an item that JSON cannot hold. Change it in PostgreSQL"
    )]
    Array,
    #[error(transparent)]
    Unfit(#[from] Unfit),
}

fn truth(text: &str) -> Option<bool> {
    ["f", "t", "false", "true"].iter().position(|it| *it == text).map(|at| at % 2 == 1)
}

fn bytes(text: &str) -> Option<bytes::Bytes> {
    protocol::hex::from_hex(text.strip_prefix(r"\x")?)
}

/// `NaN` and `Infinity` are numbers of PostgreSQL, but none of JSON.
fn finite(text: &str) -> Option<&str> {
    (text.ends_with(|it: char| it.is_ascii_digit()) && is_json(text)).then_some(text)
}

/// Returns a number without the zeros at the end of its fraction.
fn shortest(text: &str) -> &str {
    if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { text }
}

impl Base {
    /// Returns an item of an array as the Python package writes it into a list.
    fn in_json(self, text: &str) -> Option<String> {
        Some(match self {
            Self::Boolean => truth(text)?.to_string(),
            Self::Integer | Self::Float => finite(text)?.to_owned(),
            Self::Json => is_json(text).then_some(text)?.to_owned(),
            Self::Numeric => json_text(finite(text)?),
            Self::Date => json_text(Moment::parse(text).and(Some(text))?),
            Self::Timestamp => json_text(&Moment::parse(text)?.in_json()),
            Self::Time => json_text(&Times::Sqlite.clock(times::clock(text)?)),
            Self::Interval => json_text(&times::iso_duration(times::interval(text)?)),
            Self::Bytes => json_text(&BASE64_STANDARD.encode(bytes(text)?)),
            Self::Padded => json_text(text.trim_end_matches(' ')),
            Self::Text | Self::Other => json_text(text),
        })
    }

    fn fitting_column(self) -> &'static str {
        match self {
            Self::Boolean => "BOOLEAN",
            Self::Integer => "INTEGER",
            Self::Numeric => "NUMERIC",
            Self::Float => "REAL",
            Self::Date => "DATE",
            Self::Timestamp => "DATETIME",
            Self::Time => "TIME",
            Self::Bytes => "BLOB",
            Self::Interval | Self::Json | Self::Text | Self::Padded | Self::Other => "TEXT",
        }
    }
}

impl Type {
    pub(super) fn convert<'a>(&self, text: &'a str, target: Target) -> Result<Cell<'a>, Lost> {
        let plain = Cell::Plain;
        let moment = || Moment::parse(text).ok_or(Lost::Time);
        let interval = || times::interval(text).ok_or(Lost::Interval);
        let number = || finite(text).ok_or(Lost::Number);
        Ok(match (self.base, target.kind) {
            (_, Kind::Json | Kind::Text | Kind::Any) if self.is_array => {
                Cell::Text(arrays::to_json(text, |it| self.base.in_json(it)).ok_or(Lost::Array)?)
            }
            _ if self.is_array => {
                return Err(Lost::Type(format!("{}[]", self.name), "TEXT, for JSON"));
            }
            (Base::Boolean, Kind::Integer | Kind::Number | Kind::Any) => {
                plain(ValueRef::Integer(truth(text).ok_or(Lost::Number)?.into()))
            }
            (Base::Integer, Kind::Any) | (Base::Integer | Base::Numeric, Kind::Integer) => {
                plain(ValueRef::Integer(shortest(number()?).parse().or(Err(Lost::Digits))?))
            }
            (Base::Integer | Base::Numeric, Kind::Number) => {
                let float: f64 = number()?.parse().or(Err(Lost::Number))?;
                if float.to_string() != shortest(text) {
                    return Err(Lost::Digits);
                }
                plain(text.parse().map_or(ValueRef::Real(float), ValueRef::Integer))
            }
            (Base::Integer | Base::Numeric | Base::Float, Kind::Decimal)
            | (Base::Integer | Base::Numeric, Kind::Text | Kind::Any) => target.text(number()?)?,
            (Base::Float, Kind::Number | Kind::Any) => {
                let float = text.parse().ok().filter(|it: &f64| !it.is_nan());
                plain(ValueRef::Real(float.ok_or(Lost::Number)?))
            }
            (Base::Date, Kind::Text | Kind::Any) => moment().map(|_| plain(text.into()))?,
            (Base::Date | Base::Timestamp, Kind::Day | Kind::Moment | Kind::Text | Kind::Any) => {
                target.moment(moment()?)?
            }
            (Base::Time, Kind::Clock | Kind::Text | Kind::Any) => {
                target.clock(times::clock(text).ok_or(Lost::Clock)?)?
            }
            (Base::Interval, Kind::Moment) => {
                let moment = Moment::after_epoch(interval()?).ok_or(Lost::Interval)?;
                Cell::Text(Times::Sqlalchemy.moment(moment))
            }
            (Base::Interval, Kind::Text | Kind::Any) => {
                Cell::Text(times::iso_duration(interval()?))
            }
            (Base::Bytes, Kind::Bytes | Kind::Any) => Cell::Bytes(bytes(text).ok_or(Lost::Bytes)?),
            (Base::Json | Base::Text | Base::Padded, Kind::Json)
            | (Base::Json, Kind::Text | Kind::Any) => target.json(text)?,
            (Base::Text | Base::Other, Kind::Hex | Kind::Text | Kind::Any) => target.text(text)?,
            (Base::Padded, Kind::Hex | Kind::Text | Kind::Any) => {
                target.text(text.trim_end_matches(' '))?
            }
            _ => return Err(Lost::Type(self.name.clone(), self.base.fitting_column())),
        })
    }
}
