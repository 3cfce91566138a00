//! The leader's program runs an entry, and the tables of each node repeat what it wrote.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use protocol::large_file;
use protocol::machine::failure::one_line;
use protocol::machine::versions::Version;
use protocol::tables::execution::{AbortedRun, Ran, Repeated, Repetition, RunRequest};
use protocol::tables::queues::Pace;
use tokio::sync::{oneshot, watch};

use super::WithTables;
use super::query_workers::Job;
use crate::machine::tables::{DryRun, Observed, QueryOutcome, TablesMachine, TablesQuery};
use crate::machine::{Entry, MachineError, Position};
use crate::os::files::DAMAGED;
use crate::programs::subprocess::error::without_output;
use crate::programs::subprocess::{Launcher, not_running};
use crate::tables::{self, Reader};

impl<L: Launcher> TablesMachine for WithTables<L> {
    fn run(&mut self, entries: &[Entry], request: &RunRequest) -> Result<Ran, MachineError> {
        let (program, tables) = (&self.program, &mut self.tables);
        if !program.is_running() {
            return Err(not_running());
        }
        tables.paused.clone_from(&request.paused);
        tables.pauses.clone_from(&request.pauses);
        tables.turns.overlapping.clone_from(&request.overlapping);
        tables.turns.logged = request.turn;
        tables.holds_effects = request.holds_effects;
        tables.replay_checks.is_rolled_back = request.is_rolled_back;
        let (given_up, budget) = (&request.given_up, Duration::from_millis(request.budget_ms));
        let (began, free_bytes) = (program.now(), tables.free_bytes());
        let elapsed = || program.now().saturating_duration_since(began);
        let options = tables::RunOptions {
            rules: program,
            given_up,
            budget,
            free_bytes,
            elapsed: &elapsed,
            records_changes: request.records_changes,
        };
        let (mut ran, broken) = tables.run_once(options, entries)?;
        if let Some(AbortedRun { reason, .. }) =
            ran.aborted_run.as_mut().filter(|_| self.setup.is_node())
        {
            *reason = one_line(without_output(reason));
        }
        if let Some(reason) = broken {
            // The log decides whether the run is to blame, so the next process need not wait.
            self.program.forgive();
            self.program.recover(MachineError::Program(reason))?;
        }
        Ok(ran)
    }

    fn repeat(&mut self, repetition: &Repetition) -> Result<Repeated, MachineError> {
        self.tables.repeat(repetition)
    }

    fn answer(&self, query: &TablesQuery) -> Result<QueryOutcome, MachineError> {
        if let Some(refusal) = self.tables.refusal_of_query(&query.bytes) {
            return Ok(Ok(refusal));
        } else if let Some(alone) = &self.alone {
            return Ok(alone.answer(&self.tables, query));
        }

        let declaration = self.program.declaration().ok_or_else(not_running)?;
        let cluster = self.program.owner()?.cluster;
        let mut reader = Reader::new(Arc::clone(self.tables.database()), cluster);
        let answer = reader.answer((&self.program, declaration), query, Instant::now());
        answer.map_err(|broken| MachineError::Program(broken.to_string()))
    }

    fn answer_beside(&self, query: &TablesQuery) -> Option<oneshot::Receiver<QueryOutcome>> {
        if query.bytes == tables::WARNINGS_QUERY
            || query.bytes == protocol::tables::FLOATS_QUERY
            || self.tables.refusal_of_query(&query.bytes).is_some()
        {
            // It is not worth the start of a process.
            return None;
        }

        let (reply, answer) = oneshot::channel();
        let job = Job {
            query: query.clone(),
            database: Arc::clone(self.tables.database()),
            owner: self.program.owner().ok()?,
            version: self.program.version(),
            patience: Instant::now() + tables::QUERY_LIMIT,
            reply,
        };
        self.setup.queries.as_ref()?.send(job);
        Some(answer)
    }

    fn dry_run(&self) -> Option<&dyn DryRun> {
        self.setup.is_trial().then_some(self)
    }

    fn purge(&mut self) -> Result<io::Result<()>, MachineError> {
        match large_file::remove_all(&self.program.directory().join(DAMAGED)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Ok(Err(error)),
            Ok(()) | Err(_) => self.tables.purge(),
        }
    }

    fn is_purged(&self) -> bool {
        self.tables.storage.is_purged
    }

    fn paces(&self) -> BTreeMap<String, Pace> {
        let declared = self.program.declaration().filter(|_| self.setup.shared_effects.is_some());
        declared
            .iter()
            .flat_map(|it| &it.effects)
            .map(|(name, it)| (name.clone(), it.pace()))
            .collect()
    }

    fn withdrawn(&self) -> Vec<Position> {
        let withdrawn = self.tables.withdrawn_effects();
        for at in &withdrawn {
            self.tries.stop(*at);
        }
        withdrawn
    }

    fn effect_edits(&self) -> u64 {
        self.tables.effect_edits
    }

    fn interrupt_effects(&self) {
        if let Some(shared) = &self.setup.shared_effects {
            shared.interrupt().wait();
        }
    }

    fn ended_attempts(&self) -> watch::Receiver<u64> {
        self.tries.ends.subscribe()
    }

    fn observed(&self) -> Option<Weak<dyn Observed>> {
        let database: Weak<tables::Database> = Arc::downgrade(self.tables.database());
        Some(database)
    }

    fn go_back(&mut self, version: Version, reason: &str) {
        if self.program.version() == Some(version) {
            self.program.go_back(reason);
        }
    }
}
