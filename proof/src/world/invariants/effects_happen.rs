//! Checks timers and effects by the attempts and the committed log. A timer fires once, and not
//! early. Only a leader starts an effect, and only a committed one. An effect is repeated after its
//! success only in another term, or after the end of the `state-machine` process.

use std::collections::{BTreeMap, BTreeSet};

use protocol::machine::agenda::{Event, Position, Review};
use raft::consensus::{Index, NodeId, RoleName, Term};

use super::super::coverage::{IDLE_WAKE_UPS, REPEATED_EFFECTS, SET_BACK_TIMERS};
use super::super::event::Part;
use super::super::machine::Begun;
use super::{Committed, World};
use crate::kv_program::{Plans, Receipts, Timer};

/// An idle cluster fires a timer within this time: four ticks, and the drift of the clocks.
const LATE_MS: u64 = 210;

#[derive(Debug, Default)]
pub struct Effects {
    /// The last term that each node has led.
    led: BTreeMap<NodeId, Term>,
    receipts: Receipts,
    /// Each effect that has got an outcome, with the term and the start of the process.
    finished: BTreeSet<(Position, Term, u64)>,
    /// The events that the attempts justify.
    outcomes: BTreeMap<Position, Vec<Event>>,
    /// The ids of the effects of tables that have begun.
    mails: BTreeSet<String>,
    /// The term of the first committed outcome of each effect.
    ended: BTreeMap<Position, Term>,
    /// Number of committed events.
    pub events: u64,
    /// After this entry, there are no clients and no faults.
    pub idle_after: Option<Index>,
}

impl Effects {
    /// Returns whether an outcome is committed.
    pub fn has_ended(&self, position: Position) -> bool {
        self.ended.contains_key(&position)
    }

    /// An effect of tables has begun, whose receiver knows it by this id.
    pub fn note_mail(&mut self, id: String) {
        self.mails.insert(id);
    }

    /// Checks the last state of the program, in which nothing waits.
    pub fn check_complete(&self, plans: &Plans) {
        self.receipts.check_complete(plans).unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(self.ended.len(), plans.effects_added, "effects have ended without an entry");
    }
}

impl World {
    pub(super) fn note_leader(&mut self, slot: usize) {
        let Some(raft) = &self.slots[slot].raft else { return };
        let core = raft.entries.raft();
        if core.role() == RoleName::Leader {
            let term = core.hard_state().term;
            self.invariants.effects.led.insert(self.slots[slot].node, term);
            self.note_package(slot, term);
        }
    }

    /// Checks that a leader starts no effect that an earlier leader has ended.
    pub fn check_review(&self, slot: usize, review: &Review) {
        let Effects { led, ended, .. } = &self.invariants.effects;
        for (position, _) in &review.start {
            let term = led.get(&self.slots[slot].node);
            assert!(
                ended.get(position).is_none_or(|ended| Some(ended) >= term),
                "slot {slot} starts {position:?}, which has ended in an earlier term"
            );
        }
    }

    /// Checks the attempts that have begun since the last call.
    pub fn check_attempts(&mut self, slot: usize) {
        let script = self.slots[slot].script.as_ref();
        let begun = script.and_then(|it| it.attempts(|all| std::mem::take(&mut all.begun)));
        begun.into_iter().flatten().for_each(|begun| self.check_attempt(slot, begun));
    }

    fn check_attempt(&mut self, slot: usize, Begun { effect, outcome, fault }: Begun) {
        self.print(|| format!("slot {slot} performs {}: {outcome:?} {fault:?}", effect.id));
        if let Some(fault) = fault {
            self.coverage.fault(fault);
        }
        let (here, id) = (&self.slots[slot], &effect.id);
        let (committed, effects) = (&self.invariants.committed, &mut self.invariants.effects);
        let position = Position::of(id).expect("the host has checked the id");
        let entry = committed.get(Index(position.0)).expect("an effect is not committed");
        let term = effects.led.get(&here.node).copied().unwrap_or_default();
        assert!(term >= entry.term, "slot {slot} performs {id}, but has not led since");
        let run = (position, term, here.starts[Part::Machine as usize]);
        assert!(
            !effects.finished.contains(&run),
            "slot {slot} repeats the finished effect {id} in the same term and process"
        );
        let Some(outcome) = outcome else { return };
        effects.finished.insert(run);
        let outcomes = effects.outcomes.entry(position).or_default();
        outcomes.push(Event::outcome(id, outcome));
        if outcomes.len() > 1 {
            self.coverage.count(REPEATED_EFFECTS);
        }
        let timer = effects.receipts.add(&effect).unwrap_or_else(|error| panic!("{error}"));
        let Some(timer) = timer else { return };
        if effects.idle_after.is_some_and(|index| timer.id.0 > index.0) {
            let late_ms = effect.time_ms - timer.at_ms;
            assert!(late_ms <= LATE_MS, "{timer:?} fires {late_ms} ms late in an idle cluster");
        }
        if check_delay(committed, timer, position) > 0 {
            self.coverage.count(SET_BACK_TIMERS);
        }
    }

    /// Checks an event that was committed.
    pub(super) fn check_event(&mut self, term: Term, event: &Event) {
        let effects = &mut self.invariants.effects;
        effects.events += 1;
        if let Some(position) = event.effect.as_deref().and_then(Position::of) {
            let is_true = effects.outcomes.get(&position).is_some_and(|all| all.contains(event));
            let id = event.effect.as_deref().unwrap_or_default();
            let is_mail = [id, id.rsplit('-').next().unwrap_or(id)]
                .iter()
                .any(|it| effects.mails.contains(*it));
            let is_true = is_true
                || is_mail
                || event.error.as_deref() == Some("its workflow has cancelled it");
            assert!(is_true, "no attempt had the outcome {event:?}");
            effects.ended.entry(position).or_insert(term);
            self.coverage.count("outcomes of effects");
        } else if self.clients.stopped {
            self.coverage.count(IDLE_WAKE_UPS);
        }
    }
}

/// Uses the times in the log, not those that the program got. Returns how far they were set back.
fn check_delay(committed: &Committed, timer: Timer, fired: Position) -> u64 {
    let written = |index| &committed.get(Index(index)).expect("it is committed").written;
    let between = (timer.id.0 + 1..=fired.0).map(written);
    let back_ms: u64 = between.filter_map(|it| it.event.as_ref()?.back_ms).sum();
    let due_ms = written(timer.id.0).time_ms + timer.delay_ms - back_ms;
    assert!(written(fired.0).time_ms >= due_ms, "{timer:?} fires early, at {fired:?}");
    back_ms
}
