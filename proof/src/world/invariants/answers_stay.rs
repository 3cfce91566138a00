//! Checks that no answer shows another past than the one with which the run ends. A read shows the
//! whole [past](Past) of the copy that answers it, whatever its key. A result shows the past of a
//! copy that has computed it.
//!
//! The one exception is the last second of a leader that failed. Take the first entry at which the
//! pasts differ, and the first committed mark that covers it:
//!
//! - A result or a linearizable read may differ if it was asked for before the term of that mark had
//!   committed anything. So it is from an earlier leader, whose own mark was never committed.
//! - A read from a copy may differ if the entry is older than the first mark of that term and those
//!   surroundings, and the read claims to be from before the commit of that first mark. The copy
//!   must also have treated the entry as an earlier leader's package does.
//!
//! An operator may also accept other results, if the log needs both packages.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Buf as _, BufMut as _, Bytes};
use protocol::client::Outcome as Said;
use protocol::machine::{Applied, CommandResult};
use protocol::tables::lineage::Change;
use raft::command::HEADER_BYTES;
use raft::consensus::{Index, Term};
use serde::Deserialize;

use super::super::features::Feature;
use super::super::machine::{Past, Script};
use super::super::queue::Time;
use super::World;
use crate::history::{Answer, Call, Operation, Outcome};
use crate::kv_program::Package;

/// The kind of the entries that name themselves.
const TAGGED: u8 = 12;

#[derive(Debug, Default)]
pub struct Answers {
    /// All results that any copy has computed.
    results: BTreeMap<u64, Vec<(Said, Past)>>,
    /// The states that queries have seen. The answer to a query ends with its place here.
    states: Vec<(u64, Past)>,
    /// The answered operations, which are not in the history yet.
    told: Vec<(Operation, Shown)>,
    marks: Vec<Mark>,
    /// When the first entry of each term was committed.
    begun: BTreeMap<Term, Time>,
    /// Whether the leader of a term has had the new package, or the old one.
    led: BTreeSet<(Term, bool)>,
    may_recompute: bool,
    recomputed_at: Time,
}

/// What an answer shows, and the time from which it claims to be true.
#[derive(Debug)]
pub enum Shown {
    Result { entry: u64, result: Said, asked: Time },
    Read { state: usize, asked: Time },
    CopyRead { state: usize, since: Time },
}

#[derive(Debug)]
struct Mark {
    /// Its own entry, and the last one that it covers.
    entry: u64,
    last: u64,
    /// The term, and the checksum of the surroundings.
    leader: (Term, u32),
    committed: Time,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Tagged {
    Results {
        last: u64,
        surroundings: u32,
    },
    Unproven {},
    Void {},
    #[serde(rename = "results-begin")]
    ResultsBegin {},
    Lineage(Change),
}

/// Removes the place of the state from the answer to a query, and returns it.
pub fn take_state(said: &mut Said) -> Option<usize> {
    let Said::Done(bytes) = said else { return None };
    usize::try_from(bytes.split_off(bytes.len().checked_sub(size_of::<u64>())?).get_u64()).ok()
}

/// Returns the first entry up to `last` that only one of the pasts has.
fn first_difference(ours: &Past, theirs: &Past, last: u64) -> Option<u64> {
    ours.symmetric_difference(theirs).next().copied().filter(|entry| *entry <= last)
}

impl Answers {
    pub fn push(&mut self, operation: Operation, shown: Shown) {
        self.told.push((operation, shown));
    }

    /// Returns each past that the answer may be from, with its first entry that contradicts `truth`.
    /// Empty if the answer is true.
    fn contradictions(&self, shown: &Shown, truth: &Past) -> Vec<(u64, &Past)> {
        let pasts: Vec<_> = match shown {
            Shown::Result { entry, result, .. } => {
                let all = self.results.get(entry).into_iter().flatten();
                all.filter(|(it, _)| it == result).map(|(_, past)| (*entry, past)).collect()
            }
            Shown::Read { state, .. } | Shown::CopyRead { state, .. } => {
                vec![(self.states[*state].0, &self.states[*state].1)]
            }
        };
        let differs = |(last, past)| Some((first_difference(past, truth, last)?, past));
        pasts.into_iter().map(differs).collect::<Option<_>>().unwrap_or_default()
    }

    fn mark_of(&self, entry: u64) -> Option<usize> {
        self.marks.iter().position(|mark| mark.last >= entry)
    }

    /// Whether the exception at the head of this file covers the answer.
    fn is_excused(&self, shown: &Shown, entry: u64, past: &Past) -> bool {
        let Some(at) = self.mark_of(entry) else { return false };
        let leader = self.marks[at].leader;
        match *shown {
            Shown::Result { asked, .. } | Shown::Read { asked, .. } => {
                asked < self.begun[&leader.0].max(self.recomputed_at)
            }
            Shown::CopyRead { since, .. } => {
                let earlier = self.marks[..at].iter().rposition(|mark| mark.leader != leader);
                let first = &self.marks[earlier.map_or(0, |earlier| earlier + 1)];
                let from = earlier.map_or(Term(0), |earlier| self.marks[earlier].leader.0);
                let has_led = |term| self.led.contains(&(Term(term), past.contains(&entry)));
                since < self.recomputed_at
                    || entry < first.entry
                        && since < first.committed
                        && (from.0..=leader.0.0).any(has_led)
            }
        }
    }
}

impl World {
    fn past_in(&self, slot: usize) -> Option<(u64, Past)> {
        let machine = self.slots[slot].machine.as_ref()?;
        self.plan.has(Feature::Packages).then(|| (machine.place().0, machine.state().past))
    }

    /// Records the results that a state machine has just computed.
    pub fn note_results(&mut self, slot: usize, applied: &Applied) {
        let Some((_, past)) = self.past_in(slot) else { return };
        for (entry, result) in (applied.first_index..).zip(applied.results.iter().cloned()) {
            let said = match result {
                CommandResult::Done(bytes) => Said::Done(bytes),
                CommandResult::Refused(bytes) => Said::Refused(bytes),
                CommandResult::Skipped => continue,
            };
            self.invariants
                .answers
                .results
                .entry(entry)
                .or_default()
                .push((said, Past::clone(&past)));
        }
    }

    /// Records the state that a query has just seen. See [`take_state`].
    pub fn note_state(&mut self, slot: usize, result: &mut CommandResult) {
        let (Some(state), CommandResult::Done(bytes)) = (self.past_in(slot), result) else {
            return;
        };
        let (states, mut longer) = (&mut self.invariants.answers.states, bytes.to_vec());
        longer.put_u64(states.len() as u64);
        states.push(state);
        *bytes = Bytes::from(longer);
    }

    /// Records the package of a leader.
    pub(super) fn note_package(&mut self, slot: usize, term: Term) {
        let package = self.slots[slot].script.as_ref().and_then(Script::loaded);
        self.invariants.answers.led.extend(package.map(|it| (term, it != Package::Old)));
    }

    /// Records an entry that was just committed.
    pub fn note_mark(&mut self, entry: u64) {
        let one = self.invariants.committed.get(Index(entry)).expect("the entry is committed");
        let answers = &mut self.invariants.answers;
        answers.begun.entry(one.term).or_insert(self.now);
        let Some(payload) = one.written.payload.as_ref().filter(|it| it[0] == TAGGED) else {
            return;
        };
        match serde_json::from_slice(&payload[HEADER_BYTES..]).expect("a known entry") {
            Tagged::Results { last, surroundings } => {
                let (leader, committed) = ((one.term, surroundings), self.now);
                answers.marks.push(Mark { entry, last, leader, committed });
            }
            Tagged::Unproven {} => panic!("entry {entry} ends the checks of a sound program"),
            Tagged::ResultsBegin {} => {}
            Tagged::Lineage(change) => self.follow_lineage(entry, one.term, change),
            Tagged::Void {} => {
                assert!(answers.may_recompute, "entry {entry} voids marks, but nobody has asked");
                answers.recomputed_at = self.now;
                self.coverage.count("logs whose new results an operator accepted");
            }
        }
    }

    /// Checks that the log of this leader, whose copy runs with neither package, needs both.
    pub fn permit_recompute(&mut self, slot: usize) {
        let (marks, saved) = (&self.invariants.answers.marks, self.slots[slot].snapshot.index.0);
        let after = &marks[marks.partition_point(|mark| mark.entry <= saved).saturating_sub(1)..];
        assert!(
            after.iter().any(|mark| mark.leader.1 != after[0].leader.1),
            "slot {slot} cannot replay the answers of one package: {}",
            self.summary()
        );
        self.invariants.answers.may_recompute = true;
    }

    /// Checks all answers at the end of a run, and adds those that are true to the history.
    pub fn check_answers(&mut self) {
        let Some((_, truth)) = self.leader().and_then(|slot| self.past_in(slot)) else { return };
        let answers = std::mem::take(&mut self.invariants.answers);
        for (operation, shown) in &answers.told {
            let wrong = answers.contradictions(shown, &truth);
            if let Some((entry, _)) = wrong.first() {
                assert!(
                    wrong.iter().any(|(entry, past)| answers.is_excused(shown, *entry, past)),
                    "an answer has changed: {operation:?} shows another result of entry {entry}. \
                     {shown:?}, {:?}",
                    answers.mark_of(*entry).map(|at| &answers.marks[at])
                );
                self.coverage.count("answers that have changed, and may");
            }
            let outcome = match (shown, &operation.outcome) {
                (
                    Shown::Result { entry, .. },
                    &(Outcome::Ok { at, .. } | Outcome::Refused { at }),
                ) if truth.contains(entry) || !wrong.is_empty() => {
                    let applied = Outcome::Ok { at, answer: Answer::Applied };
                    if truth.contains(entry) { Outcome::Refused { at } } else { applied }
                }
                _ if operation.call == Call::Get && !wrong.is_empty() => continue,
                (_, outcome) => outcome.clone(),
            };
            self.clients.history.push(Operation { outcome, ..operation.clone() });
        }
        let members = self.invariants.committed.newest_membership().into_iter();
        for slot in members.flat_map(|it| it.nodes.keys()).filter_map(|node| self.places.get(node))
        {
            let entry = self.past_in(*slot).and_then(|(at, it)| first_difference(&it, &truth, at));
            assert_eq!(entry, None, "slot {slot} keeps another result of this entry");
        }
    }
}
