//! Whether writes through a node work. A service of its own on the raft port.

use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::NodeStatus;
use super::effects::{EffectsAnswer, EffectsRequest, EffectsStatus};
use crate::compat::Worded;
use crate::level::LevelStatus;
use crate::machine::versions::ProgramStatus;
use crate::wire::{self, ConnectError, Connection, Credentials, Endpoint, Hello, Service};

/// RPC service of `raft` for health checks and monitoring. New calls go to [`operator`](super::operator).
#[tarpc::service]
pub trait MonitorService {
    /// Returns the health of this node. Does not wait for other nodes.
    async fn health() -> Health;
    /// Returns the status of this node, also when clients use all of their connections.
    async fn node_status() -> NodeStatus;
    /// Returns the cluster's level, and the highest one that this node knows.
    async fn level() -> LevelStatus;
    /// Returns the versions of the program.
    async fn program() -> ProgramStatus;
    /// Lets all copies compute a checksum of their state at one entry. Returns when they have, or
    /// shortly before the deadline. Needs the right to write. The error is text for operators.
    async fn compare() -> Worded<Comparison>;
    /// Returns what the leader says about effects. `None` if its state machine has no agenda.
    async fn effects_status() -> Option<EffectsStatus>;
    /// Only the leader answers. Changes need the rights of an operator. The error is text.
    async fn effects(request: EffectsRequest) -> Worded<EffectsAnswer>;
    /// Returns a report in JSON. It is empty if the node is stopping.
    async fn report(topic: Topic) -> Bytes;
    /// Returns a piece of the file of the snapshot that ends at this index; none after its end. Needs
    /// the rights of an operator. The error is text.
    async fn read_snapshot(index: u64, offset: u64) -> Worded<Bytes>;
}

/// What [`MonitorService::report`] returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Topic {
    /// The [`Overview`](super::overview::Overview) of this node.
    Node,
    /// That of all nodes.
    Cluster,
    /// Its [`Decision`](super::decisions::Decision)s, the oldest first.
    Decisions,
    /// [`Schedules`](super::schedules::Schedules), which can also be read as
    /// [`Backups`](super::backups::Backups).
    Backups,
}

/// The checksums of all copies at one entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Comparison {
    /// The entry.
    pub index: u64,
    /// The name of each member, and its checksum if it has told one.
    pub copies: Vec<(String, Option<u64>)>,
    /// The checksum of a majority of the voters.
    pub majority: Option<u64>,
    /// Why the node that answers has no checksum.
    pub problem: Option<String>,
}

/// Health of a node, as the node itself sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Health {
    /// Why writes through this node fail. `None` exactly if `/readyz` answers 200.
    pub failure: Option<String>,
    /// Number of voters that can store new entries.
    pub working_voters: usize,
    /// Names of the other voters.
    pub missing_voters: Vec<String>,
    /// What needs attention, but stops no write: wrong clocks, a failed snapshot.
    pub warnings: Vec<String>,
}

/// Connects to `raft`. `credentials` encrypt a TCP connection.
///
/// # Errors
/// The node cannot be reached or rejects the connection.
pub async fn connect_monitor(
    endpoint: &Endpoint,
    credentials: Option<&Credentials>,
    limit: Duration,
) -> Result<Connection<MonitorServiceClient>, ConnectError> {
    let hello = Hello::new(Service::Health, 0, 0, 0);
    wire::connect(endpoint, credentials, hello, limit, MonitorServiceClient::new).await
}
