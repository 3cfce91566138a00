//! Limits on connections. Clients must not use all file descriptors: without a free one, the log
//! cannot continue.

use std::collections::VecDeque;

use protocol::wire::net::limit_unacknowledged;
use protocol::wire::{Io, Listener};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::sync::oneshot;

/// Default time that an idle HTTP connection stays open, in milliseconds. The client should close
/// it first: load balancers keep theirs for 60 s, Go for 90 s.
pub(crate) const HTTP_IDLE_TIMEOUT_MS: u32 = 120_000;
/// Maximum number of clients.
const MAX_CLIENTS: u64 = 1024;
/// Maximum number of HTTP connections.
const MAX_HTTP: u64 = 512;
/// Maximum number of further HTTP connections, which watch a query.
const MAX_WATCHERS: u64 = 8192;
/// With this many open files, all other limits are at their maximum.
const FILES_OF_OTHERS: u64 = 8 * MAX_HTTP;
/// Maximum number of connections that have not sent their hello.
const MAX_UNAUTHENTICATED: u64 = 256;
/// Files that are kept from clients even if the limit of open files is low.
const OWN_FILES: u64 = 64;
/// Longest time that sent bytes may stay without acknowledgement, in milliseconds. A client that
/// reads nothing must not occupy a connection forever.
pub(crate) const WRITE_TIMEOUT_MS: u32 = 30_000;

/// The same as [`Listener::next_connection`].
pub async fn accept(listener: &Listener) -> Io {
    listener.next_connection().await
}

/// Returns how many connections a port keeps for health checks, beyond its `limit` for clients.
pub(crate) fn for_health_checks(limit: usize) -> usize {
    (limit / 16).max(2)
}

/// Returns how many HTTP connections can watch a query without counting towards [`ConnectionLimits::http`].
/// If files are scarce, they get some of those that the other limits leave free.
pub(crate) fn for_watchers(http: usize) -> usize {
    let spare =
        getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX).saturating_sub(FILES_OF_OTHERS);
    usize::try_from(spare.min(MAX_WATCHERS)).unwrap_or_default().max(http / 2)
}

/// Closes the connection if the client reads no answer for `timeout_ms`.
pub(crate) fn close_if_unread(io: &Io, timeout_ms: u32) {
    if let Some(stream) = io.tcp()
        && let Err(error) = limit_unacknowledged(stream, timeout_ms)
    {
        tracing::debug!(%error, "cannot set the time limit for unread answers");
    }
}

/// Maximum numbers of open connections. Peers are not limited: they are few, and must always be
/// able to connect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionLimits {
    /// Connections of clients to the raft port.
    pub clients: usize,
    /// HTTP connections. They have their own limit, so that other clients cannot block health
    /// checks.
    pub http: usize,
    /// Connections that have not sent their hello.
    pub unauthenticated: usize,
}

impl ConnectionLimits {
    /// Raises the limit of open files as far as the system allows, and derives the limits from it.
    pub fn make() -> Self {
        let mut limit = getrlimit(Resource::Nofile);
        let wanted = Rlimit { current: limit.maximum, ..limit };
        if setrlimit(Resource::Nofile, wanted).is_ok() {
            limit = wanted;
        }
        let limits = Self::within(limit.current.unwrap_or(u64::MAX));
        if limits != Self::within(u64::MAX) {
            tracing::warn!(
                open_files = limit.current,
                clients = limits.clients,
                http = limits.http,
                "the limit of open files (ulimit -n) is low; fewer clients can connect"
            );
        }
        limits
    }

    /// Returns the limits with an etcd port, and the limit of that port. If files are scarce, it gets
    /// half of those for clients.
    pub(crate) fn with_etcd(self) -> (Self, usize) {
        let clients = if self == Self::within(u64::MAX) { self.clients } else { self.clients / 2 };
        (Self { clients, ..self }, clients)
    }

    /// Divides the open files: 3/8 for clients, 1/8 for HTTP, 2/8 for connections before their
    /// hello. The rest is for the log, health checks, the peers and the other processes of the node.
    fn within(open_files: u64) -> Self {
        let shared = (open_files.saturating_sub(OWN_FILES) / 3).saturating_mul(4);
        let open_files = open_files.min(shared).max(16);
        let at_most = |files: u64, most| usize::try_from(files.min(most)).unwrap_or(usize::MAX);
        Self {
            clients: at_most(open_files / 8 * 3, MAX_CLIENTS),
            http: at_most(open_files / 8, MAX_HTTP),
            unauthenticated: at_most(open_files / 4, MAX_UNAUTHENTICATED),
        }
    }
}

/// Connections on which the client has not sent its hello yet, or nothing yet on the HTTP port;
/// oldest first. If there are too many, the oldest one is closed. So silent connections cannot
/// block other clients.
#[derive(Debug)]
pub struct SilentConnections {
    limit: usize,
    places: VecDeque<oneshot::Sender<()>>,
}

impl SilentConnections {
    /// Starts without connections. Allows `limit` of them.
    pub fn new(limit: usize) -> Self {
        Self { limit, places: VecDeque::new() }
    }

    /// Adds a connection. The caller must close the connection when the receiver reports an error.
    /// It must drop the receiver when the connection is no longer silent.
    pub fn add(&mut self) -> oneshot::Receiver<()> {
        self.places.retain(|place| !place.is_closed());
        if self.places.len() >= self.limit {
            tracing::debug!("too many silent connections; closing the oldest");
            drop(self.places.pop_front());
        }
        let (place, evicted) = oneshot::channel();
        self.places.push_back(place);
        evicted
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    #[test]
    fn oldest_silent_connection_ends_first() {
        let mut silent = SilentConnections::new(2);
        let mut evicted: Vec<_> = (0..2).map(|_| silent.add()).collect();
        evicted.remove(1);
        evicted.push(silent.add());
        assert!(evicted.iter_mut().all(|evicted| evicted.try_recv() == Err(TryRecvError::Empty)));
        let _third = silent.add();
        assert_eq!(evicted[0].try_recv(), Err(TryRecvError::Closed));
        assert_eq!(evicted[1].try_recv(), Err(TryRecvError::Empty));
    }

    #[test]
    fn connection_limits_leave_a_quarter_of_files_free() {
        for (open_files, clients, http, unauthenticated) in
            [(64, 6, 2, 4), (256, 96, 32, 64), (1024, 384, 128, 256), (1 << 20, 1024, 512, 256)]
        {
            assert_eq!(
                ConnectionLimits::within(open_files),
                ConnectionLimits { clients, http, unauthenticated },
                "{open_files}"
            );
        }
    }
}
