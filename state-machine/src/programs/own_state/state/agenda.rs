//! The timers and effects of a state, and how they are saved after it.
//!
//! The trailer has a line of JSON, and a last line of a fixed size with the length of that. Helper
//! files write the same last line. Without timers and effects there is none, so older snapshots load.
//! Failed work stands among the timers and effects, so an earlier release cannot overlook it.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use protocol::machine::agenda::MAX_WAITING_EFFECTS;
use protocol::machine::timers::{Listing, Selection, Timer};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::Outcome;
use super::context::{Change, timer_id};
use super::work::{Failure, Task};
use crate::machine::checksum::TRAILER_NAME;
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
    /// It keeps its place within the limits.
    failed: BTreeMap<Position, (Task, Failure)>,
    /// How much of it are outcomes.
    failed_outcomes: usize,
}

#[derive(Serialize, Deserialize)]
struct Saved {
    timers: Vec<SavedTimer>,
    effects: Vec<SavedEffect>,
}

/// Time, id, and the command as base64.
#[derive(Serialize, Deserialize)]
struct SavedTimer(
    u64,
    String,
    String,
    #[serde(default, skip_serializing_if = "Option::is_none")] Option<Failure>,
);

#[derive(Serialize, Deserialize)]
struct SavedEffect {
    id: String,
    name: String,
    time_ms: u64,
    data: Box<RawValue>,
    /// Its outcome, with which `performed` has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    failed: Option<(Result<String, String>, Failure)>,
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
        self.effects_are_full() || self.timers_are_full()
    }

    fn effects_are_full(&self) -> bool {
        self.effects.len() + self.failed_outcomes >= MAX_WAITING_EFFECTS
    }

    fn timers_are_full(&self) -> bool {
        self.timers.len() + self.failed.len() - self.failed_outcomes >= MAX_TIMERS
    }

    /// Returns why a client's command must not make these changes.
    pub(super) fn refusal(&self, changes: &[Change]) -> Option<String> {
        let reason = changes.iter().find_map(|change| match change {
            Change::Effect(..) if self.effects_are_full() => {
                Some(format!("{MAX_WAITING_EFFECTS} effects are waiting: see `outrigger effects`"))
            }
            Change::Timer(..) if self.timers_are_full() => {
                Some(format!("{MAX_TIMERS} timers are waiting"))
            }
            Change::Effect(..) | Change::Timer(..) | Change::Cancel(_) => None,
        })?;
        let failed = "; failed work counts, too: see `outrigger timers`";
        Some(if self.failed.is_empty() { reason } else { reason + failed })
    }

    pub(super) fn change(&mut self, changes: impl IntoIterator<Item = Change>) {
        for change in changes {
            match change {
                Change::Timer(position, at_ms, command) => {
                    self.cancel(position);
                    self.by_time.insert((at_ms, position));
                    self.timers.insert(position, (at_ms, command));
                }
                Change::Cancel(position) => {
                    self.cancel(position);
                    if matches!(self.failed.get(&position), Some((Task::Timer(..), _))) {
                        self.failed.remove(&position);
                    }
                }
                Change::Effect(position, effect) => drop(self.effects.insert(position, effect)),
            }
        }
    }

    pub(super) fn cancel(&mut self, position: Position) -> Option<Task> {
        let (at_ms, command) = self.timers.remove(&position)?;
        self.by_time.remove(&(at_ms, position));
        Some(Task::Timer(position, at_ms, command))
    }

    /// Removes the next due timer. One that the entry `index` has set waits for a later entry.
    pub(super) fn pop_due(&mut self, time_ms: u64, index: u64) -> Option<Task> {
        let (at_ms, position) = *self.by_time.first()?;
        (at_ms <= time_ms && position.0 != index).then(|| self.cancel(position))?
    }

    pub(super) fn keep(&mut self, task: Task, failure: Failure) {
        self.failed_outcomes += usize::from(matches!(task, Task::Outcome(..)));
        self.failed.insert(task.position(), (task, failure));
    }

    pub(super) fn take_failed(&mut self, id: &str) -> Option<(Task, Failure)> {
        let failed = self.failed.remove(&Position::of(id)?)?;
        self.failed_outcomes -= usize::from(matches!(failed.0, Task::Outcome(..)));
        Some(failed)
    }

    pub(super) fn list(&self, selection: &Selection) -> Listing {
        let timer = |(at_ms, position): &(u64, Position)| {
            let mut timer = Timer::default();
            (timer.id, timer.at_ms) = (timer_id(*position), *at_ms);
            timer.command = super::work::beginning(&self.timers[position].1);
            timer
        };
        let is_selected = |task: &Task| selection.only.as_ref().is_none_or(|id| *id == task.id());
        let mut failed: Vec<_> = self.failed.values().filter(|it| is_selected(&it.0)).collect();
        failed.sort_by_key(|(_, failure)| failure.index);
        failed.truncate(selection.failed as usize);
        let waiting = self.by_time.iter().skip(selection.skip as usize);
        let mut listing = Listing::default();
        listing.waiting_count = self.timers.len() as u64;
        listing.failed_count = self.failed.len() as u64;
        listing.waiting = waiting.take(selection.waiting as usize).map(timer).collect();
        listing.failed = failed.iter().map(|(task, failure)| task.describe(failure)).collect();
        listing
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
        let is_empty = self.timers.is_empty() && self.effects.is_empty() && self.failed.is_empty();
        if is_empty && footer(state).is_none() {
            return Vec::new();
        }
        let timer = |position, at_ms, command, failure| {
            SavedTimer(at_ms, timer_id(position), BASE64_STANDARD.encode(command), failure)
        };
        let effect = |effect: &Effect, failed| {
            let Effect { id, name, time_ms, data } = effect.clone();
            SavedEffect { id, name, time_ms, data, failed }
        };
        let mut saved = Saved {
            timers: self.timers.iter().map(|(at, it)| timer(*at, it.0, &it.1, None)).collect(),
            effects: self.effects.values().map(|it| effect(it, None)).collect(),
        };
        for (task, failure) in self.failed.values() {
            match task {
                Task::Timer(position, at_ms, command) => {
                    saved.timers.push(timer(*position, *at_ms, command, Some(failure.clone())));
                }
                Task::Outcome(it, outcome) => {
                    saved.effects.push(effect(it, Some((outcome.clone(), failure.clone()))));
                }
            }
        }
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
        for SavedTimer(at_ms, id, command, failure) in timers {
            let (position, command) = (position(&id)?, BASE64_STANDARD.decode(command)?.into());
            match failure {
                Some(failure) => plans.keep(Task::Timer(position, at_ms, command), failure),
                None => plans.change([Change::Timer(position, at_ms, command)]),
            }
        }
        for SavedEffect { id, name, time_ms, data, failed } in effects {
            let (position, effect) = (position(&id)?, Effect { id, name, time_ms, data });
            match failed {
                Some((outcome, failure)) => plans.keep(Task::Outcome(effect, outcome), failure),
                None => drop(plans.effects.insert(position, effect)),
            }
        }
        Ok((&rest[..start], plans))
    }
}

/// Returns what is before the last line of a trailer, and the length that this line names.
fn footer(snapshot: &[u8]) -> Option<(&[u8], usize)> {
    let (rest, last) = snapshot.split_at(snapshot.len().checked_sub(last_line(0).len())?);
    let (name, bytes) = serde_json::from_slice::<(&str, usize)>(last).ok()?;
    (name == TRAILER_NAME).then_some((rest, bytes))
}

fn last_line(bytes: usize) -> String {
    format!("[\"{TRAILER_NAME}\",{bytes:>20}]\n")
}
