//! The timers and effects of the program. They follow from the indexes of the commands, so clients
//! need not know them.
//!
//! A timer adds an effect that names it. So the receiver of the effects sees each timer fire.

use std::collections::BTreeMap;

use protocol::machine::agenda::{Event, MAX_LISTED_EFFECTS, Position};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The key under which the store has the plans.
pub const KEY: &str = "plans";
const DELAYS_MS: [u64; 5] = [0, 30, 400, 1_500, 4_000];

/// A timer, and the data of its effect.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Timer {
    /// Where it was set.
    pub id: Position,
    /// How long it must wait.
    pub delay_ms: u64,
    /// When it is due, by the cluster's time.
    pub at_ms: u64,
}

/// Part of the replicated state.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Plans {
    timers: Vec<Timer>,
    /// Each with the time of its entry, and the timer that has added it.
    effects: BTreeMap<Position, (u64, Option<Timer>)>,
    /// Number of all timers so far.
    pub timers_set: usize,
    /// Number of all effects so far.
    pub effects_added: usize,
    /// Position of the next timer or effect of the last entry, and the time of that entry.
    next: (Position, u64),
}

impl Plans {
    /// Reads the value of [`KEY`].
    ///
    /// # Errors
    /// It has other content.
    pub fn decode(value: Option<&[u8]>) -> anyhow::Result<Self> {
        Ok(value.map(postcard::from_bytes).transpose()?.unwrap_or_default())
    }

    /// Returns the number of the timers and of the effects that wait.
    pub fn waiting(&self) -> (usize, usize) {
        (self.timers.len(), self.effects.len())
    }

    /// Does what is due at an entry. A command has the default event.
    pub(super) fn begin_entry(&mut self, index: u64, time_ms: u64, event: &Event) {
        self.next = (Position(index, 0), time_ms);
        for timer in &mut self.timers {
            timer.at_ms -= event.back_ms.unwrap_or(0);
        }
        let due: Vec<_> = self.timers.extract_if(.., |timer| timer.at_ms <= time_ms).collect();
        for timer in due {
            self.add_effect(Some(timer));
        }
        let ended = event.effect.as_deref().and_then(Position::of);
        // So an outcome causes a timer, and that an effect, also in an idle cluster.
        if let Some((_, None)) = ended.and_then(|position| self.effects.remove(&position)) {
            self.set_timer(index);
        }
    }

    /// Adds the timers and effects of the command with this number.
    pub(super) fn plan(&mut self, number: u64) {
        if number.is_multiple_of(13) {
            self.set_timer(number);
        }
        let effects = match number {
            _ if number % 2_003 == 1_000 => MAX_LISTED_EFFECTS + 20,
            _ => usize::from(number.is_multiple_of(23)),
        };
        (0..effects).for_each(|_| self.add_effect(None));
    }

    fn next_position(&mut self) -> Position {
        let position = self.next.0;
        self.next.0 = position.next();
        position
    }

    fn set_timer(&mut self, number: u64) {
        let delay_ms = DELAYS_MS[usize::try_from(number).unwrap_or(0) % DELAYS_MS.len()];
        let timer = Timer { id: self.next_position(), delay_ms, at_ms: self.next.1 + delay_ms };
        self.timers.push(timer);
        self.timers_set += 1;
    }

    fn add_effect(&mut self, timer: Option<Timer>) {
        let position = self.next_position();
        self.effects.insert(position, (self.next.1, timer));
        self.effects_added += 1;
    }

    /// Adds the agenda to the answer to `hello`, `restore` or `apply`.
    pub(super) fn describe(&self, answer: &mut Value) {
        answer["can"] = json!(["events"]);
        answer["wake_at_ms"] = self.timers.iter().map(|timer| timer.at_ms).min().into();
        answer["effects"] = self.effects.len().into();
    }

    /// Answers `effects`.
    pub(super) fn list(&self, from: Position, limit: usize) -> Vec<Value> {
        let listed = self.effects.range(from..).take(limit).map(|(at, (time_ms, timer))| {
            let name = if timer.is_some() { "alarm" } else { "mail" };
            let id = format!("{}-{}-kv", at.0, at.1);
            json!({"id": id, "name": name, "time_ms": time_ms, "data": timer})
        });
        listed.collect()
    }
}
