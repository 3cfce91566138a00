//! What follows from the speed of a program: its time limits, and when it needs a snapshot.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use protocol::machine::MAX_PROGRAM_BATCH_COMMANDS;
use protocol::wire::MAX_DEADLINE;

use crate::os::mutex::locked;

/// A snapshot is due when the commands since the last one took this long.
const SNAPSHOT_AFTER: Duration = Duration::from_secs(5);
/// The commands must also have taken this many times as long as the last snapshot. Otherwise a
/// program with a large state would do little else than save it.
const COMMANDS_PER_SNAPSHOT_TIME: u32 = 20;
/// `snapshot` and `restore` may be without progress for this many times the limit of an answer.
const STATE_FACTOR: u32 = 12;
/// A batch gets the limit of an answer once more for this number of further commands.
const COMMANDS_PER_LIMIT: u32 = 40;

/// Times of a program. They survive its restarts, and are shared with the reader of a snapshot.
#[derive(Clone, Debug, Default)]
pub(super) struct Timing {
    answer_limit: Duration,
    measured: Arc<Mutex<Measured>>,
}

#[derive(Debug, Default)]
struct Measured {
    /// Time of the commands that a restart would repeat.
    commands: Duration,
    /// Time of the last `snapshot`, even if it failed.
    snapshot: Duration,
    /// Time of the last `restore`, even if it failed.
    restore: Duration,
    /// Most commands in a request, after a larger request took too long.
    most_commands: Option<usize>,
}

impl Timing {
    pub(super) fn new(answer_limit: Duration) -> Self {
        Self { answer_limit, measured: Arc::default() }
    }

    /// Time for a request with this number of commands.
    pub(super) fn apply_limit(&self, commands: usize) -> Duration {
        let further = commands.clamp(1, MAX_PROGRAM_BATCH_COMMANDS) - 1;
        let further = u32::try_from(further).expect("the number is limited");
        self.answer_limit + self.answer_limit * further / COMMANDS_PER_LIMIT
    }

    /// Time that `snapshot` and `restore` may be without progress. It doubles after a timeout, so
    /// a program whose progress cannot be seen succeeds in the end.
    pub(super) fn state_limit(&self) -> Duration {
        let measured = locked(&self.measured);
        let learned = (2 * measured.snapshot.max(measured.restore)).min(MAX_DEADLINE);
        learned.max(STATE_FACTOR * self.answer_limit)
    }

    pub(super) fn most_commands(&self) -> usize {
        locked(&self.measured).most_commands.unwrap_or(usize::MAX)
    }

    pub(super) fn is_snapshot_due(&self) -> bool {
        let measured = locked(&self.measured);
        measured.commands >= SNAPSHOT_AFTER.max(COMMANDS_PER_SNAPSHOT_TIME * measured.snapshot)
    }

    pub(super) fn started(&self) {
        locked(&self.measured).commands = Duration::ZERO;
    }

    pub(super) fn applied(&self, took: Duration) {
        locked(&self.measured).commands += took;
    }

    /// Keeps requests smaller until the next snapshot, because each restart repeats these commands.
    pub(super) fn apply_timed_out(&self, commands: usize) {
        if commands > 1 {
            locked(&self.measured).most_commands = Some(commands.div_ceil(4));
        }
    }

    /// Raft repeats a snapshot that fails, so the program need not ask again.
    pub(super) fn snapshot_began(&self) {
        let mut measured = locked(&self.measured);
        (measured.commands, measured.most_commands) = (Duration::ZERO, None);
    }

    pub(super) fn snapshot_ended(&self, took: Duration) {
        locked(&self.measured).snapshot = took;
    }

    pub(super) fn restore_ended(&self, took: Duration) {
        let mut measured = locked(&self.measured);
        (measured.commands, measured.restore) = (Duration::ZERO, took);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn larger_batch_has_more_time() {
        let timing = Timing::new(10 * SECOND);
        let limits = [0, 1, 41, 256, 9_999].map(|commands| timing.apply_limit(commands).as_secs());
        assert_eq!(limits, [10, 10, 20, 73, 73]);
    }

    #[test]
    fn limit_for_the_state_doubles_after_each_timeout() {
        let timing = Timing::new(10 * SECOND);
        for minutes in [2, 4, 8, 16, 32, 60, 60] {
            assert_eq!(timing.state_limit(), Duration::from_mins(minutes));
            timing.restore_ended(timing.state_limit());
        }
    }

    #[test]
    fn sluggish_snapshots_are_taken_less_often() {
        let timing = Timing::new(SECOND);
        timing.snapshot_ended(30 * SECOND);
        timing.applied(599 * SECOND);
        assert!(!timing.is_snapshot_due());
        timing.applied(SECOND);
        assert!(timing.is_snapshot_due());
    }
}
