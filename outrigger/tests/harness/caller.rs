//! A client that sends one command at a time and retries it under the same number until it is
//! applied.

use std::time::{Duration, Instant};

use bytes::Bytes;
use protocol::client::{
    self, Answer, ClientServiceClient, OpenSession, Outcome, Query, QueryError, Submit,
    SubmitError, Submitted,
};
use protocol::kv::command::{Command, decode_value};
use protocol::wire::ConnectError;
use protocol::wire::Endpoint;
use tarpc::client::RpcError;
use tarpc::context::Context;
use tokio::time::sleep;

use super::wait::PATIENCE;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause after a failed attempt, to avoid flooding a cluster without a leader. It is part of the
/// stalls that the examples measure.
const RETRY_PAUSE: Duration = Duration::from_millis(if cfg!(test) { 100 } else { 10 });
/// One in this many answered commands is sent again.
const FORGETFULNESS: u64 = 5;

#[derive(Debug, thiserror::Error)]
pub(crate) enum AttemptError {
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// The connection broke, or the attempt timed out.
    #[error("no answer: {0}")]
    Rpc(#[from] RpcError),
    #[error(transparent)]
    Submit(#[from] SubmitError),
    #[error(transparent)]
    Query(#[from] QueryError),
}

impl AttemptError {
    /// Address of the leader, if the node names one.
    pub(crate) fn hint(&self) -> Option<&str> {
        match self {
            Self::Submit(SubmitError::NotLeader { hint })
            | Self::Query(QueryError::NotLeader { hint }) => {
                hint.as_ref().map(|hint| hint.address.as_str())
            }
            Self::Connect(_) | Self::Rpc(_) | Self::Submit(_) | Self::Query(_) => None,
        }
    }

    /// Whether a retry may succeed. Other errors are faults of the cluster: these clients keep
    /// their sessions alive, stay within their window, and do not repeat acknowledged commands.
    fn is_temporary(&self) -> bool {
        match self {
            Self::Connect(_) | Self::Rpc(_) => true,
            Self::Submit(error) => matches!(
                error,
                SubmitError::NotLeader { .. }
                    | SubmitError::Busy
                    | SubmitError::CommittedNotApplied { .. }
                    | SubmitError::Unknown { .. }
            ),
            Self::Query(error) => !matches!(error, QueryError::TooLarge { .. }),
        }
    }
}

/// A client that stays with one node until an attempt fails there.
pub(crate) struct Caller {
    endpoints: Vec<Endpoint>,
    at: usize,
    connection: Option<ClientServiceClient>,
    session: u64,
    next_sequence: u64,
    /// Errors of retried attempts, oldest first.
    pub(crate) failures: Vec<String>,
}

impl Caller {
    /// Creates a client without a session. It starts with endpoint number `first`.
    pub(crate) fn new(endpoints: Vec<Endpoint>, first: usize) -> Self {
        let at = first % endpoints.len();
        Self { endpoints, at, connection: None, session: 0, next_sequence: 1, failures: Vec::new() }
    }

    /// Creates a client, and opens its session.
    pub(crate) async fn with_session(endpoints: Vec<Endpoint>) -> Self {
        let mut caller = Self::new(endpoints, 0);
        caller.open_session().await;
        caller
    }

    /// Opens a session, which makes retries safe.
    pub(crate) async fn open_session(&mut self) {
        let request = OpenSession { forward: true, ttl_ms: 0 };
        let opened = self
            .until_done(|node| async move { Ok(node.open_session(context(), request).await??) });
        self.session = opened.await.session;
    }

    /// Id of the open session, or zero.
    pub(crate) fn session(&self) -> u64 {
        self.session
    }

    /// Submits a command under a new number until it is applied. Sometimes it sends the answered
    /// command again.
    pub(crate) async fn submit(&mut self, command: &Command) -> Submitted {
        let sequence = self.next_sequence;
        self.next_sequence += 1;
        let submitted = self.submit_as(sequence, sequence, command).await;
        if sequence.is_multiple_of(FORGETFULNESS) {
            let again = self.submit_as(sequence, sequence, command).await;
            assert_eq!(again.index, submitted.index, "session {}", self.session);
            let is_same = again.outcome == submitted.outcome
                || again.outcome == Outcome::AlreadyApplied
                || submitted.outcome == Outcome::AlreadyApplied;
            assert!(is_same, "session {}: {submitted:?}, then {again:?}", self.session);
        }
        submitted
    }

    /// Submits a command under the given number until it is applied.
    pub(crate) async fn submit_as(
        &mut self,
        sequence: u64,
        acked_below: u64,
        command: &Command,
    ) -> Submitted {
        let command = command.encode().expect("within the limits");
        let request = Submit { session: self.session, sequence, acked_below, ..bare(command) };
        self.until_done(|node| {
            let request = request.clone();
            async move { Ok(node.submit(context(), request).await??) }
        })
        .await
    }

    pub(crate) async fn put(&mut self, key: &str, value: &str) {
        let (key, value) = (key.to_owned().into(), value.to_owned().into());
        self.submit(&Command::Put { key, value }).await;
    }

    /// Adds one. Returns the new number, unless the cluster no longer has the result.
    pub(crate) async fn increment(&mut self, key: &str) -> Option<i64> {
        let key = key.to_owned().into();
        number(self.submit(&Command::Incr { key, by: 1 }).await.outcome)
    }

    pub(crate) async fn append(&mut self, key: &str, text: &str) {
        let (key, value) = (key.to_owned().into(), text.to_owned().into());
        let submitted = self.submit(&Command::Append { key, value }).await;
        assert!(!matches!(submitted.outcome, Outcome::Refused(_)), "{submitted:?}");
    }

    /// Reads a value, linearizably.
    pub(crate) async fn get(&mut self, key: &str) -> Option<String> {
        let query = get(key);
        let answer = self.until_done(|node| {
            let request =
                Query { query: query.clone(), after_index: 0, forward: true, for_kv: true };
            async move { Ok(node.query(context(), request).await??) }
        });
        value(answer.await)
    }

    /// Reads once from the current node, without forwarding.
    pub(crate) async fn get_here(&mut self, key: &str) -> Result<Option<String>, AttemptError> {
        let node = self.node().await?;
        let request = Query { query: get(key), after_index: 0, forward: false, for_kv: true };
        Ok(value(node.query(context(), request).await??))
    }

    /// Submits bytes once, without a session.
    pub(crate) async fn submit_once(&mut self, command: Bytes) -> Result<Submitted, AttemptError> {
        let node = self.node().await?;
        Ok(node.submit(context(), bare(command)).await??)
    }

    /// Requests a session once from the current node, without forwarding.
    pub(crate) async fn open_session_here(&mut self) -> Result<u64, AttemptError> {
        let node = self.node().await?;
        Ok(node.open_session(context(), OpenSession { forward: false, ttl_ms: 0 }).await??.session)
    }

    async fn until_done<T, F>(&mut self, attempt: impl Fn(ClientServiceClient) -> F) -> T
    where
        F: Future<Output = Result<T, AttemptError>>,
    {
        let begun = Instant::now();
        loop {
            let outcome = match self.node().await {
                Ok(node) => attempt(node).await,
                Err(error) => Err(error.into()),
            };
            let error = match outcome {
                Ok(done) => return done,
                Err(error) => error,
            };
            assert!(error.is_temporary(), "session {}: {error}", self.session);
            assert!(begun.elapsed() < PATIENCE, "session {}: still {error}", self.session);
            self.switch_node(&error);
            self.failures.push(error.to_string());
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Switches to the leader that the error names, or to the next node.
    fn switch_node(&mut self, error: &AttemptError) {
        let hinted = error.hint().and_then(|address| {
            self.endpoints.iter().position(|endpoint| endpoint.to_string() == address)
        });
        self.at = hinted.unwrap_or(self.at + 1) % self.endpoints.len();
        self.connection = None;
    }

    async fn node(&mut self) -> Result<ClientServiceClient, ConnectError> {
        if let Some(connection) = &self.connection {
            return Ok(connection.clone());
        }
        let node =
            client::connect(&self.endpoints[self.at], None, 0, CONNECT_TIMEOUT).await?.client;
        self.connection = Some(node.clone());
        Ok(node)
    }
}

/// Result of an `INCR`.
pub(crate) fn number(outcome: Outcome) -> Option<i64> {
    match outcome {
        Outcome::Done(result) => {
            let text = str::from_utf8(&result).expect("INCR answers in decimal");
            Some(text.parse().expect("INCR answers in decimal"))
        }
        Outcome::AlreadyApplied => None,
        Outcome::Refused(reason) => panic!("refused: {}", reason.escape_ascii()),
    }
}

/// Returns a request without a session.
fn bare(command: Bytes) -> Submit {
    Submit { session: 0, sequence: 0, acked_below: 0, command, forward: true, for_kv: true }
}

fn context() -> Context {
    let mut context = tarpc::context::current();
    context.deadline = Instant::now() + ATTEMPT_TIMEOUT;
    context
}

fn get(key: &str) -> Bytes {
    Command::Get { key: key.to_owned().into() }.encode().expect("within the limits")
}

fn value(answer: Answer) -> Option<String> {
    let Outcome::Done(result) = answer.outcome else { panic!("not read: {answer:?}") };
    let value = decode_value(&result).expect("the cluster runs the key-value machine");
    value.map(|value| String::from_utf8_lossy(&value).into_owned())
}
