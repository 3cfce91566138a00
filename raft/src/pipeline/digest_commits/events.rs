//! Events, calls and status of the second stage.

use std::sync::Arc;

use bytes::Bytes;
use protocol::compat::{MachineState, Worded};
use protocol::internal::orders::{Answer, Order};
use protocol::internal::queues::Queues;
use protocol::machine::CommandResult;
use protocol::machine::agenda::{Report, Review};
use protocol::machine::calls::Trace;
use protocol::machine::entries::EntryBlob;
use protocol::machine::surroundings::Surroundings;

use super::super::Reply;
use super::Versions;
use crate::consensus::{Index, LogId, SnapshotMeta};
use crate::session::SessionTable;

/// An event for this stage.
#[derive(Debug)]
pub enum CommitsEvent {
    /// A new snapshot needs the session table.
    Capture(Capture),
}

/// A request for the session table.
#[derive(Debug)]
pub struct Capture {
    /// Last entry of the state machine's part. The table must be at least as new.
    pub at_least: Index,
    /// Gets the table when it is new enough.
    pub reply: Reply<Result<SessionTable, CaptureRefused>>,
}

/// Why there is no session table for a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CaptureRefused {
    /// The state machine was ahead of the committed entries for too long.
    #[error(
        "the state machine is at entry {at_least}, but only entries up to {last_index} were committed \
         in time"
    )]
    Late {
        /// Last entry in the session table.
        last_index: Index,
        /// Last entry of the state machine's part.
        at_least: Index,
    },
    /// A newer request has replaced this one.
    #[error("another snapshot was started")]
    Superseded,
}

/// An event from the link to the state machine.
#[derive(Debug)]
pub enum MachineEvent {
    /// A state machine is connected.
    Attached {
        /// Number of the connection. Calls for another one are ignored.
        attachment: u64,
        /// Its last applied entry; zeros if there is none.
        applied: LogId,
        /// Its type, for example `kv`.
        name: String,
        /// Its version. That of the key-value store names a level, that of a program its checksum.
        version: String,
    },
    /// The state machine is disconnected, hangs or refuses this node. The link reconnects.
    Detached {
        /// Reason, for operators.
        reason: String,
        /// The entry that breaks the program each time.
        poison: Option<Index>,
    },
    /// The process of the state machine answers. The state machine itself may be busy.
    Alive,
    /// The state machine has applied the oldest batch in flight.
    Applied {
        /// One result for each entry.
        results: Vec<CommandResult>,
    },
    /// The state machine has answered a query.
    Answered {
        /// Id of the query.
        query: u64,
        /// Its result.
        result: CommandResult,
    },
    /// The state machine has answered [`MachineTask::Queries`].
    AnsweredSome {
        /// Id of the call.
        call: u64,
        /// Results of its first queries.
        results: Vec<CommandResult>,
    },
    /// The state machine has answered [`MachineTask::Checksum`].
    Checksum {
        /// As in the task.
        index: Index,
        /// The error says why there is none.
        checksum: Worded<u64>,
    },
    /// The state machine has answered [`MachineTask::Review`].
    Reviewed(Box<Report>),
    /// The state machine has loaded the snapshot.
    Restored {
        /// The snapshot's last entry.
        applied: LogId,
    },
}

/// An event from the link, with all that belongs to it.
#[derive(Debug)]
pub enum LinkEvent {
    /// From any state machine.
    Machine(MachineEvent, Detail),
    /// To an [`Order`].
    Answer(Answer),
    /// An attempt at an effect of tables has ended. The next review tells how.
    AttemptEnded,
}

/// What the link knows beyond a [`MachineEvent`].
#[derive(Debug)]
pub enum Detail {
    /// Nothing.
    None,
    /// With [`MachineEvent::Attached`].
    Machine {
        /// What the program runs on.
        surroundings: Arc<Surroundings>,
        /// Whether its state survives its restart.
        is_durable: bool,
        /// Why the program does not run, if its tables are attached without it.
        lacks_program: Option<Arc<str>>,
        /// What an operator must do, if its tables have run without the edition.
        not_admitted: Option<Arc<str>>,
    },
    /// With [`MachineEvent::Applied`]: what the entries have done beyond their results.
    Traces(Vec<Trace>),
    /// With [`MachineEvent::Reviewed`], from tables.
    Queues(Queues),
}

impl From<MachineEvent> for LinkEvent {
    fn from(event: MachineEvent) -> Self {
        Self::Machine(event, Detail::None)
    }
}

/// What the link sends to the state machine.
#[derive(Debug, PartialEq, Eq)]
pub enum LinkCall {
    /// For any state machine.
    Task(MachineCall),
    /// For tables, with the number of their connection.
    Order(u64, Order),
    /// Results have begun, so the link may attach the tables without their program.
    KeepTables,
}

impl From<MachineCall> for LinkCall {
    fn from(call: MachineCall) -> Self {
        Self::Task(call)
    }
}

/// A call to the state machine, for one connection.
#[derive(Debug, PartialEq, Eq)]
pub struct MachineCall {
    /// Number of that connection.
    pub attachment: u64,
    /// The task.
    pub task: MachineTask,
}

/// A task for the state machine.
#[derive(Debug, PartialEq, Eq)]
pub enum MachineTask {
    /// Apply a batch. Batches are answered in order.
    Apply {
        /// Index of the first entry.
        first: Index,
        /// The entries.
        entries: EntryBlob,
    },
    /// Answer a query.
    Query {
        /// Id for the answer.
        query: u64,
        /// Entries up to here must be applied first.
        read_index: Index,
        /// The query.
        bytes: Bytes,
        /// The cluster's time, for a state machine with an agenda.
        time_ms: Option<u64>,
    },
    /// Answer many queries. Only for a state machine that has announced it.
    Queries {
        /// Id for the answer.
        call: u64,
        /// Entries up to here must be applied first.
        read_index: Index,
        /// The queries.
        queries: Vec<Bytes>,
    },
    /// Report the agenda, and start effects.
    Review(Review),
    /// Compute a checksum of the state after this entry, the last one of the batch before.
    Checksum(Index),
    /// Load this snapshot. No batch is in flight, and none is sent before the answer.
    Restore(SnapshotMeta),
    /// Disconnect, because this state machine must not be used. Retry later. Contains the reason.
    Refuse(String),
    /// Make the state machine discard its state, because it differs from the other nodes. Then
    /// connect again. Contains the reason.
    Discard(String),
}

/// Status of this stage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommitsStatus {
    /// Last applied index.
    pub applied: Index,
    /// `attached`, or the reason why no state machine is attached.
    pub machine: Arc<str>,
    /// Why the state machine gets no further, if `machine` does not say so.
    pub stall: Option<Arc<str>>,
    /// The entry that breaks the state machine each time, if it was never applied.
    pub poison: Option<Index>,
    /// Highest entry that a state machine has applied since the start of this process.
    pub highest_applied: Index,
    /// Type of the cluster's state machine; empty until it is recorded.
    pub cluster_machine: Arc<str>,
    /// Versions of the program.
    pub versions: Versions,
    /// Level of the last entry that this stage has seen.
    pub level: protocol::level::Level,
}

pub(super) const ATTACHED: &str = "attached";

impl CommitsStatus {
    /// Whether the state machine runs, and has applied only entries up to `commit_index`, and some.
    pub(crate) fn is_known_as_committed(&self, commit_index: Index) -> bool {
        self.is_attached() && (Index(1)..=commit_index).contains(&self.applied)
    }

    /// Whether a snapshot can be taken. Tables need no program for that.
    pub(crate) fn has_state(&self) -> bool {
        let is_alone = |reason: &str| reason.ends_with(protocol::internal::TABLES_GO_ON);
        self.is_attached()
            || self.machine.strip_suffix(protocol::machine::failure::RESTARTS).is_some_and(is_alone)
    }

    /// Whether the state machine is connected.
    pub fn is_attached(&self) -> bool {
        MachineState::is_attached(&self.machine)
    }
}
