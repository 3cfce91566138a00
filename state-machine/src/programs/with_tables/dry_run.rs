//! Asks a new version of a program about the tables and the work of its node.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use protocol::tables::inspection::{Inspection, Unfit, WorkKind};
use protocol::tables::replay_check::ReplayCheck;

use super::WithTables;
use crate::machine::MachineError;
use crate::machine::tables::{DryRun, Unavailable};
use crate::programs::subprocess::{Launcher, not_running};
use crate::tables::of_node;

/// After this time, only the first work of each name is inspected.
const TIME_LIMIT: Duration = Duration::from_secs(20);

impl<L: Launcher> DryRun for WithTables<L> {
    fn fits_tables(&self) -> Result<bool, MachineError> {
        let declaration = self.program.declaration().ok_or_else(not_running)?;
        Ok(of_node::fits(&self.tables.database().path, declaration))
    }

    fn missing_migrations(&self) -> Result<Result<Vec<String>, Unavailable>, MachineError> {
        let declaration = self.program.declaration().ok_or_else(not_running)?;
        let missing = of_node::lacking(&self.tables.database().path, declaration);
        Ok(missing.map_err(|error| Unavailable(error.to_string())))
    }

    fn replay_workflows(&self, so_far: ReplayCheck) -> Result<ReplayCheck, MachineError> {
        self.tables.continue_replay_check(&self.program, so_far)
    }

    /// None of the functions of the program runs.
    fn inspect_work(&self) -> Result<Option<Inspection>, MachineError> {
        let (program, tables) = (&self.program, &self.tables);
        if !program.can_inspect()? {
            return Ok(None);
        }
        let (mut inspection, deadline) = (Inspection::default(), Instant::now() + TIME_LIMIT);
        let mut names: BTreeMap<(WorkKind, String), Option<Unfit>> = BTreeMap::new();
        tables.visit_work(&mut |kind, name, args| {
            let key = (kind, name.to_owned());
            if names.contains_key(&key) && Instant::now() >= deadline {
                inspection.left_out += 1;
                return Ok(());
            }
            let unfit = names.entry(key).or_default();
            if let Some(reason) = program.inspect(kind, name, args, false)? {
                unfit.get_or_insert_with(|| Unfit::new(kind, name, reason)).count += 1;
            }
            Ok(())
        })?;
        inspection.unfit = names.into_values().flatten().collect();
        Ok(Some(inspection))
    }
}
