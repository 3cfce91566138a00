//! The tables and views of one schema, with the types of their columns. Each is read when a statement first names it.

use std::collections::{BTreeMap, BTreeSet};

use super::layout::{Layout, TYPE_IN_COMMENT};
use super::source::{SHALLOW, most_height};
use super::value::{
    Affinity, Collation, ColumnId, Kind, Order, Origin, Shape, Type, order_of_texts,
};
use crate::tables::sql::tokens::{self, code, whole_tokens};
use crate::tables::sql::{Sql, has_word};

/// How the names of the tables begin that the schema does not list.
const BUILT_IN: [&str; 7] =
    ["json_each", "json_tree", "jsonb_each", "jsonb_tree", "generate_series", "pragma_", "sqlite_"];

/// The names of the exact type in other databases. SQLite would keep floats in it.
pub(super) const NUMERIC: [&str; 3] = ["NUMERIC", "DECIMAL", "DEC"];
/// Stands in an index that the rules have changed.
pub(super) const REWRITTEN: &str = "/* exact */";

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
    /// For a message: the expression of a column of a subquery.
    pub(super) written: String,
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
pub(crate) struct Catalog {
    /// Whether the word `decimal` stands in any definition.
    pub(super) has_amounts: bool,
    /// Each with whether it is a view, and with its definition. All names are in lower case.
    unread: BTreeMap<String, (bool, String)>,
    tables: BTreeMap<String, Table>,
    /// The tables with a unique index that is [`REWRITTEN`].
    with_rewritten_key: BTreeSet<String>,
}

/// Returns the name that this word of a statement means.
pub(crate) fn unquoted(word: &str) -> String {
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
pub(super) fn scale_of(declared_type: &str) -> Option<u32> {
    let (name, size) = declared_type.strip_suffix(')')?.split_once('(')?;
    let scale = size.split_once(',').map_or("0", |(_, scale)| scale);
    scale.trim().parse().ok().filter(|_| has_word(name, "decimal"))
}

fn is_built_in(table: &str) -> bool {
    BUILT_IN.iter().any(|start| table.starts_with(start))
}

impl Column {
    /// Returns a column of a table.
    pub(super) fn declared(name: String, declared_type: &str, collation: &str) -> Self {
        let order = Order::named(collation);
        let mut of = declared(declared_type);
        of.shape = Shape::Column;
        of.collation = Collation::OfColumn(order);
        of.order_of_texts = order_of_texts(collation);

        // With the affinity of numbers, SQLite turns each amount into a float before the collation sees it.
        if order != Order::Other && of.affinity != Affinity::Number {
            of.kind = Kind::Amount;
            of.origin = Origin::Plain;
            of.has_numbers = of.affinity == Affinity::None;
            of.has_words = order == Order::AmountsOrWords;
        }
        Self { name, of, scale: scale_of(declared_type), ..Self::default() }
    }
}

/// SQLite tells all but the scale in a `STRICT` table, which is a comment in the `definition`.
fn columns_of(sql: &Sql, table: &str, definition: &str) -> rusqlite::Result<Vec<Column>> {
    let mut select = sql.own("SELECT name, type, hidden FROM pragma_table_xinfo(?)")?;
    let rows = select.query_map([table], |row| row.try_into())?;
    let rows: Vec<(String, String, u8)> = rows.collect::<Result<_, _>>()?;
    let with_comments = definition.contains(TYPE_IN_COMMENT).then(|| Layout::of(definition));
    let with_comments = with_comments.flatten().map_or_default(|layout| layout.columns);

    let mut columns = Vec::new();
    for (at, (name, declared_type, hidden)) in rows.into_iter().enumerate() {
        let collation =
            if is_built_in(table) { None } else { sql.db.column_metadata(None, table, &name)?.1 };
        let collation = collation.map_or_default(|name| name.to_string_lossy().into_owned());

        let column = Column::declared(name, &declared_type, &collation);
        columns.push(Column {
            scale: with_comments.get(at).map_or(column.scale, |laid_out| laid_out.column.scale),
            is_hidden: hidden == 1,
            is_generated: hidden > 1,
            ..column
        });
    }
    Ok(columns)
}

/// Returns each word that may name a table, in lower case.
pub(crate) fn names_in(statement: &str) -> BTreeSet<String> {
    let words = whole_tokens(statement).filter(|token| token.kind != tokens::Kind::Sign);
    words.map(|word| unquoted(word.text).to_ascii_lowercase()).collect()
}

/// Whether this SQL calls a decimal function, or names such a collation or type.
pub(super) fn names_decimal(sql: &str) -> bool {
    has_word(sql, "decimal")
}

/// Whether a statement can have an amount, whichever tables it reads.
pub(crate) fn makes_amounts(statement: &str) -> bool {
    // Each statement is searched, and nearly all end with these two quick looks.
    has_word(statement, "numeric")
        || has_word(statement, "dec")
            && (names_decimal(statement) || code(statement).any(|token| token.is(&NUMERIC)))
}

impl Catalog {
    pub(crate) fn of(sql: &Sql) -> rusqlite::Result<Self> {
        let mut catalog = Self::default();
        catalog.add(sql, None).map(|()| catalog)
    }

    /// Takes the present definition of the table or the view with this name, or those of all.
    pub(crate) fn add(&mut self, sql: &Sql, name: Option<&str>) -> rusqlite::Result<()> {
        // A temporary table of a migration comes last, because it hides another one with its name.
        let mut select = sql.own(
            "SELECT * FROM (SELECT lower(tbl_name) AS name, type, sql FROM main.sqlite_schema \
             UNION ALL SELECT lower(tbl_name), type, sql FROM sqlite_temp_schema) \
             WHERE type <> 'trigger' AND sql NOT NULL AND name = coalesce(lower(?), name)",
        )?;
        for row in select.query_map([name], |row| row.try_into())? {
            let (name, kind, definition): (String, String, String) = row?;
            if kind != "index" {
                self.has_amounts |= names_decimal(&definition);
                self.unread.insert(name, (kind == "view", definition));
            } else if definition.starts_with("CREATE UNIQUE") && definition.contains(REWRITTEN) {
                self.with_rewritten_key.insert(name);
            }
        }
        Ok(())
    }

    /// Takes a table or a view that SQLite does not have in this form yet.
    pub(super) fn declare(&mut self, name: &str, table: Table) {
        let name = name.to_ascii_lowercase();
        self.unread.remove(&name);
        self.tables.insert(name, table);
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.unread.contains_key(&name.to_ascii_lowercase()) || self.table(name).is_some()
    }

    /// Whether a statement needs little stack. A view that it names can have any depth.
    pub(super) fn is_shallow(&self, statement: &str) -> bool {
        let names_view = |word: tokens::Token<'_>| {
            word.kind != tokens::Kind::Sign
                && matches!(self.table(&unquoted(word.text)), Some(Table::View(_)))
        };
        most_height(statement) <= SHALLOW && !whole_tokens(statement).any(names_view)
    }

    pub(super) fn has_rewritten_key(&self, table: &str) -> bool {
        self.with_rewritten_key.contains(&table.to_ascii_lowercase())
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
            if let Some((is_view, definition)) = self.unread.get(&name) {
                let table = if *is_view {
                    Table::View(definition.clone())
                } else {
                    Table::Stored(columns_of(sql, &name, definition)?)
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
