//! Says what to write in place of SQL from other databases.
//!
//! Most of it is an error, whose text gets the advice. What SQLite takes in silence, and gives another
//! meaning, is refused in a new migration, and a cast also in a new statement. At older levels it is a warning, because an entry
//! must keep its result.

use std::collections::BTreeSet;
use std::sync::Mutex;

use protocol::machine::failure::one_line;
use rusqlite::types::Value;

use super::amounts::traps_in;
use super::tokens::{Kind, Token, code, has_word, statements};
use crate::os::mutex::locked;

/// Tokens that follow each other, with `|` between alternatives; and what to write.
const FOR_ERRORS: [(&str, &str); 23] = [
    ("now (", "CURRENT_TIMESTAMP"),
    (
        "gen_random_uuid|uuid_generate_v4|uuid (",
        "lower(hex(randomblob(16))), or pass a UUID from the program",
    ),
    ("to_char (", "strftime('%Y-%m', at) for a time, and format a number in your program"),
    ("ROLLUP|CUBE (", "a UNION ALL with one GROUP BY for each level"),
    ("WITHIN GROUP", "ORDER BY with LIMIT and OFFSET, or compute it in your program"),
    (">|<|= ALL (", "a comparison with max() or min() of the subquery"),
    ("date_trunc|extract|date_part|date_format (", "strftime('%Y-%m', at)"),
    ("greatest|least (", "max(a, b) or min(a, b)"),
    ("array_agg|json_agg|jsonb_agg (", "json_group_array(x)"),
    ("to_tsvector|to_tsquery|plainto_tsquery (", "MATCH, on a table of FTS5"),
    ("ANY (", "x IN (?), and pass a list"),
    (
        "ILIKE",
        "LIKE, which ignores the case of ASCII letters. For other letters, put both sides into unicode_lower(…)",
    ),
    ("INTERVAL", "datetime(at, '+1 day')"),
    (": :", "a cast such as CAST(x AS TEXT)"),
    (
        "FOR UPDATE|SHARE",
        "the statement without its lock, because commands run one after the other",
    ),
    ("DISTINCT ON", "row_number() OVER (PARTITION BY …), or GROUP BY with max()"),
    ("TRUNCATE", "DELETE FROM"),
    ("AS IDENTITY", "INTEGER PRIMARY KEY"),
    ("AUTO_INCREMENT", "INTEGER PRIMARY KEY"),
    ("CREATE SEQUENCE", "INTEGER PRIMARY KEY AUTOINCREMENT"),
    ("CREATE TYPE", "TEXT with CHECK (x IN ('a', 'b'))"),
    ("ALTER COLUMN", "a new table, copy the rows, drop the old table, and rename the new one"),
    ("ON DUPLICATE KEY", "ON CONFLICT (key) DO UPDATE"),
];

/// Types of columns, and what is wrong with them.
const TYPES: [(&str, &str); 4] = [
    (
        "SERIAL|BIGSERIAL|SMALLSERIAL",
        "numbers no rows, so they get NULL. Write INTEGER PRIMARY KEY",
    ),
    (
        "DECIMAL|NUMERIC|MONEY",
        "keeps numbers as floats. For exact money, write TEXT COLLATE decimal",
    ),
    ("UUID|JSONB|STRING|CITEXT", "turns a text such as '007' into a number. Write TEXT"),
    ("TIMESTAMPTZ", "converts no zones, and compares texts. Write TEXT, and store times in UTC"),
];
/// After one of these, a word such as `money` is a name, and no type.
const NO_COLUMN: &str = "COLUMN|KEY|CONSTRAINT|NOT|CASE|SELECT|DISTINCT";
const MAX_CAST_TOKENS: usize = 1_000;
const CAST_TO_NUMBER: &str =
    "DATE|DATETIME|TIME|TIMESTAMP|TIMESTAMPTZ|INTERVAL|UUID|JSON|JSONB|BOOL|BOOLEAN";

fn fits(token: &Token<'_>, alternatives: &str) -> bool {
    alternatives.split('|').any(|it| token.is(&[it]))
}

fn begins_with(tokens: &[Token<'_>], pattern: &str) -> bool {
    let mut tokens = tokens.iter();
    pattern.split(' ').all(|it| tokens.next().is_some_and(|token| fits(token, it)))
}

fn tails<'a>(all: &'a [Token<'a>]) -> impl Iterator<Item = &'a [Token<'a>]> {
    (0..all.len()).map(|at| &all[at..])
}

/// Adds advice to the error of a statement that SQLite could not prepare.
pub(crate) fn add(detail: &mut String, statement: &str) {
    if detail.starts_with("cannot VACUUM") {
        detail.push_str(". Leave it out: new rows use the free pages again");
    }
    if detail.starts_with("Expression tree is too large") || detail == "Recursion limit" {
        detail.push_str(". Divide it into simpler expressions or statements");
    }
    if detail.contains('\u{a0}') {
        detail.push_str(
            ". It has a non-breaking space, as in text from a web page. Write a plain one",
        );
    }
    if detail.starts_with("unknown datatype")
        && (has_word(detail, "numeric") || has_word(detail, "decimal"))
    {
        detail.push_str(". For exact money, write TEXT COLLATE decimal");
    }
    let is_unknown_function =
        detail.starts_with("no such function") || detail.starts_with("unknown function");
    if !is_unknown_function
        && !detail.ends_with("syntax error")
        && !detail.starts_with("unrecognized token")
    {
        return;
    }
    let mut all: Vec<_> = code(statement).collect();
    // The type of a cast looks like a parameter.
    all.iter_mut().filter(|it| it.text.starts_with(':')).for_each(|it| it.text = ":");
    let found =
        FOR_ERRORS.iter().find(|(pattern, _)| tails(&all).any(|it| begins_with(it, pattern)));
    if let Some((_, advice)) = found {
        detail.extend([". In SQLite, write ", advice]);
    } else if is_unknown_function {
        detail.push_str(". SQL cannot call the code of an application: compute the value in a command or a timer");
    }
}

/// Whether the CAST whose content begins here has one of [`CAST_TO_NUMBER`] as its type. A very long one is not read to its end.
fn fits_target(content: &[Token<'_>]) -> bool {
    let mut depth = 0;
    let end = content.iter().take(MAX_CAST_TOKENS).position(|it| {
        depth += i32::from(it.is(&["("])) - i32::from(it.is(&[")"]));
        depth < 0
    });
    matches!(&content[..end.unwrap_or(0)], [.., word, kind] if word.is(&["AS"]) && fits(kind, CAST_TO_NUMBER))
}

/// Returns what has another meaning in SQLite than its author may think, at the beginning of these tokens.
fn in_expression(tokens: &[Token<'_>]) -> Option<&'static str> {
    let is_cast = |it: &Token<'_>| it.kind == Kind::Word && it.text.starts_with('$');
    if matches!(tokens, [a, b, ..] if is_cast(a) && b.is(&[":"])) {
        Some("a cast of a parameter, such as $1::int, does nothing. Write CAST($1 AS INTEGER)")
    } else if begins_with(tokens, "CAST (") && fits_target(&tokens[2..]) {
        Some(
            "CAST to a type such as DATE, UUID or BOOLEAN gives a number. Write date(x), CAST(x AS TEXT) or x <> 0",
        )
    } else {
        None
    }
}

/// What the runs of this process have shown. A process serves one program.
static TOLD: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
const MAX_TOLD: usize = 100;

/// Logs a warning for the program's author, once.
pub(crate) fn warn_once(warning: &str) {
    let (warning, mut told) = (one_line(warning), locked(&TOLD));
    if told.len() < MAX_TOLD && told.insert(warning.clone()) {
        tracing::warn!("{warning}");
    }
}

/// Returns what [`warn_once`] has logged.
pub(crate) fn told() -> Vec<String> {
    locked(&TOLD).iter().cloned().collect()
}

/// Returns no tokens for most statements without a cast, and is quick at that.
fn tokens_with_casts(statement: &str) -> Vec<Token<'_>> {
    let may_cast = statement.contains("::") || has_word(statement, "cast");
    if may_cast { code(statement).collect() } else { Vec::new() }
}

/// Whether the value of the cast at the beginning of these tokens has the wanted type already.
fn changes_nothing(cast: &[Token<'_>], values: &[Value]) -> bool {
    let [parameter, _, kind, rest @ ..] = cast else { return false };
    let Some(number) = parameter.text.strip_prefix('$') else {
        return begins_with(cast, "CAST ( NULL AS")
            || begins_with(cast, "CAST ( 0|1|TRUE|FALSE AS BOOL|BOOLEAN )");
    };

    let value = number.parse::<usize>().ok().and_then(|number| values.get(number.checked_sub(1)?));
    let is_of_kind = match value {
        Some(Value::Null) => true,
        Some(Value::Integer(_)) => fits(kind, ":INT|:INTEGER|:BIGINT|:SMALLINT|:INT4|:INT8"),
        Some(Value::Text(_)) => fits(kind, ":TEXT|:VARCHAR"),
        Some(Value::Real(_) | Value::Blob(_)) | None => false,
    };
    // A length, an array or a second cast would change it.
    is_of_kind && !rest.first().is_some_and(|next| next.text.starts_with(['(', '[', ':']))
}

/// Returns why a statement with these values could give a wrong result.
pub(super) fn wrong_cast(statement: &str, values: &[Value]) -> Option<&'static str> {
    let all = tokens_with_casts(statement);
    tails(&all)
        .find_map(|tokens| in_expression(tokens).filter(|_| !changes_nothing(tokens, values)))
}

pub(super) fn warn_of_statement(statement: &str) {
    let all = tokens_with_casts(statement);
    for habit in tails(&all).filter_map(in_expression) {
        warn_once(&format!("in a statement of the program, {habit}"));
    }
}

fn in_definition(tokens: &[Token<'_>]) -> Option<String> {
    if begins_with(tokens, "DEFAULT NOW") || begins_with(tokens, "DEFAULT ( now (") {
        return Some("a default of now gives no time. Write DEFAULT CURRENT_TIMESTAMP".to_owned());
    } else if begins_with(tokens, "DEFAULT ( gen_random_uuid|uuid_generate_v4|uuid (") {
        return Some(
            "a default cannot make a UUID. Write DEFAULT (lower(hex(randomblob(16))))".to_owned(),
        );
    }
    let [before, column, kind, rest @ ..] = tokens else { return None };
    if !fits(before, "(|,|ADD|COLUMN") || column.kind == Kind::Sign || fits(column, NO_COLUMN) {
        return None;
    }
    let fault = if rest.first().is_some_and(|it| it.text == "[]") {
        "is no array. Write TEXT, and store a list as JSON"
    } else {
        TYPES.iter().find(|(kinds, _)| fits(kind, kinds))?.1
    };
    Some(format!("the type {} of the column {} {fault}", kind.text, column.unquoted()))
}

/// Returns a warning for each habit in a migration.
pub(crate) fn for_migration(sql: &str) -> Vec<String> {
    let mut found = Vec::new();
    for statement in statements(sql) {
        found.extend(traps_in(statement));
        let is_of_rows = code(statement).take(4).any(|it| it.is(&["INSERT", "REPLACE"]));
        // The rows of a dump would take long.
        if is_of_rows && !has_word(statement, "cast") {
            continue;
        }
        let all: Vec<_> = code(statement).collect();
        found.extend(tails(&all).filter_map(in_expression).map(str::to_owned));
        if begins_with(&all, "CREATE|ALTER TABLE") {
            found.extend(tails(&all).filter_map(in_definition));
        }
    }
    found.dedup();
    found
}
