//! Collects the commands that arrive while the leader writes its log.
//!
//! They must wait for the next write anyway, and no caller is answered before that. Together, they
//! cost one message to each peer, one sync there, and one call of the state machine.

use crate::pipeline::digest_entries::{EntriesEvent, ExtraEvent};

/// Commands do not wait if there are this many, or if they have this many bytes: a larger batch
/// saves nothing, and the peers can begin.
const FULL_COMMANDS: usize = 1024;
const FULL_BYTES: usize = 256 * 1024;

/// Commands that the first stage has not got yet.
#[derive(Debug, Default)]
pub(super) struct NextBatch {
    commands: Vec<EntriesEvent>,
    signed: Vec<ExtraEvent>,
    bytes: usize,
}

impl NextBatch {
    /// Takes the commands out of `events` and `extras` while the log `is_writing`. Returns them, in their order,
    /// with the end of the write or the next tick. So a disk that hangs delays no timeout.
    pub(super) fn gather(
        &mut self,
        events: &mut Vec<EntriesEvent>,
        extras: &mut Vec<ExtraEvent>,
        is_writing: bool,
    ) {
        let ends_wait = |event: &EntriesEvent| {
            matches!(event, EntriesEvent::Synced { .. } | EntriesEvent::Tick | EntriesEvent::Drain)
        };
        if is_writing && !events.iter().any(ends_wait) {
            self.commands.extend(events.extract_if(.., |event| {
                let EntriesEvent::Submit(submission) = event else { return false };
                self.bytes += submission.body.len();
                true
            }));
            self.signed.extend(extras.extract_if(.., |event| {
                let ExtraEvent::Signed(entry) = event else { return false };
                self.bytes += entry.bytes();
                true
            }));
            if self.commands.len() + self.signed.len() < FULL_COMMANDS && self.bytes < FULL_BYTES {
                return;
            }
        }
        self.bytes = 0;
        events.splice(..0, self.commands.drain(..));
        extras.splice(..0, self.signed.drain(..));
    }

    pub(super) fn into_events(self) -> (Vec<EntriesEvent>, Vec<ExtraEvent>) {
        (self.commands, self.signed)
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
            timeout_ticks: 1,
            reply: oneshot::channel().0,
        })
    }

    /// Returns what the stage gets: the numbers of commands, and 0 for other events.
    fn gather(batch: &mut NextBatch, mut events: Vec<EntriesEvent>, is_writing: bool) -> Vec<u64> {
        batch.gather(&mut events, &mut Vec::new(), is_writing);
        let number = |event| if let EntriesEvent::Submit(it) = event { it.sequence } else { 0 };
        events.into_iter().map(number).collect()
    }

    #[test]
    fn commands_wait_in_order_until_the_write_ends_or_time_passes() {
        for end in [Synced::default().into(), EntriesEvent::Tick, EntriesEvent::Drain] {
            let batch = &mut NextBatch::default();
            assert_eq!(gather(batch, vec![command(1, 1)], false), [1]);
            assert_eq!(gather(batch, vec![command(2, 1), EntriesEvent::FeedGone], true), [0]);
            assert_eq!(gather(batch, vec![command(3, 1)], true), [0; 0]);
            assert_eq!(gather(batch, vec![end, command(4, 1)], true), [2, 3, 0, 4]);
        }
    }

    #[test]
    fn full_batch_does_not_wait() {
        let batch = &mut NextBatch::default();
        assert_eq!(gather(batch, vec![command(1, FULL_BYTES - 1)], true), [0; 0]);
        assert_eq!(gather(batch, vec![command(2, 1)], true), [1, 2]);
        let many = (0..FULL_COMMANDS).map(|_| command(3, 0)).collect();
        assert_eq!(gather(batch, many, true).len(), FULL_COMMANDS);
    }
}
