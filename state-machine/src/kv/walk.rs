//! Iterates over a shared map, and over pairs with newer changes.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Bound::{self, Excluded, Unbounded};
use std::sync::Arc;

use bytes::Bytes;

use super::engine::Pair;
use super::reader::Span;
use crate::machine::MachineError;

/// An iterator that owns a reference to its map. It remembers the last key, because a standard
/// iterator cannot own its map.
pub(super) struct SharedIter<V> {
    map: Arc<BTreeMap<Bytes, V>>,
    next: Bound<Bytes>,
    before: Option<Bytes>,
}

impl<V> SharedIter<V> {
    pub(super) fn new(map: Arc<BTreeMap<Bytes, V>>, span: Span<'_>) -> SharedIter<V> {
        let before = span.before.map(Bytes::copy_from_slice);
        SharedIter { map, next: span.from.map(Bytes::copy_from_slice), before }
    }
}

impl<V: Clone> Iterator for SharedIter<V> {
    type Item = (Bytes, V);

    fn next(&mut self) -> Option<(Bytes, V)> {
        let (key, value) = self.map.range::<Bytes, _>((self.next.as_ref(), Unbounded)).next()?;
        if self.before.as_ref().is_some_and(|before| key >= before) {
            return None;
        }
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

/// Joins two lists in the order of their keys. The second one hides equal keys of the first.
pub(super) fn interleaved(
    first: impl Iterator<Item = Result<Pair, MachineError>>,
    second: impl Iterator<Item = Result<Pair, MachineError>>,
) -> impl Iterator<Item = Result<Pair, MachineError>> {
    let (mut first, mut second) = (first.peekable(), second.peekable());
    std::iter::from_fn(move || {
        let order = match (first.peek(), second.peek()) {
            (_, None) | (Some(Err(_)), _) => return first.next(),
            (Some(Ok((first, _))), Some(Ok((second, _)))) => first.cmp(second),
            (None, _) | (_, Some(Err(_))) => Ordering::Greater,
        };
        first.next_if(|_| order == Ordering::Equal);
        if order == Ordering::Less { first.next() } else { second.next() }
    })
}
