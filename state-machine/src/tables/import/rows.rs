//! The rows in a step of an import. Each is the number of its line or row in the source, and then its values, all as postcard.
//! The log keeps these bytes, so they never change.

use protocol::tables::edits::Part;
use rusqlite::types::ValueRef;
use serde::{Deserialize, Serialize};

use crate::tables::sql::{Failure, Mode, Sql, rejected};

pub(super) const UNREADABLE: &str = "the rows of this step cannot be read";

#[derive(Serialize, Deserialize)]
enum Cell<'a> {
    Null,
    Integer(i64),
    Real(f64),
    Text(#[serde(with = "serde_bytes")] &'a [u8]),
    Blob(#[serde(with = "serde_bytes")] &'a [u8]),
}

pub(crate) fn begin_row(rows: &mut Vec<u8>, place: u64) {
    postcard::to_extend(&place, rows).expect("memory can be written");
}

pub(crate) fn add_value(rows: &mut Vec<u8>, value: ValueRef<'_>) {
    let cell = match value {
        ValueRef::Null => Cell::Null,
        ValueRef::Integer(it) => Cell::Integer(it),
        ValueRef::Real(it) => Cell::Real(it),
        ValueRef::Text(it) => Cell::Text(it),
        ValueRef::Blob(it) => Cell::Blob(it),
    };
    postcard::to_extend(&cell, rows).expect("memory can be written");
}

fn take<'a, T: Deserialize<'a>>(rows: &mut &'a [u8]) -> Option<T> {
    let (value, rest) = postcard::take_from_bytes(rows).ok()?;
    *rows = rest;
    Some(value)
}

/// Runs the statement for each row. An error names the place of its row.
pub(super) fn insert(sql: &Sql, insert: &str, part: &Part, mut rows: &[u8]) -> Result<(), Failure> {
    let mut place = None;
    let outcome = sql.guarded(Mode::Node, |db| {
        let mut insert = db.prepare(insert)?;
        while !rows.is_empty() {
            let Some(next) = take::<u64>(&mut rows) else { return Ok(false) };
            place = Some(next);
            for number in 1..=part.columns.len() {
                let value = match take(&mut rows) {
                    None => return Ok(false),
                    Some(Cell::Null) => ValueRef::Null,
                    Some(Cell::Integer(it)) => ValueRef::Integer(it),
                    Some(Cell::Real(it)) => ValueRef::Real(it),
                    Some(Cell::Text(it)) => ValueRef::Text(it),
                    Some(Cell::Blob(it)) => ValueRef::Blob(it),
                };
                insert.raw_bind_parameter(number, value)?;
            }
            insert.raw_execute()?;
        }
        Ok(true)
    });
    match (outcome, place) {
        (Ok(true), _) => Ok(()),
        (Ok(false), _) => Err(rejected(UNREADABLE)),
        (Err(Failure::Rejected { detail, .. }), Some(place)) => {
            Err(rejected(format!("{} {place}: {detail}", part.origin)))
        }
        (Err(failure), _) => Err(failure),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Logs contain these bytes. Never change them.
    #[test]
    fn row_keeps_its_bytes() {
        let mut row = Vec::new();
        begin_row(&mut row, 300);
        let values = [
            ValueRef::Null,
            ValueRef::Integer(-2),
            ValueRef::Real(1.0),
            "a".into(),
            b"b"[..].into(),
        ];
        for value in values {
            add_value(&mut row, value);
        }
        assert_eq!(protocol::hex::to_hex(&row), "ac0200010302000000000000f03f030161040162");
    }
}
