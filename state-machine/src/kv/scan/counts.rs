//! Each page of a list counts all keys up to the end of its range, so all pages together would take
//! quadratic time. But they have the same revision. So the first one leaves *subtotals*: keys, each with the
//! number of keys from there on. A later page counts only up to the next subtotal.

use std::collections::VecDeque;

use bytes::Bytes;

use super::past::Past;

/// Keys between two subtotals.
const SPACING: i64 = 1024;
/// Most bytes of the subtotals of one list (1 MiB), and most lists.
const MAX_SUBTOTALS_BYTES: usize = 1 << 20;
const MAX_LISTS: usize = 8;

/// In the order of their keys.
type Subtotals = [(Bytes, i64)];

/// The subtotals of recent lists, each with its revision and the end of its range.
#[derive(Default)]
pub(super) struct Counts(VecDeque<(i64, Bytes, Box<Subtotals>)>);

impl Counts {
    pub(super) fn of(&self, past: &Past) -> &Subtotals {
        let mut newest_first = self.0.iter().rev();
        let found = newest_first.find(|it| it.0 == past.revision && it.1 == past.keys.end);
        found.map_or(&[], |it| &it.2)
    }

    /// Keeps the subtotals of a range that was counted to its end.
    pub(super) fn note(&mut self, past: &Past, counting: &mut Counting) {
        let passed = std::mem::take(&mut counting.passed);
        if !passed.is_empty() && !counting.has_used_a_subtotal {
            let subtotals = passed.into_iter().map(|(key, before)| (key, counting.count - before));
            self.0.push_back((
                past.revision,
                Bytes::copy_from_slice(&past.keys.end),
                subtotals.collect(),
            ));
            self.0.drain(..self.0.len().saturating_sub(MAX_LISTS));
        }
    }
}

/// Counts the keys of one range.
#[derive(Default)]
pub(super) struct Counting {
    pub(super) count: i64,
    /// Each with the number of keys before it.
    passed: Vec<(Bytes, i64)>,
    passed_bytes: usize,
    has_used_a_subtotal: bool,
}

impl Counting {
    pub(super) fn add(&mut self, key: &Bytes) {
        if self.count % SPACING == SPACING - 1 && self.passed_bytes < MAX_SUBTOTALS_BYTES {
            self.passed.push((key.clone(), self.count));
            self.passed_bytes += key.len() + size_of::<(Bytes, i64)>();
        }
        self.count += 1;
    }

    /// Adds this key and all later ones, if it has a subtotal.
    pub(super) fn finishes_at(&mut self, key: &Bytes, subtotals: &Subtotals) -> bool {
        if let Ok(at) = subtotals.binary_search_by(|(known, _)| known.cmp(key)) {
            self.count += subtotals[at].1;
            self.has_used_a_subtotal = true;
        }
        self.has_used_a_subtotal
    }
}
