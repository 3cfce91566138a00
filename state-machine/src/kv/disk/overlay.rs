//! Changes that are applied but not yet in the store. Each key is kept once, with its newest
//! change.
//!
//! This saves a search in the store for each command. The disk is behind until the next sync. That
//! is safe: after a crash, `raft` sends the later entries again. It compacts only what a snapshot
//! contains, and the state machine syncs before a snapshot.

use std::sync::Arc;

use bytes::Bytes;

use crate::kv::engine::{Changes, Pairs};
use crate::kv::reader::Span;
use crate::kv::walk::{SharedIter, merged};

/// Size at which the changes are written to the store without waiting for a sync (4 MiB).
const MAX_BYTES: usize = 4 << 20;
/// Approximate memory overhead of a key.
const KEY_OVERHEAD_BYTES: usize = 80;

/// The newest changes. Iterators share the map; the next change then copies it.
#[derive(Clone, Default)]
pub(super) struct Overlay {
    changes: Arc<Changes>,
    bytes: usize,
}

impl Overlay {
    /// Returns the new value of a key: `Some(None)` if the key was removed, `None` if it did not
    /// change.
    pub(super) fn get(&self, key: &[u8]) -> Option<&Option<Bytes>> {
        self.changes.get(key)
    }

    pub(super) fn add(&mut self, changes: Changes) {
        let own = Arc::make_mut(&mut self.changes);
        for (key, change) in changes {
            self.bytes += value_bytes(change.as_ref());
            if let Some(before) = own.get_mut(&key) {
                self.bytes -= value_bytes(before.as_ref());
                *before = change;
            } else {
                self.bytes += key.len() + KEY_OVERHEAD_BYTES;
                // Copied, because a slice would keep the whole batch in memory.
                own.insert(Bytes::copy_from_slice(&key), change);
            }
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes >= MAX_BYTES
    }

    /// One command can change far more than the limit.
    pub(super) fn is_huge(&self) -> bool {
        self.bytes >= 2 * MAX_BYTES
    }

    pub(super) fn is_half_full(&self) -> bool {
        self.bytes >= MAX_BYTES / 2
    }

    pub(super) fn changes(&self) -> &Changes {
        &self.changes
    }

    /// Called after all changes are in the store.
    pub(super) fn clear(&mut self) {
        *self = Overlay::default();
    }

    /// Merges the changes with the pairs of the store. Both have this span.
    pub(super) fn merge(&self, stored: Pairs, span: Span<'_>) -> Pairs {
        if self.changes.is_empty() {
            return stored;
        }
        let changed = SharedIter::new(Arc::clone(&self.changes), span);
        Box::new(merged(stored, changed))
    }
}

fn value_bytes(change: Option<&Bytes>) -> usize {
    change.map_or(0, Bytes::len)
}
