//! The tables and views of one schema, with the types of their columns. Each is read when a statement first names it.

use std::collections::{BTreeMap, BTreeSet};

use super::value::{
    Affinity, Collation, ColumnId, Kind, Order, Origin, Shape, Type, order_of_texts,
};
use crate::tables::sql::tokens::{self, code};
use crate::tables::sql::{Sql, has_word};

/// How the names of the tables begin that the schema does not list.
const BUILT_IN: [&str; 7] =
    ["json_each", "json_tree", "jsonb_each", "jsonb_tree", "generate_series", "pragma_", "sqlite_"];

/// How SQLite computes a column of a subquery.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Accuracy {
    #[default]
    Exact,
    /// With floats, unless the column becomes an amount.
    Floats,
    /// It has no exact form.
    Uncertain,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Column {
    pub(super) name: String,
    pub(super) of: Type,
    /// Of a subquery, which can still make it an amount.
    pub(super) id: Option<ColumnId>,
    pub(super) accuracy: Accuracy,
    /// The digits after the point that its declared type keeps.
    pub(super) scale: Option<u32>,
    /// `*` leaves it out.
    pub(super) is_hidden: bool,
    pub(super) is_generated: bool,
}

pub(super) enum Table {
    Stored(Vec<Column>),
    /// With its `CREATE VIEW`.
    View(String),
}

#[derive(Default)]
pub(super) struct Catalog {
    /// Whether the word `decimal` stands in any definition.
    pub(super) has_amounts: bool,
    /// Each with its definition, if it is a view. All names are in lower case.
    unread: BTreeMap<String, Option<String>>,
    tables: BTreeMap<String, Table>,
}

/// Returns the name that this word of a statement means.
pub(super) fn unquoted(word: &str) -> String {
    let inner = word.get(1..word.len().saturating_sub(1)).unwrap_or_default();
    match word.chars().next() {
        Some('[') => inner.to_owned(),
        Some(quote @ ('"' | '`' | '\'')) => inner.replace(&format!("{quote}{quote}"), &word[..1]),
        _ => word.to_owned(),
    }
}

/// Returns what SQLite makes of a column or a cast with this name of a type.
pub(super) fn declared(name: &str) -> Type {
    let has = |words: &[&str]| words.iter().any(|word| has_word(name, word));
    let (kind, affinity) = if has(&["int"]) {
        (Kind::Integer, Affinity::Number)
    } else if has(&["char", "clob", "text"]) {
        (Kind::Text, Affinity::Text)
    } else if name.is_empty() || has(&["blob"]) || name.eq_ignore_ascii_case("ANY") {
        (Kind::Unknown, Affinity::None)
    } else if has(&["real", "floa", "doub"]) {
        (Kind::Float, Affinity::Number)
    } else if has(&["bool"]) {
        (Kind::Integer, Affinity::Number)
    } else {
        (Kind::Unknown, Affinity::Number)
    };
    Type { affinity, ..Type::of(kind) }
}

/// Returns the 2 of `DECIMAL_TEXT(10, 2)`. As in PostgreSQL, a precision alone means whole numbers.
fn scale_of(declared_type: &str) -> Option<u32> {
    let (name, size) = declared_type.strip_suffix(')')?.split_once('(')?;
    let scale = size.split_once(',').map_or("0", |(_, scale)| scale);
    scale.trim().parse().ok().filter(|_| has_word(name, "decimal"))
}

fn is_built_in(table: &str) -> bool {
    BUILT_IN.iter().any(|start| table.starts_with(start))
}

fn columns_of(sql: &Sql, table: &str) -> rusqlite::Result<Vec<Column>> {
    let mut select = sql.own("SELECT name, type, hidden FROM pragma_table_xinfo(?)")?;
    let rows = select.query_map([table], |row| row.try_into())?;
    let rows: Vec<(String, String, u8)> = rows.collect::<Result<_, _>>()?;

    let mut columns = Vec::new();
    for (name, declared_type, hidden) in rows {
        let collation = if is_built_in(table) {
            None
        } else {
            sql.db.column_metadata(Some("main"), table, &name)?.1
        };
        let collation = collation.map_or_default(|name| name.to_string_lossy().into_owned());
        let order = Order::named(&collation);

        let mut of = declared(&declared_type);
        of.shape = Shape::Column;
        of.collation = Collation::OfColumn(order);
        of.order_of_texts = order_of_texts(&collation);
        if order != Order::Other && of.affinity != Affinity::Number {
            of.kind = Kind::Amount;
            of.origin = Origin::Plain;
            of.has_numbers = of.affinity == Affinity::None;
            of.has_words = order == Order::AmountsOrWords;
        }
        columns.push(Column {
            name,
            of,
            id: None,
            accuracy: Accuracy::Exact,
            scale: scale_of(&declared_type),
            is_hidden: hidden == 1,
            is_generated: hidden > 1,
        });
    }
    Ok(columns)
}

/// Returns each word that may name a table, in lower case.
fn names_in(statement: &str) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let mut words = code(statement).filter(|token| token.kind != tokens::Kind::Sign).peekable();
    while let Some(first) = words.next() {
        // A doubled quote divides a name into two tokens.
        let mut end = first.at + first.text.len();
        while let Some(rest) = words.next_if(|next| {
            next.at == end
                && next.kind == tokens::Kind::Quoted
                && next.text[..1] == first.text[..first.text.ceil_char_boundary(1)]
        }) {
            end += rest.text.len();
        }
        names.insert(unquoted(&statement[first.at..end]).to_ascii_lowercase());
    }
    names
}

/// Whether this SQL calls a decimal function, or names such a collation or type.
pub(super) fn names_decimal(sql: &str) -> bool {
    has_word(sql, "decimal")
}

/// Whether a statement can have an amount, whichever tables it reads.
pub(super) fn makes_amounts(statement: &str) -> bool {
    names_decimal(statement) || has_word(statement, "numeric")
}

impl Catalog {
    pub(super) fn of(sql: &Sql) -> rusqlite::Result<Self> {
        let mut catalog = Self::default();
        let mut select = sql.own(
            "SELECT lower(name), type = 'view', sql FROM sqlite_schema WHERE type IN ('view', 'table')",
        )?;
        for row in select.query_map([], |row| row.try_into())? {
            let (name, is_view, definition): (String, bool, String) = row?;
            catalog.has_amounts |= names_decimal(&definition);
            catalog.unread.insert(name, is_view.then_some(definition));
        }
        Ok(catalog)
    }

    /// Reads all that a statement names, also through views. Returns whether any of it can have an amount.
    pub(super) fn read_for(&mut self, sql: &Sql, statement: &str) -> rusqlite::Result<bool> {
        let mut seen = names_in(statement);
        let mut waiting: Vec<_> = seen.iter().cloned().collect();
        let mut has_amounts = false;

        while let Some(name) = waiting.pop() {
            if is_built_in(&name) && !self.tables.contains_key(&name) {
                self.unread.entry(name.clone()).or_default();
            }
            if let Some(view) = self.unread.get(&name) {
                let table = match view {
                    Some(definition) => Table::View(definition.clone()),
                    None => Table::Stored(columns_of(sql, &name)?),
                };
                self.unread.remove(&name);
                self.tables.insert(name.clone(), table);
            }
            match self.tables.get(&name) {
                Some(Table::Stored(columns)) => {
                    has_amounts |= columns.iter().any(|column| column.of.is_amount());
                }
                Some(Table::View(definition)) => {
                    has_amounts |= names_decimal(definition);
                    let named = names_in(definition).into_iter();
                    waiting.extend(named.filter(|name| seen.insert(name.clone())));
                }
                None => {}
            }
        }
        Ok(has_amounts)
    }

    pub(super) fn table(&self, name: &str) -> Option<&Table> {
        self.tables.get(&name.to_ascii_lowercase())
    }
}
