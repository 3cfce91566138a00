//! The two stages that every command passes. Each stage owns its data.
//!
//! ```text
//!  clients ──┐                       ┌─▶ log thread ── Synced ───┐
//!  peers   ──┼─▶ digest_entries ─────┤                           ├─▶ back in as events
//!  ticks   ──┘   owns the core and   ├─▶ peers ── their answers ─┘
//!                the waiting callers └─▶ digest_commits ═══▶ state machine
//!                                        owns the session table; answers the callers
//! ```
//!
//! Both stages are plain structs: an event in, actions out. They never wait, so simulations run the
//! same code as production. The tasks around them are in [`crate::process::tasks`].

pub mod backlog;
mod clock;
pub mod command;
pub mod digest_commits;
pub mod digest_entries;
pub mod entries;
mod feed;
pub mod leadership_transfer;
pub mod local_snapshots;
pub mod machine_link;
mod outbox;
pub mod pending;
mod read;
pub mod session;

use protocol::client::{Outcome, SubmitError};
use tokio::sync::oneshot;

use crate::consensus::{Entry, Index, LogId, MachineState, NodeId, SnapshotMeta};
pub use crate::counters::{Ticket, Tickets};
use crate::pipeline::session::SessionTable;
use pending::Waiting;
pub use read::{QueryOutcome, Read, ReadCaller};

/// Interval at which both stages check for expired requests, in ticks. The autopilot runs then,
/// too.
const HOUSEKEEPING_TICKS: u64 = 5;

/// Answers one caller, once.
pub type Reply<T> = oneshot::Sender<T>;

/// Outcome of a command: its index, and the result of the state machine.
pub type SubmitOutcome = Result<(Index, Outcome), StageError<SubmitError>>;

/// Why a stage has no result for a caller. `E` is the client's error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StageError<E> {
    /// Nothing has changed: this node is not the leader.
    NotLeader {
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// Nothing was done: leadership is being transferred. Retry soon.
    NotReady,
    /// The client gets this error.
    Final(E),
}

impl<E> From<E> for StageError<E> {
    fn from(error: E) -> Self {
        Self::Final(error)
    }
}

/// A committed, durable entry, with its caller if the caller waits on this node.
#[derive(Debug)]
pub struct Committed {
    /// The entry.
    pub entry: Entry,
    /// `None` if no caller waits on this node.
    pub waiting: Option<Waiting>,
}

/// Messages from `digest_entries` to `digest_commits`, in order.
#[derive(Debug)]
pub enum ToCommits {
    /// Consecutive committed entries.
    Committed(Vec<Committed>),
    /// The state machine fits this log. The entries that it lacks come next, even if they were sent
    /// before.
    FeedStarted {
        /// Number of the connection to the state machine.
        attachment: u64,
    },
    /// The state machine cannot belong to this log.
    MachineRefused {
        /// Number of the connection to the state machine.
        attachment: u64,
        /// Reason, for operators.
        reason: String,
    },
    /// The log no longer has the entries that the state machine lacks. The state machine must load
    /// this snapshot first.
    MachineBehind {
        /// Number of the connection to the state machine.
        attachment: u64,
        /// The newest snapshot of this node.
        snapshot: SnapshotMeta,
    },
    /// A snapshot from the leader has replaced the log up to `meta.last`. The entries after it come
    /// next.
    Install {
        /// The snapshot.
        meta: SnapshotMeta,
        /// Its session table, which may be newer than the state machine's part.
        session_table: Box<SessionTable>,
        /// Callers of the entries that the snapshot replaced.
        callers: Vec<Waiting>,
    },
    /// The log no longer has the entries up to here.
    Compacted(Index),
    /// A read, for the state machine once `read_index` is applied. Perhaps no quorum has confirmed
    /// the leader yet.
    Query {
        /// Entries up to here must be applied first.
        read_index: Index,
        /// The read.
        read: Read,
    },
    /// The leader changed: the new one, or `None` if this node leads or no leader is known.
    LeaderElsewhere(Option<NodeId>),
    /// A tick of time has passed.
    Tick(u64),
}

/// Messages from `digest_commits` to `digest_entries`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FromCommits {
    /// Entries up to here have left the queue between the stages. There is room for more.
    Taken(Index),
    /// The state machine has applied all entries up to here.
    Applied(Index),
    /// The state machine has started or stopped working.
    Machine(MachineState),
    /// A state machine is connected, and needs the entries from `from` on.
    Attach {
        /// Number of the connection, repeated in the answer.
        attachment: u64,
        /// Its last applied entry; zeros if there is none.
        applied: LogId,
        /// First entry that the state machine or the session table lacks.
        from: Index,
    },
}
