//! Finds the clauses of a `CREATE TABLE` that a plain SQLite may not understand, and writes the statement without some of them.

use std::ops::Range;

use crate::tables::sql::amounts::unquoted;
use crate::tables::sql::tokens::{Kind, Token, whole_tokens};

#[derive(Clone, PartialEq, Eq)]
pub(super) enum Rule<'a> {
    /// With its name. It can also stand in a key.
    Collation(&'a str),
    /// These three have their expressions.
    Check(&'a str),
    Default(&'a str),
    Generated(&'a str),
    /// It has no columns if it refers to the primary key.
    Reference {
        parent: String,
        columns: Vec<String>,
    },
}

pub(super) struct Clause<'a> {
    pub(super) rule: Rule<'a>,
    /// The name of its column. For a constraint of the table, it means nothing.
    pub(super) column: &'a str,
    /// With `CONSTRAINT` and its name.
    pub(super) text: &'a str,
    tokens: Range<usize>,
}

pub(super) struct Table<'a> {
    create: &'a str,
    tokens: Vec<Token<'a>>,
    /// The places of the brackets around the columns.
    open: usize,
    close: usize,
}

/// Returns the place after the token at `at`, or after the brackets that open there.
pub(super) fn after(tokens: &[Token<'_>], at: usize) -> usize {
    let mut depth = 0;
    let last = tokens.iter().skip(at).position(|token| {
        depth += i32::from(token.is(&["("])) - i32::from(token.is(&[")"]));
        depth <= 0
    });
    last.map_or(tokens.len(), |last| at + last + 1)
}

impl<'a> Table<'a> {
    pub(super) fn new(create: &'a str) -> Self {
        let tokens: Vec<_> = whole_tokens(create).collect();
        let open = tokens.iter().position(|token| token.is(&["("])).unwrap_or(0);
        Self { create, open, close: after(&tokens, open).saturating_sub(1), tokens }
    }

    fn is(&self, at: usize, all: &[&str]) -> bool {
        self.tokens.get(at).is_some_and(|token| token.is(all))
    }

    fn text(&self, tokens: Range<usize>) -> &'a str {
        &self.create[self.tokens[tokens.start].at..self.tokens[tokens.end - 1].end()]
    }

    pub(super) fn clauses(&self) -> Vec<Clause<'a>> {
        let (mut found, mut line, mut at) = (Vec::new(), self.open + 1, self.open + 1);
        let mut depth = 0;
        while at < self.close {
            let Some((rule, mut tokens)) = self.rule_at(at) else {
                // The brackets of a key are entered, because a column in there can have a collation.
                depth += i32::from(self.is(at, &["("])) - i32::from(self.is(at, &[")"]));
                line = if depth == 0 && self.is(at, &[","]) { at + 1 } else { line };
                at += 1;
                continue;
            };
            if tokens.start >= 2 && self.is(tokens.start - 2, &["CONSTRAINT"]) {
                tokens.start -= 2;
            }
            let column = self.tokens[if depth == 0 { line } else { at - 1 }].unquoted();
            let text = self.text(tokens.clone());
            at = tokens.end;
            found.push(Clause { rule, column, text, tokens });
        }
        found
    }

    fn rule_at(&self, at: usize) -> Option<(Rule<'a>, Range<usize>)> {
        let keyword = self.tokens[at].text.to_ascii_uppercase();
        if !["COLLATE", "CHECK", "DEFAULT", "AS", "REFERENCES", "FOREIGN"]
            .contains(&keyword.as_str())
        {
            return None;
        }
        let mut next = after(&self.tokens, at + 1);
        Some(match keyword.as_str() {
            "COLLATE" => (Rule::Collation(self.tokens[at + 1].unquoted()), at..next),
            "CHECK" => {
                let conflict = if self.is(next, &["ON"]) { 3 } else { 0 };
                (Rule::Check(self.text(at + 1..next)), at..next + conflict)
            }
            "DEFAULT" => {
                // A number with a sign or a point, and a blob, have several tokens.
                while next < self.close && self.continues_literal(next) {
                    next += 1;
                }
                (Rule::Default(self.text(at + 1..next)), at..next)
            }
            "AS" => {
                let start = if self.is(at - 1, &["ALWAYS"]) && self.is(at - 2, &["GENERATED"]) {
                    at - 2
                } else {
                    at
                };
                let storage = usize::from(self.is(next, &["STORED", "VIRTUAL"]));
                (Rule::Generated(self.text(at + 1..next)), start..next + storage)
            }
            "FOREIGN" => self.reference(at, after(&self.tokens, at + 2) + 1),
            _ => self.reference(at, at + 1),
        })
    }

    fn continues_literal(&self, at: usize) -> bool {
        let touches = self.tokens[at - 1].end() == self.tokens[at].at;
        self.is(at - 1, &["+", "-"])
            || touches
                && !self.is(at - 1, &[")"])
                && !self.is(at, &[","])
                && !self.tokens[at - 1].text.ends_with('\'')
    }

    fn reference(&self, start: usize, parent: usize) -> (Rule<'a>, Range<usize>) {
        let mut at = parent + 1;
        if self.is(at, &["("]) {
            at = after(&self.tokens, at);
        }
        let columns = self.tokens[parent + 1..at].iter().filter(|token| token.kind != Kind::Sign);
        let rule = Rule::Reference {
            parent: unquoted(self.tokens[parent].text),
            columns: columns.map(|token| unquoted(token.text)).collect(),
        };

        loop {
            at += if self.is(at, &["ON"]) {
                3 + usize::from(self.is(at + 2, &["SET", "NO"]))
            } else if self.is(at, &["MATCH", "INITIALLY"])
                || self.is(at, &["NOT"]) && self.is(at + 1, &["DEFERRABLE"])
            {
                2
            } else if self.is(at, &["DEFERRABLE"]) {
                1
            } else {
                return (rule, start..at);
            };
        }
    }

    /// Returns the statement without these clauses, in two parts: up to its last bracket, and options such as `STRICT`.
    pub(super) fn without(&self, clauses: &[&Clause<'_>]) -> [String; 2] {
        let mut is_kept = vec![true; self.tokens.len()];
        for clause in clauses {
            is_kept[clause.tokens.clone()].fill(false);
        }

        let (mut text, mut comma) = (String::new(), None);
        for at in (0..=self.close).filter(|at| is_kept[*at]) {
            // A line that has lost all its clauses also loses its comma.
            if let Some(length) = comma.take().filter(|_| self.is(at, &[",", ")"])) {
                text.truncate(length);
            }
            comma = self.is(at, &[","]).then_some(text.len());

            let token = &self.tokens[at];
            let before = at.checked_sub(1).map_or(0, |before| self.tokens[before].end());
            if at > 0 && !is_kept[at - 1] && before == token.at && token.kind != Kind::Sign {
                text.push(' ');
            }
            text.push_str(&self.create[before..token.end()]);
        }
        [text, self.create[self.tokens[self.close].end()..].to_owned()]
    }
}
