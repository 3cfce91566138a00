//! Commands and reads. They go to the first stage of the leader. A node that is not the leader
//! forwards them, and waits for a new leader during an election.

use std::time::{Duration, Instant};

use bytes::Bytes;
use protocol::client::{
    Answer, ChangeSession, LeaderHint, MAX_COMMAND_BYTES, OpenSession, Query, QueryError,
    SessionChange, Submit, SubmitError, Submitted,
};
use protocol::kv;
use protocol::kv::command::MAX_REQUEST_BYTES;
use protocol::level::FLOOR;
use protocol::machine::KV_TYPE;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{oneshot, watch};
use tokio::time::{sleep, sleep_until, timeout, timeout_at};

use super::ClientServer;
use crate::command::{Command, Kind};
use crate::consensus::NodeId;
use crate::in_ticks;
use crate::intake::Place;
use crate::observe::counters::Ticket;
use crate::peer::forward::{Failure, ForwardItem, Forwarded};
use crate::peer::later::Later;
use crate::peer::peer_contract::{Forward, ForwardResponse};
use crate::pipeline::digest_commits::CommitsStatus;
use crate::pipeline::digest_entries::{EntriesEvent, MAX_WAITING_CALLERS, Submission};
use crate::pipeline::machine_link::KnownMachine;
use crate::pipeline::{QueryOutcome, Reply, StageError, SubmitOutcome};

/// The leader's own timeout error may arrive this long after the deadline.
const LEADER_ANSWER_MARGIN: Duration = Duration::from_millis(100);
/// Pause before the next question to a leader that is transferring leadership.
const TRANSFER_PAUSE: Duration = Duration::from_millis(10);
/// Pause of a request that has met a full queue or backlog.
const BUSY_PAUSE: Duration = Duration::from_millis(20);

impl ClientServer {
    /// Opens a session. The log index of the entry determines the session id.
    pub(crate) async fn open_session_until(
        &self,
        due: Instant,
        nonce: u64,
        request: OpenSession,
    ) -> Result<Submitted, SubmitError> {
        if self.is_busy() {
            return Err(SubmitError::Busy);
        }
        let turn = timeout_at(due.into(), self.shared.session_openings.acquire()).await;
        let _turn = turn.map_err(|_elapsed| SubmitError::Busy)?;
        let ttl_ms = request.ttl_ms;
        let command = without_session(Command::ttl_body(ttl_ms));
        let opening = Submit { session: nonce, forward: request.forward, ..command };
        let forward = || Forward::OpenSession { nonce, ttl_ms };
        self.submit_or_forward(due, Kind::OpenSession, &opening, forward).await
    }

    /// Renews or closes a session.
    pub(crate) async fn change_session_until(
        &self,
        due: Instant,
        request: ChangeSession,
    ) -> Result<Submitted, SubmitError> {
        let ChangeSession { session, change, forward } = request;
        let kind = match change {
            SessionChange::Renew => Kind::RenewSession,
            SessionChange::Close => Kind::CloseSession,
        };
        let changing = Submit { session, forward, ..without_session(Bytes::new()) };
        self.submit_or_forward(due, kind, &changing, || Forward::ChangeSession(request)).await
    }

    pub(crate) async fn submit_until(
        &self,
        due: Instant,
        request: Submit,
    ) -> Result<Submitted, SubmitError> {
        let too_large = |(bytes, limit)| SubmitError::TooLarge { bytes, limit };
        self.check_size(&request.command, MAX_REQUEST_BYTES).map_err(too_large)?;
        self.check_type(request.for_kv, |reason| SubmitError::Refused { reason })?;
        if request.command.len() > MAX_COMMAND_BYTES {
            // Only the key-value store takes such a command.
            Box::pin(self.wait_for_type(due)).await;
        }
        self.check_size(&request.command, MAX_COMMAND_BYTES).map_err(too_large)?;
        let _place = match self.try_enter(&request.command) {
            Some(place) => Some(place),
            None if is_keep_alive(&request.command) => None,
            None => Box::pin(self.enter(due, &request)).await?,
        };
        let forward = || match self.signature() {
            Some(caller) => Later::Submit(caller, request.clone()).into_forward(),
            None => Forward::Submit(request.clone()),
        };
        self.submit_or_forward(due, Kind::Apply, &request, forward).await
    }

    /// Returns a place for a command, unless it must wait.
    pub(crate) fn try_enter(&self, command: &Bytes) -> Option<Place> {
        if self.backlog.is_full() { None } else { self.lane.try_enter(command.len()) }
    }

    /// Waits for a place. A command that would get it just before its deadline is refused: its client
    /// would be gone before the result.
    async fn enter(&self, due: Instant, request: &Submit) -> Result<Option<Place>, SubmitError> {
        if self.lane.is_overrun() {
            return Err(SubmitError::Busy);
        }
        let _waits = self.shared.reports.requests_waiting.issue();
        let patience = due.saturating_duration_since(Instant::now()) * 7 / 8;
        // Otherwise the results for a client that does not read would fill the memory.
        let has_read = async {
            while self.backlog.is_full() {
                sleep(BUSY_PAUSE).await;
            }
        };
        let (mut leader, ours) = (self.shared.leader.clone(), Some(self.shared.node.id));
        tokio::select! {
            biased;
            // Its refusal needs no place. The old and the new leader could wait for each other's.
            _ = leader.wait_for(|leader| *leader != ours), if !request.forward => Ok(None),
            place = timeout(patience, self.lane.enter(request.command.len(), has_read)) => {
                place.map(Some).map_err(|_elapsed| SubmitError::Busy)
            }
        }
    }

    /// Pauses a request that has met a full queue or backlog. Returns whether to try again.
    pub(super) async fn waits_for_room(&self, due: Instant) -> bool {
        while Instant::now() + 2 * BUSY_PAUSE < due && !self.is_busy() {
            Box::pin(sleep(BUSY_PAUSE)).await;
            if !self.backlog.is_full() {
                return true;
            }
        }
        false
    }

    pub(crate) async fn query_until(
        &self,
        due: Instant,
        request: Query,
    ) -> Result<Answer, QueryError> {
        let _waits = self.admit_query(&request.query, request.for_kv)?;
        let mut search = LeaderSearch::new(self, due);
        // Time for a former leader to report an error of its state machine. The query may have
        // broken that state machine, so the next leader must not get the query.
        let grace = self.shared.election_timeout;
        loop {
            let leader = match self.read(due, &request.query).await {
                Ok(answer) => return Ok(answer),
                Err(StageError::NotLeader { leader }) => leader,
                Err(StageError::NotReady) => return Err(QueryError::Busy),
                Err(StageError::Final(error)) => return Err(error),
            };
            if !request.forward {
                return Err(QueryError::NotLeader { hint: self.hint(leader) });
            }
            let forward = Forward::Query(request.clone());
            match Box::pin(self.ask_leader(&mut search, leader, grace, forward)).await? {
                Attempt::Answered(ForwardResponse::Query(answer)) => return self.hold(answer?),
                Attempt::Answered(_) => return Err(Failure::invalid_answer().into()),
                // A read changes nothing, so it can be repeated.
                Attempt::Refused | Attempt::Unanswered => {}
            }
        }
    }

    /// Checks a read, and counts it as waiting.
    pub(crate) fn admit_query(&self, query: &Bytes, for_kv: bool) -> Result<Ticket, QueryError> {
        self.check_size(query, MAX_COMMAND_BYTES)
            .map_err(|(bytes, limit)| QueryError::TooLarge { bytes, limit })?;
        self.check_type(for_kv, |reason| QueryError::Refused { reason })?;
        self.check_request(query)?;
        let waits = self.shared.reports.requests_waiting.issue();
        if self.is_busy() { Err(QueryError::Busy) } else { Ok(waits) }
    }

    /// Counts an answer of the leader in the backlog until it is sent to the client. The second
    /// stage counts the reads that this node answers itself.
    fn hold(&self, Answer { read_index, outcome }: Answer) -> Result<Answer, QueryError> {
        let outcome = self.backlog.hold_outcome(outcome).ok_or(QueryError::Busy)?;
        Ok(Answer { read_index, outcome })
    }

    /// Submits a command to the first stage, and waits for its outcome.
    pub(super) async fn submit_locally(
        &self,
        due: Instant,
        kind: Kind,
        request: Submit,
    ) -> SubmitOutcome {
        if kind == Kind::Apply {
            self.wait_for_record(due, &request.command).await?;
        }
        let leads = *self.shared.leader.borrow() == Some(self.shared.node.id);
        if kind == Kind::Apply
            && leads
            && let Some(machine) = self.validator(&request.command)?
        {
            let command = request.command.clone();
            Box::pin(async move { machine.validate(command).await }).await?;
        }
        // A leader takes no entry before it has raised the level, and no event before results begin. Nobody else would send
        // the entry of an operator again.
        let patience = due.min(Instant::now() + 2 * self.shared.election_timeout);
        loop {
            let left = due.saturating_duration_since(Instant::now());
            let outcome = match self.propose(left, kind, request.clone()) {
                Ok(outcome) => outcome.await.map_err(|_gone| stopping())?,
                Err(refused) => Err(refused),
            };
            let is_of_operator = matches!(kind, Kind::Event | Kind::Quarantine | Kind::Resume);
            let is_early = is_of_operator && matches!(outcome, Err(StageError::NotReady));
            if is_early && Instant::now() < patience {
                sleep(self.shared.tick).await;
                continue;
            }
            let is_full = matches!(outcome, Err(StageError::Final(SubmitError::Busy)));
            if !(is_full && kind == Kind::Apply && self.waits_for_room(due).await) {
                return outcome;
            }
        }
    }

    /// Queues a command that has passed all checks.
    pub(crate) fn propose(
        &self,
        timeout: Duration,
        kind: Kind,
        request: Submit,
    ) -> Result<oneshot::Receiver<SubmitOutcome>, StageError<SubmitError>> {
        let (reply, outcome) = oneshot::channel();
        let submission = Submission {
            kind,
            session: request.session,
            sequence: request.sequence,
            acked_below: request.acked_below,
            body: request.command,
            caller: self.signature().filter(|_| matches!(kind, Kind::Apply | Kind::Event)),
            timeout_ticks: in_ticks(timeout, self.shared.tick),
            reply,
        };
        self.queue(EntriesEvent::Submit(submission), SubmitError::Busy).map(|()| outcome)
    }

    /// Returns the state machine of this leader, if it must check the command first.
    fn validator(
        &self,
        command: &Bytes,
    ) -> Result<Option<Box<KnownMachine>>, StageError<SubmitError>> {
        let machine = self.shared.machine.borrow();
        if machine.is_of_another_type(&self.shared.commits.borrow().cluster_machine) {
            // The leadership moves to another node within about a second.
            return Err(StageError::NotReady);
        }
        Ok(machine.validates(command).then(|| Box::new(machine.clone())))
    }

    /// Holds a request that uses the index of a key, until all nodes agree on the indexes.
    async fn wait_for_record<E>(&self, due: Instant, request: &Bytes) -> Result<(), StageError<E>> {
        let shared = &self.shared;
        if !needs_record(request, &shared.machine.borrow(), &shared.commits.borrow()) {
            return Ok(());
        }
        let leader = *shared.leader.borrow();
        if leader != Some(shared.node.id) {
            // Not left to the first stage: it may lead by the time it gets the request.
            return Err(StageError::NotLeader { leader });
        }
        let recorded = async {
            let mut commits = shared.commits.clone();
            commits.wait_for(|status| !status.cluster_machine.is_empty()).await.is_ok()
        };
        let is_recorded = Box::pin(timeout_at(due.into(), recorded)).await == Ok(true);
        is_recorded.then_some(()).ok_or(StageError::NotReady)
    }

    /// A new cluster needs a moment to learn the type of its state machine. The caller decides what to do if it takes longer.
    pub(crate) async fn wait_for_type(&self, due: Instant) {
        let until = due.min(Instant::now() + 2 * self.shared.election_timeout);
        let mut commits = self.shared.commits.clone();
        let recorded = commits.wait_for(|status| !status.cluster_machine.is_empty());
        drop(timeout_at(until.into(), recorded).await);
    }

    /// Returns why the leader takes no command.
    fn not_ready(&self) -> SubmitError {
        let has_started = self.shared.machine.borrow().name.is_some();
        let commits = self.shared.commits.borrow();
        if commits.poison.is_some() {
            let reason =
                format!("the program must first get past an earlier command: {}", commits.machine);
            SubmitError::Refused { reason }
        } else if !commits.is_attached() && (!has_started || commits.cluster_machine.is_empty()) {
            SubmitError::not_started(&commits.machine)
        } else {
            SubmitError::Busy
        }
    }

    /// Returns the size and its limit, if a command or query is too long. `if_unknown` is the limit while the
    /// type of the state machine is not known.
    fn check_size(&self, bytes: &Bytes, if_unknown: usize) -> Result<(), (u64, u64)> {
        if bytes.len() <= MAX_COMMAND_BYTES {
            return Ok(());
        }
        let (machine, commits) = (self.shared.machine.borrow(), self.shared.commits.borrow());
        let recorded = Some(&*commits.cluster_machine).filter(|name| !name.is_empty());
        let of_type = |name| if name == KV_TYPE { MAX_REQUEST_BYTES } else { MAX_COMMAND_BYTES };
        let limit = recorded.or(machine.name.as_deref()).map_or(if_unknown, of_type);
        if bytes.len() > limit { Err((bytes.len() as u64, limit as u64)) } else { Ok(()) }
    }

    /// Refuses requests for the key-value store if the cluster runs another state machine.
    fn check_type<E>(&self, for_kv: bool, refused: impl FnOnce(String) -> E) -> Result<(), E> {
        let machine = self.shared.machine.borrow();
        machine.check_type(for_kv, &self.shared.commits.borrow().cluster_machine).map_err(refused)
    }

    /// Applies a command through this node or the leader, and returns its outcome.
    ///
    /// A leader that loses leadership before it answers may never answer. A command of a session is
    /// then also sent to the new leader, and still takes effect only once. For any other command,
    /// the old leader has an election timeout to answer. It does answer if it transferred
    /// leadership.
    async fn submit_or_forward(
        &self,
        due: Instant,
        kind: Kind,
        request: &Submit,
        forward: impl Fn() -> Forward,
    ) -> Result<Submitted, SubmitError> {
        let _waits = self.shared.reports.requests_waiting.issue();
        if self.is_busy() {
            return Err(SubmitError::Busy);
        }
        let mut search = LeaderSearch::new(self, due);
        let is_opening = || may_open(&self.shared.machine.borrow(), &self.shared.commits.borrow());
        let mut earlier_attempt_open = false;
        let is_repeatable = is_repeatable(request);
        let grace = if is_repeatable { Duration::ZERO } else { self.shared.election_timeout };
        let error = loop {
            let leader = match self.submit_locally(due, kind, request.clone()).await {
                Ok((index, outcome)) => return Ok(Submitted { index: index.0, outcome }),
                Err(StageError::NotLeader { leader }) => leader,
                Err(StageError::NotReady) if Box::pin(search.pause()).await => continue,
                Err(StageError::NotReady) if Instant::now() < due && is_opening() => {
                    Box::pin(sleep(TRANSFER_PAUSE)).await;
                    continue;
                }
                Err(StageError::NotReady) => break self.not_ready(),
                Err(StageError::Final(error)) => break error,
            };
            if !request.forward {
                break SubmitError::NotLeader { hint: self.hint(leader) };
            }
            match Box::pin(self.ask_leader(&mut search, leader, grace, forward())).await {
                Ok(Attempt::Answered(ForwardResponse::Submit(Ok(done)))) => return Ok(done),
                Ok(Attempt::Answered(ForwardResponse::Submit(Err(error)))) => break error,
                Ok(Attempt::Answered(_)) => break Failure::invalid_answer().into(),
                Ok(Attempt::Refused) => {}
                Ok(Attempt::Unanswered) if is_repeatable => earlier_attempt_open = true,
                Ok(Attempt::Unanswered) => break unknown("the leader changed before it answered"),
                Err(failure) => break failure.into(),
            }
        };
        Err(with_earlier_attempt(earlier_attempt_open, error))
    }

    /// Forwards a request. If it reaches no leader, waits until another one is known.
    async fn ask_leader(
        &self,
        search: &mut LeaderSearch<'_>,
        leader: Option<NodeId>,
        grace: Duration,
        request: Forward,
    ) -> Result<Attempt, Failure> {
        let (item, answer) = ForwardItem::new(request, search.due);
        let hint = if self.forward_to(leader, item) {
            match self.answer_of_leader(leader, grace, search.due, answer).await {
                None => return Ok(Attempt::Unanswered),
                Some(
                    Err(Failure::NotLeader(hint))
                    | Ok(
                        ForwardResponse::Submit(Err(SubmitError::NotLeader { hint }))
                        | ForwardResponse::Query(Err(QueryError::NotLeader { hint })),
                    ),
                ) => hint,
                Some(answer) => return answer.map(Attempt::Answered),
            }
        } else {
            None
        };
        if search.finds_other_than(leader).await {
            return Ok(Attempt::Refused);
        }
        Err(Failure::NotLeader(hint.or_else(|| self.hint(leader))))
    }

    /// Waits for the answer of a leader, which may be frozen or unreachable. Returns `None` when
    /// another leader has been known for `grace`. Fails shortly after `due`: the leader itself reports
    /// a timeout at `due`.
    async fn answer_of_leader(
        &self,
        leader: Option<NodeId>,
        grace: Duration,
        due: Instant,
        answer: impl Future<Output = Forwarded>,
    ) -> Option<Forwarded> {
        let mut known = self.shared.leader.clone();
        let leader_changed = async {
            let another = known.wait_for(|known| known.is_some() && *known != leader);
            let found = another.await.is_ok();
            if !grace.is_zero() {
                sleep(grace).await;
            }
            found
        };
        tokio::select! {
            biased;
            answer = answer => Some(answer),
            true = leader_changed => None,
            () = sleep_until((due + LEADER_ANSWER_MARGIN).into()) => {
                Some(Err(Failure::lost("the leader did not answer in time")))
            }
        }
    }

    /// Returns whether too many requests are in progress at this node.
    pub(crate) fn is_busy(&self) -> bool {
        let waiting = self.shared.reports.requests_waiting.outstanding();
        waiting > MAX_WAITING_CALLERS + self.shared.reports.intake.waiting()
    }

    fn read(&self, due: Instant, query: &Bytes) -> impl Future<Output = QueryOutcome> {
        self.ask_stage(due, query, move |reply| {
            let (timeout_ticks, backlog) = (self.timeout_ticks(due), self.backlog.clone());
            EntriesEvent::Query { query: query.clone(), timeout_ticks, backlog, reply }
        })
    }

    /// Gives the first stage the event for a query, and waits for its outcome.
    pub(super) async fn ask_stage(
        &self,
        due: Instant,
        query: &Bytes,
        event: impl FnOnce(Reply<QueryOutcome>) -> EntriesEvent,
    ) -> QueryOutcome {
        self.wait_for_record(due, query).await?;
        let (reply, outcome) = oneshot::channel();
        self.queue(event(reply), QueryError::Busy)?;
        let stopped = || QueryError::Unavailable { reason: "this node is stopping".to_owned() };
        outcome.await.map_err(|_gone| stopped())?
    }

    /// Queues an event for the first stage. Fails with `busy` if the queue is full.
    pub(crate) fn queue<E>(&self, event: EntriesEvent, busy: E) -> Result<(), StageError<E>> {
        self.shared.inbox.try_send(event).map_err(|error| not_queued(&error, busy))
    }

    /// Queues a request for another node. Returns false if there is no connection, or its queue is
    /// full.
    pub(crate) fn forward_to(&self, leader: Option<NodeId>, item: ForwardItem) -> bool {
        let Some(leader) = leader.filter(|leader| *leader != self.shared.node.id) else {
            return false;
        };
        let routes = self.shared.routes.borrow();
        routes.get(&leader).is_some_and(|route| route.forwards.try_send(item).is_ok())
    }

    /// Returns the leader with its address, if both are known.
    pub(crate) fn hint(&self, leader: Option<NodeId>) -> Option<LeaderHint> {
        let leader = leader?;
        let address = if leader == self.shared.node.id {
            self.shared.node.raft_address.clone()
        } else {
            self.shared.routes.borrow().get(&leader)?.address.clone()
        };
        Some(LeaderHint { node: leader.0, address })
    }

    pub(crate) fn timeout_ticks(&self, due: Instant) -> u64 {
        in_ticks(due.saturating_duration_since(Instant::now()), self.shared.tick)
    }
}

fn not_queued<T, E>(error: &TrySendError<T>, busy: E) -> StageError<E> {
    match error {
        TrySendError::Full(_) => StageError::Final(busy),
        TrySendError::Closed(_) => StageError::NotLeader { leader: None },
    }
}

/// What became of a forwarded request.
enum Attempt {
    Answered(ForwardResponse),
    /// It was not executed, and another leader is known now.
    Refused,
    /// It may have been executed, and another leader is known now.
    Unanswered,
}

/// Waits for a leader as long as an election may take, so that requests do not fail during an
/// election.
struct LeaderSearch<'a> {
    leader: &'a watch::Receiver<Option<NodeId>>,
    due: Instant,
    timeout: Duration,
    /// Set at the first wait.
    until: Option<Instant>,
}

impl<'a> LeaderSearch<'a> {
    fn new(server: &'a ClientServer, due: Instant) -> Self {
        let (leader, timeout) = (&server.shared.leader, server.shared.election_timeout);
        Self { leader, due, timeout, until: None }
    }

    /// Returns whether a leader other than `tried` is known in time.
    async fn finds_other_than(&mut self, tried: Option<NodeId>) -> bool {
        // This node is still the known leader, but it is stopping.
        if tried.is_none() && self.leader.borrow().is_some() && !self.pause().await {
            return false;
        }
        let (until, mut leader) = (self.until(), self.leader.clone());
        let another = leader.wait_for(|known| known.is_some() && *known != tried);
        timeout_at(until.into(), another).await.is_ok_and(|found| found.is_ok())
    }

    async fn pause(&mut self) -> bool {
        let has_time = Instant::now() < self.until();
        if has_time {
            sleep(TRANSFER_PAUSE).await;
        }
        has_time
    }

    fn until(&mut self) -> Instant {
        let latest = self.due.min(Instant::now() + self.timeout);
        *self.until.get_or_insert(latest)
    }
}

/// Returns a request for any state machine, which is not forwarded.
pub(crate) fn without_session(command: Bytes) -> Submit {
    Submit { session: 0, sequence: 0, acked_below: 0, command, forward: false, for_kv: false }
}

/// Returns a request of etcd's API as a command or query of the key-value store.
pub(crate) fn encode(request: protocol::etcd::Request) -> Bytes {
    kv::command::Command::Etcd(request.into())
        .encode()
        .expect("only the store checks such a command")
}

/// Returns whether this command or query uses indexes of keys, and the log has no record of the type.
fn needs_record(request: &Bytes, machine: &KnownMachine, status: &CommitsStatus) -> bool {
    use protocol::kv::command::Command::{self, Check, Etcd, Expire, Gets, List, Transaction};
    status.cluster_machine.is_empty()
        && machine.check_type(true, "").is_ok()
        && matches!(
            Command::decode(request),
            Ok(Gets { .. } | List(_) | Check { .. } | Transaction(_) | Expire { .. } | Etcd(_))
        )
}

/// Whether the leader may be about to take its first command: it raises the level, its program starts, or results begin.
fn may_open(machine: &KnownMachine, status: &CommitsStatus) -> bool {
    let is_early = status.level < FLOOR || machine.name.is_none() || machine.can.has_tables;
    is_early && status.poison.is_none()
}

/// A lease must not end because its node has much to do.
fn is_keep_alive(command: &Bytes) -> bool {
    use protocol::etcd::Request::KeepAlive;
    const LONGEST_BYTES: usize = 32;
    command.len() <= LONGEST_BYTES
        && matches!(kv::command::Command::decode(command), Ok(kv::command::Command::Etcd(it)) if matches!(*it, KeepAlive(_)))
}

/// Returns whether a command can be sent twice. The session makes it take effect once. To open,
/// renew or close a session twice is harmless.
fn is_repeatable(request: &Submit) -> bool {
    request.session != 0
}

/// Corrects the error of a repeated command. If an earlier attempt may still be applied, the
/// outcome is unknown, even if this attempt was refused.
fn with_earlier_attempt(earlier_attempt_open: bool, error: SubmitError) -> SubmitError {
    let is_open =
        matches!(error, SubmitError::CommittedNotApplied { .. } | SubmitError::Unknown { .. });
    if is_open || !earlier_attempt_open {
        return error;
    }
    unknown(&format!("the leader changed before it answered; answer of the new leader: {error}"))
}

/// The first stage has ended before it answered.
pub(crate) fn stopping() -> SubmitError {
    unknown("this node is stopping")
}

fn unknown(reason: &str) -> SubmitError {
    SubmitError::Unknown { reason: reason.to_owned() }
}
