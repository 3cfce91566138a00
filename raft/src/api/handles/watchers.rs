//! The newest changes, and the position of each watcher. No I/O: [the store](crate::api::store)
//! feeds it.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use prost::Message;
use protocol::etcd::messages::Event;
use protocol::etcd::{History, HistoryRequest, KeyRange};

use super::StoreError;

/// Most watchers of a node. Each one of a range costs a binary search for each batch of changes.
const MAX_WATCHERS: usize = 100_000;
/// Memory for the newest changes (8 MiB).
const MAX_BYTES: usize = 8 << 20;
/// A watcher gets no further batch in one turn once it has this many bytes.
const TURN_BYTES: usize = 256 << 10;

/// The watchers of a node, and the newest changes.
#[derive(Debug, Default)]
pub struct Watchers(Mutex<Recent>);

impl Watchers {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Recent> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Debug, Default)]
pub(crate) struct Recent {
    is_fed: bool,
    /// The batches have all changes from this revision on, up to `next`. Both are 0 at first.
    first: i64,
    next: i64,
    batches: VecDeque<Changes>,
    bytes: usize,
    /// Whether the events have the previous pairs. They do from the first watcher on that wants them.
    prev_kv: bool,
    last_id: u64,
    watchers: BTreeMap<u64, Position>,
    /// Number of those that have a waker.
    waiting: usize,
    /// The watchers by their only key. Those of ranges have the empty one.
    by_key: HashMap<Bytes, BTreeSet<u64>>,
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
pub(crate) enum Turn {
    Found(History),
    /// It must read the history of the store from this revision on.
    Behind(i64),
}

impl Recent {
    /// Returns the id of a new watcher, and whether the feeding task must be started. `None` if there
    /// are too many.
    pub(crate) fn add(&mut self, request: &HistoryRequest) -> Option<(u64, bool)> {
        let (keys, next) = (KeyRange::new(&request.key, &request.range_end), request.from_revision);
        (self.watchers.len() < MAX_WATCHERS).then(|| {
            if request.prev_kv && !std::mem::replace(&mut self.prev_kv, true) {
                self.forget_batches();
            }
            self.last_id += 1;
            let watcher = Position { keys, next, read: 0, waker: None, failure: None };
            self.by_key.entry(watcher.only_key()).or_default().insert(self.last_id);
            self.watchers.insert(self.last_id, watcher);
            (self.last_id, !std::mem::replace(&mut self.is_fed, true))
        })
    }

    pub(crate) fn remove(&mut self, id: u64) {
        let Some(watcher) = self.watchers.remove(&id) else { return };
        self.waiting -= usize::from(watcher.waker.is_some());
        let key = watcher.only_key();
        if self.by_key.get_mut(&key).is_some_and(|ids| ids.remove(&id) && ids.is_empty()) {
            self.by_key.remove(&key);
        }
    }

    pub(crate) fn advance(&mut self, id: u64, next: i64) {
        self.watchers.entry(id).and_modify(|watcher| (watcher.next, watcher.read) = (next, next));
    }

    pub(crate) fn delivered(&self, id: u64) -> Option<i64> {
        let watcher = self.watchers.get(&id)?;
        let next = if watcher.waker.is_some() { self.next } else { watcher.next.min(self.next) };
        Some(next.max(watcher.read) - 1).filter(|revision| *revision > 0)
    }

    /// Returns what to feed next. `None` ends the feeding task.
    pub(crate) fn wanted(&mut self) -> Option<HistoryRequest> {
        if self.watchers.is_empty() {
            self.stop_feeding();
        }
        let all = HistoryRequest::new(KeyRange::of_prefix(Bytes::new()), self.next);
        self.is_fed.then_some(HistoryRequest { prev_kv: self.prev_kv, ..all })
    }

    /// Ends all watches, and the feeding task.
    pub(crate) fn fail(&mut self, error: &StoreError) {
        for watcher in self.watchers.values_mut() {
            watcher.failure = Some(error.clone());
        }
        self.stop_feeding();
    }

    fn stop_feeding(&mut self) {
        (self.is_fed, self.prev_kv) = (false, false);
        self.skip_to(0);
    }

    /// Continues after a gap. Each watcher finds out by itself whether that concerns it.
    pub(crate) fn skip_to(&mut self, next: i64) {
        let waiting = self.watchers.values_mut().filter_map(|it| it.stop_waiting(self.next));
        waiting.for_each(Waker::wake);
        (self.next, self.waiting) = (next, 0);
        self.forget_batches();
    }

    fn forget_batches(&mut self) {
        (self.first, self.bytes) = (self.next, 0);
        self.batches.clear();
    }

    /// Adds all wanted changes up to `next`, and wakes their watchers. Returns false if they lack
    /// the previous pairs, which a new watcher wants.
    pub(crate) fn publish(&mut self, events: Vec<Event>, next: i64, prev_kv: bool) -> bool {
        if self.prev_kv && !prev_kv {
            return false;
        }
        if self.waiting == self.watchers.len() {
            self.forget_batches();
        }
        if self.next == 0 {
            self.skip_to(next);
        } else if next != self.next {
            self.add_batch(Changes::new(events, next));
        }
        true
    }

    fn add_batch(&mut self, changes: Changes) {
        let keys = changes.by_key.iter().map(|place| changes.events[*place].key());
        let mut keys: Vec<&[u8]> = keys.chain([&[][..]]).collect();
        keys.dedup();
        for key in keys {
            for id in self.by_key.get(key).into_iter().flatten() {
                if let Some(watcher) = self.watchers.get_mut(id)
                    && (!key.is_empty() || changes.places_in(&watcher.keys).next().is_some())
                    && let Some(waker) = watcher.stop_waiting(self.next)
                {
                    self.waiting -= 1;
                    waker.wake();
                }
            }
        }
        self.next = changes.next;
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
    pub(crate) fn poll(
        &mut self,
        id: u64,
        context: &Context<'_>,
    ) -> Poll<Result<Turn, StoreError>> {
        let watcher = self.watchers.get_mut(&id).expect("a watcher is removed when it is dropped");
        if let Some(failure) = &watcher.failure {
            return Poll::Ready(Err(failure.clone()));
        }
        if watcher.next >= self.next || watcher.waker.is_some() {
            self.waiting += usize::from(watcher.waker.replace(context.waker().clone()).is_none());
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
        assert_eq!(
            recent.add(&HistoryRequest::new(KeyRange::of_prefix("a".into()), 10)),
            Some((1, true))
        );
        assert_eq!(recent.wanted().unwrap().from_revision, 0);
        recent.publish(Vec::new(), 10, false);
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
        assert_eq!(
            recent.add(&HistoryRequest::new(KeyRange::of_key("ab".into()), 13)),
            Some((2, false))
        );
        assert_eq!((turn(&mut recent, 1), turn(&mut recent, 2)), (Poll::Pending, Poll::Pending));
        recent.publish(vec![put("b", 10, 0)], 11, false);
        assert_eq!((turn(&mut recent, 1), recent.delivered(1)), (Poll::Pending, Some(10)));
        recent.publish(
            vec![put("ab", 12, 0), put("aa", 12, 0), put("b", 13, 0), put("ab", 14, 0)],
            15,
            false,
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
            recent.publish(vec![put("a", revision, 1 << 20)], revision + 1, false);
            assert!(recent.bytes <= MAX_BYTES);
        }
        assert_eq!(turn(&mut recent, 1), Poll::Ready(Ok(Turn::Behind(10))));
        recent.advance(1, 29);
        assert_eq!(turn(&mut recent, 1), found(vec![put("a", 29, 1 << 20)], 30));
    }

    #[test]
    fn waiting_watcher_does_not_fall_behind_changes_of_other_keys() {
        let mut recent = fed_from_10();
        assert_eq!(
            recent.add(&HistoryRequest::new(KeyRange::of_key("ab".into()), 10)),
            Some((2, false))
        );
        assert_eq!((turn(&mut recent, 1), turn(&mut recent, 2)), (Poll::Pending, Poll::Pending));
        for revision in 10..30 {
            recent.publish(vec![put("b", revision, 1 << 20)], revision + 1, false);
        }
        recent.publish(vec![put("aa", 30, 0)], 31, false);
        assert_eq!(turn(&mut recent, 1), found(vec![put("aa", 30, 0)], 31));
        assert_eq!((turn(&mut recent, 2), recent.delivered(2)), (Poll::Pending, Some(30)));
        recent.skip_to(40);
        assert_eq!(turn(&mut recent, 2), Poll::Ready(Ok(Turn::Behind(31))));
    }

    #[test]
    fn failure_ends_the_watches_and_the_next_watcher_starts_again() {
        let mut recent = fed_from_10();
        recent.fail(&StoreError::NoLeader);
        assert_eq!(
            recent.add(&HistoryRequest::new(KeyRange::of_key("a".into()), 10)),
            Some((2, true))
        );
        assert_eq!(turn(&mut recent, 1), Poll::Ready(Err(StoreError::NoLeader)));
        assert_eq!(
            (turn(&mut recent, 2), recent.wanted().unwrap().from_revision),
            (Poll::Pending, 0)
        );
        recent.remove(1);
        recent.remove(2);
        assert_eq!(recent.wanted(), None);
    }

    #[test]
    fn changes_are_kept_only_while_a_watcher_may_need_them() {
        let mut recent = fed_from_10();
        recent.add(&HistoryRequest::new(KeyRange::of_key("b".into()), 10));
        assert_eq!(turn(&mut recent, 2), Poll::Pending);
        recent.publish(vec![put("a", 10, 0)], 11, false);
        recent.remove(2);
        recent.publish(vec![put("a", 11, 0)], 12, false);
        assert_eq!(turn(&mut recent, 1), found(vec![put("a", 10, 0), put("a", 11, 0)], 12));
        assert_eq!((turn(&mut recent, 1), turn(&mut recent, 1)), (Poll::Pending, Poll::Pending));
        recent.publish(vec![put("a", 12, 0)], 13, false);
        assert_eq!(recent.batches.len(), 1);
        assert_eq!(turn(&mut recent, 1), found(vec![put("a", 12, 0)], 13));
        assert_eq!(turn(&mut recent, 1), Poll::Pending);
        recent.publish(Vec::new(), 13, false);
        assert_eq!((recent.batches.len(), recent.delivered(1)), (0, Some(12)));
    }

    #[test]
    fn watcher_that_wants_previous_pairs_gets_no_batch_without_them() {
        let mut recent = fed_from_10();
        assert!(!recent.wanted().unwrap().prev_kv);
        recent.publish(vec![put("a", 10, 0)], 11, false);
        let request = HistoryRequest::new(KeyRange::of_key("a".into()), 10);
        recent.add(&HistoryRequest { prev_kv: true, ..request });
        assert_eq!(turn(&mut recent, 2), Poll::Ready(Ok(Turn::Behind(10))));
        assert!(!recent.publish(vec![put("a", 11, 0)], 12, false), "it was asked for too early");
        let wanted = recent.wanted().unwrap();
        assert_eq!((wanted.from_revision, wanted.prev_kv), (11, true));
    }

    #[test]
    fn number_of_watchers_is_limited() {
        let mut recent = Recent::default();
        let added = std::iter::from_fn(|| {
            recent.add(&HistoryRequest::new(KeyRange::of_key("a".into()), 1))
        });
        assert_eq!(added.take(2 * MAX_WATCHERS).count(), MAX_WATCHERS);
    }
}
