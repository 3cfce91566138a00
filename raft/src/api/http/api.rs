//! Translates HTTP requests of clients into RPC requests, and their results back.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{FromRequestParts, Query as Parameters};
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use protocol::client::recent::{RecentAnswer, RecentQuery};
use protocol::client::{
    Answer, ChangeSession, ClientService, LeaderHint, OpenSession, Outcome, Query, QueryError,
    SessionChange, SessionOpened, Submit, SubmitError,
};
use serde::Deserialize;
use tarpc::context::Context;

use super::body;
use super::headers::{self, SessionHeaders};
use super::problem::{Problem, query_problem, refused_by_machine, submit_problem};
use crate::api::calls::ClientServer;
use crate::api::handles::Handles;
use crate::api::identity::Identity;
use crate::api::live::LiveQueries;
use crate::api::operator::OperatorServer;
use crate::deadline;
use crate::session::MAX_TTL_MS;

/// State that the handlers share.
#[derive(Clone, Debug)]
pub(super) struct Api {
    pub(super) server: ClientServer,
    /// Whether the clients use HTTPS.
    pub(super) is_encrypted: bool,
    pub(super) live: Arc<LiveQueries>,
}

/// A handler of data takes it in this way, so that it acts for the client of the request.
impl FromRequestParts<Self> for Api {
    type Rejection = !;

    async fn from_request_parts(head: &mut Parts, api: &Self) -> Result<Self, !> {
        let identity = head.extensions.remove::<Arc<Identity>>();
        let live = Arc::clone(&api.live);
        Ok(Self { server: api.server.clone().with_identity(identity), live, ..*api })
    }
}

/// Options that all requests of clients have in common.
#[derive(Clone, Copy, Debug)]
pub(super) struct RequestOptions {
    command_id: SessionHeaders,
    /// Whether the command has an idempotency key.
    has_key: bool,
    forward: bool,
    for_kv: bool,
    after_index: u64,
    max_stale_ms: Option<u64>,
    timeout: Duration,
}

impl RequestOptions {
    /// Makes a read wait until an entry after a log index is committed, or lets it miss the writes
    /// of the last milliseconds.
    pub(super) fn of_read(
        self,
        after_index: Option<u64>,
        max_stale_ms: Option<u64>,
    ) -> Result<Self, Problem> {
        if after_index.is_some() && max_stale_ms.is_some() {
            return Err(Problem::bad_request(
                "a read with max_stale_ms can miss the change that after_index waits for; \
                 send only one of them",
            ));
        }
        Ok(Self { after_index: after_index.unwrap_or_default(), max_stale_ms, ..self })
    }

    /// Returns the time for the first answer of a live query.
    pub(super) fn of_watcher(self) -> Result<Duration, Problem> {
        if self.after_index > 0 || self.max_stale_ms.is_some() {
            return Err(Problem::bad_request(
                "a live query begins with the present answer, so it takes neither after_index nor max_stale_ms",
            ));
        }
        Ok(self.timeout)
    }

    pub(super) fn with_key(self) -> Self {
        Self { has_key: true, ..self }
    }

    /// Corrects the outcome of a failed attempt: an earlier attempt may have been applied.
    fn with_earlier_attempts(self, problem: Problem) -> Problem {
        let may_be_retry = self.command_id.session != 0 || self.has_key;
        if may_be_retry { problem.after_earlier_attempts() } else { problem }
    }

    /// Reads the body of a write, up to `limit_bytes`.
    pub(super) async fn body(self, body: Body, limit_bytes: usize) -> Result<Bytes, Problem> {
        let read = body::read(body, limit_bytes).await;
        read.map_err(|problem| self.with_earlier_attempts(problem))
    }

    /// Returns a context whose deadline starts now, because the body had its own time limit.
    fn context(self) -> Context {
        deadline(self.timeout)
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Limits {
    timeout_ms: Option<u32>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ReadLimits {
    timeout_ms: Option<u32>,
    after_index: Option<u64>,
    max_stale_ms: Option<u64>,
}

/// The parameters of a request that creates something with a time to live.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct TtlLimits {
    pub(super) timeout_ms: Option<u32>,
    pub(super) ttl_ms: Option<u64>,
}

/// A command that was applied.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Applied {
    /// Log index of the command.
    pub(super) index: u64,
    /// Answer of the state machine. `None` if an earlier attempt was applied and its result is no
    /// longer kept.
    pub(super) result: Option<Bytes>,
}

/// A read that was answered.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Answered {
    /// Log index up to which the read saw the log.
    pub(super) index: u64,
    /// Answer of the state machine.
    pub(super) result: Bytes,
    pub(super) stale: Stale,
}

/// How old an answer can be, in milliseconds. `None` for a read without `max_stale_ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stale(pub(super) Option<u64>);

impl Stale {
    /// Adds the header to the response, or to the problem.
    pub(super) fn add_to(self, response: impl IntoResponse) -> Response {
        let mut response = response.into_response();
        response.headers_mut().extend(self.0.map(|ms| (headers::STALE_MS, ms.into())));
        response
    }
}

impl Api {
    pub(super) fn new(shared: Arc<Handles>, live: Arc<LiveQueries>, is_encrypted: bool) -> Self {
        Self { server: ClientServer::new(shared), is_encrypted, live }
    }

    pub(super) fn shared(&self) -> &Handles {
        &self.server.shared
    }

    pub(super) fn operator(&self) -> OperatorServer {
        OperatorServer::new(self.server.clone())
    }

    /// Returns a server with its own backlog. A connection carries one request at a time.
    fn one_request(&self) -> ClientServer {
        let server = ClientServer::of_connection(Arc::clone(&self.server.shared));
        server.with_identity(self.server.identity.clone())
    }

    /// Reads the common headers and parameters.
    pub(super) fn options(&self, head: &Parts) -> Result<RequestOptions, Problem> {
        let Limits { timeout_ms } = parameters(head)?;
        self.options_within(head, timeout_ms)
    }

    /// Reads the headers and parameters of a read, which can also wait for a change.
    pub(super) fn read_options(&self, head: &Parts) -> Result<RequestOptions, Problem> {
        let ReadLimits { timeout_ms, after_index, max_stale_ms } = parameters(head)?;
        self.options_within(head, timeout_ms)?.of_read(after_index, max_stale_ms)
    }

    pub(super) fn options_within(
        &self,
        head: &Parts,
        timeout_ms: Option<u32>,
    ) -> Result<RequestOptions, Problem> {
        let timeout = match timeout_ms {
            Some(0) => return Err(Problem::bad_request("timeout_ms = 0: must be 1 or more")),
            Some(timeout_ms) => Duration::from_millis(timeout_ms.into()),
            None => self.shared().request_timeout,
        };
        Ok(RequestOptions {
            command_id: headers::command_id(&head.headers)?,
            has_key: false,
            forward: headers::forward(&head.headers)?,
            for_kv: head.uri.path().starts_with("/v1/kv"),
            after_index: 0,
            max_stale_ms: None,
            // The RPC handlers apply the limit of this node.
            timeout: timeout.min(MAX_TIMEOUT),
        })
    }

    pub(super) async fn open_session(&self, head: &Parts) -> Result<SessionOpened, Problem> {
        let TtlLimits { timeout_ms, ttl_ms } = parameters(head)?;
        check_range("ttl_ms", ttl_ms, MAX_TTL_MS)?;
        let options = self.options_within(head, timeout_ms)?;
        let request = OpenSession { forward: options.forward, ttl_ms: ttl_ms.unwrap_or_default() };
        let opened = self.server.clone().open_session(options.context(), request).await;
        self.explain(opened.map_err(|error| self.submit_problem(options, &error))).await
    }

    pub(super) async fn change_session(
        &self,
        head: &Parts,
        session: u64,
        change: SessionChange,
    ) -> Result<(), Problem> {
        let options = self.options(head)?;
        let request = ChangeSession { session, change, forward: options.forward };
        let changed = self.server.clone().change_session(options.context(), request).await;
        self.explain(changed.map_err(|error| self.submit_problem(options, &error))).await
    }

    pub(super) async fn submit(
        &self,
        options: RequestOptions,
        command: Bytes,
    ) -> Result<Applied, Problem> {
        let SessionHeaders { session, sequence, acked_below } = options.command_id;
        let RequestOptions { forward, for_kv, .. } = options;
        let request = Submit { session, sequence, acked_below, command, forward, for_kv };
        let submitted = self.one_request().submit(options.context(), request).await;
        let submitted = submitted.map_err(|error| self.submit_problem(options, &error));
        let submitted = self.explain(submitted).await;
        let submitted = submitted.map_err(|problem| options.with_earlier_attempts(problem))?;
        let index = submitted.index;
        match submitted.outcome {
            Outcome::Done(result) => Ok(Applied { index, result: Some(result) }),
            Outcome::AlreadyApplied => Ok(Applied { index, result: None }),
            Outcome::Refused(reason) => Err(refused_by_machine(index, &reason)),
        }
    }

    pub(super) async fn query(
        &self,
        options: RequestOptions,
        query: Bytes,
    ) -> Result<Answered, Problem> {
        let RequestOptions { after_index, max_stale_ms, forward, for_kv, .. } = options;
        let (server, context) = (self.one_request(), options.context());
        let answer = if let Some(max_stale_ms) = max_stale_ms {
            let request = RecentQuery { query, max_stale_ms, forward, for_kv };
            Box::pin(server.answer_recent(context.deadline, request)).await
        } else {
            let request = Query { query, after_index, forward, for_kv };
            server.query(context, request).await.map(RecentAnswer::from)
        };
        let RecentAnswer { answer: Answer { read_index: index, outcome }, stale_ms } =
            self.explain(answer.map_err(|error| self.query_problem(options, &error))).await?;
        let stale = Stale(max_stale_ms.and(Some(stale_ms)));
        match outcome {
            Outcome::Done(result) => Ok(Answered { index, result, stale }),
            Outcome::AlreadyApplied => Ok(Answered { index, result: Bytes::new(), stale }),
            Outcome::Refused(reason) => Err(refused_by_machine(index, &reason)),
        }
    }

    /// Adds to an error what this node knows about the leader and the majority.
    pub(super) async fn explain<T>(&self, result: Result<T, Problem>) -> Result<T, Problem> {
        match result {
            Err(problem) if problem.may_lack_a_leader() => {
                let condition =
                    Box::pin(tokio::time::timeout(CAUSE_TIMEOUT, self.server.condition())).await;
                Err(problem.with_cause(condition.ok().flatten().and_then(|found| found.failure)))
            }
            result => result,
        }
    }

    fn submit_problem(&self, options: RequestOptions, error: &SubmitError) -> Problem {
        let problem = submit_problem(error, options.forward);
        let SubmitError::NotLeader { hint } = error else { return problem };
        self.with_leader(problem, hint.as_ref())
    }

    fn query_problem(&self, options: RequestOptions, error: &QueryError) -> Problem {
        let problem = query_problem(error, options.forward);
        let QueryError::NotLeader { hint } = error else { return problem };
        self.with_leader(problem, hint.as_ref())
    }

    /// Adds the leader's HTTP address from gossip. The hint contains only the raft port.
    fn with_leader(&self, problem: Problem, hint: Option<&LeaderHint>) -> Problem {
        match hint.and_then(|hint| self.http_address(hint.node)) {
            Some(address) => {
                let scheme = if self.is_encrypted { "https" } else { "http" };
                problem.with_leader(format!("{scheme}://{address}"))
            }
            None => problem,
        }
    }

    /// Returns the HTTP address of a node, if gossip knows it.
    pub(super) fn http_address(&self, node: u64) -> Option<String> {
        let id = format!("{node:016x}");
        let gossip_view = self.shared().gossip_view.borrow();
        let member = gossip_view.members.iter().find(|member| member.id == id)?;
        Some(member.http_address.clone()).filter(|address| !address.is_empty())
    }
}

/// Parses the query string.
pub(super) fn parameters<T: serde::de::DeserializeOwned>(head: &Parts) -> Result<T, Problem> {
    let read = Parameters::<T>::try_from_uri(&head.uri);
    let read = read.map_err(|error| {
        let detail = format!("invalid query string: {error}");
        let advice = "write a whole number, 0 or more, without a unit";
        Problem::bad_request(detail.replace("invalid digit found in string", advice))
    })?;
    Ok(read.0)
}

/// Checks a parameter that must be 1 to `most`, if it is given.
pub(super) fn check_range(name: &str, value: Option<u64>, most: u64) -> Result<(), Problem> {
    let Some(value) = value.filter(|value| !(1..=most).contains(value)) else { return Ok(()) };
    Err(Problem::bad_request(format!("{name} = {value}: must be 1 to {most}")))
}

/// The maximum of `--request-timeout-ms`.
const MAX_TIMEOUT: Duration = Duration::from_hours(1);
/// Longest wait for the cause of an error.
const CAUSE_TIMEOUT: Duration = Duration::from_millis(50);
