//! Divides SQL where SQLite does, so that a `;` or a `--` within a text or a comment means nothing.

use std::iter;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A keyword, a name without quotes, a number or a parameter.
    Word,
    /// A text or a name, with its quotes.
    Quoted,
    Comment,
    Sign,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Token<'a> {
    pub(crate) kind: Kind,
    pub(crate) text: &'a str,
    /// Its first byte in the SQL.
    pub(crate) at: usize,
}

impl<'a> Token<'a> {
    /// Returns a name without its quotes.
    pub(crate) fn unquoted(&self) -> &'a str {
        self.text.trim_matches(['"', '\'', '`', '[', ']'])
    }

    /// Returns the byte after its last one.
    pub(crate) fn end(&self) -> usize {
        self.at + self.text.len()
    }

    /// Whether it is one of these keywords or signs.
    pub(crate) fn is(&self, all: &[&str]) -> bool {
        all.iter().any(|it| self.text.eq_ignore_ascii_case(it))
    }
}

/// Returns all tokens but white space. One that is not closed has the rest of the SQL.
pub(crate) fn tokens(sql: &str) -> impl Iterator<Item = Token<'_>> {
    let mut rest = sql;
    iter::from_fn(move || {
        rest = rest.trim_start_matches([' ', '\t', '\n', '\x0b', '\x0c', '\r', '\u{feff}']);
        let (kind, bytes) = first(rest)?;
        let token = Token { kind, text: &rest[..bytes], at: sql.len() - rest.len() };
        rest = &rest[bytes..];
        Some(token)
    })
}

/// Like [`tokens`], without comments.
pub(crate) fn code(sql: &str) -> impl Iterator<Item = Token<'_>> {
    tokens(sql).filter(|token| token.kind != Kind::Comment)
}

/// Like [`code`], but a name or a text with a doubled quote is one token.
pub(crate) fn whole_tokens(sql: &str) -> impl Iterator<Item = Token<'_>> {
    let mut all = code(sql).peekable();
    iter::from_fn(move || {
        let mut token = all.next()?;
        while let Some(rest) = all.next_if(|next| {
            let is_quoted = token.kind == Kind::Quoted && !token.text.starts_with('[');
            is_quoted && next.at == token.end() && next.text.starts_with(&token.text[..1])
        }) {
            token.text = &sql[token.at..rest.end()];
        }
        Some(token)
    })
}

/// Returns the parts between the commas of the brackets that open at the first token, and the tokens after these.
pub(crate) fn bracketed<'t, 'a>(
    tokens: &'t [Token<'a>],
) -> (Vec<&'t [Token<'a>]>, &'t [Token<'a>]) {
    let (mut parts, mut depth, mut start) = (Vec::new(), 0, 1);
    for (at, token) in tokens.iter().enumerate() {
        depth += i32::from(token.is(&["("])) - i32::from(token.is(&[")"]));
        if depth == 0 || depth == 1 && token.is(&[","]) {
            parts.push(&tokens[start.min(at)..at]);
            start = at + 1;
        }
        if depth == 0 {
            break;
        }
    }
    (parts, tokens.get(start..).unwrap_or_default())
}

/// Returns the kind and the length of the first token. A doubled quote gives two tokens.
fn first(sql: &str) -> Option<(Kind, usize)> {
    let through = |from: usize, end: &str| {
        sql[from..].find(end).map_or(sql.len(), |at| from + at + end.len())
    };
    let is_in_word = |it: char| it.is_ascii_alphanumeric() || !it.is_ascii() || "_$".contains(it);
    let word = |from: usize| sql.len() - sql[from..].trim_start_matches(is_in_word).len();
    Some(match sql.chars().next()? {
        '-' if sql.starts_with("--") => (Kind::Comment, through(2, "\n")),
        '/' if sql.starts_with("/*") => (Kind::Comment, through(2, "*/")),
        '\'' | '"' | '`' => (Kind::Quoted, through(1, &sql[..1])),
        '[' => (Kind::Quoted, through(1, "]")),
        // A parameter can end with any letters in brackets, as an array of Tcl does.
        '$' | '@' | ':' | '#' => match word(1) {
            end if end > 1 && sql[end..].starts_with('(') => (Kind::Word, through(end, ")")),
            end => (Kind::Word, end),
        },
        letter if is_in_word(letter) => (Kind::Word, word(0)),
        _ => (Kind::Sign, 1),
    })
}

/// Returns each statement from its first word to its `;`. SQLite reads nothing after a NUL.
pub(crate) fn statements(sql: &str) -> impl Iterator<Item = &str> {
    let sql = sql.split('\0').next().unwrap_or_default();
    let mut code = code(sql);
    iter::from_fn(move || {
        let first = code.find(|token| !token.is(&[";"]))?;
        let (mut is_trigger, mut last) = (false, [first; 2]);
        for token in &mut code {
            // A trigger has statements of its own.
            if token.is(&[";"]) && (!is_trigger || last[0].is(&[";"]) && last[1].is(&["END"])) {
                return Some(&sql[first.at..=token.at]);
            }
            is_trigger |= token.is(&["TRIGGER"]) && last[1].is(&["CREATE", "TEMP", "TEMPORARY"]);
            last = [last[1], token];
        }
        Some(&sql[first.at..])
    })
}

/// Whether its first word is one of these.
pub(crate) fn begins(sql: &str, words: &[&str]) -> bool {
    code(sql).next().is_some_and(|first| first.is(words))
}

/// Whether it calls one of these functions. A column can have such a name, too.
pub(crate) fn calls(sql: &str, functions: &[&str]) -> bool {
    let mut name = "";
    code(sql).any(|token| {
        let before = std::mem::replace(&mut name, token.unquoted());
        // These need no brackets.
        let is_bare = token.is(&["current_date", "current_time", "current_timestamp"]);
        token.is(&["("]) && functions.iter().any(|it| before.eq_ignore_ascii_case(it))
            || is_bare && token.is(functions)
    })
}

/// A quick look for a word in lower case, in any case and any place.
pub(crate) fn has_word(sql: &str, word: &str) -> bool {
    // Each statement is searched, so this skips all places that end with a letter that the word lacks.
    let bit = |letter: u8| 1_u32 << (letter % 32);
    let letters = word.bytes().fold(0, |letters, letter| letters | bit(letter));

    let mut start = 0;
    while let Some(place @ [.., last]) = sql.as_bytes().get(start..start + word.len()) {
        if letters & bit(*last) == 0 {
            start += word.len();
        } else if place.eq_ignore_ascii_case(word.as_bytes()) {
            return true;
        } else {
            start += 1;
        }
    }
    false
}
