//! Lets the results of the decimal functions, the *amounts*, compare and sort as numbers.
//!
//! For SQLite, the result of a function is a text without a collation: it is larger than each number, and "9" is larger than
//! "10". So each amount that is compared gets `CAST(… AS TEXT) COLLATE decimal`. The leader does that before it notes a
//! statement, and the other copies repeat the changed text. A migration is stored as it is, so it has to say that itself.
//!
//! SQLite passes a collation on to the whole expression, such as a CASE that chooses a word by a comparison of amounts. For
//! the collation `decimal`, all words are 0. So within a CASE or a call, an amount gets `decimal_or_text`.

mod pieces;
#[cfg(test)]
mod tests;
mod uses;

use std::borrow::Cow;
use std::cmp::Reverse;

use protocol::internal::EDITIONS_LEVEL;

use self::uses::{Use, Verdict};
use super::{Failure, Mode, Sql, advice, has_word, rejected};

/// The comments tell these from the author's own text.
const OPEN: &str = "(/**/CAST(";
const CLOSE: [&str; 3] = [
    " AS TEXT)COLLATE decimal/**/)",
    " AS TEXT)COLLATE decimal_or_text/**/)",
    " AS TEXT)||''/**/)",
];
const FLOATS: &str = "SQLite computes with floats here, so the result of a decimal function is no longer exact. \
                      Write decimal_add, decimal_sub, decimal_mul, decimal_div, decimal_sum or decimal_round, \
                      or say that a float will do: CAST(… AS REAL)";

fn uses_in(sql: &str) -> Vec<Use> {
    if has_word(sql, "decimal") { uses::all_in(sql) } else { Vec::new() }
}

/// Returns the statement in which amounts compare as numbers, and whether it computes with one as with a float.
pub(crate) fn wrapped(statement: &str) -> (Cow<'_, str>, bool) {
    let (mut additions, mut has_floats) = (Vec::new(), false);
    for found in uses_in(statement) {
        let (place, close) = match found {
            Use::Compared { place, meets_words, .. } => (place, CLOSE[usize::from(meets_words)]),
            Use::Number(place) => (place, CLOSE[2]),
            Use::Float => {
                has_floats = true;
                continue;
            }
        };
        // Of those that end together, the one that began last ends first.
        additions.push((place.start, true, Reverse(place.end), OPEN));
        additions.push((place.end, false, Reverse(place.start), close));
    }
    if additions.is_empty() {
        return (statement.into(), has_floats);
    }
    additions.sort_unstable();
    let (mut text, mut done) = (String::new(), 0);
    for (at, _, _, addition) in additions {
        text.extend([&statement[done..at], addition]);
        done = at;
    }
    ((text + &statement[done..]).into(), has_floats)
}

/// A column without an alias is named by its text. Returns that text as the author has written it.
pub(crate) fn column_name(name: &str) -> Cow<'_, str> {
    if !name.contains(OPEN) {
        return name.into();
    }
    CLOSE.iter().fold(name.replace(OPEN, ""), |name, close| name.replace(close, "")).into()
}

/// What a statement of a migration does with amounts.
pub(crate) enum Trap {
    /// It gives wrong answers.
    Wrong(String),
    /// It is inexact, or is right only with some columns, or gives wrong answers to a statement that compares its result.
    Doubtful(String),
}

pub(crate) fn traps_in(statement: &str) -> Vec<Trap> {
    let trap = |found| match found {
        Use::Compared { unchanged: Verdict::Right, .. } => None,
        Use::Compared { place, meets_words, unchanged } => {
            let amount = protocol::machine::failure::one_line(&statement[place]);
            let collation = if meets_words { "decimal_or_text" } else { "decimal" };
            let why = format!(
                "{amount} needs the order of numbers. Write CAST({amount} AS TEXT) COLLATE {collation}"
            );
            Some(if unchanged == Verdict::Wrong { Trap::Wrong(why) } else { Trap::Doubtful(why) })
        }
        Use::Number(place) => {
            let number = &statement[place];
            let why = format!(
                "the number {number} is less than each result of a decimal function. Write '{number}'"
            );
            Some(Trap::Wrong(why))
        }
        Use::Float => Some(Trap::Doubtful(FLOATS.to_owned())),
    };
    uses_in(statement).into_iter().filter_map(trap).collect()
}

impl Sql {
    /// Returns what runs in place of a statement of a program or an operator.
    pub(crate) fn with_amounts<'a>(
        &self,
        mode: Mode,
        statement: &'a str,
    ) -> Result<Cow<'a, str>, Failure> {
        if mode == Mode::Migration || !mode.has_rules_of(EDITIONS_LEVEL, self.level.get()) {
            return Ok(statement.into());
        }
        let (text, has_floats) = wrapped(statement);
        if has_floats {
            // Older tables lack the column.
            let edition = self.own("SELECT 1 FROM outrigger_facts WHERE edition NOT NULL");
            if edition.and_then(|mut it| it.exists([])).unwrap_or(false) {
                return Err(rejected(FLOATS));
            } else if mode != Mode::Operator {
                advice::warn_once(&format!("in a statement of the program, {FLOATS}"));
            }
        }
        Ok(text)
    }
}
