//! `GET /v1/log`: committed entries of the log, in pages.

use std::num::NonZeroU64;
use std::time::{Duration, Instant};

use axum::http::request::Parts;
use axum::response::Response;
use protocol::client::WatchError;
use protocol::client::log::{Filter, Line, Moment};
use serde::Deserialize;
use serde_json::json;

use super::api::{Api, check_range, parameters};
use super::body;
use super::problem::{Kind, Problem};
use super::status::with_timeout;

/// Maximum number of entries in one answer. An answer also ends at 64 KiB, but has at least one
/// entry.
const MAX_ENTRIES: usize = 1_000;
/// Longest wait for an entry that this node does not know yet. A follower learns of new entries
/// with the next heartbeat.
const MAX_WAIT: Duration = Duration::from_secs(1);
/// With a filter, the log is read for this long, unless an entry is found earlier.
const SEARCH_TIME: Duration = Duration::from_millis(200);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Range {
    from: Option<NonZeroU64>,
    limit: Option<usize>,
    caller: Option<String>,
    key: Option<String>,
    since: Option<Moment>,
    until: Option<Moment>,
}

pub(super) async fn list(api: Api, head: Parts) -> Result<Response, Problem> {
    let Range { from, limit, caller, key, since, until } = parameters(&head)?;
    let (limit, mut filter, began) =
        (limit.unwrap_or(MAX_ENTRIES), Filter::default(), Instant::now());
    (filter.caller, filter.key, filter.since, filter.until) = (caller, key, since, until);
    check_range("limit", Some(limit as u64), MAX_ENTRIES as u64)?;
    let (mut lines, mut next) = read(&api, from).await?;
    loop {
        lines.retain(|line| filter.selects(line));
        let has_more = next <= api.shared().committed.borrow().0;
        if !lines.is_empty() || !has_more || filter.is_empty() || began.elapsed() > SEARCH_TIME {
            break;
        }
        (lines, next) = read(&api, NonZeroU64::new(next)).await?;
    }
    let next = lines.get(limit).map_or(next, |first_left| first_left.entry.index);
    let entries: Vec<_> = lines.iter().take(limit).map(Line::to_json).collect();
    Ok(body::json(next - 1, &json!({ "entries": entries, "next": next })))
}

/// Returns committed entries from `from` on, or from the first entry that this node still has. If
/// `from` is the next index of the log, waits for a new entry for a short time.
pub(super) async fn read(api: &Api, from: Option<NonZeroU64>) -> Result<(Vec<Line>, u64), Problem> {
    api.server.check_unlimited("the log")?;
    let due = Instant::now() + api.shared().election_timeout.min(MAX_WAIT);
    let page = with_timeout(async {
        match api.server.lines_until(due, from.map_or(1, NonZeroU64::get)).await {
            Err(WatchError::Compacted { first }) if from.is_none() => {
                api.server.lines_until(due, first).await
            }
            page => page,
        }
    });
    let page = page.await?.map_err(|error| problem(&error))?;
    let next = api.shared().committed.borrow().next().0;
    match from {
        Some(from) if page.0.is_empty() && from.get() > next => Err(no_such_entry(api)),
        Some(_) | None => Ok(page),
    }
}

/// Returns the problem for an entry after the end of the log.
pub(super) fn no_such_entry(api: &Api) -> Problem {
    let last = api.shared().committed.borrow().0;
    let detail = format!("the last committed entry that this node knows has index {last}");
    Problem::new(Kind::NoSuchEntry, detail).with("commit_index", last)
}

fn problem(error: &WatchError) -> Problem {
    let detail = error.to_string();
    match error {
        WatchError::Compacted { first } => {
            Problem::new(Kind::Compacted, detail).with("first_index", *first)
        }
        WatchError::Unavailable { .. } => Problem::new(Kind::NotResponding, detail),
        WatchError::NotAllowed { .. } => Problem::new(Kind::NotAllowed, detail),
    }
}
