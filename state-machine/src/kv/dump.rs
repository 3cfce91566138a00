//! Format of a key-value snapshot: `0x00 0x00`, the version (2 bytes, little-endian), and all pairs
//! in ascending key order. Each pair is:
//!
//! | offset | bytes | field |
//! |---|---|---|
//! | 0 | 2 | length of the key, little-endian |
//! | 2 | 4 | length of the stored value, little-endian |
//! | 6 | .. | key |
//! | .. | .. | stored value, see [`stored`] |
//!
//! This is version 2. Version 3 is for a store that has [records of its own](super::own), which are
//! pairs, too; in version 4, it has outlines among them. Version 1 has no header, and its values have no index.

use std::io::{self, Read};

use bytes::{Buf, Bytes, BytesMut};
use protocol::kv::command::{MAX_KEY_BYTES, MAX_VALUE_BYTES};

use super::engine::{Pair, Pairs};
use super::history::MAX_PAGE_BYTES;
use super::own;
use super::stored::{self, INDEX_BYTES};
use crate::machine::RestoreFailure;

/// First bytes of a snapshot: a key length that no pair has, and the version.
const HEADER: [u8; 4] = [0, 0, 2, 0];
const HEADER_WITH_HISTORY: [u8; 4] = [0, 0, 3, 0];
const HEADER_WITH_OUTLINES: [u8; 4] = [0, 0, 4, 0];
const PAIR_HEADER_BYTES: usize = 6;

/// Encodes pairs while it is read.
pub(super) struct DumpReader {
    pairs: Pairs,
    /// Rest of the pair that is being read.
    record: Bytes,
}

impl DumpReader {
    pub(super) fn new(pairs: Pairs, ledger: Option<&own::Ledger>) -> DumpReader {
        let header = match ledger.map(|ledger| ledger.retention) {
            None => &HEADER,
            Some(None) => &HEADER_WITH_HISTORY,
            Some(Some(_)) => &HEADER_WITH_OUTLINES,
        };
        DumpReader { pairs, record: Bytes::from_static(header) }
    }
}

impl Read for DumpReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.record.is_empty() {
            match self.pairs.next().transpose().map_err(io::Error::other)? {
                Some(pair) => self.record = encode(&pair),
                None => return Ok(0),
            }
        }
        let bytes = self.record.len().min(buffer.len());
        self.record.copy_to_slice(&mut buffer[..bytes]);
        Ok(bytes)
    }
}

fn encode((key, value): &Pair) -> Bytes {
    let key_bytes = u16::try_from(key.len()).expect("a stored key is at most MAX_KEY_BYTES long");
    let value_bytes = u32::try_from(value.len()).expect("a stored value is below 4 GiB");
    [&key_bytes.to_le_bytes(), value_bytes.to_le_bytes().as_slice(), key, value].concat().into()
}

/// Decodes pairs from pieces of a snapshot. Keeps at most one incomplete pair.
#[derive(Debug, Default)]
pub(super) struct DumpParser {
    pending: BytesMut,
    /// `None` before the first bytes.
    version: Option<u8>,
    last_key: Bytes,
}

impl DumpParser {
    /// Adds a piece. Returns the pairs that are now complete.
    pub(super) fn push(&mut self, bytes: &[u8]) -> Result<Vec<Pair>, RestoreFailure> {
        self.pending.extend_from_slice(bytes);
        if self.version.is_none() {
            self.version = match self.pending.first_chunk() {
                None => return Ok(Vec::new()),
                Some(&header @ (HEADER | HEADER_WITH_HISTORY | HEADER_WITH_OUTLINES)) => {
                    self.pending.advance(HEADER.len());
                    Some(header[2])
                }
                Some([0, 0, ..]) => {
                    return Err(bad("it has a newer key-value format. Use a newer version"));
                }
                Some(_) => Some(1),
            };
        }
        let mut pairs = Vec::new();
        while let Some(pair) = self.next_pair()? {
            pairs.push(pair);
        }
        Ok(pairs)
    }

    pub(super) fn has_outlines(&self) -> bool {
        self.version == Some(HEADER_WITH_OUTLINES[2])
    }

    fn next_pair(&mut self) -> Result<Option<Pair>, RestoreFailure> {
        let Some(&[k0, k1, v0, v1, v2, v3]) = self.pending.first_chunk::<PAIR_HEADER_BYTES>()
        else {
            return Ok(None);
        };
        let key_bytes = usize::from(u16::from_le_bytes([k0, k1]));
        let value_bytes = u32::from_le_bytes([v0, v1, v2, v3]) as usize;
        let has_index = self.version != Some(1);
        let index_bytes = if has_index { INDEX_BYTES } else { 0 };
        let (most_key_bytes, most_bytes) = if self.version >= Some(3) {
            (own::MAX_HEAD_BYTES + MAX_KEY_BYTES, MAX_PAGE_BYTES)
        } else {
            (MAX_KEY_BYTES, MAX_VALUE_BYTES)
        };
        let value_sizes = index_bytes..=index_bytes + most_bytes;
        if key_bytes == 0 || key_bytes > most_key_bytes || !value_sizes.contains(&value_bytes) {
            return Err(bad("the size of a key or value is not valid"));
        }
        if self.pending.len() < PAIR_HEADER_BYTES + key_bytes + value_bytes {
            return Ok(None);
        }
        self.pending.advance(PAIR_HEADER_BYTES);
        let key = Bytes::copy_from_slice(&self.pending.split_to(key_bytes));
        let value = self.pending.split_to(value_bytes);
        let value =
            if has_index { Bytes::copy_from_slice(&value) } else { stored::from_format_1(&value) };
        let is_valid = |record: stored::Record| {
            key.len() <= MAX_KEY_BYTES && record.value.len() <= MAX_VALUE_BYTES
        };
        if !key.starts_with(own::PREFIX) && !stored::decode(value.clone()).is_ok_and(is_valid)
            || stored::is_stub(&value)
        {
            return Err(bad("the size of a key or value is not valid"));
        }
        if key <= self.last_key {
            return Err(bad("its keys are not in order"));
        }
        self.last_key = key.clone();
        Ok(Some((key, value)))
    }

    /// Checks that the last pair was complete. In version 1, an empty store has no bytes.
    pub(super) fn finish(self) -> Result<(), RestoreFailure> {
        if self.pending.is_empty() { Ok(()) } else { Err(bad("it is truncated")) }
    }
}

fn bad(reason: &str) -> RestoreFailure {
    RestoreFailure::BadSnapshot(reason.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs() -> Vec<Pair> {
        let pair =
            |(key, value): (&'static str, &str)| (key.into(), stored::encode(7, value.as_bytes()));
        [("a", "1"), ("b", ""), ("c c", "three")].map(pair).to_vec()
    }

    fn dump(pairs: Vec<Pair>) -> Vec<u8> {
        let mut body = Vec::new();
        let mut reader = DumpReader::new(Box::new(pairs.into_iter().map(Ok)), None);
        reader.read_to_end(&mut body).unwrap();
        body
    }

    fn parse(body: &[u8], piece_bytes: usize) -> Result<Vec<Pair>, RestoreFailure> {
        let mut parser = DumpParser::default();
        let mut pairs = Vec::new();
        for piece in body.chunks(piece_bytes) {
            pairs.extend(parser.push(piece)?);
        }
        parser.finish()?;
        Ok(pairs)
    }

    #[test]
    fn snapshot_is_parsed_with_any_piece_size() {
        let body = dump(pairs());
        assert_eq!(body[..20], *b"\0\0\x02\0\x01\0\x09\0\0\0a\x07\0\0\0\0\0\0\x001");
        for piece_bytes in 1..=body.len() {
            assert_eq!(parse(&body, piece_bytes).unwrap(), pairs(), "pieces of {piece_bytes}");
        }
    }

    #[test]
    fn snapshot_of_version_1_is_parsed() {
        let body = b"\x01\0\x01\0\0\0a1\x01\0\0\0\0\0b";
        let pairs = [("a", &b"1"[..]), ("b", b"")];
        let pairs = pairs.map(|(key, value)| (key.into(), stored::from_format_1(value)));
        for piece_bytes in 1..=body.len() {
            assert_eq!(parse(body, piece_bytes).unwrap(), pairs, "pieces of {piece_bytes}");
        }
        assert!(parse(b"", 1).unwrap().is_empty());
    }

    #[test]
    fn invalid_snapshot_bodies_are_refused() {
        let body = dump(pairs());
        let mut backwards = pairs();
        backwards.reverse();
        let invalid = "the size of a key or value is not valid";
        let bad_sizes = |sizes: [u8; 6]| ([&HEADER[..], &sizes].concat(), invalid);
        let cases = [
            (body[..body.len() - 1].to_vec(), "it is truncated"),
            (body[..3].to_vec(), "it is truncated"),
            (vec![0, 0, 5, 0], "it has a newer key-value format"),
            (dump(backwards), "its keys are not in order"),
            bad_sizes([0; 6]),
            bad_sizes([1, 0, 7, 0, 0, 0]),
            bad_sizes([1, 0, 255, 255, 255, 255]),
        ];
        for (body, reason) in cases {
            assert!(parse(&body, 5).unwrap_err().to_string().starts_with(reason), "{reason}");
        }
    }
}
