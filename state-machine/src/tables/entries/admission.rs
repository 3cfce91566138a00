//! Keeps the program away from tables that are [not admitted](crate::tables::schema::editions).
//!
//! `raft` learns of them, refuses commands before the log, and starts no effect. But the log may have commands already, and
//! each read would wait for their results. So the leader still runs each entry, and refuses whatever needs the program.

use protocol::internal::brakes::PAUSED;
use protocol::internal::edits::Edit;
use protocol::internal::live::WATCHED;
use protocol::machine::tables::Invocation;
use rusqlite::Connection;

use super::Tables;
use crate::machine::{CommandResult, Event, MachineError};
use crate::tables::schema::editions::{self, Claim};
use crate::tables::schema::old_times::OldTimes;
use crate::tables::sql::failure;

const LOOKING: &str = "looking for stored times";

/// What the committed tables say about the edition.
#[derive(Debug, Default)]
pub(super) struct Admission {
    /// Whether the last entry that has run had the edition.
    is_noted: bool,
    /// What the leader has found, as long as no row has changed since.
    old_times: Option<OldTimes>,
}

impl Admission {
    pub(super) fn of(db: &Connection) -> rusqlite::Result<Self> {
        Ok(Self { is_noted: editions::is_noted(db)?, old_times: None })
    }

    /// Call it after a commit whose writes can have changed the edition, or else some rows.
    pub(super) fn follow(
        &mut self,
        db: &Connection,
        has_changed_rows: bool,
    ) -> rusqlite::Result<()> {
        self.is_noted = editions::is_noted(db)?;
        self.old_times.take_if(|_| has_changed_rows);
        Ok(())
    }

    pub(super) fn is_noted(&self) -> bool {
        self.is_noted
    }
}

impl Tables {
    /// Whether the program that runs now may be called for new entries.
    pub(crate) fn is_admitted(&self) -> bool {
        match self.declaration.claim() {
            Claim::Named | Claim::WithoutPackage => true,
            Claim::Assumed => self.admission.is_noted || self.time_ms == 0,
            Claim::OlderRules => false,
        }
    }

    /// Returns what an operator must do, unless the tables are admitted.
    pub(crate) fn step_to_admission(&self) -> Option<String> {
        (!self.is_admitted()).then(|| editions::step(self.admission.old_times.as_ref()))
    }

    /// Whether the step lacks its migration. Only the leader reads all rows for that, at its next entry.
    pub(super) fn must_look_for_old_times(&self) -> bool {
        !self.is_admitted() && self.admission.old_times.is_none() && self.time_ms > 0
    }

    /// Call it before each entry runs, and after its migrations, which may have converted the times.
    pub(super) fn check_edition(&mut self) -> Result<(), MachineError> {
        if self.must_look_for_old_times() {
            let found = OldTimes::find(&self.sql.db, !self.declaration.lacks_models);
            let found = found.map_err(failure(LOOKING))?;
            tracing::warn!("{}", editions::step(Some(&found)));
            self.admission.old_times = Some(found);
        }
        let is_due = self.is_admitted() && !self.admission.is_noted && self.time_ms > 0;
        if is_due { self.check_version(&self.sql.db) } else { Ok(()) }
    }

    /// Refuses the present version unless it can take over the tables in `db`, which have had its migrations.
    pub(super) fn check_version(&self, db: &Connection) -> Result<(), MachineError> {
        let claim = self.declaration.claim();
        if claim == Claim::WithoutPackage || !editions::is_lacking(db).map_err(failure(LOOKING))? {
            return Ok(());
        }

        let found = OldTimes::find(db, !self.declaration.lacks_models).map_err(failure(LOOKING))?;
        if claim != Claim::Named {
            Err(MachineError::Program(editions::step(Some(&found))))
        } else if found.is_empty() {
            Ok(())
        } else {
            Err(MachineError::Program(editions::unconverted(&found)))
        }
    }

    /// Returns the result of an entry that needs the program, unless the tables are admitted.
    pub(super) fn refusal_of(
        &self,
        edit: Option<&Edit>,
        event: Option<&Event>,
    ) -> Option<CommandResult> {
        let step = self.step_to_admission()?;
        let needs_program = match (edit, event) {
            (Some(edit), _) => {
                matches!(edit, Edit::Workflow { .. } | Edit::Timer { .. } | Edit::Many { .. })
            }
            (None, Some(event)) => {
                event.effect.is_some() || event.fire.is_some() || event.retry.is_some()
            }
            (None, None) => true,
        };
        needs_program.then(|| refusal(&step))
    }

    /// Returns the answer to a query of the program, unless the tables are admitted. It would miss the rows with old times.
    pub(crate) fn refusal_of_query(&self, query: &[u8]) -> Option<CommandResult> {
        let step = self.step_to_admission()?;
        let call =
            Invocation::parse(query.strip_prefix(WATCHED.as_bytes()).unwrap_or(query)).ok()?;
        self.declaration.queries.contains_key(call.name).then(|| refusal(&step))
    }
}

/// Clients take it as they take a pause: the same call works once an operator has acted.
fn refusal(step: &str) -> CommandResult {
    CommandResult::Refused(format!("{PAUSED}{step}").into())
}
