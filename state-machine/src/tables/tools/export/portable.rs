//! Finds SQL that our SQLite takes even without our functions, but that fails or gives NULL in another SQLite.
//!
//! The oldest SQLite that counts is 3.40, which Debian 12 has. One unknown word in a schema makes it refuse the whole file.

use super::clauses::after;
use crate::tables::sql::modifiers::OF_DATES;
use crate::tables::sql::tokens::{Kind, Token, calls, whole_tokens};

/// The functions that have come since, besides those that begin with `jsonb`. A test compares them with those of Python's SQLite.
const NEW_FUNCTIONS: [&str; 15] = [
    "concat",
    "concat_ws",
    "fts5_get_locale",
    "fts5_insttoken",
    "fts5_locale",
    "if",
    "json_array_insert",
    "json_error_position",
    "json_pretty",
    "octet_length",
    "string_agg",
    "timediff",
    "unhex",
    "unistr",
    "unistr_quote",
];
const NEW_MODIFIERS: [&str; 4] = ["subsec", "floor", "ceiling", "end of"];
const OLD_FORMATS: &str = "dfHjJmMsSwWY%";

pub(super) fn is_built_in(collation: &str) -> bool {
    ["BINARY", "NOCASE", "RTRIM"].iter().any(|name| name.eq_ignore_ascii_case(collation))
}

/// Returns the arguments of the call whose bracket is the first token.
fn arguments<'a>(tokens: &'a [Token<'a>]) -> Vec<&'a [Token<'a>]> {
    let close = after(tokens, 0) - 1;
    let (mut all, mut start, mut at) = (Vec::new(), 1, 1);
    while at < close {
        if tokens[at].is(&[","]) {
            all.push(&tokens[start..at]);
            start = at + 1;
        }
        at = after(tokens, at);
    }
    all.extend((start < close).then(|| &tokens[start..close]));
    all
}

fn has_new_format(format: &str) -> bool {
    let format = format.replace("%%", "");
    format.split('%').skip(1).any(|rest| !rest.starts_with(|letter| OLD_FORMATS.contains(letter)))
}

/// Whether this is the `ORDER BY` of an aggregate, and not that of a query or a window.
fn sorts(argument: &[Token<'_>]) -> bool {
    let next = |at: &usize| Some(after(argument, *at)).filter(|at| *at < argument.len());
    std::iter::successors(Some(0), next)
        .any(|at| argument.get(at).is_some_and(|token| token.is(&["ORDER"])))
}

fn is_new_call(function: &Token<'_>, rest: &[Token<'_>], aggregates: &[String]) -> bool {
    let name = function.unquoted().to_ascii_lowercase();
    let has_new_modifier = |argument: &&[Token<'_>]| matches!(argument, [text] if NEW_MODIFIERS.iter().any(|new| text.text.to_ascii_lowercase().starts_with(&format!("'{new}"))));
    match name.as_str() {
        "iif" => arguments(rest).len() != 3,
        "raise" => arguments(rest).iter().any(|argument| argument.len() > 1),
        "json_valid" => arguments(rest).len() != 1,
        "strftime" if rest.get(1).is_some_and(|format| has_new_format(format.text)) => true,
        name if OF_DATES.contains(&name) => arguments(rest).iter().any(has_new_modifier),
        _ if aggregates.contains(&name) && arguments(rest).into_iter().any(sorts) => true,
        name => NEW_FUNCTIONS.contains(&name) || name.starts_with("jsonb"),
    }
}

/// `aggregates` has the names of all aggregate functions.
pub(super) fn is_portable(sql: &str, aggregates: &[String]) -> bool {
    let all: Vec<_> = whole_tokens(sql).collect();
    all.iter().enumerate().all(|(at, token)| match &all[at + 1..] {
        _ if token.text.starts_with(|first: char| first.is_ascii_digit()) => {
            !token.text.contains('_')
        }
        [name, ..] if token.is(&["COLLATE"]) => is_built_in(name.unquoted()),
        rest @ [bracket, ..] if bracket.is(&["("]) && token.kind != Kind::Sign => {
            !is_new_call(token, rest, aggregates)
        }
        _ => true,
    })
}

/// A plain SQLite refuses the clock in a `CHECK`, and an old row need not pass such a check today.
pub(super) fn reads_clock(check: &str) -> bool {
    let all: Vec<_> = whole_tokens(check).collect();
    let has_clock = |at: usize| {
        let time = usize::from(all[at].is(&["strftime"]));
        let given = arguments(&all[at + 1..]);
        given.get(time).is_none_or(|time| time.iter().any(|token| token.is(&["'now'"])))
    };
    let is_call =
        |at: &usize| all[*at].is(&OF_DATES) && all.get(at + 1).is_some_and(|next| next.is(&["("]));
    calls(check, &["current_date", "current_time", "current_timestamp"])
        || (0..all.len()).filter(is_call).any(has_clock)
}
