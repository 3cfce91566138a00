//! Operations of operators. This node executes them, or forwards them to the node that they
//! concern.

use std::time::{Duration, Instant};

use bytes::Bytes;
use protocol::client::LeaderHint;
use protocol::client::effects::{EffectsAnswer, EffectsRequest};
use protocol::client::health::Comparison;
use protocol::client::operation::{Operate, Operation, OperationError, OperationOutcome};
use protocol::machine::agenda::{Event, Position};
use protocol::token::Role;
use tarpc::context::Context;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout_at};

use super::error::CallError;
use super::{OperatorServer, audit};
use crate::api::calls::answer_deadline;
use crate::api::handles::HeldEffects;
use crate::command::{Command, Kind};
use crate::consensus::{Index, NodeId};
use crate::peer::forward::{Failure, ForwardItem, LeaveResult, OperateResult};
use crate::peer::leaving::{LEAVE_REQUEST_INTERVAL, REFUSAL_FINAL_AFTER, stopping, unknown};
use crate::peer::peer_contract::{Forward, ForwardResponse, LeaveAnswer};
use crate::pipeline::StageError;
use crate::pipeline::ask;
use crate::pipeline::digest_entries::EntriesEvent;
use crate::pipeline::leadership_transfer::TransferOutcome;
use crate::snapshots::storage::StoredSnapshot;

/// Longest wait for any operation.
const MAX_OPERATION_TIME: Duration = Duration::from_mins(10);
/// Longest wait for a leadership transfer, as a multiple of the longest election timeout.
const TRANSFER_TIMEOUTS: u32 = 3;
/// Pause between two looks at a comparison of the copies.
const COMPARISON_INTERVAL: Duration = Duration::from_millis(50);
/// Pause between two attempts to reach a node.
const RECONNECT_INTERVAL: Duration = Duration::from_millis(100);

impl OperatorServer {
    /// Checks, executes and logs the operation of a client.
    pub(crate) async fn operate(
        &self,
        context: Context,
        request: Operate,
    ) -> Result<OperationOutcome, OperationError> {
        let outcome = match self.server.check_operator(Role::Admin) {
            Ok(()) => {
                self.announce(request.operation).await;
                Box::pin(self.operate_until(answer_deadline(context), request)).await
            }
            Err(denied) => Err(denied.into()),
        };
        audit::operation(&self.shared.node, &self.server.who(), request.operation, &outcome);
        outcome
    }

    pub(crate) async fn operate_until(&self, due: Instant, request: Operate) -> OperateResult {
        let due = due.min(Instant::now() + MAX_OPERATION_TIME);
        let Operate { operation, forward } = request;
        let is_ours = |node: u64| node == 0 || node == self.shared.node.id.0;
        match operation {
            Operation::Transfer { node } => self.transfer(due, node, forward).await,
            Operation::Quarantine { index } => self.quarantine(due, index, forward).await,
            Operation::Campaign { node } if is_ours(node) => self.campaign(due).await,
            Operation::Leave { node } if is_ours(node) => self.leave(due).await,
            Operation::Snapshot { node } if is_ours(node) => self.take_snapshot(due).await,
            Operation::Campaign { node }
            | Operation::Leave { node }
            | Operation::Snapshot { node }
                if !self.shared.routes.borrow().contains_key(&NodeId(node)) =>
            {
                Err(OperationError::UnknownNode { node })
            }
            Operation::Leave { node } => self.leave_other(due, node, forward).await,
            Operation::Campaign { node } | Operation::Snapshot { node } if !forward => {
                Err(OperationError::UnknownNode { node })
            }
            Operation::Campaign { node } => {
                let answer = self.ask_node(NodeId(node), due, operation).await;
                answer.unwrap_or(Err(OperationError::TransferTimedOut { node }))
            }
            Operation::Snapshot { node } => {
                let reason = format!("node {node:016x} does not answer");
                let answer = self.ask_node(NodeId(node), due, operation).await;
                answer.unwrap_or(Err(OperationError::NoSnapshot { reason }))
            }
        }
    }

    /// Lets another node leave. If it does not answer, the leader removes it.
    async fn leave_other(&self, due: Instant, node: u64, forward: bool) -> OperateResult {
        let operation = Operation::Leave { node };
        if forward
            && let Some(answer) = self.ask_node(NodeId(node), due, operation).await
            // The connection to a frozen node breaks only after the request was sent.
            && (!matches!(answer, Err(OperationError::Unknown { .. })) || Instant::now() >= due)
        {
            return answer;
        }
        match self.remove_silent(due, NodeId(node), false).await {
            Err(OperationError::NotLeader { hint: Some(leader) }) => {
                let leader = Some(NodeId(leader.node));
                match self.forward_to_leader(leader, forward, due, operation).await {
                    Err(OperationError::UnknownNode { .. }) => {
                        let reason = "it does not answer, and the leader cannot remove it";
                        Err(OperationError::CannotLeave { reason: reason.to_owned() })
                    }
                    answer => answer,
                }
            }
            removed => removed.map(|()| OperationOutcome::Left { node }),
        }
    }

    /// Removes a node that does not answer, if this node leads.
    pub(super) async fn remove_silent(
        &self,
        due: Instant,
        node: NodeId,
        is_forced: bool,
    ) -> Result<(), OperationError> {
        while Instant::now() < due {
            let event = |reply| EntriesEvent::Remove { node, is_forced, reply };
            match ask(&self.shared.inbox, event).await.ok_or_else(stopping)? {
                Ok(LeaveAnswer::Out { .. }) => return Ok(()),
                Ok(LeaveAnswer::Pending) => sleep(LEAVE_REQUEST_INTERVAL).await,
                Ok(LeaveAnswer::Refused { reason }) => {
                    return Err(OperationError::CannotLeave { reason });
                }
                Err(leader) => return Err(self.server.not_leader(leader)),
            }
        }
        Err(unknown("the node was not removed in time"))
    }

    /// Forwards an operation to the node that it concerns. `None` if that cannot be reached.
    async fn ask_node(
        &self,
        node: NodeId,
        due: Instant,
        operation: Operation,
    ) -> Option<OperateResult> {
        // By then, a node that has just started is connected, and the leader misses one that has ended.
        let until = due.min(Instant::now() + 2 * self.shared.election_timeout);
        loop {
            let answer = self.send_operation(node, due, operation).await;
            if answer.is_some() || Instant::now() + RECONNECT_INTERVAL >= until {
                return answer;
            }
            sleep(RECONNECT_INTERVAL).await;
        }
    }

    /// Asks for a comparison of the copies, and returns it when it is complete or `due`.
    pub(super) async fn compare_until(&self, due: Instant) -> Result<Comparison, CallError> {
        let look = async |asks| {
            let answer = ask(&self.shared.inbox, |reply| EntriesEvent::Compare { asks, reply });
            answer.await.ok_or(CallError::Stopping)
        };
        let (before, _) = look(true).await?;
        loop {
            sleep(COMPARISON_INTERVAL).await;
            let (newest, is_complete) = look(false).await?;
            match (newest.index > before.index, Instant::now() >= due) {
                (true, is_late) if is_complete || is_late => return Ok(newest),
                (false, true) => return Err(CallError::NoComparison),
                _ => {}
            }
        }
    }

    /// Returns the leader's answer to a node that asks to leave.
    pub(crate) async fn may_leave(&self, node: NodeId) -> LeaveResult {
        let answer = self.ask(|reply| EntriesEvent::Leave { node, reply }).await?;
        answer.map_err(|leader| self.server.not_leader(leader))
    }

    async fn transfer(&self, due: Instant, node: u64, forward: bool) -> OperateResult {
        let target = Some(NodeId(node)).filter(|target| target.0 != 0);
        let is_change = target != Some(self.shared.node.id);
        let _holds_effects = if is_change { Some(self.finish_effects(due).await) } else { None };
        let timeout_ticks = self.transfer_ticks(due);
        let event = |reply| EntriesEvent::TransferLeadership { target, timeout_ticks, reply };
        let moved = self.ask(event).await?;
        let leader = match moved {
            Err(StageError::NotLeader { leader }) => leader,
            moved => return self.transfer_result(moved),
        };
        self.forward_to_leader(leader, forward, due, Operation::Transfer { node }).await
    }

    async fn quarantine(&self, due: Instant, index: u64, forward: bool) -> OperateResult {
        let leader = *self.shared.leader.borrow();
        if leader != Some(self.shared.node.id) {
            let operation = Operation::Quarantine { index };
            return self.forward_to_leader(leader, forward, due, operation).await;
        }
        let status = self.server.core_status().await.ok_or_else(stopping)?;
        let applied = self.shared.commits.borrow().highest_applied.0;
        let refused = |reason| Err(OperationError::NotQuarantined { index, reason });
        if index == 0 || index > status.commit_index.0 {
            return refused(format!("the last committed entry is {}", status.commit_index));
        }
        if index <= applied {
            return refused("the state machine of the leader has applied it".to_owned());
        }
        if Index(index) <= self.shared.commits.borrow().highest_marked {
            let reason = "the log shows that it was applied before, so its client may have the answer. Fix the program";
            return refused(reason.to_owned());
        }
        let body = Command::quarantine_body(Index(index));
        let Index(quarantined_at) = self.server.write_entry(due, Kind::Quarantine, body).await?;
        Ok(OperationOutcome::Quarantined { index, quarantined_at })
    }

    /// Lists, retries, drops or resumes effects, if this node leads.
    pub(super) async fn operate_effects(
        &self,
        due: Instant,
        request: EffectsRequest,
    ) -> Result<EffectsAnswer, CallError> {
        let answer = self.ask(|reply| EntriesEvent::Effects(request.clone(), reply)).await?;
        let answer = answer.map_err(CallError::Refused)?;
        match (&request, answer.effects.first()) {
            (EffectsRequest::Drop(_), Some(effect)) => {
                let id = &effect.summary.id;
                let mut event = Event::outcome(id, Err("dropped by an operator".to_owned()));
                event.drop = super::data::check(&self.shared).ok().map(|()| id.clone());
                self.server.write_entry(due, Kind::Event, event.encode()).await?;
                tracing::info!(id, name = effect.summary.name, "an operator has dropped an effect");
                let dropped = EntriesEvent::EffectDropped(Position::of(id).unwrap_or_default());
                drop(self.shared.inbox.send(dropped).await);
            }
            (EffectsRequest::Resume, _) if answer.status.is_held => {
                self.server.write_entry(due, Kind::Resume, Bytes::new()).await?;
                if super::data::check(&self.shared).is_ok() {
                    // At their next entry, the tables give the effects the time of the hold back.
                    self.server.write_entry(due, Kind::Event, Event::default().encode()).await?;
                }
                tracing::info!(
                    waiting = answer.status.waiting,
                    "an operator has resumed the effects"
                );
            }
            _ => {}
        }
        Ok(answer)
    }

    /// Asks the leader to transfer leadership to this node. If no leader answers, starts an
    /// election.
    async fn campaign(&self, due: Instant) -> OperateResult {
        let ours = self.shared.node.id;
        let leader = *self.shared.leader.borrow();
        let wanted = match leader {
            Some(leader) if leader != ours => {
                let half = Instant::now() + due.saturating_duration_since(Instant::now()) / 2;
                let operation = Operation::Transfer { node: ours.0 };
                self.forward_operation(leader, half, operation).await
            }
            Some(_) | None => Err(OperationError::NotLeader { hint: None }),
        };
        match wanted {
            Err(OperationError::NotLeader { .. } | OperationError::Unknown { .. }) => {}
            other => return other,
        }
        let timeout_ticks = self.transfer_ticks(due);
        let moved = self.ask(|reply| EntriesEvent::Campaign { timeout_ticks, reply }).await?;
        self.transfer_result(moved)
    }

    /// Waits for running effects, but leaves time for a transfer before `due`.
    async fn finish_effects(&self, due: Instant) -> HeldEffects {
        let left = due.saturating_duration_since(Instant::now());
        let reserved = (self.shared.election_timeout * TRANSFER_TIMEOUTS).min(left / 2);
        self.shared.finish_effects(left.saturating_sub(reserved)).await
    }

    fn transfer_ticks(&self, due: Instant) -> u64 {
        let limit = Instant::now() + self.shared.election_timeout * TRANSFER_TIMEOUTS;
        self.server.timeout_ticks(due.min(limit))
    }

    async fn leave(&self, due: Instant) -> OperateResult {
        let node = self.shared.node.id.0;
        let _holds_effects =
            self.finish_effects(due.checked_sub(REFUSAL_FINAL_AFTER).unwrap_or(due)).await;
        let request = self.shared.leaving.request();
        match timeout_at(due.into(), request.outcome()).await {
            Ok(outcome) => outcome.map(|()| OperationOutcome::Left { node }),
            Err(_elapsed) => Err(unknown(
                "the node did not leave in time and stopped trying. The leader may still remove it \
                 within 2 s; then the node joins again by itself",
            )),
        }
    }

    async fn take_snapshot(&self, due: Instant) -> OperateResult {
        let leader_by = due.min(Instant::now() + self.shared.election_timeout);
        let mut leader = self.shared.leader.clone();
        if timeout_at(leader_by.into(), leader.wait_for(Option::is_some)).await.is_err() {
            let reason = "no leader is known, so this node may not know the newest entries";
            return Err(OperationError::NoSnapshot { reason: reason.to_owned() });
        }
        let StoredSnapshot { meta, bytes, .. } = self.snapshot_now(due).await?;
        let (node, index) = (self.shared.node.id.0, meta.last.index.0);
        Ok(OperationOutcome::Snapshot { node, index, bytes })
    }

    pub(super) async fn snapshot_now(
        &self,
        due: Instant,
    ) -> Result<StoredSnapshot, OperationError> {
        let (request, taken) = oneshot::channel();
        self.shared.snapshot_requests.try_send(request).map_err(|_full| OperationError::Busy)?;
        match timeout_at(due.into(), taken).await {
            Ok(Ok(Ok(taken))) => Ok(taken),
            Ok(Ok(Err(reason))) => Err(OperationError::NoSnapshot { reason }),
            Ok(Err(_gone)) => Err(stopping()),
            Err(_elapsed) => {
                Err(unknown("the snapshot is still being taken, or the node knows no leader"))
            }
        }
    }

    /// Forwards an operation that only the leader can execute.
    async fn forward_to_leader(
        &self,
        leader: Option<NodeId>,
        forward: bool,
        due: Instant,
        operation: Operation,
    ) -> OperateResult {
        match leader.filter(|_| forward) {
            Some(leader) => self.forward_operation(leader, due, operation).await,
            None => Err(self.server.not_leader(leader)),
        }
    }

    /// Forwards an operation to another node.
    async fn forward_operation(
        &self,
        node: NodeId,
        due: Instant,
        operation: Operation,
    ) -> OperateResult {
        let answer = self.send_operation(node, due, operation).await;
        answer.unwrap_or_else(|| Err(self.server.not_leader(Some(node))))
    }

    /// `None` if nothing was sent.
    async fn send_operation(
        &self,
        node: NodeId,
        due: Instant,
        operation: Operation,
    ) -> Option<OperateResult> {
        let (item, answer) = ForwardItem::new(Forward::Operate(operation), due);
        self.server.forward_to(Some(node), item).then_some(())?;
        Some(match timeout_at(due.into(), answer).await {
            Ok(Ok(ForwardResponse::Operate(outcome))) => outcome,
            Ok(Err(Failure::NotLeader(_))) => return None,
            Ok(other) => Err(other.err().unwrap_or_else(Failure::invalid_answer).into()),
            Err(_elapsed) => Err(unknown("the node did not answer in time")),
        })
    }

    /// Sends an event to the first stage, and waits for its answer.
    async fn ask<T>(
        &self,
        event: impl FnOnce(oneshot::Sender<T>) -> EntriesEvent,
    ) -> Result<T, OperationError> {
        ask(&self.shared.inbox, event).await.ok_or_else(stopping)
    }

    /// Adds the leader's address to the outcome of a leadership transfer.
    fn transfer_result(&self, moved: TransferOutcome) -> OperateResult {
        let located =
            |leader: LeaderHint| self.server.hint(Some(NodeId(leader.node))).unwrap_or(leader);
        match moved {
            Ok(NodeId(node)) => {
                Ok(OperationOutcome::Leads(located(LeaderHint { node, address: String::new() })))
            }
            Err(StageError::NotLeader { leader }) => Err(self.server.not_leader(leader)),
            Err(StageError::NotReady) => Err(OperationError::Busy),
            Err(StageError::Final(OperationError::Elsewhere { leader })) => {
                Err(OperationError::Elsewhere { leader: located(leader) })
            }
            Err(StageError::Final(error)) => Err(error),
        }
    }
}
