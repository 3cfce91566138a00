//! The leader's program runs an entry, and the tables of each node repeat what it wrote.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use protocol::internal::orders::{Batch, Ran, Repeated, Repetition, Setback};
use protocol::internal::queues::Pace;
use protocol::large_file;
use protocol::machine::failure::one_line;
use protocol::machine::versions::Version;
use tokio::sync::watch;

use super::WithTables;
use crate::machine::runs_once::{Observed, RunsOnce};
use crate::machine::{Entry, MachineError, Position};
use crate::os::files::DAMAGED;
use crate::programs::subprocess::error::without_output;
use crate::programs::subprocess::{Launcher, not_running};
use crate::tables;

impl<L: Launcher> RunsOnce for WithTables<L> {
    fn run(&mut self, entries: &[Entry], batch: &Batch) -> Result<Ran, MachineError> {
        let (program, tables) = (&self.program, &mut self.tables);
        if !program.is_running() {
            return Err(not_running());
        }
        tables.paused.clone_from(&batch.paused);
        tables.pauses.clone_from(&batch.pauses);
        tables.holds_effects = batch.holds_effects;
        tables.proofs.is_rolled_back = batch.is_rolled_back;
        let (given_up, budget) = (&batch.given_up, Duration::from_millis(batch.budget_ms));
        let (began, free_bytes) = (program.now(), tables.free_bytes());
        let elapsed = || program.now().saturating_duration_since(began);
        let terms = tables::Terms {
            rules: program,
            given_up,
            budget,
            free_bytes,
            elapsed: &elapsed,
            wants_deeds: batch.wants_deeds,
        };
        let (mut ran, broken) = tables.run_once(terms, entries)?;
        if let Some(Setback { reason, .. }) = ran.setback.as_mut().filter(|_| self.setup.is_node())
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
