//! Connection to the state machine: attaches, sends calls, and reconnects.
//!
//! `digest_commits` makes all decisions.

mod absence;
mod known;
pub mod notices;
mod orders;
mod ping;
mod restore;
pub mod versions;

use std::fmt::Display;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesOrdered, FuturesUnordered, StreamExt};
use futures_util::{FutureExt, future::poll_immediate};
use protocol::compat::{MachineRequest, MachineState};
use protocol::internal::queues::Queues;
use protocol::machine::calls::{self, ApplyAnswer, Description};
use protocol::machine::failure::{ENDED, STARTING};
use protocol::machine::queries::{Answers, Queries};
use protocol::machine::{
    self as contract, AccessError, Apply, ApplyError, Attach, AttachError, CONTRACT_VERSION,
    CommandResult, Discard, Query, StateMachineServiceClient,
};
use protocol::wire::{ConnectError, Connection, Endpoint, MAX_DEADLINE};
use tarpc::client::RpcError;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout};

pub use self::known::KnownMachine;
pub(crate) use self::ping::while_alive;
pub use self::restore::{SnapshotPieces, SnapshotSource, SourceError};

use crate::backoff::Backoff;
use crate::consensus::{Index, LogId, NodeId, Term};
use crate::deadline;
use crate::pipeline::digest_commits::{Detail, LinkCall, LinkEvent, MachineEvent, MachineTask};

/// After a program has not started for this long, its tables may go on without it.
const PROGRAM_WAIT: Duration = Duration::from_secs(1);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause between two attempts to connect. Short, because the state machine runs on this computer.
const CONNECT_PAUSE: Duration = Duration::from_millis(50);
/// Timeout of a batch. After it, the link reconnects.
const APPLY_TIMEOUT: Duration = Duration::from_secs(30);
const QUERY_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause after a refusal by the state machine or by this node: an operator must act.
const REFUSED_PAUSE: Duration = Duration::from_secs(5);
/// The processes of a node start together. For this time, a missing one is not worth a warning.
const START_WAIT: Duration = Duration::from_secs(2);

/// Identity of this node, for the state machine.
#[derive(Clone, Copy, Debug)]
pub struct RaftIdentity {
    /// Cluster of this node.
    pub cluster: u128,
    /// Id of this node.
    pub node: NodeId,
    /// Number of this start of `raft`.
    pub boot: u64,
}

/// Why the link is down.
#[derive(Debug)]
enum Down {
    /// The state machine accepts no connection.
    Unreachable(String),
    /// Temporary: retry soon.
    Broken(String),
    /// The program behind the state machine ended. The next `attach` returns the cause.
    Ended,
    /// The program does not run.
    NotRunning { reason: String, poison: Option<Index> },
    /// The state machine or this node refused. An operator must act.
    Refused(String),
    /// `digest_commits` has stopped, because the process ends.
    Closed,
}

impl Down {
    fn is_switch(&self) -> bool {
        matches!(self, Self::Refused(reason) if MachineState::of(reason) == MachineState::Switching)
    }
}

/// A call that was sent to the state machine.
type Call = BoxFuture<'static, CallResult>;

type CallResult = Result<LinkEvent, Down>;

/// Runs until `events` or `calls` is closed. Restores a state machine that is behind the log from
/// `snapshots`. Publishes in `known` what the state machine reports about itself.
pub(crate) async fn serve(
    endpoint: Endpoint,
    identity: RaftIdentity,
    snapshots: Arc<dyn SnapshotSource>,
    known: watch::Sender<KnownMachine>,
    events: mpsc::Sender<LinkEvent>,
    calls: mpsc::Receiver<LinkCall>,
) {
    let backoff = Backoff::new(Duration::from_millis(20), Duration::from_secs(1));
    let mut switch_backoff = Backoff::new(Duration::from_millis(5), Duration::from_secs(1));
    let mut link = Link {
        endpoint,
        identity,
        snapshots,
        known,
        events,
        calls,
        backoff,
        was_refused: false,
        has_worked: false,
        failure: None,
        fails_since: None,
    };
    let (mut last_reason, mut has_ended) = (String::new(), false);
    let mut quiet_until = Some(Instant::now() + START_WAIT);
    for attachment in 1.. {
        let Err(down) = link.run_connection(attachment).await;
        quiet_until
            .take_if(|until| *until <= Instant::now() || !matches!(down, Down::Unreachable(_)));
        let down = link.with_panic(down);
        if std::mem::take(&mut link.has_worked) {
            switch_backoff.reset();
        }
        let had_ended = std::mem::replace(&mut has_ended, matches!(down, Down::Ended));
        link.was_refused = matches!(down, Down::Refused(_));
        let mut poison = None;
        let is_switch = down.is_switch();
        let (reason, pause) = match down {
            Down::Unreachable(reason) => (reason, CONNECT_PAUSE),
            Down::Broken(reason) => (reason, link.backoff.next()),
            Down::Ended if had_ended => (ENDED.to_owned(), link.backoff.next()),
            Down::Ended => (ENDED.to_owned(), Duration::ZERO),
            Down::NotRunning { reason, poison: entry } => {
                poison = entry;
                (reason, link.backoff.next())
            }
            // The next `attach` starts the other version, once `state-machine` has heard of it.
            Down::Refused(reason) if is_switch => (reason, switch_backoff.next()),
            Down::Refused(reason) => (reason, REFUSED_PAUSE),
            Down::Closed => return,
        };
        // Logged only once for each reason, because it may last for days.
        if reason != last_reason && !pause.is_zero() && !is_switch && quiet_until.is_none() {
            tracing::warn!(endpoint = %link.endpoint, reason, "state machine detached; retrying");
            last_reason.clone_from(&reason);
        }
        if link.send(MachineEvent::Detached { reason, poison }).await.is_err() {
            return;
        }
        tokio::time::sleep(pause).await;
    }
}

struct Link {
    endpoint: Endpoint,
    identity: RaftIdentity,
    snapshots: Arc<dyn SnapshotSource>,
    known: watch::Sender<KnownMachine>,
    events: mpsc::Sender<LinkEvent>,
    calls: mpsc::Receiver<LinkCall>,
    backoff: Backoff,
    /// The last connection ended with a refusal, which will probably be repeated.
    was_refused: bool,
    /// A call has succeeded on the last connection.
    has_worked: bool,
    /// Why the program last failed, and the entry that breaks it. `None` once it is attached.
    failure: Option<(String, Option<Index>)>,
    /// When the program first failed to start. `None` once it has started.
    fails_since: Option<Instant>,
}

impl Link {
    async fn send(&self, event: impl Into<LinkEvent>) -> Result<(), Down> {
        self.events.send(event.into()).await.map_err(|_closed| Down::Closed)
    }

    /// Remembers a failure. A panic ends the process, so it also explains the lost connections.
    fn with_panic(&mut self, down: Down) -> Down {
        match (&down, &self.failure) {
            (Down::NotRunning { reason, poison }, _) => {
                self.failure = Some((reason.clone(), *poison));
                self.fails_since.get_or_insert_with(Instant::now);
            }
            (Down::Unreachable(_) | Down::Broken(_), Some((reason, poison)))
                if MachineState::of(reason) == MachineState::Panicked =>
            {
                return Down::NotRunning { reason: reason.clone(), poison: *poison };
            }
            // If a call hangs, the next `attach` waits behind it. That is no slow start.
            (Down::Broken(reason), _) => self.failure = Some((reason.clone(), None)),
            _ => self.failure = None,
        }
        down
    }

    /// Uses one connection until it ends.
    async fn run_connection(&mut self, attachment: u64) -> Result<!, Down> {
        let mut may_keep_tables = false;
        // The other calls are for an earlier connection.
        while let Ok(call) = self.calls.try_recv() {
            may_keep_tables |= matches!(call, LinkCall::KeepTables);
        }
        let has_waited = self.fails_since.is_some_and(|since| since.elapsed() >= PROGRAM_WAIT);
        let connection = self.attach(attachment, may_keep_tables && has_waited).await?;
        self.failure = None;
        if self.known.borrow().lacks_program.is_none() {
            self.fails_since = None;
        }
        let pings = report_pings(connection.client.clone(), self.events.clone());
        let can = self.known.borrow().can;
        let attempts = orders::report_attempts(connection.client.clone(), can, self.events.clone());
        tokio::select! {
            ended = self.run_calls(attachment, connection) => ended,
            ended = attempts => ended,
            ended = pings => ended,
        }
    }

    async fn attach(
        &self,
        attachment: u64,
        keeps_tables: bool,
    ) -> Result<Connection<StateMachineServiceClient>, Down> {
        let RaftIdentity { cluster, node, boot } = self.identity;
        let connecting = contract::connect(&self.endpoint, cluster, node.0, boot, CONNECT_TIMEOUT);
        let connection = match connecting.await {
            Ok(connection) => connection,
            Err(ConnectError::Io { source, .. }) => {
                return Err(Down::Unreachable(absence::explain(&self.endpoint, &source).await));
            }
            Err(error @ ConnectError::Hello { .. }) => {
                return Err(Down::Broken(format!("cannot connect to {error}")));
            }
        };
        if keeps_tables {
            orders::keep_tables(&connection.client, boot).await?;
        }
        let attach = Attach { contract: CONTRACT_VERSION, cluster, node: node.0, boot };
        let info = match self.ask_to_attach(&connection.client, attach).await? {
            Ok(Ok(info)) => info,
            Ok(Err(AttachError::Access(busy))) => {
                return Err(Down::Broken(format!("cannot attach: {busy}")));
            }
            Ok(Err(AttachError::NotRunning { reason, poison })) => {
                return Err(Down::NotRunning { reason, poison: poison.map(Index) });
            }
            Ok(Err(refused)) => return Err(Down::Refused(refused.to_string())),
            Err(error) => return Err(Down::Broken(format!("cannot attach: {error}"))),
        };
        let known = describe(&connection.client, &info, boot).await?;
        let applied = LogId::new(Term(info.applied_term), Index(info.applied_index));
        if !self.was_refused {
            tracing::info!(
                endpoint = %self.endpoint,
                machine = info.name,
                version = info.version,
                applied = applied.index.0,
                "state machine attached"
            );
        }
        let (surroundings, is_durable) = (Arc::clone(&known.surroundings), known.is_durable);
        let detail = Detail::Machine {
            surroundings,
            is_durable,
            lacks_program: known.lacks_program.clone(),
            not_admitted: known.not_admitted.clone(),
        };
        self.known.send_replace(known);
        let (name, version) = (info.name, info.version);
        let event = MachineEvent::Attached { attachment, applied, name, version };
        self.send(LinkEvent::Machine(event, detail)).await?;
        Ok(connection)
    }

    /// Waits for the answer, which comes when the program has started.
    async fn ask_to_attach(
        &self,
        client: &StateMachineServiceClient,
        attach: Attach,
    ) -> Result<Result<Result<contract::Info, AttachError>, RpcError>, Down> {
        let mut attaching =
            pin!(while_alive(client, client.attach(deadline(MAX_DEADLINE), attach)));
        if let Ok(answer) = timeout(START_WAIT, &mut attaching).await {
            return Ok(answer);
        }
        if self.failure.is_none() {
            self.send(MachineEvent::Detached { reason: STARTING.to_owned(), poison: None }).await?;
        }
        Ok(attaching.await)
    }

    /// Sends calls to the state machine and returns its answers: batches in order, others as they
    /// arrive.
    async fn run_calls(
        &mut self,
        attachment: u64,
        connection: Connection<StateMachineServiceClient>,
    ) -> Result<!, Down> {
        let Connection { client, mut closed, .. } = connection;
        let mut batches = FuturesOrdered::new();
        let mut others = FuturesUnordered::new();
        loop {
            let event = tokio::select! {
                biased;
                Some(result) = batches.next() => result?,
                Some(result) = others.next() => result?,
                call = self.calls.recv() => {
                    match call.ok_or(Down::Closed)? {
                        LinkCall::Task(call) if call.attachment == attachment => {
                            self.begin(&client, call.task, &mut batches, &mut others).await?;
                        }
                        LinkCall::Order(of, order) if of == attachment => {
                            let (boot, known) = (self.identity.boot, self.known.clone());
                            let call = orders::begin(client.clone(), boot, order, known).await?;
                            let call = send_now(call).await;
                            others.push(call);
                        }
                        LinkCall::Task(_) | LinkCall::Order(..) | LinkCall::KeepTables => {}
                    }
                    continue;
                }
                // Detects a lost connection while no call is running.
                _ended = &mut closed => {
                    return Err(Down::Broken("the connection ended".to_owned()));
                }
            };
            // Only a successful call resets the backoff: a state machine may accept connections and
            // fail every call.
            self.backoff.reset();
            self.has_worked = true;
            self.send(event).await?;
        }
    }

    async fn begin(
        &self,
        client: &StateMachineServiceClient,
        task: MachineTask,
        batches: &mut FuturesOrdered<Call>,
        others: &mut FuturesUnordered<Call>,
    ) -> Result<(), Down> {
        let (client, boot) = (client.clone(), self.identity.boot);
        // The process of the state machine knows whether a program hangs or saves its state.
        let is_watched = self.known.borrow().can.has_child_process();
        let limit = |timeout| if is_watched { MAX_DEADLINE } else { timeout };
        match task {
            MachineTask::Apply { first, entries } => {
                let request = Apply { boot, first_index: first.0, entries };
                let call =
                    send_now(apply(client, request, limit(APPLY_TIMEOUT), self.known.clone()))
                        .await;
                batches.push_back(call);
            }
            MachineTask::Query { query, read_index, bytes, time_ms } => {
                let request = Query { boot, min_applied_index: read_index.0, query: bytes };
                let request = MachineRequest::Read(request, time_ms).into_query();
                let call = send_now(ask(client, query, request, limit(QUERY_TIMEOUT))).await;
                others.push(call);
            }
            MachineTask::Queries { call, read_index, queries } => {
                let queries = Queries { boot, min_applied_index: read_index.0, queries };
                let call = send_now(ask_many(client, call, queries)).await;
                others.push(call);
            }
            MachineTask::Review(request) => {
                let request = MachineRequest::Review(boot, request).into_query();
                others.push(review(client, request).boxed());
            }
            MachineTask::Checksum(index) => {
                let call = send_now(checksum(client, index)).await;
                others.push(call);
            }
            MachineTask::Restore(meta) => {
                let snapshots = Arc::clone(&self.snapshots);
                others.push(restore::restore(client, boot, meta, snapshots).boxed());
            }
            MachineTask::Discard(reason) => others.push(discard(client, boot, reason).boxed()),
            MachineTask::Refuse(reason) => return Err(Down::Refused(reason)),
        }
        Ok(())
    }
}

/// Completes what a state machine has said in its answer to `attach`.
async fn describe(
    client: &StateMachineServiceClient,
    info: &contract::Info,
    boot: u64,
) -> Result<KnownMachine, Down> {
    let mut known = KnownMachine::new(info, client, boot);
    if !known.can.takes_describe_call {
        return Ok(known);
    }
    let request = MachineRequest::Call(calls::Call::Describe(boot)).into_query();
    let broken = match while_alive(client, client.query(deadline(MAX_DEADLINE), request)).await {
        Ok(Ok(CommandResult::Done(it))) if let Some(it) = Description::decode(it.clone()) => {
            (known.surroundings, known.is_durable) = (Arc::new(it.surroundings), it.is_durable);
            known.lacks_program = it.lacks_program.map(Arc::from);
            known.not_admitted = it.not_admitted.map(Arc::from);
            return Ok(known);
        }
        Ok(Ok(_)) => "its answer is invalid".to_owned(),
        Ok(Err(contract::QueryError::Access(AccessError::Stopping))) => return Err(Down::Ended),
        Ok(Err(error)) => error.to_string(),
        Err(error) => error.to_string(),
    };
    Err(Down::Broken(format!("did not describe itself: {broken}")))
}

/// Polls a call once, so that it is sent before the next one. Batches must be sent in order.
async fn send_now(call: impl Future<Output = CallResult> + Send + 'static) -> Call {
    let mut call = call.boxed();
    match poll_immediate(&mut call).await {
        Some(done) => futures_util::future::ready(done).boxed(),
        None => call,
    }
}

async fn apply(
    client: StateMachineServiceClient,
    request: Apply,
    limit: Duration,
    known: watch::Sender<KnownMachine>,
) -> CallResult {
    let (first, has_call) = (request.first_index, known.borrow().tells_agenda());
    let stopping_or = |error, what: &dyn Display| match error {
        Some(AccessError::Stopping) => Down::Ended,
        Some(_) | None => Down::Broken(format!("did not apply entry {first}: {what}")),
    };
    let silent = |error| Down::Broken(format!("no answer to entry {first}: {error}"));
    let again = request.clone();
    let ApplyAnswer { mut applied, agenda, traces, .. } = if has_call {
        let request = MachineRequest::Call(calls::Call::Apply(request)).into_query();
        match client.query(deadline(limit), request).await.map_err(silent)? {
            Ok(CommandResult::Done(it)) if let Some(answer) = ApplyAnswer::decode(it.clone()) => {
                answer
            }
            Ok(CommandResult::Refused(why)) => {
                return Err(stopping_or(None, &String::from_utf8_lossy(&why)));
            }
            Err(contract::QueryError::Access(error)) => {
                return Err(stopping_or(Some(error), &error));
            }
            Ok(_) | Err(_) => return Err(stopping_or(None, &"its answer is invalid")),
        }
    } else {
        match client.apply(deadline(limit), request).await.map_err(silent)? {
            Ok(applied) => ApplyAnswer::new(applied, None),
            Err(ApplyError::Access(error)) => return Err(stopping_or(Some(error), &error)),
            Err(error) => return Err(stopping_or(None, &error)),
        }
    };
    if applied.first_index != first {
        let other = applied.first_index;
        return Err(Down::Broken(format!("answered for entry {other} instead of {first}")));
    }
    known.send_if_modified(|known| {
        known.wants_snapshot = applied.wants_snapshot;
        known.is_durable |= applied.durable_index > 0;
        known.agenda = agenda.map(|(index, agenda)| (Index(index), agenda));
        // Its readers look by themselves. A change would make `notices` repeat its notices.
        false
    });
    if is_full(&applied.results) {
        Box::pin(complete(&client, &again, limit, &mut applied.results)).await;
    }
    let event = MachineEvent::Applied { results: applied.results };
    Ok(LinkEvent::Machine(event, Detail::Traces(traces)))
}

/// Whether an answer may lack results that did not fit into it.
fn is_full(results: &[CommandResult]) -> bool {
    let bytes = results.iter().map(|result| match result {
        CommandResult::Done(bytes) | CommandResult::Refused(bytes) => bytes.len(),
        CommandResult::Skipped => 0,
    });
    bytes.sum::<usize>() >= contract::MAX_RESULT_BYTES
}

/// Sends an applied batch again, for the results that its answer lacks. The other calls notice a failure.
async fn complete(
    client: &StateMachineServiceClient,
    batch: &Apply,
    limit: Duration,
    results: &mut [CommandResult],
) {
    while results.contains(&CommandResult::Skipped)
        && let Ok(Ok(more)) = client.apply(deadline(limit), batch.clone()).await
    {
        let (has_more, mut has_news) = (is_full(&more.results), false);
        for (result, late) in results.iter_mut().zip(more.results) {
            if *result == CommandResult::Skipped && late != CommandResult::Skipped {
                (*result, has_news) = (late, true);
            }
        }
        if !(has_more && has_news) {
            return;
        }
    }
}

/// Reports regularly that the process of the state machine answers.
async fn report_pings(
    client: StateMachineServiceClient,
    events: mpsc::Sender<LinkEvent>,
) -> Result<!, Down> {
    loop {
        match ping::next_ping(&client).await {
            Ok(false) => return Err(Down::Ended),
            Ok(true) => events.send(MachineEvent::Alive.into()).await.or(Err(Down::Closed))?,
            Err(RpcError::DeadlineExceeded) => {
                return Err(Down::Broken("its process does not answer".to_owned()));
            }
            // `Link::run_calls` detects a broken connection.
            Err(_broken) => {}
        }
    }
}

/// Makes the state machine discard its state. If the call is lost, `digest_commits` repeats it
/// after the next attach.
async fn discard(client: StateMachineServiceClient, boot: u64, reason: String) -> CallResult {
    let request = Discard { boot, reason: reason.clone() };
    let _lost = client.discard(deadline(QUERY_TIMEOUT), request).await;
    Err(Down::Broken(reason))
}

/// No failure ends the connection: the other calls notice a broken one.
async fn checksum(client: StateMachineServiceClient, index: Index) -> CallResult {
    let checksum = match client
        .query(deadline(MAX_DEADLINE), MachineRequest::Checksum(index.0).into_query())
        .await
    {
        Ok(Ok(CommandResult::Done(sum))) if let Ok(sum) = sum[..].try_into() => {
            Ok(u64::from_be_bytes(sum))
        }
        Ok(Ok(CommandResult::Refused(reason))) => Err(String::from_utf8_lossy(&reason).into()),
        Ok(Ok(_) | Err(contract::QueryError::Access(AccessError::NotAttached))) => {
            Err("the state machine was built with a release that has no checksums".to_owned())
        }
        Ok(Err(error)) => Err(error.to_string()),
        Err(error) => Err(error.to_string()),
    };
    Ok(MachineEvent::Checksum { index, checksum }.into())
}

/// It waits behind the batches, whose own limit detects a state machine that hangs.
async fn review(client: StateMachineServiceClient, request: Query) -> CallResult {
    let broken = match client.query(deadline(MAX_DEADLINE), request).await {
        Ok(Ok(result)) => match Queues::with_report(&result) {
            Some((report, queues)) => {
                let detail = queues.map_or(Detail::None, Detail::Queues);
                return Ok(LinkEvent::Machine(MachineEvent::Reviewed(Box::new(report)), detail));
            }
            None => "reported an invalid agenda".to_owned(),
        },
        Ok(Err(contract::QueryError::Access(AccessError::Stopping))) => return Err(Down::Ended),
        Ok(Err(error)) => format!("did not report its agenda: {error}"),
        Err(error) => format!("no answer about its agenda: {error}"),
    };
    Err(Down::Broken(broken))
}

async fn ask(
    client: StateMachineServiceClient,
    query: u64,
    request: Query,
    limit: Duration,
) -> CallResult {
    let broken = match client.query(deadline(limit), request).await {
        Ok(Ok(result)) => return Ok(MachineEvent::Answered { query, result }.into()),
        Ok(Err(too_large @ contract::QueryError::TooLarge { .. })) => {
            let result = CommandResult::Refused(too_large.to_string().into());
            return Ok(MachineEvent::Answered { query, result }.into());
        }
        Ok(Err(contract::QueryError::Access(AccessError::Stopping))) => return Err(Down::Ended),
        Ok(Err(error)) => format!("did not answer a query: {error}"),
        Err(error) => format!("no answer to a query: {error}"),
    };
    Err(Down::Broken(broken))
}

async fn ask_many(client: StateMachineServiceClient, call: u64, queries: Queries) -> CallResult {
    let request = MachineRequest::ReadMany(queries).into_query();
    if let LinkEvent::Machine(MachineEvent::Answered { result, .. }, _) =
        ask(client, call, request, QUERY_TIMEOUT).await?
        && let Some(Answers(results)) = Answers::of(&result).filter(|some| !some.0.is_empty())
    {
        return Ok(MachineEvent::AnsweredSome { call, results }.into());
    }
    Err(Down::Broken("gave an invalid answer to queries".to_owned()))
}

#[cfg(test)]
mod tests;
