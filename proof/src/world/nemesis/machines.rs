//! Faults of state machines: disk errors, broken links, interrupted restores, and attach requests
//! of other clusters or nodes.

use protocol::machine::Attach;
use rand::RngExt;

use super::super::World;
use super::super::event::{Event, LinkEvent, MachineRequest, MachineWork, Part};
use super::super::machine::{MachineFault, MachineProcess};
use super::super::queue::MS;
use super::super::random::pick;

impl World {
    pub(super) fn fault_machine_disk(&mut self, fault: MachineFault) -> bool {
        let (slot, after) = (self.any_slot(), self.nemesis.rng.random_range(0..12));
        self.slots[slot].machine_disk.fail_after(after, fault);
        false
    }

    /// Deletes the data of a state machine. It must be rebuilt from a snapshot or the whole log.
    pub(super) fn fault_erase_machine(&mut self) -> bool {
        let slot = self.any_slot();
        self.erase_machine(slot);
        true
    }

    fn erase_machine(&mut self, slot: usize) {
        self.kill_machine(slot);
        self.slots[slot].machine_disk.erase();
    }

    /// Plans to interrupt restores. Restores are rare, so this usually also causes one.
    pub(super) fn fault_restore(&mut self) -> bool {
        let slot = self.any_slot();
        self.slots[slot].restore_ends += self.nemesis.rng.random_range(1..=2);
        if self.nemesis.rng.random_bool(0.7) {
            self.erase_machine(slot);
        }
        false
    }

    /// Stalls and breaks the connection while both processes run. Calls that raft has already sent
    /// still arrive, but late.
    pub(super) fn fault_link(&mut self) -> bool {
        let slot = self.likely_leader();
        let stall = pick([MS, 30 * MS, 300 * MS], &mut self.nemesis.rng);
        let stall = self.nemesis.rng.random_range(0..stall);
        let late = self.nemesis.rng.random_range(0..800 * MS);
        let process = self.raft_of(slot);
        let until = self.now + stall + late;
        let Some(raft) = &mut self.slots[slot].raft else { return false };
        let attachment = raft.link.attachment;
        raft.link.stragglers = (attachment, until);
        let broken = LinkEvent::Down(attachment, "the connection broke".to_owned());
        self.at(stall, Event::Link(process, Box::new(broken)));
        attachment != 0
    }

    /// Sends an attach request of another cluster or node. This happens when a disk was copied or
    /// an address was reused.
    pub(super) fn fault_foreign_attach(&mut self) -> bool {
        let (slot, other) = (self.any_slot(), self.any_slot());
        let machine = self.slots[slot].process(slot, Part::Machine);
        let Some(ours) = self.slots[slot].machine.as_ref().and_then(MachineProcess::attachment)
        else {
            return false;
        };
        let rng = &mut self.nemesis.rng;
        let boot = (ours.boot + 2).saturating_sub(rng.random_range(0..=3));
        let mut attach = Attach {
            keeps_tables: false,
            cluster: if rng.random_bool(0.7) { rng.random() } else { ours.cluster },
            node: if rng.random_bool(0.7) { ours.node } else { self.slots[other].node.0 },
            boot,
        };
        if (attach.cluster, attach.node) == (ours.cluster, ours.node) {
            attach.cluster ^= 1;
        }
        let what = MachineWork::Stray(attach);
        let call = MachineRequest { start: 0, boot, attachment: 0, what };
        self.at(MS, Event::Machine(machine, Box::new(call)));
        true
    }
}
