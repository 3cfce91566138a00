//! gRPC. tonic writes the errors, and serves the streams. Messages pass it as bytes, so that its code
//! is compiled once for all calls. A call with one message needs none of its buffers.

use std::future::{Ready, poll_fn, ready};
use std::mem::{replace, take};
use std::pin::Pin;
use std::task::{Context, Poll};

use axum::body::{Body, HttpBody};
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Request};
use axum::response::Response;
use bytes::{Buf, BufMut, Bytes};
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use hyper::body::Frame;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::server::{Grpc, StreamingService};
use tonic::{Status, Streaming};

use super::caller::{Caller, Handler, Messages, Reply, StreamHandler, invalid_request};

/// Most messages are small, and each stream allocates two buffers.
const BUFFER_BYTES: usize = 512;
/// Messages of a stream are sent together, up to this size.
const CHUNK_BYTES: usize = 32 << 10;
/// Before each message: whether it is compressed (1 byte), and its size (4 bytes).
const PREFIX_BYTES: usize = 5;

pub(super) fn serve(
    caller: Caller,
    handler: Handler,
    request: Request<Body>,
) -> BoxFuture<'static, Response> {
    match handler {
        Handler::Unary(handler) => {
            let body = request.into_body();
            Box::pin(async move {
                let answer = async {
                    let message = read_message(body, caller.max_request_bytes()).await?;
                    respond(caller.call(handler, message).await?)
                };
                answer.await.unwrap_or_else(Status::into_http)
            })
        }
        Handler::Stream(handler) => Box::pin(async move {
            let mut grpc =
                Grpc::new(Unchanged).max_decoding_message_size(caller.max_request_bytes());
            grpc.streaming(Stream(caller, handler), request).await.map(Body::new)
        }),
    }
}

/// Reads the only message of a call. Usually it is one frame, and is not copied.
async fn read_message(mut body: Body, max_bytes: usize) -> Result<Bytes, Status> {
    let (mut first, mut joined) = (Bytes::new(), Vec::new());
    while let Some(frame) = poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await {
        let frame = frame.map_err(|_gone| Status::cancelled("the request did not arrive"));
        let Some(data) = frame?.into_data().ok().filter(|data| !data.is_empty()) else { continue };
        if first.len() + joined.len() + data.len() > PREFIX_BYTES + max_bytes {
            return Err(Status::out_of_range(format!("the message exceeds {max_bytes} bytes")));
        }
        if first.is_empty() && joined.is_empty() {
            first = data;
        } else {
            joined.extend_from_slice(&take(&mut first));
            joined.extend_from_slice(&data);
        }
    }
    let mut message = if joined.is_empty() { first } else { joined.into() };
    match (message.try_get_u8(), message.try_get_u32()) {
        (Ok(0), Ok(bytes)) if bytes as usize == message.len() => Ok(message),
        (Ok(1), Ok(_)) => Err(Status::unimplemented("turn off the compression of gRPC")),
        _ => Err(invalid_request("this call needs exactly one message")),
    }
}

fn respond(reply: Reply) -> Result<Response, Status> {
    let (bytes, first, rest) = match reply {
        Reply::Whole(message) => (message.len() as u64, message, None),
        Reply::Long(bytes, rest) => (bytes, Bytes::new(), Some(rest)),
    };
    // The limit of gRPC's libraries, and of protobuf.
    let bytes = i32::try_from(bytes).map_err(|_too_large| {
        let advice = "more than gRPC's 2 GiB; read the range in pages, with a limit";
        Status::resource_exhausted(format!("the answer would have {bytes} bytes, {advice}"))
    })?;
    let first = Some([&[0][..], &bytes.to_be_bytes(), &first].concat().into());
    let mut response = Response::new(Body::new(Answer { first, rest, has_ended: false }));
    *response.headers_mut() = header(CONTENT_TYPE, "application/grpc");
    Ok(response)
}

fn header(name: HeaderName, value: &'static str) -> HeaderMap {
    let mut headers = HeaderMap::with_capacity(1);
    headers.insert(name, HeaderValue::from_static(value));
    headers
}

/// One message, and then its status.
struct Answer {
    first: Option<Bytes>,
    rest: Option<Messages<Bytes>>,
    has_ended: bool,
}

impl HttpBody for Answer {
    type Data = Bytes;
    type Error = !;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, !>>> {
        let Self { first, rest, has_ended } = &mut *self;
        let next = match (first.take(), rest) {
            (None, Some(rest)) if !*has_ended => std::task::ready!(rest.poll_next_unpin(context)),
            (first, _) => first.map(Ok),
        };
        let frame = match next {
            Some(Ok(data)) => Some(Frame::data(data)),
            _ if replace(has_ended, true) => None,
            Some(Err(status)) => {
                Some(Frame::trailers(status.into_http::<()>().into_parts().0.headers))
            }
            None => Some(Frame::trailers(header(Status::GRPC_STATUS, "0"))),
        };
        Poll::Ready(frame.map(Ok))
    }
}

struct Stream(Caller, StreamHandler);

impl StreamingService<Bytes> for Stream {
    type Response = Bytes;
    type ResponseStream = Messages<Bytes>;
    type Future = Ready<Result<tonic::Response<Messages<Bytes>>, Status>>;

    fn call(&mut self, request: tonic::Request<Streaming<Bytes>>) -> Self::Future {
        ready(Ok(tonic::Response::new(self.1(self.0.clone(), request.into_inner().boxed()))))
    }
}

struct Unchanged;

impl Codec for Unchanged {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Unchanged {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put_slice(&message);
        Ok(())
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(BUFFER_BYTES, CHUNK_BYTES)
    }
}

impl Decoder for Unchanged {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(BUFFER_BYTES, CHUNK_BYTES)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::{FutureExt, stream};
    use tonic::Code;

    use super::*;

    fn read(frames: &[&'static [u8]]) -> Result<Bytes, Code> {
        let frames: Vec<_> = frames.iter().map(|frame| Ok::<_, !>(*frame)).collect();
        let reading = read_message(Body::from_stream(stream::iter(frames)), 4);
        reading.now_or_never().unwrap().map_err(|status| status.code())
    }

    #[test]
    fn message_is_whole_wherever_its_frames_end() {
        let sent = b"\0\0\0\0\x04four";
        for first in 0..=sent.len() {
            for second in first..=sent.len() {
                let frames = [&sent[..first], &sent[first..second], &sent[second..]];
                assert_eq!(read(&frames), Ok("four".into()), "{first}, {second}");
            }
        }
        assert_eq!(read(&[&[0; 5]]), Ok(Bytes::new()));
    }

    #[test]
    fn anything_but_one_plain_message_is_refused() {
        assert_eq!(read(&[b"\0\0\0\0\x05five", b"!"]), Err(Code::OutOfRange));
        assert_eq!(read(&[b"\x01\0\0\0\x01z"]), Err(Code::Unimplemented));
        for sent in [&b""[..], b"\0\0", b"\0\0\0\0\x02a", b"\0\0\0\0\x01ab", b"\x02\0\0\0\0"] {
            assert_eq!(read(&[sent]), Err(Code::InvalidArgument), "{sent:?}");
        }
    }
}
