//! Once results have begun, a copy needs its program only to lead and to answer the program's queries. So
//! tables whose program does not start go on *alone*: they repeat writes, are saved and restored, and answer SQL.

use std::sync::Arc;
use std::time::{Duration, Instant};

use protocol::machine::failure::tables_go_on;
use protocol::tables::{Invocation, SIZE_QUERY, SQL_QUERY};

use super::WithTables;
use crate::machine::tables::{QueryOutcome, TablesQuery, Unavailable};
use crate::machine::{Attachment, Machine, MachineError};
use crate::programs::subprocess::Launcher;
use crate::tables::{Declaration, OneRequest, Reader, Tables};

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

impl Alone {
    pub(super) fn answer(&self, tables: &Tables, query: &TablesQuery) -> QueryOutcome {
        let needs_no_program = |it: Invocation<'_>| [SQL_QUERY, SIZE_QUERY].contains(&it.name);
        if !Invocation::parse(&query.bytes).is_ok_and(needs_no_program) {
            return Err(Unavailable(tables_go_on(&self.reason)));
        }

        let mut reader = Reader::new(Arc::clone(tables.database()), self.owner.cluster);
        let answer = reader.answer((&OneRequest, &Declaration::default()), query, Instant::now());
        answer.unwrap_or_else(|broken| Err(Unavailable(broken.to_string())))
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
            Some(Alone { owner, reason: reason.to_owned(), next_start: self.program.now() });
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
                self.alone = Some(Alone { owner, reason, next_start });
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
