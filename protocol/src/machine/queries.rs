//! Many reads in one call, for a state machine that [announces](is_announced) it.
//!
//! Like a [`Call`](super::agenda::Call) of the agenda, it travels as a query with boot 0.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{CommandResult, Query};

/// Part of [`Info::version`](super::Info::version).
pub const MARK: &str = "+queries";
/// First byte of the call. The calls of the agenda begin with low numbers.
const TAG: u8 = 127;

/// Returns whether the state machine with this [version](super::Info::version) takes [`Queries`].
pub fn is_announced(version: &str) -> bool {
    version.split('+').skip(1).any(|part| part == &MARK[1..])
}

/// The call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Queries {
    /// As in [`Query`].
    pub boot: u64,
    /// As in [`Query`].
    pub min_applied_index: u64,
    /// At least one.
    pub queries: Vec<Bytes>,
}

impl Queries {
    /// Returns the query that carries this call.
    pub fn into_query(self) -> Query {
        Query { boot: 0, min_applied_index: 0, query: encode(&(TAG, self)) }
    }

    /// Returns the call that a query carries.
    pub fn of(query: &Query) -> Option<Self> {
        let call = query.query.strip_prefix(&[TAG]).filter(|_| query.boot == 0)?;
        postcard::from_bytes(call).ok()
    }
}

/// Results of the first queries, at least one. If they are large or slow, the caller must ask again
/// for the others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answers(pub Vec<CommandResult>);

impl Answers {
    /// Returns the answer of the query.
    pub fn into_result(self) -> CommandResult {
        CommandResult::Done(encode(&self))
    }

    /// Reads what [`Answers::into_result`] has returned.
    pub fn of(result: &CommandResult) -> Option<Self> {
        let CommandResult::Done(bytes) = result else { return None };
        postcard::from_bytes(bytes).ok()
    }
}

fn encode(message: &impl Serialize) -> Bytes {
    crate::wire::encode(message).expect("memory can be written")
}
