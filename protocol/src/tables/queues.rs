//! What tables say about their effects in a [`Report`](crate::machine::agenda::Report).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::machine::agenda::{Attempt, Position};

/// Most effects of one name that can run at a time.
pub const MAX_AT_ONCE: u32 = 1000;

/// The limits of the effects of one name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pace {
    /// How many may run at a time.
    pub at_once: u32,
    /// The time from one start to the next, on average. 0 sets no limit.
    pub interval_us: u64,
}

/// The effects of each name are a queue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Queues {
    /// By name. The other names share [`MAX_RUNNING_EFFECTS`](crate::machine::agenda::MAX_RUNNING_EFFECTS) places.
    pub paces: BTreeMap<String, Pace>,
    /// Effects that their workflow no longer wants, and that do not run. Each has its outcome.
    pub withdrawn: Vec<(Position, Attempt)>,
    /// Counts how often an operator has dropped, held or released effects in the tables. `raft` then lists them anew.
    pub edits: u64,
}
