//! What operators see of the [effects](crate::machine::agenda) of a program, and do with them.

use serde::{Deserialize, Serialize};

use crate::machine::agenda::Summary;

/// Most effects in one answer.
pub const MAX_SHOWN_EFFECTS: usize = 1000;

/// What the leader says about timers and effects.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EffectsStatus {
    /// Number of effects that wait.
    pub waiting: u64,
    /// Whether the cluster began with `--load`, and performs none until it is told to.
    pub is_held: bool,
    /// What needs attention, such as the oldest error.
    pub warnings: Vec<String>,
}

/// A request for the leader. An id can be shortened to its position.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EffectsRequest {
    /// Changes nothing.
    List,
    /// Ends the pause of this effect, or of all.
    Retry(Option<String>),
    /// Ends this effect with an error.
    Drop(String),
    /// Lets a loaded cluster perform effects.
    Resume,
}

/// The answer to an [`EffectsRequest`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EffectsAnswer {
    /// Before the request.
    pub status: EffectsStatus,
    /// The effect that the request names. Otherwise the oldest ones.
    pub effects: Vec<WaitingEffect>,
}

/// An effect, and what this leader has tried.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WaitingEffect {
    /// The effect.
    pub summary: Summary,
    /// Time since it was added.
    pub age_ms: u64,
    /// Number of attempts, with a running one.
    pub attempts: u32,
    /// Time until the next attempt. `None` while one runs.
    pub next_in_ms: Option<u64>,
    /// Why the last attempt has failed.
    pub error: Option<String>,
}
