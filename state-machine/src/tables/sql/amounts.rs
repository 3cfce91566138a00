//! Makes ordinary SQL exact for *amounts*: the columns with the collation `decimal`, and the numbers that come from them.
//!
//! SQLite stores an amount as a text. It would compute with it as a float, and would take the result of a function for a
//! text, in which "9" is larger than "10". So a statement that touches an amount is [parsed](source), each expression gets
//! [a type](value) from [the schema](catalog), and [the reader](reader) writes the statement again as [the rules](rules) say.
//! Other statements are never parsed or changed.
//!
//! The leader logs the changed text, and the other copies repeat it. A migration is stored as it is, so there the same
//! rules only tell what is wrong.

mod catalog;
mod reader;
mod rules;
mod source;
#[cfg(test)]
mod tests;
mod value;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use sqlite3_parser::Bump;

use self::catalog::{Catalog, makes_amounts, names_decimal};
use self::reader::Reading;
use self::rules::{FLOATS, Findings, Manner, shown};
use self::source::{Source, parse, with_stack};
pub(crate) use self::value::Parameter;
use super::tokens::{Kind, code};
use super::{Failure, Mode, Sql, advice, parameters, rejected};

/// Release 0.1.21 has written these around an amount, and its statements are in logs.
const OPEN: &str = "(/**/CAST(";
const CLOSE: [&str; 3] = [
    " AS TEXT)COLLATE decimal/**/)",
    " AS TEXT)COLLATE decimal_or_text/**/)",
    " AS TEXT)||''/**/)",
];
const UNREADABLE: &str = "this statement has amounts, and is nested too deeply or written too unusually to find their types. \
                          Divide it into simpler statements";
const OF_ROWS: [&str; 7] = ["SELECT", "VALUES", "WITH", "INSERT", "REPLACE", "UPDATE", "DELETE"];

const MAX_KNOWN_BYTES: usize = 4 << 20;

/// What a connection knows about the amounts in its schema and its statements.
#[derive(Default)]
pub(super) struct Known {
    /// With the version of the schema for which all of this holds.
    catalog: Option<(i64, Catalog)>,
    statements: BTreeMap<String, KnownStatement>,
    bytes: usize,
}

#[derive(Default)]
struct KnownStatement {
    /// Whether it has amounts even without a `Decimal` among its values.
    has_amounts: bool,
    forms: BTreeMap<Vec<Parameter>, Arc<Rewritten>>,
    /// The form that has run last.
    last: Option<Arc<Rewritten>>,
}

/// What runs in place of a statement.
#[derive(Default)]
pub(crate) struct Rewritten {
    /// `None` if the statement is right as it is.
    text: Option<String>,
    findings: Findings,
    /// The positions of the columns that ordinary arithmetic has made. SQLite would give numbers there.
    pub(super) computed: Vec<usize>,
    /// Why a program that does not ask for these columns must not get them.
    pub(super) change_of_type: Option<String>,
}

impl Rewritten {
    pub(crate) fn text<'a>(this: Option<&'a Self>, written: &'a str) -> &'a str {
        this.and_then(|rewritten| rewritten.text.as_deref()).unwrap_or(written)
    }

    fn of(statement: &str, catalog: &Catalog, given: &[Parameter]) -> Option<Self> {
        let arena = Bump::new();
        let source = Source::new(statement);
        let tree = parse(&arena, source.text())?;
        let written = reader::read(&tree, &source, catalog, given, Manner::AsWritten)?;
        let Reading { sql, columns, findings, computes_plainly } =
            reader::read(&tree, &source, catalog, given, Manner::Exact)?;

        let computed: Vec<_> =
            (0..columns.len()).filter(|at| columns[*at].of.is_computed).collect();
        // Arithmetic on a plain amount was refused, so no program has got a number from such a statement.
        let change_of_type = computed.first().filter(|_| !computes_plainly).map(|at| {
            format!(
                "the column {} is an exact amount, which arrives as a text, but your code may expect a number. \
                 Write decimal(…) around it for the text, or CAST(… AS REAL) for a number, or read the rows with a validator",
                shown(&columns[*at].name)
            )
        });
        Some(Self { text: (sql != written.sql).then_some(sql), findings, computed, change_of_type })
    }
}

/// A column without an alias is named by its text. Returns that text as the author has written it.
pub(crate) fn column_name(name: &str) -> Cow<'_, str> {
    if !name.contains(OPEN) {
        return name.into();
    }
    CLOSE.iter().fold(name.replace(OPEN, ""), |name, close| name.replace(close, "")).into()
}

/// Returns why a statement of a migration is wrong or inexact for amounts. It goes by the text alone, so it knows no column.
pub(crate) fn traps_in(statement: &str) -> Vec<String> {
    if names_decimal(statement) { traps_with(statement, &Catalog::default()) } else { Vec::new() }
}

/// Whether a statement only inserts literals, as those of a dump do.
fn has_only_literals(statement: &str) -> bool {
    let is_insert = code(statement).next().is_some_and(|first| first.is(&["INSERT", "REPLACE"]));
    let mut rest = code(statement).skip_while(|token| !token.is(&["VALUES", "SELECT"]));
    let has_values = rest.next().is_some_and(|word| word.is(&["VALUES"]));

    is_insert
        && has_values
        && rest.all(|token| {
            let is_literal =
                token.text.starts_with(|first: char| first.is_ascii_digit() || first == '\'');
            is_literal || token.kind == Kind::Sign || token.is(&["NULL", "X", "TRUE", "FALSE"])
        })
}

/// A statement that cannot be parsed has no traps. SQLite will tell what is wrong with it.
fn traps_with(statement: &str, catalog: &Catalog) -> Vec<String> {
    let read = || {
        let arena = Bump::new();
        let source = Source::new(statement);
        let tree = parse(&arena, source.text())?;
        Some(reader::read(&tree, &source, catalog, &[], Manner::AsWritten)?.findings.faults)
    };
    if has_only_literals(statement) {
        return Vec::new();
    }

    with_stack(read).ok().flatten().flatten().unwrap_or_default()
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

    fn touches_amounts(
        &mut self,
        sql: &Sql,
        statement: &str,
        given: &[Parameter],
    ) -> rusqlite::Result<bool> {
        let has_decimal = given.contains(&Parameter::Decimal);
        if self.bytes > MAX_KNOWN_BYTES {
            self.statements.clear();
            self.bytes = 0;
        }
        if !self.catalog(sql)?.has_amounts && !has_decimal && !makes_amounts(statement) {
            return Ok(false);
        } else if let Some(known) = self.statements.get(statement) {
            return Ok(known.has_amounts || has_decimal);
        }

        let has_amounts = self.catalog(sql)?.read_for(sql, statement)? || makes_amounts(statement);
        self.bytes += statement.len();
        self.statements.insert(
            statement.to_owned(),
            KnownStatement { has_amounts, ..KnownStatement::default() },
        );
        Ok(has_amounts || has_decimal)
    }

    /// For a statement that [touches amounts](Self::touches_amounts). Returns `None` if SQLite has to tell what is wrong with it.
    fn rewritten(
        &mut self,
        sql: &Sql,
        mode: Mode,
        statement: &str,
        given: Vec<Parameter>,
    ) -> Result<Option<Arc<Rewritten>>, Failure> {
        let (Some(known), Some((_, catalog))) = (self.statements.get_mut(statement), &self.catalog)
        else {
            return Ok(None);
        };
        if let Some(form) = known.forms.get(&given) {
            known.last = Some(Arc::clone(form));
            return Ok(known.last.clone());
        }

        let numbered = parameters::by_number(statement, given.len());
        if !sql.accepts(mode, &numbered, given.len())? {
            return Ok(None);
        }
        let rewritten = with_stack(|| Rewritten::of(&numbered, catalog, &given));
        let no_thread = |_| {
            Failure::Machine(rusqlite::Error::SqliteFailure(
                rusqlite::ffi::Error::new(libsqlite3_sys::SQLITE_NOMEM),
                None,
            ))
        };
        let form = Arc::new(rewritten.map_err(no_thread)?.flatten().unwrap_or_else(|| Rewritten {
            findings: Findings { faults: vec![UNREADABLE.to_owned()], has_floats: false },
            ..Rewritten::default()
        }));

        self.bytes +=
            given.len() + form.text.as_ref().map_or(0, String::len) + size_of::<Rewritten>();
        known.forms.insert(given, Arc::clone(&form));
        known.last = Some(form);
        Ok(known.last.clone())
    }
}

impl Sql {
    /// Returns why a statement of a migration is wrong or inexact, where only the columns tell. Call it when the statement has run.
    pub(crate) fn traps_of_columns(&self, statement: &str) -> rusqlite::Result<Vec<String>> {
        let mut known = self.amounts.borrow_mut();
        let catalog = known.catalog(self)?;
        if !catalog.has_amounts
            || has_only_literals(statement)
            || !catalog.read_for(self, statement)?
        {
            return Ok(Vec::new());
        }

        let of_text = traps_in(statement);
        let mut new = traps_with(statement, catalog);
        new.retain(|why| !of_text.contains(why));
        new.dedup();
        Ok(new)
    }

    /// Returns the text that has last run in place of a statement.
    pub(crate) fn as_it_ran(&self, statement: &str) -> String {
        let known = self.amounts.borrow();
        let last = known.statements.get(statement).and_then(|known| known.last.as_deref());
        Rewritten::text(last, statement).to_owned()
    }

    /// Whether a statement reads or writes rows, and SQLite can prepare it for so many values. Only such a text is parsed.
    fn accepts(&self, mode: Mode, statement: &str, values: usize) -> Result<bool, Failure> {
        let mut words = code(statement).filter(|word| !word.is(&[";", "EXPLAIN", "QUERY", "PLAN"]));
        if !words.next().is_some_and(|word| word.is(&OF_ROWS)) {
            return Ok(false);
        }

        let prepared = self.guarded(mode, |db| Ok(db.prepare(statement)?.parameter_count()));
        self.guard().touched.clear();
        match prepared {
            Ok(count) => Ok(count == values),
            Err(Failure::Rejected { .. }) => Ok(false),
            Err(failure @ (Failure::TimeIsOver | Failure::Machine(_))) => Err(failure),
        }
    }

    /// Returns what runs in place of a statement of a program or an operator. `given` describes its values.
    pub(crate) fn with_amounts(
        &self,
        mode: Mode,
        statement: &str,
        has_decimal: bool,
        given: impl FnOnce() -> Vec<Parameter>,
    ) -> Result<Option<Arc<Rewritten>>, Failure> {
        if mode == Mode::Migration || !self.semantics_in(mode).has_exact_amounts {
            return Ok(None);
        }
        let mut known = self.amounts.borrow_mut();
        // Commands run in the connection that writes, which forgets its catalog at each change of the schema.
        let lacks_amounts = mode == Mode::Command
            && known.catalog.as_ref().is_some_and(|(_, catalog)| !catalog.has_amounts);
        if lacks_amounts && !has_decimal && !makes_amounts(statement) {
            return Ok(None);
        }
        let given = given();
        if !known.touches_amounts(self, statement, &given).map_err(Failure::Machine)? {
            return Ok(None);
        }

        let Some(rewritten) = known.rewritten(self, mode, statement, given)? else {
            return Ok(None);
        };
        if let Some(why) = rewritten.findings.faults.first() {
            return Err(rejected(why));
        }
        if rewritten.findings.has_floats && !mode.is_of_person() {
            advice::warn_once(&format!("in a statement of the program, {FLOATS}"));
        }
        Ok(Some(rewritten))
    }
}
