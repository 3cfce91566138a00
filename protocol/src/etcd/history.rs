//! The recent changes of the store. It keeps them in numbered pages, which are the same on all
//! nodes. A revision can fill many pages, but readers get only whole revisions.

use bytes::Bytes;
use serde_json::{Value, json};

use super::messages::{Event, EventType};
use super::range::KeyRange;
use crate::kv::json::with_bytes;

/// Asks for the changes of a range.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct HistoryRequest {
    /// See [`KeyRange::start`].
    #[prost(bytes = "bytes", tag = 1)]
    pub key: Bytes,
    /// See [`KeyRange::end`].
    #[prost(bytes = "bytes", tag = 2)]
    pub range_end: Bytes,
    /// The first revision. 0: the next one, so the answer has no events.
    #[prost(int64, tag = 3)]
    pub from_revision: i64,
    /// Skips the pages before this one that end with `from_revision`.
    #[prost(uint64, tag = 4)]
    pub from_page: u64,
    /// Whether the events contain the previous pair.
    #[prost(bool, tag = 5)]
    pub prev_kv: bool,
}

impl HistoryRequest {
    /// Asks for the changes from a revision on, without the previous pairs.
    pub fn new(KeyRange { start, end }: KeyRange, from_revision: i64) -> Self {
        Self { key: start, range_end: end, from_revision, from_page: 0, prev_kv: false }
    }
}

/// The events of some pages.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct HistoryPart {
    /// The revision of the store.
    #[prost(int64, tag = 1)]
    pub revision: i64,
    /// The history is complete from this revision on.
    #[prost(int64, tag = 2)]
    pub first_revision: i64,
    /// In the order in which they happened.
    #[prost(message, repeated, tag = 3)]
    pub events: Vec<Event>,
    /// The first page that was not read; 0 at the end.
    #[prost(uint64, tag = 4)]
    pub next_page: u64,
    /// The last revision of the pages that were read. It may continue in the next page.
    #[prost(int64, tag = 5)]
    pub last_revision: i64,
}

/// What a reader of the history gets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum History {
    /// All changes from the wanted revision up to `next`, without it.
    Changes {
        /// In the order in which they happened.
        events: Vec<Event>,
        /// Where to continue.
        next: i64,
        /// Whether the store has later revisions.
        has_more: bool,
    },
    /// The store has forgotten the wanted revision.
    Compacted {
        /// The first one that it knows.
        first: i64,
    },
}

/// Asks for parts until it has at least one whole revision, or is at the end.
///
/// # Errors
/// The first error of `ask`.
pub async fn read_history<E, F: Future<Output = Result<HistoryPart, E>>>(
    mut request: HistoryRequest,
    ask: impl Fn(HistoryRequest) -> F,
) -> Result<History, E> {
    let (from, mut events) = (request.from_revision, Vec::new());
    loop {
        let part = ask(request.clone()).await?;
        if from != 0 && from < part.first_revision {
            return Ok(History::Compacted { first: part.first_revision });
        }
        events.extend(part.events);
        // A copy that has restarted since the last part may not have the rest yet.
        events.retain(|event: &Event| event.revision() <= part.revision);
        if part.next_page == 0 {
            let next = from.max(part.revision.saturating_add(1));
            return Ok(History::Changes { events, next, has_more: false });
        }
        if part.last_revision > from {
            events.retain(|event| event.revision() < part.last_revision);
            return Ok(History::Changes { events, next: part.last_revision, has_more: true });
        }
        request.from_page = part.next_page;
    }
}

/// Returns each revision of the events, and its changes as `/v1/watch` and `raft-client` show them.
pub fn changes_to_json(events: &[Event]) -> impl Iterator<Item = (i64, Value)> {
    let change = |event: &Event| {
        let is_put = event.kind() == EventType::Put;
        let change = json!({ "op": if is_put { "put" } else { "delete" } });
        let change = with_bytes(change, "key", Some(event.key()));
        match event.kv.as_ref().filter(|_| is_put) {
            Some(kv) => with_bytes(change, "value", Some(&kv.value)),
            None => change,
        }
    };
    events.chunk_by(|a, b| a.revision() == b.revision()).map(move |events| {
        let (index, changes) = (events[0].revision(), events.iter().map(change));
        (index, json!({ "index": index, "changes": changes.collect::<Value>() }))
    })
}
