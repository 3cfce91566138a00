//! A cluster of real nodes on loopback.

use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::time::Duration;

use protocol::client::health::connect_monitor;
use protocol::client::{self, NodeStatus};
use protocol::keys::{KEY_FILE, KeyFile};
use protocol::wire::{Credentials, Endpoint};
use serde_json::json;
use tempfile::TempDir;
use tokio::time::timeout;

use super::node::{HTTP, INTRODUCER, Node, RAFT, reserve_ports};
use super::process::{credentials, key_file};
use super::wait::eventually;

/// Voters that the autopilot aims for.
const MOST_VOTERS: usize = 5;
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// Small files and short waiting times. With the slower ticks, an idle node needs half of the CPU.
pub(crate) const SMALL: &str = "segment_mib = 16
    promote_after_ms = 0
    compare_interval_ms = 600000
    tick_ms = 30
    heartbeat_ms = 150
    election_timeout_min_ms = 600
    election_timeout_max_ms = 1050
    probe_interval_ms = 400
    probe_timeout_ms = 190
    rejoin_interval_ms = 1000";
/// No election just because the machine is busy.
pub(crate) const PATIENT: &str = "election_timeout_min_ms = 3000\nelection_timeout_max_ms = 4000";
/// Snapshots only on request.
const ON_REQUEST: &str = "snapshot_floor_mib = 65536";
/// No log entries are kept before a snapshot.
pub(crate) const NO_TAIL: &str = "keep_trailing_mib = 0\nlog_cache_mib = 8";

/// The settings of most tests.
pub(crate) const QUICK: &[&str] = &[SMALL];
/// For tests that rely on who leads.
pub(crate) const STEADY: &[&str] = &[SMALL, PATIENT];
/// SIGTERM makes a node leave the cluster.
pub(crate) const LEAVERS: &[&str] = &[SMALL, "leave_on_terminate = true"];
/// Unreachable voters are replaced soon.
pub(crate) const IMPATIENT: &[&str] = &[SMALL, "dead_after_ms = 1000"];
/// A snapshot for each MiB of log.
pub(crate) const SNAPPY: &[&str] =
    &[SMALL, NO_TAIL, "snapshot_floor_mib = 1", "snapshot_ratio_percent = 50"];
pub(crate) const LONG_TAIL: &[&str] = &[SMALL, ON_REQUEST];
pub(crate) const ORDERED_SNAPSHOTS: &[&str] = &[SMALL, ON_REQUEST, NO_TAIL];
pub(crate) const SLOW_SNAPSHOTS: &[&str] =
    &[SMALL, PATIENT, ON_REQUEST, NO_TAIL, "snapshot_rate_mib = 4"];
/// Slow enough to interrupt every transfer in the middle.
pub(crate) const CRAWLING: &[&str] = &[SMALL, ON_REQUEST, NO_TAIL, "snapshot_rate_mib = 1"];
/// The state machine is a shell script that counts commands. The command `crash` ends it.
pub(crate) const FRAGILE: &[&str] = &[
    SMALL,
    concat!("program = ['sh', '", env!("CARGO_MANIFEST_DIR"), "/tests/harness/fragile.sh']"),
];

/// Nodes 0, 1, 2…; node 0 founded the cluster. On drop, all processes are killed before the
/// directories are removed.
pub(crate) struct Cluster {
    nodes: Vec<Node>,
    /// Configuration file of all nodes.
    settings: String,
    /// For status requests.
    credentials: Credentials,
    root: TempDir,
    ports: (u16, TcpListener),
}

impl Cluster {
    /// Starts `size` nodes and waits until all are voters.
    pub(crate) async fn form(size: usize, settings: &[&str]) -> Self {
        let mut cluster = Self::empty(settings);
        fs::copy(key_file().path(), cluster.root().join(KEY_FILE)).expect("the root is ours");
        for _ in 0..size {
            if cluster.add_node().await == 0 {
                cluster.founder_has_its_level().await;
            }
        }
        cluster.all_vote().await;
        cluster
    }

    /// A node that joins and is killed before that would hold back the level, and cause a warning.
    async fn founder_has_its_level(&self) {
        let (endpoint, credentials) = (self.endpoint(0), Some(&self.credentials));
        eventually("the level of the founder", async || {
            let node = connect_monitor(&endpoint, credentials, STATUS_TIMEOUT).await.ok()?;
            let level = node.client.level(tarpc::context::current()).await.ok()?;
            (level.known? <= level.cluster).then_some(())
        })
        .await;
    }

    /// Lists `size` nodes in a peers file, without starting them.
    pub(crate) fn listed(size: usize, settings: &[&str]) -> Self {
        let mut cluster = Self::empty(settings);
        for _ in 0..size {
            cluster.list_node();
        }
        cluster
    }

    fn empty(settings: &[&str]) -> Self {
        // Socket paths are limited to about a hundred bytes, so the prefix is short.
        let root = tempfile::Builder::new().prefix("og").tempdir().expect("a temporary directory");
        let common = ["log_files = true", "log = 'info,tarpc=off'", "bootstrap = 'never'"];
        let settings = [&common, settings].concat().join("\n");
        Self {
            nodes: Vec::new(),
            settings,
            credentials: credentials(),
            root,
            ports: reserve_ports(),
        }
    }

    /// Adds a node with more settings, without starting it. Returns its number.
    pub(crate) fn define_node(&mut self, more: &str) -> usize {
        let number = self.nodes.len();
        let port_base = self.ports.0 + 10 * u16::try_from(number).expect("few nodes");
        self.nodes.push(Node::new(self.root().join(format!("n{number}")), port_base));
        self.nodes[number].set(&format!("{}\n{more}", self.settings));
        number
    }

    /// Adds a node at the end of the peers file, without starting it. Returns its number.
    pub(crate) fn list_node(&mut self) -> usize {
        let (file, id) = (self.root().join("peers.json"), self.nodes.len() + 1);
        let number = self.define_node(&format!("peers = '{}'\nid = {id}", file.display()));
        let all = |port| self.nodes.iter().map(|node| node.address(port)).collect::<Vec<_>>();
        let peers = json!({ "peers": all(RAFT), "apis": all(HTTP) });
        fs::write(file, peers.to_string()).expect("the root is ours");
        number
    }

    /// Uses the key that the nodes of the peers file have created.
    pub(crate) fn use_listed_key(&mut self) -> PathBuf {
        let path = self.root().join("peers.json.key");
        let keys = KeyFile::new(&path).read().expect("it is valid").expect("a node created it");
        self.credentials = Credentials::from_keys(&keys);
        path
    }

    /// Starts another node with an empty directory. Returns its number.
    pub(crate) async fn add_node(&mut self) -> usize {
        let origin = match self.nodes.first() {
            None => "bootstrap = 'now'".to_owned(),
            Some(founder) => format!("seed = '{}'", founder.address(INTRODUCER)),
        };
        let key = self.root().join(KEY_FILE);
        let number = self.define_node(&format!("{origin}\nkey_file = '{}'", key.display()));
        self.nodes[number].start_all().await;
        number
    }

    /// Kills all processes of all nodes, and starts them again.
    pub(crate) async fn restart(&mut self) {
        self.nodes.iter().for_each(Node::kill_all);
        for node in &mut self.nodes {
            node.start_all().await;
        }
    }

    /// Uses other credentials for status requests, after the cluster key was replaced.
    pub(crate) fn set_credentials(&mut self, credentials: Credentials) {
        self.credentials = credentials;
    }

    pub(crate) fn node(&mut self, node: usize) -> &mut Node {
        &mut self.nodes[node]
    }

    /// Directory for additional test files.
    pub(crate) fn root(&self) -> &Path {
        self.root.path()
    }

    pub(crate) fn numbers(&self) -> std::ops::Range<usize> {
        0..self.nodes.len()
    }

    pub(crate) fn endpoints(&self) -> Vec<Endpoint> {
        self.numbers().map(|node| self.endpoint(node)).collect()
    }

    pub(crate) fn endpoint(&self, node: usize) -> Endpoint {
        Endpoint::Tcp(self.nodes[node].address(RAFT))
    }

    /// HTTP address of one node, as `host:port`.
    pub(crate) fn http(&self, node: usize) -> String {
        self.nodes[node].address(HTTP)
    }

    /// Status of a node; `None` if it does not answer.
    pub(crate) async fn status(&self, node: usize) -> Option<NodeStatus> {
        let endpoint = self.endpoint(node);
        let connecting = client::connect(&endpoint, Some(&self.credentials), 0, STATUS_TIMEOUT);
        let client = connecting.await.ok()?.client;
        timeout(STATUS_TIMEOUT, client.status(tarpc::context::current())).await.ok()?.ok()
    }

    pub(crate) async fn answer(&self, node: usize) -> NodeStatus {
        eventually(&format!("status of node {node}"), async || self.status(node).await).await
    }

    /// Waits until a node's status satisfies the condition.
    pub(crate) async fn until(
        &self,
        node: usize,
        what: &str,
        condition: impl Fn(&NodeStatus) -> bool,
    ) -> NodeStatus {
        let what = format!("node {node}: {what}");
        eventually(&what, async || self.status(node).await.filter(&condition)).await
    }

    /// Waits for a leader. Returns the one with the highest term.
    pub(crate) async fn leader(&self) -> usize {
        eventually("a leader", async || {
            let mut leaders = Vec::new();
            for node in self.numbers() {
                let status = self.status(node).await.filter(|status| status.role == "leader");
                leaders.extend(status.map(|status| (status.term, node)));
            }
            leaders.into_iter().max().map(|(_, node)| node)
        })
        .await
    }

    pub(crate) async fn follower(&self) -> usize {
        let leader = self.leader().await;
        self.numbers().find(|node| *node != leader).expect("more than one node")
    }

    /// Waits until the committed configuration has the maximum number of voters on every node, and
    /// all processes are connected.
    pub(crate) async fn all_vote(&self) {
        let nodes = self.nodes.len().min(MOST_VOTERS);
        let voters = nodes.saturating_sub((nodes + 1) % 2);
        for node in self.numbers() {
            self.until(node, "all vote", |status| {
                status.voters.len() == voters
                    && status.outgoing.is_empty()
                    && status.membership_committed
                    && status.leader.is_some()
                    && is_whole(status)
            })
            .await;
        }
    }

    /// Waits until every node has applied all entries committed so far, and all processes are
    /// connected.
    pub(crate) async fn all_catch_up(&self) {
        let leader = self.leader().await;
        let committed = self.answer(leader).await.commit_index;
        for node in self.numbers() {
            self.until(node, &format!("applied {committed}"), |status| {
                status.applied_index >= committed && is_whole(status)
            })
            .await;
        }
    }

    pub(crate) async fn terms(&self) -> Vec<u64> {
        let mut terms = Vec::new();
        for node in self.numbers() {
            terms.push(self.answer(node).await.term);
        }
        terms
    }
}

fn is_whole(status: &NodeStatus) -> bool {
    status.state_machine == "attached" && status.finds_peers()
}

/// The supervisor must not hide a crash that the test did not cause.
#[cfg(test)]
impl Drop for Cluster {
    fn drop(&mut self) {
        let output: String = self.nodes.iter().map(Node::output).collect();
        let is_crash = |line: &str| line.contains("It restarts") && !line.contains("SIGKILL");
        let has_crashed = output.lines().any(is_crash) || output.contains("starts over");
        assert!(!has_crashed || std::thread::panicking(), "a process ended by itself:\n{output}");
    }
}
