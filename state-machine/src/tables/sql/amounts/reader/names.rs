//! What a name means in an expression. As in SQLite, a column comes before an alias, and an inner query before an outer one.

use std::collections::BTreeMap;

use super::Reader;
use crate::tables::sql::amounts::catalog::{Accuracy, Column};
use crate::tables::sql::amounts::value::{Affinity, Collation, Exact, Kind, Shape, Type, Value};

const ROWIDS: [&str; 3] = ["rowid", "oid", "_rowid_"];

/// A table or a subquery after `FROM`.
#[derive(Clone, Default)]
pub(super) struct Rows {
    pub(super) name: Option<String>,
    pub(super) columns: Vec<Column>,
    /// It is a table of `WITH` that has not been read yet, so its columns are not known.
    pub(super) is_unread: bool,
    /// `new`, `old` and `excluded` are found only by their names.
    pub(super) needs_name: bool,
    /// The columns that `USING` has joined with an earlier table. `*` leaves them out.
    pub(super) joined: Vec<String>,
    /// Whether it stands after `RIGHT JOIN` or `FULL JOIN`.
    pub(super) is_right_join: bool,
}

pub(super) struct Alias {
    pub(super) column: Column,
    pub(super) is_used: bool,
}

/// The names of one query.
#[derive(Default)]
pub(super) struct Scope {
    pub(super) rows: Vec<Rows>,
    /// By the position of their columns in the result.
    pub(super) aliases: BTreeMap<usize, Alias>,
    /// The windows with a name that are ordered by an amount.
    pub(super) windows_of_amounts: Vec<String>,
}

impl Rows {
    pub(super) fn named(name: &str, columns: Vec<Column>) -> Self {
        Self { name: Some(name.to_owned()), columns, ..Self::default() }
    }

    /// Returns a row that SQLite holds in its registers, which have no affinity.
    pub(super) fn in_registers(name: &str, columns: &[Column], keeps_collation: bool) -> Self {
        let mut columns = columns.to_vec();
        for Column { of, .. } in &mut columns {
            of.shape = Shape::Other;
            of.affinity = Affinity::None;
            if !keeps_collation {
                of.collation = Collation::None;
            }
        }
        Self { needs_name: true, ..Self::named(name, columns) }
    }

    pub(super) fn has_name(&self, name: &str) -> bool {
        self.name.as_ref().is_some_and(|own| own.eq_ignore_ascii_case(name))
    }

    pub(super) fn has_joined(&self, column: &str) -> bool {
        self.joined.iter().any(|name| name.eq_ignore_ascii_case(column))
    }

    pub(super) fn column(&self, name: &str) -> Option<&Column> {
        self.columns.iter().find(|column| column.name.eq_ignore_ascii_case(name))
    }
}

impl Scope {
    pub(super) fn of(rows: Vec<Rows>) -> Self {
        Self { rows, ..Self::default() }
    }

    /// Finds an alias, and notes that the query uses it.
    pub(super) fn alias(&mut self, name: &str) -> Option<&Column> {
        let alias =
            self.aliases.values_mut().find(|alias| alias.column.name.eq_ignore_ascii_case(name))?;
        alias.is_used = true;
        Some(&alias.column)
    }
}

pub(super) fn accuracy_of(value: &Value) -> Accuracy {
    let is_of_json = value.of.kind == Kind::Unknown && value.exact != Exact::Same;

    if value.exact == Exact::Uncertain && !value.of.is_amount() {
        Accuracy::Uncertain
    } else if value.of.kind == Kind::Fraction || value.is_inexact() || is_of_json {
        Accuracy::Floats
    } else {
        Accuracy::Exact
    }
}

pub(super) fn value_of(sql: String, column: &Column) -> Value {
    let exact = match (column.accuracy, column.id) {
        (Accuracy::Exact, _) => Exact::Same,
        (Accuracy::Floats, Some(id)) => Exact::After(vec![id]),
        // A stored view cannot be changed. A part of JSON is no result of arithmetic, so its float has the digits of its text.
        (Accuracy::Floats, None) if column.of.kind == Kind::Unknown => Exact::Same,
        (Accuracy::Floats, None) | (Accuracy::Uncertain, _) => Exact::Uncertain,
    };
    Value { sql, of: column.of, exact, written: column.written.clone() }
}

impl Reader<'_> {
    /// Returns the column that a name means. That of a name which is not known has no type.
    pub(super) fn column(&mut self, table: Option<&str>, name: &str) -> Column {
        let with_type = |of| Column { name: name.to_owned(), of, ..Column::default() };

        for scope in self.scopes.iter_mut().rev() {
            let is_meant =
                |rows: &&Rows| table.map_or(!rows.needs_name, |table| rows.has_name(table));
            if let Some(column) =
                scope.rows.iter().filter(is_meant).find_map(|rows| rows.column(name))
            {
                return column.clone();
            } else if scope.rows.iter().filter(is_meant).any(|rows| rows.is_unread) {
                return with_type(Type::of(Kind::Null));
            }

            if let Some(alias) = table.is_none().then(|| scope.alias(name)).flatten() {
                let mut alias = alias.clone();
                // The alias stands for its expression, which gets a collation now that it is used.
                if alias.of.is_amount() && !alias.of.is_sorted() {
                    self.rules.added_collations += 1;
                    alias.of.collation = Collation::Spread;
                }
                return alias;
            }
        }

        let is =
            |words: &[&str], name: &str| words.iter().any(|word| name.eq_ignore_ascii_case(word));
        with_type(if is(&ROWIDS, name) {
            Type { shape: Shape::Column, affinity: Affinity::Number, ..Type::of(Kind::Integer) }
        } else if is(&["true", "false"], name) {
            Type::of(Kind::Integer)
        } else if table.is_some_and(|table| is(&["new", "old", "excluded"], table)) {
            Type::default()
        } else {
            Type { shape: Shape::Column, ..Type::default() }
        })
    }
}
