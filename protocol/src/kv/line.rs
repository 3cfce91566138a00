//! The line form of a command. [`command`](super::command) describes it.

use bytes::Bytes;

use super::command::CommandError;
use super::list::Range;
use super::table::{Command, Field, Slot, VERBS};

/// Used instead of an expected value: the key must not exist.
const ABSENT_WORD: &str = "--absent";

/// Encodes a command as a line. Returns None if only the binary form can express it.
pub(super) fn encode(command: &Command, fields: &[Field<'_>]) -> Option<Bytes> {
    let is_word = |word: &[u8]| str::from_utf8(word).is_ok_and(is_plain);
    // Collected first, so that the line is allocated once, with its exact size.
    let (mut words, mut count) = ([command.verb().line?.as_bytes(); 4], 1);
    let by = if let [.., Field::By(by)] = fields { by.to_string() } else { String::new() };
    for field in fields {
        let (word, fits): (&[u8], _) = match *field {
            Field::Key(key) => (key, is_word(key)),
            Field::Expected(_) if command.key() == ABSENT_WORD => return None,
            Field::Expected(None) => (ABSENT_WORD.as_bytes(), true),
            Field::Expected(Some(value)) => (value, is_word(value) && value != ABSENT_WORD),
            Field::Value(value) => (value, str::from_utf8(value).is_ok_and(is_one_line)),
            Field::By(_) => (by.as_bytes(), true),
            Field::Range(range) if *range == Range::default() => continue,
            Field::Range(range @ Range { prefix, .. }) => {
                (prefix, is_word(prefix) && *range == Range::of_prefix(prefix.clone()))
            }
            Field::Index(_) | Field::Operations(_) | Field::Ttl(_) | Field::Request(_) => {
                return None;
            }
        };
        *words.get_mut(count)? = fits.then_some(word)?;
        count += 1;
    }
    Some(words[..count].join(&b' ').into())
}

/// Returns true if a key can be used in a line: no white space, no control characters.
fn is_plain(key: &str) -> bool {
    key.bytes().all(|byte| byte.is_ascii_graphic())
        || !key.contains(|c: char| c.is_whitespace() || c.is_control())
}

fn is_one_line(text: &str) -> bool {
    // Without an early exit, many bytes are compared at once.
    text.bytes().fold(0, |found, byte| found | u8::from(byte == b'\n' || byte == b'\r')) == 0
}

pub(super) fn decode(bytes: &Bytes) -> Result<Command, CommandError> {
    let text = str::from_utf8(bytes).map_err(|_not_utf8| CommandError::NotText)?;
    let line = text.strip_suffix('\n').map_or(text, |line| line.strip_suffix('\r').unwrap_or(line));
    if !is_one_line(line) {
        return Err(CommandError::ManyLines);
    }
    let mut rest = Some(line);
    let name = take_word(&mut rest).filter(|name| !name.is_empty()).ok_or(CommandError::Empty)?;
    let verb = VERBS.iter().find(|verb| verb.line == Some(name));
    let verb = verb.ok_or(CommandError::UnknownVerb)?;
    let missing = |missing| CommandError::Missing { usage: verb.usage, missing };
    let part = |text: &str| bytes.slice_ref(text.as_bytes());
    let (mut key, mut value_name) = ("", "the value");
    let command = verb.command(
        #[inline(always)]
        |slot| {
            match slot {
                Slot::Range(_) if rest.is_none_or(str::is_empty) => rest = None,
                Slot::Key(slot) | Slot::Range(Range { prefix: slot, .. }) => {
                    key = take_word(&mut rest)
                        .filter(|key| !key.is_empty())
                        .ok_or(missing("the key"))?;
                    *slot = is_plain(key).then(|| part(key)).ok_or(CommandError::KeyNotPlain)?;
                }
                Slot::Expected(_) if key == ABSENT_WORD => {
                    return Err(CommandError::AbsentBeforeKey);
                }
                Slot::Expected(expected) => {
                    let word = take_word(&mut rest).ok_or(missing("the expected value"))?;
                    *expected = (word != ABSENT_WORD).then(|| part(word));
                    value_name = "the new value";
                }
                Slot::Value(value) => *value = part(rest.take().ok_or(missing(value_name))?),
                Slot::By(by) => {
                    *by = rest.take().unwrap_or("1").parse().or(Err(CommandError::NotANumber))?;
                }
                Slot::Index(_) | Slot::Operations(_) | Slot::Ttl(_) | Slot::Request(_) => {
                    return Err(CommandError::UnknownVerb);
                }
            }
            Ok(())
        },
    )?;
    if rest.is_some() { Err(CommandError::TooMuch { usage: verb.usage }) } else { Ok(command) }
}

/// Takes the text before the next space. After the last word, `rest` is None.
fn take_word<'a>(rest: &mut Option<&'a str>) -> Option<&'a str> {
    let text = (*rest)?;
    let end = text.bytes().position(|byte| byte == b' ').unwrap_or(text.len());
    *rest = text.get(end + 1..);
    text.get(..end)
}
