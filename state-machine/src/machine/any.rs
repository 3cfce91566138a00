//! One type for all state machines. The server, the worker and the host are generic, and would
//! otherwise be compiled again for each kind of state machine.

use std::any::Any;
use std::io::Read;
use std::ops::DerefMut;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use protocol::compat::Worded;
use protocol::machine::calls::Trace;
use protocol::machine::surroundings::Surroundings;
use protocol::machine::timers::{Listing, Selection};
use protocol::machine::versions::Version;
use tokio::sync::oneshot;

use crate::machine::runs_once::RunsOnce;
use crate::machine::{
    Agenda, Attachment, Attempt, Bytes, CommandResult, Comparable, Effect, Entry, Listed, LogId,
    Machine, MachineError, Notice, Position, RestoreFailure, ValidationResult,
};

/// Forwards every call to the state machine inside.
pub struct AnyMachine(pub(crate) Box<dyn Holder>);

impl AnyMachine {
    /// Takes a state machine. One that has this type already stays as it is, so that its tables stay in reach.
    pub fn new<M: Machine>(machine: M) -> Self {
        match (Box::new(machine) as Box<dyn Any>).downcast::<Self>() {
            Ok(machine) => *machine,
            Err(other) => {
                let machine = other.downcast::<M>().expect("the box has this type");
                Self(Box::new(machine as Box<dyn Machine>))
            }
        }
    }

    /// Returns its tables, if it has some.
    pub fn runs_once(&mut self) -> Option<&mut dyn RunsOnce> {
        self.0.runs_once()
    }

    /// Lets a program that does not start count as one with tables, which then go on without it.
    pub fn keep_tables(&mut self) {
        self.0.keep_tables();
    }

    /// Returns why the program does not run, if its tables go on without it.
    pub fn lacks_program(&self) -> Option<&str> {
        self.0.lacks_program()
    }

    /// Returns what an operator must do, if its tables are not admitted.
    pub(crate) fn step_to_admission(&self) -> Option<String> {
        self.0.step_to_admission()
    }
}

/// Holds the state machine that gets the calls.
pub(crate) trait Holder: DerefMut<Target = dyn Machine> + Send + 'static {
    /// Starts the state machine. Only here may another state machine take its place.
    fn start_machine(&mut self, owner: &Attachment) -> Result<(), MachineError> {
        self.start(owner)
    }

    fn runs_once(&mut self) -> Option<&mut dyn RunsOnce> {
        None
    }

    fn keep_tables(&mut self) {}

    fn lacks_program(&self) -> Option<&str> {
        None
    }

    fn step_to_admission(&self) -> Option<String> {
        None
    }
}

impl Holder for Box<dyn Machine> {}

/// Writes methods that only call the method of the same name on one field.
macro_rules! forward {
    ($receiver:ty, $field:tt: $($name:ident($($argument:ident: $type:ty),*) $(-> $answer:ty)?;)*) => {$(
        fn $name(self: $receiver, $($argument: $type),*) $(-> $answer)? {
            self.$field.$name($($argument),*)
        }
    )*};
}
pub(crate) use forward;

#[deny(clippy::missing_trait_methods, reason = "a default would hide the method of the inner one")]
impl Machine for AnyMachine {
    fn start(&mut self, owner: &Attachment) -> Result<(), MachineError> {
        self.0.start_machine(owner)
    }

    forward! { &Self, 0:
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

    forward! { &mut Self, 0:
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
