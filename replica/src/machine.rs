//! Passes all calls on to the state machine, and reports events to the program.

use std::io::Read;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use bytes::Bytes;
use protocol::compat::Worded;
use protocol::machine::calls::Trace;
use protocol::machine::timers::{Listing, Selection};
use protocol::machine::{self as contract, LogId, ValidationResult};
use state_machine::attachment::Attachment;
use state_machine::machine::{
    Agenda, Attempt, CommandResult, Comparable, Effect, Entry, Listed, Machine, MachineError,
    Position, RestoreFailure,
};
use tokio::sync::broadcast;

use crate::notice::Notice;

/// A state machine whose events the program can see.
pub(crate) struct Observed<M> {
    machine: M,
    notices: broadcast::Sender<Notice>,
    /// Term in which this replica leads.
    leads_in: Option<u64>,
    /// Last notice about the membership. `raft` repeats it when the state machine connects again.
    membership: Option<contract::Notice>,
}

impl<M: Machine> Observed<M> {
    pub(crate) fn new(machine: M, notices: broadcast::Sender<Notice>) -> Self {
        Self { machine, notices, leads_in: None, membership: None }
    }

    fn report(&self, notice: Notice) {
        // Fails only if there is no receiver.
        let _receivers = self.notices.send(notice);
    }
}

impl<M: Machine> Machine for Observed<M> {
    fn notify(&mut self, notice: &contract::Notice) -> Result<(), MachineError> {
        match notice {
            contract::Notice::Leader { term, here, .. } => {
                let leads_in = here.then_some(*term);
                if leads_in.is_some() && leads_in != self.leads_in {
                    self.report(Notice::BecameLeader { term: *term });
                } else if leads_in.is_none() && self.leads_in.is_some() {
                    self.report(Notice::LostLeadership { term: *term });
                }
                self.leads_in = leads_in;
            }
            known if self.membership.as_ref() == Some(known) => {}
            contract::Notice::Membership { index, voters, learners } => {
                self.membership = Some(notice.clone());
                let ids = |ids: &Vec<u64>| ids.iter().copied().collect();
                let (voters, learners) = (ids(voters), ids(learners));
                self.report(Notice::MembershipChanged { index: *index, voters, learners });
            }
        }
        self.machine.notify(notice)
    }

    fn snapshot(&self) -> Result<Box<dyn Read + Send>, MachineError> {
        let stream = self.machine.snapshot()?;
        self.report(Notice::SnapshotStarted { index: self.machine.applied().index });
        Ok(stream)
    }

    fn finish_restore(&mut self, applied: LogId) -> Result<(), RestoreFailure> {
        self.machine.finish_restore(applied)?;
        self.report(Notice::SnapshotRestored { index: applied.index });
        Ok(())
    }

    fn name(&self) -> &'static str {
        self.machine.name()
    }

    fn version(&self) -> &'static str {
        self.machine.version()
    }

    fn start(&mut self, owner: &Attachment) -> Result<(), MachineError> {
        self.machine.start(owner)
    }

    fn is_running(&self) -> bool {
        self.machine.is_running()
    }

    fn poison(&self) -> Option<u64> {
        self.machine.poison()
    }

    fn check(&mut self) -> Result<Option<Duration>, MachineError> {
        self.machine.check()
    }

    fn recover(&mut self, error: MachineError) -> Result<(), MachineError> {
        self.machine.recover(error)
    }

    fn applied(&self) -> LogId {
        self.machine.applied()
    }

    fn is_durable(&self) -> bool {
        self.machine.is_durable()
    }

    fn durable_index(&self) -> u64 {
        self.machine.durable_index()
    }

    fn apply(&mut self, entries: &[Entry]) -> Result<Vec<CommandResult>, MachineError> {
        self.machine.apply(entries)
    }

    fn query(&self, query: &Bytes) -> Result<CommandResult, MachineError> {
        self.machine.query(query)
    }

    fn query_at(&self, query: &Bytes, time_ms: u64) -> Result<CommandResult, MachineError> {
        self.machine.query_at(query, time_ms)
    }

    fn agenda(&self) -> Option<Agenda> {
        self.machine.agenda()
    }

    fn effects(&self, from: Position, limit: usize) -> Result<Listed, MachineError> {
        self.machine.effects(from, limit)
    }

    fn take_traces(&self) -> Vec<Trace> {
        self.machine.take_traces()
    }

    fn has_timers(&self) -> bool {
        self.machine.has_timers()
    }

    fn follow_level(&mut self, level: u16) {
        self.machine.follow_level(level);
    }

    fn follow_callers(&mut self, callers: &state_machine::machine::Callers) {
        self.machine.follow_callers(callers);
    }

    fn keep_failed_work(&mut self, keeps: bool) {
        self.machine.keep_failed_work(keeps);
    }

    fn timers(&self, selection: &Selection) -> Result<Worded<Listing>, MachineError> {
        self.machine.timers(selection)
    }

    fn perform(&mut self, effect: Effect, attempt: u32) -> Receiver<Attempt> {
        self.machine.perform(effect, attempt)
    }

    fn sync(&mut self) -> Result<(), MachineError> {
        self.machine.sync()
    }

    fn wants_snapshot(&self) -> bool {
        self.machine.wants_snapshot()
    }

    fn begin_restore(&mut self) -> Result<(), RestoreFailure> {
        self.machine.begin_restore()
    }

    fn write_restore(&mut self, bytes: &[u8]) -> Result<(), RestoreFailure> {
        self.machine.write_restore(bytes)
    }

    fn abandon_restore(&mut self) {
        self.machine.abandon_restore();
    }

    fn digest(&self) -> Option<[u8; 32]> {
        self.machine.digest()
    }

    fn comparable(&self) -> Result<Option<Comparable>, MachineError> {
        self.machine.comparable()
    }

    fn validate_from_bytes(&self) -> u64 {
        self.machine.validate_from_bytes()
    }

    fn validate(&self, command: &Bytes) -> Result<ValidationResult, MachineError> {
        self.machine.validate(command)
    }
}

#[cfg(test)]
mod tests {
    use state_machine::register::Register;

    use super::*;

    #[test]
    fn only_changes_of_leadership_are_reported() {
        let (notices, mut received) = broadcast::channel(8);
        let mut machine = Observed::new(Register::new(), notices);
        for (term, here) in [(1, false), (2, true), (2, true), (4, true), (5, false), (6, false)] {
            let notice = contract::Notice::Leader { term, leader: None, here };
            machine.notify(&notice).unwrap();
        }
        assert_eq!(received.try_recv(), Ok(Notice::BecameLeader { term: 2 }));
        assert_eq!(received.try_recv(), Ok(Notice::BecameLeader { term: 4 }));
        assert_eq!(received.try_recv(), Ok(Notice::LostLeadership { term: 5 }));
        assert!(received.try_recv().is_err());
    }
}
