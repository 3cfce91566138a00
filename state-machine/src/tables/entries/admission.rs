//! Keeps the program away from tables that are [not admitted](crate::tables::schema::editions).
//!
//! `raft` learns of them, refuses commands before the log, and starts no effect. But the log may have commands already, and
//! each read would wait for their results. So the leader still runs each entry, and refuses whatever needs the program.

use protocol::tables::Invocation;
use protocol::tables::edits::Edit;
use protocol::tables::rejection::Rejection;
use rusqlite::Connection;

use super::Tables;
use crate::machine::{CommandResult, Event, MachineError};
use crate::tables::schema::editions::{self, Claim};
use crate::tables::schema::old_times::OldTimes;
use crate::tables::sql::failure;

/// What the committed tables say about the edition.
#[derive(Debug, Default)]
pub(super) struct Admission {
    /// Whether the last entry that has run had the edition.
    is_noted: bool,
    /// What the leader has found with this program. If the program names the edition, only until a row changes.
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
        claim: Claim,
        has_changed_rows: bool,
    ) -> rusqlite::Result<()> {
        self.is_noted = editions::is_noted(db)?;

        // For any other program, another read of all rows could only change the text of the step.
        self.old_times.take_if(|_| has_changed_rows && claim == Claim::Named);
        Ok(())
    }

    /// Call it when another program has started, which may bring a migration.
    pub(super) fn forget_old_times(&mut self) {
        self.old_times = None;
    }

    pub(super) fn is_noted(&self) -> bool {
        self.is_noted
    }
}

impl Tables {
    /// Whether the committed tables fit the program that runs now.
    pub(super) fn is_admitted(&self) -> bool {
        match self.declaration.claim() {
            Claim::WithoutPackage => true,
            Claim::Named | Claim::Assumed => self.admission.is_noted || self.time_ms == 0,
            Claim::OlderRules => false,
        }
    }

    /// Whether the next entry may call the program. That entry admits the tables, unless it finds old times.
    pub(super) fn may_call_program(&self) -> bool {
        let may_be_converted = self.admission.old_times.as_ref().is_none_or(OldTimes::is_empty);
        self.is_admitted() || self.declaration.claim() == Claim::Named && may_be_converted
    }

    /// Whether the present entry notes the edition.
    pub(super) fn notes_edition(&self) -> bool {
        // An entry that each copy runs is of release 0.1.22, which has noted only an edition that the program names.
        let is_old = self.sql.journal.borrow().is_none();
        if is_old { self.declaration.claim() == Claim::Named } else { self.may_call_program() }
    }

    /// Returns what an operator must do, unless the tables are admitted.
    pub(crate) fn step_to_admission(&self) -> Option<String> {
        let old_times = self.admission.old_times.as_ref();
        (!self.is_admitted()).then(|| editions::step(self.declaration.claim(), old_times))
    }

    /// Whether the tables ask for an entry, at which the leader looks for old times, or admits the tables.
    pub(super) fn is_admission_due(&self) -> bool {
        self.time_ms > 0 && (self.admission.old_times.is_none() || self.may_call_program())
    }

    /// Call it before each entry runs, and after its migrations, which may have converted the times.
    pub(super) fn check_edition(&mut self) -> Result<(), MachineError> {
        let claim = self.declaration.claim();
        let is_new = self.time_ms == 0;
        let is_settled = self.is_admitted() && (!is_new || claim == Claim::WithoutPackage);
        if is_settled || self.admission.old_times.is_some() {
            return Ok(());
        }

        let found = self.old_times_in(&self.sql.db)?;
        if is_new && !found.is_empty() {
            // The first migrations have brought them, as the dump of older tables does.
            return Err(MachineError::Program(editions::step(Claim::Named, Some(&found))));
        }
        if !is_new && (claim != Claim::Named || !found.is_empty()) {
            let step = editions::step(claim, Some(&found));
            // Without a version to go back to, a failed entry would hold up each read.
            if claim == Claim::Named && self.replay_checks.can_go_back {
                return Err(MachineError::Program(step));
            }
            tracing::warn!("{step}");
        }
        self.admission.old_times = Some(found);
        Ok(())
    }

    /// Refuses the present version unless it can take over the tables in `db`, which have had its migrations, and lack the edition.
    pub(super) fn check_version(&self, db: &Connection) -> Result<(), MachineError> {
        let claim = self.declaration.claim();
        if claim == Claim::WithoutPackage {
            return Ok(());
        }

        let found = self.old_times_in(db)?;
        if claim == Claim::Named && found.is_empty() {
            return Ok(());
        }
        Err(MachineError::Program(editions::step(claim, Some(&found))))
    }

    fn old_times_in(&self, db: &Connection) -> Result<OldTimes, MachineError> {
        let may_have_models = !self.declaration.lacks_models;
        OldTimes::find(db, may_have_models).map_err(failure("looking for stored times"))
    }

    /// Returns the result of an entry that needs the program. Call it only if the program may not be called.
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
        let call = Invocation::parse(query).ok()?;
        self.declaration.queries.contains_key(call.name).then(|| refusal(&step))
    }
}

/// Clients take it as they take a pause: the same call works once an operator has acted.
fn refusal(step: &str) -> CommandResult {
    Rejection::Paused(step.into()).into_result()
}
