//! Decides when a process of a program with tables is replaced, before its leak hurts.
//!
//! Such a process has no state, so nothing is lost with it. One that has used up half of its files or of the local ports is replaced at once.
//! One that has grown is replaced at most once in ten minutes, because its successor may need as much memory, unless its cgroup is nearly full.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use protocol::tables::functions::{Leak, WorkerRole};

use super::usage::Usage;
use crate::os::mutex::locked;
use crate::tables::Replaced;

const MEMORY_PAUSE: Duration = Duration::from_mins(10);
/// Less is no leak, and to replace the process would not help a full cgroup.
const LEAST_GROWTH_BYTES: u64 = 32 << 20;

/// A process that has grown by so many times what its cgroup has left is about to be killed.
const NEAR_END_OF_ROOM: u64 = 5;

/// The place of a process, which its successors keep.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WorkerSlot {
    Commands,
    QueryWorker(usize),
    EffectWorker(usize),
    Pool(usize),
}

/// Why a process must be replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RecycleReason {
    leak: Leak,
    /// Its next call may fail, so that call waits for the successor.
    pub(super) is_urgent: bool,
}

/// All processes of one node share it.
#[derive(Debug)]
pub(crate) struct RecyclePolicy {
    most_growth_bytes: u64,
    pub(crate) replaced: Arc<Replaced>,
    /// When the process in each slot was last replaced for its memory.
    last_for_memory: Mutex<BTreeMap<WorkerSlot, Instant>>,
}

impl WorkerSlot {
    fn role(self) -> WorkerRole {
        match self {
            Self::Commands => WorkerRole::Commands,
            Self::QueryWorker(_) => WorkerRole::Queries,
            Self::EffectWorker(_) | Self::Pool(_) => WorkerRole::Effects,
        }
    }
}

impl RecyclePolicy {
    pub(crate) fn new(most_growth_mib: u64) -> Self {
        Self {
            most_growth_bytes: most_growth_mib << 20,
            replaced: Arc::default(),
            last_for_memory: Mutex::default(),
        }
    }

    pub(super) fn judge(
        &self,
        slot: WorkerSlot,
        usage: Usage,
        now: Instant,
    ) -> Option<RecycleReason> {
        let Usage { grown_bytes, free_bytes, opened_files, free_files } = usage;
        if free_files > 0 && 2 * opened_files >= free_files {
            return Some(RecycleReason {
                leak: Leak::Files,
                is_urgent: 4 * opened_files >= 3 * free_files,
            });
        }
        let has_used = |times: u64| {
            free_bytes.is_some_and(|free| {
                grown_bytes >= free.saturating_mul(times).max(LEAST_GROWTH_BYTES)
            })
        };
        if has_used(NEAR_END_OF_ROOM) {
            return Some(RecycleReason { leak: Leak::Memory, is_urgent: true });
        } else if grown_bytes < self.most_growth_bytes && !has_used(1) {
            return None;
        }

        let last = locked(&self.last_for_memory).get(&slot).copied();
        if last.is_some_and(|last| now < last + MEMORY_PAUSE) {
            self.replaced.note_postponed(slot.role(), Leak::Memory, now);
            return None;
        }
        Some(RecycleReason { leak: Leak::Memory, is_urgent: false })
    }

    pub(super) fn note_replaced(
        &self,
        slot: WorkerSlot,
        RecycleReason { leak, .. }: RecycleReason,
        now: Instant,
    ) {
        let process = slot.role().word();
        tracing::info!(process, leak = leak.word(), "a process of the program is replaced");

        self.replaced.note(slot.role(), leak, now);
        if leak == Leak::Memory {
            locked(&self.last_for_memory).insert(slot, now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_of_the_room_in_a_cgroup_is_a_reason_once_and_nearly_all_of_it_each_time() {
        let (recycling, now) = (RecyclePolicy::new(256), Instant::now());
        let judge = |grown_mib: u64, free_mib: u64| {
            let (grown_bytes, free_bytes) = (grown_mib << 20, Some(free_mib << 20));
            let usage = Usage { grown_bytes, free_bytes, ..Usage::default() };
            recycling.judge(WorkerSlot::Commands, usage, now)
        };
        let reason = |is_urgent| RecycleReason { leak: Leak::Memory, is_urgent };

        assert_eq!([judge(79, 80), judge(31, 0), judge(80, 80)], [None, None, Some(reason(false))]);
        recycling.note_replaced(WorkerSlot::Commands, reason(false), now);
        assert_eq!([judge(130, 30), judge(135, 25)], [None, Some(reason(true))]);
    }

    #[test]
    fn files_are_a_reason_at_once_and_memory_once_in_ten_minutes() {
        let recycling = RecyclePolicy::new(100);
        let began = Instant::now();
        let judge = |slot, minutes, mib: u64, opened_files| {
            let usage =
                Usage { grown_bytes: mib << 20, free_bytes: None, opened_files, free_files: 1000 };
            recycling.judge(slot, usage, began + Duration::from_mins(minutes))
        };
        let grown = RecycleReason { leak: Leak::Memory, is_urgent: false };
        let files = |is_urgent| Some(RecycleReason { leak: Leak::Files, is_urgent });

        assert_eq!(judge(WorkerSlot::Commands, 0, 99, 499), None);
        assert_eq!(judge(WorkerSlot::Commands, 0, 100, 0), Some(grown));
        recycling.note_replaced(WorkerSlot::Commands, grown, began);
        assert!(!recycling.replaced.report(began)[0].is_frequent);

        assert_eq!(judge(WorkerSlot::Commands, 9, 100, 0), None);
        assert!(recycling.replaced.report(began)[0].is_frequent, "nobody else would tell");
        assert_eq!(judge(WorkerSlot::Commands, 9, 100, 500), files(false));
        assert_eq!(judge(WorkerSlot::Commands, 9, 100, 750), files(true));
        assert_eq!(judge(WorkerSlot::Pool(0), 9, 100, 0), Some(grown));
        assert_eq!(judge(WorkerSlot::Commands, 10, 100, 0), Some(grown));
    }
}
