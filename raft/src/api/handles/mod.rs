//! What all handlers and tasks hold of their node: the ends of its queues, its settings, its reports and its metrics.

mod store_error;
mod watchers;

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use protocol::keys::KeyFile;
use protocol::token::Role;
use protocol::wire::Io;
use tokio::sync::{Mutex, Semaphore, mpsc, watch};
use tokio::time::timeout;

pub(crate) use self::store_error::StoreError;
pub(crate) use self::watchers::Turn;
pub use self::watchers::Watchers;
use crate::api::client_access::{ClientAccess, ClientAuth};
use crate::consensus::{Index, NodeId};
use crate::membership::node::Node;
use crate::observe::counters::Metrics;
use crate::observe::reports::Reports;
use crate::peer::gossip_link::GossipView;
use crate::peer::leaving::Leaving;
use crate::peer::peer_search::Introductions;
use crate::peer::peers::Routes;
use crate::peer::snapshot_transfer::Receiver;
use crate::pipeline::digest_commits::CommitsStatus;
use crate::pipeline::digest_entries::EntriesEvent;
use crate::pipeline::machine_link::KnownMachine;
use crate::pipeline::snapshot_capture;

/// Maximum number of sessions that clients open at the same time. Further requests for sessions
/// wait, so that they leave room for commands.
pub const MAX_SESSION_OPENINGS: usize = 16;

/// Time to kill the processes of effects. If the tables are busy for longer, they do that when they learn of the next leader.
const INTERRUPT_LIMIT: Duration = Duration::from_millis(500);

/// The leader starts no effect until this is dropped.
#[derive(Debug)]
pub(crate) struct HeldEffects {
    _are_finished: watch::Receiver<bool>,
}

/// The last overview of the cluster in JSON, and when it was complete.
#[derive(Debug, Default)]
pub struct LastOverview(pub(crate) Mutex<Option<(Instant, Bytes)>>);

/// What all handlers hold.
#[derive(Clone, Debug)]
pub struct Handles {
    /// Identity of this node.
    pub node: Arc<Node>,
    /// Events for the first stage.
    pub inbox: mpsc::Sender<EntriesEvent>,
    /// Routes to the peers.
    pub routes: watch::Receiver<Routes>,
    /// Status of the second stage.
    pub commits: watch::Receiver<CommitsStatus>,
    /// The state machine of this node, once it has been connected.
    pub machine: watch::Receiver<KnownMachine>,
    /// Cluster members, as gossip knows them.
    pub gossip_view: watch::Receiver<GossipView>,
    /// The leader that this node knows.
    pub leader: watch::Receiver<Option<NodeId>>,
    /// Last committed entry that this node knows. Closed when the process starts to stop.
    pub committed: watch::Receiver<Index>,
    /// Answers to nodes that look for their peers.
    pub introductions: Introductions,
    /// Requests of operators to remove this node from the cluster.
    pub leaving: Arc<Leaving>,
    /// Requests for snapshots of this node.
    pub snapshot_requests: mpsc::Sender<snapshot_capture::SnapshotRequest>,
    /// Receives snapshots from leaders.
    pub receiver: Arc<Receiver>,
    /// A permit for each session that is being opened, up to [`MAX_SESSION_OPENINGS`].
    pub session_openings: Arc<Semaphore>,
    /// Longest election timeout. A request waits this long for a new leader.
    pub election_timeout: Duration,
    /// Length of a tick.
    pub tick: Duration,
    /// Longest wait of a request at this node.
    pub request_timeout: Duration,
    /// Whether the log is synced.
    pub fsync: bool,
    /// Which clients may use this node.
    pub access: ClientAccess,
    /// File with the cluster key.
    pub key_file: KeyFile,
    /// What the tasks and the handlers tell each other.
    pub reports: Arc<Reports>,
    /// Counters that the handlers update.
    pub metrics: Arc<Metrics>,
    /// Clients that watch keys.
    pub watchers: Arc<Watchers>,
    /// What the page and `top` were told last.
    pub last_overview: Arc<LastOverview>,
    /// Most bytes of keys and values in the store.
    pub quota_bytes: Option<u64>,
}

impl Handles {
    /// The first stage closes [`Handles::committed`] when the process starts to stop.
    pub(crate) fn is_stopping(&self) -> bool {
        self.committed.has_changed().is_err()
    }

    /// Call it before a planned change of the leader, because the next one would repeat the effects that
    /// run. Waits for them at most for `limit`, and then ends those that must not run beside their repetition.
    pub(crate) async fn finish_effects(&self, limit: Duration) -> HeldEffects {
        let (order, mut finished) = watch::channel(false);
        let wait = async {
            self.inbox.send(EntriesEvent::FinishEffects(order)).await.ok()?;
            finished.wait_for(|is_so| *is_so).await.ok().map(drop)
        };
        if timeout(limit, wait).await.is_err() {
            tracing::warn!(
                waited_ms = limit.as_millis(),
                "effects still run; the next leader repeats them"
            );
            let machine = self.machine.borrow().clone();
            machine.interrupt_effects(INTERRUPT_LIMIT).await;
        }
        HeldEffects { _are_finished: finished }
    }

    /// Returns the role of a client without credentials. `None` if it needs credentials.
    pub(crate) fn role_without_credentials(&self, io: &Io) -> Option<Role> {
        match io {
            // Only processes of the same user can connect.
            Io::Unix(_) => Some(Role::Join),
            Io::Tls(_) => None,
            Io::Tcp(_) => {
                let needs_none = match self.access.auth {
                    ClientAuth::Remote => is_from_this_machine(io),
                    ClientAuth::All => false,
                    ClientAuth::None => true,
                };
                needs_none.then_some(Role::Write)
            }
        }
    }
}

/// Nobody on the network can read such a connection, so a token needs no encryption on it.
pub(crate) fn is_from_this_machine(io: &Io) -> bool {
    let Some(stream) = io.tcp() else { return true };
    let (Ok(peer), Ok(local)) = (stream.peer_addr(), stream.local_addr()) else { return false };
    let peer = peer.ip().to_canonical();
    peer.is_loopback() || peer == local.ip().to_canonical()
}

#[cfg(test)]
impl Handles {
    /// Returns the state of a node without log, peers and state machine, with its directory and
    /// the events that its handlers send.
    pub(crate) fn for_tests() -> (tempfile::TempDir, Self, mpsc::Receiver<EntriesEvent>) {
        use protocol::keys::KEY_FILE;

        let dir = tempfile::tempdir().unwrap();
        let node = Node::for_tests(dir.path());
        let (inbox, events) = mpsc::channel(8);
        let status = CommitsStatus {
            applied: Index(3),
            connected: crate::pipeline::digest_commits::Connected::Machine,
            machine: Arc::from("attached"),
            cluster_machine: Arc::from("kv"),
            ..CommitsStatus::default()
        };
        let reports = Arc::<Reports>::default();
        let shared = Self {
            receiver: Receiver::idle(dir.path(), &node),
            node,
            inbox,
            routes: watch::channel(Routes::default()).1,
            commits: watch::channel(status).1,
            machine: watch::channel(KnownMachine::default()).1,
            gossip_view: watch::channel(GossipView::default()).1,
            leader: watch::channel(None).1,
            committed: watch::channel(Index(0)).1,
            introductions: Introductions::default(),
            leaving: Arc::default(),
            snapshot_requests: mpsc::channel(1).0,
            session_openings: Arc::new(Semaphore::new(MAX_SESSION_OPENINGS)),
            election_timeout: Duration::ZERO,
            tick: Duration::from_millis(10),
            request_timeout: Duration::from_secs(10),
            fsync: true,
            access: ClientAccess::open(),
            key_file: KeyFile::new(dir.path().join(KEY_FILE)),
            metrics: Arc::clone(&reports.metrics),
            reports,
            watchers: Arc::default(),
            last_overview: Arc::default(),
            quota_bytes: None,
        };
        (dir, shared, events)
    }
}
