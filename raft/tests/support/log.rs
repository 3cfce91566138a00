//! Content of a log: what a correct disk holds after each write.

use raft::consensus::{
    Entry, HardState, Index, LogId, Membership, Payload, Persist, Restored, SnapshotMeta,
};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct LogContent {
    pub hard_state: HardState,
    /// Last compacted entry, with its configuration.
    pub base: Option<SnapshotMeta>,
    pub entries: Vec<Entry>,
    pub commit_index: Index,
}

impl LogContent {
    pub fn persist(&mut self, batch: &Persist) {
        self.hard_state = batch.hard_state.unwrap_or(self.hard_state);
        if let Some(from) = batch.truncate_from {
            self.entries.retain(|entry| entry.id.index < from);
        }
        for entry in &batch.append {
            assert_eq!(entry.id.index, self.last().index.next(), "entries without a gap");
            self.entries.push(entry.clone());
        }
        // When a snapshot is installed, a batch is written before the log is compacted. Its commit
        // index can already be that of the snapshot, after the last entry.
        self.commit_index = self.commit_index.max(batch.commit_index.min(self.last().index));
    }

    /// Makes the log begin after `base`. Later entries stay if the log contains the base.
    pub fn compact(&mut self, base: &SnapshotMeta) {
        if base.last.index <= self.base_id().index {
            return;
        }
        let keeps_suffix = self.id_at(base.last.index) == Some(base.last);
        self.entries.retain(|entry| keeps_suffix && entry.id.index > base.last.index);
        self.commit_index = self.commit_index.max(base.last.index);
        self.base = Some(base.clone());
    }

    /// Id of the last compacted entry.
    pub fn base_id(&self) -> LogId {
        self.base.as_ref().map_or(LogId::default(), |base| base.last)
    }

    /// Id of the last entry, or of the base.
    pub fn last(&self) -> LogId {
        self.entries.last().map_or(self.base_id(), |entry| entry.id)
    }

    /// Id of an entry, or of the base.
    pub fn id_at(&self, index: Index) -> Option<LogId> {
        let base = self.base_id();
        if index == base.index {
            Some(base)
        } else {
            self.entries_from(index).first().map(|found| found.id)
        }
    }

    /// Entries from this index on. Empty if the log does not contain it.
    pub fn entries_from(&self, index: Index) -> &[Entry] {
        let skipped = index.0.checked_sub(self.base_id().index.0 + 1);
        let start = skipped.and_then(|skipped| usize::try_from(skipped).ok());
        start.and_then(|start| self.entries.get(start..)).unwrap_or_default()
    }

    /// The configuration in effect at `index`, and the index of its entry.
    pub fn membership_at(&self, index: Index) -> (Index, Membership) {
        let mut entries = self.entries.iter().rev().filter(|entry| entry.id.index <= index);
        let of_base =
            || self.base.as_ref().map(|base| (base.membership_index, base.membership.clone()));
        entries.find_map(membership_of).or_else(of_base).unwrap_or_default()
    }

    /// State that opening this log returns, with the payloads of the last `tail_entries` entries.
    pub fn restored(&self, tail_entries: usize) -> Restored {
        let mut terms: Vec<_> =
            self.entries.iter().map(|Entry { id, .. }| (id.index, id.term)).collect();
        terms.dedup_by_key(|(_, term)| *term);
        Restored {
            hard_state: self.hard_state,
            base: self.base.clone(),
            snapshot: None,
            terms,
            last: self.last(),
            memberships: self.entries.iter().filter_map(membership_of).collect(),
            commit_index: self.commit_index,
            tail: self.entries[self.entries.len().saturating_sub(tail_entries)..].to_vec(),
        }
    }
}

/// The configuration in an entry, and the index of the entry.
pub fn membership_of(entry: &Entry) -> Option<(Index, Membership)> {
    match &entry.payload {
        Payload::Membership(membership) => Some((entry.id.index, (**membership).clone())),
        Payload::Noop | Payload::Command(_) => None,
    }
}
