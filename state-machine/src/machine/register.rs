//! The smallest state machine: a single value in memory. It is an example for [`Machine`], and used
//! in tests.
//!
//! A command replaces the value, and its result is the previous value. An empty command is refused.
//! Every query returns the value.
//!
//! Nothing survives a restart, so the durable index is always 0. After each start, raft restores
//! the value from its snapshot and log.

use std::io::{Cursor, Read};

use bytes::Bytes;
use protocol::machine::entries::{Entry, EntryKind};
use protocol::machine::{CommandResult, ValidationResult};

use crate::machine::{LogId, Machine, MachineError, RestoreFailure};

/// Why an empty command is refused.
const NO_VALUE: &str = "an empty command has no value to write";

/// A single value.
#[derive(Debug, Default)]
pub struct Register {
    value: Bytes,
    applied: LogId,
    restoring: Option<Vec<u8>>,
}

impl Register {
    /// Starts with an empty value.
    pub fn new() -> Register {
        Register::default()
    }

    fn run(&mut self, command: &Bytes) -> CommandResult {
        if command.is_empty() {
            return CommandResult::Refused(Bytes::from_static(NO_VALUE.as_bytes()));
        }
        // Copied, because a slice would keep the whole batch in memory.
        let new = Bytes::copy_from_slice(command);
        CommandResult::Done(std::mem::replace(&mut self.value, new))
    }
}

impl Machine for Register {
    fn name(&self) -> &'static str {
        "register"
    }

    fn applied(&self) -> LogId {
        self.applied
    }

    fn durable_index(&self) -> u64 {
        0
    }

    fn apply(&mut self, entries: &[Entry]) -> Result<Vec<CommandResult>, MachineError> {
        let results = entries.iter().map(|entry| {
            self.applied = LogId { term: entry.header.term, index: self.applied.index + 1 };
            match entry.header.kind {
                EntryKind::Skip => CommandResult::Skipped,
                EntryKind::Command => self.run(&entry.command),
            }
        });
        Ok(results.collect())
    }

    fn query(&self, _query: &Bytes) -> Result<CommandResult, MachineError> {
        Ok(CommandResult::Done(self.value.clone()))
    }

    fn sync(&mut self) -> Result<(), MachineError> {
        Ok(())
    }

    fn snapshot(&self) -> Result<Box<dyn Read + Send>, MachineError> {
        Ok(Box::new(Cursor::new(self.value.clone())))
    }

    fn begin_restore(&mut self) -> Result<(), RestoreFailure> {
        self.restoring = Some(Vec::new());
        Ok(())
    }

    fn write_restore(&mut self, bytes: &[u8]) -> Result<(), RestoreFailure> {
        self.restoring.get_or_insert_default().extend_from_slice(bytes);
        Ok(())
    }

    fn finish_restore(&mut self, applied: LogId) -> Result<(), RestoreFailure> {
        self.value = self.restoring.take().unwrap_or_default().into();
        self.applied = applied;
        Ok(())
    }

    fn abandon_restore(&mut self) {
        self.restoring = None;
    }

    fn digest(&self) -> Option<[u8; 32]> {
        let mut digest = [0; 32];
        digest[..4].copy_from_slice(&crc32c::crc32c(&self.value).to_le_bytes());
        Some(digest)
    }

    fn validate(&self, command: &Bytes) -> Result<ValidationResult, MachineError> {
        let is_valid = !command.is_empty();
        Ok(if is_valid {
            ValidationResult::Accepted
        } else {
            ValidationResult::Refused(NO_VALUE.to_owned())
        })
    }
}
