//! Writes entries that are no commands of clients, such as an event or a quarantine. They are not
//! forwarded, so this node must lead.

use std::time::Instant;

use bytes::Bytes;
use protocol::client::operation::OperationError;
use protocol::client::{Outcome, SubmitError};
use protocol::tables::edits::Edited;
use protocol::tables::rejection::Rejection;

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
    ) -> Result<(Index, Outcome), OperationError> {
        match self.submit_locally(due, kind, without_session(command)).await {
            Ok(applied) => Ok(applied),
            Err(StageError::NotLeader { leader }) => Err(self.not_leader(leader)),
            Err(StageError::NotReady | StageError::Final(SubmitError::Busy)) => {
                Err(OperationError::Busy)
            }
            Err(StageError::Final(
                SubmitError::Refused { reason } | SubmitError::Declined { reason, .. },
            )) if kind == Kind::Event => Err(OperationError::Refused { reason }),
            Err(StageError::Final(error)) => Err(unknown(&error.to_string())),
        }
    }

    pub(crate) fn not_leader(&self, leader: Option<NodeId>) -> OperationError {
        OperationError::NotLeader { hint: self.hint(leader) }
    }
}

/// Writes an edit, and waits for its result.
pub(crate) async fn write_edit(server: &ClientServer, due: Instant, edit: Bytes) -> Edited {
    let (index, outcome) = match server
        .submit_locally(due, Kind::Event, without_session(edit))
        .await
    {
        Ok(applied) => applied,
        Err(StageError::Final(
            SubmitError::Refused { reason } | SubmitError::Declined { reason, .. },
        )) => return Edited::Refused(reason),
        Err(StageError::Final(error)) => return Edited::Undecided(error.to_string()),
        Err(StageError::NotLeader { leader }) => {
            return Edited::Undecided(server.not_leader(leader).to_string());
        }
        Err(StageError::NotReady) => return Edited::Undecided(OperationError::Busy.to_string()),
    };
    let not_known = || Edited::Undecided(format!("the result of entry {index} is not known"));
    match (outcome, server.core_status().await) {
        (Outcome::Done(result), Some(status))
            if let Ok(result) = serde_json::from_slice(&result) =>
        {
            Edited::Done { result, entry: index.0, committed: status.commit_index.0 }
        }
        (Outcome::Refused(stored), _) => match Rejection::decode(&stored) {
            Some(Rejection::Refused(refusal)) => Edited::Refused(refusal.detail),
            Some(paused @ Rejection::Paused(_)) => Edited::Refused(paused.to_string()),
            Some(Rejection::Failed(_) | Rejection::NoRoom(_)) | None => not_known(),
        },
        _ => not_known(),
    }
}
