//! `GET /v1/watch`: committed commands, or the changes of keys, as server-sent events.

use std::future::ready;
use std::num::NonZeroU64;
use std::time::{Duration, Instant};

use axum::body::Body;
use axum::http::HeaderName;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use futures_util::{StreamExt, stream};
use protocol::client::WatchError;
use protocol::client::log::Line;
use protocol::etcd::KeyRange;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;

use super::api::{Api, parameters};
use super::headers::single_value;
use super::kv_json::bytes_of;
use super::kv_watch;
use super::problem::{Kind, Problem};
use crate::pipeline::backlog::Backlog;

/// After this time without a command, a heartbeat is sent.
pub(super) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
/// Request header with the `id` of the last event that the client received.
const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");
/// Response header. Without it, nginx holds events back until its buffer is full.
const BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");
pub(super) const EVENT_STREAM: &str = "text/event-stream";
pub(super) const STREAM_HEADERS: [(HeaderName, &str); 3] =
    [(CONTENT_TYPE, EVENT_STREAM), (CACHE_CONTROL, "no-store"), (BUFFERING, "no")];
/// The `id` of the last event for an `EventSource`, which sends it back when it connects again.
const COMPACTED_ID: &str = "compacted";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Start {
    from: Option<NonZeroU64>,
    /// Not the default: other watchers take each unnamed event for a command, and each `id` for an
    /// index.
    #[serde(default)]
    eventsource: bool,
    key: Option<IgnoredAny>,
    prefix: Option<IgnoredAny>,
}

/// Sends each command as an event. The next commands are read from the log only when the connection
/// has taken the previous ones, so a slow client does not fill the memory.
pub(super) async fn watch(api: Api, head: Parts) -> Result<Response, Problem> {
    let Start { from, eventsource, key, prefix } = parameters(&head)?;
    let from = match single_value(&head.headers, &LAST_EVENT_ID)? {
        // With any status but 200, an `EventSource` stops connecting.
        Some(COMPACTED_ID) => {
            let detail = "a snapshot has replaced the next entry; read the data, and watch again";
            return Err(Problem::new(Kind::Compacted, detail));
        }
        Some(id) => after_event(id)?,
        None => from.map_or(0, NonZeroU64::get),
    };
    let due = Instant::now() + HEARTBEAT_INTERVAL;
    if let Some(last) = api.server.end_of_log_before(due, from.saturating_sub(1)).await {
        let detail = format!(
            "there is no entry {from}: the log of this cluster ends at index {last}. Read the data \
             again, and continue after the index of that answer"
        );
        let problem = Problem::new(Kind::NoSuchEntry, detail);
        return Err(problem.with("commit_index", api.shared().committed.borrow().0));
    }
    let bytes = |name| bytes_of(head.uri.query().unwrap_or_default(), name);
    let keys = match (key, prefix) {
        (None, None) => None,
        (Some(_), None) if !bytes("key").is_empty() => Some(KeyRange::of_key(bytes("key"))),
        (None, Some(_)) => Some(KeyRange::of_prefix(bytes("prefix"))),
        (Some(_), _) => return Err(Problem::bad_request("give either a key, or a prefix")),
    };
    let events = if let Some(keys) = keys {
        let on_compaction = move |first| compacted(first, eventsource);
        kv_watch::events(&api, keys, from, HEARTBEAT_INTERVAL, on_compaction).await?.boxed()
    } else {
        api.server.check_unlimited("the log")?;
        let api = api.clone();
        stream::unfold(Some(from), move |from| next_events(api.clone(), from, eventsource)).boxed()
    };
    let server = api.server.clone();
    let events = events.take_until(async move { server.until_barred().await });
    let held = move |events: String| {
        Backlog::hold_in_total(&api.shared().reports.backlog_bytes, events.into())
    };
    let events = events.scan((), move |(), events| ready(held(events).map(Ok::<_, !>)));
    Ok((STREAM_HEADERS, Body::from_stream(events)).into_response())
}

fn after_event(id: &str) -> Result<u64, Problem> {
    let index: u64 = id.parse().map_err(|_not_an_index| {
        Problem::bad_request(format!("header {LAST_EVENT_ID}: must be the id of an event"))
    })?;
    Ok(index.saturating_add(1))
}

/// Returns the next events and the index to continue from. Without an index, these are the last
/// events. Returns `None` if the stream ends at once.
async fn next_events(
    api: Api,
    from: Option<u64>,
    eventsource: bool,
) -> Option<(String, Option<u64>)> {
    let due = Instant::now() + HEARTBEAT_INTERVAL;
    let (from, server) = (from?, &api.server);
    let lines = server.lines_until(due, from).await;
    Some(match lines.and_then(|it| server.check_reached(from, it.0.len()).map(|()| it)) {
        // With this id, a client can resume even if it has received no command yet.
        Ok((lines, next)) if !lines.iter().any(|it| it.entry.is_command()) => {
            (format!(": heartbeat\nid: {}\n\n", next - 1), Some(next))
        }
        Ok((lines, next)) => {
            (lines.iter().filter(|it| it.entry.is_command()).map(event).collect(), Some(next))
        }
        Err(WatchError::Compacted { first }) => (compacted(first, eventsource), None),
        // The client can resume at another node.
        Err(WatchError::Unavailable { .. } | WatchError::NotAllowed { .. }) => return None,
    })
}

/// Returns the last event of a stream whose position is lost.
fn compacted(first: u64, eventsource: bool) -> String {
    if eventsource {
        let data = json!({ "kind": "compacted", "first_index": first });
        return format!("id: {COMPACTED_ID}\ndata: {data}\n\n");
    }
    format!("event: compacted\ndata: {}\n\n", json!({ "first_index": first }))
}

fn event(command: &Line) -> String {
    format!("id: {}\ndata: {}\n\n", command.entry.index, command.to_json())
}
