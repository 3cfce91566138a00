//! Requests of operators: leadership transfers, elections and removal of nodes.

use raft::consensus::NodeId;
use raft::peer::peer_contract::LeaveAnswer;
use raft::pipeline::digest_entries::EntriesEvent;
use raft::pipeline::leadership_transfer::TransferOutcome;
use rand::RngExt;
use tokio::sync::oneshot;

use super::super::World;
use super::super::callers::Origin;
use super::super::event::{Call, Event, Reply};
use super::super::queue::{MS, SECOND};

impl World {
    pub(super) fn fault_operator(&mut self) -> bool {
        let slot = self.likely_leader();
        let target = self.any_slot();
        let target: NodeId = self.slots[target].node;
        match self.nemesis.rng.random_range(0..4) {
            0 => self.transfer_leadership(slot, Some(target)),
            1 => self.transfer_leadership(slot, None),
            2 => self.campaign(slot),
            _ => {
                let slot = self.any_slot();
                self.start_leaving(slot);
            }
        }
        true
    }

    pub fn transfer_leadership(&mut self, slot: usize, target: Option<NodeId>) {
        let (reply, outcome) = oneshot::channel();
        let timeout_ticks = self.plan.timeout_ticks;
        self.send_to_entries(
            slot,
            EntriesEvent::TransferLeadership { target, timeout_ticks, reply },
        );
        self.keep_transfer(slot, outcome);
    }

    fn campaign(&mut self, slot: usize) {
        let (reply, outcome) = oneshot::channel();
        let timeout_ticks = self.plan.timeout_ticks;
        self.send_to_entries(slot, EntriesEvent::Campaign { timeout_ticks, reply });
        self.keep_transfer(slot, outcome);
    }

    fn keep_transfer(&mut self, slot: usize, outcome: oneshot::Receiver<TransferOutcome>) {
        if let Some(raft) = &mut self.slots[slot].raft {
            raft.transfers.retain_mut(|transfer| transfer.try_recv().is_err());
            raft.transfers.push(outcome);
            raft.transfers.drain(..raft.transfers.len().saturating_sub(8));
        }
    }

    fn start_leaving(&mut self, slot: usize) {
        let process = self.raft_of(slot);
        if let Some(raft) = &mut self.slots[slot].raft
            && !std::mem::replace(&mut raft.leaves, true)
        {
            self.at(MS, Event::Leaving(process));
        }
    }

    /// Asks the leader to remove this node, and repeats the request.
    pub fn ask_to_leave(&mut self, slot: usize) {
        let (process, node) = (self.raft_of(slot), self.slots[slot].node);
        if self.nemesis.stopped {
            return;
        }
        self.at(400 * MS, Event::Leaving(process));
        self.ask_leader(slot, Origin::LeaveTask, Call::Leave(node));
    }

    /// Handles the leader's answer to a leave request. A removed node stops, and its machine
    /// returns later as a new node.
    pub fn on_leave_reply(&mut self, slot: usize, reply: &Reply) {
        if matches!(reply, Reply::Leave(LeaveAnswer::Out { .. }))
            && !self.slots[slot].needs_new_disk
        {
            self.coverage.count("nodes that left");
            self.slots[slot].needs_new_disk = true;
            self.end_raft(slot);
            self.call_member(slot, |swim, _| swim.leave());
            self.replace_later(slot, 3 * SECOND);
        }
    }
}
