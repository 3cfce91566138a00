//! JSON over HTTP, as etcd's gateway serves it. In a stream, all requests are in the body, and each
//! answer is a line.

use std::convert::Infallible;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use protocol::etcd::Refusal;
use serde::de::IgnoredAny;
use serde_json::{Deserializer, Value, json};
use tokio::time::timeout;
use tonic::{Code, Status};

use super::caller::{Caller, Handler, invalid_request};

/// Longest wait for a complete body.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn read(body: Body, max_bytes: usize) -> Result<Bytes, Status> {
    let read = timeout(BODY_TIMEOUT, to_bytes(body, max_bytes)).await;
    let read = read.map_err(|_elapsed| invalid_request("the body did not arrive in time"))?;
    // After any other error, the client is gone.
    read.map_err(|_too_large| Status::invalid_argument(Refusal::TooLarge.text()))
}

pub(super) async fn serve(
    caller: Caller,
    handler: Handler,
    body: Bytes,
) -> Result<Response, Status> {
    let handler = match handler {
        Handler::Unary(handler) => return Ok(response(200, handler(caller, body).await?)),
        Handler::Stream(handler) => handler,
    };
    let mut answers = handler(caller, stream::iter(requests(&body)?).map(Ok).boxed());
    // Clients look at the status of HTTP, so it waits for the first answer.
    let first = answers.next().await;
    let status = if let Some(Err(status)) = &first { http_status(status.code()) } else { 200 };
    let lines = stream::iter(first).chain(answers).map(|answer| Ok::<_, Infallible>(line(answer)));
    Ok(response(status, Body::from_stream(lines)))
}

/// An empty body is one empty request.
fn requests(body: &Bytes) -> Result<Vec<Bytes>, Status> {
    let text = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    let (mut values, mut all) =
        (Deserializer::from_slice(text).into_iter::<IgnoredAny>(), Vec::new());
    let mut start = 0;
    while values.next().transpose().map_err(invalid_request)?.is_some() {
        all.push(body.slice_ref(&text[start..values.byte_offset()]));
        start = values.byte_offset();
    }
    all.resize(all.len().max(1), Bytes::new());
    Ok(all)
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
