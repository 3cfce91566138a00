//! What one copy has seen go wrong with its timers and outcomes. None of it is part of the state.
//!
//! [Failed work](protocol::machine::timers) must leave no change behind. If a state cannot undo one,
//! it is rebuilt from the snapshot and the log, and this time keeps the work without running it.
//! Each copy does that by itself, and so does each later replay. All get the same exception, as they
//! get the same results.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, Ordering};

use protocol::machine::agenda::Event;
use protocol::machine::failure::{REBUILDING, one_line};
use protocol::machine::timers::{Listing, MAX_EVENTS, Work};

use crate::machine::MachineError;

/// After this many failures, an entry fires no further timer. It must be the same on all nodes.
pub(crate) const FAILURES_PER_ENTRY: usize = 10;
const MAX_UNLOGGED: usize = 10_000;
const MAX_REFUSED: usize = 20;
/// Most kinds of refusals that are logged in a minute, and most lines for each.
const LOGGED_REFUSALS: usize = 100;

#[derive(Debug, Default)]
pub(crate) struct Mishaps {
    /// The work that has caused a rebuild, by its entry. Only entries after the snapshot are here.
    spoilers: BTreeMap<u64, Vec<Work>>,
    /// After a failure. A replay would need the rebuild again. And with a corrected library, the work
    /// would succeed in the past, which no result shows.
    wants_snapshot: AtomicBool,
    /// By id.
    unlogged: BTreeMap<String, Work>,
    refused: VecDeque<Work>,
    /// A minute of the cluster's time, and its refusals by kind.
    logged: (u64, BTreeMap<String, usize>),
}

impl Mishaps {
    /// Notes work that has left the state half changed. Returns the error that starts the rebuild,
    /// or `None` if another rebuild would not help.
    pub(crate) fn spoiled(&mut self, work: Work) -> Option<MachineError> {
        let (known, work) = (self.spoilers.entry(work.index).or_default(), one_lined(work));
        // One more for the outcome or the retry that the entry brings.
        if known.len() > FAILURES_PER_ENTRY || known.iter().any(|it| it.id == work.id) {
            return None;
        }
        let reason = format!("{REBUILDING}{}", work.id);
        known.push(work);
        Some(MachineError::Program(reason))
    }

    /// Returns the work that must not run at these entries.
    pub(crate) fn spoilers(&self, entries: RangeInclusive<u64>) -> impl Iterator<Item = &Work> {
        self.spoilers.range(entries).flat_map(|(_, all)| all)
    }

    /// Notes that the state has passed these entries.
    pub(crate) fn passed(&mut self, entries: RangeInclusive<u64>) {
        for work in self.spoilers(entries).cloned().collect::<Vec<_>>() {
            self.failed(work);
        }
    }

    pub(crate) fn is_snapshot_due(&self) -> bool {
        self.wants_snapshot.load(Ordering::Relaxed)
    }

    pub(crate) fn snapshot_began(&self) {
        self.wants_snapshot.store(false, Ordering::Relaxed);
    }

    /// No entry up to this one will be applied again by these rules.
    pub(crate) fn forget_spoilers(&mut self, upto: u64) {
        self.spoilers.retain(|index, _| *index > upto);
    }

    /// Remembers the error until the log has it.
    pub(crate) fn failed(&mut self, mut work: Work) {
        *self.wants_snapshot.get_mut() = true;
        work.error.get_or_insert_default();
        let work = one_lined(work);
        if self.unlogged.get(&work.id).is_none_or(|known| known.index <= work.index) {
            self.unlogged.insert(work.id.clone(), work);
        }
        if self.unlogged.len() > MAX_UNLOGGED {
            self.unlogged.pop_first();
        }
    }

    /// Call it after the failures up to this entry.
    pub(crate) fn note_event(&mut self, index: u64, event: &Event) {
        let is_logged = |it: &Work| it.index < index && it.error == event.reason;
        if let Some(id) = &event.failed
            && self.unlogged.get(id).is_some_and(is_logged)
        {
            self.unlogged.remove(id);
        }
    }

    /// A refusal often means that there is nothing left to do, so the work is not kept. But it can
    /// also come from a version that no longer knows the command. So many of one kind hide no other.
    pub(crate) fn refused(&mut self, work: Work) {
        let work = one_lined(work);
        if self.refused.iter().any(|it| it.index > work.index || it.id == work.id) {
            return; // A replay.
        }
        let (minute, counts) = &mut self.logged;
        if std::mem::replace(minute, work.time_ms / 60_000) != *minute {
            counts.clear();
        }
        let texts = [work.command.as_ref().or(work.effect.as_ref()), work.error.as_ref()];
        let kind = texts.map(|text| text.map_or("", |it| first_word(it))).join(" ");
        let kind = if counts.len() < LOGGED_REFUSALS || counts.contains_key(&kind) {
            kind
        } else {
            String::new()
        };
        let count = counts.entry(kind).or_default();
        *count += 1;
        if *count <= LOGGED_REFUSALS {
            let last = (*count == LOGGED_REFUSALS).then_some("; no more like it in this minute");
            let (name, reason, last) = (work.name(), work.error_text(), last.unwrap_or_default());
            tracing::info!(index = work.index, "the program has refused {name}: {reason}{last}");
        }
        if self.refused.len() == MAX_REFUSED {
            self.refused.pop_front();
        }
        self.refused.push_back(work);
    }

    /// Adds what only this copy knows to what its state lists.
    pub(crate) fn complete(&self, mut listing: Listing) -> Listing {
        listing.waiting.iter_mut().for_each(|it| shorten([&mut it.id, &mut it.command]));
        listing.failed = listing.failed.into_iter().map(one_lined).collect();
        for work in &mut listing.failed {
            if let Some(known) = self.unlogged.get(&work.id).filter(|it| it.index == work.index) {
                work.error.clone_from(&known.error);
            }
        }
        listing.refused = self.refused.iter().cloned().collect();
        listing.unlogged = self.unlogged.values().take(MAX_EVENTS as usize).cloned().collect();
        listing
    }
}

fn first_word(text: &str) -> &str {
    text.split(|it: char| !it.is_alphabetic()).find(|word| !word.is_empty()).unwrap_or_default()
}

fn one_lined(mut work: Work) -> Work {
    let texts = [&mut work.command, &mut work.effect, &mut work.error].into_iter().flatten();
    shorten(texts.chain([&mut work.id]));
    work
}

fn shorten<'a>(texts: impl IntoIterator<Item = &'a mut String>) {
    texts.into_iter().for_each(|text| *text = one_line(text));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn work(index: u64, id: &str, error: &str) -> Work {
        let mut work = Work::default();
        (work.index, work.id, work.error) = (index, id.to_owned(), Some(error.to_owned()));
        work
    }

    #[test]
    fn program_that_fails_again_at_known_work_gets_no_further_rebuild() {
        let mut mishaps = Mishaps::default();
        let rebuilds = [5, 5, 6].map(|index| mishaps.spoiled(work(index, "1-0", "")).is_some());
        assert_eq!(rebuilds, [true, false, true]);
        let ever_new = (0..99).filter_map(|it| mishaps.spoiled(work(7, &format!("2-{it}"), "")));
        assert_eq!(ever_new.count(), FAILURES_PER_ENTRY + 1);
        // Found by a test under load: `dev` said that the program does not start.
        let status = mishaps.spoiled(work(8, "1-0", "")).unwrap().to_string();
        assert!(protocol::compat::MachineState::of(&status).is_normal());
        mishaps.forget_spoilers(5);
        assert_eq!(mishaps.spoilers(0..=6).count(), 1);
    }

    #[test]
    fn error_is_offered_until_a_later_entry_has_it() {
        let mut mishaps = Mishaps::default();
        mishaps.failed(work(5, "1-0", "a\nbug"));
        for (index, reason, unlogged) in [(4, "a bug", 1), (6, "another", 1), (7, "a bug", 0)] {
            mishaps.note_event(index, &Event::error_of("1-0", reason));
            assert_eq!(mishaps.complete(Listing::default()).unlogged.len(), unlogged);
        }
    }
}
