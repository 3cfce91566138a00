//! Fits the size of batches to the speed of the state machine.
//!
//! Only an answered batch shows progress. So a slow state machine gets small batches: it counts as
//! working, and reads and snapshots get their turn between the batches.

use std::collections::VecDeque;

use protocol::machine::Capabilities;
use protocol::machine::MAX_PROGRAM_BATCH_COMMANDS;

/// Most commands in a batch for a user's state machine in Rust.
const MAX_BATCH_COMMANDS: usize = 4096;

/// Size of the next batch. Times are in ticks.
#[derive(Debug, Default)]
pub(super) struct Pace {
    /// `None`: only its bytes limit a batch.
    commands: Option<usize>,
    max_commands: usize,
    /// A batch should take half of this time.
    timeout_ticks: u64,
    /// Number of commands in each batch in flight.
    in_flight: VecDeque<usize>,
    /// When the state machine began the oldest batch in flight.
    began: u64,
}

impl Pace {
    /// Begins with one command, if a user's rules can make it slow.
    pub(super) fn new(machine: Capabilities, timeout_ticks: u64) -> Self {
        let max_commands = if machine.has_child_process() {
            MAX_PROGRAM_BATCH_COMMANDS
        } else {
            MAX_BATCH_COMMANDS
        };
        let commands = machine.has_user_code().then_some(1);
        Self { commands, max_commands, timeout_ticks, ..Self::default() }
    }

    /// Most commands in the next batch.
    pub(super) fn commands(&self) -> usize {
        self.commands.unwrap_or(usize::MAX)
    }

    pub(super) fn sent(&mut self, commands: usize, now: u64) {
        if self.in_flight.is_empty() {
            self.began = now;
        }
        self.in_flight.push_back(commands);
    }

    /// Records that the oldest batch was answered.
    pub(super) fn returned(&mut self, now: u64) {
        let took = now.saturating_sub(std::mem::replace(&mut self.began, now));
        let (Some(done @ 1..), Some(limit)) = (self.in_flight.pop_front(), self.commands) else {
            return;
        };
        let fitting = (done as u64 * self.timeout_ticks).div_ceil((2 * took).max(1));
        let fitting = usize::try_from(fitting).unwrap_or(usize::MAX).min(2 * done);
        // A batch that was in time never lowers the limit: its time may have been that of one sync.
        let next = if took < self.timeout_ticks { limit.max(fitting) } else { fitting };
        self.commands = Some(next.clamp(1, self.max_commands));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the sizes of ten full batches. `ticks` gives the time for a number of commands.
    fn sizes(pace: &mut Pace, ticks: impl Fn(u64) -> u64) -> [usize; 10] {
        std::array::from_fn(|_| {
            let commands = pace.commands();
            pace.sent(commands, 0);
            pace.returned(ticks(commands as u64));
            commands
        })
    }

    #[test]
    fn batches_follow_the_speed_of_the_program() {
        let pace = &mut Pace::new(Capabilities::of_type("program"), 100);
        assert_eq!(sizes(pace, |_| 0), [1, 2, 4, 8, 16, 32, 64, 128, 256, 256]);
        assert_eq!(sizes(pace, |commands| commands)[1..], [50; 9]);
        assert_eq!(sizes(pace, |commands| 300 * commands)[1..], [1; 9]);
    }

    #[test]
    fn sluggish_sync_does_not_keep_batches_small() {
        let pace = &mut Pace::new(Capabilities::of_type("program"), 100);
        assert_eq!(sizes(pace, |_| 25)[9], 256);
        assert_eq!(sizes(pace, |_| 90), [256; 10]);
    }

    #[test]
    fn time_behind_another_batch_does_not_count() {
        let mut pace = Pace::new(Capabilities::of_type("program"), 100);
        (0..4).for_each(|_| pace.sent(50, 0));
        (1..=4).for_each(|batch| pace.returned(50 * batch));
        assert_eq!(pace.commands(), 50);
    }
}
