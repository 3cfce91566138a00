//! Gives each numbered parameter of a statement the value with its number.
//!
//! For SQLite, only `?2` has a number. `$2`, `:2` and `@2` are names, which get the values in the order
//! of the text. SQLite's list of the names cannot correct that: `$2` and `?1` share one place in
//! `SELECT $2, ?1`. So the text is changed.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

const SIGNS: &[u8] = b"$:@";

/// Returns the statement with `?2` for each `$2`, `:2` and `@2`. It is to get `values` values.
pub(crate) fn by_number(text: &str, values: usize) -> Cow<'_, str> {
    let is_start = |pair: &[u8]| pair[1].is_ascii_digit() && SIGNS.contains(&pair[0]);
    if !text.as_bytes().windows(2).any(is_start) {
        return text.into();
    }
    let places = places(text);
    if is_in_order(places.iter().map(|place| &text[place.clone()]), values) {
        return text.into();
    }
    let (mut changed, mut done) = (String::with_capacity(text.len()), 0);
    for place in places {
        if let Some(number) = number(&text[place.clone()]) {
            changed.extend([&text[done..place.start], "?", number, " "]);
            done = place.end;
        }
    }
    (changed + &text[done..]).into()
}

/// Returns the statement with the number that SQLite gives each parameter, such as `?2` for the second `?`.
pub(super) fn all_numbered(text: &str) -> String {
    let mut numbered = String::with_capacity(text.len());
    let mut done = 0;
    let mut names = BTreeMap::new();
    let mut count = 0_usize;

    for place in places(text) {
        let number = match &text[place.clone()] {
            "?" => count + 1,
            name if name.starts_with('?') => name[1..].parse().unwrap_or(0),
            name => *names.entry(name).or_insert(count + 1),
        };
        count = count.max(number).min(usize::MAX - 1);
        numbered.extend([&text[done..place.start], &format!("?{number} ")]);
        done = place.end;
    }
    numbered + &text[done..]
}

/// Whether each value has one name, and the numbers of the names rise. Then SQLite's order is the
/// author's, also for numbers that begin with 0 or have gaps.
fn is_in_order<'a>(names: impl Iterator<Item = &'a str>, values: usize) -> bool {
    let (mut seen, mut last) = (BTreeSet::new(), None);
    for name in names.filter(|name| seen.insert(*name)) {
        let number = number(name).and_then(|it| it.parse::<u64>().ok());
        if number.is_none() || number <= last {
            return false;
        }
        last = number;
    }
    seen.len() == values
}

/// Returns the digits of a name that is a number. A cast such as `::int` is part of the name for SQLite.
fn number(name: &str) -> Option<&str> {
    let digits = name.strip_prefix(['$', ':', '@'])?.split("::").next()?;
    (!digits.is_empty() && digits.bytes().all(|it| it.is_ascii_digit())).then_some(digits)
}

/// Finds all parameters, as the tokenizer of SQLite does.
fn places(text: &str) -> Vec<Range<usize>> {
    let (mut places, mut start) = (Vec::new(), 0);
    while let rest @ [first, tail @ ..] = &text.as_bytes()[start..] {
        let through = |from: usize, end: &[u8]| {
            let found = rest[from..].windows(end.len()).position(|it| it == end);
            found.map_or(rest.len(), |at| from + at + end.len())
        };
        let length = match (first, tail.first()) {
            // A doubled quote looks like the end of one text and the beginning of another.
            (b'\'' | b'"' | b'`', _) => through(1, &[*first]),
            (b'[', _) => through(1, b"]"),
            (b'-', Some(b'-')) => through(2, b"\n"),
            (b'/', Some(b'*')) => through(2, b"*/"),
            (b'?', _) => 1 + tail.iter().take_while(|it| it.is_ascii_digit()).count(),
            (b'$' | b':' | b'@' | b'#', _) => 1 + name_length(tail),
            _ => word_length(rest).max(1),
        };
        if b"?$:@#".contains(first) {
            places.push(start..start + length);
        }
        start += length;
    }
    places
}

fn word_length(text: &[u8]) -> usize {
    let is_of_word = |it: &&u8| it.is_ascii_alphanumeric() || matches!(it, b'_' | b'$' | 0x80..);
    text.iter().take_while(is_of_word).count()
}

/// A name can have parts with `::` between them, and can end with parentheses.
fn name_length(text: &[u8]) -> usize {
    let mut length = word_length(text);
    while let Some(part) = text[length..].strip_prefix(b"::") {
        length += 2 + word_length(part);
    }
    let rest = &text[length..];
    let end = rest
        .starts_with(b"(")
        .then(|| rest.iter().position(|it| *it == b')' || it.is_ascii_whitespace()));
    length + end.flatten().filter(|end| rest[*end] == b')').map_or(0, |end| end + 1)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_parameters_are_changed() {
        for same in
            ["'$2 '' $1'", "\"$2\"", "`$2`", "[$2]", "-- $2\n", "/*/ $2 */", "a$2", "ä$2", "$2a"]
        {
            assert_eq!(by_number(&format!("{same} $2,$1"), 2), format!("{same} ?2 ,?1 "));
        }
        for open in ["'$2 $1", "[$2 $1", "/* $2 $1", "-- $2 $1"] {
            assert_eq!(by_number(open, 2), open);
        }
    }

    proptest! {
        #[test]
        fn no_text_causes_a_panic(text in r#"[$:@?#012aä'"`\[\]()/* \n-]{0,16}"#, values in 0..3_usize) {
            by_number(&text, values);
        }
    }
}
