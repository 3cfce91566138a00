//! The recent changes of all keys, for watches and for reads at a past revision.
//!
//! Each change is an event with the pair before and after it, in protobuf, after its length. Events
//! are packed into pages, so that a put costs the engine no further key. The oldest pages are deleted
//! by their size alone. So all nodes have the same history, also after a restart or a snapshot.

use std::collections::BTreeSet;
use std::iter::{from_fn, once_with};
use std::mem::take;
use std::ops::Bound::{Included, Unbounded};

use bytes::Bytes;
use prost::Message;
use protocol::etcd::messages::{Event, EventType, KeyValue};
use protocol::etcd::{HistoryPart, HistoryRequest, KeyRange, Refusal};

use super::batch::{Batch, Stop};
use super::engine::Engine;
use super::own::{self, Ledger};
use super::stored::Record;
use crate::machine::MachineError;

/// Size of the history (32 MiB).
pub(super) const MAX_HISTORY_BYTES: u64 = 32 << 20;
/// Pages are deleted in bulk, down to this size.
const TRIMMED_BYTES: u64 = MAX_HISTORY_BYTES - (1 << 20);
/// A page is larger only if it has a single event. Each batch copies the newest one.
const PAGE_BYTES: usize = 16 << 10;
/// The largest event fits.
pub(super) const MAX_PAGE_BYTES: usize = protocol::kv::command::MAX_ANSWER_BYTES;
/// Size of the pages that one query reads, unless the first one is larger.
const PART_BYTES: usize = 1 << 20;

pub(super) struct Page {
    number: u64,
    last_revision: u64,
    pub(super) events: Bytes,
}

impl Page {
    /// Returns the changes of a range from a revision on.
    pub(super) fn changes(
        mut self,
        keys: &KeyRange,
        from: i64,
    ) -> impl Iterator<Item = Result<Event, MachineError>> {
        let events = from_fn(move || {
            let has_more = !self.events.is_empty();
            has_more.then(|| Event::decode_length_delimited(&mut self.events).map_err(own::damaged))
        });
        let is_wanted = move |event: &Event| event.revision() >= from && keys.contains(event.key());
        events.filter(move |event| event.as_ref().map_or(true, is_wanted))
    }
}

impl<E: Engine> Batch<'_, E> {
    /// Begins the history at the current entry, unless there is one.
    pub(super) fn begin_history(&mut self) -> Result<(), MachineError> {
        if !self.has_history {
            let (index, is_empty) =
                (self.index, self.user_records(Unbounded).next().transpose()?.is_none());
            let began_empty_at = if is_empty { index } else { 0 };
            self.ledger = Ledger {
                revision: index,
                first_revision: index,
                began_empty_at,
                ..Ledger::default()
            };
            (self.has_history, self.page) = (true, Some(Vec::new()));
        }
        Ok(())
    }

    /// Returns the revision, with the changes of the current entry.
    pub(super) fn revision(&self) -> i64 {
        if self.entry.touched_bytes > 0 { self.index } else { self.ledger.revision }.cast_signed()
    }

    /// Gives a key a value and a lease, or deletes it. `before` is its present record.
    pub(super) fn change(
        &mut self,
        key: Bytes,
        before: Option<Record>,
        after: Option<(Bytes, i64)>,
    ) -> Result<(), MachineError> {
        let (index, old) = (self.index, before.as_ref());
        let is_again = old.is_some_and(|old| old.index == index);
        let record = after.map(|(value, lease)| {
            let (created, version) = old.map_or((index, 0), |old| (old.created, old.version));
            Record { index, created, version: version + u64::from(!is_again), lease, value }
        });
        let lease_of = |record: Option<&Record>| record.map_or(0, |record| record.lease);
        self.move_key(&key, lease_of(old), lease_of(record.as_ref()))?;
        if !is_again && (old.is_some() || record.is_some()) {
            self.entry.touched_keys += 1;
            self.entry.touched_bytes += key.len() + old.map_or(0, |old| old.value.len());
            if self.entry.touched_bytes as u64 <= MAX_HISTORY_BYTES {
                self.entry.touched.push((key.clone(), before));
            }
        }
        self.write(key, record);
        Ok(())
    }

    /// Adds an event for each key that the current entry has changed.
    pub(super) fn end_entry(&mut self) -> Result<(), MachineError> {
        let (mut touched, bytes) =
            (take(&mut self.entry.touched), take(&mut self.entry.touched_bytes));
        if bytes as u64 > MAX_HISTORY_BYTES {
            (self.ledger.revision, self.ledger.first_revision) = (self.index, self.index + 1);
            self.copied_bytes += bytes;
            return self.trim();
        }
        if touched.len() > 1 {
            let mut seen = BTreeSet::new();
            touched.retain(|(key, _)| seen.insert(key.clone()));
        }
        for (key, before) in touched.drain(..) {
            let (kind, kv) = match self.get(&key)? {
                Some(after) => (EventType::Put, after.into_pair(key.clone())),
                None if before.is_none() => continue,
                None => {
                    let (key, mod_revision) = (key.clone(), self.index.cast_signed());
                    (EventType::Delete, KeyValue { key, mod_revision, ..KeyValue::default() })
                }
            };
            let prev_kv = before.map(|before| before.into_pair(key));
            self.add_event(&Event { kind: kind.into(), kv: Some(kv), prev_kv })?;
        }
        self.entry.touched = touched;
        if self.ledger.pages_bytes > MAX_HISTORY_BYTES { self.trim() } else { Ok(()) }
    }

    fn add_event(&mut self, event: &Event) -> Result<(), MachineError> {
        let mut page = match self.page.take() {
            Some(page) => page,
            None => self.newest_page()?.events.into(),
        };
        let bytes = event.encoded_len();
        if !page.is_empty() && page.len() + bytes > PAGE_BYTES {
            let Ledger { revision, newest_page, .. } = self.ledger;
            self.ledger.newest_page += 1;
            self.ledger.pages_bytes += page.len() as u64;
            self.ledger.paged_revision = revision;
            let full = std::mem::replace(&mut page, Vec::with_capacity(PAGE_BYTES));
            self.write_own(own::key(own::PAGES, &[revision, newest_page], &[]), Some(full.into()));
        }
        event.encode_length_delimited(&mut page).expect("memory can be written");
        self.copied_bytes += bytes;
        (self.page, self.ledger.revision) = (Some(page), self.index);
        Ok(())
    }

    /// Deletes the pages that are compacted, and the oldest ones beyond the size.
    fn trim(&mut self) -> Result<(), MachineError> {
        let (mut ledger, mut keys) = (self.ledger, Vec::new());
        for page in self.older_pages(ledger.deleted_revision, 0) {
            let Page { number, last_revision, events } = page?;
            if ledger.pages_bytes <= TRIMMED_BYTES && last_revision >= ledger.first_revision {
                break;
            }
            ledger.pages_bytes = ledger.pages_bytes.saturating_sub(events.len() as u64);
            ledger.first_revision = ledger.first_revision.max(last_revision.saturating_add(1));
            ledger.deleted_revision = last_revision;
            keys.push(own::key(own::PAGES, &[last_revision, number], &[]));
        }
        self.ledger = ledger;
        for key in keys {
            self.write_own(key, None);
        }
        Ok(())
    }

    /// Forgets the history before a revision.
    pub(super) fn compact(&mut self, revision: i64) -> Result<(), Stop> {
        if revision > self.revision() {
            return Err(Refusal::FutureRevision.into());
        }
        let Ledger { first_revision, began_empty_at, .. } = self.ledger;
        // Nobody has compacted the first revision of a new store.
        if revision
            < first_revision.cast_signed().saturating_add((first_revision != began_empty_at).into())
        {
            return Err(Refusal::Compacted.into());
        }
        (self.ledger.first_revision, self.ledger.began_empty_at) = (revision.cast_unsigned(), 0);
        Ok(self.trim()?)
    }

    fn newest_page(&self) -> Result<Page, MachineError> {
        let events = match &self.page {
            Some(page) => Bytes::copy_from_slice(page),
            None => self
                .get(&own::key(own::NEWEST_PAGE, &[], &[]))?
                .map(|it| it.value)
                .unwrap_or_default(),
        };
        Ok(Page { number: self.ledger.newest_page, last_revision: self.ledger.revision, events })
    }

    fn older_pages(
        &self,
        revision: u64,
        number: u64,
    ) -> impl Iterator<Item = Result<Page, MachineError>> {
        let Ledger { pages_bytes, paged_revision, newest_page, .. } = self.ledger;
        // Most readers need only the newest page, and an iterator is costly.
        let is_needed = pages_bytes > 0 && revision <= paged_revision && number < newest_page;
        let from = || own::key(own::PAGES, &[revision, number], &[]);
        let mut records = is_needed.then(|| self.records(Included(&from())));
        from_fn(move || {
            let (key, record) = match records.as_mut()?.next()? {
                Ok(pair) => pair,
                Err(error) => return Some(Err(error)),
            };
            let [last_revision, number] = own::numbers(own::PAGES, &key)?;
            records.take_if(|_| number.saturating_add(1) >= newest_page);
            Some(Ok(Page { number, last_revision, events: record.value }))
        })
    }

    /// Returns the pages from a revision on. Of those that end with it, begins at this number.
    pub(super) fn pages(
        &self,
        revision: i64,
        number: u64,
    ) -> impl Iterator<Item = Result<Page, MachineError>> {
        self.older_pages(revision.cast_unsigned(), number).chain(once_with(|| self.newest_page()))
    }

    pub(super) fn read_history(
        &self,
        request: &HistoryRequest,
    ) -> Result<HistoryPart, MachineError> {
        let Ledger { first_revision, began_empty_at, .. } = self.ledger;
        // As in a new etcd, a client that knows nothing may begin at revision 1.
        let is_whole = request.from_revision <= 1 && first_revision == began_empty_at;
        let (revision, first_revision) =
            (self.revision(), if is_whole { 0 } else { first_revision.cast_signed() });
        let mut part = HistoryPart { revision, first_revision, ..HistoryPart::default() };
        if !(first_revision.max(1)..=revision).contains(&request.from_revision) {
            return Ok(part);
        }
        let (keys, mut bytes) = (KeyRange::new(&request.key, &request.range_end), 0);
        for page in self.pages(request.from_revision, request.from_page) {
            let page = page?;
            if bytes > 0 && bytes + page.events.len() > PART_BYTES {
                part.next_page = page.number;
                break;
            }
            bytes += page.events.len();
            part.last_revision = page.last_revision.cast_signed();
            for event in page.changes(&keys, request.from_revision) {
                let mut event = event?;
                event.prev_kv.take_if(|_| !request.prev_kv);
                part.events.push(event);
            }
        }
        Ok(part)
    }
}
