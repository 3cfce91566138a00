//! A cluster of real nodes on loopback.

use std::collections::BTreeMap;
use std::fs;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use protocol::client::health::connect_monitor;
use protocol::client::{self, NodeStatus};
use protocol::keys::{KEY_FILE, KeyFile};
use protocol::wire::Endpoint;
use serde_json::json;
use tempfile::TempDir;
use tokio::time::timeout;

use super::node::Node;
use super::ports::{GOSSIP, HTTP, Ports, RAFT};
use super::process::{credentials, key_file};
use super::settings::QUICK;
use super::wait::eventually;

/// Voters that the autopilot aims for.
const MOST_VOTERS: usize = 5;
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// A temporary directory and ports, with the nodes 1, 2, 3… Node N has the name `nodeN` and the
/// directory `data/nodeN`. On drop, all processes end before the directory is removed.
///
/// [`Self::form`] gives each node its own `outrigger node`, as on several machines. `Cluster::started`
/// lets `outrigger dev` run the nodes.
pub(crate) struct Cluster {
    /// The nodes that have their own supervisor.
    nodes: BTreeMap<usize, Node>,
    /// Configuration file of these nodes.
    settings: String,
    may_crash: bool,
    root: TempDir,
    ports: Ports,
}

impl Cluster {
    /// Starts nothing.
    pub(crate) fn new() -> Self {
        // Socket paths are limited to about a hundred bytes, so the prefix is short.
        let root = tempfile::Builder::new().prefix("og").tempdir().expect("a temporary directory");
        let (nodes, settings) = (BTreeMap::new(), QUICK.join("\n"));
        Self { nodes, settings, may_crash: true, root, ports: Ports::reserve() }
    }

    /// Starts nothing. Its nodes write log files, and the test fails if a process ends by itself.
    pub(crate) fn with(settings: &[&str]) -> Self {
        let mut cluster = Self::new();
        let logs = ["log_files = true", "log = 'info,tarpc=off'"];
        (cluster.settings, cluster.may_crash) = ([&logs, settings].concat().join("\n"), false);
        cluster
    }

    /// Starts `size` nodes and waits until all are voters.
    pub(crate) async fn form(size: usize, settings: &[&str]) -> Self {
        let mut cluster = Self::with(settings);
        cluster.add_node().await;
        cluster.founder_has_its_level().await;
        // The others start at the same time.
        (2..=size).for_each(|node| cluster.member(node).launch(&[]));
        for node in 2..=size {
            cluster.node(node).start_all().await;
        }
        cluster.all_vote().await;
        cluster
    }

    /// A node that joins and is killed before that would hold back the level, and cause a warning.
    pub(crate) async fn founder_has_its_level(&self) {
        let (endpoint, credentials) = (self.endpoint(1), credentials());
        eventually("the level of the founder", async || {
            let node = connect_monitor(&endpoint, Some(&credentials), STATUS_TIMEOUT).await.ok()?;
            let level = node.client.level(tarpc::context::current()).await.ok()?;
            (level.known? <= level.cluster).then_some(())
        })
        .await;
    }

    /// Lets processes end by themselves, and nodes start over.
    pub(crate) fn that_may_crash(mut self) -> Self {
        self.may_crash = true;
        self
    }

    /// Gives a node a new supervisor, which is not started and knows no other node. Its data stays.
    pub(crate) fn define(&mut self, node: usize) -> &mut Node {
        fs::create_dir_all(self.data()).expect("the root is ours");
        self.nodes.insert(node, Node::new(self.directory(node).into(), self.port(node, 0)));
        let settings = self.settings.clone();
        // Most tests are about something else than access.
        self.node(node).set("client_auth = 'remote'").set(&settings)
    }

    /// Like [`Self::define`]. Node 1 creates the cluster, and the others join it. A directory without
    /// a cluster key gets the one of the tests.
    pub(crate) fn member(&mut self, node: usize) -> &mut Node {
        let key = KeyFile::new(Path::new(&self.directory(node)).join(KEY_FILE));
        if !key.path().exists() {
            fs::create_dir_all(self.directory(node)).expect("the root is ours");
            fs::copy(key_file().path(), key.path()).expect("the root is ours");
        }
        let join = format!("join = '{}'", self.address(1, GOSSIP));
        let is_empty = !Path::new(&self.directory(node)).join("raft/identity").exists();

        let member = self.define(node).set(if node == 1 { "bootstrap = 'now'" } else { &join });
        if node == 1 && is_empty { member.new_cluster(&[]) } else { member }
    }

    /// Starts another member. Returns its number.
    pub(crate) async fn add_node(&mut self) -> usize {
        let node = self.nodes.len() + 1;
        self.member(node).start_all().await;
        node
    }

    /// Adds a node at the end of the file `peers.json`, without starting it. Returns its number.
    pub(crate) fn list_node(&mut self) -> usize {
        let (file, node) = (self.path("peers.json"), self.nodes.len() + 1);
        self.define(node).set(&format!("bootstrap = 'never'\npeers = '{file}'\nid = {node}"));
        let all = |port| self.numbers().map(|node| self.address(node, port)).collect::<Vec<_>>();
        let peers = json!({ "peers": all(RAFT), "apis": all(HTTP) });
        fs::write(file, peers.to_string()).expect("the root is ours");
        node
    }

    /// Kills all processes of all nodes, and starts them again.
    pub(crate) async fn restart(&mut self) {
        self.nodes.values().for_each(Node::kill_all);
        for node in self.nodes.values_mut() {
            node.start_all().await;
        }
    }

    pub(crate) fn node(&mut self, node: usize) -> &mut Node {
        self.nodes.get_mut(&node).expect("the node is defined")
    }

    pub(crate) fn numbers(&self) -> RangeInclusive<usize> {
        1..=self.nodes.len()
    }

    /// What the supervisor of a node and its processes have logged.
    pub(crate) fn log(&self, node: usize) -> String {
        self.nodes[&node].logs().concat()
    }

    pub(crate) fn root(&self) -> &Path {
        self.root.path()
    }

    /// Returns the path of a file that ends with the test.
    pub(crate) fn path(&self, name: &str) -> String {
        self.root().join(name).display().to_string()
    }

    pub(crate) fn data(&self) -> String {
        self.path("data")
    }

    pub(crate) fn directory(&self, node: usize) -> String {
        self.path(&format!("data/node{node}"))
    }

    /// Returns the key file of a node. The nodes of `outrigger dev` share one.
    pub(crate) fn key_file(&self, node: usize) -> PathBuf {
        let [shared, own] =
            [self.data(), self.directory(node)].map(|it| Path::new(&it).join(KEY_FILE));
        if shared.exists() { shared } else { own }
    }

    pub(crate) fn port(&self, node: usize, offset: u16) -> u16 {
        self.ports.of(node, offset)
    }

    /// Returns `host:port`.
    pub(crate) fn address(&self, node: usize, offset: u16) -> String {
        format!("127.0.0.1:{}", self.port(node, offset))
    }

    pub(crate) fn http(&self, node: usize) -> String {
        self.address(node, HTTP)
    }

    pub(crate) fn endpoint(&self, node: usize) -> Endpoint {
        Endpoint::Tcp(self.address(node, RAFT))
    }

    pub(crate) fn endpoints(&self) -> Vec<Endpoint> {
        self.numbers().map(|node| self.endpoint(node)).collect()
    }

    /// Status of a node; `None` if it does not answer.
    pub(crate) async fn status(&self, node: usize) -> Option<NodeStatus> {
        let credentials = self.settings.contains("client_auth").then(credentials);
        let endpoint = self.endpoint(node);
        let connecting = client::connect(&endpoint, credentials.as_ref(), 0, STATUS_TIMEOUT);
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

    /// Waits until the node is ready, and one of this many voters.
    #[cfg(test)]
    pub(crate) async fn until_voters(&self, node: usize, count: usize) {
        self.until(node, &format!("is one of {count} voters"), |status| {
            status.voters.len() == count
                && status.voters.contains(&status.id)
                && status.outgoing.is_empty()
                && status.membership_committed
                && super::plain_http::is_ready(self, node)
        })
        .await;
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

#[cfg(test)]
impl Drop for Cluster {
    fn drop(&mut self) {
        // The supervisor of `outrigger dev` is not our child.
        if self.nodes.is_empty() || Path::new(&self.path("data/cluster.json")).exists() {
            drop(super::command::run(&["stop", "--data", &self.data()]));
        }
        // A supervisor must not hide a crash that the test did not cause.
        let output: String = self.nodes.values().map(Node::output).collect();
        let is_crash = |line: &str| line.contains("It restarts") && !line.contains("SIGKILL");
        let has_crashed = output.lines().any(is_crash) || output.contains("starts over");
        let is_expected = self.may_crash || std::thread::panicking();
        assert!(!has_crashed || is_expected, "a process ended by itself:\n{output}");
    }
}
