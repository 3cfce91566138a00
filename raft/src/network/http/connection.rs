//! HTTP connections, with limits on time and size. At shutdown, requests in progress are finished.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::http::HeaderValue;
use axum::http::header::CONNECTION;
use futures_util::TryFutureExt;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::sync::{oneshot, watch};
use tokio::time::{sleep, timeout};
use tokio_util::task::TaskTracker;

use protocol::wire::Io;
use protocol::wire::net::write_at_once;

use super::routes::Routers;
use crate::network::connection_limits::{WRITE_TIMEOUT_MS, close_if_unread};

/// Longest wait for the head of a request. It also limits how long an idle connection stays open.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);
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
        Self { tracker: TaskTracker::new(), stopping, head_timeout: HEAD_TIMEOUT }
    }

    /// Sets a shorter time limit for tests.
    #[cfg(test)]
    pub(super) fn with_head_timeout(self, head_timeout: Duration) -> Self {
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
        io: Io,
        routers: Arc<Routers>,
        mut evicted: oneshot::Receiver<()>,
        held: T,
    ) {
        let (stopping, head_timeout) = (self.stopping(), self.head_timeout);
        close_if_unread(&io, WRITE_TIMEOUT_MS);
        self.tracker.spawn(async move {
            let accepted = tokio::select! {
                accepted = timeout(head_timeout, routers.accept(io)) => accepted,
                _ = &mut evicted => return,
                () = end_of_grace(stopping.clone()) => return,
            };
            drop(evicted);
            match accepted {
                Ok(Ok((io, router))) => {
                    if let Err(error) = serve(io, router, stopping, head_timeout).await {
                        tracing::debug!(%error, "HTTP connection dropped");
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
    io: Io,
    router: Router,
    stopping: watch::Receiver<bool>,
    head_timeout: Duration,
) -> Result<(), hyper::Error> {
    let routes = TowerToHyperService::new(router);
    let service = service_fn(|request| {
        routes.call(request).map_ok(|mut response| {
            if *stopping.borrow() {
                response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
            }
            response
        })
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(head_timeout)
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

async fn end_of_grace(mut stopping: watch::Receiver<bool>) {
    drop(stopping.wait_for(|stop| *stop).await);
    sleep(IDLE_GRACE).await;
}

/// Answers 503 without waiting, and closes the connection.
pub(super) fn refuse(io: Io) {
    tracing::debug!("HTTP connection refused; too many are open");
    // The send buffer of a new socket has room for the response. A client that has already sent
    // much may get a reset instead.
    if let Io::Tcp(stream) = io
        && let Err(error) = write_at_once(stream, BUSY_RESPONSE)
    {
        tracing::debug!(%error, "cannot answer a refused HTTP connection");
    }
}
