//! Ranges of keys. The store reads a large one in parts, so that commands get a turn. All parts have
//! the revision of the first.

use std::cmp::Ordering;

use bytes::Bytes;

use super::messages::{
    KeyValue, RangeRequest, RangeResponse, ResponseHeader, SortOrder, SortTarget,
};

/// One key, or the keys from one to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyRange {
    /// The first key.
    pub start: Bytes,
    /// The first key after the range. Empty: only `start`. A zero byte: there is no end.
    pub end: Bytes,
}

impl KeyRange {
    /// Takes the fields `key` and `range_end` of a request.
    pub fn new(key: &Bytes, range_end: &Bytes) -> Self {
        Self { start: key.clone(), end: range_end.clone() }
    }

    /// Returns the range with only this key.
    pub fn of_key(key: Bytes) -> Self {
        Self { start: key, end: Bytes::new() }
    }

    /// Returns the range of all keys with this prefix.
    pub fn of_prefix(prefix: Bytes) -> Self {
        let lowest = Bytes::from_static(&[0]);
        let end = match prefix.iter().rposition(|byte| *byte < u8::MAX) {
            Some(last) => [&prefix[..last], &[prefix[last] + 1]].concat().into(),
            None => lowest.clone(),
        };
        Self { start: prefix.max(lowest), end }
    }

    /// Returns whether the key is in this range.
    pub fn contains(&self, key: &[u8]) -> bool {
        match &self.end[..] {
            [] => self.start == key,
            [0] => self.start[..] <= *key,
            end => self.start[..] <= *key && key < end,
        }
    }
}

/// The beginning of a range.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct RangePart {
    /// The answer for the keys that were read.
    #[prost(message, required, tag = 1)]
    pub found: RangeResponse,
    /// The first key that was not read; empty at the end.
    #[prost(bytes = "bytes", tag = 2)]
    pub next_key: Bytes,
}

impl From<KeyRange> for RangeRequest {
    fn from(KeyRange { start, end }: KeyRange) -> Self {
        Self { key: start, range_end: end, ..Self::default() }
    }
}

impl RangeRequest {
    /// Returns whether the filters let a pair pass.
    pub fn admits(&self, kv: &KeyValue) -> bool {
        let within = |at, least, most| at >= least && (most == 0 || at <= most);
        !self.count_only
            && within(kv.mod_revision, self.min_mod_revision, self.max_mod_revision)
            && within(kv.create_revision, self.min_create_revision, self.max_create_revision)
    }

    /// Returns whether values must be kept, for the answer or to sort it.
    pub fn needs_values(&self) -> bool {
        !self.keys_only || self.sort_target() == SortTarget::Value
    }

    /// Returns whether no later key can be among this many.
    pub fn is_satisfied_by(&self, pairs: usize) -> bool {
        self.is_in_key_order() && self.most_pairs() <= pairs
    }

    /// Sorts the pairs, and cuts them at the limit.
    pub fn arrange(&self, found: &mut RangeResponse) {
        if !self.is_in_key_order() {
            found.kvs.sort_by(|a, b| self.order(a, b));
        }
        found.more |= found.kvs.len() > self.most_pairs();
        found.kvs.truncate(self.most_pairs());
    }

    /// Adds the answer to this request to the parts before it. Returns whether there is another part;
    /// this is then the request for it.
    pub fn join(&mut self, whole: &mut RangeResponse, part: RangePart) -> bool {
        let RangePart { found, next_key } = part;
        whole.header = whole.header.take().or(found.header);
        whole.count += found.count;
        whole.more |= found.more;
        whole.kvs.extend(found.kvs);
        if next_key.is_empty() || self.limit > 0 {
            self.arrange(whole);
        }
        if next_key.is_empty() {
            whole.kvs.iter_mut().filter(|_| self.keys_only).for_each(|kv| kv.value.clear());
            return false;
        }
        self.key = next_key;
        self.count_only |= whole.more && self.is_in_key_order();
        if self.revision <= 0 {
            self.revision = ResponseHeader::revision(whole.header.as_ref());
        }
        true
    }

    /// Returns the limit.
    #[doc(hidden)]
    pub fn most_pairs(&self) -> usize {
        usize::try_from(self.limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX)
    }

    /// Returns whether the pairs need no sorting.
    #[doc(hidden)]
    pub fn is_in_key_order(&self) -> bool {
        self.sort_target() == SortTarget::Key && self.sort_order() != SortOrder::Descend
    }

    /// Returns the order of two pairs in the answer. Equal ones keep that of their keys.
    #[doc(hidden)]
    pub fn order(&self, a: &KeyValue, b: &KeyValue) -> Ordering {
        let (a, b) = if self.sort_order() == SortOrder::Descend { (b, a) } else { (a, b) };
        match self.sort_target() {
            SortTarget::Key => a.key.cmp(&b.key),
            SortTarget::Version => a.version.cmp(&b.version),
            SortTarget::Create => a.create_revision.cmp(&b.create_revision),
            SortTarget::Mod => a.mod_revision.cmp(&b.mod_revision),
            SortTarget::Value => a.value.cmp(&b.value),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn range_of_a_prefix_has_exactly_the_keys_with_it(
            prefix in prop::collection::vec(prop::sample::select(vec![0_u8, 1, 254, 255]), 0..3),
            key in prop::collection::vec(prop::sample::select(vec![0_u8, 1, 2, 254, 255]), 1..4),
        ) {
            let range = KeyRange::of_prefix(prefix.clone().into());
            prop_assert_eq!(range.contains(&key), key.starts_with(&prefix));
        }
    }
}
