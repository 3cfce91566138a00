//! Finds the amounts in a statement, and what it does with them.
//!
//! An amount is a call of a decimal function, the alias of one, or an expression that only chooses among such values.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::pieces::{AFTER_COLUMN, Clause, Group, Piece, Values};
use crate::tables::sql::tokens::{Kind, Token, code};

const OF_AMOUNTS: &str = "decimal decimal_add decimal_sub decimal_mul decimal_div decimal_round decimal_sum decimal_exp decimal_pow2";
const CHOOSING: &str = "CASE coalesce ifnull iif if lag lead first_value last_value nth_value";
const COMPARING: &str = "min max nullif";
const OF_FLOATS: &str = "sum avg total round abs floor ceil ceiling trunc mod pow power sqrt";
const ARITHMETIC: &str = "+ - * / %";
const OPERATORS: &str = "< > = ! IS NOT BETWEEN IN DISTINCT FROM";
/// An operand of a comparison ends before each of these, and before [`OPERATORS`] and [`AFTER_COLUMN`].
const AFTER_OPERAND: &str = "AND OR ON WHEN THEN ELSE BEGIN SELECT AS";

/// What has to change. The places are in bytes.
pub(super) enum Use {
    Compared {
        place: Range<usize>,
        /// Whether its collation reaches values that need not be numbers.
        meets_words: bool,
        unchanged: Verdict,
    },
    /// It is compared with an amount that has a collation. To change that amount would lose its index.
    Number(Range<usize>),
    Float,
}

/// How a comparison works as it was written, as far as its text tells.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    /// A column on the other side brings its collation.
    Right,
    Doubtful,
    Wrong,
}

#[derive(Default)]
struct Reader {
    is_view: bool,
    /// The last place of each word in the statement.
    words: BTreeMap<String, usize>,
    /// Of the amounts among the columns.
    aliases: BTreeSet<String>,
    uses: Vec<Use>,
}

fn word_of(token: Token<'_>) -> String {
    token.unquoted().to_ascii_lowercase()
}

pub(super) fn all_in(sql: &str) -> Vec<Use> {
    let mut reader = Reader {
        is_view: code(sql).take(3).any(|it| it.is(&["VIEW"])),
        words: code(sql)
            .filter(|it| it.kind != Kind::Sign)
            .map(|it| (word_of(it), it.at))
            .collect(),
        ..Reader::default()
    };
    reader.read(sql);
    // An alias can be used before the subquery that gives it.
    if !reader.aliases.is_empty() {
        reader.uses.clear();
        reader.read(sql);
    }
    reader.uses
}

fn amount_in(value: &[Piece<'_>]) -> Option<Values> {
    if let [it] = value { it.amount } else { None }
}

fn is_number(pieces: &[Piece<'_>]) -> bool {
    let digits = &pieces[usize::from(pieces.first().is_some_and(|it| it.is("-")))..];
    !digits.is_empty() && digits.iter().all(Piece::is_of_number)
}

/// Returns what an expression can be that gives one of these values.
fn choice_of(values: &[&[Piece<'_>]]) -> Values {
    let is_plain =
        |it: &&[Piece<'_>]| amount_in(it).is_some_and(|it| it < Values::Any) || is_number(it);
    if values.iter().all(is_plain) { Values::Numbers } else { Values::Any }
}

fn ends_operand(piece: &Piece<'_>) -> bool {
    piece.is(OPERATORS) || piece.is(AFTER_OPERAND) || piece.is(AFTER_COLUMN)
}

/// Returns the operand after the operator with which these pieces begin.
fn operand_after<'p, 'a>(pieces: &'p [Piece<'a>]) -> &'p [Piece<'a>] {
    let rest =
        &pieces[pieces.iter().take_while(|it| it.is(OPERATORS) || it.is("WHEN AND")).count()..];
    &rest[..rest.iter().take_while(|it| !ends_operand(it)).count()]
}

fn operand_before<'p, 'a>(pieces: &'p [Piece<'a>]) -> &'p [Piece<'a>] {
    let rest =
        &pieces[..pieces.len() - pieces.iter().rev().take_while(|it| it.is(OPERATORS)).count()];
    &rest[rest.len() - rest.iter().rev().take_while(|it| !ends_operand(it)).count()..]
}

fn verdict_on(other: &[Piece<'_>], is_ordered: bool) -> Verdict {
    let has_collation = other.iter().any(|it| it.has_collation || it.is("COLLATE"));
    match other {
        // In a trigger, these have no affinity.
        [it] if it.is_name() && !it.first.is(&["new", "old"]) => Verdict::Right,
        _ if is_number(other) || other.iter().any(|it| it.is(ARITHMETIC)) => Verdict::Wrong,
        [it, ..] if has_collation && (it.is_quoted() || it.amount.is_some()) => Verdict::Right,
        [it] if is_ordered
            && (it.is_quoted() || it.amount.is_some_and(|it| it > Values::Named)) =>
        {
            Verdict::Wrong
        }
        _ => Verdict::Doubtful,
    }
}

impl Reader {
    fn read(&mut self, sql: &str) {
        let (mut group, mut outer) = (Group::default(), Vec::new());
        for token in code(sql) {
            let end = if group.is("CASE") { "END" } else { ")" };
            if token.is(&["(", "CASE"]) {
                let inner = group.open(token);
                outer.push(std::mem::replace(&mut group, inner));
            } else if let Some(around) = outer.pop_if(|_| token.is(&[end])) {
                let piece = self.close(&std::mem::replace(&mut group, around), token);
                group.add(piece);
            } else {
                let piece = Piece::of(token, token);
                let is_named = piece.is_name() && self.aliases.contains(&word_of(token));
                group.add(Piece { amount: is_named.then_some(Values::Named), ..piece });
            }
        }
        self.judge(&group);
    }

    /// Returns the piece that stands for a whole group.
    fn close<'a>(&mut self, group: &Group<'a>, last: Token<'a>) -> Piece<'a> {
        self.judge(group);
        let (values, mut piece) = (group.values(), Piece::of(group.head.unwrap_or(last), last));
        let has_amount = values.iter().any(|it| amount_in(it).is_some());
        let has_cast = values.iter().any(|it| it.first().is_some_and(|it| it.is_cast));
        if group.is(OF_AMOUNTS) {
            piece.amount = Some(Values::Texts);
        } else if group.is("(") && group.is_at(Some(0), "SELECT") {
            // The collation of its column does not leave a subquery.
            if let [[it, alias @ ..]] = &values[..]
                && !group.is_table
                && (alias.len() < 2 || alias[0].is("AS"))
            {
                piece.amount = it.amount.map(|it| it.max(Values::Texts));
            }
        } else if group.is("CAST") {
            piece.is_cast =
                matches!(&group.pieces[..], [it, _, to] if it.amount.is_some() && to.is("TEXT"));
        } else if has_amount && group.is(OF_FLOATS) {
            self.uses.push(Use::Float);
        } else if (has_amount || has_cast) && group.is(COMPARING) {
            self.compare_all(&values);
            piece.amount = has_amount.then(|| choice_of(&values));
        } else if has_amount && group.is(CHOOSING) {
            piece.amount = Some(choice_of(&values));
        } else if let ([value], true) = (&values[..], group.is("(")) {
            piece.amount = amount_in(value);
        } else if group.is("(") && group.outer != Clause::Stored {
            // A row of values is there to be compared.
            for it in values.iter().filter(|it| amount_in(it) > Some(Values::Named)) {
                self.compared(it[0].place(), true, Verdict::Doubtful);
            }
        }
        piece
    }

    /// For the arguments of a function that compares them. It converts none of them to a text.
    fn compare_all(&mut self, values: &[&[Piece<'_>]]) {
        for value in values {
            let (Some(first), Some(last)) = (value.first(), value.last()) else { continue };
            let verdict = match first.amount {
                _ if first.is_cast => continue,
                Some(Values::Named) if value.len() == 1 => continue,
                Some(_) if !first.has_collation => Verdict::Wrong,
                _ if is_number(value) => Verdict::Wrong,
                Some(_) | None => Verdict::Right,
            };
            self.compared(first.first.at..last.place().end, true, verdict);
        }
    }

    fn compared(&mut self, place: Range<usize>, meets_words: bool, unchanged: Verdict) {
        self.uses.push(Use::Compared { place, meets_words, unchanged });
    }

    /// Looks at the neighbours of each amount.
    fn judge(&mut self, group: &Group<'_>) {
        let pieces = &group.pieces[..];
        let is_compound = pieces.iter().any(|it| it.is("UNION EXCEPT INTERSECT"));
        let is_by_number = |it: &[Piece<'_>]| {
            it[0].is("BY ,") && it[1].clause == Clause::Order && it[1].is_of_number()
        };
        let compares_rows = group.is_table
            || is_compound
            || pieces.iter().any(|it| it.is("DISTINCT"))
            || pieces.windows(2).any(is_by_number);
        for (at, piece) in pieces.iter().enumerate().filter(|it| it.1.clause != Clause::Conflict) {
            let Some(values) = piece.amount.filter(|it| *it > Values::Named) else { continue };
            let before = |words| group.is_at(at.checked_sub(1), words);
            let after = |words| group.is_at(Some(at + 1), words);
            let meets_words = group.is_inner || values == Values::Any;
            let is_sorted = piece.clause == Clause::Order;
            if before("|") || after("|") {
                // It is a text.
            } else if before(ARITHMETIC) || after(ARITHMETIC) {
                self.uses.push(Use::Float);
            } else if self.judge_comparison(group, at, meets_words) {
                // That has noted its use.
            } else if is_sorted || before("DISTINCT") && piece.clause != Clause::Columns {
                // The term of a compound has to be equal to one of its columns.
                if !piece.has_collation || values > Values::Texts || is_compound {
                    let verdict = if is_sorted && !piece.has_collation {
                        Verdict::Wrong
                    } else {
                        Verdict::Right
                    };
                    self.compared(piece.place(), meets_words || is_compound, verdict);
                }
            } else if piece.clause == Clause::Columns && before("SELECT DISTINCT ALL RETURNING ,") {
                let alias = pieces[at + 1..].iter().find(|it| !it.is("AS"));
                let alias =
                    alias.filter(|it| it.is_name() && !it.is(AFTER_COLUMN)).map(|it| it.first);
                self.aliases.extend(alias.map(word_of));
                let is_used = alias.is_some_and(|it| self.words.get(&word_of(it)) > Some(&it.at));
                let is_of_view = self.is_view && (group.head.is_none() || group.is_table);
                if compares_rows || is_used || is_of_view {
                    let verdict = if is_of_view { Verdict::Doubtful } else { Verdict::Right };
                    self.compared(piece.place(), meets_words || is_compound, verdict);
                }
            }
        }
    }

    /// Returns whether the amount at this place is an operand of a comparison.
    fn judge_comparison(&mut self, group: &Group<'_>, at: usize, meets_words: bool) -> bool {
        let (earlier, piece, later) =
            (&group.pieces[..at], &group.pieces[at], &group.pieces[at + 1..]);
        let before = |back, words| group.is_at(at.checked_sub(back), words);
        let after = |on: usize, words| group.is_at(Some(at + on), words);
        let is_assigned = piece.clause == Clause::Stored && before(1, "=") && before(3, "SET ,");
        let last_word = || earlier[..at - 1].iter().rposition(|it| it.is("AND BETWEEN"));
        let between =
            before(1, "AND").then(last_word).flatten().filter(|it| earlier[*it].is("BETWEEN"));
        let is_range = after(1, "BETWEEN") || after(1, "NOT") && after(2, "BETWEEN");
        let is_left = is_range || after(1, "< > = ! IS IN") || after(1, "NOT") && after(2, "IN");
        let other = if let Some(between) = between {
            operand_before(&earlier[..between])
        } else if before(1, "< > = IS BETWEEN") && !is_assigned
            || before(1, "NOT") && before(2, "IS")
            || before(1, "FROM") && before(2, "DISTINCT")
        {
            operand_before(earlier)
        } else if is_left || group.is("CASE") && at == 0 && after(1, "WHEN") {
            operand_after(later)
        } else {
            return false;
        };
        let is_ordered = is_range
            || between.is_some()
            || before(1, "< > BETWEEN")
            || before(2, "< >")
            || after(1, "< >");
        let is_parameter = |it: &Piece<'_>| it.first.text.starts_with(['?', '$', ':', '@']);
        let has_index = piece.has_collation && piece.amount == Some(Values::Texts);
        let upper_end =
            || operand_after(&later[later.iter().take_while(|it| !it.is("AND")).count()..]);
        let is_text = |it: &[Piece<'_>]| matches!(it, [it] if it.is_quoted() || it.amount == Some(Values::Texts));
        match other {
            [it] if it.is("NULL") => {}
            _ if has_index && is_text(other) && (!is_range || is_text(upper_end())) => {}
            [first, rest @ ..]
                if has_index
                    && !is_range
                    && (is_number(other)
                        || is_parameter(first) && rest.iter().all(Piece::is_of_number)) =>
            {
                self.uses
                    .push(Use::Number(first.first.at..rest.last().unwrap_or(first).place().end));
            }
            _ => self.compared(
                piece.place(),
                meets_words,
                verdict_on(other, is_ordered && !has_index),
            ),
        }
        true
    }
}
