//! Leadership transfers: for operators, and when this leader stops, leaves the cluster, or has a
//! state machine that does not work.

use std::collections::BTreeSet;

use protocol::client::operation::OperationError;

use super::{DigestEntries, EntriesActions, core};
use crate::consensus::{
    Envelope, Index, Input, MachineState, MembershipChange, Message, NodeId, ProposalId, RoleName,
    Status,
};
use crate::control::{Findings, OwnEntry};
use crate::membership::autopilot::Autopilot;
use crate::pipeline::digest_commits::CommitsEvent;
use crate::pipeline::leadership_transfer::TransferOutcome;
use crate::pipeline::{Reply, StageError};

/// A transfer waits this long for the results of the last commands.
const RESULTS_TICKS: u64 = 100;

/// And this much longer for the comparison of a successor in other surroundings.
const COMPARISON_TICKS: u64 = 100;

/// An operator's election or transfer: the node that should lead, and the event for the core.
pub(super) type TransferStart = Result<(NodeId, Input), StageError<OperationError>>;

/// How far this node is with giving up the leadership, and with its stop.
#[derive(Debug, Default)]
pub(super) struct Handover {
    /// Voters that were asked to take over, but did not.
    tried: BTreeSet<NodeId>,
    /// The successor, while the last commands are answered, and the tick at which that wait ends.
    pub(super) next: Option<(NodeId, u64)>,
    /// The entry at which the successor is compared. No command or timer follows it.
    comparison: Option<Index>,
    pub(super) is_draining: bool,
    /// Whether this node was asked to lead after it began to drain.
    was_asked: bool,
    /// Tick after which a draining node can stop.
    pub(super) drained_from: u64,
}

impl Handover {
    /// A node that stops takes over once, and hands over at once. If it did so again, nodes that all
    /// stop would pass leadership around until their time is up.
    pub(super) fn declines(&mut self, message: &Envelope) -> bool {
        self.is_draining
            && message.body == Message::TimeoutNow
            && std::mem::replace(&mut self.was_asked, true)
    }
}

impl DigestEntries {
    /// Lets the autopilot propose the next configuration change. Before that, the leader transfers
    /// leadership if it leaves or stops, or if its state machine does not work.
    pub(super) fn run_autopilot(&mut self, actions: &mut EntriesActions) {
        let status = self.status_with_transfer();
        let target = self.autopilot.next_change(&status, self.now);
        let copy = self.commits.standing();
        let must_hand_over =
            self.handover.is_draining || self.autopilot.is_leaving(status.id) || copy.differs;
        let required = match status.machine {
            // Only a node whose copy works is of any use.
            _ if copy.is_stopped && !must_hand_over => Some(Index(0)),
            _ if self.commits.execution().wants_successor(self.now) && !must_hand_over => {
                Some(self.commits.applied())
            }
            MachineState::Broken { given } => Some(given).filter(|_| !must_hand_over),
            MachineState::Works | MachineState::Recovering => None,
        };
        if self.handover.is_draining && is_reconfiguring(&status) {
            return;
        }
        if status.role != RoleName::Leader || !must_hand_over && required.is_none() {
            self.handover.tried.clear();
        } else if self.hand_over(&status, required, actions) {
            return;
        } else if status.peers.is_empty() {
            self.commits.handle(CommitsEvent::NoSuccessor);
        }
        if let Some(successor) = self.admitted_successor(&status) {
            return self.transfer_to(successor, actions);
        }
        if let Some(target) = target {
            let change = MembershipChange {
                id: ProposalId(self.fresh_id()),
                based_on: status.membership_index,
                target,
            };
            self.step(Input::ChangeMembership(change), actions);
        }
    }

    /// Returns a node that can run the commands which this leader refuses, as one of release 0.1.22 does.
    fn admitted_successor(&self, status: &Status) -> Option<NodeId> {
        self.commits.execution().not_admitted()?;
        if status.role != RoleName::Leader || status.transferring_to.is_some() {
            return None;
        }

        let refuses = |node: &NodeId| self.reports.of(*node).is_none_or(|it| it.is_not_admitted);
        let mut unfit = self.unfit_to_lead(status);
        unfit.extend(status.membership.voters.iter().copied().filter(refuses));
        self.autopilot.successor(status, &unfit, Some(self.commits.applied()))
    }

    /// Stops accepting requests, and transfers leadership.
    pub(super) fn drain(&mut self, actions: &mut EntriesActions) {
        self.handover.is_draining = true;
        self.commits.handle(CommitsEvent::Stopping);
        let status = self.status_with_transfer();
        if status.role == RoleName::Leader && !is_reconfiguring(&status) {
            self.hand_over(&status, None, actions);
        }
    }

    /// Transfers leadership to the best successor, so that clients do not wait for an election
    /// timeout. If a successor does not take over in time, asks the next one. After the last one,
    /// starts again with the first. Returns false if there is no successor. For `required`, see
    /// [`Autopilot::successor`].
    fn hand_over(
        &mut self,
        status: &Status,
        required: Option<Index>,
        actions: &mut EntriesActions,
    ) -> bool {
        if status.transferring_to.is_some() {
            return true;
        }
        let unfit = self.unfit_to_lead(status);
        let next = self
            .autopilot
            .successor(status, &(&unfit | &self.handover.tried), required)
            .or_else(|| {
                self.handover.tried.clear();
                self.autopilot.successor(status, &unfit, required)
            });
        let Some(successor) = next else { return false };
        self.handover.tried.insert(successor);
        self.transfer_to(successor, actions);
        true
    }

    /// Returns the nodes whose copy is stopped, if this one works. It may be the last that does. Under
    /// such a leader, no mark would confirm its results, and it could not save them when it stops.
    pub(super) fn unfit_to_lead(&self, status: &Status) -> BTreeSet<NodeId> {
        let differs = |node: &NodeId| self.findings_of(*node).is_some_and(|it| it.differs);
        let voters = status.membership.voters.iter().copied();
        let marks_results = self.commits.standing().marks_results;
        voters.filter(|node| marks_results && differs(node)).collect()
    }

    fn findings_of(&self, node: NodeId) -> Option<&Findings> {
        self.reports.of(node)?.findings.as_ref()
    }

    /// Returns whether the copy of a successor has passed its comparison. `None` until that is known.
    fn compare_successor(
        &mut self,
        successor: NodeId,
        actions: &mut EntriesActions,
    ) -> Option<bool> {
        let Some(entry) = self.handover.comparison else {
            self.mark_results(actions);
            self.propose(
                vec![OwnEntry::Compare(self.commits.sessions().machine().to_string())],
                actions,
            );
            self.handover.comparison = Some(self.raft().last().index);
            return None;
        };
        let theirs = self.findings_of(successor)?;
        let ours = self.commits.own_copy().findings;
        let is_done = |it: &Findings| it.seen >= entry && !it.is_busy;
        let has_checksum = |it: &Findings| it.checksums.iter().any(|(at, _)| *at >= entry);
        // A copy that counts as broken, as it does just after its repair, announces no checksum.
        let has_passed =
            is_done(&ours) && is_done(theirs) && (has_checksum(theirs) || !has_checksum(&ours));
        (theirs.differs || has_passed).then_some(!theirs.differs)
    }

    /// Begins a transfer. The successor must get the marks of all that this node has answered, so no
    /// further command is taken, and those that wait are answered first.
    fn transfer_to(&mut self, successor: NodeId, actions: &mut EntriesActions) {
        self.handover.next = Some((successor, self.now + RESULTS_TICKS));
        self.handover.comparison = None;
        self.continue_transfer(actions);
    }

    pub(super) fn continue_transfer(&mut self, actions: &mut EntriesActions) {
        let Some((successor, until)) = self.handover.next else { return };
        let leads = self.raft().role() == RoleName::Leader;
        let copy = self.commits.standing();
        let awaits_results = self.commands_waiting.outstanding() > 0 && copy.marks_results;
        if leads && awaits_results && self.now < until {
            return;
        }
        let is_foreign = self.controllers.results.is_foreign(successor) && copy.marks_results;
        if leads && is_foreign && !copy.is_comparison_costly && self.now < until + COMPARISON_TICKS
        {
            match self.compare_successor(successor, actions) {
                None => return,
                Some(false) => return self.handover.next = None,
                Some(true) => {}
            }
        }
        self.handover.next = None;
        if leads && awaits_results {
            // No mark would cover their results. The next leader answers their retries.
            self.pending.give_up(core(self.raft.as_ref()).commit_index());
            self.commits.handle(CommitsEvent::LeadershipMoved);
        }
        if leads {
            self.mark_results(actions);
            self.step(Input::Transfer(successor), actions);
        }
    }

    /// Returns the status of the core, with a transfer that the core does not know yet.
    pub(super) fn status_with_transfer(&self) -> Status {
        let status = self.raft().status();
        let next = self.handover.next.map(|(successor, _)| successor);
        Status { transferring_to: status.transferring_to.or(next), ..status }
    }

    /// Starts a transfer or an election for an operator, who then waits for the outcome.
    pub(super) fn begin_transfer(
        &mut self,
        start: TransferStart,
        timeout_ticks: u64,
        reply: Reply<TransferOutcome>,
        actions: &mut EntriesActions,
    ) {
        if self.transfers.is_full() {
            return drop(reply.send(Err(OperationError::Busy.into())));
        }
        match start {
            Err(refused) => drop(reply.send(Err(refused))),
            Ok((target, input)) => {
                let term = self.raft().status().term;
                if matches!(input, Input::Transfer(_)) {
                    self.transfer_to(target, actions);
                } else {
                    self.step(input, actions);
                }
                let expires = self.now.saturating_add(timeout_ticks);
                self.transfers.wait(target, term, expires, reply);
            }
        }
    }
}

/// Prepares a transfer to `target`, or to the best successor.
pub(super) fn transfer(
    status: &Status,
    autopilot: &Autopilot,
    target: Option<NodeId>,
) -> TransferStart {
    if status.role != RoleName::Leader {
        return Err(StageError::NotLeader { leader: status.leader });
    }
    let target = match target {
        None => {
            let best = autopilot.successor(status, &BTreeSet::new(), None);
            best.ok_or(OperationError::NoSuccessor)?
        }
        Some(target) => {
            check_candidate(target, status)?;
            if status.transferring_to.is_some_and(|running| running != target) {
                return Err(OperationError::Busy.into());
            }
            target
        }
    };
    Ok((target, Input::Transfer(target)))
}

/// Prepares an election on this node.
pub(super) fn campaign(status: &Status) -> TransferStart {
    check_candidate(status.id, status)?;
    Ok((status.id, Input::Campaign))
}

/// Whether a configuration change is in progress. It may need the vote of the old leader, so a
/// leader that stops completes it first. Otherwise the other nodes could not elect a leader.
fn is_reconfiguring(status: &Status) -> bool {
    status.membership.is_joint() || !status.membership_committed
}

/// Checks that `node` can become the leader.
fn check_candidate(node: NodeId, status: &Status) -> Result<(), OperationError> {
    let membership = &status.membership;
    if status.leader == Some(node) {
        Err(OperationError::AlreadyLeads { node: node.0 })
    } else if membership.voters.contains(&node) {
        Ok(())
    } else if membership.contains(node) {
        Err(OperationError::Learner { node: node.0 })
    } else {
        Err(OperationError::UnknownNode { node: node.0 })
    }
}
