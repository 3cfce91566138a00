//! Lets only a few workers start at a time. On a starved machine, each further start would make all others miss their time.

use std::num::NonZero;
use std::sync::{Condvar, Mutex, PoisonError};
use std::thread::available_parallelism;
use std::time::Duration;

use super::error::ProgramError;
use crate::os::mutex::locked;

/// A start also waits for the disk.
const LEAST_TURNS: usize = 2;

#[derive(Debug)]
pub(crate) struct Starts {
    turns: usize,
    state: Mutex<State>,
    has_ended: Condvar,
}

#[derive(Debug, Default)]
struct State {
    running: usize,
    /// How many starts have missed their time, and the time of the last one.
    timeouts: u64,
    limit: Duration,
}

impl Starts {
    /// One at a time for each core that this process may use.
    pub(crate) fn new() -> Self {
        Self::with_turns(available_parallelism().map_or(1, NonZero::get).max(LEAST_TURNS))
    }

    fn with_turns(turns: usize) -> Self {
        Self { turns, state: Mutex::default(), has_ended: Condvar::new() }
    }

    /// Waits for a turn. If another start misses its time meanwhile, this one fails with it, and starts nothing.
    pub(super) fn in_turn<T>(
        &self,
        start: impl FnOnce() -> Result<T, ProgramError>,
    ) -> Result<T, ProgramError> {
        let state = locked(&self.state);
        let timeouts = state.timeouts;
        let must_wait = |now: &mut State| now.running == self.turns && now.timeouts == timeouts;
        let mut state =
            self.has_ended.wait_while(state, must_wait).unwrap_or_else(PoisonError::into_inner);
        if state.timeouts > timeouts {
            return Err(ProgramError::Silent { op: "hello", limit: state.limit });
        }
        state.running += 1;
        drop(state);

        let started = start();

        let mut state = locked(&self.state);
        state.running -= 1;
        if let Err(ProgramError::Silent { limit, .. }) = &started {
            state.timeouts += 1;
            state.limit = *limit;
        }
        self.has_ended.notify_all();
        started
    }
}
