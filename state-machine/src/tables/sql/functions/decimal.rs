//! Exact arithmetic on numbers that are texts, under the names of SQLite's extension `decimal`. The shell
//! `sqlite3` has that extension, so it can use each index and view that has these names.
//!
//! It lacks `decimal_round` and `decimal_div`, which give what `round` and `/` give in Postgres.
//!
//! The extension takes any text for a number. Here only the collation does, because it cannot fail.

use std::cmp::Ordering;
use std::fmt;

use num_bigint::{BigInt, Sign};
use rusqlite::Result;
use rusqlite::functions::{Aggregate, Context, WindowAggregate};
use rusqlite::types::{Value, ValueRef};

use super::{error, pure, text_of};

/// Of an argument, with the zeros that its exponent stands for. One call then takes milliseconds at most.
const MAX_DIGITS: u64 = 25_000;
/// Most digits after the point of a result that is rounded.
const MAX_SCALE: u32 = 1_000;
const MAX_POWER_OF_TWO: u64 = 20_000;

pub(super) fn all() -> impl Iterator<Item = super::Pure> {
    let binary = |name, it: fn(Number, Number) -> Value| {
        pure(name, 2, move |call| {
            let (x, y) = (Number::of(call.get_raw(0))?, Number::of(call.get_raw(1))?);
            Ok(x.zip(y).map_or(Value::Null, |(x, y)| it(x, y)))
        })
    };
    [
        binary("decimal_add", |x, y| x.plus(y).into()),
        binary("decimal_sub", |x, y| x.plus(y.negated()).into()),
        binary("decimal_mul", |x, y| x.times(&y).into()),
        binary("decimal_cmp", |x, y| {
            Value::Integer(x.plus(y.negated()).units.cmp(&BigInt::ZERO) as i64)
        }),
        pure("decimal", 1, |call| convert(call, |it, _| it.to_string())),
        pure("decimal", 2, |call| convert(call, |it, _| it.to_string())),
        pure("decimal_exp", 1, |call| convert(call, Number::with_exponent)),
        pure("decimal_exp", 2, |call| convert(call, Number::with_exponent)),
        pure("decimal_pow2", 1, |call| {
            let power =
                call.get_raw(0).as_i64().ok().filter(|it| it.unsigned_abs() <= MAX_POWER_OF_TWO);
            Ok(power.map(|it| Number::binary(1, it).with_exponent(0)).into())
        }),
    ]
    .into_iter()
}

pub(super) fn that_round() -> [super::Pure; 2] {
    let round = |call: &Context<'_>| {
        let (Some(x), Some(scale)) = (Number::of(call.get_raw(0))?, call.get::<Option<i64>>(1)?)
        else {
            return Ok(Value::Null);
        };
        if scale.unsigned_abs() > MAX_SCALE.into() {
            return Err(error(format!("decimal_round takes a scale of at most {MAX_SCALE}")));
        }
        Ok(x.rounded_to(scale).into())
    };
    let divide = |call: &Context<'_>| {
        let (Some(x), Some(y)) = (Number::of(call.get_raw(0))?, Number::of(call.get_raw(1))?)
        else {
            return Ok(Value::Null);
        };
        if y.units == BigInt::ZERO {
            return Err(error("division by zero"));
        }
        Ok(x.quotient(&y).into())
    };
    [pure("decimal_round", 2, round), pure("decimal_div", 2, divide)]
}

/// A float gets all its digits. A second argument says how many significant digits stay.
fn convert(call: &Context<'_>, write: fn(&Number, usize) -> String) -> Result<Value> {
    let number = match call.get_raw(0) {
        ValueRef::Real(it) => Number::exactly(it),
        ValueRef::Blob(it) => it.try_into().ok().map(f64::from_be_bytes).and_then(Number::exactly),
        it @ (ValueRef::Null | ValueRef::Integer(_) | ValueRef::Text(_)) => Number::of(it)?,
    };
    let digits = (call.len() > 1).then(|| call.get_raw(1).as_i64().ok()?.try_into().ok());
    let digits = digits.flatten().unwrap_or(0);
    Ok(number.map(|it| write(&it.rounded(digits), digits)).into())
}

/// The parts of a text. Whatever is no digit counts as nothing, as in the extension.
struct Parts<'a> {
    is_negative: bool,
    whole: &'a str,
    fraction: &'a str,
    exponent: Option<&'a str>,
}

fn signed(text: &str) -> (bool, &str) {
    (text.starts_with('-'), text.strip_prefix(['-', '+']).unwrap_or(text))
}

fn digits(text: &str) -> impl Iterator<Item = u8> + Clone {
    text.bytes().filter(u8::is_ascii_digit)
}

impl<'a> Parts<'a> {
    fn of(text: &'a str) -> Self {
        let (is_negative, rest) = signed(text.trim_ascii());
        let (rest, exponent) =
            rest.split_once(['e', 'E']).map_or((rest, None), |(a, b)| (a, Some(b)));
        let (whole, fraction) = rest.split_once('.').unwrap_or((rest, ""));
        Self { is_negative, whole, fraction, exponent }
    }

    fn is_number(&self) -> bool {
        let is_plain = |text: &str| text.bytes().all(|it| it.is_ascii_digit());
        is_plain(self.whole)
            && is_plain(self.fraction)
            && self.digits().next().is_some()
            && self.exponent.map(|it| signed(it).1).is_none_or(|it| is_plain(it) && !it.is_empty())
    }

    fn digits(&self) -> impl Iterator<Item = u8> + Clone {
        digits(self.whole).chain(digits(self.fraction))
    }

    fn exponent(&self) -> i64 {
        let (is_negative, text) = signed(self.exponent.unwrap_or_default());
        let next = |sum: i64, digit: u8| (10 * sum + i64::from(digit - b'0')).min(1 << 40);
        digits(text).fold(0, next) * if is_negative { -1 } else { 1 }
    }

    /// Returns the sign, the power of ten of the first digit that is not 0, and the digits from that one on.
    fn significant(&self) -> (i8, i64, impl Iterator<Item = u8>) {
        let Some(zeros) = self.digits().position(|it| it != b'0') else {
            return (0, 0, self.digits().skip(usize::MAX));
        };
        let power = self.exponent() + count(digits(self.whole).count()) - count(zeros);
        (if self.is_negative { -1 } else { 1 }, power, self.digits().skip(zeros))
    }
}

fn count(digits: usize) -> i64 {
    digits.try_into().unwrap_or(i64::MAX)
}

pub(crate) fn is_number(text: &str) -> bool {
    Parts::of(text).is_number()
}

/// Returns what a column with this scale stores for a text. `None` if that is no number, or has too many digits.
pub(crate) fn as_amount(text: &str, scale: Option<u32>) -> Option<String> {
    let number = Number::of(text.into()).ok()??;
    match scale {
        None => Some(number.to_string()),
        Some(scale) => (scale <= MAX_SCALE).then(|| number.rounded_to(scale.into()).to_string()),
    }
}

/// The collation. Indexes are stored in this order, so it must never change.
pub(crate) fn compare(x: &str, y: &str) -> Ordering {
    let (x, y) = (Parts::of(x), Parts::of(y));
    let ((sign, power, mut x), (other_sign, other_power, mut y)) =
        (x.significant(), y.significant());
    let by_digits = || {
        loop {
            match (x.next(), y.next()) {
                (None, None) => break Ordering::Equal,
                (x, y) if x.unwrap_or(b'0') == y.unwrap_or(b'0') => {}
                (x, y) => break x.cmp(&y),
            }
        }
    };
    let by_size = power.cmp(&other_power).then_with(by_digits);
    sign.cmp(&other_sign).then(if sign < 0 { by_size.reverse() } else { by_size })
}

/// Like [`compare`] for two numbers. Other texts come after them, by their bytes. A zero before a digit shows a code, and no amount.
pub(super) fn compare_or_text(x: &str, y: &str) -> Ordering {
    let is_number = |text| {
        let parts = Parts::of(text);
        parts.is_number() && !(parts.whole.len() > 1 && parts.whole.starts_with('0'))
    };
    match (is_number(x), is_number(y)) {
        (true, true) => compare(x, y),
        (is_first, is_second) => is_second.cmp(&is_first).then_with(|| x.cmp(y)),
    }
}

/// `units`, with `scale` of their digits after the point.
#[derive(Clone, Default)]
pub(super) struct Number {
    pub(super) units: BigInt,
    pub(super) scale: u32,
}

pub(super) fn ten_to(power: u32) -> BigInt {
    BigInt::from(10).pow(power)
}

impl Number {
    /// A float counts as the shortest text that means it.
    pub(super) fn of(value: ValueRef<'_>) -> Result<Option<Self>> {
        let Some(text) = text_of(value) else { return Ok(None) };
        let parts = Parts::of(&text);
        if !parts.is_number() {
            return Err(error(
                "a decimal function has got a text that is no number, such as 12.50",
            ));
        } else if text.len() as u64 + parts.exponent().unsigned_abs() > MAX_DIGITS {
            return Err(error(format!("a decimal number has at most {MAX_DIGITS} digits")));
        }
        let units =
            BigInt::parse_bytes(&parts.digits().collect::<Vec<_>>(), 10).unwrap_or_default();
        let scale = count(parts.fraction.len()) - parts.exponent();
        let [scale, zeros] = [scale, -scale].map(|it| u32::try_from(it).unwrap_or(0));
        let number = Self { units: units * ten_to(zeros), scale };
        Ok(Some(if parts.is_negative { number.negated() } else { number }))
    }

    /// Returns `units` times 2 to this power.
    fn binary(units: u64, power: i64) -> Self {
        let [up, down] = [power, -power].map(|it| u32::try_from(it).unwrap_or(0));
        Self { units: (BigInt::from(units) << up) * BigInt::from(5).pow(down), scale: down }
            .trimmed(0)
    }

    fn exactly(float: f64) -> Option<Self> {
        let (power, fraction) = (float.to_bits() >> 52 & 0x7ff, float.to_bits() & ((1 << 52) - 1));
        let units = if power == 0 { fraction << 1 } else { fraction | 1 << 52 };
        let number = Self::binary(units, power.cast_signed() - 1075);
        float.is_finite().then(|| if float < 0.0 { number.negated() } else { number })
    }

    pub(super) fn negated(self) -> Self {
        Self { units: -self.units, ..self }
    }

    pub(super) fn plus(self, other: Self) -> Self {
        let scale = self.scale.max(other.scale);
        let [x, y] = [self, other].map(|it| match scale - it.scale {
            0 => it.units,
            zeros => it.units * ten_to(zeros),
        });
        Self { units: x + y, scale }
    }

    fn times(self, other: &Self) -> Self {
        let product = Self { units: self.units * &other.units, scale: self.scale + other.scale };
        product.trimmed(self.scale.min(other.scale))
    }

    pub(super) fn rounded_to(self, scale: i64) -> Self {
        self.over(&Self { units: 1.into(), scale: 0 }, scale)
    }

    /// It has at least 16 significant digits, which PostgreSQL estimates from groups of four. `other` is not 0.
    pub(super) fn quotient(self, other: &Self) -> Self {
        let (place, first) = self.first_group();
        let (other_place, other_first) = other.first_group();
        let place = place - other_place - i64::from(first <= other_first);
        let scale = (16 - 4 * place).max(self.scale.max(other.scale).into()).min(MAX_SCALE.into());
        self.over(other, scale)
    }

    /// Divides, and keeps `scale` digits after the point. A half goes away from zero.
    fn over(self, other: &Self, scale: i64) -> Self {
        let powers = |it: i64| [it, -it].map(|it| u32::try_from(it).unwrap_or(0));
        let [up, down] = powers(scale + i64::from(other.scale) - i64::from(self.scale));
        let (x, y) = (self.units * ten_to(up), &other.units * ten_to(down));
        let size = (2_u8 * x.magnitude() + y.magnitude()) / (2_u8 * y.magnitude());
        let [scale, zeros] = powers(scale);
        Self { units: BigInt::from_biguint(x.sign() * y.sign(), size) * ten_to(zeros), scale }
    }

    /// With groups of four digits around the point: the place of the first group that is not 0, and its value.
    fn first_group(&self) -> (i64, u32) {
        if self.units == BigInt::ZERO {
            return (0, 0);
        }
        let all = self.units.magnitude().to_string();
        let power = count(all.len()) - 1 - i64::from(self.scale);
        let first = (0..=power.rem_euclid(4)).zip(digits(&all).chain([b'0'; 3]));
        (power.div_euclid(4), first.fold(0, |sum, (_, it)| 10 * sum + u32::from(it - b'0')))
    }

    /// Drops the zeros at the end, down to this scale.
    pub(super) fn trimmed(self, least: u32) -> Self {
        let text = self.units.to_string();
        let zeros =
            if text == "0" { usize::MAX } else { text.len() - text.trim_end_matches('0').len() };
        let zeros = u32::try_from(zeros).unwrap_or(u32::MAX).min(self.scale - least);
        Self { units: self.units / ten_to(zeros), scale: self.scale - zeros }
    }

    /// Keeps so many significant digits, or all for 0. A half goes away from zero.
    fn rounded(self, digits: usize) -> Self {
        let lost = self.units.magnitude().to_string().len().saturating_sub(digits);
        let Some(lost) = u32::try_from(lost).ok().filter(|lost| digits > 0 && *lost > 0) else {
            return self;
        };
        let step = ten_to(lost);
        let half: BigInt = if self.units.sign() == Sign::Minus { -&step / 2 } else { &step / 2 };
        Self { units: (self.units + half) / &step * step, ..self }
    }

    /// Such as `+1.25e+02`. Zeros at the end stay only among the first `least` digits.
    fn with_exponent(&self, least: usize) -> String {
        let digits = self.units.magnitude().to_string();
        let power = if digits == "0" { 0 } else { count(digits.len()) - i64::from(self.scale) - 1 };
        let end = digits.trim_end_matches('0').len().max(least).clamp(1, digits.len());
        let (first, rest) = digits[..end].split_at(1);
        let sign = if self.units.sign() == Sign::Minus { '-' } else { '+' };
        format!("{sign}{first}.{rest:0<1}e{power:+03}")
    }
}

impl fmt::Display for Number {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (digits, scale) = (self.units.magnitude().to_string(), self.scale as usize);
        let digits = "0".repeat((scale + 1).saturating_sub(digits.len())) + &digits;
        let (whole, fraction) = digits.split_at(digits.len() - scale);
        let sign = if self.units.sign() == Sign::Minus { "-" } else { "" };
        write!(to, "{sign}{whole}{}{fraction}", if scale > 0 { "." } else { "" })
    }
}

impl From<Number> for Value {
    fn from(number: Number) -> Self {
        Self::Text(number.to_string())
    }
}

/// `decimal_sum`. It is NULL without rows, and 0 if all rows are NULL.
pub(super) struct Sum;

impl Aggregate<Number, Value> for Sum {
    fn init(&self, _: &mut Context<'_>) -> Result<Number> {
        Ok(Number::default())
    }

    fn step(&self, call: &mut Context<'_>, sum: &mut Number) -> Result<()> {
        *sum = std::mem::take(sum).plus(Number::of(call.get_raw(0))?.unwrap_or_default());
        Ok(())
    }

    fn finalize(&self, _: &mut Context<'_>, mut sum: Option<Number>) -> Result<Value> {
        self.value(sum.as_mut())
    }
}

impl WindowAggregate<Number, Value> for Sum {
    fn value(&self, sum: Option<&mut Number>) -> Result<Value> {
        Ok(sum.map(|it| it.to_string()).into())
    }

    fn inverse(&self, call: &mut Context<'_>, sum: &mut Number) -> Result<()> {
        *sum = std::mem::take(sum).plus(Number::of(call.get_raw(0))?.unwrap_or_default().negated());
        Ok(())
    }
}
