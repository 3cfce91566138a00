//! Writes the entry from which on only the leader runs a program with tables.
//!
//! The leader must have applied all earlier entries, so that no quarantine and no switch ever has to reach
//! behind that entry. Under load that moment would not come, so it holds clients and timers back for a round.

use protocol::level::FLOOR;

use super::actions::Actions;
use super::view::View;
use crate::command::Tagged;
use crate::consensus::MachineState;

/// Whether the entry is due. Until it is committed, the leader takes nothing else that must run.
pub(super) fn is_due(view: &View<'_>) -> bool {
    view.copy.has_tables
        && view.sessions.level() >= FLOOR
        && view.sessions.resolution().is_none()
        && view.is_in_charge()
        && view.copy.attached.is_some()
        // Otherwise an operator must be able to skip the entry that breaks the program.
        && !matches!(view.status.machine, MachineState::Broken { .. })
}

/// Call it after all other controllers, because their entries would come between.
pub(super) fn run(view: &View<'_>, actions: &mut Actions) {
    if view.copy.applied == view.status.last.index
        // Controllers and restores learn from the record that the cluster runs a program.
        && (!view.sessions.machine().is_empty() || view.copy.is_loading)
        && actions.propose.is_empty()
        && !view.is_draining
    {
        actions.propose.push(Tagged::ResultsBegin {}.into());
    }
}
