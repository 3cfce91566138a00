//! A copy whose results contradict the log gets nothing more, and answers nothing. Its node keeps its
//! id, log and vote.
//!
//! The copy goes on when a snapshot from after the difference has replaced its state, or when the log
//! excuses the difference. A program that starts again without a state gets another try.

use std::sync::Arc;

use protocol::machine::failure::DIFFERS;

use super::{Cause, Results, Suspect, Verdict};
use crate::checks::View;
use crate::consensus::{Index, SnapshotMeta};
use crate::control::Difference;

/// After this many timeouts of the state machine, no healthy node is about to take over.
const PATIENCE: u64 = 3;

/// What the stage must do with a connected state machine that must not get the next entries.
#[derive(Debug)]
pub(crate) enum Repair {
    /// This snapshot is new enough to replace the state.
    Restore(SnapshotMeta),
    /// Wait for a newer snapshot. The text is for operators.
    Wait(Arc<str>),
    /// The state is durable and doubted, and has been judged like a wrong result.
    Judged(Verdict),
    /// The state is doubted, and a restart of the program drops it.
    Discard,
}

impl Results {
    /// Whether the results of this copy contradict the log.
    pub(crate) fn is_stopped(&self) -> bool {
        self.difference.is_some()
    }

    /// Returns why the copy is stopped, for operators.
    pub(crate) fn reason_for_stop(&self) -> Option<Arc<str>> {
        self.difference.as_ref().map(|it| Arc::clone(&it.text))
    }

    /// Whether callers should stop waiting for a healthy copy.
    pub(crate) fn is_stopped_for_long(&self, view: &View<'_>) -> bool {
        self.difference.as_ref().is_some_and(|it| view.has_waited(it.since, PATIENCE))
    }

    pub(super) fn stop_copy(&mut self, view: &View<'_>, suspect: Suspect) -> Verdict {
        if self.difference.as_ref().is_some_and(|it| it.entry == suspect.entry) {
            return Verdict::Continue;
        }
        let finding = self.explain(view, suspect);
        let restart = if self.is_durable {
            "empty the directory of the state machine, and restart"
        } else {
            "and restart"
        };
        let advice = if view.sessions.resolution().is_some() {
            "accept what the writes do here with `outrigger recompute`".to_owned()
        } else {
            format!(
                "undo the change, {restart}; or accept the new results with `outrigger recompute`"
            )
        };
        let text = format!(
            "{DIFFERS}{finding}. A healthy copy will restore this one. If there is none, {advice}"
        );
        self.difference = Some(Difference {
            entry: suspect.entry,
            finding: finding.into(),
            text: text.into(),
            repair_from: view.copy.given.max(suspect.entry).max(suspect.captured.next()),
            since: view.copy.now,
        });
        Verdict::Stop(suspect.entry)
    }

    fn explain(&self, view: &View<'_>, Suspect { entry, cause, seen, .. }: Suspect) -> String {
        let what = match cause {
            Cause::Replaced => {
                return format!("at entry {seen}, the results of another copy were accepted");
            }
            Cause::Writes => {
                return format!(
                    "the writes of entry {entry} do something else here than on the leader"
                );
            }
            Cause::Doubt if view.sessions.runs_once(entry) => {
                return format!("before the restart, this copy was in doubt at entry {entry}");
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
        let recorded = view.sessions.proofs().recorded(view.sessions.version_at(entry));
        let changes = recorded.and_then(|it| self.surroundings.0.changes_since(&it.surroundings));
        let unknown = if self.is_foreign(view, entry) {
            "The packages have changed since that entry"
        } else {
            "No change of a package is known: look for the clock, random numbers, files and variables"
        };
        let changes =
            changes.map_or_else(|| unknown.to_owned(), |changes| format!("Changed: {changes}"));
        format!("entry {entry} {what}. {changes}")
    }

    /// Returns the repair of a connected state machine that has applied `applied`, if it needs one.
    pub(in crate::checks) fn repair(
        &mut self,
        view: &View<'_>,
        applied: Index,
        snapshot: Option<&SnapshotMeta>,
    ) -> Option<Repair> {
        if applied > view.copy.applied.index {
            self.doubt.note_lost_results(applied);
        }
        if self.difference.is_none() && !self.doubt.is_doubted {
            return None;
        }
        let from = self.difference.as_ref().map_or(applied, |it| it.repair_from.max(applied));
        Some(if let Some(snapshot) = snapshot.filter(|it| it.last.index >= from) {
            Repair::Restore(snapshot.clone())
        } else if let Some(difference) = &mut self.difference {
            difference.repair_from = from;
            Repair::Wait(Arc::clone(&difference.text))
        } else if self.is_durable {
            self.suspect(self.new_suspect(applied, applied, Cause::Doubt));
            let verdict = self.judge(view);
            self.doubt.is_doubted &= self.has_suspects() && !self.is_stopped();
            Repair::Judged(verdict)
        } else {
            Repair::Discard
        })
    }
}
