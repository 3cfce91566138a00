//! Gives up an effect of a program with tables after its last try.
//!
//! `raft` counts attempts. Only one that reaches the function of the effect is a *try*: a version that
//! lacks the function, or a process that does not start, says nothing about the receiver.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::{self, Receiver};
use std::time::UNIX_EPOCH;

use crate::machine::{Attempt, Effect, Position, failed_attempt};
use crate::program::performer::no_performer;
use crate::program::processes::spawn;
use crate::program::{Instance, Launcher};
use crate::tables::Tables;

/// Counts beyond twice the waiting effects, before those of ended effects are forgotten.
const SPARE_COUNTS: u64 = 64;

#[derive(Debug, Default)]
pub(super) struct Tries(BTreeMap<Position, Count>);

#[derive(Debug, Default)]
struct Count {
    /// The number of the newest attempt.
    attempt: u32,
    /// The effect worker raises it.
    tries: Arc<AtomicU32>,
}

impl Tries {
    pub(super) fn perform<L: Launcher>(
        &mut self,
        (program, tables): (&mut Instance<L>, &Tables),
        effect: Effect,
        attempt: u32,
    ) -> Receiver<Attempt> {
        if self.0.len() as u64 > 2 * tables.agenda().effects + SPARE_COUNTS {
            self.0.retain(|at, _| tables.has_effect(*at));
        }
        let tries = self.counter(Position::of(&effect.id).unwrap_or_default(), attempt);
        let number = tries.load(Ordering::Acquire).saturating_add(1);
        let now_ms = UNIX_EPOCH.elapsed().map_or(0, |it| it.as_millis().try_into().unwrap_or(0));
        let is_last = tables.is_last_try(&effect.id, number, now_ms);
        let Some(running) = program.begin_try(effect, number, &tries) else {
            return no_performer();
        };
        if !is_last {
            return running;
        }
        let (end, ended) = mpsc::sync_channel(1);
        let give_up = move || match running.recv() {
            Ok(Attempt::Failed(error)) if tries.load(Ordering::Acquire) >= number => {
                drop(end.send(Attempt::GivenUp(error)));
            }
            Ok(other) => drop(end.send(other)),
            Err(_lost) => {}
        };
        spawn("last-try", give_up)
            .map_or_else(|error| failed_attempt(error.to_string()), |()| ended)
    }

    /// Each leader begins to count again.
    fn counter(&mut self, at: Position, attempt: u32) -> Arc<AtomicU32> {
        let count = self.0.entry(at).or_default();
        if std::mem::replace(&mut count.attempt, attempt) >= attempt {
            count.tries = Arc::default();
        }
        Arc::clone(&count.tries)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `raft` also counts an attempt for which the node had no free place.
    #[test]
    fn only_tries_are_counted_and_a_new_leader_begins_again() {
        let mut tries = Tries::default();
        let before = [1, 2, 7, 1, 2]
            .map(|attempt| tries.counter(Position(1, 0), attempt).fetch_add(1, Ordering::Relaxed));
        assert_eq!(before, [0, 1, 2, 0, 1]);
    }
}
