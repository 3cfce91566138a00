//! RPC messages on a connection after the handshake.

use std::pin::Pin;

use bytes::BytesMut;
use protocol::wire::Codec;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tarpc::tokio_serde::Deserializer;
use tarpc::{ClientMessage, Response};

/// Splits the bytes into frames with a length prefix. The last frame may be incomplete.
pub(super) fn frames(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (length, rest) = bytes.split_first_chunk::<4>()?;
        let length = usize::try_from(u32::from_be_bytes(*length)).unwrap().min(rest.len());
        let (frame, rest) = rest.split_at(length);
        bytes = rest;
        Some(frame)
    })
}

/// Adds the length prefixes; the inverse of [`frames`].
pub(super) fn framed(frames: &[Vec<u8>]) -> Vec<u8> {
    let framed = |frame: &Vec<u8>| [&length_of(frame)[..], frame].concat();
    frames.iter().flat_map(framed).collect()
}

fn length_of(frame: &[u8]) -> [u8; 4] {
    u32::try_from(frame.len()).unwrap().to_be_bytes()
}

/// Decodes a frame as the server does.
pub(super) fn request<T: Serialize + DeserializeOwned>(frame: &[u8]) -> Option<ClientMessage<T>> {
    let bytes = BytesMut::from(frame);
    let message: ClientMessage<T> = Pin::new(&mut Codec).deserialize(&bytes).ok()?;
    if let ClientMessage::Request(request) = &message {
        check_round_trip(&request.message);
    }
    Some(message)
}

/// Decodes a frame as the client does.
pub(super) fn answer<T: Serialize + DeserializeOwned>(frame: &[u8]) -> Option<(u64, T)> {
    let bytes = BytesMut::from(frame);
    let answer: Response<T> = Pin::new(&mut Codec).deserialize(&bytes).ok()?;
    let message = answer.message.ok()?;
    check_round_trip(&message);
    Some((answer.request_id, message))
}

/// Whether the frame is a request.
pub(super) fn is_request<T: Serialize + DeserializeOwned>(frame: &[u8]) -> bool {
    request::<T>(frame).is_some()
}

/// Whether the frame is an answer.
pub(super) fn is_answer<T: Serialize + DeserializeOwned>(frame: &[u8]) -> bool {
    answer::<T>(frame).is_some()
}

/// Checks that a decoded message survives encoding and decoding.
fn check_round_trip<T: Serialize + DeserializeOwned>(message: &T) {
    let bytes = postcard::to_vec(message).unwrap();
    let (again, rest) = postcard::take_from_bytes::<T>(&bytes).unwrap();
    assert!(rest.is_empty());
    assert_eq!(postcard::to_vec(&again).unwrap(), bytes);
}

/// Encodes a request with this id and a deadline in 10 seconds.
pub(super) fn request_frame<T: Serialize>(id: u64, message: &T) -> Vec<u8> {
    const REQUEST: u8 = 0;
    let due_in = (10_u64, 0_u32);
    let trace = ([0_u8; 16], 0_u64, 1_u8);
    postcard::to_vec(&(REQUEST, (due_in, trace), id, message)).unwrap()
}

/// Encodes an answer.
pub(super) fn answer_frame<T: Serialize>(id: u64, message: &T) -> Vec<u8> {
    let message: Result<&T, ()> = Ok(message);
    postcard::to_vec(&(id, message)).unwrap()
}
