//! The calls about the [fence, the commits and the refused versions](protocol::tables::lineage).

use std::sync::Arc;
use std::time::Instant;

use protocol::client::operation::OperationError;
use protocol::machine::decisions::{Decision, MAX_REASON_BYTES, Outcome};
use protocol::machine::versions::Version;
use protocol::tables::lineage::{Change, Commit, FenceStatus, GAP, Lineage, Succession, safe};
use tokio::time::timeout_at;

use super::OperatorServer;
use super::error::{CallError, Unbraked};
use crate::api::calls::ClientServer;
use crate::api::handles::Handles;
use crate::command::Tagged;
use crate::pipeline::ask;
use crate::pipeline::digest_entries::EntriesEvent;

pub(super) async fn known(node: &Handles) -> Result<Arc<Lineage>, CallError> {
    ask(&node.inbox, EntriesEvent::Lineage).await.ok_or(CallError::Stopping)
}

pub(super) async fn fence_status(node: &Handles) -> Result<Box<FenceStatus>, CallError> {
    let mut status =
        ask(&node.inbox, EntriesEvent::FenceStatus).await.ok_or(CallError::Stopping)?;
    status.needs_reversal = !node.reports.reversals.is_closed();
    Ok(status)
}

pub(super) async fn note_reversal(node: &Handles) -> Result<Box<FenceStatus>, CallError> {
    node.reports.reversals.send_replace(());
    fence_status(node).await
}

/// The leader itself writes the entry, so that it tries until that works.
pub(super) async fn note_look(
    node: &Handles,
    began_ms: Option<u64>,
    note: Option<Succession>,
) -> Result<Box<FenceStatus>, CallError> {
    let cluster = format!("{:032x}", node.node.cluster().ok_or(CallError::NoCluster)?);
    if note.as_ref().is_some_and(|note| note.cluster != cluster) {
        return Err(CallError::Refused("the note is for another cluster".to_owned()));
    }

    let note = note.map(|it| Box::new(Succession { id: safe(&it.id), user: safe(&it.user), ..it }));
    let sent = node.inbox.send(EntriesEvent::Looked { began_ms, note }).await;
    sent.map_err(|_closed| CallError::Stopping)?;
    fence_status(node).await
}

/// A call that writes an entry.
#[derive(Clone, Copy)]
pub(super) struct Writing<'a> {
    pub(super) server: &'a ClientServer,
    pub(super) due: Instant,
}

impl Writing<'_> {
    /// Returns whether this note has stopped the cluster.
    pub(super) async fn overrule(self, note: &str, user: &str) -> Result<bool, CallError> {
        let server = self.server;
        let status = fence_status(&server.shared).await?;
        match &status.lineage.fence {
            None if note == GAP => self.overrule_gap(user).await,
            None => Ok(false),
            Some(fence) if fence.id == note => {
                if status.has_archiver {
                    self.await_reversal().await?;
                }
                let change = Change::Overrule { note: fence.id.clone(), user: safe(user) };
                tracing::warn!(client = server.who(), "{change}");
                self.write(change).await.map(|()| true)
            }
            Some(fence) => Err(CallError::Refused(format!(
                "another note stops this cluster. {}",
                fence.reason()
            ))),
        }
    }

    /// The bucket must know of an overrule before the log does. Otherwise a later restore would trust a fence that has ended.
    async fn await_reversal(self) -> Result<(), CallError> {
        self.check_leads()?;
        let mut reversals = self.server.shared.reports.reversals.subscribe();
        let reversed = timeout_at(self.due.into(), reversals.changed()).await;
        reversed.map(drop).map_err(|_elapsed| Unbraked::NoReversal.into())
    }

    fn check_leads(self) -> Result<(), CallError> {
        let leader = *self.server.shared.leader.borrow();
        let leads = leader == Some(self.server.shared.node.id);
        if leads { Ok(()) } else { Err(self.server.not_leader(leader).into()) }
    }

    async fn overrule_gap(self, user: &str) -> Result<bool, CallError> {
        let server = self.server;
        self.check_leads()?;

        let answer = ask(&server.shared.inbox, EntriesEvent::OverruleGap).await;
        let has_waited = answer.ok_or(CallError::Stopping)?;
        if has_waited {
            let what = format!("effects without a look at the bucket, as {}", safe(user));
            tracing::warn!(client = server.who(), "an admin asks for {what}");
            OperatorServer::new(server.clone()).note(Tagged::Operation(what)).await;
        }
        Ok(has_waited)
    }

    pub(super) async fn note_commit(
        self,
        version: Version,
        commit: &Commit,
    ) -> Result<(), CallError> {
        let commit = Commit { id: safe(&commit.id), author: safe(&commit.author), ..*commit };
        if known(&self.server.shared).await?.commit_of(version) == Some(&commit) {
            return Ok(());
        }
        self.write(Change::Commit(version, commit)).await
    }

    pub(super) async fn decide(self, mut decision: Decision) -> Result<(), CallError> {
        if let Outcome::Refused { reason, .. } = &mut decision.outcome {
            *reason = reason[..reason.floor_char_boundary(MAX_REASON_BYTES)]
                .replace(char::is_control, " ");
        }
        tracing::warn!(client = self.server.who(), "{decision}");
        self.write(Change::Decision(decision)).await
    }

    async fn write(self, change: Change) -> Result<(), CallError> {
        let Self { server, due } = self;
        let operator = OperatorServer::new(server.clone());
        let written = Box::pin(operator.record(due, Tagged::Lineage(change))).await;
        written.map_err(|error| OperationError::Unknown { reason: error.to_string() })?;
        Ok(())
    }
}
