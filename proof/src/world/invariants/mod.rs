//! Checks after every step, one property per file. They use messages, disks and state machines, not
//! only the state that the core reports.
//!
//! | file | property |
//! |---|---|
//! | `support::invariants` | shared with the simulation of cores: one leader per term; one vote per node and term; term, vote and commit index never decrease; a leader has all committed entries; majorities of successive configurations overlap; a node answers only after its sync |
//! | `answers_stay` | no answer contradicts another one, although a package has changed |
//! | `brakes_hold` | no paused function or effect runs; only an operator brings back a version that was rolled back |
//! | `committed_stays` | committed entries never change, on any node; acknowledged entries are committed; time goes back only at an entry that says so |
//! | `committed_entries_are_durable` | committed entries are on a majority of disks |
//! | `effects_happen` | timers fire once, and not early; leaders perform committed effects, and repeat none without a reason |
//! | `log_matching` | logs that share an entry are equal before it; no leader truncates its log |
//! | `machines_agree` | every state machine gets the committed entries in order and reaches the same state; each entry is applied by the version that the log names |
//! | `nothing_goes_back` | disks never lose durable data, also across restarts; the log is dropped only up to a durable snapshot |
//! | `results_count` | once results have begun, no entry gets a second result, and none gets one after its quarantine |

mod answers_stay;
mod brakes_hold;
mod committed_entries_are_durable;
mod committed_stays;
mod effects_happen;
mod log_matching;
mod machines_agree;
mod nothing_goes_back;
mod results_count;

use std::sync::Arc;

use protocol::machine::entries::EntryBatch;
use raft::consensus::{
    Envelope, Event as CoreEvent, Index, LogId, Membership, Raft, Restored, SnapshotMeta, Term,
};
use raft::pipeline::digest_entries::EntriesActions;

use super::World;
use super::features::Feature;
use super::raft_process::RaftProcess;
use crate::support::invariants;

pub use answers_stay::{Shown, take_state};
pub use brakes_hold::{Subject, check_effect};
pub use committed_stays::{Committed, One};

/// Number of committed entries that a new leader is checked for. Earlier ones follow from these.
const NEWEST: usize = 64;

/// History that later steps must not contradict.
#[derive(Debug, Default)]
pub struct Invariants {
    leaders: invariants::Leaders,
    votes: invariants::Votes,
    logs: log_matching::Logs,
    /// All committed entries.
    pub committed: Committed,
    pub states: machines_agree::States,
    /// What clients were told, in runs with packages.
    pub answers: answers_stay::Answers,
    /// Attempts and outcomes.
    pub effects: effects_happen::Effects,
}

/// State of a node before the first stage ran.
#[derive(Debug)]
pub struct Before {
    core: invariants::Before,
    membership: Arc<Membership>,
}

impl Before {
    /// Copies the current state.
    pub fn of(raft: &RaftProcess) -> Self {
        let core = invariants::Before::of(raft.entries.raft());
        Self { core, membership: Arc::clone(&raft.membership) }
    }
}

impl Invariants {
    /// Returns the number of terms with a leader.
    pub fn terms_led(&self) -> usize {
        self.leaders.terms()
    }

    /// Returns the time of the last command in the log of this core.
    pub fn newest_stamp_ms(&self, core: &Raft) -> Option<u64> {
        let indexes = (core.first_index().0..=core.last().index.0).rev().map(Index);
        let entries = indexes.filter_map(|at| self.logs.get(LogId::new(core.term_at(at)?, at)));
        entries.map(|written| written.time_ms).find(|time_ms| *time_ms != 0)
    }
}

impl World {
    /// Checks a node after its first stage ran.
    pub fn check_step(&mut self, slot: usize, before: &Before, actions: &EntriesActions) {
        let Some(raft) = &self.slots[slot].raft else { return };
        let (node, core) = (self.slots[slot].node, raft.entries.raft());
        invariants::check_nothing_went_back(node, &before.core, core);
        // A disk that lost data may let its node lead the same term again. All starts count as one.
        self.invariants.leaders.check(node, 0, core);
        let committed = self.invariants.committed.newest(NEWEST);
        invariants::check_completeness(node, &before.core, core, committed);
        self.note_leader(slot);
        self.check_logs(slot, before, actions);
        self.check_compaction(slot, actions);
        self.check_commit(slot, before, actions);
        self.check_handed_on(slot, actions);
    }

    /// Checks a message that a node sends.
    pub fn check_sent(&mut self, slot: usize, envelope: &Envelope) {
        self.invariants.votes.check(envelope);
        invariants::check_promise(envelope, &self.slots[slot]);
    }

    /// Checks that a snapshot ends at a committed entry.
    pub fn check_described(&self, meta: &SnapshotMeta) {
        self.invariants.committed.check_id(meta.last);
    }

    /// Checks that an index is committed before a client gets its result.
    pub fn check_acknowledged(&self, index: u64) {
        assert!(
            index <= self.invariants.committed.last().0,
            "index {index} is acknowledged, but not committed"
        );
    }

    /// Checks a batch that a state machine receives.
    pub fn check_fed(&self, slot: usize, first: Index, entries: &EntryBatch) {
        machines_agree::check_fed(&self.invariants.committed, slot, first, entries);
    }

    /// Checks a batch that a leader's program runs. Returns the term of its command, if that runs before its commit.
    pub fn check_run(&self, slot: usize, first: Index, entries: &EntryBatch) -> Option<Term> {
        let (committed, logs) = (&self.invariants.committed, &self.invariants.logs);
        machines_agree::check_run((committed, logs), slot, first, entries)
    }

    /// Checks the entries that a program has applied since the last call, also if it then failed.
    pub fn check_versions(&self, slot: usize) {
        let applied = self.shelf(slot, |shelf| std::mem::take(&mut shelf.applied));
        for (version, entries) in applied.into_iter().flatten() {
            machines_agree::check_version(&self.invariants.committed, slot, version, entries);
        }
    }

    /// Checks the state of a state machine.
    pub fn check_state(&mut self, slot: usize, place: (u64, u64)) {
        if self.plan.has(Feature::Tables) {
            self.note_applied(place.0);
            // Their checksum takes long.
            if place.0.is_multiple_of(16) {
                self.check_rows(slot);
            }
            return;
        }
        let past = self.slots[slot].machine.as_ref().map_or_default(|it| it.state().past);
        self.invariants.states.check(slot, place, past);
        self.check_leased_keys(slot, place.0);
    }

    /// Returns whether durable data is missing on the disk. Panics if the disk is not allowed to
    /// lose data.
    pub fn has_lost_data(&self, slot: usize, restored: &Restored) -> bool {
        let found = nothing_goes_back::is_expected(&self.slots[slot], restored);
        if !found {
            let here = &self.slots[slot];
            assert!(
                self.atlas.may_forget(self.slots[slot].node),
                "slot {slot} found its log up to {} and {:?} on an undamaged disk, but {} and {:?} were durable",
                restored.last,
                restored.hard_state,
                here.shadow.last(),
                here.shadow.hard_state
            );
        }
        !found
    }
}

/// Returns every configuration that was in force during the step.
fn configurations(before: &Before, actions: &EntriesActions) -> Vec<Membership> {
    let later = actions.events.iter().filter_map(|event| match event {
        CoreEvent::MembershipChanged { membership, .. } => Some(membership.clone()),
        CoreEvent::RoleChanged { .. }
        | CoreEvent::LeaderChanged { .. }
        | CoreEvent::Dropped { .. } => None,
    });
    std::iter::once((*before.membership).clone()).chain(later).collect()
}
