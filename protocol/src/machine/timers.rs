//! The timers that wait in a state machine, and its *failed work*: timers and outcomes of effects
//! that have raised an exception.
//!
//! Failed work leaves no change behind, and is kept in the [agenda](super::agenda). That is a rule
//! of [`LEVEL`], so `raft` [marks](super::entries::EntryBlobBuilder::mark_keeping) the entries for
//! which it holds. The text of an error can differ between copies. So it enters the state only
//! with an [event](super::agenda::Event::failed) of the leader.

use bytes::Bytes;
use prost::Message;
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
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Selection {
    /// Most waiting timers.
    #[prost(uint32, tag = 1)]
    pub waiting: u32,
    /// Leaves out this many of the first waiting timers.
    #[prost(uint32, tag = 2)]
    pub skip: u32,
    /// Most failed work.
    #[prost(uint32, tag = 3)]
    pub failed: u32,
    /// Lists only the failed work with this id.
    #[prost(string, optional, tag = 4)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub only: Option<String>,
}

impl Selection {
    /// Selects this many waiting timers, and this much failed work.
    pub fn first(waiting: u32, failed: u32) -> Self {
        Self { waiting, failed, ..Self::default() }
    }
}

/// The answer to [`Call::Timers`](super::calls::Call::Timers). Its texts are short, and have one line.
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Listing {
    /// Last applied entry.
    #[prost(uint64, tag = 1)]
    pub applied_index: u64,
    /// Number of all waiting timers. It can be missing if none were selected.
    #[prost(uint64, tag = 2)]
    pub waiting_count: u64,
    /// Number of all failed work.
    #[prost(uint64, tag = 3)]
    pub failed_count: u64,
    /// In the order in which they fire.
    #[prost(message, repeated, tag = 4)]
    pub waiting: Vec<Timer>,
    /// By the entry of the last failure, the oldest first.
    #[prost(message, repeated, tag = 5)]
    pub failed: Vec<Work>,
    /// The newest work that the program has refused, the oldest first. It is not kept: only this
    /// process remembers it.
    #[prost(message, repeated, tag = 6)]
    pub refused: Vec<Work>,
    /// At most [`MAX_EVENTS`] failures whose error the log does not have yet.
    #[prost(message, repeated, tag = 7)]
    pub unlogged: Vec<Work>,
    /// The schedules of a program with tables whose next time the log does not have yet.
    #[prost(message, repeated, tag = 8)]
    pub plans: Vec<Plan>,
}

/// The next time of a schedule. Only the leader computes it, so the nodes need not agree on time zones.
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Plan {
    /// What the program calls it.
    #[prost(string, tag = 1)]
    pub name: String,
    /// The pattern and the zone from which the time follows.
    #[prost(string, tag = 2)]
    pub rule: String,
    /// By the cluster's time. `None`: it has no further one.
    #[prost(uint64, optional, tag = 3)]
    pub at_ms: Option<u64>,
}

impl Listing {
    /// Returns its bytes.
    pub fn to_bytes(&self) -> Bytes {
        self.encode_to_vec().into()
    }

    /// Returns `None` for bytes that are no listing.
    pub fn from_bytes(bytes: Bytes) -> Option<Self> {
        Self::decode(bytes).ok()
    }
}

/// A timer that waits.
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Timer {
    /// Begins with its [`Position`](super::agenda::Position).
    #[prost(string, tag = 1)]
    pub id: String,
    /// When it is due, by the cluster's time.
    #[prost(uint64, tag = 2)]
    pub at_ms: u64,
    /// The beginning of its command.
    #[prost(string, tag = 3)]
    pub command: String,
}

/// A timer or the outcome of an effect, after a run that has failed or was refused.
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Work {
    /// Of the timer or the effect.
    #[prost(string, tag = 1)]
    pub id: String,
    /// The beginning of the command of a timer.
    #[prost(string, optional, tag = 2)]
    pub command: Option<String>,
    /// The name of an effect.
    #[prost(string, optional, tag = 3)]
    pub effect: Option<String>,
    /// The entry of that run.
    #[prost(uint64, tag = 4)]
    pub index: u64,
    /// The time of that entry.
    #[prost(uint64, tag = 5)]
    pub time_ms: u64,
    /// Number of runs so far.
    #[prost(uint64, tag = 6)]
    pub attempts: u64,
    /// The exception, or the reason of the refusal. `None` if all copies that knew it have ended
    /// before the log had it.
    #[prost(string, optional, tag = 7)]
    pub error: Option<String>,
    /// The id of the workflow, if that has failed, and no timer.
    #[prost(string, optional, tag = 8)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workflow: Option<String>,
}

impl Work {
    /// Names it for operators: `the timer 7-0 "expire 12"`.
    pub fn name(&self) -> String {
        if let Some(workflow) = &self.workflow {
            return format!("the workflow {workflow}");
        }
        match (&self.command, &self.effect) {
            (Some(command), _) => format!("the timer {} \"{command}\"", self.id),
            (None, Some(name)) => format!("the outcome of the effect {} ({name})", self.id),
            (None, None) => format!("the work {}", self.id),
        }
    }

    /// Returns the error, or where to find it.
    pub fn error_text(&self) -> &str {
        self.error.as_deref().unwrap_or("see `outrigger logs`")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The processes of release 0.1.22 send these bytes.
    #[test]
    fn recorded_listing_stays_and_later_fields_are_ignored() {
        let text = |it: &str| Some(it.to_owned());
        let (id, command, effect, error) = ("i".to_owned(), text("c"), text("n"), text("e"));
        let work =
            Work { id, command, effect, index: 4, time_ms: 5, attempts: 6, error, workflow: None };
        let listing = Listing {
            plans: Vec::new(),
            applied_index: 1,
            waiting_count: 2,
            failed_count: 3,
            waiting: vec![Timer { id: "i".to_owned(), at_ms: 2, command: "c".to_owned() }],
            failed: vec![work],
            refused: vec![Work::default()],
            unlogged: vec![Work::default()],
        };
        let recorded = b"\x08\x01\x10\x02\x18\x03\x22\x08\x0a\x01i\x10\x02\x1a\x01c\
            \x2a\x12\x0a\x01i\x12\x01c\x1a\x01n\x20\x04\x28\x05\x30\x06\x3a\x01e\x32\0\x3a\0";
        assert_eq!(listing.to_bytes(), recorded[..]);
        let later = [&recorded[..], b"\x7a\x01x"].concat();
        assert_eq!(Listing::from_bytes(later.into()), Some(listing));
    }
}
