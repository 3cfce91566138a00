//! Linearizable reads without a log entry (thesis §6.4). The leader saves its commit index and
//! confirms its leadership by one round of appends. A read is answered when that index is applied.
//!
//! A round includes all reads that are waiting when it begins. Later reads wait for the next round,
//! which begins when this one is confirmed.

use super::types::{Index, ReadId};

/// Maximum number of waiting reads. More are rejected with `Busy`.
pub(super) const MAX_WAITING_READS: usize = 65_536;

/// Reads of a leader in its term.
///
/// Invariant: rounds are numbered from 1, and `seq` is the newest.
#[derive(Clone, Debug, Default)]
pub(super) struct ReadQueue {
    seq: u64,
    round: Option<Round>,
    waiting: Vec<ReadId>,
}

#[derive(Clone, Debug)]
struct Round {
    read_index: Index,
    reads: Vec<ReadId>,
}

impl ReadQueue {
    /// Number of the newest round, sent with every append; 0 before the first.
    pub(super) fn seq(&self) -> u64 {
        self.seq
    }

    /// Queues a read for the next round. Returns false if the queue is full.
    pub(super) fn push(&mut self, read: ReadId) -> bool {
        let fits = self.waiting.len() < MAX_WAITING_READS;
        if fits {
            self.waiting.push(read);
        }
        fits
    }

    /// Begins a round with all waiting reads. `read_index` is the commit index, which must be of
    /// the leader's own term. Returns false if a round is running or no read is waiting.
    pub(super) fn begin(&mut self, read_index: Index) -> bool {
        if self.round.is_some() || self.waiting.is_empty() {
            return false;
        }
        self.seq += 1;
        self.round = Some(Round { read_index, reads: std::mem::take(&mut self.waiting) });
        true
    }

    /// Ends round `seq` after a quorum confirmed it. Returns its reads and their read index.
    pub(super) fn confirm(&mut self, seq: u64) -> Option<(Index, Vec<ReadId>)> {
        if seq < self.seq {
            return None;
        }
        self.round.take().map(|round| (round.read_index, round.reads))
    }

    /// Removes and returns all pending reads.
    pub(super) fn drain(&mut self) -> Vec<ReadId> {
        let mut reads = self.round.take().map_or_default(|round| round.reads);
        reads.append(&mut self.waiting);
        reads
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn queue(reads: &[u64]) -> ReadQueue {
        let mut queue = ReadQueue::default();
        for &read in reads {
            assert!(queue.push(ReadId(read)));
        }
        queue
    }

    #[test]
    fn one_round_confirms_all_waiting_reads() {
        let mut queue = queue(&[1, 2, 3]);
        assert!(queue.begin(Index(7)));
        assert_eq!(
            queue.confirm(queue.seq()),
            Some((Index(7), vec![ReadId(1), ReadId(2), ReadId(3)]))
        );
        assert_eq!(queue.confirm(queue.seq()), None, "answered once");
    }

    #[test]
    fn read_during_a_round_waits_for_next_round() {
        let mut queue = queue(&[1]);
        assert!(queue.begin(Index(7)));
        queue.push(ReadId(2));
        assert!(!queue.begin(Index(8)), "one round at a time");
        assert_eq!(queue.confirm(1), Some((Index(7), vec![ReadId(1)])));
        assert_eq!(queue.confirm(1), None);
        assert!(queue.begin(Index(9)));
        assert_eq!(queue.confirm(1), None, "the first round does not confirm the second");
        assert_eq!(queue.confirm(2), Some((Index(9), vec![ReadId(2)])));
    }

    #[test]
    fn no_read_round_without_reads() {
        let mut queue = ReadQueue::default();
        assert!(!queue.begin(Index(7)));
        assert_eq!((queue.seq(), queue.confirm(0)), (0, None));
    }

    #[test]
    fn drain_returns_all_pending_reads() {
        let mut queue = queue(&[1]);
        queue.begin(Index(7));
        queue.push(ReadId(2));
        assert_eq!(queue.drain(), [ReadId(1), ReadId(2)]);
        assert_eq!(queue.drain(), []);
    }

    #[test]
    fn read_queue_is_bounded() {
        let mut queue = ReadQueue::default();
        assert!((0..MAX_WAITING_READS as u64).all(|read| queue.push(ReadId(read))));
        assert!(!queue.push(ReadId(u64::MAX)));
    }
}
