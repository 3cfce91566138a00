//! Events of a replica.

use std::collections::BTreeSet;

use tokio::sync::broadcast::{self, error::RecvError};

/// Maximum number of notices that wait for a slow receiver. Older ones are dropped.
pub(crate) const MAX_WAITING: usize = 256;

/// An event of a replica. It can arrive late: a new leader may already have been elected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// This replica became the leader.
    BecameLeader {
        /// Its term.
        term: u64,
    },
    /// This replica is no longer the leader.
    LostLeadership {
        /// The new term.
        term: u64,
    },
    /// The members of the cluster changed.
    MembershipChanged {
        /// Log index of the configuration.
        index: u64,
        /// Node ids of the voters.
        voters: BTreeSet<u64>,
        /// Node ids of the learners.
        learners: BTreeSet<u64>,
    },
    /// The replica started to take a snapshot of the state machine.
    SnapshotStarted {
        /// Index of the last entry in the snapshot.
        index: u64,
    },
    /// The replica restored the state machine from a snapshot.
    SnapshotRestored {
        /// Index of the last entry in the snapshot.
        index: u64,
    },
    /// The receiver was too slow, and older notices were dropped.
    Missed {
        /// Number of dropped notices.
        count: u64,
    },
}

/// A stream of [`Notice`]s.
#[derive(Debug)]
pub struct Notices(broadcast::Receiver<Notice>);

impl Notices {
    pub(crate) fn new(notices: broadcast::Receiver<Notice>) -> Self {
        Self(notices)
    }

    /// Waits for the next notice. Returns `None` when the replica has stopped.
    pub async fn next(&mut self) -> Option<Notice> {
        match self.0.recv().await {
            Ok(notice) => Some(notice),
            Err(RecvError::Lagged(count)) => Some(Notice::Missed { count }),
            Err(RecvError::Closed) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn sluggish_receiver_learns_how_many_notices_it_missed() {
        let (sender, receiver) = broadcast::channel(2);
        let mut notices = Notices::new(receiver);
        for term in 1..=3 {
            sender.send(Notice::BecameLeader { term }).unwrap();
        }
        drop(sender);
        assert_eq!(notices.next().await, Some(Notice::Missed { count: 1 }));
        assert_eq!(notices.next().await, Some(Notice::BecameLeader { term: 2 }));
        assert_eq!(notices.next().await, Some(Notice::BecameLeader { term: 3 }));
        assert_eq!(notices.next().await, None);
    }
}
