//! State of one run of raft: both stages, the log, the snapshots and the tasks around them.

use std::collections::BTreeMap;
use std::sync::Arc;

use raft::consensus::{Envelope, Membership, NodeId, Token};
use raft::fatal::FatalError;
use raft::observe::counters::Metrics;
use raft::observe::reports::ResultNews;
use raft::pipeline::digest_commits::MachineEvent;
use raft::pipeline::digest_entries::{DigestEntries, EntriesEvent};
use raft::pipeline::leadership_transfer::TransferOutcome;
use raft::pipeline::local_snapshots::LocalSnapshots;
use raft::process::tasks::Synced;
use raft::snapshots::storage::Store;
use raft::wal::{Request, Worker};
use tokio::sync::{mpsc, oneshot, watch};

use super::callers::{Caller, Origin};
use super::link::Link;
use super::queue::Time;
use super::receiving::Reception;
use super::sending::Sending;
use super::shadow::Shadow;
use super::taking::Taking;
use super::versions::VersionLink;

/// A request of a peer that waits for its answer.
pub struct Asked {
    /// Slot of the peer.
    pub slot: usize,
    /// Start number of the peer's process.
    pub start: u64,
    /// The peer's token for the request.
    pub token: Token,
    /// Attempt number, if the request installs a snapshot.
    pub install: Option<u64>,
    pub answer: oneshot::Receiver<Envelope>,
}

/// Models the log's thread.
pub struct Log {
    pub worker: Worker,
    /// Requests for the next write.
    pub waiting: Vec<Request>,
    /// Requests that are being written and synced.
    pub in_progress: Vec<Request>,
    /// Events for the first stage.
    pub events: mpsc::Receiver<EntriesEvent>,
    /// What is durable.
    pub synced: watch::Receiver<Synced>,
    /// Errors that end the process.
    pub failures: mpsc::Receiver<FatalError>,
}

pub struct RaftProcess {
    /// First stage, which contains the second.
    pub entries: DigestEntries,
    /// When the process began. Its steady clock counts from then.
    pub started: Time,
    /// Whether the first stage was told that the machine lacks room.
    pub lacks_room: bool,
    /// Events for the first stage.
    pub inbox: Vec<EntriesEvent>,
    /// Whether the pipeline is scheduled to run.
    pub is_scheduled: bool,
    /// What the link has told the second stage.
    pub told: Vec<MachineEvent>,
    pub log: Log,
    /// Expected contents of the log after all pending writes.
    pub planned: Shadow,
    /// The configuration in force.
    pub membership: Arc<Membership>,
    /// The leader, as far as this process knows.
    pub leader: Option<NodeId>,
    /// Snapshots on disk.
    pub store: Store,
    /// The same snapshots, for reading.
    pub local_snapshots: LocalSnapshots,
    /// Metrics. Some tasks read them to make decisions.
    pub metrics: Arc<Metrics>,
    /// Requests of peers that wait for answers.
    pub asked: Vec<Asked>,
    /// Other requests that wait for answers.
    pub callers: Vec<Caller>,
    /// Origins of the requests that were forwarded to the leader, by number.
    pub forwarded: BTreeMap<u64, Origin>,
    /// Number of the last forwarded request.
    pub last_forward: u64,
    pub link: Link,
    pub versions: VersionLink,
    /// What the checks of results had found at the last tick.
    pub news: ResultNews,
    /// The snapshot that is being taken.
    pub taking: Taking,
    /// Snapshot transfers to peers.
    pub sendings: BTreeMap<NodeId, Sending>,
    /// The snapshot that is being received.
    pub reception: Option<Reception>,
    /// Leadership transfers that operators have requested.
    pub transfers: Vec<oneshot::Receiver<TransferOutcome>>,
    /// Whether this node has asked to leave the cluster.
    pub leaves: bool,
    /// Start number of the gossip process and cluster ID that were last announced to it.
    pub announced: Option<(u64, Option<u128>)>,
    /// Version of the gossip view that was last read.
    pub view_version: u64,
}
