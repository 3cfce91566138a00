//! Asks the state machine for a checksum at the entries where the copies are compared, and decides
//! when this node wants the next one.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use protocol::compat::Worded;
use protocol::machine::Capabilities;

use super::{Results, View};
use crate::consensus::Index;
use crate::control::Findings;

/// A slow peer can still be compared at this many entries.
const KEPT_CHECKSUMS: usize = 4;
/// The pause between two comparisons is at least this many times as long as the last one took.
const PAUSE_FACTOR: u64 = 10;
/// A copy in other surroundings is compared after this many ticks, for each that the last comparison took.
const FOREIGN_PAUSE_FACTOR: u64 = 100;
/// A comparison or a restore is slow from this many ticks on: 1 s by default.
const SLOW_TICKS: u64 = 100;
/// Slow comparisons in a row may hold up the commands for this long. Then they end, until one that an
/// operator has asked for is quick. A single one may only have met a busy machine.
const SLOW_BUDGET_TICKS: u64 = 3 * SLOW_TICKS;
/// The pause doubles with each attempt that gives no checksum, at most this often.
const MAX_DOUBLINGS: u32 = 5;

/// Times are in ticks.
#[derive(Debug, Default)]
pub(crate) struct Checksums {
    /// `None`: only when an operator asks.
    pub(crate) interval: Option<u64>,
    /// The newest comparison in the log.
    pub(crate) newest: Index,
    newest_at: u64,
    /// The same, until the state machine is asked. A replay computes no older checksum.
    pub(crate) wanted: Option<Index>,
    /// When the state machine was asked, until it answers.
    asked_at: Option<u64>,
    took: u64,
    /// How long the last slow comparisons in a row have taken.
    slow: u64,
    failures: u32,
    /// Whether the program has run since the newest comparison. Even a query may change its state.
    pub(crate) is_touched: bool,
    /// The last entry that it has run in other surroundings, and the last that has got a checksum.
    foreign: Index,
    summed: Index,
    /// An operator has asked, or another version has begun.
    pub(crate) is_urgent: bool,
    found: VecDeque<(Index, u64)>,
    /// Why the last attempt gave no checksum.
    pub(crate) problem: Option<String>,
    /// Why the state machine must not be used any more.
    pub(crate) difference: Option<Arc<str>>,
}

impl Checksums {
    pub(crate) fn note_comparison(&mut self, index: Index, now: u64) {
        (self.newest, self.newest_at, self.wanted) = (index, now, Some(index));
        (self.is_urgent, self.is_touched, self.problem) = (false, false, None);
    }

    pub(super) fn note_switch(&mut self) {
        self.is_urgent |= self.interval.is_some() && !self.is_costly();
        self.failures = 0;
    }

    /// A state that is slow to load is slow to compare.
    pub(crate) fn note_restore(&mut self, took: u64) {
        if took >= SLOW_TICKS {
            self.slow = SLOW_BUDGET_TICKS;
        }
    }

    /// Whether no upgrade and no handover is worth a comparison. A program that owns its state then gets one only on request.
    pub(crate) fn is_costly(&self) -> bool {
        self.slow >= SLOW_BUDGET_TICKS
    }

    pub(crate) fn answered(&mut self, index: Index, checksum: Worded<u64>, now: u64) {
        let Some(asked_at) = self.asked_at.take() else { return };
        self.took = now - asked_at;
        if self.took >= SLOW_TICKS {
            self.slow += self.took;
        } else if checksum.is_ok() {
            self.slow = 0;
        }
        match checksum {
            Ok(checksum) => {
                (self.failures, self.summed) = (0, index);
                self.found.drain(..self.found.len().saturating_sub(KEPT_CHECKSUMS - 1));
                self.found.push_back((index, checksum));
            }
            Err(reason) => {
                self.failures = MAX_DOUBLINGS.min(self.failures + 1);
                (self.problem, self.is_touched) = (Some(reason), true);
            }
        }
    }

    /// Whether the state machine may be busy with a checksum.
    pub(crate) fn is_awaited(&self) -> bool {
        self.asked_at.is_some()
    }

    /// Whether the last comparison has taken a small part of the time since it began.
    pub(crate) fn is_rested(&self, now: u64) -> bool {
        !self.is_awaited() && (self.is_urgent || now >= self.newest_at + PAUSE_FACTOR * self.took)
    }

    /// Commands go on while tables are compared, so those are compared at any size.
    fn is_due(&self, now: u64, has_tables: bool) -> bool {
        let is_over = |interval: u64| now >= self.newest_at + (interval << self.failures);
        let is_wanted = |interval| {
            self.is_touched && is_over(interval)
                || self.foreign > self.summed
                    && self.failures < MAX_DOUBLINGS
                    && is_over(FOREIGN_PAUSE_FACTOR * self.took.max(1))
        };
        let is_affordable = has_tables || !self.is_costly();
        self.is_rested(now)
            && (self.is_urgent || is_affordable && self.interval.is_some_and(is_wanted))
    }

    /// The program has run this entry in other surroundings than the log names.
    pub(super) fn note_foreign_run(&mut self, entry: Index) {
        self.foreign = entry;
    }

    /// Forgets the checksums at these entries.
    pub(super) fn forget(&mut self, entries: Range<Index>) {
        self.found.retain(|(at, _)| !entries.contains(at));
    }

    /// Returns whether the state machine must be asked for a checksum now, because the last batch has
    /// ended at the comparison. It gets its calls in order, so no command waits for the answer.
    pub(crate) fn ask(&mut self, last_sent: Index, now: u64) -> bool {
        if self.wanted.take_if(|at| *at == last_sent).is_none() {
            return false;
        }
        let is_free = !self.is_awaited();
        if is_free {
            self.asked_at = Some(now);
        } else {
            self.is_touched = true;
        }
        is_free
    }

    /// Copies in other surroundings must not outvote the one whose answers the log keeps. So a checksum
    /// counts only when the results before it have passed their marks.
    fn checked(&self, results: &Results, applied: Index) -> impl Iterator<Item = (Index, u64)> {
        let counts = move |at| at <= applied && results.is_marked_up_to(at);
        self.found.iter().copied().filter(move |(at, _)| counts(*at))
    }

    fn told(&self, results: &Results, applied: Index) -> impl Iterator<Item = (Index, u64)> {
        self.checked(results, applied).filter(|(at, _)| !results.unconfirmed.withholds(*at))
    }

    /// Returns the newest checksum, if another copy must confirm it.
    pub(super) fn unconfirmed(&self, view: &View<'_>, results: &Results) -> Option<(Index, u64)> {
        let newest = self.checked(results, view.copy.highest_applied).last();
        newest.filter(|(at, _)| results.unconfirmed.covers(*at))
    }

    /// Whether a checksum waits for the marks of the results before it.
    pub(super) fn withholds(&self, view: &View<'_>, results: &Results) -> bool {
        view.copy.is_attached
            && self.checked(results, view.copy.highest_applied).count() < self.found.len()
    }

    /// The followers tell theirs only when the leader is not busy, and the leader waits for them.
    fn awaits_leader(&self, view: &View<'_>, results: &Results) -> bool {
        view.copy.has_other_leader
            && self.unconfirmed(view, results).is_some_and(|it| results.unconfirmed.withholds(it.0))
    }

    pub(super) fn forget_unchecked(&mut self, results: &Results, highest_applied: Index) {
        self.found = self.told(results, highest_applied).collect();
    }

    pub(super) fn findings(&self, view: &View<'_>, results: &Results) -> Findings {
        let copy = &view.copy;
        let will_reach = |at| copy.applied.index < at && !copy.is_broken;
        let has_checksum = Capabilities::of_type(view.sessions.machine()).has_user_code();
        let may_have_one = self.is_urgent || copy.is_attached && has_checksum;
        Findings {
            seen: view.sessions.last_index(),
            is_due: may_have_one && self.is_due(copy.now, copy.can.has_tables),
            is_busy: self.is_awaited()
                || self.wanted.is_some_and(will_reach)
                || self.withholds(view, results)
                || self.awaits_leader(view, results),
            differs: self.difference.is_some() || results.is_stopped(),
            checksums: self.told(results, copy.highest_applied).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the pause after a comparison that took this long, if the program runs again.
    fn pause(checksums: &mut Checksums, took: u64, checksum: Worded<u64>) -> Option<u64> {
        checksums.note_comparison(Index(7), 0);
        (checksums.asked_at, checksums.is_touched) = (Some(0), true);
        checksums.answered(Index(7), checksum, took);
        (0..10_000).find(|now| checksums.is_due(*now, false))
    }

    #[test]
    fn comparisons_are_rarer_if_they_take_long_or_fail() {
        let checksums = &mut Checksums { interval: Some(100), ..Checksums::default() };
        let pauses = [(); 6].map(|()| pause(checksums, 1, Err(String::new())).unwrap());
        assert_eq!(pauses, [200, 400, 800, 1600, 3200, 3200]);
        assert_eq!([1, 30].map(|took| pause(checksums, took, Ok(1))), [Some(100), Some(300)]);
    }

    #[test]
    fn long_comparisons_end_until_one_is_quick() {
        let checksums = &mut Checksums { interval: Some(100), ..Checksums::default() };
        let pauses = [150, 150, 1, 600].map(|took| pause(checksums, took, Ok(1)));
        assert_eq!(pauses, [Some(1500), None, Some(100), None]);
        let checksums =
            &mut Checksums { interval: Some(100), is_touched: true, ..Checksums::default() };
        checksums.note_restore(SLOW_TICKS);
        checksums.note_switch();
        assert!(!checksums.is_due(10_000, false));
    }

    #[test]
    fn tables_are_compared_at_any_size_within_a_tenth_of_the_time() {
        let checksums = &mut Checksums { interval: Some(100), ..Checksums::default() };
        checksums.note_restore(SLOW_TICKS);
        assert_eq!(pause(checksums, 6000, Ok(1)), None);
        assert_eq!([59_999, 60_000].map(|now| checksums.is_due(now, true)), [false, true]);
    }
}
