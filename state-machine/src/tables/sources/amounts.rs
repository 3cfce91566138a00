//! An imported value becomes an amount as it would in a statement: with the scale of its column, and without a float.

use rusqlite::types::ValueRef;
use rusqlite::{Connection, Result};

use crate::tables::import::shape::Shape;
use crate::tables::sql::amounts::amounts_in;
use crate::tables::sql::functions::as_amount;

/// A column of amounts.
#[derive(Clone)]
pub(super) struct Amounts {
    pub(super) name: String,
    scale: Option<u32>,
}

impl Amounts {
    /// Returns `None` for each of these columns that has no amounts.
    pub(super) fn among(
        schema: &Connection,
        table: &str,
        columns: &[String],
    ) -> Result<Vec<Option<Self>>> {
        let all = Shape::of(schema, table)?.map_or_default(|table| amounts_in(&table.create));
        let find = |column: &String| {
            let (name, scale) = all.iter().find(|(name, _)| name.eq_ignore_ascii_case(column))?;
            Some(Self { name: name.clone(), scale: *scale })
        };
        Ok(columns.iter().map(find).collect())
    }

    /// Returns the text to store for a value that is not NULL. The error has the text of a value that is no number.
    pub(super) fn convert(&self, value: ValueRef<'_>) -> Result<String, String> {
        let text = match value {
            ValueRef::Integer(integer) => integer.to_string(),
            // As in PostgreSQL, a float keeps the 15 digits that are certain.
            ValueRef::Real(float) => format!("{float:.14e}").parse().unwrap_or(float).to_string(),
            ValueRef::Text(text) => String::from_utf8_lossy(text).into_owned(),
            ValueRef::Blob(_) | ValueRef::Null => "bytes".to_owned(),
        };
        as_amount(&text, self.scale).ok_or(text)
    }
}
