//! The forwarded requests that are no variants of [`Forward`], in the bytes that a node of 0.1.22 sends.
//!
//! Each travels as a query that must not be forwarded: no release sends such a one.

use std::sync::Arc;

use protocol::client::{Query, Submit};
use serde::{Deserialize, Serialize};

use super::peer_contract::Forward;
use crate::command::MAX_CALLER_BYTES;

/// Add variants only at the end.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Later {
    /// A command with its caller. Answered like a command.
    Submit(Arc<str>, Submit),
    /// A [`Tagged`](crate::command::Tagged) in JSON, with its caller. Answered like a command.
    Record(Option<Arc<str>>, String),
    /// Asks for the access, if it has changed after this entry. Answered like a query: JSON or `null`.
    Access(u64),
}

impl Later {
    pub(crate) fn into_forward(self) -> Forward {
        let room_bytes = if let Self::Submit(_, it) = &self { it.command.len() + 192 } else { 0 };
        let query = postcard::serialize_with_flavor(&self, Vec::with_capacity(room_bytes));
        let query = query.expect("plain values can be encoded").into();
        Forward::Query(Query { query, after_index: 0, forward: false, for_kv: false })
    }

    /// `None` for a real query.
    pub(crate) fn of(query: &Query) -> Option<Self> {
        let fits = |later: &Self| match later {
            Self::Submit(caller, _) | Self::Record(Some(caller), _) => {
                caller.len() <= MAX_CALLER_BYTES
            }
            Self::Record(None, _) | Self::Access(_) => true,
        };
        (!query.forward).then(|| postcard::from_bytes(&query.query).ok())?.filter(fits)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_requests_keep_their_bytes() {
        let command = "x".into();
        let submit = Submit {
            session: 1,
            sequence: 2,
            acked_below: 3,
            command,
            forward: true,
            for_kv: false,
        };
        for (later, bytes) in [
            (Later::Submit("a".into(), submit), &b"\0\x01a\x01\x02\x03\x01x\x01\0"[..]),
            (Later::Record(None, "{}".into()), b"\x01\0\x02{}"),
            (Later::Access(7), b"\x02\x07"),
        ] {
            let mut query =
                Query { query: bytes.into(), after_index: 0, forward: true, for_kv: false };
            assert_eq!(Later::of(&query), None);
            query.forward = false;
            assert_eq!(Later::of(&query).as_ref(), Some(&later));
            assert_eq!(later.into_forward(), Forward::Query(query));
        }
    }
}
