//! gRPC, by tonic. Messages pass it as bytes, so that its code is compiled once for all calls.

use std::future::{Ready, ready};

use axum::body::Body;
use axum::http::Request;
use axum::response::Response;
use bytes::{Buf, BufMut, Bytes};
use futures_util::future::{BoxFuture, MapOk};
use futures_util::{StreamExt, TryFutureExt};
use hyper::body::Incoming;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::server::{Grpc, StreamingService, UnaryService};
use tonic::{Status, Streaming};

use super::caller::{Caller, Handler, Messages, StreamHandler, UnaryHandler};

/// Most messages are small, and each call allocates two buffers.
const BUFFER_BYTES: usize = 512;
/// Messages of a stream are sent together, up to this size.
const CHUNK_BYTES: usize = 32 << 10;

pub(super) async fn serve(
    caller: Caller,
    handler: Handler,
    request: Request<Incoming>,
) -> Response {
    let mut grpc = Grpc::new(Unchanged).max_decoding_message_size(caller.max_request_bytes());
    let response = match handler {
        Handler::Unary(handler) => grpc.unary(Unary(caller, handler), request).await,
        Handler::Stream(handler) => {
            Box::pin(grpc.streaming(Stream(caller, handler), request)).await
        }
    };
    response.map(Body::new)
}

struct Unary(Caller, UnaryHandler);

impl UnaryService<Bytes> for Unary {
    type Response = Bytes;
    type Future =
        MapOk<BoxFuture<'static, Result<Bytes, Status>>, fn(Bytes) -> tonic::Response<Bytes>>;

    fn call(&mut self, request: tonic::Request<Bytes>) -> Self::Future {
        self.1(self.0.clone(), request.into_inner()).map_ok(tonic::Response::new)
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
