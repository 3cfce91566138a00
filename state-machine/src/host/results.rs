//! Results that do not fit into the answer to their batch. `raft` gets them by sending it again.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use protocol::machine::{CommandResult, MAX_RESULT_BYTES};

use super::{MAX_ANSWER_BYTES, result_bytes};

/// Most bytes of such results. Further ones are dropped.
pub(crate) const MAX_KEPT_BYTES: usize = 256 << 20;
/// Earlier releases of `raft` never ask for them.
const KEEP: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct KeptResults {
    by_index: BTreeMap<u64, CommandResult>,
    bytes: usize,
    pub(super) expiry: Option<Instant>,
}

impl KeptResults {
    /// Returns the result of an entry that is already applied, once.
    pub(super) fn take(&mut self, index: u64) -> CommandResult {
        let result = self.by_index.remove(&index).unwrap_or(CommandResult::Skipped);
        self.bytes -= result_bytes(&result);
        self.expiry.take_if(|_| self.by_index.is_empty());
        result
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
                self.by_index.insert(index, result);
                self.bytes += bytes;
                self.expiry.get_or_insert(now + KEEP);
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
        assert_eq!(sent, [1, 2, 3, 133]);
        let later: Vec<_> = (0..134).filter(|index| kept.take(*index) != Skipped).collect();
        assert_eq!(later, (4..132).collect::<Vec<_>>());
        assert_eq!((kept.bytes, kept.expiry), (0, None));
    }
}
