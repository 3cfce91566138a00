//! The error of a request to the key-value store. The watchers keep it, and both HTTP and etcd
//! translate it.

use protocol::client::{DeclineCode, QueryError, SubmitError};
use protocol::etcd::Refusal;

/// Why the store has not answered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum StoreError {
    #[error("{}", .0.text())]
    Refused(Refusal),
    /// The cluster has another state machine, or too low a level.
    #[error("{0}")]
    Unsupported(String),
    #[error("{0}")]
    OverQuota(String),
    #[error("{0}")]
    NotAllowed(String),
    #[error("no leader is known")]
    NoLeader,
    #[error("too many requests are in progress")]
    Busy,
    /// A write may have been applied.
    #[error("{0}")]
    NoAnswer(String),
}

impl From<SubmitError> for StoreError {
    fn from(error: SubmitError) -> Self {
        #[allow(clippy::wildcard_enum_match_arm, reason = "the safe answer for all others")]
        match error {
            SubmitError::NotLeader { .. } => Self::NoLeader,
            SubmitError::Busy | SubmitError::Declined { code: DeclineCode::NotStarted, .. } => {
                Self::Busy
            }
            SubmitError::TooLarge { .. } => Self::Refused(Refusal::TooLarge),
            SubmitError::Declined { code: DeclineCode::NoRoom, reason } => Self::OverQuota(reason),
            SubmitError::Declined { code: DeclineCode::NotAllowed, reason } => {
                Self::NotAllowed(reason)
            }
            SubmitError::Refused { reason } | SubmitError::Declined { reason, .. } => {
                Self::Unsupported(reason)
            }
            other => Self::NoAnswer(other.to_string()),
        }
    }
}

impl From<QueryError> for StoreError {
    fn from(error: QueryError) -> Self {
        match error {
            QueryError::NotAllowed { reason } => Self::NotAllowed(reason),
            QueryError::NotLeader { .. } => Self::NoLeader,
            QueryError::Busy => Self::Busy,
            QueryError::TooLarge { .. } => Self::Refused(Refusal::TooLarge),
            QueryError::Refused { reason } => Self::Unsupported(reason),
            QueryError::MachineFails { reason }
            | QueryError::Unavailable { reason }
            | QueryError::NoLeader { reason } => Self::NoAnswer(reason),
        }
    }
}
