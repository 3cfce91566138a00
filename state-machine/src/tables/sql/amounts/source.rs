//! Parses the text of a statement, and keeps what the tree forgets: how the author has spelled each column of a result.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::panic::{self, AssertUnwindSafe};
use std::thread;

use sqlite3_parser::ast::{Cmd, OneSelect, ResultColumn, Stmt};
use sqlite3_parser::lexer::sql::Parser;
use sqlite3_parser::{Bump, FallibleIterator};

use crate::tables::sql::parameters;
use crate::tables::sql::tokens::{Token, code};

/// SQLite refuses a statement before it is nested so deeply.
pub(super) const MAX_DEPTH: usize = 3_000;
/// Enough for [`MAX_DEPTH`] in a build without optimisation. Only the used part takes memory.
const STACK_BYTES: usize = 128 << 20;
/// The stack of any thread is enough for a tree of this height.
pub(super) const SHALLOW: usize = 40;
const AFTER_COLUMNS: [&str; 13] = [
    "FROM",
    "WHERE",
    "GROUP",
    "HAVING",
    "WINDOW",
    "ORDER",
    "LIMIT",
    "UNION",
    "EXCEPT",
    "INTERSECT",
    "ON",
    "RETURNING",
    ";",
];

pub(super) struct Source<'a> {
    written: &'a str,
    /// Each parameter has its number, so a rewritten statement can move or repeat it.
    numbered: String,
    /// The spellings of the columns, by what the library prints for them.
    names: OnceCell<BTreeMap<String, Vec<String>>>,
}

/// Returns a number that the height of a statement's tree does not exceed.
pub(super) fn most_height(statement: &str) -> usize {
    /// A list in brackets. Each token of an item can put all that the item has so far one level deeper.
    #[derive(Default)]
    struct List {
        highest_item: usize,
        item: usize,
    }
    let mut open = Vec::new();
    let mut list = List::default();

    for token in code(statement) {
        match token.text {
            "(" => open.push(std::mem::take(&mut list)),
            ")" => {
                let inner = std::mem::replace(&mut list, open.pop().unwrap_or_default());
                list.item += 1 + inner.highest_item.max(inner.item);
            }
            "," => list = List { highest_item: list.highest_item.max(list.item), item: 0 },
            _ => list.item += 1,
        }
    }
    if open.is_empty() { list.highest_item.max(list.item) } else { usize::MAX }
}

/// Runs work on a tree with enough stack. Returns `None` if the parser has panicked.
///
/// A thread takes ten times as long as a small statement, so a shallow tree gets none.
pub(super) fn with_stack<T: Send>(
    is_shallow: bool,
    work: impl FnOnce() -> T + Send,
) -> std::io::Result<Option<T>> {
    if is_shallow {
        return Ok(panic::catch_unwind(AssertUnwindSafe(work)).ok());
    }
    thread::scope(|scope| {
        let builder = thread::Builder::new().name("amounts".to_owned()).stack_size(STACK_BYTES);
        Ok(builder.spawn_scoped(scope, work)?.join().ok())
    })
}

pub(super) fn parse<'t>(arena: &'t Bump, text: &'t str) -> Option<Cmd<'t>> {
    let mut depth = 0_usize;
    for token in code(text) {
        depth =
            (depth + usize::from(token.text == "(")).saturating_sub(usize::from(token.text == ")"));
        if depth > MAX_DEPTH {
            return None;
        }
    }
    // The library takes a byte order mark for a letter.
    let start = code(text).next()?.at;
    let mut text = &text[start..];
    while let Some(changed) = with_offset(text) {
        text = arena.alloc_str(&changed);
    }
    Parser::new(arena, text.as_bytes()).next().ok()?
}

/// Writes the first `LIMIT a, b` as `LIMIT b OFFSET a`, because the library takes `a` for the limit.
fn with_offset(text: &str) -> Option<String> {
    // For each open bracket: where the values of its LIMIT begin, and where their comma is.
    let mut limits = vec![(None, None)];
    let swapped = |start: usize, comma: usize, end: usize| {
        let (offset, count) = (&text[start..comma], &text[comma + 1..end]);
        format!("{} {count}\nOFFSET {offset} {}", &text[..start], &text[end..])
    };

    for token in code(text) {
        let (start, comma) = limits.last_mut()?;
        if token.is(&[")", ";", "ON", "RETURNING"]) {
            if let (Some(start), Some(comma)) = (start.take(), comma.take()) {
                return Some(swapped(start, comma, token.at));
            }
        } else if token.is(&["LIMIT"]) {
            *start = Some(token.at + token.text.len());
        } else if token.text == "," && start.is_some() {
            *comma = Some(token.at);
        }
        match token.text {
            "(" => limits.push((None, None)),
            ")" => drop(limits.pop()),
            _ => {}
        }
    }
    let (start, comma) = limits.pop()?;
    Some(swapped(start?, comma?, text.len()))
}

/// Returns the text of each column of each `SELECT` and `RETURNING`. Those of outer queries come first.
fn result_columns(text: &str) -> Vec<&str> {
    let mut columns = Vec::new();
    // For each open bracket: where its present column begins, if it has one.
    let mut starts = vec![None];
    let mut previous = "";

    for token in code(text) {
        let end = token.at + token.text.len();
        let is_after = |word: &str| previous.eq_ignore_ascii_case(word);
        let depth = starts.len();
        let Some(start) = starts.last_mut() else { break };

        let is_operator = token.is(&["FROM"]) && is_after("DISTINCT");
        if token.is(&AFTER_COLUMNS) && !is_operator || token.is(&[",", ")"]) {
            let ended = start.take();
            columns.extend(ended.map(|start| (depth, text[start..token.at].trim_ascii())));
            *start = ended.filter(|_| token.text == ",").map(|_| end);
        }
        if token.is(&["SELECT", "RETURNING"])
            || token.is(&["DISTINCT", "ALL"]) && is_after("SELECT")
        {
            *start = Some(end);
        }
        match token.text {
            "(" => starts.push(None),
            ")" => drop(starts.pop()),
            _ => {}
        }
        previous = token.text;
    }
    columns.extend(starts.into_iter().flatten().map(|start| (1, text[start..].trim_ascii())));
    columns.sort_by_key(|(depth, _)| *depth);
    columns.into_iter().map(|(_, column)| column).collect()
}

/// Returns what the library prints for a column without an alias.
fn printed(column: &str) -> Option<String> {
    let arena = Bump::new();
    let text = format!("SELECT {column}");
    let Cmd::Stmt(Stmt::Select(select)) = parse(&arena, &text)? else { return None };
    let OneSelect::Select { columns: [ResultColumn::Expr(expression, None)], .. } =
        &select.body.select
    else {
        return None;
    };
    Some(expression.to_string())
}

impl<'a> Source<'a> {
    pub(super) fn new(written: &'a str) -> Self {
        Self { written, numbered: parameters::all_numbered(written), names: OnceCell::new() }
    }

    pub(super) fn text(&self) -> &str {
        &self.numbered
    }

    /// Returns the place and the spelling that the author has given to an expression which the library prints so.
    pub(super) fn find(&self, printed: &str) -> Option<(usize, &'a str)> {
        let wanted: Vec<_> = code(printed).collect();
        let all: Vec<_> = code(self.written).collect();
        let is_same = |tokens: &&[Token<'_>]| {
            tokens.iter().zip(&wanted).all(|(token, wanted)| token.is(&[wanted.text]))
        };

        let found =
            all.windows(wanted.len().max(1)).find(is_same).filter(|_| !wanted.is_empty())?;
        let start = found.first()?.at;
        Some((start, &self.written[start..found.last()?.end()]))
    }

    /// SQLite names a column without an alias by its text. `repeats`: how often its query has had the same expression before.
    pub(super) fn name_of(&self, printed_column: &str, repeats: usize) -> String {
        let names = self.names.get_or_init(|| {
            let mut names = BTreeMap::<_, Vec<_>>::new();
            for (numbered, written) in
                result_columns(&self.numbered).into_iter().zip(result_columns(self.written))
            {
                if let Some(printed) = printed(numbered) {
                    names.entry(printed).or_default().push(written.to_owned());
                }
            }
            names
        });
        let spelling = names.get(printed_column).and_then(|all| all.get(repeats).or(all.first()));
        spelling.map_or(printed_column, String::as_str).to_owned()
    }
}
