//! One type for all state machines. The server, the worker and the host are generic, and would
//! otherwise be compiled again for each kind of state machine.

use std::io::Read;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use protocol::compat::Worded;
use protocol::machine::calls::Trace;
use protocol::machine::surroundings::Surroundings;
use protocol::machine::timers::{Listing, Selection};
use protocol::machine::versions::Version;
use tokio::sync::oneshot;

use crate::machine::{
    Agenda, Attachment, Attempt, Bytes, CommandResult, Comparable, Effect, Entry, Listed, LogId,
    Machine, MachineError, Notice, Position, RestoreFailure, ValidationResult,
};

/// Forwards every call to the state machine inside.
pub(crate) struct AnyMachine<H = Boxed>(pub(crate) H);

impl AnyMachine {
    pub(crate) fn new(machine: impl Machine) -> Self {
        Self(Boxed(Box::new(machine)))
    }
}

/// Holds the state machine that gets the calls.
pub(crate) trait Holder: Send + 'static {
    fn machine(&self) -> &dyn Machine;

    fn machine_mut(&mut self) -> &mut dyn Machine;

    /// Starts the state machine. Only here may another state machine take its place.
    fn start_machine(&mut self, owner: &Attachment) -> Result<(), MachineError> {
        self.machine_mut().start(owner)
    }
}

/// Holds one state machine of any type.
pub(crate) struct Boxed(Box<dyn Machine>);

impl Holder for Boxed {
    fn machine(&self) -> &dyn Machine {
        &*self.0
    }

    fn machine_mut(&mut self) -> &mut dyn Machine {
        &mut *self.0
    }
}

macro_rules! forward {
    ($receiver:ty, $inner:ident: $($name:ident($($argument:ident: $type:ty),*) $(-> $answer:ty)?;)*) => {$(
        fn $name(self: $receiver, $($argument: $type),*) $(-> $answer)? {
            self.0.$inner().$name($($argument),*)
        }
    )*};
}

#[deny(clippy::missing_trait_methods, reason = "a default would hide the method of the inner one")]
impl<H: Holder> Machine for AnyMachine<H> {
    fn start(&mut self, owner: &Attachment) -> Result<(), MachineError> {
        self.0.start_machine(owner)
    }

    forward! { &Self, machine:
        name() -> &'static str;
        version() -> &'static str;
        program_version() -> Option<Version>;
        surroundings() -> Surroundings;
        is_durable() -> bool;
        is_running() -> bool;
        poison() -> Option<u64>;
        panics_only_at_commands() -> bool;
        applied() -> LogId;
        durable_index() -> u64;
        query(query: &Bytes) -> Result<CommandResult, MachineError>;
        query_at(query: &Bytes, time_ms: u64) -> Result<CommandResult, MachineError>;
        has_tables() -> bool;
        query_beside(query: &Bytes, time_ms: u64) -> Option<oneshot::Receiver<CommandResult>>;
        agenda() -> Option<Agenda>;
        effects(from: Position, limit: usize) -> Result<Listed, MachineError>;
        take_traces() -> Vec<Trace>;
        has_timers() -> bool;
        timers(selection: &Selection) -> Result<Worded<Listing>, MachineError>;
        is_quick() -> bool;
        is_small() -> bool;
        snapshot() -> Result<Box<dyn Read + Send>, MachineError>;
        wants_snapshot() -> bool;
        digest() -> Option<[u8; 32]>;
        comparable() -> Result<Option<Comparable>, MachineError>;
        validate_from_bytes() -> u64;
        validate(command: &Bytes) -> Result<ValidationResult, MachineError>;
    }

    forward! { &mut Self, machine_mut:
        check() -> Result<Option<Duration>, MachineError>;
        recover(error: MachineError) -> Result<(), MachineError>;
        apply(entries: &[Entry]) -> Result<Vec<CommandResult>, MachineError>;
        perform(effect: Effect, attempt: u32) -> Receiver<Attempt>;
        keep_failed_work(keeps: bool);
        follow_level(level: u16);
        follow_callers(callers: &crate::machine::Callers);
        sync() -> Result<(), MachineError>;
        begin_sync() -> Result<(), MachineError>;
        begin_restore() -> Result<(), RestoreFailure>;
        write_restore(bytes: &[u8]) -> Result<(), RestoreFailure>;
        finish_restore(applied: LogId) -> Result<(), RestoreFailure>;
        abandon_restore();
        notify(notice: &Notice) -> Result<(), MachineError>;
    }
}
