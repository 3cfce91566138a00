//! An expression with its type: what PostgreSQL would take it for, and how SQLite would compare it.

use rusqlite::types::Value as Bound;

use crate::tables::sql::functions::is_number;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Kind {
    Null,
    Integer,
    /// Such as `n / 100.0`. SQLite computes it with floats, and PostgreSQL exactly.
    Fraction,
    /// A float in both databases.
    Float,
    /// A float that the program has passed, or a result of one. In PostgreSQL, its type depends on the driver.
    GivenFloat,
    /// A literal or a parameter that is the text of a number. It takes its type from what it meets.
    Digits,
    Text,
    #[default]
    Unknown,
    Amount,
}

impl Kind {
    pub(super) fn is_number(self) -> bool {
        matches!(self, Self::Integer | Self::Fraction | Self::Float | Self::GivenFloat)
    }

    /// Returns the kind of a choice between two values, such as `coalesce` makes.
    pub(super) fn or(self, other: Self) -> Self {
        let has = |kind| self == kind || other == kind;
        let is_numeric = |kind: Self| kind.is_number() || kind == Self::Digits;

        if self == other || other == Self::Null {
            self
        } else if self == Self::Null {
            other
        } else if has(Self::Amount) {
            Self::Amount
        } else if is_numeric(self) && is_numeric(other) {
            let widest = [Self::GivenFloat, Self::Float, Self::Fraction];
            widest.into_iter().find(|kind| has(*kind)).unwrap_or(Self::Digits)
        } else if has(Self::Text) && has(Self::Digits) {
            Self::Text
        } else {
            Self::Unknown
        }
    }
}

/// What SQLite converts the other side of a comparison to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Affinity {
    #[default]
    None,
    Text,
    Number,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    /// For this collation, each word is 0.
    Amounts,
    /// Words come after all numbers, in their own order.
    AmountsOrWords,
    Other,
}

impl Order {
    pub(super) fn named(name: &str) -> Self {
        match &*name.to_ascii_lowercase() {
            "decimal" => Self::Amounts,
            "decimal_or_text" => Self::AmountsOrWords,
            _ => Self::Other,
        }
    }

    pub(super) fn for_words(has_words: bool) -> Self {
        if has_words { Self::AmountsOrWords } else { Self::Amounts }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Amounts => "decimal",
            Self::AmountsOrWords => "decimal_or_text",
            Self::Other => "BINARY",
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Collation {
    #[default]
    None,
    OfColumn(Order),
    /// The expression ends with `COLLATE`.
    Own(Order),
    /// A part of the expression has `COLLATE`, which SQLite may pass on to the whole.
    Spread,
    /// The rules have covered such a part with `COLLATE BINARY`, because the whole is a text.
    Covered,
}

/// Around the decimal functions, `CAST(… AS INTEGER)` has always cut the fraction off, and programs rely on that.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ToInteger {
    #[default]
    Rounds,
    Cuts,
}

/// Returns the name of a collation for texts that is not the usual one.
pub(super) fn order_of_texts(name: &str) -> Option<&'static str> {
    ["NOCASE", "RTRIM"].into_iter().find(|known| name.eq_ignore_ascii_case(known))
}

/// Release 0.1.21 refused arithmetic on the amounts that it could see, and computed all others as floats.
/// So a program can rely on a number only from the others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Origin {
    /// `CAST(… AS NUMERIC)`.
    #[default]
    Cast,
    /// It has got another name in a subquery, or is a text that counts as an amount.
    Hidden,
    /// A column of amounts, a decimal function, or a `Decimal` of the program.
    Plain,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Shape {
    Literal,
    /// With its number, from 1.
    Parameter(usize),
    Column,
    /// `||` with an amount, and without brackets.
    Joined,
    #[default]
    Other,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Type {
    pub(super) kind: Kind,
    pub(super) shape: Shape,
    pub(super) affinity: Affinity,
    pub(super) collation: Collation,
    /// See [`order_of_texts`].
    pub(super) order_of_texts: Option<&'static str>,
    /// This and the following fields describe only an amount.
    pub(super) origin: Origin,
    pub(super) to_integer: ToInteger,
    /// It can be a number of SQLite, as in `coalesce(amount, 0)`.
    pub(super) has_numbers: bool,
    /// It can be a text that is no number, as in `coalesce(amount, 'n/a')`.
    pub(super) has_words: bool,
    /// It comes from ordinary arithmetic, which would give a number in SQLite.
    pub(super) is_computed: bool,
}

impl Type {
    pub(super) fn of(kind: Kind) -> Self {
        Self { kind, ..Self::default() }
    }

    pub(super) fn amount(origin: Origin) -> Self {
        Self { origin, ..Self::of(Kind::Amount) }
    }

    /// Returns the type of a choice among values of these types.
    pub(super) fn choice(all: impl Iterator<Item = Self> + Clone) -> Self {
        let kind = all.clone().fold(Kind::Null, |kind, part| kind.or(part.kind));
        let mut choice = Self::of(kind);
        for part in all.filter(|_| kind == Kind::Amount) {
            let is_unknown = part.kind == Kind::Unknown;
            choice.origin = choice.origin.max(part.origin);
            choice.to_integer = choice.to_integer.max(part.to_integer);
            choice.has_numbers |= part.has_numbers || part.kind.is_number() || is_unknown;
            choice.has_words |= part.has_words || part.kind == Kind::Text || is_unknown;
            choice.is_computed |= part.is_computed;
        }
        choice
    }

    pub(super) fn is_amount(self) -> bool {
        self.kind == Kind::Amount
    }

    pub(super) fn is_plain_amount(self) -> bool {
        self.is_amount() && self.origin == Origin::Plain
    }

    pub(super) fn is_parameter(self) -> bool {
        matches!(self.shape, Shape::Parameter(_))
    }

    pub(super) fn is_constant(self) -> bool {
        self.shape == Shape::Literal || self.is_parameter()
    }

    pub(super) fn order(self) -> Option<Order> {
        match self.collation {
            Collation::OfColumn(order) | Collation::Own(order) => Some(order),
            Collation::None | Collation::Spread | Collation::Covered => None,
        }
    }

    /// Whether SQLite sorts this amount by its value, as it stands.
    pub(super) fn is_sorted(self) -> bool {
        self.is_sorted_by(Order::for_words(self.has_words))
    }

    pub(super) fn is_sorted_by(self, order: Order) -> bool {
        self.is_amount() && !self.has_numbers && self.order() == Some(order)
    }
}

/// A column of a subquery: the address of its `SELECT` in the tree, and its position.
pub(super) type ColumnId = (usize, usize);

/// How to compute an expression as PostgreSQL does, in case it meets an amount.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Exact {
    Same,
    Other(String),
    /// These columns of subqueries have to become amounts first.
    After(Vec<ColumnId>),
    Uncertain,
}

#[derive(Clone, Debug)]
pub(super) struct Value {
    pub(super) sql: String,
    pub(super) of: Type,
    pub(super) exact: Exact,
    /// For a message: its expression before any change, as the library prints it.
    pub(super) written: String,
}

impl Value {
    pub(super) fn new(sql: String, of: Type) -> Self {
        Self::with_exact(sql, of, Exact::Same)
    }

    pub(super) fn with_exact(sql: String, of: Type, exact: Exact) -> Self {
        Self { sql, of, exact, written: String::new() }
    }

    pub(super) fn of_kind(sql: String, kind: Kind) -> Self {
        Self::new(sql, Type::of(kind))
    }

    /// Takes a number as it is written in a statement.
    pub(super) fn number(sql: String) -> Self {
        let digits = sql.replace('_', "");
        let is_integer = digits.parse::<i64>().is_ok() || digits.contains(['x', 'X']);
        let kind = if is_integer { Kind::Integer } else { Kind::Fraction };
        let is_usual =
            digits.split('.').all(|part| part.trim_start_matches('-').parse::<u128>().is_ok());

        let exact = match (is_integer, is_usual) {
            (true, _) => Exact::Same,
            (false, true) => Exact::Other(format!("'{digits}'")),
            (false, false) => Exact::Other(format!("decimal_add('{digits}', 0)")),
        };
        Self::with_exact(sql, Type { shape: Shape::Literal, ..Type::of(kind) }, exact)
    }

    /// Whether SQLite has a float here that can differ from the number of PostgreSQL.
    pub(super) fn is_inexact(&self) -> bool {
        let digits = self.sql.bytes().filter(u8::is_ascii_digit).count();
        let is_long = digits > f64::DIGITS as usize;
        self.of.kind == Kind::Fraction && (!self.of.is_constant() || is_long)
            || self.of.kind == Kind::Digits && self.exact != Exact::Same
    }

    /// Whether SQLite turns this constant into the right text when it compares it with a column of amounts.
    pub(super) fn is_short_number(&self) -> bool {
        let is_short_fraction = |(whole, fraction): (&str, &str)| {
            whole.len() <= 9 && fraction.len() <= 4 && fraction.parse::<u16>().is_ok()
        };
        let is_short = self.of.kind == Kind::Integer
            || self.of.kind == Kind::Fraction
                && self.sql.split_once('.').is_some_and(is_short_fraction);
        self.of.is_constant() && is_short
    }
}

impl Exact {
    /// `write` gets the exact form of each part.
    pub(super) fn of<'v>(
        parts: impl IntoIterator<Item = &'v Value>,
        write: impl FnOnce(&[&str]) -> String,
    ) -> Self {
        let mut texts = Vec::new();
        let mut columns = Vec::new();
        for part in parts {
            match &part.exact {
                Self::Same => texts.push(&*part.sql),
                Self::Other(sql) => texts.push(sql),
                Self::After(needed) => columns.extend(needed),
                Self::Uncertain => return Self::Uncertain,
            }
        }
        if columns.is_empty() { Self::Other(write(&texts)) } else { Self::After(columns) }
    }
}

/// All that the text of a statement may depend on in one of its values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Parameter {
    Null,
    Integer,
    Float,
    Digits,
    Other,
    /// The program has said that this text is an amount.
    Decimal,
}

impl Parameter {
    pub(crate) fn of(value: &Bound) -> Self {
        match value {
            Bound::Null => Self::Null,
            Bound::Integer(_) => Self::Integer,
            Bound::Real(_) => Self::Float,
            Bound::Text(text) if is_number(text) => Self::Digits,
            Bound::Text(_) | Bound::Blob(_) => Self::Other,
        }
    }

    pub(super) fn to_type(self) -> Type {
        match self {
            Self::Null => Type::of(Kind::Null),
            Self::Integer => Type::of(Kind::Integer),
            Self::Float => Type::of(Kind::GivenFloat),
            Self::Digits => Type::of(Kind::Digits),
            Self::Other => Type::of(Kind::Text),
            Self::Decimal => Type::amount(Origin::Plain),
        }
    }
}
