//! The line form of a command. [`command`](super::command) describes it.

use bytes::Bytes;

use super::command::CommandError;
use super::list::Range;
use super::table::{Command, Field, Slot, VERBS};

/// Used instead of an expected value: the key must not exist.
const ABSENT_WORD: &str = "--absent";

/// Encodes a command as a line. Returns None if only the binary form can express it.
pub(super) fn encode(command: &Command, fields: &[Field<'_>]) -> Option<Bytes> {
    // Collected first, so that the line is allocated once, with its exact size.
    let (mut words, mut count) = ([command.verb().line?.as_bytes(); 4], 1);
    let by = if let [.., Field::By(by)] = fields { by.to_string() } else { String::new() };
    for field in fields {
        let (word, fits): (&[u8], _) = match *field {
            Field::Key(key) => (key, is_plain(key)),
            Field::Expected(_) if command.key() == ABSENT_WORD => return None,
            Field::Expected(None) => (ABSENT_WORD.as_bytes(), true),
            Field::Expected(Some(value)) => (value, is_plain(value) && value != ABSENT_WORD),
            Field::Value(value) => (value, check_line(value).is_ok()),
            Field::By(_) => (by.as_bytes(), true),
            Field::Range(range) if *range == Range::default() => continue,
            Field::Range(range @ Range { prefix, .. }) => {
                (prefix, is_plain(prefix) && *range == Range::of_prefix(prefix.clone()))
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
fn is_plain(key: &[u8]) -> bool {
    let is_special = |c: char| c.is_whitespace() || c.is_control();
    key.iter().all(u8::is_ascii_graphic)
        || str::from_utf8(key).is_ok_and(|key| !key.contains(is_special))
}

fn check_line(line: &[u8]) -> Result<(), CommandError> {
    // Without an early exit, many bytes are compared at once. Most lines need only this pass.
    if line.iter().fold(0, |highest, byte| highest.max(byte.wrapping_sub(b' '))) < 0x80 - b' ' {
        return Ok(());
    }
    str::from_utf8(line).map_err(|_not_utf8| CommandError::NotText)?;
    let breaks = line.iter().fold(0, |found, byte| found | u8::from(matches!(byte, b'\n' | b'\r')));
    (breaks == 0).then_some(()).ok_or(CommandError::ManyLines)
}

pub(super) fn decode(bytes: &Bytes) -> Result<Command, CommandError> {
    let line = bytes.strip_suffix(b"\r\n").or(bytes.strip_suffix(b"\n")).unwrap_or(bytes);
    check_line(line)?;
    let mut rest = Some(line);
    let name = take_word(&mut rest).filter(|name| !name.is_empty()).ok_or(CommandError::Empty)?;
    let verb = VERBS.iter().find(|verb| verb.line.map(str::as_bytes) == Some(name));
    let verb = verb.ok_or(CommandError::UnknownVerb)?;
    let missing = |missing| CommandError::Missing { usage: verb.usage, missing };
    let part = |text: &[u8]| bytes.slice_ref(text);
    let (mut key, mut value_name) = (&[][..], "the value");
    let command = verb.command(
        #[inline(always)]
        |slot| {
            match slot {
                Slot::Range(_) if rest.is_none_or(<[u8]>::is_empty) => rest = None,
                Slot::Key(slot) | Slot::Range(Range { prefix: slot, .. }) => {
                    key = take_word(&mut rest)
                        .filter(|key| !key.is_empty())
                        .ok_or(missing("the key"))?;
                    *slot = is_plain(key).then(|| part(key)).ok_or(CommandError::KeyNotPlain)?;
                }
                Slot::Expected(_) if key == ABSENT_WORD.as_bytes() => {
                    return Err(CommandError::AbsentBeforeKey);
                }
                Slot::Expected(expected) => {
                    let word = take_word(&mut rest).ok_or(missing("the expected value"))?;
                    *expected = (word != ABSENT_WORD.as_bytes()).then(|| part(word));
                    value_name = "the new value";
                }
                Slot::Value(value) => *value = part(rest.take().ok_or(missing(value_name))?),
                Slot::By(by) => {
                    let number = str::from_utf8(rest.take().unwrap_or(b"1")).ok();
                    *by = number.and_then(|it| it.parse().ok()).ok_or(CommandError::NotANumber)?;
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
fn take_word<'a>(rest: &mut Option<&'a [u8]>) -> Option<&'a [u8]> {
    let text = (*rest)?;
    let end = text.iter().position(|byte| *byte == b' ').unwrap_or(text.len());
    *rest = text.get(end + 1..);
    text.get(..end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_is_any_text_without_a_line_break() {
        let texts = ["ä", "\u{85}", "\u{2028}"].map(|text| text.as_bytes().to_vec());
        for part in (0..=u8::MAX).map(|byte| vec![byte]).chain(texts) {
            let value = Bytes::from([&[b'a'; 99][..], &part, b"z"].concat());
            let expected = match part[..] {
                [0x80..=0xff] => Err(CommandError::NotText),
                [b'\n' | b'\r'] => Err(CommandError::ManyLines),
                _ => Ok(Command::Put { key: "k".into(), value: value.clone() }),
            };
            for end in ["", "\n", "\r\n"] {
                let line = [b"PUT k ", &value[..], end.as_bytes()].concat();
                assert_eq!(decode(&line.into()), expected, "{part:?}");
            }
        }
    }
}
