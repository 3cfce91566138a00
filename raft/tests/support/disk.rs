//! A simulated disk. After a crash it keeps synced writes and a random number of later ones, whole
//! and in order.

use std::collections::VecDeque;

use raft::consensus::{
    BatchNo, Entry, HardState, Index, LogId, Membership, Payload, Persist, Restored, SnapshotMeta,
};
use raft::snapshots::continuity::{Joined, join};

use super::invariants::Durable;
use super::log::LogContent;

/// Written log batches and the newest snapshot file.
#[derive(Clone, Debug, Default)]
pub struct Disk {
    durable: LogContent,
    durable_batch: BatchNo,
    pending: VecDeque<Write>,
    /// The durable log after all pending writes, as the running process sees it.
    written: LogContent,
    pub(super) snapshot: Option<SnapshotMeta>,
}

#[derive(Clone, Debug)]
enum Write {
    Batch(Persist),
    Compact(SnapshotMeta),
}

impl Write {
    fn apply(&self, log: &mut LogContent) {
        match self {
            Self::Batch(persist) => log.persist(persist),
            Self::Compact(base) => log.compact(base),
        }
    }
}

impl Durable for Disk {
    fn hard_state(&self) -> HardState {
        self.durable.hard_state
    }

    fn last(&self) -> Index {
        if self.log_continues() { self.durable.last().index } else { self.snapshot_last().index }
    }

    fn holds(&self, id: LogId) -> bool {
        let in_log = self.log_continues() && self.durable.id_at(id.index) == Some(id);
        in_log || id.index <= self.snapshot_last().index
    }
}

impl Disk {
    pub fn write(&mut self, persist: Persist) {
        self.queue(Write::Batch(persist));
    }

    /// Queues a compaction of the log up to `base`.
    pub fn compact(&mut self, base: SnapshotMeta) {
        self.queue(Write::Compact(base));
    }

    fn queue(&mut self, write: Write) {
        write.apply(&mut self.written);
        self.pending.push_back(write);
    }

    pub fn pending_batches(&self) -> usize {
        self.batches().count()
    }

    /// Number of queued batches and compactions.
    pub fn pending_writes(&self) -> usize {
        self.pending.len()
    }

    pub fn newest_batch(&self) -> BatchNo {
        self.batches().next_back().map_or(self.durable_batch, |persist| persist.batch)
    }

    pub fn durable_batch(&self) -> BatchNo {
        self.durable_batch
    }

    fn batches(&self) -> impl DoubleEndedIterator<Item = &Persist> {
        self.pending.iter().filter_map(|write| match write {
            Write::Batch(persist) => Some(persist),
            Write::Compact(_) => None,
        })
    }

    /// Syncs the oldest pending batches, with the compactions that follow them.
    pub fn sync(&mut self, batches: usize) {
        let mut left = batches;
        while let Some(write) = self.pending.front() {
            if matches!(write, Write::Batch(_)) {
                let Some(fewer) = left.checked_sub(1) else { return };
                left = fewer;
            }
            self.write_oldest();
        }
    }

    fn write_oldest(&mut self) {
        if let Some(write) = self.pending.pop_front() {
            if let Write::Batch(persist) = &write {
                self.durable_batch = persist.batch;
            }
            write.apply(&mut self.durable);
        }
    }

    /// Crashes. Synced writes and `surviving_writes` later ones remain.
    pub fn crash(&mut self, surviving_writes: usize) {
        (0..surviving_writes).for_each(|_| self.write_oldest());
        self.pending.clear();
        self.durable_batch = BatchNo(0);
        self.written = self.durable.clone();
    }

    pub fn log_last(&self) -> LogId {
        self.durable.last()
    }

    /// Id of the last compacted entry.
    pub fn log_base(&self) -> LogId {
        self.durable.base_id()
    }

    /// Size of the log's entries, as records on disk.
    pub fn log_bytes(&self) -> usize {
        const HEADER_BYTES: usize = 21;
        let bytes = |entry: &Entry| match &entry.payload {
            Payload::Command(command) => HEADER_BYTES + command.len(),
            Payload::Noop | Payload::Membership(_) => entry.weight_bytes(),
        };
        self.written.entries.iter().map(bytes).sum()
    }

    /// Whether the log contains the snapshot's last entry.
    fn log_continues(&self) -> bool {
        let last = self.snapshot_last();
        last == LogId::default() || self.durable.id_at(last.index) == Some(last)
    }

    fn snapshot_last(&self) -> LogId {
        self.snapshot.as_ref().map_or(LogId::default(), |meta| meta.last)
    }

    /// Records a durable snapshot file.
    pub fn store_snapshot(&mut self, meta: SnapshotMeta) {
        if self.snapshot.as_ref().is_none_or(|known| known.last.index < meta.last.index) {
            self.snapshot = Some(meta);
        }
    }

    pub fn snapshot(&self) -> Option<&SnapshotMeta> {
        self.snapshot.as_ref()
    }

    /// Reads consecutive entries, including unsynced ones. Returns nothing if `from` is missing.
    pub fn read(&self, from: Index, to: Index) -> Vec<Entry> {
        let entries = self.written.entries_from(from);
        entries.iter().take_while(|entry| entry.id.index <= to).cloned().collect()
    }

    /// The configuration in effect at `index`, and the index of its entry.
    pub fn membership_at(&self, index: Index) -> (Index, Membership) {
        self.written.membership_at(index)
    }

    /// State for a restart. It contains the payloads of the last `tail_entries` entries.
    pub fn restore(&mut self, tail_entries: usize) -> Restored {
        let joined = join(self.durable.restored(tail_entries), self.snapshot.clone());
        let Joined { restored, replace_log } = joined.expect("no gap after a crash");
        if let Some(base) = replace_log {
            self.durable.compact(&base);
            self.written.compact(&base);
        }
        restored
    }
}
