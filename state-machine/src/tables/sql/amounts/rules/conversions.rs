//! Casts, collations, and the values that a statement stores.

use super::Rules;
use super::arithmetic::why_uncertain;
use crate::tables::sql::amounts::catalog::{Column, NUMERIC, declared, unquoted};
use crate::tables::sql::amounts::value::{
    Affinity, Collation, Exact, Kind, Order, Origin, Shape, ToInteger, Type, Value, order_of_texts,
};
use crate::tables::sql::functions::{as_amount, compare_amounts};
use crate::tables::sql::has_word;

/// Returns the SQL that makes an amount of a value of this kind, as a cast of PostgreSQL does.
fn to_amount(sql: &str, kind: Kind) -> String {
    let function = if kind == Kind::Float { "outrigger_of_float" } else { "outrigger_amount" };
    format!("{function}({sql})")
}

/// Returns the digits of a literal that is a number, with or without quotes.
fn digits_of(value: &Value) -> Option<String> {
    let is_literal = value.of.shape == Shape::Literal;
    if is_literal && value.of.kind == Kind::Digits {
        Some(unquoted(&value.sql))
    } else {
        (is_literal && value.of.kind.is_number()).then(|| value.sql.replace(['_', '(', ')'], ""))
    }
}

/// Returns the number that a dump has meant by these digits, if they are the error of a float: 19.99 for 19.989999999999998436.
fn meant_by_dump(digits: &str) -> Option<f64> {
    // A dump of SQLite has at most 20 significant digits, of which the last ones are not reliable.
    const RELIABLE: usize = 17;
    let float: f64 = digits.parse().ok()?;
    let mantissa = digits.split(['e', 'E']).next()?;
    let all: String = mantissa.matches(|letter: char| letter.is_ascii_digit()).collect();
    let significant = all.trim_start_matches('0');

    let is_short = format!("{float:.14e}").parse() == Ok(float);
    let expansion = format!("{:.30e}", float.abs()).replace('.', "");
    let is_expansion =
        significant.get(..RELIABLE).is_some_and(|start| expansion.starts_with(start));
    let differs = compare_amounts(digits, &format!("{float:e}")).is_ne();
    (is_short && is_expansion && differs).then_some(float)
}

impl Rules {
    /// `size` has the numbers in the brackets of the type.
    pub(crate) fn cast(&mut self, value: &Value, name: &str, size: &[String]) -> Value {
        let brackets =
            if size.is_empty() { String::new() } else { format!("({})", size.join(", ")) };
        let sql = format!("CAST({} AS {name}{brackets})", value.sql);
        let mut of = declared(name);
        // SQLite looks through a cast for the collation.
        of.collation = value.of.collation;
        of.to_integer = value.of.to_integer;

        if NUMERIC.iter().any(|numeric| name.eq_ignore_ascii_case(numeric)) {
            return self.cast_to_numeric(value, Value::new(sql, of), size);
        } else if !has_word(name, "int") {
            return Value::new(sql, of);
        }

        let rounded = |exact: &str| format!("outrigger_integer({exact})");
        if value.of.is_amount() && self.is_exact() && value.of.to_integer == ToInteger::Rounds {
            return Value::of_kind(rounded(&self.exact_or_same(value)), Kind::Integer);
        }
        let exact = match value.of.kind {
            Kind::Fraction => Exact::of([value], |exact| rounded(exact[0])),
            Kind::Null
            | Kind::Integer
            | Kind::Float
            | Kind::GivenFloat
            | Kind::Digits
            | Kind::Text
            | Kind::Unknown
            | Kind::Amount => Exact::Same,
        };
        Value::with_exact(sql, of, exact)
    }

    /// Whatever asks for an exact number gets one. `written` is the cast as SQLite computes it: with a float, and without its scale.
    fn cast_to_numeric(&mut self, value: &Value, mut written: Value, size: &[String]) -> Value {
        if !self.is_exact() {
            written.of.kind = if value.of.is_amount() { Kind::Float } else { Kind::Fraction };
            return written;
        }

        if value.of.kind == Kind::Text && value.of.shape == Shape::Literal {
            let why = "is no number such as 12.50. For an open end, write NULL, which least and greatest pass over";
            self.refuse(&value.written, why.to_owned());
        }

        let mut sql = self.as_amount(value);
        if let Some(precision) = size.first() {
            let scale = size.get(1).map_or("0", String::as_str);
            sql = format!("outrigger_within(decimal_round({sql}, {scale}), {precision} - {scale})");
            self.findings.replaces_floats = true;
        }
        Value::new(sql, Type { is_computed: true, ..Type::amount(Origin::Cast) })
    }

    /// Returns the SQL that makes an amount of any value, with the digits that its author sees.
    pub(super) fn as_amount(&mut self, value: &Value) -> String {
        match self.exact(value) {
            Some(sql) => to_amount(&sql, value.of.kind),
            // The author has asked for it, so it counts as the float that it is.
            None => to_amount(&value.sql, Kind::Float),
        }
    }

    /// With the collation of amounts, a text is an amount. With another one, an amount is a text.
    pub(crate) fn with_collation(mut value: Value, spelling: &str, order: Order) -> Value {
        let of = &mut value.of;
        let may_be_text = matches!(of.kind, Kind::Text | Kind::Digits | Kind::Unknown);

        if order == Order::Other && of.is_amount() {
            *of = Type { affinity: of.affinity, ..Type::of(Kind::Text) };
        } else if order != Order::Other && may_be_text {
            of.has_numbers = of.kind == Kind::Unknown && of.affinity != Affinity::Text;
            of.kind = Kind::Amount;
            of.origin = Origin::Hidden;
        }
        if of.is_amount() {
            of.has_words = order == Order::AmountsOrWords;
        }
        of.collation = Collation::Own(order);
        of.order_of_texts = order_of_texts(&unquoted(spelling));
        if of.is_constant() {
            of.shape = Shape::Other;
        }
        value.sql = format!("{} COLLATE {spelling}", value.sql);
        value
    }

    /// Returns what to store in a column in place of a value.
    pub(crate) fn store(&mut self, value: &Value, table: &str, column: &Column) -> String {
        let is_amount = value.of.is_amount() && !value.of.has_words;
        if !self.is_exact() || value.of.kind == Kind::Null {
            return value.sql.clone();
        } else if column.of.kind == Kind::Integer && is_amount {
            return format!("outrigger_integer({})", self.exact_or_same(value));
        } else if !column.of.is_amount() || column.of.has_words {
            return value.sql.clone();
        }

        let place = format!("{table}.{}", column.name);
        if let Some(literal) = self.stored_literal(value, &place, column) {
            return literal;
        }
        let Some(mut sql) = self.exact(value) else {
            let why = if value.of.kind == Kind::GivenFloat {
                "computes with a float. Pass a Decimal, or in TypeScript a string such as '12.50'"
            } else {
                why_uncertain(value)
            };
            self.findings.replaces_floats = true;
            self.refuse(&value.written, format!("is stored in the amount {place}, but {why}"));
            return value.sql.clone();
        };

        if value.of.kind == Kind::Float {
            sql = to_amount(&sql, Kind::Float);
        }
        sql = format!("outrigger_amount({sql}, '{}')", place.replace('\'', "''"));
        column.scale.map_or(sql.clone(), |scale| format!("decimal_round({sql}, {scale})"))
    }

    /// A number is converted once, and stays a literal. `ADD COLUMN` takes no other default, and the rows of a dump stay as they are.
    fn stored_literal(&mut self, value: &Value, place: &str, column: &Column) -> Option<String> {
        let digits = digits_of(value)?;
        let amount = as_amount(&digits, column.scale)?;

        let has_all_digits = value.of.kind == Kind::Fraction && column.scale.is_none();
        if let Some(meant) = meant_by_dump(&digits).filter(|_| has_all_digits) {
            self.refuse(
                &value.written,
                format!(
                    "is stored in the amount {place}, but looks like the float {meant} in a dump. Give the column a scale, \
                     as in NUMERIC(12, 2), or put the number in quotes if you mean all its digits"
                ),
            );
        }
        let is_converted = value.of.kind == Kind::Integer && column.of.affinity == Affinity::Text;
        Some(if is_converted && amount == digits { amount } else { format!("'{amount}'") })
    }

    /// Like [`Self::store`], for a default or a generated column. What is wrong with these would otherwise show only with the first row.
    pub(crate) fn define(&mut self, value: &Value, table: &str, column: &Column) -> String {
        let place = format!("{table}.{}", column.name);
        let is_word = value.of.kind == Kind::Text && value.of.shape == Shape::Literal;
        let lacks_type = column.of.affinity == Affinity::None && !column.of.is_amount();

        if is_word && column.of.is_amount() && !column.of.has_words {
            let why = format!("is stored in the amount {place}, but is no number such as 12.50");
            self.refuse(&value.written, why);
        } else if lacks_type && value.of.is_computed {
            // The column would be a text, in which "9" is larger than "10".
            let why = format!("is an amount, but {place} has no type. Give it the type NUMERIC");
            self.refuse(&value.written, why);
        }
        self.store(value, table, column)
    }
}
