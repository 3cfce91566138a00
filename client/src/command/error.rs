//! Why a command failed, and its exit code.

use std::io;
use std::path::PathBuf;

use bytes::Bytes;
use protocol::client::operator::CallError;
use protocol::keys::KeyFileError;
use protocol::kv::command::MalformedAnswer;

use super::quoting::quoted;
use crate::endpoints::EndpointsError;
use crate::{CommandId, Endpoint, Error, NodeStatus, Refusal, bench};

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
    Bench(bench::BenchError),
    /// The term changed during a load with --watch-term.
    #[error("{text}\n\nan election happened during the load: {terms}")]
    Election { text: String, terms: String, measured: serde_json::Value },
    #[error(
        "the store knows its changes only from index {first} on. Read the keys again, and watch from \
         the index after that of the answer"
    )]
    Forgotten { first: u64 },
    #[error("unhealthy: {reason}")]
    Unhealthy { reason: String },
    /// `compare` has not found all copies equal.
    #[error("{0}")]
    NotEqual(String),
    /// `effects` has failed.
    #[error("{0}")]
    Effects(String),
    #[error(transparent)]
    Lock(#[from] LockError),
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
    Node { address: String, reason: String },
    /// The key file of this command cannot be written.
    #[error(transparent)]
    File(#[from] KeyFileError),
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
    pub(crate) fn no_node_answers(statuses: Vec<(Endpoint, Result<NodeStatus, String>)>) -> Self {
        let reasons = statuses.into_iter().filter_map(|(endpoint, status)| {
            status.err().map(|reason| format!("{endpoint}: {reason}"))
        });
        Self::NoNodeAnswers { reasons: reasons.collect::<Vec<_>>().join("; ") }
    }

    /// Exit code, as documented in `--help`.
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::WithNames { failure, .. } => failure.exit_code(),
            Self::NotFound { .. }
            | Self::LongInput { .. }
            | Self::NoSuchEntry { .. }
            | Self::Mismatch { .. }
            | Self::Unhealthy { .. }
            | Self::NotEqual(_)
            | Self::Forgotten { .. }
            | Self::Effects(_)
            | Self::Name(_)
            | Self::Election { .. }
            | Self::Rotation(_)
            | Self::Call(_)
            | Self::Request(Error::Refused(_)) => 1,
            Self::Bench(error) => match error.kind {
                bench::Kind::Busy | bench::Kind::Refused => 1,
                bench::Kind::NotLeader => 4,
                bench::Kind::Connection
                | bench::Kind::Timeout
                | bench::Kind::Unknown
                | bench::Kind::WrongAnswer => 3,
            },
            Self::Usage(_) | Self::Endpoints(_) | Self::Key(_) | Self::NoKey { .. } => 2,
            Self::Print(_)
            | Self::ResultNotKept { .. }
            | Self::Request(
                Error::Unknown { .. }
                | Error::Undecided { .. }
                | Error::NoAnswer { .. }
                | Error::UnexpectedAnswer { .. },
            ) => 3,
            Self::Start(_) | Self::NoNodeAnswers { .. } | Self::Request(Error::NoLeader { .. }) => {
                4
            }
            Self::Request(Error::CommittedNotApplied { .. }) => 5,
            Self::Lock(LockError::Held(_)) => 75,
            Self::Lock(LockError::Lost { .. }) => 76,
            Self::Lock(LockError::NotStarted { .. }) => 127,
        }
    }

    /// Kind of the error in JSON output.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Usage(_) | Self::Endpoints(_) | Self::Key(_) | Self::NoKey { .. } => "usage",
            Self::Rotation(_) => "not-rotated",
            Self::Call(_) => "failed",
            Self::NotFound { .. } => "not-found",
            Self::NoSuchEntry { .. } => "no-such-entry",
            Self::Mismatch { .. } => "mismatch",
            Self::Bench(error) => error.kind.name(),
            Self::Election { .. } => "election",
            Self::Unhealthy { .. } => "unhealthy",
            Self::NotEqual(_) => "not-equal",
            Self::Effects(_) => "effects",
            Self::Request(Error::Refused(Refusal::Busy { .. } | Refusal::WindowFull)) => "busy",
            Self::Name(_) => "no-such-node",
            Self::WithNames { failure, .. } => failure.kind(),
            Self::LongInput { .. } | Self::Request(Error::Refused(_)) => "refused",
            Self::ResultNotKept { .. }
            | Self::Request(Error::Unknown { .. } | Error::Undecided { .. }) => "unknown",
            Self::Request(Error::CommittedNotApplied { .. }) => "committed-not-applied",
            Self::Request(Error::NoAnswer { .. }) => "no-answer",
            Self::Request(Error::UnexpectedAnswer { .. }) => "misunderstood",
            Self::Request(Error::NoLeader { .. }) | Self::NoNodeAnswers { .. } => "no-leader",
            Self::Start(_) | Self::Lock(LockError::NotStarted { .. }) => "not-started",
            Self::Lock(LockError::Held(_)) => "lock-held",
            Self::Lock(LockError::Lost { .. }) => "lock-lost",
            Self::Forgotten { .. } => "compacted",
            Self::Print(_) => "not-printed",
        }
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
