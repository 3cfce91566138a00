//! The functions that [ordinary arithmetic on amounts](crate::tables::sql::amounts) becomes. Each gives the digits of PostgreSQL.
//!
//! Their names belong to the node. They stand in logged statements, so none may ever change its results.

use std::collections::BTreeMap;

use num_bigint::{BigInt, Sign};
use rusqlite::functions::{Aggregate, Context, WindowAggregate};
use rusqlite::types::{Value, ValueRef};
use rusqlite::{Error, Result};

use super::decimal::{Number, ten_to};
use super::{INVALID, Pure, error, is_number, pure, text_of};

/// Below this size, a float can lie between two integers.
const FINEST_FLOAT: f64 = 4_503_599_627_370_496.0;
const MAX_SHOWN_BYTES: usize = 40;
/// PostgreSQL has so many digits after the point at most.
const MAX_PRODUCT_SCALE: u32 = 16_383;

fn invalid(why: &str) -> Error {
    error(format!("{INVALID}{why}"))
}

/// `column` names the column that is to store the value.
pub(super) fn number(value: ValueRef<'_>, column: Option<&str>) -> Result<Option<Number>> {
    let is_bytes = matches!(value, ValueRef::Blob(_));
    let Some(text) = text_of(value).filter(|text| is_bytes || !is_number(text)) else {
        return Number::of(value);
    };

    let shown = if is_bytes {
        "bytes".to_owned()
    } else {
        format!("{:?}", &text[..text.floor_char_boundary(MAX_SHOWN_BYTES)])
    };
    let subject = column.map_or("an amount".to_owned(), |column| format!("the amount {column}"));
    Err(invalid(&format!("{subject} has to be a number such as 12.50, and not {shown}")))
}

fn unary(name: &'static str, compute: fn(Number) -> Result<Value>) -> Pure {
    pure(name, 1, move |call| number(call.get_raw(0), None)?.map_or(Ok(Value::Null), compute))
}

fn binary(name: &'static str, compute: fn(Number, Number) -> Result<Value>) -> Pure {
    pure(name, 2, move |call| {
        let left = number(call.get_raw(0), None)?;
        let right = number(call.get_raw(1), None)?;
        left.zip(right).map_or(Ok(Value::Null), |(left, right)| compute(left, right))
    })
}

pub(super) fn all() -> Vec<Pure> {
    vec![
        unary("outrigger_amount", |amount| Ok(amount.into())),
        pure("outrigger_amount", 2, |call| {
            Ok(number(call.get_raw(0), call.get_raw(1).as_str().ok())?.into())
        }),
        pure("outrigger_of_float", 1, of_float),
        pure("outrigger_within", 2, within),
        unary("outrigger_short", |amount| Ok(shortened(amount).into())),
        unary("outrigger_integer", |amount| to_integer(&amount.rounded_to(0).units)),
        unary("outrigger_number", |amount| beside_integers(&amount)),
        unary("outrigger_abs", |amount| {
            Ok(if amount.units.sign() == Sign::Minus { amount.negated() } else { amount }.into())
        }),
        unary("outrigger_floor", |amount| Ok(whole_towards(&amount, Sign::Minus).into())),
        unary("outrigger_ceil", |amount| Ok(whole_towards(&amount, Sign::Plus).into())),
        unary("outrigger_trunc", |amount| {
            Ok(Number { units: amount.units / ten_to(amount.scale), scale: 0 }.into())
        }),
        binary("outrigger_mul", |left, right| {
            let product =
                Number { units: left.units * right.units, scale: left.scale + right.scale };
            Ok(if product.scale > MAX_PRODUCT_SCALE {
                product.rounded_to(MAX_PRODUCT_SCALE.into())
            } else {
                product
            }
            .into())
        }),
        binary("outrigger_mod", |left, right| {
            let scale = left.scale.max(right.scale);
            Ok(Number { units: at_scale(&left, scale) % divisor(at_scale(&right, scale))?, scale }
                .into())
        }),
        binary("outrigger_quotient", |left, right| {
            if left.scale > 0 || right.scale > 0 {
                return Err(invalid(
                    "a value of an integer type has a fraction. Write CAST(… AS NUMERIC) around it",
                ));
            }
            Ok(Number { units: left.units / divisor(right.units)?, scale: 0 }.into())
        }),
    ]
}

fn divisor(units: BigInt) -> Result<BigInt> {
    if units == BigInt::ZERO { Err(error("division by zero")) } else { Ok(units) }
}

fn at_scale(number: &Number, scale: u32) -> BigInt {
    &number.units * ten_to(scale - number.scale)
}

fn to_integer(units: &BigInt) -> Result<Value> {
    let integer = i64::try_from(units).ok();
    integer.map(Value::Integer).ok_or_else(|| invalid("an integer must fit into 64 bits"))
}

/// As in PostgreSQL, a float keeps the 15 digits that are certain.
fn of_float(call: &Context<'_>) -> Result<Value> {
    let ValueRef::Real(float) = call.get_raw(0) else {
        return Ok(number(call.get_raw(0), None)?.into());
    };
    let digits = format!("{float:.14e}");
    Ok(number(digits.as_str().into(), None)?.map(|amount| amount.trimmed(0)).into())
}

/// Returns the digits that a number of SQLite with this value has. A float keeps one after the point.
fn shortened(amount: Number) -> Number {
    if amount.scale == 0 {
        return amount;
    }
    let short = amount.trimmed(0);
    if short.scale == 0 { Number { units: short.units * 10, scale: 1 } } else { short }
}

/// Refuses an amount with more digits before the point than its type has.
fn within(call: &Context<'_>) -> Result<Value> {
    let Some(amount) = number(call.get_raw(0), None)? else { return Ok(Value::Null) };
    let whole_digits: i64 = call.get(1)?;

    let digits = i64::try_from(amount.units.magnitude().to_string().len()).unwrap_or(i64::MAX);
    if amount.units != BigInt::ZERO && digits - i64::from(amount.scale) > whole_digits {
        return Err(invalid(&format!(
            "an amount is too large for its CAST, which leaves {whole_digits} digits before the point"
        )));
    }
    Ok(amount.into())
}

fn whole_towards(amount: &Number, direction: Sign) -> Number {
    let step = ten_to(amount.scale);
    let has_rest = (&amount.units % &step).sign() == direction;
    let away = if direction == Sign::Minus { -1 } else { 1 };
    Number { units: &amount.units / step + if has_rest { away } else { 0 }, scale: 0 }
}

/// Returns a number of SQLite that is larger or smaller than each integer if the amount is.
fn beside_integers(amount: &Number) -> Result<Value> {
    let floor = whole_towards(amount, Sign::Minus);
    let is_whole = at_scale(&floor, amount.scale) == amount.units;
    let float = |number: &Number| number.to_string().parse::<f64>().unwrap_or_default();

    match i64::try_from(&floor.units) {
        Ok(integer) if is_whole => Ok(Value::Integer(integer)),
        Ok(_) if float(amount).abs() < FINEST_FLOAT => {
            let below = float(&floor);
            Ok(Value::Real(float(amount).clamp(below.next_up(), (below + 1.0).next_down())))
        }
        Ok(_) => Err(invalid(
            "this amount is too large to be compared with integers. Write CAST(… AS NUMERIC) around the integer",
        )),
        Err(_) => Ok(Value::Real(2.0 * float(amount))),
    }
}

/// `sum` or `avg`. Unlike `decimal_sum`, it is NULL if all rows are.
pub(super) struct Total {
    pub(super) is_mean: bool,
}

#[derive(Default)]
pub(super) struct Summands {
    sum: Number,
    /// How many have each scale. A window forgets the scale of a row that has left it.
    scales: BTreeMap<u32, u64>,
}

impl Aggregate<Summands, Value> for Total {
    fn init(&self, _: &mut Context<'_>) -> Result<Summands> {
        Ok(Summands::default())
    }

    fn step(&self, call: &mut Context<'_>, all: &mut Summands) -> Result<()> {
        if let Some(amount) = number(call.get_raw(0), None)? {
            *all.scales.entry(amount.scale).or_default() += 1;
            all.sum = std::mem::take(&mut all.sum).plus(amount);
        }
        Ok(())
    }

    fn finalize(&self, _: &mut Context<'_>, mut all: Option<Summands>) -> Result<Value> {
        self.value(all.as_mut())
    }
}

impl WindowAggregate<Summands, Value> for Total {
    fn value(&self, all: Option<&mut Summands>) -> Result<Value> {
        let Some(Summands { sum, scales }) = all else { return Ok(Value::Null) };
        let Some((&scale, _)) = scales.last_key_value() else { return Ok(Value::Null) };

        let sum = sum.clone().rounded_to(scale.into());
        let count = Number { units: scales.values().sum::<u64>().into(), scale: 0 };
        Ok(if self.is_mean { sum.quotient(&count) } else { sum }.into())
    }

    fn inverse(&self, call: &mut Context<'_>, all: &mut Summands) -> Result<()> {
        if let Some(amount) = number(call.get_raw(0), None)? {
            all.scales.entry(amount.scale).and_modify(|count| *count -= 1);
            all.scales.retain(|_, count| *count > 0);
            all.sum = std::mem::take(&mut all.sum).plus(amount.negated());
        }
        Ok(())
    }
}
