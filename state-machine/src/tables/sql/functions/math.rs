//! The mathematical functions of SQLite. They are computed in Rust, so all machines get the same bits.

use std::f64::consts::PI;

use rusqlite::functions::Context;
use rusqlite::types::{Value, ValueRef};

type Unary = fn(f64) -> f64;

/// They return an integer as it is.
const ROUNDING: [(&str, Unary); 4] =
    [("ceil", libm::ceil), ("ceiling", libm::ceil), ("floor", libm::floor), ("trunc", libm::trunc)];
const UNARY: [(&str, Unary); 20] = [
    ("acos", libm::acos),
    ("acosh", libm::acosh),
    ("asin", libm::asin),
    ("asinh", libm::asinh),
    ("atan", libm::atan),
    ("atanh", libm::atanh),
    ("cos", libm::cos),
    ("cosh", libm::cosh),
    ("degrees", |x| x * (180.0 / PI)),
    ("exp", libm::exp),
    ("ln", |x| libm::log(positive(x))),
    ("log", |x| libm::log10(positive(x))),
    ("log10", |x| libm::log10(positive(x))),
    ("log2", |x| libm::log2(positive(x))),
    ("radians", |x| x * (PI / 180.0)),
    ("sin", libm::sin),
    ("sinh", libm::sinh),
    ("sqrt", libm::sqrt),
    ("tan", libm::tan),
    ("tanh", libm::tanh),
];
#[allow(clippy::type_complexity, reason = "it is a table")]
const BINARY: [(&str, fn(f64, f64) -> f64); 5] = [
    ("atan2", libm::atan2),
    ("log", |base, x| libm::log(positive(x)) / positive(libm::log(base))),
    ("mod", libm::fmod),
    ("pow", libm::pow),
    ("power", libm::pow),
];

pub(super) fn all() -> impl Iterator<Item = super::Pure> {
    use super::pure;
    let rounding = ROUNDING.map(|(name, round)| {
        pure(name, 1, move |call| {
            let as_real = || result(real(call, 0).map(round));
            Ok(integer(call.get_raw(0)).map_or_else(as_real, Value::Integer))
        })
    });
    let unary =
        UNARY.map(|(name, it)| pure(name, 1, move |call| Ok(result(real(call, 0).map(it)))));
    let binary = BINARY.map(|(name, it)| {
        pure(name, 2, move |call| {
            Ok(result(real(call, 0).zip(real(call, 1)).map(|(x, y)| it(x, y))))
        })
    });
    rounding.into_iter().chain(unary).chain(binary).chain([pure("pi", 0, |_| Ok(Value::Real(PI)))])
}

fn positive(x: f64) -> f64 {
    if x > 0.0 { x } else { f64::NAN }
}

fn result(x: Option<f64>) -> Value {
    x.filter(|x| !x.is_nan()).map_or(Value::Null, Value::Real)
}

fn integer(value: ValueRef<'_>) -> Option<i64> {
    value.as_i64().ok().or_else(|| value.as_str().ok()?.trim_ascii().parse().ok())
}

/// A text counts if all of it is a number.
#[allow(clippy::cast_precision_loss, reason = "SQLite rounds in the same way")]
fn real(call: &Context<'_>, place: usize) -> Option<f64> {
    match call.get_raw(place) {
        ValueRef::Integer(it) => Some(it as f64),
        ValueRef::Real(it) => Some(it),
        // Rust would also read "inf" and "nan".
        ValueRef::Text(it) if it.iter().any(u8::is_ascii_digit) => {
            str::from_utf8(it.trim_ascii()).ok()?.parse().ok()
        }
        ValueRef::Text(_) | ValueRef::Null | ValueRef::Blob(_) => None,
    }
}
