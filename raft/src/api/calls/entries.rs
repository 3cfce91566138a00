//! Writes entries that are no commands of clients, such as an event or a quarantine. They are not
//! forwarded, so this node must lead.

use std::time::Instant;

use bytes::Bytes;
use protocol::client::SubmitError;
use protocol::client::operation::OperationError;

use super::ClientServer;
use super::requests::without_session;
use crate::command::Kind;
use crate::consensus::{Index, NodeId};
use crate::peer::leaving::unknown;
use crate::pipeline::StageError;

impl ClientServer {
    /// Writes an entry that is no command of a client, and returns when that entry is committed.
    pub(crate) async fn write_entry(
        &self,
        due: Instant,
        kind: Kind,
        command: Bytes,
    ) -> Result<Index, OperationError> {
        Ok(self.apply_entry(due, kind, command).await?.0)
    }

    /// Like [`Self::write_entry`]. Only the event of a program with tables has a result.
    pub(crate) async fn apply_entry(
        &self,
        due: Instant,
        kind: Kind,
        command: Bytes,
    ) -> Result<(Index, protocol::client::Outcome), OperationError> {
        match self.submit_locally(due, kind, without_session(command)).await {
            Ok(applied) => Ok(applied),
            Err(StageError::NotLeader { leader }) => Err(self.not_leader(leader)),
            Err(StageError::NotReady | StageError::Final(SubmitError::Busy)) => {
                Err(OperationError::Busy)
            }
            Err(StageError::Final(error)) => Err(unknown(&error.to_string())),
        }
    }

    pub(crate) fn not_leader(&self, leader: Option<NodeId>) -> OperationError {
        OperationError::NotLeader { hint: self.hint(leader) }
    }
}
