//! Configuration changes by the leader (paper §6, thesis §4). There is one change at a time. If the
//! voters differ, the leader uses a joint configuration, and leaves it by itself.
//!
//! That holds for a single voter, too. It costs a second entry, but there is only one code path,
//! and one voter can become three without passing through two.

use super::Raft;
use super::io::{MembershipChange, ProposalError};
use super::leader::Leader;
use super::progress::Progress;
use super::replica::Replica;
use super::types::{LogId, Membership, Payload};

impl Replica<Leader> {
    pub(super) fn on_change_membership(mut self, change: &MembershipChange) -> Raft {
        if let Some(refusal) = self.rejection_reason(change) {
            self.common.output.refuse(change.id, refusal);
            return self.into();
        }
        let next = self.common.membership().step_towards(&change.target);
        let log_id = self.append_membership(next);
        self.common.output.accepted.push((change.id, log_id));
        self.into()
    }

    /// Returns why a change cannot begin now. Before an entry of the leader's own term is
    /// committed, a change by an earlier leader could still be committed.
    fn rejection_reason(&self, change: &MembershipChange) -> Option<ProposalError> {
        if self.is_transferring() || !self.is_ready() {
            return Some(ProposalError::NotReady);
        }
        if !self.common.memberships.is_committed() || self.common.membership().is_joint() {
            return Some(ProposalError::ChangeInProgress);
        }
        if change.based_on != self.common.memberships.index() {
            return Some(ProposalError::StaleChange);
        }
        let well_formed = !change.target.is_joint() && change.target.check().is_ok();
        (!well_formed).then_some(ProposalError::InvalidChange)
    }

    /// Replaces a committed joint configuration by the new one.
    pub(super) fn leave_joint_when_committed(&mut self) {
        if self.common.memberships.is_committed() && self.common.membership().is_joint() {
            let target = self.common.membership().leave_joint();
            self.append_membership(target);
        }
    }

    /// Whether this leader is no longer a voter of the committed configuration. It then steps down
    /// (paper §6).
    pub(super) fn is_retired(&self) -> bool {
        self.common.memberships.is_committed()
            && !self.common.membership().is_voter(self.common.id())
    }

    fn append_membership(&mut self, membership: Membership) -> LogId {
        let log_id = self.append(Payload::Membership(Box::new(membership)));
        self.update_peers();
        log_id
    }

    /// Starts to replicate to new members. Removed members still receive the log for a while, so
    /// that they learn about their removal.
    fn update_peers(&mut self) {
        let (id, last) = (self.common.id(), self.common.log.last().index.prev());
        let members = self.common.membership().members();
        let election_ticks = self.common.config.election_ticks_max;
        for (peer, progress) in &mut self.role.progress {
            progress.departing_ticks = (!members.contains(peer)).then_some(election_ticks);
        }
        for peer in members.into_iter().filter(|&peer| peer != id) {
            self.role.progress.entry(peer).or_insert_with(|| Progress::unknown(last));
        }
    }

    /// Stops replication to removed members, one election timeout after the removal was committed.
    pub(super) fn remove_departed(&mut self) {
        if self.common.memberships.is_committed() {
            self.role.progress.retain(|_, progress| progress.still_receives_log());
        }
    }
}
