//! `least` and `greatest`. As in PostgreSQL they pass over NULL, for which SQLite's `min` and `max` give NULL.
//!
//! Indexes and generated columns store their results, so these must never change.

use std::cmp::Ordering;

use rusqlite::Result;
use rusqlite::functions::Context;
use rusqlite::types::{Value, ValueRef};

use super::decimal::{Number, compare};
use super::exact::number;
use super::{Pure, error, pure};

const MIXED: &str = "least and greatest compare numbers with numbers, and texts with texts. \
                     Write CAST(… AS NUMERIC) around a text that is a number";

pub(super) fn all() -> [Pure; 4] {
    [
        pure("least", -1, |call| of_values(call, Ordering::Less)),
        pure("greatest", -1, |call| of_values(call, Ordering::Greater)),
        // The rules for amounts write these two.
        pure("outrigger_least", -1, |call| of_amounts(call, Ordering::Less)),
        pure("outrigger_greatest", -1, |call| of_amounts(call, Ordering::Greater)),
    ]
}

/// SQLite would take each text to be larger than each number, so such a pair is an error.
fn order(left: ValueRef<'_>, right: ValueRef<'_>) -> Result<Ordering> {
    // All digits of the float count, because an integer can have more digits than a float.
    let beside_float = |integer: i64, float: f64| match float {
        f64::INFINITY => Ordering::Less,
        f64::NEG_INFINITY => Ordering::Greater,
        _ => compare(&integer.to_string(), &format!("{float:.20}")),
    };
    Ok(match (left, right) {
        (ValueRef::Integer(left), ValueRef::Integer(right)) => left.cmp(&right),
        (ValueRef::Real(left), ValueRef::Real(right)) => left.total_cmp(&right),
        (ValueRef::Integer(left), ValueRef::Real(right)) => beside_float(left, right),
        (ValueRef::Real(left), ValueRef::Integer(right)) => beside_float(right, left).reverse(),
        (ValueRef::Text(left), ValueRef::Text(right))
        | (ValueRef::Blob(left), ValueRef::Blob(right)) => left.cmp(right),
        _ => return Err(error(MIXED)),
    })
}

/// Of equal values, the first one stays.
fn of_values(call: &Context<'_>, wanted: Ordering) -> Result<Value> {
    let mut best = None;
    let mut has_float = false;
    for at in (0..call.len()).filter(|at| call.get_raw(*at) != ValueRef::Null) {
        let value = call.get_raw(at);
        has_float |= matches!(value, ValueRef::Real(_));
        if best.map_or(Ok(wanted), |best| order(value, call.get_raw(best)))? == wanted {
            best = Some(at);
        }
    }

    // Beside a float, an integer becomes a float. Otherwise `least(7, 7.5) / 2` would divide integers.
    match best {
        None => Ok(Value::Null),
        Some(at) if has_float => call.get(at).map(Value::Real),
        Some(at) => call.get(at),
    }
}

fn of_amounts(call: &Context<'_>, wanted: Ordering) -> Result<Value> {
    let mut best: Option<String> = None;
    for at in 0..call.len() {
        let Some(amount) = number(call.get_raw(at), None)?.as_ref().map(Number::to_string) else {
            continue;
        };
        if best.as_ref().is_none_or(|best| compare(&amount, best) == wanted) {
            best = Some(amount);
        }
    }
    Ok(best.into())
}
