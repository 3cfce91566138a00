//! The values of SQL as JSON. What a reader of JSON might change is an object, such as `{"int": "…"}`.

use std::io::Write;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use rusqlite::types::{Value, ValueRef};
use serde::Deserialize;
use serde_json::value::RawValue;
use xxhash_rust::xxh3::Xxh3;

use super::functions::is_number;

/// Longest text, blob or row (8 MiB).
pub(crate) const MAX_VALUE_BYTES: usize = 8 << 20;
/// JavaScript reads all integers up to this one exactly.
const MAX_EXACT: u64 = (1 << 53) - 1;

#[derive(Debug, thiserror::Error)]
pub(crate) enum ValueError {
    #[error("an integer must fit into 64 bits")]
    Integer,
    #[error("NaN is no value of SQL; use NULL")]
    NotANumber,
    #[error("a decimal has to be a finite number, such as 12.50")]
    Decimal,
    #[error("it must be null, a boolean, a number, valid text or bytes")]
    Type,
    #[error("it is text, but not UTF-8. Read it with CAST(… AS BLOB)")]
    Text,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Special {
    Int(String),
    Float(String),
    Base64(String),
    /// A text that the program means as an amount.
    Decimal(String),
}

pub(crate) fn from_json(json: &RawValue) -> Result<Value, ValueError> {
    let integer = |text: &str| text.parse().map(Value::Integer).or(Err(ValueError::Integer));
    let real = |text: &str| {
        text.parse()
            .ok()
            .filter(|it: &f64| !it.is_nan())
            .map(Value::Real)
            .ok_or(ValueError::NotANumber)
    };
    match json.get() {
        "null" => Ok(Value::Null),
        truth @ ("true" | "false") => Ok(Value::Integer((truth == "true").into())),
        text if text.starts_with('"') => {
            serde_json::from_str(text).map(Value::Text).or(Err(ValueError::Type))
        }
        text if text.starts_with(['{', '[']) => {
            match serde_json::from_str(text).or(Err(ValueError::Type))? {
                Special::Int(text) => integer(&text),
                Special::Float(text) => real(&text),
                Special::Decimal(text) if is_number(&text) => Ok(Value::Text(text)),
                Special::Decimal(_) => Err(ValueError::Decimal),
                Special::Base64(text) => {
                    BASE64_STANDARD.decode(text).map(Value::Blob).or(Err(ValueError::Type))
                }
            }
        }
        text if text.contains(['.', 'e', 'E']) => real(text),
        text => integer(text),
    }
}

/// Whether the value that [`from_json`] has read from this JSON is an amount. No other object gives a text.
pub(super) fn is_decimal(json: &RawValue, value: &Value) -> bool {
    matches!(value, Value::Text(_)) && !json.get().starts_with('"')
}

pub(crate) fn write_json(json: &mut Vec<u8>, value: ValueRef<'_>) -> Result<(), ValueError> {
    let written = match value {
        ValueRef::Null => write!(json, "null"),
        ValueRef::Integer(it) if it.unsigned_abs() <= MAX_EXACT => write!(json, "{it}"),
        ValueRef::Integer(it) => write!(json, r#"{{"int":"{it}"}}"#),
        ValueRef::Real(it) if it.is_finite() => write!(json, "{it:?}"),
        ValueRef::Real(it) => {
            write!(json, r#"{{"float":"{}Infinity"}}"#, if it < 0.0 { "-" } else { "" })
        }
        ValueRef::Text(it) => {
            let text = str::from_utf8(it).or(Err(ValueError::Text))?;
            serde_json::to_writer(json, text).map_err(Into::into)
        }
        ValueRef::Blob(it) => write!(json, r#"{{"base64":"{}"}}"#, BASE64_STANDARD.encode(it)),
    };
    written.expect("memory can be written");
    Ok(())
}

/// Adds a value to a checksum. Nodes of two releases compare these, so it must never change.
pub(crate) fn add(sum: &mut Xxh3, value: ValueRef<'_>) {
    let (kind, number, bytes) = match value {
        ValueRef::Null => (0, 0, &[][..]),
        ValueRef::Integer(it) => (1, it.cast_unsigned(), &[][..]),
        ValueRef::Real(it) => (2, it.to_bits(), &[][..]),
        ValueRef::Text(it) => (3, it.len() as u64, it),
        ValueRef::Blob(it) => (4, it.len() as u64, it),
    };
    sum.update(&[kind]);
    sum.update(&number.to_le_bytes());
    sum.update(bytes);
}
