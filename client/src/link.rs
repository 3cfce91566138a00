//! One connection to a node. All calls that wait travel as one [batch].
//!
//! A call costs a place in a queue and a channel for its answer. It has no timer here: the caller
//! must stop waiting at its deadline. A dropped call that was sent continues at the node.
//!
//! Large commands wait here until earlier ones are answered. So the node keeps reading, and other
//! calls pass them. One of these is the *probe*, which tells a slow node from one that hangs.

use std::collections::BTreeMap;
use std::io;
use std::ops::Deref;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use protocol::client::batch::{self, Call, MAX_BATCH_ITEMS, Reply};
use protocol::client::recent::{RecentAnswer, RecentQuery};
use protocol::client::{
    ClientServiceClient, ClientServiceRequest, ClientServiceResponse, QueryError, SubmitError,
};
use protocol::wire::{ConnectError, Credentials, Endpoint, Hello};
use tarpc::client::RpcError;
use tarpc::client::stub::Stub;
use tarpc::context::Context;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::{timeout, timeout_at};

use crate::session::lock;

/// Most bytes of large commands without an answer. The window of the session limits the others.
const WINDOW_BYTES: u32 = 4 << 20;
const LARGE_BYTES: usize = 4 << 10;
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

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
    queue: Arc<Queue>,
}

impl Deref for NodeClient {
    type Target = ClientServiceClient<Link>;

    fn deref(&self) -> &Self::Target {
        &self.0.service
    }
}

impl NodeClient {
    fn new(link: Link) -> Self {
        Self(Arc::new(Calls { queue: Arc::clone(&link.0), service: link.into() }))
    }

    /// Whether the node has lately shown that it will answer: it has completed a request that needs
    /// a majority, or has said that it leads.
    pub(crate) fn is_at_work(&self, within: Duration) -> bool {
        let worked = lock(&self.0.queue.open).worked;
        worked.is_some_and(|at| at.elapsed() < within)
    }

    /// Asks the node whether it leads, unless that was done within `pause`.
    pub(crate) fn probe(&self, pause: Duration) {
        let queue = &self.0.queue;
        let mut open = lock(&queue.open);
        if open.probe.as_ref().is_none_or(|(at, _)| at.elapsed() >= pause) {
            let (answer, answered) = oneshot::channel();
            let request = Request::Client(ClientServiceRequest::Status {});
            let (now, caller) = (Instant::now(), Caller { answer, _window: None });
            drop(queue.calls.try_send(Queued { request, deadline: now + PROBE_TIMEOUT, caller }));
            open.probe = Some((now, answered));
        }
    }

    pub(crate) async fn recent_query(
        &self,
        context: Context,
        request: RecentQuery,
    ) -> Result<Result<RecentAnswer, QueryError>, RpcError> {
        match self.0.queue.call(context.deadline, Request::Recent(request), None).await? {
            Reply::RecentQuery { response, .. } => Ok(response),
            Reply::Client { .. } | _ => Err(RpcError::Shutdown),
        }
    }
}

#[derive(Debug)]
pub(crate) struct Link(Arc<Queue>);

#[derive(Debug)]
struct Queue {
    calls: mpsc::Sender<Queued>,
    window: Arc<Semaphore>,
    open: Arc<Mutex<Open>>,
    /// Ends the task, even while it writes to a node that does not read.
    _is_used: oneshot::Sender<()>,
}

#[derive(Debug)]
struct Queued {
    request: Request,
    deadline: Instant,
    caller: Caller,
}

#[derive(Debug)]
struct Caller {
    answer: oneshot::Sender<Reply>,
    _window: Option<OwnedSemaphorePermit>,
}

#[derive(Debug)]
enum Request {
    Client(ClientServiceRequest),
    Recent(RecentQuery),
}

impl Queue {
    /// Waits until a large command may be sent, for half of its time. If commands were sent just
    /// before their deadlines, the node would work only for callers that are gone.
    async fn enter(&self, bytes: usize, deadline: Instant) -> Option<OwnedSemaphorePermit> {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX).min(WINDOW_BYTES);
        let patience = deadline.saturating_duration_since(Instant::now()) / 2;
        timeout(patience, Arc::clone(&self.window).acquire_many_owned(bytes)).await.ok()?.ok()
    }

    async fn call(
        &self,
        deadline: Instant,
        request: Request,
        window: Option<OwnedSemaphorePermit>,
    ) -> Result<Reply, RpcError> {
        let (answer, answered) = oneshot::channel();
        let caller = Caller { answer, _window: window };
        if let Err(refused) = self.calls.try_send(Queued { request, deadline, caller }) {
            let sending = Box::pin(self.calls.send(refused.into_inner()));
            sending.await.map_err(|_closed| RpcError::Shutdown)?;
        }
        answered.await.map_err(|_closed| RpcError::Shutdown)
    }
}

#[derive(Debug, Default)]
struct Open {
    /// The callers of sent calls, by id. The node answers each call by its deadline.
    callers: BTreeMap<u64, Caller>,
    /// See [`NodeClient::is_at_work`].
    worked: Option<Instant>,
    /// The last probe. It is not sent if nobody has its answer.
    probe: Option<(Instant, oneshot::Receiver<Reply>)>,
}

/// Returns the connection, and the hello of the node; `None` if the node is silent for `limit`.
/// `cluster`: zero accepts any.
pub(crate) async fn connect(
    endpoint: &Endpoint,
    credentials: Option<&Credentials>,
    cluster: u128,
    limit: Duration,
) -> Option<Result<(NodeClient, Hello), ConnectError>> {
    let connected =
        timeout(limit, batch::connect(endpoint, credentials, cluster, limit)).await.ok()?;
    Some(
        connected.map(|(sender, receiver, theirs)| {
            (NodeClient::new(Link::start(sender, receiver)), theirs)
        }),
    )
}

impl Link {
    fn start(sender: batch::Sender<Call>, receiver: batch::Receiver<Reply>) -> Self {
        let ((calls, queue), (is_used, unused)) =
            (mpsc::channel(MAX_BATCH_ITEMS), oneshot::channel());
        let (open, window) = (Arc::default(), Arc::new(Semaphore::new(WINDOW_BYTES as usize)));
        let ended = Ended(Arc::clone(&open));
        tokio::spawn(async move {
            tokio::select! {
                biased;
                _ = receive(receiver, &ended.0) => {}
                _ = send(queue, sender, &ended.0) => {}
                _ = unused => {}
            }
        });
        Self(Arc::new(Queue { calls, window, open, _is_used: is_used }))
    }
}

/// Drops the channels of all callers when the task of a connection ends.
struct Ended(Arc<Mutex<Open>>);

impl Drop for Ended {
    fn drop(&mut self) {
        *lock(&self.0) = Open::default();
    }
}

impl Stub for Link {
    type Req = ClientServiceRequest;
    type Resp = ClientServiceResponse;

    async fn call(&self, context: Context, request: Self::Req) -> Result<Self::Resp, RpcError> {
        let queue = &self.0;
        let mut window = None;
        if let ClientServiceRequest::Submit { request } = &request
            && request.command.len() >= LARGE_BYTES
        {
            window = Box::pin(queue.enter(request.command.len(), context.deadline)).await;
            if window.is_none() {
                return Ok(ClientServiceResponse::Submit(Err(SubmitError::Busy)));
            }
        }
        match queue.call(context.deadline, Request::Client(request), window).await? {
            Reply::Client { response, .. } => Ok(response),
            // Like any other malformed answer, it ends the connection.
            Reply::RecentQuery { .. } | _ => Err(RpcError::Shutdown),
        }
    }
}

async fn send(
    mut queue: mpsc::Receiver<Queued>,
    mut sender: batch::Sender<Call>,
    open: &Mutex<Open>,
) -> io::Result<()> {
    let (mut queued, mut ids) = (Vec::new(), 0..);
    while queue.recv_many(&mut queued, MAX_BATCH_ITEMS).await > 0 {
        let latest = queued.iter().map(|queued| queued.deadline).max().unwrap_or_else(Instant::now);
        let calls = {
            let (now, mut open) = (Instant::now(), lock(open));
            let wanted = queued.drain(..).filter(|queued| !queued.caller.answer.is_closed());
            let call = |(Queued { request, deadline, caller }, id)| {
                open.callers.insert(id, caller);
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

async fn receive(mut receiver: batch::Receiver<Reply>, open: &Mutex<Open>) -> io::Result<()> {
    loop {
        let replies = receiver.receive().await?;
        let mut open = lock(open);
        if replies.iter().any(shows_work) {
            open.worked = Some(Instant::now());
        }
        for reply in replies {
            if let Reply::Client { id, .. } | Reply::RecentQuery { id, .. } = reply
                && let Some(caller) = open.callers.remove(&id)
            {
                drop(caller.answer.send(reply));
            }
        }
    }
}

fn shows_work(reply: &Reply) -> bool {
    use ClientServiceResponse::{Query, Status, Submit};
    let Reply::Client { response, .. } = reply else { return false };
    matches!(response, Submit(Ok(_)) | Query(Ok(_)))
        || matches!(response, Status(status) if status.is_leader())
}
