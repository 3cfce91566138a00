//! A [live query](crate::api::live) as server-sent events.

use std::time::{Duration, Instant};

use axum::Extension;
use axum::body::Body;
use axum::http::HeaderMap;
use axum::http::header::ACCEPT;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use protocol::tables::{Refusal, UNKNOWN_NAME};
use tokio::time::timeout;

use super::api::Api;
use super::place::Watches;
use super::problem::{Problem, query_problem, refused_by_machine};
use super::watch::{EVENT_STREAM, HEARTBEAT_INTERVAL, STREAM_HEADERS};
use crate::api::live::{Value, Watcher};

/// No write changes these refusals, so no stream begins.
const FINAL_REFUSALS: [&str; 2] = [UNKNOWN_NAME, "InvalidArguments"];

/// Whether the client asks for a stream.
pub(super) fn is_wanted(headers: &HeaderMap) -> bool {
    let lines = headers.get_all(ACCEPT).iter().filter_map(|it| it.to_str().ok());
    let mut kinds = lines.flat_map(|it| it.split(',')).filter_map(|it| it.split(';').next());
    kinds.any(|it| it.trim().eq_ignore_ascii_case(EVENT_STREAM))
}

/// `limit` is the time for the first answer.
pub(super) async fn stream(
    api: &Api,
    limit: Duration,
    name: &str,
    query: &Bytes,
) -> Result<Response, Problem> {
    api.server.check_request(query)?;
    let begun = Box::pin(api.live.watch(Instant::now() + limit, name, query)).await;
    let (first, watcher) = api.explain(begun.map_err(|error| query_problem(&error, true))).await?;
    let refusal = first.is_refused.then(|| Refusal::parse(&first.result)).flatten();
    if refusal.is_some_and(|it| FINAL_REFUSALS.contains(&&*it.error)) {
        return Err(problem(&first));
    }
    let server = api.server.clone();
    let events = stream::iter([event(&first)]).chain(stream::unfold(watcher, next_event));
    let events = events.take_until(async move { server.until_barred().await });
    let body = Body::from_stream(events.flat_map(stream::iter).map(Ok::<_, !>));
    Ok((STREAM_HEADERS, Extension(Watches), body).into_response())
}

async fn next_event(mut watcher: Watcher) -> Option<(Vec<Bytes>, Watcher)> {
    let pieces = match timeout(HEARTBEAT_INTERVAL, watcher.next()).await {
        Ok(value) => event(&value?),
        Err(_elapsed) => vec![Bytes::from_static(b": heartbeat\n\n")],
    };
    Some((pieces, watcher))
}

fn problem(value: &Value) -> Problem {
    refused_by_machine(value.index, &value.result).with_refusal()
}

/// Returns the pieces of an event. All watchers share the bytes of its result.
fn event(value: &Value) -> Vec<Bytes> {
    let Value { index, result, .. } = value;
    if value.is_refused {
        let document = problem(value).document();
        return vec![format!("id: {index}\nevent: problem\ndata: {document}\n\n").into()];
    }
    // In JSON, they can only be white space.
    let data = if result.contains(&b'\n') || result.contains(&b'\r') {
        result.iter().copied().filter(|it| !b"\n\r".contains(it)).collect()
    } else {
        result.clone()
    };
    vec![format!("id: {index}\ndata: ").into(), data, Bytes::from_static(b"\n\n")]
}
