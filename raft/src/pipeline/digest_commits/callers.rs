//! Callers whose entry is committed, but not applied yet.

use protocol::client::{Outcome, SubmitError};

use super::super::pending::Waiting;
use super::answers::Source;
use crate::consensus::Index;
use crate::session::Sessions;
use crate::sorted_queue::SortedQueue;

#[derive(Debug)]
struct Applying {
    waiting: Waiting,
    source: Source,
}

/// Callers by the index of their entry.
#[derive(Debug, Default)]
pub(super) struct Callers {
    applying: SortedQueue<Index, Applying>,
}

impl Callers {
    pub(super) fn wait(&mut self, index: Index, waiting: Waiting, source: Source) {
        self.applying.insert(index, Applying { waiting, source });
    }

    /// Answers the caller of an entry that was applied.
    pub(super) fn applied(&mut self, index: Index, outcome: Outcome, sessions: &Sessions) {
        if let Some(Applying { waiting, source }) = self.applying.remove(index) {
            let own = source.first == index;
            let outcome = if own { outcome } else { sessions.outcome_of(source) };
            waiting.answer(Ok((source.first, outcome)));
        }
    }

    /// Answers the callers that wait for the result of a quarantined entry.
    pub(super) fn quarantined(&mut self, entry: Index, outcome: &Outcome) {
        let affected = self.applying.take_if(|_, applying| applying.source.first == entry);
        for (_, Applying { waiting, .. }) in affected {
            waiting.answer(Ok((entry, outcome.clone())));
        }
    }

    /// Answers the callers of all entries up to `applied`. The state machine applied these entries
    /// before it was attached, so their results will not arrive. A caller gets its result only if
    /// the session table has kept it.
    pub(super) fn applied_before_attach(&mut self, applied: Index, sessions: &Sessions) {
        for Applying { waiting, source } in self.applying.take_below(applied.next()) {
            waiting.answer(Ok((source.first, sessions.outcome_of(source))));
        }
    }

    /// Tells the selected callers that their entry is committed, and why it is not applied yet.
    /// `is_stuck`: an entry breaks the state machine each time.
    pub(super) fn give_up(
        &mut self,
        reason: &str,
        is_stuck: bool,
        is_selected: impl Fn(&Waiting) -> bool,
    ) {
        let given_up = self.applying.take_if(|_, applying| is_selected(&applying.waiting));
        for (index, Applying { waiting, .. }) in given_up {
            let (index, reason) = (index.0, reason.to_owned());
            waiting
                .answer(Err(SubmitError::CommittedNotApplied { index, reason, is_stuck }.into()));
        }
    }
}
