//! Delays messages until the votes and entries that they confirm are durable.

use std::collections::VecDeque;

use crate::consensus::{BatchNo, Envelope};

/// Messages that wait for a batch to become durable. The limit of appends in flight per peer also
/// limits this queue.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    held: VecDeque<(BatchNo, Envelope)>,
    /// Newest batch given to the log.
    handed: BatchNo,
    /// Newest durable batch.
    durable: BatchNo,
}

impl Outbox {
    /// Records a batch that was given to the log.
    pub(super) fn handed(&mut self, batch: BatchNo) {
        debug_assert_eq!(batch.0, self.handed.0 + 1, "batches have no gaps");
        self.handed = batch;
    }

    pub(super) fn is_all_durable(&self) -> bool {
        self.durable == self.handed
    }

    /// Holds messages until all batches so far are durable. Returns them if that is already true.
    #[must_use]
    pub(super) fn hold(&mut self, messages: Vec<Envelope>) -> Vec<Envelope> {
        if self.durable == self.handed {
            return messages;
        }
        let batch = self.handed;
        self.held.extend(messages.into_iter().map(|message| (batch, message)));
        Vec::new()
    }

    /// Records that the batches up to `batch` are durable. Returns the messages that can leave.
    #[must_use]
    pub(super) fn synced(&mut self, batch: BatchNo) -> Vec<Envelope> {
        self.durable = batch;
        let free = self.held.partition_point(|(needed, _)| *needed <= batch);
        self.held.drain(..free).map(|(_, message)| message).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::{Message, NodeId, Term, Token};

    fn message(token: u64) -> Vec<Envelope> {
        let (from, to, term) = (NodeId(1), NodeId(2), Term(1));
        vec![Envelope { from, to, term, token: Token(token), body: Message::TimeoutNow }]
    }

    #[test]
    fn messages_wait_until_their_batch_is_durable() {
        let mut outbox = Outbox::default();
        assert_eq!(outbox.hold(message(1)), message(1), "all batches are durable");
        outbox.handed(BatchNo(1));
        assert_eq!(outbox.hold(message(2)), []);
        outbox.handed(BatchNo(2));
        assert_eq!(outbox.hold(message(3)), []);
        assert_eq!(outbox.synced(BatchNo(1)), message(2));
        assert_eq!(outbox.synced(BatchNo(2)), message(3));
        assert_eq!(outbox.hold(message(4)), message(4));
    }
}
