//! Reads ranges for etcd's API, now or at a past revision, within the limits of a command. What it
//! counts decides results in the log. The etcd port reads with a [`scan`](super::scan).

use std::collections::BTreeMap;
use std::ops::Bound::Included;

use bytes::Bytes;
use prost::Message;
use protocol::etcd::messages::{KeyValue, RangeRequest, RangeResponse};
use protocol::etcd::{KeyRange, RangePart, Refusal};
use protocol::machine::MAX_RESULT_BYTES;

use super::batch::{Batch, KEY_WEIGHT_BYTES, Records, Stop};
use super::own::{self, PageId};
use super::reader::Span;
use super::walk::merged;

/// A part ends before its pairs have this size (1 MiB), unless the first one is larger.
const PART_BYTES: usize = 1 << 20;
/// It also ends when it has read this much (8 MiB).
const PART_READ_BYTES: usize = 8 << 20;
/// So a request reads at most 512 ranges.
const ITERATOR_WEIGHT_BYTES: usize = 128 << 10;

/// Returns the first key after a range of several keys, if there is one.
pub(super) fn end_of(keys: &KeyRange) -> Option<&[u8]> {
    Some(&keys.end[..]).filter(|end| *end != [0])
}

impl Batch<'_> {
    /// Returns the present records of a range.
    pub(super) fn records_in(&self, keys: KeyRange) -> Result<Records<'_>, Refusal> {
        if keys.end.is_empty() {
            let found = (!keys.start.starts_with(own::PREFIX)).then(|| self.get(&keys.start));
            let found = found.and_then(Result::transpose);
            return Ok(Box::new(found.map(|record| Ok((keys.start, record?))).into_iter()));
        }
        // An iterator also passes deleted keys. Only those of this entry are the same on all nodes.
        self.count_read(ITERATOR_WEIGHT_BYTES + self.entry.touched_keys * KEY_WEIGHT_BYTES / 4)?;
        Ok(self.user_records(Span { from: Included(&keys.start), before: end_of(&keys) }))
    }

    /// Returns whether a revision is in the past, or why it cannot be read.
    pub(super) fn is_past(&self, revision: i64) -> Result<bool, Refusal> {
        if revision > self.revision() {
            return Err(Refusal::FutureRevision);
        }
        let is_past = revision > 0 && revision < self.revision();
        if is_past
            && (self.has_touched_too_much() || revision < self.ledger.first_revision.cast_signed())
        {
            self.note_refused(revision);
            return Err(Refusal::Compacted);
        }
        Ok(is_past)
    }

    /// Returns the keys that have changed since a revision, as they were then. 0 is the present.
    fn changed_since(
        &self,
        keys: &KeyRange,
        revision: i64,
    ) -> Result<BTreeMap<Bytes, Option<KeyValue>>, Stop> {
        let mut before = BTreeMap::new();
        if !self.is_past(revision)? {
            return Ok(before);
        }
        for sheet in self.sheets(PageId::first_with(revision + 1)) {
            let sheet = sheet?;
            let (is_wanted, weight_bytes) = sheet.weigh(keys, revision + 1)?;
            self.count_read(weight_bytes)?;
            if !is_wanted {
                continue;
            }
            let page = self.page_of(sheet)?.ok_or_else(|| own::damaged("a page is missing"))?;
            for event in page.changes(keys, revision + 1) {
                let event = event?;
                before.entry(event.kv.unwrap_or_default().key).or_insert(event.prev_kv);
            }
        }
        for (key, record) in &self.entry.touched {
            self.count_read(0)?;
            if keys.contains(key) {
                let pair = || record.clone().map(|record| record.into_pair(key.clone()));
                before.entry(key.clone()).or_insert_with(pair);
            }
        }
        Ok(before)
    }

    pub(super) fn range_part(&self, request: &RangeRequest) -> Result<RangePart, Stop> {
        let keys = KeyRange::new(&request.key, &request.range_end);
        let before = self.changed_since(&keys, request.revision)?;
        let present = self
            .records_in(keys)?
            .map(|pair| pair.map(|(key, record)| (key.clone(), record.into_pair(key))));
        let mut found = RangeResponse { header: self.header(), ..RangeResponse::default() };
        let (mut next_key, mut found_bytes, mut read_bytes) = (Bytes::new(), 0, 0);
        for pair in merged(present, before.into_iter()) {
            let (key, mut kv) = pair?;
            let bytes = key.len() + kv.value.len();
            if !request.needs_values() {
                kv.value = Bytes::new();
            }
            let is_wanted = request.admits(&kv);
            let is_kept = is_wanted && !request.is_satisfied_by(found.kvs.len());
            found_bytes += if is_kept { kv.encoded_len() } else { 0 };
            if found.count > 0 && (found_bytes > PART_BYTES || read_bytes > PART_READ_BYTES) {
                next_key = key;
                break;
            }
            self.count_read(bytes)?;
            read_bytes += bytes + KEY_WEIGHT_BYTES;
            found.count += 1;
            found.more |= is_wanted && !is_kept;
            found.kvs.extend(is_kept.then_some(kv));
        }
        request.arrange(&mut found);
        Ok(RangePart { found, next_key })
    }

    /// Reads all parts.
    pub(super) fn range(&self, request: &RangeRequest) -> Result<RangeResponse, Stop> {
        let (mut request, mut whole) = (request.clone(), RangeResponse::default());
        loop {
            let part = self.range_part(&request)?;
            if !request.join(&mut whole, part) {
                return Ok(whole);
            }
            if !request.keys_only && whole.encoded_len() > MAX_RESULT_BYTES {
                return Err(Refusal::AnswerTooLarge.into());
            }
        }
    }
}
