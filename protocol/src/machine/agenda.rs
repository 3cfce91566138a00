//! The *agenda* of a state machine: when it wants to be woken, and the effects that wait in it.
//!
//! The agenda is part of the replicated state. The leader's `raft` gets it with the answer to each
//! batch, or with a [`Review`], and answers it with [`Event`]s in the log. Only a state machine that
//! [has an agenda](super::Capabilities::has_agenda) gets reviews and events.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::compat::Worded;
use crate::tables::queues::Queues;

/// With this many effects waiting, a command that adds one is refused.
pub const MAX_WAITING_EFFECTS: usize = 10_000;
/// Most effects that a node performs at a time.
pub const MAX_RUNNING_EFFECTS: usize = 16;
/// Most effects in one [`Report`].
pub const MAX_LISTED_EFFECTS: usize = 100;
/// Longest data of an effect, and longest result, in bytes (64 KiB).
pub const MAX_EFFECT_BYTES: usize = 64 << 10;

/// What a state needs from its cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Agenda {
    /// When it needs an entry, by the cluster's time.
    pub wake_at_ms: Option<u64>,
    /// Number of effects that wait.
    pub effects: u64,
    /// The last text for operators, and the time of its entry.
    pub warning: Option<(String, u64)>,
}

/// Orders effects and timers: the index of the entry that has added one, and its number there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position(pub u64, pub u64);

impl Position {
    /// Reads the beginning of an id, such as `12-0-9f3a51c2`.
    pub fn of(id: &str) -> Option<Self> {
        let mut numbers = id.split('-').map(|number| number.parse().ok());
        Some(Self(numbers.next()??, numbers.next()??))
    }

    /// Returns the lowest later position.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0, self.1.saturating_add(1))
    }
}

/// Something that must happen outside of the cluster. Encoded as JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Effect {
    /// The same in every attempt, so that the receiver can drop repetitions. Begins with the
    /// [`Position`].
    pub id: String,
    /// Its kind, for example `mail`.
    pub name: String,
    /// Time of the entry that has added it.
    pub time_ms: u64,
    /// What to do, as JSON.
    pub data: Box<RawValue>,
}

impl Effect {
    /// Decodes the data.
    ///
    /// # Errors
    /// It is not of this type.
    pub fn data<'a, T: Deserialize<'a>>(&'a self) -> serde_json::Result<T> {
        serde_json::from_str(self.data.get())
    }
}

/// What `raft` keeps of an effect. The texts are short, and have one line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// See [`Effect::id`].
    pub id: String,
    /// See [`Effect::name`].
    pub name: String,
    /// See [`Effect::time_ms`].
    pub time_ms: u64,
    /// The beginning of [`Effect::data`].
    pub data: String,
}

/// An entry that the cluster gives itself. Encoded as JSON. Without a field, time has passed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Event {
    /// Id of an effect that has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub effect: Option<String>,
    /// That effect is done.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<String>,
    /// That effect was given up, or dropped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// That effect was given up although its function has not asked for that, so operators must hear of it. Only for a program with tables.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[doc(hidden)]
    pub has_failed: bool,
    /// The cluster's time was set back by this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub back_ms: Option<u64>,
    /// Id of [failed work](super::timers) that runs again now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry: Option<String>,
    /// Id of failed work that is forgotten. For a program with tables, also that of an `effect` which an operator drops.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub drop: Option<String>,
    /// Id of failed work that gets the text of its error.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed: Option<String>,
    /// That text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Id of a waiting timer that fires before its time. Only for trials, never in the log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fire: Option<String>,
    /// The next time of a schedule. Only for a program with tables.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub plan: Option<super::timers::Plan>,
    /// A statement of an operator. Only for a program with tables.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub sql: Option<String>,
    /// The time from here to this entry counts against no lease or session: the clocks have stepped, or
    /// there was no leader. Earlier than the entry before, it means that entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub counted_until_ms: Option<u64>,
    /// The new limit of the history. Only for the key-value store.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub history_bytes: Option<u64>,
    /// The same, unless a limit was set before.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub first_history_bytes: Option<u64>,
}

impl Event {
    /// The effect with this id has ended.
    pub fn outcome(id: &str, outcome: Worded<String>) -> Self {
        let (result, error) = outcome.map_or_else(|it| (None, Some(it)), |it| (Some(it), None));
        Self { effect: Some(id.to_owned()), result, error, ..Self::default() }
    }

    /// The effect with this id has failed at its last try.
    #[doc(hidden)]
    pub fn exhausted(id: &str, error: String) -> Self {
        Self { has_failed: true, ..Self::outcome(id, Err(error)) }
    }

    /// The cluster's time was set back.
    pub fn set_back(back_ms: u64) -> Self {
        Self { back_ms: Some(back_ms), ..Self::default() }
    }

    /// The failed work with this id runs again.
    pub fn retry(id: &str) -> Self {
        Self { retry: Some(id.to_owned()), ..Self::default() }
    }

    /// The failed work with this id is forgotten.
    pub fn drop(id: &str) -> Self {
        Self { drop: Some(id.to_owned()), ..Self::default() }
    }

    /// The work with this id has failed with this error.
    pub fn error_of(id: &str, reason: &str) -> Self {
        Self { failed: Some(id.to_owned()), reason: Some(reason.to_owned()), ..Self::default() }
    }

    /// The timer with this id fires now.
    pub fn fire(id: &str) -> Self {
        Self { fire: Some(id.to_owned()), ..Self::default() }
    }

    /// Returns its JSON, which is never empty.
    pub fn encode(&self) -> Bytes {
        serde_json::to_vec(self).expect("strings and numbers can be encoded").into()
    }
}

/// Asks for the agenda, and starts effects. It is answered at once, so a lost call loses no result.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Review {
    /// Lists the effects from this position on.
    pub list_from: Option<Position>,
    /// Effects to perform, each with the number of its attempt. One that runs, or has succeeded
    /// here, is not performed again.
    pub start: Vec<(Position, u32)>,
    /// Effects that were started before.
    pub running: Vec<Position>,
}

/// The answer to a [`Review`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// Last applied entry.
    pub applied_index: u64,
    /// The agenda after it.
    pub agenda: Agenda,
    /// At most [`MAX_LISTED_EFFECTS`], by position.
    pub listed: Vec<(Position, Summary)>,
    /// Why the effects cannot be listed.
    pub problem: Option<String>,
    /// Those of `start` and `running` that have ended.
    pub ended: Vec<(Position, Attempt)>,
    /// Only from tables.
    pub queues: Option<Queues>,
}

/// How an attempt at an effect has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Attempt {
    /// With this result.
    Done(String),
    /// The program wants no further attempt, for this reason.
    GivenUp(String),
    /// It must be repeated.
    Failed(String),
    /// The effect no longer waits.
    Gone,
    /// It has failed, and gets no further try.
    Exhausted(String),
    /// It must be repeated after this many milliseconds, as its function has said.
    Postponed(String, u64),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn id_begins_with_its_position() {
        let ids = ["12-3-9f3a51c2", "12-3", "12", "12-x", "", "-1-2"];
        let position = Some(Position(12, 3));
        assert_eq!(ids.map(Position::of), [position, position, None, None, None, None]);
    }
}
