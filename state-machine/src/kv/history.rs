//! The recent changes of all keys, for watches and for reads at a past revision.
//!
//! Each change is an event with the pair before and after it, in protobuf, after its length. Events
//! are packed into pages, so that a put costs the engine no further key. Only entries
//! [delete pages](super::retention). So all nodes have the same history, also after a restart or a snapshot.

use std::collections::BTreeSet;
use std::iter::from_fn;
use std::mem::take;

use bytes::Bytes;
use prost::Message;
use protocol::etcd::messages::{Event, EventType, KeyValue};
use protocol::etcd::{HistoryPart, HistoryRequest, KeyRange};

use super::batch::{Batch, MAX_READ_BYTES};
use super::own::{self, Ledger, PageId};
use super::reader::Span;
use super::stored::Record;
use crate::machine::MachineError;

/// Size of the history below level 7 (32 MiB).
pub(super) const MAX_HISTORY_BYTES: u64 = protocol::etcd::inquiry::DEFAULT_HISTORY_BYTES;
/// A page is larger only if it has a single event. Each batch copies the newest one.
const PAGE_BYTES: usize = 16 << 10;
/// The largest event fits.
pub(super) const MAX_PAGE_BYTES: usize = protocol::kv::command::MAX_ANSWER_BYTES;
/// Size of the pages that one query reads, unless the first one is larger.
const PART_BYTES: usize = 1 << 20;

#[derive(Clone)]
pub(super) struct Page {
    pub(super) id: PageId,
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

impl Batch<'_> {
    /// Begins the history at the current entry, unless there is one.
    pub(super) fn begin_history(&mut self) -> Result<(), MachineError> {
        if !self.has_history {
            let (index, is_empty) =
                (self.index, self.user_records(Span::ALL).next().transpose()?.is_none());
            let began_empty_at = if is_empty { index } else { 0 };
            self.ledger = Ledger {
                revision: index,
                first_revision: index,
                began_empty_at,
                ..Ledger::default()
            };
            (self.has_history, self.page) = (true, Some(Vec::new()));
        }
        self.follow_level()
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
            if !self.has_touched_too_much() {
                self.entry.touched.push((key.clone(), before));
            } else if self.ledger.retention.is_some() {
                let without_value = before.map(|it| Record { value: Bytes::new(), ..it });
                self.entry.touched.push((key.clone(), without_value));
            }
        }
        self.write(key, record);
        Ok(())
    }

    /// Whether the values that the current entry has replaced are too large to be kept.
    pub(super) fn has_touched_too_much(&self) -> bool {
        let most = self.ledger.retention.map_or(MAX_HISTORY_BYTES, |_| MAX_READ_BYTES as u64);
        self.entry.touched_bytes as u64 > most
    }

    /// Adds an event for each key that the current entry has changed.
    pub(super) fn end_entry(&mut self) -> Result<(), MachineError> {
        let is_too_much = self.has_touched_too_much();
        let (mut touched, bytes) =
            (take(&mut self.entry.touched), take(&mut self.entry.touched_bytes));
        if is_too_much && self.ledger.retention.is_none() {
            (self.ledger.revision, self.ledger.first_revision) = (self.index, self.index + 1);
            self.copied_bytes += bytes;
            return self.trim();
        }
        if is_too_much {
            // Watches get the events without the pairs before. But nobody can read the past.
            self.ledger.first_revision = self.index;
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
            let prev_kv = before.filter(|_| !is_too_much).map(|before| before.into_pair(key));
            self.add_event(&Event { kind: kind.into(), kv: Some(kv), prev_kv })?;
        }
        self.entry.touched = touched;
        if self.is_trim_due() { self.trim() } else { Ok(()) }
    }

    fn add_event(&mut self, event: &Event) -> Result<(), MachineError> {
        let mut page = match self.page.take() {
            Some(page) => page,
            None => self.newest_page()?.events.into(),
        };
        let bytes = event.encoded_len();
        if !page.is_empty() && page.len() + bytes > PAGE_BYTES {
            let id = self.newest_id();
            self.ledger.newest_page += 1;
            self.ledger.pages_bytes += page.len() as u64;
            self.ledger.paged_revision = id.last_revision;
            let events = Bytes::from(std::mem::replace(&mut page, Vec::with_capacity(PAGE_BYTES)));
            if self.ledger.retention.is_some() {
                self.add_outline(id, super::outlines::of(Page { id, events: events.clone() })?);
            }
            self.write_own(id.key(own::PAGES), Some(events));
        }
        event.encode_length_delimited(&mut page).expect("memory can be written");
        self.copied_bytes += bytes;
        (self.page, self.ledger.revision) = (Some(page), self.index);
        Ok(())
    }

    pub(super) fn newest_id(&self) -> PageId {
        PageId { last_revision: self.ledger.revision, number: self.ledger.newest_page }
    }

    pub(super) fn newest_page(&self) -> Result<Page, MachineError> {
        let events = match &self.page {
            Some(page) => Bytes::copy_from_slice(page),
            None => self.get(&own::key(own::NEWEST_PAGE, &[], &[]))?.map_or_default(|it| it.value),
        };
        Ok(Page { id: self.newest_id(), events })
    }

    /// Returns `None` if the page was deleted.
    pub(super) fn page_at(&self, id: PageId) -> Result<Option<Page>, MachineError> {
        if id.number == self.ledger.newest_page {
            return self.newest_page().map(Some);
        }
        Ok(self.get(&id.key(own::PAGES))?.map(|found| Page { id, events: found.value }))
    }

    /// Returns the older pages from this one on, or their outlines.
    pub(super) fn older(
        &self,
        kind: u8,
        from: PageId,
    ) -> impl Iterator<Item = Result<(PageId, Bytes), MachineError>> {
        let Ledger { paged_revision, newest_page, .. } = self.ledger;
        // Most readers need only the newest page, and an iterator is costly.
        let is_needed = from.last_revision <= paged_revision && from.number < newest_page;
        let records = is_needed.then(|| self.own_records(&from.key(kind), own::KIND_BYTES));
        records.into_iter().flatten().map(move |pair| {
            let (key, record) = pair?;
            let numbers =
                own::numbers(kind, &key).ok_or_else(|| own::damaged("a page has no number"));
            numbers.map(|[last_revision, number]| (PageId { last_revision, number }, record.value))
        })
    }

    /// Reads a part of the history. A watch that `has_begun` may read what was compacted since.
    pub(super) fn read_history(
        &self,
        request: &HistoryRequest,
        has_begun: bool,
    ) -> Result<HistoryPart, MachineError> {
        let (Ledger { first_revision, began_empty_at, retention, .. }, from) =
            (self.ledger, request.from_revision);
        // As in a new etcd, a client that knows nothing may begin at revision 1.
        let is_whole = from <= 1 && first_revision == began_empty_at;
        let (revision, first_revision) =
            (self.revision(), if is_whole { 0 } else { first_revision.cast_signed() });
        let gap = HistoryPart { revision, first_revision, ..HistoryPart::default() };
        let known_from = retention.map_or(first_revision, |it| it.known_from(has_begun));
        if !(known_from.min(first_revision).max(1)..=revision).contains(&from) {
            self.note_refused(from);
            return Ok(gap);
        }
        let mut part = HistoryPart { first_revision: first_revision.min(from), ..gap.clone() };
        let (keys, mut bytes) = (KeyRange::new(&request.key, &request.range_end), 0);
        for sheet in self.sheets(PageId { number: request.from_page, ..PageId::first_with(from) }) {
            let sheet = sheet?;
            let (is_wanted, weight_bytes) = sheet.weigh(&keys, from)?;
            if bytes > 0 && bytes + weight_bytes > PART_BYTES {
                part.next_page = sheet.id().number;
                break;
            }
            bytes += weight_bytes;
            part.last_revision = sheet.id().last_revision.cast_signed();
            if !is_wanted {
                continue;
            }
            let Some(page) = self.page_of(sheet)? else {
                self.note_refused(from);
                return Ok(gap);
            };
            for event in page.changes(&keys, from) {
                let mut event = event?;
                event.prev_kv.take_if(|_| !request.prev_kv);
                part.events.push(event);
            }
        }
        Ok(part)
    }
}
