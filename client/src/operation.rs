//! Operations on nodes: leadership transfer, removal, snapshots, quarantine.

use std::time::Duration;

use protocol::client::LeaderHint;
use protocol::client::operation::{Operate, Operation, OperationError, OperationOutcome};
use tokio::time::Instant;

use crate::client::Client;
use crate::error::{Error, Refusal};
use crate::link::NodeClient;
use crate::quarantine;
use crate::retry::AttemptMode;
use crate::retry_rules::FailedRequest;

/// Default time limit of [`Client::leave`]. A node with default settings needs less.
pub const DEFAULT_LEAVE_TIMEOUT: Duration = Duration::from_secs(20);

/// Default time limit of [`Client::snapshot`], which includes waiting for other nodes.
pub const DEFAULT_SNAPSHOT_TIMEOUT: Duration = Duration::from_mins(10);

/// A snapshot that is durable on its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotTaken {
    /// Index of the last entry in the snapshot.
    pub index: u64,
    /// Size of the file.
    pub bytes: u64,
}

impl Client {
    /// Transfers leadership to a voter; `None` selects the most up-to-date one. Returns the new
    /// leader.
    ///
    /// # Errors
    /// Refused: the leader did not change, or another node became the leader; the error says which.
    /// [`Error::Undecided`]: leadership may have moved.
    pub async fn transfer(&self, node: Option<u64>) -> Result<LeaderHint, Error> {
        self.lead(Operation::Transfer { node: node.unwrap_or_default() }).await
    }

    /// Makes a node the leader: by a leadership transfer, or by an election if there is no leader.
    ///
    /// # Errors
    /// See [`transfer`](Client::transfer).
    pub async fn campaign(&self, node: u64) -> Result<LeaderHint, Error> {
        self.lead(Operation::Campaign { node }).await
    }

    /// Removes a node from the cluster and stops its raft process.
    ///
    /// The client looks for the node until the timeout of the options. The node tries to leave
    /// until `limit` (see [`DEFAULT_LEAVE_TIMEOUT`]), and then stops trying.
    ///
    /// # Errors
    /// Refused: the node stays a member. [`Error::Undecided`]: it may still be removed.
    pub async fn leave(&self, node: u64, limit: Duration) -> Result<(), Error> {
        let outcome = self.operate(Operation::Leave { node }, limit).await?;
        let OperationOutcome::Left { .. } = outcome else { return Err(misunderstood(&outcome)) };
        Ok(())
    }

    /// Takes a snapshot on a node and compacts its log. Only one node of a cluster takes a snapshot
    /// at a time.
    ///
    /// The client looks for the node until the timeout of the options, and waits for the snapshot
    /// until `limit` (see [`DEFAULT_SNAPSHOT_TIMEOUT`]).
    ///
    /// # Errors
    /// Refused: the previous snapshot stays. [`Error::Undecided`]: the snapshot may still be taken.
    pub async fn snapshot(&self, node: u64, limit: Duration) -> Result<SnapshotTaken, Error> {
        let outcome = self.operate(Operation::Snapshot { node }, limit).await?;
        let OperationOutcome::Snapshot { index, bytes, .. } = outcome else {
            return Err(misunderstood(&outcome));
        };
        Ok(SnapshotTaken { index, bytes })
    }

    /// Makes the state machines of all nodes skip the entry at `index`, because it breaks them.
    /// Returns the index of the log entry that records this.
    ///
    /// First asks all members whether they have applied the entry.
    ///
    /// # Errors
    /// Refused: a member has applied the entry, or does not answer. [`Error::Undecided`]: the entry
    /// may be skipped.
    pub async fn quarantine(&self, index: u64) -> Result<u64, Error> {
        let statuses = self.ask_all().await;
        let nodes: Vec<_> = statuses.into_iter().filter_map(|(_, status)| status.ok()).collect();
        if let Err(objection) = quarantine::check(&nodes, index) {
            let refused = OperationError::NotQuarantined { index, reason: objection.to_string() };
            return Err(Refusal::Operation(refused).into());
        }
        let limit = self.options().timeout;
        let outcome = self.operate(Operation::Quarantine { index }, limit).await?;
        let OperationOutcome::Quarantined { quarantined_at, .. } = outcome else {
            return Err(misunderstood(&outcome));
        };
        Ok(quarantined_at)
    }

    async fn lead(&self, operation: Operation) -> Result<LeaderHint, Error> {
        let outcome = self.operate(operation, self.options().timeout).await?;
        let OperationOutcome::Leads(leader) = outcome else { return Err(misunderstood(&outcome)) };
        Ok(leader)
    }

    async fn operate(
        &self,
        operation: Operation,
        limit: Duration,
    ) -> Result<OperationOutcome, Error> {
        let request = Operate { operation, forward: self.options().forward };
        let ask =
            |client: NodeClient, context| async move { client.operate(context, request).await };
        let now = Instant::now();
        let deadline = now + self.options().timeout.min(limit);
        let outcome = self.retrier.run(deadline, AttemptMode::Sequential(now + limit), ask).await;
        outcome.map_err(FailedRequest::into_operation_error)
    }
}

fn misunderstood(answer: &OperationOutcome) -> Error {
    Error::UnexpectedAnswer { what: format!("{answer:?}") }
}
