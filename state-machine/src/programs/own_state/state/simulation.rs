//! Tests a state without a cluster.

use std::time::Duration;

use super::{InMemory, Outcome, State};
use crate::machine::{Bytes, CommandResult, Effect, Entry, EntryHeader, Event, Machine, Position};

/// More wake-ups at one time than a million timers need.
const MAX_WAKES_AT_ONCE: usize = 10_000;

/// One copy of a state, with a clock that only the test moves. It carries out no effect.
#[derive(Debug)]
pub struct Simulation<S> {
    machine: InMemory<S>,
    time_ms: u64,
}

impl<S: State> Simulation<S> {
    /// Begins with this state, at this time in ms since 1970.
    pub fn new(state: S, time_ms: u64) -> Self {
        Self { machine: InMemory::new(state), time_ms }
    }

    /// The present state.
    pub fn state(&self) -> &S {
        &self.machine.state
    }

    /// The present time, in ms since 1970.
    pub fn time_ms(&self) -> u64 {
        self.time_ms
    }

    /// Applies the command of a client.
    ///
    /// # Errors
    /// The command was refused, or a timer before it has panicked.
    pub fn submit(&mut self, command: impl Into<Bytes>) -> Outcome {
        let Entry { header, command } = Entry::with_command(command);
        self.apply(&Entry { header: EntryHeader { time_ms: self.time_ms, ..header }, command })
    }

    /// Answers a read.
    ///
    /// # Errors
    /// The query was refused.
    pub fn query(&self, query: impl AsRef<[u8]>) -> Outcome {
        self.machine.state.query_at(query.as_ref(), self.time_ms)
    }

    /// Lets time pass. Each timer fires at its own time.
    ///
    /// # Errors
    /// A timer has panicked, or timers set each other without a delay.
    pub fn advance(&mut self, time: Duration) -> Outcome<()> {
        let (end_ms, mut wakes) = (self.time_ms.saturating_add(time.as_millis().try_into()?), 0);
        while let Some(at_ms) = self.machine.plans.agenda().wake_at_ms.filter(|at| *at <= end_ms) {
            wakes = if at_ms > self.time_ms { 0 } else { wakes + 1 };
            if wakes > MAX_WAKES_AT_ONCE {
                return Err("time stands still: each timer sets the next without a delay".into());
            }
            self.time_ms = self.time_ms.max(at_ms);
            self.apply(&Entry::with_event(&Event::default(), self.time_ms))?;
        }
        self.time_ms = end_ms;
        Ok(())
    }

    /// The effects that wait, the oldest first.
    pub fn effects(&self) -> Vec<Effect> {
        self.machine.plans.effects(Position::default()).cloned().collect()
    }

    /// Ends an effect with a result, or with an error.
    ///
    /// # Errors
    /// [`State::performed`] has panicked.
    pub fn finish(&mut self, effect: &Effect, outcome: Result<&str, &str>) -> Outcome<()> {
        let event = Event::outcome(&effect.id, outcome.map(str::to_owned).map_err(str::to_owned));
        self.apply(&Entry::with_event(&event, self.time_ms)).map(drop)
    }

    /// Saves the state with its timers and effects, and loads it again.
    ///
    /// # Errors
    /// That fails, or gives another state.
    pub fn restart(&mut self) -> Outcome<()> {
        let mut saved = Vec::new();
        self.machine.snapshot()?.read_to_end(&mut saved)?;
        self.machine.begin_restore()?;
        self.machine.write_restore(&saved)?;
        Ok(self.machine.finish_restore(self.machine.applied)?)
    }

    fn apply(&mut self, entry: &Entry) -> Outcome {
        match (self.machine.apply_entry(entry)?, self.machine.warning.take()) {
            (_, Some((warning, _))) => Err(warning.into()),
            (CommandResult::Done(answer), None) => Ok(answer),
            (CommandResult::Refused(reason), None) => Err(String::from_utf8_lossy(&reason).into()),
            (CommandResult::Skipped, None) => Ok(Bytes::new()),
        }
    }
}
