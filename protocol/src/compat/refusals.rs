//! The errors that release 0.1.22 has no variants for. Its nodes and clients know them by their texts, so on the raft port each
//! travels as such a text in an older variant. This module writes the texts, and turns them back into variants when they arrive.

use std::fmt::Display;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::client::operation::OperationError;
use crate::client::operator::CallError;
use crate::client::{DeclineCode, QueryError, SubmitError, WatchError};
use crate::tables::rejection::{NO_ROOM_TAG, PAUSED_TAG};

/// Begins the reason of a request that the token or certificate does not allow.
pub const NOT_ALLOWED: &str = "not allowed for this client: ";
/// Begins the reason why a replaced cluster refuses writes.
pub(crate) const REPLACED: &str = "replaced: ";
const NOT_STARTED: &str = "the state machine has not started yet: ";
/// Ends the reason of [`QueryError::NoLeader`].
const NO_LEADER: &str = "no leader answers";
const SEQUENCE_REUSED: &str = "was used for another command. This is a bug of the client: use a new \
    number for each command, and a new session in each process, also after a fork. If this was \
    meant as a retry, keep the number, and repeat the first attempt byte for byte";

impl SubmitError {
    /// Refuses a command for a quota or a full disk. An earlier attempt may have been applied.
    pub fn no_room(reason: &str) -> Self {
        Self::Declined { code: DeclineCode::NoRoom, reason: format!("{NO_ROOM_TAG}{reason}") }
    }

    /// Refuses a command until an operator has taken this step.
    pub fn paused(step: &str) -> Self {
        Self::Declined { code: DeclineCode::Paused, reason: format!("{PAUSED_TAG}{step}") }
    }

    /// Refuses a command until the leader's state machine runs. `condition` is its status.
    pub fn not_started(condition: impl Display) -> Self {
        let reason = format!("{NOT_STARTED}{condition}");
        Self::Declined { code: DeclineCode::NotStarted, reason }
    }

    /// Refuses a command whose number the session has used for another one.
    pub fn sequence_reused(sequence: u64) -> Self {
        let reason = format!("sequence {sequence} {SEQUENCE_REUSED}");
        Self::Declined { code: DeclineCode::SequenceReused, reason }
    }
}

impl QueryError {
    /// Fails a read of a known age. `copy` says why the copy of this node has not answered it.
    pub fn no_leader(copy: &str) -> Self {
        Self::NoLeader { reason: format!("{copy}, and {NO_LEADER}") }
    }
}

fn code_of(reason: &str) -> Option<DeclineCode> {
    let beginnings = [
        (NO_ROOM_TAG, DeclineCode::NoRoom),
        (PAUSED_TAG, DeclineCode::Paused),
        (REPLACED, DeclineCode::Replaced),
        (NOT_ALLOWED, DeclineCode::NotAllowed),
        (NOT_STARTED, DeclineCode::NotStarted),
    ];
    let found = beginnings.into_iter().find(|(beginning, _)| reason.starts_with(beginning));
    let reused = || reason.ends_with(SEQUENCE_REUSED).then_some(DeclineCode::SequenceReused);
    found.map(|(_, code)| code).or_else(reused)
}

// With `#[serde(remote = "Self")]`, the derived code is in inherent functions of the same names, which these call.

impl Serialize for SubmitError {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self::Declined { code, reason } = self else {
            return Self::serialize(self, serializer);
        };
        debug_assert_eq!(code_of(reason), Some(*code), "the receiver gets only the text");
        Self::serialize(&Self::Refused { reason: reason.clone() }, serializer)
    }
}

impl<'de> Deserialize<'de> for SubmitError {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let error = Self::deserialize(deserializer)?;
        if let Self::Refused { reason } = &error
            && let Some(code) = code_of(reason)
        {
            return Ok(Self::Declined { code, reason: reason.clone() });
        }
        Ok(error)
    }
}

impl Serialize for QueryError {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if let Self::NotAllowed { reason } = self {
            Self::serialize(&Self::Refused { reason: reason.clone() }, serializer)
        } else if let Self::NoLeader { reason } = self {
            Self::serialize(&Self::Unavailable { reason: reason.clone() }, serializer)
        } else {
            Self::serialize(self, serializer)
        }
    }
}

impl<'de> Deserialize<'de> for QueryError {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[allow(clippy::wildcard_enum_match_arm, reason = "the others travel as themselves")]
        Ok(match Self::deserialize(deserializer)? {
            Self::Refused { reason } if reason.starts_with(NOT_ALLOWED) => {
                Self::NotAllowed { reason }
            }
            Self::Unavailable { reason } if reason.ends_with(NO_LEADER) => {
                Self::NoLeader { reason }
            }
            other => other,
        })
    }
}

impl Serialize for WatchError {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self::NotAllowed { reason } = self else { return Self::serialize(self, serializer) };
        Self::serialize(&Self::Unavailable { reason: reason.clone() }, serializer)
    }
}

impl<'de> Deserialize<'de> for WatchError {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let error = Self::deserialize(deserializer)?;
        if let Self::Unavailable { reason } = &error
            && reason.starts_with(NOT_ALLOWED)
        {
            return Ok(Self::NotAllowed { reason: reason.clone() });
        }
        Ok(error)
    }
}

/// Whether the node has refused the entry of an operator's call because it does not lead, or is handing over.
pub fn lacks_leader(error: &CallError) -> bool {
    let CallError::Failed(text) = error else { return false };
    let refusals = [OperationError::NotLeader { hint: None }, OperationError::Busy];

    // The leader's address, or advice, can follow.
    refusals.iter().any(|refusal| text.starts_with(&refusal.to_string()))
}
