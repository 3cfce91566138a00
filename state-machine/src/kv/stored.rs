//! Format of a value in an [`Engine`](super::Engine): the index of its last change (8 bytes, little-endian), then
//! the value.
//!
//! A key that has a lease, or was changed since the [history](super::history) began, has more:
//! 8 bytes `0xFF`; the index, the index of its creation, its version and its lease, in postcard; then
//! the value.
//!
//! An engine may keep a long value apart. Its *stub* is `0xFE`, 7 bytes `0xFF`, the length of the value
//! (4 bytes, little-endian), and then all of the above except the value. Snapshots have no stubs.

use bytes::{Buf, Bytes};
use protocol::etcd::messages::KeyValue;
use protocol::kv::command::Versioned;

use crate::machine::MachineError;

/// Size of the index before the value.
pub(super) const INDEX_BYTES: usize = 8;
/// Most bytes before the value.
pub(super) const MAX_HEAD_BYTES: usize = INDEX_BYTES + 4 * 10;
/// No entry has this index.
const HAS_MORE: u64 = u64::MAX;
/// Nor this one.
const STUB: [u8; INDEX_BYTES] = (u64::MAX - 1).to_le_bytes();

/// A value, and what is known about its key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Record {
    /// Index of the last change.
    pub(super) index: u64,
    /// Index of the entry that has created the key.
    pub(super) created: u64,
    /// Number of entries that have set the key since then, with that one.
    pub(super) version: u64,
    /// 0: none.
    pub(super) lease: i64,
    pub(super) value: Bytes,
}

impl Record {
    /// A store without history takes each change for the first.
    pub(super) fn new(index: u64, value: Bytes) -> Self {
        Self { index, created: index, version: 1, lease: 0, value }
    }

    pub(super) fn encode(&self) -> Bytes {
        let Self { index, created, version, lease, ref value } = *self;
        if (created, version, lease) == (index, 1, 0) {
            return encode(index, value);
        }
        let mut buffer = [0; MAX_HEAD_BYTES];
        let head = postcard::to_slice(&(index, created, version, lease), &mut buffer);
        [&HAS_MORE.to_le_bytes()[..], head.expect("four numbers fit"), value].concat().into()
    }

    pub(super) fn into_pair(self, key: Bytes) -> KeyValue {
        KeyValue {
            key,
            create_revision: self.created.cast_signed(),
            mod_revision: self.index.cast_signed(),
            version: self.version.cast_signed(),
            value: self.value,
            lease: self.lease,
        }
    }
}

impl From<Record> for Versioned {
    fn from(Record { index, value, .. }: Record) -> Self {
        Self { index, value }
    }
}

/// Adds an index to a value of format 1. No client sees it: the
/// [`conversion`](super::conversion) replaces it first.
pub(super) fn from_format_1(value: &[u8]) -> Bytes {
    encode(1, value)
}

pub(super) fn encode(index: u64, value: &[u8]) -> Bytes {
    [&index.to_le_bytes()[..], value].concat().into()
}

pub(super) fn decode(mut stored: Bytes) -> Result<Record, MachineError> {
    let damaged = |what| MachineError::Damaged { doing: "reading a value", what };
    let index = stored.try_get_u64_le();
    let index = index.map_err(|_short| damaged(format!("it has only {} bytes", stored.len())))?;
    if index != HAS_MORE {
        return Ok(Record::new(index, stored));
    }
    let ((index, created, version, lease), value) = postcard::take_from_bytes(&stored)
        .map_err(|error| damaged(protocol::wire::why_undecodable(&error).to_owned()))?;
    Ok(Record { index, created, version, lease, value: stored.slice_ref(value) })
}

/// Returns the stub of a stored value.
pub(super) fn stub(stored: &Bytes) -> Result<Bytes, MachineError> {
    let bytes = decode(stored.clone())?.value.len();
    let length = u32::try_from(bytes).expect("a stored value is below 4 GiB").to_le_bytes();
    Ok([&STUB[..], &length, &stored[..stored.len() - bytes]].concat().into())
}

pub(super) fn is_stub(stored: &[u8]) -> bool {
    stored.starts_with(&STUB)
}

/// Returns a record, which lacks its value if this is a stub, and the length of that value.
pub(super) fn decode_short(stored: Bytes) -> Result<(Record, usize), MachineError> {
    match stored.strip_prefix(&STUB).and_then(<[u8]>::split_first_chunk) {
        Some((length, head)) => {
            Ok((decode(stored.slice_ref(head))?, u32::from_le_bytes(*length) as usize))
        }
        None => decode(stored).map(|record| {
            let bytes = record.value.len();
            (record, bytes)
        }),
    }
}
