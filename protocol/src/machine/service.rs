//! The methods of the contract, and its connections.

use std::time::Duration;

use super::agenda::{Report, Review};
use super::timers::{Listing, Selection};
use super::{
    AccessError, Applied, Apply, ApplyError, Attach, AttachError, BeginRestore, BeginSnapshot,
    CommandResult, Discard, FinishRestore, Info, Notify, QueryError, QuestionError, ReadSnapshot,
    Reads, RestoreError, Restoring, SnapshotChunk, SnapshotError, SnapshotInfo, TablesError,
    Validate, ValidationResult, WriteRestore,
};
use crate::tables::execution::{FailedMigration, Ran, Repeated, Repetition, RunRequest};
use crate::tables::functions::Functions;
use crate::tables::inspection::Inspection;
use crate::tables::live::Written;
use crate::tables::replay_check::ReplayCheck;
use crate::wire::{
    self, ConnectError, Connection, Endpoint, Hello, HelloRefusal, Io, Json, ServeError, Service,
};

/// RPC service of a state machine. A call that exceeds its deadline may still have been executed. Each `boot` is the boot
/// counter from `attach`.
#[tarpc::service]
pub trait StateMachineService {
    // The connection for commands.

    /// Starts the program, and durably stores which node uses this state machine. Returns how far it
    /// has applied the log.
    async fn attach(request: Attach) -> Result<Info, AttachError>;

    /// Applies committed entries in order. Entries up to the applied index are skipped. A batch
    /// that arrives too early waits shortly for its predecessor; a remaining gap is an error. Calls
    /// can be pipelined.
    async fn apply(request: Apply) -> Result<Applied, ApplyError>;

    /// Lets a program with tables run the next entries. Returns their results and their writes, and commits nothing.
    async fn run(boot: u64, request: RunRequest) -> Result<Ran, TablesError>;

    /// Lets tables execute and commit the writes of the next entries. That needs no program.
    async fn repeat(boot: u64, repetition: Repetition) -> Result<Repeated, TablesError>;

    /// Tells tables that the migrations of a version have failed on the leader. The node then offers the version before it.
    async fn go_back(boot: u64, failure: FailedMigration) -> Result<(), TablesError>;

    /// Returns the agenda, and starts effects.
    async fn review(boot: u64, review: Review) -> Result<Report, AccessError>;

    /// Returns a checksum of the state after exactly this entry, which must be the last applied one. Applying continues meanwhile.
    async fn checksum(boot: u64, index: u64) -> Result<u64, QuestionError>;

    /// Prepares a new, empty state. Discards an unfinished restore.
    async fn begin_restore(request: BeginRestore) -> Result<Restoring, RestoreError>;

    /// Adds the next chunk. Returns the number of received bytes, so repeated chunks are harmless.
    async fn write_restore(request: WriteRestore) -> Result<Restoring, RestoreError>;

    /// Checks the snapshot and replaces the old state atomically and durably. On an error, the old
    /// state is kept.
    async fn finish_restore(request: FinishRestore) -> Result<Info, RestoreError>;

    /// Discards the state, because it differs from the state of the other nodes. A program without
    /// storage starts again empty, and so do tables. Any other state machine rejects `attach` with
    /// [`AttachError::NoRecord`] until its directory is empty.
    async fn discard(request: Discard) -> Result<(), AccessError>;

    // The connection beside it.

    /// Starts a further connection of the `raft` that has attached. It starts no program.
    async fn attach_beside(request: Attach) -> Result<(), AccessError>;

    /// Returns whether the state machine runs. The answer comes at once, even if it is busy, and needs no `attach`.
    async fn ping() -> bool;

    /// Answers the first queries, at least one. If the answers are large or slow, the caller must ask again for the others.
    async fn read(request: Reads) -> Result<Vec<CommandResult>, QueryError>;

    /// Informs the state machine about the cluster. The applied state must not depend on it.
    async fn notify(request: Notify) -> Result<(), AccessError>;

    /// Checks a command before it is proposed. A state machine can accept every command.
    async fn validate(request: Validate) -> Result<ValidationResult, AccessError>;

    /// Lists waiting timers and failed work.
    async fn timers(boot: u64, selection: Json<Selection>) -> Result<Json<Listing>, QuestionError>;

    /// Waits until the count of the ended attempts at the effects of tables is not this one, and returns it.
    async fn await_attempt(count: u64) -> Result<u64, TablesError>;

    /// Waits until [`Written::count`] is not this one, but at most for [`AWAIT_LIMIT`](crate::tables::live::AWAIT_LIMIT).
    async fn await_writes(count: u64) -> Result<Written, TablesError>;

    /// Returns the numbers of the functions of a program with tables, and on request their queues.
    async fn functions(with_queues: bool) -> Result<Json<Functions>, TablesError>;

    /// Ends the running attempts at the effects of tables that have limits, because another node will lead.
    async fn interrupt_effects(boot: u64) -> Result<(), TablesError>;

    /// Writes the tables to a new file, and deletes the files that were set aside.
    async fn purge(boot: u64) -> Result<(), TablesError>;

    /// Returns whether the tables still have the file of a purge. They lose it when they are restored or opened again.
    async fn is_purged(boot: u64) -> Result<bool, TablesError>;

    // The connection of a snapshot.

    /// Pins the current state as a snapshot. Applying continues meanwhile.
    ///
    /// The snapshot is released when its connection ends, when a new snapshot or restore begins,
    /// and when a newer boot attaches. It is also released after five minutes without a read. Use a
    /// separate connection with the same boot counter: it does not disturb the first one.
    async fn begin_snapshot(request: BeginSnapshot) -> Result<SnapshotInfo, SnapshotError>;

    /// Reads the pinned snapshot in order. The last chunk can be read again.
    async fn read_snapshot(request: ReadSnapshot) -> Result<SnapshotChunk, SnapshotError>;

    // The tables of a dry run, which belong to a new version of the program.

    /// Returns whether the version needs no change of the tables of its node.
    async fn fits_tables(boot: u64) -> Result<bool, TablesError>;

    /// Returns what the tables of its node have had, and the version lacks.
    async fn missing_migrations(boot: u64) -> Result<Vec<String>, TablesError>;

    /// Asks the version whether it could begin the work that waits. `None` if the program cannot be asked.
    async fn inspect_work(boot: u64) -> Result<Option<Inspection>, TablesError>;

    /// Replays some more of the workflows that wait. It goes on from an earlier answer, so that no call takes long.
    async fn replay_workflows(boot: u64, so_far: ReplayCheck) -> Result<ReplayCheck, TablesError>;
}

/// Connects to a state machine. Call [`attach`](StateMachineService::attach) next.
///
/// The state machine checks the ids of cluster and node in `attach`, not in its hello.
///
/// # Errors
/// The state machine cannot be reached or rejects the connection.
pub async fn connect(
    endpoint: &Endpoint,
    cluster: u128,
    node: u64,
    boot: u64,
    limit: Duration,
) -> Result<Connection<StateMachineServiceClient>, ConnectError> {
    let hello = Hello::new(Service::StateMachine, cluster, node, boot);
    wire::connect_sharing(endpoint, None, hello, limit, StateMachineServiceClient::new).await
}

/// Serves an accepted connection until the caller closes it. With `has_capacity` false, rejects it
/// because of too many connections.
///
/// # Errors
/// [`ServeError`]: the connection was rejected or failed.
pub async fn serve<S>(mut io: Io, has_capacity: bool, service: S) -> Result<(), ServeError>
where
    S: StateMachineService + Clone,
{
    let authorize = |_: &Hello| if has_capacity { Ok(()) } else { Err(HelloRefusal::Busy) };
    Hello::new(Service::StateMachine, 0, 0, 0).answer(&mut io, authorize).await?;

    let max_frame_bytes = Service::StateMachine.max_frame_bytes();
    let end = wire::serve_frames(io, max_frame_bytes, service.serve()).await;
    if wire::closed_by_peer(&end) { Ok(()) } else { Ok(end?) }
}
