//! Turns each task of the second stage into a call of the state machine, and its answer into an event.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, poll_immediate};
use futures_util::stream::{FuturesOrdered, FuturesUnordered};
use protocol::machine::agenda::Review;
use protocol::machine::{
    AccessError, Apply, ApplyError, Capabilities, Discard, QueryError, Reads,
    StateMachineServiceClient as Client, TablesError,
};
use protocol::tables::execution::{FailedMigration, Repetition, RunRequest};
use protocol::wire::MAX_DEADLINE;
use tarpc::client::RpcError;

use super::{Down, SnapshotSource, restore};
use crate::consensus::Index;
use crate::deadline;
use crate::pipeline::digest_commits::{MachineEvent, MachineTask};

/// Timeout of a batch. After it, the link reconnects.
const APPLY_TIMEOUT: Duration = Duration::from_secs(30);
const QUERY_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) type CallResult = Result<MachineEvent, Down>;

/// A call that was sent to the state machine.
type Call = BoxFuture<'static, CallResult>;

/// The calls of one attachment that wait for their answers.
pub(super) struct Calls {
    commands: Client,
    beside: Client,
    boot: u64,
    can: Capabilities,
    snapshots: Arc<dyn SnapshotSource>,
    /// The calls with entries. The second stage knows their answers only by their order.
    pub(super) in_order: FuturesOrdered<Call>,
    pub(super) others: FuturesUnordered<Call>,
}

impl Calls {
    pub(super) fn new(
        [commands, beside]: [Client; 2],
        boot: u64,
        can: Capabilities,
        snapshots: Arc<dyn SnapshotSource>,
    ) -> Self {
        let (in_order, others) = (FuturesOrdered::new(), FuturesUnordered::new());
        Self { commands, beside, boot, can, snapshots, in_order, others }
    }

    /// Sends the call for a task. Fails if the task is to disconnect.
    pub(super) async fn begin(&mut self, task: MachineTask) -> Result<(), Down> {
        let boot = self.boot;
        let commands = || self.commands.clone();
        // The process of the state machine knows whether a program hangs or saves its state.
        let limit = |timeout| if self.can.has_child_process() { MAX_DEADLINE } else { timeout };

        match task {
            MachineTask::Apply { first, entries } => {
                let request = Apply { boot, first_index: first.0, entries };
                let call = send_now(apply(commands(), request, limit(APPLY_TIMEOUT))).await;
                self.in_order.push_back(call);
            }
            MachineTask::Run(request) => {
                let call = send_now(run(commands(), boot, request)).await;
                self.in_order.push_back(call);
            }
            MachineTask::Repeat(repetition) => {
                let call = send_now(repeat(commands(), boot, repetition)).await;
                self.in_order.push_back(call);
            }
            MachineTask::GoBack(failure) => {
                let call = send_now(go_back(commands(), boot, failure)).await;
                self.others.push(call);
            }
            MachineTask::Read { call, read_index, queries, time_ms, is_watched } => {
                let min_applied_index = read_index.0;
                let request = Reads { boot, min_applied_index, time_ms, is_watched, queries };
                // Tables have readers of their own. Any other machine answers between its batches, and a read that
                // overtook the batch before it would only wait for that one.
                let client = if self.can.has_tables { self.beside.clone() } else { commands() };
                let reading = read(client, call, request, limit(QUERY_TIMEOUT));
                let call = send_now(reading).await;
                self.others.push(call);
            }
            MachineTask::Checksum(index) => {
                let call = send_now(checksum(commands(), boot, index)).await;
                self.others.push(call);
            }
            MachineTask::Review(request) => {
                self.others.push(review(commands(), boot, request).boxed());
            }
            MachineTask::Restore(meta, level) => {
                let snapshots = Arc::clone(&self.snapshots);
                self.others
                    .push(restore::restore(commands(), boot, meta, level, snapshots).boxed());
            }
            MachineTask::Discard(reason) => {
                self.others.push(discard(commands(), boot, reason).boxed());
            }
            // It is meant for the next attachment, and is repeated when this one ends.
            MachineTask::KeepTables => {}
            MachineTask::Switch(version) => return Err(Down::Switching(version)),
            MachineTask::Refuse(reason) => return Err(Down::Refused(reason)),
        }
        Ok(())
    }
}

/// Polls a call once, so that it is sent before the next one. Batches must be sent in order.
async fn send_now(call: impl Future<Output = CallResult> + Send + 'static) -> Call {
    let mut call = call.boxed();
    match poll_immediate(&mut call).await {
        Some(done) => futures_util::future::ready(done).boxed(),
        None => call,
    }
}

async fn apply(client: Client, request: Apply, limit: Duration) -> CallResult {
    let first = request.first_index;
    let broken = match client.apply(deadline(limit), request).await {
        Ok(Ok(applied)) if applied.first_index == first => {
            return Ok(MachineEvent::Applied(applied));
        }
        Ok(Ok(other)) => format!("answered for entry {} instead of {first}", other.first_index),
        Ok(Err(ApplyError::Access(AccessError::Stopping))) => return Err(Down::Ended),
        Ok(Err(error)) => format!("did not apply entry {first}: {error}"),
        Err(error) => format!("no answer to entry {first}: {error}"),
    };
    Err(Down::Broken(broken))
}

// The calls of tables have no timeout: the tables know whether a program hangs, and the pings whether their process does.

async fn run(client: Client, boot: u64, request: RunRequest) -> CallResult {
    let answer = client.run(deadline(MAX_DEADLINE), boot, request).await;
    of_tables("run entries", answer).map(MachineEvent::Ran)
}

async fn repeat(client: Client, boot: u64, repetition: Repetition) -> CallResult {
    let answer = client.repeat(deadline(MAX_DEADLINE), boot, repetition).await;
    of_tables("repeat writes", answer).map(MachineEvent::Repeated)
}

async fn go_back(client: Client, boot: u64, failure: FailedMigration) -> CallResult {
    let answer = client.go_back(deadline(MAX_DEADLINE), boot, failure).await;
    of_tables("hear of a failed migration", answer).map(|()| MachineEvent::Alive)
}

fn of_tables<T>(what: &str, answer: Result<Result<T, TablesError>, RpcError>) -> Result<T, Down> {
    let cause = match answer {
        Ok(Ok(answer)) => return Ok(answer),
        Ok(Err(TablesError::Access(AccessError::Stopping))) => return Err(Down::Ended),
        Ok(Err(error)) => error.to_string(),
        Err(error) => error.to_string(),
    };
    Err(Down::Broken(format!("its tables did not {what}: {cause}")))
}

async fn read(client: Client, call: u64, request: Reads, limit: Duration) -> CallResult {
    let broken = match client.read(deadline(limit), request).await {
        // The same queries would be asked again for ever.
        Ok(Ok(results)) if results.is_empty() => "gave an invalid answer to queries".to_owned(),
        Ok(Ok(results)) => return Ok(MachineEvent::Answered { call, results }),
        Ok(Err(QueryError::Unavailable { reason })) => {
            return Ok(MachineEvent::Unanswered { call, reason });
        }
        Ok(Err(QueryError::Access(AccessError::Stopping))) => return Err(Down::Ended),
        Ok(Err(error)) => format!("did not answer a query: {error}"),
        Err(error) => format!("no answer to a query: {error}"),
    };
    Err(Down::Broken(broken))
}

/// No failure ends the connection: the other calls notice a broken one.
async fn checksum(client: Client, boot: u64, index: Index) -> CallResult {
    let checksum = match client.checksum(deadline(MAX_DEADLINE), boot, index.0).await {
        Ok(answer) => answer.map_err(|error| error.to_string()),
        Err(error) => Err(error.to_string()),
    };
    Ok(MachineEvent::Checksum { index, checksum })
}

/// It waits behind the batches, whose own limit detects a state machine that hangs.
async fn review(client: Client, boot: u64, request: Review) -> CallResult {
    let broken = match client.review(deadline(MAX_DEADLINE), boot, request).await {
        Ok(Ok(report)) => return Ok(MachineEvent::Reviewed(Box::new(report))),
        Ok(Err(AccessError::Stopping)) => return Err(Down::Ended),
        Ok(Err(error)) => format!("did not report its agenda: {error}"),
        Err(error) => format!("no answer about its agenda: {error}"),
    };
    Err(Down::Broken(broken))
}

/// Makes the state machine discard its state. If the call is lost, `digest_commits` repeats it
/// after the next attach.
async fn discard(client: Client, boot: u64, reason: String) -> CallResult {
    let request = Discard { boot, reason: reason.clone() };
    let _lost = client.discard(deadline(QUERY_TIMEOUT), request).await;
    Err(Down::Broken(reason))
}
