//! One connection to a node. All calls that wait travel as one [batch](protocol::client::batch).
//!
//! A call costs a place in a queue and a channel for its answer. It has no timer here: the caller
//! must stop waiting at its deadline. A dropped call that was sent continues at the node.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use protocol::client::batch::{self, Call, MAX_BATCH_ITEMS, Reply};
use protocol::client::{ClientServiceClient, ClientServiceRequest, ClientServiceResponse};
use protocol::wire::{
    self, ConnectError, Credentials, Endpoint, Hello, HelloError, HelloRefusal, Service,
};
use tarpc::client::stub::Stub;
use tarpc::client::{Channel, RpcError};
use tarpc::context::Context;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{timeout, timeout_at};

use crate::session::lock;

/// The calls of a node.
pub(crate) type NodeClient = ClientServiceClient<Link>;

/// Clones share the connection. It closes with the last one.
#[derive(Clone, Debug)]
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
    request: ClientServiceRequest,
    deadline: Instant,
    answer: oneshot::Sender<ClientServiceResponse>,
}

/// The callers of sent calls, by id. The node answers each call by its deadline.
type Waiting = Mutex<BTreeMap<u64, oneshot::Sender<ClientServiceResponse>>>;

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
        Ok((sender, receiver, theirs)) => Ok((Link::start(sender, receiver).into(), theirs)),
        Err(ConnectError::Hello {
            source: HelloError::RefusedByPeer { refusal: HelloRefusal::Version, .. },
            ..
        }) => {
            let hello = Hello::new(Service::Client, cluster, 0, 0);
            let single = wire::connect(endpoint, credentials, hello, limit, tarpc::client::new);
            let single = timeout(limit, single).await.ok()?;
            single.map(|old| (Link::Single(old.client).into(), old.theirs))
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
        let (answer, answered) = oneshot::channel();
        let queued = Queued { request, deadline: context.deadline, answer };
        queue.calls.send(queued).await.map_err(|_closed| RpcError::Shutdown)?;
        answered.await.map_err(|_closed| RpcError::Shutdown)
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
                Call::Client { id, timeout_ms: timeout_ms.try_into().unwrap_or(u32::MAX), request }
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
            if let Reply::Client { id, response } = reply
                && let Some(answer) = waiting.remove(&id)
            {
                drop(answer.send(response));
            }
        }
    }
}
