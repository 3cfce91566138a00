//! The newest changes, and the position of each watcher. No I/O.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use prost::Message;
use protocol::etcd::messages::Event;
use protocol::etcd::{History, KeyRange};

use super::StoreError;

/// Most watchers of a node. Each one of a range costs a binary search for each batch of changes.
const MAX_WATCHERS: usize = 10_000;
/// Memory for the newest changes (8 MiB).
const MAX_BYTES: usize = 8 << 20;
/// A watcher gets no further batch in one turn once it has this many bytes.
const TURN_BYTES: usize = 256 << 10;

#[derive(Debug, Default)]
pub(super) struct Recent {
    is_fed: bool,
    /// The batches have all changes from this revision on, up to `next`. Both are 0 at first.
    first: i64,
    next: i64,
    batches: VecDeque<Changes>,
    bytes: usize,
    last_id: u64,
    watchers: BTreeMap<u64, Position>,
    /// The watchers by their only key. Those of ranges have the empty one.
    by_key: BTreeSet<(Bytes, u64)>,
}

#[derive(Debug)]
struct Position {
    keys: KeyRange,
    /// The first revision that it has not got.
    next: i64,
    /// Where the store has left it. The store can be ahead of the batches.
    read: i64,
    /// While it waits, no batch concerns it. So `next` is not kept up to date.
    waker: Option<Waker>,
    failure: Option<StoreError>,
}

impl Position {
    fn only_key(&self) -> Bytes {
        if self.keys.end.is_empty() { self.keys.start.clone() } else { Bytes::new() }
    }

    /// Ends its wait, in which the batches have got to `next`.
    fn stop_waiting(&mut self, next: i64) -> Option<Waker> {
        self.waker.take().inspect(|_| self.next = self.next.max(next))
    }
}

/// Whole revisions.
#[derive(Debug)]
struct Changes {
    events: Vec<Event>,
    /// Places in `events`, in the order of their keys.
    by_key: Vec<usize>,
    next: i64,
    bytes: usize,
}

impl Changes {
    fn new(events: Vec<Event>, next: i64) -> Self {
        let mut by_key: Vec<_> = (0..events.len()).collect();
        by_key.sort_unstable_by_key(|place| events[*place].key());
        let bytes = events.iter().map(|event| event.encoded_len() + size_of::<Event>()).sum();
        Self { events, by_key, next, bytes }
    }

    fn places_in<'a>(&'a self, keys: &'a KeyRange) -> impl Iterator<Item = usize> {
        let first =
            self.by_key.partition_point(|place| self.events[*place].key() < &keys.start[..]);
        self.by_key[first..]
            .iter()
            .copied()
            .take_while(|place| keys.contains(self.events[*place].key()))
    }
}

/// What a watcher does next.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Turn {
    Found(History),
    /// It must read the history of the store from this revision on.
    Behind(i64),
}

impl Recent {
    /// Returns the id of a new watcher, and whether the feeding task must be started. `None` if there
    /// are too many.
    pub(super) fn add(&mut self, keys: KeyRange, next: i64) -> Option<(u64, bool)> {
        (self.watchers.len() < MAX_WATCHERS).then(|| {
            self.last_id += 1;
            let watcher = Position { keys, next, read: 0, waker: None, failure: None };
            self.by_key.insert((watcher.only_key(), self.last_id));
            self.watchers.insert(self.last_id, watcher);
            (self.last_id, !std::mem::replace(&mut self.is_fed, true))
        })
    }

    pub(super) fn remove(&mut self, id: u64) {
        if let Some(watcher) = self.watchers.remove(&id) {
            self.by_key.remove(&(watcher.only_key(), id));
        }
    }

    pub(super) fn advance(&mut self, id: u64, next: i64) {
        self.watchers.entry(id).and_modify(|watcher| (watcher.next, watcher.read) = (next, next));
    }

    pub(super) fn delivered(&self, id: u64) -> Option<i64> {
        let watcher = self.watchers.get(&id)?;
        let next = if watcher.waker.is_some() { self.next } else { watcher.next.min(self.next) };
        Some(next.max(watcher.read) - 1).filter(|revision| *revision > 0)
    }

    /// Returns the revision to feed next; 0 for the present one. `None` ends the feeding task.
    pub(super) fn wanted(&mut self) -> Option<i64> {
        if self.watchers.is_empty() {
            self.stop_feeding();
        }
        self.is_fed.then_some(self.next)
    }

    /// Ends all watches, and the feeding task.
    pub(super) fn fail(&mut self, error: &StoreError) {
        for watcher in self.watchers.values_mut() {
            watcher.failure = Some(error.clone());
        }
        self.stop_feeding();
    }

    fn stop_feeding(&mut self) {
        self.is_fed = false;
        self.skip_to(0);
    }

    /// Continues after a gap. Each watcher finds out by itself whether that concerns it.
    pub(super) fn skip_to(&mut self, next: i64) {
        let waiting = self.watchers.values_mut().filter_map(|it| it.stop_waiting(self.next));
        waiting.for_each(Waker::wake);
        (self.first, self.next, self.bytes) = (next, next, 0);
        self.batches.clear();
    }

    /// Adds all changes from the wanted revision up to `next`, and wakes their watchers.
    pub(super) fn publish(&mut self, events: Vec<Event>, next: i64) {
        if self.next == 0 {
            return self.skip_to(next);
        }
        if next == self.next {
            return;
        }
        let changes = Changes::new(events, next);
        let pairs = changes.by_key.iter().filter_map(|place| changes.events[*place].kv.as_ref());
        let mut keys: Vec<_> = pairs.map(|kv| kv.key.clone()).chain([Bytes::new()]).collect();
        keys.dedup();
        for key in keys {
            for (_, id) in self.by_key.range((key.clone(), 0)..=(key, u64::MAX)) {
                if let Some(watcher) = self.watchers.get_mut(id)
                    && changes.places_in(&watcher.keys).next().is_some()
                    && let Some(waker) = watcher.stop_waiting(self.next)
                {
                    waker.wake();
                }
            }
        }
        self.next = next;
        self.bytes += changes.bytes + size_of::<Changes>();
        self.batches.push_back(changes);
        while self.bytes > MAX_BYTES
            && let Some(oldest) = self.batches.pop_front()
        {
            self.bytes -= oldest.bytes + size_of::<Changes>();
            self.first = oldest.next;
        }
    }

    /// Is ready when there are revisions that the watcher has not seen.
    pub(super) fn poll(
        &mut self,
        id: u64,
        context: &Context<'_>,
    ) -> Poll<Result<Turn, StoreError>> {
        let watcher = self.watchers.get_mut(&id).expect("a watcher is removed when it is dropped");
        if let Some(failure) = &watcher.failure {
            return Poll::Ready(Err(failure.clone()));
        }
        if watcher.next >= self.next || watcher.waker.is_some() {
            watcher.waker = Some(context.waker().clone());
            return Poll::Pending;
        }
        if watcher.next < self.first {
            return Poll::Ready(Ok(Turn::Behind(watcher.next)));
        }
        let (from, mut events, mut bytes) = (watcher.next, Vec::new(), 0);
        for changes in self.batches.range(self.batches.partition_point(|it| it.next <= from)..) {
            let mut places: Vec<_> = changes.places_in(&watcher.keys).collect();
            places.sort_unstable();
            let found = places.into_iter().map(|place| &changes.events[place]);
            for event in found.filter(|event| event.revision() >= from) {
                bytes += event.encoded_len();
                events.push(event.clone());
            }
            watcher.next = changes.next;
            if bytes >= TURN_BYTES {
                break;
            }
        }
        let (next, has_more) = (watcher.next, watcher.next < self.next);
        Poll::Ready(Ok(Turn::Found(History::Changes { events, next, has_more })))
    }
}

#[cfg(test)]
mod tests {
    use protocol::etcd::messages::KeyValue;

    use super::*;

    fn put(key: &'static str, mod_revision: i64, value_bytes: usize) -> Event {
        let (key, value) = (key.into(), vec![0; value_bytes].into());
        Event {
            kv: Some(KeyValue { key, mod_revision, value, ..KeyValue::default() }),
            ..Event::default()
        }
    }

    fn fed_from_10() -> Recent {
        let mut recent = Recent::default();
        assert_eq!(recent.add(KeyRange::of_prefix("a".into()), 10), Some((1, true)));
        assert_eq!(recent.wanted(), Some(0));
        recent.publish(Vec::new(), 10);
        recent
    }

    fn turn(recent: &mut Recent, id: u64) -> Poll<Result<Turn, StoreError>> {
        recent.poll(id, &Context::from_waker(Waker::noop()))
    }

    fn found(events: Vec<Event>, next: i64) -> Poll<Result<Turn, StoreError>> {
        Poll::Ready(Ok(Turn::Found(History::Changes { events, next, has_more: false })))
    }

    #[test]
    fn watcher_gets_its_changes_once_and_in_order() {
        let mut recent = fed_from_10();
        assert_eq!(recent.add(KeyRange::of_key("ab".into()), 13), Some((2, false)));
        assert_eq!((turn(&mut recent, 1), turn(&mut recent, 2)), (Poll::Pending, Poll::Pending));
        recent.publish(vec![put("b", 10, 0)], 11);
        assert_eq!((turn(&mut recent, 1), recent.delivered(1)), (Poll::Pending, Some(10)));
        recent.publish(
            vec![put("ab", 12, 0), put("aa", 12, 0), put("b", 13, 0), put("ab", 14, 0)],
            15,
        );
        assert_eq!(recent.delivered(1), Some(10));
        let expected = vec![put("ab", 12, 0), put("aa", 12, 0), put("ab", 14, 0)];
        assert_eq!(turn(&mut recent, 1), found(expected, 15));
        assert_eq!(turn(&mut recent, 2), found(vec![put("ab", 14, 0)], 15));
        assert_eq!(turn(&mut recent, 1), Poll::Pending);
    }

    #[test]
    fn watcher_that_does_not_read_costs_no_memory_and_is_sent_to_the_store() {
        let mut recent = fed_from_10();
        for revision in 10..30 {
            recent.publish(vec![put("a", revision, 1 << 20)], revision + 1);
            assert!(recent.bytes <= MAX_BYTES);
        }
        assert_eq!(turn(&mut recent, 1), Poll::Ready(Ok(Turn::Behind(10))));
        recent.advance(1, 29);
        assert_eq!(turn(&mut recent, 1), found(vec![put("a", 29, 1 << 20)], 30));
    }

    #[test]
    fn waiting_watcher_does_not_fall_behind_changes_of_other_keys() {
        let mut recent = fed_from_10();
        assert_eq!(recent.add(KeyRange::of_key("ab".into()), 10), Some((2, false)));
        assert_eq!((turn(&mut recent, 1), turn(&mut recent, 2)), (Poll::Pending, Poll::Pending));
        for revision in 10..30 {
            recent.publish(vec![put("b", revision, 1 << 20)], revision + 1);
        }
        recent.publish(vec![put("aa", 30, 0)], 31);
        assert_eq!(turn(&mut recent, 1), found(vec![put("aa", 30, 0)], 31));
        assert_eq!((turn(&mut recent, 2), recent.delivered(2)), (Poll::Pending, Some(30)));
        recent.skip_to(40);
        assert_eq!(turn(&mut recent, 2), Poll::Ready(Ok(Turn::Behind(31))));
    }

    #[test]
    fn failure_ends_the_watches_and_the_next_watcher_starts_again() {
        let mut recent = fed_from_10();
        recent.fail(&StoreError::NoLeader);
        assert_eq!(recent.add(KeyRange::of_key("a".into()), 10), Some((2, true)));
        assert_eq!(turn(&mut recent, 1), Poll::Ready(Err(StoreError::NoLeader)));
        assert_eq!((turn(&mut recent, 2), recent.wanted()), (Poll::Pending, Some(0)));
        recent.remove(1);
        recent.remove(2);
        assert_eq!(recent.wanted(), None);
    }

    #[test]
    fn number_of_watchers_is_limited() {
        let mut recent = Recent::default();
        let added = std::iter::from_fn(|| recent.add(KeyRange::of_key("a".into()), 1));
        assert_eq!(added.take(2 * MAX_WATCHERS).count(), MAX_WATCHERS);
    }
}
