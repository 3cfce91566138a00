//! Passes all calls on to the state machine, and reports events to the program.

use std::io::Read;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use bytes::Bytes;
use protocol::compat::Worded;
use protocol::machine::timers::{Listing, Selection};
use protocol::machine::{self as contract, LogId, Trace, ValidationResult};
use state_machine::machine::attachment::Attachment;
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

/// Writes methods that only call the method of the same name on one field.
macro_rules! forward {
    ($receiver:ty, $field:tt: $($name:ident($($argument:ident: $type:ty),*) $(-> $answer:ty)?;)*) => {$(
        fn $name(self: $receiver, $($argument: $type),*) $(-> $answer)? {
            self.$field.$name($($argument),*)
        }
    )*};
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

    forward! { &Self, machine:
        name() -> &'static str;
        version() -> &'static str;
        is_running() -> bool;
        poison() -> Option<u64>;
        applied() -> LogId;
        is_durable() -> bool;
        durable_index() -> u64;
        query(query: &Bytes) -> Result<CommandResult, MachineError>;
        query_at(query: &Bytes, time_ms: u64) -> Result<CommandResult, MachineError>;
        agenda() -> Option<Agenda>;
        effects(from: Position, limit: usize) -> Result<Listed, MachineError>;
        take_traces() -> Vec<Trace>;
        has_timers() -> bool;
        timers(selection: &Selection) -> Result<Worded<Listing>, MachineError>;
        wants_snapshot() -> bool;
        digest() -> Option<[u8; 32]>;
        comparable() -> Result<Option<Comparable>, MachineError>;
        validate_from_bytes() -> u64;
        validate(command: &Bytes) -> Result<ValidationResult, MachineError>;
    }

    forward! { &mut Self, machine:
        start(owner: &Attachment) -> Result<(), MachineError>;
        check() -> Result<Option<Duration>, MachineError>;
        recover(error: MachineError) -> Result<(), MachineError>;
        apply(entries: &[Entry]) -> Result<Vec<CommandResult>, MachineError>;
        follow_level(level: u16);
        follow_callers(callers: &state_machine::machine::Callers);
        keep_failed_work(keeps: bool);
        perform(effect: Effect, attempt: u32) -> Receiver<Attempt>;
        sync() -> Result<(), MachineError>;
        begin_restore() -> Result<(), RestoreFailure>;
        write_restore(bytes: &[u8]) -> Result<(), RestoreFailure>;
        abandon_restore();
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
