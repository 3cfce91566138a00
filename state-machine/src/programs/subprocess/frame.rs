//! Encoding of messages as frames: a JSON header, and a body for the bytes of commands, results and
//! states.
//!
//! | bytes | field |
//! |---|---|
//! | 4 | length of the header |
//! | 4 | length of the body |
//! | | header: the same JSON object as in a line, but without the content of the body |
//! | | body |
//!
//! Numbers are little-endian. The body of `apply` is a batch as `raft` sends it
//! ([`protocol::machine::entries`]). The body of an answer to `apply` or `query` has one record for
//! each result:
//!
//! | bytes | field |
//! |---|---|
//! | 4 | length of the result |
//! | 1 | 0: done, 1: refused |
//! | | the result, or the reason |

use std::collections::BTreeMap;
use std::io::{self, Read};

use bytes::{Buf, Bytes};
use protocol::machine::entries::{ENTRY_HEADER_BYTES, Entry, EntryBatchBuilder};
use protocol::machine::{CommandResult, LogId};
use tracing::warn;

use super::error::ProgramError;
use super::message::{Answer, Malformed, Message};

/// Longest header (64 KiB).
const MAX_HEADER_BYTES: usize = 64 << 10;
/// Longest body (16 MiB).
pub(super) const MAX_BODY_BYTES: usize = 16 << 20;

/// So many callers fit into a header.
const MAX_CALLERS: usize = 500;

const DONE: u8 = 0;
const REFUSED: u8 = 1;

/// Returns the part of a frame before its body.
pub(super) fn head(header: &[u8], body_bytes: usize) -> Vec<u8> {
    let length = |bytes: usize| u32::try_from(bytes).expect("messages are below 4 GiB");
    let lengths = [length(header.len()).to_le_bytes(), length(body_bytes).to_le_bytes()];
    [lengths.as_flattened(), header].concat()
}

/// An `apply` request as a frame.
pub(crate) struct ApplyFrame {
    id: u64,
    first_index: u64,
    max_bytes: usize,
    entries: EntryBatchBuilder,
    callers: BTreeMap<u64, String>,
}

impl ApplyFrame {
    pub(super) fn new(id: u64, first_index: u64, max_bytes: usize) -> ApplyFrame {
        ApplyFrame {
            id,
            first_index,
            max_bytes,
            entries: EntryBatchBuilder::new(),
            callers: BTreeMap::new(),
        }
    }

    pub(super) fn push(&mut self, index: u64, entry: &Entry, caller: Option<&str>) -> bool {
        let bytes = ENTRY_HEADER_BYTES + entry.command.len();
        let fits = self.entries.is_empty() || self.entries.len_bytes() + bytes <= self.max_bytes;
        let fits = fits && self.callers.len() < MAX_CALLERS;
        if fits {
            self.entries.push(&entry.header, &entry.command);
            self.callers.extend(caller.map(|name| (index, name.to_owned())));
        }
        fits
    }

    pub(super) fn finish(self, upto: LogId) -> Message {
        let ApplyFrame { id, first_index, entries, callers, .. } = self;
        let callers =
            (!callers.is_empty()).then(|| format!(r#","callers":{}"#, serde_json::json!(callers)));
        let callers = callers.unwrap_or_default();
        let LogId { index, term } = upto;
        let header = format!(
            r#"{{"id":{id},"op":"apply","first_index":{first_index}{callers},"upto":{{"index":{index},"term":{term}}}}}"#
        );
        let body = entries.finish().as_bytes().clone();
        Message { head: head(header.as_bytes(), body.len()), body }
    }
}

/// Decodes the results in the body of an answer.
pub(super) fn results(mut body: Bytes) -> Result<Vec<CommandResult>, Malformed> {
    let mut results = Vec::new();
    while !body.is_empty() {
        let number = results.len() + 1;
        let (bytes, kind) = match (body.try_get_u32_le(), body.try_get_u8()) {
            (Ok(bytes), Ok(kind)) if bytes as usize <= body.len() => (bytes as usize, kind),
            _ => return Err(Malformed::Incomplete(number)),
        };
        let content = body.split_to(bytes);
        results.push(match kind {
            DONE => CommandResult::Done(content),
            REFUSED => CommandResult::Refused(content),
            _ => return Err(Malformed::UnknownKind { number, kind }),
        });
    }
    Ok(results)
}

/// Reads the next answer. Returns `None` when the program has closed the connection.
pub(super) fn read_answer(input: &mut impl Read) -> Option<Result<Answer, ProgramError>> {
    let [header_bytes, body_bytes] = [read_length(input)?, read_length(input)?];
    if header_bytes > MAX_HEADER_BYTES {
        let reason = format!(
            "its header has {header_bytes} bytes, more than {MAX_HEADER_BYTES}; are the lengths \
             little-endian?"
        );
        return Some(Err(ProgramError::BadFrame(reason)));
    }
    let is_too_long = body_bytes > MAX_BODY_BYTES;
    let header = read(input, header_bytes);
    let body = if is_too_long { skip(input, body_bytes) } else { read(input, body_bytes) };
    let (Some(header), Some(body)) = (header, body) else {
        warn!(header_bytes, body_bytes, "the program closed the connection within a frame");
        return None;
    };
    let answer = Answer::from_frame(&header, body.into()).map_err(|reason| {
        let header = String::from_utf8_lossy(&header);
        ProgramError::BadFrame(format!("{reason}; the header was: {header}"))
    });
    Some(answer.map(|answer| Answer { is_too_long, ..answer }))
}

fn read_length(input: &mut impl Read) -> Option<usize> {
    let mut length = [0; 4];
    input.read_exact(&mut length).ok()?;
    Some(u32::from_le_bytes(length) as usize)
}

/// Returns `None` if the input ends first.
fn read(input: &mut impl Read, bytes: usize) -> Option<Vec<u8>> {
    let mut content = Vec::with_capacity(bytes);
    input.take(bytes as u64).read_to_end(&mut content).ok()?;
    (content.len() == bytes).then_some(content)
}

/// Reads bytes that are too many to be kept. Returns `None` if the input ends first.
fn skip(input: &mut impl Read, bytes: usize) -> Option<Vec<u8>> {
    let skipped = io::copy(&mut input.take(bytes as u64), &mut io::sink()).ok()?;
    (skipped == bytes as u64).then(Vec::new)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(header: &[u8], body: &[u8]) -> Vec<u8> {
        [&head(header, body.len()), body].concat()
    }

    fn reason(mut input: &[u8]) -> String {
        read_answer(&mut input).unwrap().unwrap_err().to_string()
    }

    #[test]
    fn results_are_done_or_refused() {
        let body = [&[2, 0, 0, 0, 0][..], b"17", &[2, 0, 0, 0, 1], b"no", &[0, 0, 0, 0, 0]];
        let done = |text: &'static [u8]| CommandResult::Done(Bytes::from_static(text));
        let refused = CommandResult::Refused(Bytes::from_static(b"no"));
        assert_eq!(results(body.concat().into()).unwrap(), [done(b"17"), refused, done(b"")]);
        assert_eq!(results(Bytes::new()).unwrap(), []);
    }

    #[test]
    fn invalid_results_are_named() {
        let cases: [(&'static [u8], &str); 4] = [
            (&[1, 0, 0, 0], "result 1 is incomplete"),
            (&[0, 0, 0, 0, 0, 1, 0, 0, 0, 0], "result 2 is incomplete"),
            (&[255, 255, 255, 255, 0, 1], "result 1 is incomplete"),
            (&[0, 0, 0, 0, 2], "result 1 has the unknown kind 2"),
        ];
        for (body, expected) in cases {
            let error = results(Bytes::from_static(body)).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn invalid_frames_are_described() {
        let cases = [
            (b"GET / HTTP/1.1\r\n".to_vec(), "are the lengths little-endian?"),
            (frame(b"{}", b""), "\"id\" is missing; the header was: {}"),
            (frame(b"hello", b""), "the header was: hello"),
            (frame(br#"{"id":1,"state":[]}"#, b""), "\"state\" must be true"),
        ];
        for (input, expected) in cases {
            let reason = reason(&input);
            assert!(reason.starts_with("invalid frame: ") && reason.contains(expected), "{reason}");
        }
    }

    #[test]
    fn body_that_is_too_long_is_skipped() {
        let long = frame(br#"{"id":1}"#, &vec![0; MAX_BODY_BYTES + 1]);
        let input = [long, frame(br#"{"id":2}"#, b"")].concat();
        let mut input = &*input;
        let mut next = || read_answer(&mut input).unwrap().unwrap();
        assert!(next().is_too_long);
        let second = next();
        assert!(second.id == Some(2) && !second.is_too_long);
    }

    #[test]
    fn incomplete_frame_ends_the_answers() {
        let whole = frame(br#"{"id":1}"#, b"body");
        for length in 0..whole.len() {
            assert!(read_answer(&mut &whole[..length]).is_none(), "{length}");
        }
        assert_eq!(read_answer(&mut &*whole).unwrap().unwrap().id, Some(1));
    }
}
