//! Keeps long values apart from their keys, so that a range can be counted and measured without them.
//!
//! The key has a [stub](crate::kv::stored), and the value follows under another prefix. fjall's own files
//! for large values do not serve: it frees one only when a single merge has all its keys.

use bytes::Bytes;

use crate::kv::engine::Pairs;
use crate::kv::{own, stored};
use crate::machine::MachineError;

/// A stored value of this size is long.
const LONG_BYTES: usize = 1 << 10;

/// Returns the stub of a value that is to be kept apart.
pub(super) fn stub(key: &[u8], value: &Bytes) -> Result<Option<Bytes>, MachineError> {
    let is_long = value.len() >= LONG_BYTES && !key.starts_with(own::PREFIX);
    is_long.then(|| stored::stub(value)).transpose()
}

pub(super) fn missing() -> MachineError {
    MachineError::Damaged { doing: "reading a value", what: "only its stub exists".to_owned() }
}

/// Replaces each stub among the pairs by the next of the values.
pub(super) fn joined(pairs: Pairs, mut values: Pairs) -> Pairs {
    Box::new(pairs.map(move |pair| match pair? {
        (key, stub) if stored::is_stub(&stub) => {
            values.next().transpose()?.filter(|value| value.0 == key).ok_or_else(missing)
        }
        pair => Ok(pair),
    }))
}
