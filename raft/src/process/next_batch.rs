//! Collects the commands that arrive while the leader writes its log, or while its program runs a batch.
//!
//! They must wait for the next write anyway, and the program runs none of them before the result of its batch is committed.
//! Only a request that needs no run, such as the opening of a session, is delayed by that, for at most [`RUN_TICKS`].
//! Together, they cost one message to each peer, one sync there, and one call of the state machine.

use crate::pipeline::digest_entries::EntriesEvent;
use crate::pipeline::digest_entries::ahead::Ahead;

/// Commands do not wait if there are this many, or if they have this many bytes: a larger batch
/// saves nothing, and the peers can begin.
const FULL_COMMANDS: usize = 1024;
const FULL_BYTES: usize = 256 * 1024;
/// Commands wait for a run for at most this many ticks, so that a program that hangs hardly delays their timeouts.
const RUN_TICKS: usize = 3;

/// Commands that the first stage has not got yet.
#[derive(Debug, Default)]
pub(super) struct NextBatch {
    pub(super) commands: Vec<EntriesEvent>,
    bytes: usize,
    /// For how many ticks the oldest command has waited.
    ticks: usize,
}

impl NextBatch {
    /// Takes the commands out of `events` while something is `ahead` of them. Returns them, in their order,
    /// when that has ended. A write holds them only until the next tick, so that a disk that hangs delays no timeout.
    pub(super) fn gather(&mut self, events: &mut Vec<EntriesEvent>, ahead: Ahead) {
        if self.must_wait(events, ahead) {
            self.commands.extend(events.extract_if(.., |event| {
                let EntriesEvent::Submit(submission) = event else { return false };
                self.bytes += submission.body.len();
                true
            }));
            if self.commands.len() < FULL_COMMANDS && self.bytes < FULL_BYTES {
                return;
            }
        }
        (self.bytes, self.ticks) = (0, 0);
        events.splice(..0, self.commands.drain(..));
    }

    fn must_wait(&mut self, events: &[EntriesEvent], ahead: Ahead) -> bool {
        let ticks = || events.iter().filter(|it| matches!(it, EntriesEvent::Tick)).count();
        let goes_on = match ahead {
            Ahead::Nothing => false,
            Ahead::Write => {
                ticks() == 0 && !events.iter().any(|it| matches!(it, EntriesEvent::Synced { .. }))
            }
            Ahead::Run => {
                if !self.commands.is_empty() {
                    self.ticks += ticks();
                }
                self.ticks < RUN_TICKS
            }
        };
        goes_on && !events.iter().any(|it| matches!(it, EntriesEvent::Drain))
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;
    use crate::command::Kind;
    use crate::pipeline::digest_entries::Submission;
    use crate::process::tasks::Synced;

    fn command(sequence: u64, bytes: usize) -> EntriesEvent {
        EntriesEvent::Submit(Submission {
            kind: Kind::Apply,
            session: 1,
            sequence,
            acked_below: 0,
            body: vec![0; bytes].into(),
            caller: None,
            timeout_ticks: 1,
            reply: oneshot::channel().0,
        })
    }

    /// Returns what the stage gets: the numbers of commands, and 0 for other events.
    fn gather(batch: &mut NextBatch, mut events: Vec<EntriesEvent>, ahead: Ahead) -> Vec<u64> {
        batch.gather(&mut events, ahead);
        let number = |event| if let EntriesEvent::Submit(it) = event { it.sequence } else { 0 };
        events.into_iter().map(number).collect()
    }

    #[test]
    fn commands_wait_in_order_until_the_write_ends_or_time_passes() {
        for end in [Synced::default().into(), EntriesEvent::Tick, EntriesEvent::Drain] {
            let batch = &mut NextBatch::default();
            assert_eq!(gather(batch, vec![command(1, 1)], Ahead::Nothing), [1]);
            assert_eq!(
                gather(batch, vec![command(2, 1), EntriesEvent::FeedGone], Ahead::Write),
                [0]
            );
            assert_eq!(gather(batch, vec![command(3, 1)], Ahead::Write), [0; 0]);
            assert_eq!(gather(batch, vec![end, command(4, 1)], Ahead::Write), [2, 3, 0, 4]);
        }
    }

    #[test]
    fn commands_wait_for_a_run_until_it_ends_or_some_ticks_pass() {
        let (batch, tick) = (&mut NextBatch::default(), || vec![EntriesEvent::Tick]);
        assert_eq!(gather(batch, vec![command(1, 1)], Ahead::Run), [0; 0]);
        assert_eq!(gather(batch, vec![Synced::default().into(), command(2, 1)], Ahead::Run), [0]);
        assert_eq!(gather(batch, tick(), Ahead::Run), [0]);
        assert_eq!(gather(batch, Vec::new(), Ahead::Nothing), [1, 2]);
        // Ticks in which no command waits do not count.
        assert_eq!(gather(batch, tick(), Ahead::Run), [0]);
        assert_eq!(gather(batch, vec![command(3, 1)], Ahead::Run), [0; 0]);
        for _ in 1..RUN_TICKS {
            assert_eq!(gather(batch, tick(), Ahead::Run), [0]);
        }
        assert_eq!(gather(batch, tick(), Ahead::Run), [3, 0]);
        assert_eq!(gather(batch, vec![EntriesEvent::Drain, command(4, 1)], Ahead::Run), [0, 4]);
    }

    #[test]
    fn full_batch_does_not_wait() {
        let batch = &mut NextBatch::default();
        assert_eq!(gather(batch, vec![command(1, FULL_BYTES - 1)], Ahead::Write), [0; 0]);
        assert_eq!(gather(batch, vec![command(2, 1)], Ahead::Write), [1, 2]);
        let many = (0..FULL_COMMANDS).map(|_| command(3, 0)).collect();
        assert_eq!(gather(batch, many, Ahead::Write).len(), FULL_COMMANDS);
    }
}
