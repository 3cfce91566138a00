//! Format of a value in an [`Engine`]: the index of its last change (8 bytes, little-endian), then
//! the value.

use bytes::{Buf, Bytes};
use protocol::kv::command::Versioned;

use super::engine::Engine;
use crate::machine::MachineError;

/// Size of the index before the value.
pub(super) const INDEX_BYTES: usize = 8;

/// Adds an index to a value of format 1. No client sees it: the
/// [`conversion`](super::conversion) replaces it first.
pub(super) fn from_format_1(value: &[u8]) -> Bytes {
    encode(1, value)
}

pub(super) fn encode(index: u64, value: &[u8]) -> Bytes {
    [&index.to_le_bytes()[..], value].concat().into()
}

pub(super) fn decode(mut stored: Bytes) -> Result<Versioned, MachineError> {
    let index = stored.try_get_u64_le().map_err(|_short| MachineError::Damaged {
        doing: "reading a value",
        what: format!("it has only {} bytes", stored.len()),
    })?;
    Ok(Versioned { index, value: stored })
}

/// Returns the value of a key, with its index.
///
/// # Errors
/// The engine is broken.
pub(super) fn get<E: Engine>(engine: &E, key: &[u8]) -> Result<Option<Versioned>, MachineError> {
    engine.get(key)?.map(decode).transpose()
}
