//! Replaces a process that leaks, between two of its calls. [`Upkeep`](crate::programs::subprocess::upkeep::Upkeep) says when.

use std::any::Any;
use std::time::Instant;

use super::Instance;
use crate::machine::MachineError;
use crate::programs::subprocess::Launcher;
use crate::programs::subprocess::process::Process;
use crate::programs::subprocess::running::{Conversation, Running};
use crate::programs::subprocess::upkeep::{Post, Wear};
use crate::programs::subprocess::usage::Gauge;

impl<L: Launcher> Instance<L> {
    /// Notes what a process uses when it has just become ready.
    pub(super) fn gauge_of(&self, running: &mut Running<L::Running>) -> Option<Gauge> {
        let process: &Process = (running.conversation.get_mut() as &dyn Any).downcast_ref()?;
        process.group().filter(|_| self.upkeep.is_some() && running.tables.is_some()).map(Gauge::of)
    }

    /// Returns why the process must be replaced. Each of its `calls` that run now may have a connection open.
    pub(crate) fn wear(&mut self, post: Post, calls: usize) -> Option<Wear> {
        let running = self.running.as_mut()?;
        let mut usage = running.gauge.as_mut()?.read();
        usage.opened_files = usage.opened_files.saturating_sub(calls as u64);

        running.wear = self.upkeep.as_ref()?.judge(post, usage, Instant::now()).or(running.wear);
        running.wear
    }

    pub(crate) fn note_replaced(&self, post: Post, wear: Wear) {
        self.upkeep.iter().for_each(|upkeep| upkeep.note_replaced(post, wear, Instant::now()));
    }

    /// Starts the successor, and lets it take over once it is ready. Until then, the old process goes on.
    pub(super) fn renew(&mut self, post: Post, wear: Wear) -> Result<(), MachineError> {
        let Some((old, successor)) = self.running.as_mut().zip(self.successor.as_mut()) else {
            return Ok(());
        };
        let Some(new) = successor.relieve(old.version, old.owner, wear.is_urgent) else {
            return Ok(());
        };

        // A version has the same tables in each process, though each names its own copy of the migrations.
        let has_same_tables = old.version.is_some() || new.hello.tables == old.hello.tables;
        // Only after a restart does `raft` ask again what the program is, and repeat its notices.
        let is_same =
            has_same_tables && new.surroundings == old.surroundings && !new.hello.can("notice");
        old.conversation.get_mut().kill();
        *old = Running { tables: old.tables.clone(), started: old.started, ..new };
        self.note_replaced(post, wear);

        let restarts = || MachineError::Program("the program leaks, and starts again".to_owned());
        is_same.then_some(()).ok_or_else(restarts)
    }
}
