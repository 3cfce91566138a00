//! A state can outlive the results that would have shown it to be wrong: `raft` ends, or the answer of
//! the program is lost. Such a state is *doubted*, and never used again.
//!
//! That is a risk for a command in other surroundings than the log names. So the data directory must
//! say that the state is doubtful before the state machine gets one.

use std::ops::RangeInclusive;

use crate::consensus::Index;

#[derive(Debug, Default)]
pub(crate) struct Doubt {
    pub(crate) is_doubted: bool,
    /// From the first to the last entry with that risk, until its result has arrived.
    risks: Option<RangeInclusive<Index>>,
    note: Note,
}

/// The note in the data directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Note {
    #[default]
    Absent,
    Wanted,
    Written,
}

impl Doubt {
    pub(super) fn add_risk(&mut self, entry: Index) {
        self.risks = Some(self.risks.as_ref().map_or(entry, |it| *it.start())..=entry);
    }

    pub(super) fn note_applied(&mut self, entry: Index) {
        self.risks.take_if(|it| *it.end() <= entry);
    }

    /// A state machine has applied the entries up to `applied`, but the last results are lost.
    pub(super) fn note_lost_results(&mut self, applied: Index) {
        self.is_doubted |= self.risks.take().is_some_and(|it| *it.start() <= applied);
    }

    /// The queue of entries begins again.
    pub(super) fn begin(&mut self) {
        self.risks = None;
    }

    pub(super) fn forget_state(&mut self) {
        (self.is_doubted, self.risks) = (false, None);
    }

    pub(super) fn is_open(&self) -> bool {
        self.is_doubted || self.risks.is_some()
    }

    /// The first entry that waits for the note.
    pub(super) fn held(&self) -> Option<Index> {
        self.risks.as_ref().filter(|_| self.note != Note::Written).map(|it| *it.start())
    }

    /// Records what the task that keeps the note was told.
    pub(crate) fn want_note(&mut self, is_wanted: bool) {
        if !is_wanted {
            self.note = Note::Absent;
        } else if self.note == Note::Absent {
            self.note = Note::Wanted;
        }
    }

    /// A note that is no longer wanted is about to be removed.
    pub(crate) fn note_written(&mut self) {
        if self.note == Note::Wanted {
            self.note = Note::Written;
        }
    }
}
