//! A connection with HTTP/2, by the library h2. All its calls run in its one task: a task for each call,
//! as hyper would start, costs a busy leader time. So a panic in a call ends its
//! connection.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::http::{Request, Response};
use bytes::Bytes;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use h2::server::{Builder, SendResponse};
use h2::{Error, Ping, PingPong, Reason, RecvStream, SendStream};
use hyper::body::Frame;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{sleep, timeout};

use super::turns::{InTurns, TURN_BYTES};

/// Most calls in progress. Clients wait with further ones.
const MAX_STREAMS: u32 = 1024;
/// Maximum size of a request's head, in bytes.
pub(super) const MAX_HEAD_BYTES: u32 = 32 * 1024;
/// A client may send this much before it is read.
const WINDOW_BYTES: u32 = 1 << 20;
/// h2 ends a connection whose unread frames cost more, at up to 256 each. A client may fill its window
/// with the shortest messages of gRPC, which have 5 bytes.
const FRAME_BUDGET: usize = WINDOW_BYTES as usize / 5 * 256;
/// Most calls that are cancelled before they begin. That takes two frames of at least 22 bytes, and a
/// turn can end with a whole buffer.
const MAX_CANCELLED: usize = 2 * TURN_BYTES / 22;
/// Most calls that h2 resets for a late frame or one call too many, in the whole life of a connection.
const MAX_RESETS: usize = 100_000;

/// Serves calls until the client is gone. After `stop`, it finishes those in progress. A client
/// gets a ping after `ping_interval`, and must answer within as much.
pub(super) async fn serve<
    F: Future<Output = Response<B>> + Unpin,
    B: HttpBody<Data = Bytes> + Unpin,
>(
    io: impl AsyncRead + AsyncWrite + Unpin,
    handler: impl Fn(Request<Body>) -> F,
    stop: impl Future<Output = ()>,
    ping_interval: Duration,
) -> Result<(), Error> {
    let read_bytes = AtomicUsize::new(0);
    let handshake = Builder::new()
        .max_concurrent_streams(MAX_STREAMS)
        .max_header_list_size(MAX_HEAD_BYTES)
        .initial_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .data_frame_budget(FRAME_BUDGET)
        .max_pending_accept_reset_streams(MAX_CANCELLED)
        .max_local_error_reset_streams(Some(MAX_RESETS))
        .handshake(InTurns(io, &read_bytes));
    let Ok(connection) = timeout(ping_interval, handshake).await else { return Ok(()) };
    let mut connection = connection?;
    let pings = connection.ping_pong().expect("only taken here");
    let (mut silence, mut stop) = (pin!(until_silent(pings, ping_interval)), pin!(stop.fuse()));
    let mut calls = FuturesUnordered::new();
    poll_fn(|context| {
        read_bytes.store(0, Ordering::Relaxed);
        if stop.poll_unpin(context).is_ready() {
            connection.graceful_shutdown();
        }
        if silence.as_mut().poll(context).is_ready() {
            return Poll::Ready(Ok(()));
        }
        loop {
            // The client has cancelled a call that fails, or the connection reports the error.
            while let Poll::Ready(Some(_)) = calls.poll_next_unpin(context) {}
            let Some(call) = ready!(connection.poll_accept(context)) else {
                return Poll::Ready(Ok(()));
            };
            let (request, sender) = call?;
            calls.push(answer(handler(request.map(|body| Body::new(Received(body)))), sender));
        }
    })
    .await
}

async fn until_silent(mut pings: PingPong, ping_interval: Duration) {
    loop {
        sleep(ping_interval).await;
        if !matches!(timeout(ping_interval, pings.ping(Ping::opaque())).await, Ok(Ok(_))) {
            return;
        }
    }
}

/// Sends an answer. A call that its client cancels is dropped.
async fn answer<B: HttpBody<Data = Bytes> + Unpin>(
    mut handling: impl Future<Output = Response<B>> + Unpin,
    mut sender: SendResponse<Bytes>,
) -> Result<(), Error> {
    let (mut stream, mut body) = poll_fn(|context| {
        let Poll::Ready(response) = handling.poll_unpin(context) else {
            return sender.poll_reset(context).map(|reason| Err(Error::from(reason?)));
        };
        let (head, body) = response.into_parts();
        let stream = sender.send_response(Response::from_parts(head, ()), body.is_end_stream());
        Poll::Ready(stream.map(|stream| (stream, body)))
    })
    .await?;
    if body.is_end_stream() {
        return Ok(());
    }
    let mut is_first = true;
    loop {
        let data = poll_fn(|context| match Pin::new(&mut body).poll_frame(context) {
            Poll::Pending => stream.poll_reset(context).map(|reason| Err(reason?.into())),
            Poll::Ready(None) => Poll::Ready(stream.send_data(Bytes::new(), true).map(|()| None)),
            Poll::Ready(Some(Err(_))) => {
                stream.send_reset(Reason::INTERNAL_ERROR);
                Poll::Ready(Ok(None))
            }
            Poll::Ready(Some(Ok(frame))) => Poll::Ready(match frame.into_data() {
                Ok(data) => Ok(Some(data)),
                Err(last) => {
                    stream.send_trailers(last.into_trailers().unwrap_or_default()).map(|()| None)
                }
            }),
        });
        let Some(data) = data.await? else { return Ok(()) };
        if !std::mem::take(&mut is_first) {
            room(&mut stream).await?;
        }
        stream.send_data(data, false)?;
    }
}

/// Waits until the client takes more than was sent. The library would buffer without a limit.
async fn room(stream: &mut SendStream<Bytes>) -> Result<(), Error> {
    stream.reserve_capacity(1);
    while stream.capacity() == 0 {
        poll_fn(|context| stream.poll_capacity(context)).await.ok_or(Reason::CANCEL)??;
    }
    Ok(())
}

/// The body of a request.
struct Received(RecvStream);

impl HttpBody for Received {
    type Data = Bytes;
    type Error = Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Error>>> {
        Poll::Ready(ready!(self.0.poll_data(context)).map(|data| {
            let data = data?;
            self.0.flow_control().release_capacity(data.len())?;
            Ok(Frame::data(data))
        }))
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};
    use std::sync::Arc;

    use axum::body::to_bytes;
    use futures_util::future::BoxFuture;
    use futures_util::stream;
    use h2::client::{ResponseFuture, SendRequest};
    use tokio::io::{AsyncReadExt, duplex};
    use tokio::sync::{Notify, mpsc};
    use tokio::task::JoinHandle;
    use tokio::time::Instant;

    use super::*;

    type Handling = BoxFuture<'static, Response<Body>>;

    async fn connect(
        handler: impl Fn(Request<Body>) -> Handling + Send + Sync + 'static,
        stop: impl Future<Output = ()> + Send + 'static,
    ) -> (SendRequest<Bytes>, JoinHandle<Result<(), Error>>) {
        let (near, far) = duplex(4096);
        let server = tokio::spawn(serve(far, handler, stop, Duration::from_mins(1)));
        let (client, connection) = h2::client::handshake(near).await.unwrap();
        tokio::spawn(connection);
        (client, server)
    }

    fn call(client: &mut SendRequest<Bytes>, body: Bytes) -> (ResponseFuture, SendStream<Bytes>) {
        let request = Request::post("http://node/").body(()).unwrap();
        let (response, mut stream) = client.send_request(request, false).unwrap();
        stream.send_data(body, true).unwrap();
        (response, stream)
    }

    async fn whole(response: ResponseFuture) -> Bytes {
        to_bytes(Body::new(Received(response.await.unwrap().into_body())), usize::MAX)
            .await
            .unwrap()
    }

    fn echo(request: Request<Body>) -> Handling {
        ready(Response::new(request.into_body())).boxed()
    }

    #[tokio::test]
    async fn calls_larger_than_the_windows_pass_side_by_side() {
        let (mut client, _server) = connect(echo, pending()).await;
        let bodies = [0, 1, 3 << 20, 5].map(|bytes| Bytes::from(vec![7; bytes]));
        let calls = bodies.clone().map(|body| whole(call(&mut client, body).0));
        assert!(futures_util::future::join_all(calls).await == bodies);
    }

    fn frame(kind: u8, flags: u8, stream: u32, body: &[u8]) -> Vec<u8> {
        let length = u32::try_from(body.len()).unwrap().to_be_bytes();
        [&length[1..], &[kind, flags], &stream.to_be_bytes(), body].concat()
    }

    /// `POST http /`, from the static table of HPACK.
    fn head(stream: u32) -> Vec<u8> {
        frame(1, 4, stream, &[0x83, 0x86, 0x84])
    }

    /// Found with etcd's Go client: 3,000 leases lost their connection.
    #[tokio::test]
    async fn client_that_renews_or_cancels_a_lot_keeps_its_connection() {
        let renewals =
            [head(1), frame(0, 0, 1, &[0; 5]).repeat(WINDOW_BYTES as usize / 5)].concat();
        let cancel = |stream| [head(stream), frame(3, 0, stream, &[0, 0, 0, 8])].concat();
        let cancellations = (0..20_000).flat_map(|call| cancel(2 * call + 1)).collect();
        for (burst, calls) in [(renewals, 1), (cancellations, 20_000)] {
            let start = [
                &b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..],
                &frame(4, 0, 0, &[]),
                &frame(4, 1, 0, &[]),
            ]
            .concat();
            let bytes = [start, burst, head(2 * calls + 1)].concat();
            let (seen, all_seen) = (AtomicUsize::new(0), Notify::new());
            let handler = |request: Request<Body>| {
                if seen.fetch_add(1, Ordering::Relaxed) == calls as usize {
                    all_seen.notify_one();
                }
                Box::pin(async move {
                    let _unread = request;
                    pending::<Response<Body>>().await
                })
            };
            let (_near, far) = duplex(1);
            let io = tokio::io::join(bytes.as_slice().chain(far), tokio::io::sink());
            tokio::select! {
                end = serve(io, handler, pending(), Duration::from_mins(1)) => panic!("{end:?}"),
                () = all_seen.notified() => {}
            }
        }
    }

    #[tokio::test]
    async fn answer_waits_for_its_reader() {
        let made = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&made);
        let endless = move |_| {
            let counter = Arc::clone(&counter);
            let pieces = stream::repeat_with(move || {
                assert!(counter.fetch_add(1000, Ordering::Relaxed) < 100 << 20);
                Ok::<_, !>(vec![0; 1000])
            });
            ready(Response::new(Body::from_stream(pieces))).boxed()
        };
        let (mut client, _server) = connect(endless, pending()).await;
        let mut body = Received(call(&mut client, Bytes::new()).0.await.unwrap().into_body());
        let mut read = 0;
        while read < 1 << 20 {
            assert!(made.load(Ordering::Relaxed) < read + 100_000);
            let frame = poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await;
            read += frame.unwrap().unwrap().into_data().unwrap().len();
        }
    }

    #[tokio::test]
    async fn cancelled_call_is_dropped_before_and_during_its_answer() {
        for has_begun in [false, true] {
            let (started, mut calls) = mpsc::channel(1);
            let handler = move |_| {
                let (alive, dropped) = mpsc::channel::<()>(1);
                started.try_send(dropped).unwrap();
                let never = async move {
                    let _alive = alive;
                    pending::<Result<Bytes, !>>().await
                };
                if has_begun {
                    ready(Response::new(Body::from_stream(never.into_stream()))).boxed()
                } else {
                    never.map(|_| Response::default()).boxed()
                }
            };
            let (mut client, server) = connect(handler, pending()).await;
            let (_response, mut stream) = call(&mut client, Bytes::new());
            let mut dropped = calls.recv().await.unwrap();
            stream.send_reset(Reason::CANCEL);
            assert_eq!(dropped.recv().await, None);
            assert!(!server.is_finished());
        }
    }

    #[tokio::test]
    async fn call_in_progress_is_finished_after_the_stop() {
        let begun = Arc::new(Notify::new());
        let stop = Arc::clone(&begun).notified_owned();
        let handler = move |request| {
            begun.notify_one();
            echo(request)
        };
        let (mut client, server) = connect(handler, stop).await;
        let body = Bytes::from(vec![7; 3 << 20]);
        assert!(whole(call(&mut client, body.clone()).0).await == body);
        server.await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn client_that_answers_no_ping_is_closed() {
        let ((near, far), began) = (duplex(4096), Instant::now());
        let _frozen = h2::client::handshake(near).await.unwrap();
        serve(far, echo, pending(), Duration::from_millis(20)).await.unwrap();
        assert!(began.elapsed() >= Duration::from_millis(40));
    }
}
