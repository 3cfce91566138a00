//! Makes ordinary SQL exact for *amounts*: the columns with the collation `decimal`, and the numbers that come from them.
//!
//! SQLite stores an amount as a text. It would compute with it as a float, and would take the result of a function for a
//! text, in which "9" is larger than "10". So a statement that touches an amount is [parsed](source), each expression gets
//! [a type](value) from [the schema](catalog), and [the reader](reader) writes the statement again as [the rules](rules) say.
//! Other statements are never parsed or changed.
//!
//! The leader logs the changed text, and the other copies repeat it. A migration passes through the same rules: [`layout`]
//! finds the expressions of its [definitions], and SQLite stores their changed text.

mod catalog;
mod definitions;
mod layout;
mod numeric;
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

use self::catalog::Column;
pub(crate) use self::catalog::{Catalog, makes_amounts, names_in, unquoted};
pub(crate) use self::definitions::Definition;
use self::layout::Role;
pub(crate) use self::layout::{Head, ObjectKind, amounts_in, has_part, numeric_columns};
pub(crate) use self::numeric::with_exact_types;
use self::reader::Reading;
use self::rules::{Fault, Manner, shown};
use self::source::{Source, parse, with_stack};
pub(crate) use self::value::Parameter;
use super::tokens::code;
use super::{Failure, Mode, Sql, parameters, rejected};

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
    refusal: Option<Refusal>,
    /// Whether SQLite would compute an amount with floats if it ran the statement as it is written.
    replaces_floats: bool,
    /// Those of its result.
    columns: Vec<Column>,
    /// The positions of the columns that ordinary arithmetic has made. SQLite would give numbers there.
    pub(super) computed: Vec<usize>,
    /// Why a program that does not ask for these columns must not get them.
    pub(super) change_of_type: Option<String>,
}

/// Why a statement cannot be exact, in its author's spelling, and what to write instead.
#[derive(Clone, Debug)]
pub(crate) struct Refusal {
    /// The byte of the statement at which the cause begins.
    pub(crate) at: usize,
    pub(crate) text: String,
}

impl Refusal {
    fn unreadable() -> Self {
        Self { at: 0, text: UNREADABLE.to_owned() }
    }

    fn of(Fault { subject, why }: &Fault, source: &Source<'_>) -> Self {
        let (at, spelling) = source.find(subject).unwrap_or((0, subject));
        Self { at, text: format!("{} {why}", shown(spelling)) }
    }
}

impl Rewritten {
    pub(crate) fn text<'a>(this: Option<&'a Self>, written: &'a str) -> &'a str {
        this.and_then(|rewritten| rewritten.text.as_deref()).unwrap_or(written)
    }

    /// Call it within [`with_stack`].
    fn of(statement: &str, catalog: &Catalog, given: &[Parameter], role: &Role) -> Self {
        Self::read(statement, catalog, given, role).unwrap_or_else(Self::unreadable)
    }

    fn unreadable() -> Self {
        Self { refusal: Some(Refusal::unreadable()), ..Self::default() }
    }

    fn read(statement: &str, catalog: &Catalog, given: &[Parameter], role: &Role) -> Option<Self> {
        let arena = Bump::new();
        let source = Source::new(statement);
        let tree = parse(&arena, source.text())?;
        // The library forgets spellings, so only a second reading tells whether the rules have changed anything.
        let written = reader::read(&tree, &source, catalog, given, role, Manner::AsWritten)?;
        let Reading { sql, columns, findings, computes_plainly } =
            reader::read(&tree, &source, catalog, given, role, Manner::Exact)?;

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
        Some(Self {
            text: (sql != written.sql).then_some(sql),
            refusal: findings.fault.map(|fault| Refusal::of(&fault, &source)),
            replaces_floats: findings.replaces_floats,
            columns,
            computed,
            change_of_type,
        })
    }
}

/// A column without an alias is named by its text. Returns that text as the author has written it.
pub(crate) fn column_name(name: &str) -> Cow<'_, str> {
    if !name.contains(OPEN) {
        return name.into();
    }
    CLOSE.iter().fold(name.replace(OPEN, ""), |name, close| name.replace(close, "")).into()
}

/// Whether a statement reads or writes rows, and leaves the schema alone.
pub(crate) fn is_of_rows(statement: &str) -> bool {
    let mut words = code(statement).filter(|word| !word.is(&[";", "EXPLAIN", "QUERY", "PLAN"]));
    words.next().is_some_and(|word| word.is(&OF_ROWS))
}

/// Whether SQLite has given this error because it has looked for an index in the author's spelling. It may find the rewritten one.
pub(crate) fn may_need_exact_index(error: &str) -> bool {
    error.contains("ON CONFLICT clause does not match") || error == "no query solution"
}

/// The machine has refused the thread of [`with_stack`].
fn no_thread(_: std::io::Error) -> rusqlite::Error {
    rusqlite::Error::SqliteFailure(rusqlite::ffi::Error::new(libsqlite3_sys::SQLITE_NOMEM), None)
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
        let form = with_stack(catalog.is_shallow(statement), || {
            Rewritten::of(&numbered, catalog, &given, &Role::Statement)
        });
        let form = form.map_err(no_thread).map_err(Failure::Machine)?;
        // The cache counts only the bytes of the text.
        let form = Arc::new(Rewritten {
            columns: Vec::new(),
            ..form.unwrap_or_else(Rewritten::unreadable)
        });

        self.bytes +=
            given.len() + form.text.as_ref().map_or(0, String::len) + size_of::<Rewritten>();
        known.forms.insert(given, Arc::clone(&form));
        known.last = Some(form);
        Ok(known.last.clone())
    }
}

impl Sql {
    /// Returns the text that has last run in place of a statement.
    pub(crate) fn as_it_ran(&self, statement: &str) -> String {
        let known = self.amounts.borrow();
        let last = known.statements.get(statement).and_then(|known| known.last.as_deref());
        Rewritten::text(last, statement).to_owned()
    }

    /// Whether a statement reads or writes rows, and SQLite can prepare it for so many values. Only such a text is parsed.
    fn accepts(&self, mode: Mode, statement: &str, values: usize) -> Result<bool, Failure> {
        if !is_of_rows(statement) {
            return Ok(false);
        }

        let prepared = self.guarded(mode, |db| Ok(db.prepare(statement)?.parameter_count()));
        self.guard().touched.clear();
        match prepared {
            Ok(count) => Ok(count == values),
            Err(Failure::Rejected { detail, .. }) => Ok(may_need_exact_index(&detail)),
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
        if let Some(refusal) = &rewritten.refusal {
            return Err(rejected(&refusal.text));
        }
        Ok(Some(rewritten))
    }
}
