//! Connections to the other nodes. Each has a task that connects, sends, receives the answers, and
//! reconnects forever.
//!
//! There is one connection for each node in the configuration. Its address comes from gossip, or
//! else from the configuration. A wrong address is harmless, because the hello checks the node id.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, poll_immediate};
use futures_util::stream::{FuturesUnordered, StreamExt};
use protocol::backoff::Backoff;
use protocol::wire::{ConnectError, Connection, Service};
use tarpc::client::RpcError;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::consensus::{AppendRequest, Envelope, Membership, Message, NodeId, Term};
use crate::deadline;
use crate::membership::node::Node;
use crate::observe::counters::Metrics;
use crate::peer::forward::{self, Failure, ForwardItem};
use crate::peer::greeter::Greeter;
use crate::peer::peer_contract::{self as contract, AppendEntries, Ballot, PeerServiceClient};
use crate::pipeline::digest_entries::EntriesEvent;
use crate::pipeline::entries;

/// Maximum number of messages that wait for one peer. More are dropped, and the core sends them
/// again.
const QUEUE_MESSAGES: usize = 256;
/// Maximum number of requests that wait to be forwarded to one peer.
const QUEUE_FORWARDS: usize = 4096;
/// Maximum number of forwarded batches that wait for answers. Further requests stay in the queue. A
/// connection carries at most 1,000 calls, and votes and appends need some of them.
const MAX_OPEN_FORWARDS: usize = 256;
/// Maximum number of different connection errors that are remembered. Each is logged once until the
/// peer is connected.
const MAX_REPORTED: usize = 4;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long messages wait for the first greetings of a connection.
const GREETINGS_WAIT: Duration = Duration::from_millis(500);
/// If a peer does not answer for this long, the connection is closed and opened again.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the connection to a removed node stays open. During this time, the node can learn that
/// it was removed, and answer open requests.
const REMOVED_LINK_TIMEOUT: Duration = Duration::from_secs(5);

/// How to reach a peer for forwarded requests and snapshots.
#[derive(Clone, Debug)]
pub struct Route {
    /// `host:port`, as last known.
    pub address: String,
    /// Queue of requests to forward.
    pub forwards: mpsc::Sender<ForwardItem>,
}

/// Routes to all peers.
pub type Routes = Arc<BTreeMap<NodeId, Route>>;

#[derive(Debug)]
struct PeerLink {
    envelopes: mpsc::Sender<Envelope>,
    forwards: mpsc::Sender<ForwardItem>,
    address: watch::Sender<String>,
    /// Address of the open connection. Gossip can name another one, for example that of a clone.
    connected: watch::Receiver<Option<String>>,
    /// When the connection will be closed. Set while the node is not in the configuration.
    closes_at: Option<Instant>,
    task: JoinHandle<()>,
}

impl Drop for PeerLink {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// All connections to peers. The task of `digest_entries` owns them.
#[derive(Debug)]
pub struct Peers {
    node: Arc<Node>,
    inbox: mpsc::Sender<EntriesEvent>,
    links: BTreeMap<NodeId, PeerLink>,
    membership: Membership,
    gossiped: BTreeMap<NodeId, String>,
    routes: watch::Sender<Routes>,
    metrics: Arc<Metrics>,
}

impl Peers {
    /// Starts without connections.
    pub fn new(node: Arc<Node>, inbox: mpsc::Sender<EntriesEvent>, metrics: Arc<Metrics>) -> Self {
        let (links, gossiped) = (BTreeMap::new(), BTreeMap::new());
        let routes = watch::Sender::new(Routes::default());
        let membership = Membership::default();
        Self { node, inbox, links, membership, gossiped, routes, metrics }
    }

    /// This node.
    pub(crate) fn node(&self) -> &Arc<Node> {
        &self.node
    }

    /// Returns the routes for tasks that forward requests.
    pub fn routes(&self) -> watch::Receiver<Routes> {
        self.routes.subscribe()
    }

    /// Opens and closes connections as the new configuration requires.
    pub(crate) fn follow_membership(&mut self, membership: Membership) {
        self.membership = membership;
        self.refresh();
    }

    /// Uses the addresses that gossip knows.
    pub(crate) fn follow_gossip(&mut self, addresses: BTreeMap<NodeId, String>) {
        if addresses != self.gossiped {
            self.gossiped = addresses;
            self.refresh();
        }
    }

    /// Sends a message without waiting. It is lost if there is no connection or the queue is full.
    pub fn send(&self, envelope: Envelope) {
        if let Some(link) = self.links.get(&envelope.to)
            && link.envelopes.try_send(envelope).is_err()
        {
            tracing::debug!("message dropped; the queue to the peer is full");
        }
    }

    fn refresh(&mut self) {
        let ours = self.node.id;
        let mut wanted = BTreeMap::new();
        for (id, info) in self.membership.nodes.iter().filter(|(id, _)| **id != ours) {
            wanted.insert(*id, self.gossiped.get(id).unwrap_or(&info.raft_address).clone());
        }
        let now = Instant::now();
        for (id, link) in &mut self.links {
            if !wanted.contains_key(id) {
                link.closes_at.get_or_insert(now + REMOVED_LINK_TIMEOUT);
            }
        }
        for (id, address) in wanted {
            match self.links.get_mut(&id) {
                Some(link) => {
                    link.closes_at = None;
                    link.address.send_if_modified(|known| {
                        std::mem::replace(known, address.clone()) != address
                    });
                }
                None => {
                    self.links.insert(id, self.open(id, address));
                }
            }
        }
        self.publish_routes();
    }

    /// Closes the connections to nodes that were removed some time ago. Updates the routes.
    pub(crate) fn close_removed(&mut self) {
        let now = Instant::now();
        let before = self.links.len();
        self.links.retain(|_, link| link.closes_at.is_none_or(|until| now < until));
        let has_news = |link: &PeerLink| link.connected.has_changed().unwrap_or(false);
        if self.links.len() != before || self.links.values().any(has_news) {
            self.publish_routes();
        }
    }

    fn publish_routes(&mut self) {
        let route = |(id, link): (&NodeId, &mut PeerLink)| {
            let connected = link.connected.borrow_and_update().clone();
            let address = connected.unwrap_or_else(|| link.address.borrow().clone());
            (*id, Route { address, forwards: link.forwards.clone() })
        };
        self.routes.send_replace(Arc::new(self.links.iter_mut().map(route).collect()));
    }

    fn open(&self, id: NodeId, address: String) -> PeerLink {
        let (envelopes, outgoing) = mpsc::channel(QUEUE_MESSAGES);
        let (forwards, forwarding) = mpsc::channel(QUEUE_FORWARDS);
        let (address, addresses) = watch::channel(address);
        let (connected_to, connected) = watch::channel(None);
        let task = Task {
            connected_to,
            node: Arc::clone(&self.node),
            peer: id,
            addresses,
            outgoing,
            forwarding,
            inbox: self.inbox.clone(),
            metrics: Arc::clone(&self.metrics),
        };
        PeerLink {
            envelopes,
            forwards,
            address,
            connected,
            closes_at: None,
            task: protocol::task::spawn(task.run()),
        }
    }
}

/// Opens a connection to a peer, also while its host name does not resolve.
pub(crate) async fn connect(
    node: &Node,
    peer: NodeId,
    address: &str,
    limit: Duration,
) -> Result<Connection<PeerServiceClient>, ConnectError> {
    let (hello, credentials) = (node.hello(Service::Peer).expecting(peer.0), &node.credentials());
    let connect = |at| async move { contract::connect(&at, credentials, hello, limit).await };
    node.hosts.connect(address, connect).await
}

/// The task of one connection.
struct Task {
    connected_to: watch::Sender<Option<String>>,
    node: Arc<Node>,
    peer: NodeId,
    addresses: watch::Receiver<String>,
    outgoing: mpsc::Receiver<Envelope>,
    forwarding: mpsc::Receiver<ForwardItem>,
    inbox: mpsc::Sender<EntriesEvent>,
    metrics: Arc<Metrics>,
}

type Call = BoxFuture<'static, Result<Option<Envelope>, RpcError>>;

impl Task {
    fn name(&self) -> String {
        self.node.named(self.peer)
    }

    async fn run(mut self) {
        let mut backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(500));
        let mut reported = Vec::new();
        let mut lost_at: Option<Instant> = None;
        loop {
            let address = self.addresses.borrow_and_update().clone();
            let greeter = Greeter::new(self.inbox.clone(), self.peer);
            let is_open = greeter.connection.clone().drop_guard();
            let connected = self.connect(&address, &greeter).await;
            match connected.map_err(|error| self.node.named(error)) {
                Ok(connection) => {
                    let again_after_ms = lost_at.map(|at| at.elapsed().as_millis());
                    tracing::info!(peer = %self.name(), address, again_after_ms, "connected to peer");
                    backoff.reset();
                    reported.clear();
                    let counted = self.metrics.peers_connected.issue();
                    self.connected_to.send_replace(Some(address.clone()));
                    self.use_connection(connection, &address, &greeter).await;
                    self.connected_to.send_replace(None);
                    drop(counted);
                    lost_at = Some(Instant::now());
                    tracing::info!(peer = %self.name(), address, "disconnected from peer");
                    if self.inbox.send(EntriesEvent::PeerUnreachable(self.peer)).await.is_err() {
                        return;
                    }
                }
                Err(reason) if !reported.contains(&reason) => {
                    tracing::warn!(peer = %self.name(), address, reason, "cannot connect to peer; retrying");
                    // While a peer is unreachable, name servers may alternate between different
                    // errors.
                    reported.truncate(MAX_REPORTED - 1);
                    reported.push(reason);
                }
                Err(_same) => {}
            }
            drop(is_open);
            self.idle(sleep(backoff.next())).await;
        }
    }

    /// Connects, and waits until both nodes accept each other.
    async fn connect(
        &mut self,
        address: &str,
        greeter: &Greeter,
    ) -> anyhow::Result<Connection<PeerServiceClient>> {
        let connection = connect(&self.node, self.peer, address, CONNECT_TIMEOUT).await?;
        let trusted = {
            let mut greetings = pin!(greeter.until_trusted(&connection.client));
            // Usually this takes two round trips. Meanwhile, messages stay in their queue.
            match timeout(GREETINGS_WAIT, &mut greetings).await {
                Ok(trusted) => trusted,
                Err(_elapsed) => {
                    tracing::info!(peer = %self.name(), address, "waiting until the peer and this node accept each other");
                    self.idle(greetings).await.flatten()
                }
            }
        };
        trusted.map(|()| connection).context("the greetings were not completed")
    }

    /// Waits without a connection, unless the address changes. Messages are dropped, and requests
    /// to forward are refused.
    async fn idle<T>(&mut self, until: impl Future<Output = T>) -> Option<T> {
        let mut until = pin!(until);
        loop {
            tokio::select! {
                end = &mut until => return Some(end),
                Ok(()) = self.addresses.changed() => return None,
                Some(_lost) = self.outgoing.recv() => {}
                Some(item) = self.forwarding.recv() => item.answer(Err(Failure::NotLeader(None))),
            }
        }
    }

    /// Uses a connection until it ends.
    async fn use_connection(
        &mut self,
        mut connection: Connection<PeerServiceClient>,
        address: &str,
        greeter: &Greeter,
    ) {
        let client = connection.client;
        let mut calls = FuturesUnordered::<Call>::new();
        let mut forwards = FuturesUnordered::new();
        let mut items = Vec::new();
        // A task of its own, so that no load delays it. It ends with the connection.
        let greetings = keep_greeting(
            greeter.clone(),
            client.clone(),
            address.to_owned(),
            self.addresses.clone(),
        );
        let mut greetings =
            tokio::spawn(greeter.connection.clone().run_until_cancelled_owned(greetings));
        loop {
            tokio::select! {
                biased;
                _ended = &mut greetings => break,
                Some(answer) = calls.next() => match answer {
                    Ok(None) => {}
                    Ok(Some(answer)) => drop(self.inbox.send(EntriesEvent::PeerMessage(answer)).await),
                    Err(RpcError::DeadlineExceeded) => {
                        let timeout_s = CALL_TIMEOUT.as_secs();
                        tracing::warn!(peer = %self.name(), timeout_s, "peer does not answer; reconnecting");
                        break;
                    }
                    Err(error) => {
                        tracing::debug!(peer = %self.name(), %error, "call to peer failed");
                        break;
                    }
                },
                Some(envelope) = self.outgoing.recv() => {
                    calls.extend(started(Self::call(&client, envelope)).await);
                }
                Some(()) = forwards.next() => {}
                // Before the queue of forwarded requests: when the connection has ended, no request
                // may leave the queue.
                _ended = &mut connection.closed => break,
                _ = self.forwarding.recv_many(&mut items, forward::BATCH_ITEMS),
                    if forwards.len() < MAX_OPEN_FORWARDS =>
                {
                    let wanted = items.drain(..).filter(|item| !item.is_abandoned());
                    for batch in forward::batches(wanted) {
                        forwards.push(forward::send_batch(client.clone(), batch));
                    }
                }
            }
        }
        // Some answers may have arrived together with the end of the connection.
        while let Some(Some(())) = poll_immediate(forwards.next()).await {}
    }

    /// Sends a message as an RPC, and returns the reply as a message.
    fn call(client: &PeerServiceClient, envelope: Envelope) -> Call {
        let client = client.clone();
        let Envelope { from, to, term, token, body } = envelope;
        let context = deadline(CALL_TIMEOUT);
        async move {
            let (term, body) = match body {
                Message::Append(request) => {
                    let request = append_entries(term, request);
                    let reply = client.append_entries(context, request).await?;
                    (reply.term, Message::AppendResponse(reply.response))
                }
                Message::PreVote(request) => {
                    let reply = client.pre_vote(context, Ballot { term, request }).await?;
                    (reply.term, Message::PreVoteResponse(reply.response))
                }
                Message::Vote(request) => {
                    let reply = client.request_vote(context, Ballot { term, request }).await?;
                    (reply.term, Message::VoteResponse(reply.response))
                }
                Message::TimeoutNow => {
                    client.timeout_now(context, term).await?;
                    return Ok(None);
                }
                // Snapshots have their own connection. Responses are sent as RPC replies.
                Message::InstallSnapshot(_)
                | Message::PreVoteResponse(_)
                | Message::VoteResponse(_)
                | Message::AppendResponse(_)
                | Message::SnapshotResponse(_) => return Ok(None),
            };
            Ok(Some(Envelope { from: to, to: from, term, token, body }))
        }
        .boxed()
    }
}

/// Greets until the peer is no longer trusted, or has moved and does not answer at `address`. A
/// peer that answers keeps its connection: the new address can be that of a clone.
async fn keep_greeting(
    greeter: Greeter,
    client: PeerServiceClient,
    address: String,
    mut addresses: watch::Receiver<String>,
) -> Option<!> {
    loop {
        let moved = async {
            sleep(CONNECT_TIMEOUT).await;
            drop(addresses.wait_for(|known| *known != address).await);
        };
        tokio::select! {
            trusted = greeter.again(&client) => trusted?,
            () = moved => return None,
        }
    }
}

/// Takes the request by value, so that its entries are freed before the reply arrives.
fn append_entries(term: Term, request: AppendRequest) -> AppendEntries {
    let AppendRequest { prev, entries, commit_index, read_seq, serves } = request;
    let (commit_index, entries) = (commit_index.0, entries::encode(&entries));
    AppendEntries { term, prev, commit_index, read_seq, entries, serves }
}

/// Starts an RPC by polling it once. So RPCs start in the order in which the core sent them.
async fn started(mut call: Call) -> Option<Call> {
    match poll_immediate(&mut call).await {
        None => Some(call),
        Some(Ok(None)) => None,
        Some(done) => Some(futures_util::future::ready(done).boxed()),
    }
}

#[cfg(test)]
mod tests {
    use protocol::keys::ClusterKeys;
    use protocol::wire::{self, Authenticator, Hello, Listener};
    use tarpc::server::serve;

    use super::*;
    use crate::consensus::{LogId, NodeInfo, Token, VoteRequest, VoteResponse};
    use crate::membership::identity::DataDir;
    use crate::peer::peer_contract::{
        BallotReply, Forward, PeerServiceRequest, PeerServiceResponse,
    };
    use crate::pipeline::digest_entries::Greeted;

    /// Accepts one connection. Answers votes, but no forwarded request.
    async fn run_hung_leader(listener: Listener, authenticator: Authenticator, id: NodeId) {
        let io = listener.accept().await.unwrap();
        let (mut io, _) = authenticator.accept(io).await.unwrap();
        Hello::new(Service::Peer, 0, id.0, 1).answer(&mut io, |_| Ok(())).await.unwrap();
        let answer = |_, request| async move {
            if let PeerServiceRequest::Greet { greeting } = request {
                return Ok(PeerServiceResponse::Greet(greeting));
            }
            let PeerServiceRequest::RequestVote { request: Ballot { term, .. } } = request else {
                return std::future::pending().await;
            };
            let response = VoteResponse { asked_term: term, granted: true };
            Ok(PeerServiceResponse::RequestVote(BallotReply { term, response }))
        };
        wire::serve_connection(io, serve(answer)).await.unwrap();
    }

    #[tokio::test]
    async fn unanswered_forwards_do_not_block_votes() {
        let dir = tempfile::tempdir().unwrap();
        let data_dir = DataDir::open(dir.path()).unwrap();
        let node = Node::new(
            data_dir,
            &ClusterKeys::random(),
            "test".to_owned(),
            String::new(),
            String::new(),
        );
        let (from, to) = (node.id, NodeId(node.id.0 ^ 1));
        let listener = Listener::tcp("127.0.0.1:0").await.unwrap();
        let raft_address = listener.local_address().unwrap().to_string();
        tokio::spawn(run_hung_leader(listener, node.authenticator(), to));
        let (inbox, mut events) = mpsc::channel(1);
        let mut peers = Peers::new(Arc::new(node), inbox, Arc::default());
        let nodes = [(to, NodeInfo { raft_address, ..NodeInfo::default() })].into();
        peers.follow_membership(Membership { nodes, ..Membership::default() });
        let forwards = peers.routes().borrow()[&to].forwards.clone();
        let mut callers = Vec::new();
        for term in (1..=1_100).map(Term) {
            let (item, caller) =
                ForwardItem::new(Forward::Leave, Instant::now() + Duration::from_mins(1));
            forwards.send(item).await.unwrap();
            callers.push(caller);
            let body = Message::Vote(VoteRequest { last: LogId::default(), transfer: false });
            peers.send(Envelope { from, to, term, token: Token::default(), body });
            // While this waits for the vote, the task sends the forwarded request.
            let mut event = events.recv().await.unwrap();
            while let EntriesEvent::Greet { reply, .. } = event {
                reply.send(Greeted { is_trusted: true, ..Greeted::default() }).unwrap();
                event = events.recv().await.unwrap();
            }
            assert!(matches!(event, EntriesEvent::PeerMessage(_)), "{term:?}: {event:?}");
        }
    }
}
