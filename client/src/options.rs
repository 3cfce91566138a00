//! Options of a client.

use std::time::Duration;

use protocol::wire::{Credentials, Endpoint};

/// Default raft address of a node on this machine.
pub const DEFAULT_ENDPOINT: &str = "127.0.0.1:6004";
/// Default of [`Options::timeout`].
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// Default of [`Options::hedging_delay`].
pub const DEFAULT_HEDGING_DELAY: Duration = Duration::from_secs(1);
/// Default of [`Options::connect_timeout`].
pub const DEFAULT_CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Options of a [`Client`](crate::Client).
#[derive(Clone, Debug)]
pub struct Options {
    /// Nodes to connect to, in this order; at least one. The client learns the other nodes from
    /// them.
    pub endpoints: Vec<Endpoint>,
    /// Maximum time for a request with all its attempts.
    pub timeout: Duration,
    /// How long a node may give no sign of work before the client also asks another node.
    pub hedging_delay: Duration,
    /// Maximum time to connect, including the hello.
    pub connect_timeout: Duration,
    /// Encrypt all TCP connections, and prove the rights of the client. Needed for nodes on other
    /// machines, and for operations such as a leadership transfer.
    pub credentials: Option<Credentials>,
    /// Expected cluster id; zero accepts the first cluster that answers.
    pub cluster: u128,
    /// Whether other nodes may forward requests to the leader. If false, the client must be able to
    /// reach the leader itself.
    pub forward: bool,
    /// Whether to ask nodes for the addresses of the other nodes. Not useful for a client that
    /// sends a single request.
    pub discover: bool,
    /// How long an unused session lives, at most one day; zero uses the default of the cluster, one
    /// hour. The client renews its session until the client is dropped.
    pub session_ttl: Duration,
}

impl Options {
    /// Returns the default options for a cluster at these endpoints.
    pub fn new(endpoints: Vec<Endpoint>) -> Self {
        Self {
            endpoints,
            timeout: DEFAULT_TIMEOUT,
            hedging_delay: DEFAULT_HEDGING_DELAY,
            connect_timeout: DEFAULT_CONNECT_TIMEOUT,
            credentials: None,
            cluster: 0,
            forward: true,
            discover: true,
            session_ttl: Duration::ZERO,
        }
    }
}
