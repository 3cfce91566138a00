//! Reads of a known age. A node answers them from its own copy, if that is recent enough.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Answer, Query};

/// A read that may miss the newest writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecentQuery {
    /// Bytes for the state machine.
    pub query: Bytes,
    /// The answer must include every write that was acknowledged this long before the request.
    pub max_stale_ms: u64,
    /// Whether a node whose copy is too old may ask the leader.
    pub forward: bool,
    /// As in [`Query`].
    pub for_kv: bool,
}

impl RecentQuery {
    /// Returns the same read as a linearizable one.
    pub fn linearizable(self) -> Query {
        Query { query: self.query, after_index: 0, forward: self.forward, for_kv: self.for_kv }
    }
}

/// Answer to a [`RecentQuery`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecentAnswer {
    /// The answer itself.
    pub answer: Answer,
    /// It includes every write that was acknowledged this long before the request arrived. Zero if
    /// it is linearizable.
    pub stale_ms: u64,
}

impl From<Answer> for RecentAnswer {
    /// Takes a linearizable answer.
    fn from(answer: Answer) -> Self {
        Self { answer, stale_ms: 0 }
    }
}
