//! What other tools write around the SQL of a migration: the way back, a transaction, and settings.

use std::borrow::Cow;

use crate::tables::sql::tokens::{Kind, Token, code, tokens};

/// The node sets or checks these itself, and none changes a row.
const OF_NODE: [&str; 17] = [
    "foreign_keys",
    "defer_foreign_keys",
    "foreign_key_check",
    "integrity_check",
    "quick_check",
    "auto_vacuum",
    "busy_timeout",
    "cache_size",
    "encoding",
    "journal_mode",
    "journal_size_limit",
    "mmap_size",
    "optimize",
    "page_size",
    "synchronous",
    "temp_store",
    "wal_autocheckpoint",
];

/// Returns whether a comment of goose, dbmate or sql-migrate begins the up section, or else the down section.
fn begins_up(comment: &str) -> Option<bool> {
    let comment = comment.strip_prefix("--")?.trim_start().to_ascii_lowercase();
    let rest =
        ["+goose ", "+migrate ", "migrate:"].iter().find_map(|it| comment.strip_prefix(it))?;
    rest.split_whitespace().next().filter(|it| ["up", "down"].contains(it)).map(|it| it == "up")
}

/// Returns the text with empty lines in place of its down sections.
pub(super) fn without_down(sql: &str) -> Cow<'_, str> {
    let begins_line = |it: &Token<'_>| {
        let before = sql[..it.at].trim_end_matches([' ', '\t', '\u{feff}']);
        before.is_empty() || before.ends_with('\n')
    };
    let headings = tokens(sql).filter(|it| it.kind == Kind::Comment && begins_line(it));
    let headings: Vec<_> = headings.filter_map(|it| Some((it.at, begins_up(it.text)?))).collect();
    if headings.iter().all(|(_, is_up)| *is_up) {
        return sql.into();
    }
    let (mut kept, mut last) = (String::new(), (0, true));
    for next in headings.into_iter().chain([(sql.len(), true)]) {
        let section = &sql[last.0..next.0];
        if last.1 {
            kept.push_str(section);
        } else {
            kept.extend(section.matches('\n'));
        }
        last = next;
    }
    kept.into()
}

/// Whether a statement only repeats what the node does for all migrations.
pub(super) fn is_wrapping(statement: &str) -> bool {
    let mut code = code(statement).filter(|it| !it.is(&[";"]));
    let Some(first) = code.next() else { return false };
    if first.is(&["BEGIN", "COMMIT", "END"]) {
        return code.all(|it| it.is(&["DEFERRED", "IMMEDIATE", "EXCLUSIVE", "TRANSACTION"]));
    }
    // After a missing `;`, the next statement would be left out, too.
    let words: Vec<_> =
        code.take(7).filter(|it| it.kind != Kind::Sign && !it.is(&["main"])).collect();
    first.is(&["PRAGMA"]) && matches!(&words[..], [name] | [name, _] if name.is(&OF_NODE))
}

/// Returns the name in an error of SQLite that says that it would be a text, if double quotes could enclose one.
pub(super) fn quoted_text(error: &str) -> Option<&str> {
    error
        .strip_prefix("no such column: ")?
        .strip_suffix(" - should this be a string literal in single-quotes?")
}

const BEFORE_VALUE: [&str; 6] = ["=", ">", "|", "LIKE", "THEN", "ELSE"];

/// Whether a `SELECT` has double quotes where a column is more likely than a text.
fn selects_by_name(all: &[Token<'_>]) -> bool {
    let (mut is_in_select, mut outer) = (false, Vec::new());
    all.array_windows().any(|[before, token]| {
        if token.is(&["("]) {
            outer.push(is_in_select);
            is_in_select &= !before.is(&["IN"]);
        } else if token.is(&[")"]) {
            is_in_select = outer.pop().unwrap_or_default();
        }
        is_in_select |= token.is(&["SELECT"]);
        is_in_select && token.text.starts_with('"') && !before.is(&BEFORE_VALUE)
    })
}

/// Whether the author means the double quotes in this statement as those of texts. Otherwise they may have
/// a misspelt name, and `DELETE FROM t WHERE "deletd" NOT NULL` would delete all rows.
pub(super) fn means_texts(statement: &str) -> bool {
    let all: Vec<_> = code(statement).collect();
    let has = |words| all.iter().any(|it| it.is(words));
    let is_value = |[first, second, token]: &[Token<'_>; 3]| {
        !token.text.starts_with('"')
            || second.is(&BEFORE_VALUE)
            || first.is(&["IN"]) && second.is(&["("])
            || first.kind == Kind::Quoted && second.is(&[","])
    };
    match &all[..] {
        _ if selects_by_name(&all) => false,
        // A new row, and a new table, has no other columns to name.
        [first, ..]
            if first.is(&["INSERT", "REPLACE"]) && has(&["VALUES"]) && !has(&["UPDATE"]) =>
        {
            true
        }
        [first, second, ..] if first.is(&["CREATE"]) => {
            !second.is(&["INDEX", "UNIQUE"]) && !has(&["SELECT"])
        }
        [_, second, ..] => !second.text.starts_with('"') && all.array_windows().all(is_value),
        _ => false,
    }
}
