//! The timers that wait in a state machine, and its *failed work*: timers and outcomes of effects
//! that have raised an exception.
//!
//! Failed work leaves no change behind, and is kept in the [agenda](super::agenda). That is a rule
//! of [`LEVEL`], so each batch [says](super::entries::EntryBatch::keeps_failed_work) whether
//! it holds. The text of an error can differ between copies. So it enters the state only
//! with an [event](super::agenda::Event::failed) of the leader.

use serde::{Deserialize, Serialize};

use crate::level::Level;

/// Failed work is kept from this level on.
pub const LEVEL: Level = 4;
/// Most waiting timers in a [`Listing`], and most failed work.
pub const MAX_LISTED: u32 = 1000;
/// The log gets this many events about failed work at a time. Each retry can cost a rebuild, and
/// commands wait behind it.
pub const MAX_EVENTS: u32 = 16;

/// What a [`Listing`] shall contain. Limits above [`MAX_LISTED`] count as that.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Selection {
    /// Most waiting timers.
    pub waiting: u32,
    /// Leaves out this many of the first waiting timers.
    pub skip: u32,
    /// Most failed work.
    pub failed: u32,
    /// Lists only the failed work with this id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub only: Option<String>,
}

impl Selection {
    /// Selects this many waiting timers, and this much failed work.
    pub fn first(waiting: u32, failed: u32) -> Self {
        Self { waiting, failed, ..Self::default() }
    }
}

/// The answer to [`timers`](super::StateMachineService::timers). Its texts are short, and have one line.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Listing {
    /// Last applied entry.
    pub applied_index: u64,
    /// Number of all waiting timers. It can be missing if none were selected.
    pub waiting_count: u64,
    /// Number of all failed work.
    pub failed_count: u64,
    /// In the order in which they fire.
    pub waiting: Vec<Timer>,
    /// By the entry of the last failure, the oldest first.
    pub failed: Vec<Work>,
    /// The newest work that the program has refused, the oldest first. It is not kept: only this
    /// process remembers it.
    pub refused: Vec<Work>,
    /// At most [`MAX_EVENTS`] failures whose error the log does not have yet.
    pub unlogged: Vec<Work>,
    /// The schedules of a program with tables whose next time the log does not have yet.
    pub plans: Vec<Plan>,
    /// Whether the state machine runs the failed work of earlier versions again by itself, whenever it is woken.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub retries_itself: bool,
}

/// The next time of a schedule. Only the leader computes it, so the nodes need not agree on time zones.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Plan {
    /// What the program calls it.
    pub name: String,
    /// The pattern and the zone from which the time follows.
    pub rule: String,
    /// By the cluster's time. `None`: it has no further one.
    pub at_ms: Option<u64>,
}

/// A timer that waits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Timer {
    /// Begins with its [`Position`](super::agenda::Position).
    pub id: String,
    /// When it is due, by the cluster's time.
    pub at_ms: u64,
    /// The beginning of its command.
    pub command: String,
}

/// A timer or the outcome of an effect, after a run that has failed or was refused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Work {
    /// Of the timer or the effect.
    pub id: String,
    /// The beginning of the command of a timer.
    pub command: Option<String>,
    /// The name of an effect.
    pub effect: Option<String>,
    /// The entry of that run.
    pub index: u64,
    /// The time of that entry.
    pub time_ms: u64,
    /// Number of runs so far.
    pub attempts: u64,
    /// The exception, or the reason of the refusal. `None` if all copies that knew it have ended
    /// before the log had it.
    pub error: Option<String>,
    /// The id of the workflow, if that has failed, and no timer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workflow: Option<String>,
}

/// Returns the word with which the command of a timer begins. All that follows is its arguments.
pub fn function_of(command: &str) -> &str {
    command.split(|it: char| it != '_' && !it.is_alphanumeric()).next().unwrap_or_default()
}

impl Work {
    /// Names it for operators: `the timer 7-0 "expire"`. Logs and warnings have this text, so it has no arguments.
    pub fn name(&self) -> String {
        if let Some(workflow) = &self.workflow {
            return format!("the workflow {workflow}");
        }
        match (&self.command, &self.effect) {
            (Some(command), _) => match function_of(command) {
                "" => format!("the timer {}", self.id),
                function => format!("the timer {} \"{function}\"", self.id),
            },
            (None, Some(name)) => format!("the outcome of the effect {} ({name})", self.id),
            (None, None) => format!("the work {}", self.id),
        }
    }

    /// Returns the error, or where to find it.
    pub fn error_text(&self) -> &str {
        self.error.as_deref().unwrap_or("see `outrigger logs`")
    }
}
