//! An ordered map whose keys mostly come in rising order, and leave from the front.
//!
//! Each command passes several such maps. A tree would search and shift its nodes each time.

use std::collections::VecDeque;

/// After a burst, a queue gives back the room beyond this many items.
const KEPT_CAPACITY: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SortedQueue<K, V>(VecDeque<(K, V)>);

impl<K, V> Default for SortedQueue<K, V> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<K: Ord + Copy, V> SortedQueue<K, V> {
    fn place(&self, key: K) -> Result<usize, usize> {
        match (self.0.front(), self.last_key()) {
            (_, last) if last < Some(key) => Err(self.0.len()),
            (Some((first, _)), _) if *first == key => Ok(0),
            _ => self.0.binary_search_by_key(&key, |(key, _)| *key),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn last_key(&self) -> Option<K> {
        self.0.back().map(|(key, _)| *key)
    }

    pub(crate) fn get(&self, key: K) -> Option<&V> {
        self.place(key).ok().map(|at| &self.0[at].1)
    }

    pub(crate) fn get_mut(&mut self, key: K) -> Option<&mut V> {
        self.place(key).ok().map(|at| &mut self.0[at].1)
    }

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        self.0.iter().map(|(key, value)| (key, value))
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &V> {
        self.0.iter().map(|(_, value)| value)
    }

    pub(crate) fn insert(&mut self, key: K, value: V) {
        match self.place(key) {
            Ok(at) => self.0[at].1 = value,
            Err(at) if at == self.0.len() => self.0.push_back((key, value)),
            Err(at) => self.0.insert(at, (key, value)),
        }
    }

    pub(crate) fn remove(&mut self, key: K) -> Option<V> {
        let at = self.place(key).ok()?;
        if at == 0 { self.0.pop_front() } else { self.0.remove(at) }.map(|(_, value)| value)
    }

    pub(crate) fn pop_first_if(&mut self, is_due: impl FnOnce(K) -> bool) -> Option<(K, V)> {
        self.0.pop_front_if(|(key, _)| is_due(*key))
    }

    /// Removes and returns the values of all lower keys.
    pub(crate) fn take_below(&mut self, end: K) -> Vec<V> {
        let count = self.0.partition_point(|(key, _)| *key < end);
        let taken = self.0.drain(..count).map(|(_, value)| value).collect();
        if self.0.capacity() > KEPT_CAPACITY.max(8 * self.0.len()) {
            self.0.shrink_to(KEPT_CAPACITY.max(2 * self.0.len()));
        }
        taken
    }

    pub(crate) fn take_if(&mut self, is_taken: impl Fn(K, &V) -> bool) -> Vec<(K, V)> {
        if !self.0.iter().any(|(key, value)| is_taken(*key, value)) {
            return Vec::new();
        }
        let (taken, kept): (Vec<_>, Vec<_>) =
            self.0.drain(..).partition(|(key, value)| is_taken(*key, value));
        self.0 = kept.into();
        taken
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn queue_is_an_ordered_map(steps in prop::collection::vec((0..9_u8, 0..40_u8), 0..200)) {
            let (mut queue, mut map) = (SortedQueue::default(), BTreeMap::new());
            for (value, (step, key)) in steps.into_iter().enumerate() {
                match step {
                    0 => prop_assert_eq!(queue.remove(key), map.remove(&key)),
                    1 => {
                        let below: Vec<_> = map.extract_if(..key, |_, _| true).map(|it| it.1).collect();
                        prop_assert_eq!(queue.take_below(key), below);
                    }
                    2 => {
                        let thirds: Vec<_> = map.extract_if(.., |key, _| key % 3 == 0).collect();
                        prop_assert_eq!(queue.take_if(|key, _| key % 3 == 0), thirds);
                    }
                    _ => {
                        queue.insert(key, value);
                        map.insert(key, value);
                    }
                }
                prop_assert!(queue.iter().eq(&map) && queue.get(key / 2) == map.get(&(key / 2)));
            }
        }
    }
}
