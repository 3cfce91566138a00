//! What tables tell `raft` for live queries: what a query has read, and which tables were written since.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use serde::{Deserialize, Serialize};

/// The tables of `db.workflow` count as this one.
pub const WORKFLOWS: &str = "outrigger_workflows";
/// After this time without a write, the tables answer [`await_writes`](crate::machine::StateMachineService::await_writes) anyway.
pub const AWAIT_LIMIT: Duration = Duration::from_secs(2);

/// One run of a watched query. It passes the pipeline as the bytes of a result. A query that fails is refused as if it were not watched.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Reading {
    /// The last entry that the query has seen.
    #[prost(uint64, tag = 1)]
    pub index: u64,
    /// The tables that it can have read, in lower case.
    #[prost(string, repeated, tag = 2)]
    pub tables: Vec<String>,
    /// Whether its answer can change without a write.
    #[prost(bool, tag = 3)]
    pub has_read_time: bool,
    /// Whether `result` is a refusal.
    #[prost(bool, tag = 4)]
    pub is_refused: bool,
    /// What a client of the plain query would get.
    #[prost(bytes = "bytes", tag = 5)]
    pub result: Bytes,
    /// How long the query has run, without the time for which it has waited.
    #[prost(uint64, tag = 6)]
    pub took_us: u64,
}

/// The writes that one copy has committed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Written {
    /// Changes whenever another field does.
    pub count: u64,
    /// Changes whenever any answer can have changed: at a start, a restore, a migration, an edit or a new version.
    pub generation: u64,
    /// For each table in lower case, the last entry of the newest transaction of this generation that wrote to it.
    pub tables: BTreeMap<String, u64>,
}

impl Written {
    /// Whether a query can have another answer by now. `generation` is one that was known before the query began.
    pub fn outdates(&self, reading: &Reading, generation: u64) -> bool {
        self.generation != generation
            || reading.tables.iter().any(|it| self.tables.get(it) > Some(&reading.index))
    }
}
