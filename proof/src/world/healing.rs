//! End of a run: all faults end, and the cluster must recover.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use rand::RngExt;

use raft::membership::starts::Proof;
use raft::pipeline::digest_entries::EntriesEvent;
use raft::wal::Disk;
use state_machine::machine::{Agenda, Position};

use super::World;
use super::event::Part;
use super::features::Feature;
use super::network::Conditions;
use super::queue::{MS, SECOND, Time};
use crate::history::kv::text;
use crate::history::{Limit, Verdict, check, check_appends};
use crate::kv_program::{KEY, Plans};

/// All processes have started again after this time.
const STARTS: Time = 3 * SECOND;
/// A program that failed three times at the same entry starts again after this time.
const PROGRAM_STARTS: Time = 33 * SECOND;
/// Then a leader must be elected within this time.
const LEADER: Time = 8 * SECOND;
/// Then `OPERATIONS` more operations must be answered within this time.
const PROGRESS: Time = 20 * SECOND;
const OPERATIONS: u64 = 40;
/// State machines that failed recently are trusted again after this time.
const MACHINES: Time = 20 * SECOND;
/// How long the state machine of the leader hangs. Another node must lead within `RELIEF`.
const HANG: Time = 8 * SECOND;
const RELIEF: Time = 3 * SECOND;
/// Then all state machines must reach the same state within this time.
const AGREEMENT: Time = 60 * SECOND;
/// Before that, all timers and effects must end within this time. It allows for long pauses.
const AGENDA: Time = 90 * SECOND;
/// After that, no event may be written for this time.
const QUIET: Time = 3 * SECOND;

impl World {
    /// Ends all faults.
    pub fn heal(&mut self) {
        self.nemesis.stopped = true;
        self.restore_package();
        self.network.restore_links();
        self.network.conditions = Conditions::CALM;
        for slot in 0..self.slots.len() {
            let here = &mut self.slots[slot];
            here.paused_until = [0; 3];
            here.hangs_until = 0;
            here.lacks_room_until = here.lacks_room_until.min(self.now);
            here.sync = MS;
            here.disk.fill(false);
            here.disk.lie(false);
            here.machine_disk.fill(false);
            if !here.machine_disk.is_dead() {
                here.machine_disk.cancel_fault();
            }
            if let Some(script) = &here.script {
                script.stop_faults();
            }
            (here.restore_ends, here.start_faults) = (0, 0);
            if !here.disk.is_dead() {
                here.disk.cancel_fault();
            }
            if let Some(raft) = &mut here.raft {
                raft.leaves = false;
            }
        }
        // A node that waits to start over and a lost disk can be a majority. The operator then restarts that node.
        let refused = self.nemesis.refused.and_then(|node| self.places.get(&node).copied());
        if let Some(slot) = refused.filter(|_| self.atlas.damaged().is_some()) {
            self.kill_raft(slot);
        }
        if let Some((slot, node)) = self.atlas.damaged()
            && self.slots[slot].node == node
        {
            // The planned replacement of the damaged disk happens now.
            self.replace_later(slot, 1);
        }
    }

    /// Requires a leader, then progress, then equal state machines, then a linearizable history.
    pub fn check_recovery(&mut self) {
        let starts = if self.plan.has_programs { PROGRAM_STARTS } else { STARTS };
        self.run_for(starts);
        // Most voters may now lack their program, so only the service is required, and no successor.
        if self.restart_voters_left_behind() {
            self.run_for(starts);
            self.require_progress("progress after the restart");
            return self.check_linearizable();
        }
        // No cluster survives that, but what it has answered must be right.
        if self.nemesis.has_hidden_a_loss && self.has_lost_majority() {
            self.coverage.count("clusters that have lost a majority");
            return self.check_linearizable();
        }
        if self.plan.has(Feature::Packages) {
            self.check_stopped_copies_return();
        }
        self.require("leader", LEADER, |world| {
            world.leader().is_some_and(|slot| world.is_ready(slot))
        });
        self.require("switch to the installed version", PROGRESS, Self::is_upgraded);
        self.require_progress("progress");
        if self.plan.has(Feature::Comparisons) {
            self.check_wrong_copy_is_rebuilt();
        }
        if self.plan.has_agenda {
            self.check_old_effects_end();
        }
        self.check_leader_change();
        if self.plan.has(Feature::Quarantine) {
            self.check_exception_is_skipped();
        }
        if self.plan.has(Feature::Room) {
            self.check_lack_of_room();
        }
        self.clients.stopped = true;
        self.require("end of all operations", PROGRESS, |world| world.clients.are_idle());
        if self.plan.has_agenda {
            self.check_agenda_ends();
        }
        if self.plan.has(Feature::Leases) {
            self.check_leases_end();
        }
        if self.plan.has(Feature::Tables) {
            self.check_timers_in_tables();
        }
        if self.plan.has(Feature::Once) {
            self.check_mails_end();
        }
        self.require("agreement of all state machines", AGREEMENT, Self::machines_agree);
        if self.plan.has(Feature::Tables) {
            (0..self.slots.len()).for_each(|slot| self.check_rows(slot));
        }
        if self.plan.has(Feature::Once) {
            self.check_luck();
        }
        self.check_snapshot_count();
        self.check_answers();
        self.check_linearizable();
        self.check_exactly_once();
    }

    /// A voter that has missed an upgrade gives up its vote. If another is lost at that moment, the
    /// message of the first tells the operator to restart it. Returns whether one was restarted.
    fn restart_voters_left_behind(&mut self) -> bool {
        let members = self.invariants.committed.newest_membership();
        let is_lost = |voter| !self.places.contains_key(voter);
        if self.leader().is_some() || !members.is_some_and(|it| it.voters.iter().any(is_lost)) {
            return false;
        }

        let mut has_restarted = false;
        for slot in 0..self.slots.len() {
            let condition = self.ask_stage(slot, EntriesEvent::Condition);
            if condition.is_some_and(|it| it.refusal == Some(Proof::LeftBehind)) {
                self.coverage.count("restarts of voters that were left behind");
                self.kill_raft(slot);
                has_restarted = true;
            }
        }
        has_restarted
    }

    fn has_lost_majority(&self) -> bool {
        let has_disk =
            |voter| self.places.get(&voter).is_some_and(|at| !self.slots[*at].needs_new_disk);
        self.invariants.committed.newest_membership().is_some_and(|it| !it.is_quorum(has_disk))
    }

    /// Requires that this leader ends the waiting effects. The next one would hide that it forgot any.
    fn check_old_effects_end(&mut self) {
        let machine = self.leader().and_then(|slot| self.slots[slot].machine.as_ref());
        let listed = machine.map(|it| it.host.machine().effects(Position::default(), usize::MAX));
        let Some(Ok(Ok(effects))) = listed else { return };
        for position in effects.iter().filter_map(|effect| Position::of(&effect.id)) {
            let what = format!("end of the effect at {position:?}");
            self.require(&what, AGENDA, |world| world.invariants.effects.has_ended(position));
        }
    }

    /// Requires that an idle cluster fires all timers, ends all effects, and then writes no event.
    fn check_agenda_ends(&mut self) {
        self.invariants.effects.idle_after = Some(self.invariants.committed.last());
        self.require("end of all timers and effects", AGENDA, |world| {
            let machine = world.leader().and_then(|slot| world.slots[slot].machine.as_ref());
            machine.and_then(|it| it.host.machine().agenda()) == Some(Agenda::default())
                && world.machines_agree()
        });
        // An event that is on its way may come twice.
        self.run_for(SECOND);
        let events = self.invariants.effects.events;
        self.run_for(QUIET);
        assert_eq!(self.invariants.effects.events, events, "an idle cluster writes events");
        let slot = self.leader().expect("there is a leader");
        let value = self.slots[slot].machine.as_ref().expect("its machine runs").value(KEY);
        let plans = Plans::decode(value.as_deref()).expect("the program has written them");
        self.invariants.effects.check_complete(&plans);
    }

    /// Requires a new leader when the state machine of the current one hangs or has a full disk,
    /// and another voter's state machine works.
    fn check_leader_change(&mut self) {
        self.require("voter that can become the leader", MACHINES, |world| {
            world.leader().is_some_and(|slot| world.has_successor(slot))
        });
        let Some(slot) = self.leader() else { return };
        if self.slots[slot].machine_disk.keeps() && self.rng.random_bool(0.5) {
            self.slots[slot].machine_disk.fill(true);
        } else {
            self.slots[slot].paused_until[Part::Machine as usize] = self.now + HANG;
        }
        self.require("leader with a working state machine", RELIEF, |world| {
            world.leader().is_some_and(|leader| leader != slot && world.serves(leader))
        });
        self.slots[slot].machine_disk.fill(false);
    }

    fn has_successor(&self, slot: usize) -> bool {
        self.slots[slot].raft.as_ref().is_some_and(|raft| {
            let status = raft.entries.raft().status();
            let voters = &status.membership.voters;
            status.peers.iter().any(|(id, peer)| voters.contains(id) && peer.applied.is_some())
        })
    }

    /// Checks that old snapshots are deleted.
    fn check_snapshot_count(&self) {
        for (number, slot) in self.slots.iter().enumerate() {
            let snapshots = slot.disk.list(Path::new("snapshots")).map_or(0, |names| names.len());
            // Allows for kept snapshots, one in progress, one being received, and damaged ones set
            // aside.
            assert!(
                snapshots <= self.plan.keep_snapshots + 6,
                "slot {number}: {snapshots} snapshots"
            );
        }
    }

    /// Requires that clients get more answers.
    pub fn require_progress(&mut self, what: &str) {
        let goal = self.clients.answered + OPERATIONS;
        self.require(what, PROGRESS, |world| world.clients.answered >= goal);
    }

    /// Runs the simulation until the condition holds. Panics if that takes too long.
    pub fn require(&mut self, what: &str, within: Time, holds: impl Fn(&Self) -> bool) {
        let deadline = self.now + within;
        while !holds(self) {
            assert!(
                self.now < deadline,
                "no {what} within {} s after the last fault: {}",
                within / SECOND,
                self.summary()
            );
            self.step();
        }
    }

    /// Runs the simulation for this time.
    pub fn run_for(&mut self, time: Time) {
        let end = self.now + time;
        while self.now < end {
            self.step();
        }
    }

    fn serves(&self, slot: usize) -> bool {
        let raft = self.slots[slot].raft.as_ref();
        raft.is_some_and(|raft| raft.entries.raft().status().leader_serves)
    }

    fn is_ready(&self, slot: usize) -> bool {
        self.slots[slot].raft.as_ref().is_some_and(|raft| raft.entries.raft().status().leader_ready)
    }

    /// Returns whether every node of the configuration runs and has applied all committed entries.
    /// Skips nodes whose disk was replaced.
    fn machines_agree(&self) -> bool {
        let Some(membership) = self.invariants.committed.newest_membership() else { return false };
        if !membership.outgoing.is_empty() || self.leader().is_none() {
            return false;
        }
        let last = self.invariants.committed.last();
        membership.nodes.keys().filter_map(|node| self.places.get(node)).all(|slot| {
            let here = &self.slots[*slot];
            let applied = here.machine.as_ref().map(|machine| machine.place().0);
            here.raft.is_some() && applied == Some(last.0)
        })
    }

    fn check_linearizable(&self) {
        match check(&self.clients.history, Limit::default()) {
            Verdict::Linearizable => {}
            Verdict::Violated(violation) => panic!("not linearizable: {violation}"),
            Verdict::Undecided => {
                panic!("the check of the history reached its limit: use fewer operations per key")
            }
        }
    }

    fn check_exactly_once(&self) {
        let slot = self.leader().expect("there is a leader");
        let machine = self.slots[slot].machine.as_ref().expect("its machine runs");
        let value = |key: &String| machine.value(key).as_ref().map_or_default(text);
        let finals: BTreeMap<_, _> =
            self.clients.keys().map(|key| (key.clone(), value(&key))).collect();
        if let Err(violation) = check_appends(&self.clients.history, &finals) {
            panic!("not exactly once: {violation}");
        }
    }

    /// Describes each node in one line, for the report of a failure.
    pub fn summary(&self) -> String {
        let mut text = format!("committed up to {}", self.invariants.committed.last());
        for (number, slot) in self.slots.iter().enumerate() {
            let machine = slot.machine.as_ref().map(|machine| machine.place().0);
            let _ = write!(text, "\n  slot {number} {} machine {machine:?}", slot.node);
            if let Some(shelf) = self.shelf(number, |shelf| format!(" {shelf:?}")) {
                text += &shelf;
            }
            match &slot.raft {
                Some(raft) => {
                    let status = raft.entries.raft().status();
                    let _ = write!(
                        text,
                        " {:?} term {} leader {:?} commit {} log {}..{} link {}",
                        status.role,
                        status.term,
                        status.leader,
                        status.commit_index,
                        status.first_index,
                        status.last,
                        raft.entries.commits().status().machine,
                    );
                    let machine = slot.machine.as_ref();
                    if let Some(agenda) = machine.and_then(|it| it.host.machine().agenda()) {
                        let _ = write!(text, " {agenda:?}");
                    }
                    let _ = write!(
                        text,
                        " voters {:?} outgoing {:?} learners {:?}",
                        status.membership.voters,
                        status.membership.outgoing,
                        status.membership.learners
                    );
                }
                None => text += if slot.needs_new_disk { " over" } else { " down" },
            }
        }
        text
    }
}
