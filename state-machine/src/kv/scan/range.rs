//! One range of a scan. The first pass finds its size, and keeps its first pairs without their long
//! values. A second pass finds the others. Pairs that must be sorted are all kept.

use std::collections::VecDeque;

use bytes::Bytes;
use prost::{Message, length_delimiter_len};
use protocol::etcd::KeyRange;
use protocol::etcd::messages::{KeyValue, RangeRequest, RangeResponse, SortTarget};

use super::counts::{Counting, Counts};
use super::past::{Found, Past};
use super::{Effort, PAIRS_BYTES};
use crate::kv::batch::{Batch, Records, Stop};
use crate::kv::reader::Span;
use crate::kv::stored::Record;
use crate::machine::MachineError;

/// The first pass keeps pairs until its scan has this much in memory (2 MiB).
const KEPT_BYTES: usize = 2 << 20;
/// It keeps no longer value.
const SHORT_BYTES: usize = 1 << 10;
/// Beginning a pass over values costs as much as this many searches.
const SEARCHES_PER_PASS: usize = 16;

/// A pair of the answer, perhaps without its value.
struct Head {
    kv: KeyValue,
    /// Length of the value in the answer.
    value_bytes: usize,
}

impl Head {
    fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.kv.key.len() + self.kv.value.len()
    }

    /// Returns what it adds to an encoded answer.
    fn encoded_bytes(&self) -> u64 {
        let field = |bytes| if bytes == 0 { 0 } else { 1 + length_delimiter_len(bytes) + bytes };
        field(self.kv.encoded_len() - field(self.kv.value.len()) + field(self.value_bytes)) as u64
    }
}

pub(super) struct RangeScan {
    request: RangeRequest,
    past: Past,
    /// Where the first pass continues. `None` after its end.
    unmeasured: Option<Bytes>,
    counting: Counting,
    more: bool,
    /// Number of the pairs in the answer.
    pairs: usize,
    /// Size of those that were not given yet.
    left_bytes: u64,
    heads: VecDeque<Head>,
    /// Where the second pass continues.
    unkept: Option<Bytes>,
}

impl RangeScan {
    pub(super) fn new(batch: &Batch<'_>, request: RangeRequest) -> Result<Self, Stop> {
        let keys = KeyRange::new(&request.key, &request.range_end);
        Ok(Self {
            past: Past::new(batch, keys, request.revision)?,
            unmeasured: Some(request.key.clone()),
            request,
            counting: Counting::default(),
            more: false,
            pairs: 0,
            left_bytes: 0,
            heads: VecDeque::new(),
            unkept: None,
        })
    }

    pub(super) fn left_bytes(&self) -> u64 {
        self.left_bytes
    }

    pub(super) fn has_all_keys(&self) -> bool {
        self.unkept.is_none()
    }

    pub(super) fn summary(&self) -> RangeResponse {
        RangeResponse { more: self.more, count: self.counting.count, ..RangeResponse::default() }
    }

    /// Continues the first pass. Returns whether it has ended.
    pub(super) fn measure(
        &mut self,
        batch: &Batch<'_>,
        counts: &mut Counts,
        effort: &mut Effort,
    ) -> Result<bool, Stop> {
        if !self.past.learn(batch, effort)? {
            return Ok(false);
        }
        let Some(first) = self.unmeasured.take() else { return Ok(true) };
        let (is_sorted, known) = (!self.request.is_in_key_order(), counts.of(&self.past));
        for pair in self.past.keys_from(batch, &first) {
            let (key, found) = pair?;
            if effort.is_step_over()
                || effort.is_only_step && !is_sorted && self.left_bytes > PAIRS_BYTES
            {
                self.unmeasured = Some(key);
                break;
            }
            effort.read(found.read_bytes());
            let only_counts = self.request.count_only || self.more && !is_sorted;
            if only_counts && self.counting.finishes_at(&key, known) {
                break;
            }
            self.counting.add(&key);
            let head = if only_counts { None } else { self.head(batch, (key, found), effort)? };
            let Some(head) = head else { continue };
            if self.request.is_satisfied_by(self.pairs) {
                self.more = true;
                continue;
            }
            self.pairs += 1;
            self.left_bytes += head.encoded_bytes();
            if is_sorted || self.unkept.is_none() && effort.kept_bytes < KEPT_BYTES {
                effort.kept_bytes += head.memory_bytes();
                self.heads.push_back(head);
            } else {
                self.unkept.get_or_insert(head.kv.key);
            }
        }
        if is_sorted && (self.unmeasured.is_none() || self.pairs / 2 > self.request.most_pairs()) {
            self.sort(effort);
        }
        effort.check()?;
        if self.unmeasured.is_none() {
            counts.note(&self.past, &mut self.counting);
        }
        Ok(self.unmeasured.is_none())
    }

    /// Returns `None` for a pair that the filters leave out.
    fn head(
        &self,
        batch: &Batch<'_>,
        found: (Bytes, Found),
        effort: &mut Effort,
    ) -> Result<Option<Head>, MachineError> {
        let (mut kv, bytes) = self.past.short_pair(batch, found, effort)?;
        if !self.request.admits(&kv) {
            return Ok(None);
        }
        if self.request.sort_target() != SortTarget::Value {
            if self.request.keys_only || bytes > SHORT_BYTES || !self.request.is_in_key_order() {
                kv.value = Bytes::new();
            }
        } else if kv.value.len() < bytes {
            kv = self.past.pair(batch, kv.key, effort)?;
        }
        Ok(Some(Head { kv, value_bytes: if self.request.keys_only { 0 } else { bytes } }))
    }

    /// Sorts the pairs so far, and cuts them at the limit.
    fn sort(&mut self, effort: &mut Effort) {
        self.heads.make_contiguous().sort_by(|a, b| self.request.order(&a.kv, &b.kv));
        for head in self.heads.drain(self.pairs.min(self.request.most_pairs())..) {
            effort.kept_bytes -= head.memory_bytes();
            self.left_bytes -= head.encoded_bytes();
            self.more = true;
        }
        self.pairs = self.heads.len();
    }

    /// Returns the next pairs of the answer. There can be none, if the filters leave many out.
    pub(super) fn next_pairs(
        &mut self,
        batch: &Batch<'_>,
        effort: &mut Effort,
    ) -> Result<Vec<KeyValue>, MachineError> {
        if self.heads.is_empty() {
            self.refill(batch, effort)?;
        }
        let (mut count, mut bytes) = (0, 0);
        for head in &self.heads {
            (count, bytes) = (count + 1, bytes + head.encoded_bytes());
            if bytes >= PAIRS_BYTES {
                break;
            }
        }
        let (mut pairs, mut neighbours) =
            (Vec::with_capacity(count), self.neighbours(batch, count));
        while pairs.len() < count
            && (pairs.is_empty() || !effort.is_step_over())
            && let Some(head) = self.heads.pop_front()
        {
            self.left_bytes -= head.encoded_bytes();
            let Head { mut kv, value_bytes } = head;
            let next = neighbours.as_mut().and_then(Iterator::next).transpose()?;
            let is_this = |(key, record): &(Bytes, Record)| {
                *key == kv.key && record.index.cast_signed() == kv.mod_revision
            };
            if let Some((_, record)) = next.filter(is_this) {
                effort.read(record.value.len());
                kv.value = record.value;
            } else {
                // It has met a key that is changed or filtered out. There can be any number of them.
                neighbours = None;
                if kv.value.len() < value_bytes {
                    kv = self.past.pair(batch, kv.key, effort)?;
                }
            }
            kv.value.truncate(value_bytes);
            pairs.push(kv);
        }
        Ok(pairs)
    }

    /// Returns the present records from the first of so many heads to the last, if one pass over them
    /// costs less than a search for each missing value.
    fn neighbours<'a>(&self, batch: &'a Batch<'_>, count: usize) -> Option<Records<'a>> {
        let lacking = self.heads.range(..count).filter(|it| it.kv.value.len() < it.value_bytes);
        if !self.request.is_in_key_order() || lacking.count() < SEARCHES_PER_PASS.max(count / 8) {
            return None;
        }
        let after = [&self.heads[count - 1].kv.key[..], &[0]].concat();
        Some(batch.user_records(Span::between(&self.heads[0].kv.key, &after)))
    }

    /// Continues the second pass, for about one step.
    fn refill(&mut self, batch: &Batch<'_>, effort: &mut Effort) -> Result<(), MachineError> {
        let missing = || crate::kv::own::damaged("a range is shorter at its second pass");
        let (first, mut bytes) = (self.unkept.take().ok_or_else(missing)?, 0);
        for pair in self.past.keys_from(batch, &first) {
            let (key, found) = pair?;
            if bytes >= self.left_bytes.min(PAIRS_BYTES) || effort.is_step_over() {
                self.unkept = Some(key);
                break;
            }
            effort.read(found.read_bytes());
            let head = self.head(batch, (key, found), effort)?;
            bytes += head.as_ref().map_or(0, Head::encoded_bytes);
            self.heads.extend(head);
        }
        Ok(())
    }
}
