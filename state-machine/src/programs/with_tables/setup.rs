//! What the tables are opened for: a node, a trial or a test. The purpose decides how they are tended,
//! and which migrations are checked.

use std::sync::Arc;

use super::query_workers::QueryWorkers;
use crate::machine::MachineError;
use crate::programs::subprocess::shared_effects::SharedEffects;
use crate::programs::subprocess::{Instance, Launcher};
use crate::tables::{self, CheckedMigrations, Tables};

/// How a program gets its tables. It is fixed before `hello` tells whether the program wants any.
pub(crate) struct Setup<L: Launcher> {
    /// `None` in trials: the program answers its queries itself.
    pub(super) queries: Option<QueryWorkers<L>>,
    /// `None` where no effect worker is a process.
    pub(super) shared_effects: Option<SharedEffects<L>>,
    reverses_rows: bool,
    purpose: Purpose,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Node,
    Trial(CheckedMigrations),
    /// `outrigger check`, or the simulator.
    Test,
}

impl<L: Launcher> Setup<L> {
    pub(crate) fn for_node(queries: Option<QueryWorkers<L>>) -> Self {
        Self { queries, shared_effects: None, reverses_rows: false, purpose: Purpose::Node }
    }

    pub(crate) fn with_shared_effects(self, shared: SharedEffects<L>) -> Self {
        Self { shared_effects: Some(shared), ..self }
    }

    pub(crate) fn for_trial(checked_migrations: CheckedMigrations) -> Self {
        Self { purpose: Purpose::Trial(checked_migrations), ..Self::for_node(None) }
    }

    pub(crate) fn for_test(reverses_rows: bool) -> Self {
        Self { reverses_rows, purpose: Purpose::Test, ..Self::for_node(None) }
    }

    pub(super) fn is_node(&self) -> bool {
        self.purpose == Purpose::Node
    }

    pub(super) fn is_trial(&self) -> bool {
        matches!(self.purpose, Purpose::Trial(_))
    }

    /// Prepares the tables for their purpose.
    pub(super) fn tend(&self, tables: &mut Tables) -> Result<(), MachineError> {
        tables.storage.is_scratch = self.is_trial();
        if self.queries.is_some() {
            tables.take_temporary_files()?;
        }
        if self.purpose == Purpose::Node {
            tables.tend()?;
        }
        if self.reverses_rows {
            tables.reverse_rows()?;
        }
        Ok(())
    }

    /// Prepares the tables for what the running program has declared, if it has declared any.
    pub(super) fn serve(
        &self,
        tables: &mut Tables,
        program: &Instance<L>,
    ) -> Result<(), MachineError> {
        let Some(declaration) = program.declaration() else { return Ok(()) };
        self.tend(tables)?;
        if let Some(recycling) = program.recycling() {
            tables.database().numbers.follow(&recycling.replaced);
        }
        let is_started_by_node = self.queries.is_some();
        // Without an old migration to repeat, a refusal need not wait for the level of an entry.
        let is_new = is_started_by_node
            && tables.applied().index == 0
            && std::env::var_os(tables::CHECKED_VARIABLE).is_some();
        tables.checked_migrations = match self.purpose {
            Purpose::Node if !is_new => CheckedMigrations::ByLevel,
            Purpose::Node | Purpose::Test => CheckedMigrations::All,
            Purpose::Trial(checked_migrations) => checked_migrations,
        };
        tables.replay_checks.version = program.version().filter(|_| self.is_node());
        tables.replay_checks.can_go_back = program.can_go_back();
        tables.serve(Arc::clone(declaration))?;
        if is_started_by_node && tables.must_change() && program.version().is_none() {
            let reason =
                "a new migration needs versions: otherwise each node would run it at another entry";
            return Err(MachineError::Program(reason.to_owned()));
        }
        Ok(())
    }
}
