//! Messages in frames, without the copies that tarpc's transport makes.
//!
//! A large field of a received message is a slice of its frame, and one of a sent message is written from
//! its own buffer. serde has no way to hand a buffer to a field, or back, so the thread holds it meanwhile.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::fmt;
use std::io::{self, IoSlice};
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures_util::{Sink, Stream, StreamExt};
use postcard::ser_flavors::Flavor;
use serde::de::{Deserializer, Error, Visitor};
use serde::{Serialize, Serializer};
use tarpc::tokio_util::codec::{FramedRead, LengthDelimitedCodec};
use tokio::io::AsyncWrite;

use super::codec::{MAX_FRAME_BYTES, framing};
use super::io::Io;

/// A shorter field is copied, so that it keeps no buffer of the connection alive.
const SHARED_BYTES: usize = 32 << 10;
/// With this many unsent bytes, the next message waits.
const FULL_BYTES: usize = 64 << 10;
/// Most pieces in one write.
const MAX_PIECES: usize = 8;

thread_local! {
    /// The frame that is being decoded.
    static FRAME: RefCell<Bytes> = const { RefCell::new(Bytes::new()) };
    /// The field that is being encoded.
    static LENT: Cell<Option<Bytes>> = const { Cell::new(None) };
}

/// Runs `decode`, in which [`shared`] takes slices of this frame.
pub(crate) fn sharing<T>(frame: BytesMut, decode: impl FnOnce(&[u8]) -> T) -> T {
    if frame.len() < SHARED_BYTES {
        return decode(&frame);
    }
    let frame = frame.freeze();
    FRAME.set(frame.clone());
    let decoded = decode(&frame);
    FRAME.take();
    decoded
}

/// Decodes bytes, and does not copy them if they are most of their frame. For
/// `#[serde(deserialize_with = "shared")]`.
///
/// # Errors
/// The field has no bytes.
pub fn shared<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Bytes, D::Error> {
    deserializer.deserialize_bytes(Field)
}

struct Field;

impl<'de> Visitor<'de> for Field {
    type Value = Bytes;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("bytes")
    }

    fn visit_bytes<E: Error>(self, field: &[u8]) -> Result<Bytes, E> {
        let slice = |frame: &Bytes| {
            let is_inside = frame.as_ptr_range().contains(&field.as_ptr());
            (is_inside && field.len() > frame.len() / 2).then(|| frame.slice_ref(field))
        };
        let slice = (field.len() >= SHARED_BYTES).then(|| FRAME.with_borrow(slice)).flatten();
        Ok(slice.unwrap_or_else(|| Bytes::copy_from_slice(field)))
    }

    /// As in JSON.
    fn visit_seq<A: serde::de::SeqAccess<'de>>(self, bytes: A) -> Result<Bytes, A::Error> {
        serde::Deserialize::deserialize(serde::de::value::SeqAccessDeserializer::new(bytes))
    }

    fn visit_str<E: Error>(self, field: &str) -> Result<Bytes, E> {
        self.visit_bytes(field.as_bytes())
    }
}

/// Encodes bytes, which a connection need not copy. For `#[serde(serialize_with = "lent")]`.
///
/// # Errors
/// Those of the serializer.
pub fn lent<S: Serializer>(field: &Bytes, serializer: S) -> Result<S::Ok, S::Error> {
    if field.len() < SHARED_BYTES {
        return serializer.serialize_bytes(field);
    }
    LENT.set(Some(field.clone()));
    let encoded = serializer.serialize_bytes(field);
    LENT.take();
    encoded
}

/// Encoded frames: the pieces, and then the tail.
#[derive(Debug, Default)]
struct Unsent {
    pieces: VecDeque<Bytes>,
    tail: BytesMut,
}

/// A message on its way into a tail.
struct Encoding<'a> {
    tail: &'a mut BytesMut,
    /// The first field that it has lent, and its place in the tail.
    lent: Option<(usize, Bytes)>,
}

impl Flavor for Encoding<'_> {
    type Output = Option<(usize, Bytes)>;
    type PushError = !;
    type FinalizeError = !;

    fn try_push(&mut self, byte: u8) -> Result<(), !> {
        self.try_extend(&[byte])
    }

    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), !> {
        if bytes.len() >= SHARED_BYTES
            && self.lent.is_none()
            && let Some(field) =
                LENT.take().filter(|field| field.as_ptr_range() == bytes.as_ptr_range())
        {
            self.lent = Some((self.tail.len(), field));
        } else {
            // With room for the rest of the message, so that a large field does not double the buffer.
            self.tail.reserve(bytes.len() + 64);
            self.tail.extend_from_slice(bytes);
        }
        Ok(())
    }

    fn finalize(self) -> Result<Self::Output, !> {
        Ok(self.lent)
    }
}

impl Unsent {
    /// After an error, nothing was added.
    fn push(&mut self, message: &impl Serialize, max_bytes: usize) -> io::Result<()> {
        let start = self.tail.len();
        self.tail.put_u32(0);
        let encoding = Encoding { tail: &mut self.tail, lent: None };
        let encoded = postcard::serialize_with_flavor(message, encoding).map_err(io::Error::other);
        encoded
            .and_then(|lent| self.end_frame(start, lent, max_bytes))
            .inspect_err(|_| self.tail.truncate(start))
    }

    fn end_frame(
        &mut self,
        start: usize,
        lent: Option<(usize, Bytes)>,
        max_bytes: usize,
    ) -> io::Result<()> {
        let lent_bytes = lent.as_ref().map_or(0, |(_, field)| field.len());
        let bytes = self.tail.len() - start - size_of::<u32>() + lent_bytes;
        let Some(length) = u32::try_from(bytes).ok().filter(|_| bytes <= max_bytes) else {
            let reason = format!("{bytes} bytes do not fit into a frame of {max_bytes}");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, reason));
        };
        self.tail[start..][..size_of::<u32>()].copy_from_slice(&length.to_be_bytes());
        if let Some((place, field)) = lent {
            self.pieces.extend([self.tail.split_to(place).freeze(), field]);
        }
        if bytes > MAX_FRAME_BYTES {
            // Otherwise the connection would keep this much memory for its next messages.
            self.pieces.push_back(std::mem::take(&mut self.tail).freeze());
        }
        Ok(())
    }

    fn parts(&self) -> impl Iterator<Item = &[u8]> {
        self.pieces.iter().map(|piece| &piece[..]).chain([&self.tail[..]])
    }

    fn len(&self) -> usize {
        self.parts().map(<[u8]>::len).sum()
    }

    fn advance(&mut self, mut bytes: usize) {
        while let Some(sent) = self.pieces.pop_front_if(|piece| piece.len() <= bytes) {
            bytes -= sent.len();
        }
        match self.pieces.front_mut() {
            Some(piece) => piece.advance(bytes),
            None => self.tail.advance(bytes),
        }
    }

    fn poll_write(&mut self, io: &mut Io, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.len() > 0 {
            let (mut slices, mut count) = ([IoSlice::new(&[]); MAX_PIECES], 0);
            for (slice, part) in slices.iter_mut().zip(self.parts()) {
                (*slice, count) = (IoSlice::new(part), count + 1);
            }
            let io = Pin::new(&mut *io);
            let written = match &slices[..count] {
                [only] => io.poll_write(context, only),
                several => io.poll_write_vectored(context, several),
            };
            match ready!(written)? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                bytes => self.advance(bytes),
            }
        }
        Poll::Ready(Ok(()))
    }
}

/// A transport for tarpc. It receives `In` and sends `Out`.
#[derive(Debug)]
pub struct Frames<In, Out> {
    received: FramedRead<Io, LengthDelimitedCodec>,
    decode: fn(&[u8]) -> io::Result<In>,
    unsent: Unsent,
    sends: PhantomData<fn(Out)>,
}

impl<In, Out> Frames<In, Out> {
    pub(super) fn new(io: Io, max_bytes: usize, decode: fn(&[u8]) -> io::Result<In>) -> Self {
        let received = framing().max_frame_length(max_bytes).new_read(io);
        Self { received, decode, unsent: Unsent::default(), sends: PhantomData }
    }
}

impl<In, Out> Stream for Frames<In, Out> {
    type Item = io::Result<In>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let frame = ready!(self.received.poll_next_unpin(context));
        if frame.iter().flatten().any(|frame| frame.len() > MAX_FRAME_BYTES) {
            // The buffer shares its memory with the frame, and would keep all of it for the next ones.
            let buffer = self.received.read_buffer_mut();
            *buffer = BytesMut::from(&buffer[..]);
        }
        Poll::Ready(frame.map(|frame| sharing(frame?, self.decode)))
    }
}

impl<In, Out: Serialize> Sink<Out> for Frames<In, Out> {
    type Error = io::Error;

    fn poll_ready(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.unsent.len() < FULL_BYTES { Poll::Ready(Ok(())) } else { self.poll_flush(context) }
    }

    fn start_send(mut self: Pin<&mut Self>, message: Out) -> io::Result<()> {
        let max_bytes = self.received.decoder().max_frame_length();
        self.unsent.push(&message, max_bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { received, unsent, .. } = self.get_mut();
        ready!(unsent.poll_write(received.get_mut(), context))?;
        Pin::new(received.get_mut()).poll_flush(context)
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.as_mut().poll_flush(context))?;
        Pin::new(self.received.get_mut()).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::SinkExt;
    use tokio::net::UnixStream;

    use super::*;

    #[derive(Clone, Debug, PartialEq, Serialize, serde::Deserialize)]
    struct Message(
        #[serde(serialize_with = "lent", deserialize_with = "shared")] Bytes,
        #[serde(serialize_with = "lent")] Bytes,
    );

    fn message(sizes: [usize; 2]) -> Message {
        let [first, second] = sizes.map(|bytes| (0..251).cycle().take(bytes).collect());
        Message(first, second)
    }

    fn decode(bytes: &[u8]) -> io::Result<Message> {
        postcard::from_bytes(bytes).map_err(io::Error::other)
    }

    #[test]
    fn only_a_field_that_is_most_of_a_large_frame_shares_it() {
        for (sizes, is_shared) in
            [([40_000, 9], true), ([40_000, 50_000], false), ([9_000, 9], false)]
        {
            let message = message(sizes);
            let mut frame = BytesMut::from(&postcard::to_vec(&message).unwrap()[..]);
            let place = frame.as_ptr_range();
            // Kept, so that no copy can get its address.
            let _buffer = frame.split_off(frame.len());
            let received = sharing(frame, decode).unwrap();
            assert_eq!((place.contains(&received.0.as_ptr()), received), (is_shared, message));
            assert!(FRAME.with_borrow(Bytes::is_empty));
        }
    }

    #[test]
    fn large_field_is_not_copied_and_its_frame_has_the_usual_bytes() {
        for (sizes, is_lent) in [([40_000, 9], true), ([40_000, 50_000], true), ([9_000, 9], false)]
        {
            let (message, mut unsent) = (message(sizes), Unsent::default());
            unsent.push(&message, MAX_FRAME_BYTES).unwrap();
            assert_eq!(unsent.parts().any(|part| part.as_ptr() == message.0.as_ptr()), is_lent);
            let usual = postcard::to_vec(&message).unwrap();
            let length = u32::try_from(usual.len()).unwrap().to_be_bytes();
            assert!(unsent.parts().flatten().eq(length.iter().chain(&usual)));
            assert!(LENT.take().is_none());
        }
    }

    /// The socket takes only a part of the large ones at a time.
    #[tokio::test]
    async fn messages_arrive_whole_and_in_order() {
        let (near, far) = UnixStream::pair().unwrap();
        let [mut near, far] =
            [near, far].map(|it| Frames::new(Io::Unix(it), MAX_FRAME_BYTES, decode));
        let sizes = [0, 9, 40_000, 700_000];
        let messages = sizes.into_iter().flat_map(|first| sizes.map(|it| message([first, it])));
        let messages: Vec<_> = messages.collect();
        let sending = async {
            for message in &messages {
                near.feed(message.clone()).await.unwrap();
            }
            near.close().await.unwrap();
        };
        let receiving = far.map(Result::unwrap).collect::<Vec<_>>();
        assert!(tokio::join!(sending, receiving).1 == messages);
    }

    #[test]
    fn message_beyond_a_frame_is_not_sent() {
        let mut unsent = Unsent { tail: "before".into(), ..Unsent::default() };
        unsent
            .push(&Message(vec![0; MAX_FRAME_BYTES].into(), Bytes::new()), MAX_FRAME_BYTES)
            .unwrap_err();
        assert!(unsent.parts().eq([b"before"]));
    }
}
