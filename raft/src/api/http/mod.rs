//! The HTTP port, for clients such as `curl`, and for monitoring.
//!
//! `docs/reference/http.md` describes the routes, headers and errors. The handlers translate requests into
//! calls of the other rooms of `api`, which also serve the raft port. So both
//! ports forward requests in the same way and report the same outcomes.
//!
//! | module | content |
//! |---|---|
//! | `routes` | which handler serves which route |
//! | `kv`, `kv_json`, `kv_watch` | handlers of the key-value store |
//! | `raw` | handlers for any state machine, and for sessions |
//! | `tables`, `live` | handlers for programs with tables; their queries as streams |
//! | `log`, `watch` | committed entries, in pages and as a stream |
//! | `httpraft` | routes for clients of the program `httpraft` |
//! | `status`, `health`, `prometheus` | handlers for monitoring |
//! | `page` | the page for people, and its files |
//! | `headers`, `conditions`, `body` | parts of requests and responses |
//! | `api`, `problem` | translation of requests, results and errors |
//! | `access`, `cors`, `https`, `certificate`, `client_certificate` | which clients may use the port |
//! | `connection`, `place`, `unread` | limits of connections, and their end at shutdown |

mod access;
mod api;
mod body;
pub(crate) mod certificate;
pub(super) mod client_certificate;
mod conditions;
mod connection;
pub(crate) mod cors;
mod headers;
mod health;
mod httpraft;
pub mod https;
mod kv;
mod kv_edit;
mod kv_json;
mod kv_watch;
mod live;
mod log;
mod page;
mod place;
mod problem;
mod prometheus;
mod raw;
mod resources;
mod routes;
mod status;
mod tables;
#[cfg(test)]
mod tests;
mod unread;
mod watch;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use protocol::wire::Listener;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

pub(super) use self::access::may_be_of_another_site;
pub(super) use self::body::parse_json;
pub use self::connection::Connections;
pub(super) use self::connection::refuse;

use self::place::{Place, Slot};
use self::routes::Routers;
use crate::api::connection_limits::{SilentConnections, for_health_checks, for_watchers};
use crate::api::handles::Handles;

/// A stopping process closes the port when no client has connected for this time.
const CLOSE_PAUSE: Duration = Duration::from_millis(20);
/// Longest wait for such a pause.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(200);

/// Longest wait for a spare slot. Their connections are short.
const SPARE_WAIT: Duration = Duration::from_millis(20);

/// Accepts connections until the process stops. Then it closes the port, and requests in progress
/// are finished.
pub async fn run(
    listener: Listener,
    shared: Arc<Handles>,
    max_connections: usize,
    connections: Connections,
) {
    let metrics = Arc::clone(&shared.metrics);
    let reports = Arc::clone(&shared.reports);
    let slots = Arc::new(Semaphore::new(max_connections));
    let watchers = Arc::new(Semaphore::new(for_watchers(max_connections)));
    let routers = Arc::new(Routers::new(shared));
    // At most half of the connections may be silent. The rest is for clients that send requests.
    let mut silent = SilentConnections::new(max_connections.div_ceil(2));
    let mut stopping = connections.stopping();
    let max_spares = for_health_checks(max_connections);
    let spares = Arc::new(Semaphore::new(max_spares));
    let mut silent_spares = SilentConnections::new(max_spares.div_ceil(2));
    let (slots, spares, metrics) = (&slots, &spares, &metrics);
    let admit = |io| async move {
        if let Ok(permit) = Arc::clone(slots).try_acquire_owned() {
            return Some((io, Slot::Regular, permit));
        }
        metrics.http_turned_away.inc();
        // Earlier connections must see their first bytes before they are closed as silent.
        tokio::task::yield_now().await;
        if let Ok(Ok(permit)) = timeout(SPARE_WAIT, Arc::clone(spares).acquire_owned()).await {
            return Some((io, Slot::Spare, permit));
        }
        refuse(io);
        None
    };
    let mut serve = |(io, slot, permit)| {
        let evicted = if slot == Slot::Spare { silent_spares.add() } else { silent.add() };
        let place = Place { slot, permit: Mutex::new(permit), watchers: Arc::clone(&watchers) };
        connections.spawn(
            io,
            place,
            Arc::clone(&routers),
            evicted,
            reports.http_connections.issue(),
        );
    };
    loop {
        let io = tokio::select! {
            biased;
            _ = stopping.wait_for(|stop| *stop) => break,
            io = listener.next_connection() => io,
        };
        if let Some(admitted) = admit(io).await {
            serve(admitted);
        }
    }
    // Closing the port resets the connections in its queue, whose clients may have sent a command.
    // So the port is closed in a pause. The last clients are served only then, because they would
    // connect again.
    let (mut last, closes_by) = (Vec::new(), Instant::now() + CLOSE_TIMEOUT);
    while Instant::now() < closes_by
        && let Ok(io) = timeout(CLOSE_PAUSE, listener.next_connection()).await
    {
        last.extend(admit(io).await);
    }
    drop(listener);
    last.into_iter().for_each(serve);
    // Dropping `silent` earlier would end the connections whose request has not arrived yet.
    connections.finish().await;
}
