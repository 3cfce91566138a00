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
//! Both stages are plain structs: events in, actions out. They never wait, so simulations run the
//! same code as production. The first stage contains the second, and calls it directly. One task
//! repeats two steps, and carries out the actions of each:
//!
//! 1. [`handle`](digest_entries::DigestEntries::handle): new entries, for the log and the peers.
//! 2. `run_second_stage`: committed entries, for the
//!    state machine, and its results, for the callers. The disk is already writing meanwhile, unless a command runs early.
//!
//! A command of a program with tables passes `execution` between its commit and its apply. There the leader runs it once.
//! A command that arrives alone runs *early*, before its commit.
//!
//! What watches the cluster and decides is in `control`. What judges this node's copy is in `checks`.

pub mod backlog;
pub mod digest_commits;
pub mod digest_entries;
pub mod entries;
mod execution;
pub mod leadership_transfer;
mod levels;
pub mod local_snapshots;
pub mod machine_link;
mod outbox;
pub mod pending;
mod prepared;
pub mod snapshot_capture;

use protocol::client::{Answer, Outcome, QueryError, SubmitError};
use tokio::sync::{mpsc, oneshot};

use crate::consensus::{Index, NodeId};

/// Interval at which both stages check for expired requests, in ticks. The autopilot runs then,
/// too.
const HOUSEKEEPING_TICKS: u64 = 5;

/// Answers one caller, once.
pub type Reply<T> = oneshot::Sender<T>;

/// Outcome of a command: its index, and the result of the state machine.
pub type SubmitOutcome = Result<(Index, Outcome), StageError<SubmitError>>;

/// Outcome of a read.
pub type QueryOutcome = Result<Answer, StageError<QueryError>>;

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

/// Sends an event to a task of this node, and waits for its answer. `None` if the task has ended, or
/// has dropped the question.
pub(crate) async fn ask<E, T>(
    queue: &mpsc::Sender<E>,
    event: impl FnOnce(oneshot::Sender<T>) -> E,
) -> Option<T> {
    let (reply, answer) = oneshot::channel();
    queue.send(event(reply)).await.ok()?;
    answer.await.ok()
}
