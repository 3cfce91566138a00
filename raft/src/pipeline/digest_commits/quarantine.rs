//! Quarantined entries, which every state machine must skip.
//!
//! A state machine may have applied such an entry before the quarantine, for example because its
//! program was repaired at the same time. Its state then differs from the other nodes, and must be
//! rebuilt. This state machine gets neither the quarantine command nor later entries. So its last
//! applied entry is the quarantined entry or a later one, but before the quarantine command.

use super::{DigestCommits, Machine, MachineTask};
use crate::consensus::Index;

impl DigestCommits {
    /// Records that the state machine is disconnected, because `entry` breaks it each time.
    pub(super) fn detach_poisoned(&mut self, entry: Index, reason: &str) {
        self.poison = Some(entry);
        if self.sessions.skips(entry) {
            return self.detach(&skipped(entry, reason));
        }
        let advice = if entry <= self.highest_applied {
            ", although it was applied before. Fix the program".to_owned()
        } else {
            format!(". Fix the program, or skip the entry with `outrigger quarantine {entry}`")
        };
        self.detach(&format!("{reason}. Entry {entry} breaks the program each time{advice}"));
        self.is_stuck = true;
        self.poison_reason.clone_from(&self.reason);
    }

    /// Returns the entry that breaks the state machine each time, if it was never applied.
    pub(in crate::pipeline) fn poison(&self) -> Option<Index> {
        let is_open = |entry: &Index| *entry > self.ever_applied() && !self.sessions.skips(*entry);
        self.poison.filter(is_open)
    }

    /// Makes the state machine skip `entry`, because of the quarantine at `quarantined_at`.
    pub(super) fn quarantine(&mut self, entry: Index, quarantined_at: Index) {
        self.callers.quarantined(entry);
        if self.is_stuck && self.poison == Some(entry) {
            self.detach(&skipped(entry, "the program ended"));
        }
        if !self.batches.has_taken(entry) {
            return;
        }
        self.maybe_applied.insert(entry, quarantined_at);
        if matches!(self.machine, Machine::Attached) {
            self.drain(&format!("entry {entry} was quarantined"));
        }
    }

    /// Returns the quarantined entry that a state machine has applied. `applied` is its last
    /// applied entry.
    pub(super) fn applied_quarantined(&self, applied: Index) -> Option<Index> {
        let mut entries = self.maybe_applied.iter();
        let found = entries.find(|(entry, at)| **entry <= applied && applied < **at);
        found.map(|(entry, _)| *entry)
    }

    /// Disconnects a state machine that has applied `what` no other has, and lets it be rebuilt.
    pub(super) fn discard(&mut self, what: &str) {
        let reason = format!(
            "the state machine has applied {what}. Its state differs from the other nodes, and must \
             be rebuilt"
        );
        self.call(MachineTask::Discard(reason.clone()));
        self.detach(&reason);
    }
}

fn skipped(entry: Index, reason: &str) -> String {
    format!("{reason}. Entry {entry} will be skipped")
}
