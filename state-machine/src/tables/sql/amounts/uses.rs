//! Finds the amounts in a statement, and what it does with them.
//!
//! An amount is a column with the collation `decimal`, a call of a decimal function, the alias of one, or an expression that only chooses among such values.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::columns::{Column, Columns, word_of};
use super::pieces::{AFTER_COLUMN, Clause, Group, Piece, Values, columns_of};
use crate::tables::sql::tokens::{Kind, Token, code};

const OF_AMOUNTS: &str = "decimal decimal_add decimal_sub decimal_mul decimal_div decimal_round decimal_sum decimal_exp decimal_pow2";
const CHOOSING: &str = "CASE coalesce ifnull iif if lag lead first_value last_value nth_value";
const COMPARING: &str = "min max nullif";
const OF_FLOATS: &str = "sum avg total round abs floor ceil ceiling trunc mod pow power sqrt";
const ARITHMETIC: &str = "+ - * / %";
const OPERATORS: &str = "< > = ! IS NOT BETWEEN IN DISTINCT FROM";
/// An operand of a comparison ends before each of these, and before [`OPERATORS`] and [`AFTER_COLUMN`].
const AFTER_OPERAND: &str = "AND OR ON WHEN THEN ELSE BEGIN SELECT AS BY RETURNING";
const COMPOUND: &str = "UNION EXCEPT INTERSECT";

/// What has to change. The places are in bytes.
pub(super) enum Use {
    Compared {
        place: Range<usize>,
        /// Whether its collation reaches values that need not be numbers.
        meets_words: bool,
        unchanged: Exactness,
    },
    /// It is compared with an amount that has a collation. To change that amount would lose its index.
    Number(Range<usize>),
    /// A column of a compound that is compared with the amounts of another part. It has to keep this name.
    Part {
        place: Range<usize>,
        name: Range<usize>,
    },
    Float,
    /// This name may be an amount, and the statement would be another one if it were.
    Unclear(String),
}

/// How a comparison works as it was written, as far as its text tells.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Exactness {
    /// A column on the other side brings its collation.
    Right,
    Doubtful,
    Wrong,
}

struct Reader<'c> {
    columns: &'c Columns,
    is_view: bool,
    /// The last place of each word in the statement.
    words: BTreeMap<String, usize>,
    /// Of the amounts among the columns.
    aliases: BTreeSet<String>,
    /// The aliases of other values that are also the names of amounts.
    shadows: BTreeSet<String>,
    /// The last name that may be an amount, and whether such names count as amounts.
    unclear: (Option<String>, bool),
    uses: Vec<Use>,
}

pub(super) fn all_in(sql: &str, columns: &Columns) -> Vec<Use> {
    let mut reader = Reader {
        columns,
        is_view: code(sql).take(3).any(|it| it.is(&["VIEW"])),
        words: code(sql)
            .filter(|it| it.kind != Kind::Sign)
            .map(|it| (word_of(it), it.at))
            .collect(),
        aliases: BTreeSet::new(),
        shadows: BTreeSet::new(),
        unclear: (None, false),
        uses: Vec::new(),
    };
    let mut uses = reader.read(sql);
    // An alias can be used before the subquery that gives it.
    if !reader.aliases.is_empty() || !reader.shadows.is_empty() {
        uses = reader.read(sql);
    }
    if let (Some(name), _) = std::mem::replace(&mut reader.unclear, (None, true))
        && reader.read(sql).len() > uses.len()
    {
        uses.push(Use::Unclear(name));
    }
    uses
}

fn place_of(value: &[Piece<'_>]) -> Option<Range<usize>> {
    Some(value.first()?.first.at..value.last()?.place().end)
}

/// Returns a column of a result without its alias, unless its text leaves that in doubt.
fn without_alias<'p, 'a>(column: &'p [Piece<'a>]) -> Option<&'p [Piece<'a>]> {
    match column {
        [value @ .., word, _] if word.is("AS") => Some(value),
        [.., last] if column.len() == 1 || !last.is_name() => Some(column),
        [value @ .., _] if is_number(value) => Some(value),
        [it, _] if !it.is(ARITHMETIC) && !it.is("NOT ~") => Some(&column[..1]),
        [.., sign, _] if sign.is(ARITHMETIC) => Some(column),
        _ => None,
    }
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

fn verdict_on(other: &[Piece<'_>], is_ordered: bool) -> Exactness {
    let has_collation = other.iter().any(|it| it.has_collation || it.is("COLLATE"));
    match other {
        // In a trigger, these have no affinity.
        [it] if it.is_name() && !it.first.is(&["new", "old"]) => Exactness::Right,
        _ if is_number(other) || other.iter().any(|it| it.is(ARITHMETIC)) => Exactness::Wrong,
        [it, ..] if has_collation && (it.is_quoted() || it.amount.is_some()) => Exactness::Right,
        [it] if is_ordered
            && (it.is_quoted() || it.amount.is_some_and(|it| it > Values::Named)) =>
        {
            Exactness::Wrong
        }
        _ => Exactness::Doubtful,
    }
}

impl Reader<'_> {
    fn read(&mut self, sql: &str) -> Vec<Use> {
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
                let mut piece = Piece::of(token, token);
                match piece.is_name().then(|| self.column(group.owner(), token)).flatten() {
                    Some(Column::Amount) => piece.amount = Some(Values::Named),
                    Some(Column::Loose) => piece.loose = Some((token.at, piece.place().end)),
                    Some(Column::Other | Column::Unclear) | None => {}
                }
                group.add(piece);
            }
        }
        self.judge(&group);
        std::mem::take(&mut self.uses)
    }

    fn column(&mut self, owner: Option<Token<'_>>, name: Token<'_>) -> Option<Column> {
        let name = word_of(name);
        let of_table = owner.and_then(|it| self.columns.find(&word_of(it), &name));
        if of_table.is_some() {
            return of_table;
        }
        let column = match (self.columns.find("", &name), self.aliases.contains(&name)) {
            (Some(Column::Amount), _) | (None, true) if self.shadows.contains(&name) => {
                Column::Unclear
            }
            // The owner is a subquery, which gives this alias.
            (_, true) if owner.is_some() => Column::Amount,
            (Some(Column::Amount) | None, true) => Column::Amount,
            (Some(_), true) => Column::Unclear,
            (column, false) => column?,
        };
        if column == Column::Unclear && owner.is_none() {
            self.unclear.0 = Some(name);
            return self.unclear.1.then_some(Column::Amount);
        }
        Some(column)
    }

    /// Returns the piece that stands for a whole group.
    fn close<'a>(&mut self, group: &Group<'a>, last: Token<'a>) -> Piece<'a> {
        self.judge(group);
        let (values, mut piece) = (group.values(), Piece::of(group.head.unwrap_or(last), last));
        let has_amount = values.iter().any(|it| amount_in(it).is_some());
        let has_cast = values.iter().any(|it| it.first().is_some_and(|it| it.is_cast));
        piece.lists_amount = has_amount && group.is("(") && !group.is_at(Some(0), "SELECT");
        if group.is(OF_AMOUNTS) {
            piece.amount = Some(Values::Texts);
        } else if group.is("(") && group.is_at(Some(0), "SELECT") {
            // The collation of its column does not leave a subquery.
            if let [[it, alias @ ..]] = &values[..]
                && (alias.len() < 2 || alias[0].is("AS"))
            {
                piece.amount =
                    it.amount.filter(|_| !group.is_table).map(|it| it.max(Values::Texts));
                piece.loose = it.loose;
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
                self.compared(it[0].place(), true, Exactness::Doubtful);
            }
        }
        piece
    }

    /// For the arguments of a function that compares them. It converts none of them to a text.
    fn compare_all(&mut self, values: &[&[Piece<'_>]]) {
        for value in values {
            let (Some(first), Some(place)) = (value.first(), place_of(value)) else { continue };
            let exactness = match first.amount {
                _ if first.is_cast => continue,
                Some(Values::Named) if value.len() == 1 => continue,
                Some(_) if !first.has_collation => Exactness::Wrong,
                _ if is_number(value) => Exactness::Wrong,
                Some(_) | None => Exactness::Right,
            };
            self.compared(place, true, exactness);
        }
    }

    fn compared(&mut self, place: Range<usize>, meets_words: bool, unchanged: Exactness) {
        self.uses.push(Use::Compared { place, meets_words, unchanged });
    }

    /// Looks at the neighbours of each amount.
    fn judge(&mut self, group: &Group<'_>) {
        let pieces = &group.pieces[..];
        let is_compound = pieces.iter().any(|it| it.is(COMPOUND));
        if is_compound {
            pieces.split(|it| it.is(";")).for_each(|it| self.judge_compound(it, group.is_table));
        }
        let is_by_number = |it: &[Piece<'_>]| {
            it[0].is("BY ,") && it[1].clause == Clause::Order && it[1].is_of_number()
        };
        let compares_rows = group.is_table
            || is_compound
            || pieces.iter().any(|it| it.is("DISTINCT"))
            || pieces.windows(2).any(is_by_number);
        for (at, piece) in pieces.iter().enumerate().filter(|it| it.1.clause != Clause::Conflict) {
            let before = |words| group.is_at(at.checked_sub(1), words);
            if piece.lists_amount && before("IN") {
                self.judge_member(operand_before(&pieces[..at]));
            }
            let Some(values) = piece.amount else { continue };
            if before("AS") {
                self.note_alias(&pieces[..at - 1], piece);
                continue;
            }
            let after = |words| group.is_at(Some(at + 1), words);
            let meets_words = group.is_inner || values == Values::Any;
            let is_sorted = piece.clause == Clause::Order;
            if before("|") || after("|") {
                // It is a text.
            } else if before(ARITHMETIC) || after(ARITHMETIC) {
                self.uses.push(Use::Float);
            } else if self.judge_comparison(group, at, meets_words) || values == Values::Named {
                // That has noted its use, and a name has its collation.
            } else if is_sorted || before("DISTINCT") && piece.clause != Clause::Columns {
                // The term of a compound has to be equal to one of its columns.
                if !piece.has_collation || values > Values::Texts || is_compound {
                    let exactness = if is_sorted && !piece.has_collation {
                        Exactness::Wrong
                    } else {
                        Exactness::Right
                    };
                    self.compared(piece.place(), meets_words || is_compound, exactness);
                }
            } else if piece.clause == Clause::Columns && before("SELECT DISTINCT ALL RETURNING ,") {
                let alias = pieces[at + 1..].iter().find(|it| !it.is("AS"));
                let alias =
                    alias.filter(|it| it.is_name() && !it.is(AFTER_COLUMN)).map(|it| it.first);
                self.aliases.extend(alias.map(word_of));
                let is_used = alias.is_some_and(|it| self.words.get(&word_of(it)) > Some(&it.at));
                let is_of_view = self.is_view && (group.head.is_none() || group.is_table);
                if compares_rows || is_used || is_of_view {
                    let exactness = if is_of_view { Exactness::Doubtful } else { Exactness::Right };
                    self.compared(piece.place(), meets_words || is_compound, exactness);
                }
            }
        }
    }

    /// For the name of an amount that stands after AS.
    fn note_alias(&mut self, value: &[Piece<'_>], alias: &Piece<'_>) {
        let is_amount = |it: &Piece<'_>| it.amount.is_some() || it.is("decimal decimal_or_text");
        if alias.clause == Clause::Columns && !value.last().is_some_and(is_amount) {
            self.shadows.insert(word_of(alias.last));
        }
    }

    /// For what is looked for in a list with an amount. SQLite asks only this side for the affinity and the collation.
    fn judge_member(&mut self, member: &[Piece<'_>]) {
        let is_right = match member {
            [it] if it.is_name() => it.loose.is_none(),
            _ => member.iter().any(|it| it.amount.is_some() || it.is_cast || it.is("COLLATE")),
        };
        if let Some(place) = place_of(member).filter(|_| !is_right) {
            self.compared(place, true, Exactness::Wrong);
        }
    }

    /// A number of one part would sort before each amount of another part.
    fn judge_compound(&mut self, pieces: &[Piece<'_>], is_table: bool) {
        let compares =
            |it: &[Piece<'_>]| it[0].is("ORDER") || it[0].is(COMPOUND) && !it[1].is("ALL");
        let parts = pieces.split(|it| it.is(COMPOUND));
        let parts = parts
            .filter_map(|it| Some(columns_of(&it[it.iter().position(|it| it.is("SELECT"))?..])));
        let parts: Vec<_> = parts.collect();
        let has_star = parts.iter().flatten().any(|it| it.last().is_some_and(|it| it.is("*")));
        if has_star || !is_table && !pieces.windows(2).any(compares) {
            return;
        }
        for at in 0..parts.first().map_or(0, Vec::len) {
            let columns = parts.iter().filter_map(|it| it.get(at));
            let values: Vec<_> =
                columns.filter_map(|it| Some((without_alias(it)?, it.len()))).collect();
            if values.iter().all(|it| amount_in(it.0).is_none()) {
                continue;
            }
            for (value, with_alias) in values {
                let is_right = amount_in(value).is_some()
                    || value.iter().any(|it| it.is_cast || it.is("COLLATE NULL"));
                match (place_of(value).filter(|_| !is_right), value) {
                    (Some(place), [it]) if it.is_name() && with_alias == 1 => {
                        self.uses.push(Use::Part { name: it.last.at..place.end, place });
                    }
                    (Some(place), [it]) if it.is_quoted() => {
                        self.compared(place, true, Exactness::Right);
                    }
                    (Some(place), _) => self.compared(place, true, Exactness::Doubtful),
                    (None, _) => {}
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
        if let [Piece { loose: Some((start, end)), .. }] = other {
            self.compared(*start..*end, meets_words, Exactness::Doubtful);
        }
        let is_ordered = is_range
            || between.is_some()
            || before(1, "< > BETWEEN")
            || before(2, "< >")
            || after(1, "< >");
        let has_index = piece.has_collation && piece.amount == Some(Values::Texts);
        let upper_end =
            || operand_after(&later[later.iter().take_while(|it| !it.is("AND")).count()..]);
        let is_text = |it: &[Piece<'_>]| matches!(it, [it] if it.is_quoted() || it.amount == Some(Values::Texts));
        match other {
            _ if piece.amount == Some(Values::Named) => {}
            [it] if it.is("NULL") => {}
            _ if has_index && is_text(other) && (!is_range || is_text(upper_end())) => {}
            [first, rest @ ..]
                if has_index
                    && !is_range
                    && (is_number(other)
                        || first.is_parameter() && rest.iter().all(Piece::is_of_number)) =>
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
