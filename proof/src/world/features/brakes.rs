//! An operator pauses and resumes functions and effects, and rolls versions back. The nodes keep the files of the bad
//! version for some seconds. `invariants::brakes_hold` has the checks; those of `tables` and `once` require that all work ends.

use std::collections::BTreeMap;

use protocol::machine::agenda::{Position, Review};
use protocol::machine::versions::Version;
use protocol::tables::brakes::Brakes as Known;
use protocol::tables::edits::Edit;
use raft::command::{Command, Kind};
use raft::pipeline::digest_entries::EntriesEvent;
use rand::RngExt;

use super::super::World;
use super::super::invariants::{Subject, check_effect};
use super::super::machine::BREAKING_VERSION;
use super::super::queue::{SECOND, Time};
use super::super::random::{Rng, pick, stream};
use super::Feature;

/// The command, the timer, the effects, the outcome, the workflow and its steps.
const FUNCTIONS: [&str; 8] =
    ["kv", "tick", "mail", "ship", "sent", "order", "reserved", "finished"];
const USER: &str = "operator";

const PAUSES: &str = "pauses of a function";
const PAUSES_OF_EFFECTS: &str = "pauses of all effects";
const OUTLASTING: &str = "pauses that have outlasted their leader";
const ROLLBACKS: &str = "rollbacks after which the nodes kept the bad files";
const RESTARTS: &str = "restarts with the files of a barred version";
pub(super) const COUNTERS: &[&str] = &[PAUSES, PAUSES_OF_EFFECTS, OUTLASTING, ROLLBACKS, RESTARTS];

/// The slot of a leader, and the attempts that one of its reviews starts.
type Start = (usize, Vec<(Position, u32)>);

pub struct Brakes {
    /// After a rollback, and after most upgrades, the operator changes no files until then.
    rests_until: Option<Time>,
    /// What was paused when a leader sent a review.
    reviews: BTreeMap<Start, Vec<Subject>>,
    rng: Rng,
}

impl Brakes {
    pub(super) fn new(seed: u64) -> Self {
        Self { rests_until: None, reviews: BTreeMap::new(), rng: stream(seed, "brakes") }
    }

    pub fn is_resting(&self) -> bool {
        self.rests_until.is_some()
    }
}

impl World {
    pub(super) fn exercise_brakes(&mut self) {
        self.rest_after_rollback();
        let Some(slot) = self.leader() else { return };
        if self.invariants.committed.results.resolved.is_none() {
            return;
        }
        let Some((known, present)) = self.ask_stage(slot, EntriesEvent::Brakes) else { return };
        self.acknowledge_pauses(&known);
        self.pause_and_resume(slot);
        if let Some((bad, target)) = present.zip(known.earlier.last().copied()) {
            // Other rollbacks meet an upgrade that is under way, or follow a rollback.
            let is_watching = self.features.brakes.is_resting() && !known.is_rolled_back;
            if self.features.brakes.rng.random_ratio(1, if is_watching { 2 } else { 30 }) {
                self.roll_back(slot, bad, target);
            }
        }
    }

    /// Otherwise the next upgrade would replace the bad files before a rollback.
    pub(super) fn watch_new_version(&mut self) {
        let Brakes { rests_until, rng, .. } = &mut self.features.brakes;
        if self.invariants.committed.switches() > 1 && rng.random_bool(0.7) {
            rests_until.get_or_insert(self.now + 3 * SECOND);
        }
    }

    /// `outrigger pause` returns as soon as the session table of the leader has the pause.
    fn acknowledge_pauses(&mut self, known: &Known) {
        for (subject, pause) in &mut self.invariants.committed.brakes.pauses {
            if known.pause_of(subject.as_deref()).is_some_and(|it| it.since_ms == pause.since_ms)
                && !std::mem::replace(&mut pause.is_acknowledged, true)
            {
                self.coverage.count(if subject.is_some() { PAUSES } else { PAUSES_OF_EFFECTS });
            }
        }
    }

    fn pause_and_resume(&mut self, slot: usize) {
        let (committed, rng) = (&self.invariants.committed, &mut self.features.brakes.rng);
        let (is_over, mut edits) = (self.nemesis.stopped, Vec::new());
        let term = committed.get(committed.last()).map(|it| it.term);
        let pause = |function| Edit::Pause { function, user: USER.to_owned() };
        for (subject, standing) in &committed.brakes.pauses {
            // While the command is paused, no other work comes about.
            let steps = if subject.as_deref() == Some("kv") { 4 } else { 20 };
            if is_over || rng.random_ratio(1, steps) {
                let (function, since_ms) = (subject.clone(), standing.since_ms);
                edits.push(Edit::Resume { function, user: USER.to_owned(), since_ms });
                // The next pause can be committed before the resume has run.
                edits.extend((!is_over && rng.random_bool(0.4)).then(|| pause(subject.clone())));
                if Some(standing.entry.term) < term {
                    self.coverage.count(OUTLASTING);
                }
            }
        }
        if !is_over && rng.random_ratio(1, 3) {
            // The timer is paused most often, because it is due most often.
            let name = pick(["tick", pick(FUNCTIONS, rng), pick(FUNCTIONS, rng)], rng);
            edits.push(pause(rng.random_bool(0.8).then(|| name.to_owned())));
        }
        for edit in edits {
            self.print(|| edit.words());
            self.submit_and_forget(slot, Kind::Event, edit.encode());
        }
    }

    /// Like `outrigger rollback --force`. Each machine has the target, so that none must start over for it.
    fn roll_back(&mut self, slot: usize, bad: Version, target: Version) {
        let machine = self.slots[slot].machine.as_ref();
        let has_target = |slot| self.shelf(slot, |it| it.copies.contains(&target)) == Some(true);
        if !self.nemesis.stopped
            && target != BREAKING_VERSION
            && machine.is_some_and(|it| it.host.machine().program_version() == Some(bad))
            && (0..self.slots.len()).all(has_target)
        {
            self.print(|| format!("rollback of version {bad} to {target}"));
            let Brakes { rests_until, rng, .. } = &mut self.features.brakes;
            *rests_until = Some(self.now + rng.random_range(2 * SECOND..6 * SECOND));
            self.submit_and_forget(slot, Kind::Switch, Command::rollback_body(bad, target));
        }
    }

    /// Restarts nodes with the bad files. At last, the operator decides to install the old files.
    fn rest_after_rollback(&mut self) {
        let (committed, target) = (&self.invariants.committed, self.upgrades.target);
        let Brakes { rests_until, rng, .. } = &mut self.features.brakes;
        let has_ended = rests_until.take_if(|until| self.now >= *until).is_some();
        if committed.brakes.barred.get(&target) != Some(&false) {
            return;
        }
        if has_ended {
            self.coverage.count(ROLLBACKS);
            self.upgrades.target = committed.newest_version().expect("there was a switch");
        } else if rests_until.is_some() && !self.nemesis.stopped && rng.random_ratio(1, 10) {
            let slot = rng.random_range(0..self.slots.len());
            self.coverage.count(RESTARTS);
            self.kill_machine(slot);
        }
    }

    /// Notes what is paused now, because a review can be long on its way to the state machine.
    pub fn note_review(&mut self, slot: usize, review: &Review) {
        let Some(raft) = &self.slots[slot].raft else { return };
        if self.plan.has(Feature::Brakes) && !review.start.is_empty() {
            let term = raft.entries.raft().hard_state().term;
            let paused = self.invariants.committed.brakes.acknowledged(term);
            self.features.brakes.reviews.insert((slot, review.start.clone()), paused);
        }
    }

    /// Checks an effect that this review has started.
    pub(super) fn check_not_paused(&self, slot: usize, review: &Review, effect: &str) {
        if let Some(paused) = self.features.brakes.reviews.get(&(slot, review.start.clone())) {
            check_effect(slot, effect, paused);
        }
    }
}
