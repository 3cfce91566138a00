//! Each acknowledged write is the event at the revision of its answer. Each other event is a write
//! of unknown outcome, applied once, or the end of a lease.

use std::collections::BTreeMap;

use anyhow::{Context as _, bail, ensure};

use super::leases::ended_by;
use super::sequence::Sequence;
use crate::nemesis::etcd::client::Response;
use crate::nemesis::etcd::exchange::{Exchange, Request};
use crate::nemesis::etcd::messages::{Event, EventKind};

/// Numbers of writes among the events.
#[derive(Default)]
pub(super) struct Writes {
    pub(super) acknowledged: u64,
    pub(super) unknown: u64,
}

pub(super) fn check(exchanges: &[Exchange], sequence: &Sequence) -> anyhow::Result<Writes> {
    let mut acknowledged = BTreeMap::new();
    let mut unknown: BTreeMap<&str, Vec<&Exchange>> = BTreeMap::new();
    for exchange in exchanges {
        if let Some(reply) = exchange.reply().filter(|reply| reply.has_written) {
            if let Some(other) = acknowledged.insert(reply.revision, exchange) {
                bail!("two writes have one revision: {other:?} and {exchange:?}");
            }
        } else if exchange.response == Response::Failed {
            unknown.entry(&exchange.key).or_default().push(exchange);
        }
    }
    let mut writes = Writes::default();
    for change in sequence.changes.iter().filter(|change| ended_by(change).is_none()) {
        let [event] = &change.events[..] else { bail!("nobody sent {change:?}") };
        if let Some(exchange) = acknowledged.remove(&change.revision) {
            ensure!(explains(exchange, event), "{event:?} is not the write {exchange:?}");
            writes.acknowledged += 1;
        } else {
            let candidates = unknown.entry(&event.kv.key).or_default();
            let is_it = |exchange: &&Exchange| {
                exchange.sent_ns <= change.seen_ns && explains(exchange, event)
            };
            let place = candidates.iter().position(is_it).with_context(|| {
                format!("nobody sent {event:?}, or its write has another revision")
            })?;
            candidates.swap_remove(place);
            writes.unknown += 1;
        }
    }
    if let Some(exchange) = acknowledged.values().next() {
        bail!("no watcher saw the write {exchange:?}");
    }
    Ok(writes)
}

fn explains(exchange: &Exchange, event: &Event) -> bool {
    let is_put = |value: &str, lease: i64| {
        event.kind == EventKind::Put && event.kv.value == value && event.kv.lease == lease
    };
    exchange.key == event.kv.key
        && match &exchange.request {
            Request::Put { value, lease } => is_put(value, *lease),
            Request::Swap { value, seen, .. } => is_put(value, 0) && event.prev_kv == *seen,
            Request::Delete => event.kind == EventKind::Delete,
            Request::Get | Request::List | Request::Page { .. } => false,
        }
}
