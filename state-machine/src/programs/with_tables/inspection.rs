//! Asks a program with tables whether it could begin some work. None of its functions runs.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use protocol::machine::inspection::{Inspection, Unfit, WorkKind};

use crate::machine::MachineError;
use crate::programs::subprocess::{Instance, Launcher};
use crate::tables::Tables;

/// After this time, only the first work of each name is inspected.
const TIME_LIMIT: Duration = Duration::from_secs(20);

/// Inspects all work in these tables. `None` if the program cannot be asked.
pub(super) fn inspect_all<L: Launcher>(
    program: &Instance<L>,
    tables: &Tables,
) -> Result<Option<Inspection>, MachineError> {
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
