//! JSON over HTTP, as etcd's gateway serves it. In a stream, the requests follow each other in the
//! body, and each answer is a line.

use std::time::Duration;

use axum::body::{Body, BodyDataStream, to_bytes};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use bytes::{Bytes, BytesMut};
use futures_util::{StreamExt, stream};
use protocol::etcd::Refusal;
use serde::de::IgnoredAny;
use serde_json::{Deserializer, Value, json};
use tokio::time::timeout;
use tonic::{Code, Status};

use super::caller::{Caller, Handler, Reply, invalid_request};

/// Longest wait for a complete body, or for the first request of a stream.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn read(body: Body, max_bytes: usize) -> Result<Bytes, Status> {
    let read = timeout(BODY_TIMEOUT, to_bytes(body, max_bytes)).await;
    // After any other error, the client is gone.
    read.map_err(|_elapsed| too_slow())?.map_err(|_too_large| too_large())
}

fn too_slow() -> Status {
    invalid_request("the body did not arrive in time")
}

fn too_large() -> Status {
    Status::invalid_argument(Refusal::TooLarge.text())
}

pub(super) async fn serve(
    caller: Caller,
    handler: Handler,
    body: Body,
) -> Result<Response, Status> {
    let max_bytes = caller.max_request_bytes();
    let handler = match handler {
        Handler::Unary(handler) => {
            return Ok(match caller.call(handler, read(body, max_bytes).await?).await? {
                Reply::Whole(answer) => response(200, answer),
                // After an error, the connection is closed in the middle of the body.
                Reply::Long(_, chunks) => response(200, Body::from_stream(chunks)),
            });
        }
        Handler::Stream(handler) => handler,
    };
    let mut requests =
        Requests { body: body.into_data_stream(), unread: BytesMut::new(), max_bytes };
    // An empty body is one empty request.
    let first = timeout(BODY_TIMEOUT, requests.next()).await.map_err(|_elapsed| too_slow())??;
    let later = stream::try_unfold(requests, |mut requests| async {
        Ok(requests.next().await?.map(|request| (request, requests)))
    });
    let requests = stream::iter([Ok(first.unwrap_or_default())]).chain(later);
    let mut answers = handler(caller, requests.boxed());
    // Clients look at the status of HTTP, so it waits for the first answer.
    let first = answers.next().await;
    let status = if let Some(Err(status)) = &first { http_status(status.code()) } else { 200 };
    let lines = stream::iter(first).chain(answers).map(|answer| Ok::<_, !>(line(answer)));
    Ok(response(status, Body::from_stream(lines)))
}

/// The requests of a stream.
struct Requests {
    body: BodyDataStream,
    unread: BytesMut,
    max_bytes: usize,
}

impl Requests {
    /// Returns `None` at the end of the body.
    async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        const BOM: &[u8] = "\u{feff}".as_bytes();
        loop {
            let text = self.unread.strip_prefix(BOM).unwrap_or(&self.unread);
            let mut values = Deserializer::from_slice(text).into_iter::<IgnoredAny>();
            let incomplete = match values.next() {
                Some(Ok(_)) => {
                    let bytes = self.unread.len() - text.len() + values.byte_offset();
                    return Ok(Some(self.unread.split_to(bytes).freeze()));
                }
                Some(Err(error)) if error.is_eof() || BOM.starts_with(text) => Some(error),
                Some(Err(error)) => return Err(invalid_request(error)),
                None => None,
            };
            if incomplete.is_none() {
                self.unread.clear();
            } else if self.unread.len() > self.max_bytes {
                return Err(too_large());
            }
            match self.body.next().await {
                Some(data) => self.unread.extend_from_slice(&data.map_err(invalid_request)?),
                None => return incomplete.map_or(Ok(None), |error| Err(invalid_request(error))),
            }
        }
    }
}

fn line(answer: Result<Bytes, Status>) -> Bytes {
    match answer {
        Ok(message) => [b"{\"result\":", &message[..], b"}\n"].concat().into(),
        Err(status) => {
            let (code, http_code) = (i32::from(status.code()), http_status(status.code()));
            let name =
                StatusCode::from_u16(http_code).ok().and_then(|code| code.canonical_reason());
            let error = json!({
                "grpc_code": code, "http_code": http_code, "message": status.message(), "http_status": name,
            });
            format!("{}\n", json!({ "error": error })).into()
        }
    }
}

pub(super) fn error(status: &Status) -> Response {
    let (text, code) = (status.message(), i32::from(status.code()));
    document(http_status(status.code()), &json!({ "error": text, "message": text, "code": code }))
}

pub(super) fn document(status: u16, document: &Value) -> Response {
    response(status, document.to_string())
}

fn response(status: u16, body: impl Into<Body>) -> Response {
    let status = StatusCode::from_u16(status).expect("the numbers of this file are valid");
    (status, [(CONTENT_TYPE, "application/json")], body.into()).into_response()
}

fn http_status(code: Code) -> u16 {
    match code {
        Code::Ok => 200,
        Code::InvalidArgument | Code::OutOfRange => 400,
        Code::Unauthenticated => 401,
        Code::PermissionDenied => 403,
        Code::NotFound => 404,
        Code::Cancelled => 408,
        Code::AlreadyExists | Code::Aborted => 409,
        Code::FailedPrecondition => 412,
        Code::ResourceExhausted => 429,
        Code::Unknown | Code::Internal | Code::DataLoss => 500,
        Code::Unimplemented => 501,
        Code::Unavailable => 503,
        Code::DeadlineExceeded => 504,
    }
}
