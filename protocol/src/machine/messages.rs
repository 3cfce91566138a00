//! The requests and answers that every state machine has.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Capabilities;
use super::agenda::Agenda;
use super::entries::EntryBatch;
use super::surroundings::Surroundings;
use crate::wire;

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
    /// Cluster id.
    pub cluster: u128,
    /// Node id; never 0.
    pub node: u64,
    /// Boot counter of the node; increases with every start of `raft`.
    pub boot: u64,
    /// If the program does not start, its tables are attached without it. Only `raft` can know that such a program has tables.
    pub keeps_tables: bool,
}

impl Attach {
    /// Returns the request of a caller that needs the program.
    pub fn new(cluster: u128, node: u64, boot: u64) -> Self {
        Self { cluster, node, boot, keeps_tables: false }
    }
}

/// Identity and progress of the state machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Info {
    /// Type of the state machine, for example `kv`.
    pub name: String,
    /// Version of the state machine, for the log of `raft`.
    pub version: String,
    /// Term of the entry at `applied_index`; 0 if nothing is applied.
    pub applied_term: u64,
    /// Last applied index; 0 if nothing is applied. The next batch starts after it.
    pub applied_index: u64,
    /// Last index that survives a power failure, at most `applied_index`. `raft` keeps all later
    /// entries.
    pub durable_index: u64,
    /// Whether the state survives a restart of the program.
    pub is_durable: bool,
    /// Hash of the state at `applied_index`, if the state machine supports it. Equal on all nodes
    /// at the same index.
    pub digest: Option<[u8; 32]>,
    /// The state machine asks for a snapshot. The caller decides when.
    pub wants_snapshot: bool,
    /// Commands of at least this length must be checked with
    /// [`validate`](super::StateMachineService::validate) before they are proposed. [`u64::MAX`]: none.
    pub validate_from_bytes: u64,
    /// The user's program behind the state machine.
    pub program: ProgramInfo,
    /// What it can do. This holds until the next `attach`.
    pub can: Capabilities,
}

/// What a state machine knows about the user's program that it runs. It is empty without such a program.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgramInfo {
    /// What the program runs on.
    pub surroundings: Surroundings,
    /// Why the program does not run, if its tables are attached without it.
    pub failure: Option<String>,
    /// What an operator must do, if the tables call no program because they have run without the edition.
    /// From then on, each [`Repeated`](crate::tables::execution::Repeated) says it.
    pub not_admitted: Option<String>,
}

/// A batch of committed entries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Apply {
    /// The boot counter from `attach`.
    pub boot: u64,
    /// Index of the first entry, at least 1.
    pub first_index: u64,
    /// The entries, in order and without gaps.
    pub entries: EntryBatch,
}

/// The answer to a batch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied {
    /// As in the request.
    pub first_index: u64,
    /// One result for each entry, in order.
    pub results: Vec<CommandResult>,
    /// Last index that survives a power failure.
    pub durable_index: u64,
    /// As in [`Info`].
    pub wants_snapshot: bool,
    /// The last applied entry and the agenda after it, if the state machine has one. That saves the leader a review for each batch.
    pub agenda: Option<(u64, Agenda)>,
    /// The entries that have done more than their results show.
    pub traces: Vec<Trace>,
}

/// An entry that has done more than its result shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trace {
    /// The entry.
    pub index: u64,
    /// A checksum of all that it has written. `None`: a timer or an outcome has run, and nobody
    /// knows what it did.
    pub writes: Option<u32>,
}

impl Trace {
    /// Joins the parts.
    pub fn new(index: u64, writes: Option<u32>) -> Self {
        Self { index, writes }
    }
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

/// Queries that are answered together.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reads {
    /// The boot counter from `attach`.
    pub boot: u64,
    /// The state must include at least this index.
    pub min_applied_index: u64,
    /// The cluster's time in milliseconds, for a program with an agenda.
    pub time_ms: Option<u64>,
    /// Only for tables: a result is a [`Reading`](crate::tables::live::Reading), which also says what the query has read.
    pub is_watched: bool,
    /// Bytes for the state machine. Only the key-value store gets more than one query: those of a program can be slow,
    /// and must not wait for each other.
    pub queries: Vec<Bytes>,
}

impl Reads {
    /// Returns one query, which any state may answer.
    pub fn one(boot: u64, query: impl Into<Bytes>) -> Self {
        let queries = vec![query.into()];
        Self { boot, min_applied_index: 0, time_ms: None, is_watched: false, queries }
    }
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
