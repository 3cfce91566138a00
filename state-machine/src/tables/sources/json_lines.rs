//! One object of JSON for each row, as `outrigger sql --format jsonl` writes it. JSON tells the type of each value, so only
//! times and UUIDs are converted.

use std::collections::BTreeMap;

use protocol::tables::edits::Part;
use rusqlite::Connection;
use rusqlite::types::{Value, ValueRef};
use serde_json::value::RawValue;

use super::cells::{Reading, float};
use super::choices::Choices;
use super::targets::{Kind, Target};
use super::text::Text;
use super::{Slicer, SourceError, bad_value, fault};
use crate::tables::import::shape::Shape;
use crate::tables::sql::values::from_json;

type Object<'a> = BTreeMap<String, &'a RawValue>;

pub(super) struct JsonLines {
    text: Text,
    /// The names of the first row, which all rows must have. `None` leaves the value out.
    uses: BTreeMap<String, Option<Reading>>,
    pub(super) part: Part,
    pub(super) rows: u64,
}

/// Calls `each` with the number and the object of each line that is not empty.
fn read(
    text: &Text,
    mut each: impl FnMut(u64, Object<'_>) -> Result<(), SourceError>,
) -> Result<(), SourceError> {
    let mut lines = text.lines()?;
    while lines.advance()? {
        if lines.line.trim().is_empty() {
            continue;
        }
        let object = serde_json::from_str(lines.line.trim_end()).map_err(|error| {
            lines.fault(format!(
                "this is no object of JSON (at column {}). The file may be cut. Write each row into one line",
                error.column()
            ))
        })?;
        each(lines.number, object)?;
    }
    Ok(())
}

impl JsonLines {
    pub(super) fn open(
        text: Text,
        (schema, table): (&Connection, &Shape),
        choices: &Choices,
        notes: &mut Vec<String>,
    ) -> Result<Self, SourceError> {
        let (mut uses, mut columns, mut rows) = (BTreeMap::new(), Vec::new(), 0);
        read(&text, |line, object| {
            let refuse = |what: String| fault(text.line(line), what);
            rows += 1;
            for name in object.keys().filter(|_| rows == 1) {
                let column = choices.column(table, name).map_err(|it| refuse(it.to_string()))?;
                let Some(column) = column else {
                    uses.insert(name.clone(), None);
                    continue;
                };
                if columns.contains(&column.name) {
                    return Err(refuse(format!("the row names the column {} twice", column.name)));
                }
                columns.push(column.name.clone());
                let target = Target::of((schema, table), column, choices.times)?;
                let mut reading = Reading::new(target, choices.times.is_some());
                reading.order = choices.dates;
                notes.extend(reading.note_on_times());
                uses.insert(name.clone(), Some(reading));
            }
            if object.keys().eq(uses.keys()) {
                return Ok(());
            }
            let names: Vec<_> = uses.keys().map(String::as_str).collect();
            Err(refuse(format!(
                "each row needs the names of the first row: {}. Write null for a missing value",
                names.join(", ")
            )))
        })?;
        let origin = format!("{}, line", text.name);
        let part = Part { table: table.name.clone(), columns, origin, ..Part::default() };
        Ok(Self { text, uses, part, rows })
    }

    pub(super) fn send(&self, slicer: &mut Slicer<'_, '_>) -> Result<(), SourceError> {
        read(&self.text, |line, object| {
            slicer.begin_row(line);
            for ((name, reading), json) in self.uses.iter().zip(object.values()) {
                let Some(reading) = reading else { continue };
                let bad = |why: &dyn std::fmt::Display| {
                    bad_value(&self.text.line(line), json.get(), name, why)
                };
                let (kind, raw) = (reading.target.kind, json.get());
                let is_number = raw.parse::<f64>().is_ok();
                // A float would lose digits, and a truth value would become a number.
                let is_kept = is_number
                    && (kind == Kind::Decimal
                        || kind == Kind::Text && !reading.target.prefers_numbers)
                    || kind == Kind::Json && ["true", "false"].contains(&raw);
                match from_json(json) {
                    _ if is_kept => slicer.add(raw.into()),
                    Ok(value)
                        if is_number
                            && kind == Kind::Number
                            && (reading.target.is_float || matches!(value, Value::Real(_))) =>
                    {
                        slicer.add(float(raw).map(ValueRef::Real).map_err(|it| bad(&it))?);
                    }
                    Ok(Value::Text(text)) if kind == Kind::Json => {
                        slicer.add(reading.target.json(&text).map_err(|it| bad(&it))?.value());
                    }
                    Ok(Value::Text(text))
                        if matches!(kind, Kind::Day | Kind::Moment | Kind::Clock | Kind::Hex) =>
                    {
                        slicer.add(reading.read(&text, true).map_err(|it| bad(&it))?.value());
                    }
                    Ok(value) => slicer.add((&value).into()),
                    Err(_)
                        if raw.starts_with(['{', '['])
                            && matches!(kind, Kind::Json | Kind::Text | Kind::Any) =>
                    {
                        slicer.add(raw.into());
                    }
                    Err(error) => return Err(bad(&format!("does not fit: {error}"))),
                }
            }
            slicer.end_row(|| self.text.line(line))
        })?;
        slicer.end_part()
    }
}
