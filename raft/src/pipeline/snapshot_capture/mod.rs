//! Takes snapshots of the state machine, so that the log stays small.
//!
//! ```text
//!  due (schedule, state machine or operator) ─▶ offset of this node ─▶ begin_snapshot
//!    ─▶ session table from digest_commits ─▶ read_snapshot … into a file ─▶ sync, rename
//!    ─▶ the core compacts the log
//! ```
//!
//! The state machine pins its state at an applied index while new entries arrive. The session table
//! is copied later, so it can be newer. It contains its own index, so that a restored node applies
//! no entry twice.

mod schedule;
mod taking;

use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, UNIX_EPOCH};

use protocol::backoff::Backoff;
use protocol::compat::Worded;
use protocol::wire::Endpoint;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, sleep_until};

use crate::consensus::{NodeId, SnapshotMeta};
use crate::membership::node::Node;
use crate::observe::counters::Metrics;
use crate::observe::reports::Reports;
use crate::pipeline::ask;
use crate::pipeline::digest_commits::CommitsStatus;
use crate::pipeline::digest_entries::EntriesEvent;
use crate::pipeline::machine_link::KnownMachine;
use crate::session::SessionTable;
use crate::snapshots::storage::{Store, StoredSnapshot};

pub use self::schedule::Schedule;
use self::taking::TakeError;

/// Interval between two checks of the schedule.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// Maximum number of operators that wait for a snapshot.
pub(crate) const MAX_SNAPSHOT_REQUESTS: usize = 16;
/// Backoff after a failure.
const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_mins(2);
/// Longest pause after a failed attempt that took long.
const MAX_PAUSE: Duration = Duration::from_mins(40);

/// An operator's request, answered when the snapshot is durable. The error is text for operators.
pub type SnapshotRequest = oneshot::Sender<Worded<StoredSnapshot>>;

/// What a snapshot has beside the data of the state machine.
#[derive(Debug)]
pub(crate) struct Label {
    pub(crate) meta: SnapshotMeta,
    pub(crate) session_table: SessionTable,
}

/// Set when a load needs only one more snapshot. It may give that a later index, at which the log continues after the next start.
pub(crate) type Relabelling = OnceLock<Box<dyn Fn(&Label) -> Option<Label> + Send + Sync>>;

/// The task that takes snapshots.
#[derive(Debug)]
pub struct Snapshotter {
    /// The snapshot files of this node.
    pub store: Store,
    /// This node.
    pub node: Arc<Node>,
    /// Queue of the first pipeline stage.
    pub inbox: mpsc::Sender<EntriesEvent>,
    /// Status of the second pipeline stage.
    pub status: watch::Receiver<CommitsStatus>,
    /// Endpoint of the state machine.
    pub machine: Endpoint,
    /// The current leader, if known.
    pub leader: watch::Receiver<Option<NodeId>>,
    /// Tells whether the state machine asks for a snapshot.
    pub known_machine: watch::Receiver<KnownMachine>,
    /// Requests of operators.
    pub requests: mpsc::Receiver<SnapshotRequest>,
    /// When a snapshot is due.
    pub schedule: Schedule,
    /// Maximum bytes per second to read from the state machine; `None` = no limit.
    pub bytes_per_s: Option<u64>,
    /// Counters. They include the growth of the log since the last snapshot.
    pub metrics: Arc<Metrics>,
    /// Gets how the snapshots fare.
    pub reports: Arc<Reports>,
}

impl Snapshotter {
    /// Runs until the process ends. `is_urgent` becomes true when the stop of the process waits for a snapshot.
    pub(crate) async fn run(
        mut self,
        is_urgent: watch::Receiver<bool>,
        relabelling: Arc<Relabelling>,
    ) {
        self.node.known_cluster().await;
        let mut backoff = Backoff::new(MIN_BACKOFF, MAX_BACKOFF);
        let (mut not_before, mut rested) = (Instant::now(), Instant::now());
        // A snapshot was due, and failed. The state machine may not ask for it again.
        let mut is_owed = false;
        // When the snapshot that is due begins, and how long the last one took.
        let (mut planned, mut took) = (None, None);
        let mut requests = Vec::new();
        loop {
            tokio::select! {
                () = crate::chores::next_round(CHECK_INTERVAL) => {}
                () = sleep_until(planned.unwrap_or(not_before)), if planned.is_some() => {}
                received = self.requests.recv_many(&mut requests, MAX_SNAPSHOT_REQUESTS), if requests.is_empty() => {
                    if received == 0 {
                        return;
                    }
                }
            }
            requests.retain(|request: &SnapshotRequest| !request.is_closed());
            let is_due = Instant::now() >= not_before && self.is_due(is_owed, rested);
            let has_leader = self.leader.borrow().is_some();
            let is_stopping = *is_urgent.borrow();
            let is_wanted = if requests.is_empty() {
                is_due && has_leader && !is_stopping
            } else {
                has_leader || is_stopping || self.knows_its_entries().await
            };
            if !is_wanted {
                planned = None;
                continue;
            }
            if requests.is_empty() && planned.is_none_or(|begin| Instant::now() < begin) {
                if planned.is_none() {
                    planned = Some(Instant::now() + self.offset(took).await.unwrap_or_default());
                }
                continue;
            }
            let was_due = is_owed || self.is_due(false, rested);
            let begun = Instant::now();
            let taken = self.take_and_count_seconds(&is_urgent, &relabelling).await;
            // An operator may have got the last snapshot again, in no time.
            took = planned.take().map(|_| begun.elapsed()).filter(|_| taken.is_ok()).or(took);
            self.reports.snapshot_running_s.store(0, Ordering::Relaxed);
            is_owed = was_due && taken.is_err();
            match &taken {
                Ok(_) => {
                    backoff.reset();
                    not_before = Instant::now();
                    rested = not_before + schedule::REST_FACTOR * begun.elapsed();
                }
                Err(error) => {
                    self.metrics.snapshots_failed.inc();
                    tracing::warn!(%error, will_retry = is_owed, "snapshot failed");
                    // The attempt may have held up the commands. They get most of the time.
                    not_before =
                        Instant::now() + backoff.next().max(MAX_PAUSE.min(4 * begun.elapsed()));
                }
            }
            let answer = taken.map_err(|error| error.to_string());
            self.reports.snapshot_failure.send_replace(answer.as_ref().err().cloned());
            requests.drain(..).for_each(|request| drop(request.send(answer.clone())));
        }
    }

    /// After a restart without a leader, this node may not know that its applied entries are committed.
    async fn knows_its_entries(&self) -> bool {
        let status = ask(&self.inbox, EntriesEvent::Status).await;
        status.is_some_and(|core| self.status.borrow().is_known_as_committed(core.commit_index))
    }

    fn is_due(&self, is_owed: bool, rested: Instant) -> bool {
        let newest = self.store.newest();
        let status = self.status.borrow();
        let taken = newest.as_ref().map_or(0, |snapshot| snapshot.meta.last.index.0);
        if !status.has_state() || status.applied.0 <= taken {
            return false;
        }
        let leads = *self.leader.borrow() == Some(self.node.id);
        let bytes = newest.map_or(0, |snapshot| snapshot.bytes);
        let grown = self.metrics.log_grown_bytes.load(Ordering::Relaxed);
        let grown = if Instant::now() < rested { schedule::while_resting(grown) } else { grown };
        is_owed
            || self.known_machine.borrow().wants_snapshot
            || self.schedule.is_due(grown, bytes, leads)
    }

    /// Returns how long a due snapshot waits, if the last one `took` this long. A learner need not
    /// wait: no quorum depends on it.
    async fn offset(&self, took: Option<Duration>) -> Option<Duration> {
        let voters = ask(&self.inbox, EntriesEvent::Status).await?.membership.voters;
        let place = voters.iter().position(|voter| *voter == self.node.id)?;
        let bytes = self.store.newest().map_or(0, |snapshot| snapshot.bytes);
        let bytes = bytes.max(self.metrics.log_grown_bytes.load(Ordering::Relaxed));
        let by_rate = || (1000 * bytes).checked_div(self.bytes_per_s?).map(Duration::from_millis);
        let expected = took.or_else(by_rate).unwrap_or_default();
        Some(schedule::offset(UNIX_EPOCH.elapsed().ok()?, expected, place, voters.len()))
    }

    async fn take_and_count_seconds(
        &self,
        is_urgent: &watch::Receiver<bool>,
        relabelling: &Relabelling,
    ) -> Result<StoredSnapshot, TakeError> {
        let counting = async {
            let begun = Instant::now();
            loop {
                sleep(CHECK_INTERVAL).await;
                self.reports.snapshot_running_s.store(begun.elapsed().as_secs(), Ordering::Relaxed);
            }
        };
        tokio::select! {
            taken = self.take(is_urgent, relabelling) => taken,
            never = counting => never,
        }
    }
}
