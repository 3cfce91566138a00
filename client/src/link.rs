//! One connection to a node. All calls that wait travel as one [batch](protocol::client::batch).
//!
//! A call costs a place in a queue and a channel for its answer. It has no timer here: the caller
//! must stop waiting at its deadline. A dropped call that was sent continues at the node.

use std::collections::BTreeMap;
use std::io;
use std::ops::Deref;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use protocol::client::batch::{self, Call, MAX_BATCH_ITEMS, Reply};
use protocol::client::recent::{RecentAnswer, RecentQuery};
use protocol::client::{
    ClientServiceClient, ClientServiceRequest, ClientServiceResponse, QueryError,
};
use protocol::wire::{
    self, ConnectError, Credentials, Endpoint, Hello, HelloError, HelloRefusal, Service,
};
use tarpc::client::stub::Stub;
use tarpc::client::{Channel, RpcError};
use tarpc::context::Context;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{timeout, timeout_at};

use crate::session::lock;

/// Returns the context of a call that must end within `limit`.
pub(crate) fn within(limit: Duration) -> Context {
    let mut context = tarpc::context::current();
    context.deadline = Instant::now() + limit;
    context
}

/// The calls of a node. Clones share the connection. It closes with the last one.
#[derive(Clone, Debug)]
pub(crate) struct NodeClient(Arc<Calls>);

#[derive(Debug)]
struct Calls {
    service: ClientServiceClient<Link>,
    /// `None` for a release without reads of a known age.
    recent: Option<Arc<Queue>>,
}

impl Deref for NodeClient {
    type Target = ClientServiceClient<Link>;

    fn deref(&self) -> &Self::Target {
        &self.0.service
    }
}

impl NodeClient {
    fn new(link: Link, theirs: &Hello) -> Self {
        let recent = match &link {
            Link::Batched(queue) if theirs.versions.1 >= batch::RECENT_VERSION => Some(queue),
            Link::Batched(_) | Link::Single(_) => None,
        };
        Self(Arc::new(Calls { recent: recent.cloned(), service: link.into() }))
    }

    /// An earlier release gets a linearizable read instead.
    pub(crate) async fn recent_query(
        &self,
        context: Context,
        request: RecentQuery,
    ) -> Result<Result<RecentAnswer, QueryError>, RpcError> {
        let Some(queue) = &self.0.recent else {
            return Ok(self.query(context, request.linearizable()).await?.map(RecentAnswer::from));
        };
        match queue.call(context.deadline, Request::Recent(request)).await? {
            Reply::RecentQuery { response, .. } => Ok(response),
            Reply::Client { .. } | _ => Err(RpcError::Shutdown),
        }
    }
}

#[derive(Debug)]
pub(crate) enum Link {
    Batched(Arc<Queue>),
    /// To a release without batches.
    Single(Channel<ClientServiceRequest, ClientServiceResponse>),
}

#[derive(Debug)]
pub(crate) struct Queue {
    calls: mpsc::Sender<Queued>,
    /// Ends the task, even while it writes to a node that does not read.
    _is_used: oneshot::Sender<()>,
}

#[derive(Debug)]
struct Queued {
    request: Request,
    deadline: Instant,
    answer: oneshot::Sender<Reply>,
}

#[derive(Debug)]
enum Request {
    Client(ClientServiceRequest),
    Recent(RecentQuery),
}

impl Queue {
    async fn call(&self, deadline: Instant, request: Request) -> Result<Reply, RpcError> {
        let (answer, answered) = oneshot::channel();
        if let Err(refused) = self.calls.try_send(Queued { request, deadline, answer }) {
            let sending = Box::pin(self.calls.send(refused.into_inner()));
            sending.await.map_err(|_closed| RpcError::Shutdown)?;
        }
        answered.await.map_err(|_closed| RpcError::Shutdown)
    }
}

/// The callers of sent calls, by id. The node answers each call by its deadline.
type Waiting = Mutex<BTreeMap<u64, oneshot::Sender<Reply>>>;

/// Returns the connection, and the hello of the node; `None` if the node is silent for `limit`.
/// `cluster`: zero accepts any.
pub(crate) async fn connect(
    endpoint: &Endpoint,
    credentials: Option<&Credentials>,
    cluster: u128,
    limit: Duration,
) -> Option<Result<(NodeClient, Hello), ConnectError>> {
    let batched =
        timeout(limit, batch::connect(endpoint, credentials, cluster, limit)).await.ok()?;
    Some(match batched {
        Ok((sender, receiver, theirs)) => {
            Ok((NodeClient::new(Link::start(sender, receiver), &theirs), theirs))
        }
        Err(ConnectError::Hello {
            source: HelloError::RefusedByPeer { refusal: HelloRefusal::Version, .. },
            ..
        }) => {
            let hello = Hello::new(Service::Client, cluster, 0, 0);
            let single = wire::connect(endpoint, credentials, hello, limit, tarpc::client::new);
            let single = timeout(limit, single).await.ok()?;
            single.map(|old| (NodeClient::new(Link::Single(old.client), &old.theirs), old.theirs))
        }
        Err(error) => Err(error),
    })
}

impl Link {
    fn start(sender: batch::Sender<Call>, receiver: batch::Receiver<Reply>) -> Self {
        let ((calls, queue), (is_used, unused)) =
            (mpsc::channel(MAX_BATCH_ITEMS), oneshot::channel());
        tokio::spawn(async move {
            let waiting = Waiting::default();
            // The end drops the channels of all callers.
            tokio::select! {
                biased;
                _ = receive(receiver, &waiting) => {}
                _ = send(queue, sender, &waiting) => {}
                _ = unused => {}
            }
        });
        Self::Batched(Arc::new(Queue { calls, _is_used: is_used }))
    }
}

impl Stub for Link {
    type Req = ClientServiceRequest;
    type Resp = ClientServiceResponse;

    async fn call(&self, context: Context, request: Self::Req) -> Result<Self::Resp, RpcError> {
        let queue = match self {
            Self::Batched(queue) => queue,
            // Boxed, so that it does not make the future of every call large.
            Self::Single(channel) => return Box::pin(channel.call(context, request)).await,
        };
        match queue.call(context.deadline, Request::Client(request)).await? {
            Reply::Client { response, .. } => Ok(response),
            // Like any other malformed answer, it ends the connection.
            Reply::RecentQuery { .. } | _ => Err(RpcError::Shutdown),
        }
    }
}

async fn send(
    mut queue: mpsc::Receiver<Queued>,
    mut sender: batch::Sender<Call>,
    waiting: &Waiting,
) -> io::Result<()> {
    let (mut queued, mut ids) = (Vec::new(), 0..);
    while queue.recv_many(&mut queued, MAX_BATCH_ITEMS).await > 0 {
        let latest = queued.iter().map(|queued| queued.deadline).max().unwrap_or_else(Instant::now);
        let calls = {
            let (now, mut waiting) = (Instant::now(), lock(waiting));
            let wanted = queued.drain(..).filter(|queued| !queued.answer.is_closed());
            let call = |(Queued { request, deadline, answer }, id)| {
                waiting.insert(id, answer);
                let timeout_ms = deadline.saturating_duration_since(now).as_millis();
                let timeout_ms = timeout_ms.try_into().unwrap_or(u32::MAX);
                match request {
                    Request::Client(request) => Call::Client { id, timeout_ms, request },
                    Request::Recent(request) => Call::RecentQuery { id, timeout_ms, request },
                }
            };
            wanted.zip(&mut ids).map(call).collect()
        };
        // A node that does not read would keep all queued commands in memory.
        timeout_at(latest.into(), sender.send(calls)).await??;
    }
    Ok(())
}

async fn receive(mut receiver: batch::Receiver<Reply>, waiting: &Waiting) -> io::Result<()> {
    loop {
        let replies = receiver.receive().await?;
        let mut waiting = lock(waiting);
        for reply in replies {
            if let Reply::Client { id, .. } | Reply::RecentQuery { id, .. } = reply
                && let Some(answer) = waiting.remove(&id)
            {
                drop(answer.send(reply));
            }
        }
    }
}
