//! The timers and effects of a state, and how they are saved after it.
//!
//! The trailer has a line of JSON, and a last line of a fixed size with the length of that. Helper
//! files write the same last line. Without timers and effects there is none, so older snapshots load.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use protocol::machine::agenda::MAX_WAITING_EFFECTS;
use serde::{Deserialize, Serialize};

use super::Outcome;
use super::context::{Change, timer_id};
use crate::checksum::TRAILER_MARK;
use crate::machine::{Agenda, Bytes, Effect, Position};

/// More would make one entry slow. The others fire at the next entries.
pub(super) const TIMERS_PER_ENTRY: usize = 1_000;
/// With this many timers, a command that adds one is refused.
const MAX_TIMERS: usize = 1_000_000;

#[derive(Debug, Default)]
pub(super) struct Plans {
    timers: BTreeMap<Position, (u64, Bytes)>,
    by_time: BTreeSet<(u64, Position)>,
    effects: BTreeMap<Position, Effect>,
}

#[derive(Serialize, Deserialize)]
struct Saved {
    /// Time, id, and the command as base64.
    timers: Vec<(u64, String, String)>,
    effects: Vec<Effect>,
}

impl Plans {
    pub(super) fn agenda(&self) -> Agenda {
        let wake_at_ms = self.by_time.first().map(|(at_ms, _)| *at_ms);
        Agenda { wake_at_ms, effects: self.effects.len() as u64, warning: None }
    }

    pub(super) fn effects(&self, from: Position) -> impl Iterator<Item = &Effect> {
        self.effects.range(from..).map(|(_, effect)| effect)
    }

    pub(super) fn is_full(&self) -> bool {
        self.effects.len() >= MAX_WAITING_EFFECTS || self.timers.len() >= MAX_TIMERS
    }

    /// Returns why a client's command must not make these changes.
    pub(super) fn refusal(&self, changes: &[Change]) -> Option<String> {
        changes.iter().find_map(|change| match change {
            Change::Effect(..) if self.effects.len() >= MAX_WAITING_EFFECTS => {
                Some(format!("{MAX_WAITING_EFFECTS} effects are waiting: see `outrigger effects`"))
            }
            Change::Timer(..) if self.timers.len() >= MAX_TIMERS => {
                Some(format!("{MAX_TIMERS} timers are waiting"))
            }
            Change::Effect(..) | Change::Timer(..) | Change::Cancel(_) => None,
        })
    }

    pub(super) fn change(&mut self, changes: impl IntoIterator<Item = Change>) {
        for change in changes {
            match change {
                Change::Timer(position, at_ms, command) => {
                    self.cancel(position);
                    self.by_time.insert((at_ms, position));
                    self.timers.insert(position, (at_ms, command));
                }
                Change::Cancel(position) => drop(self.cancel(position)),
                Change::Effect(position, effect) => drop(self.effects.insert(position, effect)),
            }
        }
    }

    fn cancel(&mut self, position: Position) -> Option<Bytes> {
        let (at_ms, command) = self.timers.remove(&position)?;
        self.by_time.remove(&(at_ms, position));
        Some(command)
    }

    /// Removes the next due timer. One that the entry `index` has set waits for a later entry.
    pub(super) fn pop_due(&mut self, time_ms: u64, index: u64) -> Option<(String, Bytes)> {
        let (at_ms, position) = *self.by_time.first()?;
        let command =
            (at_ms <= time_ms && position.0 != index).then(|| self.cancel(position))??;
        Some((timer_id(position), command))
    }

    pub(super) fn remove_effect(&mut self, id: &str) -> Option<Effect> {
        self.effects.remove(&Position::of(id)?)
    }

    pub(super) fn set_back(&mut self, back_ms: u64) {
        self.timers.values_mut().for_each(|(at_ms, _)| *at_ms = at_ms.saturating_sub(back_ms));
        self.by_time =
            self.timers.iter().map(|(position, (at_ms, _))| (*at_ms, *position)).collect();
    }

    /// A saved state can end in a client's text that looks like a trailer. It gets an empty one.
    pub(super) fn trailer(&self, state: &[u8]) -> Vec<u8> {
        if self.timers.is_empty() && self.effects.is_empty() && footer(state).is_none() {
            return Vec::new();
        }
        let timers = self.timers.iter().map(|(position, (at_ms, command))| {
            (*at_ms, timer_id(*position), BASE64_STANDARD.encode(command))
        });
        let saved =
            Saved { timers: timers.collect(), effects: self.effects.values().cloned().collect() };
        let json = serde_json::to_string(&saved).expect("strings and numbers can be encoded");
        format!("\n{json}\n{}", last_line(json.len() + 2)).into()
    }

    /// Divides a snapshot into the saved state and the plans.
    pub(super) fn split_off(snapshot: &[u8]) -> Outcome<(&[u8], Self)> {
        let mut plans = Self::default();
        let Some((rest, bytes)) = footer(snapshot) else { return Ok((snapshot, plans)) };
        let start = rest.len().checked_sub(bytes).ok_or("the timers and effects are cut off")?;
        let Saved { timers, effects } = serde_json::from_slice(&rest[start..])?;
        let position = |id: &str| Position::of(id).ok_or_else(|| format!("{id:?} is not an id"));
        for (at_ms, id, command) in timers {
            plans.change([Change::Timer(
                position(&id)?,
                at_ms,
                BASE64_STANDARD.decode(command)?.into(),
            )]);
        }
        for effect in effects {
            plans.effects.insert(position(&effect.id)?, effect);
        }
        Ok((&rest[..start], plans))
    }
}

/// Returns what is before the last line of a trailer, and the length that this line names.
fn footer(snapshot: &[u8]) -> Option<(&[u8], usize)> {
    let (rest, last) = snapshot.split_at(snapshot.len().checked_sub(last_line(0).len())?);
    let (mark, bytes) = serde_json::from_slice::<(&str, usize)>(last).ok()?;
    (mark == TRAILER_MARK).then_some((rest, bytes))
}

fn last_line(bytes: usize) -> String {
    format!("[\"{TRAILER_MARK}\",{bytes:>20}]\n")
}
