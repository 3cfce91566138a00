//! Uses the session table to decide how callers are answered.

use bytes::Bytes;
use protocol::client::{Outcome, SubmitError};
use protocol::machine::CommandResult;

use super::super::SubmitOutcome;
use crate::command::{Command, Kind};
use crate::consensus::Index;
use crate::session::{CommandId, Sessions, Verdict, checksum, skipped_outcome};

/// How the caller of a committed entry is answered.
#[derive(Debug)]
pub(super) enum CallerAnswer {
    /// At once, with this outcome.
    Now(SubmitOutcome),
    /// With the result of this command, once the state machine has applied it.
    ResultOf(Source),
    /// At once, with success: the command has quarantined this earlier entry.
    Quarantined(Index),
}

/// The command whose result answers a caller.
#[derive(Clone, Copy, Debug)]
pub(super) struct Source {
    /// Its index; for a duplicate, the index of the first copy.
    pub(super) first: Index,
    /// Identifies the command in the session table; `None` without a session.
    pub(super) command_id: Option<CommandId>,
}

pub(super) fn outcome(result: CommandResult) -> Outcome {
    match result {
        CommandResult::Done(bytes) => Outcome::Done(bytes),
        CommandResult::Refused(bytes) => Outcome::Refused(bytes),
        CommandResult::Skipped => Outcome::AlreadyApplied,
    }
}

impl Sessions {
    /// Adds an entry to the session table. An entry that is already there changes nothing, but its
    /// caller still needs an answer. `command` is its decoded payload.
    ///
    /// # Panics
    /// If entries are missing: the table would differ from that of the other nodes.
    pub(super) fn fold_entry(&mut self, index: Index, command: Option<&Command>) -> CallerAnswer {
        let is_new = index > self.last_index();
        if is_new {
            assert_eq!(index, self.last_index().next(), "a committed entry is missing");
            self.advance(index);
        }
        match command {
            Some(command) if is_new => {
                let command_id = CommandId::new(command.session, command.sequence);
                match self.fold(index, command) {
                    Verdict::Quarantined(entry) => CallerAnswer::Quarantined(entry),
                    Verdict::Apply => CallerAnswer::ResultOf(Source { first: index, command_id }),
                    Verdict::Duplicate { first } => {
                        CallerAnswer::ResultOf(Source { first, command_id })
                    }
                    Verdict::Opened
                    | Verdict::Renewed
                    | Verdict::Closed
                    | Verdict::MachineRecorded
                    | Verdict::LevelRaised
                    | Verdict::Switched
                    | Verdict::Noted
                    | Verdict::TimeSet => settled(index),
                    Verdict::Refused(error) => refused(error),
                }
            }
            Some(command) => self.recall(index, command),
            None => settled(index),
        }
    }

    /// Returns the answer for an entry that the session table of a snapshot already contained.
    fn recall(&self, index: Index, command: &Command) -> CallerAnswer {
        let command_id = CommandId::new(command.session, command.sequence);
        match command.kind {
            Kind::OpenSession
            | Kind::CloseSession
            | Kind::Quarantine
            | Kind::Machine
            | Kind::Level
            | Kind::Switch
            | Kind::Event
            | Kind::Resume
            | Kind::SetTime => settled(index),
            Kind::RenewSession if self.is_open(command.session) => settled(index),
            Kind::RenewSession => refused(SubmitError::SessionExpired { session: command.session }),
            Kind::Apply if !self.skips(index) => {
                CallerAnswer::ResultOf(Source { first: index, command_id })
            }
            Kind::Apply => match self.known_copy(command_id, checksum(&command.body)) {
                Ok(first) if first == index => {
                    CallerAnswer::Now(Ok((index, skipped_outcome(self, index))))
                }
                Ok(first) => CallerAnswer::ResultOf(Source { first, command_id }),
                Err(error) => refused(error),
            },
        }
    }

    /// Returns the answer for a command whose entry is gone, because a snapshot replaced the log.
    pub(super) fn outcome_of_replaced(
        &self,
        command_id: Option<CommandId>,
        checksum: u32,
    ) -> SubmitOutcome {
        let first = self.known_copy(command_id, checksum)?;
        Ok((first, self.outcome_of(Source { first, command_id })))
    }

    fn known_copy(
        &self,
        command_id: Option<CommandId>,
        checksum: u32,
    ) -> Result<Index, SubmitError> {
        command_id
            .and_then(|command_id| self.first_copy(command_id, checksum))
            .ok_or_else(replaced)?
    }

    pub(super) fn outcome_of(&self, source: Source) -> Outcome {
        let kept = source.command_id.and_then(|command_id| self.result(command_id, source.first));
        kept.cloned().unwrap_or(Outcome::AlreadyApplied)
    }
}

fn settled(index: Index) -> CallerAnswer {
    CallerAnswer::Now(Ok((index, Outcome::Done(Bytes::new()))))
}

fn refused(error: SubmitError) -> CallerAnswer {
    CallerAnswer::Now(Err(error.into()))
}

/// The outcome is unknown, because a snapshot from the leader replaced the entry.
fn replaced() -> SubmitError {
    SubmitError::Unknown { reason: "replaced by a snapshot from the leader".to_owned() }
}
