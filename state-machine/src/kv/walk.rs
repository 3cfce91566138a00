//! Iterates over a shared map, and over pairs with newer changes.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Bound::{self, Excluded, Unbounded};
use std::sync::Arc;

use bytes::Bytes;

use crate::machine::MachineError;

/// An iterator that owns a reference to its map. It remembers the last key, because a standard
/// iterator cannot own its map.
pub(super) struct SharedIter<V> {
    map: Arc<BTreeMap<Bytes, V>>,
    next: Bound<Bytes>,
}

impl<V> SharedIter<V> {
    /// Starts at `from`.
    pub(super) fn new(map: Arc<BTreeMap<Bytes, V>>, from: Bound<&[u8]>) -> SharedIter<V> {
        SharedIter { map, next: from.map(Bytes::copy_from_slice) }
    }
}

impl<V: Clone> Iterator for SharedIter<V> {
    type Item = (Bytes, V);

    fn next(&mut self) -> Option<(Bytes, V)> {
        let (key, value) = self.map.range::<Bytes, _>((self.next.as_ref(), Unbounded)).next()?;
        self.next = Excluded(key.clone());
        Some((key.clone(), value.clone()))
    }
}

/// Applies changes to pairs. Both are in ascending order of their keys; `None` removes a key.
pub(super) fn merged<V>(
    stored: impl Iterator<Item = Result<(Bytes, V), MachineError>>,
    changed: impl Iterator<Item = (Bytes, Option<V>)>,
) -> impl Iterator<Item = Result<(Bytes, V), MachineError>> {
    let (mut stored, mut changed) = (stored.peekable(), changed.peekable());
    std::iter::from_fn(move || {
        loop {
            let order = match (stored.peek(), changed.peek()) {
                (_, None) | (Some(Err(_)), _) => Ordering::Greater,
                (None, Some(_)) => Ordering::Less,
                (Some(Ok((stored, _))), Some((changed, _))) => changed.cmp(stored),
            };
            if order == Ordering::Greater {
                return stored.next();
            }
            if order == Ordering::Equal {
                drop(stored.next());
            }
            let (key, change) = changed.next()?;
            if let Some(value) = change {
                return Some(Ok((key, value)));
            }
        }
    })
}
