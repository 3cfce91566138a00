//! Chooses the state machine for a program: with tables, or with a state of its own.
//!
//! Only the answer to `hello` tells which of the two a program needs, and its next version may need the
//! other. So the choice is made after each start, and the running process is handed over. Before its
//! first answer, a program counts as one that owns an empty state. Only `raft` can know that a program
//! which does not start has tables.

use std::ops::{Deref, DerefMut};

use crate::machine::any::{AnyMachine, Holder};
use crate::machine::runs_once::RunsOnce;
use crate::machine::{Attachment, Machine, MachineError};
use crate::programs::own_state::Program;
use crate::programs::subprocess::{Instance, Launcher};
use crate::programs::with_tables::{Setup, WithTables, open_tables};

/// Returns the state machine for a program that has not started yet.
pub(crate) fn any_program<L: Launcher>(program: Instance<L>, setup: Setup<L>) -> impl Machine {
    AnyMachine(Box::new(Chosen::OwnState(Program::around(program), setup)))
}

impl<L: Launcher> Program<L> {
    /// Gives it tables, if it asks for them. Their rows without `ORDER BY` can come in reverse.
    #[doc(hidden)]
    pub fn with_tables(self, reverses_rows: bool) -> impl Machine {
        AnyMachine(Box::new(Chosen::OwnState(self, Setup::for_test(reverses_rows))))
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

impl<L: Launcher> Deref for Chosen<L> {
    type Target = dyn Machine;

    fn deref(&self) -> &Self::Target {
        match self {
            Self::OwnState(machine, _) => machine,
            Self::WithTables(machine) => machine,
            Self::Neither => unreachable!("each handover ends with a state machine"),
        }
    }
}

impl<L: Launcher> DerefMut for Chosen<L> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        match self {
            Self::OwnState(machine, _) => machine,
            Self::WithTables(machine) => machine,
            Self::Neither => unreachable!("each handover ends with a state machine"),
        }
    }
}

impl<L: Launcher> Holder for Chosen<L> {
    fn runs_once(&mut self) -> Option<&mut dyn RunsOnce> {
        if let Self::WithTables(machine) = self { Some(machine) } else { None }
    }

    fn keep_tables(&mut self) {
        match self {
            Self::OwnState(_, setup) => setup.keeps_tables = true,
            Self::WithTables(machine) => machine.setup.keeps_tables = true,
            Self::Neither => {}
        }
    }

    fn lacks_program(&self) -> Option<&str> {
        if let Self::WithTables(machine) = self { machine.lacks_program() } else { None }
    }

    fn step_to_admission(&self) -> Option<String> {
        if let Self::WithTables(machine) = self { machine.step_to_admission() } else { None }
    }

    fn start_machine(&mut self, owner: &Attachment) -> Result<(), MachineError> {
        if self.lacks_program().is_some() {
            return Ok(());
        }
        let started = self.start_program(owner);
        if let (Err(MachineError::Program(_)), Self::OwnState(machine, setup)) = (&started, &*self)
            && setup.keeps_tables
        {
            let tables = open_tables(machine.instance(), owner)?;
            self.hand_over(|it, setup| Self::WithTables(WithTables::new(it, tables, setup)));
        }
        let Self::WithTables(machine) = self else { return started };
        match (started, std::mem::take(&mut machine.setup.keeps_tables)) {
            (Err(MachineError::Program(reason)), true) => machine.go_on_alone(*owner, &reason),
            (started, _) => started,
        }
    }
}

impl<L: Launcher> Chosen<L> {
    fn start_program(&mut self, owner: &Attachment) -> Result<(), MachineError> {
        self.start(owner)?;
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
