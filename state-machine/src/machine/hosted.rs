//! [`Hosted`]: what the server needs of a state machine beyond [`Machine`], which is the trait of users.

use std::ops::{Deref, DerefMut};

use protocol::machine::ProgramInfo;
use protocol::machine::failure::{Failure, FailureKind};

use super::tables::TablesMachine;
use super::{Attachment, Machine, MachineError};

/// One type for all state machines. The server is generic, and would otherwise be compiled again for each kind.
pub struct AnyMachine(Box<dyn Hosted>);

impl AnyMachine {
    /// Takes a state machine.
    pub fn new(hosted: impl Hosted) -> Self {
        Self(Box::new(hosted))
    }
}

/// Holds the state machine that gets the calls of `raft`. Each [`Machine`] holds itself. A program holds one of two:
/// its tables, or its own state.
pub trait Hosted: Send + 'static {
    /// Returns the state machine.
    fn as_machine(&self) -> &dyn Machine;

    /// Returns the state machine, to be changed.
    fn as_machine_mut(&mut self) -> &mut dyn Machine;

    /// Returns its tables, if it has some.
    fn tables(&self) -> Option<&dyn TablesMachine> {
        None
    }

    /// Returns its tables, to be changed.
    fn tables_mut(&mut self) -> Option<&mut dyn TablesMachine> {
        None
    }

    /// Starts the state machine. Only here may another one take its place. With `keeps_tables`, a program that does not
    /// start counts as one with tables, which then go on without it.
    ///
    /// # Errors
    /// As for [`Machine::start`].
    fn start_for(&mut self, owner: &Attachment, keeps_tables: bool) -> Result<(), MachineError> {
        let _ = keeps_tables;
        self.as_machine_mut().start(owner)
    }

    /// Returns what `raft` is told about a start that has failed for this reason.
    fn failure(&self, reason: String) -> Failure {
        let poison = self.as_machine().poison();
        Failure { kind: FailureKind::NotReady, reason, poison, blames_command: false }
    }

    /// Returns what `raft` is told about the program.
    fn program_info(&self) -> ProgramInfo {
        ProgramInfo::default()
    }
}

impl<M: Machine> Hosted for M {
    fn as_machine(&self) -> &dyn Machine {
        self
    }

    fn as_machine_mut(&mut self) -> &mut dyn Machine {
        self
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
pub(crate) use forward;

#[deny(clippy::missing_trait_methods, reason = "a default would hide the method of the inner one")]
impl Hosted for AnyMachine {
    forward! { &Self, 0:
        as_machine() -> &dyn Machine;
        tables() -> Option<&dyn TablesMachine>;
        failure(reason: String) -> Failure;
        program_info() -> ProgramInfo;
    }

    forward! { &mut Self, 0:
        as_machine_mut() -> &mut dyn Machine;
        tables_mut() -> Option<&mut dyn TablesMachine>;
        start_for(owner: &Attachment, keeps_tables: bool) -> Result<(), MachineError>;
    }
}

impl Deref for AnyMachine {
    type Target = dyn Machine;

    fn deref(&self) -> &Self::Target {
        self.as_machine()
    }
}

impl DerefMut for AnyMachine {
    fn deref_mut(&mut self) -> &mut Self::Target {
        self.as_machine_mut()
    }
}
