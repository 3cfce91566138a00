//! Operators, functions and aggregates of numbers, and the choices among values.

use super::Rules;
use crate::tables::sql::amounts::value::{
    Exact, Kind, Order, Origin, Shape, ToInteger, Type, Value,
};

const OF_AMOUNTS: [&str; 9] = [
    "decimal",
    "decimal_add",
    "decimal_sub",
    "decimal_mul",
    "decimal_div",
    "decimal_round",
    "decimal_sum",
    "decimal_exp",
    "decimal_pow2",
];
const OF_INTEGERS: [&str; 17] = [
    "count",
    "length",
    "octet_length",
    "instr",
    "unicode",
    "row_number",
    "rank",
    "dense_rank",
    "ntile",
    "changes",
    "last_insert_rowid",
    "random",
    "entry_index",
    "json_array_length",
    "json_valid",
    "decimal_cmp",
    "unixepoch",
];
const OF_TEXTS: [&str; 22] = [
    "lower",
    "upper",
    "unicode_lower",
    "unicode_upper",
    "substr",
    "substring",
    "trim",
    "ltrim",
    "rtrim",
    "replace",
    "concat",
    "concat_ws",
    "group_concat",
    "string_agg",
    "printf",
    "format",
    "hex",
    "typeof",
    "date",
    "time",
    "datetime",
    "strftime",
];
const JOINED: &str = "would compute with a joined text, because SQLite joins texts with || before it computes. \
                      Write brackets, as in name || (amount * 2)";
const OF_FLOATS: [&str; 9] =
    ["julianday", "percent_rank", "cume_dist", "pi", "exp", "ln", "log", "log2", "log10"];
/// A program would take their results for amounts.
const INEXACT: [&str; 4] = ["total", "pow", "power", "sqrt"];
const OF_VIEW: &str = "is computed with floats in a view. Write CAST(… AS NUMERIC) around one of its numbers in that view";
const UNCERTAIN: &str = "has no certain type. Write CAST(… AS NUMERIC) or CAST(… AS INTEGER) around each value that needs one";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sign {
    Plus,
    Minus,
    Times,
    Over,
    Remainder,
}

impl Sign {
    pub(crate) fn sql(self) -> &'static str {
        ["+", "-", "*", "/", "%"][self as usize]
    }

    fn function(self, kind: Kind) -> &'static str {
        match self {
            Self::Plus => "decimal_add",
            Self::Minus => "decimal_sub",
            Self::Times => "outrigger_mul",
            Self::Over if kind == Kind::Integer => "outrigger_quotient",
            Self::Over => "decimal_div",
            Self::Remainder => "outrigger_mod",
        }
    }
}

/// The call of a function, with all that stands around its arguments.
pub(crate) struct Call {
    /// As it is written.
    pub(crate) spelling: String,
    /// In lower case.
    pub(crate) name: String,
    pub(crate) is_distinct: bool,
    pub(crate) arguments: Vec<Value>,
    /// Its `ORDER BY`, with a space before it.
    pub(crate) order: String,
    /// Its `FILTER` and `OVER`, with a space before them.
    pub(crate) tail: String,
}

impl Call {
    pub(super) fn with(&self, name: &str, arguments: &[&str]) -> String {
        let distinct = if self.is_distinct { "DISTINCT " } else { "" };
        format!("{name}({distinct}{}{}){}", arguments.join(", "), self.order, self.tail)
    }

    fn sql(&self) -> String {
        let arguments: Vec<_> = self.arguments.iter().map(|argument| &*argument.sql).collect();
        self.with(&self.spelling, &arguments)
    }

    fn amount(&self) -> Option<&Value> {
        self.arguments.iter().find(|argument| argument.of.is_amount())
    }

    /// Returns the positions of the arguments of which the function returns one.
    fn choices(&self) -> Vec<usize> {
        let count = self.arguments.len();
        let is_choice = |at: &usize| match &*self.name {
            "coalesce" | "ifnull" => true,
            "iif" | "if" => at % 2 == 1 || at + 1 == count,
            "lag" | "lead" => *at != 1,
            "first_value" | "last_value" | "nth_value" | "likely" | "unlikely" | "likelihood" => {
                *at == 0
            }
            _ => false,
        };
        (0..count).filter(is_choice).collect()
    }
}

/// For a value that has no exact form. A cast around the column of a view would keep what the floats have lost.
pub(super) fn why_uncertain(value: &Value) -> &'static str {
    if value.of.kind == Kind::Fraction && value.of.shape == Shape::Column {
        OF_VIEW
    } else {
        UNCERTAIN
    }
}

fn sorted(sql: &str) -> String {
    format!("(CAST({sql} AS TEXT) COLLATE decimal)")
}

/// Returns the kind of arithmetic without an amount.
fn kind_of(left: Kind, sign: Sign, right: Kind) -> Kind {
    match left.or(right) {
        // With a text for an integer, this would be the division of integers.
        Kind::Digits if matches!(sign, Sign::Over | Sign::Remainder) => Kind::Unknown,
        Kind::Text => Kind::Unknown,
        kind @ (Kind::Null
        | Kind::Integer
        | Kind::Fraction
        | Kind::Float
        | Kind::GivenFloat
        | Kind::Digits
        | Kind::Unknown
        | Kind::Amount) => kind,
    }
}

/// Returns a value without an amount. Its exact form is used if it meets one later.
fn without_amount(sql: String, kind: Kind, exact: impl FnOnce() -> Exact) -> Value {
    let exact = match kind {
        Kind::Integer | Kind::Fraction | Kind::Digits => exact(),
        Kind::Null | Kind::Float => Exact::Same,
        Kind::GivenFloat | Kind::Text | Kind::Unknown | Kind::Amount => Exact::Uncertain,
    };
    Value::with_exact(sql, Type::of(kind), exact)
}

impl Rules {
    /// Returns an operand of exact arithmetic, and refuses one whose type is not certain.
    fn operand(&mut self, value: &Value) -> String {
        let is_parameter = value.of.is_parameter();
        let advice = match value.of.kind {
            Kind::Text if is_parameter => return self.digits(value),
            Kind::GivenFloat => {
                "is a float. Pass a Decimal, or in TypeScript a string such as '12.50'"
            }
            Kind::Float => {
                "is a float. Write CAST(… AS NUMERIC) around it, or CAST(… AS REAL) around the amount if a float will do"
            }
            Kind::Text | Kind::Unknown => UNCERTAIN,
            Kind::Null | Kind::Integer | Kind::Fraction | Kind::Digits | Kind::Amount => {
                if let Some(sql) = self.exact(value) {
                    return sql;
                }
                why_uncertain(value)
            }
        };
        self.refuse(&value.written, format!("meets an amount, but {advice}"));
        value.sql.clone()
    }

    /// For arithmetic with an amount. `sql` is what SQLite would compute, and `write` gets the exact operands.
    fn with_amount(
        &mut self,
        sql: String,
        operands: &[&Value],
        write: impl FnOnce(&[String]) -> String,
    ) -> Value {
        let origin = Type::choice(operands.iter().map(|operand| operand.of)).origin;
        let has = |kind| operands.iter().any(|operand| operand.of.kind == kind);
        let is_plain = origin == Origin::Plain;

        // An amount and a float give a float in PostgreSQL, too. For a plain amount that is refused below, as a likely mistake.
        let has_float =
            has(Kind::Float) && !is_plain || has(Kind::GivenFloat) && origin == Origin::Cast;
        if has_float || !self.is_exact() {
            return Value::of_kind(sql, Kind::Float);
        }

        self.findings.replaces_floats = true;
        self.computes_plainly |= is_plain;
        let exact: Vec<_> = operands.iter().map(|operand| self.operand(operand)).collect();
        Value::new(write(&exact), Type { is_computed: true, ..Type::amount(origin) })
    }

    pub(crate) fn compute(&mut self, left: &Value, sign: Sign, right: &Value) -> Value {
        let sql = format!("{} {} {}", left.sql, sign.sql(), right.sql);
        self.compute_as(sql, left, sign, right)
    }

    fn compute_as(&mut self, sql: String, left: &Value, sign: Sign, right: &Value) -> Value {
        if self.is_exact() && [left, right].iter().any(|side| side.of.shape == Shape::Joined) {
            self.refuse("", JOINED.to_owned());
        }
        let kind = kind_of(left.of.kind, sign, right.of.kind);
        let function = sign.function(kind);
        if kind == Kind::Amount {
            return self.with_amount(sql, &[left, right], |exact| {
                format!("{function}({})", exact.join(", "))
            });
        }
        without_amount(sql, kind, || {
            Exact::of([left, right], |exact| format!("{function}({})", exact.join(", ")))
        })
    }

    pub(crate) fn negate(&mut self, value: &Value) -> Value {
        let is_positive_number = value.of.shape == Shape::Literal
            && value.of.kind.is_number()
            && value.sql.starts_with(|first: char| first.is_ascii_digit() || first == '.');
        if is_positive_number {
            return Value::number(format!("-{}", value.sql));
        }
        let zero = Value::number("0".to_owned());
        self.compute_as(format!("- {}", value.sql), &zero, Sign::Minus, value)
    }

    /// For an expression that gives one of these values. `write` gets the SQL of each.
    pub(crate) fn choose(&mut self, values: &[&Value], write: impl Fn(&[&str]) -> String) -> Value {
        let mut of = Type::choice(values.iter().map(|value| value.of));
        let sql = write(&values.iter().map(|value| &*value.sql).collect::<Vec<_>>());

        // A released program gets a number where `coalesce(amount, 0)` has chosen one.
        of.is_computed |=
            of.is_amount() && self.is_exact() && values.iter().any(|value| value.is_inexact());
        if !of.is_computed {
            let is_same = values.iter().all(|value| value.exact == Exact::Same);
            let exact =
                if is_same { Exact::Same } else { Exact::of(values.iter().copied(), &write) };
            return Value::with_exact(sql, of, exact);
        }

        let texts: Vec<_> = values.iter().map(|value| self.as_text(value)).collect();
        let sql = write(&texts.iter().map(String::as_str).collect::<Vec<_>>());
        Value::new(sql, Type { has_numbers: false, ..of })
    }

    pub(super) fn as_text(&mut self, value: &Value) -> String {
        let sql = self.exact_or_same(value);
        let is_text =
            matches!(value.of.kind, Kind::Null | Kind::Text | Kind::Digits | Kind::Amount);
        if is_text && !value.of.has_numbers { sql } else { format!("CAST({sql} AS TEXT)") }
    }

    pub(crate) fn call(&mut self, mut call: Call) -> Value {
        if call.is_distinct {
            call.arguments.iter_mut().for_each(|argument| self.sort(argument));
        }
        let choices = call.choices();

        match (&*call.name, &call.arguments[..]) {
            _ if !choices.is_empty() => {
                let values: Vec<_> = choices.iter().map(|at| &call.arguments[*at]).collect();
                self.choose(&values, |chosen| {
                    let mut arguments: Vec<_> =
                        call.arguments.iter().map(|argument| &*argument.sql).collect();
                    choices.iter().zip(chosen).for_each(|(at, sql)| arguments[*at] = sql);
                    call.with(&call.spelling, &arguments)
                })
            }
            ("min" | "max" | "nullif", _) => self.extreme(call),
            ("least" | "greatest", _) => self.extreme_without_nulls(&call),
            ("json_extract", [document, path]) => Self::part_of_json(call.sql(), document, path),
            ("mod", [left, right]) => self.compute_as(call.sql(), left, Sign::Remainder, right),
            ("sum" | "avg" | "abs" | "floor" | "ceil" | "ceiling" | "trunc" | "round", [_])
            | ("round", [_, _]) => self.function_of_number(&call),
            ("sign", [value]) if value.of.is_amount() && self.is_exact() => {
                Value::of_kind(format!("decimal_cmp({}, 0)", value.sql), Kind::Fraction)
            }
            ("sign", _) => Value::of_kind(call.sql(), Kind::Integer),
            (name, _) if name.starts_with("decimal") => self.decimal_function(call),
            _ => self.other_function(call),
        }
    }

    /// For a function that gives one of its arguments after it has compared them. It converts none of them.
    fn extreme(&mut self, mut call: Call) -> Value {
        let mut of = Type::choice(call.arguments.iter().map(|argument| argument.of));
        if !of.is_amount() {
            let exact = if call.arguments.iter().all(|argument| argument.exact == Exact::Same) {
                Exact::Same
            } else {
                self.added_collations += usize::from(self.is_exact());
                Exact::of(&call.arguments, |exact| {
                    let texts: Vec<_> = exact.iter().map(|sql| sorted(sql)).collect();
                    call.with(&call.spelling, &texts.iter().map(String::as_str).collect::<Vec<_>>())
                })
            };
            return Value::with_exact(call.sql(), of, exact);
        }

        // Beside numbers, a parameter has always left the result a number.
        let all = || call.arguments.iter().map(|argument| argument.of);
        if all().any(|of| of.kind.is_number())
            && all().all(|of| of.is_parameter() || !of.is_amount())
        {
            of.is_computed = true;
        }

        for argument in &mut call.arguments {
            self.sort_by(argument, Order::for_words(of.has_words));
        }
        of.has_numbers &= !self.is_exact();
        Value::new(call.sql(), of)
    }

    /// For `least` and `greatest`. Our functions cannot see a collation, so amounts have functions of their own.
    fn extreme_without_nulls(&mut self, call: &Call) -> Value {
        let of = Type::choice(call.arguments.iter().map(|argument| argument.of));
        let function = format!("outrigger_{}", call.name);
        if of.is_amount() {
            let operands: Vec<_> = call.arguments.iter().collect();
            return self.with_amount(call.sql(), &operands, |exact| {
                format!("{function}({})", exact.join(", "))
            });
        }

        let is_integer = |value: &Value| {
            matches!(value.of.kind, Kind::Integer | Kind::Null) && value.exact == Exact::Same
        };
        if of.kind == Kind::Text || call.arguments.iter().all(is_integer) {
            return Value::new(call.sql(), of);
        }
        without_amount(call.sql(), of.kind, || {
            Exact::of(&call.arguments, |exact| call.with(&function, exact))
        })
    }

    fn function_of_number(&mut self, call: &Call) -> Value {
        let value = &call.arguments[0];
        let scale = call.arguments.get(1).map_or("0", |scale| &*scale.sql);
        let write = |exact: &str| match &*call.name {
            "round" => format!("decimal_round({exact}, {scale})"),
            "ceiling" => format!("outrigger_ceil({exact})"),
            name if call.is_distinct && !value.of.is_amount() => {
                call.with(&format!("outrigger_{name}"), &[&sorted(exact)])
            }
            name => call.with(&format!("outrigger_{name}"), &[exact]),
        };
        if value.of.is_amount() {
            return self.with_amount(call.sql(), &[value], |exact| write(&exact[0]));
        }

        let gives_fraction = matches!(&*call.name, "avg" | "round");
        let kind = kind_of(
            value.of.kind,
            Sign::Plus,
            if gives_fraction { Kind::Fraction } else { Kind::Null },
        );
        without_amount(call.sql(), kind, || {
            let is_same = kind == Kind::Integer && value.exact == Exact::Same;
            self.added_collations += usize::from(call.is_distinct && !is_same && self.is_exact());
            if is_same { Exact::Same } else { Exact::of([value], |exact| write(exact[0])) }
        })
    }

    fn decimal_function(&mut self, mut call: Call) -> Value {
        let converts = matches!(&*call.name, "decimal" | "decimal_exp");
        if let Some(argument) = call.arguments.first_mut().filter(|_| converts && self.is_exact()) {
            // SQLite's extension gives a float all its binary digits, so 0.075 would be less than 0.075.
            let kind = argument.of.kind;
            let is_float = matches!(kind, Kind::Fraction | Kind::Float | Kind::GivenFloat);
            if is_float || kind == Kind::Unknown {
                self.findings.replaces_floats |= is_float;
                argument.sql = self.as_amount(argument);
            }
        }

        let count = if call.name == "decimal_round" { 1 } else { 2 };
        for argument in call.arguments.iter_mut().take(count).filter(|_| !converts) {
            let is_computed = argument.is_inexact() && !argument.of.is_constant();
            if is_computed && self.is_exact() && matches!(argument.exact, Exact::Other(_)) {
                // Without further zeros, the result has the digits that a right float has given.
                let zero = if argument.of.kind == Kind::Fraction { "0.0" } else { "0" };
                let exact = self.exact_or_same(argument);
                argument.sql = format!("outrigger_short(decimal_add({exact}, '{zero}'))");
            } else if argument.of.kind == Kind::Digits && argument.of.is_parameter() {
                self.exact(argument);
            }
        }
        if OF_AMOUNTS.contains(&&*call.name) {
            Value::new(
                call.sql(),
                Type { to_integer: ToInteger::Cuts, ..Type::amount(Origin::Plain) },
            )
        } else {
            self.other_function(call)
        }
    }

    /// A value that only a cast has made an amount passes, because it may have been a float before.
    fn refuse_floats(&mut self, call: &Call) {
        let is_stored =
            |argument: &Value| argument.of.is_amount() && argument.of.origin != Origin::Cast;
        if !INEXACT.contains(&&*call.name) || !call.arguments.iter().any(is_stored) {
            return;
        }

        let instead = if call.name == "total" {
            "coalesce(sum(…), 0)"
        } else {
            "this part in your program"
        };
        self.findings.replaces_floats = true;
        self.refuse(
            "",
            format!(
                "computes with floats, so an amount would no longer be exact. \
                 Write {instead}, or say that a float will do: CAST(… AS REAL)"
            ),
        );
    }

    fn other_function(&mut self, mut call: Call) -> Value {
        if self.is_exact() && call.amount().is_some() {
            self.refuse_floats(&call);
            self.write_as_text(&mut call);
        }

        let name = &*call.name;
        let has_modifier = name == "unixepoch" && call.arguments.len() > 1;
        let kind = if OF_INTEGERS.contains(&name) && !has_modifier {
            Kind::Integer
        } else if OF_FLOATS.contains(&name) || INEXACT.contains(&name) {
            Kind::Float
        } else if OF_TEXTS.contains(&name) {
            Kind::Text
        } else {
            Kind::Unknown
        };
        Value::of_kind(call.sql(), kind)
    }
}
