//! Connection to the state machine: attaches, sends calls, and reconnects.
//!
//! `digest_commits` makes all decisions. The [contract](protocol::machine) says why there are two connections.

mod absence;
mod calls;
mod known;
pub mod notices;
mod ping;
mod restore;
pub mod versions;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::StreamExt;
use protocol::backoff::Backoff;
use protocol::machine::failure::{ENDED, Failure, FailureKind, STARTING, SWITCHING};
use protocol::machine::versions::Version;
use protocol::machine::{
    self as contract, AccessError, Attach, AttachError, Info, StateMachineServiceClient,
};
use protocol::wire::{ConnectError, Connection, Endpoint, MAX_DEADLINE};
use tarpc::client::RpcError;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout};

use self::calls::Calls;
pub use self::known::KnownMachine;
pub(crate) use self::ping::while_alive;
pub use self::restore::{SnapshotPieces, SnapshotSource, SourceError};

use crate::consensus::{Index, NodeId};
use crate::deadline;
use crate::pipeline::digest_commits::{DetachCause, MachineCall, MachineEvent, MachineTask};

/// After a program has not started for this long, its tables may go on without it.
const PROGRAM_WAIT: Duration = Duration::from_secs(1);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause between two attempts to connect. Short, because the state machine runs on this computer.
const CONNECT_PAUSE: Duration = Duration::from_millis(50);
/// Pause after a failed wait for an attempt at an effect. Meanwhile, the reviews at the ticks find its end.
const AWAIT_PAUSE: Duration = Duration::from_millis(100);
/// Longest wait for an answer that was sent before the program ended.
const LAST_ANSWER_WAIT: Duration = Duration::from_secs(10);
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

impl RaftIdentity {
    fn attach_request(self) -> Attach {
        Attach::new(self.cluster, self.node.0, self.boot)
    }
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
    NotRunning(Failure),
    /// This version of the program must run.
    Switching(Version),
    /// The state machine or this node refused. An operator must act.
    Refused(String),
    /// `digest_commits` has stopped, because the process ends.
    Closed,
}

/// Runs until `events` or `calls` is closed. Restores a state machine that is behind the log from
/// `snapshots`. Publishes in `known` what the state machine reports about itself.
pub(crate) async fn serve(
    endpoint: Endpoint,
    identity: RaftIdentity,
    snapshots: Arc<dyn SnapshotSource>,
    known: watch::Sender<KnownMachine>,
    events: mpsc::Sender<MachineEvent>,
    calls: mpsc::Receiver<MachineCall>,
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
        panic: None,
        has_failed: false,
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
        link.was_refused = matches!(down, Down::Refused(_) | Down::Switching(_));
        let (reason, cause, pause) = match down {
            Down::Unreachable(reason) => (reason, DetachCause::Other, CONNECT_PAUSE),
            Down::Broken(reason) => (reason, DetachCause::Other, link.backoff.next()),
            Down::Ended if had_ended => (ENDED.to_owned(), DetachCause::Ended, link.backoff.next()),
            Down::Ended => (ENDED.to_owned(), DetachCause::Ended, Duration::ZERO),
            Down::NotRunning(failure) => (failure.to_string(), failure.into(), link.backoff.next()),
            // The next `attach` starts the other version, once `state-machine` has heard of it.
            Down::Switching(version) => {
                (format!("{SWITCHING}{version}"), DetachCause::Switching, switch_backoff.next())
            }
            Down::Refused(reason) => (reason, DetachCause::Other, REFUSED_PAUSE),
            Down::Closed => return,
        };
        let is_switch = cause == DetachCause::Switching;
        // Logged only once for each reason, because it may last for days.
        if reason != last_reason && !pause.is_zero() && !is_switch && quiet_until.is_none() {
            tracing::warn!(endpoint = %link.endpoint, reason, "state machine detached; retrying");
            last_reason.clone_from(&reason);
        }
        if link.send(MachineEvent::Detached { reason, cause }).await.is_err() {
            return;
        }
        tokio::time::sleep(pause).await;
    }
}

impl From<Failure> for DetachCause {
    fn from(Failure { reason, poison, blames_command, .. }: Failure) -> Self {
        let blamed_error = blames_command.then_some(reason);
        poison.map_or(Self::Other, |entry| Self::Poison { entry: Index(entry), blamed_error })
    }
}

/// The two connections of one attachment.
struct Connections {
    commands: Connection<StateMachineServiceClient>,
    beside: Connection<StateMachineServiceClient>,
}

struct Link {
    endpoint: Endpoint,
    identity: RaftIdentity,
    snapshots: Arc<dyn SnapshotSource>,
    known: watch::Sender<KnownMachine>,
    events: mpsc::Sender<MachineEvent>,
    calls: mpsc::Receiver<MachineCall>,
    backoff: Backoff,
    /// The last connection ended with a refusal, which will probably be repeated.
    was_refused: bool,
    /// A call has succeeded on the last connection.
    has_worked: bool,
    /// The panic that has ended the process of the state machine, until that answers again.
    panic: Option<Failure>,
    /// The last connection has ended with a failure. So a slow `attach` may wait behind a call that hangs, and is no slow start.
    has_failed: bool,
    /// When the program first failed to start. `None` once it has started.
    fails_since: Option<Instant>,
}

impl Link {
    async fn send(&self, event: MachineEvent) -> Result<(), Down> {
        self.events.send(event).await.map_err(|_closed| Down::Closed)
    }

    /// Remembers a failure. A panic ends the process, so it also explains the lost connections.
    fn with_panic(&mut self, down: Down) -> Down {
        if let (Down::Unreachable(_) | Down::Broken(_), Some(panic)) = (&down, &self.panic) {
            return Down::NotRunning(panic.clone());
        }

        self.has_failed = matches!(down, Down::NotRunning(_) | Down::Broken(_));
        self.panic = None;
        if let Down::NotRunning(failure) = &down {
            self.fails_since.get_or_insert_with(Instant::now);
            self.panic = (failure.kind == FailureKind::Panicked).then(|| failure.clone());
        }
        down
    }

    /// Uses one attachment until it ends.
    async fn run_connection(&mut self, attachment: u64) -> Result<!, Down> {
        let mut may_keep_tables = false;
        // The other calls are for an earlier connection.
        while let Ok(call) = self.calls.try_recv() {
            may_keep_tables |= matches!(call.task, MachineTask::KeepTables);
        }
        let has_waited = self.fails_since.is_some_and(|since| since.elapsed() >= PROGRAM_WAIT);
        let (connections, info) = self.attach(may_keep_tables && has_waited).await?;

        (self.panic, self.has_failed) = (None, false);
        if info.program.failure.is_none() {
            self.fails_since = None;
        }
        if !self.was_refused {
            tracing::info!(
                endpoint = %self.endpoint,
                machine = info.name,
                version = info.version,
                program = info.can.program.map(tracing::field::display),
                applied = info.applied_index,
                "state machine attached"
            );
        }
        let beside = &connections.beside.client;
        self.known.send_replace(KnownMachine::new(&info, beside, self.identity.boot));
        self.send(MachineEvent::Attached { attachment, info: Box::new(info) }).await?;

        self.run_calls(attachment, connections).await
    }

    async fn attach(&self, keeps_tables: bool) -> Result<(Connections, Info), Down> {
        let cannot_attach =
            |error: &dyn std::fmt::Display| Down::Broken(format!("cannot attach: {error}"));
        let commands = self.connect().await?;
        let request = Attach { keeps_tables, ..self.identity.attach_request() };
        let info = match self.ask_to_attach(&commands.client, request.clone()).await? {
            Ok(Ok(info)) => info,
            Ok(Err(AttachError::Access(busy))) => return Err(cannot_attach(&busy)),
            Ok(Err(AttachError::NotRunning(failure))) => return Err(Down::NotRunning(failure)),
            Ok(Err(refused)) => return Err(Down::Refused(refused.to_string())),
            Err(error) => return Err(cannot_attach(&error)),
        };

        let beside = self.connect().await?;
        let attaching = beside.client.attach_beside(deadline(MAX_DEADLINE), request);
        match while_alive(&beside.client, attaching).await {
            Ok(Ok(())) => Ok((Connections { commands, beside }, info)),
            Ok(Err(AccessError::Stopping)) => Err(Down::Ended),
            Ok(Err(refused)) => Err(cannot_attach(&refused)),
            Err(error) => Err(cannot_attach(&error)),
        }
    }

    async fn connect(&self) -> Result<Connection<StateMachineServiceClient>, Down> {
        let RaftIdentity { cluster, node, boot } = self.identity;
        match contract::connect(&self.endpoint, cluster, node.0, boot, CONNECT_TIMEOUT).await {
            Ok(connection) => Ok(connection),
            Err(ConnectError::Io { source, .. }) => {
                Err(Down::Unreachable(absence::explain(&self.endpoint, &source).await))
            }
            // Unlike "cannot connect", this is shown as a failure. Waiting does not help.
            Err(error) if error.is_of_other_release() => {
                Err(Down::Broken(format!("the state machine is of another release: {error}")))
            }
            Err(error @ ConnectError::Hello { .. }) => {
                Err(Down::Broken(format!("cannot connect to {error}")))
            }
        }
    }

    /// Waits for the answer, which comes when the program has started.
    async fn ask_to_attach(
        &self,
        client: &StateMachineServiceClient,
        attach: Attach,
    ) -> Result<Result<Result<Info, AttachError>, RpcError>, Down> {
        let mut attaching =
            pin!(while_alive(client, client.attach(deadline(MAX_DEADLINE), attach)));
        if let Ok(answer) = timeout(START_WAIT, &mut attaching).await {
            return Ok(answer);
        }
        if !self.has_failed {
            let reason = STARTING.to_owned();
            self.send(MachineEvent::Detached { reason, cause: DetachCause::Starting }).await?;
        }
        Ok(attaching.await)
    }

    /// Sends calls to the state machine and returns its answers: those for entries in order, others as they
    /// arrive.
    async fn run_calls(&mut self, attachment: u64, connections: Connections) -> Result<!, Down> {
        let Connections { mut commands, mut beside } = connections;
        let can = self.known.borrow().can;
        let clients = [commands.client.clone(), beside.client.clone()];
        let mut calls = Calls::new(clients, self.identity.boot, can, Arc::clone(&self.snapshots));
        let events = self.events.clone();
        let mut attempts = pin!(report_attempts(&beside.client, &events));
        let mut pings = pin!(report_pings(&beside.client, &events));
        let closed = || Down::Broken("the connection ended".to_owned());

        let down = loop {
            let result = tokio::select! {
                // An answer says more than a ping that has found its program ended.
                biased;
                // After a failed one, the second stage would take the next answer for this one.
                Some(result) = calls.in_order.next() => Ok(result?),
                Some(result) = calls.others.next() => result,
                call = self.calls.recv() => {
                    let call = call.ok_or(Down::Closed)?;
                    if call.attachment == attachment {
                        calls.begin(call.task).await?;
                    }
                    continue;
                }
                // These detect a lost connection while no call is running.
                _ended = &mut commands.closed => Err(closed()),
                _ended = &mut beside.closed => Err(closed()),
                Err(down) = &mut attempts, if can.has_tables => Err(down),
                Err(down) = &mut pings => Err(down),
            };
            match result {
                Ok(event) => self.deliver(event).await?,
                Err(down) => break down,
            }
        };

        // The other connection can tell of the program's end before a long answer has arrived. That answer has the aborted
        // run, without which the same command would end the program again and again.
        while matches!(down, Down::Ended)
            && let Ok(Some(Ok(event))) = timeout(LAST_ANSWER_WAIT, calls.in_order.next()).await
        {
            self.deliver(event).await?;
        }
        Err(down)
    }

    /// Gives an answer to the second stage.
    async fn deliver(&mut self, event: MachineEvent) -> Result<(), Down> {
        // Only a successful call resets the backoff: a state machine may accept connections and
        // fail every call.
        self.backoff.reset();
        self.has_worked = true;
        self.known.send_if_modified(|known| {
            known.follow(&event);
            // Its readers look by themselves. A change would make `notices` repeat its notices.
            false
        });
        self.send(event).await
    }
}

/// Reports regularly that the process of the state machine answers.
async fn report_pings(
    client: &StateMachineServiceClient,
    events: &mpsc::Sender<MachineEvent>,
) -> Result<!, Down> {
    loop {
        match ping::next_ping(client).await {
            Ok(false) => return Err(Down::Ended),
            Ok(true) => events.send(MachineEvent::Alive).await.or(Err(Down::Closed))?,
            Err(RpcError::DeadlineExceeded) => {
                return Err(Down::Broken("its process does not answer".to_owned()));
            }
            // `Link::run_calls` detects a broken connection.
            Err(_broken) => {}
        }
    }
}

/// Reports when attempts at the effects of tables end. The other calls notice a broken connection.
async fn report_attempts(
    client: &StateMachineServiceClient,
    events: &mpsc::Sender<MachineEvent>,
) -> Result<!, Down> {
    let mut count = 0;
    loop {
        match client.await_attempt(deadline(MAX_DEADLINE), count).await {
            Ok(Ok(new_count)) => {
                count = new_count;
                events.send(MachineEvent::AttemptEnded).await.or(Err(Down::Closed))?;
            }
            Ok(Err(_)) | Err(_) => tokio::time::sleep(AWAIT_PAUSE).await,
        }
    }
}

#[cfg(test)]
mod tests;
