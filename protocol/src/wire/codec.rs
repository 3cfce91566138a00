//! Encodes messages with postcard, in frames of bounded size.

use std::fmt::Display;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use futures_util::future::poll_immediate;
use futures_util::stream::{FuturesUnordered, StreamExt};
use postcard::{DecodeError, DeserializerError, UnexpectedEnd};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tarpc::server::{BaseChannel, Channel, Serve};
use tarpc::tokio_serde::{Deserializer, Serializer};
use tarpc::tokio_util::codec::{LengthDelimitedCodec, length_delimited};
use tarpc::{ClientMessage, RequestName, Response, ServerError};

use super::frames::Frames;
use super::io::Io;

/// Longest frame in bytes, without its length prefix. Only a state machine [gets longer ones](super::Service::max_frame_bytes).
pub const MAX_FRAME_BYTES: usize = 8 * 1024 * 1024;
/// Longest deadline of a request. Later deadlines are cut to this: tarpc panics if a deadline
/// overflows the clock.
pub const MAX_DEADLINE: Duration = Duration::from_hours(1);
/// Maximum number of open requests per connection. Further requests are answered with an error.
pub const MAX_REQUESTS_PER_CONNECTION: usize = 4096;

/// Encodes with postcard. Decoding never panics.
#[derive(Clone, Copy, Debug, Default)]
pub struct Codec;

/// The bytes are not a message of this protocol.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed message: {0}")]
pub struct MalformedMessage(String);

pub(crate) fn malformed(what: impl Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, MalformedMessage(what.to_string()))
}

/// Says why postcard cannot decode some bytes. Its own texts are only the names of variants, such as `Pop`.
pub fn why_undecodable(error: &DeserializerError<UnexpectedEnd, !>) -> &'static str {
    let is_cut_off = matches!(error, DeserializerError::Decode(DecodeError::Pop(_)));
    if is_cut_off { "its bytes end too early" } else { "its bytes have an invalid value" }
}

/// Allocates once: a buffer that grows would copy a large batch twice.
pub(crate) fn encode(item: &impl Serialize) -> io::Result<Bytes> {
    let bytes = postcard::serialized_size(item).map_err(io::Error::other)?;
    let encoded = postcard::serialize_with_flavor(item, Vec::with_capacity(bytes));
    encoded.map(Bytes::from).map_err(io::Error::other)
}

/// Ignores bytes after the message: they are fields of a newer release.
pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    // tarpc adds the peer's deadline to the clock while decoding, and panics if that overflows.
    match catch_unwind(AssertUnwindSafe(|| postcard::from_bytes(bytes))) {
        Ok(decoded) => decoded.map_err(|error| malformed(why_undecodable(&error))),
        Err(_panic) => Err(malformed("deadline out of range")),
    }
}

/// Decodes a field at the very end of a message, or returns the default if an older release has not
/// sent it. For `#[serde(deserialize_with = "or_default")]`.
///
/// # Errors
/// None; serde requires the type.
pub fn or_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: serde::Deserializer<'de>,
    T: Deserialize<'de> + Default,
{
    Ok(T::deserialize(deserializer).unwrap_or_default())
}

/// A value that travels as JSON inside a message. That is for the types of the HTTP API, whose optional fields postcard cannot encode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Json<T>(pub T);

impl<T: Serialize> Serialize for Json<T> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let text = serde_json::to_string(&self.0).map_err(serde::ser::Error::custom)?;
        serializer.serialize_str(&text)
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Json<T> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        struct JsonText(String);

        let JsonText(text) = JsonText::deserialize(deserializer)?;
        serde_json::from_str(&text).map(Self).map_err(serde::de::Error::custom)
    }
}

/// A call, or `None` if this release cannot decode it.
struct IfKnown<T>(Option<T>);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for IfKnown<T> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self(T::deserialize(deserializer).ok()))
    }
}

impl<T: RequestName> RequestName for IfKnown<T> {
    fn name(&self) -> &str {
        self.0.as_ref().map_or("unknown", T::name)
    }
}

impl<T: Serialize> Serializer<T> for Codec {
    type Error = io::Error;

    fn serialize(self: Pin<&mut Self>, item: &T) -> io::Result<Bytes> {
        encode(item)
    }
}

/// Returns true if the deadline of a request overflows the clock. The deadline is the first field.
/// [`decode`] would also reject the request, but after a panic message in the log.
fn has_overflowing_deadline(bytes: &[u8]) -> bool {
    const REQUEST: u8 = 0;
    matches!(
        postcard::take_from_bytes::<(u8, u64)>(bytes),
        Ok(((REQUEST, secs), _)) if Instant::now().checked_add(Duration::from_secs(secs)).is_none()
    )
}

impl<T: DeserializeOwned> Deserializer<ClientMessage<T>> for Codec {
    type Error = io::Error;

    fn deserialize(self: Pin<&mut Self>, bytes: &BytesMut) -> io::Result<ClientMessage<T>> {
        decode_request(bytes)
    }
}

fn decode_request<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<ClientMessage<T>> {
    if has_overflowing_deadline(bytes) {
        return Err(malformed("deadline out of range"));
    }
    let mut message = decode(bytes)?;
    if let ClientMessage::Request(request) = &mut message {
        let latest = Instant::now() + MAX_DEADLINE;
        request.context.deadline = request.context.deadline.min(latest);
    }
    Ok(message)
}

impl<T: DeserializeOwned> Deserializer<Response<T>> for Codec {
    type Error = io::Error;

    fn deserialize(self: Pin<&mut Self>, bytes: &BytesMut) -> io::Result<Response<T>> {
        decode(bytes)
    }
}

/// A tarpc transport over a connection, for client or server.
pub type Transport<Item, SinkItem> = tarpc::serde_transport::Transport<Io, Item, SinkItem, Codec>;

/// Returns the client's transport for a connection after the hellos.
pub fn client_transport<Req, Resp>(io: Io) -> Transport<Response<Resp>, ClientMessage<Req>>
where
    Req: Serialize,
    Resp: DeserializeOwned,
{
    tarpc::serde_transport::new(framing().new_framed(io), Codec)
}

pub(crate) fn framing() -> length_delimited::Builder {
    let mut builder = LengthDelimitedCodec::builder();
    builder.max_frame_length(MAX_FRAME_BYTES);
    builder
}

/// Returns true if the peer closed the connection or its process died. Returns false after a frame
/// that was rejected.
pub fn closed_by_peer(end: &io::Result<()>) -> bool {
    let Err(error) = end else { return true };
    let mut cause: Option<&(dyn std::error::Error + 'static)> = Some(error);
    while let Some(error) = cause {
        // tarpc shares an error between waiting calls as an `Arc`.
        let shared = error.downcast_ref::<Arc<io::Error>>().map(Arc::as_ref);
        if let Some(error) = shared.or_else(|| error.downcast_ref()) {
            if closes(error.kind()) {
                return true;
            }
            // `source` of an `io::Error` skips the error that it wraps.
            cause = error.get_ref().map(|inner| inner as &(dyn std::error::Error + 'static));
        } else {
            cause = error.source();
        }
    }
    false
}

fn closes(kind: io::ErrorKind) -> bool {
    matches!(
        kind,
        io::ErrorKind::ConnectionReset
            | io::ErrorKind::ConnectionAborted
            | io::ErrorKind::BrokenPipe
            | io::ErrorKind::UnexpectedEof
    )
}

/// Serves one connection after the hellos, until it closes.
///
/// Handlers start in the order of the requests: each is polled once before the next request is
/// read. So messages that handlers enqueue before their first `await` keep the caller's order. A
/// handler is dropped when the caller cancels, the deadline passes, or the connection closes. It
/// must hold no state of its own.
///
/// # Errors
/// A malformed or oversized frame, or an I/O error. An orderly close is no error.
pub async fn serve_connection<Req, Resp, S>(io: Io, serve: S) -> io::Result<()>
where
    Req: DeserializeOwned + RequestName,
    Resp: Serialize,
    S: Serve<Req = Req, Resp = Resp> + Clone,
{
    serve_frames(io, MAX_FRAME_BYTES, serve).await
}

/// Like [`serve_connection`], with another limit for the frames.
pub(crate) async fn serve_frames<Req, Resp, S>(
    io: Io,
    max_frame_bytes: usize,
    serve: S,
) -> io::Result<()>
where
    Req: DeserializeOwned + RequestName,
    Resp: Serialize,
    S: Serve<Req = Req, Resp = Resp> + Clone,
{
    let serve = tarpc::server::serve(move |context, IfKnown(request)| async move {
        let Some(request) = request else {
            let detail =
                "unknown or malformed call, not executed; the caller may be a newer release";
            // The only kind that arrives unchanged: tarpc writes it signed, and reads it unsigned.
            return Err(ServerError::new(io::ErrorKind::NotFound, detail.to_owned()));
        };
        serve.serve(context, request).await
    });
    let transport =
        Frames::<_, Response<Resp>>::new(io, max_frame_bytes, decode_request::<IfKnown<Req>>);
    let channel = BaseChannel::with_defaults(transport);
    let mut requests =
        Box::pin(channel.max_concurrent_requests(MAX_REQUESTS_PER_CONNECTION).requests());
    let mut handlers = FuturesUnordered::new();
    loop {
        tokio::select! {
            biased;
            Some(()) = handlers.next(), if !handlers.is_empty() => {}
            request = requests.next() => match request {
                Some(Ok(request)) => {
                    let mut handler = Box::pin(request.execute(serve.clone()));
                    if poll_immediate(&mut handler).await.is_none() {
                        handlers.push(handler);
                    }
                }
                Some(Err(error)) => return Err(io::Error::other(error)),
                None => return Ok(()),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::SinkExt;
    use tarpc::ChannelError;

    use super::*;

    /// Encodes `ClientMessage<u8>::Request` with a deadline in seconds from now.
    fn request_due_in(secs: u64) -> BytesMut {
        let trace = ([0_u8; 16], 0_u64, 1_u8);
        let context = ((secs, 0_u32), trace);
        let message = postcard::to_vec(&(0_u8, context, 1_u64, 7_u8)).unwrap();
        BytesMut::from(&message[..])
    }

    #[test]
    fn message_that_cannot_be_decoded_is_explained_in_words() {
        let error = |bytes: &[u8]| decode::<(bool, u64)>(bytes).unwrap_err().to_string();
        assert_eq!(error(&[1, 0x80]), "malformed message: its bytes end too early");
        assert_eq!(error(&[7, 0]), "malformed message: its bytes have an invalid value");
    }

    #[test]
    fn excessive_deadline_never_panics() {
        for secs in [0, 1, 10_u64.pow(10), u64::MAX / 2, u64::MAX] {
            match decode_request::<u8>(&request_due_in(secs)) {
                Ok(ClientMessage::Request(request)) => {
                    assert!(request.context.deadline <= Instant::now() + MAX_DEADLINE);
                    assert_eq!((request.id, request.message), (1, 7));
                }
                Ok(other) => panic!("not a request: {other:?}"),
                Err(error) => assert!(secs > u64::MAX / 4, "{secs}: {error}"),
            }
        }
    }

    #[test]
    fn truncated_message_is_rejected() {
        let whole = request_due_in(10);
        for length in 0..whole.len() {
            assert!(decode_request::<u8>(&whole[..length]).is_err(), "cut at {length}");
        }
    }

    #[tokio::test]
    async fn older_server_works_with_newer_calls_and_fields() {
        #[derive(Deserialize)]
        enum Older {
            Greet(u8),
        }
        impl RequestName for Older {
            fn name(&self) -> &'static str {
                "greet"
            }
        }
        #[derive(Serialize)]
        enum Newer {
            Greet(Greeting),
            Wave,
        }
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        struct Greeting(u8, #[serde(deserialize_with = "or_default")] u64);

        let (ours, theirs) = tokio::net::UnixStream::pair().unwrap();
        let echo = tarpc::server::serve(|_, Older::Greet(number)| async move { Ok(number) });
        tokio::spawn(serve_connection(Io::Unix(theirs), echo));
        let mut client = client_transport(Io::Unix(ours));
        for (id, message, expected) in [
            (1, Newer::Wave, Err(io::ErrorKind::NotFound)),
            (2, Newer::Greet(Greeting(7, 9)), Ok(Greeting(7, 0))),
        ] {
            let request = tarpc::Request { context: tarpc::context::current(), id, message };
            client.send(ClientMessage::Request(request)).await.unwrap();
            let answer: Response<Greeting> = client.next().await.unwrap().unwrap();
            assert_eq!(answer.message.map_err(|error| error.kind), expected);
        }
        assert_eq!(decode::<Greeting>(&[7, 9]).unwrap(), Greeting(7, 9));
    }

    #[test]
    fn closed_connection_differs_from_bad_frame() {
        let nested = |kind: io::ErrorKind| io::Error::other(io::Error::from(kind));
        let by_tarpc =
            |kind: io::ErrorKind| io::Error::other(ChannelError::Read(Arc::new(nested(kind))));
        assert!(closed_by_peer(&Ok(())));
        for (kind, closes) in [
            (io::ErrorKind::ConnectionReset, true),
            (io::ErrorKind::BrokenPipe, true),
            (io::ErrorKind::InvalidData, false),
        ] {
            assert_eq!(closed_by_peer(&Err(nested(kind))), closes, "{kind}");
            assert_eq!(closed_by_peer(&Err(by_tarpc(kind))), closes, "{kind}");
        }
    }

    #[test]
    fn huge_element_count_allocates_no_memory() {
        let claims_2_pow_60_elements =
            BytesMut::from(&[0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x10][..]);
        assert!(decode::<Vec<u64>>(&claims_2_pow_60_elements).is_err());
    }
}
