//! Removes this node from its cluster on request. The node asks the leader until a committed
//! configuration no longer contains the node, or until the leader's refusal is final.
//!
//! Until the node is removed, it votes, replicates and serves. Then it leaves gossip, marks its
//! data directory and stops. After a restart it joins again.

use std::sync::Arc;
use std::time::{Duration, Instant};

use protocol::client::operation::OperationError;
use protocol::member as contract;
use protocol::wire::Endpoint;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};

use crate::consensus::{RoleName, Status};
use crate::deadline;
use crate::membership::node::Node;
use crate::peer::forward::{Failure, ForwardItem, LeaveResult};
use crate::peer::peer_contract::{Forward, ForwardResponse, LeaveAnswer};
use crate::peer::peers::Routes;
use crate::pipeline::ask;
use crate::pipeline::digest_entries::EntriesEvent;

/// Interval between two requests to the leader. The leader drops a request that is not repeated.
pub(crate) const LEAVE_REQUEST_INTERVAL: Duration = Duration::from_millis(200);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// A refusal is final after this time. Until then, other nodes that leave may change it.
pub(crate) const REFUSAL_FINAL_AFTER: Duration = Duration::from_secs(2);
const GOSSIP_LEAVE_TIMEOUT: Duration = Duration::from_secs(2);
/// After leaving, the node waits at most this long for its callers and the member daemon.
const CALLERS_TIMEOUT: Duration = Duration::from_secs(3);

/// Whether this node should leave, and the outcome. Shared by the callers and the [`Leaver`].
#[derive(Debug, Default)]
pub struct Leaving {
    state: watch::Sender<State>,
}

#[derive(Debug, Default)]
struct State {
    stage: Stage,
    /// Callers that still wait.
    requests: usize,
}

/// A caller's request that this node leaves. The node stops trying when the last one is dropped.
#[derive(Debug)]
pub struct LeaveRequest(Arc<Leaving>);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Idle,
    Leaving,
    Left,
    /// The leader refused, or the outcome is unknown: a change that removes the node may still be
    /// committed.
    Failed(OperationError),
}

impl Leaving {
    /// Asks this node to leave. After a refusal, a new request starts a new attempt.
    pub fn request(self: &Arc<Self>) -> LeaveRequest {
        self.state.send_modify(|state| {
            state.requests += 1;
            if state.stage != Stage::Left {
                state.stage = Stage::Leaving;
            }
        });
        LeaveRequest(Arc::clone(self))
    }

    /// Whether the node has left.
    pub fn has_left(&self) -> bool {
        self.state.borrow().stage == Stage::Left
    }

    /// Waits until the node has left, and its callers and the member daemon were told.
    pub async fn left(&self) {
        self.until(|state| state.stage == Stage::Left).await;
        let answered = self.until(|state| state.requests == 0);
        if timeout(CALLERS_TIMEOUT, answered).await.is_err() {
            tracing::warn!("left the cluster; a caller did not read the answer");
        }
    }

    async fn until(&self, condition: impl FnMut(&State) -> bool) {
        // Never an error: the sender is in `self`.
        drop(self.state.subscribe().wait_for(condition).await);
    }

    fn set(&self, stage: Stage) {
        self.state.send_modify(|state| state.stage = stage);
    }
}

impl LeaveRequest {
    /// Waits for the outcome.
    ///
    /// # Errors
    /// The node stays a member, or the outcome is unknown.
    pub async fn outcome(&self) -> Result<(), OperationError> {
        let mut state = self.0.state.subscribe();
        let is_over = |state: &State| matches!(state.stage, Stage::Left | Stage::Failed(_));
        let done = state.wait_for(is_over).await;
        match done.map(|state| state.stage.clone()) {
            Ok(Stage::Failed(error)) => Err(error),
            Ok(_) | Err(_) => Ok(()),
        }
    }
}

impl Drop for LeaveRequest {
    fn drop(&mut self) {
        self.0.state.send_modify(|state| {
            state.requests -= 1;
            if state.requests == 0 && state.stage == Stage::Leaving {
                state.stage = Stage::Idle;
            }
        });
    }
}

/// The task that removes this node from its cluster.
pub struct Leaver {
    /// Requests and their outcome.
    pub leaving: Arc<Leaving>,
    /// This node.
    pub node: Arc<Node>,
    /// Queue of the first pipeline stage.
    pub inbox: mpsc::Sender<EntriesEvent>,
    /// Connections to the peers.
    pub routes: watch::Receiver<Routes>,
    /// Endpoint of the member daemon; `None` without gossip.
    pub member: Option<Endpoint>,
    /// Timeout for leaving.
    pub limit: Duration,
}

impl Leaver {
    /// Runs until the node has left.
    pub async fn run(self) {
        loop {
            self.leaving.until(|state| state.stage == Stage::Leaving).await;
            tracing::info!(limit_ms = self.limit.as_millis(), "leaving the cluster");
            let outcome = tokio::select! {
                biased;
                outcome = timeout(self.limit, self.leave()) => outcome,
                () = self.leaving.until(|state| state.stage != Stage::Leaving) => {
                    tracing::info!("stopped leaving the cluster; no caller waits");
                    continue;
                }
            };
            let error = match outcome {
                Ok(Ok(())) => return self.finish().await,
                Ok(Err(error)) => error,
                Err(_elapsed) => {
                    unknown(&format!("not removed within {} ms", self.limit.as_millis()))
                }
            };
            tracing::warn!(%error, "cannot leave the cluster");
            self.leaving.set(Stage::Failed(error));
        }
    }

    /// Answers the callers at once, then leaves gossip.
    async fn finish(&self) {
        tracing::info!("left the cluster");
        // The process ends when there are no more requests.
        let _until_gossip_knows = self.leaving.request();
        self.leaving.set(Stage::Left);
        self.leave_gossip().await;
    }

    /// Returns when this node is removed.
    async fn leave(&self) -> Result<(), OperationError> {
        let mut refusal = LeaveRefusal::default();
        let mut turn = 0;
        loop {
            let status = ask(&self.inbox, EntriesEvent::Status).await.ok_or_else(stopping)?;
            if is_removed(&status) {
                return Ok(());
            }
            let answer = self.ask_leader(&status, turn).await;
            turn += 1;
            match &answer {
                Ok(LeaveAnswer::Out { index }) => {
                    tracing::info!(index, "removed from the configuration");
                    return Ok(());
                }
                Ok(LeaveAnswer::Pending | LeaveAnswer::Refused { .. }) => {}
                Err(error) => tracing::debug!(%error, "leave request failed"),
            }
            if let Some(reason) = refusal.after(answer, Instant::now()) {
                return Err(OperationError::CannotLeave { reason });
            }
            sleep(LEAVE_REQUEST_INTERVAL).await;
        }
    }

    /// Asks the leader, which may be this node. If no leader is known, asks the peers in turn,
    /// because a removed node no longer hears from the leader.
    async fn ask_leader(&self, status: &Status, turn: usize) -> LeaveResult {
        if status.role == RoleName::Leader {
            let answer =
                ask(&self.inbox, |reply| EntriesEvent::Leave { node: self.node.id, reply });
            return answer
                .await
                .ok_or_else(stopping)?
                .or(Err(OperationError::NotLeader { hint: None }));
        }
        let routes = Arc::clone(&self.routes.borrow());
        let any = || routes.values().cycle().nth(turn);
        let route = status.leader.and_then(|leader| routes.get(&leader)).or_else(any);
        let (item, answer) = ForwardItem::new(Forward::Leave, Instant::now() + ANSWER_TIMEOUT);
        if route.is_none_or(|route| route.forwards.try_send(item).is_err()) {
            return Err(OperationError::NotLeader { hint: None });
        }
        match timeout(ANSWER_TIMEOUT, answer).await {
            Ok(Ok(ForwardResponse::Leave(answer))) => answer,
            Ok(other) => Err(other.err().unwrap_or_else(Failure::invalid_answer).into()),
            Err(_elapsed) => Err(unknown("no answer in time")),
        }
    }

    /// Tells gossip that this node left, so that the other members do not report a failure.
    async fn leave_gossip(&self) {
        if let Err(error) = self.node.note_left() {
            tracing::warn!(%error, "cannot mark the data directory");
        }
        let Some(member) = &self.member else { return };
        let goodbye = async {
            let client = contract::connect(member, GOSSIP_LEAVE_TIMEOUT).await.ok()?;
            client.leave(deadline(GOSSIP_LEAVE_TIMEOUT)).await.ok()
        };
        if !matches!(timeout(GOSSIP_LEAVE_TIMEOUT, goodbye).await, Ok(Some(()))) {
            tracing::warn!(
                "the member daemon did not leave gossip; other nodes may report a failure"
            );
        }
    }
}

pub(crate) fn unknown(reason: &str) -> OperationError {
    OperationError::Unknown { reason: reason.to_owned() }
}

pub(crate) fn stopping() -> OperationError {
    unknown("this node is stopping")
}

/// Whether this node is not in the committed configuration.
fn is_removed(status: &Status) -> bool {
    status.membership_committed && !status.membership.contains(status.id)
}

/// Decides when a refusal of the leader is final.
#[derive(Debug, Default)]
struct LeaveRefusal {
    since: Option<Instant>,
    reason: String,
}

impl LeaveRefusal {
    /// Handles an answer. Returns the reason once the refusal is final. A failed request changes
    /// nothing: when a whole cluster stops, the leader may stop first.
    fn after(&mut self, answer: LeaveResult, now: Instant) -> Option<String> {
        match answer {
            Ok(LeaveAnswer::Refused { reason }) => {
                self.since.get_or_insert(now);
                self.reason = reason;
            }
            Ok(LeaveAnswer::Pending | LeaveAnswer::Out { .. }) => self.since = None,
            Err(_failed) => {}
        }
        let is_final = self.since.is_some_and(|since| now - since >= REFUSAL_FINAL_AFTER);
        is_final.then(|| self.reason.clone())
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::future::poll_immediate;

    use super::*;

    #[test]
    fn repeated_refusal_becomes_final() {
        let refused = || Ok(LeaveAnswer::Refused { reason: "too few".to_owned() });
        let silent = || Err(OperationError::NotLeader { hint: None });
        let begin = Instant::now();
        let at = |ms| begin + Duration::from_millis(ms);
        let is_final = Some("too few".to_owned());
        let mut refusal = LeaveRefusal::default();
        for (ms, answer, expected) in [
            (0, refused(), None),
            (1_900, refused(), None),
            (1_950, Ok(LeaveAnswer::Pending), None),
            (2_000, silent(), None),
            (2_100, refused(), None),
            (2_200, silent(), None),
            (4_200, silent(), is_final.clone()),
            (4_300, refused(), is_final),
        ] {
            assert_eq!(refusal.after(answer, at(ms)), expected, "{ms}");
        }
    }

    #[tokio::test]
    async fn refused_node_can_retry_leaving() {
        let leaving = Arc::<Leaving>::default();
        let stage = || leaving.state.borrow().stage.clone();
        let refused = OperationError::CannotLeave { reason: "too few".to_owned() };
        for _ in 0..2 {
            let request = leaving.request();
            assert_eq!(stage(), Stage::Leaving);
            leaving.set(Stage::Failed(refused.clone()));
            assert_eq!(request.outcome().await, Err(refused.clone()));
        }
        leaving.set(Stage::Left);
        assert_eq!(leaving.request().outcome().await, Ok(()));
        assert_eq!(stage(), Stage::Left);
        leaving.left().await;
    }

    #[tokio::test]
    async fn node_stops_leaving_when_the_last_caller_gives_up() {
        let leaving = Arc::<Leaving>::default();
        let stage = || leaving.state.borrow().stage.clone();
        let (first, second) = (leaving.request(), leaving.request());
        drop(first);
        assert_eq!(stage(), Stage::Leaving);
        drop(second);
        assert_eq!(stage(), Stage::Idle);
    }

    #[tokio::test]
    async fn leave_answer_does_not_wait_for_gossip() {
        let dir = tempfile::tempdir().unwrap();
        let hangs = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let leaver = Leaver {
            leaving: Arc::default(),
            node: Node::for_tests(dir.path()),
            inbox: mpsc::channel(1).0,
            routes: watch::channel(Routes::default()).1,
            member: Some(hangs.local_addr().unwrap().to_string().parse().unwrap()),
            limit: Duration::from_secs(1),
        };
        let request = leaver.leaving.request();
        let mut finishing = pin!(leaver.finish());
        assert!(poll_immediate(&mut finishing).await.is_none());
        assert_eq!(poll_immediate(pin!(request.outcome())).await, Some(Ok(())));
        drop(request);
        let mut left = pin!(leaver.leaving.left());
        assert!(poll_immediate(&mut left).await.is_none(), "the node has not left gossip yet");
        drop(hangs);
        finishing.await;
        assert!(poll_immediate(&mut left).await.is_some());
    }

    #[tokio::test]
    async fn process_ends_after_leave_callers_have_answers() {
        let leaving = Arc::<Leaving>::default();
        let request = leaving.request();
        leaving.set(Stage::Left);
        let mut left = pin!(leaving.left());
        assert!(poll_immediate(&mut left).await.is_none());
        assert_eq!(request.outcome().await, Ok(()));
        drop(request);
        left.await;
    }
}
