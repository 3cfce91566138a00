//! How old the copy of this node is, for reads of a known age.
//!
//! A *mark* says: every write that was acknowledged before this time has at most this index. Each
//! linearizable read proves one. The leader makes such a read several times a second, and greetings
//! carry the newest mark on. A copy that has applied the index of a mark is no older than the mark.
//!
//! Times are those of this node's steady clock, taken *before* it asks. So neither a wrong wall
//! clock, nor a message that was long on its way, nor a deposed leader can make a copy look new.

use serde::{Deserialize, Serialize};

use super::{DigestEntries, EntriesActions};
use crate::consensus::{Index, Input, ReadId, RoleName};
use crate::pipeline::digest_commits::{CommitsEvent, Read};

/// A leader that is greeted proves a new mark if its newest one is this old.
const RENEWAL_MS: u64 = 100;
/// If the wall clock gains more than this on the steady clock, the machine may have been asleep.
const MAX_GAIN_MS: u64 = 50;

/// All writes that were acknowledged before `steady_ms` are at or before `index`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mark {
    /// Steady clock of this node.
    pub steady_ms: u64,
    /// Index in the log.
    pub index: Index,
}

/// A [`Mark`] for another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgedMark {
    /// Its age when it was sent.
    pub age_ms: u64,
    /// Index in the log.
    pub index: Index,
}

/// What a node knows about its copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CopyAge {
    /// Steady clock of this node.
    pub steady_ms: u64,
    /// The newest mark that the copy has reached.
    pub reached: Option<AgedMark>,
}

#[derive(Debug, Default)]
pub(super) struct Freshness {
    /// The newest mark whose index the state machine has applied.
    reached: Option<Mark>,
    /// The next one. It is kept until it is reached, so that a copy that lags has an age, too.
    awaited: Option<Mark>,
    newest: Option<Mark>,
    /// Marks before this time do not count.
    valid_from_ms: u64,
    /// The wall clock and the steady clock, as last seen.
    clocks_ms: (u64, u64),
    /// Whether a peer has asked for the newest mark since the last renewal.
    is_wanted: bool,
    /// The read that will prove the next mark, and its beginning.
    renewal: Option<(ReadId, u64)>,
}

impl Freshness {
    /// Takes what the clocks show. The steady one stops while the machine is suspended.
    pub(super) fn advance(&mut self, wall_ms: u64, steady_ms: u64) {
        let (wall_before, steady_before) =
            std::mem::replace(&mut self.clocks_ms, (wall_ms, steady_ms));
        let passed_ms = steady_ms.saturating_sub(steady_before);
        if wall_before > 0 && wall_ms.saturating_sub(wall_before) > passed_ms + MAX_GAIN_MS {
            (self.reached, self.awaited, self.newest) = (None, None, None);
            self.valid_from_ms = steady_ms + 1;
        }
    }

    pub(super) fn note(&mut self, mark: Mark, applied: Index) {
        if mark.steady_ms >= self.valid_from_ms {
            self.newest = self.newest.max(Some(mark));
        }
        self.follow(applied);
    }

    /// Takes the mark in the answer to a greeting that this node has sent at `asked_ms`.
    pub(super) fn note_of_peer(&mut self, mark: AgedMark, asked_ms: u64, applied: Index) {
        if let Some(steady_ms) = asked_ms.checked_sub(mark.age_ms) {
            self.note(Mark { steady_ms, index: mark.index }, applied);
        }
    }

    /// Returns the newest mark, for a greeting.
    pub(super) fn for_peer(&mut self) -> Option<AgedMark> {
        self.is_wanted = true;
        self.newest.map(|mark| self.aged(mark))
    }

    /// Ends a read of the core, with its index if it was confirmed.
    pub(super) fn end_read(&mut self, id: ReadId, index: Option<Index>, applied: Index) {
        if let Some((_, steady_ms)) = self.renewal.take_if(|(renewal, _)| *renewal == id)
            && let Some(index) = index
        {
            self.note(Mark { steady_ms, index }, applied);
        }
    }

    fn follow(&mut self, applied: Index) {
        let marks = self.awaited.into_iter().chain(self.newest);
        self.reached = self.reached.max(marks.filter(|mark| mark.index <= applied).max());
        if self.awaited <= self.reached {
            self.awaited = self.newest;
        }
    }

    fn age(&mut self, applied: Index) -> CopyAge {
        self.follow(applied);
        // A state machine that has restarted may have lost entries.
        let reached = self.reached.filter(|mark| mark.index <= applied);
        CopyAge { steady_ms: self.clocks_ms.1, reached: reached.map(|mark| self.aged(mark)) }
    }

    /// Rounds up, because the clock counts whole milliseconds.
    fn aged(&self, Mark { steady_ms, index }: Mark) -> AgedMark {
        AgedMark { age_ms: self.clocks_ms.1.saturating_sub(steady_ms) + 1, index }
    }
}

impl DigestEntries {
    pub(super) fn renew_mark(&mut self, actions: &mut EntriesActions) {
        let Freshness { newest, clocks_ms: (_, now_ms), is_wanted, renewal, .. } = self.freshness;
        let is_due = newest.is_none_or(|mark| now_ms >= mark.steady_ms + RENEWAL_MS);
        if is_wanted && is_due && renewal.is_none() && self.raft().role() == RoleName::Leader {
            let id = ReadId(self.fresh_id());
            (self.freshness.is_wanted, self.freshness.renewal) = (false, Some((id, now_ms)));
            self.step(Input::Read(id), actions);
        }
    }

    pub(super) fn copy_age(&mut self) -> CopyAge {
        let age = self.freshness.age(self.commits.applied());
        CopyAge { reached: age.reached.filter(|_| self.commits.can_answer_reads()), ..age }
    }

    /// Lets the state machine answer a read once it has applied `index`, without a quorum.
    pub(super) fn read_copy(&mut self, read: Read, index: Index) {
        if let Some(refusal) = self.read_refusal() {
            return read.end(Err(refusal));
        }
        let id = ReadId(self.fresh_id());
        self.commits.handle(CommitsEvent::Read(id, read, None));
        self.commits.handle(CommitsEvent::ReadConfirmed(id, index.max(self.commits.applied())));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WALL_MS: u64 = 1_000_000;

    fn mark(steady_ms: u64, index: u64) -> Mark {
        Mark { steady_ms, index: Index(index) }
    }

    fn age_at(freshness: &mut Freshness, steady_ms: u64, applied: u64) -> Option<u64> {
        freshness.advance(WALL_MS + steady_ms, steady_ms);
        freshness.age(Index(applied)).reached.map(|mark| mark.age_ms)
    }

    #[test]
    fn copy_is_as_old_as_the_newest_mark_that_it_has_reached() {
        let freshness = &mut Freshness::default();
        assert_eq!(age_at(freshness, 50, 9), None);
        for (steady_ms, index) in [(100, 10), (200, 20), (300, 30), (150, 15)] {
            freshness.note(mark(steady_ms, index), Index(9));
        }
        assert_eq!(age_at(freshness, 400, 9), None);
        assert_eq!(age_at(freshness, 400, 29), Some(301), "it lags");
        assert_eq!(age_at(freshness, 400, 30), Some(101));
        assert_eq!(age_at(freshness, 9_400, 31), Some(9_101), "it is cut off");
        assert_eq!(age_at(freshness, 9_400, 0), None, "it has restarted");
    }

    #[test]
    fn mark_of_a_peer_counts_from_the_question_and_not_from_the_answer() {
        let freshness = &mut Freshness::default();
        freshness.note_of_peer(AgedMark { age_ms: 101, index: Index(1) }, 100, Index(1));
        assert_eq!(age_at(freshness, 100, 1), None, "before the start of this process");
        freshness.note_of_peer(AgedMark { age_ms: 30, index: Index(1) }, 100, Index(1));
        assert_eq!(age_at(freshness, 5_000, 1), Some(4_931));
    }

    #[test]
    fn marks_from_before_a_suspension_do_not_count() {
        let freshness = &mut Freshness::default();
        freshness.note(mark(100, 1), Index(1));
        assert_eq!(age_at(freshness, 110, 1), Some(11));
        freshness.advance(WALL_MS + 60_000, 120);
        freshness.note(mark(115, 1), Index(1));
        assert_eq!(freshness.age(Index(1)).reached, None);
        freshness.note(mark(121, 1), Index(1));
        assert!(freshness.age(Index(1)).reached.is_some());
    }
}
