//! The HTTP port, for clients such as `curl`, and for monitoring.
//!
//! `docs/http.md` describes the routes, headers and errors. The handlers translate requests into
//! calls of [`ClientServer`](crate::network::server), which also serves the raft port. So both
//! ports forward requests in the same way and report the same outcomes.
//!
//! | module | content |
//! |---|---|
//! | `routes` | which handler serves which route |
//! | `kv`, `kv_json` | handlers of the key-value store |
//! | `raw` | handlers for any state machine, and for sessions |
//! | `log`, `watch` | committed entries, in pages and as a stream |
//! | `httpraft` | routes for clients of the program `httpraft` |
//! | `status`, `health`, `prometheus` | handlers for monitoring |
//! | `headers`, `conditions`, `body` | parts of requests and responses |
//! | `api`, `problem` | translation of requests, results and errors |
//! | `access`, `https` | which clients may use the port |
//! | `connection` | limits of connections, and their end at shutdown |

mod access;
mod api;
mod body;
mod conditions;
mod connection;
mod headers;
mod health;
mod httpraft;
pub mod https;
mod kv;
mod kv_json;
mod log;
mod problem;
mod prometheus;
mod raw;
mod routes;
mod status;
#[cfg(test)]
mod tests;
mod watch;

use std::sync::Arc;
use std::time::Duration;

use protocol::wire::Listener;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

pub use self::connection::Connections;

use self::routes::Routers;
use crate::network::connection_limits::{SilentConnections, accept};
use crate::network::server::Shared;

/// A stopping process closes the port when no client has connected for this time.
const CLOSE_PAUSE: Duration = Duration::from_millis(20);
/// Longest wait for such a pause.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(200);

/// Accepts connections until the process stops. Then it closes the port, and requests in progress
/// are finished.
pub async fn run(
    listener: Listener,
    shared: Shared,
    max_connections: usize,
    connections: Connections,
) {
    let metrics = Arc::clone(&shared.metrics);
    let slots = Arc::new(Semaphore::new(max_connections));
    let routers = Arc::new(Routers::new(shared));
    // At most half of the connections may be silent. The rest is for clients that send requests.
    let mut silent = SilentConnections::new(max_connections.div_ceil(2));
    let mut stopping = connections.stopping();
    let admit = |io| {
        if let Ok(slot) = Arc::clone(&slots).try_acquire_owned() {
            return Some((io, (slot, metrics.http_connections.issue())));
        }
        metrics.http_turned_away.inc();
        connection::refuse(io);
        None
    };
    loop {
        let io = tokio::select! {
            biased;
            _ = stopping.wait_for(|stop| *stop) => break,
            io = accept(&listener) => io,
        };
        if let Some((io, held)) = admit(io) {
            connections.spawn(io, Arc::clone(&routers), silent.add(), held);
        }
    }
    // Closing the port resets the connections in its queue, whose clients may have sent a command.
    // So the port is closed in a pause. The last clients are served only then, because they would
    // connect again.
    let (mut last, closes_by) = (Vec::new(), Instant::now() + CLOSE_TIMEOUT);
    while Instant::now() < closes_by
        && let Ok(io) = timeout(CLOSE_PAUSE, accept(&listener)).await
    {
        last.extend(admit(io));
    }
    drop(listener);
    for (io, held) in last {
        connections.spawn(io, Arc::clone(&routers), silent.add(), held);
    }
    // Dropping `silent` earlier would end the connections whose request has not arrived yet.
    connections.finish().await;
}
