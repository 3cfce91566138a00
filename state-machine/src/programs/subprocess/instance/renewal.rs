//! Replaces a process that leaks, between two of its calls. [`RecyclePolicy`](crate::programs::subprocess::recycling::RecyclePolicy) says when.

use std::time::Instant;

use super::Instance;
use crate::machine::MachineError;
use crate::programs::subprocess::Launcher;
use crate::programs::subprocess::recycling::{RecycleReason, WorkerSlot};
use crate::programs::subprocess::running::{Conversation, Running};
use crate::programs::subprocess::usage::Gauge;

impl<L: Launcher> Instance<L> {
    /// Notes what a process uses when it has just become ready.
    pub(super) fn gauge_of(&self, running: &mut Running<L::Running>) -> Option<Gauge> {
        let process = running.conversation.get_mut().process()?;
        process
            .group()
            .filter(|_| self.recycling.is_some() && running.tables.is_some())
            .map(Gauge::of)
    }

    /// Returns why the process must be replaced. Each of its `calls` that run now may have a connection open.
    pub(crate) fn recycle_reason(
        &mut self,
        slot: WorkerSlot,
        calls: usize,
    ) -> Option<RecycleReason> {
        let running = self.running.as_mut()?;
        let mut usage = running.gauge.as_mut()?.read();
        usage.opened_files = usage.opened_files.saturating_sub(calls as u64);

        running.recycle_reason =
            self.recycling.as_ref()?.judge(slot, usage, Instant::now()).or(running.recycle_reason);
        running.recycle_reason
    }

    pub(crate) fn note_replaced(&self, slot: WorkerSlot, recycle_reason: RecycleReason) {
        self.recycling
            .iter()
            .for_each(|recycling| recycling.note_replaced(slot, recycle_reason, Instant::now()));
    }

    /// Starts the successor, and lets it take over once it is ready. Until then, the old process goes on.
    pub(super) fn renew(
        &mut self,
        slot: WorkerSlot,
        recycle_reason: RecycleReason,
    ) -> Result<(), MachineError> {
        let Some((old, successor)) = self.running.as_mut().zip(self.successor.as_mut()) else {
            return Ok(());
        };
        let Some(new) = successor.relieve(old.version, old.owner, recycle_reason.is_urgent) else {
            return Ok(());
        };

        // A version has the same tables in each process, though each names its own copy of the migrations.
        let has_same_tables = old.version.is_some() || new.hello.tables == old.hello.tables;
        // Only after a restart does `raft` ask again what the program is, and repeat its notices.
        let is_same =
            has_same_tables && new.surroundings == old.surroundings && !new.hello.can("notice");
        old.conversation.get_mut().kill();
        *old = Running { tables: old.tables.clone(), started: old.started, ..new };
        self.note_replaced(slot, recycle_reason);

        let restarts = || MachineError::Program("the program leaks, and starts again".to_owned());
        is_same.then_some(()).ok_or_else(restarts)
    }
}
