//! Equal results can hide different states. So a copy that has run the program in other surroundings
//! than the log names is *unconfirmed*: it asks for a comparison, and tells its checksum only when it
//! knows that of a copy that counts. Otherwise two such copies would outvote the one that was right.
//!
//! For a follower, the leader counts. A leader is unconfirmed only after a replay, and then all copies count.
//! A leader that hands over compares such a successor first, after its last command.

use std::ops::RangeInclusive;

use super::DigestCommits;
use super::results::Cause;
use crate::consensus::Index;
use crate::control::Confirmation;

#[derive(Debug, Default)]
pub(super) struct Unconfirmed {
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
    pub(super) fn covers(&self, entry: Index) -> bool {
        self.entries.as_ref().is_some_and(|it| *it.start() <= entry)
    }

    pub(super) fn withholds(&self, entry: Index) -> bool {
        self.covers(entry) && entry > self.told
    }
}

impl DigestCommits {
    pub(super) fn needs_comparison(&self) -> bool {
        let next = self.applied.index.next();
        let will_be = self.is_checked(next)
            && self.is_foreign(next)
            && !self.can.has_tables
            && self.sessions.version_at(next).is_some();
        will_be || self.results.unconfirmed.entries.is_some()
    }

    pub(in crate::pipeline) fn confirm(&mut self, entry: Index, confirmation: Confirmation) {
        let (leads, results) = (self.other_leader.is_none(), &mut self.results);
        let Some((first, last)) =
            results.unconfirmed.entries.clone().map(RangeInclusive::into_inner)
        else {
            return;
        };
        self.checksums.forget_between(first, entry);
        match confirmation {
            Confirmation::Equal => {
                results.unconfirmed.entries = Some(entry.next()..=last).filter(|it| !it.is_empty());
            }
            Confirmation::Unknown => results.unconfirmed.told = entry,
            // The leader of that comparison had none. This one may be as unconfirmed as this copy.
            Confirmation::Differs if entry <= results.unconfirmed.told && !leads => {}
            Confirmation::Differs => {
                self.checksums.forget_between(entry, entry.next());
                results.suspect(results.new_suspect(first, entry, Cause::State));
                self.judge_results();
            }
        }
    }
}
