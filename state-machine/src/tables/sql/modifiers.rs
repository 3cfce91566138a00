//! Finds a modifier of a date function that SQLite cannot read, such as the name of a zone. The function would give NULL.

use rusqlite::Connection;

use super::tokens::{Token, code, has_word};

/// The functions whose modifiers follow their time. `strftime` has its format before that.
pub(crate) const OF_DATES: [&str; 6] =
    ["date", "time", "datetime", "julianday", "unixepoch", "strftime"];
/// A large step leaves the range of dates from some times, so the first, a present and the last day are tried. A number suits each modifier.
const TRY: &str = "SELECT coalesce(julianday(0, ?1, ?2), julianday(2460000, ?1, ?2), julianday(5373484, ?1, ?2)) IS NULL";
const NO_STEP: &str = "+0 days";

thread_local! {
    /// It has the functions of SQLite itself.
    static PLAIN: Option<Connection> = Connection::open_in_memory().ok();
}

/// Some modifiers, such as `unixepoch`, must be the first.
fn is_unreadable(modifier: &str, is_first: bool) -> bool {
    let pair = if is_first { [modifier, NO_STEP] } else { [NO_STEP, modifier] };
    let ask = |db: &Connection| db.prepare_cached(TRY)?.query_one(pair, |row| row.get(0));
    PLAIN.with(|db| db.as_ref().is_some_and(|db| ask(db).unwrap_or(false)))
}

/// A function whose bracket is open, or any other bracket.
struct Call {
    /// The number of the first argument that is a modifier. `None` unless it is a date function.
    first_modifier: Option<usize>,
    argument: usize,
}

/// Returns what is wrong with the first such modifier that stands in a statement as a text.
pub(super) fn unreadable(statement: &str) -> Option<String> {
    // Each statement comes here, and few have a text.
    let names_function =
        || ["date", "time", "julianday", "unixepoch"].iter().any(|name| has_word(statement, name));
    if !statement.contains('\'') || !names_function() {
        return None;
    }

    let (mut calls, mut last) = (Vec::<Call>::new(), [None::<Token<'_>>; 2]);
    for token in code(statement) {
        if token.is(&["("]) {
            let function = last[1].filter(|name| name.is(&OF_DATES));
            let first_modifier = function.map(|name| 1 + usize::from(name.is(&["strftime"])));
            calls.push(Call { first_modifier, argument: 0 });
        } else if token.is(&[",", ")"])
            && let Some(call) = calls.last_mut()
        {
            if let (Some(first), [Some(comma), Some(text)]) = (call.first_modifier, last)
                && call.argument >= first
                && comma.is(&[","])
                && text.text.starts_with('\'')
                && is_unreadable(text.unquoted(), call.argument == first)
            {
                return Some(format!(
                    "SQLite cannot read the modifier {}, so its date function would give NULL. Write one step in each modifier, such as \
                     '+1 day', '-7 days' or 'start of month'. SQLite knows no time zones, so convert a time in your program",
                    text.text
                ));
            }
            call.argument += 1;
            calls.pop_if(|_| token.is(&[")"]));
        }
        last = [last[1], Some(token)];
    }
    None
}
