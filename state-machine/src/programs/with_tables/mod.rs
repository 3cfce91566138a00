//! A program and its [`Tables`] as a [`Machine`].
//!
//! The tables are the state: they answer for the applied index, snapshots, restores, timers and effects,
//! and they stay open while the program restarts. The program only runs code: commands, queries,
//! effects and validations.
//!
//! | module | content |
//! |---|---|
//! | `setup` | what the tables are opened for: a node, a trial or a test |
//! | `once` | what `raft` asks of tables: runs, repetitions and queries |
//! | `alone` | in such a cluster, the tables go on while the program does not start |
//! | `rules` | one run of the program, as the tables call it |
//! | `query_workers` | further processes of the program, which answer its queries |
//! | `tries` | begins the attempts at effects, and gives an effect up after its last try |
//! | `dry_run` | what a new version says about the tables and the work of its node |

mod alone;
mod dry_run;
mod once;
mod query_workers;
mod rules;
mod setup;
mod tries;

use std::io::{self, Read};
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use protocol::compat::Worded;
use protocol::machine::PROGRAM_TYPE;
use protocol::machine::Trace;
use protocol::machine::timers::{Listing, Selection};
use protocol::machine::versions::Version;

use self::alone::Alone;
pub(crate) use self::query_workers::{MAX_QUERY_WORKERS, QueryWorkers};
pub(crate) use self::setup::Setup;
use self::tries::Tries;
use crate::machine::hosted::forward;
use crate::machine::tables::{TablesMachine, TablesQuery};
use crate::machine::{
    Agenda, Attachment, Attempt, Bytes, Callers, CommandResult, Comparable, Effect, Entry, Listed,
    LogId, Machine, MachineError, Notice, Position, RestoreFailure, ValidationResult, cannot_store,
};
use crate::programs::subprocess::{Instance, Launcher, ProgramError, not_running};
use crate::tables::{self, Fault, Tables};

/// Opens or creates the tables in the directory of this program. The program need not run.
pub(crate) fn open_tables<L: Launcher>(
    program: &Instance<L>,
    owner: &Attachment,
) -> Result<Tables, MachineError> {
    let directory = program.directory().join(tables::DIRECTORY);
    Tables::open(&directory, owner.cluster, program.answer_limit())
}

/// Open tables, and the program that has their rules.
pub(crate) struct WithTables<L: Launcher> {
    program: Instance<L>,
    tables: Tables,
    setup: Setup<L>,
    tries: Tries,
    alone: Option<Alone>,
    /// The program runs, but `raft` must attach again: to learn that a command has failed, or that the program is back.
    is_paused: bool,
}

impl<L: Launcher> WithTables<L> {
    /// If the program runs already, call [`Self::follow_declaration`] next.
    pub(crate) fn new(program: Instance<L>, tables: Tables, setup: Setup<L>) -> Self {
        Self { program, tables, setup, tries: Tries::default(), alone: None, is_paused: false }
    }

    /// Closes the tables, and returns the rest.
    pub(crate) fn close(self) -> (Instance<L>, Setup<L>) {
        (self.program, self.setup)
    }

    pub(crate) fn instance(&self) -> &Instance<L> {
        &self.program
    }

    pub(crate) fn step_to_admission(&self) -> Option<String> {
        self.tables.step_to_admission()
    }

    /// Prepares the tables for a new process. If they do not fit it, the start of that process has failed.
    pub(crate) fn follow_declaration(&mut self) -> Result<(), MachineError> {
        let served = self.setup.serve(&mut self.tables, &self.program);
        served.inspect_err(|error| self.program.reject(error))
    }

    /// Records why a batch has failed. Returns the error for `raft`.
    fn note_fault(&mut self, fault: Fault) -> MachineError {
        MachineError::Program(match fault {
            Fault::Machine(error) => return error,
            Fault::Program { entry, reason } => self.program.suspect(&reason, entry),
            Fault::Migration { entry, reason } => self.program.cannot_migrate(&reason, entry),
            Fault::Command { entry, text, is_broken } => {
                let error = ProgramError::Raised { entry, text };
                let reason = self.program.blame(error, Some(entry..=entry));
                self.is_paused = !is_broken;
                if self.is_paused {
                    self.program.pause(&reason);
                    tracing::warn!("{reason}");
                }
                reason
            }
        })
    }
}

impl<L: Launcher> Machine for WithTables<L> {
    fn name(&self) -> &'static str {
        PROGRAM_TYPE
    }

    fn is_durable(&self) -> bool {
        true
    }

    fn has_timers(&self) -> bool {
        true
    }

    // These methods need the program.

    fn program_version(&self) -> Option<Version> {
        self.program.version()
    }

    fn is_running(&self) -> bool {
        self.program.is_running() && !self.is_paused || self.alone.is_some()
    }

    fn start(&mut self, owner: &Attachment) -> Result<(), MachineError> {
        if self.is_paused
            && let Some(reason) = self.program.waits()
        {
            return Err(MachineError::Program(reason));
        }
        self.is_paused = false;
        let (needed, known) = (self.program.last_needed(), self.program.declaration().cloned());
        self.program.start(owner)?;
        if needed != self.program.last_needed() {
            self.tables.forget_runs();
        }
        if known
            .zip(self.program.declaration())
            .is_some_and(|(known, now)| Arc::ptr_eq(&known, now))
        {
            return Ok(());
        }
        self.follow_declaration()
    }

    fn check(&mut self) -> Result<Option<Duration>, MachineError> {
        self.tables.check_files()?;
        if self.alone.is_some() {
            return self.look_for_program().map(Some);
        }
        self.program.check().inspect_err(|_| self.is_paused = false)
    }

    fn recover(&mut self, error: MachineError) -> Result<(), MachineError> {
        self.alone = None;
        if self.is_paused && matches!(error, MachineError::Program(_)) {
            return Ok(());
        }
        self.program.recover(error)
    }

    fn agenda(&self) -> Option<Agenda> {
        self.is_running().then(|| self.tables.agenda())
    }

    fn apply(&mut self, entries: &[Entry]) -> Result<Vec<CommandResult>, MachineError> {
        if !self.is_running() || self.alone.is_some() && entries.iter().any(tables::has_time) {
            return Err(not_running());
        }
        let applied = self.tables.apply(&self.program, entries);
        let results = applied.map_err(|fault| self.note_fault(fault))?;
        self.program.passed(self.tables.applied().index);
        Ok(results)
    }

    fn query(&self, query: &Bytes) -> Result<CommandResult, MachineError> {
        self.query_at(query, 0)
    }

    fn query_at(&self, query: &Bytes, time_ms: u64) -> Result<CommandResult, MachineError> {
        let outcome = self.answer(&TablesQuery::new(query.clone(), time_ms))?;
        outcome.map_err(|unavailable| MachineError::Program(unavailable.to_string()))
    }

    fn perform(&mut self, effect: Effect, attempt: u32) -> Receiver<Attempt> {
        let shared = self.setup.shared_effects.as_mut();
        self.tries.perform((&mut self.program, &self.tables, shared), effect, attempt)
    }

    fn notify(&mut self, notice: &Notice) -> Result<(), MachineError> {
        if let Notice::Leader { here, leader, .. } = notice {
            // As long as nobody leads, this node may be elected again, and then its attempts count.
            if let Some(shared) =
                self.setup.shared_effects.as_ref().filter(|_| !here && leader.is_some())
            {
                shared.interrupt();
            }
        }
        self.program.notify(notice)
    }

    forward! { &Self, program:
        poison() -> Option<u64>;
        validate_from_bytes() -> u64;
    }

    fn validate(&self, command: &Bytes) -> Result<ValidationResult, MachineError> {
        // The run of a command that the program would not accept refuses it, too.
        if self.alone.is_some() {
            Ok(ValidationResult::Accepted)
        } else {
            self.program.validate(command)
        }
    }

    // These methods need no running program.

    fn effects(&self, from: Position, limit: usize) -> Result<Listed, MachineError> {
        self.tables.effects(from, limit).map(Ok)
    }

    fn timers(&self, selection: &Selection) -> Result<Worded<Listing>, MachineError> {
        self.tables.timers(selection).map(Ok)
    }

    fn keep_failed_work(&mut self, keeps: bool) {
        self.tables.warns = !keeps;
    }

    fn follow_level(&mut self, level: u16) {
        self.tables.note_level(level);
    }

    fn follow_callers(&mut self, callers: &Callers) {
        self.tables.callers.clone_from(callers);
    }

    fn wants_snapshot(&self) -> bool {
        self.tables.storage.wants_snapshot.get()
    }

    fn snapshot(&self) -> Result<Box<dyn Read + Send>, MachineError> {
        Ok(self.tables.storage.snapshot())
    }

    fn comparable(&self) -> Result<Option<Comparable>, MachineError> {
        Ok(Some(self.tables.storage.comparable()))
    }

    fn finish_restore(&mut self, applied: LogId) -> Result<(), RestoreFailure> {
        let outcome = self.tables.finish_restore(applied);
        let is_to_blame = matches!(outcome, Err(RestoreFailure::Machine(MachineError::Program(_))));
        self.program.blame_for_restore(is_to_blame);
        outcome
    }

    forward! { &Self, tables:
        applied() -> LogId;
        durable_index() -> u64;
        take_traces() -> Vec<Trace>;
    }

    forward! { &mut Self, tables:
        sync() -> Result<(), MachineError>;
        begin_sync() -> Result<(), MachineError>;
    }

    fn begin_restore(&mut self) -> Result<(), RestoreFailure> {
        // The directory of a trial is in that of its node.
        if let Some(node) =
            self.program.directory().ancestors().nth(2).filter(|_| self.setup.is_trial())
        {
            tables::check_room(node, 1).map_err(|why| cannot_store(io::Error::other(why)))?;
        }
        self.tables.storage.begin_restore()
    }

    fn write_restore(&mut self, bytes: &[u8]) -> Result<(), RestoreFailure> {
        self.tables.storage.write_restore(bytes)
    }

    fn abandon_restore(&mut self) {
        self.tables.storage.abandon_restore();
    }
}
