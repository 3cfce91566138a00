//! Divides the output of `pg_dump` into statements and rows, and keeps only one of them in memory.

use super::super::text::{Lines, MAX_LINE_BYTES, TOO_LONG, Text};
use super::super::{SourceError, fault};

/// A statement keeps no more than this. Only views and functions can be so long, and nobody reads these.
const MAX_STATEMENT_BYTES: usize = 16 << 20;
/// The limit of PostgreSQL.
const MAX_COLUMNS: usize = 1600;
const LAST_WORDS: &str = "-- PostgreSQL database dump complete";
const CUT: &str = "the dump is cut here, or pg_dump has failed, or is still writing. Dump again, and read what pg_dump says";
const STRANGE: &str = "pg_dump does not write rows in this way. Import its output without changes";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// A keyword, a name without quotes, a number or a sign.
    Bare,
    Name,
    Text,
    /// The body of a function, or a text with escapes.
    Other,
}

/// The text has no quotes.
#[derive(Debug)]
pub(super) struct Token {
    pub(super) kind: Kind,
    pub(super) text: String,
}

impl Token {
    /// Whether it is one of these keywords or signs.
    pub(super) fn is(&self, all: &[&str]) -> bool {
        self.kind == Kind::Bare && all.iter().any(|it| self.text.eq_ignore_ascii_case(it))
    }

    /// What it adds to the number of open brackets.
    pub(super) fn nesting(&self) -> i64 {
        i64::from(self.is(&["(", "["])) - i64::from(self.is(&[")", "]"]))
    }
}

/// Removes these keywords and signs from the beginning, if all are there.
pub(super) fn skip(tokens: &mut &[Token], words: &str) -> bool {
    let count = words.split(' ').count();
    let fits = tokens.len() >= count && words.split(' ').zip(*tokens).all(|(a, b)| b.is(&[a]));
    if fits {
        *tokens = &tokens[count..];
    }
    fits
}

/// Removes a name from the beginning. Returns it with its schema, and without.
pub(super) fn take_name(tokens: &mut &[Token]) -> Option<(String, String)> {
    let mut name = &tokens.split_off_first()?.text;
    let mut full = name.clone();
    while skip(tokens, ".") {
        name = &tokens.split_off_first()?.text;
        full = format!("{full}.{name}");
    }
    Some((full, name.clone()))
}

/// Where the rows of a `COPY` or an `INSERT` go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Head {
    /// With its schema.
    pub(super) table: String,
    /// Empty for all columns.
    pub(super) columns: Vec<String>,
}

pub(super) enum Item {
    Statement(Vec<Token>),
    /// [`Script::row`] or [`Script::skip_rows`] must take them before the next item.
    Rows(Head),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Rows {
    None,
    OfCopy,
    OfInsert,
}

pub(super) struct Script<'a> {
    text: &'a Text,
    lines: Lines<'a>,
    /// The place in the present line.
    at: usize,
    rows: Rows,
    /// Whether Windows has put a CR before each line break, also within texts.
    has_returns: bool,
    is_complete: bool,
    /// Where the last statement or row begins.
    pub(super) line: u64,
}

/// Returns the value of a cell of `COPY`.
fn unescape(cell: &str) -> Option<String> {
    let (mut text, mut rest) = (String::with_capacity(cell.len()), cell);
    while let Some((before, after)) = rest.split_once('\\') {
        text += before;
        text.push(match after.as_bytes().first()? {
            b'\\' => '\\',
            b'b' => '\x08',
            b'f' => '\x0c',
            b'n' => '\n',
            b'r' => '\r',
            b't' => '\t',
            b'v' => '\x0b',
            _ => return None,
        });
        rest = &after[1..];
    }
    Some(text + rest)
}

fn is_in_word(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_' || !letter.is_ascii()
}

fn head_of(mut tokens: &[Token]) -> Option<Head> {
    let (rest, mut columns) = (&mut tokens, Vec::new());
    let is_copy = skip(rest, "COPY");
    (is_copy || skip(rest, "INSERT INTO")).then_some(())?;
    let table = take_name(rest)?.0;
    while skip(rest, if columns.is_empty() { "(" } else { "," }) {
        columns.push(rest.split_off_first()?.text.clone());
    }
    skip(rest, ")");
    skip(rest, "OVERRIDING SYSTEM VALUE");
    (skip(rest, if is_copy { "FROM stdin" } else { "VALUES" }) && rest.is_empty())
        .then_some(Head { table, columns })
}

impl<'a> Script<'a> {
    pub(super) fn open(text: &'a Text) -> Result<Self, SourceError> {
        let mut lines = text.lines()?;
        lines.advance()?;
        let has_returns = lines.line.ends_with("\r\n");
        Ok(Self { text, lines, at: 0, rows: Rows::None, has_returns, is_complete: false, line: 1 })
    }

    pub(super) fn fault(&self, what: impl std::fmt::Display) -> SourceError {
        fault(self.text.line(self.line), what)
    }

    fn advance(&mut self) -> Result<bool, SourceError> {
        self.at = 0;
        let has_line = self.lines.advance()?;
        if self.has_returns && self.lines.line.ends_with("\r\n") {
            self.lines.line.remove(self.lines.line.len() - 2);
        }
        Ok(has_line)
    }

    /// Returns the text up to `end`, and goes behind that.
    fn until(&mut self, end: &str) -> Result<String, SourceError> {
        let mut text = String::new();
        loop {
            let rest = &self.lines.line[self.at..];
            if let Some((last, _)) = rest.split_once(end) {
                self.at += last.len() + end.len();
                return Ok(text + last);
            }
            text += rest;
            if text.len() > MAX_LINE_BYTES {
                return Err(self.fault(TOO_LONG));
            } else if !self.advance()? {
                return Err(self.lines.fault(CUT));
            }
        }
    }

    /// Reads on from behind an opening quote.
    fn quoted(&mut self, quote: &str, kind: Kind) -> Result<Token, SourceError> {
        let mut text = String::new();
        while text.len() <= MAX_LINE_BYTES {
            let piece = self.until(quote)?;
            text += &piece;
            let is_escaped = kind == Kind::Other
                && piece.bytes().rev().take_while(|it| *it == b'\\').count() % 2 == 1;
            if !is_escaped {
                if !self.lines.line[self.at..].starts_with(quote) {
                    return Ok(Token { kind, text });
                }
                self.at += 1;
            }
            text += quote;
        }
        Err(self.fault(TOO_LONG))
    }

    /// Goes to the next token. Returns false at the end of the file.
    fn skip_space(&mut self) -> Result<bool, SourceError> {
        loop {
            let rest = self.lines.line[self.at..].trim_ascii_start();
            self.at = self.lines.line.len() - rest.len();
            let commands = ["\\restrict ", "\\unrestrict ", "\\connect ", "\\encoding ", "--"];
            if rest.starts_with("/*") {
                self.at += 2;
                self.until("*/")?;
            } else if rest.is_empty() || commands.iter().any(|it| rest.starts_with(it)) {
                self.is_complete |= rest.trim_end() == LAST_WORDS;
                if !self.advance()? {
                    return Ok(false);
                }
            } else {
                self.is_complete = false;
                return Ok(true);
            }
        }
    }

    fn token(&mut self) -> Result<Token, SourceError> {
        if !self.skip_space()? || !self.lines.line.ends_with('\n') {
            return Err(self.lines.fault(CUT));
        }
        let rest = &self.lines.line[self.at..];
        let after = |from: usize, fits: fn(char) -> bool| {
            rest.len() - rest[from..].trim_start_matches(fits).len()
        };
        let (length, quoting) = match rest.as_bytes() {
            [b'"', ..] => (1, Some(("\"", Kind::Name))),
            [b'\'', ..] => (1, Some(("'", Kind::Text))),
            [b'B', b'\'', ..] => (2, Some(("'", Kind::Text))),
            [b'E' | b'e', b'\'', ..] => (2, Some(("'", Kind::Other))),
            [b'$', ..] if rest[after(1, is_in_word)..].starts_with('$') => {
                let tag = rest[..=after(1, is_in_word)].to_owned();
                self.at += tag.len();
                return Ok(Token { kind: Kind::Other, text: self.until(&tag)? });
            }
            [b'0'..=b'9', ..] | [b'-', b'0'..=b'9', ..] => {
                (after(1, |it| it.is_ascii_digit() || ".eE+-".contains(it)), None)
            }
            _ if rest.starts_with(is_in_word) => (after(0, |it| is_in_word(it) || it == '$'), None),
            _ => (1, None),
        };
        let text = rest[..length].to_owned();
        self.at += length;
        match quoting {
            Some((quote, kind)) => self.quoted(quote, kind),
            None => Ok(Token { kind: Kind::Bare, text }),
        }
    }

    pub(super) fn item(&mut self) -> Result<Option<Item>, SourceError> {
        if !self.skip_space()? {
            return if self.is_complete { Ok(None) } else { Err(self.lines.fault(CUT)) };
        }
        self.line = self.lines.number;
        let first = self.token()?;
        let (is_copy, is_insert) = (first.is(&["COPY"]), first.is(&["INSERT"]));
        let (mut tokens, mut bytes, mut depth, mut is_in_body) = (vec![first], 0, 0, false);
        loop {
            let token = self.token()?;
            // A rule has statements in brackets, and a function can have them between `BEGIN ATOMIC` and `END`.
            let follows = |words: &[&str]| tokens.last().is_some_and(|it| it.is(words));
            if token.is(&["ATOMIC"]) && follows(&["BEGIN"]) {
                is_in_body = true;
            } else if token.is(&["END"]) && follows(&[";", "ATOMIC"]) {
                is_in_body = false;
            } else if token.is(&[";"]) && depth <= 0 && !is_in_body {
                break;
            }
            depth += token.nesting();
            bytes += size_of::<Token>() + token.text.len();
            // A table can have this name, too.
            let has_rows = is_insert && depth == 0 && token.is(&["VALUES"]) && !follows(&["."]);
            tokens.truncate(tokens.len() - usize::from(bytes > MAX_STATEMENT_BYTES));
            tokens.push(token);
            if has_rows {
                break;
            }
        }
        if !is_copy && !is_insert {
            return Ok(Some(Item::Statement(tokens)));
        }
        self.rows = if is_copy { Rows::OfCopy } else { Rows::OfInsert };
        head_of(&tokens).map(|it| Some(Item::Rows(it))).ok_or_else(|| self.fault(STRANGE))
    }

    /// Ends the rows of a `COPY` at their last line.
    fn is_row_of_copy(&mut self) -> Result<bool, SourceError> {
        self.at = self.lines.line.len();
        if ["\\.\n", "\\.\r\n"].contains(&&*self.lines.line) {
            self.rows = Rows::None;
        } else if self.lines.line.is_empty() {
            return Err(self.lines.fault(CUT));
        }
        Ok(self.rows == Rows::OfCopy)
    }

    /// Returns the values of the next row. `DEFAULT` is NULL, because it stands only for a generated column.
    pub(super) fn row(&mut self) -> Result<Option<Vec<Option<String>>>, SourceError> {
        match self.rows {
            Rows::None => Ok(None),
            Rows::OfInsert => self.row_of_insert().map(Some),
            Rows::OfCopy => {
                self.advance()?;
                self.line = self.lines.number;
                if !self.is_row_of_copy()? {
                    return Ok(None);
                }
                let line = self.lines.line.strip_suffix('\n').ok_or_else(|| self.fault(CUT))?;
                let value = |it| if it == r"\N" { Some(None) } else { unescape(it).map(Some) };
                let row: Option<_> = line.split('\t').take(MAX_COLUMNS + 1).map(value).collect();
                row.map(Some).ok_or_else(|| self.fault(STRANGE))
            }
        }
    }

    fn row_of_insert(&mut self) -> Result<Vec<Option<String>>, SourceError> {
        let (mut sign, mut row, mut bytes) = (self.token()?, Vec::new(), 0);
        self.line = self.lines.number;
        while sign.is(if row.is_empty() { &["("] } else { &[","] }) && row.len() <= MAX_COLUMNS {
            let value = self.token()?;
            bytes += value.text.len();
            let is_literal = value.kind == Kind::Text
                || value.is(&["true", "false", "NULL", "DEFAULT"])
                || value.kind == Kind::Bare && value.text.parse::<f64>().is_ok();
            if bytes > MAX_LINE_BYTES {
                return Err(self.fault(TOO_LONG));
            }
            sign = self.token()?;
            if !is_literal {
                return Err(self.fault(STRANGE));
            }
            row.push((!value.is(&["NULL", "DEFAULT"])).then_some(value.text));
        }
        let mut end = self.token()?;
        for word in ["ON", "CONFLICT", "DO", "NOTHING"] {
            if end.is(&[word]) {
                end = self.token()?;
            }
        }
        if end.is(&[";"]) {
            self.rows = Rows::None;
        }
        if sign.is(&[")"]) && end.is(&[",", ";"]) { Ok(row) } else { Err(self.fault(STRANGE)) }
    }

    /// A table that is left out can have rows of any length in a `COPY`.
    pub(super) fn skip_rows(&mut self) -> Result<(), SourceError> {
        while self.rows == Rows::OfCopy {
            self.lines.glance()?;
            self.is_row_of_copy()?;
        }
        while self.row()?.is_some() {}
        Ok(())
    }
}
