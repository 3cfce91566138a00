//! What the tasks and the handlers of a node tell each other, apart from the events of the pipeline.
//!
//! Unlike a [metric](crate::observe::counters), a report can decide what the node does: whether a command
//! waits, which copy answers a read, or whether the node has room for writes.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use protocol::client::decisions::What;
use protocol::client::overview::StoreSize;
use protocol::client::schedules::Schedules;
use protocol::wire::Endpoint;
use tokio::sync::{Notify, watch};

use crate::consensus::Index;
use crate::intake::Intake;
use crate::observe::activity::Activity;
use crate::observe::counters::{Metrics, Tickets};
use crate::observe::decisions::Decisions;
use crate::wal::Errands;

/// What this node has last seen of its disk and its quota.
#[derive(Clone, Debug, Default)]
pub(crate) struct RoomReport {
    pub(crate) disk_free_bytes: Option<u64>,
    pub(crate) warnings: Vec<String>,
}

/// What the last look at the history of the store has found.
#[derive(Clone, Debug, Default)]
pub(crate) struct HistoryReport {
    /// What counts towards the quota.
    pub(crate) counted_bytes: u64,
    pub(crate) warning: Option<String>,
}

/// What the checks of results have found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResultNews {
    /// Why the copy of this node is stopped, for operators.
    pub difference: Option<Arc<str>>,
    /// For operators.
    pub warning: Option<String>,
    /// Whether the state must not be used after a restart of `raft`.
    pub is_doubtful: bool,
    /// An applied entry that has made the earlier marks void, if no snapshot contains it.
    pub all_void_at: Option<Index>,
    /// An applied entry that has named other surroundings, if a replay would begin before it.
    pub moved_at: Option<Index>,
}

impl ResultNews {
    /// Whether a replay would pass entries that cannot be checked any more.
    pub fn wants_snapshot(&self) -> bool {
        self.difference.is_none() && self.all_void_at.or(self.moved_at).is_some()
    }
}

/// The reports of one node.
#[derive(Debug, Default)]
pub struct Reports {
    /// The metrics of the same node.
    pub(crate) metrics: Arc<Metrics>,
    /// Where the commands of all ports wait for a place.
    pub(crate) intake: Arc<Intake>,
    /// Term of the last leader that this node has learned of; before the first, that of the log.
    pub(crate) leader_term: AtomicU64,
    /// Highest index of a command that this node has acknowledged.
    pub(crate) acknowledged_index: AtomicU64,
    /// Open HTTP connections.
    pub(crate) http_connections: Tickets,
    /// Commands and reads that wait at this node, forwarded or not.
    pub(crate) requests_waiting: Tickets,
    /// Memory for large queries of clients and for answers to them, in bytes.
    pub(crate) backlog_bytes: Arc<AtomicUsize>,
    /// Why the last snapshot failed. `None` if it succeeded.
    pub(crate) snapshot_failure: watch::Sender<Option<String>>,
    /// How long the present snapshot has been running; 0 without one.
    pub(crate) snapshot_running_s: AtomicU64,
    /// Highest revision that a client of the etcd port was told.
    pub(crate) told_revision: AtomicU64,
    pub(crate) activity: Activity,
    pub(crate) decisions: Decisions,
    /// What the checks of results have found.
    pub(crate) results: watch::Sender<ResultNews>,
    /// When the certificate for HTTPS expires, in seconds since 1970.
    pub(crate) certificate_expiry_s: watch::Sender<Option<u64>>,
    pub(crate) backups: watch::Sender<Schedules>,
    /// The first entry that the archiver of this node has not fetched. 0 before it has asked.
    pub(crate) archiver_lacks: AtomicU64,
    /// The archiver has left the successor a note in turn. Each receiver is an overrule that waits for that.
    pub(crate) reversals: watch::Sender<()>,
    /// What the supervisor has said about this machine.
    pub(crate) host_warning: watch::Sender<Option<String>>,
    pub(crate) room: watch::Sender<RoomReport>,
    pub(crate) history: watch::Sender<HistoryReport>,
    /// The result of the last count, and the wish for another one.
    pub(crate) store_size: watch::Sender<Option<StoreSize>>,
    pub(crate) wants_store_size: Notify,
    /// The size of a program's tables. It is known only with a quota.
    pub(crate) tables_bytes: watch::Sender<Option<u64>>,
    /// The way to the thread of the log, for a purge.
    pub(crate) log: OnceLock<Errands>,
    /// After the first half of a purge: the last entry in the files of the log that must go.
    pub(crate) purged_state: AtomicU64,
    /// Where the state machine listens.
    pub(crate) machine: OnceLock<Endpoint>,
    /// The warnings about the functions of the program, and when its state machine was last asked for them.
    pub(crate) functions: watch::Sender<(Vec<String>, Option<Instant>)>,
}

impl Reports {
    /// Returns empty reports for the node that has these metrics.
    pub(crate) fn new(metrics: &Arc<Metrics>) -> Arc<Self> {
        Arc::new(Self { metrics: Arc::clone(metrics), ..Self::default() })
    }

    /// Adds a line to the history of this node.
    pub(crate) fn decide(&self, what: What) {
        self.metrics.leader_losses.inc_by(matches!(what, What::LeaderLost { .. }).into());
        self.metrics.machine_failures.inc_by(matches!(what, What::MachineFails { .. }).into());
        self.decisions.note(self.leader_term.load(Ordering::Relaxed), what);
    }

    /// Returns the last known size of the store, and lets it be counted again.
    pub(crate) fn ask_store_size(&self) -> Option<StoreSize> {
        self.wants_store_size.notify_one();
        *self.store_size.borrow()
    }
}
