//! The trait [`Machine`] for replicated state machines. [`Host`](crate::server::host::Host) calls its
//! methods. In a real process, they run on one thread that belongs to the state machine,
//! unless it [is quick](Machine::is_quick).

// The owner of a state machine's data.
#[cfg_attr(not(clippy), doc(hidden))]
pub mod attachment;
// The checksum of a state, by which copies are compared.
pub(crate) mod checksum;
// What the server needs beyond the trait.
#[cfg_attr(not(clippy), doc(hidden))]
pub mod hosted;
pub(crate) mod limits;
// Timers and outcomes that have failed or were refused.
pub(crate) mod mishaps;
pub mod register;
// What tables can do beyond the trait: run entries on the leader, and repeat their writes.
#[cfg_attr(not(clippy), doc(hidden))]
pub mod tables;

use std::io::{self, Read};
use std::sync::OnceLock;
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

pub use bytes::Bytes;
use protocol::compat::Worded;
use protocol::machine::Trace;
pub use protocol::machine::agenda::{Agenda, Attempt, Effect, Event, Position};
pub use protocol::machine::entries::{Entry, EntryHeader, EntryKind};
use protocol::machine::timers::{Listing, Selection};
use protocol::machine::versions::Version;
pub use protocol::machine::{CommandResult, LogId, Notice, ValidationResult};
use thiserror::Error;

/// Owner of a state machine's data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Attachment {
    /// Cluster id.
    pub cluster: u128,
    /// Node id; never 0.
    pub node: u64,
    /// Highest boot number with which the node's raft has attached. It never decreases.
    pub boot: u64,
}

/// The names in the tokens or certificates of some entries. They are the same on all nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Callers(std::collections::BTreeMap<u64, std::sync::Arc<str>>);

impl Callers {
    /// Returns the caller of the entry with this index. A client without a name has none.
    pub fn of(&self, index: u64) -> Option<&str> {
        self.0.get(&index).map(|name| &**name)
    }
}

/// Takes pairs of an index and a name.
impl<'a> FromIterator<(u64, &'a str)> for Callers {
    fn from_iter<I: IntoIterator<Item = (u64, &'a str)>>(all: I) -> Self {
        Self(all.into_iter().map(|(index, name)| (index, name.into())).collect())
    }
}

/// Set if this process is one version of an executable.
pub(crate) static OWN_VERSION: OnceLock<Version> = OnceLock::new();
pub use crate::machine::checksum::{Comparable, Equality};

/// A deterministic state machine with a copy on every node. For a state in memory,
/// [`State`](crate::state::State) is simpler.
///
/// Every node applies the same entries in the same order, and must get the same state and the same
/// results. So `apply` may use only its arguments and the state. It must not use:
///
/// - the clock (each entry contains the leader's time), random numbers, or the environment;
/// - the iteration order of a hash map, or floating-point results that depend on the processor;
/// - anything from [`Machine::notify`].
///
/// For a bad command, `apply` returns [`CommandResult::Refused`] and does not change the state. An
/// error means that the state machine is broken, for example its disk, and ends the process. So does
/// a panic; `outrigger status` then shows its text and the entry.
///
/// In a unit test, call `apply` with [`Entry::with_command`].
///
/// The applied log id is part of the state. A durable state machine stores it atomically with the
/// changes of the entries, so that both agree after a crash. Raft then sends the entries after this
/// log id.
pub trait Machine: Send + 'static {
    /// Type of the state machine, 1 to 255 bytes. It must never change, because a cluster refuses
    /// state machines of another type.
    fn name(&self) -> &'static str;

    /// Version of the state machine, for the log of `raft`.
    fn version(&self) -> &'static str {
        env!("CARGO_PKG_VERSION")
    }

    /// Checksum of the running program, if its node keeps versions of it.
    fn program_version(&self) -> Option<Version> {
        OWN_VERSION.get().copied()
    }

    /// Prepares the state machine when `raft` attaches. A state machine without a separate program
    /// is always ready.
    ///
    /// # Errors
    /// The state machine is not ready. Raft tries again.
    fn start(&mut self, owner: &Attachment) -> Result<(), MachineError> {
        let _ = owner;
        Ok(())
    }

    /// Returns whether the state machine can be used without [`Machine::start`].
    fn is_running(&self) -> bool {
        true
    }

    /// Returns the index of the entry that breaks the state machine every time, if there is one.
    fn poison(&self) -> Option<u64> {
        None
    }

    /// Returns whether only a command can make `apply` panic, because it uses no file or network.
    /// The cluster then skips such a command by itself.
    fn panics_only_at_commands(&self) -> bool {
        false
    }

    /// Checks the state machine while it is idle. Returns when to check again.
    ///
    /// # Errors
    /// The state machine is broken.
    fn check(&mut self) -> Result<Option<Duration>, MachineError> {
        Ok(None)
    }

    /// Handles an error of another method. Returns `Ok` if [`Machine::start`] can repair the state
    /// machine. Otherwise its process ends.
    ///
    /// # Errors
    /// The same error.
    fn recover(&mut self, error: MachineError) -> Result<(), MachineError> {
        Err(error)
    }

    /// Log id of the last applied entry.
    fn applied(&self) -> LogId;

    /// Index of the last entry that survives a power failure; 0 for a state machine in memory.
    fn durable_index(&self) -> u64;

    /// Returns whether the state survives a restart. By default, that shows after the first sync.
    fn is_durable(&self) -> bool {
        self.durable_index() > 0
    }

    /// Applies entries in order. The first has the index `applied().index + 1`. Returns one result
    /// for each entry. For an entry without a command, it is [`CommandResult::Skipped`].
    ///
    /// Entries applied since the last sync may be lost in a crash. Raft then sends them again,
    /// starting after `applied`.
    ///
    /// # Errors
    /// The state machine is broken. After a restart, the state may contain none of these entries,
    /// or only the first ones. `applied` is then the log id of the last one that it contains.
    fn apply(&mut self, entries: &[Entry]) -> Result<Vec<CommandResult>, MachineError>;

    /// Answers a read.
    ///
    /// # Errors
    /// The state machine is broken.
    fn query(&self, query: &Bytes) -> Result<CommandResult, MachineError>;

    /// Like [`Machine::query`], with the cluster's time. Only called if there is an agenda.
    ///
    /// # Errors
    /// The state machine is broken.
    fn query_at(&self, query: &Bytes, time_ms: u64) -> Result<CommandResult, MachineError> {
        let _ = time_ms;
        self.query(query)
    }

    /// Returns when the state needs an entry, and how many effects wait in it. With `Some`, `apply`
    /// also gets [events](Entry::event). That must not change between two calls of `start`.
    fn agenda(&self) -> Option<Agenda> {
        None
    }

    /// Returns the first `limit` waiting effects from this position on, or why it cannot.
    ///
    /// # Errors
    /// The state machine is broken.
    fn effects(&self, from: Position, limit: usize) -> Result<Listed, MachineError> {
        let _ = (from, limit);
        Ok(Ok(Vec::new()))
    }

    /// Returns what the entries since the last call have done beyond their results.
    #[doc(hidden)]
    fn take_traces(&self) -> Vec<Trace> {
        Vec::new()
    }

    /// Returns whether it can keep [failed work](protocol::machine::timers), and list its timers.
    /// That must not change between two calls of `start`. A wrapper forwards this method, the next
    /// two, and `start`, `recover` and `is_running`.
    fn has_timers(&self) -> bool {
        false
    }

    /// Says whether work that fails at the next entries is kept. Otherwise it is dropped.
    fn keep_failed_work(&mut self, keeps: bool) {
        let _ = keeps;
    }

    /// Says who has sent the next entries. A wrapper forwards this method.
    fn follow_callers(&mut self, callers: &Callers) {
        let _ = callers;
    }

    /// Says which [level](protocol::machine::entries::EntryBatch::level) the next entries have. A wrapper of `Kv`
    /// forwards this method.
    fn follow_level(&mut self, level: u16) {
        let _ = level;
    }

    /// Lists waiting timers and failed work, or says why it cannot.
    ///
    /// # Errors
    /// The state machine is broken.
    fn timers(&self, selection: &Selection) -> Result<Worded<Listing>, MachineError> {
        let _ = selection;
        Ok(Ok(Listing::default()))
    }

    /// Begins an attempt at an effect, on the leader's node. It must not wait for its end, nor
    /// change the state: the outcome comes back as an event.
    fn perform(&mut self, effect: Effect, attempt: u32) -> Receiver<Attempt> {
        drop((effect, attempt));
        failed_attempt("this state machine performs no effects".to_owned())
    }

    /// Makes all applied entries durable: afterwards, `durable_index()` equals `applied().index`. A
    /// state machine in memory does nothing.
    ///
    /// # Errors
    /// The state machine is broken. A failed sync is never retried.
    fn sync(&mut self) -> Result<(), MachineError>;

    /// Like [`Machine::sync`], but it may end in the background. [`Machine::check`] then reports its
    /// error.
    ///
    /// # Errors
    /// The state machine is broken.
    fn begin_sync(&mut self) -> Result<(), MachineError> {
        self.sync()
    }

    /// Returns whether the next small batch or query needs at most a few milliseconds. It may then
    /// run on the thread of the connection, which saves two changes of thread.
    fn is_quick(&self) -> bool {
        false
    }

    /// Returns whether the state is so small that one pass over it may run on that thread too.
    fn is_small(&self) -> bool {
        false
    }

    /// Returns the present state as a stream of bytes. Another thread reads the stream while
    /// entries are applied. These entries must not change the stream. Dropping the stream releases
    /// its resources.
    ///
    /// # Errors
    /// The state machine is broken.
    fn snapshot(&self) -> Result<Box<dyn Read + Send>, MachineError>;

    /// Returns whether raft should take a snapshot soon, for example because replaying the log now
    /// takes longer than restoring the state. Raft treats it as a hint.
    fn wants_snapshot(&self) -> bool {
        false
    }

    /// Starts a restore beside the present state. Discards an earlier restore.
    ///
    /// # Errors
    /// [`RestoreFailure`]. The present state does not change.
    fn begin_restore(&mut self) -> Result<(), RestoreFailure>;

    /// Adds the next bytes of the snapshot. Pieces can end anywhere.
    ///
    /// # Errors
    /// [`RestoreFailure`]. The present state does not change.
    fn write_restore(&mut self, bytes: &[u8]) -> Result<(), RestoreFailure>;

    /// Replaces the present state by the restored one, atomically and durably. `applied` is the log
    /// id of the last entry in the restored state. Use it, not a position inside the snapshot: after
    /// `--load`, it is higher.
    ///
    /// # Errors
    /// [`RestoreFailure`]. The present state does not change, unless the state machine is broken.
    fn finish_restore(&mut self, applied: LogId) -> Result<(), RestoreFailure>;

    /// Discards a restore in progress, if there is one.
    fn abandon_restore(&mut self);

    /// Returns a digest of the state, if it is cheap. It must be equal on all nodes at the same
    /// applied index.
    fn digest(&self) -> Option<[u8; 32]> {
        None
    }

    /// Returns the present state for a comparison with the other copies; by default, its
    /// [`digest`](Machine::digest). A node whose copy differs from the majority is rebuilt.
    ///
    /// # Errors
    /// The state machine is broken.
    fn comparable(&self) -> Result<Option<Comparable>, MachineError> {
        let of =
            |it| Comparable { saved: Box::new(io::Cursor::new(it)), equality: Equality::Bytes };
        Ok(self.digest().map(of))
    }

    /// Commands of at least this length are checked with [`Machine::validate`] before they are
    /// replicated. 0: all.
    fn validate_from_bytes(&self) -> u64 {
        u64::MAX
    }

    /// Checks the form of a command before it is replicated. The answer must depend only on the
    /// command, not on the state: a client may repeat a command that was already applied.
    ///
    /// # Errors
    /// The state machine is broken.
    fn validate(&self, command: &Bytes) -> Result<ValidationResult, MachineError> {
        let _ = command;
        Ok(ValidationResult::Accepted)
    }

    /// Receives events of the cluster, such as a new leader.
    ///
    /// # Errors
    /// The state machine is broken.
    fn notify(&mut self, notice: &Notice) -> Result<(), MachineError> {
        let _ = notice;
        Ok(())
    }
}

/// More than a batch has. A wrapper that does not forward [`Machine::take_traces`] never takes them.
pub(crate) const MAX_TRACES: usize = 1 << 18;

/// Effects by position, or why they cannot be listed.
pub type Listed = Worded<Vec<Effect>>;

/// Returns an attempt that has failed at once.
pub(crate) fn failed_attempt(reason: String) -> Receiver<Attempt> {
    let (end, attempt) = mpsc::sync_channel(1);
    drop(end.send(Attempt::Failed(reason)));
    attempt
}

/// An error of the state machine. The process ends, unless the error comes from [`Machine::start`]
/// or [`Machine::recover`] returns `Ok`.
#[derive(Debug, Error)]
pub enum MachineError {
    /// A storage operation failed. The data itself may be intact.
    #[error("storage failed while {doing}: {source}")]
    Storage {
        /// The operation, such as "writing a batch".
        doing: &'static str,
        /// Error of the operating system or the store.
        source: io::Error,
    },
    /// The stored data is damaged.
    #[error(
        "damaged data while {doing}: {what}; to rebuild the state from a snapshot, move the state machine's directory away"
    )]
    Damaged {
        /// The operation, such as "reading a value".
        doing: &'static str,
        /// What is damaged, and where.
        what: String,
    },
    /// Another release wrote the data, in a format that this release cannot read.
    #[error("{0}")]
    UnknownFormat(String),
    /// The program behind the state machine failed, or does not run.
    #[error("{0}")]
    Program(String),
}

/// An error while a snapshot is read. The state machine still works.
#[derive(Debug, Error)]
#[error("{0}")]
pub struct NoSnapshot(pub String);

impl MachineError {
    /// Returns whether the disk was full. After space is freed, a restart is enough.
    pub fn is_disk_full(&self) -> bool {
        let MachineError::Storage { source, .. } = self else { return false };
        matches!(source.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
    }

    /// Returns a function for `map_err` that adds the failed operation.
    pub fn storage<E: Into<io::Error>>(doing: &'static str) -> impl FnOnce(E) -> MachineError {
        move |error| MachineError::Storage { doing, source: error.into() }
    }
}

/// Why a restore failed.
#[derive(Debug, Error)]
pub enum RestoreFailure {
    /// The snapshot is damaged, or belongs to another state machine.
    #[error("{0}")]
    BadSnapshot(String),
    /// The new state cannot be written, usually because the disk is full. The present state is
    /// intact and in use.
    #[error("{0}")]
    CannotStore(MachineError),
    /// The state machine is broken.
    #[error(transparent)]
    Machine(#[from] MachineError),
}

pub(crate) fn cannot_store(error: io::Error) -> RestoreFailure {
    RestoreFailure::CannotStore(MachineError::storage("storing a snapshot")(error))
}

pub(crate) fn no_restore() -> RestoreFailure {
    RestoreFailure::BadSnapshot("no restore was started".to_owned())
}

/// Whether this is a command or an event. Other entries change nothing.
pub(crate) fn is_work(entry: &Entry) -> bool {
    entry.header.kind == EntryKind::Command || !entry.command.is_empty()
}
