//! What tables can do beyond [`Machine`](crate::machine::Machine), which is the trait of users.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use protocol::machine::versions::Version;
use protocol::tables::execution::{Ran, Repeated, Repetition, RunRequest};
use protocol::tables::functions::Functions;
use protocol::tables::inspection::Inspection;
use protocol::tables::live::Written;
use protocol::tables::queues::Pace;
use protocol::tables::replay_check::ReplayCheck;
use tokio::sync::{oneshot, watch};

use crate::machine::{Bytes, CommandResult, Entry, MachineError, Position};

/// Why an effect was given up that its workflow no longer wants.
pub(crate) const WITHDRAWN: &str = "its workflow has cancelled it";

/// A query for tables.
#[derive(Clone, Debug)]
pub struct TablesQuery {
    /// An [`Invocation`](protocol::tables::Invocation).
    pub bytes: Bytes,
    /// The cluster's time.
    pub time_ms: u64,
    /// Whether its result is a [`Reading`](protocol::tables::live::Reading).
    pub is_watched: bool,
}

impl TablesQuery {
    /// Returns a query that nobody watches.
    pub fn new(bytes: impl Into<Bytes>, time_ms: u64) -> Self {
        Self { bytes: bytes.into(), time_ms, is_watched: false }
    }
}

/// Why a query has no result on this node now. It may have one later, or on another node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Unavailable(pub String);

/// How a [`TablesQuery`] has ended.
pub type QueryOutcome = Result<CommandResult, Unavailable>;

/// A state machine whose program runs an entry once, on the leader. All copies repeat what it wrote.
pub trait TablesMachine {
    /// Runs the entries that follow the last applied one, with the options of their request. Commits nothing.
    ///
    /// # Errors
    /// The state machine is broken, or its program does not run.
    fn run(&mut self, entries: &[Entry], request: &RunRequest) -> Result<Ran, MachineError>;

    /// Applies the entries that follow the last applied one, by their writes: all of them, or none.
    ///
    /// # Errors
    /// The state machine is broken.
    fn repeat(&mut self, repetition: &Repetition) -> Result<Repeated, MachineError>;

    /// Answers a query on this thread.
    ///
    /// # Errors
    /// The state machine is broken, or its program does not run.
    fn answer(&self, query: &TablesQuery) -> Result<QueryOutcome, MachineError>;

    /// Begins a query that holds up no command, and may see later entries. `None` if it cannot.
    fn answer_beside(&self, query: &TablesQuery) -> Option<oneshot::Receiver<QueryOutcome>> {
        let _ = query;
        None
    }

    /// Returns the questions about a new version, if these are the tables of its dry run.
    fn dry_run(&self) -> Option<&dyn DryRun> {
        None
    }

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

/// What the tables of a dry run can say about their version of the program. No question changes them.
pub trait DryRun {
    /// Returns whether the version needs no change of the tables of its node.
    ///
    /// # Errors
    /// The program does not run.
    fn fits_tables(&self) -> Result<bool, MachineError>;

    /// Returns what the tables of its node have had, and the version lacks. The inner error says why they cannot be read.
    ///
    /// # Errors
    /// The program does not run.
    fn missing_migrations(&self) -> Result<Result<Vec<String>, Unavailable>, MachineError>;

    /// Asks the version whether it could begin the work that waits. `None` if the program cannot be asked.
    ///
    /// # Errors
    /// The state machine is broken, or its program does not run.
    fn inspect_work(&self) -> Result<Option<Inspection>, MachineError>;

    /// Replays some more of the workflows that wait.
    ///
    /// # Errors
    /// The state machine is broken, or its program does not run.
    fn replay_workflows(&self, so_far: ReplayCheck) -> Result<ReplayCheck, MachineError>;
}

/// What tables tell without their thread, so that a slow command holds up neither a watcher nor a monitor.
pub trait Observed: Send + Sync {
    /// Returns which tables were written.
    fn written(&self) -> watch::Receiver<Written>;

    /// Returns the numbers of the program's functions. With their queues, it blocks the thread for a moment.
    fn functions(self: Arc<Self>, with_queues: bool) -> Functions;
}
