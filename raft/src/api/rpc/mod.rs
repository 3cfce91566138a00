//! The raft port. It accepts connections of peers and clients. The handlers only translate requests
//! and queue them.

mod batches;
mod client_service;
mod peer_service;
mod stopping;

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use protocol::client::operator::{self as operator_contract, OperatorService};
use protocol::client::{batch, health};
use protocol::token::Role;
use protocol::warning_throttle::WarningThrottle;
use protocol::wire::{self, HELLO_TIMEOUT, Hello, HelloError, HelloRefusal, Io, Listener, Service};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{sleep, timeout};

use crate::api::calls::ClientServer;
use crate::api::connection_limits::{
    ConnectionLimits, SilentConnections, WRITE_TIMEOUT_MS, close_if_unread, for_health_checks,
};
use crate::api::handles::Handles;
use crate::api::identity::Identity;
use crate::api::inbound::{Admitted, GRACE, Inbound};
use crate::api::operator::OperatorServer;
use crate::consensus::NodeId;
use crate::peer::peer_contract as contract;
use crate::pipeline::backlog::Backlog;
use crate::pipeline::digest_entries::EntriesEvent;
use peer_service::PeerServer;
use stopping::UntilStopping;

/// How long encrypted connections stay open after a cluster key was removed.
const KEY_REMOVAL_GRACE: Duration = Duration::from_secs(1);

/// Accepts connections forever.
pub async fn run(listener: Listener, shared: Arc<Handles>, limits: ConnectionLimits) {
    let server = Server::new(shared, limits.clients);
    let mut unauthenticated = SilentConnections::new(limits.unauthenticated);
    loop {
        let io = listener.next_connection().await;
        protocol::task::spawn(server.clone().serve(io, unauthenticated.add()));
    }
}

/// Serves the connections of a port. Each connection has a clone.
#[derive(Clone)]
struct Server {
    shared: Arc<Handles>,
    inbound: Inbound,
    client_slots: Arc<Semaphore>,
    /// For health checks, when clients use all of their slots.
    spare_slots: Arc<Semaphore>,
    refusals: Arc<RefusalLog>,
}

impl Server {
    fn new(shared: Arc<Handles>, max_clients: usize) -> Self {
        let client_slots = Arc::new(Semaphore::new(max_clients));
        let spare_slots = Arc::new(Semaphore::new(for_health_checks(max_clients)));
        Self {
            shared,
            inbound: Inbound::default(),
            client_slots,
            spare_slots,
            refusals: Arc::default(),
        }
    }

    /// Serves a connection until it ends. Before the hello, the connection also ends when the
    /// sender of `evicted` is dropped.
    async fn serve(self, io: Io, mut evicted: oneshot::Receiver<()>) {
        let mut key_removals = self.shared.node.key_removals();
        let authenticator = self.shared.node.authenticator();
        let accepted = tokio::select! {
            accepted = timeout(HELLO_TIMEOUT, authenticator.accept_with_token(io)) => accepted,
            _ = &mut evicted => return,
        };
        let (mut io, grant, token) = match accepted {
            Ok(Ok(accepted)) => accepted,
            Ok(Err(error)) => return self.refusals.report_encryption(&error),
            Err(_elapsed) => return,
        };
        let (node, has_token) = (&self.shared.node, token.is_some());
        if has_token {
            node.gate.settled().await;
        }
        let identity = token.and_then(|token| Identity::of_token(node, token));
        let identity = identity.filter(|it| it.check(node).is_ok());
        let role = grant.map(|grant| grant.role).filter(|_| !has_token || identity.is_some());
        let role = role.or_else(|| self.shared.role_without_credentials(&io));
        let mut admitted = None;
        let mut slot = None;
        let mut ours = self.shared.node.hello(Service::Client);
        ours.versions.1 = ours.versions.1.max(batch::RECENT_VERSION);
        let check = |theirs: &Hello| {
            let needed = if theirs.service == Service::Peer { Role::Join } else { Role::Read };
            // No revocation would end the connection of a peer. Nodes have the key.
            let is_named = identity.as_ref().is_some_and(|it| it.name().is_some());
            if role.is_none_or(|role| role < needed) || is_named && theirs.service == Service::Peer
            {
                return Err(HelloRefusal::Unauthenticated);
            }
            if theirs.service == Service::Peer {
                admitted = Some(self.admit(theirs)?);
            } else {
                let is_spare =
                    theirs.service == Service::Health && self.client_slots.available_permits() == 0;
                let slots = if is_spare { &self.spare_slots } else { &self.client_slots };
                let free = Arc::clone(slots).try_acquire_owned();
                slot = Some(free.map_err(|_none| HelloRefusal::Busy)?);
            }
            Ok(())
        };
        let services = [Service::Client, Service::Peer, Service::Health];
        let answered = tokio::select! {
            answered = ours.answer_as(&services, &mut io, check) => answered,
            _ = &mut evicted => return,
        };
        let theirs = match answered {
            Ok(theirs) => theirs,
            Err(HelloError::Refused { .. }) if role.is_none() && matches!(io, Io::Tls(_)) => {
                return self.refusals.report_token(&tcp_address(&io).unwrap_or_default());
            }
            Err(error) => return self.refused(&error),
        };
        drop(evicted);
        let is_encrypted = matches!(io, Io::Tls(_));
        let key_removed = async {
            if !is_encrypted || key_removals.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
            // Time to answer the request that removed the key.
            sleep(KEY_REMOVAL_GRACE).await;
        };
        let address = tcp_address(&io).unwrap_or_else(|| "this machine".to_owned());
        let client = ClientServer::of_connection(Arc::clone(&self.shared)).with_identity(identity);
        let client = client.for_client(role.unwrap_or(Role::Read), address);
        tokio::select! {
            () = self.serve_accepted(io, &theirs, admitted, client.clone()) => {}
            () = key_removed => tracing::info!("connection closed: a cluster key was removed"),
            () = sleep(grant.map_or(Duration::MAX, |grant| grant.time_left)) => {
                tracing::info!("connection closed: the token of the client has expired");
            }
            () = client.until_revoked() => {
                tracing::info!(client = client.who(), "connection closed: the token is revoked");
            }
        }
        drop(slot);
    }

    async fn serve_accepted(
        &self,
        io: Io,
        theirs: &Hello,
        admitted: Option<Admitted>,
        client: ClientServer,
    ) {
        match admitted {
            Some(admitted) => {
                let server = PeerServer::new(Arc::clone(&self.shared), NodeId(theirs.node));
                let connection = server.greeter.connection.clone();
                let is_open = connection.drop_guard_ref();
                let end = connection.run_until_cancelled(contract::serve(io, server)).await;
                drop((admitted, is_open));
                // Without an end, this node no longer accepts that start of the peer.
                let Some(end) = end else { return };
                if wire::closed_by_peer(&end) {
                    self.watch_for_return(theirs).await;
                } else if let Err(error) = end {
                    tracing::warn!(peer = %self.shared.node.named(NodeId(theirs.node)), %error, "connection from peer dropped");
                }
            }
            None if theirs.service == Service::Health => {
                close_if_unread(&io, WRITE_TIMEOUT_MS);
                let client = ClientServer { backlog: Backlog::default(), ..client };
                let server = OperatorServer::new(client).with_downloads();
                drop(if theirs.versions.0 >= operator_contract::VERSION {
                    wire::serve_connection(io, OperatorService::serve(server)).await
                } else {
                    wire::serve_connection(io, health::MonitorService::serve(server)).await
                });
            }
            None => Self::serve_client(io, theirs, client, WRITE_TIMEOUT_MS).await,
        }
    }

    /// Serves a client until it closes the connection, or reads nothing for `write_timeout_ms`.
    async fn serve_client(io: Io, theirs: &Hello, server: ClientServer, write_timeout_ms: u32) {
        close_if_unread(&io, write_timeout_ms);
        let address = tcp_address(&io);
        let end = if theirs.versions.0 >= batch::VERSION {
            batches::serve(io, server).await
        } else {
            wire::serve_connection(io, UntilStopping(server)).await
        };
        if !wire::closed_by_peer(&end)
            && let Err(error) = end
        {
            tracing::info!(address, error = causes(&error), "connection from client dropped");
        }
    }

    /// Decides whether a peer may connect. If this node has no cluster yet, it joins the peer's
    /// cluster. That is safe: only a leader whose configuration contains this node expects its node
    /// id.
    fn admit(&self, theirs: &Hello) -> Result<Admitted, HelloRefusal> {
        if theirs.node == 0 || theirs.node == self.shared.node.id.0 {
            return Err(HelloRefusal::WrongNode);
        }
        if theirs.cluster == 0 || theirs.expected != self.shared.node.id.0 {
            return Err(HelloRefusal::ForeignCluster);
        }
        if let Err(error) = self.shared.node.adopt_cluster(theirs.cluster) {
            tracing::error!(%error, "cannot join a cluster");
            return Err(HelloRefusal::ForeignCluster);
        }
        Ok(self.inbound.admit(NodeId(theirs.node)))
    }

    /// Logs the refusal. A refused peer still proves that its cluster exists.
    fn refused(&self, error: &HelloError) {
        if let HelloError::Refused { theirs, .. } = error
            && theirs.service == Service::Peer
            && theirs.cluster != 0
        {
            self.shared.node.note_discovered_cluster(theirs.cluster);
        }
        self.refusals.report(error);
    }

    async fn watch_for_return(&self, theirs: &Hello) {
        let node = NodeId(theirs.node);
        if self.inbound.is_gone(node) {
            sleep(GRACE).await;
            if self.inbound.is_gone(node) {
                drop(self.shared.inbox.send(EntriesEvent::LinkLost(node)).await);
            }
        }
    }
}

/// Returns an error with its causes. The last cause is the error of the operating system, for
/// example a time-out.
fn causes(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(Some(error), |error| error.source());
    causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

fn tcp_address(io: &Io) -> Option<String> {
    io.tcp()?.peer_addr().ok().map(|address| address.to_string())
}

/// Limits how often refused connections are logged. A refused peer retries several times a second.
#[derive(Debug)]
struct RefusalLog {
    started: tokio::time::Instant,
    /// The key is the refused node and the reason. Both are 0 if unknown.
    quiet: Mutex<WarningThrottle<(u64, u8)>>,
}

impl Default for RefusalLog {
    fn default() -> Self {
        Self { started: tokio::time::Instant::now(), quiet: Mutex::default() }
    }
}

impl RefusalLog {
    fn report(&self, error: &HelloError) {
        let source = match error {
            HelloError::Refused { refusal, theirs } => (theirs.node, *refusal as u8),
            HelloError::NotOutrigger(_) | HelloError::Damaged => (0, 0),
            HelloError::Io(_)
            | HelloError::Timeout
            | HelloError::RefusedByPeer { .. }
            | HelloError::RefusedByNewerPeer(_) => {
                tracing::debug!(%error, "connection ended during its hello");
                return;
            }
        };
        self.warn(source, error);
    }

    fn report_token(&self, client: &str) {
        let error = format!(
            "the token of {client} has expired by this node's clock, or is invalid or revoked"
        );
        self.warn((0, HelloRefusal::Unauthenticated as u8), &error);
    }

    /// Logs that a client has another cluster key.
    fn report_encryption(&self, error: &io::Error) {
        if error.kind() == io::ErrorKind::PermissionDenied {
            self.warn((0, HelloRefusal::Unauthenticated as u8), error);
        } else {
            tracing::debug!(%error, "connection ended before its hello");
        }
    }

    fn warn(&self, source: (u64, u8), error: &dyn std::fmt::Display) {
        let now_ms = u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX);
        let mut quiet = self.quiet.lock().expect("no holder of this lock panics");
        if let Some(skipped) = quiet.may_warn(now_ms, source) {
            tracing::warn!(%error, skipped, "connection refused");
        }
    }
}

#[cfg(test)]
mod tests;
