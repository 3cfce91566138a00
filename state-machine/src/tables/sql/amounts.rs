//! Lets *amounts* compare and sort as numbers: the results of the decimal functions, and the columns with the collation `decimal`.
//!
//! For SQLite, the result of any function is a text without a collation: it is larger than each number, and "9" is larger than
//! "10". So each amount that is compared gets `CAST(… AS TEXT) COLLATE decimal`. The leader does that before it notes a
//! statement, and the other copies repeat the changed text. A migration is stored as it is, so it has to say that itself.
//!
//! SQLite passes a collation on to the whole expression, such as a CASE that chooses a word by a comparison of amounts. For
//! the collation `decimal`, all words are 0. So within a CASE or a call, an amount gets `decimal_or_text`.

mod columns;
mod pieces;
#[cfg(test)]
mod tests;
mod uses;

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeMap;

use protocol::internal::EDITIONS_LEVEL;

use self::columns::{Catalog, Columns};
use self::uses::{Exactness, Use};
use super::{Failure, Mode, Sql, advice, has_word, rejected};

/// The comments tell these from the author's own text.
const OPEN: &str = "(/**/CAST(";
const CLOSE: [&str; 3] = [
    " AS TEXT)COLLATE decimal/**/)",
    " AS TEXT)COLLATE decimal_or_text/**/)",
    " AS TEXT)||''/**/)",
];
const FLOATS: &str = "SQLite computes with floats here, so a decimal amount is no longer exact. \
                      Write decimal_add, decimal_sub, decimal_mul, decimal_div, decimal_sum or decimal_round, \
                      or say that a float will do: CAST(… AS REAL)";

const MAX_KNOWN_BYTES: usize = 1 << 20;

/// What a connection knows about the amounts in its schema and its statements.
#[derive(Default)]
pub(super) struct Known {
    /// With the version of the schema for which all of this holds.
    catalog: Option<(i64, Catalog)>,
    statements: BTreeMap<String, Wrapped>,
    bytes: usize,
}

#[derive(Clone, Default)]
struct Wrapped {
    /// The statement in which amounts compare as numbers, if that is another one.
    text: Option<String>,
    /// Why it may be wrong all the same.
    doubt: Option<String>,
}

fn uses_in(sql: &str, columns: &Columns) -> Vec<Use> {
    let has_amounts = columns.have_amounts() || has_word(sql, "decimal");
    if has_amounts { uses::all_in(sql, columns) } else { Vec::new() }
}

fn unclear(name: &str) -> String {
    format!(
        "{name} names a decimal amount and also another value, and only an amount can be exact here. \
         Write its table before the name, or choose another alias"
    )
}

fn wrapped(statement: &str, columns: &Columns) -> Wrapped {
    let (mut additions, mut doubt) = (Vec::new(), None);
    for found in uses_in(statement, columns) {
        let (place, close): (_, Cow<'_, str>) = match found {
            Use::Compared { place, meets_words, .. } => {
                (place, CLOSE[usize::from(meets_words)].into())
            }
            Use::Number(place) => (place, CLOSE[2].into()),
            Use::Part { place, name } => {
                (place, [CLOSE[1], " AS ", &statement[name]].concat().into())
            }
            Use::Float => {
                doubt = Some(FLOATS.to_owned());
                continue;
            }
            Use::Unclear(name) => {
                doubt = Some(unclear(&name));
                continue;
            }
        };
        // Of those that end together, the one that began last ends first.
        additions.push((place.start, true, Reverse(place.end), OPEN.into()));
        additions.push((place.end, false, Reverse(place.start), close));
    }
    additions.sort_unstable();
    let (mut text, mut done) = (String::new(), 0);
    for (at, _, _, addition) in &additions {
        text.extend([&statement[done..*at], addition]);
        done = *at;
    }
    Wrapped { text: (!additions.is_empty()).then(|| text + &statement[done..]), doubt }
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

/// Goes by the text alone, so it knows no column.
pub(crate) fn traps_in(statement: &str) -> Vec<Trap> {
    traps_with(statement, &Columns::default())
}

fn traps_with(statement: &str, columns: &Columns) -> Vec<Trap> {
    let trap = |found| match found {
        Use::Compared { unchanged: Exactness::Right, .. } => None,
        Use::Compared { place, meets_words, unchanged } => {
            let amount = protocol::machine::failure::one_line(&statement[place]);
            let collation = if meets_words { "decimal_or_text" } else { "decimal" };
            let why = format!(
                "{amount} needs the order of numbers. Write CAST({amount} AS TEXT) COLLATE {collation}"
            );
            Some(if unchanged == Exactness::Wrong { Trap::Wrong(why) } else { Trap::Doubtful(why) })
        }
        Use::Number(place) => {
            let number = &statement[place];
            let why = format!(
                "the number {number} is less than each decimal amount here. Write '{number}'"
            );
            Some(Trap::Wrong(why))
        }
        Use::Part { place, .. } => {
            let name = &statement[place];
            Some(Trap::Doubtful(format!(
                "{name} is compared with amounts. Write CAST({name} AS TEXT)"
            )))
        }
        Use::Float => Some(Trap::Doubtful(FLOATS.to_owned())),
        Use::Unclear(name) => Some(Trap::Doubtful(unclear(&name))),
    };
    uses_in(statement, columns).into_iter().filter_map(trap).collect()
}

impl Known {
    fn catalog(&mut self, sql: &Sql) -> rusqlite::Result<&mut Catalog> {
        // Only the connection that writes hears of a migration.
        let version = sql.own("PRAGMA schema_version")?.query_one([], |row| row.get(0))?;
        let catalog = match self.catalog.take() {
            Some((known, catalog)) if known == version => catalog,
            _ => {
                *self = Self::default();
                Catalog::of(sql)?
            }
        };
        Ok(&mut self.catalog.insert((version, catalog)).1)
    }

    fn wrapped(&mut self, sql: &Sql, statement: &str) -> rusqlite::Result<Wrapped> {
        if !self.catalog(sql)?.has_amounts && !has_word(statement, "decimal") {
            return Ok(Wrapped::default());
        } else if let Some(known) = self.statements.get(statement) {
            return Ok(known.clone());
        }
        let found = wrapped(statement, &self.catalog(sql)?.columns_in(sql, statement)?);
        self.bytes += statement.len();
        if self.bytes > MAX_KNOWN_BYTES {
            (self.statements, self.bytes) = (BTreeMap::new(), statement.len());
        }
        self.statements.insert(statement.to_owned(), found.clone());
        Ok(found)
    }
}

impl Sql {
    /// Returns why a statement of a migration is wrong or inexact, where only the columns tell. Call it when the statement has run.
    pub(crate) fn traps_of_columns(&self, statement: &str) -> rusqlite::Result<Vec<String>> {
        let mut known = self.amounts.borrow_mut();
        let catalog = known.catalog(self)?;
        if !catalog.has_amounts {
            return Ok(Vec::new());
        }
        let reasons =
            |traps: Vec<Trap>| traps.into_iter().map(|(Trap::Wrong(it) | Trap::Doubtful(it))| it);
        let of_text: Vec<_> = reasons(traps_in(statement)).collect();
        let all = traps_with(statement, &catalog.columns_in(self, statement)?);
        Ok(reasons(all).filter(|it| !of_text.contains(it)).collect())
    }

    /// Like [`Self::with_amounts`], for a statement that has run.
    pub(crate) fn as_it_ran<'a>(&self, statement: &'a str) -> rusqlite::Result<Cow<'a, str>> {
        let found = self.amounts.borrow_mut().wrapped(self, statement)?;
        Ok(found.text.map_or(statement.into(), Cow::from))
    }

    /// Returns what runs in place of a statement of a program or an operator.
    pub(crate) fn with_amounts<'a>(
        &self,
        mode: Mode,
        statement: &'a str,
    ) -> Result<Cow<'a, str>, Failure> {
        if mode == Mode::Migration || !mode.has_rules_of(EDITIONS_LEVEL, self.level.get()) {
            return Ok(statement.into());
        }
        let mut known = self.amounts.borrow_mut();
        // Commands run in the connection that writes, which forgets its catalog at each change of the schema.
        let is_plain = mode == Mode::Command
            && known.catalog.as_ref().is_some_and(|(_, catalog)| !catalog.has_amounts);
        if is_plain && !has_word(statement, "decimal") {
            return Ok(statement.into());
        }
        let found = known.wrapped(self, statement);
        let Wrapped { text, doubt } = found.map_err(Failure::Machine)?;
        if let Some(doubt) = doubt {
            // Older tables lack the column.
            let edition = self.own("SELECT 1 FROM outrigger_facts WHERE edition NOT NULL");
            if edition.and_then(|mut it| it.exists([])).unwrap_or(false) {
                return Err(rejected(doubt));
            } else if mode != Mode::Operator {
                advice::warn_once(&format!("in a statement of the program, {doubt}"));
            }
        }
        Ok(text.map_or(statement.into(), Cow::from))
    }
}
