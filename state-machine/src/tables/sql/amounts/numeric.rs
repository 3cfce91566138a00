//! Gives a column of the type `NUMERIC` the type of amounts.
//!
//! The result counts as the author's text, because SQLite must be able to run that text, and refuses `NUMERIC` in a `STRICT` table.

use super::Refusal;
use super::catalog::makes_amounts;
use super::definitions::{Edits, name_of_check};
use super::layout::{LaidOutColumn, Layout};
use crate::tables::sql::tokens::{begins, whole_tokens};
use crate::tables::sql::{Sql, quoted};

/// As in PostgreSQL.
const MAX_PRECISION: u32 = 1_000;

/// The numbers of `NUMERIC(12, 2)`.
struct Size {
    precision: u32,
    scale: u32,
}

/// Returns `None` if the statement has no such column.
pub(crate) fn with_exact_types(sql: &Sql, statement: &str) -> Result<Option<String>, Refusal> {
    let Some(layout) = makes_amounts(statement).then(|| Layout::of(statement)).flatten() else {
        return Ok(None);
    };
    let is_strict =
        layout.is_strict || begins(statement, &["ALTER"]) && is_strict(sql, &layout.head.name);

    let mut edits = Edits::default();
    for laid_out in layout.columns.iter().filter(|laid_out| laid_out.is_numeric(statement)) {
        let LaidOutColumn { column, span, declared_type, .. } = laid_out;
        let size = size_of_type(statement, laid_out)?;

        let new_type = match &size {
            None if is_strict => "TEXT".to_owned(),
            None => "DECIMAL_TEXT".to_owned(),
            Some(Size { precision, scale }) if is_strict => {
                format!("TEXT /* DECIMAL_TEXT({precision}, {scale}) */")
            }
            Some(Size { precision, scale }) => format!("DECIMAL_TEXT({precision}, {scale})"),
        };
        // A constraint can follow the bracket of the size without a space.
        let has_word_next = statement[declared_type.end..].starts_with(char::is_alphabetic);
        let space = if has_word_next { " " } else { "" };
        edits.0.push((declared_type.clone(), format!("{new_type} COLLATE decimal{space}")));
        let Some(size) = size else { continue };

        edits.0.push((span.end..span.end, size.check(&column.name)));
        // The name of the last column's check would also hold for the first check of the table.
        if layout.columns.last().is_some_and(|last| last.span == *span) {
            let next = layout.parts.iter().find(|part| part.span.start > span.end);
            edits.0.extend(next.and_then(|part| name_of_check(statement, part)));
        }
    }
    Ok(edits.apply(statement))
}

/// After an error, SQLite refuses the type, or fails again.
fn is_strict(sql: &Sql, table: &str) -> bool {
    let select = "SELECT 1 FROM pragma_table_list(?) WHERE strict";
    sql.own(select).and_then(|mut select| select.exists([table])).unwrap_or(false)
}

fn size_of_type(statement: &str, laid_out: &LaidOutColumn) -> Result<Option<Size>, Refusal> {
    let written = &statement[laid_out.declared_type.clone()];
    let refuse =
        |why: &str| Refusal { at: laid_out.declared_type.start, text: format!("{written} {why}") };
    if !["", "decimal"].contains(&&*laid_out.collation.to_ascii_lowercase()) {
        return Err(refuse("is compared as a number. Leave its COLLATE out"));
    }

    let words: Vec<_> = whole_tokens(written).skip(1).map(|token| token.text).collect();
    let size = match words[..] {
        [] => return Ok(None),
        ["(", precision, ")"] => Size::of(precision, "0"),
        ["(", precision, ",", scale, ")"] => Size::of(precision, scale),
        _ => None,
    };
    let why = "is no type of amounts. Write NUMERIC, or NUMERIC(12, 2) with a precision up to 1000, and a scale up to that precision";
    size.map(Some).ok_or_else(|| refuse(why))
}

impl Size {
    fn of(precision: &str, scale: &str) -> Option<Self> {
        let size = Self { precision: precision.parse().ok()?, scale: scale.parse().ok()? };
        ((1..=MAX_PRECISION).contains(&size.precision) && size.scale <= size.precision)
            .then_some(size)
    }

    /// Returns the constraint that refuses too many digits before the point. It also holds for an import.
    fn check(&self, column: &str) -> String {
        let Self { precision, scale } = self;
        let name = quoted(&format!("{column} fits NUMERIC({precision}, {scale})"));
        let column = quoted(column);
        let limit = format!("1e{}", precision - scale);
        format!(" CONSTRAINT {name} CHECK ({column} > '-{limit}' AND {column} < '{limit}')")
    }
}
