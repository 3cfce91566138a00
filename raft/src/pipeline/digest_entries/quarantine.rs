//! The leader skips a command at which the program has raised an exception on a majority.
//!
//! A client may have the answer to a command that any copy has applied. So such a command is never
//! skipped. A process does not know that of the entries from before its start, and reports none.

use std::collections::BTreeMap;

use super::DigestEntries;
use super::comparison::HOUR_MS;
use crate::command::{Command, Kind};
use crate::consensus::{Index, Membership, NodeId, Proposal, ProposalId, Status, Term};
use crate::pipeline::digest_commits::Raised;

/// What the first stage knows about the exceptions on all nodes.
#[derive(Debug, Default)]
pub(super) struct Exceptions {
    peers: BTreeMap<NodeId, Option<Raised>>,
    /// The highest entry that a peer has applied, even one that is silent now.
    applied: Index,
    /// The last quarantine that this node has proposed.
    pub(super) proposed: Option<(ProposalId, Term, Raised)>,
}

impl Exceptions {
    pub(super) fn note_peer(
        &mut self,
        peer: NodeId,
        (raised, applied): (Option<Raised>, Index),
        members: &Membership,
    ) {
        self.applied = self.applied.max(applied);
        self.peers.insert(peer, raised);
        self.peers.retain(|node, _| members.contains(*node));
    }
}

impl DigestEntries {
    pub(super) fn raised(&self) -> Option<(Raised, &str)> {
        self.commits.raised().filter(|(raised, _)| raised.entry > self.commits.inherited)
    }

    /// Whether a quarantine of this leader is not committed yet.
    pub(super) fn is_skipping(&self, status: &Status) -> bool {
        let is_open = |(_, term, raised)| term == status.term && self.commits.is_unresolved(raised);
        self.exceptions.proposed.is_some_and(is_open)
    }

    pub(super) fn skip_exception(&mut self, status: &Status) -> Option<Proposal> {
        // Also after this node has lost the leadership: its quarantine may still be committed.
        if let Some((_, term, raised)) = self.exceptions.proposed
            && self.raft().term_at(self.commits.last_seen()) == Some(term)
        {
            self.commits.hold(raised);
        }
        if !self.leads_and_is_current(status)
            || self.is_skipping(status)
            || self.is_switching(status)
        {
            return None;
        }
        let said = |node| match self.exceptions.peers.get(&node) {
            _ if node == status.id => Some(self.raised()?.0),
            raised => *raised.filter(|_| self.answers(node))?,
        };
        let applied = self.exceptions.applied.max(self.commits.ever_applied());
        let raised =
            status.membership.voters.iter().filter_map(|voter| said(*voter)).find(|it| {
                it.entry > applied
                    && self.commits.is_unresolved(*it)
                    && self.commits.can_hold(it.entry)
                    && status.membership.is_quorum(|node| said(node) == Some(*it))
            })?;
        self.commits.hold(raised);
        let proposal = self.own_command(Kind::Quarantine, Command::quarantine_body(raised.entry));
        self.exceptions.proposed = Some((proposal.id, status.term, raised));
        Some(proposal)
    }

    /// Returns a sentence about the last command that was skipped, for an hour.
    pub(super) fn skipped(&self) -> Option<String> {
        let (entry, text, tick) = self.commits.last_skipped()?;
        (self.running_ms() < tick * self.tick_ms + HOUR_MS)
            .then(|| format!("entry {entry} was skipped on all nodes: {text}"))
    }
}
