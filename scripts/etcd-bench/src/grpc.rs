//! A gRPC client directly on HTTP/2. It is small, because it shares the cores with the nodes.

use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use h2::RecvStream;
use h2::client::SendRequest;
use http::uri::{Authority, PathAndQuery, Scheme};
use http::{HeaderMap, HeaderValue, Request, Uri, header};
use prost::Message;
use raft_client::bench::{BenchError, Kind};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::gathered::Gathered;

/// Before each message: a flag for compression, and the size.
const PREFIX_BYTES: usize = 5;
/// So large that flow control does not slow a server down.
const WINDOW_BYTES: u32 = 16 * 1024 * 1024;

/// A connection to one node. Its clones share it.
#[derive(Clone)]
pub struct Connection {
    sender: SendRequest<Bytes>,
    authority: Authority,
    limit: Duration,
}

impl Connection {
    /// Connects to `host:port`. `limit` is the time for this, and for each call.
    pub async fn open(address: &str, limit: Duration) -> Result<Self, BenchError> {
        let authority = address.parse().map_err(broken::<http::uri::InvalidUri>)?;
        let stream = within(limit, async { TcpStream::connect(address).await.map_err(broken) });
        let stream = stream.await?;
        stream.set_nodelay(true).map_err(broken)?;
        let mut builder = h2::client::Builder::new();
        builder.initial_window_size(WINDOW_BYTES).initial_connection_window_size(WINDOW_BYTES);
        let (sender, connection) = builder.handshake(Gathered(stream)).await.map_err(broken)?;
        // The calls report its error.
        tokio::spawn(connection);
        Ok(Self { sender, authority, limit })
    }

    /// Sends one request, and returns its answer.
    pub async fn call<A: Message + Default>(
        &self,
        path: &'static str,
        request: &impl Message,
    ) -> Result<A, BenchError> {
        within(self.limit, async {
            let mut answers = self.send(path, std::slice::from_ref(request), true).await?;
            let answer = answers.next().await?;
            answers.end().await?;
            Ok(answer)
        })
        .await
    }

    /// Begins a call with these requests. Unless `last`, the server must expect more of them.
    pub async fn send(
        &self,
        path: &'static str,
        requests: &[impl Message],
        last: bool,
    ) -> Result<Answers, BenchError> {
        let uri = Uri::builder().scheme(Scheme::HTTP).authority(self.authority.clone());
        let uri = uri.path_and_query(PathAndQuery::from_static(path)).build().map_err(broken)?;
        let head = Request::post(uri)
            .header(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"))
            .header(header::TE, HeaderValue::from_static("trailers"));
        let head = head.body(()).map_err(broken)?;
        let mut sender = self.sender.clone().ready().await.map_err(broken)?;
        let (response, mut stream) = sender.send_request(head, false).map_err(broken)?;
        stream.send_data(encode(requests)?, last).map_err(broken)?;
        let (head, body) = response.await.map_err(broken)?.into_parts();
        check_status(&head.headers)?;
        Ok(Answers { body, input: BytesMut::new() })
    }
}

/// The answers of one call.
pub struct Answers {
    body: RecvStream,
    input: BytesMut,
}

impl Answers {
    /// Waits for the next answer, without a time limit. The end of the call is an error.
    pub async fn next<A: Message + Default>(&mut self) -> Result<A, BenchError> {
        loop {
            if let Some(mut prefix) = self.input.get(1..PREFIX_BYTES) {
                let bytes = PREFIX_BYTES + prefix.get_u32() as usize;
                if self.input.len() >= bytes {
                    let message = self.input.split_to(bytes).freeze().slice(PREFIX_BYTES..);
                    return A::decode(message)
                        .map_err(|it| BenchError::new(Kind::WrongAnswer, &it));
                }
            }
            let Some(chunk) = self.body.data().await.transpose().map_err(broken)? else {
                self.end().await?;
                return Err(BenchError::new(Kind::WrongAnswer, &"a call ended without an answer"));
            };
            self.body.flow_control().release_capacity(chunk.len()).map_err(broken)?;
            self.input.extend_from_slice(&chunk);
        }
    }

    /// Waits for the status of the call.
    async fn end(&mut self) -> Result<(), BenchError> {
        while self.body.data().await.transpose().map_err(broken)?.is_some() {}
        self.body.trailers().await.map_err(broken)?.as_ref().map_or(Ok(()), check_status)
    }
}

/// Gives the work a time limit.
pub async fn within<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, BenchError>>,
) -> Result<T, BenchError> {
    timeout(limit, work).await.map_err(|error| BenchError::new(Kind::Timeout, &error))?
}

fn encode(messages: &[impl Message]) -> Result<Bytes, BenchError> {
    let mut output = Vec::new();
    for message in messages {
        let bytes = message.encoded_len();
        output.reserve(PREFIX_BYTES + bytes);
        output.put_u8(0);
        output.put_u32(u32::try_from(bytes).map_err(broken)?);
        message.encode(&mut output).map_err(broken)?;
    }
    Ok(output.into())
}

fn check_status(headers: &HeaderMap) -> Result<(), BenchError> {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let kind = match text("grpc-status") {
        None | Some("0") => return Ok(()),
        // Cancelled, deadline exceeded.
        Some("1" | "4") => Kind::Timeout,
        // Resource exhausted.
        Some("8") => Kind::Busy,
        // Invalid argument, failed precondition, unimplemented.
        Some("3" | "9" | "12") => Kind::Refused,
        Some(_) => Kind::Unknown,
    };
    Err(BenchError::new(kind, &text("grpc-message").unwrap_or("the server gave no reason")))
}

#[expect(clippy::needless_pass_by_value, reason = "it is given to map_err")]
fn broken<E: ToString>(error: E) -> BenchError {
    BenchError::new(Kind::Connection, &error)
}
