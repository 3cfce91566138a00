//! HTTP connections, with limits on time and size. At shutdown, requests in progress are finished.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::http::HeaderValue;
use axum::http::header::CONNECTION;
use axum::response::IntoResponse;
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::sync::{oneshot, watch};
use tokio::time::{sleep, timeout};
use tokio_util::task::TaskTracker;

use protocol::wire::Io;
use protocol::wire::net::write_at_once;

use super::client_certificate::Presented;
use super::headers::SESSION;
use super::place::{Place, Slot, Watches};
use super::problem::{Kind, Problem};
use super::routes::Routers;
use super::unread::{self, Unread};
use crate::api::connection_limits::{HTTP_IDLE_TIMEOUT_MS, WRITE_TIMEOUT_MS, close_if_unread};

/// The routes that a spare connection serves.
const MONITORING_ROUTES: [&str; 3] = ["/livez", "/readyz", "/metrics"];
/// Longest wait for the client of a spare connection.
const SPARE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a client may still send after the last answer.
const LINGER_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of header fields in a request.
const MAX_HEADERS: usize = 64;
/// Maximum size of a request's head, in bytes. The longest key needs 12 KiB if every byte is
/// percent-encoded.
const MAX_HEAD_BYTES: usize = 32 * 1024;
/// How long an idle connection stays open at shutdown. A request may be on its way, and its client
/// could not know whether a closed connection has carried it.
const IDLE_GRACE: Duration = Duration::from_millis(250);
/// Longest wait for connections to finish at shutdown.
const FINISH_TIMEOUT: Duration = Duration::from_secs(1);
const BUSY_RESPONSE: &[u8] =
    b"HTTP/1.1 503 Service Unavailable\r\nconnection: close\r\ncontent-length: 0\r\nretry-after: 1\r\n\r\n";

/// All HTTP connections of the process.
#[derive(Clone, Debug)]
pub struct Connections {
    tracker: TaskTracker,
    stopping: watch::Receiver<bool>,
    head_timeout: Duration,
}

impl Connections {
    /// Starts without connections. When `stopping` becomes true, each connection ends after its
    /// next response, or soon if it is idle.
    pub fn new(stopping: watch::Receiver<bool>) -> Self {
        Self {
            tracker: TaskTracker::new(),
            stopping,
            head_timeout: Duration::from_millis(HTTP_IDLE_TIMEOUT_MS.into()),
        }
    }

    /// Sets the longest wait for the head of a request. An idle connection stays open this long.
    #[must_use]
    pub(crate) fn with_head_timeout(self, head_timeout: Duration) -> Self {
        Self { head_timeout, ..self }
    }

    /// Waits until all connections have ended, for at most one second.
    pub async fn finish(&self) {
        self.tracker.close();
        if timeout(FINISH_TIMEOUT, self.tracker.wait()).await.is_err() {
            tracing::debug!(
                connections = self.tracker.len(),
                "HTTP connections did not finish in time"
            );
        }
    }

    pub(super) fn stopping(&self) -> watch::Receiver<bool> {
        self.stopping.clone()
    }

    /// Serves a connection. `held` is dropped when the connection ends.
    ///
    /// Until the client sends something, the connection also ends when the sender of `evicted` is
    /// dropped.
    pub(super) fn spawn<T: Send + 'static>(
        &self,
        mut io: Io,
        place: Place,
        routers: Arc<Routers>,
        mut evicted: oneshot::Receiver<()>,
        held: T,
    ) {
        let (stopping, slot) = (self.stopping(), place.slot);
        let head_timeout = if slot == Slot::Spare { SPARE_TIMEOUT } else { self.head_timeout };
        close_if_unread(&io, WRITE_TIMEOUT_MS);
        self.tracker.spawn(async move {
            if slot == Slot::Spare {
                let has_sent = tokio::select! {
                    biased;
                    sent = timeout(head_timeout, io.begins_with_tls()) => sent.is_ok(),
                    _ = &mut evicted => false,
                };
                if !has_sent {
                    return refuse(io);
                }
            }
            let accepted = tokio::select! {
                biased;
                accepted = timeout(head_timeout, routers.accept(io)) => accepted,
                _ = &mut evicted => return,
                () = end_of_grace(stopping.clone()) => return,
            };
            drop(evicted);
            match accepted {
                Ok(Ok((mut io, router, presented))) => {
                    let unread = Unread::default();
                    let end = serve(
                        &mut io,
                        &place,
                        (router, presented),
                        &unread,
                        stopping,
                        head_timeout,
                    )
                    .await;
                    let end =
                        end.inspect_err(|error| tracing::debug!(%error, "HTTP connection dropped"));
                    if unread.is_left() || end.is_err_and(|error| error.is_parse_too_large()) {
                        let limit = LINGER_TIMEOUT.min(head_timeout);
                        let _ended = timeout(limit, unread::discard(&mut io)).await;
                    }
                }
                Ok(Err(error)) => tracing::debug!(%error, "HTTP connection not accepted"),
                Err(_elapsed) => tracing::debug!("HTTP connection without a request dropped"),
            }
            drop(held);
        });
    }
}

async fn serve(
    io: &mut Io,
    place: &Place,
    (router, presented): (Router, Option<Arc<Presented>>),
    unread: &Unread,
    stopping: watch::Receiver<bool>,
    head_timeout: Duration,
) -> Result<(), hyper::Error> {
    let (routes, slot) = (TowerToHyperService::new(router), place.slot);
    let (routes, stopping, presented) = (&routes, &stopping, &presented);
    let service = service_fn(|request: Request<Incoming>| async move {
        let mut request = request.map(|body| unread.track(body));
        if let Some(presented) = presented {
            request.extensions_mut().insert(Arc::clone(presented));
        }
        let is_served = slot == Slot::Regular || MONITORING_ROUTES.contains(&request.uri().path());
        let mut response =
            if is_served { routes.call(request).await? } else { busy(&request).into_response() };
        let is_watcher = response.extensions().get::<Watches>().is_some();
        if is_watcher && !place.move_to_watchers() {
            let detail = "this node has too many live queries; end some, or try another node";
            response = Problem::new(Kind::Busy, detail).into_response();
        }
        // Without this header, the client would send its next command into a closed connection.
        let is_outdated = presented.as_ref().is_some_and(|it| *it.is_outdated.borrow());
        if *stopping.borrow()
            || unread.is_left()
            || slot == Slot::Spare
            || is_outdated
            || is_watcher
        {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        Ok::<_, !>(response)
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(head_timeout)
        .half_close(true)
        .max_headers(MAX_HEADERS)
        .max_buf_size(MAX_HEAD_BYTES)
        .serve_connection(TokioIo::new(io), service);
    tokio::pin!(connection);
    tokio::select! {
        biased;
        end = connection.as_mut() => return end,
        () = end_of_grace(stopping.clone()) => connection.as_mut().graceful_shutdown(),
    }
    connection.await
}

fn busy<B>(request: &Request<B>) -> Problem {
    let detail = "this node has too many HTTP connections; close unused ones, or try another node";
    let problem = Problem::new(Kind::Busy, detail);
    if request.headers().contains_key(SESSION) { problem.after_earlier_attempts() } else { problem }
}

async fn end_of_grace(mut stopping: watch::Receiver<bool>) {
    drop(stopping.wait_for(|stop| *stop).await);
    sleep(IDLE_GRACE).await;
}

/// Answers 503 without waiting, and closes the connection.
pub(in crate::api) fn refuse(io: Io) {
    tracing::debug!("HTTP connection refused; too many are open");
    // The send buffer of a new socket has room for the response. A client that has already sent
    // much may get a reset instead.
    if let Io::Tcp(stream) = io
        && let Err(error) = write_at_once(stream, BUSY_RESPONSE)
    {
        tracing::debug!(%error, "cannot answer a refused HTTP connection");
    }
}
