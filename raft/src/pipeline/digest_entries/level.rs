//! The leader writes the entry that raises the level.

use super::DigestEntries;
use crate::command::{Command, Kind};
use crate::consensus::{Proposal, ProposalId, RoleName, Status};
use crate::pipeline::levels::Raise;

impl DigestEntries {
    /// `None` unless this node leads and has seen all entries of earlier terms: one may be a raise.
    pub(super) fn next_level(&self, status: &Status) -> Option<Raise> {
        let is_current = self.raft().term_at(self.commits.wanted().0.prev()) == Some(status.term);
        let answers = |node| self.answers(node);
        let is_dead = |node| self.autopilot.is_dead(node, self.now);
        (status.role == RoleName::Leader && is_current)
            .then(|| self.commits.levels.raise(status.id, &status.membership, answers, is_dead))
    }

    pub(super) fn raise_level(&mut self, status: &Status) -> Option<Proposal> {
        let Raise::Due(level) = self.next_level(status)? else { return None };
        if self.draining
            || self.raised.is_some_and(|(_, term, to)| (term, to) == (status.term, level))
        {
            return None;
        }
        let (id, time_ms) = (ProposalId(self.fresh_id()), self.clock.next_stamp_ms());
        self.raised = Some((id, status.term, level));
        self.clock.note_stamp(time_ms);
        let (kind, body) = (Kind::Level, Command::level_body(level));
        let command = Command { kind, time_ms, session: 0, sequence: 0, acked_below: 0, body };
        Some(Proposal { id, command: command.encode() })
    }
}
