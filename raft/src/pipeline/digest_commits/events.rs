//! Events, calls and status of the second stage.

use std::sync::Arc;

use bytes::Bytes;
use protocol::client::QueryError;
use protocol::compat::Worded;
use protocol::level::Level;
use protocol::machine::agenda::{Report, Review};
use protocol::machine::entries::EntryBatch;
use protocol::machine::versions::Version;
use protocol::machine::{Applied, CommandResult, Info};
use protocol::tables::execution::{FailedMigration, Ran, Repeated, Repetition, RunRequest};

use super::super::{Reply, StageError};
use super::{Raised, Read, Versions};
use crate::consensus::{Index, LogId, NodeId, ReadId, SnapshotMeta, Term};
use crate::control::Confirmation;
use crate::session::SessionTable;

/// What the first stage tells this one, apart from the committed entries and the snapshots.
#[derive(Debug)]
pub enum CommitsEvent<'a> {
    // The core and the clocks.
    /// The state of the core, before each run of this stage.
    Core {
        /// Its term.
        term: Term,
        /// Whether it is the leader of that term.
        leads: bool,
        /// The end of its log.
        last: Index,
    },
    /// The leader, if it is another node.
    OtherLeader(Option<NodeId>),
    /// The cluster's time in milliseconds, for queries.
    Time(u64),
    /// A busy or suspended process has left out this many ticks so far.
    MissedTicks(u64),

    // Callers.
    /// A read that is not confirmed yet, with its index if that is known. Ids must rise.
    Read(ReadId, Read, Option<Index>),
    /// The read may be answered by a state that includes this entry.
    ReadConfirmed(ReadId, Index),
    /// No quorum confirms the read.
    ReadRefused(ReadId, StageError<QueryError>),
    /// A new snapshot needs the session table.
    Capture(Capture),
    /// The sessions drop the results that they keep for the entries up to this one.
    ForgetResults(Index),

    // Giving up the leadership.
    /// This node is stopping.
    Stopping,
    /// The callers that wait for a result must ask the next leader.
    LeadershipMoved,
    /// No other node can take over.
    NoSuccessor,

    // Running once.
    /// The core has given this index to the next result entry.
    ResultAppended(Index),

    // Peers.
    /// A peer has heard that the cluster has this level.
    PeerLevel(Level),
    /// The program of a peer has blamed a command for this error.
    PeerRaised(Raised, &'a str),

    // Controllers.
    /// The controllers have run, and have seen the last report about the agenda.
    ReportSeen,
    /// Ask the state machine for its agenda, and start effects.
    Review(Review),
    /// This entry is about to be skipped, so it must not be repeated.
    Hold(Raised),
    /// Compare the copies soon.
    Compare,
    /// The state of this node differs from the others, for this reason.
    Differs(Arc<str>),
    /// What the comparison at this entry says about an unconfirmed state.
    Confirmation(Index, Confirmation),
    /// The results that differed from their marks no longer count.
    ForgetOdd,
    /// Whether the data directory must say that the state is doubtful.
    WantsDoubtNoted(bool),
    /// The data directory says so.
    DoubtNoted,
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
        /// What it says about itself.
        info: Box<Info>,
    },
    /// The state machine is disconnected, hangs or refuses this node. The link reconnects.
    Detached {
        /// For operators.
        reason: String,
        /// For this stage.
        cause: DetachCause,
    },
    /// The process of the state machine answers. The state machine itself may be busy.
    Alive,
    /// The state machine has applied the oldest batch in flight.
    Applied(Applied),
    /// The tables have answered [`MachineTask::Run`].
    Ran(Ran),
    /// The tables have answered [`MachineTask::Repeat`].
    Repeated(Repeated),
    /// The state machine has answered [`MachineTask::Read`].
    Answered {
        /// Id of the call.
        call: u64,
        /// Results of its first queries.
        results: Vec<CommandResult>,
    },
    /// The tables cannot answer [`MachineTask::Read`] now.
    Unanswered {
        /// Id of the call.
        call: u64,
        /// For its caller.
        reason: String,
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
    /// An attempt at an effect of tables has ended. The next review tells how.
    AttemptEnded,
    /// The state machine has loaded the snapshot.
    Restored {
        /// The snapshot's last entry.
        applied: LogId,
    },
}

/// Why no state machine is connected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DetachCause {
    /// Its program needs some seconds to start.
    Starting,
    /// Its program is replaced by another version.
    Switching,
    /// Its program has ended. The next `attach` says why.
    Ended,
    /// One entry breaks it each time.
    Poison {
        /// That entry.
        entry: Index,
        /// The error, if the program has named the command as its cause.
        blamed_error: Option<String>,
    },
    /// It has any other reason.
    Other,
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
        entries: EntryBatch,
    },
    /// On the leader: let the program with tables run these entries.
    Run(RunRequest),
    /// Let the tables execute and commit these writes.
    Repeat(Repetition),
    /// Tell the tables that the migrations of their version have failed.
    GoBack(FailedMigration),
    /// Answer queries. Only the key-value store gets more than one.
    Read {
        /// Id for the answer.
        call: u64,
        /// Entries up to here must be applied first.
        read_index: Index,
        /// The queries.
        queries: Vec<Bytes>,
        /// The cluster's time, for a program with an agenda.
        time_ms: Option<u64>,
        /// Whether tables also say what the query has read.
        is_watched: bool,
    },
    /// Report the agenda, and start effects.
    Review(Review),
    /// Compute a checksum of the state after this entry, the last one of the batch before.
    Checksum(Index),
    /// Load this snapshot. No batch is in flight, and none is sent before the answer. Tables that only repeat writes are told
    /// the level of the cluster.
    Restore(SnapshotMeta, Option<Level>),
    /// Results have begun, so the next connection may attach the tables without their program.
    KeepTables,
    /// Disconnect, because this version of the program must run. Connect again soon.
    Switch(Version),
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
    /// What of the state machine is connected.
    pub connected: Connected,
    /// For operators: `attached`, or the reason why no state machine is attached.
    pub machine: Arc<str>,
    /// Why the state machine gets no further, if `machine` does not say so.
    pub stall: Option<Arc<str>>,
    /// The entry that breaks the state machine each time, if it was never applied.
    pub poison: Option<Index>,
    /// Highest entry that a state machine has applied since the start of this process.
    pub highest_applied: Index,
    /// Highest entry whose result the log records. Unlike `highest_applied`, it is known again after a restart.
    pub highest_marked: Index,
    /// Type of the cluster's state machine; empty until it is recorded.
    pub cluster_machine: Arc<str>,
    /// Versions of the program.
    pub versions: Versions,
    /// Level of the last entry that this stage has seen.
    pub level: Level,
}

/// What of a state machine gets entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Connected {
    /// None of it.
    #[default]
    Nothing,
    /// Its tables, whose program does not start.
    OnlyTables,
    /// All of it.
    Machine,
}

pub(super) const ATTACHED: &str = "attached";

impl CommitsStatus {
    /// Whether the state machine runs, and has applied only entries up to `commit_index`, and some.
    pub(crate) fn is_known_as_committed(&self, commit_index: Index) -> bool {
        self.is_attached() && (Index(1)..=commit_index).contains(&self.applied)
    }

    /// Whether a snapshot can be taken. Tables need no program for that.
    pub(crate) fn has_state(&self) -> bool {
        self.connected != Connected::Nothing
    }

    /// Whether the state machine is connected.
    pub fn is_attached(&self) -> bool {
        self.connected == Connected::Machine
    }
}
