//! Why a command failed, and its exit code.

use std::fmt::Display;
use std::io;
use std::path::PathBuf;

use bytes::Bytes;
use protocol::client::operator::CallError;
use protocol::keys::KeyFileError;
use protocol::kv::command::MalformedAnswer;

use super::quoting::quoted;
use crate::bench::{BenchError, Kind};
use crate::endpoints::EndpointsError;
use crate::{CommandId, Error, Refusal};

/// The command has run, but its result is lost. It is not the code of a late result, which a script waits for by repeating.
pub(super) const LOST_RESULT_EXIT_CODE: u8 = 6;

/// An [`anyhow::Error`] is printed with `{}`. The errors of our libraries name their causes already, so
/// `{:#}` would say those twice.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CliError {
    #[error("{0}")]
    Usage(String),
    #[error(transparent)]
    Endpoints(#[from] EndpointsError),
    #[error(transparent)]
    Key(#[from] KeyFileError),
    #[error(
        "this command needs the cluster key, and {} does not exist; name the key file of a node with \
         --key-file", path.display()
    )]
    NoKey { path: PathBuf },
    #[error(transparent)]
    Rotation(#[from] RotationError),
    #[error(transparent)]
    Call(#[from] CallError),
    #[error(transparent)]
    Name(#[from] NameError),
    #[error("there is no key {}", quoted(key))]
    NotFound { key: Bytes, read_index: u64 },
    #[error("there is no entry {index} yet; the last committed entry has index {last}")]
    NoSuchEntry { index: u64, last: u64 },
    #[error("refused: {}", present_value(key, present.as_ref()))]
    Mismatch {
        key: Bytes,
        /// Present value; `None` if the key does not exist.
        present: Option<Bytes>,
        index: u64,
        command_id: CommandId,
    },
    /// An earlier attempt of the CAS was applied, but its result is no longer kept.
    #[error(
        "applied at index {index}, but it is no longer known whether {} was set. Read the key to check",
        quoted(key)
    )]
    ResultNotKept { key: Bytes, index: u64, command_id: CommandId },
    #[error(transparent)]
    Request(#[from] Error),
    /// An error whose text has the names of the nodes.
    #[error("{text}")]
    WithNames { failure: Box<Self>, text: String },
    #[error("refused: standard input has more than the limit of {limit} bytes; nothing was sent")]
    LongInput { limit: usize },
    /// No node answered `status --all`.
    #[error(
        "no node answers ({reasons}); check that the nodes run and that the endpoints are correct"
    )]
    NoNodeAnswers { reasons: String },
    /// No request of a load succeeded.
    #[error("no request succeeded; first error: {0}")]
    Bench(BenchError),
    /// The term changed during a load with --watch-term.
    #[error("{text}\n\nan election happened during the load: {terms}")]
    Election { text: String, terms: String, measured: serde_json::Value },
    #[error(
        "the store knows its changes only from index {first} on. Read the keys again, and watch from \
         the index after that of the answer"
    )]
    Forgotten { first: u64 },
    #[error("unhealthy: {0}")]
    Unhealthy(anyhow::Error),
    /// `compare` has not found all copies equal.
    #[error("{0}")]
    NotEqual(anyhow::Error),
    /// `effects` has failed.
    #[error("{0}")]
    Effects(anyhow::Error),
    /// `timers` has failed.
    #[error("{0}")]
    Timers(anyhow::Error),
    #[error(transparent)]
    Lock(#[from] LockError),
    /// `log` cannot read all that it needs.
    #[error("{0}")]
    Log(anyhow::Error),
    /// The runtime cannot start. Nothing was sent.
    #[error("cannot start: {0}")]
    Start(io::Error),
    /// The request succeeded, but the output failed.
    #[error("the request succeeded, but its result cannot be printed: {0}")]
    Print(io::Error),
}

/// The key was not replaced on all nodes. The cluster continues to work.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RotationError {
    #[error(
        "without these nodes, only {left} of {voters} voters would have the new key, and writes \
         would fail. Nothing was changed"
    )]
    NoMajority { left: usize, voters: usize },
    #[error(
        "cannot replace the key on {address}: {reason}. The cluster continues to work. Start this \
         node, or remove it with `outrigger leave`, and repeat the command. Or lock it out: \
         --without {address}"
    )]
    Node { address: String, reason: anyhow::Error },
    /// The key file of this command cannot be written.
    #[error(transparent)]
    File(KeyFileError),
}

impl From<Refusal> for CliError {
    fn from(refusal: Refusal) -> Self {
        Self::Request(refusal.into())
    }
}

impl From<MalformedAnswer> for CliError {
    fn from(malformed: MalformedAnswer) -> Self {
        Self::Request(malformed.into())
    }
}

impl CliError {
    pub(crate) fn usage(text: impl Display) -> Self {
        Self::Usage(text.to_string())
    }

    /// Returns the kind of the error in JSON output, and the exit code as documented in `--help`.
    pub(crate) fn kind_and_code(&self) -> (&'static str, u8) {
        match self {
            Self::WithNames { failure, .. } => failure.kind_and_code(),
            Self::Rotation(_) => ("not-rotated", 1),
            Self::Call(_) => ("failed", 1),
            Self::NotFound { .. } => ("not-found", 1),
            Self::NoSuchEntry { .. } => ("no-such-entry", 1),
            Self::Mismatch { .. } => ("mismatch", 1),
            Self::Election { .. } => ("election", 1),
            Self::Unhealthy(_) => ("unhealthy", 1),
            Self::NotEqual(_) => ("not-equal", 1),
            Self::Effects(_) => ("effects", 1),
            Self::Timers(_) => ("timers", 1),
            Self::Log(_) => ("log", 1),
            Self::Name(_) => ("no-such-node", 1),
            Self::Forgotten { .. } => ("compacted", 1),
            Self::Request(Error::Refused(Refusal::Busy { .. } | Refusal::WindowFull)) => {
                ("busy", 1)
            }
            Self::LongInput { .. } | Self::Request(Error::Refused(_)) => ("refused", 1),
            Self::Usage(_) | Self::Endpoints(_) | Self::Key(_) | Self::NoKey { .. } => ("usage", 2),
            Self::ResultNotKept { .. }
            | Self::Request(Error::Unknown { .. } | Error::Undecided { .. }) => ("unknown", 3),
            Self::Request(Error::NoAnswer { .. }) => ("no-answer", 3),
            Self::Request(Error::UnexpectedAnswer { .. }) => ("misunderstood", 3),
            Self::Print(_) => ("not-printed", 3),
            Self::Request(Error::NoLeader { .. }) | Self::NoNodeAnswers { .. } => ("no-leader", 4),
            Self::Start(_) => ("not-started", 4),
            Self::Request(Error::CommittedNotApplied { .. }) => ("committed-not-applied", 5),
            Self::Lock(LockError::Held(_)) => ("lock-held", 75),
            Self::Lock(LockError::Lost { .. }) => ("lock-lost", 76),
            Self::Lock(LockError::NotStarted { .. }) => ("not-started", 127),
            Self::Bench(BenchError { kind, .. }) => match kind {
                Kind::Busy | Kind::Refused => (kind.name(), 1),
                Kind::Connection | Kind::Timeout | Kind::Unknown | Kind::WrongAnswer => {
                    (kind.name(), 3)
                }
                Kind::NotLeader => (kind.name(), 4),
            },
        }
    }

    pub(crate) fn exit_code(&self) -> u8 {
        self.kind_and_code().1
    }
}

fn present_value(key: &[u8], present: Option<&Bytes>) -> String {
    match present {
        Some(value) => format!("{} is {}", quoted(key), quoted(value)),
        None => format!("there is no key {}", quoted(key)),
    }
}

/// Why a name does not select a node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum NameError {
    #[error("no node has a name, id or address that begins with \"{text}\"; nodes: {known}")]
    NotFound { text: String, known: String },
    #[error("no node has the name \"{text}\". Did you mean {meant}? Nodes: {known}")]
    Misspelt { text: String, meant: String, known: String },
    #[error("\"{text}\" may be any of: {matches}; type more of the id or address")]
    Ambiguous { text: String, matches: String },
}

/// Why `lock` has not run its command to the end.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LockError {
    #[error("another client holds the lock, and the key {} is ahead; the command was not started", quoted(.0))]
    Held(Bytes),
    #[error("the lock is lost: {reason}")]
    Lost { reason: String },
    #[error("cannot start {program:?}: {source}")]
    NotStarted { program: std::ffi::OsString, source: io::Error },
}
