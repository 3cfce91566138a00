//! Connections to nodes, one for each endpoint, shared by all requests of a client.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use protocol::wire::{Credentials, Endpoint};
use tokio::sync::OnceCell;
use tokio::time::{Instant, timeout_at};

use crate::link::{NodeClient, connect};
use crate::options::Options;
use crate::retry_rules::AttemptError;
use crate::session::lock;

/// A connection that may still be opening. All requests that wait for it share the outcome.
type Slot = Arc<OnceCell<Result<NodeClient, AttemptError>>>;

#[derive(Debug)]
pub(crate) struct Connections {
    slots: Mutex<BTreeMap<Endpoint, Slot>>,
    /// The last result of [`Connections::route`], until a connection breaks.
    route: Mutex<Option<Arc<Route>>>,
    /// Id of the cluster; zero until the first node has answered.
    cluster: Mutex<u128>,
    credentials: Option<Credentials>,
    /// Time limit to connect and to exchange hellos.
    limit: Duration,
}

/// An open connection, as returned to one request.
#[derive(Clone, Debug)]
pub(crate) struct Connection {
    pub(crate) client: NodeClient,
    /// Whether this request opened the connection.
    pub(crate) fresh: bool,
    slot: Slot,
}

/// An open connection with its endpoint.
#[derive(Debug)]
pub(crate) struct Route {
    pub(crate) endpoint: Endpoint,
    pub(crate) connection: Connection,
}

impl Connections {
    /// Opens no connection yet.
    pub(crate) fn new(options: &Options) -> Self {
        Self {
            slots: Mutex::default(),
            route: Mutex::default(),
            cluster: Mutex::new(options.cluster),
            credentials: options.credentials.clone(),
            limit: options.connect_timeout,
        }
    }

    /// Returns the expected cluster id; zero if no node has answered yet.
    pub(crate) fn cluster(&self) -> u128 {
        *lock(&self.cluster)
    }

    /// Returns the connection to an endpoint, if it is open.
    pub(crate) fn route(&self, endpoint: &Endpoint) -> Option<Arc<Route>> {
        let mut route = lock(&self.route);
        if route.as_ref().is_none_or(|last| last.endpoint != *endpoint) {
            let slot = Arc::clone(lock(&self.slots).get(endpoint)?);
            let connection = Connection { client: slot.get()?.clone().ok()?, fresh: false, slot };
            *route = Some(Arc::new(Route { endpoint: endpoint.clone(), connection }));
        }
        route.clone()
    }

    /// Returns the connection to an endpoint, and opens it if necessary.
    ///
    /// # Errors
    /// No connection. Nothing was sent, and the next call tries again.
    pub(crate) async fn get(
        &self,
        endpoint: &Endpoint,
        deadline: Instant,
    ) -> Result<Connection, AttemptError> {
        let slot = Arc::clone(lock(&self.slots).entry(endpoint.clone()).or_default());
        let mut fresh = false;
        let opening = slot.get_or_init(|| {
            fresh = true;
            self.open(endpoint)
        });
        let outcome = match timeout_at(deadline, opening).await {
            Ok(outcome) => outcome.clone(),
            Err(_elapsed) => Err(AttemptError::connect_timed_out()),
        };
        match outcome {
            Ok(client) => Ok(Connection { client, fresh, slot }),
            Err(failure) => {
                self.forget(endpoint, &slot);
                Err(failure)
            }
        }
    }

    /// Removes a broken connection, so that the next request opens a new one.
    pub(crate) fn broken(&self, endpoint: &Endpoint, connection: &Connection) {
        self.forget(endpoint, &connection.slot);
    }

    fn forget(&self, endpoint: &Endpoint, slot: &Slot) {
        let (mut route, mut slots) = (lock(&self.route), lock(&self.slots));
        *route = None;
        if slots.get(endpoint).is_some_and(|present| Arc::ptr_eq(present, slot)) {
            slots.remove(endpoint);
        }
    }

    async fn open(&self, endpoint: &Endpoint) -> Result<NodeClient, AttemptError> {
        let ours = self.cluster();
        let opening = connect(endpoint, self.credentials.as_ref(), ours, self.limit);
        let Some(outcome) = opening.await else {
            return Err(AttemptError::connect_timed_out());
        };
        let (client, hello) = outcome.map_err(|error| AttemptError::not_connected(&error, ours))?;
        let theirs = hello.cluster;
        match self.pin(theirs) {
            pinned if theirs == 0 || theirs == pinned => Ok(client),
            pinned => Err(AttemptError::foreign_cluster(endpoint, pinned, theirs)),
        }
    }

    /// Sets the expected cluster id if there is none yet, and returns it. If two nodes answer at
    /// the same time, the first answer sets the id.
    fn pin(&self, met: u128) -> u128 {
        let mut cluster = lock(&self.cluster);
        if *cluster == 0 {
            *cluster = met;
        }
        *cluster
    }
}
