//! Errors of the calls of operators. The released services send them as sentences.

use std::io;
use std::path::PathBuf;

use protocol::client::WatchError;
use protocol::client::access::{MAX_AUTHORITIES, MAX_AUTHORITY_BYTES, MAX_GRANTS, MAX_REVOKED};
use protocol::client::operation::OperationError;
use protocol::level::{self, Level};
use protocol::machine::versions::Version;
use protocol::token::InvalidClaim;
use protocol::wire::certificate::Flaw;
use tokio::task::JoinError;

use crate::snapshots::storage::SnapshotError;

#[derive(Debug, thiserror::Error)]
pub(crate) enum CallError {
    #[error("this node is stopping")]
    Stopping,
    #[error(
        "no leader has begun the comparison in time. `outrigger status --all` shows whether writes \
         work, and the release of the leader"
    )]
    NoComparison,
    #[error("newer snapshots have replaced this one; try again")]
    Replaced,
    #[error(
        "it has no snapshot, and can take none: its state machine does not run, or no leader has \
         confirmed its entries since it has started"
    )]
    NoSnapshot,
    #[error("this node belongs to no cluster yet")]
    NoCluster,
    #[error("cannot read its copy of version {0} of the program: {1}")]
    NoCopy(Version, io::Error),
    #[error(
        "it takes its key from {} (--key-source). Put the output of `outrigger new-key` there, and \
         the nodes change over by themselves",
        .0.display()
    )]
    KeySource(PathBuf),
    #[error("cannot write {0}: {1}")]
    Write(&'static str, io::Error),
    /// The reason came as a sentence, from a released function.
    #[error("{0}")]
    Refused(String),
    #[error(transparent)]
    Denied(#[from] protocol::token::Denied),
    #[error(transparent)]
    Barred(#[from] crate::api::identity::Barred),
    #[error(transparent)]
    Access(#[from] Declined),
    #[error(transparent)]
    Timers(#[from] super::timers::Declined),
    #[error(transparent)]
    Data(#[from] super::data::Declined),
    #[error(transparent)]
    Operation(#[from] OperationError),
    #[error(transparent)]
    Log(#[from] WatchError),
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error(transparent)]
    Panic(#[from] JoinError),
}

/// Why access is not changed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Declined {
    #[error("{}", level::lacking(*.needed, *.cluster))]
    Level { needed: Level, cluster: Level },
    #[error(transparent)]
    Claim(#[from] InvalidClaim),
    #[error("a certificate cannot have the role join. Use a token")]
    Join,
    #[error(
        "name at most {MAX_AUTHORITIES} certificates of authorities, each of at most {MAX_AUTHORITY_BYTES} bytes"
    )]
    Authorities,
    #[error("the authority {0} {1}. Nothing was changed")]
    Authority(String, Flaw),
    #[error("{MAX_GRANTS} names have rights already. Revoke some")]
    Grants,
    #[error(
        "{MAX_REVOKED} revocations are in force already, and this one is not made. Revoke by name, or end all \
         tokens with `outrigger rotate-key`"
    )]
    Revocations,
}

impl From<CallError> for String {
    fn from(error: CallError) -> Self {
        error.to_string()
    }
}
