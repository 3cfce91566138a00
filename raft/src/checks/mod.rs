//! The checks of this node's copy: does it give the results, and have the state, that the log demands? No I/O.
//!
//! They exist because every copy runs every command, and a program may not do the same each time.
//!
//! | part | question |
//! |---|---|
//! | [`Results`] | Does each result match its mark in the log? May a caller, a read or a snapshot see the state? |
//! | [`Checksums`] | When is the whole state compared with the other copies, and which checksums count? |
//! | [`BrokenEntry`] | Which entry breaks the program each time, and has this copy applied one that all must skip? |
//!
//! The second stage owns the [`Checks`], and both stages tell them what has happened. A check reads
//! a [`View`], changes only its own state, and returns a verdict, which the second stage carries out. So no
//! check can see or change a stage. The controllers get a summary, and decide for the cluster.

mod broken_entry;
mod checksums;
mod results;
mod view;

use protocol::machine::CommandResult;

pub(crate) use self::broken_entry::{BrokenEntry, Poisoned};
pub(crate) use self::checksums::Checksums;
pub(crate) use self::results::{Repair, Results, Verdict};
pub(crate) use self::view::{Progress, View};
use crate::consensus::{Index, LogId, SnapshotMeta};
use crate::control::{CheckedResults, Confirmation, Findings};

/// All checks. Its methods are the steps that concern more than one of them.
#[derive(Debug, Default)]
pub(crate) struct Checks {
    pub(crate) results: Results,
    pub(crate) checksums: Checksums,
    pub(crate) broken_entry: BrokenEntry,
}

impl Checks {
    /// Call it for each entry that user code has applied, with its result if it is a command, before
    /// anybody gets that result. The result must not be used if [the copy is stopped](Results::is_stopped).
    pub(crate) fn check(&mut self, view: &View<'_>, result: Option<&CommandResult>) -> Verdict {
        let LogId { index, .. } = view.copy.applied;
        let named = view.sessions.version_at(index);
        // Otherwise the state is about to be rebuilt.
        let is_current = self.broken_entry.applied_quarantined(index).is_none()
            && view.copy.running.zip(named).is_none_or(|(runs, named)| runs == named);
        let trace = self.results.note_applied(index);
        let has_run = result.is_some() || trace.is_some();
        if !is_current || !has_run || self.results.is_stopped() || !view.is_checked(index) {
            return Verdict::Continue;
        }
        if self.results.note_run(view, trace) {
            self.checksums.note_foreign_run(index);
        }
        self.results.check_run(view, result, trace)
    }

    /// Returns the first entry that the state machine must not get yet.
    pub(crate) fn first_held(&mut self, view: &View<'_>) -> Option<Index> {
        self.broken_entry.held(view).into_iter().chain(self.results.first_held(view)).min()
    }

    /// Decides what happens to a connected state machine that has applied `applied`.
    pub(crate) fn repair(
        &mut self,
        view: &View<'_>,
        applied: Index,
        snapshot: Option<&SnapshotMeta>,
    ) -> Option<Repair> {
        if applied == Index(0) {
            self.forget_state(view.copy.saved, view.copy.highest_applied);
        }
        self.results.repair(view, applied, snapshot)
    }

    /// Takes what the comparison at `entry` says about an unconfirmed state.
    pub(crate) fn confirm(
        &mut self,
        view: &View<'_>,
        entry: Index,
        confirmation: Confirmation,
    ) -> Verdict {
        let Some((void, verdict)) = self.results.confirm(view, entry, confirmation) else {
            return Verdict::Continue;
        };
        self.checksums.forget(void);
        verdict
    }

    /// The snapshot at `saved` replaces the state.
    pub(crate) fn forget_state(&mut self, saved: Index, highest_applied: Index) {
        self.checksums.forget_unchecked(&self.results, highest_applied);
        self.results.forget_state(saved);
    }

    /// Another version of the program gets the entries from this one on.
    pub(crate) fn note_switch(&mut self, from: Index) {
        self.checksums.note_switch();
        self.results.forget_odd();
        self.results.forget_from(from);
    }

    /// The state machine is disconnected for this reason.
    pub(crate) fn note_detached(&mut self, reason: &str, now: u64) {
        self.broken_entry.note_detached();
        self.checksums.answered(Index(0), Err(reason.to_owned()), now);
    }

    /// Returns what this node tells its peers about the comparisons.
    pub(crate) fn findings(&self, view: &View<'_>) -> Findings {
        self.checksums.findings(view, &self.results)
    }

    /// Returns what the controllers know about the results. `snapshot_waits`: a snapshot needs them.
    pub(crate) fn summary(&self, view: &View<'_>, snapshot_waits: bool) -> CheckedResults<'_> {
        let is_awaited = snapshot_waits || self.checksums.withholds(view, &self.results);
        self.results.summary(view, is_awaited, self.checksums.unconfirmed(view, &self.results))
    }
}
