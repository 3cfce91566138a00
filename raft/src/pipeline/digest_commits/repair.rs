//! A copy whose results contradict the log gets nothing more, and answers nothing. Its node keeps its
//! id, log and vote.
//!
//! The copy goes on when a snapshot from after the difference has replaced its state, or when the log
//! excuses the difference. A program that starts again without a state gets another try.

use std::sync::Arc;

use protocol::machine::failure::DIFFERS;

use super::results::{Cause, Suspect};
use super::{DigestCommits, Machine};
use crate::consensus::{Index, SnapshotMeta};
use crate::control::Difference;
use crate::session::SessionTable;

/// After this many timeouts of the state machine, no healthy node is about to take over.
const PATIENCE: u64 = 3;

impl DigestCommits {
    /// Sets whether the last process has left a state that must not be used.
    #[doc(hidden)]
    #[must_use]
    pub fn with_doubt(mut self, is_doubted: bool) -> Self {
        self.results.doubt.is_doubted = is_doubted;
        self
    }

    pub(in crate::pipeline) fn has_wrong_results(&self) -> bool {
        self.results.difference.is_some()
    }

    /// Whether callers should stop waiting for a healthy copy.
    pub(super) fn is_stopped_for_long(&self) -> bool {
        let patience = PATIENCE * self.health.timeout_ticks();
        self.results.difference.as_ref().is_some_and(|it| self.now >= it.since + patience)
    }

    pub(super) fn stop_copy(&mut self, suspect: Suspect) {
        if self.results.difference.as_ref().is_some_and(|it| it.entry == suspect.entry) {
            return;
        }
        self.sessions.forget_results_from(suspect.entry);
        let finding = self.explain(suspect);
        let restart = if self.results.is_durable {
            "empty the directory of the state machine, and restart"
        } else {
            "and restart"
        };
        let text = format!(
            "{DIFFERS}{finding}. A healthy copy will restore this one. If there is \
             none, undo the change, {restart}; or accept the new results with `outrigger recompute`"
        );
        self.results.difference = Some(Difference {
            entry: suspect.entry,
            finding: finding.into(),
            text: text.into(),
            repair_from: self.batches.given().max(suspect.entry).max(suspect.captured.next()),
            since: self.now,
        });
    }

    fn explain(&self, Suspect { entry, cause, seen, .. }: Suspect) -> String {
        let what = match cause {
            Cause::Replaced => {
                return format!("at entry {seen}, the results of another copy were accepted");
            }
            Cause::Replay => "gives another result than when it was answered",
            Cause::Surroundings | Cause::Unknown => "gives another result here than on the leader",
            Cause::Unprovable => {
                "may have been answered in other surroundings, and its result cannot be checked"
            }
            Cause::Work => {
                "has run a timer or the outcome of an effect in other surroundings, and no result \
                 shows whether a replay does the same"
            }
            Cause::State => "or a later one has left another state here than on a healthy copy",
            Cause::Doubt => "or an earlier one may have given a wrong result before the restart",
        };
        let recorded = self.sessions.proofs().recorded(self.sessions.version_at(entry));
        let changes =
            recorded.and_then(|it| self.results.surroundings.0.changes_since(&it.surroundings));
        let unknown = if self.is_foreign(entry) {
            "The packages have changed since that entry"
        } else {
            "No change of a package is known: look for the clock, random numbers, files and variables"
        };
        let changes =
            changes.map_or_else(|| unknown.to_owned(), |changes| format!("Changed: {changes}"));
        format!("entry {entry} {what}. {changes}")
    }

    /// Takes a copy out of use, after the batches in flight.
    pub(super) fn follow_difference(&mut self) {
        if let Some(text) = self.results.difference.as_ref().map(|it| Arc::clone(&it.text))
            && self.is_attached()
        {
            self.drain(&text);
            self.health.stopped(self.now);
        }
    }

    /// Returns whether the connected state machine, which has applied `applied`, must not get the next
    /// entries. It is restored if `snapshot` is new enough.
    pub(in crate::pipeline) fn awaits_repair(
        &mut self,
        applied: Index,
        snapshot: Option<&SnapshotMeta>,
    ) -> bool {
        if applied == Index(0) {
            self.forget_state();
        } else if applied > self.applied.index {
            self.results.doubt.note_lost_results(applied);
        }
        let difference = self.results.difference.as_ref();
        if difference.is_none() && !self.results.doubt.is_doubted {
            return false;
        }
        let from = difference.map_or(applied, |it| it.repair_from.max(applied));
        if let Some(snapshot) = snapshot.filter(|it| it.last.index >= from) {
            self.restore(snapshot.clone());
        } else if let Some(difference) = &mut self.results.difference {
            (difference.repair_from, self.reason) = (from, Arc::clone(&difference.text));
        } else if self.results.is_durable {
            self.results.suspect(self.results.new_suspect(applied, applied, Cause::Doubt));
            self.judge_results();
            self.results.doubt.is_doubted &=
                !self.results.suspects.is_empty() && !self.has_wrong_results();
        } else {
            self.discard("entries whose results were not checked");
        }
        true
    }

    /// The newest snapshot replaces the state.
    pub(super) fn forget_state(&mut self) {
        self.forget_unchecked_checksums();
        self.results.forget_state(self.switching.saved);
    }

    /// Takes the results from the session table of a healthy copy, for the retries of clients.
    pub(in crate::pipeline) fn adopt_results(&mut self, healthy: &SessionTable) {
        if self.has_wrong_results() && !matches!(self.machine, Machine::Attached) {
            self.sessions.adopt_results(healthy);
        }
    }
}
