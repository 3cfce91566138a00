//! Identity, addresses and keys of this node, shared by all tasks.

use std::fmt::Display;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Mutex, MutexGuard};

use protocol::keys::ClusterKeys;
use protocol::wire::{Authenticator, Credentials, Hello, Hosts, Service};
use tokio::sync::watch;

use crate::consensus::NodeId;
use crate::membership::gate::Gate;
use crate::membership::identity::{DataDir, IdentityError};
use crate::membership::names::Names;

/// This node. The cluster id is set at most once while the process runs.
#[derive(Debug)]
pub struct Node {
    /// Random id from the data directory.
    pub id: NodeId,
    /// Number of this start, from 1.
    pub boot: u64,
    /// Shown to operators.
    pub name: String,
    /// Address of the raft port, for peers and clients.
    pub raft_address: String,
    /// Address of the HTTP port.
    pub http_address: String,
    /// Set if the directory is old or copied, so that gossip leads no peer to this process.
    pub(crate) is_refused: AtomicBool,
    /// The directory `raft` in the data directory.
    pub(crate) directory: PathBuf,
    pub(crate) gate: Gate,
    names: Mutex<Names>,
    security: Mutex<Security>,
    /// Changes when an accepted cluster key is removed.
    key_removals: watch::Sender<()>,
    /// Addresses of the peers' host names.
    pub(crate) hosts: Hosts,
    data_dir: Mutex<DataDir>,
    cluster: watch::Sender<Option<u128>>,
    /// A cluster that is known to exist. It is not necessarily the cluster of this node.
    discovered_cluster: watch::Sender<Option<u128>>,
}

impl Node {
    /// Creates the node of an open data directory.
    pub fn new(
        data_dir: DataDir,
        keys: &ClusterKeys,
        name: String,
        raft_address: String,
        http_address: String,
    ) -> Self {
        let identity = data_dir.identity();
        let cluster = watch::Sender::new(identity.cluster);
        Self {
            id: identity.node,
            boot: identity.boot,
            name,
            raft_address,
            http_address,
            is_refused: AtomicBool::new(false),
            directory: data_dir.path().to_owned(),
            gate: Gate::default(),
            names: Mutex::default(),
            security: Mutex::new(Security::new(keys)),
            key_removals: watch::Sender::new(()),
            hosts: Hosts::open(data_dir.path()),
            data_dir: Mutex::new(data_dir),
            cluster,
            discovered_cluster: watch::Sender::new(None),
        }
    }

    #[cfg(test)]
    pub(crate) fn for_tests(dir: &std::path::Path) -> std::sync::Arc<Self> {
        let (keys, address) = (ClusterKeys::random(), || "127.0.0.1:1".to_owned());
        Self::new(DataDir::open(dir).unwrap(), &keys, "test".to_owned(), address(), address())
            .into()
    }

    /// Remembers the name of a node, for [`Node::named`].
    pub(crate) fn learn_name(&self, node: NodeId, name: &str) {
        self.names().learn(node, name);
    }

    /// Returns a node id, or a text with node ids, as the log shows it: `NAME/ID`.
    pub(crate) fn named(&self, text: impl Display) -> String {
        self.names().insert_into(&text.to_string())
    }

    fn names(&self) -> MutexGuard<'_, Names> {
        self.names.lock().expect("no thread panics with this lock")
    }

    /// Returns the cluster keys.
    pub fn keys(&self) -> ClusterKeys {
        self.security().keys.clone()
    }

    /// Returns the credentials for connections to other nodes.
    pub fn credentials(&self) -> Credentials {
        self.security().credentials.clone()
    }

    /// Returns the authenticator for connections to this node.
    pub fn authenticator(&self) -> Authenticator {
        self.security().authenticator.clone()
    }

    /// Uses other cluster keys for new connections. If a key was removed, existing connections end.
    pub fn set_keys(&self, keys: &ClusterKeys) {
        let new = Security::new(keys);
        let old = std::mem::replace(&mut *self.security(), new);
        if old.keys.iter().any(|old| !keys.iter().any(|key| key == old))
            || old.keys.retired().any(|old| !keys.retired().any(|key| key == old))
        {
            self.key_removals.send_replace(());
        }
    }

    /// Returns a receiver that changes when an accepted cluster key is removed.
    pub(crate) fn key_removals(&self) -> watch::Receiver<()> {
        self.key_removals.subscribe()
    }

    fn security(&self) -> MutexGuard<'_, Security> {
        self.security.lock().expect("no thread panics with this lock")
    }

    /// `None` until this node creates or joins a cluster.
    pub fn cluster(&self) -> Option<u128> {
        *self.cluster.borrow()
    }

    /// Waits until the cluster is known.
    pub(crate) async fn known_cluster(&self) -> u128 {
        let mut cluster = self.cluster.subscribe();
        let known = cluster.wait_for(Option::is_some).await;
        known.expect("the sender lives in self").expect("waited for")
    }

    /// Records that a cluster exists, so that this node does not create a second one.
    pub(crate) fn note_discovered_cluster(&self, cluster: u128) {
        self.discovered_cluster.send_replace(Some(cluster));
    }

    /// Waits until a cluster is known to exist.
    pub(crate) async fn discovered_cluster(&self) -> u128 {
        let mut cluster = self.discovered_cluster.subscribe();
        let heard = cluster.wait_for(Option::is_some).await;
        heard.expect("the sender lives in self").expect("waited for")
    }

    /// Returns the hello that starts a connection.
    pub fn hello(&self, service: Service) -> Hello {
        Hello::new(service, self.cluster().unwrap_or(0), self.id.0, self.boot)
    }

    /// Joins the cluster of a leader that has added this node. The cluster id is durable when this
    /// returns. Blocks for a disk sync, once per data directory.
    ///
    /// # Errors
    /// The node belongs to another cluster, or its directory cannot be written.
    pub fn adopt_cluster(&self, cluster: u128) -> Result<(), IdentityError> {
        if self.cluster() == Some(cluster) {
            return Ok(());
        }
        self.data_dir().adopt_cluster(cluster)?;
        tracing::info!(cluster = format_args!("{cluster:032x}"), "joined a cluster");
        self.cluster.send_replace(Some(cluster));
        Ok(())
    }

    /// Creates a new cluster; see [`DataDir::bootstrap_cluster`].
    ///
    /// # Errors
    /// The node already belongs to a cluster, or its directory cannot be written.
    pub fn bootstrap_cluster(&self) -> Result<u128, IdentityError> {
        let cluster = self.data_dir().bootstrap_cluster()?;
        tracing::info!(cluster = format_args!("{cluster:032x}"), "created a cluster");
        self.cluster.send_replace(Some(cluster));
        Ok(cluster)
    }

    /// Records that the first configuration is in the log; see [`DataDir::finish_bootstrap`].
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn finish_bootstrap(&self) -> Result<(), IdentityError> {
        self.data_dir().finish_bootstrap()
    }

    /// Marks that the node has left its cluster; see [`DataDir::note_left`].
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn note_left(&self) -> Result<(), IdentityError> {
        self.data_dir().note_left()
    }

    pub(crate) fn data_dir(&self) -> MutexGuard<'_, DataDir> {
        self.data_dir.lock().expect("no thread panics with this lock")
    }
}

/// The cluster keys, and the values derived from them.
#[derive(Debug)]
struct Security {
    keys: ClusterKeys,
    credentials: Credentials,
    authenticator: Authenticator,
}

impl Security {
    fn new(keys: &ClusterKeys) -> Self {
        let (credentials, authenticator) = (Credentials::from_keys(keys), Authenticator::new(keys));
        Self { keys: keys.clone(), credentials, authenticator }
    }
}
