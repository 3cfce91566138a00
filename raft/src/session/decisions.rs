//! Follows the [decisions](protocol::machine::decisions) about versions of the program.

use std::sync::Arc;

use protocol::machine::decisions::{Decision, LEVEL, Outcome, Until};
use protocol::tables::lineage::Change;

use super::SessionTable;

const FAILED_AT_SWITCH: &str = "at its switch, a migration has failed or a waiting workflow has not fitted. `outrigger log` says why";

impl SessionTable {
    pub(super) fn fold_lineage(&mut self, change: &Change) {
        Arc::make_mut(&mut self.lineage).fold(change);

        // A later rollback bars the version again, although the decision stays.
        if let Change::Decision(Decision { version, outcome: Outcome::Forced, .. }) = change
            && let Some(resolution) = &mut self.resolution
        {
            resolution.brakes.barred.retain(|barred| barred != version);
        }
    }

    /// The nodes go back from that version, and keep its files. With other data, a restart would bring it back unasked.
    pub(super) fn refuse_newest_version(&mut self) {
        let earlier = self.resolution.as_ref().and_then(|it| it.brakes.earlier.last());
        let (Some(newest), Some(&replaces)) = (self.switches.newest(), earlier) else { return };
        if self.level() < LEVEL {
            return;
        }

        let outcome =
            Outcome::Refused { reason: FAILED_AT_SWITCH.to_owned(), until: Until::Passes };
        self.fold_lineage(&Change::Decision(Decision {
            version: newest.version,
            replaces,
            outcome,
        }));
    }
}
