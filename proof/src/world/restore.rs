//! Restores a state machine from a local snapshot, piece by piece.

use protocol::level::Level;
use protocol::machine::{BeginRestore, FinishRestore, RestoreError, Restoring, WriteRestore};
use raft::consensus::{Index, LogId, SnapshotMeta, Term};
use raft::pipeline::digest_commits::MachineEvent;
use raft::pipeline::machine_link::{SnapshotSource, SourceError};
use rand::RngExt;
use state_machine::machine::MachineError;

use super::World;
use super::event::{LinkEvent, MachineWork, RestoreStep};
use super::features::RESTORED_COPIES;
use super::machine::Ticket;
use super::nemesis::RESTORE_ENDS;
use super::queue::{MS, SECOND};

impl World {
    /// Opens the snapshot, and asks the state machine to prepare an empty store.
    pub fn begin_restore(&mut self, slot: usize, meta: SnapshotMeta, level: Option<Level>) {
        self.coverage.count("restores started");
        let Some(raft) = &mut self.slots[slot].raft else { return };
        match raft.local_snapshots.open(&meta) {
            Ok(pieces) => {
                raft.link.loading = Some(pieces);
                self.send_to_machine(slot, MachineWork::Restore(RestoreStep::Begin(meta, level)));
            }
            Err(error) => self.source_failed(slot, &error),
        }
    }

    /// Sends the next piece, after the state machine has stored the last one.
    pub fn send_next_piece(&mut self, slot: usize, state: Restoring) {
        let Some(raft) = &mut self.slots[slot].raft else { return };
        let Some(pieces) = &mut raft.link.loading else { return };
        let Restoring { restore, offset } = state;
        let step = match pieces.next() {
            Some(Ok(bytes)) => RestoreStep::Write(restore, offset, bytes),
            None => RestoreStep::Finish(restore, offset),
            Some(Err(error)) => return self.source_failed(slot, &error),
        };
        self.send_to_machine(slot, MachineWork::Restore(step));
    }

    fn source_failed(&mut self, slot: usize, error: &SourceError) {
        let pause = if matches!(error, SourceError::Damaged(_)) { 5 * SECOND } else { 100 * MS };
        self.link_down(slot, &error.to_string(), pause);
        self.end_if_failed(slot);
    }

    /// Injects a planned fault: ends a process or the whole machine. Returns whether it did.
    fn restore_ends(&mut self, slot: usize) -> bool {
        if self.slots[slot].restore_ends == 0 || self.rng.random_bool(0.7) {
            return false;
        }
        self.slots[slot].restore_ends -= 1;
        self.coverage.fault(RESTORE_ENDS);
        match self.rng.random_range(0..3) {
            0 => self.kill_raft(slot),
            1 => self.kill_machine(slot),
            _ => self.cut_power(slot),
        }
        true
    }

    /// Handles a step of a restore in the state machine.
    pub fn restore_machine(
        &mut self,
        slot: usize,
        ticket: Ticket,
        boot: u64,
        step: RestoreStep,
    ) -> Result<(), MachineError> {
        if self.restore_ends(slot) {
            return Ok(());
        }
        let is_stopped = self.is_stopped(slot);
        let Some(machine) = &mut self.slots[slot].machine else { return Ok(()) };
        let attachment = ticket.1;
        let answer = match step {
            RestoreStep::Begin(meta, level) => {
                let LogId { term: Term(applied_term), index: Index(applied_index) } = meta.last;
                let request = BeginRestore { boot, applied_term, applied_index, level };
                machine.host.begin_restore(&request)?.map(Ok)
            }
            RestoreStep::Write(restore, offset, bytes) => {
                let checksum = crc32c::crc32c(&bytes);
                let request = WriteRestore { boot, restore, offset, bytes, checksum };
                machine.host.write_restore(&request)?.map(Ok)
            }
            RestoreStep::Finish(restore, snapshot_bytes) => {
                let request = FinishRestore { boot, restore, snapshot_bytes };
                machine.host.finish_restore(&request)?.map(Err)
            }
        };
        let event = match answer {
            Ok(Ok(state)) => LinkEvent::Restoring(attachment, state),
            Ok(Err(info)) => {
                self.coverage.count("restores finished");
                if is_stopped {
                    self.coverage.count(RESTORED_COPIES);
                }
                let applied = LogId::new(Term(info.applied_term), Index(info.applied_index));
                LinkEvent::Event(attachment, MachineEvent::Restored { applied })
            }
            Err(bad @ RestoreError::BadSnapshot { .. }) => {
                LinkEvent::Refused(attachment, bad.to_string())
            }
            Err(error) => LinkEvent::Down(attachment, error.to_string()),
        };
        let place = machine.place();
        self.check_state(slot, place);
        self.reply_from_machine(slot, ticket, event);
        Ok(())
    }
}
