//! The leader writes the entry that raises the level.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::DigestEntries;
use crate::command::{Command, Kind};
use crate::consensus::{Proposal, Status};
use crate::pipeline::levels::Raise;

impl DigestEntries {
    /// Sets what tells whether an operator holds the level on this node.
    #[doc(hidden)]
    #[must_use]
    pub fn with_level_hold(mut self, holds: Arc<AtomicBool>) -> Self {
        self.commits.levels.holds = holds;
        self
    }

    pub(super) fn next_level(&self, status: &Status) -> Option<Raise> {
        let answers = |node| self.answers(node);
        let is_dead = |node| self.autopilot.is_dead(node, self.now);
        self.leads_and_is_current(status)
            .then(|| self.commits.levels.raise(status.id, &status.membership, answers, is_dead))
    }

    pub(super) fn raise_level(&mut self, status: &Status) -> Option<Proposal> {
        let Raise::Due(level) = self.next_level(status)? else { return None };
        if self.draining
            || self.raised.is_some_and(|(_, term, to)| (term, to) == (status.term, level))
        {
            return None;
        }
        let proposal = self.own_command(Kind::Level, Command::level_body(level));
        self.raised = Some((proposal.id, status.term, level));
        Some(proposal)
    }
}
