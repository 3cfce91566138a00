//! Finds where a `CREATE` or an `ALTER TABLE` has its columns and its expressions.
//!
//! Only these places are replaced, so a definition keeps its comments and its spelling. The generator of migrations and
//! the import read both.

use std::ops::Range;

use super::catalog::{Column, NUMERIC, scale_of, unquoted};
use crate::tables::sql::tokens::{Token, bracketed, whole_tokens};

/// A `STRICT` table has no type with a scale, so a comment that begins so has the type.
pub(super) const TYPE_IN_COMMENT: &str = "/* DECIMAL_TEXT(";
const OF_TABLE: [&str; 5] = ["CONSTRAINT", "PRIMARY", "UNIQUE", "CHECK", "FOREIGN"];
/// Each of them ends the type of a column, or its default.
const OF_COLUMN: [&str; 12] = [
    "CONSTRAINT",
    "PRIMARY",
    "UNIQUE",
    "CHECK",
    "NOT",
    "NULL",
    "DEFAULT",
    "COLLATE",
    "REFERENCES",
    "GENERATED",
    "AS",
    "DEFERRABLE",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ObjectKind {
    Table,
    Index,
    View,
    Trigger,
}

impl ObjectKind {
    const ALL: [Self; 4] = [Self::Table, Self::Index, Self::View, Self::Trigger];

    /// Takes a keyword, or the `type` in `sqlite_schema`.
    pub(crate) fn named(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| word.eq_ignore_ascii_case(kind.word()))
    }

    /// Whether it has no rows of its own.
    pub(crate) fn is_code(self) -> bool {
        matches!(self, Self::View | Self::Trigger)
    }

    pub(crate) fn word(self) -> &'static str {
        ["table", "index", "view", "trigger"][self as usize]
    }
}

/// What a `CREATE`, an `ALTER` or a `DROP` is about.
pub(crate) struct Head {
    pub(crate) kind: ObjectKind,
    pub(crate) name: String,
    /// Where the name stands, without that of its database.
    pub(crate) span: Range<usize>,
}

impl Head {
    pub(crate) fn of(statement: &str) -> Option<Self> {
        let mut words = whole_tokens(statement).peekable();
        words.next().filter(|verb| verb.is(&["CREATE", "ALTER", "DROP"]))?;
        words.next_if(|word| word.is(&["TEMP", "TEMPORARY", "UNIQUE", "VIRTUAL"]));
        let kind = ObjectKind::named(words.next()?.text)?;

        let mut name = words.find(|word| !word.is(&["IF", "NOT", "EXISTS"]))?;
        if words.next_if(|word| word.is(&["."])).is_some() {
            name = words.next()?;
        }
        Some(Self { kind, name: unquoted(name.text), span: name.at..name.end() })
    }
}

pub(super) struct LaidOutColumn {
    pub(super) column: Column,
    /// From its name to its last constraint.
    pub(super) span: Range<usize>,
    /// The name of its collation, or nothing.
    pub(super) collation: String,
    pub(super) declared_type: Range<usize>,
}

impl LaidOutColumn {
    /// Whether its type begins with one of [`NUMERIC`].
    pub(super) fn is_numeric(&self, definition: &str) -> bool {
        let first = whole_tokens(&definition[self.declared_type.clone()]).next();
        first.is_some_and(|word| {
            NUMERIC.iter().any(|name| unquoted(word.text).eq_ignore_ascii_case(name))
        })
    }
}

/// What a text is for. An expression comes as the only column of a `SELECT`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Statement,
    /// The `SELECT` of a view, or of `CREATE TABLE … AS`.
    Rows,
    /// A `CHECK`, or the `WHERE` of an index.
    Condition {
        table: String,
    },
    /// A key of an index.
    Key {
        table: String,
    },
    /// A default, or the expression of a generated column.
    Value {
        table: String,
        column: String,
    },
    /// The `WHEN` of a trigger.
    When {
        table: String,
    },
    /// A statement of a trigger.
    Step {
        table: String,
    },
}

impl Role {
    pub(super) fn is_of_expression(&self) -> bool {
        !matches!(self, Self::Statement | Self::Rows | Self::Step { .. })
    }
}

/// What stands before the text of a part.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Clause {
    /// `DEFAULT`. The part has the brackets of its expression.
    Default,
    /// A `CHECK` that has no name, and begins here.
    UnnamedCheck(usize),
    Other,
}

/// An expression, a query or a statement within a definition.
pub(super) struct Part {
    pub(super) span: Range<usize>,
    pub(super) role: Role,
    pub(super) clause: Clause,
}

pub(super) struct Layout {
    pub(super) head: Head,
    /// Those that it creates or adds.
    pub(super) columns: Vec<LaidOutColumn>,
    /// In the order of the text.
    pub(super) parts: Vec<Part>,
    pub(super) is_strict: bool,
}

/// Returns the name and the scale of each column of a table that takes only amounts.
pub(crate) fn amounts_in(definition: &str) -> Vec<(String, Option<u32>)> {
    let all = Layout::of(definition).map_or_default(|layout| layout.columns);
    let columns = all.into_iter().map(|laid_out| laid_out.column);
    let amounts = columns.filter(|column| column.of.is_amount() && !column.of.has_words);
    amounts.map(|column| (column.name, column.scale)).collect()
}

/// Returns the names of the columns that a table has stored with the type `NUMERIC`, in which SQLite keeps floats.
pub(crate) fn numeric_columns(definition: &str) -> Vec<String> {
    let all = Layout::of(definition).map_or_default(|layout| layout.columns);
    let numeric = all.into_iter().filter(|laid_out| laid_out.is_numeric(definition));
    numeric.map(|laid_out| laid_out.column.name).collect()
}

/// Whether a definition has this expression, query or statement as one of its parts.
pub(crate) fn has_part(definition: &str, part: &str) -> bool {
    let parts = Layout::of(definition).map_or_default(|layout| layout.parts);
    parts.into_iter().any(|own| definition[own.span] == *part)
}

fn span_of(tokens: &[Token<'_>]) -> Option<Range<usize>> {
    Some(tokens.first()?.at..tokens.last()?.end())
}

/// Returns the position of each token outside of brackets. A name after a dot is left out, because it is no keyword.
fn outermost<'t>(tokens: &'t [Token<'t>]) -> impl Iterator<Item = usize> + 't {
    let mut depth = 0;
    (0..tokens.len()).filter(move |&at| {
        let is_outside = depth == 0;
        depth += i32::from(tokens[at].is(&["("])) - i32::from(tokens[at].is(&[")"]));
        let is_number =
            |token: &Token<'_>| token.text.starts_with(|first: char| first.is_ascii_digit());
        is_outside
            && !matches!(&tokens[..at], [.., owner, dot] if dot.is(&["."]) && !is_number(owner))
    })
}

/// Divides the tokens at the first of these keywords, which belongs to neither side.
fn split_at<'t>(
    tokens: &'t [Token<'t>],
    words: &[&str],
) -> Option<(&'t [Token<'t>], &'t [Token<'t>])> {
    let at = outermost(tokens).find(|at| tokens[*at].is(words))?;
    Some((&tokens[..at], &tokens[at + 1..]))
}

/// Returns the tokens before the next constraint of a column.
fn until_constraint<'t>(tokens: &'t [Token<'t>], least: usize) -> &'t [Token<'t>] {
    let end = outermost(tokens).find(|at| *at >= least && tokens[*at].is(&OF_COLUMN));
    &tokens[..end.unwrap_or(tokens.len())]
}

impl Layout {
    /// Returns `None` for a statement that is not understood.
    pub(super) fn of(statement: &str) -> Option<Self> {
        let head = Head::of(statement)?;
        let mut all: Vec<_> = whole_tokens(statement).collect();
        all.pop_if(|last| last.is(&[";"]));
        let rest = &all[all.iter().position(|token| token.at >= head.span.end)?..];

        let kind = head.kind;
        let mut layout = Self { head, columns: Vec::new(), parts: Vec::new(), is_strict: false };
        match kind {
            ObjectKind::Table => layout.table(statement, rest),
            ObjectKind::Index => layout.index(rest),
            ObjectKind::View => layout.add(split_at(rest, &["AS"])?.1, Role::Rows, Clause::Other),
            ObjectKind::Trigger => layout.trigger(rest),
        }?;
        Some(layout)
    }

    fn add(&mut self, tokens: &[Token<'_>], role: Role, clause: Clause) -> Option<()> {
        self.parts.push(Part { span: span_of(tokens)?, role, clause });
        Some(())
    }

    /// `rest` follows the name of the table, in `CREATE TABLE` or `ALTER TABLE`.
    fn table(&mut self, statement: &str, rest: &[Token<'_>]) -> Option<()> {
        match rest {
            [word, select @ ..] if word.is(&["AS"]) => self.add(select, Role::Rows, Clause::Other),
            [add, word, column @ ..] if add.is(&["ADD"]) && word.is(&["COLUMN"]) => {
                self.item(statement, column)
            }
            [add, item @ ..] if add.is(&["ADD"]) => self.item(statement, item),
            [bracket, ..] if bracket.is(&["("]) => {
                let (items, options) = bracketed(rest);
                self.is_strict = options.iter().any(|option| option.is(&["STRICT"]));
                items.into_iter().try_for_each(|item| self.item(statement, item))
            }
            // A virtual table, or a change that adds nothing.
            _ => Some(()),
        }
    }

    /// A column with its constraints, or constraints of the table.
    fn item(&mut self, statement: &str, tokens: &[Token<'_>]) -> Option<()> {
        let table = self.head.name.clone();
        let name = tokens.first()?;
        let of_column = || Role::Value { table: table.clone(), column: unquoted(name.text) };
        let mut collation = String::new();

        for at in outermost(tokens) {
            let token = &tokens[at];
            let after = &tokens[at + 1..];
            let follows = |word, distance| at >= distance && tokens[at - distance].is(&[word]);

            if token.is(&["CHECK"]) {
                let is_named = follows("CONSTRAINT", 2);
                let clause = if is_named { Clause::Other } else { Clause::UnnamedCheck(token.at) };
                self.add(
                    bracketed(after).0.first()?,
                    Role::Condition { table: table.clone() },
                    clause,
                )?;
            } else if token.is(&["AS"]) {
                self.add(bracketed(after).0.first()?, of_column(), Clause::Other)?;
            } else if token.is(&["DEFAULT"]) && !follows("SET", 1) {
                self.add(until_constraint(after, 1), of_column(), Clause::Default)?;
            } else if token.is(&["COLLATE"]) {
                collation = unquoted(after.first()?.text);
            }
        }
        if name.is(&OF_TABLE) {
            return Some(());
        }

        let declared_type = span_of(until_constraint(&tokens[1..], 0));
        let declared_type = declared_type.unwrap_or(name.end()..name.end());
        let mut column =
            Column::declared(unquoted(name.text), &statement[declared_type.clone()], &collation);
        if let Some(comment) = statement[declared_type.end..].strip_prefix(' ')
            && comment.starts_with(TYPE_IN_COMMENT)
        {
            column.scale = scale_of(comment.split_once(" */")?.0);
        }
        let span = span_of(tokens)?;
        self.columns.push(LaidOutColumn { column, span, collation, declared_type });
        Some(())
    }

    fn index(&mut self, rest: &[Token<'_>]) -> Option<()> {
        let [_on, table, list @ ..] = rest else { return None };
        let table = unquoted(table.text);
        let (keys, condition) = bracketed(list);

        for key in keys {
            let has_order = key.last()?.is(&["ASC", "DESC"]) && key.len() > 1;
            let role = Role::Key { table: table.clone() };
            self.add(&key[..key.len() - usize::from(has_order)], role, Clause::Other)?;
        }
        match condition {
            [_where, condition @ ..] => {
                self.add(condition, Role::Condition { table }, Clause::Other)
            }
            [] => Some(()),
        }
    }

    fn trigger(&mut self, rest: &[Token<'_>]) -> Option<()> {
        let (name, rest) = match split_at(rest, &["ON"])?.1 {
            [_database, dot, name, rest @ ..] if dot.is(&["."]) => (name, rest),
            [name, rest @ ..] => (name, rest),
            [] => return None,
        };
        let table = unquoted(name.text);
        let (before, body) = split_at(rest, &["BEGIN"])?;

        if let Some((_, condition)) = split_at(before, &["WHEN"]) {
            self.add(condition, Role::When { table: table.clone() }, Clause::Other)?;
        }
        let (_end, steps) = body.split_last()?;
        for step in steps.split(|token| token.is(&[";"])).filter(|step| !step.is_empty()) {
            self.add(step, Role::Step { table: table.clone() }, Clause::Other)?;
        }
        Some(())
    }
}
