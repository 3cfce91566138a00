//! Machines report for some seconds that they have no room.
//!
//! A client takes such a refusal as final. So the check of the history finds a refused command that
//! was applied.

use bytes::Bytes;
use protocol::kv::command::Command;
use raft::pipeline::digest_entries::EntriesEvent;
use rand::RngExt;

use super::super::World;
use super::super::queue::{SECOND, Time};

/// Without faults, the leader knows after this time which nodes have room.
const NEWS: Time = 2 * SECOND;
/// The same with pauses and late messages.
const LATE_NEWS: Time = 20 * SECOND;

const REFUSALS: &str = "commands that were refused for lack of room";
const MINORITIES: &str = "voters without room that stopped no write";
pub(super) const COUNTERS: &[&str] = &[REFUSALS, MINORITIES];

#[derive(Default)]
pub(super) struct Room {
    /// What the leader must do, while no other fault leaves that open.
    expected: Option<Expected>,
    /// Number of committed commands that need room.
    writes: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Expected {
    Accepts,
    Refuses,
}

impl World {
    pub(super) fn fault_lack_of_room(&mut self) {
        for slot in &mut self.slots {
            if self.features.rng.random_bool(0.6) {
                let lasts = self.features.rng.random_range(SECOND..5 * SECOND);
                slot.lacks_room_until = self.now + lasts;
            }
        }
    }

    /// Tells the first stage if the room of its machine has changed.
    pub(super) fn tell_room(&mut self, slot: usize) {
        let lacks_room = self.now < self.slots[slot].lacks_room_until;
        let Some(raft) = &mut self.slots[slot].raft else { return };
        if std::mem::replace(&mut raft.lacks_room, lacks_room) != lacks_room {
            let lack = lacks_room.then(|| "the disk is full".to_owned());
            self.send_to_entries(slot, EntriesEvent::LacksRoom(lack));
        }
    }

    /// Checks a refusal that a client has got.
    pub fn check_refusal_for_room(&mut self) {
        self.coverage.count(REFUSALS);
        let until = self.slots.iter().map(|slot| slot.lacks_room_until).max().unwrap_or_default();
        assert!(
            self.now < until + LATE_NEWS && self.features.room.expected != Some(Expected::Accepts),
            "a command is refused, although a majority has room"
        );
    }

    /// Checks a command that was committed.
    pub(super) fn check_room_for(&mut self, index: u64, command: &Bytes) {
        if self.plan.has_programs || Command::decode(command).is_ok_and(|it| it.needs_room()) {
            let room = &mut self.features.room;
            room.writes += 1;
            assert!(room.expected != Some(Expected::Refuses), "entry {index} has found no room");
        }
    }

    /// Requires that only reads continue if all machines lack room, and also writes if one does.
    pub fn check_lack_of_room(&mut self) {
        self.take_room_of(|_| true, Expected::Refuses);
        self.require_progress("answer without room");
        let slot = self.draw_likely_leader();
        let helps = |node| self.places.get(&node).is_some_and(|other| *other != slot);
        let members = self.invariants.committed.newest_membership();
        // A wrong majority will outvote the correct copy, whose node then starts over.
        let may_lose_one = (0..self.slots.len()).any(|slot| self.has_wrong_copy(slot));
        let is_spare = !may_lose_one && members.is_some_and(|members| members.is_quorum(helps));
        self.take_room_of(|other| is_spare && other == slot, Expected::Accepts);
        let goal = self.features.room.writes + 20;
        self.require("write with room", LATE_NEWS, |world| world.features.room.writes >= goal);
        if is_spare {
            self.coverage.count(MINORITIES);
        }
    }

    fn take_room_of(&mut self, lacks: impl Fn(usize) -> bool, expected: Expected) {
        self.features.room.expected = None;
        for (number, slot) in self.slots.iter_mut().enumerate() {
            slot.lacks_room_until = self.now + if lacks(number) { 2 * LATE_NEWS } else { 0 };
        }
        self.run_for(NEWS);
        self.features.room.expected = Some(expected);
    }
}
