//! Runs a dump in a temporary file of SQLite, which is then imported like any other.

use std::io::{BufRead, Read};
use std::path::Path;

use rusqlite::Connection;
use rusqlite::config::DbConfig;
use rusqlite::limits::Limit;

use super::database::accept_any_collation;
use super::text::Text;
use super::{SourceError, fault, unreadable};
use crate::tables::import::shape::Shape;
use crate::tables::sql::{functions, tokens};

const READ_BYTES: usize = 1 << 20;
/// SQLite needs many times the size of a statement to prepare it.
const MAX_STATEMENT_BYTES: usize = 64 << 20;

/// Whether a text begins like SQL.
pub(super) fn is_dump(text: &Text) -> Result<bool, SourceError> {
    let mut head = Vec::new();
    text.read()?.take(READ_BYTES as u64).read_to_end(&mut head).map_err(unreadable(&text.path))?;
    let head = String::from_utf8_lossy(&head);
    let words: Vec<_> = tokens::code(&head).take(2).collect();
    Ok(match words[..] {
        [first, second] if first.is(&["BEGIN"]) => second.is(&["TRANSACTION", ";"]),
        [first, second] if first.is(&["CREATE", "DROP", "INSERT"]) => {
            second.is(&["TABLE", "INTO", "OR"])
        }
        [first, second] => first.is(&["PRAGMA"]) && second.kind == tokens::Kind::Word,
        _ => false,
    })
}

/// A dump that has only rows gets its tables from the `schema` of the cluster.
pub(super) fn load(text: &Text, schema: &Connection, into: &Path) -> Result<(), SourceError> {
    let db = Connection::open(into)?;
    functions::add_pure(&db)?;
    accept_any_collation(&db)?;
    // So a dump writes no other file.
    db.set_limit(Limit::SQLITE_LIMIT_ATTACHED, 0)?;
    db.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY, false)?;
    db.execute_batch(
        "PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA locking_mode = EXCLUSIVE",
    )?;
    let (mut file, mut rest, mut line, mut is_end) = (text.read()?, String::new(), 1, false);
    while !is_end {
        let wanted = READ_BYTES.max(2 * rest.len());
        while rest.len() < wanted && !is_end {
            let mut bytes = Vec::new();
            let read =
                file.by_ref().take(MAX_STATEMENT_BYTES as u64 + 1).read_until(b'\n', &mut bytes);
            is_end = read.map_err(unreadable(&text.path))? == 0;
            if bytes.len() > MAX_STATEMENT_BYTES || bytes.contains(&0) {
                let at = line + rest.matches('\n').count() as u64;
                return Err(fault(text.line(at), "this line has a NUL byte, or more than 64 MiB"));
            }
            rest.push_str(&String::from_utf8_lossy(&bytes));
        }
        let (mut statements, mut done) = (tokens::statements(&rest).peekable(), 0);
        while let Some(statement) = statements.next() {
            let start = statement.as_ptr().addr() - rest.as_ptr().addr();
            line += rest[std::mem::replace(&mut done, start)..start].matches('\n').count() as u64;
            if statement.len() > MAX_STATEMENT_BYTES {
                return Err(fault(
                    text.line(line),
                    "this statement has more than 64 MiB. A quote may be missing",
                ));
            } else if statements.peek().is_none() && !is_end {
                // It may go on.
                break;
            }
            run(&db, schema, statement).map_err(|what| fault(text.line(line), what))?;
        }
        drop(statements);
        rest.drain(..done);
    }
    if db.is_autocommit() {
        Ok(())
    } else {
        Err(fault(
            &text.name,
            "the dump does not end with COMMIT, so it is cut, or still being written",
        ))
    }
}

#[derive(Debug, thiserror::Error)]
enum Stop {
    #[error("the dump ends within a statement, so it is cut, or still being written")]
    Cut,
    #[error("the dump has a ROLLBACK, so the tool that wrote it has failed")]
    RolledBack,
    #[error("{0}. A dump must be in the SQL of SQLite, or be the whole output of pg_dump")]
    Sqlite(String),
}

fn run(db: &Connection, schema: &Connection, statement: &str) -> Result<(), Stop> {
    let first = tokens::code(statement).next();
    if first.is_some_and(|it| it.is(&["ROLLBACK"])) {
        return Err(Stop::RolledBack);
    } else if !statement.ends_with(';') && !first.is_some_and(|it| it.is(&["COMMIT", "END"])) {
        return Err(Stop::Cut);
    } else if first.is_some_and(|it| {
        it.is(&["VACUUM"]) || it.is(&["PRAGMA"]) && !tokens::has_word(statement, "writable_schema")
    }) {
        return Ok(());
    }
    let in_words = |error: rusqlite::Error| {
        if let rusqlite::Error::SqlInputError { msg, .. } = error { msg } else { error.to_string() }
    };
    let Err(error) = db.execute_batch(statement).map_err(in_words) else { return Ok(()) };
    let missing =
        error.strip_prefix("no such table: ").and_then(|name| Shape::of(schema, name).ok()?);
    let Some(Shape { create, .. }) = missing else { return Err(Stop::Sqlite(error)) };
    db.execute_batch(&create)
        .and_then(|()| db.execute_batch(statement))
        .map_err(|it| Stop::Sqlite(in_words(it)))
}
