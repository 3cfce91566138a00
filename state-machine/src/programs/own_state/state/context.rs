//! What a command knows about its entry, and what it asks of the cluster.

use std::time::Duration;

use protocol::machine::agenda::MAX_EFFECT_BYTES;
use serde::Serialize;

use super::Outcome;
use crate::machine::{Bytes, Effect, Position};

/// What the cluster knows about a command. Equal on every node. In a test, begin with the default,
/// or use [`Simulation`](super::Simulation).
///
/// A command that is refused leaves no timer, cancellation or effect behind.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Context {
    /// Log index of the command. Timers share it with the entry at which they fire.
    pub index: u64,
    /// The cluster's time, in ms since 1970.
    pub time_ms: u64,
    /// Session id of the client; 0 if there is none.
    pub session: u64,
    /// The name in the client's token or certificate. `None` if it has none, and for a timer.
    pub caller: Option<String>,
    /// Id of the timer that gives this command. `None` for the command of a client.
    pub timer: Option<String>,
    cluster: u128,
    /// Number of the timers and effects of this entry so far.
    pub(super) added: u64,
    changes: Vec<Change>,
}

#[derive(Debug)]
pub(super) enum Change {
    Timer(Position, u64, Bytes),
    Cancel(Position),
    Effect(Position, Effect),
}

impl Context {
    pub(super) fn new(index: u64, time_ms: u64, cluster: u128) -> Self {
        Self { index, time_ms, cluster, ..Self::default() }
    }

    /// Makes the cluster apply this command once, after the delay. Returns the id of the timer.
    pub fn after(&mut self, delay: Duration, command: impl Into<Bytes>) -> String {
        let delay_ms = u64::try_from(delay.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX);
        let (position, at_ms) = (self.next_position(), self.time_ms.saturating_add(delay_ms));
        // A slice would keep its whole batch in memory.
        self.changes.push(Change::Timer(position, at_ms, Bytes::copy_from_slice(&command.into())));
        timer_id(position)
    }

    /// Removes a timer, unless it has fired.
    pub fn cancel(&mut self, timer: &str) {
        self.changes.extend(Position::of(timer).map(Change::Cancel));
    }

    /// Adds an effect for [`State::perform`](super::State::perform). Returns its id.
    ///
    /// # Errors
    /// The data is not JSON of at most 64 KiB. Call it before you change the state.
    pub fn effect(&mut self, name: &str, data: &impl Serialize) -> Outcome<String> {
        let data = serde_json::value::to_raw_value(data)?;
        if data.get().len() > MAX_EFFECT_BYTES {
            let bytes = data.get().len();
            return Err(format!(
                "the effect {name} has {bytes} bytes; the limit is {MAX_EFFECT_BYTES}"
            )
            .into());
        }
        let position = self.next_position();
        let id = format!("{}-{:08x}", timer_id(position), self.cluster >> 96);
        let effect = Effect { id: id.clone(), name: name.to_owned(), time_ms: self.time_ms, data };
        self.changes.push(Change::Effect(position, effect));
        Ok(id)
    }

    fn next_position(&mut self) -> Position {
        self.added += 1;
        Position(self.index, self.added - 1)
    }

    pub(super) fn take_changes(&mut self) -> Vec<Change> {
        std::mem::take(&mut self.changes)
    }
}

pub(super) fn timer_id(Position(index, number): Position) -> String {
    format!("{index}-{number}")
}
