//! Rewrites one statement of a migration. Each part of a definition follows the same rules as a statement of a program.

use std::fmt::Write;
use std::ops::Range;

use super::catalog::{Catalog, Column, REWRITTEN, Table, makes_amounts, unquoted};
use super::layout::{Clause, Layout, ObjectKind, Part, Role};
use super::source::with_stack;
use super::value::{Affinity, Kind};
use super::{Refusal, Rewritten, is_of_rows, no_thread};
use crate::tables::sql::tokens::{self, whole_tokens};
use crate::tables::sql::{Sql, quoted};

/// Before an expression, so that the library can parse it.
const SELECT: &str = "SELECT ";
const NO_TEXTS: [&str; 4] = ["NULL", "CURRENT_TIME", "CURRENT_DATE", "CURRENT_TIMESTAMP"];

/// What the rules make of a statement of a migration.
#[derive(Default)]
pub(crate) struct Definition {
    /// `None` if the statement is right as it is. It can have several statements.
    pub(crate) text: Option<String>,
    pub(crate) refusal: Option<Refusal>,
    /// The parts of a definition in which SQLite would compute an amount with floats, if it ran them as they are written.
    pub(crate) floats: Vec<String>,
    /// The new expression of each generated column that changes, after its name. Or the new query of a view.
    pub(crate) values: Vec<(Option<String>, String)>,
}

/// Replacements in a text, in any order.
#[derive(Default)]
pub(super) struct Edits(pub(super) Vec<(Range<usize>, String)>);

impl Edits {
    pub(super) fn apply(mut self, text: &str) -> Option<String> {
        self.0.sort_by_key(|(span, _)| (span.start, span.end));
        self.0.first()?;

        let mut edited = String::new();
        let mut done = 0;
        for (span, replacement) in &self.0 {
            edited.extend([&text[done..span.start], replacement]);
            done = span.end;
        }
        Some(edited + &text[done..])
    }
}

/// Returns a default as an expression. SQLite takes a bare name there for a text.
fn default_expression(written: &str) -> String {
    let is_name = |token: &tokens::Token<'_>| {
        token.text == written
            && !token.is(&NO_TEXTS)
            && !written.starts_with(|first: char| first.is_ascii_digit() || first == '\'')
    };
    match whole_tokens(written).next().filter(is_name) {
        Some(name) if name.is(&["TRUE", "FALSE"]) => u8::from(name.is(&["TRUE"])).to_string(),
        Some(name) => format!("'{}'", unquoted(name.text).replace('\'', "''")),
        None => written.to_owned(),
    }
}

/// Returns the columns for `CREATE TABLE … AS`, with the types and the names that SQLite would give them.
fn columns_sql(columns: &[Column]) -> String {
    let mut all = Vec::new();
    for (at, Column { name, of, .. }) in columns.iter().enumerate() {
        let twins = columns[..at].iter().filter(|other| other.name.eq_ignore_ascii_case(name));
        let mut sql = match twins.count() {
            0 => quoted(name),
            count => quoted(&format!("{name}:{count}")),
        };
        sql += match (of.affinity, of.kind) {
            (Affinity::None, _) => "",
            (Affinity::Text, _) => " TEXT",
            (Affinity::Number, Kind::Integer) => " INT",
            (Affinity::Number, Kind::Float) => " REAL",
            (Affinity::Number, _) => " NUM",
        };
        if let Some(order) = of.order().filter(|_| of.is_amount()) {
            write!(sql, " COLLATE {}", order.name()).expect("memory can be written");
        }
        all.push(sql);
    }
    all.join(", ")
}

impl Catalog {
    /// Whether the rules can change a statement of a migration. Call it before [`Self::rewrite`].
    pub(crate) fn concerns(&mut self, sql: &Sql, statement: &str) -> rusqlite::Result<bool> {
        let has_own = makes_amounts(statement);
        if !self.has_amounts && !has_own {
            return Ok(false);
        }
        Ok(self.read_for(sql, statement)? || has_own)
    }

    /// SQLite must have accepted the statement, because the library has no limit for the depth of its tree.
    ///
    /// After a statement that has columns, the catalog has their table as the text describes it.
    pub(crate) fn rewrite(&mut self, statement: &str) -> rusqlite::Result<Definition> {
        let rewritten = with_stack(self.is_shallow(statement), || {
            if is_of_rows(statement) {
                let Rewritten { text, refusal, .. } =
                    Rewritten::of(statement, self, &[], &Role::Statement);
                Some(Definition { text, refusal, ..Definition::default() })
            } else if tokens::begins(statement, &["CREATE", "ALTER"]) {
                Layout::of(statement).map(|layout| self.definition(statement, &layout))
            } else {
                Some(Definition::default())
            }
        });
        let unreadable =
            || Definition { refusal: Some(Refusal::unreadable()), ..Definition::default() };
        Ok(rewritten.map_err(no_thread)?.flatten().unwrap_or_else(unreadable))
    }

    /// Takes the text that a view is about to get.
    pub(crate) fn declare_view(&mut self, name: &str, definition: &str) {
        self.has_amounts |= makes_amounts(definition);
        self.declare(name, Table::View(definition.to_owned()));
    }

    fn definition(&mut self, statement: &str, layout: &Layout) -> Definition {
        let Layout { head, parts, .. } = layout;
        let has_existed = self.has(&head.name);
        self.declare_columns(statement, layout);

        let mut definition = Definition::default();
        let mut edits = Edits::default();
        for part in parts {
            let rewritten = self.part(statement, part);
            definition
                .floats
                .extend(rewritten.replaces_floats.then(|| statement[part.span.clone()].to_owned()));
            definition.refusal = definition.refusal.or(rewritten.refusal);

            let has_amounts = rewritten.columns.iter().any(|column| column.of.is_amount());
            if head.kind == ObjectKind::Table && has_amounts && !has_existed {
                // SQLite would give the new table no collations, so its amounts would be plain texts.
                let select = rewritten.text.as_deref().unwrap_or(&statement[part.span.clone()]);
                let (create, name) = (&statement[..head.span.end], &statement[head.span.clone()]);
                let columns = columns_sql(&rewritten.columns);
                let script = format!("{create} ({columns}); INSERT INTO {name} {select}");
                edits.0.push((0..part.span.end, script));
            } else if let Some(text) = rewritten.text {
                if let (Role::Value { column, .. }, Clause::Other) = (&part.role, part.clause) {
                    definition.values.push((Some(column.clone()), text.clone()));
                } else if head.kind == ObjectKind::View {
                    definition.values.push((None, text.clone()));
                }
                let needs_brackets = part.clause == Clause::Default && !text.starts_with('\'');
                let text = if needs_brackets { format!("({text})") } else { text };
                edits.0.push((part.span.clone(), text));
            }
        }

        if !edits.0.is_empty() {
            edits.0.extend(marks(statement, layout));
        }
        definition.text = edits.apply(statement);
        definition
    }

    /// A check or a generated column can name each column of its statement.
    fn declare_columns(&mut self, statement: &str, Layout { head, columns, .. }: &Layout) {
        if columns.is_empty() {
            return;
        }
        let mut all = match self.table(&head.name) {
            Some(Table::Stored(old)) if tokens::begins(statement, &["ALTER"]) => old.clone(),
            Some(_) | None => Vec::new(),
        };
        all.extend(columns.iter().map(|laid_out| laid_out.column.clone()));
        self.declare(&head.name, Table::Stored(all));
    }

    fn part(&self, statement: &str, Part { span, role, clause }: &Part) -> Rewritten {
        let written = &statement[span.clone()];
        let prefix = if role.is_of_expression() { SELECT } else { "" };
        let text = match clause {
            Clause::Default => [prefix, &default_expression(written)].concat(),
            Clause::UnnamedCheck(_) | Clause::Other => [prefix, written].concat(),
        };

        let mut rewritten = Rewritten::of(&text, self, &[], role);
        if let Some(refusal) = &mut rewritten.refusal {
            refusal.at = span.start + refusal.at.saturating_sub(prefix.len()).min(span.len());
        }
        rewritten
    }
}

/// SQLite's error shows the text of a check unless it has a name. A name also holds for the following checks, so each gets its own.
pub(super) fn name_of_check(statement: &str, part: &Part) -> Option<(Range<usize>, String)> {
    let Clause::UnnamedCheck(at) = part.clause else { return None };
    Some((at..at, format!("CONSTRAINT {} ", quoted(&statement[part.span.clone()]))))
}

/// Returns what a changed definition needs besides its new expressions.
fn marks(statement: &str, layout: &Layout) -> Vec<(Range<usize>, String)> {
    let named = layout.parts.iter().filter_map(|part| name_of_check(statement, part));
    let end = layout.head.span.end;
    let of_index =
        (layout.head.kind == ObjectKind::Index).then(|| (end..end, format!(" {REWRITTEN}")));
    named.chain(of_index).collect()
}
