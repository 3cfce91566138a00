//! Errors of the calls of operators. The services send them as sentences.

use std::io;
use std::path::PathBuf;

use protocol::client::WatchError;
use protocol::client::access::{MAX_AUTHORITIES, MAX_AUTHORITY_BYTES, MAX_GRANTS, MAX_REVOKED};
use protocol::client::operation::OperationError;
use protocol::machine::versions::Version;
use protocol::tables::brakes::MAX_PAUSED;
use protocol::token::InvalidClaim;
use protocol::wire::certificate::Flaw;
use tokio::task::JoinError;

use crate::pipeline::machine_link::versions::TrialError;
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
    #[error("cannot read {0}: {1}")]
    Read(&'static str, io::Error),
    /// The reason came as a sentence.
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
    Brakes(#[from] Unbraked),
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

/// Why nothing is paused or rolled back.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unbraked {
    #[error("the program has no function {0:?}. Its functions: {1}")]
    UnknownName(String, String),
    #[error("{0} is a query. A query changes nothing, so it cannot be paused")]
    Query(String),
    #[error("{MAX_PAUSED} functions are paused already")]
    TooMany,
    #[error("{0}. `outrigger status` shows what is paused")]
    Undecided(String),
    #[error(
        "the cluster knows no earlier version. If `outrigger log` shows one from before release 0.1.21, name it with --to and --force"
    )]
    NoEarlier,
    #[error(
        "version {0} was rolled back. Only `outrigger upgrade --force` brings it back, with its files"
    )]
    Barred(Version),
    #[error(
        "the cluster does not remember that version {0} has run, and a rollback makes no dry run. If it has run, add --force"
    )]
    Unknown(Version),
    #[error(
        "the leader's state machine has not started, so its effects cannot be paused. Nothing was changed. Try again when it runs"
    )]
    NotStarted,
    #[error(
        "the bucket has not confirmed the note that stops the successor, so this cluster stays stopped. The successor may stop, too, so repeat this command when the bucket works. \
         If that bucket is gone for good, restart the nodes without the setting `archive` first"
    )]
    NoReversal,
    #[error("the nodes keep no versions of the program")]
    NoVersions,
    #[error("no majority of the voters can start version {0}, so nothing was changed.\n{1}")]
    NoMajority(Version, String),
    #[error(
        "version {0} lacks {1}. A rollback leaves the tables as they are, so that version may fail on them, or write other \
         values than the later one. Nothing was changed. If it works with the present tables, add --force"
    )]
    Staying(Version, String),
    #[error("the cluster has switched to another version meanwhile, so nothing was rolled back")]
    Overtaken,
    #[error("{0}")]
    Unstartable(#[from] TrialError),
}

pub(super) const UNKNOWN: &str =
    "the node has an older release, which does not know this call. Upgrade it";
