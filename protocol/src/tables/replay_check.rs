//! The *replay check* of a version: it replays the workflows that wait, and each of them must reach the same wait.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// What the replays have shown so far.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplayCheck {
    /// The last workflow that was replayed: the entry at which it has last moved, and its id.
    pub after: (u64, String),
    /// Whether no workflow is left.
    pub is_complete: bool,
    /// How many workflows were replayed.
    pub count: u64,
    /// How many of them do not reach their wait.
    pub unfit: u64,
    /// The first of those, and what is wrong with it.
    pub first_unfit: Option<(String, String)>,
    /// For each workflow's name and each of its changes: how many workflows take the old way.
    pub old_ways: BTreeMap<String, BTreeMap<String, u64>>,
}
