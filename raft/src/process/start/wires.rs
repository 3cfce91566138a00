//! The queues between the tasks of the process. Each end is in the group of the task that takes it.
//!
//! A task learns that another has ended when their queue closes. So an end that only one task has is never copied.

use std::sync::Arc;

use protocol::client::operator::Plea;
use tokio::sync::{mpsc, watch};

use crate::consensus::{Index, NodeId};
use crate::fatal::FatalError;
use crate::peer::gossip_link::GossipView;
use crate::pipeline::digest_commits::{CommitsStatus, MachineCall, MachineEvent};
use crate::pipeline::digest_entries::EntriesEvent;
use crate::pipeline::machine_link::KnownMachine;
use crate::pipeline::snapshot_capture::{MAX_SNAPSHOT_REQUESTS, Relabelling, SnapshotRequest};
use crate::process::tasks::{QUEUE_EVENTS, Synced};

/// Calls that wait for the connection to the state machine.
const QUEUE_CALLS: usize = 64;

pub(super) struct Wires {
    pub(super) common: CommonEnds,
    pub(super) pipeline: PipelineEnds,
    pub(super) snapshotter: SnapshotterEnds,
    pub(super) machine: MachineEnds,
    /// The first failure ends the process.
    pub(super) failures: mpsc::Receiver<FatalError>,
    /// For the thread of the log.
    pub(super) synced: watch::Sender<Synced>,
    /// For the task that finds peers.
    pub(super) gossip_view: watch::Sender<GossipView>,
    /// For the task that waits for a signal.
    pub(super) stop: watch::Sender<bool>,
    /// For the task that carries pleas to the leader.
    pub(super) pleas: mpsc::Receiver<(NodeId, Plea)>,
}

/// The ends that any task can copy.
pub(super) struct CommonEnds {
    /// The queue of the first stage.
    pub(super) inbox: mpsc::Sender<EntriesEvent>,
    pub(super) snapshot_requests: mpsc::Sender<SnapshotRequest>,
    pub(super) failed: mpsc::Sender<FatalError>,
    /// The status of the second stage, also while a replay hides it from the handlers.
    pub(super) status: watch::Receiver<CommitsStatus>,
    pub(super) leader: watch::Receiver<Option<NodeId>>,
    pub(super) committed: watch::Receiver<Index>,
    pub(super) synced: watch::Receiver<Synced>,
    pub(super) machine: watch::Receiver<KnownMachine>,
    pub(super) gossip_view: watch::Receiver<GossipView>,
    pub(super) stopping: watch::Receiver<bool>,
}

/// The ends of the task of the two stages.
pub(super) struct PipelineEnds {
    pub(super) inbox: mpsc::Receiver<EntriesEvent>,
    pub(super) link: mpsc::Receiver<MachineEvent>,
    pub(super) calls: mpsc::Sender<MachineCall>,
    pub(super) pleas: mpsc::Sender<(NodeId, Plea)>,
    pub(super) status: watch::Sender<CommitsStatus>,
    pub(super) leader: watch::Sender<Option<NodeId>>,
    pub(super) committed: watch::Sender<Index>,
}

pub(super) struct SnapshotterEnds {
    pub(super) relabelling: Arc<Relabelling>,
    pub(super) requests: mpsc::Receiver<SnapshotRequest>,
}

/// The ends of the link to the state machine.
pub(super) struct MachineEnds {
    pub(super) calls: mpsc::Receiver<MachineCall>,
    pub(super) events: mpsc::Sender<MachineEvent>,
    pub(super) known: watch::Sender<KnownMachine>,
}

impl Wires {
    pub(super) fn new(first_status: CommitsStatus) -> Self {
        let (to_inbox, inbox) = mpsc::channel(QUEUE_EVENTS);
        let (to_link_events, link_events) = mpsc::channel(QUEUE_EVENTS);
        let (to_calls, calls) = mpsc::channel(QUEUE_CALLS);
        let (to_snapshot_requests, snapshot_requests) = mpsc::channel(MAX_SNAPSHOT_REQUESTS);
        let (to_pleas, pleas) = mpsc::channel(1);
        let (to_failures, failures) = mpsc::channel(1);

        let (status, status_seen) = watch::channel(first_status);
        let (leader, leader_seen) = watch::channel(None);
        let (committed, committed_seen) = watch::channel(Index(0));
        let (synced, synced_seen) = watch::channel(Synced::default());
        let (machine, machine_seen) = watch::channel(KnownMachine::default());
        let (gossip_view, gossip_view_seen) = watch::channel(GossipView::default());
        let (stop, stopping) = watch::channel(false);

        let common = CommonEnds {
            inbox: to_inbox,
            snapshot_requests: to_snapshot_requests,
            failed: to_failures,
            status: status_seen,
            leader: leader_seen,
            committed: committed_seen,
            synced: synced_seen,
            machine: machine_seen,
            gossip_view: gossip_view_seen,
            stopping,
        };
        Self {
            common,
            pipeline: PipelineEnds {
                inbox,
                link: link_events,
                calls: to_calls,
                pleas: to_pleas,
                status,
                leader,
                committed,
            },
            snapshotter: SnapshotterEnds {
                requests: snapshot_requests,
                relabelling: Arc::default(),
            },
            machine: MachineEnds { calls, events: to_link_events, known: machine },
            failures,
            synced,
            gossip_view,
            stop,
            pleas,
        }
    }
}
