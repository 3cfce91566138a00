//! Connections to the etcd port. Their first bytes say whether they have TLS, and whether they have
//! HTTP/1 or HTTP/2.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::http::Request;
use futures_util::FutureExt;
use hyper::body::{Body, Bytes, Frame, Incoming, SizeHint};
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use protocol::token::Role;
use protocol::wire::{Io, Listener};
use rustls::ServerConfig;
use tokio::io::{AsyncReadExt, join, split};
use tokio::sync::{Semaphore, oneshot, watch};
use tokio::time::{sleep, timeout};

use super::authority::Repaired;
use super::caller::Peer;
use super::corked::Corked;
use super::paced::Paced;
use super::{http2, routes};
use crate::api::calls::ClientServer;
use crate::api::connection_limits::{SilentConnections, WRITE_TIMEOUT_MS, close_if_unread};
use crate::api::handles::{Handles, is_from_this_machine};
use crate::api::http::{https, refuse};
use crate::pipeline::backlog::Backlog;

/// How a client of HTTP/2 begins.
const PREFACE: [u8; 4] = *b"PRI ";
/// Time between two pings to such a client.
const PING_INTERVAL: Duration = Duration::from_secs(30);

/// What all connections share.
struct Port {
    shared: Arc<Handles>,
    tls: Option<Arc<ServerConfig>>,
    http1: Builder,
    idle_timeout: Duration,
    stopping: watch::Receiver<bool>,
}

/// Accepts connections until the process stops. Calls in progress are then finished, and streams end.
pub(crate) async fn run(
    listener: Listener,
    shared: Arc<Handles>,
    max_connections: usize,
    idle_timeout: Duration,
    mut stopping: watch::Receiver<bool>,
) {
    let mut http1 = Builder::new();
    http1
        .timer(TokioTimer::new())
        .header_read_timeout(idle_timeout)
        .max_buf_size(http2::MAX_HEAD_BYTES as usize);
    let tls = shared.access.https.as_deref().cloned().map(|mut config| {
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Arc::new(config)
    });
    let port = Arc::new(Port { shared, tls, http1, idle_timeout, stopping: stopping.clone() });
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
        protocol::task::spawn(async move {
            let _held = (permit, port.shared.reports.http_connections.issue());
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
        let is_local = is_from_this_machine(&io);
        let address = io.tcp().and_then(|stream| stream.peer_addr().ok());
        let address = address.map_or_default(|address| address.to_string());
        let mut stopping = self.stopping.clone();
        let accepting = async {
            let (mut io, presented) =
                https::accept(self.tls.clone(), io, &self.shared.node).await?;
            let mut first = [0; PREFACE.len()];
            io.read_exact(&mut first).await.map(|_| (io, presented, first))
        };
        let (io, presented, first) = tokio::select! {
            biased;
            accepted = timeout(self.idle_timeout, accepting) => accepted??,
            _ = evicted => return Ok(()),
            _ = stopping.wait_for(|stop| *stop) => return Ok(()),
        };
        let peer = Arc::new(Peer {
            // Each call checks its own role.
            server: ClientServer::of_connection(Arc::clone(&self.shared))
                .for_client(Role::Write, address.clone()),
            address,
            role,
            is_local,
            has_had_a_role: role.is_some().into(),
            presented: presented.clone(),
            stopping: stopping.clone(),
        });
        let handler = |request| {
            let backlog = peer.server.backlog.clone();
            let answering = routes::serve(Arc::clone(&peer), request);
            answering.map(|answer| answer.map(|body| Held { body, backlog }))
        };
        let is_outdated = async {
            presented.as_ref()?.is_outdated.subscribe().wait_for(|it| *it).await.ok().map(drop)
        };
        let stop = async move {
            tokio::select! {
                _ = stopping.wait_for(|stop| *stop) => {}
                Some(()) = is_outdated => {}
            }
        };
        let (reader, writer) = split(io);
        let ClientServer { lane, backlog, .. } = peer.server.clone();
        let reader = Paced::new(first.chain(reader), lane, backlog);
        let serving = async {
            if first == PREFACE {
                let (writer, cork) = Corked::pair(writer);
                let io = join(Repaired::new(reader), writer);
                return Ok(cork.drive(http2::serve(io, handler, stop, PING_INTERVAL)).await??);
            }
            let service = service_fn(|request: Request<Incoming>| {
                handler(request.map(axum::body::Body::new)).map(Ok::<_, !>)
            });
            let io = TokioIo::new(join(reader, writer));
            let mut connection = pin!(self.http1.serve_connection(io, service));
            tokio::select! {
                biased;
                end = connection.as_mut() => return Ok(end?),
                () = stop => connection.as_mut().graceful_shutdown(),
            }
            Ok(connection.await?)
        };
        let is_a_stranger = async {
            sleep(self.idle_timeout).await;
            !peer.has_had_a_role.load(Ordering::Relaxed)
        };
        tokio::select! {
            biased;
            end = serving => end,
            true = is_a_stranger => Ok(()),
        }
    }
}

/// Counts an answer in the backlog of its connection until it is sent. Calls wait for room before they are
/// executed. One is reset only if that has not helped.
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
                    .hold_only_copy(data)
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
