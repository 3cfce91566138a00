//! A state machine whose type is chosen for each run.

use std::collections::BTreeMap;
use std::io::Read;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use bytes::Bytes;
use protocol::machine::entries::Entry;
use protocol::machine::failure::{Failure, SWITCHING};
use protocol::machine::versions::Version;
use protocol::machine::{CommandResult, ProgramInfo, Trace};
use protocol::tables::execution::{Ran, Repeated, Repetition, Run, RunRequest};
use protocol::tables::queues::Pace;
use state_machine::machine::attachment::Attachment;
use state_machine::machine::hosted::{AnyMachine as Boxed, Hosted};
use state_machine::machine::tables::{QueryOutcome, TablesMachine, TablesQuery};
use state_machine::machine::{
    Agenda, Attempt, Comparable, Effect, Listed, LogId, Machine, MachineError, Position,
    RestoreFailure,
};
use tokio::sync::watch;

use super::{MachineDisk, Script, SharedState, Shelf, new_program, tables};

/// Passes all calls on. A program also has what is needed to start another version of it.
pub struct AnyMachine(pub Boxed, pub Option<(Script, MachineDisk, SharedState)>);

/// Shows the host the tables of an [`AnyMachine`], and what is known about its program.
pub struct HostedMachine(pub AnyMachine);

impl Hosted for HostedMachine {
    fn as_machine(&self) -> &dyn Machine {
        &self.0
    }

    fn as_machine_mut(&mut self) -> &mut dyn Machine {
        &mut self.0
    }

    fn tables(&self) -> Option<&dyn TablesMachine> {
        self.0.has_tables().then_some(&self.0)
    }

    fn tables_mut(&mut self) -> Option<&mut dyn TablesMachine> {
        self.0.has_tables().then_some(&mut self.0)
    }

    fn failure(&self, reason: String) -> Failure {
        self.0.0.failure(reason)
    }

    fn program_info(&self) -> ProgramInfo {
        self.0.0.program_info()
    }
}

impl AnyMachine {
    fn has_tables(&self) -> bool {
        self.0.tables().is_some()
    }

    fn shelf<T>(&self, with: impl FnOnce(&mut Shelf) -> T) -> Option<T> {
        self.1.as_ref()?.0.shelf(with)
    }

    /// The disk, if it has tables. SQLite writes past it, so its faults are asked for here.
    fn disk_of_tables(&self) -> Option<&MachineDisk> {
        self.1.as_ref().map(|(_, disk, _)| disk).filter(|_| self.has_tables())
    }

    fn note_durable(&self) {
        let is_durable = self.0.durable_index() == self.0.applied().index;
        self.disk_of_tables()
            .filter(|_| is_durable)
            .into_iter()
            .for_each(MachineDisk::note_tables_synced);
    }

    /// Returns the needed version, if another one was running.
    fn stop_if_outdated(&mut self) -> Result<Option<Version>, MachineError> {
        let needed = self.shelf(|shelf| shelf.replacement()).flatten();
        if let (Some(_), Some((script, disk, view))) = (needed, &self.1) {
            self.0 = new_program(script, disk, view)?;
        }
        Ok(needed)
    }
}

impl TablesMachine for AnyMachine {
    fn run(&mut self, entries: &[Entry], request: &RunRequest) -> Result<Ran, MachineError> {
        let (script, disk, _) = self.1.as_ref().expect("it is a program");
        disk.use_space()?;
        let tables = self.0.tables_mut().expect("it has tables");
        let mut ran = script.with_luck(|| tables.run(&tables::invocations(entries), request))?;
        for run in &mut ran.runs {
            *run = Run::new(run.index, tables::unwrapped(run.result()), run.writes.clone());
        }
        Ok(ran)
    }

    fn repeat(&mut self, repetition: &Repetition) -> Result<Repeated, MachineError> {
        self.disk_of_tables().map_or(Ok(()), MachineDisk::use_space)?;
        self.0.tables_mut().expect("it has tables").repeat(repetition)
    }

    fn answer(&self, query: &TablesQuery) -> Result<QueryOutcome, MachineError> {
        let query = TablesQuery::new(tables::invocation(&query.bytes), query.time_ms);
        Ok(self.0.tables().expect("it has tables").answer(&query)?.map(tables::unwrapped))
    }

    fn purge(&mut self) -> Result<std::io::Result<()>, MachineError> {
        self.0.tables_mut().expect("it has tables").purge()
    }

    fn is_purged(&self) -> bool {
        false
    }

    fn go_back(&mut self, _: Version, _: &str) {}

    // The program has no effects with limits. And without news of an attempt, `raft` finds the same at its ticks.

    fn paces(&self) -> BTreeMap<String, Pace> {
        BTreeMap::new()
    }

    fn withdrawn(&self) -> Vec<Position> {
        Vec::new()
    }

    fn ended_attempts(&self) -> watch::Receiver<u64> {
        watch::channel(0).1
    }
}

impl Machine for AnyMachine {
    fn follow_callers(&mut self, callers: &state_machine::machine::Callers) {
        self.0.follow_callers(callers);
    }

    fn follow_level(&mut self, level: u16) {
        self.0.follow_level(level);
    }

    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn program_version(&self) -> Option<Version> {
        self.shelf(|shelf| shelf.running)?
    }

    fn take_traces(&self) -> Vec<Trace> {
        self.0.take_traces()
    }

    fn is_durable(&self) -> bool {
        self.0.is_durable()
    }

    fn is_running(&self) -> bool {
        !self.has_tables() || self.0.is_running()
    }

    fn start(&mut self, owner: &Attachment) -> Result<(), MachineError> {
        self.stop_if_outdated()?;
        self.0.start_for(owner, false)?;
        self.note_durable();
        self.shelf(|shelf| shelf.failed_starts = 0);
        Ok(())
    }

    fn check(&mut self) -> Result<Option<Duration>, MachineError> {
        match self.stop_if_outdated()? {
            Some(needed) => Err(MachineError::Program(format!("{SWITCHING}{needed}"))),
            None => self.0.check(),
        }
    }

    fn recover(&mut self, error: MachineError) -> Result<(), MachineError> {
        self.0.recover(error)
    }

    fn poison(&self) -> Option<u64> {
        self.0.poison()
    }

    fn applied(&self) -> LogId {
        self.0.applied()
    }

    fn durable_index(&self) -> u64 {
        self.0.durable_index()
    }

    fn apply(&mut self, entries: &[Entry]) -> Result<Vec<CommandResult>, MachineError> {
        let Some(disk) = self.disk_of_tables() else { return self.0.apply(entries) };
        disk.use_space()?;
        let first = self.0.applied().index + 1;
        let results = self.0.apply(&tables::invocations(entries))?;
        self.shelf(|it| it.applied.extend(it.running.zip(Some(first..=self.0.applied().index))));
        Ok(results.into_iter().map(tables::unwrapped).collect())
    }

    fn query(&self, query: &Bytes) -> Result<CommandResult, MachineError> {
        if self.has_tables() { self.query_at(query, 0) } else { self.0.query(query) }
    }

    fn query_at(&self, query: &Bytes, time_ms: u64) -> Result<CommandResult, MachineError> {
        if self.has_tables() {
            return self.0.query_at(&tables::invocation(query), time_ms).map(tables::unwrapped);
        }
        self.0.query_at(query, time_ms)
    }

    fn agenda(&self) -> Option<Agenda> {
        self.0.agenda()
    }

    fn effects(&self, from: Position, limit: usize) -> Result<Listed, MachineError> {
        self.0.effects(from, limit)
    }

    fn perform(&mut self, effect: Effect, attempt: u32) -> Receiver<Attempt> {
        self.0.perform(effect, attempt)
    }

    fn sync(&mut self) -> Result<(), MachineError> {
        self.0.sync().inspect(|()| self.note_durable())
    }

    fn snapshot(&self) -> Result<Box<dyn Read + Send>, MachineError> {
        self.0.snapshot()
    }

    fn comparable(&self) -> Result<Option<Comparable>, MachineError> {
        self.0.comparable()
    }

    fn begin_restore(&mut self) -> Result<(), RestoreFailure> {
        self.0.begin_restore()
    }

    fn write_restore(&mut self, bytes: &[u8]) -> Result<(), RestoreFailure> {
        self.0.write_restore(bytes)
    }

    fn finish_restore(&mut self, applied: LogId) -> Result<(), RestoreFailure> {
        self.0.finish_restore(applied).inspect(|()| self.note_durable())
    }

    fn abandon_restore(&mut self) {
        self.0.abandon_restore();
    }
}
