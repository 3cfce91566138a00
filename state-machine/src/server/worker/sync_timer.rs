//! When to sync the state machine.

use std::time::{Duration, Instant};

/// When applied entries become durable: when the first of the two limits is reached.
#[derive(Debug, Clone, Copy)]
pub struct SyncPolicy {
    /// Maximum time since an entry was applied.
    pub interval: Duration,
    /// Maximum number of entries since the last sync.
    pub entries: u64,
}

/// Follows which entries are applied and synced.
#[derive(Debug)]
pub(super) struct SyncTimer {
    policy: SyncPolicy,
    synced_index: u64,
    due: Option<Instant>,
}

impl SyncTimer {
    /// All entries up to `applied_index` are synced.
    pub(super) fn new(policy: SyncPolicy, applied_index: u64) -> Self {
        Self { policy, synced_index: applied_index, due: None }
    }

    /// Time of the next sync; `None` if all applied entries are synced.
    pub(super) fn due(&self) -> Option<Instant> {
        self.due
    }

    /// Returns whether to sync now.
    pub(super) fn is_due(&mut self, applied_index: u64, now: Instant) -> bool {
        // After a restart, a program can have fewer entries than before.
        self.synced_index = self.synced_index.min(applied_index);
        let unsynced = applied_index - self.synced_index;
        if unsynced == 0 {
            self.due = None;
            return false;
        }
        let due = *self.due.get_or_insert(now + self.policy.interval);
        due <= now || unsynced >= self.policy.entries
    }

    /// Records a sync.
    pub(super) fn synced(&mut self, applied_index: u64) {
        (self.synced_index, self.due) = (applied_index, None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const POLICY: SyncPolicy = SyncPolicy { interval: Duration::from_secs(1), entries: 10 };

    #[test]
    fn entries_are_synced_after_an_interval_or_a_number() {
        let (now, mut timer) = (Instant::now(), SyncTimer::new(POLICY, 5));
        assert!(!timer.is_due(5, now) && timer.due().is_none());
        assert!(!timer.is_due(6, now) && timer.due() == Some(now + POLICY.interval));
        assert!(timer.is_due(6, now + POLICY.interval));
        timer.synced(6);
        assert!(!timer.is_due(15, now) && timer.is_due(16, now));
    }

    /// Regression: the thread used a whole processor core while a program did not start.
    #[test]
    fn nothing_is_due_after_a_program_has_lost_its_entries() {
        let (now, mut timer) = (Instant::now(), SyncTimer::new(POLICY, 5));
        assert!(!timer.is_due(6, now));
        assert!(!timer.is_due(0, now + POLICY.interval) && timer.due().is_none());
        assert!(!timer.is_due(1, now) && timer.due().is_some(), "new entries are synced again");
    }
}
