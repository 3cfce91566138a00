//! Once results have begun, a copy needs its program only to lead and to answer the program's queries. So
//! tables whose program does not start go on *alone*: they repeat writes, are saved and restored, and answer SQL.

use std::sync::Arc;
use std::time::{Duration, Instant};

use protocol::internal::TABLES_GO_ON;
use protocol::machine::failure::RESTARTS;
use protocol::machine::tables::{Invocation, SIZE_QUERY, SQL_QUERY};

use super::WithTables;
use crate::machine::{Attachment, CommandResult, Machine, MachineError};
use crate::programs::subprocess::Launcher;
use crate::tables::{Declaration, OneRequest, Reader, Tables, unavailable};

/// So often, the tables look whether the pause before the next start is over.
const INTERVAL: Duration = Duration::from_millis(100);
/// The tables wait while a program starts. So the next start waits this many times as long as the last one took.
const PAUSE_FACTOR: u32 = 5;

pub(super) struct Alone {
    owner: Attachment,
    /// Why the program does not run. `raft` knows only the first reason.
    reason: String,
    next_start: Instant,
}

fn with_restart(reason: &str) -> String {
    format!("{}{TABLES_GO_ON}{RESTARTS}", reason.strip_suffix(RESTARTS).unwrap_or(reason))
}

impl Alone {
    pub(super) fn answer(&self, tables: &Tables, query: &[u8], time_ms: u64) -> CommandResult {
        if !Invocation::parse(query).is_ok_and(|it| [SQL_QUERY, SIZE_QUERY].contains(&it.name)) {
            return unavailable(&self.reason);
        }
        let mut reader = Reader::new(Arc::clone(tables.database()), self.owner.cluster);
        let answer =
            reader.answer((&OneRequest, &Declaration::default()), query, time_ms, Instant::now());
        answer.unwrap_or_else(|broken| unavailable(broken.to_string()))
    }
}

impl<L: Launcher> WithTables<L> {
    /// Call it when the start of the program has failed for this reason.
    pub(crate) fn go_on_alone(
        &mut self,
        owner: Attachment,
        reason: &str,
    ) -> Result<(), MachineError> {
        self.setup.tend(&mut self.tables)?;
        self.alone =
            Some(Alone { owner, reason: with_restart(reason), next_start: self.program.now() });
        Ok(())
    }

    pub(crate) fn lacks_program(&self) -> Option<&str> {
        self.alone.as_ref().map(|it| it.reason.as_str())
    }

    /// Tries to start the program. Returns when to look again. Once it runs, an error makes `raft` attach again.
    /// Another failure does not, because that would also end a snapshot or a restore.
    pub(super) fn look_for_program(&mut self) -> Result<Duration, MachineError> {
        let began = self.program.now();
        let Some(Alone { owner, .. }) = self.alone.take_if(|it| it.next_start <= began) else {
            return Ok(INTERVAL);
        };
        match self.start(&owner) {
            Err(MachineError::Program(reason)) => {
                let now = self.program.now();
                let next_start = now + PAUSE_FACTOR * now.saturating_duration_since(began);
                self.alone = Some(Alone { owner, reason: with_restart(&reason), next_start });
                Ok(INTERVAL)
            }
            Err(error) => Err(error),
            Ok(()) => {
                self.is_paused = true;
                Err(MachineError::Program("the program runs again".to_owned()))
            }
        }
    }
}
