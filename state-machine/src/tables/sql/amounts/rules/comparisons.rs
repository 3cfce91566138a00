//! Lets amounts compare as numbers, and changes as little as it can, so that SQLite still finds their indexes.
//!
//! One side, the *anchor*, brings the collation. The other side becomes the text of a number, without a collation of its own.

use super::Rules;
use crate::tables::sql::amounts::catalog::Column;
use crate::tables::sql::amounts::value::{
    Affinity, Collation, ColumnId, Kind, Order, Shape, Type, Value,
};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Comparison {
    Equality,
    /// Such as `<`, or `BETWEEN`.
    Order,
    /// `IN`, for which only the left side has an affinity and a collation.
    List,
}

fn is_numeric_column(of: Type) -> bool {
    of.shape == Shape::Column && of.affinity == Affinity::Number
}

/// Whether the text of a number is compared with a number, than which SQLite takes each text to be larger.
fn meets_number(all: &[Type]) -> bool {
    let is_numeric =
        |of: &Type| of.kind.is_number() || matches!(of.kind, Kind::Digits | Kind::Null);
    all.iter().any(|of| of.kind == Kind::Digits)
        && all.iter().any(|of| of.kind.is_number())
        && all.iter().all(is_numeric)
        && all[0].affinity != Affinity::Number
        && all[1..].iter().any(|of| of.affinity != Affinity::Number)
}

fn has_only_parameters_as_amounts(all: &[Type]) -> bool {
    all.iter().all(|of| !of.is_amount() || of.is_parameter())
}

/// Whether the author means texts: by another collation, or by comparing a parameter with texts.
fn is_of_texts(all: &[Type], comparison: Comparison) -> bool {
    let is_text = |of: &Type| of.kind == Kind::Text;
    let has_collation = |of: &Type| is_text(of) && of.collation == Collation::Own(Order::Other);

    // A string is an amount only because of another place. A `Decimal` is one everywhere, but can be looked for.
    let has_decimal = all.iter().any(|of| of.is_plain_amount());
    let meets_text = all.iter().any(|of| {
        let is_untyped = of.kind == Kind::Unknown && of.shape == Shape::Column;
        is_text(of) && !of.is_constant() || !has_decimal && is_untyped
    });
    let is_search = meets_text && (comparison != Comparison::Order || !has_decimal);

    is_search && has_only_parameters_as_amounts(all) || all.iter().any(has_collation)
}

/// Lets the collation of another operand count where the rules have covered their own.
fn uncover(operands: &mut [&mut Value]) {
    let Some(order) = operands.iter().find_map(|operand| operand.of.order_of_texts) else { return };
    for operand in operands.iter_mut().filter(|it| it.of.collation == Collation::Covered) {
        operand.sql = format!("({} COLLATE {order})", operand.sql);
    }
}

impl Rules {
    /// `operands` has the left side, and then each value with which it is compared.
    pub(crate) fn compare(&mut self, operands: &mut [&mut Value], comparison: Comparison) {
        if !self.is_exact() {
            return;
        }
        let all: Vec<_> = operands.iter().map(|operand| operand.of).collect();
        if !all.iter().any(|of| of.is_amount()) {
            uncover(operands);
        }
        let is_null = |of: &Type| of.kind == Kind::Null;

        let has_amount = all.iter().any(|of| of.is_amount());
        let has_no_result = is_null(&all[0]) || all[1..].iter().all(is_null);
        if has_no_result || !has_amount && !meets_number(&all) || is_of_texts(&all, comparison) {
            return;
        }

        // A parameter that is no number is an error, and no word.
        let is_word = |of: &Type| of.kind == Kind::Text && of.shape == Shape::Literal;
        let may_be_word = |of: &Type| {
            of.kind == Kind::Unknown && has_only_parameters_as_amounts(&all) && has_amount
                || of.kind == Kind::Text && !of.is_constant() && comparison == Comparison::List
        };
        let has_words = all.iter().any(|of| of.has_words || is_word(of) || may_be_word(of));
        let has_numeric_column = is_numeric_column(all[0])
            || comparison != Comparison::List && matches!(all[1..], [of] if is_numeric_column(of));
        let has_integers = all.iter().any(|of| is_numeric_column(*of) && of.kind == Kind::Integer);
        let has_stored_amount = all.iter().any(|of| of.is_amount() && of.shape == Shape::Column);

        if has_numeric_column && !(has_integers && has_stored_amount) {
            if has_integers && !has_words {
                for operand in &mut *operands {
                    self.beside_integers(operand);
                }
            }
        } else if has_words {
            for operand in &mut *operands {
                self.sort_by(operand, Order::AmountsOrWords);
            }
        } else {
            let is_anchor = |of: &Type| of.is_sorted() || of.is_amount() && !all[0].is_amount();
            let anchors_right = comparison != Comparison::List
                && !all[0].is_sorted()
                && all[1..].iter().all(is_anchor);
            let (left, others) = operands.split_at_mut(1);
            let (anchors, rest) = if anchors_right { (others, left) } else { (left, others) };

            for anchor in &mut *anchors {
                self.sort_by(anchor, Order::Amounts);
            }
            let converts = anchors.iter().all(|anchor| anchor.of.affinity == Affinity::Text);
            for value in &mut *rest {
                self.beside_anchor(value, converts);
            }
        }
    }

    /// A column of integers keeps its index, so the amount becomes a number.
    fn beside_integers(&mut self, value: &mut Value) {
        if value.of.is_amount() {
            value.sql = format!("outrigger_number({})", self.exact_or_same(value));
        }
    }

    /// `converts`: the anchor has the affinity that turns a number into a text.
    fn beside_anchor(&mut self, value: &mut Value, converts: bool) {
        let of = value.of;
        if of.is_sorted() || of.kind == Kind::Null || converts && value.is_short_number() {
            return;
        }
        let is_text =
            of.is_amount() && !of.has_numbers || of.kind == Kind::Digits && of.is_constant();
        value.sql = if is_text && of.shape != Shape::Column && of.order().is_none() {
            self.exact_or_same(value)
        } else {
            self.digits(value)
        };
        if matches!(of.collation, Collation::Own(_) | Collation::Spread | Collation::Covered) {
            value.sql = self.collate(&value.sql, Order::Amounts);
        }
    }

    /// For a value that is compared with a column of a subquery, as after `IN`.
    pub(crate) fn compare_with_column(
        &mut self,
        value: &mut Value,
        column: Type,
        id: Option<ColumnId>,
    ) {
        let all = [value.of, Type { shape: Shape::Column, ..column }];
        let has_amount = all.iter().any(|of| of.is_amount());
        if !self.is_exact() || !has_amount || is_of_texts(&all, Comparison::Equality) {
            return;
        }

        self.learned.columns.extend(id.filter(|_| !column.is_sorted()));
        let is_word = value.of.kind == Kind::Text && value.of.shape == Shape::Literal;
        self.sort_by(value, Order::for_words(value.of.has_words || column.has_words || is_word));
    }

    /// For two columns that `USING` or `NATURAL` joins. `keeps_right`: their common name can have a value of either.
    pub(crate) fn join(&mut self, columns: [&Column; 2], keeps_right: bool) {
        if !self.is_exact() || !columns.iter().any(|column| column.of.is_amount()) {
            return;
        }
        let converts = |of: Type| of.affinity == Affinity::Number && !keeps_right;
        for column in columns.iter().filter(|it| !it.of.is_sorted() && !converts(it.of)) {
            if let Some(id) = column.id {
                self.learned.columns.insert(id);
            } else if keeps_right {
                let why = "is an amount in only one of the joined tables. Write the join with ON";
                self.refuse(&column.name, why.to_owned());
            }
        }
    }
}
