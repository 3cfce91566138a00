//! Callers that wait until their entry is committed. The key includes the term, because a later
//! leader may replace the entry.

use protocol::client::SubmitError;

use super::{Reply, StageError, SubmitOutcome};
use crate::consensus::{Index, LogId, NodeId, Term};
use crate::observe::counters::Ticket;
use crate::session::CommandId;
use crate::sorted_queue::SortedQueue;

pub(super) const LEADERSHIP_MOVED: &str = "the leadership has moved";

/// Returns why a caller gets no result, if the cause is not known. A state machine that works may only be slow.
pub(super) fn no_response(is_broken: bool) -> &'static str {
    if is_broken {
        "the state machine does not respond"
    } else {
        "the state machine has not finished within the timeout of the request"
    }
}

/// A caller that waits.
#[derive(Debug)]
pub struct Waiting {
    /// Gets the outcome.
    pub reply: Reply<SubmitOutcome>,
    /// Tick at which the caller times out.
    pub expires: u64,
    /// Counts the caller until it is answered.
    pub ticket: Ticket,
    /// Identifies the command in the session table; `None` without a session.
    pub command_id: Option<CommandId>,
    /// The [`checksum`](super::session::checksum) of the command.
    pub checksum: u32,
}

impl Waiting {
    /// Answers the caller, if it still waits.
    pub fn answer(self, outcome: SubmitOutcome) {
        drop(self.reply.send(outcome));
    }
}

/// Callers whose entries are in the log, but not committed yet.
#[derive(Debug, Default)]
pub struct Pending {
    by_place: SortedQueue<(Index, Term), Waiting>,
}

impl Pending {
    /// Adds the caller of the entry `id`.
    pub fn insert(&mut self, id: LogId, waiting: Waiting) {
        self.by_place.insert((id.index, id.term), waiting);
    }

    /// Removes and returns the caller of the committed entry `id`. A caller with the same index and
    /// another term gets an error: its entry was replaced, so its command is never applied.
    pub(crate) fn take_committed(&mut self, id: LogId, leader: Option<NodeId>) -> Option<Waiting> {
        let mut own = None;
        while let Some(((index, term), waiting)) =
            self.by_place.pop_first_if(|(index, _)| index <= id.index)
        {
            if (index, term) == (id.index, id.term) {
                own = Some(waiting);
            } else if index == id.index {
                waiting.answer(Err(StageError::NotLeader { leader }));
            } else {
                // Indexes are skipped only if a snapshot from the leader has replaced entries.
                let reason = "replaced by a snapshot from the leader".to_owned();
                waiting.answer(Err(SubmitError::Unknown { reason }.into()));
            }
        }
        own
    }

    /// Removes and returns the callers of the entries up to `last`, which a snapshot has replaced.
    pub(crate) fn take_replaced(&mut self, last: Index) -> Vec<Waiting> {
        self.by_place.take_below((last.next(), Term::default()))
    }

    /// Answers the callers whose entry can no longer be committed: it would follow one of a later term.
    pub(super) fn refuse_outdated(&mut self, committed: LogId, leader: Option<NodeId>) {
        let is_lost = |(index, term), _: &_| index > committed.index && term < committed.term;
        for (_, waiting) in self.by_place.take_if(is_lost) {
            waiting.answer(Err(StageError::NotLeader { leader }));
        }
    }

    /// Answers the callers whose timeout has passed. `committed` returns whether an entry is
    /// committed. `no_results` means that the state machine does not respond. Then the callers of
    /// committed entries get an error at once.
    pub fn expire(&mut self, now: u64, no_results: bool, committed: impl Fn(LogId) -> bool) {
        let is_over = |id, waiting: &Waiting| waiting.expires <= now || no_results && committed(id);
        self.fail(is_over, &committed, no_response(no_results));
    }

    /// Tells all callers to ask the next leader.
    pub(super) fn give_up(&mut self, commit_index: Index) {
        self.fail(|_, _| true, |id| id.index <= commit_index, LEADERSHIP_MOVED);
    }

    /// `reason` says why a committed entry has no result.
    fn fail(
        &mut self,
        which: impl Fn(LogId, &Waiting) -> bool,
        committed: impl Fn(LogId) -> bool,
        reason: &str,
    ) {
        let id = |(index, term): (Index, Term)| LogId::new(term, index);
        for (place, waiting) in self.by_place.take_if(|place, waiting| which(id(place), waiting)) {
            let error = if committed(id(place)) {
                let reason = reason.to_owned();
                SubmitError::CommittedNotApplied { index: place.0.0, reason, is_stuck: false }
            } else {
                SubmitError::Unknown { reason: "not committed in time".to_owned() }
            };
            waiting.answer(Err(error.into()));
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    fn id(index: u64, term: u64) -> LogId {
        LogId::new(Term(term), Index(index))
    }

    fn waiting(expires: u64) -> (Waiting, oneshot::Receiver<SubmitOutcome>) {
        let (reply, answer) = oneshot::channel();
        (
            Waiting { reply, expires, ticket: Ticket::default(), command_id: None, checksum: 1 },
            answer,
        )
    }

    #[test]
    fn caller_is_matched_by_index_and_term() {
        let mut pending = Pending::default();
        let (old, mut old_answer) = waiting(9);
        let (new, _new_answer) = waiting(9);
        pending.insert(id(5, 1), old);
        pending.insert(id(5, 3), new);
        assert!(pending.take_committed(id(5, 3), Some(NodeId(7))).is_some());
        let refused = old_answer.try_recv().unwrap();
        assert_eq!(refused, Err(StageError::NotLeader { leader: Some(NodeId(7)) }));
        assert!(pending.by_place.is_empty());
    }

    #[test]
    fn caller_beyond_the_log_of_a_later_leader_is_refused_at_once() {
        let mut pending = Pending::default();
        let mut answers = [id(5, 1), id(7, 1), id(8, 2)].map(|entry| {
            let (caller, answer) = waiting(9);
            pending.insert(entry, caller);
            answer
        });
        pending.refuse_outdated(id(6, 2), None);
        let refused = Some(Err(StageError::NotLeader { leader: None }));
        assert_eq!(answers.each_mut().map(|it| it.try_recv().ok()), [None, refused, None]);
    }

    #[test]
    fn skipped_entry_has_unknown_outcome() {
        let mut pending = Pending::default();
        let (skipped, mut answer) = waiting(9);
        pending.insert(id(4, 1), skipped);
        assert!(pending.take_committed(id(6, 2), None).is_none());
        assert!(matches!(
            answer.try_recv().unwrap(),
            Err(StageError::Final(SubmitError::Unknown { .. }))
        ));
    }

    #[test]
    fn only_callers_of_replaced_entries_are_removed() {
        let mut pending = Pending::default();
        let mut answers = Vec::new();
        for index in [4, 6, 7] {
            let (replaced, answer) = waiting(index);
            pending.insert(id(index, 1), replaced);
            answers.push(answer);
        }
        let expiries = |taken: Vec<Waiting>| taken.iter().map(|w| w.expires).collect::<Vec<_>>();
        assert_eq!(expiries(pending.take_replaced(Index(6))), [4, 6]);
        assert_eq!(expiries(pending.take_replaced(Index(6))), [] as [u64; 0]);
        assert!(pending.take_committed(id(7, 1), None).is_some());
    }

    #[test]
    fn only_expired_callers_time_out() {
        let mut pending = Pending::default();
        let (early, mut early_answer) = waiting(3);
        let (committed, mut committed_answer) = waiting(3);
        let (late, mut late_answer) = waiting(4);
        pending.insert(id(1, 1), committed);
        pending.insert(id(2, 1), early);
        pending.insert(id(3, 1), late);
        pending.expire(3, false, |id| id.index == Index(1));
        assert!(matches!(
            early_answer.try_recv().unwrap(),
            Err(StageError::Final(SubmitError::Unknown { .. }))
        ));
        assert_eq!(
            committed_answer.try_recv().unwrap(),
            Err(SubmitError::CommittedNotApplied {
                index: 1,
                reason: no_response(false).to_owned(),
                is_stuck: false
            }
            .into())
        );
        assert!(late_answer.try_recv().is_err());
    }

    #[test]
    fn handover_answers_all_callers_and_does_not_blame_the_machine() {
        let mut pending = Pending::default();
        let (committed, mut committed_answer) = waiting(9);
        let (open, mut open_answer) = waiting(9);
        pending.insert(id(1, 1), committed);
        pending.insert(id(2, 1), open);
        pending.give_up(Index(1));
        let reason = "the leadership has moved".to_owned();
        let expected = SubmitError::CommittedNotApplied { index: 1, reason, is_stuck: false };
        assert_eq!(committed_answer.try_recv().unwrap(), Err(expected.into()));
        assert!(matches!(
            open_answer.try_recv().unwrap(),
            Err(StageError::Final(SubmitError::Unknown { .. }))
        ));
    }

    #[test]
    fn callers_of_committed_entries_do_not_wait_for_a_broken_machine() {
        let mut pending = Pending::default();
        let (committed, mut committed_answer) = waiting(9);
        let (open, mut open_answer) = waiting(9);
        pending.insert(id(1, 1), committed);
        pending.insert(id(2, 1), open);
        pending.expire(3, true, |id| id.index == Index(1));
        let reason = no_response(true).to_owned();
        let expected = SubmitError::CommittedNotApplied { index: 1, reason, is_stuck: false };
        assert_eq!(committed_answer.try_recv().unwrap(), Err(expected.into()));
        assert!(open_answer.try_recv().is_err());
    }
}
