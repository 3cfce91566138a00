//! Says what to write in place of SQL from other databases.
//!
//! Most of it is an error, whose text gets the advice. What SQLite takes in silence, and gives another
//! meaning, is refused in a new migration, and a cast or a modifier of a date also in a new statement. At older levels it is a warning, because an entry
//! must keep its result.

use std::collections::BTreeSet;
use std::sync::Mutex;

use protocol::machine::failure::one_line;
use rusqlite::types::Value;

use super::modifiers;
use super::tokens::{Kind, Token, code, has_word, statements};
use crate::os::mutex::locked;

/// Its numbers are those of a random UUID, and it has the spelling that PostgreSQL and the packages give one. A default needs the brackets.
const NEW_UUID: &str = "(printf('%08x-%04x-4%03x-%04x-%012x', random() & 0xffffffff, random() & 0xffff, random() & 0xfff, \
                        random() & 0x3fff | 0x8000, random() & 0xffffffffffff))";
/// Without `AUTOINCREMENT`, the id of the last row is given out again when that row is deleted.
const COUNTED: &str = "INTEGER PRIMARY KEY AUTOINCREMENT";
/// Unlike a comparison with `max()` or `min()`, these two are right for no rows, and for NULL.
const FOR_ALL: &str = "FALSE NOT IN (SELECT t.x > y FROM …) for t.x > ALL (SELECT y FROM …), with your operator. \
                       If the left side is an aggregate such as count(*), compute it in a subquery first";
const FOR_ANY: &str = "TRUE IN (SELECT t.x > y FROM …) for t.x > ANY (SELECT y FROM …), with your operator. \
                       If the left side is an aggregate such as count(*), compute it in a subquery first";

/// Tokens that follow each other, with `|` between alternatives; and what to write. The first row that fits counts.
///
/// `python/tests/test_advice.py` runs what they say beside PostgreSQL.
const FOR_ERRORS: [(&str, &str); 33] = [
    (
        "AT TIME ZONE",
        "the time in UTC, and convert it in your program. SQLite knows no time zones, and a fixed offset such as '+1 hour' misses summer time",
    ),
    (
        "now (",
        "CURRENT_TIMESTAMP, which is a text in UTC with whole seconds. For the seconds between two times, write unixepoch(a) - unixepoch(b)",
    ),
    ("gen_random_uuid|uuid_generate_v4|uuid (", NEW_UUID),
    (
        "to_char (",
        "strftime('%Y-%m-%d %H:%M:%S', at) for 'YYYY-MM-DD HH24:MI:SS', and printf('%.2f', x) for a number, which gives 0.00 for NULL",
    ),
    ("ROLLUP|CUBE (", "a UNION ALL with one GROUP BY for each level, and none for the total"),
    (
        "WITHIN GROUP",
        "SELECT min(x) FROM (SELECT x, cume_dist() OVER (ORDER BY x) AS part FROM t WHERE x IS NOT NULL) WHERE part >= 0.5 \
         for percentile_disc(0.5). Compute percentile_cont, which interpolates, and mode in your program",
    ),
    ("< > ALL (", "x NOT IN (?) and pass a list, or x NOT IN (SELECT …)"),
    ("! = ALL (", "x NOT IN (?) and pass a list, or x NOT IN (SELECT …)"),
    (">|<|=|LIKE|ILIKE ALL (", FOR_ALL),
    (
        "date_trunc (",
        "datetime(at, 'start of month'), also with year or day; datetime(at, 'start of day', '-6 days', 'weekday 1') for a week; \
         or strftime('%Y-%m-%d %H:00:00', at) for an hour. The result is a text, so compare it with '2026-01-01 00:00:00', not with '2026-01-01'",
    ),
    (
        "extract|date_part (",
        "CAST(strftime('%m', at) AS INTEGER) for the month, with %Y for the year, %d for the day, %H for the hour, %M for the minute, \
         %w for dow and %V for the week; or unixepoch(at, 'subsec') for the epoch",
    ),
    ("date_format (", "strftime('%Y-%m-%d %H:%M:%S', at), in which %M is the minute"),
    (
        "array_agg|json_agg|jsonb_agg (",
        "json(nullif(json_group_array(x), '[]')), which is NULL for no rows. If x is JSON itself, pass json(x)",
    ),
    (
        "to_tsvector|to_tsquery|plainto_tsquery (",
        "MATCH, on a table of FTS5. It ignores no stop words, and finds other forms of an English word only with tokenize = 'porter'",
    ),
    (">|<|! = ANY|SOME (", FOR_ANY),
    ("= ANY|SOME (", "x IN (?) and pass a list, or x IN (SELECT …)"),
    (">|<|LIKE|ILIKE ANY|SOME (", FOR_ANY),
    ("ILIKE", r"unicode_lower(x) LIKE unicode_lower(y) ESCAPE '\'"),
    (
        "INTERVAL",
        "datetime(at, '+1 day'). For months and years, write datetime(at, '+1 month', 'floor'), or January 31 becomes a day in March. \
         Both drop a fraction of a second, unless you add 'subsec'. For the seconds between two times, write unixepoch(a) - unixepoch(b)",
    ),
    (
        ": :",
        "a cast such as CAST(x AS NUMERIC) or CAST(x AS TEXT), or date(x) for a date. CAST(x AS INTEGER) cuts the fraction of a float off, \
         and gives 0 for a text that is no number",
    ),
    (
        "FOR UPDATE|SHARE",
        "the statement without its lock, because commands run one after the other",
    ),
    (
        "DISTINCT ON",
        "row_number() OVER (PARTITION BY k ORDER BY x NULLS LAST) in a subquery, and keep the rows where that is 1. \
         For a descending order, write x DESC NULLS FIRST",
    ),
    (
        "TRUNCATE",
        "DELETE FROM t, which also fires the triggers and the ON DELETE of foreign keys. \
         For RESTART IDENTITY, add DELETE FROM sqlite_sequence WHERE name = 't'",
    ),
    ("AS IDENTITY", COUNTED),
    ("AUTO_INCREMENT", COUNTED),
    ("CREATE SEQUENCE", COUNTED),
    (
        "CREATE TYPE",
        "TEXT with CHECK (x IN ('a', 'b')). Such a column sorts and compares by the alphabet, not by the order of that list",
    ),
    (
        "ALTER COLUMN",
        "a new table, copy the rows, drop the old table, rename the new one, and create its indexes and triggers again",
    ),
    ("CREATE OR REPLACE VIEW", "DROP VIEW IF EXISTS, and then CREATE VIEW"),
    (
        "CREATE|REPLACE|EXECUTE FUNCTION|PROCEDURE",
        "the statements into the trigger itself: CREATE TRIGGER name AFTER INSERT ON t WHEN … BEGIN …; END. \
         It refuses a row with SELECT RAISE(ABORT, 'why')",
    ),
    ("USING btree|hash", "the index without USING"),
    ("~", "x REGEXP 'pattern' for x ~ 'pattern'"),
    ("ON DUPLICATE KEY", "ON CONFLICT (key) DO UPDATE SET x = excluded.x"),
];

/// Types of columns, and what is wrong with them.
const TYPES: [(&str, &str); 7] = [
    (
        "SERIAL|BIGSERIAL|SMALLSERIAL",
        "numbers no rows, so they get NULL. Write INTEGER PRIMARY KEY AUTOINCREMENT",
    ),
    ("MONEY", "keeps numbers as floats. For exact money, write NUMERIC(12, 2)"),
    ("STRING", "turns a text such as '007' into a number. Write TEXT"),
    (
        "UUID",
        "turns a text such as '007' into a number. Write TEXT COLLATE NOCASE, and store each UUID with its hyphens",
    ),
    (
        "JSONB",
        "turns a text such as '1.0' into a number. Write TEXT CHECK (json_valid(x)). Such a column compares as a text, so compare its parts, as in x ->> 'a'",
    ),
    (
        "CITEXT",
        "minds the case of letters. Write TEXT COLLATE NOCASE, which ignores that of ASCII letters. For other letters, compare and index unicode_lower(x)",
    ),
    (
        "TIMESTAMPTZ",
        "converts no zones, and compares texts. Write TEXT, and store times in UTC, as datetime(x) gives them",
    ),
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
    if detail.starts_with("wrong number of arguments to function trunc") {
        detail.push_str(". For trunc(x, 2), write trunc(CAST(x AS NUMERIC) * 100) * 0.01");
    }
    if detail.contains('\u{a0}') {
        detail.push_str(
            ". It has a non-breaking space, as in text from a web page. Write a plain one",
        );
    }
    let is_unknown_function =
        detail.starts_with("no such function") || detail.starts_with("unknown function");
    // At the end of a result, the text after INTERVAL counts as an alias.
    if !is_unknown_function
        && !detail.eq_ignore_ascii_case("no such column: INTERVAL")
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
        Some(
            "a cast of a parameter, such as $1::int, does nothing. Write CAST($1 AS NUMERIC) for an amount, and convert other values in \
             your program, because CAST($1 AS INTEGER) cuts the fraction of a float off, and gives 0 for a text that is no number",
        )
    } else if begins_with(tokens, "CAST (") && fits_target(&tokens[2..]) {
        Some(
            "CAST to a type such as DATE, UUID or BOOLEAN gives a number. Write date(x), time(x), datetime(x) or json(x), and lower(x) for a UUID. \
             For a boolean, write x <> 0 of a number, and lower(x) IN ('t', 'true', 'y', 'yes', 'on', '1') of a text",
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
pub(crate) fn wrong_cast(statement: &str, values: &[Value]) -> Option<String> {
    let all = tokens_with_casts(statement);
    let of_cast = tails(&all)
        .find_map(|tokens| in_expression(tokens).filter(|_| !changes_nothing(tokens, values)));
    of_cast.map(str::to_owned).or_else(|| modifiers::unreadable(statement))
}

pub(super) fn warn_of_statement(statement: &str) {
    let all = tokens_with_casts(statement);
    let of_casts = tails(&all).filter_map(in_expression).map(str::to_owned);
    for habit in of_casts.chain(modifiers::unreadable(statement)) {
        warn_once(&format!("in a statement of the program, {habit}"));
    }
}

fn in_definition(tokens: &[Token<'_>]) -> Option<String> {
    if begins_with(tokens, "DEFAULT NOW") || begins_with(tokens, "DEFAULT ( now (") {
        return Some("a default of now gives no time. Write DEFAULT CURRENT_TIMESTAMP".to_owned());
    } else if begins_with(tokens, "DEFAULT ( gen_random_uuid|uuid_generate_v4|uuid (") {
        return Some(format!("SQLite has no function that makes a UUID. Write DEFAULT {NEW_UUID}"));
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
        let start = statement.as_ptr().addr() - sql.as_ptr().addr();
        found.extend(modifiers::unreadable(statement).map(|why| (start, why)));
        let is_of_rows = code(statement).take(4).any(|it| it.is(&["INSERT", "REPLACE"]));
        // The rows of a dump would take long.
        if is_of_rows && !has_word(statement, "cast") {
            continue;
        }

        let all: Vec<_> = code(statement).collect();
        let is_table = begins_with(&all, "CREATE|ALTER TABLE");
        for tokens in tails(&all) {
            let in_table = is_table.then(|| in_definition(tokens)).flatten();
            let why = in_table.or_else(|| in_expression(tokens).map(str::to_owned));
            // A column begins after the comma that its pattern has.
            found.extend(why.map(|why| (start + tokens.get(1).unwrap_or(&tokens[0]).at, why)));
        }
    }

    found.dedup_by(|later, earlier| later.1 == earlier.1);
    let mut line = 1;
    let mut counted = 0;
    let with_line = |(at, why): (usize, String)| {
        line += sql[counted..at.max(counted)].matches('\n').count();
        counted = at.max(counted);
        format!("in line {line}, {why}")
    };
    found.into_iter().map(with_line).collect()
}
