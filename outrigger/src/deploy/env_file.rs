//! Files of variables: `NAME=value`, as people write them, and as systemd reads them.
//!
//! Nothing in a value is expanded, so a `$` in a secret stays. No error quotes the file, because it has secrets.

use std::collections::BTreeMap;
use std::ops::Range;

use anyhow::{Result, bail, ensure};

/// The system refuses a variable of more than 128 KiB.
const MAX_VALUE_BYTES: usize = 100_000;

/// What a line says about a variable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Value {
    Text(String),
    /// `NAME=`
    Unset,
    /// `NAME`
    Inherited,
}

/// Returns each variable, with the bytes of the text that define it.
pub(super) fn parse(text: &str) -> Result<BTreeMap<String, (Value, Range<usize>)>> {
    let (mut all, mut rest) = (BTreeMap::new(), text.trim_start());
    while !rest.is_empty() {
        let start = text.len() - rest.len();
        let line = || text[..start].matches('\n').count() + 1;
        if rest.starts_with('#') {
            rest = rest[end_of_line(rest)..].trim_start();
            continue;
        }
        let (name, value, after) =
            variable(rest).map_err(|error| anyhow::anyhow!("line {}: {error}", line()))?;
        let earlier = all.insert(name.to_owned(), (value, start..text.len() - after.len()));
        ensure!(earlier.is_none(), "line {}: {name} is set a second time", line());
        rest = after.trim_start();
    }
    Ok(all)
}

fn end_of_line(text: &str) -> usize {
    text.find('\n').unwrap_or(text.len())
}

fn variable(text: &str) -> Result<(&str, Value, &str)> {
    let blank = [' ', '\t'];
    let text = text.strip_prefix("export ").unwrap_or(text).trim_start_matches(blank);
    let is_end = |it: char| !it.is_ascii_alphanumeric() && it != '_';
    let (name, rest) = text.split_at(text.find(is_end).unwrap_or(text.len()));
    let (rest, advice) = (rest.trim_start_matches(blank), "write NAME=value");
    ensure!(name.starts_with(|it: char| !it.is_ascii_digit()), advice);
    let Some(rest) = rest.strip_prefix('=') else {
        // Otherwise a pasted secret would count as a name, and appear in a message.
        let is_alone = end_of_line(rest) == 0 || rest.starts_with('#');
        ensure!(is_alone && name == name.to_ascii_uppercase(), advice);
        return Ok((name, Value::Inherited, rest));
    };
    let (value, rest) = if rest.trim_start_matches(blank).starts_with(['"', '\'']) {
        quoted(rest.trim_start_matches(blank))?
    } else {
        let line = &rest[..end_of_line(rest)];
        let comment = [" #", "\t#"].into_iter().filter_map(|start| line.find(start)).min();
        let (value, rest) = rest.split_at(comment.unwrap_or(line.len()));
        if value.trim().is_empty() {
            return Ok((name, Value::Unset, rest));
        }
        (value.trim().to_owned(), rest)
    };
    let after = rest[..end_of_line(rest)].trim();
    ensure!(after.is_empty() || after.starts_with('#'), "text follows the closing quote");
    check(name, &value)?;
    Ok((name, Value::Text(value), rest))
}

/// Refuses what would not reach the program.
pub(super) fn check(name: &str, value: &str) -> Result<()> {
    let is_refused = |it: char| it.is_control() && !"\n\t".contains(it) || it == '\u{feff}';
    ensure!(!value.contains(is_refused), "{name} has a control character, which systemd refuses");
    ensure!(value.len() <= MAX_VALUE_BYTES, "{name} has more than {MAX_VALUE_BYTES} bytes");
    Ok(())
}

fn quoted(text: &str) -> Result<(String, &str)> {
    let (mut letters, mut value) = (text.chars(), String::new());
    let quote = letters.next();
    while let Some(letter) = letters.next() {
        if Some(letter) == quote {
            return Ok((value, letters.as_str()));
        } else if letter != '\\' || quote == Some('\'') {
            value.push(letter);
            continue;
        }
        match letters.next() {
            Some('n') => value.push('\n'),
            Some(escaped @ ('\\' | '"' | '$' | '`')) => value.push(escaped),
            other => value.extend(['\\'].into_iter().chain(other)),
        }
    }
    bail!("a quote is not closed")
}

/// Returns a line that systemd, a shell and [`parse`] all read as this value.
pub(super) fn line(name: &str, value: &str) -> String {
    let escaped = ['\\', '"', '$', '`']
        .iter()
        .fold(value.to_owned(), |text, letter| text.replace(*letter, &format!("\\{letter}")));
    format!("{name}=\"{escaped}\"")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(text: &str) -> Value {
        parse(text).unwrap().remove("A").unwrap().0
    }

    #[test]
    fn values_stay_text() {
        for (text, wanted) in [
            ("A=$HOME#1 'x'", "$HOME#1 'x'"),
            ("# B=\"\n\n export A = b c # d\nB=2", "b c"),
            ("A='a\\n\n\"$b' # c", "a\\n\n\"$b"),
            ("A=\"a\\nb \\\" \\d\"", "a\nb \" \\d"),
            ("A=x\t# comment", "x"),
            ("A=\"\"", ""),
        ] {
            assert_eq!(value(text), Value::Text(wanted.to_owned()), "{text}");
            assert_eq!(value(&line("A", wanted)), Value::Text(wanted.to_owned()), "{text}");
        }
        assert_eq!([value("A= # gone\nB=1"), value("A\nB=1")], [Value::Unset, Value::Inherited]);
    }

    #[test]
    fn name_alone_can_have_a_comment() {
        assert_eq!(value("A   # from CI\nB=1"), Value::Inherited);
    }

    #[test]
    fn errors_name_the_line_and_no_secret() {
        for text in [
            "B=1\nA='hunter2",
            "B=1\nhunter2",
            "B=1\nA=\"hunter\"2",
            "B=1\nB=hunter2",
            "\n=hunter2",
        ] {
            let error = parse(text).unwrap_err().to_string();
            assert!(error.starts_with("line 2: ") && !error.contains("hunter"), "{error}");
        }
    }
}
