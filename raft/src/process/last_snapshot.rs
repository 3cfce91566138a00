//! Takes a snapshot at a clean stop, so that the next start runs no old command again.
//!
//! ```text
//!  signal ─▶ running effects ─▶ drain ─▶ snapshot ─▶ the log is closed
//! ```
//!
//! No client waits for it, because another node leads by then. The stages still run: the snapshot
//! needs them, and a follower still counts for the majority.

use std::sync::Arc;
use std::time::Duration;

use protocol::machine::Capabilities;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout, timeout_at};

use super::{RunMode, grace};
use crate::command::Kind;
use crate::consensus::{Entry, Index, Payload};
use crate::peer::leaving::Leaving;
use crate::pipeline::ask;
use crate::pipeline::digest_commits::CommitsStatus;
use crate::pipeline::digest_entries::EntriesActions;
use crate::pipeline::machine_link::KnownMachine;
use crate::pipeline::snapshot_capture::SnapshotRequest;
use crate::snapshots::storage::Store;

/// The end of the grace time is for the log and the other processes, but at most a quarter of it.
const RESERVE: Duration = Duration::from_secs(5);
/// Longest wait until the last command is committed and applied.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// Why a node stops without a snapshot.
#[derive(Debug, thiserror::Error)]
enum NotTaken {
    #[error("the snapshot does not fit into the grace time; raise --stop-grace-s")]
    TooSlow,
    #[error("the state machine does not work: {0}")]
    Broken(Arc<str>),
    #[error("{0}")]
    Failed(String),
}

/// What the task of the stages knows of the last snapshot. The default waits for none.
#[derive(Debug, Default)]
pub(crate) struct Ending {
    /// Newest entry that can change the state.
    last_change: Index,
    /// Gets that entry when the node is drained. Closed when [`LastSnapshot`] has ended.
    drained: watch::Sender<Index>,
}

impl Ending {
    pub(super) fn subscribe(&self) -> watch::Receiver<Index> {
        self.drained.subscribe()
    }

    /// Notes the entries that are written or applied. A follower may not know yet that the last
    /// ones are committed.
    pub(super) fn note(&mut self, actions: &EntriesActions) {
        let changes_state = |entry: &&Entry| match &entry.payload {
            Payload::Command(it) => matches!(Kind::of(it), Some(Kind::Apply | Kind::Event)),
            Payload::Noop | Payload::Membership(_) => false,
        };
        let written = actions.persist.iter().flat_map(|persist| &persist.append);
        if let Some(entry) = actions.taken.iter().chain(written).rfind(changes_state) {
            self.last_change = self.last_change.max(entry.id.index);
        }
    }

    /// Call it only on a drained node. The first call begins the snapshot.
    pub(super) fn is_over(&self) -> bool {
        self.drained.send(self.last_change).is_err()
    }
}

/// The task that asks for the snapshot.
pub(super) struct LastSnapshot {
    pub(super) drained: watch::Receiver<Index>,
    pub(super) mode: watch::Receiver<RunMode>,
    pub(super) leaving: Arc<Leaving>,
    pub(super) store: Store,
    pub(super) machine: watch::Receiver<KnownMachine>,
    pub(super) status: watch::Receiver<CommitsStatus>,
    pub(super) requests: mpsc::Sender<SnapshotRequest>,
    /// Tells the task that takes snapshots that the stop waits for it.
    pub(super) is_urgent: watch::Sender<bool>,
}

impl LastSnapshot {
    pub(super) async fn run(mut self) {
        tokio::select! {
            biased;
            _ = self.mode.wait_for(|mode| *mode != RunMode::Run) => {}
            // The node ends by itself: it was removed, or has applied the entries of `--load`.
            _ = self.drained.changed() => return,
        }
        let deadline = Instant::now() + time_limit(grace());
        if self.drained.changed().await.is_err() {
            return;
        }
        let last_change = *self.drained.borrow();
        if !self.is_needed(last_change) {
            return;
        }
        let taken = timeout_at(deadline, self.take(last_change)).await;
        if let Err(reason) = taken.unwrap_or(Err(NotTaken::TooSlow)) {
            tracing::warn!(%reason, "stopping without a snapshot; the next start runs commands again");
        }
    }

    fn is_needed(&self, last_change: Index) -> bool {
        let saved = self.store.newest().map_or(Index(0), |newest| newest.meta.last.index);
        let machine = self.machine.borrow();
        let is_program =
            machine.name.as_deref().is_some_and(|name| Capabilities::of_type(name).has_user_code());
        is_program && !machine.is_durable && last_change > saved && !self.leaving.has_left()
    }

    async fn take(&mut self, last_change: Index) -> Result<(), NotTaken> {
        let has_applied = self.status.wait_for(|it| !it.is_attached() || it.applied >= last_change);
        drop(timeout(CATCH_UP_TIMEOUT, has_applied).await);
        let status = self.status.borrow().clone();
        if !status.is_attached() {
            return Err(NotTaken::Broken(status.machine));
        }
        if let Some(stall) = status.stall.filter(|_| status.applied < last_change) {
            return Err(NotTaken::Broken(stall));
        }
        self.is_urgent.send_replace(true);
        let taken = ask(&self.requests, |request| request).await;
        taken.map_or(Ok(()), |taken| taken.map(drop).map_err(NotTaken::Failed))
    }
}

/// Returns how long after the signal the snapshot must be done.
fn time_limit(grace: Duration) -> Duration {
    grace.saturating_sub(RESERVE.min(grace / 4))
}
