//! Counters of this process, updated a few times per request or batch, and never per entry. The
//! pipeline stages report other values themselves.
//!
//! A channel, a queue or other state that tasks share is no metric, and belongs in `reports`.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::histogram::Histogram;
use protocol::client::{Answer, Outcome, QueryError, SubmitError, Submitted};
use protocol::tables::rejection::Rejection;

use crate::consensus::BatchNo;
use crate::wal::SyncCost;

/// Upper bounds of the latency buckets, in seconds.
const LATENCIES: [f64; 16] = [
    0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5,
    5.0, 10.0,
];
/// Upper bounds of the buckets for entries per batch.
const BATCHES: [f64; 12] =
    [1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 512.0, 1_024.0, 4_096.0];

/// Counts callers or connections. Each has a [`Ticket`] until it ends.
#[derive(Debug, Default)]
pub struct Tickets(Arc<()>);

/// Counts one caller.
#[derive(Debug, Default)]
pub struct Ticket {
    _counted: Arc<()>,
}

impl Tickets {
    /// Counts one more caller.
    pub fn issue(&self) -> Ticket {
        Ticket { _counted: Arc::clone(&self.0) }
    }

    /// Number of callers that wait.
    pub(crate) fn outstanding(&self) -> usize {
        Arc::strong_count(&self.0) - 1
    }
}

/// Commands, counted by outcome.
#[derive(Debug, Default)]
pub struct Submits {
    /// Applied, now or by an earlier attempt.
    pub applied: Counter,
    /// Refused by the state machine.
    pub refused_by_machine: Counter,
    /// Not applied.
    pub refused: Counter,
    /// Committed, but not applied in time.
    pub committed: Counter,
    /// The node does not know whether the command was applied.
    pub unknown: Counter,
}

/// Reads, counted by outcome.
#[derive(Debug, Default)]
pub struct Queries {
    /// Answered by the state machine.
    pub answered: Counter,
    /// Ended with an error.
    pub failed: Counter,
}

/// All counters.
#[derive(Debug)]
pub struct Metrics {
    started: Instant,
    /// How often this node learned of a new leader.
    pub leader_changes: Counter,
    /// How often this node became a candidate.
    pub elections: Counter,
    /// Messages from peers that broke the protocol.
    pub dropped_messages: Counter,
    /// Commands from the clients of this node.
    pub submits: Submits,
    /// Latency of these commands.
    pub submit_seconds: Histogram,
    /// Reads from the clients of this node.
    pub queries: Queries,
    /// Latency of these reads.
    pub query_seconds: Histogram,
    /// Time of a write to the log with its sync.
    pub sync_seconds: Histogram,
    /// Entries per write to the log.
    pub sync_entries: Histogram,
    /// Size of the log's files, in bytes.
    pub log_bytes: AtomicU64,
    /// Open connections to peers.
    pub peers_connected: Tickets,
    /// HTTP connections refused because of the limit.
    pub http_turned_away: Counter,
    /// Bytes of log records after the newest snapshot.
    pub log_grown_bytes: AtomicU64,
    /// Durable snapshots of this node's state machine.
    pub snapshots_taken: Counter,
    /// Snapshots that failed.
    pub snapshots_failed: Counter,
    /// Snapshots of the leader that replaced the log.
    pub snapshots_installed: Counter,
    /// Bytes of snapshots sent to peers.
    pub snapshot_bytes_sent: Counter,
    /// Bytes of snapshots received from leaders.
    pub snapshot_bytes_received: Counter,
    /// How often a leader has gone without handing over.
    pub(crate) leader_losses: Counter,
    /// How often a state machine that worked has failed.
    pub(crate) machine_failures: Counter,
    /// Commands from the clients of this node at which the program has failed.
    pub(crate) commands_failed: Counter,
    handed: AtomicU64,
    synced: AtomicU64,
    /// When the log last completed a batch, or got one while it was idle. In milliseconds since
    /// `started`.
    log_moved_ms: AtomicU64,
}

impl Default for Metrics {
    fn default() -> Self {
        Self {
            started: Instant::now(),
            leader_changes: Counter::default(),
            elections: Counter::default(),
            dropped_messages: Counter::default(),
            submits: Submits::default(),
            submit_seconds: Histogram::new(LATENCIES),
            queries: Queries::default(),
            query_seconds: Histogram::new(LATENCIES),
            sync_seconds: Histogram::new(LATENCIES),
            sync_entries: Histogram::new(BATCHES),
            log_bytes: AtomicU64::new(0),
            peers_connected: Tickets::default(),
            http_turned_away: Counter::default(),
            log_grown_bytes: AtomicU64::new(0),
            snapshots_taken: Counter::default(),
            snapshots_failed: Counter::default(),
            snapshots_installed: Counter::default(),
            snapshot_bytes_sent: Counter::default(),
            snapshot_bytes_received: Counter::default(),
            leader_losses: Counter::default(),
            machine_failures: Counter::default(),
            commands_failed: Counter::default(),
            handed: AtomicU64::new(0),
            synced: AtomicU64::new(0),
            log_moved_ms: AtomicU64::new(0),
        }
    }
}

impl Metrics {
    /// Counts a client's command that ended after `took`.
    pub(crate) fn note_submit(&self, took: Duration, end: &Result<Submitted, SubmitError>) {
        self.submit_seconds.observe(took.as_secs_f64());
        if let Ok(Submitted { outcome: Outcome::Refused(reason), .. }) = end
            && let Some(Rejection::Failed(_)) = Rejection::decode(reason)
        {
            self.commands_failed.inc();
        }
        let counter = match end {
            Ok(Submitted { outcome: Outcome::Done(_) | Outcome::AlreadyApplied, .. }) => {
                &self.submits.applied
            }
            Err(error) if error.is_no_room() => &self.submits.refused,
            Ok(Submitted { outcome: Outcome::Refused(_), .. })
            | Err(
                SubmitError::Refused { .. } | SubmitError::Declined { .. } | SubmitError::Denied(_),
            ) => &self.submits.refused_by_machine,
            Err(SubmitError::CommittedNotApplied { .. }) => &self.submits.committed,
            Err(SubmitError::Unknown { .. }) => &self.submits.unknown,
            Err(
                SubmitError::NotLeader { .. }
                | SubmitError::Busy
                | SubmitError::TooLarge { .. }
                | SubmitError::SessionExpired { .. }
                | SubmitError::OutsideWindow { .. }
                | SubmitError::AlreadyAcknowledged { .. },
            ) => &self.submits.refused,
        };
        counter.inc();
    }

    /// Counts a client's read that ended after `took`.
    pub(crate) fn note_query(&self, took: Duration, end: &Result<Answer, QueryError>) {
        self.query_seconds.observe(took.as_secs_f64());
        let counter = if end.is_ok() { &self.queries.answered } else { &self.queries.failed };
        counter.inc();
    }

    /// Records that the log got a batch. Called by one thread only.
    pub fn note_handed(&self, batch: BatchNo) {
        if self.synced.load(Ordering::Relaxed) == self.handed.load(Ordering::Relaxed) {
            self.log_moved_ms.store(self.now_ms(), Ordering::Relaxed);
        }
        self.handed.store(batch.0, Ordering::Relaxed);
    }

    /// Records that the log made everything up to `batch` durable. Called by one thread only.
    pub(crate) fn note_sync(&self, batch: BatchNo, cost: SyncCost) {
        self.sync_seconds.observe(cost.took.as_secs_f64());
        self.sync_entries.observe(u32::try_from(cost.entries).unwrap_or(u32::MAX).into());
        self.log_grown_bytes.fetch_add(cost.entry_bytes, Ordering::Relaxed);
        self.log_bytes.store(cost.disk_bytes, Ordering::Relaxed);
        self.log_moved_ms.store(self.now_ms(), Ordering::Relaxed);
        self.synced.store(batch.0, Ordering::Relaxed);
    }

    /// Returns the time since the last progress of the log. Zero if it is idle.
    pub(crate) fn log_stalled(&self) -> Duration {
        if self.synced.load(Ordering::Relaxed) >= self.handed.load(Ordering::Relaxed) {
            return Duration::ZERO;
        }
        let moved_ms = self.log_moved_ms.load(Ordering::Relaxed);
        Duration::from_millis(self.now_ms().saturating_sub(moved_ms))
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_stalls_only_without_progress() {
        let long_ago = Instant::now().checked_sub(Duration::from_hours(1)).unwrap();
        let metrics = Metrics { started: long_ago, ..Metrics::default() };
        assert_eq!(metrics.log_stalled(), Duration::ZERO);
        metrics.note_handed(BatchNo(1));
        assert!(metrics.log_stalled() < Duration::from_mins(1), "batch 1 was handed on just now");
        metrics.note_handed(BatchNo(2));
        metrics.note_sync(BatchNo(1), SyncCost::default());
        assert!(metrics.log_stalled() < Duration::from_mins(1), "batch 1 was finished just now");
        metrics.note_sync(BatchNo(2), SyncCost::default());
        assert_eq!(metrics.log_stalled(), Duration::ZERO);
    }
}
