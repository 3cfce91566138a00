//! The event loop. It passes datagrams, time and commands to [`Swim`], and sends, logs and
//! publishes the output.
//!
//! The loop never waits. Other tasks resolve names and write files. Datagrams that cannot be sent
//! at once are dropped; the protocol tolerates loss.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use protocol::keys::ClusterKeys;
use protocol::member::{PEERS_FILE, Tags, View};
use protocol::shortage;
use protocol::wire::{Hosts, Listener};
use rand::RngExt;
use serde::Serialize;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tracing::info;

use crate::advertised::Advertised;
use crate::encryption::KeyRing;
use crate::peers::Peers;
use crate::persistent_state::PersistentState;
use crate::report::Reporter;
use crate::seeds::{Resolved, Resolver};
use crate::server::{Command, MAX_COMMANDS, MemberServer, serve};
use crate::settings::Config;
use crate::sockets::{BindError, ReceivedDatagram, SocketKind, Sockets};
use crate::store::{Store, StoreError};
use crate::swim::{Output, Profile, Start, Swim};
use crate::view::view_of;

/// Why the process cannot start or must stop.
#[derive(Debug, thiserror::Error)]
pub enum DaemonError {
    /// An address is not available.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// The data directory cannot be used.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// `raft` cannot connect to this process.
    #[error("{0}. The path can have about 100 bytes: choose a shorter --data-dir")]
    Socket(io::Error),
    /// The host name of this node cannot be resolved.
    #[error(
        "cannot resolve --advertise {host}: {reason}. Use a host name or IP address at which the other nodes reach this node"
    )]
    Advertise {
        /// The host name.
        host: String,
        /// Cause.
        reason: String,
    },
    /// The ready file cannot be written.
    #[error("cannot write the ready file {}: {source}", path.display())]
    ReadyFile {
        /// Path of the file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// File descriptors, memory or threads are used up.
    #[error("{0}. {advice}", advice = shortage::ADVICE)]
    Shortage(String),
    /// Another system error.
    #[error("{what}: {source}")]
    System {
        /// The failed step.
        what: &'static str,
        /// The system's error.
        source: io::Error,
    },
}

impl DaemonError {
    /// Replaces an error that a shortage has caused. Its advice and its exit code would be wrong.
    pub(crate) fn or_shortage(self) -> Self {
        let (what, source) = match &self {
            Self::Bind(BindError { source, .. }) | Self::Socket(source) => {
                ("cannot listen".to_owned(), source)
            }
            Self::Store(StoreError::Unusable { path, source })
            | Self::ReadyFile { path, source } => {
                (format!("cannot use {}", path.display()), source)
            }
            Self::System { what, source } => ((*what).to_owned(), source),
            Self::Store(_) | Self::Advertise { .. } | Self::Shortage(_) => return self,
        };
        if shortage::is_cause_of(source) {
            Self::Shortage(format!("{what}: {source}"))
        } else {
            self
        }
    }

    /// Returns the exit code of the process, as `docs/operate/repairs.md` lists it.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Bind(_) | Self::Socket(_) => 3,
            Self::Store(StoreError::Unusable { .. } | StoreError::Locked { .. }) => 4,
            Self::Store(StoreError::Damaged { .. }) => 11,
            Self::Shortage(_) => shortage::EXIT_CODE,
            Self::Advertise { .. } | Self::ReadyFile { .. } | Self::System { .. } => 1,
        }
    }
}

/// Content of the ready file.
#[derive(Serialize)]
struct Addresses {
    pid: u32,
    /// Member id, 16 hexadecimal digits.
    id: String,
    /// The gossip address that the other members use.
    gossip: SocketAddr,
    introducer: Option<SocketAddr>,
    rpc: Option<SocketAddr>,
    socket: PathBuf,
}

/// A running member.
pub struct Daemon {
    swim: Swim,
    sockets: Sockets,
    resolver: Resolver,
    reporter: Reporter,
    persistent: PersistentState,
    peers: Peers,
    commands: mpsc::Receiver<Command>,
    view: watch::Sender<Arc<View>>,
    addresses: Addresses,
    started: Instant,
    keys: watch::Receiver<ClusterKeys>,
    advertised: watch::Receiver<SocketAddr>,
    /// Accept loops, and the tasks that follow key file and address. They stop when this is dropped.
    _services: JoinSet<()>,
}

impl Daemon {
    /// Waits for the cluster key, locks the data directory, binds the sockets, and starts to accept
    /// RPCs.
    ///
    /// # Errors
    /// See [`DaemonError`]. Nothing keeps running.
    pub async fn start(config: Config) -> Result<Self, DaemonError> {
        let keys = config.key_file.wait().await;
        let directory = config.data_dir.join("member");
        let (persistent, incarnation) = PersistentState::open(Store::open(&directory)?)?;
        let sockets =
            Sockets::bind(config.bind, config.gossip_port, config.introducer_port).await?;
        let (gossip, introducer) = sockets.addresses().map_err(|source| DaemonError::System {
            what: "cannot read the address of the socket",
            source,
        })?;
        let advertised = Advertised::new(Hosts::open(&directory), &config.advertise, gossip);
        let gossip = advertised.first().await.ok_or_else(|| DaemonError::Advertise {
            host: config.advertise.clone(),
            reason: format!("no address has the IP version of --bind {}", config.bind),
        })?;
        let socket = config.data_dir.join("member.sock");
        let unix = Listener::unix(&socket).await.map_err(DaemonError::Socket)?;
        let tcp = match config.rpc_port {
            Some(port) => Some(
                listen_on_tcp(protocol::wire::net::on_loopback(SocketAddr::new(config.bind, port)))
                    .await?,
            ),
            None => None,
        };
        let addresses = Addresses {
            pid: std::process::id(),
            id: persistent.id().to_string(),
            gossip,
            introducer,
            rpc: tcp.as_ref().and_then(Listener::local_address),
            socket,
        };
        let started = Instant::now();
        let swim = Swim::new(Start {
            id: persistent.id(),
            incarnation,
            profile: Profile {
                name: config.name.clone().unwrap_or_else(|| format!("member-{}", persistent.id())),
                address: addresses.gossip,
                tags: persistent.tags().clone(),
            },
            keys: KeyRing::of_cluster(&keys),
            settings: config.settings,
            seed: rand::rng().random(),
            now_ms: 0,
        });
        let (view, watcher) = watch::channel(Arc::new(view_of(&swim)));
        let (sender, commands) = mpsc::channel(MAX_COMMANDS);
        let server = MemberServer::new(sender, watcher);
        let mut services = serve([Some(unix), tcp], &server);
        let (changed, changes) = watch::channel(keys.clone());
        services.spawn(config.key_file.clone().follow(keys, move |keys| drop(changed.send(keys))));
        let (moved, moves) = watch::channel(gossip);
        services.spawn(advertised.follow(moved));
        announce(&config, &addresses)?;
        Ok(Self {
            swim,
            sockets,
            resolver: Resolver::new(config.seeds),
            reporter: Reporter::default(),
            persistent,
            peers: Peers::open(directory.join(PEERS_FILE)),
            commands,
            view,
            addresses,
            started,
            keys: changes,
            advertised: moves,
            _services: services,
        })
    }

    /// Runs until `stop` is ready. Then saves its state.
    ///
    /// # Errors
    /// The last save failed.
    pub async fn run(mut self, stop: impl Future<Output = ()>) -> Result<(), DaemonError> {
        let mut stop = pin!(stop);
        loop {
            tokio::select! {
                biased;
                () = &mut stop => break,
                () = self.step() => {}
            }
        }
        // If this fails, the next process replaces the file.
        let _outcome = std::fs::remove_file(&self.addresses.socket);
        self.persistent
            .flush(self.swim.own_status().incarnation, &self.swim.profile().tags)
            .await?;
        info!("stopped");
        Ok(())
    }

    /// Waits for one event and handles it. Cancel-safe.
    async fn step(&mut self) {
        let due = self.started + Duration::from_millis(self.swim.next_tick_ms());
        tokio::select! {
            // Timers first: many datagrams must not delay them.
            biased;
            () = sleep_until(due) => {
                let output = self.swim.tick(self.now_ms());
                self.execute(output, None);
            }
            Some(command) = self.commands.recv() => self.on_command(command),
            resolved = self.resolver.next() => self.on_resolved(resolved),
            () = self.persistent.wait_for_save() => {}
            Ok(()) = self.keys.changed() => {
                self.swim.set_keys(KeyRing::of_cluster(&self.keys.borrow_and_update()));
                // With a join token, `raft` writes the addresses of members before the key.
                self.peers.reload();
            }
            Ok(()) = self.advertised.changed() => {
                self.addresses.gossip = *self.advertised.borrow_and_update();
                self.swim.set_address(self.addresses.gossip);
            }
            received = self.sockets.receive() => self.on_datagram(&received),
        }
        self.publish();
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    fn on_datagram(&mut self, received: &ReceivedDatagram) {
        let output = self.swim.handle(self.now_ms(), received.from, &received.bytes);
        self.execute(output, Some((received.socket, received.from)));
    }

    fn on_resolved(&mut self, resolved: Resolved) {
        for address in self.resolver.on_resolved(resolved) {
            self.contact(address);
        }
    }

    fn contact(&mut self, address: SocketAddr) {
        if ![Some(self.addresses.gossip), self.addresses.introducer].contains(&Some(address)) {
            let output = self.swim.join(address);
            self.execute(output, None);
        }
    }

    fn on_command(&mut self, command: Command) {
        let reply = match command {
            Command::Join(reply) => {
                self.swim.cancel_leave();
                self.resolver.resolve_all();
                reply
            }
            Command::Leave(reply) => {
                info!("leaving on request");
                let output = self.swim.leave();
                self.execute(output, None);
                reply
            }
            Command::SetTags(tags, reply) => {
                self.set_tags(tags);
                reply
            }
        };
        // The caller may have disconnected.
        let _gone = reply.send(());
    }

    fn set_tags(&mut self, tags: Tags) {
        if self.swim.profile().tags != tags {
            info!(
                cluster = tags.cluster.map(|id| format!("{id:032x}")),
                node = tags.node.map(|id| format!("{id:016x}")),
                raft = %tags.raft_address.escape_debug(),
                "tags set"
            );
            self.swim.set_tags(tags);
        }
    }

    fn execute(&mut self, output: Output, request_from: Option<(SocketKind, SocketAddr)>) {
        for datagram in &output.send {
            self.sockets.send(datagram, request_from);
        }
        if output.try_seeds {
            self.resolver.resolve_all();
            for address in self.peers.addresses().to_vec() {
                self.contact(address);
            }
        }
        let now_ms = self.now_ms();
        for event in output.events {
            self.reporter.report(now_ms, event);
        }
    }

    fn publish(&mut self) {
        if self.resolver.has_tried_all() {
            self.swim.note_seeds_tried();
        }
        self.persistent
            .save_if_changed(self.swim.own_status().incarnation, &self.swim.profile().tags);
        if self.view.borrow().version != self.swim.view_version() {
            let view = Arc::new(view_of(&self.swim));
            self.peers.remember(&view, self.swim.id().0);
            self.view.send_replace(view);
        }
    }
}

async fn listen_on_tcp(address: SocketAddr) -> Result<Listener, BindError> {
    let listener = Listener::tcp(&address.to_string()).await;
    listener.map_err(|source| BindError { address, protocol: "tcp", source })
}

fn announce(config: &Config, addresses: &Addresses) -> Result<(), DaemonError> {
    let Addresses { id, gossip, introducer, rpc, socket, .. } = addresses;
    let introducer = introducer.map(|address| address.to_string());
    let rpc = rpc.map(|address| address.to_string());
    info!(gossip_id = %id, %gossip, introducer, rpc, socket = %socket.display(), "member started");
    match &config.ready_file {
        Some(path) => write_ready_file(path.clone(), addresses),
        None => Ok(()),
    }
}

fn write_ready_file(path: PathBuf, addresses: &Addresses) -> Result<(), DaemonError> {
    let json = serde_json::to_string(addresses).expect("addresses are plain data");
    let written = protocol::text_file::replace(&path, &json);
    written.map_err(|source| DaemonError::ReadyFile { path, source })
}
