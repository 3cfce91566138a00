//! One type for all state machines. The server, the worker and the host are generic, and would
//! otherwise be compiled again for each kind of state machine.

use std::io::Read;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use protocol::machine::versions::Version;

use crate::machine::{
    Agenda, Attachment, Attempt, Bytes, CommandResult, Comparable, Effect, Entry, Listed, LogId,
    Machine, MachineError, Notice, Position, RestoreFailure, ValidationResult,
};

/// Forwards every call to the state machine inside.
pub(crate) struct AnyMachine(Box<dyn Machine>);

impl AnyMachine {
    pub(crate) fn new(machine: impl Machine) -> Self {
        Self(Box::new(machine))
    }
}

#[deny(clippy::missing_trait_methods, reason = "a default would hide the method of the inner one")]
impl Machine for AnyMachine {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn version(&self) -> &'static str {
        self.0.version()
    }

    fn program_version(&self) -> Option<Version> {
        self.0.program_version()
    }

    fn start(&mut self, owner: &Attachment) -> Result<(), MachineError> {
        self.0.start(owner)
    }

    fn is_running(&self) -> bool {
        self.0.is_running()
    }

    fn poison(&self) -> Option<u64> {
        self.0.poison()
    }

    fn panics_only_at_commands(&self) -> bool {
        self.0.panics_only_at_commands()
    }

    fn check(&mut self) -> Result<Option<Duration>, MachineError> {
        self.0.check()
    }

    fn recover(&mut self, error: MachineError) -> Result<(), MachineError> {
        self.0.recover(error)
    }

    fn applied(&self) -> LogId {
        self.0.applied()
    }

    fn durable_index(&self) -> u64 {
        self.0.durable_index()
    }

    fn apply(&mut self, entries: &[Entry]) -> Result<Vec<CommandResult>, MachineError> {
        self.0.apply(entries)
    }

    fn query(&self, query: &Bytes) -> Result<CommandResult, MachineError> {
        self.0.query(query)
    }

    fn query_at(&self, query: &Bytes, time_ms: u64) -> Result<CommandResult, MachineError> {
        self.0.query_at(query, time_ms)
    }

    fn agenda(&self) -> Option<Agenda> {
        self.0.agenda()
    }

    fn effects(&self, from: Position, limit: usize) -> Result<Listed, MachineError> {
        self.0.effects(from, limit)
    }

    fn perform(&mut self, effect: Effect, attempt: u32) -> Receiver<Attempt> {
        self.0.perform(effect, attempt)
    }

    fn sync(&mut self) -> Result<(), MachineError> {
        self.0.sync()
    }

    fn begin_sync(&mut self) -> Result<(), MachineError> {
        self.0.begin_sync()
    }

    fn is_quick(&self) -> bool {
        self.0.is_quick()
    }

    fn is_small(&self) -> bool {
        self.0.is_small()
    }

    fn snapshot(&self) -> Result<Box<dyn Read + Send>, MachineError> {
        self.0.snapshot()
    }

    fn wants_snapshot(&self) -> bool {
        self.0.wants_snapshot()
    }

    fn begin_restore(&mut self) -> Result<(), RestoreFailure> {
        self.0.begin_restore()
    }

    fn write_restore(&mut self, bytes: &[u8]) -> Result<(), RestoreFailure> {
        self.0.write_restore(bytes)
    }

    fn finish_restore(&mut self, applied: LogId) -> Result<(), RestoreFailure> {
        self.0.finish_restore(applied)
    }

    fn abandon_restore(&mut self) {
        self.0.abandon_restore();
    }

    fn digest(&self) -> Option<[u8; 32]> {
        self.0.digest()
    }

    fn comparable(&self) -> Result<Option<Comparable>, MachineError> {
        self.0.comparable()
    }

    fn validate_from_bytes(&self) -> u64 {
        self.0.validate_from_bytes()
    }

    fn validate(&self, command: &Bytes) -> Result<ValidationResult, MachineError> {
        self.0.validate(command)
    }

    fn notify(&mut self, notice: &Notice) -> Result<(), MachineError> {
        self.0.notify(notice)
    }
}
