//! Messages in frames, without the copies that tarpc's transport makes.
//!
//! A message is encoded straight into the buffer of the connection. A large field of a received one
//! is a slice of its frame. serde has no way to hand the frame to a field, so the thread holds it meanwhile.

use std::cell::RefCell;
use std::fmt;
use std::io;
use std::marker::PhantomData;

use bytes::{BufMut, Bytes, BytesMut};
use postcard::ser_flavors::Size;
use serde::Serialize;
use serde::de::{Deserializer, Error, Visitor};
use tarpc::tokio_util::codec::{Decoder, Encoder, Framed, LengthDelimitedCodec};

use super::codec::{MAX_FRAME_BYTES, framing};
use super::io::Io;

/// A shorter field is copied, so that it keeps no buffer of the connection alive.
const SHARED_BYTES: usize = 32 << 10;

thread_local! {
    /// The frame that is being decoded.
    static FRAME: RefCell<Bytes> = const { RefCell::new(Bytes::new()) };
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
#[doc(hidden)]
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

/// Receives `In` and sends `Out`.
#[derive(Debug)]
pub struct Frames<In, Out> {
    lengths: LengthDelimitedCodec,
    decode: fn(&[u8]) -> io::Result<In>,
    sends: PhantomData<fn(Out)>,
}

/// Returns a transport for tarpc.
pub(super) fn transport<In, Out>(
    io: Io,
    decode: fn(&[u8]) -> io::Result<In>,
) -> Framed<Io, Frames<In, Out>> {
    Framed::new(io, Frames { lengths: framing().new_codec(), decode, sends: PhantomData })
}

impl<In, Out> Decoder for Frames<In, Out> {
    type Item = In;
    type Error = io::Error;

    fn decode(&mut self, received: &mut BytesMut) -> io::Result<Option<In>> {
        self.lengths.decode(received)?.map(|frame| sharing(frame, self.decode)).transpose()
    }
}

impl<In, Out: Serialize> Encoder<Out> for Frames<In, Out> {
    type Error = io::Error;

    fn encode(&mut self, message: Out, unsent: &mut BytesMut) -> io::Result<()> {
        let bytes: usize =
            postcard::serialize_with_flavor(&message, Size::default()).map_err(io::Error::other)?;
        let start = unsent.len();
        // tarpc encodes the time that is left, so the length can differ a little the second time.
        unsent.reserve(bytes.min(MAX_FRAME_BYTES) + 32);
        unsent.put_u32(0);
        postcard::to_io(&message, unsent.writer()).map_err(io::Error::other)?;
        let bytes = unsent.len() - start - size_of::<u32>();
        let Some(length) = u32::try_from(bytes).ok().filter(|_| bytes <= MAX_FRAME_BYTES) else {
            unsent.truncate(start);
            let reason = format!("{bytes} bytes do not fit into a frame of {MAX_FRAME_BYTES}");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, reason));
        };
        unsent[start..][..size_of::<u32>()].copy_from_slice(&length.to_be_bytes());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, Serialize, serde::Deserialize)]
    struct Message(#[serde(deserialize_with = "shared")] Bytes, Bytes);

    fn frames() -> Frames<Message, Message> {
        let decode = |bytes: &[u8]| postcard::from_bytes(bytes).map_err(io::Error::other);
        Frames { lengths: framing().new_codec(), decode, sends: PhantomData }
    }

    #[test]
    fn only_a_field_that_is_most_of_a_large_frame_shares_it() {
        for (sizes, is_shared) in
            [([40_000, 9], true), ([40_000, 50_000], false), ([9_000, 9], false)]
        {
            let message = || Message(vec![1; sizes[0]].into(), vec![2; sizes[1]].into());
            let mut buffer = BytesMut::new();
            frames().encode(message(), &mut buffer).unwrap();
            let frame = buffer.as_ptr_range();
            // Kept, so that no copy can get its address.
            let _buffer = buffer.split_off(buffer.len());
            let received = frames().decode(&mut buffer).unwrap().unwrap();
            assert_eq!((frame.contains(&received.0.as_ptr()), received), (is_shared, message()));
            assert!(FRAME.with_borrow(Bytes::is_empty));
        }
    }

    #[test]
    fn message_beyond_a_frame_is_not_sent() {
        let (message, mut unsent) = (vec![0; MAX_FRAME_BYTES].into(), BytesMut::from("before"));
        frames().encode(Message(message, Bytes::new()), &mut unsent).unwrap_err();
        assert_eq!(unsent, "before");
    }
}
