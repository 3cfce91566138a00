//! Version 3 of the client protocol: many calls of many callers in one message, with an answer for
//! each.
//!
//! After the hellos, each frame is a batch: [`Call`]s to the node, [`Reply`]s from it, one after the
//! other without a count. The node sends all replies that are ready together, whichever batches
//! their calls came in. So a slow call delays no other.
//!
//! A batch is no transaction. Each call has the rights, limits and errors that it has alone, and
//! calls can take effect in any order. If the connection ends, the outcome of each call without a
//! reply is unknown.

use std::io;
use std::marker::PhantomData;
use std::time::{Duration, Instant};

use futures_util::stream::{self, StreamExt, TryStreamExt};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tarpc::server::Serve;
use tarpc::tokio_util::codec::{FramedRead, LengthDelimitedCodec};
use tokio::io::{AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::sync::mpsc;

use super::recent::{RecentAnswer, RecentQuery};
use super::{ClientServiceRequest, ClientServiceResponse, QueryError};
use crate::wire::{
    self, ConnectError, Credentials, Endpoint, Hello, Io, MAX_DEADLINE, MAX_FRAME_BYTES,
    MAX_REQUESTS_PER_CONNECTION, Service,
};

/// A client whose lowest version of [`Service::Client`] is at least this sends batches.
pub const VERSION: u8 = 3;
/// The highest version of a node. A client of 0.1.22 sends no [`Call::RecentQuery`] to a node with a lower one.
pub const RECENT_VERSION: u8 = 4;
/// Maximum number of calls or replies in a batch.
pub const MAX_BATCH_ITEMS: usize = 1024;
/// When a batch has this many bytes, the next item starts a new one.
const FULL_BATCH_BYTES: usize = 1024 * 1024;
const LENGTH_BYTES: usize = 4;

/// A call in a batch. Later versions add their calls as variants, never as fields. Items have no
/// length, so a call that the hello of the node has not announced ends the connection.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Call {
    /// A call of [`ClientService`](super::ClientService).
    Client {
        /// Chosen by the client. The reply repeats it.
        id: u64,
        /// Time to answer, from the start of the call at the node.
        timeout_ms: u32,
        /// The call and its arguments.
        request: ClientServiceRequest,
    },
    /// A read that the node may answer from its own copy.
    RecentQuery {
        /// As above.
        id: u64,
        /// As above.
        timeout_ms: u32,
        /// The read.
        request: RecentQuery,
    },
}

impl Call {
    /// Returns the time to answer, at most [`MAX_DEADLINE`].
    pub fn timeout(&self) -> Duration {
        let (Self::Client { timeout_ms, .. } | Self::RecentQuery { timeout_ms, .. }) = *self;
        Duration::from_millis(timeout_ms.into()).min(MAX_DEADLINE)
    }
}

/// Answer to a [`Call`] of the same kind.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
#[allow(clippy::large_enum_variant, reason = "the large one is the common one")]
pub enum Reply {
    /// To [`Call::Client`].
    Client {
        /// From the call.
        id: u64,
        /// The result.
        response: ClientServiceResponse,
    },
    /// To [`Call::RecentQuery`].
    RecentQuery {
        /// From the call.
        id: u64,
        /// The result.
        response: Result<RecentAnswer, QueryError>,
    },
}

/// The sending half of a connection.
#[derive(Debug)]
pub struct Sender<T> {
    writer: WriteHalf<Io>,
    /// Size of the last item. The next ones are probably similar.
    item_bytes: usize,
    items: PhantomData<T>,
}

impl<T: Serialize> Sender<T> {
    /// Sends the items in as few batches as the limits allow. Receive meanwhile: a node stops
    /// reading while [`MAX_REQUESTS_PER_CONNECTION`] calls are open.
    ///
    /// # Errors
    /// The connection failed, or an item does not fit into a frame. Some items may have been sent.
    /// Close the connection then, and also after dropping this future.
    pub async fn send(&mut self, items: Vec<T>) -> io::Result<()> {
        let mut items = items.into_iter();
        while items.len() > 0 {
            let mut frame = Vec::with_capacity(LENGTH_BYTES + self.expected_bytes(items.len()));
            frame.resize(LENGTH_BYTES, 0);
            for item in items.by_ref().take(MAX_BATCH_ITEMS) {
                let before = frame.len();
                postcard::to_extend(&item, &mut frame).map_err(io::Error::other)?;
                self.item_bytes = frame.len() - before;
                if frame.len() >= FULL_BATCH_BYTES {
                    break;
                }
            }
            let bytes = frame.len() - LENGTH_BYTES;
            let Some(length) = u32::try_from(bytes).ok().filter(|_| bytes <= MAX_FRAME_BYTES)
            else {
                let reason = format!("{bytes} bytes do not fit into a frame of {MAX_FRAME_BYTES}");
                return Err(io::Error::new(io::ErrorKind::InvalidInput, reason));
            };
            frame[..LENGTH_BYTES].copy_from_slice(&length.to_be_bytes());
            self.writer.write_all(&frame).await?;
        }
        self.writer.flush().await
    }

    fn expected_bytes(&self, items: usize) -> usize {
        (self.item_bytes + 8).saturating_mul(items).min(FULL_BATCH_BYTES)
    }
}

/// The receiving half of a connection.
#[derive(Debug)]
pub struct Receiver<T>(FramedRead<ReadHalf<Io>, LengthDelimitedCodec>, PhantomData<T>);

impl<T: DeserializeOwned> Receiver<T> {
    /// Waits for the next batch. Dropping this future loses nothing.
    ///
    /// # Errors
    /// The connection has ended, or the batch is malformed or too long.
    pub async fn receive(&mut self) -> io::Result<Vec<T>> {
        let frame = self.0.next().await.ok_or(io::ErrorKind::UnexpectedEof)??;
        wire::sharing(frame, Self::decode)
    }

    fn decode(mut rest: &[u8]) -> io::Result<Vec<T>> {
        let mut items = Vec::new();
        while !rest.is_empty() {
            if items.len() == MAX_BATCH_ITEMS {
                return Err(wire::malformed(format!(
                    "more than {MAX_BATCH_ITEMS} items in a batch"
                )));
            }
            let (item, after) = postcard::take_from_bytes(rest)
                .map_err(|error| wire::malformed(wire::why_undecodable(&error)))?;
            items.push(item);
            rest = after;
        }
        Ok(items)
    }
}

/// Divides a connection after the hellos. It closes when both halves are dropped.
pub fn split<S, R>(io: Io) -> (Sender<S>, Receiver<R>) {
    let (reader, writer) = tokio::io::split(io);
    let sender = Sender { writer, item_bytes: 0, items: PhantomData };
    (sender, Receiver(wire::framing().new_read(reader), PhantomData))
}

/// Connects like [`connect`](super::connect). Also returns the hello of the node.
///
/// # Errors
/// The node cannot be reached or rejects the connection; a node without batches with
/// [`HelloRefusal::Version`](wire::HelloRefusal::Version).
pub async fn connect(
    endpoint: &Endpoint,
    credentials: Option<&Credentials>,
    cluster: u128,
    limit: Duration,
) -> Result<(Sender<Call>, Receiver<Reply>, Hello), ConnectError> {
    let hello =
        Hello { versions: (VERSION, VERSION), ..Hello::new(Service::Client, cluster, 0, 0) };
    let (io, theirs) = wire::open(endpoint, credentials, hello, limit).await?;
    let (calls, replies) = split(io);
    Ok((calls, replies, theirs))
}

/// Serves one connection of [`VERSION`] after the hellos. Handlers must keep their deadlines themselves. They
/// continue while the client does not read, and are dropped with the connection.
///
/// # Errors
/// Why the connection ended; see [`wire::closed_by_peer`]. No call of a malformed batch is executed.
pub async fn serve<S>(io: Io, service: S) -> io::Result<()>
where
    S: Serve<Req = ClientServiceRequest, Resp = ClientServiceResponse> + Clone,
{
    let (mut sender, receiver) = split::<Reply, Call>(io);
    let batches = stream::try_unfold(receiver, |mut receiver| async move {
        let calls = receiver.receive().await?.into_iter().map(io::Result::Ok);
        io::Result::Ok(Some((stream::iter(calls), receiver)))
    });
    let (done, mut ready) = mpsc::channel(MAX_BATCH_ITEMS);
    let mut context = tarpc::context::current();
    let execute = move |call: Call| {
        let (service, done) = (service.clone(), done.clone());
        context.deadline = Instant::now() + call.timeout();
        async move {
            let Call::Client { id, request, .. } = call else {
                return Err(io::ErrorKind::Unsupported.into());
            };
            let response = service.serve(context, request).await.map_err(io::Error::other)?;
            done.send(Reply::Client { id, response }).await.map_err(io::Error::other)
        }
    };
    let reply = async {
        let mut replies = Vec::new();
        while ready.recv_many(&mut replies, MAX_BATCH_ITEMS).await > 0 {
            sender.send(std::mem::take(&mut replies)).await?;
        }
        Ok(())
    };
    tokio::select! {
        biased;
        end = batches.try_flatten().try_for_each_concurrent(MAX_REQUESTS_PER_CONNECTION, execute) => end,
        end = reply => end,
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::pin::pin;

    use bytes::Bytes;
    use futures_util::future::poll_immediate;
    use tokio::net::UnixStream;

    use super::*;

    fn pair() -> (Io, Io) {
        let (a, b) = UnixStream::pair().unwrap();
        (Io::Unix(a), Io::Unix(b))
    }

    fn call() -> Call {
        Call::Client { id: 0, timeout_ms: 1, request: ClientServiceRequest::Status {} }
    }

    #[tokio::test]
    async fn items_are_divided_by_number_and_size() {
        let (a, b) = pair();
        let (mut sender, mut receiver) = (split::<Bytes, ()>(a).0, split::<(), Bytes>(b).1);
        let sizes = [&[1; MAX_BATCH_ITEMS + 1][..], &[FULL_BATCH_BYTES, MAX_FRAME_BYTES]].concat();
        let items = sizes.into_iter().map(|bytes| vec![7; bytes].into()).collect();
        let (sent, ()) = tokio::join!(sender.send(items), async {
            assert_eq!(receiver.receive().await.unwrap().len(), MAX_BATCH_ITEMS);
            assert_eq!(receiver.receive().await.unwrap().len(), 2);
        });
        assert!(sent.unwrap_err().to_string().contains("do not fit into a frame"));
    }

    #[tokio::test]
    async fn no_call_of_a_malformed_batch_is_executed() {
        let call = postcard::to_vec(&call()).unwrap();
        for frame in [call.repeat(MAX_BATCH_ITEMS + 1), [&call[..], &[99]].concat()] {
            let (mut client, io) = pair();
            client.write_u32(frame.len().try_into().unwrap()).await.unwrap();
            client.write_all(&frame).await.unwrap();
            let end = serve(io, tarpc::server::serve(|_, _| async { panic!("executed") })).await;
            assert!(end.unwrap_err().to_string().starts_with("malformed message"));
        }
    }

    #[tokio::test]
    async fn open_calls_of_a_connection_are_limited() {
        let ((client, io), started) = (pair(), Cell::new(0));
        let (mut sender, _replies) = split::<Call, Reply>(client);
        sender.send((0..=MAX_REQUESTS_PER_CONNECTION).map(|_| call()).collect()).await.unwrap();
        let hang = |_, _| {
            started.set(started.get() + 1);
            std::future::pending()
        };
        let mut serving = pin!(serve(io, tarpc::server::serve(hang)));
        while started.get() < MAX_REQUESTS_PER_CONNECTION {
            tokio::task::yield_now().await;
            assert!(poll_immediate(&mut serving).await.is_none());
        }
        assert_eq!(started.get(), MAX_REQUESTS_PER_CONNECTION);
    }
}
