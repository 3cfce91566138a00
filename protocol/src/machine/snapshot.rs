//! Encoding of a snapshot stream: a header, the body written by the state machine, and a trailer
//! with a checksum.
//!
//! | offset | bytes | field |
//! |---|---|---|
//! | 0 | 8 | `OUTRSNAP` |
//! | 8 | 2 | version of this format, 1 |
//! | 10 | 8 | term of the last included entry |
//! | 18 | 8 | index of the last included entry |
//! | 26 | 1 | length of `name` |
//! | 27 | .. | `name` of the state machine type, UTF-8 |
//! | .. | .. | body |
//! | end − 12 | 8 | number of bytes before the trailer |
//! | end − 4 | 4 | CRC32C of everything before |
//!
//! Numbers are little-endian. [`SnapshotReader`] produces the stream, [`SnapshotParser`] checks and
//! decodes it. Neither holds more than one chunk in memory.

use std::io::{self, Read};
use std::ops::Range;

use thiserror::Error;

use super::LogId;

/// Version of the format.
pub(crate) const SNAPSHOT_VERSION: u16 = 1;

const MAGIC: &[u8; 8] = b"OUTRSNAP";
const HEAD_BYTES: usize = 27;
/// Place of the last included entry in the header.
const APPLIED: Range<usize> = 10..26;
const TAIL_BYTES: usize = 12;

fn encode_head(name: &str, applied: LogId) -> Vec<u8> {
    let name_bytes = u8::try_from(name.len()).expect("a machine's name is at most 255 bytes");
    let mut head = MAGIC.to_vec();
    head.extend(SNAPSHOT_VERSION.to_le_bytes());
    head.extend(applied.term.to_le_bytes());
    head.extend(applied.index.to_le_bytes());
    head.push(name_bytes);
    head.extend(name.as_bytes());
    head
}

/// Reads the name of the state machine type and the last included entry from the start of a stream.
/// Returns None if the stream is not a snapshot of this version. Checks nothing else.
pub fn label(stream: &[u8]) -> Option<(String, LogId)> {
    let (version, applied, head_bytes) = decode_head(stream)?;
    let name = stream.get(HEAD_BYTES..head_bytes)?;
    (stream.starts_with(MAGIC) && version == SNAPSHOT_VERSION)
        .then(|| (String::from_utf8_lossy(name).into_owned(), applied))
}

/// Returns the version, the last included entry, and the length of the header including the name.
fn decode_head(stream: &[u8]) -> Option<(u16, LogId, usize)> {
    // Not at the top, because `Buf` and `Read` have methods with the same name.
    use bytes::Buf as _;
    let mut fields = stream.get(MAGIC.len()..HEAD_BYTES)?;
    let version = fields.get_u16_le();
    let applied = LogId { term: fields.get_u64_le(), index: fields.get_u64_le() };
    Some((version, applied, HEAD_BYTES + usize::from(fields.get_u8())))
}

/// Length and checksum of the stream so far.
#[derive(Debug, Default)]
struct Sum {
    bytes: u64,
    checksum: u32,
}

impl Sum {
    fn add(&mut self, bytes: &[u8]) {
        self.bytes += bytes.len() as u64;
        self.checksum = crc32c::crc32c_append(self.checksum, bytes);
    }

    fn tail(&self) -> Vec<u8> {
        [&self.bytes.to_le_bytes()[..], &self.checksum.to_le_bytes()].concat()
    }
}

/// Reads a snapshot stream: header, body, trailer.
pub struct SnapshotReader {
    head_and_body: Box<dyn Read + Send>,
    sum: Sum,
    /// The unread part of the trailer, after header and body were read.
    tail: Option<Vec<u8>>,
}

impl SnapshotReader {
    /// Adds header and trailer to the body of a state machine.
    ///
    /// # Panics
    /// The name has more than 255 bytes.
    pub fn new(name: &str, applied: LogId, body: Box<dyn Read + Send>) -> SnapshotReader {
        let head = io::Cursor::new(encode_head(name, applied));
        let head_and_body = Box::new(head.chain(body));
        SnapshotReader { head_and_body, sum: Sum::default(), tail: None }
    }

    /// Returns the next chunk of exactly `max_bytes`. Only the last chunk is shorter.
    ///
    /// # Errors
    /// The body cannot be read.
    pub fn next_piece(&mut self, max_bytes: usize) -> io::Result<Vec<u8>> {
        let mut piece = Vec::with_capacity(max_bytes);
        if self.tail.is_none() {
            self.head_and_body.by_ref().take(max_bytes as u64).read_to_end(&mut piece)?;
            self.sum.add(&piece);
            self.tail = (piece.len() < max_bytes).then(|| self.sum.tail());
        }
        if let Some(tail) = &mut self.tail {
            let fits = tail.len().min(max_bytes - piece.len());
            piece.extend(tail.drain(..fits));
        }
        Ok(piece)
    }

    /// Returns true after the whole stream was read.
    pub fn is_at_end(&self) -> bool {
        self.tail.as_ref().is_some_and(Vec::is_empty)
    }
}

impl std::fmt::Debug for SnapshotReader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SnapshotReader").field("sum", &self.sum).finish_non_exhaustive()
    }
}

/// Copies a stream, with another last included entry. A damaged stream stays damaged, and a stream
/// of another format is not changed.
#[derive(Debug)]
pub struct Relabel {
    applied: LogId,
    /// Received bytes that can still be header or trailer.
    held: Vec<u8>,
    old: Sum,
    new: Sum,
}

impl Relabel {
    /// `applied`: the last included entry of the copy.
    pub fn new(applied: LogId) -> Relabel {
        Relabel { applied, held: Vec::new(), old: Sum::default(), new: Sum::default() }
    }

    /// Adds bytes, split anywhere. Returns the next part of the copy.
    pub fn push(&mut self, bytes: &[u8]) -> Vec<u8> {
        self.held.extend_from_slice(bytes);
        let (is_first, ready) = (self.old.bytes == 0, self.held.len().saturating_sub(TAIL_BYTES));
        if is_first && ready < HEAD_BYTES {
            return Vec::new();
        }
        let mut part: Vec<u8> = self.held.drain(..ready).collect();
        self.old.add(&part);
        let head = encode_head("", self.applied);
        if is_first && part.starts_with(&head[..APPLIED.start]) {
            part[APPLIED].copy_from_slice(&head[APPLIED]);
        }
        self.new.add(&part);
        part
    }

    /// Returns the end of the copy.
    pub fn finish(self) -> Vec<u8> {
        if self.held == self.old.tail() { self.new.tail() } else { self.held }
    }
}

/// Why a stream is not a valid snapshot for this state machine.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ParseError {
    /// The stream does not start with `OUTRSNAP`.
    #[error("not a snapshot")]
    NotASnapshot,
    /// Unsupported version of the format.
    #[error("unsupported snapshot version {0}; this program supports version {SNAPSHOT_VERSION}")]
    Version(u16),
    /// The snapshot is from another type of state machine.
    #[error("the snapshot is from a state machine \"{theirs}\", this one is \"{ours}\"")]
    OtherMachine {
        /// Name of this state machine type.
        ours: &'static str,
        /// Name in the snapshot.
        theirs: String,
    },
    /// The last included entry is not the announced one.
    #[error("the snapshot ends at {got:?}, expected {expected:?}")]
    OtherPlace {
        /// The announced entry.
        expected: LogId,
        /// The entry in the snapshot.
        got: LogId,
    },
    /// The stream is truncated, too long, or was changed.
    #[error("the snapshot is damaged or incomplete ({bytes} bytes checked)")]
    Damaged {
        /// Number of bytes before the trailer.
        bytes: u64,
    },
}

/// Decodes a stream: checks the header, returns the body in chunks, and checks the trailer at the
/// end.
#[derive(Debug)]
pub struct SnapshotParser {
    name: &'static str,
    applied: LogId,
    head_done: bool,
    /// Received bytes that can still be header or trailer.
    held: Vec<u8>,
    sum: Sum,
}

impl SnapshotParser {
    /// Expects a snapshot of this state machine type with `applied` as the last included entry.
    pub fn new(name: &'static str, applied: LogId) -> SnapshotParser {
        SnapshotParser { name, applied, head_done: false, held: Vec::new(), sum: Sum::default() }
    }

    /// Adds received bytes, split anywhere. Returns the next part of the body. Do not use the body
    /// before [`SnapshotParser::finish`] succeeds.
    ///
    /// # Errors
    /// The header is invalid.
    pub fn push(&mut self, bytes: &[u8]) -> Result<Vec<u8>, ParseError> {
        self.held.extend_from_slice(bytes);
        if !self.head_done {
            let Some(head_bytes) = self.check_head()? else { return Ok(Vec::new()) };
            self.sum.add(&self.held[..head_bytes]);
            self.held.drain(..head_bytes);
            self.head_done = true;
        }
        let body_bytes = self.held.len().saturating_sub(TAIL_BYTES);
        let body: Vec<u8> = self.held.drain(..body_bytes).collect();
        self.sum.add(&body);
        Ok(body)
    }

    /// Returns the length of the header, or None until it is complete.
    fn check_head(&self) -> Result<Option<usize>, ParseError> {
        let seen = self.held.len().min(MAGIC.len());
        if self.held[..seen] != MAGIC[..seen] {
            return Err(ParseError::NotASnapshot);
        }
        let Some((version, got, head_bytes)) = decode_head(&self.held) else { return Ok(None) };
        if version != SNAPSHOT_VERSION {
            return Err(ParseError::Version(version));
        }
        let Some(name) = self.held.get(HEAD_BYTES..head_bytes) else { return Ok(None) };
        if name != self.name.as_bytes() {
            let theirs = String::from_utf8_lossy(name).into_owned();
            return Err(ParseError::OtherMachine { ours: self.name, theirs });
        }
        if got != self.applied {
            return Err(ParseError::OtherPlace { expected: self.applied, got });
        }
        Ok(Some(head_bytes))
    }

    /// Checks length and checksum of the whole stream.
    ///
    /// # Errors
    /// [`ParseError::Damaged`].
    pub fn finish(self) -> Result<(), ParseError> {
        if self.head_done && self.held == self.sum.tail() {
            return Ok(());
        }
        Err(ParseError::Damaged { bytes: self.sum.bytes })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const APPLIED: LogId = LogId { term: 3, index: 77 };

    fn stream(body: &[u8], piece_bytes: usize) -> Vec<u8> {
        let mut reader =
            SnapshotReader::new("kv", APPLIED, Box::new(io::Cursor::new(body.to_vec())));
        let mut whole = Vec::new();
        while !reader.is_at_end() {
            let piece = reader.next_piece(piece_bytes).unwrap();
            assert!(piece.len() == piece_bytes || reader.is_at_end());
            whole.extend(piece);
        }
        whole
    }

    fn parse(stream: &[u8], piece_bytes: usize) -> Result<Vec<u8>, ParseError> {
        let mut parser = SnapshotParser::new("kv", APPLIED);
        let mut body = Vec::new();
        for piece in stream.chunks(piece_bytes) {
            body.extend(parser.push(piece)?);
        }
        parser.finish().map(|()| body)
    }

    #[test]
    fn snapshot_stream_is_independent_of_chunk_size() {
        let body: Vec<u8> = (0..100).collect();
        let whole = stream(&body, 1_000);
        assert_eq!(whole.len(), HEAD_BYTES + 2 + 100 + TAIL_BYTES);
        for piece_bytes in 1..=whole.len() + 1 {
            assert_eq!(stream(&body, piece_bytes), whole, "pieces of {piece_bytes}");
            assert_eq!(parse(&whole, piece_bytes), Ok(body.clone()), "pieces of {piece_bytes}");
        }
        assert_eq!(parse(&stream(&[], 10), 10), Ok(vec![]));
    }

    #[test]
    fn every_flipped_bit_and_every_cut_is_noticed() {
        let whole = stream(b"some body", 1_000);
        for bit in 0..whole.len() * 8 {
            let mut damaged = whole.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(parse(&damaged, 7).is_err(), "bit {bit}");
        }
        for length in 0..whole.len() {
            assert!(parse(&whole[..length], 7).is_err(), "cut at {length}");
        }
        let longer = [whole, vec![0]].concat();
        assert_eq!(parse(&longer, 7), Err(ParseError::Damaged { bytes: 39 }));
    }

    #[test]
    fn snapshot_label_is_read_from_header() {
        let whole = stream(b"body", 1_000);
        assert_eq!(label(&whole), Some(("kv".to_owned(), APPLIED)));
        assert_eq!(label(&whole[..HEAD_BYTES + 2]), Some(("kv".to_owned(), APPLIED)));
        assert_eq!(label(&whole[..=HEAD_BYTES]), None);
        assert_eq!(label(&[&b"X"[..], &whole[1..]].concat()), None);
    }

    #[test]
    fn snapshot_of_other_state_machine_is_rejected() {
        let whole = stream(b"body", 1_000);
        let refusal = |name, applied| SnapshotParser::new(name, applied).push(&whole).unwrap_err();
        assert_eq!(
            refusal("register", APPLIED).to_string(),
            "the snapshot is from a state machine \"kv\", this one is \"register\""
        );
        let expected = LogId { term: 3, index: 78 };
        assert_eq!(refusal("kv", expected), ParseError::OtherPlace { expected, got: APPLIED });
    }

    #[test]
    fn relabelled_stream_is_valid_only_if_the_original_was() {
        let (old, new) = (LogId { term: 2, index: 7 }, LogId { term: 3, index: 1 << 51 });
        let at =
            |last| SnapshotReader::new("kv", last, Box::new(&b"body"[..])).next_piece(99).unwrap();
        let copy = |stream: &[u8], piece_bytes| {
            let mut relabel = Relabel::new(new);
            let parts = stream.chunks(piece_bytes).flat_map(|piece| relabel.push(piece));
            [parts.collect(), relabel.finish()].concat()
        };
        let mut damaged = at(old);
        damaged[HEAD_BYTES + 3] ^= 1;
        for piece_bytes in 1..50 {
            assert_eq!(copy(&at(old), piece_bytes), at(new));
            assert_eq!(copy(&[7; 60], piece_bytes), [7; 60], "another format");
            let mut parser = SnapshotParser::new("kv", new);
            parser.push(&copy(&damaged, piece_bytes)).unwrap();
            assert!(parser.finish().is_err());
        }
    }
}
