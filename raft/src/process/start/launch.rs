//! Starts the tasks of the process, group by group.

use std::sync::Arc;

use protocol::client::operator::Plea;
use protocol::wire::Endpoint;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task;

use super::Listeners;
use super::wires::{CommonEnds, MachineEnds, PipelineEnds, SnapshotterEnds};
use crate::api::calls::ClientServer;
use crate::api::connection_limits::ConnectionLimits;
use crate::api::handles::{Handles, MAX_SESSION_OPENINGS};
use crate::api::operator::OperatorServer;
use crate::api::store::StoreClient;
use crate::api::{etcd, http, rpc};
use crate::consensus::{Index, NodeId};
use crate::membership::node::Node;
use crate::observe::counters::Metrics;
use crate::observe::reports::Reports;
use crate::peer::gossip_link::{self, GossipView};
use crate::peer::leaving::Leaver;
use crate::peer::peer_search::{Introductions, PeerSearch};
use crate::peer::peers::Peers;
use crate::peer::snapshot_transfer::{Receiver, Senders, SendersContext};
use crate::pipeline::digest_commits::CommitsStatus;
use crate::pipeline::digest_entries::{DigestEntries, EntriesEvent};
use crate::pipeline::local_snapshots::LocalSnapshots;
use crate::pipeline::machine_link::versions::VersionLink;
use crate::pipeline::machine_link::{self, RaftIdentity, notices};
use crate::pipeline::snapshot_capture::Snapshotter;
use crate::process::last_snapshot::{Ending, LastSnapshot};
use crate::process::tasks::PipelineTask;
use crate::process::{RunMode, Spawner, alarms, bootstrap, quota, results, wait_for_stop};
use crate::settings::{Config, Discovery};
use crate::wal::Writer;

/// What the tasks are made of.
pub(super) struct Parts {
    pub(super) config: Config,
    pub(super) node: Arc<Node>,
    pub(super) metrics: Arc<Metrics>,
    pub(super) reports: Arc<Reports>,
    pub(super) common: CommonEnds,
    pub(super) local_snapshots: LocalSnapshots,
}

impl Parts {
    /// Returns what the handlers of requests hold. They see this `status` of the second stage.
    pub(super) fn handles(
        &self,
        peers: &Peers,
        status: watch::Receiver<CommitsStatus>,
        introductions: Introductions,
    ) -> Handles {
        let Self { config, node, metrics, reports, common, local_snapshots } = self;
        let receiver = Receiver::new(
            local_snapshots.clone(),
            Arc::clone(node),
            common.inbox.clone(),
            Arc::clone(metrics),
        );

        Handles {
            session_openings: Arc::new(Semaphore::new(MAX_SESSION_OPENINGS)),
            node: Arc::clone(node),
            inbox: common.inbox.clone(),
            routes: peers.routes(),
            commits: status,
            machine: common.machine.clone(),
            gossip_view: common.gossip_view.clone(),
            leader: common.leader.clone(),
            committed: common.committed.clone(),
            introductions,
            leaving: Arc::default(),
            snapshot_requests: common.snapshot_requests.clone(),
            receiver: Arc::new(receiver),
            election_timeout: config.tick * config.election_ticks_max,
            tick: config.tick,
            request_timeout: config.request_timeout,
            fsync: config.fsync,
            access: config.access.clone(),
            key_file: config.key_file.clone(),
            metrics: Arc::clone(metrics),
            reports: Arc::clone(reports),
            watchers: Arc::default(),
            last_overview: Arc::default(),
            quota_bytes: config.quota_bytes,
        }
    }
}

/// Each method starts one group of tasks.
pub(super) struct Launch {
    pub(super) parts: Parts,
    pub(super) handles: Arc<Handles>,
    pub(super) tasks: Spawner,
}

impl Launch {
    /// The task of the two stages. The process ends when this task does.
    pub(super) fn pipeline(
        &mut self,
        stage: DigestEntries,
        log: Writer,
        peers: Peers,
        ends: PipelineEnds,
        ending: Ending,
    ) -> task::Id {
        let Parts { config, node, metrics, common, local_snapshots, .. } = &self.parts;
        let senders = Senders::new(SendersContext {
            node: Arc::clone(node),
            local_snapshots: local_snapshots.clone(),
            inbox: common.inbox.clone(),
            routes: self.handles.routes.clone(),
            bytes_per_s: config.snapshot_bytes_per_s,
            metrics: Arc::clone(metrics),
        });

        let pipeline = PipelineTask {
            stage,
            inbox: ends.inbox,
            synced: common.synced.clone(),
            log,
            peers,
            senders,
            keep_trailing_bytes: config.keep_trailing_bytes,
            link: ends.link,
            calls: ends.calls,
            pleas: ends.pleas,
            status: ends.status,
            leader: ends.leader,
            committed: ends.committed,
            tick: config.tick,
            metrics: Arc::clone(metrics),
        };
        let reports = Arc::clone(&self.handles.reports);
        self.tasks.spawn(pipeline.run(reports, ending, common.stopping.clone()))
    }

    pub(super) fn stop_and_leave(
        &mut self,
        mode: watch::Receiver<RunMode>,
        stop: watch::Sender<bool>,
    ) {
        let Parts { config, node, common, .. } = &self.parts;
        self.tasks.spawn(wait_for_stop(mode, Arc::clone(&self.handles), stop));

        let leaver = Leaver {
            leaving: Arc::clone(&self.handles.leaving),
            node: Arc::clone(node),
            inbox: common.inbox.clone(),
            routes: self.handles.routes.clone(),
            member: config.member().cloned(),
            limit: config.leave_timeout,
        };
        self.tasks.spawn(leaver.run());
    }

    /// The task that takes snapshots, and the one that asks for a last snapshot once the node is `drained`.
    pub(super) fn snapshots(
        &mut self,
        ends: SnapshotterEnds,
        mode: watch::Receiver<RunMode>,
        drained: watch::Receiver<Index>,
    ) {
        let Parts { config, node, metrics, common, local_snapshots, .. } = &self.parts;
        let (is_urgent, urgency) = watch::channel(false);

        let snapshotter = Snapshotter {
            store: local_snapshots.store().clone(),
            node: Arc::clone(node),
            inbox: common.inbox.clone(),
            status: self.handles.commits.clone(),
            machine: config.state_machine.clone(),
            leader: common.leader.clone(),
            known_machine: common.machine.clone(),
            requests: ends.requests,
            schedule: config.snapshot_schedule,
            bytes_per_s: config.snapshot_bytes_per_s,
            metrics: Arc::clone(metrics),
            reports: Arc::clone(&self.handles.reports),
        };
        self.tasks.spawn(snapshotter.run(urgency, ends.relabelling));

        let last_snapshot = LastSnapshot {
            drained,
            mode,
            leaving: Arc::clone(&self.handles.leaving),
            store: local_snapshots.store().clone(),
            machine: common.machine.clone(),
            status: self.handles.commits.clone(),
            requests: common.snapshot_requests.clone(),
            is_urgent,
        };
        self.tasks.spawn(last_snapshot.run());
    }

    /// The tasks that talk to the state machine.
    pub(super) fn machine_link(&mut self, ends: MachineEnds, has_empty_log: bool) {
        let Parts { config, node, common, local_snapshots, .. } = &self.parts;

        // The link must see the real status, also during a replay.
        let shared = Handles { commits: common.status.clone(), ..Handles::clone(&self.handles) };
        self.tasks.spawn(feed_machine(
            config.state_machine.clone(),
            shared,
            has_empty_log.then(|| common.committed.clone()),
            local_snapshots.clone(),
            ends,
        ));

        self.tasks.spawn(notices::run(
            node.id,
            common.inbox.clone(),
            common.machine.clone(),
            common.leader.clone(),
            self.handles.routes.clone(),
        ));
    }

    pub(super) fn discovery(
        &mut self,
        gossip_view: watch::Sender<GossipView>,
        callers: mpsc::Receiver<String>,
    ) {
        let Parts { config, node, common, .. } = &self.parts;
        self.tasks.spawn(find_peers(
            config.discovery.clone(),
            Arc::clone(node),
            gossip_view,
            common.inbox.clone(),
            callers,
        ));
    }

    /// A rotation changes the key file while the node runs.
    pub(super) fn follow_keys(&mut self) {
        let key_file = self.parts.config.key_file.clone();
        let node = Arc::clone(&self.parts.node);
        let keys = node.keys();
        self.tasks.spawn(key_file.follow(keys, move |keys| node.set_keys(&keys)));
    }

    /// The tasks that watch the node through the same calls as clients and operators.
    pub(super) fn observers(
        &mut self,
        serves_etcd: bool,
        pleas: mpsc::Receiver<(NodeId, Plea)>,
        is_doubted: bool,
    ) {
        let Self { parts: Parts { config, node, common, .. }, handles, tasks } = self;
        let client = || ClientServer::new(Arc::clone(handles));
        let operator = || OperatorServer::new(client());

        tasks.spawn(alarms::run(client(), common.failed.clone()));
        tasks.spawn(alarms::ask_for_other_cluster(config.clone(), client(), common.failed.clone()));

        // The key-value store.
        let for_keys = client();
        tasks.spawn(async move { StoreClient::of(&for_keys).count_keys().await });
        let for_history = client();
        tasks.spawn(async move { StoreClient::of(&for_history).watch_history(serves_etcd).await });

        // Tokens and certificates.
        node.gate.begin();
        tasks.spawn(operator().follow_access());
        tasks.spawn(operator().review_expiries());
        if let Some(https) = config.access.https.clone() {
            tasks.spawn(http::certificate::follow_expiry(https, Arc::clone(&handles.reports)));
        }

        // The results and the work of a program, and the room for them.
        tasks.spawn(results::carry_pleas(Arc::clone(handles), pleas));
        tasks.spawn(results::follow_news(Arc::clone(handles), is_doubted));
        tasks.spawn(results::save_after_voids(Arc::clone(handles)));
        tasks.spawn(operator().watch_failed_work());
        tasks.spawn(quota::watch(Arc::clone(handles), config.min_free_bytes));
    }

    /// Serves the ports. Returns the connections for HTTP, which may finish their requests at the end.
    pub(super) fn ports(&mut self, listeners: Listeners) -> http::Connections {
        let Self { parts: Parts { config, common, .. }, handles, tasks } = self;
        let idle_timeout = config.http_idle_timeout;

        // The etcd port takes its share of the connections from the other ports.
        let mut limits = ConnectionLimits::make();
        if let Some(listener) = listeners.etcd {
            let (of_others, of_etcd) = limits.with_etcd();
            limits = of_others;
            let stopping = common.stopping.clone();
            tasks.spawn(etcd::run(listener, Arc::clone(handles), of_etcd, idle_timeout, stopping));
        }

        let receiver = Arc::clone(&handles.receiver);
        tasks.spawn(async move { receiver.drop_stalled_transfers().await });

        let connections =
            http::Connections::new(common.stopping.clone()).with_head_timeout(idle_timeout);
        tasks.spawn(http::run(
            listeners.http,
            Arc::clone(handles),
            limits.http,
            connections.clone(),
        ));
        if let Some(local) = listeners.local {
            tasks.spawn(rpc::run(local, Arc::clone(handles), limits));
        }
        tasks.spawn(rpc::run(listeners.raft, Arc::clone(handles), limits));
        connections
    }

    /// Creates a cluster. `founding`: whether a crash has interrupted that before.
    pub(super) fn bootstrap(&mut self, founding: bool) {
        let Parts { config, node, common, .. } = &self.parts;
        self.tasks.spawn(bootstrap::bootstrap(
            config.clone(),
            Arc::clone(node),
            founding,
            common.gossip_view.clone(),
            common.synced.clone(),
            common.inbox.clone(),
            common.failed.clone(),
        ));
    }
}

/// Follows gossip, or asks the nodes in the peers file.
async fn find_peers(
    discovery: Discovery,
    node: Arc<Node>,
    gossip_view: watch::Sender<GossipView>,
    inbox: mpsc::Sender<EntriesEvent>,
    callers: mpsc::Receiver<String>,
) {
    match discovery {
        Discovery::Gossip(member) => gossip_link::run(member, node, gossip_view, inbox).await,
        Discovery::Peers(list) => {
            PeerSearch { list, node, gossip_view, inbox, callers }.run().await;
        }
    }
}

/// Connects to the state machine once this node knows the [origin](crate::snapshots::storage::Store::origin) of the state,
/// because the state machine stores that id. A node with an empty log knows it at its `first_commit`:
/// a loaded cluster begins with a snapshot.
async fn feed_machine(
    machine: Endpoint,
    Handles { node, inbox, snapshot_requests, commits: status, .. }: Handles,
    first_commit: Option<watch::Receiver<Index>>,
    local_snapshots: LocalSnapshots,
    MachineEnds { calls, events, known }: MachineEnds,
) {
    let ours = node.known_cluster().await;
    if let Some(mut committed) = first_commit
        && committed.wait_for(|index| *index > Index(0)).await.is_err()
    {
        return;
    }
    let cluster = local_snapshots.store().origin().unwrap_or(ours);
    let feeder = RaftIdentity { cluster, node: node.id, boot: node.boot };

    let store = local_snapshots.store().clone();
    let snapshots = Arc::new(local_snapshots);
    let (own, mut own_seen) = watch::channel(None);
    let versions = VersionLink {
        machine: machine.clone(),
        identity: feeder,
        snapshots: Arc::<LocalSnapshots>::clone(&snapshots),
        newest_snapshot: Box::new(move || store.newest()),
        snapshot_requests,
        status,
        stage: inbox.clone(),
        own,
    };

    let pass_on = async {
        while own_seen.changed().await.is_ok() {
            let own = own_seen.borrow_and_update().clone().map(Box::new);
            drop(inbox.send(EntriesEvent::OwnFiles(own)).await);
        }
    };
    let link = machine_link::serve(machine, feeder, snapshots, known, events, calls);
    tokio::join!(link, versions.run(), pass_on);
}
