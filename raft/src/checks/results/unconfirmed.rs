//! Equal results can hide different states. So a copy that has run the program in other surroundings
//! than the log names is *unconfirmed*: it asks for a comparison, and tells its checksum only when it
//! knows that of a copy that counts. Otherwise two such copies would outvote the one that was right.
//!
//! For a follower, the leader counts. A leader is unconfirmed only after a replay, and then all copies count.
//! A leader that hands over compares such a successor first, after its last command.

use std::ops::{Range, RangeInclusive};

use super::{Cause, Results, Verdict};
use crate::checks::View;
use crate::consensus::Index;
use crate::control::Confirmation;

#[derive(Debug, Default)]
pub(in crate::checks) struct Unconfirmed {
    /// From the first to the last entry that has run in other surroundings.
    entries: Option<RangeInclusive<Index>>,
    /// The last of them that was a replay.
    replayed: Index,
    /// Checksums up to this entry are told, because nobody can confirm them.
    told: Index,
}

impl Unconfirmed {
    pub(super) fn add(&mut self, entry: Index, is_replay: bool) {
        self.entries = Some(self.entries.as_ref().map_or(entry, |it| *it.start())..=entry);
        if is_replay {
            self.replayed = entry;
        }
    }

    /// What a leader has run for the first time is the truth.
    pub(super) fn note_leading(&mut self) {
        self.entries.take_if(|it| *it.start() > self.replayed);
    }

    /// Whether the state after this entry is unconfirmed.
    pub(in crate::checks) fn covers(&self, entry: Index) -> bool {
        self.entries.as_ref().is_some_and(|it| *it.start() <= entry)
    }

    pub(in crate::checks) fn withholds(&self, entry: Index) -> bool {
        self.covers(entry) && entry > self.told
    }
}

impl Results {
    pub(super) fn needs_comparison(&self, view: &View<'_>) -> bool {
        let next = view.copy.applied.index.next();
        let will_be = view.is_checked(next)
            && self.is_foreign(view, next)
            && !view.copy.can.has_tables
            && view.sessions.version_at(next).is_some();
        will_be || self.unconfirmed.entries.is_some()
    }

    /// Takes what the comparison at `entry` says, if the state is unconfirmed. Also returns the entries
    /// whose checksums must never be told.
    pub(in crate::checks) fn confirm(
        &mut self,
        view: &View<'_>,
        entry: Index,
        confirmation: Confirmation,
    ) -> Option<(Range<Index>, Verdict)> {
        let (first, last) = self.unconfirmed.entries.clone()?.into_inner();
        match confirmation {
            Confirmation::Equal => {
                self.unconfirmed.entries = Some(entry.next()..=last).filter(|it| !it.is_empty());
            }
            Confirmation::Unknown => self.unconfirmed.told = entry,
            // The leader of that comparison had none. This one may be as unconfirmed as this copy.
            Confirmation::Differs
                if entry <= self.unconfirmed.told && view.copy.has_other_leader => {}
            Confirmation::Differs => {
                self.suspect(self.new_suspect(first, entry, Cause::State));
                return Some((first.min(entry)..entry.next(), self.judge(view)));
            }
        }
        Some((first..entry, Verdict::Continue))
    }
}
