//! The events of `GET /v1/watch` with a key or a prefix. Each entry that has changed such keys is one
//! event.

use std::fmt::Write;
use std::future::ready;
use std::time::{Duration, Instant};

use futures_util::{Stream, StreamExt, stream};
use protocol::etcd::{History, HistoryRequest, KeyRange, changes_to_json};
use tokio::time::timeout;

use super::api::Api;
use super::problem::{Kind, Problem};
use crate::api::store::{StoreClient, StoreError};

/// `from`: the first index; 0 for the next change. The stream ends when this node can no longer
/// promise new changes. The client then continues at another one.
pub(super) async fn events<F: Fn(u64) -> String + Copy + Send>(
    api: &Api,
    keys: KeyRange,
    from: u64,
    heartbeat_interval: Duration,
    compacted: F,
) -> Result<impl Stream<Item = String> + use<F>, Problem> {
    let request = HistoryRequest::new(keys, from.try_into().unwrap_or(i64::MAX));
    let deadline = Instant::now() + api.shared().request_timeout;
    let store = StoreClient::of(&api.server);
    let (watcher, revision) = store.watch_keys(deadline, request).await.map_err(|error| {
        let kind = match error {
            StoreError::Refused(_) => Kind::BadRequest,
            StoreError::Unsupported(_) => Kind::RefusedByMachine,
            StoreError::NotAllowed(_) => Kind::NotAllowed,
            StoreError::NoLeader => Kind::NoLeader,
            StoreError::OverQuota(_) => Kind::OverQuota,
            StoreError::Busy => Kind::Busy,
            StoreError::NoAnswer(_) => Kind::Unavailable,
        };
        Problem::new(kind, error.to_string())
    })?;
    // With this id, a client can resume even if it has received no change yet.
    let start = from.checked_sub(1).unwrap_or(revision.cast_unsigned());
    let heartbeat = |id| format!(": heartbeat\nid: {id}\n\n");
    let leader = api.shared().leader.clone();
    let later = stream::unfold(Some((watcher, leader)), move |open| async move {
        let (watcher, leader) = open?;
        let text = match timeout(heartbeat_interval, watcher.next()).await {
            Err(_elapsed) => {
                (*leader.borrow())?;
                heartbeat(
                    watcher.progress().revision().unwrap_or_default().cast_unsigned().max(start),
                )
            }
            Ok(history) => match history.ok()? {
                History::Compacted { first } => {
                    return Some((compacted(first.cast_unsigned()), None));
                }
                History::Changes { events, .. } => {
                    changes_to_json(&events).fold(String::new(), |mut text, (id, data)| {
                        write!(text, "id: {id}\ndata: {data}\n\n").expect("memory can be written");
                        text
                    })
                }
            },
        };
        Some((text, Some((watcher, leader))))
    });
    Ok(stream::once(ready(heartbeat(start))).chain(later))
}
