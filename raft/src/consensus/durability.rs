//! Tracks what is durable on this node. The core issues numbered batches; the log writer reports
//! the last durable number.
//!
//! Other nodes learn only about durable state: our votes, and entries up to [`Durability::index`].

use std::collections::VecDeque;

use super::types::{BatchNo, HardState, Index};

/// A batch that is not durable yet.
#[derive(Clone, Debug)]
struct Pending {
    batch: BatchNo,
    hard_state: HardState,
    /// Last entry that this batch makes durable *and that no later batch truncates*.
    last: Index,
    handed_out_at: u64,
}

/// Invariant: the *current* log is durable up to `index`.
///
/// A truncation lowers `index` at once, and also `last` of the pending batches. Otherwise a late
/// report for an old batch would also cover new entries at the same indexes (the ABA problem).
#[derive(Clone, Debug)]
pub(super) struct Durability {
    newest: BatchNo,
    pending: VecDeque<Pending>,
    hard_state: HardState,
    index: Index,
}

impl Durability {
    /// All restored state is durable.
    pub(super) fn new(hard_state: HardState, index: Index) -> Self {
        Self { newest: BatchNo(0), pending: VecDeque::new(), hard_state, index }
    }

    /// The log is durable up to this index.
    pub(super) fn index(&self) -> Index {
        self.index
    }

    /// Term and vote on disk.
    pub(super) fn hard_state(&self) -> HardState {
        self.hard_state
    }

    /// Number of the next batch, which the current step writes.
    pub(super) fn next_batch(&self) -> BatchNo {
        BatchNo(self.newest.0 + 1)
    }

    /// Records a batch for the log writer. Once the batch is durable, the disk holds `hard_state`
    /// and the log up to `last`.
    pub(super) fn add(&mut self, batch: BatchNo, hard_state: HardState, last: Index, now: u64) {
        assert_eq!(batch, self.next_batch(), "batches are numbered without gaps");
        self.newest = batch;
        self.pending.push_back(Pending { batch, hard_state, last, handed_out_at: now });
    }

    /// Marks all batches up to `batch` as durable.
    ///
    /// # Panics
    /// If `batch` was never issued.
    pub(super) fn synced(&mut self, batch: BatchNo) {
        assert!(batch <= self.newest, "batch {} was never issued", batch.0);
        while let Some(done) = self.pending.pop_front_if(|pending| pending.batch <= batch) {
            self.hard_state = done.hard_state;
            self.index = self.index.max(done.last);
        }
    }

    /// Records that the log was truncated at `from`.
    pub(super) fn truncate(&mut self, from: Index) {
        let end = from.prev();
        self.index = self.index.min(end);
        for pending in &mut self.pending {
            pending.last = pending.last.min(end);
        }
    }

    /// Records that a durable snapshot covers the log up to `last`. Later entries stay if
    /// `suffix_kept`.
    pub(super) fn install(&mut self, last: Index, suffix_kept: bool) {
        if !suffix_kept {
            self.truncate(last.next());
        }
        self.index = self.index.max(last);
    }

    /// Tick at which the oldest pending batch was issued.
    pub(super) fn oldest_pending(&self) -> Option<u64> {
        self.pending.front().map(|pending| pending.handed_out_at)
    }
}

#[cfg(test)]
mod tests {
    use super::super::types::{NodeId, Term};
    use super::*;

    fn state(term: u64) -> HardState {
        HardState { term: Term(term), vote: Some(NodeId(term)) }
    }

    fn disk(batches: &[(u64, u64)]) -> Durability {
        let mut disk = Durability::new(state(1), Index(3));
        for (at, &(term, last)) in batches.iter().enumerate() {
            disk.add(disk.next_batch(), state(term), Index(last), at as u64);
        }
        disk
    }

    #[test]
    fn only_synced_batches_are_durable() {
        let durable = |disk: &Durability| (disk.index(), disk.hard_state(), disk.oldest_pending());
        let mut disk = disk(&[(1, 5), (2, 5), (2, 9)]);
        assert_eq!(durable(&disk), (Index(3), state(1), Some(0)));
        disk.synced(BatchNo(1));
        assert_eq!(durable(&disk), (Index(5), state(1), Some(1)));
        disk.synced(BatchNo(3));
        assert_eq!(durable(&disk), (Index(9), state(2), None));
    }

    #[test]
    fn late_sync_does_not_cover_replaced_entry() {
        let mut disk = disk(&[(1, 8)]);
        disk.truncate(Index(6));
        disk.add(BatchNo(2), state(2), Index(8), 1); // other entries at 6, 7, 8
        disk.synced(BatchNo(1));
        assert_eq!(disk.index(), Index(5));
        disk.synced(BatchNo(2));
        assert_eq!(disk.index(), Index(8));
    }

    #[test]
    fn truncation_lowers_durable_index_at_once() {
        let mut disk = disk(&[]);
        disk.truncate(Index(2));
        assert_eq!(disk.index(), Index(1));
    }

    #[test]
    fn snapshot_makes_only_its_prefix_durable() {
        let mut replaced = disk(&[(1, 12)]);
        replaced.install(Index(7), false);
        replaced.synced(BatchNo(1));
        assert_eq!(replaced.index(), Index(7));
        let mut kept = disk(&[(1, 12)]);
        kept.install(Index(7), true);
        kept.synced(BatchNo(1));
        assert_eq!(kept.index(), Index(12));
    }

    #[test]
    #[should_panic(expected = "never issued")]
    fn sync_of_unknown_batch_panics() {
        disk(&[(1, 5)]).synced(BatchNo(2));
    }
}
