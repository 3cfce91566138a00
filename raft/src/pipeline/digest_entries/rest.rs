//! What the task must know to let an idle node sleep through ticks.

use super::DigestEntries;
use crate::consensus::{Index, LogId, NodeId};

/// While this stays the same, the node is at rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Progress {
    leader: Option<NodeId>,
    last: LogId,
    ready: Index,
    applied: Index,
}

impl Progress {
    pub(crate) fn of(stage: &DigestEntries) -> Self {
        let (raft, applied) = (stage.raft(), stage.commits.applied());
        Self { leader: raft.leader(), last: raft.last(), ready: raft.ready_index(), applied }
    }
}

impl DigestEntries {
    /// Returns after how many ticks the stage has something to do that must not be late.
    pub(crate) fn due_in_ticks(&self) -> u32 {
        let is_busy = self.handover.is_draining
            || !self.held.is_empty()
            || !self.transfers.is_empty()
            || self.commits.applied() < self.raft().last().index;
        let work_in_ms = self.controllers.timers.due_in_ms(self.clock.next_stamp_ms());
        let work_in = u32::try_from(work_in_ms / self.tick_ms.max(1)).unwrap_or(u32::MAX);
        if is_busy { 1 } else { self.raft().due_in_ticks().min(work_in) }
    }
}
