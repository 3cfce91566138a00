//! Snapshots in the first stage.

use super::{DigestEntries, EntriesActions};
use crate::consensus::{Index, Input, SnapshotMeta};
use crate::session::SessionTable;

impl DigestEntries {
    /// Tells the core that a snapshot of this node is durable, and how far the log can be
    /// compacted.
    pub(super) fn finish_snapshot(&mut self, compact_to: Index, actions: &mut EntriesActions) {
        // `taken` stays: if two snapshots are taken quickly, the log answers twice.
        if let Some(meta) = self.taken.clone() {
            self.step(Input::SnapshotTaken { meta, compact_to }, actions);
        }
    }

    /// Handles a durable snapshot from the leader. The core may ignore it.
    ///
    /// # Panics
    /// If the session table is older than the snapshot. The receiver checks that
    /// ([`SessionTable::covers`]).
    pub(super) fn receive_snapshot(
        &mut self,
        meta: SnapshotMeta,
        session_table: Box<SessionTable>,
        actions: &mut EntriesActions,
    ) {
        assert!(session_table.covers(&meta), "the session table is older than its snapshot");
        self.commits.adopt_results(&session_table);
        self.received = Some(session_table);
        self.step(Input::SnapshotReceived(meta), actions);
        self.received = None;
    }

    /// Continues after a snapshot from the leader, with its session table.
    pub(super) fn install(&mut self, last: Index, actions: &mut EntriesActions) {
        let session_table =
            self.received.take().expect("the core installs only the snapshot of this step");
        let log_continues = self.raft().last().index >= self.raft().first_index();
        self.clock.follow_snapshot(session_table.time_ms(), log_continues);
        let callers = self.pending.take_replaced(last);
        actions.weigh_after = Some(last);
        actions.installed += 1;
        self.commits.install(last, *session_table, callers);
    }

    /// Compacts the log up to `base`. The second stage checks whether the state machine still lacks
    /// older entries.
    pub(super) fn compact(&mut self, base: SnapshotMeta, actions: &mut EntriesActions) {
        self.commits.compacted(base.last.index);
        actions.compact.push((actions.persist.len(), base));
    }
}
