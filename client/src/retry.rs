//! Retries one request until it succeeds, is refused, or reaches its deadline.
//!
//! Requests are hedged: if a node gives no sign of work for a while, the client also asks the next
//! node. It uses the first answer. This works around a node that hangs, and adds no load to one that
//! is slow. Attempts of a command have the same command id, so the cluster applies the command once.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use protocol::backoff::Backoff;
use protocol::compat::Seat;
use protocol::wire::Endpoint;
use tarpc::client::RpcError;
use tarpc::context::Context;
use tokio::time::error::Elapsed;
use tokio::time::{Instant, sleep_until, timeout_at};
use tracing::{debug, warn};

use crate::connections::{Connection, Connections, Route};
use crate::endpoint_selector::EndpointSelector;
use crate::error::Refusal;
use crate::link::NodeClient;
use crate::options::Options;
use crate::retry_rules::{AttemptError, Certainty, FailedRequest, History, Next};
use crate::session::lock;

/// A failover takes only 50 to 100 ms. So the first pause is short, and with doubled steps one would soon be longer than that.
const BACKOFF: Backoff =
    Backoff::new(Duration::from_millis(8), Duration::from_millis(500)).growing_by(1.5);

/// Maximum duration of an attempt, as a multiple of [`Options::hedging_delay`]. It limits the
/// number of open attempts.
const LONGEST_ATTEMPT: u32 = 10;
/// Time limit to learn the addresses of other nodes. It can be long, because no request waits.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(5);

/// Whether attempts of a request may overlap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AttemptMode {
    /// A new attempt starts while earlier ones wait for an answer.
    Hedged,
    /// For requests that must not be applied twice: one attempt at a time, and none after an
    /// unknown outcome. An attempt that began before the deadline may last until this time.
    Sequential(Instant),
}

/// State that all requests of a client share.
#[derive(Debug)]
pub(crate) struct Retrier {
    pub(crate) options: Options,
    pub(crate) connections: Connections,
    selector: Mutex<EndpointSelector>,
    /// Copied for each call. To get a new one from tarpc takes longer.
    context: Context,
}

/// Outcome of an attempt, with its endpoint.
pub(crate) type Attempted<T> = (Endpoint, Result<T, AttemptError>);

impl Retrier {
    pub(crate) fn new(options: Options) -> Self {
        let connections = Connections::new(&options);
        let selector = Mutex::new(EndpointSelector::new(&options.endpoints));
        Self { options, connections, selector, context: tarpc::context::current() }
    }

    pub(crate) fn selector(&self) -> MutexGuard<'_, EndpointSelector> {
        lock(&self.selector)
    }

    /// Sends a request until it succeeds, is refused for good, or `deadline` is reached.
    pub(crate) async fn retry<T, E, F>(
        self: &Arc<Self>,
        deadline: Instant,
        ask: impl Fn(NodeClient, Context) -> F,
    ) -> Result<T, FailedRequest>
    where
        T: Send,
        E: Into<AttemptError> + Send,
        F: Future<Output = Result<Result<T, E>, RpcError>> + Send,
    {
        // Almost every request ends with its first attempt, on the connection of the one before.
        // That needs one timer, and none of the state of the loop.
        let now = Instant::now();
        let Some(route) = self.route().filter(|_| now < deadline) else {
            return Box::pin(self.run(deadline, AttemptMode::Hedged, ask)).await;
        };
        let (until, next) = self.limits(AttemptMode::Hedged, now, deadline);
        let mut asking = pin!(ask(route.connection.client.clone(), self.context(until)));
        let look = now + self.options.hedging_delay / 2;
        let failed = match timeout_at(look.min(until), &mut asking).await {
            Ok(Ok(Ok(answer))) => return Ok(answer),
            Ok(failed) => Some(failed),
            Err(_elapsed) => None,
        };
        let (route, ask) = (&route, &ask);
        Box::pin(async move {
            let asked = Asked::default();
            let node = asked.add(&route.connection.client);
            let first = async {
                let _node = node;
                let outcome = match failed {
                    Some(failed) => Ok(failed),
                    None => timeout_at(until, asking).await,
                };
                (route.endpoint.clone(), self.judge(&route.endpoint, &route.connection, outcome))
            };
            let begun = (route.endpoint.clone(), next, first.boxed());
            self.continue_after(Some(begun), &asked, deadline, AttemptMode::Hedged, ask).await
        })
        .await
    }

    /// Returns the preferred endpoint, if its connection is open.
    fn route(&self) -> Option<Arc<Route>> {
        self.connections.route(self.selector().preferred()?)
    }

    /// Returns when an attempt that begins `now` ends, and when the next one begins.
    fn limits(&self, mode: AttemptMode, now: Instant, deadline: Instant) -> (Instant, Instant) {
        let delay = self.options.hedging_delay;
        match mode {
            AttemptMode::Hedged => (deadline.min(now + delay * LONGEST_ATTEMPT), now + delay),
            AttemptMode::Sequential(until) => (until, until),
        }
    }

    fn context(&self, until: Instant) -> Context {
        let mut context = self.context;
        context.deadline = until.into_std();
        context
    }

    /// Does the same as [`retry`](Self::retry), in one of two modes.
    pub(crate) async fn run<T, E, F>(
        self: &Arc<Self>,
        deadline: Instant,
        mode: AttemptMode,
        ask: impl Fn(NodeClient, Context) -> F,
    ) -> Result<T, FailedRequest>
    where
        E: Into<AttemptError>,
        F: Future<Output = Result<Result<T, E>, RpcError>>,
    {
        self.continue_after(None, &Asked::default(), deadline, mode, &ask).await
    }

    /// `begun` is an open attempt, with its endpoint and the start of the next one. It has a box, so
    /// that this loop is compiled once for each request.
    async fn continue_after<T, E, F>(
        self: &Arc<Self>,
        begun: Option<(Endpoint, Instant, BoxFuture<'_, Attempted<T>>)>,
        asked: &Asked,
        deadline: Instant,
        mode: AttemptMode,
        ask: &impl Fn(NodeClient, Context) -> F,
    ) -> Result<T, FailedRequest>
    where
        E: Into<AttemptError>,
        F: Future<Output = Result<Result<T, E>, RpcError>>,
    {
        let ask = |client: NodeClient, context| {
            let node = asked.add(&client);
            ask(client, context).inspect(move |_| drop(node))
        };
        let mut retry = RetryLoop::new(self, deadline);
        let mut attempts = FuturesUnordered::new();
        let (mut start, half) = (Instant::now(), self.options.hedging_delay / 2);
        // When the nodes with open attempts are probed. They can answer until the next start.
        let mut look = begun.is_some().then_some(start);
        if let Some((endpoint, next, attempt)) = begun {
            retry.open.push(endpoint);
            attempts.push(attempt.left_future());
            start = next;
        }
        loop {
            let now = Instant::now();
            // The first attempt starts without a timer, which could delay it by a millisecond.
            if start <= now && now < deadline {
                if asked.nodes().any(|node| node.is_at_work(half + half / 2)) {
                    (look, start) = (Some(now), now + half);
                } else {
                    let (until, next) = self.limits(mode, now, deadline);
                    attempts.push(self.attempt(retry.next_endpoint(), until, &ask).right_future());
                    (look, start) = ((mode == AttemptMode::Hedged).then_some(now + half), next);
                }
            }
            if look.take_if(|look| *look <= now).is_some() {
                asked.nodes().for_each(|node| node.probe(half / 4));
            }
            if now >= deadline && attempts.is_empty() {
                return Err(retry.give_up(None));
            }
            // After the deadline, wait only for open attempts. Each ends soon and says whether it
            // was sent.
            let may_start = start < deadline || attempts.is_empty();
            tokio::select! {
                biased;
                Some((endpoint, outcome)) = attempts.next(), if !attempts.is_empty() => match outcome {
                    Ok(answer) => {
                        self.selector().prefer(&endpoint);
                        return Ok(answer);
                    }
                    Err(failure) => {
                        let failure: AttemptError = failure;
                        let is_open = failure.certainty != Certainty::NotApplied;
                        match retry.after(&endpoint, failure) {
                            Ok(_) if is_open && mode != AttemptMode::Hedged => {
                                return Err(retry.give_up(None));
                            }
                            Ok(pause) => start = Instant::now() + pause,
                            Err(refusal) => {
                                // Other attempts may be about to get it, too. While one is open, the outcome is unknown.
                                let until = deadline.min(Instant::now() + 4 * half);
                                while let Ok(Some(other)) = timeout_at(until, attempts.next()).await {
                                    match other {
                                        (_, Ok(answer)) => return Ok(answer),
                                        (at, Err(failure)) => drop(retry.after(&at, failure)),
                                    }
                                }
                                return Err(retry.give_up(Some(refusal)));
                            }
                        }
                    }
                },
                () = sleep_until(look.unwrap_or(start).min(start).min(deadline)), if may_start => {}
            }
        }
    }

    /// Sends the request once. Ends by `until`. Returns the endpoint with the outcome.
    pub(crate) async fn attempt<T, E, F>(
        self: &Arc<Self>,
        endpoint: Endpoint,
        until: Instant,
        ask: impl Fn(NodeClient, Context) -> F,
    ) -> Attempted<T>
    where
        E: Into<AttemptError>,
        F: Future<Output = Result<Result<T, E>, RpcError>>,
    {
        let connection = match self.connections.get(&endpoint, until).await {
            Ok(connection) => connection,
            Err(failure) => return (endpoint, Err(failure)),
        };
        if connection.fresh && self.options.discover {
            tokio::spawn(Arc::clone(self).discover(connection.client.clone()));
        }
        let outcome = timeout_at(until, ask(connection.client.clone(), self.context(until))).await;
        let outcome = self.judge(&endpoint, &connection, outcome);
        (endpoint, outcome)
    }

    /// Returns the answer of an attempt, or its failure. Forgets a connection that is broken.
    #[allow(clippy::result_large_err, reason = "the callers return it unboxed")]
    fn judge<T, E: Into<AttemptError>>(
        &self,
        endpoint: &Endpoint,
        connection: &Connection,
        outcome: Result<Result<Result<T, E>, RpcError>, Elapsed>,
    ) -> Result<T, AttemptError> {
        match outcome {
            Ok(Ok(Ok(answer))) => Ok(answer),
            Ok(Ok(Err(refused))) => Err(refused.into()),
            Ok(Err(error)) => {
                if !matches!(error, RpcError::Server(_)) {
                    self.connections.broken(endpoint, connection);
                }
                Err(error.into())
            }
            // The peer may be gone without closing the connection, which TCP would report only
            // after 15 minutes. New requests open another connection.
            Err(_elapsed) => {
                if !connection.client.is_at_work(self.options.hedging_delay) {
                    self.connections.broken(endpoint, connection);
                }
                Err(AttemptError::timed_out())
            }
        }
    }

    /// Asks a node for the addresses of the leader and of the other members. They can be outdated:
    /// the client skips addresses that do not answer.
    async fn discover(self: Arc<Self>, client: NodeClient) {
        let until = Instant::now() + DISCOVERY_TIMEOUT;
        let context = self.context(until);
        let asking = async { tokio::join!(client.status(context), client.members(context)) };
        let Ok((status, members)) = timeout_at(until, asking).await else { return };
        let mut selector = self.selector();
        for member in members.iter().flatten().filter(|member| member.seat() != Seat::None) {
            if let Ok(endpoint) = member.raft_address.parse() {
                selector.add(&endpoint);
            }
        }
        let leader = status.ok().and_then(|status| status.leader?.address.parse().ok());
        if let Some(leader) = leader {
            selector.set_leader(&leader);
        }
    }
}

/// The connections on which a request has open attempts.
#[derive(Default)]
struct Asked(Mutex<Vec<Weak<NodeClient>>>);

impl Asked {
    /// The attempt counts until the result is dropped.
    fn add(&self, node: &NodeClient) -> Arc<NodeClient> {
        let (node, mut all) = (Arc::new(node.clone()), lock(&self.0));
        all.retain(|earlier| earlier.strong_count() > 0);
        all.push(Arc::downgrade(&node));
        node
    }

    fn nodes(&self) -> impl Iterator<Item = Arc<NodeClient>> {
        lock(&self.0).clone().into_iter().filter_map(|node| node.upgrade())
    }
}

/// State of one request.
struct RetryLoop<'a> {
    retrier: &'a Retrier,
    /// Start of the request, including earlier steps such as opening a session.
    began: Instant,
    history: History,
    /// Endpoints that failed since the last pause. If all have failed, the next pause is due.
    tried: BTreeSet<Endpoint>,
    /// Endpoints that cannot serve this request, and why.
    excluded: BTreeMap<Endpoint, Refusal>,
    /// Endpoints that have not answered yet.
    open: Vec<Endpoint>,
    backoff: Backoff,
}

impl<'a> RetryLoop<'a> {
    fn new(retrier: &'a Retrier, deadline: Instant) -> Self {
        let now = Instant::now();
        Self {
            retrier,
            began: deadline.checked_sub(retrier.options.timeout).unwrap_or(now),
            history: History::default(),
            tried: BTreeSet::new(),
            excluded: BTreeMap::new(),
            open: Vec::new(),
            backoff: BACKOFF,
        }
    }

    /// Returns the endpoint for the next attempt. Endpoints that have not answered come last.
    fn next_endpoint(&mut self) -> Endpoint {
        for silent in &self.open {
            self.retrier.selector().note_failure(silent);
        }
        let endpoint = self.untried().unwrap_or_else(|| {
            self.tried.clear();
            self.pick(&[]).expect("`after` stops when all endpoints are excluded")
        });
        self.open.push(endpoint.clone());
        endpoint
    }

    /// Returns an endpoint that has not failed since the last pause and has no open attempt.
    fn untried(&self) -> Option<Endpoint> {
        self.pick(&self.open)
    }

    fn pick(&self, others: &[Endpoint]) -> Option<Endpoint> {
        let avoid = self.tried.iter().chain(self.excluded.keys()).chain(others).cloned().collect();
        self.retrier.selector().pick(&avoid)
    }

    /// Records a failed attempt. Returns the pause before the next attempt, or why there is none.
    fn after(&mut self, endpoint: &Endpoint, failure: AttemptError) -> Result<Duration, Refusal> {
        if let Some(at) = self.open.iter().position(|open| open == endpoint) {
            self.open.swap_remove(at);
        }
        self.history.add(endpoint, &failure);
        debug!(%endpoint, reason = failure.reason, "attempt failed");
        match failure.next {
            Next::Stop(refusal) => return Err(refusal),
            Next::Pause => return Ok(self.backoff.next()),
            Next::Exclude(refusal) => {
                warn!(%endpoint, reason = %refusal, "endpoint excluded");
                self.retrier.selector().note_failure(endpoint);
                self.excluded.insert(endpoint.clone(), refusal.clone());
                let useless = self.excluded.keys().cloned().collect();
                if self.retrier.selector().pick(&useless).is_none() {
                    return Err(refusal);
                }
            }
            Next::OtherNode(hint) => {
                self.tried.insert(endpoint.clone());
                self.retrier.selector().note_failure(endpoint);
                if let Some(leader) = hint {
                    self.retrier.selector().set_leader(&leader);
                }
            }
        }
        let found_another = self.untried().is_some();
        Ok(if found_another { Duration::ZERO } else { self.backoff.next() })
    }

    fn give_up(mut self, refusal: Option<Refusal>) -> FailedRequest {
        for endpoint in &self.open {
            self.history.abandon(endpoint);
        }
        FailedRequest { history: self.history, refusal, waited: self.began.elapsed() }
    }
}

#[cfg(test)]
mod tests {

    use protocol::wire::{Hello, Listener, Service};

    use super::*;

    #[tokio::test]
    async fn first_attempt_starts_without_a_timer() {
        let listener = Listener::tcp("127.0.0.1:0").await.unwrap();
        let endpoint: Endpoint = listener.local_address().unwrap().to_string().parse().unwrap();
        let retrier = Arc::new(Retrier::new(Options::new(vec![endpoint.clone()])));
        let deadline = Instant::now() + Duration::from_mins(1);
        let answer_hello = async {
            let mut io = listener.accept().await.unwrap();
            let hello = Hello { versions: (3, 3), ..Hello::new(Service::Client, 1, 1, 1) };
            hello.answer(&mut io, |_| Ok(())).await.unwrap();
            io
        };
        let (_io, connection) =
            tokio::join!(answer_hello, retrier.connections.get(&endpoint, deadline));
        connection.unwrap();
        let answered = async |_client, _context| Ok(Ok::<_, !>(()));
        let first_poll = retrier.retry(deadline, answered).now_or_never();
        assert!(matches!(first_poll, Some(Ok(()))), "{first_poll:?}");
    }

    /// Found in a simulated network: connections died, new ones were refused at once, and the
    /// client retried until it had no free port left.
    #[tokio::test]
    async fn client_pauses_after_all_endpoints_failed() {
        let endpoints = ["a:1", "b:1", "c:1"].map(|text| text.parse().unwrap()).to_vec();
        let count = endpoints.len();
        let retrier = Retrier::new(Options::new(endpoints));
        let mut retry = RetryLoop::new(&retrier, Instant::now() + Duration::from_secs(1));
        for _ in 0..count {
            retry.next_endpoint();
        }
        for _ in 0..10 {
            let mut pauses = (0..count).map(|_| {
                let endpoint = retry.next_endpoint();
                retry.after(&endpoint, AttemptError::connect_timed_out()).unwrap()
            });
            assert!(pauses.any(|pause| !pause.is_zero()), "no pause after a round");
        }
    }
}
