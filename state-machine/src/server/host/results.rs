//! Results that do not fit into the answer to their batch. `raft` gets them by sending it again.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use protocol::machine::{CommandResult, MAX_RESULT_BYTES};

use crate::machine::limits::{MAX_ANSWER_BYTES, MAX_KEPT_BYTES, result_bytes};

/// A `raft` that has ended never asks for them.
const KEEP: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct KeptResults {
    /// Each with the time at which it is dropped.
    by_index: BTreeMap<u64, (Instant, CommandResult)>,
    bytes: usize,
}

impl KeptResults {
    /// Returns the result of an entry that is already applied, once.
    pub(super) fn take(&mut self, index: u64) -> CommandResult {
        let result = self.by_index.remove(&index).map_or(CommandResult::Skipped, |(_, it)| it);
        self.bytes -= result_bytes(&result);
        result
    }

    pub(super) fn next_expiry(&self) -> Option<Instant> {
        self.by_index.first_key_value().map(|(_, (expiry, _))| *expiry)
    }

    pub(super) fn expire(&mut self, now: Instant) {
        while let Some((&index, &(expiry, _))) = self.by_index.first_key_value()
            && expiry <= now
        {
            self.take(index);
        }
    }

    /// Replaces the results that do not fit into one frame by [`CommandResult::Skipped`].
    pub(super) fn bound(&mut self, now: Instant, first_index: u64, results: &mut [CommandResult]) {
        let mut total = 0;
        for (index, result) in (first_index..).zip(results) {
            let bytes = result_bytes(result);
            if bytes <= MAX_RESULT_BYTES && total + bytes <= MAX_ANSWER_BYTES {
                total += bytes;
                continue;
            }
            let result = std::mem::replace(result, CommandResult::Skipped);
            if bytes <= MAX_RESULT_BYTES && self.bytes + bytes <= MAX_KEPT_BYTES {
                self.by_index.insert(index, (now + KEEP, result));
                self.bytes += bytes;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::CommandResult::{Done, Skipped};
    use super::*;

    #[test]
    fn results_beyond_the_size_of_an_answer_are_kept_up_to_a_limit() {
        let (largest, mut kept) = (Bytes::from(vec![0; MAX_RESULT_BYTES]), KeptResults::default());
        let mut results = vec![Done(vec![0; MAX_RESULT_BYTES + 1].into())];
        results.extend(vec![Done(largest); 3 + MAX_KEPT_BYTES / MAX_RESULT_BYTES + 1]);
        results.push(Done(Bytes::new()));
        kept.bound(Instant::now(), 0, &mut results);
        let sent: Vec<_> =
            (0..).zip(&results).filter(|it| *it.1 != Skipped).map(|it| it.0).collect();
        assert_eq!(sent, [1, 2, 3, 69]);
        let later: Vec<_> = (0..70).filter(|index| kept.take(*index) != Skipped).collect();
        assert_eq!(later, (4..68).collect::<Vec<_>>());
        assert_eq!((kept.bytes, kept.next_expiry()), (0, None));
    }

    #[test]
    fn each_result_has_its_own_time() {
        let (now, mut kept) = (Instant::now(), KeptResults::default());
        let results = || vec![Done(vec![0; MAX_RESULT_BYTES].into()); 4];
        kept.bound(now, 1, &mut results());
        kept.bound(now + KEEP / 2, 5, &mut results());
        kept.expire(now + KEEP);
        assert_eq!([4, 8].map(|index| kept.take(index) == Skipped), [true, false]);
    }
}
