//! An HTTP client without our library. It repeats each command, with the same session and sequence
//! number, until the command is applied.

use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::{self, SendRequest};
use hyper::{HeaderMap, Request, StatusCode};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::load::LoadClient;
use super::wait::PATIENCE;

const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(12);
/// Pause after a failed attempt, to avoid flooding a cluster without a leader. It is part of the
/// stalls that the examples measure.
const RETRY_PAUSE: Duration = Duration::from_millis(if cfg!(test) { 100 } else { 10 });

#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) status: u16,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

impl Reply {
    /// Returns a header, or an empty string.
    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers
            .get(name)
            .map_or_default(|value| value.to_str().expect("the headers of our server are text"))
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).expect("JSON")
    }

    fn has_lost_result(&self) -> bool {
        self.status == 409 && self.json()["type"] == "urn:outrigger:problem:result-not-kept"
    }

    /// Whether to retry. These statuses mean that the command is pending, not applied, or has an
    /// unknown outcome. A node of 0.1.22 says 202 for a pending command.
    fn is_temporary(&self) -> bool {
        matches!(self.status, 202 | 503 | 504)
    }
}

/// An HTTP client that stays with one node until an attempt fails there.
pub(crate) struct HttpCaller {
    addresses: Vec<String>,
    at: usize,
    connection: Option<SendRequest<Full<Bytes>>>,
    session: String,
    next_sequence: u64,
    failures: Vec<String>,
}

impl HttpCaller {
    /// Creates a client without a session. It starts with address number `first`.
    pub(crate) fn new(addresses: Vec<String>, first: usize) -> Self {
        let at = first % addresses.len();
        let (session, failures) = (String::new(), Vec::new());
        Self { addresses, at, connection: None, session, next_sequence: 1, failures }
    }

    /// Sends one request, without retries.
    pub(crate) async fn ask(
        &mut self,
        line: &str,
        headers: &[(&str, &str)],
        body: impl Into<Bytes>,
    ) -> Result<Reply, String> {
        let (method, path) = line.split_once(' ').expect("METHOD PATH");
        let mut request = Request::builder().method(method).uri(path).header("host", "cluster");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request = request.body(Full::new(body.into())).expect("well formed");
        let answer = timeout(ATTEMPT_TIMEOUT, self.exchange(request)).await;
        let answer = answer.unwrap_or_else(|_elapsed| Err("no answer in time".to_owned()));
        if answer.is_err() {
            self.connection = None;
        }
        answer
    }

    async fn exchange(&mut self, request: Request<Full<Bytes>>) -> Result<Reply, String> {
        let text = |error: hyper::Error| error.to_string();
        let mut connection = match self.connection.take() {
            Some(connection) if connection.is_ready() => connection,
            _ => {
                let address = &self.addresses[self.at];
                let stream =
                    TcpStream::connect(address).await.map_err(|error| error.to_string())?;
                let (connection, task) =
                    http1::handshake(TokioIo::new(stream)).await.map_err(text)?;
                // If this task fails, the request on the connection fails too.
                tokio::spawn(async move { drop(task.await) });
                connection
            }
        };
        let answer = connection.send_request(request).await.map_err(text)?;
        let (head, body) = answer.into_parts();
        let body = body.collect().await.map_err(text)?.to_bytes();
        self.connection = Some(connection);
        Ok(Reply { status: head.status.as_u16(), headers: head.headers, body })
    }

    /// Repeats a request, on one node after another, until the answer is final.
    pub(crate) async fn until_done(
        &mut self,
        line: &str,
        headers: &[(&str, &str)],
        body: &str,
    ) -> Reply {
        let begun = Instant::now();
        loop {
            let error = match self.ask(line, headers, body.to_owned()).await {
                Ok(reply) if reply.is_temporary() => reply.text(),
                Ok(reply) => return reply,
                Err(error) => error,
            };
            assert!(begun.elapsed() < PATIENCE, "{line}: still {error}");
            self.failures.push(error);
            self.at = (self.at + 1) % self.addresses.len();
            self.connection = None;
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Submits a command line under a new number until it is applied.
    pub(crate) async fn submit(&mut self, command: &str) -> Reply {
        let sequence = self.next_sequence.to_string();
        self.next_sequence += 1;
        let session = self.session.clone();
        let name = [("outrigger-session", &*session), ("outrigger-sequence", &*sequence)];
        self.until_done("POST /v1/submit", &name, command).await
    }
}

impl LoadClient for HttpCaller {
    async fn open_session(&mut self) {
        let reply = self.until_done("POST /v1/sessions", &[], "").await;
        assert_eq!(reply.status, 201, "{reply:?}");
        reply.header("outrigger-session").clone_into(&mut self.session);
    }

    async fn increment(&mut self, key: &str) -> Option<i64> {
        let reply = self.submit(&format!("INCR {key}")).await;
        match StatusCode::from_u16(reply.status) {
            Ok(StatusCode::OK) => Some(reply.text().parse().expect("INCR answers in decimal")),
            _ if reply.has_lost_result() => None,
            _ => panic!("session {}: {reply:?}", self.session),
        }
    }

    async fn append(&mut self, key: &str, text: &str) {
        let reply = self.submit(&format!("APPEND {key} {text}")).await;
        assert!(
            reply.status == 200 || reply.has_lost_result(),
            "session {}: {reply:?}",
            self.session
        );
    }

    fn failures(self) -> Vec<String> {
        self.failures
    }
}
