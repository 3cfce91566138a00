//! Decides whether a read or a snapshot may show the state.
//!
//! A result without a mark is *vouched for* if nothing speaks against it: it was computed beside the
//! leader's, in the same surroundings. Only then may a read or a snapshot show it. If the leader
//! fails, its successor may still mark another one. Such a mark [says so](crate::command::ResultMark::is_foreign).

use super::Results;
use crate::checks::View;
use crate::consensus::{Index, Term};
use crate::control::Unmarked;

impl Results {
    /// Whether a result may contradict an answer, so that no query may use the state.
    pub(crate) fn has_suspects(&self) -> bool {
        !self.suspects.is_empty()
    }

    /// Whether nothing speaks against the state after this entry, and no result waits for its mark.
    pub(in crate::checks) fn is_marked_up_to(&self, entry: Index) -> bool {
        self.suspects.is_empty() && self.unmarked.front().is_none_or(|it| it.id.index > entry)
    }

    fn is_beside_leader(&self, term: Term) -> bool {
        self.last_mark == Some((term, self.surroundings.1))
    }

    fn is_vouched_for(&self, view: &View<'_>, result: &Unmarked) -> bool {
        // Without a leader, no mark will come.
        let is_last_word = !view.copy.has_other_leader
            && self.has_seen_all(view)
            // The log may not name the surroundings of a new version yet.
            && view.sessions.proofs().newest_surroundings().is_none_or(|it| it == result.surroundings);
        !result.is_foreign
            && (is_last_word || !result.is_replay && self.is_beside_leader(result.id.term))
    }

    /// Whether the state after this applied entry may be shown.
    pub(crate) fn is_checked_up_to(&self, view: &View<'_>, entry: Index) -> bool {
        let Self { unmarked, suspects, doubt, .. } = self;
        let count = unmarked.partition_point(|it| it.id.index <= entry);
        // Each objection holds for the first ones, or for the last ones.
        let mut ends = count.checked_sub(1).into_iter().flat_map(|last| [0, last]);
        !doubt.is_doubted
            && suspects.is_empty()
            && ends.all(|at| self.is_vouched_for(view, &unmarked[at]))
    }

    /// Whether this node leads, and its copy has passed all that was applied before.
    pub(super) fn leads_past_replay(&self, view: &View<'_>) -> bool {
        let copy = &view.copy;
        self.leads_in == Some(copy.applied.term) && copy.applied.index >= copy.highest_applied
    }

    /// Whether a query may be asked now. It sees the batches in flight, too.
    pub(crate) fn may_show_state(&self, view: &View<'_>) -> bool {
        if !view.is_next_checked() {
            return true;
        }
        // A linearizable read waits for the first entry of this term, and so for all checks.
        if self.leads_past_replay(view) {
            return self.suspects.is_empty();
        }
        let (copy, applied) = (&view.copy, view.copy.applied.index);
        let is_new = applied >= copy.highest_applied && Some(applied) >= self.inherited;
        (!copy.has_batch_in_flight || is_new && self.is_beside_leader(self.taken_term))
            && self.is_checked_up_to(view, applied)
    }

    /// Whether the state must not be used after a restart of this process, which loses the results.
    pub(super) fn is_doubtful(&self) -> bool {
        let Self { unmarked, suspects, doubt, .. } = self;
        let is_foreign =
            unmarked.front().into_iter().chain(unmarked.back()).any(|it| it.is_foreign);
        doubt.is_open() || is_foreign || !suspects.is_empty()
    }
}
