//! What becomes of an operation that has an amount. These rules see typed [values](Value), and no tree.

mod arithmetic;
mod comparisons;
mod conversions;
mod texts;

use std::collections::BTreeSet;

use protocol::machine::failure::one_line;

use super::value::{Affinity, Collation, ColumnId, Exact, Kind, Order, Shape, Type, Value};

pub(super) use self::arithmetic::{Call, Sign};
pub(super) use self::comparisons::Comparison;

const MAX_SHOWN_BYTES: usize = 200;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Manner {
    /// Nothing changes, and each value has the type that SQLite gives it. A stored view is read so, because it runs as it is.
    AsWritten,
    /// Amounts compare and sort as numbers, and arithmetic is exact.
    Exact,
}

/// Why a statement is refused: it would be wrong or inexact, at least with some columns or values.
#[derive(Clone, Debug)]
pub(super) struct Fault {
    /// The expression, as the library prints it. It is empty until the reader has named the expression around the fault.
    pub(super) subject: String,
    /// The rest of the sentence, and what to write instead.
    pub(super) why: String,
}

/// What the rules have noticed in a statement.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// The first one. Later faults often follow from it.
    pub(super) fault: Option<Fault>,
    /// Whether SQLite would compute an amount with floats if it ran the statement as it is written.
    pub(super) replaces_floats: bool,
}

/// What a later part of a statement tells about an earlier part. It lasts from one reading to the next.
#[derive(Default)]
pub(super) struct Learned {
    /// These columns of subqueries meet an amount.
    pub(super) columns: BTreeSet<ColumnId>,
    /// These parameters are texts that meet an amount.
    pub(super) parameters: BTreeSet<usize>,
}

impl Learned {
    pub(super) fn len(&self) -> usize {
        self.columns.len() + self.parameters.len()
    }
}

pub(super) struct Rules {
    pub(super) manner: Manner,
    pub(super) findings: Findings,
    pub(super) learned: Learned,
    /// How often these rules have written `COLLATE`. SQLite passes a collation on to the expressions around it.
    pub(super) added_collations: usize,
    /// Whether the statement computes with a [plain](super::value::Origin::Plain) amount.
    pub(super) computes_plainly: bool,
}

/// Returns an expression for a message.
pub(super) fn shown(sql: &str) -> String {
    let end = sql.floor_char_boundary(MAX_SHOWN_BYTES);
    one_line(&sql[..end]) + if end < sql.len() { "…" } else { "" }
}

impl Rules {
    pub(super) fn new(manner: Manner, learned: Learned) -> Self {
        Self {
            manner,
            findings: Findings::default(),
            learned,
            added_collations: 0,
            computes_plainly: false,
        }
    }

    pub(super) fn is_exact(&self) -> bool {
        self.manner == Manner::Exact
    }

    /// With an empty `subject`, the fault is that of the expression which is being read.
    pub(super) fn refuse(&mut self, subject: &str, why: String) {
        self.findings.fault.get_or_insert_with(|| Fault { subject: subject.to_owned(), why });
    }

    /// Returns the SQL of a value that meets an amount. `None` if it has no exact form.
    fn exact(&mut self, value: &Value) -> Option<String> {
        if let (Kind::Digits, Shape::Parameter(number)) = (value.of.kind, value.of.shape) {
            self.learned.parameters.insert(number);
        }
        match &value.exact {
            _ if !self.is_exact() => Some(value.sql.clone()),
            Exact::Same => Some(value.sql.clone()),
            Exact::Other(sql) => {
                self.findings.replaces_floats |= value.is_inexact() && !value.of.is_constant();
                Some(sql.clone())
            }
            Exact::After(columns) => {
                // The statement is read again, and this text is dropped.
                self.learned.columns.extend(columns);
                Some(value.sql.clone())
            }
            Exact::Uncertain => None,
        }
    }

    fn exact_or_same(&mut self, value: &Value) -> String {
        self.exact(value).unwrap_or_else(|| value.sql.clone())
    }

    /// Returns the text of a number, without an affinity or the collation of a column.
    fn digits(&mut self, value: &Value) -> String {
        let sql = self.exact_or_same(value);
        format!("outrigger_amount({sql})")
    }

    pub(super) fn collate(&mut self, sql: &str, order: Order) -> String {
        self.added_collations += 1;
        format!("({sql} COLLATE {})", order.name())
    }

    /// Makes a value an amount that has this order. An index can have the same form.
    pub(super) fn sort_by(&mut self, value: &mut Value, order: Order) {
        if !self.is_exact() || value.of.is_sorted_by(order) {
            return;
        }
        let has_words = order == Order::AmountsOrWords;
        let may_be_anything = matches!(value.of.kind, Kind::Text | Kind::Unknown);
        let is_float = matches!(value.of.kind, Kind::Float | Kind::GivenFloat);

        let sql = if is_float || may_be_anything && !has_words {
            self.digits(value)
        } else if may_be_anything {
            // The exact form of a part of JSON is right only for a number.
            value.sql.clone()
        } else {
            self.exact_or_same(value)
        };
        let of = Type {
            kind: Kind::Amount,
            shape: Shape::Other,
            affinity: Affinity::Text,
            collation: Collation::Own(order),
            has_numbers: false,
            has_words,
            ..value.of
        };
        value.sql = self.collate(&format!("CAST({sql} AS TEXT)"), order);
        value.of = of;
        value.exact = Exact::Same;
    }

    /// For a value by which rows are sorted or grouped.
    pub(super) fn sort(&mut self, value: &mut Value) {
        if value.of.is_amount() {
            self.sort_by(value, Order::for_words(value.of.has_words));
        }
    }
}
