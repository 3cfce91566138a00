//! The client: commands and reads for any state machine, and the status of nodes.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use protocol::client::{
    CommandId, LogFilter, MAX_COMMAND_BYTES, MemberStatus, NodeStatus, OpenSession, Outcome, Query,
    SESSION_WINDOW, SessionChange, Submit, Submitted, Watch, WatchResponse,
};
use protocol::wire::Endpoint;
use tarpc::client::RpcError;
use tarpc::context::Context;
use tokio::time::{Instant, timeout_at};

use crate::error::{Error, Refusal, Tried};
use crate::link::NodeClient;
use crate::options::Options;
use crate::renewal;
use crate::retry::{AttemptMode, Attempted, Retrier};
use crate::retry_rules::FailedRequest;
use crate::session::{Session, Sessions, Ticket};

/// A handle to a cluster, cheap to clone. Clones share their connections and one session. Any
/// number of requests can run at the same time.
///
/// Must be used within a tokio runtime. If the future of a request is dropped, the request may
/// still be applied.
#[derive(Clone, Debug)]
pub struct Client {
    pub(crate) retrier: Arc<Retrier>,
    sessions: Arc<Sessions>,
    repeated: Option<CommandId>,
}

/// Result of an applied command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Receipt<T> {
    /// Session and sequence number of the command.
    pub command_id: CommandId,
    /// Index in the log. For a repeated command, the index of its first copy.
    pub index: u64,
    /// Answer of the state machine. `None` if an earlier attempt was applied and its result is no
    /// longer kept.
    pub result: Option<T>,
}

/// Result of a read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer<T> {
    /// The answer includes all commands up to this index, and maybe more.
    pub read_index: u64,
    /// Answer of the state machine.
    pub result: T,
}

impl Client {
    /// Opens no connection yet.
    ///
    /// # Panics
    /// If `options` has no endpoint.
    pub fn new(options: Options) -> Self {
        let retrier = Arc::new(Retrier::new(options));
        Self { retrier, sessions: Arc::default(), repeated: None }
    }

    /// Returns a handle that repeats an earlier command, perhaps of another process. The cluster
    /// applies the command once.
    ///
    /// Use the handle for one command only. A sent command is reported as refused only if its number
    /// belongs to another command: the first attempt may have been applied. The request acknowledges all
    /// answers whose sequence number is lower by [`SESSION_WINDOW`] or more.
    #[must_use]
    pub fn repeating(&self, command_id: CommandId) -> Self {
        Self { repeated: Some(command_id), ..self.clone() }
    }

    /// Applies a command once, and returns the answer of the state machine. The first command of a
    /// client opens its session.
    ///
    /// # Errors
    /// [`Error`] says whether the command was, or may be, applied.
    pub async fn submit(&self, command: Bytes) -> Result<Receipt<Bytes>, Error> {
        self.submit_to(false, command).await
    }

    /// `for_kv`: other state machines than the key-value store refuse the command.
    pub(crate) async fn submit_to(
        &self,
        for_kv: bool,
        command: Bytes,
    ) -> Result<Receipt<Bytes>, Error> {
        check_size(for_kv, &command)?;
        let mut sent = Instant::now();
        let deadline = sent + self.options().timeout;
        if let Some(command_id) = self.repeated {
            let acked_below = command_id.sequence.saturating_sub(SESSION_WINDOW - 1).max(1);
            let again = self.submit_until(deadline, command_id, || acked_below, for_kv, &command);
            return Box::pin(again).await;
        }
        loop {
            let session = self.sessions.current();
            let ready = session.id.get().and_then(|id| Some((*id, session.try_ticket()?)));
            let (id, ticket) = if let Some(ready) = ready {
                ready
            } else {
                let ready = Box::pin(self.wait_for_ticket(&session, deadline)).await?;
                sent = Instant::now();
                ready
            };
            let command_id = CommandId { session: id, sequence: ticket.sequence() };
            let acked_below = || ticket.acked_below();
            match self.submit_until(deadline, command_id, acked_below, for_kv, &command).await {
                // The command was not applied under the expired session, so a new session is safe.
                Err(Error::Refused(Refusal::SessionExpired { .. })) => self.sessions.forget(id),
                outcome => {
                    if outcome.is_ok() {
                        session.note_use(sent);
                    }
                    return outcome;
                }
            }
        }
    }

    /// Closes the session that this client shares with its clones, if there is one. The next
    /// command opens a new session. Commands of the closed session can no longer be repeated.
    ///
    /// # Errors
    /// The session may still be open. It expires by itself.
    pub async fn close(&self) -> Result<(), Error> {
        let session = self.sessions.take();
        let Some(id) = session.id.get() else { return Ok(()) };
        let closing = renewal::change(&self.retrier, *id, SessionChange::Close, self.deadline());
        closing.await.map_err(FailedRequest::into_operation_error)
    }

    /// Reads from the state machine, linearizably.
    ///
    /// # Errors
    /// [`Error`]. A read changes nothing.
    pub async fn query(&self, query: Bytes) -> Result<Answer<Bytes>, Error> {
        self.query_of(false, query).await
    }

    pub(crate) async fn query_of(
        &self,
        for_kv: bool,
        query: Bytes,
    ) -> Result<Answer<Bytes>, Error> {
        check_size(for_kv, &query)?;
        let forward = self.options().forward;
        let request = Query { query, after_index: 0, forward, for_kv };
        let ask = |client: NodeClient, context| {
            let request = request.clone();
            async move { client.query(context, request).await }
        };
        let answer = self.retrier.retry(self.deadline(), ask).await;
        let answer = answer.map_err(FailedRequest::into_read_error)?;
        let result = answer_of(answer.outcome)?.unwrap_or_default();
        Ok(Answer { read_index: answer.read_index, result })
    }

    /// Returns committed entries from log index `from` on. Waits up to a second for an entry, so
    /// the list can be empty. Continue with `from` = [`WatchResponse::next`]. If `from` is 0,
    /// returns no entries: [`WatchResponse::next`] is then the index of the next new entry.
    ///
    /// # Errors
    /// [`Refusal::Compacted`]: the node that answered has deleted the entry at `from`, or `from` is
    /// from before a restore. If `from` is beyond the next index of the cluster, each node says so,
    /// and the call fails at its timeout.
    pub async fn watch(&self, from: u64) -> Result<WatchResponse, Error> {
        let hedging_delay = self.options().hedging_delay;
        let ask = |client: NodeClient, mut context: Context| async move {
            // Without new entries, the node answers before the client asks another node.
            context.deadline = context.deadline.min((Instant::now() + hedging_delay).into_std());
            let watching =
                timeout_at(context.deadline.into(), client.watch(context, Watch { from }));
            watching.await.unwrap_or(Err(RpcError::DeadlineExceeded))
        };
        let watched = self.retrier.retry(self.deadline(), ask).await;
        watched.map_err(FailedRequest::into_read_error)
    }

    /// Returns the status of the first node that answers.
    ///
    /// # Errors
    /// No node answers.
    pub async fn status(&self) -> Result<NodeStatus, Error> {
        let answer = self.retrier.retry(self.deadline(), ask_status).await;
        answer.map_err(FailedRequest::into_read_error)
    }

    /// Returns the status of every configured endpoint and of the other members that they know.
    /// Each node is asked once. The error says why a node did not answer.
    pub async fn status_of_all(&self) -> Vec<(Endpoint, Result<NodeStatus, String>)> {
        let statuses = self.ask_all().await.into_iter();
        statuses.map(|(endpoint, status)| (endpoint, status.map_err(|it| it.reason))).collect()
    }

    pub(crate) async fn ask_all(&self) -> Vec<Attempted<NodeStatus>> {
        // One node that hangs uses all the time of its round.
        let (end, hedging_delay) = (self.deadline(), self.options().hedging_delay);
        let deadline = || end.min(Instant::now() + hedging_delay);
        let named = self.options().endpoints.clone();
        let mut statuses = self.ask_each(named, deadline()).await;
        let learned = self.learn_members(&statuses, deadline()).await;
        statuses.extend(self.ask_each(learned, deadline()).await);
        statuses.sort_by(|(a, _), (b, _)| a.cmp(b));
        statuses.dedup_by(|(a, _), (b, _)| a == b);
        statuses
    }

    /// Asks every node, and returns the leader. If several nodes answer as the leader, returns the
    /// node with the highest term.
    pub async fn leader(&self) -> Option<(Endpoint, NodeStatus)> {
        let statuses = self.ask_all().await.into_iter();
        let answers = statuses.filter_map(|(endpoint, status)| Some((endpoint, status.ok()?)));
        answers.filter(|(_, status)| status.is_leader()).max_by_key(|(_, status)| status.term)
    }

    /// Returns the members with their state in gossip and their role in Raft, as seen by the first
    /// node that answers.
    ///
    /// # Errors
    /// No node answers.
    pub async fn members(&self) -> Result<Vec<MemberStatus>, Error> {
        let answer = self.retrier.retry(self.deadline(), ask_members).await;
        answer.map_err(FailedRequest::into_read_error)
    }

    /// Returns the log filter of the first node that answers. Sets it first if `filter` is given.
    ///
    /// # Errors
    /// No node answers, or the filter is not valid. [`Error::Undecided`]: the node may have set it.
    pub async fn log_filter(&self, filter: Option<String>) -> Result<LogFilter, Error> {
        let ask = |client: NodeClient, context| {
            let filter = filter.clone();
            async move { client.log_filter(context, filter).await.map(Ok::<_, !>) }
        };
        let deadline = self.deadline();
        let answer = if filter.is_none() {
            let answer = self.retrier.retry(deadline, ask).await;
            answer.map_err(FailedRequest::into_read_error)
        } else {
            // Not hedged: that could change the filter of two nodes.
            let answer = self.retrier.run(deadline, AttemptMode::Sequential(deadline), ask).await;
            answer.map_err(FailedRequest::into_operation_error)
        };
        let told = answer?;
        told.map_err(|reason| Refusal::LogFilter { reason }.into())
    }

    pub(crate) fn options(&self) -> &Options {
        &self.retrier.options
    }

    pub(crate) fn deadline(&self) -> Instant {
        Instant::now() + self.options().timeout
    }

    /// Waits until the session is open, and has room for a command. Also returns its id.
    async fn wait_for_ticket(
        &self,
        session: &Arc<Session>,
        deadline: Instant,
    ) -> Result<(u64, Ticket), Error> {
        let id = self.session_id(session, deadline).await?;
        // A command that is sent just before its deadline would only add to the load.
        let until = deadline - deadline.saturating_duration_since(Instant::now()) / 8;
        let ticket = timeout_at(until, session.ticket()).await;
        Ok((id, ticket.map_err(|_elapsed| Refusal::WindowFull)?))
    }

    async fn session_id(&self, session: &Arc<Session>, deadline: Instant) -> Result<u64, Error> {
        let opening = session.id.get_or_try_init(|| self.open(session, deadline));
        match timeout_at(deadline, opening).await {
            Ok(id) => id.copied(),
            // Another request of this client was opening the session. That request reports the
            // cause.
            Err(_elapsed) => {
                Err(Error::NoLeader { waited: self.options().timeout, tried: Tried::default() })
            }
        }
    }

    async fn open(&self, session: &Arc<Session>, deadline: Instant) -> Result<u64, Error> {
        let sent = Instant::now();
        let ttl = self.options().session_ttl.as_millis();
        let ttl_ms = u64::try_from(ttl).unwrap_or(u64::MAX);
        let request = OpenSession { forward: self.options().forward, ttl_ms };
        let ask = |client: NodeClient, context| async move {
            client.open_session(context, request).await
        };
        let opened = self.retrier.retry(deadline, ask).await;
        // The command itself was not sent yet, so it cannot have been applied.
        let opened = opened.map_err(FailedRequest::into_not_applied_error)?;
        session.note_use(sent);
        renewal::begin(
            session,
            &self.retrier,
            opened.session,
            Duration::from_millis(opened.ttl_ms),
        );
        Ok(opened.session)
    }

    async fn submit_until(
        &self,
        deadline: Instant,
        command_id: CommandId,
        acked_below: impl Fn() -> u64,
        for_kv: bool,
        command: &Bytes,
    ) -> Result<Receipt<Bytes>, Error> {
        let ask = |client: NodeClient, context| {
            let request = Submit {
                session: command_id.session,
                sequence: command_id.sequence,
                acked_below: acked_below(),
                command: command.clone(),
                forward: self.options().forward,
                for_kv,
            };
            async move { client.submit(context, request).await }
        };
        let submitted = self.retrier.retry(deadline, ask).await;
        let Submitted { index, outcome } = submitted.map_err(|failed| match self.repeated {
            Some(_) => failed.after_earlier_attempt().into_write_error(command_id),
            None => failed.into_write_error(command_id),
        })?;
        Ok(Receipt { command_id, index, result: answer_of(outcome)? })
    }

    async fn ask_each(
        &self,
        endpoints: Vec<Endpoint>,
        until: Instant,
    ) -> Vec<Attempted<NodeStatus>> {
        join_all(endpoints.into_iter().map(|it| self.retrier.attempt(it, until, ask_status))).await
    }

    /// Returns the addresses of members that were not asked yet.
    async fn learn_members(
        &self,
        asked: &[Attempted<NodeStatus>],
        deadline: Instant,
    ) -> Vec<Endpoint> {
        let Some((alive, _)) = asked.iter().find(|(_, outcome)| outcome.is_ok()) else {
            return Vec::new();
        };
        let (_, members) = self.retrier.attempt(alive.clone(), deadline, ask_members).await;
        let answers = || asked.iter().filter_map(|(_, outcome)| outcome.as_ref().ok());
        members
            .unwrap_or_default()
            .into_iter()
            .filter(|member| answers().all(|status| status.id != member.id))
            .filter(MemberStatus::is_current)
            .filter_map(|member| member.raft_address.parse().ok())
            .filter(|endpoint| !asked.iter().any(|(asked, _)| asked == endpoint))
            .collect()
    }
}

async fn ask_status(
    client: NodeClient,
    context: Context,
) -> Result<Result<NodeStatus, !>, RpcError> {
    client.status(context).await.map(Ok)
}

pub(crate) async fn ask_members(
    client: NodeClient,
    context: Context,
) -> Result<Result<Vec<MemberStatus>, !>, RpcError> {
    client.members(context).await.map(Ok)
}

/// Returns the answer of the state machine; `None` if it is no longer kept.
pub(crate) fn answer_of(outcome: Outcome) -> Result<Option<Bytes>, Refusal> {
    match outcome {
        Outcome::Done(result) => Ok(Some(result)),
        Outcome::Refused(reason) => Err(Refusal::Machine(reason)),
        Outcome::AlreadyApplied => Ok(None),
    }
}

/// Refuses requests that every node would refuse.
pub(crate) fn check_size(for_kv: bool, bytes: &Bytes) -> Result<(), Refusal> {
    let limit = if for_kv { protocol::kv::command::MAX_REQUEST_BYTES } else { MAX_COMMAND_BYTES };
    if bytes.len() <= limit {
        return Ok(());
    }
    Err(Refusal::TooLarge { bytes: bytes.len() as u64, limit: limit as u64 })
}
