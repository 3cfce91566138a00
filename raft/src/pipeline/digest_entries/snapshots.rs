//! Snapshots in the first stage.

use super::super::ToCommits;
use super::{DigestEntries, EntriesActions};
use crate::consensus::{Index, Input, LogId, SnapshotMeta};
use crate::pipeline::session::SessionTable;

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
        self.received = Some(session_table);
        self.step(Input::SnapshotReceived(meta), actions);
        self.received = None;
    }

    /// Decides what a state machine that has applied `applied` gets: entries, a snapshot, or a
    /// refusal.
    pub(super) fn feed_or_restore(
        &mut self,
        attachment: u64,
        applied: LogId,
        from: Index,
    ) -> ToCommits {
        if let Some(reason) = self.mismatch_reason(applied) {
            return ToCommits::MachineRefused { attachment, reason };
        }
        // Even if the log still has the older entries: they can take long, and a changed program
        // can give them other results.
        if let Some(snapshot) = self.raft().snapshot()
            && applied.index < snapshot.last.index
        {
            return ToCommits::MachineBehind { attachment, snapshot: snapshot.clone() };
        }
        let first = self.raft().first_index();
        // The second stage may have asked before it knew of a newer snapshot.
        self.feed.restart(from.max(first));
        ToCommits::FeedStarted { attachment }
    }

    /// Handles a read of entries that the log no longer has, because a snapshot has replaced them.
    ///
    /// # Panics
    /// If the state machine still needs the entries: the log has lost them.
    pub(super) fn end_compacted_fetch(&mut self, generation: u64) {
        let needed = self.feed.end_fetch(generation);
        assert!(!needed, "the log has lost entries that the state machine needs");
    }

    /// Continues after a snapshot from the leader, with its session table.
    pub(super) fn install(&mut self, meta: SnapshotMeta, actions: &mut EntriesActions) {
        let session_table =
            self.received.take().expect("the core installs only the snapshot of this step");
        self.note_time(session_table.time_ms());
        self.feed.restart(meta.last.index.next());
        let callers = self.pending.take_replaced(meta.last.index);
        actions.weigh_after = Some(meta.last.index);
        actions.to_commits.push(ToCommits::Install { meta, session_table, callers });
    }

    /// Compacts the log up to `base`. The second stage checks whether the state machine still lacks
    /// older entries.
    pub(super) fn compact(&mut self, base: SnapshotMeta, actions: &mut EntriesActions) {
        self.feed.skip_to(base.last.index.next());
        actions.to_commits.push(ToCommits::Compacted(base.last.index));
        actions.compact.push((actions.persist.len(), base));
    }

    /// Returns why a state machine that has applied `applied` does not fit this log. A state
    /// machine gets only entries that are durable in the log. So its entries come from another log
    /// if its last entry is after the end of this log, or has another term.
    fn mismatch_reason(&self, applied: LogId) -> Option<String> {
        let last = self.raft().last();
        if applied.index > last.index {
            return Some(format!(
                "the state machine has applied entry {}, but the log ends at {}: it was fed from \
                 another log. Give each raft its own state machine, or empty the directory of the \
                 state machine to rebuild it",
                applied.index, last.index
            ));
        }
        let term = self.raft().term_at(applied.index).filter(|_| applied.index.0 > 0)?;
        (term != applied.term).then(|| {
            format!(
                "entry {} of the state machine has term {}, but the log has term {term}: it was \
                 fed from another log. Empty the directory of the state machine to rebuild it",
                applied.index, applied.term
            )
        })
    }
}
