//! Gives the keys of format 1 their index.
//!
//! Stores and snapshots of format 1 do not say when a key changed last. A node knows that only for
//! the entries that it applies itself, and each node begins at another entry. So one entry of the
//! log gives all older keys the same index, on all nodes.

use std::ops::Bound;

use super::engine::{Changes, Engine};
use super::own;
use super::stored::{self, Record};
use crate::machine::MachineError;

/// Size of the pairs that are written at once (1 MiB).
const WRITE_BYTES: usize = 1 << 20;

/// Raises the index of each key to at least `floor`. The applied log id stays, so the entry comes
/// again after a crash.
pub(super) fn raise_indexes(engine: &mut impl Engine, floor: u64) -> Result<(), MachineError> {
    let applied = engine.applied();
    let (mut changes, mut bytes) = (Changes::new(), 0);
    for pair in engine.pairs_from(Bound::Unbounded) {
        let (key, value) = pair?;
        let old = stored::decode(value)?;
        if old.index < floor && !key.starts_with(own::PREFIX) {
            let value = Record { index: floor, created: floor, ..old }.encode();
            bytes += key.len() + value.len();
            changes.insert(key, Some(value));
        }
        if bytes >= WRITE_BYTES {
            engine.write(std::mem::take(&mut changes), applied)?;
            bytes = 0;
        }
    }
    engine.write(changes, applied)
}
