//! Sends requests in JSON to one node, and moves to another after a failure or at random.
//!
//! It never repeats a request: etcd's API has no way to apply a retry only once.

use std::time::Duration;

use anyhow::{Context as _, bail};
use bytes::Bytes;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper::header::{CONTENT_TYPE, HOST};
use hyper_util::rt::TokioIo;
use rand::RngExt as _;
use rand::rngs::ChaCha12Rng;
use serde_json::Value;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use super::messages::Answer;
use crate::nemesis::workload::nanos_since;

/// Shorter than most faults, so that clients see their effect.
const TIMEOUT: Duration = Duration::from_secs(2);
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// Without it, a node that fails at once would fill the history with unknown outcomes.
const FAILURE_PAUSE: Duration = Duration::from_millis(200);
/// Probability that a client moves after an answer. With more, soon all wait for a paused node.
const MOVES: f64 = 0.003;
/// Statuses that no fault explains.
const WRONG_REQUEST: [u16; 6] = [400, 401, 403, 404, 405, 501];
const NO_LEASE: &str = "etcdserver: requested lease not found";
const COMPACTED: &str = "etcdserver: mvcc: required revision has been compacted";

pub(super) type Body = UnsyncBoxBody<Bytes, !>;

/// How a request has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Response<T> {
    Answered(T),
    /// Not applied, because the lease does not exist.
    NoLease,
    /// The revision of a page or of a compaction is gone.
    Compacted,
    /// There was no connection.
    NotSent,
    /// Any other error, or no answer. A write may be applied, now or later.
    Failed,
}

impl<T> Response<T> {
    pub(super) fn map<U>(self, convert: impl FnOnce(T) -> U) -> Response<U> {
        match self {
            Self::Answered(answer) => Response::Answered(convert(answer)),
            Self::NoLease => Response::NoLease,
            Self::Compacted => Response::Compacted,
            Self::NotSent => Response::NotSent,
            Self::Failed => Response::Failed,
        }
    }
}

pub(super) struct Client {
    addresses: Vec<String>,
    node: usize,
    connection: Option<SendRequest<Body>>,
    began: Instant,
    rng: ChaCha12Rng,
}

impl Client {
    pub(super) fn new(addresses: &[String], began: Instant, mut rng: ChaCha12Rng) -> Self {
        let node = rng.random_range(0..addresses.len());
        Self { addresses: addresses.to_vec(), node, connection: None, began, rng }
    }

    /// Returns the time on the clock that all clients share.
    pub(super) fn now_ns(&self) -> u64 {
        nanos_since(self.began)
    }

    pub(super) fn address(&self) -> &str {
        &self.addresses[self.node]
    }

    /// Closes the connection, and chooses another node.
    pub(super) fn move_on(&mut self) {
        let nodes = self.addresses.len();
        self.node = (self.node + self.rng.random_range(1..nodes)) % nodes;
        self.connection = None;
    }

    /// # Errors
    /// If the node sends an answer that is never valid.
    pub(super) async fn post(
        &mut self,
        path: &str,
        body: &Value,
    ) -> anyhow::Result<Response<Answer>> {
        let response = if self.connect().await {
            match timeout(TIMEOUT, self.exchange(path, body)).await {
                Ok(Some((status, bytes))) => decode(status, &bytes)
                    .with_context(|| format!("{}{path} {body}", self.address()))?,
                Ok(None) | Err(_) => Response::Failed,
            }
        } else {
            Response::NotSent
        };
        if matches!(response, Response::NotSent | Response::Failed) {
            self.move_on();
            sleep(FAILURE_PAUSE).await;
        } else if self.rng.random_bool(MOVES) {
            self.move_on();
        }
        Ok(response)
    }

    /// Returns whether there is a connection that takes a request.
    pub(super) async fn connect(&mut self) -> bool {
        let connecting = async {
            if let Some(mut connection) = self.connection.take()
                && connection.ready().await.is_ok()
            {
                return Some(connection);
            }
            let stream = TcpStream::connect(self.address()).await.ok()?;
            stream.set_nodelay(true).ok()?;
            let (connection, task) = http1::handshake(TokioIo::new(stream)).await.ok()?;
            // If this task fails, the request on the connection fails too.
            tokio::spawn(task);
            Some(connection)
        };
        self.connection = timeout(CONNECT_TIMEOUT, connecting).await.ok().flatten();
        self.connection.is_some()
    }

    /// Sends a request after [`Self::connect`]. Returns the status and the body as a stream.
    pub(super) async fn open(&mut self, path: &str, body: Body) -> Option<(u16, Incoming)> {
        let request = hyper::Request::post(path)
            .header(HOST, self.address())
            .header(CONTENT_TYPE, "application/json")
            .body(body)
            .expect("a valid path and address");
        let response = self.connection.as_mut()?.send_request(request).await.ok()?;
        Some((response.status().as_u16(), response.into_body()))
    }

    async fn exchange(&mut self, path: &str, body: &Value) -> Option<(u16, Bytes)> {
        let (status, body) = self.open(path, Full::from(body.to_string()).boxed_unsync()).await?;
        Some((status, body.collect().await.ok()?.to_bytes()))
    }
}

/// Decodes an answer, or one message of a stream.
pub(super) fn decode(status: u16, bytes: &[u8]) -> anyhow::Result<Response<Answer>> {
    let shown = || format!("status {status}: {}", String::from_utf8_lossy(bytes));
    let mut body: Value = serde_json::from_slice(bytes).with_context(shown)?;
    if body["message"] == NO_LEASE {
        return Ok(Response::NoLease);
    }
    if body["message"] == COMPACTED {
        return Ok(Response::Compacted);
    }
    if WRONG_REQUEST.contains(&status) {
        bail!(shown());
    }
    if status != 200 || body.get("error").is_some() {
        return Ok(Response::Failed);
    }
    let body = body.get_mut("result").map(Value::take).unwrap_or(body);
    Ok(Response::Answered(serde_json::from_value(body).with_context(shown)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missing_lease_is_a_certain_failure() {
        let revision = |status, body: &str| {
            let response = decode(status, body.as_bytes()).ok()?;
            Some(response.map(|answer| answer.header.revision))
        };
        let no_lease = format!(r#"{{"error":"{NO_LEASE}","message":"{NO_LEASE}","code":5}}"#);
        for (status, body, expected) in [
            (200, r#"{"header":{"revision":"7"}}"#, Some(Response::Answered(7))),
            (200, r#"{"result":{"header":{"revision":"7"}}}"#, Some(Response::Answered(7))),
            (404, &no_lease, Some(Response::NoLease)),
            (503, r#"{"error":"etcdserver: no leader","code":14}"#, Some(Response::Failed)),
            (200, r#"{"error":{"grpc_code":14}}"#, Some(Response::Failed)),
            (400, r#"{"error":"etcdserver: key is not provided","code":3}"#, None),
            (200, r#"{"header":{"revision":7}}"#, None),
            (200, "", None),
        ] {
            assert_eq!(revision(status, body), expected, "{status} {body}");
        }
    }
}
