//! Operators that wait for a leadership transfer. Each operator gets the new leader, or the reason
//! of the failure.

use protocol::client::LeaderHint;
use protocol::client::operation::OperationError;

use super::{Reply, StageError};
use crate::consensus::{NodeId, RoleName, Status, Term};

/// Outcome of a leadership transfer: the new leader. In [`OperationError::Elsewhere`], the address
/// is empty.
pub type TransferOutcome = Result<NodeId, StageError<OperationError>>;

/// Maximum number of waiting operators.
const MAX_WAITING: usize = 16;

#[derive(Debug, Default)]
pub(super) struct Transfers {
    waiting: Vec<Transfer>,
}

#[derive(Debug)]
struct Transfer {
    target: NodeId,
    /// Term in which the transfer started.
    term: Term,
    expires: u64,
    reply: Reply<TransferOutcome>,
}

impl Transfers {
    /// Adds an operator who waits until `target` leads in a later term, or until another outcome is
    /// certain. Check [`Transfers::is_full`] first.
    pub(super) fn wait(
        &mut self,
        target: NodeId,
        term: Term,
        expires: u64,
        reply: Reply<TransferOutcome>,
    ) {
        self.waiting.push(Transfer { target, term, expires, reply });
    }

    pub(super) fn is_full(&self) -> bool {
        self.waiting.len() >= MAX_WAITING
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Answers all operators whose outcome is certain.
    pub(super) fn settle(&mut self, status: &Status, now: u64) {
        for transfer in std::mem::take(&mut self.waiting) {
            match outcome(&transfer, status, now) {
                Some(outcome) => drop(transfer.reply.send(outcome)),
                None => self.waiting.push(transfer),
            }
        }
    }
}

/// Returns the outcome, if it is certain.
fn outcome(transfer: &Transfer, status: &Status, now: u64) -> Option<TransferOutcome> {
    let target = transfer.target;
    let abandoned = || OperationError::TransferTimedOut { node: target.0 }.into();
    match status.leader {
        Some(leader) if status.term > transfer.term => {
            Some(if leader == target { Ok(leader) } else { Err(elsewhere(leader)) })
        }
        // Our own campaign failed: the leader of this term is still there.
        Some(leader) if leader != status.id => Some(Err(elsewhere(leader))),
        Some(_) if status.transferring_to != Some(target) => Some(Err(abandoned())),
        Some(_) | None if now >= transfer.expires => Some(Err(match status.role {
            RoleName::Leader => abandoned(),
            RoleName::Follower | RoleName::PreCandidate | RoleName::Candidate => no_leader(),
        })),
        Some(_) | None => None,
    }
}

fn elsewhere(leader: NodeId) -> StageError<OperationError> {
    let leader = LeaderHint { node: leader.0, address: String::new() };
    OperationError::Elsewhere { leader }.into()
}

fn no_leader() -> StageError<OperationError> {
    OperationError::Unknown { reason: "no leader is known yet".to_owned() }.into()
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    const US: NodeId = NodeId(1);
    const TARGET: NodeId = NodeId(2);
    const OTHER: NodeId = NodeId(3);

    fn status(role: RoleName, term: u64, leader: Option<NodeId>) -> Status {
        let leader_ready = role == RoleName::Leader;
        Status { role, term: Term(term), leader, leader_ready, ..Status::of_leader(US) }
    }

    /// Returns the answer to an operator that waits for `target`: since term 5, until tick 100.
    fn answer(target: NodeId, status: &Status, now: u64) -> Option<TransferOutcome> {
        let (reply, mut answer) = oneshot::channel();
        let mut transfers = Transfers::default();
        transfers.wait(target, Term(5), 100, reply);
        transfers.settle(status, now);
        let answer = answer.try_recv().ok();
        assert_eq!(answer.is_some(), transfers.is_empty());
        answer
    }

    #[test]
    fn operator_gets_outcome_of_leadership_transfer() {
        use RoleName::{Candidate, Follower, Leader, PreCandidate};
        let running = Status { transferring_to: Some(TARGET), ..status(Leader, 5, Some(US)) };
        let elsewhere = |leader| Some(Err(elsewhere(leader)));
        let abandoned = Some(Err(OperationError::TransferTimedOut { node: TARGET.0 }.into()));
        for (what, target, status, now, expected) in [
            ("transfer is running", TARGET, running.clone(), 50, None),
            ("transfer was abandoned", TARGET, status(Leader, 5, Some(US)), 50, abandoned.clone()),
            ("transfer timed out", TARGET, running, 100, abandoned),
            ("no leader yet", TARGET, status(Follower, 6, None), 50, None),
            ("no leader in time", TARGET, status(Follower, 6, None), 100, Some(Err(no_leader()))),
            ("target leads", TARGET, status(Follower, 6, Some(TARGET)), 50, Some(Ok(TARGET))),
            ("another node leads", TARGET, status(Follower, 6, Some(OTHER)), 50, elsewhere(OTHER)),
            ("old leader leads again", TARGET, status(Leader, 7, Some(US)), 50, elsewhere(US)),
            ("pre-election is running", US, status(PreCandidate, 5, None), 50, None),
            ("election is running", US, status(Candidate, 6, None), 50, None),
            ("election was won", US, status(Leader, 6, Some(US)), 50, Some(Ok(US))),
            ("election was lost", US, status(Follower, 5, Some(OTHER)), 50, elsewhere(OTHER)),
        ] {
            assert_eq!(answer(target, &status, now), expected, "{what}");
        }
    }

    #[test]
    fn number_of_waiting_operators_is_limited() {
        let mut transfers = Transfers::default();
        for _ in 0..MAX_WAITING {
            assert!(!transfers.is_full());
            transfers.wait(TARGET, Term(5), 100, oneshot::channel().0);
        }
        assert!(transfers.is_full());
    }
}
