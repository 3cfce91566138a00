//! RPCs from `raft` to a state machine: [`StateMachineService`], its types and its limits.
//!
//! One `raft` process at a time uses a state machine. Every connection starts with
//! [`attach`](StateMachineService::attach). The process with the highest boot counter wins; older
//! ones are fenced ([`AccessError::Fenced`]).
//!
//! These messages are encoded with postcard, which is not self-describing, so they never change.
//! New ones are in the module `calls`, which says how to add one.
//!
//! Hello and frames: [`crate::wire`]. A state machine in Rust implements the trait `Machine` of the
//! crate `state-machine` instead.
//!
//! Indexes and terms refer to the Raft log; 0 means "none yet".

pub mod agenda;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod calls;
pub mod entries;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod failure;
#[doc(hidden)]
pub mod inspection;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod queries;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod snapshot;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod surroundings;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod tables;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod timers;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod versions;

use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::wire::{
    self, ConnectError, Connection, Endpoint, Hello, HelloRefusal, Io, ServeError, Service,
};
use entries::{BlobError, EntryBlob};

/// Version of this module and of the batch format. Both sides must have the same version.
pub const CONTRACT_VERSION: u16 = 2;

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

/// RPC service of a state machine. A call that exceeds its deadline may still have been executed.
#[tarpc::service]
pub trait StateMachineService {
    /// Starts a connection. Durably stores which node uses this state machine. Returns how far it
    /// has applied the log.
    async fn attach(request: Attach) -> Result<Info, AttachError>;

    /// Applies committed entries in order. Entries up to the applied index are skipped; their
    /// results are only those that an earlier answer had no room for. A batch
    /// that arrives too early waits shortly for its predecessor; a remaining gap is an error. Calls
    /// can be pipelined.
    async fn apply(request: Apply) -> Result<Applied, ApplyError>;

    /// Answers a query. The state includes all batches that arrived before.
    async fn query(request: Query) -> Result<CommandResult, QueryError>;

    /// Pins the current state as a snapshot. Applying continues meanwhile.
    ///
    /// The snapshot is released when its connection ends, when a new snapshot or restore begins,
    /// and when a newer boot attaches. It is also released after five minutes without a read. Use a
    /// separate connection with the same boot counter: it does not disturb the first one.
    async fn begin_snapshot(request: BeginSnapshot) -> Result<SnapshotInfo, SnapshotError>;

    /// Reads the pinned snapshot in order. The last chunk can be read again.
    async fn read_snapshot(request: ReadSnapshot) -> Result<SnapshotChunk, SnapshotError>;

    /// Prepares a new, empty state. Discards an unfinished restore.
    async fn begin_restore(request: BeginRestore) -> Result<Restoring, RestoreError>;

    /// Adds the next chunk. Returns the number of received bytes, so repeated chunks are harmless.
    async fn write_restore(request: WriteRestore) -> Result<Restoring, RestoreError>;

    /// Checks the snapshot and replaces the old state atomically and durably. On an error, the old
    /// state is kept.
    async fn finish_restore(request: FinishRestore) -> Result<Info, RestoreError>;

    /// Informs the state machine about the cluster. The applied state must not depend on it.
    async fn notify(request: Notify) -> Result<(), AccessError>;

    /// Checks a command before it is proposed. A state machine can accept every command.
    async fn validate(request: Validate) -> Result<ValidationResult, AccessError>;

    /// Discards the state, because it differs from the state of the other nodes. A program without
    /// storage starts again empty, and so do tables. Any other state machine rejects `attach` with
    /// [`AttachError::NoRecord`] until its directory is empty.
    async fn discard(request: Discard) -> Result<(), AccessError>;
}

/// Position in the Raft log. `LogId::default()` (0, 0) is the position before the first entry.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogId {
    /// Term in which the entry was appended.
    pub term: u64,
    /// Index of the entry; the first is 1.
    pub index: u64,
}

/// Identifies the `raft` process that attaches.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attach {
    /// The caller's [`CONTRACT_VERSION`].
    pub contract: u16,
    /// Cluster id.
    pub cluster: u128,
    /// Node id; never 0.
    pub node: u64,
    /// Boot counter of the node; increases with every start of `raft`.
    pub boot: u64,
}

/// Identity and progress of the state machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Info {
    /// Type of the state machine, for example `kv`.
    pub name: String,
    /// Version of the state machine.
    pub version: String,
    /// The state machine's [`CONTRACT_VERSION`].
    pub contract: u16,
    /// Term of the entry at `applied_index`; 0 if nothing is applied.
    pub applied_term: u64,
    /// Last applied index; 0 if nothing is applied. The next batch starts after it.
    pub applied_index: u64,
    /// Last index that survives a power failure, at most `applied_index`. `raft` keeps all later
    /// entries.
    pub durable_index: u64,
    /// Hash of the state at `applied_index`, if the state machine supports it. Equal on all nodes
    /// at the same index.
    pub digest: Option<[u8; 32]>,
    /// The state machine asks for a snapshot. The caller decides when.
    pub wants_snapshot: bool,
    /// Commands of at least this length must be checked with
    /// [`validate`](StateMachineService::validate) before they are proposed. [`u64::MAX`]: none.
    pub validate_from_bytes: u64,
}

/// A batch of committed entries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Apply {
    /// The boot counter from `attach`.
    pub boot: u64,
    /// Index of the first entry, at least 1.
    pub first_index: u64,
    /// The entries, in order and without gaps.
    pub entries: EntryBlob,
}

/// The answer to a batch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied {
    /// As in the request.
    pub first_index: u64,
    /// One result for each entry, in order.
    pub results: Vec<CommandResult>,
    /// Last index that survives a power failure.
    pub durable_index: u64,
    /// As in [`Info`].
    pub wants_snapshot: bool,
}

/// Result of a command or query; equal on every node. A broken state machine returns no result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum CommandResult {
    /// Success, with the answer of the state machine.
    Done(#[serde(serialize_with = "wire::lent")] Bytes),
    /// The state machine rejected the command and changed nothing. The text (UTF-8) says why.
    Refused(Bytes),
    /// The entry is applied, but there is no result: it contains no command, was applied earlier,
    /// or the results of the batch exceed the limit.
    Skipped,
}

/// A read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Query {
    /// The boot counter from `attach`.
    pub boot: u64,
    /// The state must include at least this index.
    pub min_applied_index: u64,
    /// Bytes for the state machine.
    #[serde(serialize_with = "wire::lent", deserialize_with = "wire::shared")]
    pub query: Bytes,
}

impl Query {
    /// Asks for a checksum of the state after exactly this entry, which is at least 1. The answer
    /// is `Done` with 8 bytes, big-endian, or `Refused` with the reason why there is none.
    ///
    /// No `raft` has boot 0, so a state machine without checksums refuses this query.
    pub fn for_checksum(index: u64) -> Self {
        Self { boot: 0, min_applied_index: index, query: Bytes::new() }
    }

    /// Returns the entry of [`Query::for_checksum`].
    pub fn checksum_at(&self) -> Option<u64> {
        Some(self.min_applied_index).filter(|index| self.boot == 0 && *index > 0)
    }
}

/// Requests a snapshot of the current state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeginSnapshot {
    /// The boot counter from `attach`.
    pub boot: u64,
}

/// A pinned snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotInfo {
    /// Snapshot id for [`ReadSnapshot`].
    pub snapshot: u64,
    /// Term of the entry at `applied_index`.
    pub applied_term: u64,
    /// Last index that the snapshot includes.
    pub applied_index: u64,
}

/// Requests the next chunk of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadSnapshot {
    /// The boot counter from `attach`.
    pub boot: u64,
    /// Snapshot id, from [`SnapshotInfo`].
    pub snapshot: u64,
    /// Bytes read so far. The offset of the last chunk requests that chunk again.
    pub offset: u64,
}

/// A chunk of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotChunk {
    /// Offset of the first byte.
    pub offset: u64,
    /// At most [`MAX_CHUNK_BYTES`]; empty only in the last chunk.
    pub bytes: Bytes,
    /// CRC32C of `bytes`.
    pub checksum: u32,
    /// True for the last chunk.
    pub last: bool,
}

/// Begins to install a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeginRestore {
    /// The boot counter from `attach`.
    pub boot: u64,
    /// Term of the entry at `applied_index`.
    pub applied_term: u64,
    /// Last index that the snapshot includes. The snapshot itself must name the same index.
    pub applied_index: u64,
}

/// Progress of a restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restoring {
    /// Restore id for [`WriteRestore`] and [`FinishRestore`].
    pub restore: u64,
    /// Bytes received so far; the offset of the next chunk.
    pub offset: u64,
}

/// The next chunk of a snapshot to install.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteRestore {
    /// The boot counter from `attach`.
    pub boot: u64,
    /// Restore id, from [`Restoring`].
    pub restore: u64,
    /// Offset of the first byte.
    pub offset: u64,
    /// At most [`MAX_CHUNK_BYTES`].
    pub bytes: Bytes,
    /// CRC32C of `bytes`.
    pub checksum: u32,
}

/// Finishes a restore.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinishRestore {
    /// The boot counter from `attach`.
    pub boot: u64,
    /// Restore id, from [`Restoring`].
    pub restore: u64,
    /// Size of the whole snapshot in bytes.
    pub snapshot_bytes: u64,
}

/// Informs the state machine about an event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notify {
    /// The boot counter from `attach`.
    pub boot: u64,
    /// The event.
    pub notice: Notice,
}

/// An event in the cluster. Delivered at most once, and possibly late.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Notice {
    /// The leader changed.
    Leader {
        /// Current term.
        term: u64,
        /// Node id of the leader, if known.
        leader: Option<u64>,
        /// True if the leader is on the same node as this state machine.
        here: bool,
    },
    /// The configuration changed.
    Membership {
        /// Log index of the configuration.
        index: u64,
        /// Node ids of the voters, ascending.
        voters: Vec<u64>,
        /// Node ids of the learners, ascending.
        learners: Vec<u64>,
    },
}

/// Asks whether a command is valid.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Validate {
    /// The boot counter from `attach`.
    pub boot: u64,
    /// The command.
    pub command: Bytes,
}

/// Answer to [`Validate`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ValidationResult {
    /// Propose the command.
    Accepted,
    /// The command would be rejected. The text says why.
    Refused(String),
}

/// Discards the state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Discard {
    /// The boot counter from `attach`.
    pub boot: u64,
    /// Why, for operators.
    pub reason: String,
}

/// Why a call was rejected. Except for `Stopping`, the call was not executed. The caller can retry
/// after the error is resolved.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum AccessError {
    /// The connection did not attach, or attached with another boot counter.
    #[error("this connection is not attached with that boot counter: attach first")]
    NotAttached,
    /// A newer process of the same node uses the state machine. The caller must stop using it.
    #[error("fenced: a newer process of this node (boot {newest}) uses the state machine")]
    Fenced {
        /// Highest boot counter that attached.
        newest: u64,
    },
    /// The queue is full. Wait for an answer, then retry.
    #[error("the queue of the state machine is full")]
    Busy,
    /// The process is stopping. The call may have been executed. Connect and attach again to find
    /// out.
    #[error("the state machine is stopping")]
    Stopping,
}

/// Why `attach` was rejected.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum AttachError {
    /// The versions differ.
    #[error(
        "the state machine has protocol version {ours}, raft has {theirs}: upgrade the older program"
    )]
    Contract {
        /// Version of the state machine.
        ours: u16,
        /// Version of the caller.
        theirs: u16,
    },
    /// The data directory belongs to another cluster.
    #[error(
        "the state machine belongs to cluster {ours:032x}, raft to cluster {theirs:032x}: use a separate data directory for each"
    )]
    ForeignCluster {
        /// Cluster id of the state machine.
        ours: u128,
        /// Cluster id of the caller.
        theirs: u128,
    },
    /// The data directory belongs to another node of the cluster.
    #[error(
        "the state machine belongs to node {ours:016x}, raft is node {theirs:016x}: use a separate data directory for each"
    )]
    ForeignNode {
        /// Node id of the state machine.
        ours: u64,
        /// Node id of the caller.
        theirs: u64,
    },
    /// Entries are applied, but the record of cluster and node is missing. Or the state was
    /// discarded.
    #[error(
        "the data directory of the state machine cannot be used: it has applied index {applied_index}, but does not name its cluster, or its state was discarded because it differs from the other nodes. Empty the directory; raft restores it"
    )]
    NoRecord {
        /// Last applied index.
        applied_index: u64,
    },
    /// Node id 0 is reserved.
    #[error("node id 0 is not valid")]
    NoNode,
    /// A newer process of the same node has attached.
    #[error(
        "fenced: a newer process of this node (boot {newest}) has attached; this is boot {theirs}"
    )]
    Fenced {
        /// Highest boot counter that attached.
        newest: u64,
        /// Boot counter of the caller.
        theirs: u64,
    },
    /// The call was rejected.
    #[error(transparent)]
    Access(#[from] AccessError),
    /// The program behind the state machine does not run. Attach again: it is restarted.
    #[error("{reason}")]
    NotRunning {
        /// Cause, and time of the next start.
        reason: String,
        /// The entry that breaks the program each time.
        poison: Option<u64>,
    },
}

/// Why a batch was not applied. None of its entries was applied.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum ApplyError {
    /// The call was rejected.
    #[error(transparent)]
    Access(#[from] AccessError),
    /// Entries between the applied index and the batch are missing. The batch has waited for them.
    #[error("missing entries: the batch starts at index {got}, expected {expected}")]
    Gap {
        /// The applied index plus one.
        expected: u64,
        /// First index of the batch.
        got: u64,
    },
    /// The batch cannot be decoded.
    #[error("malformed batch: {0}")]
    Malformed(#[from] BlobError),
    /// The first index is 0, or the last one or an index floor overflows.
    #[error("invalid index: the batch starts at index {first_index} and has {entries} entries")]
    BadIndex {
        /// First index of the batch.
        first_index: u64,
        /// Number of entries.
        entries: u64,
    },
}

/// Why a query failed.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum QueryError {
    /// The call was rejected.
    #[error(transparent)]
    Access(#[from] AccessError),
    /// The applied index is below the requested one.
    #[error(
        "the state machine has applied index {applied_index}, the query needs {min_applied_index}"
    )]
    Behind {
        /// Last applied index.
        applied_index: u64,
        /// As in the request.
        min_applied_index: u64,
    },
    /// The query or its answer exceeds [`MAX_RESULT_BYTES`].
    #[error("query or answer has {bytes} bytes, more than the limit of {MAX_RESULT_BYTES}")]
    TooLarge {
        /// Length in bytes.
        bytes: u64,
    },
}

/// Why a snapshot cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum SnapshotError {
    /// The call was rejected.
    #[error(transparent)]
    Access(#[from] AccessError),
    /// This snapshot does not exist, or was released. Begin a new one.
    #[error("snapshot {snapshot} does not exist or was released: begin a new one")]
    Unknown {
        /// As in the request.
        snapshot: u64,
    },
    /// Chunks must be read in order.
    #[error("the next chunk starts at byte {expected}, not at {got}")]
    BadOffset {
        /// Offset of the next chunk.
        expected: u64,
        /// As in the request.
        got: u64,
    },
    /// The state machine cannot take a snapshot now. It continues to work.
    #[error("no snapshot: {reason}")]
    Failed {
        /// Cause.
        reason: String,
    },
}

/// Why a restore failed. The old state is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum RestoreError {
    /// The call was rejected.
    #[error(transparent)]
    Access(#[from] AccessError),
    /// This restore does not exist, or was discarded. Begin a new one.
    #[error("restore {restore} does not exist or was discarded: begin a new one")]
    Unknown {
        /// As in the request.
        restore: u64,
    },
    /// Chunks must be sent in order.
    #[error("the next chunk starts at byte {expected}, not at {got}")]
    BadOffset {
        /// Bytes received so far.
        expected: u64,
        /// As in the request.
        got: u64,
    },
    /// The chunk does not match its checksum, or exceeds [`MAX_CHUNK_BYTES`]. Send it again.
    #[error("the chunk at byte {offset} is damaged or too large: send it again")]
    BadChunk {
        /// Offset of the chunk.
        offset: u64,
    },
    /// The snapshot is damaged, or is from another type of state machine. The restore is discarded.
    #[error("invalid snapshot: {reason}")]
    BadSnapshot {
        /// Cause.
        reason: String,
    },
    /// The snapshot is older than the applied state. The state never goes back.
    #[error(
        "the snapshot ends at index {snapshot_index}, the state machine has already applied {applied_index}"
    )]
    Behind {
        /// Last index that the snapshot includes.
        snapshot_index: u64,
        /// Last applied index.
        applied_index: u64,
    },
    /// The snapshot cannot be stored, most often because the disk is full. The restore is
    /// discarded; retry when there is space.
    #[error("the snapshot cannot be stored: {reason}")]
    CannotStore {
        /// The storage error.
        reason: String,
    },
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
    let end = wire::serve_connection(io, service.serve()).await;
    if wire::closed_by_peer(&end) { Ok(()) } else { Ok(end?) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attach_error_names_both_nodes() {
        let error = AttachError::ForeignNode { ours: 0xa1, theirs: 0xb2 };
        assert_eq!(
            error.to_string(),
            "the state machine belongs to node 00000000000000a1, raft is node 00000000000000b2: use a separate data directory for each"
        );
    }
}
