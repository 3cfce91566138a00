//! What an entry has done to the tables, in terms that two versions of a program have in common. A dry run compares these *recorded changes*.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The field of an effect that has a key: the id that follows from that key.
pub const KEY_ID: &str = "id of its key";

/// By their paths, such as `args.order.cents`.
pub type Fields = BTreeMap<String, Value>;

/// Of one entry.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RecordedChanges {
    /// Only the net result: a row that is written twice is one change, and one that ends as it began is none.
    pub all: Vec<RecordedChange>,
    /// The schedules that have run.
    pub fired: Vec<String>,
    /// The rule of each schedule that the version has.
    pub schedules: BTreeMap<String, String>,
}

/// One row, timer, effect, workflow or message.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RecordedChange {
    /// What it is.
    pub kind: Kind,
    /// Of its table, its function, or its type.
    pub name: String,
    /// As the entry has left it.
    pub fields: Fields,
}

/// What an entry can change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[allow(missing_docs, reason = "they are the words of the manual")]
pub enum Kind {
    Effect,
    Row,
    Timer,
    Workflow,
    Message,
}
