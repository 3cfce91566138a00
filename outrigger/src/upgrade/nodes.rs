//! Asks the nodes of this machine about the versions of their program.

use std::fmt::Display;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail};
use protocol::client::health;
use protocol::compat::MachineState;
use protocol::machine::versions::{
    self, Offer, ProgramStatus, Stage, Version, VersionServiceClient,
};
use protocol::wire::{Connection, MAX_DEADLINE};
use raft_client::{Credentials, NodeStatus};
use tarpc::context::{self, Context};

use crate::supervisor::control::{Description, NodeDescription};

/// Longest time for a connection, and for an answer that needs no work.
pub(super) const ANSWER_LIMIT: Duration = Duration::from_secs(2);

/// A node whose program has versions, and what its `raft` has said.
pub(crate) struct Node {
    pub(crate) description: NodeDescription,
    pub(crate) status: NodeStatus,
    pub(crate) program: ProgramStatus,
    /// The version that it must run, if that does not start.
    pub(crate) cannot_run: Option<Version>,
}

/// The cluster's version, and that of the files.
pub(super) struct Change {
    pub(super) old: Version,
    pub(super) new: Version,
    /// The nodes that run, and have a copy of the new version. At least one.
    pub(super) nodes: Vec<Node>,
}

/// What a node has made of the files of the program.
pub(super) enum Kept {
    Version(Version),
    /// The files have this fault.
    Unusable(String),
    /// Its `state-machine` does not run.
    NotRunning,
}

/// Returns the nodes that answer, and keep versions.
pub(crate) async fn ask_all(cluster: &Description) -> Vec<Node> {
    let credentials = cluster.client_options().credentials;
    let mut nodes = Vec::new();
    for node in cluster.nodes.iter().filter(|node| node.has_program()) {
        nodes.extend(Node::ask(node, credentials.as_ref()).await);
    }
    nodes
}

/// Whether a node keeps versions, but is missing in `known`: its `raft` has not noticed that yet.
pub(crate) async fn is_any_missing(cluster: &Description, known: &[Node]) -> bool {
    for node in cluster.nodes.iter().filter(|node| node.has_program()) {
        if known.iter().all(|known| known.name() != node.name) && connect(node).await.is_ok() {
            return true;
        }
    }
    false
}

/// Whether a file of the program has changed. The first node that can upgrade decides, because
/// only an upgrade resets the answer.
pub(crate) async fn has_changed(cluster: &Description) -> bool {
    let credentials = cluster.client_options().credentials;
    for node in &cluster.nodes {
        let told = Node::ask(node, credentials.as_ref()).await;
        if told.is_some_and(|told| told.program.cluster.is_some())
            && let Ok(service) = connect(node).await
            && let Ok(has_changed) = service.client.has_changed(within(ANSWER_LIMIT)).await
        {
            return has_changed;
        }
    }
    false
}

impl Change {
    /// Lets each node keep a copy of the files. `None`: no node runs with a version of the cluster.
    pub(super) async fn read(cluster: &Description) -> Result<Option<Self>> {
        let all = ask_all(cluster).await;
        let newest = all.iter().max_by_key(|node| node.status.commit_index);
        let Some(old) = newest.and_then(|node| node.program.cluster) else { return Ok(None) };
        let (mut new, mut nodes) = (None, Vec::new());
        for node in all {
            let kept = match node.keep().await? {
                Kept::Version(kept) => kept,
                Kept::Unusable(fault) => {
                    bail!(unusable(
                        &format!("the files of the program cannot be used:\n{fault}"),
                        old
                    ))
                }
                Kept::NotRunning => continue,
            };
            if *new.get_or_insert(kept) != kept {
                bail!("the files of the program changed while they were read. Run `upgrade` again");
            }
            nodes.push(node);
        }
        Ok(new.map(|new| Self { old, new, nodes }))
    }

    /// Whether the files have another version, or a node has not completed the last switch.
    pub(super) fn needs_switch(&self) -> bool {
        self.old != self.new || self.nodes.iter().any(Node::is_switching)
    }

    /// Whether a node runs no version. It may be unable to start the one before the last switch.
    pub(super) fn is_any_down(&self) -> bool {
        self.nodes.iter().any(|node| node.program.running.is_none())
    }
}

impl Node {
    async fn ask(node: &NodeDescription, credentials: Option<&Credentials>) -> Option<Self> {
        let raft =
            health::connect_monitor(&node.endpoint(), credentials, ANSWER_LIMIT).await.ok()?;
        let program = raft.client.program(within(ANSWER_LIMIT)).await.ok();
        let program = program.filter(|program| program.stage != Stage::Unversioned)?;
        let status = raft.client.node_status(within(ANSWER_LIMIT)).await.ok()?;
        // For `raft`, an executable that does not start looks like one that starts.
        let service = if program.running.is_none() { connect(node).await.ok() } else { None };
        let cannot_run =
            async { service?.client.follow(within(ANSWER_LIMIT), None).await.ok()?.cannot_run };
        Some(Self { description: node.clone(), status, program, cannot_run: cannot_run.await })
    }

    pub(crate) fn name(&self) -> &str {
        &self.description.name
    }

    /// Whether the log has a switch that this node has not completed.
    pub(crate) fn is_switching(&self) -> bool {
        let ProgramStatus { cluster, running, offer, .. } = self.program;
        let has_gone_back = matches!(self.program.stage, Stage::Refused(_))
            && running == cluster
            && self.status.poison_index == 0;
        // An entry before the switch breaks the old version.
        let is_stuck = offer.is_some_and(|offer| Some(offer.version) == cluster)
            && self.program.stage != Stage::Current
            && !has_gone_back;
        is_stuck
            || cluster.zip(running).is_some_and(|(cluster, running)| cluster != running)
            || self.status.machine_state() == MachineState::Switching
    }

    /// Lets the node copy the files.
    pub(super) async fn keep(&self) -> Result<Kept> {
        let Ok(service) = connect(&self.description).await else { return Ok(Kept::NotRunning) };
        let kept = service.client.keep(within(MAX_DEADLINE)).await;
        Ok(kept.map_err(|error| self.silent(error))?.map_or_else(Kept::Unusable, Kept::Version))
    }

    pub(super) async fn offer(&self, version: Version, recompute: bool) -> Result<Offer> {
        let service = connect(&self.description).await.map_err(|error| self.silent(error))?;
        let offer = service.client.offer(within(MAX_DEADLINE), version, recompute).await;
        let offer = offer.map_err(|error| self.silent(error))?;
        offer.map_err(|reason| anyhow!("{} cannot offer version {version}: {reason}", self.name()))
    }

    fn silent(&self, error: impl Display) -> anyhow::Error {
        anyhow!(
            "state-machine of {} does not answer: {error}. `outrigger ps` shows whether it runs. Then \
             run `upgrade` again",
            self.name()
        )
    }
}

/// Returns the error for new files that never reach the cluster.
pub(super) fn unusable(fault: &str, old: Version) -> anyhow::Error {
    let fault = fault.trim_end();
    anyhow!("{fault}\nThe cluster keeps version {old}. Correct the program, and upgrade again.")
}

/// Returns the context of a call that must end within `limit`.
pub(crate) fn within(limit: Duration) -> Context {
    let mut context = context::current();
    context.deadline = Instant::now() + limit;
    context
}

pub(super) async fn connect(node: &NodeDescription) -> Result<Connection<VersionServiceClient>> {
    let socket = versions::socket_beside(&node.directory.join("machine.sock"));
    Ok(versions::connect(&socket, ANSWER_LIMIT).await?)
}
