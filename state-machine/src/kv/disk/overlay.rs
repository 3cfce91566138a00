//! Changes that are applied but not yet in the store. Each key is kept once, with its newest
//! change.
//!
//! This saves a search in the store for each command. The disk is behind until the next sync. That
//! is safe: after a crash, `raft` sends the later entries again. It compacts only what a snapshot
//! contains, and the state machine syncs before a snapshot.

use std::cmp::Ordering;
use std::iter::Peekable;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;

use crate::kv::engine::{Changes, Pair, Pairs};
use crate::kv::walk::SharedIter;
use crate::machine::MachineError;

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

    /// Merges the changes with the pairs of the store. Both start at `from`.
    pub(super) fn merge(&self, stored: Pairs, from: Bound<&[u8]>) -> Pairs {
        if self.changes.is_empty() {
            return stored;
        }
        let changed = SharedIter::new(Arc::clone(&self.changes), from);
        Box::new(Merged { stored: stored.peekable(), changed: changed.peekable() })
    }
}

fn value_bytes(change: Option<&Bytes>) -> usize {
    change.map_or(0, Bytes::len)
}

struct Merged {
    stored: Peekable<Pairs>,
    changed: Peekable<SharedIter<Option<Bytes>>>,
}

impl Iterator for Merged {
    type Item = Result<Pair, MachineError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let order = match (self.stored.peek(), self.changed.peek()) {
                (_, None) | (Some(Err(_)), _) => Ordering::Greater,
                (None, Some(_)) => Ordering::Less,
                (Some(Ok((stored, _))), Some((changed, _))) => changed.cmp(stored),
            };
            if order == Ordering::Greater {
                return self.stored.next();
            }
            if order == Ordering::Equal {
                drop(self.stored.next());
            }
            let (key, change) = self.changed.next()?;
            if let Some(value) = change {
                return Some(Ok((key, value)));
            }
        }
    }
}
