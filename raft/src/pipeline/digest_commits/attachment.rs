//! The states of the connection to the state machine.
//!
//! ```text
//!             Attached                begin_feeding
//!  Detached ───────────▶ Attaching ──────────────────▶ Attached
//!     ▲                   │     ▲                         │ it is behind the log,
//!     │                   │     │                         │ or at a quarantine or a switch
//!     │            restore│     │Restored     none left   ▼
//!     │                   ▼     │         ┌─────────── Draining: waits for the batches in flight
//!  (from any            Restoring         ▼
//!   state)                           Attaching
//! ```
//!
//! A snapshot from the leader brings the session table of another node. The state machine is then
//! behind the log, and is restored from the snapshot. Before that, the stage waits for the batches
//! in flight, so that their results are not mistaken for results of later entries.

use std::sync::Arc;

use protocol::machine::Capabilities;
use protocol::machine::failure::tables_go_on;

use super::DigestCommits;
use super::answers::outcome;
use super::events::{ATTACHED, DetachCause, MachineTask};
use super::pace::Pace;
use crate::consensus::{Index, LogId, SnapshotMeta};
use crate::pipeline::execution::Resolved;

#[derive(Debug)]
pub(super) enum Machine {
    /// Not connected.
    Detached(DetachCause),
    /// Connected. The first stage must compare it with the log.
    Attaching {
        /// Its last applied entry.
        applied: LogId,
    },
    /// Loads a snapshot.
    Restoring {
        /// In ticks.
        since: u64,
    },
    /// Gets entries in order.
    Attached,
    /// Behind a new snapshot, or an entry was quarantined. After the batches in flight, the first
    /// stage compares again.
    Draining,
}

impl DigestCommits {
    /// Returns the last applied entry of a state machine that waits for [`Self::begin_feeding`],
    /// [`Self::restore`] or [`Self::refuse`].
    pub fn attaching(&self) -> Option<LogId> {
        if let Machine::Attaching { applied } = self.machine { Some(applied) } else { None }
    }

    /// Accepts the state machine, which fits the log. It gets the entries after `applied`.
    pub fn begin_feeding(&mut self, applied: LogId) {
        if let Some(entry) = self.checks.broken_entry.applied_quarantined(applied.index) {
            let fate =
                if self.sessions.skips(entry) { "quarantined" } else { "given to another version" };
            return self.discard(&format!("entry {entry}, which was {fate}"));
        }
        self.next = applied.index.min(self.sessions.last_index()).next();
        self.machine = Machine::Attached;
        let without_program = self.execution.lacks_program().map(|it| tables_go_on(it).into());
        self.reason = without_program.unwrap_or_else(|| Arc::from(ATTACHED));
        self.checks.broken_entry.note_fed();
        self.checks.results.begin(self.applied.index.max(self.switching.saved), applied.index);
        self.switching.has_withheld = false;
        self.batches.begin(applied.index, Pace::new(self.can, self.health.timeout_ticks()));
        // The entries that lack a result are no past to catch up with.
        self.caught_up_at =
            self.sessions.resolution().map_or(self.sessions.last_index(), |it| it.resolved);
        self.health.attached(self.now);
        self.applied = applied;
        self.highest_applied = self.highest_applied.max(applied.index);

        for Resolved { id, command_id, result } in self.execution.note_attached(applied.index) {
            let outcome = outcome(result);
            if let Some(command_id) = command_id {
                self.sessions.keep_result(command_id, id.index, &outcome);
            }
            self.callers.applied(id.index, outcome, &self.sessions);
        }
        self.callers.applied_before_attach(applied.index, &self.sessions);
    }

    /// Makes the state machine load a snapshot, which has entries that it lacks.
    pub fn restore(&mut self, snapshot: SnapshotMeta) {
        self.machine = Machine::Restoring { since: self.now };
        self.reason = Arc::from(format!("restoring the snapshot at index {}", snapshot.last.index));
        let level = self.switching.only_repeats(&self.sessions).then(|| self.sessions.level());
        self.call(MachineTask::Restore(snapshot, level));
    }

    /// Disconnects a state machine that must not be used. The reason is for operators.
    pub fn refuse(&mut self, reason: &str) {
        self.call(MachineTask::Refuse(reason.to_owned()));
        self.detach(DetachCause::Other, reason);
    }

    /// Disconnects a state machine of another type than that of the cluster, or whose state
    /// differs, or on a node that is too old for the log. It would give other results.
    pub(super) fn refuse_wrong_machine(&mut self) {
        let (cluster, ours) = (self.sessions.machine(), &self.machine_name);
        if matches!(self.machine, Machine::Detached(_)) {
            return;
        }
        let difference = || self.checks.checksums.difference.as_deref().map(str::to_owned);
        if let Some(reason) = self.levels.halt().or_else(difference) {
            self.refuse(&reason);
        } else if !cluster.is_empty() && **cluster != **ours {
            let reason = format!(
                "the cluster runs {}, but this node runs {}. Start it with the same program as the \
                 others, or begin a new cluster with an empty directory",
                Capabilities::describe(cluster),
                Capabilities::describe(ours)
            );
            self.refuse(&reason);
        } else if self.sessions.resolution().is_some() && !self.can.has_tables {
            self.refuse(
                "the cluster has tables, but this program has none. Begin a new cluster for it",
            );
        }
    }

    /// Prepares to restore an attached state machine if it lacks entries up to `base`, because the
    /// log no longer has them.
    pub(super) fn check_behind_log(&mut self, base: Index) {
        if self.is_attached() && self.last_given() < base {
            self.drain(&format!("behind the log, which begins after index {base}"));
        }
    }

    /// Drops the queued entries. After the batches in flight, the first stage decides what the
    /// state machine gets next.
    pub(super) fn drain(&mut self, reason: &str) {
        self.batches.drop_unsent();
        self.execution.note_draining();
        self.machine = Machine::Draining;
        self.reason = Arc::from(reason);
        self.attach_when_drained();
    }

    pub(super) fn attach_when_drained(&mut self) {
        if matches!(self.machine, Machine::Draining) && self.batches.nothing_in_flight() {
            self.machine = Machine::Attaching { applied: self.applied };
        }
    }

    pub(super) fn detach(&mut self, cause: DetachCause, reason: &str) {
        self.machine = Machine::Detached(cause);
        self.reason = Arc::from(reason);
        self.execution.note_detached();
        self.batches.abandon();
        self.reads.ask_again();
        self.reviews.abandon();
        self.checks.note_detached(reason, self.now);
        self.health.detached();
    }
}
