//! An import fires no trigger. This finds the searches that would then lack rows, or would show rows that their triggers keep out.

use std::collections::BTreeSet;

use rusqlite::Connection;

use super::SourceError;
use super::choices::Choices;
use crate::tables::import::shape::{self, Shape};
use crate::tables::sql::tokens::{Token, code};
use crate::tables::sql::{Content, content_of};

/// A trigger of the program.
pub(super) struct Trigger<'a> {
    /// The tokens before `BEGIN`.
    head: Vec<Token<'a>>,
    body: Vec<Token<'a>>,
}

fn has(tokens: &[Token<'_>], words: &[&str]) -> bool {
    tokens.iter().any(|token| token.is(words))
}

/// Whether this table is named after one of these keywords, maybe with its schema.
fn names_after(tokens: &[Token<'_>], keywords: &[&str], table: &str) -> bool {
    (0..tokens.len()).any(|at| match &tokens[at..] {
        [keyword, _, dot, name, ..] if dot.is(&["."]) => {
            keyword.is(keywords) && name.unquoted().eq_ignore_ascii_case(table)
        }
        [keyword, name, ..] => keyword.is(keywords) && name.unquoted().eq_ignore_ascii_case(table),
        _ => false,
    })
}

impl<'a> Trigger<'a> {
    /// Reads a statement as `sqlite_schema` has it. `None` if it creates something else.
    pub(super) fn read(create: &'a str) -> Option<Self> {
        let mut tokens = code(create.strip_prefix("CREATE TRIGGER")?);
        let head = tokens.by_ref().take_while(|token| !token.is(&["BEGIN"])).collect();
        Some(Self { head, body: tokens.collect() })
    }

    fn is_on(&self, table: &str) -> bool {
        names_after(&self.head, &["ON"], table)
    }

    /// Returns its statements that insert into this search.
    fn inserts(&self, search: &str) -> impl Iterator<Item = &[Token<'a>]> {
        let statements = self.body.split(|token| token.is(&[";"]));
        statements.filter(move |statement| names_after(statement, &["INTO"], search))
    }

    fn indexes_each_new_row(&self, search: &str) -> bool {
        has(&self.head, &["INSERT"])
            && !has(&self.head, &["WHEN"])
            && self.inserts(search).any(|insert| !has(insert, &["WHERE", "WHEN", "IIF"]))
    }
}

/// Fails if a search would be wrong after the tables in `filled` have got their rows.
pub(super) fn check_searches(
    schema: &Connection,
    triggers: &[Trigger<'_>],
    filled: &BTreeSet<&str>,
    choices: &Choices,
) -> Result<(), SourceError> {
    for name in shape::names(schema)? {
        let Some(search) = Shape::of(schema, &name)?.filter(|shape| shape.is_search) else {
            continue;
        };
        let writers: Vec<_> =
            triggers.iter().filter(|trigger| trigger.inserts(&name).next().is_some()).collect();
        let mut sources =
            filled.iter().filter(|table| writers.iter().any(|trigger| trigger.is_on(table)));

        if let Content::External(content) = content_of(&search.create) {
            // The node rebuilds such a search from all rows of its content.
            let is_whole = writers
                .iter()
                .any(|trigger| trigger.is_on(&content) && trigger.indexes_each_new_row(&name));
            if !is_whole && sources.any(|table| table.eq_ignore_ascii_case(&content)) {
                return Err(SourceError::Refused(format!(
                    "the search {name} would find all rows of {content}, although its triggers index only some. \
                     In a migration, create a view of the rows that may be found, and create the search again with content = THAT_VIEW"
                )));
            }
        } else if !choices.leaves_out(&name)
            && !filled.contains(&*name)
            && let Some(table) = sources.next()
        {
            return Err(SourceError::Refused(format!(
                "the search {name} would find no row of {table}, because an import fires no trigger. Add --without {name}, \
                 and fill the search afterwards: outrigger sql --write 'INSERT INTO {name} … SELECT … FROM {table}'"
            )));
        }
    }
    Ok(())
}
