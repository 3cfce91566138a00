//! What tables can do beyond [`Machine`](crate::machine::Machine), which is the trait of users.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use protocol::internal::functions::Functions;
use protocol::internal::live::Written;
use protocol::internal::orders::{Batch, Ran, Repeated, Repetition};
use protocol::internal::queues::Pace;
use protocol::machine::versions::Version;
use tokio::sync::watch;

use crate::machine::{Entry, MachineError, Position};

/// Why an effect was given up that its workflow no longer wants.
pub(crate) const WITHDRAWN: &str = "its workflow has cancelled it";

/// A state machine whose program runs an entry once, on the leader. All copies repeat what it wrote.
pub trait RunsOnce {
    /// Runs the entries that follow the last applied one, on the terms of their batch. Commits nothing.
    ///
    /// # Errors
    /// The state machine is broken, or its program does not run.
    fn run(&mut self, entries: &[Entry], batch: &Batch) -> Result<Ran, MachineError>;

    /// Applies the entries that follow the last applied one, by their writes: all of them, or none.
    ///
    /// # Errors
    /// The state machine is broken.
    fn repeat(&mut self, repetition: &Repetition) -> Result<Repeated, MachineError>;

    /// Offers the previous version if this one runs, because its migrations have failed on the leader.
    fn go_back(&mut self, version: Version, reason: &str);

    /// Writes the tables to a new file, and deletes the files that were set aside. The inner error has left the tables as they were.
    ///
    /// # Errors
    /// The state machine is broken.
    fn purge(&mut self) -> Result<std::io::Result<()>, MachineError>;

    /// Whether the tables were purged since they were last opened or restored.
    fn is_purged(&self) -> bool;

    /// Returns the limits of the effects that share a process, by name.
    fn paces(&self) -> BTreeMap<String, Pace>;

    /// Returns the oldest effects that their workflow no longer wants, and tells their running attempts.
    fn withdrawn(&self) -> Vec<Position>;

    /// Returns how often an operator has dropped, held or released effects in the tables.
    fn effect_edits(&self) -> u64 {
        0
    }

    /// Ends the running attempts at effects that have limits, and waits for their end.
    fn interrupt_effects(&self) {}

    /// Returns the count of the attempts at effects that have ended.
    fn ended_attempts(&self) -> watch::Receiver<u64>;

    /// Returns what other threads can ask while a command runs.
    fn observed(&self) -> Option<Weak<dyn Observed>> {
        None
    }
}

/// What tables tell without their thread, so that a slow command holds up neither a watcher nor a monitor.
pub trait Observed: Send + Sync {
    /// Returns which tables were written.
    fn written(&self) -> watch::Receiver<Written>;

    /// Returns the numbers of the program's functions. With their queues, it blocks the thread for a moment.
    fn functions(self: Arc<Self>, with_queues: bool) -> Functions;
}
