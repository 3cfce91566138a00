//! Reads request bodies with limits on size and time, and builds response bodies.

use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody, to_bytes};
use axum::extract::State;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::BytesMut;
use futures_util::StreamExt;
use protocol::kv::command::MAX_REQUEST_BYTES;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::api::Api;
use super::headers::{INDEX, RESULT};
use super::problem::{Kind, Problem};
use crate::pipeline::backlog::Backlog;

/// Maximum size of a command in JSON, in bytes. JSON rarely more than doubles the size.
pub(super) const MAX_JSON_BYTES: usize = 2 * MAX_REQUEST_BYTES;
/// Longest wait for a complete body.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// Longer documents count towards the memory limit. The result of a write is shorter, and therefore
/// never refused.
const LONG_DOCUMENT_BYTES: u64 = 16 * 1024;

/// Reads the body, up to `limit_bytes`. A body with a larger `Content-Length` is not read.
pub(super) async fn read(body: Body, limit_bytes: usize) -> Result<Bytes, Problem> {
    read_within(BODY_TIMEOUT, body, limit_bytes).await
}

async fn read_within(limit: Duration, body: Body, limit_bytes: usize) -> Result<Bytes, Problem> {
    if body.size_hint().lower() > limit_bytes as u64 {
        return Err(too_large(limit_bytes));
    }
    match tokio::time::timeout(limit, gather(body, limit_bytes)).await {
        Ok(body) => body,
        Err(_elapsed) => {
            let detail = format!("the body did not arrive within {} ms", limit.as_millis());
            Err(Problem::new(Kind::BodyTimeout, detail))
        }
    }
}

async fn gather(body: Body, limit_bytes: usize) -> Result<Bytes, Problem> {
    let broken = |error| Problem::bad_request(format!("the body is incomplete: {error}"));
    let mut pieces = body.into_data_stream();
    let Some(first) = pieces.next().await.transpose().map_err(broken)? else {
        return Ok(Bytes::new());
    };
    let mut whole = BytesMut::from(first);
    while let Some(piece) = pieces.next().await.transpose().map_err(broken)? {
        if whole.len() + piece.len() > limit_bytes {
            return Err(too_large(limit_bytes));
        }
        whole.extend_from_slice(&piece);
    }
    if whole.len() > limit_bytes { Err(too_large(limit_bytes)) } else { Ok(whole.freeze()) }
}

/// Parses a body. Editors on Windows begin a file with a byte order mark (RFC 8259 §8.1).
pub(in crate::api) fn parse_json<T: DeserializeOwned>(body: &[u8]) -> serde_json::Result<T> {
    if let [0xff, 0xfe, ..] | [0xfe, 0xff, ..] = body {
        return Err(serde::de::Error::custom("it is UTF-16; send it as UTF-8"));
    }
    serde_json::from_slice(body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body))
}

fn too_large(limit_bytes: usize) -> Problem {
    Problem::new(Kind::TooLarge, format!("the body is larger than {limit_bytes} bytes"))
}

/// Returns an answer of the state machine, with a log index.
pub(super) fn raw(index: u64, bytes: Bytes) -> Response {
    let mut response = bytes.into_response();
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(INDEX, index.into());
    response
}

/// Returns a JSON document, with a log index.
pub(super) fn json(index: u64, document: &Value) -> Response {
    let mut response = format!("{document}\n").into_response();
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(INDEX, index.into());
    response
}

/// Counts a long document towards the memory limit until it is sent. The answer of the state
/// machine is counted already, but JSON can be six times as long.
pub(super) async fn hold_document(State(api): State<Api>, response: Response) -> Response {
    if response.body().size_hint().lower() < LONG_DOCUMENT_BYTES {
        return response;
    }
    let (head, body) = response.into_parts();
    let total_bytes = &api.shared().reports.backlog_bytes;
    let document = to_bytes(body, usize::MAX).await.ok();
    match document.and_then(|document| Backlog::hold_in_total(total_bytes, document)) {
        Some(document) => Response::from_parts(head, document.into()),
        None => {
            Problem::new(Kind::Busy, "too many answers wait to be read; try again").into_response()
        }
    }
}

/// Returns an empty response with a log index. `is_kept`: the result of the command is still known.
pub(super) fn no_content(index: u64, is_kept: bool) -> Response {
    let mut response = StatusCode::NO_CONTENT.into_response();
    response.headers_mut().insert(INDEX, index.into());
    if !is_kept {
        response.headers_mut().insert(RESULT, HeaderValue::from_static("not-kept"));
    }
    response
}

#[cfg(test)]
mod tests {
    use futures_util::stream;

    use super::*;

    #[tokio::test]
    async fn unfinished_body_times_out() {
        let first_piece = stream::iter([Ok::<_, std::io::Error>(Bytes::from_static(b"PUT"))]);
        let body = Body::from_stream(first_piece.chain(stream::pending()));
        let given_up = read_within(Duration::from_millis(1), body, 9).await.unwrap_err();
        assert_eq!(given_up.detail(), "the body did not arrive within 1 ms");
    }

    #[tokio::test]
    async fn body_over_the_limit_is_refused() {
        let of = |pieces: &[&'static str]| {
            let pieces: Vec<_> = pieces.iter().map(|piece| Ok::<_, String>(*piece)).collect();
            Body::from_stream(stream::iter(pieces))
        };
        for (pieces, expected) in [
            (&[][..], Some("")),
            (&["abc", "", "d"], Some("abcd")),
            (&["abc", "de"], None),
            (&["abcde"], None),
        ] {
            let whole = read(of(pieces), 4).await.ok();
            assert_eq!(whole.as_deref(), expected.map(str::as_bytes), "{pieces:?}");
        }
    }
}
