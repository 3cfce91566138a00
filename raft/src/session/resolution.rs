//! Which [result entries](ResultPart) count, and up to which entry the commands and events have a result.
//!
//! The leader runs the oldest entries that lack a result, as far as it has seen the log. So its result counts
//! unless the log has since got another result that counts, a quarantine or a switch. The last two claim
//! entries that lack a result, and never reach behind one.

use std::collections::BTreeSet;

use protocol::machine::versions::Version;
use protocol::tables::brakes::{Brakes, Pause};
use protocol::tables::edits::Edit;
use protocol::tables::execution::{AbortedRun, Cause};
use serde::{Deserialize, Serialize};

use crate::command::{Command, ResultPart};
use crate::consensus::Index;

/// With more entries that wait for a result, the leader takes no new command. Each one costs every node memory.
const MAX_WAITING_ENTRIES: u64 = 1 << 18;

/// Exists once results have begun. Snapshots contain it as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Resolution {
    /// The entries up to here have run on every copy.
    pub(crate) begun_at: Index,
    /// No entry up to here lacks a result.
    pub(crate) resolved: Index,
    /// The newest switch, or else `begun_at`.
    pub(crate) switched_at: Index,
    /// A result counts only if its leader has seen this entry.
    changed_at: Index,
    /// The last parts of the results that do not count. A replay must pass them by, too.
    void: BTreeSet<Index>,
    /// The aborted runs of the entries after `resolved`.
    notes: Vec<Note>,
    /// Why the migrations of the newest version fail.
    pub(crate) unfit: Option<String>,
    /// From level 13 on.
    #[serde(default, skip_serializing_if = "are_unused")]
    pub(crate) brakes: Brakes,
}

fn are_unused(brakes: &Brakes) -> bool {
    *brakes == Brakes::default()
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Note {
    entry: Index,
    work: Option<String>,
    reason: String,
    /// Whether this run was aborted twice.
    is_given_up: bool,
}

impl Resolution {
    pub(crate) fn begin(at: Index) -> Self {
        let (void, notes) = (BTreeSet::new(), Vec::new());
        Self {
            begun_at: at,
            resolved: at,
            switched_at: at,
            changed_at: at,
            void,
            notes,
            unfit: None,
            brakes: Brakes::default(),
        }
    }

    pub(crate) fn fold(&mut self, index: Index, part: &ResultPart) {
        // Folded a second time, a result that has counted would become void.
        assert!(index > self.changed_at, "result entry {index} is folded out of order");

        if part.has_more {
            return;
        } else if Index(part.seen) < self.changed_at {
            self.void.insert(index);
            return;
        }
        (self.changed_at, self.unfit) = (index, None);
        self.resolved = self.resolved.max(Index(part.last));
        self.notes.retain(|note| note.entry > self.resolved);
        let Some(aborted_run) = &part.aborted_run else { return };
        let AbortedRun { entry, work, reason, .. } = aborted_run.clone();
        if aborted_run.cause() == Cause::Migrations {
            self.unfit = Some(reason);
            // The nodes go back to the version that was taken back, because this one cannot run any entry.
            let has_come_back = std::mem::take(&mut self.brakes.is_rolled_back);
            self.brakes.barred.pop_if(|_| has_come_back);
        } else if let Some(note) = self.notes.iter_mut().find(|note| note.is_of(aborted_run)) {
            (note.reason, note.is_given_up) = (reason, true);
        } else {
            self.notes.push(Note { entry: Index(entry), work, reason, is_given_up: false });
        }
    }

    /// The quarantine at this index takes an entry from the runs that are under way.
    pub(crate) fn claim(&mut self, index: Index) {
        self.changed_at = index;
    }

    /// The switch at this index gives all entries without a result to another version, which gets its
    /// own tries. Returns the first of these entries.
    pub(super) fn switch(&mut self, index: Index) -> Index {
        (self.changed_at, self.switched_at, self.unfit) = (index, index, None);
        self.notes.clear();
        self.resolved.next()
    }

    /// Notes that this switch replaces the `present` version. Returns the version after it.
    pub(super) fn note_versions(&mut self, present: Version, switch: &Command) -> Version {
        let new = switch.switch().0;
        match switch.rolled_back() {
            None => self.brakes.upgrade((present, new), self.unfit.is_none()),
            Some(bad) if bad == present => self.brakes.roll_back(bad, new),
            // Another switch has come first, and the operator has not meant its version.
            Some(_) => return present,
        }
        new
    }

    /// Follows an event, if it is a pause or ends one.
    pub(super) fn note_event(&mut self, index: Index, event: &Command) {
        match Edit::of_pauses(&event.body) {
            Some(Edit::Pause { function, user }) => {
                self.brakes.pause(function, Pause { user, since_ms: event.time_ms });
            }
            Some(Edit::Resume { function, .. }) => self.brakes.resume(function.as_deref(), index.0),
            Some(_) | None => {}
        }
    }

    /// Whether the result whose last part has this index counts.
    pub(crate) fn counts(&self, index: Index) -> bool {
        !self.void.contains(&index)
    }

    /// Whether too many entries up to `last` wait for a result. A copy applies none that does.
    pub(crate) fn is_far_behind(&self, last: Index, applied: Index) -> bool {
        last.0.saturating_sub(self.resolved.max(applied).0) > MAX_WAITING_ENTRIES
    }

    /// Whether the log says that the same run was aborted before.
    pub(crate) fn has_noted(&self, aborted_run: &AbortedRun) -> bool {
        self.notes.iter().any(|note| note.is_of(aborted_run))
    }

    /// Returns the runs that have had their last try.
    pub(crate) fn given_up(&self) -> Vec<AbortedRun> {
        let aborted_run = |Note { entry, work, reason, .. }| AbortedRun {
            entry: entry.0,
            work,
            reason,
            ..AbortedRun::default()
        };
        self.notes.iter().filter(|note| note.is_given_up).cloned().map(aborted_run).collect()
    }

    pub(super) fn compacted(&mut self, base: Index) {
        self.void = self.void.split_off(&base.next());
    }

    /// Returns it for a log that ends at `last`. Entries up to there can have lost their results.
    pub(super) fn up_to(mut self, last: Index) -> Option<Self> {
        self.void.split_off(&last.next());
        self.brakes.resumed_at = self.brakes.resumed_at.min(last.0);
        let (resolved, changed_at) = (self.resolved.min(last), self.changed_at.min(last));
        (self.begun_at <= last).then_some(Self {
            resolved,
            switched_at: self.switched_at.min(last),
            changed_at,
            notes: Vec::new(),
            unfit: None,
            ..self
        })
    }

    /// Whether a table that ends at `last` can have it.
    pub(super) fn fits(&self, last: Index) -> bool {
        self.begun_at <= self.resolved && self.resolved.max(self.changed_at) <= last
    }
}

impl Note {
    fn is_of(&self, aborted_run: &AbortedRun) -> bool {
        (self.entry.0, &self.work) == (aborted_run.entry, &aborted_run.work)
    }
}

#[cfg(test)]
mod tests {
    use protocol::tables::execution::{Ran, Run};

    use super::*;

    fn fold(resolution: &mut Resolution, at: u64, seen: u64, ran: Ran) -> bool {
        let part = ResultPart::of(&ResultPart::payloads(Index(seen), ran)[0]).unwrap();
        resolution.fold(Index(at), &part);
        resolution.counts(Index(at))
    }

    fn up_to(last_index: u64) -> Ran {
        Ran { last_index, runs: vec![Run::default()], aborted_run: None, recorded_changes: None }
    }

    #[test]
    fn second_result_for_the_same_entries_does_not_count() {
        let mut resolution = Resolution::begin(Index(1));
        assert!(fold(&mut resolution, 4, 3, up_to(2)));
        assert!(!fold(&mut resolution, 5, 3, up_to(3)));
        assert_eq!(resolution.resolved, Index(2));
        assert!(fold(&mut resolution, 6, 5, up_to(3)));
    }

    #[test]
    fn result_does_not_count_after_a_quarantine_that_its_leader_had_not_seen() {
        let mut resolution = Resolution::begin(Index(1));
        resolution.claim(Index(3));
        assert!(!fold(&mut resolution, 4, 2, up_to(2)));
        assert!(fold(&mut resolution, 5, 3, up_to(3)));
    }

    #[test]
    fn only_entries_that_are_neither_applied_nor_resolved_are_a_backlog() {
        let (mut resolution, last) = (Resolution::begin(Index(1)), Index(MAX_WAITING_ENTRIES + 2));
        assert_eq!(
            [0, 2].map(|applied| resolution.is_far_behind(last, Index(applied))),
            [true, false]
        );
        fold(&mut resolution, 4, 3, up_to(2));
        assert!(!resolution.is_far_behind(last, Index(0)));
    }

    #[test]
    fn switch_claims_the_entries_without_a_result_and_gives_them_new_tries() {
        let mut resolution = Resolution::begin(Index(1));
        let death = || Ran {
            aborted_run: Some(AbortedRun { entry: 2, ..AbortedRun::default() }),
            ..Ran::default()
        };
        let given_up = [3, 4].map(|at| {
            fold(&mut resolution, at, at - 1, death());
            resolution.given_up().len()
        });
        assert_eq!(given_up, [0, 1]);
        assert_eq!((resolution.switch(Index(5)), resolution.given_up()), (Index(2), Vec::new()));
        assert!(!fold(&mut resolution, 6, 4, up_to(2)));
    }
}
