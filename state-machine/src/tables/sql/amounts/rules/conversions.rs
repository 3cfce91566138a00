//! Casts, collations, and the values that a statement stores.

use super::arithmetic::UNCERTAIN;
use super::{Rules, shown};
use crate::tables::sql::amounts::catalog::{Column, declared, unquoted};
use crate::tables::sql::amounts::value::{
    Affinity, Collation, Exact, Kind, Order, Origin, Shape, ToInteger, Type, Value, order_of_texts,
};
use crate::tables::sql::has_word;

const NUMERIC: [&str; 3] = ["NUMERIC", "DECIMAL", "DEC"];

/// Returns the SQL that makes an amount of a value of this kind, as a cast of PostgreSQL does.
fn to_amount(sql: &str, kind: Kind) -> String {
    let function = if kind == Kind::Float { "outrigger_of_float" } else { "outrigger_amount" };
    format!("{function}({sql})")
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
        Value { sql, of, exact }
    }

    /// `written` is the cast as SQLite computes it, which is with a float, and without its scale.
    fn cast_to_numeric(&mut self, value: &Value, mut written: Value, size: &[String]) -> Value {
        let convert = |exact: &str| {
            let amount = to_amount(exact, value.of.kind);
            let Some(precision) = size.first() else { return amount };
            let scale = size.get(1).map_or("0", String::as_str);
            format!("outrigger_within(decimal_round({amount}, {scale}), {precision} - {scale})")
        };
        // That is how an author from PostgreSQL says that a parameter is an amount.
        if (value.of.is_amount() || value.of.is_parameter()) && self.is_exact() {
            let of = Type { is_computed: true, ..Type::amount(Origin::Cast) };
            return Value::new(convert(&self.exact_or_same(value)), of);
        }

        written.of.kind = if value.of.is_amount() { Kind::Float } else { Kind::Fraction };
        written.exact = match Exact::of([value], |exact| convert(exact[0])) {
            // The author has asked for it, so it counts as the float that it is.
            Exact::Uncertain => Exact::Other(convert(&to_amount(&value.sql, Kind::Float))),
            exact @ (Exact::Same | Exact::Other(_) | Exact::After(_)) => exact,
        };
        written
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
        let Some(mut sql) = self.exact(value) else {
            let why = if value.of.kind == Kind::GivenFloat {
                "computes with a float. Pass a Decimal, or in TypeScript a string such as '12.50'"
            } else {
                UNCERTAIN
            };
            self.doubt(format!("{} is stored in the amount {place}, but {why}", shown(&value.sql)));
            return value.sql.clone();
        };

        if value.of.kind == Kind::Float {
            sql = to_amount(&sql, Kind::Float);
        }
        sql = format!("outrigger_amount({sql}, '{}')", place.replace('\'', "''"));
        column.scale.map_or(sql.clone(), |scale| format!("decimal_round({sql}, {scale})"))
    }
}
