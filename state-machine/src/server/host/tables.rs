//! The calls that only tables get. They are checked here, and carried out by a [`TablesMachine`].
//!
//! `raft` sends one repetition at a time, so none waits for its predecessor as a batch does.

use protocol::level::FLOOR;
use protocol::machine::TablesError;
use protocol::tables::execution::{Ran, Repeated, Repetition, RunRequest};

use super::Host;
use crate::machine::MachineError;
use crate::machine::hosted::Hosted;
use crate::machine::tables::TablesMachine;

/// The outer error means that the state machine is broken. After the inner one, nothing has changed.
type Outcome<A> = Result<Result<A, TablesError>, MachineError>;

impl<M: Hosted, T> Host<M, T> {
    /// Lets the program run the next entries.
    ///
    /// # Errors
    /// The state machine is broken, or its program does not run.
    pub fn run(&mut self, boot: u64, request: &RunRequest) -> Outcome<Ran> {
        if let Err(refused) = self.check_boot(boot) {
            return Ok(Err(refused.into()));
        }
        // A deposed leader has repeated the result of another one meanwhile.
        if request.first_index != self.machine().applied().index + 1 {
            return Ok(Ok(Ran::default()));
        }
        let entries = match request.entries.decode() {
            Ok(entries) => entries,
            Err(malformed) => return Ok(Err(malformed.into())),
        };
        let level = request.entries.level();
        if level < FLOOR {
            return Ok(Err(TablesError::OldLevel(level)));
        }

        let callers = request.entries.callers(request.first_index).collect();
        self.machine_mut().follow_level(level);
        self.machine_mut().follow_callers(&callers);
        self.with_tables(boot, |tables| tables.run(&entries, request).map(Ok))
    }

    /// Lets the tables execute and commit the writes of the next entries.
    ///
    /// # Errors
    /// The state machine is broken.
    pub fn repeat(&mut self, boot: u64, repetition: &Repetition) -> Outcome<Repeated> {
        if let Err(refused) = self.check_repetition(boot, repetition) {
            return Ok(Err(refused));
        }
        self.machine_mut().follow_level(repetition.level);
        self.with_tables(boot, |tables| tables.repeat(repetition).map(Ok))
    }

    fn check_repetition(&self, boot: u64, repetition: &Repetition) -> Result<(), TablesError> {
        self.check_boot(boot)?;
        let expected = self.machine().applied().index + 1;
        if repetition.first_index != expected {
            return Err(TablesError::NotNext { expected, got: repetition.first_index });
        }

        // SQLite stores the applied index as a signed number.
        let range = repetition.first_index..=repetition.last_index;
        let is_valid = !range.is_empty()
            && i64::try_from(repetition.last_index).is_ok()
            && repetition.writes.iter().all(|it| range.contains(&it.index));
        is_valid.then_some(()).ok_or(TablesError::BadIndex)
    }

    /// Does something with the tables, if there are some, and this boot of `raft` is attached.
    pub(crate) fn with_tables<A>(
        &mut self,
        boot: u64,
        work: impl FnOnce(&mut dyn TablesMachine) -> Outcome<A>,
    ) -> Outcome<A> {
        if let Err(refused) = self.check_boot(boot) {
            return Ok(Err(refused.into()));
        }
        self.hosted.tables_mut().map_or(Ok(Err(TablesError::NoTables)), work)
    }
}
