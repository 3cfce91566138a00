//! The contract between `raft` and a state machine: [`StateMachineService`], its types and its limits.
//!
//! One `raft` process at a time uses a state machine. The process with the highest boot counter wins; older
//! ones are fenced ([`AccessError::Fenced`]).
//!
//! `raft` keeps two connections:
//!
//! | connection | begins with | carries |
//! |---|---|---|
//! | for commands | [`attach`](StateMachineService::attach) | the calls that change the state, or must follow a change directly, as the reads of a machine without tables do |
//! | beside it | [`attach_beside`](StateMachineService::attach_beside) | pings, the reads of tables, and the calls that wait for news |
//!
//! `raft` sends the calls on the first connection in their order, so one thread can read them, carry them out and answer them in turn.
//! Only a checksum is answered later, from another thread.
//! A snapshot has a third connection.
//!
//! A user's executable in Rust is a server of this contract, and it is not rebuilt with each release. So the contract
//! [grows](crate::wire#how-a-contract-grows) only at its ends: a new method comes last, whichever connection it takes. "How to add a call" in
//! `CONTRIBUTING.md` has the steps. Such an executable implements the trait `Machine` of the crate `state-machine`.
//!
//! Indexes and terms refer to the Raft log; 0 means "none yet".

pub mod agenda;
mod capabilities;
pub mod entries;
mod errors;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod failure;
mod messages;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod snapshot;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod surroundings;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod timers;
mod transfer;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod versions;

use std::time::Duration;

use self::agenda::{Report, Review};
pub use self::capabilities::{Capabilities, MachineKind};
pub use self::errors::{
    AccessError, ApplyError, AttachError, QueryError, QuestionError, RestoreError, SnapshotError,
    TablesError,
};
pub use self::messages::{
    Applied, Apply, Attach, CommandResult, Discard, Info, LogId, Notice, Notify, ProgramInfo,
    Reads, Trace, Validate, ValidationResult,
};
use self::timers::{Listing, Selection};
pub use self::transfer::{
    BeginRestore, BeginSnapshot, FinishRestore, ReadSnapshot, Restoring, SnapshotChunk,
    SnapshotInfo, WriteRestore,
};
use crate::tables::execution::{FailedMigration, Ran, Repeated, Repetition, RunRequest};
use crate::tables::functions::Functions;
use crate::tables::inspection::Inspection;
use crate::tables::live::Written;
use crate::tables::replay_check::ReplayCheck;
use crate::wire::{
    self, ConnectError, Connection, Endpoint, Hello, HelloRefusal, Io, Json, ServeError, Service,
};

/// Most [`apply`](StateMachineService::apply) calls in flight.
pub const MAX_APPLIES_IN_FLIGHT: usize = 4;

/// Type of the built-in key-value store, as in [`Info::name`].
pub const KV_TYPE: &str = "kv";

/// Type of every external program, as in [`Info::name`].
pub const PROGRAM_TYPE: &str = "program";

/// Most commands that `raft` puts into a batch for an external program.
pub const MAX_PROGRAM_BATCH_COMMANDS: usize = 256;

/// Longest chunk of a snapshot in one call, in bytes (256 KiB).
pub const MAX_CHUNK_BYTES: usize = 256 << 10;

/// Longest query, and longest answer to a command or query, in bytes (2 MiB).
pub const MAX_RESULT_BYTES: usize = 2 << 20;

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
