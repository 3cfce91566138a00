//! Refusals that are no variants of [`SubmitError`], because clients of 0.1.22 could not decode them.

use crate::client::operation::OperationError;
use crate::client::operator::CallError;
use crate::client::{NO_ROOM, QueryError, SubmitError, WatchError};

/// Begins the reason of a request that the token or certificate does not allow.
pub const NOT_ALLOWED: &str = "not allowed for this client: ";

const SEQUENCE_REUSED: &str = "was used for another command. This is a bug of the client: use a new \
    number for each command, and a new session in each process, also after a fork. If this was \
    meant as a retry, keep the number, and repeat the first attempt byte for byte";

impl SubmitError {
    /// Refuses a command for a quota or a full disk. An earlier attempt may have been applied.
    pub fn no_room(reason: &str) -> Self {
        Self::Refused { reason: format!("{NO_ROOM}{reason}") }
    }

    /// Whether this is [`SubmitError::no_room`].
    pub fn is_no_room(&self) -> bool {
        matches!(self, Self::Refused { reason } if reason.starts_with(NO_ROOM))
    }

    /// Refuses a command whose number the session has used for another one.
    pub fn sequence_reused(sequence: u64) -> Self {
        Self::Refused { reason: format!("sequence {sequence} {SEQUENCE_REUSED}") }
    }

    /// Whether this is [`SubmitError::sequence_reused`].
    pub fn is_sequence_reused(&self) -> bool {
        matches!(self, Self::Refused { reason } if reason.ends_with(SEQUENCE_REUSED))
    }
}

/// Whether the node has refused a call's entry because it does not lead, or is handing over.
pub fn lacks_leader(error: &CallError) -> bool {
    let CallError::Failed(text) = error else { return false };
    let refusals = [OperationError::NotLeader { hint: None }, OperationError::Busy];

    // The leader's address, or advice, can follow.
    refusals.iter().any(|refusal| text.starts_with(&refusal.to_string()))
}

macro_rules! not_allowed {
    ($($error:ident::$variant:ident),*) => {$(
        impl $error {
            /// Whether the client is revoked, or the request is beyond its limits.
            #[doc(hidden)]
            pub fn is_not_allowed(&self) -> bool {
                matches!(self, Self::$variant { reason } if reason.starts_with(NOT_ALLOWED))
            }
        }
    )*};
}

not_allowed!(SubmitError::Refused, QueryError::Refused, WatchError::Unavailable);
