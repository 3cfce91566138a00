//! Load on an Outrigger cluster, through the client library or over bare connections.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use protocol::client::{ClientServiceClient, Outcome, Query, Submit, connect};
use protocol::kv::command::{Command, decode_value};
use protocol::wire::Endpoint;
use tarpc::client::RpcError;
use tokio::time::{Instant, sleep};

use super::{BenchError, Data, Kind, Target};
use crate::client::Client;
use crate::error::{Error, Refusal, Tried};
use crate::link::within;
use crate::options::Options;

/// Pause between two attempts to find a leader.
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Connections to a cluster, shared by the clients of a load.
#[derive(Debug)]
pub struct Cluster {
    /// Finds the leader; carries no load.
    status: Client,
    connections: Vec<Connection>,
    data: Arc<Data>,
}

#[derive(Clone, Debug)]
enum Connection {
    /// With a session, retries and leader discovery.
    Library(Client),
    /// Sends each request once, without a session, to the node that led at the start.
    Bare(ClientServiceClient, Duration),
}

impl Cluster {
    /// Waits for a leader. With `bare`, requests bypass the client library.
    ///
    /// # Errors
    /// No leader was found within the timeout of the options, or it cannot be reached. Nothing was
    /// written.
    pub async fn connect(
        options: Options,
        connections: usize,
        bare: bool,
        data: Data,
    ) -> Result<Self, Error> {
        let status = Client::new(options.clone());
        let mut cluster = Self { status, connections: Vec::new(), data: Arc::new(data) };
        let leader = cluster.wait_for_leader(options.timeout).await?;
        // The load starts at the leader. Only `Library` connections find a later leader.
        let mut options = Options { discover: true, ..options };
        options.endpoints.insert(0, leader.clone());
        for _ in 0..connections.max(1) {
            cluster.connections.push(if bare {
                let Options { credentials, connect_timeout, .. } = &options;
                let opening =
                    connect(&leader, credentials.as_ref(), options.cluster, *connect_timeout);
                let opened = opening.await.map_err(|error| Error::NoLeader {
                    waited: options.connect_timeout,
                    tried: Tried(vec![(leader.clone(), error.to_string())]),
                })?;
                Connection::Bare(opened.client, options.timeout)
            } else {
                Connection::Library(Client::new(options.clone()))
            });
        }
        Ok(cluster)
    }

    /// Returns a client. The clients use the connections in turn.
    pub fn client(&self, number: usize) -> ClusterClient {
        let connection = self.connections[number % self.connections.len()].clone();
        ClusterClient { connection, data: Arc::clone(&self.data) }
    }

    /// Returns the leader and its term, or `None` if no node is the leader.
    pub async fn leader(&self) -> Option<(Endpoint, u64)> {
        self.status.leader().await.map(|(endpoint, status)| (endpoint, status.term))
    }

    /// Closes the sessions of the load. Sessions that cannot be closed expire.
    pub async fn close(self) {
        let closing = self.connections.iter().map(|connection| async move {
            if let Connection::Library(client) = connection {
                drop(client.close().await);
            }
        });
        join_all(closing).await;
    }

    async fn wait_for_leader(&self, limit: Duration) -> Result<Endpoint, Error> {
        let deadline = Instant::now() + limit;
        loop {
            if let Some((leader, _term)) = self.leader().await {
                return Ok(leader);
            }
            if Instant::now() >= deadline {
                return Err(Error::NoLeader { waited: limit, tried: Tried::default() });
            }
            sleep(LEADER_POLL_INTERVAL).await;
        }
    }
}

/// One client of a [`Cluster`].
#[derive(Debug)]
pub struct ClusterClient {
    connection: Connection,
    data: Arc<Data>,
}

impl Target for ClusterClient {
    async fn put(&mut self, key: usize) -> Result<(), BenchError> {
        let (key, value) = (self.data.keys[key].clone(), self.data.values[key].clone());
        match &self.connection {
            Connection::Library(client) => client.put(key, value).await.map(drop)?,
            Connection::Bare(client, timeout) => {
                let command = encode(&Command::Put { key, value })?;
                let request = Submit {
                    session: 0,
                    sequence: 0,
                    acked_below: 0,
                    command,
                    forward: false,
                    for_kv: true,
                };
                let answer = client.submit(within(*timeout), request).await;
                check(answered(answer)?.outcome)?;
            }
        }
        Ok(())
    }

    async fn get(&mut self, key: usize) -> Result<(), BenchError> {
        let key = self.data.keys[key].clone();
        let value = match &self.connection {
            Connection::Library(client) => client.get(key).await?.result,
            Connection::Bare(client, timeout) => {
                let query = encode(&Command::Get { key })?;
                let request = Query { query, after_index: 0, forward: false, for_kv: true };
                let answer = client.query(within(*timeout), request).await;
                let value = check(answered(answer)?.outcome)?;
                decode_value(&value).map_err(|error| BenchError::new(Kind::WrongAnswer, &error))?
            }
        };
        let missing = || BenchError::new(Kind::WrongAnswer, &"a written key is missing");
        value.map(drop).ok_or_else(missing)
    }
}

fn encode(command: &Command) -> Result<Bytes, BenchError> {
    command.encode().map_err(|error| BenchError::new(Kind::Refused, &error))
}

fn check(outcome: Outcome) -> Result<Bytes, BenchError> {
    match outcome {
        Outcome::Done(result) => Ok(result),
        Outcome::Refused(reason) => {
            Err(BenchError::new(Kind::Refused, &String::from_utf8_lossy(&reason)))
        }
        Outcome::AlreadyApplied => {
            Err(BenchError::new(Kind::WrongAnswer, &"a new command was treated as a duplicate"))
        }
    }
}

fn answered<T, E: ToString>(answer: Result<Result<T, E>, RpcError>) -> Result<T, BenchError> {
    let answer = answer.map_err(|error| BenchError::new(Kind::Unknown, &error))?;
    answer.map_err(|error| BenchError::new(Kind::Unknown, &error))
}

impl From<Error> for BenchError {
    fn from(error: Error) -> Self {
        let kind = match &error {
            Error::Refused(Refusal::Busy { .. } | Refusal::WindowFull) => Kind::Busy,
            Error::Refused(_) => Kind::Refused,
            Error::NoLeader { .. } => Kind::NotLeader,
            Error::NoAnswer { .. } => Kind::Timeout,
            Error::Unknown { .. } | Error::Undecided { .. } | Error::CommittedNotApplied { .. } => {
                Kind::Unknown
            }
            Error::UnexpectedAnswer { .. } => Kind::WrongAnswer,
        };
        Self::new(kind, &error)
    }
}
