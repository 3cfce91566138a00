//! Opens the files and ports of the process, and starts its tasks.
//!
//! | module | content |
//! |---|---|
//! | [`stages`] | builds the two stages from what the node has stored |
//! | [`wires`] | the queues between the tasks |
//! | [`launch`] | starts the tasks, group by group |

mod launch;
mod stages;
mod wires;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::future::OptionFuture;
use protocol::client::decisions::What;
use protocol::keys::ClusterKeys;
use protocol::text_file;
use protocol::wire::Listener;
use tokio::sync::watch;

use self::launch::{Launch, Parts};
use self::stages::Memory;
use self::wires::Wires;
use super::jump::{self, Jump};
use super::last_snapshot::Ending;
use super::own_files::OwnFiles;
use super::replay::Replay;
use super::{RunError, RunMode, Spawner, StorageOptions, Stored, Tasks, level_hold, load, passed};
use crate::api::operator::stored_backups;
use crate::consensus::{HardState, Index, LogId, Membership, NodeInfo, Restored, Term};
use crate::control::LoggedLevel;
use crate::membership::identity::DataDir;
use crate::membership::node::Node;
use crate::membership::start_over;
use crate::membership::starts::{self, Proof, Remembered, Starts};
use crate::observe::counters::Metrics;
use crate::observe::reports::Reports;
use crate::peer::peer_search::Introductions;
use crate::peer::peers::Peers;
use crate::pipeline::digest_entries::EntriesEvent;
use crate::pipeline::local_snapshots::LocalSnapshots;
use crate::process::other_cluster;
use crate::process::tasks::log_events;
use crate::settings::Config;
use crate::snapshots::storage::Store;
use crate::wal::{Disk, Wal, Writer};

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
        let (raft, raft_port) = listen(config.bind, config.raft_port).await?;
        let (http, http_port) = listen(config.bind, config.http_port).await?;
        let etcd = OptionFuture::from(config.etcd_port.map(|port| listen(config.bind, port)));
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
    logged_level: LoggedLevel,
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
        let mut stored = Stored::open(&disk, &StorageOptions::of(&config, &data_dir))?;
        let logged_level = level_hold::check(&config.data_dir, &mut stored)?;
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
        Ok(Self {
            config,
            node,
            founding,
            remembered,
            files,
            stored,
            listeners,
            jump,
            logged_level,
        })
    }

    /// Starts the tasks, and announces the ports.
    pub(super) fn serve(self, mode: watch::Receiver<RunMode>) -> Result<Tasks, RunError> {
        let config = self.config.clone();
        let ports = self.listeners.ports;
        let tasks = self.start(mode)?;
        announce(&config, ports)?;
        Ok(tasks)
    }

    /// Starts the tasks and connects them as in the diagram of the crate documentation.
    pub(super) fn start(self, mode: watch::Receiver<RunMode>) -> io::Result<Tasks> {
        let Self {
            config,
            node,
            founding,
            remembered,
            files,
            stored,
            listeners,
            jump,
            logged_level,
        } = self;
        let Stored { wal, restored, store, session_table } = stored;
        let has_empty_log = restored.last.index == Index(0);
        let metrics = first_metrics(&wal, &restored);
        let reports = first_reports(&node, &metrics, restored.hard_state.term);
        reports.machine.get_or_init(|| config.state_machine.clone());

        // The stages, with what the node's files remember.
        let is_doubted = start_over::is_doubted(&config.data_dir);
        reports.results.send_modify(|news| news.is_doubtful = is_doubted);
        let passed = passed::read(&config.data_dir);
        let (holds_level, watch_hold) = level_hold::watch(config.data_dir.clone());
        let (remembered, starts_to_store) = watch::channel(remembered);
        let memory = Memory {
            restored,
            session_table,
            starts: Starts::new(remembered),
            passed,
            is_doubted,
            holds_level,
            logged_level,
            is_loading: jump.is_some(),
        };
        let stage = stages::build(&config, &node, memory, etcd_url(&config, listeners.ports));

        // The queues, and the thread of the log.
        let Wires {
            common,
            mut pipeline,
            snapshotter,
            machine,
            failures,
            synced,
            gossip_view,
            stop,
            pleas,
        } = Wires::new(stage.commits().status());
        let on_log_event =
            log_events(common.inbox.clone(), synced, common.failed.clone(), Arc::clone(&metrics));
        let log = Writer::spawn(wal, on_log_event)?;
        if let Some(again) = overdue_compaction(&store) {
            common.inbox.try_send(again).expect("the queue is new");
        }

        // While a loaded state is replayed, the handlers see a status that is not ready, and no request reaches the stages.
        let mut tasks = Spawner::default();
        let mut shown_status = common.status.clone();
        if let Some(jump) = jump {
            let replay = Replay {
                jump,
                relabelling: Arc::clone(&snapshotter.relabelling),
                snapshot_requests: common.snapshot_requests.clone(),
                stop: stop.clone(),
                inbox: common.inbox.clone(),
            };
            replay.spawn(&mut tasks, &mut pipeline.inbox, &mut shown_status);
        }

        // What all tasks and handlers hold.
        let peers = Peers::new(Arc::clone(&node), common.inbox.clone(), Arc::clone(&metrics));
        let (introductions, callers) = Introductions::new(config.peers());
        let local_snapshots = LocalSnapshots::new(store, common.failed.clone());
        let parts =
            Parts { config, node, metrics, reports: Arc::clone(&reports), common, local_snapshots };
        let handles = Arc::new(parts.handles(&peers, shown_status, introductions));
        let mut launch = Launch { parts, handles, tasks };

        let ending = Ending::default();
        let drained = ending.subscribe();
        let draining = launch.pipeline(stage, log, peers, pipeline, ending);
        launch.stop_and_leave(mode.clone(), stop);
        launch.snapshots(snapshotter, mode, drained);
        launch.machine_link(machine, has_empty_log);
        launch.discovery(gossip_view, callers);

        launch.follow_keys();
        launch.tasks.spawn(files.watch(launch.parts.common.failed.clone()));
        launch.tasks.spawn(watch_hold);
        launch.tasks.spawn(starts::file::keep(Arc::clone(&launch.parts.node), starts_to_store));
        launch.observers(listeners.etcd.is_some(), pleas, is_doubted);

        let connections = launch.ports(listeners);
        if has_empty_log && (founding || launch.parts.config.bootstrap.is_some()) {
            launch.bootstrap(founding);
        }
        Ok(Tasks { all: launch.tasks.0, draining, failures, connections, reports })
    }
}

/// The metrics are right before the first event.
fn first_metrics(wal: &Wal, restored: &Restored) -> Arc<Metrics> {
    let metrics = Arc::<Metrics>::default();
    let in_snapshot = restored.snapshot.as_ref().map_or(Index(0), |meta| meta.last.index);
    metrics.log_grown_bytes.store(wal.bytes_after(in_snapshot), Ordering::Relaxed);
    metrics.log_bytes.store(wal.disk_bytes(), Ordering::Relaxed);
    metrics
}

/// The reports go on from what the last process has stored.
fn first_reports(node: &Node, metrics: &Arc<Metrics>, term: Term) -> Arc<Reports> {
    let reports = Reports::new(metrics);
    reports.leader_term.store(term.0, Ordering::Relaxed);
    reports.backups.send_replace(stored_backups(&node.directory));

    if let Err(error) = reports.decisions.keep_in(&node.directory.join("decisions")) {
        tracing::warn!(%error, "the history for `outrigger explain` will end with this process");
    }
    reports.decide(What::Started);
    reports
}

/// Returns the event that compacts the log up to the existing snapshots. The previous process may
/// have ended after it took a snapshot, but before it compacted the log.
fn overdue_compaction(store: &Store) -> Option<EntriesEvent> {
    let kept = store.all();
    let oldest = kept.first()?.meta.last.index;
    let newest = kept.last()?;
    Some(EntriesEvent::SnapshotTaken { meta: newest.meta.clone(), oldest })
}

/// Listens on a port. Returns the port that the system chose if `port` is 0.
async fn listen(host: IpAddr, port: u16) -> io::Result<(Listener, u16)> {
    let address = SocketAddr::new(host, port).to_string();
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
        "client_auth": config.access.auth,
    });
    text_file::replace(path, &format!("{ready}\n"))
        .map_err(|source| RunError::ReadyFile { path: path.display().to_string(), source })
}

fn bracketed(host: &str) -> String {
    if host.contains(':') { format!("[{host}]") } else { host.to_owned() }
}
