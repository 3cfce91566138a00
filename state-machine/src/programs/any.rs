//! Chooses the state machine for a program: with tables, or with a state of its own.
//!
//! Only the answer to `hello` tells which of the two a program needs, and its next version may need the
//! other. So the choice is made after each start, and the running process is handed over. Before its
//! first answer, a program counts as one that owns an empty state. Only `raft` can know that a program
//! which does not start has tables.

use protocol::machine::ProgramInfo;
use protocol::machine::failure::{Failure, FailureKind};

use crate::machine::hosted::{AnyMachine, Hosted};
use crate::machine::tables::TablesMachine;
use crate::machine::{Attachment, Machine, MachineError};
use crate::programs::own_state::Program;
use crate::programs::subprocess::{Instance, Launcher};
use crate::programs::with_tables::{Setup, WithTables, open_tables};

/// Returns the state machine for a program that has not started yet.
pub(crate) fn any_program<L: Launcher>(program: Instance<L>, setup: Setup<L>) -> AnyMachine {
    AnyMachine::new(Chosen::OwnState(Program::around(program), setup))
}

impl<L: Launcher> Program<L> {
    /// Returns the program as a node would host it, with tables if it asks for them. Their rows without `ORDER BY` can come in reverse.
    #[doc(hidden)]
    pub fn hosted(self, reverses_rows: bool) -> AnyMachine {
        AnyMachine::new(Chosen::OwnState(self, Setup::for_test(reverses_rows)))
    }
}

#[allow(clippy::large_enum_variant, reason = "there is one for each state machine")]
enum Chosen<L: Launcher> {
    /// The setup waits for a version with tables.
    OwnState(Program<L>, Setup<L>),
    WithTables(WithTables<L>),
    /// Exists only within [`Chosen::hand_over`].
    Neither,
}

impl<L: Launcher> Chosen<L> {
    /// Takes the program out of the present state machine, and puts it into the next one.
    fn hand_over(&mut self, next: impl FnOnce(Instance<L>, Setup<L>) -> Self) {
        let (program, setup) = match std::mem::replace(self, Self::Neither) {
            Self::OwnState(machine, setup) => (machine.into_instance(), setup),
            Self::WithTables(machine) => machine.close(),
            Self::Neither => unreachable!("each handover ends with a state machine"),
        };
        *self = next(program, setup);
    }
}

impl<L: Launcher> Hosted for Chosen<L> {
    fn as_machine(&self) -> &dyn Machine {
        match self {
            Self::OwnState(machine, _) => machine,
            Self::WithTables(machine) => machine,
            Self::Neither => unreachable!("each handover ends with a state machine"),
        }
    }

    fn as_machine_mut(&mut self) -> &mut dyn Machine {
        match self {
            Self::OwnState(machine, _) => machine,
            Self::WithTables(machine) => machine,
            Self::Neither => unreachable!("each handover ends with a state machine"),
        }
    }

    fn tables(&self) -> Option<&dyn TablesMachine> {
        if let Self::WithTables(machine) = self { Some(machine) } else { None }
    }

    fn tables_mut(&mut self) -> Option<&mut dyn TablesMachine> {
        if let Self::WithTables(machine) = self { Some(machine) } else { None }
    }

    fn start_for(&mut self, owner: &Attachment, keeps_tables: bool) -> Result<(), MachineError> {
        // Tables that go on alone look for their program by themselves.
        if self.with_tables().is_some_and(|it| it.lacks_program().is_some()) {
            return Ok(());
        }
        let started = self.start_program(owner);
        let (Err(MachineError::Program(reason)), true) = (&started, keeps_tables) else {
            return started;
        };

        if let Self::OwnState(machine, _) = self {
            let tables = open_tables(machine.instance(), owner)?;
            self.hand_over(|it, setup| Self::WithTables(WithTables::new(it, tables, setup)));
        }
        let Self::WithTables(machine) = self else { unreachable!("the tables are open") };
        machine.go_on_alone(*owner, reason)
    }

    fn failure(&self, reason: String) -> Failure {
        let program = self.instance();
        let kind =
            if program.is_running() { FailureKind::NotReady } else { FailureKind::Restarting };
        Failure { kind, reason, poison: program.poison(), blames_command: program.blames_command() }
    }

    fn program_info(&self) -> ProgramInfo {
        let tables = self.with_tables();
        ProgramInfo {
            surroundings: self.instance().surroundings(),
            failure: tables.and_then(WithTables::lacks_program).map(str::to_owned),
            not_admitted: tables.and_then(WithTables::step_to_admission),
        }
    }
}

impl<L: Launcher> Chosen<L> {
    fn instance(&self) -> &Instance<L> {
        match self {
            Self::OwnState(machine, _) => machine.instance(),
            Self::WithTables(machine) => machine.instance(),
            Self::Neither => unreachable!("each handover ends with a state machine"),
        }
    }

    fn with_tables(&self) -> Option<&WithTables<L>> {
        if let Self::WithTables(machine) = self { Some(machine) } else { None }
    }

    fn start_program(&mut self, owner: &Attachment) -> Result<(), MachineError> {
        self.as_machine_mut().start(owner)?;
        match self {
            Self::OwnState(machine, _) if machine.instance().declaration().is_some() => {
                let tables = open_tables(machine.instance(), owner)
                    .inspect_err(|error| machine.may_stop(|program| program.reject(error)))?;
                self.hand_over(|it, setup| Self::WithTables(WithTables::new(it, tables, setup)));
                if let Self::WithTables(machine) = self {
                    machine.follow_declaration()?;
                }
            }
            Self::WithTables(machine) if machine.instance().declaration().is_none() => {
                self.hand_over(|it, setup| Self::OwnState(Program::around(it), setup));
            }
            Self::OwnState(..) | Self::WithTables(_) | Self::Neither => {}
        }
        Ok(())
    }
}
