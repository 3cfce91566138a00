//! The one sequence of changes that all watchers must see, and the state at each of its revisions.

use std::collections::BTreeMap;

use anyhow::{Context as _, ensure};

use crate::nemesis::etcd::messages::{Event, EventKind, Pair};
use crate::nemesis::etcd::watcher::{Change, Watched};

pub(super) struct Sequence {
    /// Each has the time at which the first watcher saw it.
    pub(super) changes: Vec<Change>,
    /// For each key, its revisions and what it was from then on.
    versions: BTreeMap<String, Vec<(u64, Option<Pair>)>>,
}

impl Sequence {
    /// Checks each watcher alone, then compares them.
    pub(super) fn agreed(watched: &[Watched]) -> anyhow::Result<Self> {
        let mut sequences = watched.iter().enumerate().map(|(number, one)| {
            Self::replay(&one.changes).with_context(|| format!("watcher {number}"))
        });
        let mut agreed = sequences.next().context("there is no watcher")??;
        for other in sequences {
            let other = other?.changes;
            for (ours, theirs) in agreed.changes.iter_mut().zip(&other) {
                ensure!(ours.events == theirs.events, "watchers differ: {ours:?} and {theirs:?}");
                ours.seen_ns = ours.seen_ns.min(theirs.seen_ns);
            }
            let (ours, theirs) = (agreed.changes.len(), other.len());
            ensure!(ours == theirs, "watchers differ: {ours} and {theirs} revisions");
        }
        Ok(agreed)
    }

    fn replay(changes: &[Change]) -> anyhow::Result<Self> {
        let mut sequence = Self { changes: changes.to_vec(), versions: BTreeMap::new() };
        let mut last = 0;
        for Change { revision, events, .. } in changes {
            ensure!(*revision > last, "revision {revision} does not rise after {last}");
            last = *revision;
            for event in events {
                let before = sequence.get(&event.kv.key, last);
                ensure!(follows(event, before), "{event:?} does not follow {before:?}");
                let after = (event.kind == EventKind::Put).then(|| event.kv.clone());
                sequence.versions.entry(event.kv.key.clone()).or_default().push((last, after));
            }
        }
        Ok(sequence)
    }

    pub(super) fn events(&self) -> impl Iterator<Item = &Event> {
        self.changes.iter().flat_map(|change| &change.events)
    }

    /// Returns the key as it was at a revision.
    pub(super) fn get(&self, key: &str, revision: u64) -> Option<&Pair> {
        let versions = self.versions.get(key)?;
        let known = versions.partition_point(|(since, _)| *since <= revision);
        versions[..known].last()?.1.as_ref()
    }

    /// Returns the keys with a prefix as they were at a revision, in order.
    pub(super) fn list(&self, prefix: &str, revision: u64) -> Vec<&Pair> {
        let keys = self.versions.range(prefix.to_owned()..).map(|(key, _)| key);
        let keys = keys.take_while(|key| key.starts_with(prefix));
        keys.filter_map(|key| self.get(key, revision)).collect()
    }
}

/// Whether the event is the next one for a key that was `before`. Otherwise there is a gap.
fn follows(event: &Event, before: Option<&Pair>) -> bool {
    let Pair { create_revision, mod_revision, version, .. } = event.kv;
    let fits = match (event.kind, before) {
        (EventKind::Delete, _) => before.is_some(),
        (EventKind::Put, None) => (create_revision, version) == (mod_revision, 1),
        (EventKind::Put, Some(old)) => {
            (create_revision, version) == (old.create_revision, old.version + 1)
        }
    };
    fits && event.prev_kv.as_ref() == before
}
