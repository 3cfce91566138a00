//! `LIST`: keys with a prefix, and their values, in byte order. Long lists take several requests.
//!
//! The answer:
//!
//! | offset | bytes | field |
//! |---|---|---|
//! | 0 | 1 | bit 0: there are more pairs; bit 1: keys only |
//! | 1 | .. | for each pair: length of the key (2, little-endian), key, index of its last change (8, little-endian); unless keys only: length of the value (4, little-endian), value |

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::answer::{MalformedAnswer, put_sized, take_sized};

/// Most pairs in one answer.
pub const MAX_LIST_PAIRS: u32 = 10_000;
/// Default number of pairs in an answer.
pub const DEFAULT_LIST_PAIRS: u32 = 1_000;
/// Longest answer in bytes (1 MiB), unless it has only one pair.
pub const MAX_LIST_BYTES: usize = 1 << 20;

const MORE: u8 = 1;
const KEYS_ONLY: u8 = 2;

/// The pairs to return.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Range {
    /// Prefix of the keys; empty = all keys.
    pub prefix: Bytes,
    /// Return only keys after this one; empty = from the first.
    pub after: Bytes,
    /// Most pairs, 1 to [`MAX_LIST_PAIRS`]. Values outside are changed to the nearest limit.
    pub limit: u32,
    /// Omit the values.
    pub keys_only: bool,
}

impl Range {
    /// Returns the range of all keys with this prefix.
    pub fn of_prefix(prefix: Bytes) -> Range {
        Range { prefix, after: Bytes::new(), limit: DEFAULT_LIST_PAIRS, keys_only: false }
    }
}

impl Default for Range {
    fn default() -> Self {
        Self::of_prefix(Bytes::new())
    }
}

/// A key-value pair with its version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyValue {
    /// The key.
    pub key: Bytes,
    /// The value, unless only keys were requested.
    pub value: Option<Bytes>,
    /// Log index of the last change.
    pub index: u64,
}

/// One answer to `LIST`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct List {
    /// Pairs in ascending order of their keys.
    pub pairs: Vec<KeyValue>,
    /// Whether there are more pairs. Set [`Range::after`] to the last key to continue.
    pub more: bool,
}

/// Encodes an answer to `LIST`.
#[derive(Debug)]
pub struct ListEncoder(BytesMut);

impl ListEncoder {
    /// Creates an answer without pairs.
    pub fn new(keys_only: bool) -> Self {
        Self(BytesMut::from(&[if keys_only { KEYS_ONLY } else { 0 }][..]))
    }

    /// Adds a pair with the index of its last change. Returns false and adds nothing if it is not
    /// the first, and the answer would exceed [`MAX_LIST_BYTES`].
    pub fn push(&mut self, key: &[u8], index: u64, value: &[u8]) -> bool {
        let keys_only = self.0[0] & KEYS_ONLY != 0;
        let bytes = 10 + key.len() + if keys_only { 0 } else { 4 + value.len() };
        if self.0.len() > 1 && self.0.len() + bytes > MAX_LIST_BYTES {
            return false;
        }
        self.0.put_u16_le(u16::try_from(key.len()).expect("keys are at most MAX_KEY_BYTES"));
        self.0.put_slice(key);
        self.0.put_u64_le(index);
        if !keys_only {
            put_sized(&mut self.0, value);
        }
        true
    }

    /// Returns the answer. `more` says whether there are more pairs.
    pub fn finish(mut self, more: bool) -> Bytes {
        self.0[0] |= if more { MORE } else { 0 };
        self.0.freeze()
    }
}

/// Decodes the answer to `LIST`.
///
/// # Errors
/// [`MalformedAnswer`]: the answer is not from a key-value store.
pub fn decode_list(answer: &Bytes) -> Result<List, MalformedAnswer> {
    let mut rest = answer.clone();
    let flags = rest.try_get_u8().map_err(|_empty| MalformedAnswer)?;
    if flags > MORE | KEYS_ONLY {
        return Err(MalformedAnswer);
    }
    let mut pairs = Vec::new();
    while !rest.is_empty() {
        let key_bytes: usize = rest.try_get_u16_le().map_err(|_short| MalformedAnswer)?.into();
        if rest.len() < key_bytes {
            return Err(MalformedAnswer);
        }
        let key = rest.split_to(key_bytes);
        let index = rest.try_get_u64_le().map_err(|_short| MalformedAnswer)?;
        let value = if flags & KEYS_ONLY == 0 {
            Some(take_sized(&mut rest).ok_or(MalformedAnswer)?)
        } else {
            None
        };
        pairs.push(KeyValue { key, value, index });
    }
    Ok(List { pairs, more: flags & MORE != 0 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_list_answers_are_rejected() {
        for bad in [
            &b""[..],
            b"\x04",
            b"\x00\x01",
            b"\x00\x02\x00k",
            b"\x00\x01\x00k\x01\0\0\0",
            b"\x02\x01\x00k\x01",
        ] {
            assert_eq!(decode_list(&Bytes::copy_from_slice(bad)), Err(MalformedAnswer), "{bad:?}");
        }
    }
}
