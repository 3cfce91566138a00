//! Opens the files and ports of the process, and starts its tasks.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::future::OptionFuture;
use protocol::client::decisions::What;
use protocol::keys::ClusterKeys;
use protocol::text_file;
use protocol::wire::{Endpoint, Listener};
use tokio::sync::{Semaphore, mpsc, watch};

use super::jump::{self, Jump};
use super::last_snapshot::{Ending, LastSnapshot};
use super::own_files::OwnFiles;
use super::replay::{Replay, scratch_time_ms};
use super::{
    RunError, RunMode, Spawner, StorageOptions, Stored, Tasks, alarms, bootstrap, level_hold, load,
    passed, quota, results, wait_for_stop,
};
use crate::api::calls::ClientServer;
use crate::api::connection_limits::ConnectionLimits;
use crate::api::handles::{Handles, MAX_SESSION_OPENINGS, Shared};
use crate::api::operator::{OperatorServer, stored_backups};
use crate::api::store::StoreClient;
use crate::api::{etcd, http, rpc};
use crate::consensus::{self, HardState, Index, LogId, Membership, NodeInfo, Raft, Restored};
use crate::counters::Metrics;
use crate::in_ticks;
use crate::membership::autopilot::{self, Autopilot, Policy};
use crate::membership::identity::DataDir;
use crate::membership::node::Node;
use crate::membership::start_over;
use crate::membership::starts::{self, Proof, Remembered, Starts};
use crate::peer::gossip_link::{self, GossipView};
use crate::peer::leaving::{LEAVE_REQUEST_INTERVAL, Leaver, Leaving};
use crate::peer::peer_search::{Introductions, PeerSearch};
use crate::peer::peers::Peers;
use crate::peer::snapshot_transfer::{Receiver, Senders, SendersContext};
use crate::pipeline::digest_commits::{self, DigestCommits, LinkCall, LinkEvent, Passed};
use crate::pipeline::digest_entries::{DigestEntries, EntriesEvent, ExtraEvent};
use crate::pipeline::local_snapshots::LocalSnapshots;
use crate::pipeline::machine_link::versions::VersionLink;
use crate::pipeline::machine_link::{self, KnownMachine, RaftIdentity, notices};
use crate::pipeline::snapshot_capture::{MAX_SNAPSHOT_REQUESTS, Snapshotter};
use crate::process::other_cluster;
use crate::process::tasks::{Extras, PipelineTask, QUEUE_EVENTS, Synced, in_ms, log_events};
use crate::reports::Reports;
use crate::session::SessionTable;
use crate::settings::{Config, Discovery};
use crate::snapshots::storage::Store;
use crate::wal::{Disk, Writer};

/// Calls that wait for the connection to the state machine.
const QUEUE_CALLS: usize = 64;

/// Ports that this process listens on.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ports {
    raft: u16,
    http: u16,
    etcd: Option<u16>,
}

struct Listeners {
    raft: Listener,
    http: Listener,
    etcd: Option<Listener>,
    /// Socket for clients in the same program.
    local: Option<Listener>,
    ports: Ports,
}

impl Listeners {
    async fn open(config: &Config) -> io::Result<Self> {
        let (raft, raft_port) = listen(config, config.raft_port).await?;
        let (http, http_port) = listen(config, config.http_port).await?;
        let etcd = OptionFuture::from(config.etcd_port.map(|port| listen(config, port)));
        let (etcd, etcd_port) = etcd.await.transpose()?.unzip();
        let local = OptionFuture::from(config.client_socket.as_deref().map(Listener::unix));
        let ports = Ports { raft: raft_port, http: http_port, etcd: etcd_port };
        Ok(Self { raft, http, etcd, local: local.await.transpose()?, ports })
    }
}

/// A process whose files and ports are open, but whose tasks have not started.
pub(super) struct Opened {
    pub(super) config: Config,
    node: Arc<Node>,
    /// Whether a crash interrupted the creation of a cluster.
    founding: bool,
    remembered: Remembered,
    files: Arc<OwnFiles>,
    stored: Stored,
    listeners: Listeners,
    /// Set if the node must first apply the entries that `--load` has copied.
    pub(super) jump: Option<Jump>,
}

impl Opened {
    pub(super) async fn open(mut config: Config, keys: &ClusterKeys) -> Result<Self, RunError> {
        if start_over::has_happened(&config.data_dir) {
            (config.bootstrap, config.load) = (None, None);
        }
        let directory = config.data_dir.join("raft");
        let files = Arc::new(OwnFiles::new(directory.clone()));
        let disk: Arc<dyn Disk> = Arc::<OwnFiles>::clone(&files);
        let mut data_dir = DataDir::open_on(Arc::clone(&disk), &directory)?;
        if let Some(file) = &config.load {
            let ports = Ports { raft: config.raft_port, http: config.http_port, etcd: None };
            let (raft_address, http_address) = advertised(&config, ports);
            let info = NodeInfo { name: config.name.clone(), raft_address, http_address };
            load::load(&config, file, info, &mut data_dir, &disk)?;
        } else {
            load::check_finished(&data_dir)?;
        }
        let jump = jump::attempt(&config, &data_dir, &disk)?;
        let stored = Stored::open(&disk, &StorageOptions::of(&config, &data_dir))?;
        if let Some(jump) = jump {
            stored.store.set_origin(jump.origin);
        }
        let restored = &stored.restored;
        let is_blank =
            restored.last == LogId::default() && restored.hard_state == HardState::default();
        data_dir.begin_boot(is_blank)?;
        let listeners = Listeners::open(&config).await.map_err(RunError::Listen)?;
        let (raft_address, http_address) = advertised(&config, listeners.ports);
        let founding = data_dir.identity().founding;
        let remembered = starts::file::begin(&data_dir)?;
        let name = config.name.clone();
        let node = Arc::new(Node::new(data_dir, keys, name, raft_address, http_address));
        tracing::info!(
            node = %node.id, boot = node.boot, name = node.name, last = %restored.last,
            snapshot = restored.snapshot.as_ref().map_or(0, |meta| meta.last.index.0),
            term = restored.hard_state.term.0, fsync = config.fsync, "starting"
        );
        let membership = newest_membership(restored);
        let is_alone = membership.is_some_and(|newest| newest.nodes.keys().eq([&node.id]));
        other_cluster::check(&config, &node, is_alone).await?;
        let is_sole_voter = membership.is_some_and(|newest| newest.is_sole_voter(node.id));
        if is_sole_voter && other_cluster::finds_twin(&config, &node).await {
            start_over::order(&node)?;
            return Err(RunError::Refused(Proof::RunsTwice));
        }
        Ok(Self { config, node, founding, remembered, files, stored, listeners, jump })
    }

    /// Starts the tasks, and announces the ports.
    pub(super) fn serve(self, mode: watch::Receiver<RunMode>) -> Result<Tasks, RunError> {
        let (config, ports) = (self.config.clone(), self.listeners.ports);
        let tasks = self.start(mode)?;
        announce(&config, ports)?;
        Ok(tasks)
    }

    /// Starts the tasks and connects them as in the diagram of the crate documentation.
    pub(super) fn start(self, mode: watch::Receiver<RunMode>) -> io::Result<Tasks> {
        let Self { config, node, founding, stored, listeners, .. } = self;
        let Stored { wal, restored, store, session_table } = stored;
        let (failed, failures) = mpsc::channel(1);
        let metrics = Arc::<Metrics>::default();
        let reports = Reports::new(&metrics);
        reports.machine.get_or_init(|| config.state_machine.clone());
        let known = restored.snapshot.as_ref().map_or(Index(0), |meta| meta.last.index);
        metrics.log_grown_bytes.store(wal.bytes_after(known), Ordering::Relaxed);
        metrics.leader_term.store(restored.hard_state.term.0, Ordering::Relaxed);
        metrics.log_bytes.store(wal.disk_bytes(), Ordering::Relaxed);
        reports.backups.send_replace(stored_backups(&node.directory));
        if let Err(error) = reports.decisions.keep_in(&node.directory.join("decisions")) {
            tracing::warn!(%error, "the history for `outrigger explain` will end with this process");
        }
        reports.decide(What::Started);
        let (inbox, mut inbox_events) = mpsc::channel(QUEUE_EVENTS);
        let (commits, commits_events) = mpsc::channel(QUEUE_EVENTS);
        let (link, link_events) = mpsc::channel(QUEUE_EVENTS);
        let (calls, calls_queue) = mpsc::channel(QUEUE_CALLS);
        let (synced, synced_seen) = watch::channel(Synced::default());
        let (gossip_view, gossip_view_seen) = watch::channel(GossipView::default());
        let (leader, leader_seen) = watch::channel(None);
        let (committed, committed_seen) = watch::channel(Index(0));
        let (stop, stopping) = watch::channel(false);
        let (snapshot_requests, requests) = mpsc::channel(MAX_SNAPSHOT_REQUESTS);
        let (machine_info, known_machine) = watch::channel(KnownMachine::default());
        let local_snapshots = LocalSnapshots::new(store.clone(), failed.clone());
        let (introductions, callers) = Introductions::new(config.peers());
        let connections =
            http::Connections::new(stopping.clone()).with_head_timeout(config.http_idle_timeout);
        let on_log_event = log_events(inbox.clone(), synced, failed.clone(), Arc::clone(&metrics));
        let log = Writer::spawn(wal, on_log_event)?;

        if let Some(again) = overdue_compaction(&store) {
            // The queue is still empty.
            inbox.try_send(again).expect("the queue is new");
        }
        let first = session_table
            .as_ref()
            .map_or(first_index(&restored), |session_table| session_table.last_index().next());
        let empty = restored.last.index == Index(0);
        let log_time_ms = session_table.as_ref().map_or(0, SessionTable::time_ms);
        let (remembered, to_store) = watch::channel(self.remembered);
        let is_doubted = start_over::is_doubted(&config.data_dir);
        reports.results.send_modify(|news| news.is_doubtful = is_doubted);
        let passed = passed::read(&config.data_dir);
        let second_stage = DigestCommits::new(first, session_table)
            .with_doubt(is_doubted)
            .with_passed(passed)
            .with_loading(self.jump.is_some(), scratch_time_ms())
            .with_machine_timeout(in_ticks(digest_commits::MACHINE_TIMEOUT, config.tick))
            .with_compare_interval(config.compare_interval.map(|time| in_ticks(time, config.tick)));
        let (holds_level, watch_hold) = level_hold::watch(config.data_dir.clone());
        let stage = entries_stage(&config, &node, restored, second_stage)
            .with_level_hold(holds_level)
            .with_first_command_delayed(true)
            .with_memory(Starts::new(remembered), start_over::differences(&config.data_dir))
            .with_ports(in_ms(config.request_timeout), etcd_url(&config, listeners.ports))
            .after_time(log_time_ms);
        let (pleas, pleas_queue) = mpsc::channel(1);
        let (extra_events, queue) = mpsc::channel(QUEUE_EVENTS);
        let extras =
            Extras { queue, link: link_events, calls, machine: known_machine.clone(), pleas };
        let leaving = Arc::<Leaving>::default();
        let (status, mut commits_status) = watch::channel(stage.commits().status());
        let (mut tasks, real_status) = (Spawner::default(), commits_status.clone());
        if let Some(Jump { after: last, .. }) = self.jump {
            let (snapshot_requests, stop) = (snapshot_requests.clone(), stop.clone());
            let replay = Replay { last, snapshot_requests, stop, inbox: inbox.clone() };
            replay.spawn(&mut tasks, &mut inbox_events, &mut commits_status);
        }
        let peers = Peers::new(Arc::clone(&node), inbox.clone(), Arc::clone(&metrics));
        let shared = Shared {
            session_openings: Arc::new(Semaphore::new(MAX_SESSION_OPENINGS)),
            node: Arc::clone(&node),
            inbox: inbox.clone(),
            routes: peers.routes(),
            commits: commits_status,
            machine: known_machine.clone(),
            gossip_view: gossip_view_seen.clone(),
            leader: leader_seen,
            committed: committed_seen,
            introductions,
            leaving: Arc::clone(&leaving),
            snapshot_requests,
            receiver: Arc::new(Receiver::new(
                local_snapshots.clone(),
                Arc::clone(&node),
                inbox.clone(),
                Arc::clone(&metrics),
            )),
            election_timeout: config.tick * config.election_ticks_max,
            tick: config.tick,
            request_timeout: config.request_timeout,
            fsync: config.fsync,
            access: config.access.clone(),
            key_file: config.key_file.clone(),
            metrics: Arc::clone(&metrics),
            watchers: Arc::default(),
            last_overview: Arc::default(),
            quota_bytes: config.quota_bytes,
        };
        let shared = Handles::new(shared, Arc::clone(&reports), extra_events.clone());
        let senders = Senders::new(SendersContext {
            node: Arc::clone(&node),
            local_snapshots: local_snapshots.clone(),
            inbox: inbox.clone(),
            routes: shared.routes.clone(),
            bytes_per_s: config.snapshot_bytes_per_s,
            metrics: Arc::clone(&metrics),
        });
        let (ending, (is_urgent, urgency)) = (Ending::default(), watch::channel(false));
        let last_snapshot = LastSnapshot {
            drained: ending.subscribe(),
            mode: mode.clone(),
            leaving: Arc::clone(&leaving),
            store: store.clone(),
            machine: known_machine.clone(),
            status: shared.commits.clone(),
            requests: shared.snapshot_requests.clone(),
            is_urgent,
        };
        let snapshotter = Snapshotter {
            store,
            node: Arc::clone(&node),
            inbox: inbox.clone(),
            commits,
            status: shared.commits.clone(),
            machine: config.state_machine.clone(),
            leader: shared.leader.clone(),
            known_machine,
            requests,
            schedule: config.snapshot_schedule,
            bytes_per_s: config.snapshot_bytes_per_s,
            metrics: Arc::clone(&metrics),
        };
        let pipeline = PipelineTask {
            stage,
            inbox: inbox_events,
            synced: synced_seen.clone(),
            log,
            peers,
            senders,
            keep_trailing_bytes: config.keep_trailing_bytes,
            commits: commits_events,
            calls: mpsc::channel(1).0,
            status,
            leader,
            committed,
            tick: config.tick,
            metrics: Arc::clone(&metrics),
        };

        let draining =
            tasks.spawn(pipeline.run_with(extras, Arc::clone(&reports), ending, stopping.clone()));
        tasks.spawn(wait_for_stop(mode, Arc::clone(&shared), stop));
        tasks.spawn(
            Leaver {
                leaving,
                node: Arc::clone(&node),
                inbox: inbox.clone(),
                routes: shared.routes.clone(),
                member: config.member().cloned(),
                limit: config.leave_timeout,
            }
            .run(),
        );
        tasks.spawn(snapshotter.run_with(urgency));
        tasks.spawn(last_snapshot.run());
        tasks.spawn(feed_machine(
            (config.state_machine.clone(), extra_events.clone(), passed),
            Shared { commits: real_status, ..Shared::clone(&shared) },
            empty.then(|| shared.committed.clone()),
            local_snapshots,
            machine_info,
            link,
            calls_queue,
        ));
        tasks.spawn(notices::run(
            node.id,
            inbox.clone(),
            shared.machine.clone(),
            shared.leader.clone(),
            shared.routes.clone(),
        ));
        tasks.spawn(find_peers(
            config.discovery.clone(),
            Arc::clone(&node),
            gossip_view,
            inbox.clone(),
            callers,
        ));
        let (key_file, key_user) = (config.key_file.clone(), Arc::clone(&node));
        let follow = key_file.follow(node.keys(), move |keys| key_user.set_keys(&keys));
        tasks.spawn(follow);
        tasks.spawn(self.files.watch(failed.clone()));
        tasks.spawn(watch_hold);
        tasks.spawn(starts::file::keep(Arc::clone(&node), to_store));
        let observer = || ClientServer::new(Arc::clone(&shared));
        tasks.spawn(alarms::run(observer(), failed.clone()));
        tasks.spawn(alarms::ask_for_other_cluster(config.clone(), observer(), failed.clone()));
        let (for_keys, for_history, serves_etcd) =
            (observer(), observer(), listeners.etcd.is_some());
        tasks.spawn(async move { StoreClient::of(&for_keys).count_keys().await });
        tasks.spawn(async move { StoreClient::of(&for_history).watch_history(serves_etcd).await });
        node.gate.begin();
        let operator = || OperatorServer::new(observer());
        tasks.spawn(operator().follow_access());
        tasks.spawn(operator().review_expiries());
        if let Some(https) = config.access.https.clone() {
            tasks.spawn(http::certificate::follow_expiry(https, Arc::clone(&reports)));
        }
        tasks.spawn(results::carry_pleas(Arc::clone(&shared), pleas_queue));
        tasks.spawn(results::follow_news(Arc::clone(&shared), is_doubted));
        tasks.spawn(results::save_after_voids(Arc::clone(&shared)));
        tasks.spawn(operator().watch_failed_work());
        tasks.spawn(quota::watch(Arc::clone(&shared), config.min_free_bytes));
        let mut limits = ConnectionLimits::make();
        if let Some(listener) = listeners.etcd {
            let most;
            (limits, most) = limits.with_etcd();
            let idle_timeout = config.http_idle_timeout;
            tasks.spawn(etcd::run(listener, Arc::clone(&shared), most, idle_timeout, stopping));
        }
        let receiver = Arc::clone(&shared.receiver);
        tasks.spawn(async move { receiver.drop_stalled_transfers().await });
        tasks.spawn(http::run_with(
            listeners.http,
            Arc::clone(&shared),
            limits.http,
            connections.clone(),
        ));
        if let Some(local) = listeners.local {
            tasks.spawn(rpc::run_with(local, Arc::clone(&shared), limits));
        }
        tasks.spawn(rpc::run_with(listeners.raft, shared, limits));
        if empty && (founding || config.bootstrap.is_some()) {
            let (gossip_view, synced) = (gossip_view_seen, synced_seen);
            let creation =
                bootstrap::bootstrap(config, node, founding, gossip_view, synced, inbox, failed);
            tasks.spawn(creation);
        }
        Ok(Tasks { all: tasks.0, draining, failures, connections, reports })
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

/// Listens on a port. Returns the port that the system chose if `port` is 0.
async fn listen(config: &Config, port: u16) -> io::Result<(Listener, u16)> {
    let address = SocketAddr::new(config.bind, port).to_string();
    let listener = Listener::tcp(&address).await?;
    let port = listener.local_address().map_or(port, |address| address.port());
    Ok((listener, port))
}

/// Returns the addresses of the raft port and the HTTP port for other nodes.
fn advertised(config: &Config, ports: Ports) -> (String, String) {
    if let Some(list) = config.peers() {
        return (list.raft_address().to_owned(), list.http_address().to_owned());
    }
    let address = |port| format!("{}:{port}", bracketed(&config.advertise));
    (address(ports.raft), address(ports.http))
}

fn etcd_url(config: &Config, ports: Ports) -> Option<String> {
    let scheme = if config.access.https.is_some() { "https" } else { "http" };
    let url = |port| format!("{scheme}://{}:{port}", bracketed(&config.advertise));
    config.etcd_url.clone().or(ports.etcd.map(url))
}

fn newest_membership(restored: &Restored) -> Option<&Membership> {
    let in_log = restored.memberships.last().map(|(_, membership)| membership);
    in_log.or(restored.snapshot.as_ref().map(|meta| &meta.membership))
}

/// Returns the first index in the log.
fn first_index(restored: &Restored) -> Index {
    restored.base.as_ref().map_or(Index(1), |base| base.last.index.next())
}

/// Returns the event that compacts the log up to the existing snapshots. The previous process may
/// have ended after it took a snapshot, but before it compacted the log.
fn overdue_compaction(store: &Store) -> Option<EntriesEvent> {
    let kept = store.all();
    let (oldest, newest) = (kept.first()?, kept.last()?);
    let oldest = oldest.meta.last.index;
    Some(EntriesEvent::SnapshotTaken { meta: newest.meta.clone(), oldest })
}

fn entries_stage(
    config: &Config,
    node: &Node,
    restored: Restored,
    commits: DigestCommits,
) -> DigestEntries {
    let tail = restored.tail.clone();
    let raft = Raft::new(
        consensus::Config {
            heartbeat_ticks: config.heartbeat_ticks,
            election_ticks_min: config.election_ticks_min,
            election_ticks_max: config.election_ticks_max,
            log_cache_bytes: config.log_cache_bytes,
            ..consensus::Config::new(node.id, rand::random())
        },
        restored,
    );
    let ticks = |time| in_ticks(time, config.tick);
    let policy = Policy {
        target_voters: config.target_voters,
        max_learners: config.max_learners,
        min_voters: config.min_voters,
        promote_after_ticks: ticks(config.promote_after),
        dead_after_ticks: ticks(config.dead_after),
        leave_request_ticks: ticks(LEAVE_REQUEST_INTERVAL * autopilot::MISSED_LEAVE_REQUESTS),
        settle_ticks: ticks(autopilot::LEAVE_SETTLE),
        silent_ticks: config.election_ticks_min,
    };
    DigestEntries::new(raft, &tail, commits, Autopilot::new(policy))
        .with_tick_ms(in_ms(config.tick))
}

/// Connects to the state machine once this node knows the [origin](Store::origin) of the state,
/// because the state machine stores that id. A node with an empty log knows it at its `first_commit`:
/// a loaded cluster begins with a snapshot.
async fn feed_machine(
    (machine, stage, passed): (Endpoint, mpsc::Sender<ExtraEvent>, Option<Passed>),
    Shared { node, inbox, snapshot_requests, commits: status, .. }: Shared,
    first_commit: Option<watch::Receiver<Index>>,
    local_snapshots: LocalSnapshots,
    machine_info: watch::Sender<KnownMachine>,
    events: mpsc::Sender<LinkEvent>,
    calls: mpsc::Receiver<LinkCall>,
) {
    let ours = node.known_cluster().await;
    if let Some(mut committed) = first_commit
        && committed.wait_for(|index| *index > Index(0)).await.is_err()
    {
        return;
    }
    let cluster = local_snapshots.store().origin().unwrap_or(ours);
    let feeder = RaftIdentity { cluster, node: node.id, boot: node.boot };
    let (store, snapshots) = (local_snapshots.store().clone(), Arc::new(local_snapshots));
    let (own, mut own_seen) = watch::channel(None);
    let versions = VersionLink {
        machine: machine.clone(),
        identity: feeder,
        snapshots: Arc::<LocalSnapshots>::clone(&snapshots),
        newest_snapshot: Box::new(move || store.newest()),
        snapshot_requests,
        status,
        stage,
        note_passed: passed::writer(Arc::clone(&node)),
        passed: watch::Sender::new(passed),
        own,
    };
    let pass_on = async {
        while own_seen.changed().await.is_ok() {
            let own = own_seen.borrow_and_update().clone().map(Box::new);
            drop(inbox.send(EntriesEvent::OwnFiles(own)).await);
        }
    };
    let link = machine_link::serve(machine, feeder, snapshots, machine_info, events, calls);
    tokio::join!(link, versions.run(), pass_on);
}

/// Logs the addresses, and writes them to the ready file.
fn announce(config: &Config, ports: Ports) -> Result<(), RunError> {
    let address = SocketAddr::new(config.bind, ports.raft);
    let http = SocketAddr::new(config.bind, ports.http);
    tracing::info!(%address, %http, advertise = config.advertise, "serving peers and clients");
    let etcd = ports.etcd.map(|port| SocketAddr::new(config.bind, port).to_string());
    if let Some(address) = &etcd {
        tracing::info!(%address, url = etcd_url(config, ports), "serving the API of etcd");
    }
    let Some(path) = &config.ready_file else { return Ok(()) };
    let ready = serde_json::json!({
        "pid": std::process::id(), "raft": address.to_string(), "http": http.to_string(), "etcd": etcd,
    });
    text_file::replace(path, &format!("{ready}\n"))
        .map_err(|source| RunError::ReadyFile { path: path.display().to_string(), source })
}

fn bracketed(host: &str) -> String {
    if host.contains(':') { format!("[{host}]") } else { host.to_owned() }
}
