//! Connections to the etcd port. Their first bytes say whether they have TLS, and whether they have
//! HTTP/1 or HTTP/2.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::FutureExt;
use hyper::body::{Body, Bytes, Frame, SizeHint};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use protocol::token::Role;
use protocol::wire::{Io, Listener};
use rustls::ServerConfig;
use tokio::io::{join, split};
use tokio::sync::{Semaphore, oneshot, watch};
use tokio::time::{sleep, timeout};

use super::authority::Repaired;
use super::caller::Peer;
use super::corked::Corked;
use super::routes;
use crate::network::connection_limits::{SilentConnections, WRITE_TIMEOUT_MS, close_if_unread};
use crate::network::http::{https, refuse};
use crate::network::server::{ClientServer, Shared};
use crate::pipeline::backlog::Backlog;

/// Most calls in progress on one connection of HTTP/2. Clients wait with further ones.
const MAX_STREAMS: u32 = 1024;
/// Maximum size of a request's head, in bytes.
const MAX_HEAD_BYTES: u32 = 32 * 1024;
/// A silent client of HTTP/2 gets a ping after this time, and must answer within as much.
const PING_INTERVAL: Duration = Duration::from_secs(30);

/// What all connections share.
struct Port {
    shared: Arc<Shared>,
    tls: Option<Arc<ServerConfig>>,
    http: Builder<TokioExecutor>,
    idle_timeout: Duration,
    stopping: watch::Receiver<bool>,
}

/// Accepts connections until the process stops. Calls in progress are then finished, and streams end.
pub(crate) async fn run(
    listener: Listener,
    shared: Shared,
    max_connections: usize,
    idle_timeout: Duration,
    mut stopping: watch::Receiver<bool>,
) {
    let mut http = Builder::new(TokioExecutor::new());
    http.http1()
        .timer(TokioTimer::new())
        .header_read_timeout(idle_timeout)
        .max_buf_size(MAX_HEAD_BYTES as usize);
    http.http2()
        .timer(TokioTimer::new())
        .auto_date_header(false)
        .max_concurrent_streams(MAX_STREAMS)
        .max_header_list_size(MAX_HEAD_BYTES)
        .keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_INTERVAL);
    let tls = shared.access.https.as_deref().cloned().map(|mut config| {
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Arc::new(config)
    });
    let port = Arc::new(Port {
        shared: shared.into(),
        tls,
        http,
        idle_timeout,
        stopping: stopping.clone(),
    });
    let slots = Arc::new(Semaphore::new(max_connections));
    let mut silent = SilentConnections::new(max_connections.div_ceil(2));
    loop {
        let io = tokio::select! {
            biased;
            _ = stopping.wait_for(|stop| *stop) => break,
            io = listener.next_connection() => io,
        };
        let Ok(permit) = Arc::clone(&slots).try_acquire_owned() else {
            port.shared.metrics.http_turned_away.inc();
            refuse(io);
            continue;
        };
        let (port, evicted) = (Arc::clone(&port), silent.add());
        tokio::spawn(async move {
            let _held = (permit, port.shared.metrics.http_connections.issue());
            if let Err(error) = Box::pin(port.serve(io, evicted)).await {
                tracing::debug!(%error, "connection to the etcd port dropped");
            }
        });
        // Earlier connections must see their first bytes before they are closed as silent.
        tokio::task::yield_now().await;
    }
    drop(listener);
    // A task that ends is a failure of the process.
    std::future::pending::<()>().await;
}

impl Port {
    async fn serve(
        &self,
        io: Io,
        evicted: oneshot::Receiver<()>,
    ) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        close_if_unread(&io, WRITE_TIMEOUT_MS);
        let role = self.shared.role_without_credentials(&io);
        let address = io.tcp().and_then(|stream| stream.peer_addr().ok());
        let address = address.map(|address| address.to_string()).unwrap_or_default();
        let mut stopping = self.stopping.clone();
        let io = tokio::select! {
            biased;
            accepted = timeout(self.idle_timeout, https::accept(self.tls.clone(), io)) => accepted??,
            _ = evicted => return Ok(()),
            _ = stopping.wait_for(|stop| *stop) => return Ok(()),
        };
        let peer = Arc::new(Peer {
            // Each call checks its own role.
            server: ClientServer::of_connection(Arc::clone(&self.shared))
                .for_client(Role::Write, address.clone()),
            address,
            role,
            has_had_a_role: role.is_some().into(),
            is_encrypted: matches!(io, Io::Tls(_)),
            stopping: stopping.clone(),
        });
        let service = service_fn(|request| {
            let backlog = peer.server.backlog.clone();
            // The library moves this future several times.
            Box::pin(routes::serve(Arc::clone(&peer), request))
                .map(|answer| Ok::<_, Infallible>(answer.map(|body| Held { body, backlog })))
        });
        let is_a_stranger = async {
            sleep(self.idle_timeout).await;
            !peer.has_had_a_role.load(Ordering::Relaxed)
        };
        let (reader, writer) = split(io);
        let (writer, cork) = Corked::pair(writer);
        let io = TokioIo::new(join(Repaired::new(reader), writer));
        let connection = self.http.serve_connection(io, service);
        tokio::pin!(connection);
        tokio::select! {
            biased;
            end = cork.drive(connection.as_mut()) => return end?,
            true = is_a_stranger => return Ok(()),
            _ = stopping.wait_for(|stop| *stop) => connection.as_mut().graceful_shutdown(),
        }
        cork.drive(connection).await?
    }
}

/// Counts an answer in the backlog of its connection until it is sent. If too many are unread, the
/// call is reset.
struct Held {
    body: axum::body::Body,
    backlog: Backlog,
}

impl Body for Held {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        Poll::Ready(frame.map(|frame| {
            match frame?.into_data() {
                Ok(data) => self
                    .backlog
                    .hold(data)
                    .map(Frame::data)
                    .ok_or_else(|| axum::Error::new("too many unread answers")),
                Err(trailers) => Ok(trailers),
            }
        }))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
