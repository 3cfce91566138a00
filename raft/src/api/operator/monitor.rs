//! The service for health checks and for monitoring. New calls of operators are in `requests`.

use bytes::Bytes;
use protocol::client::NodeStatus;
use protocol::client::decisions::{Decision, What};
use protocol::client::effects::{EffectsAnswer, EffectsRequest, EffectsStatus};
use protocol::client::health::{Comparison, Health, MonitorService, Topic};
use protocol::compat::Worded;
use protocol::level::LevelStatus;
use protocol::machine::versions::{ProgramStatus, Stage};
use protocol::token::Role;
use tarpc::context::Context;

use super::OperatorServer;
use super::overview::{hide_arguments, shown};
use super::readiness::hide_from;
use crate::api::calls::answer_deadline;

const HIDDEN_REASON: &str = "this client may not read the reason";

/// Takes out the errors, which can quote any data, and the names of other clients.
#[allow(
    clippy::wildcard_enum_match_arm,
    reason = "the others have only numbers, names of nodes and fixed texts"
)]
fn hide_quotes(decision: &mut Decision) {
    match &mut decision.what {
        What::Failed { reason } | What::MachineFails { reason } | What::NotReady { reason } => {
            HIDDEN_REASON.clone_into(reason);
        }
        What::Operation { client, .. } => "a client".clone_into(client),
        _ => {}
    }
}

impl MonitorService for OperatorServer {
    async fn health(self, _: Context) -> Health {
        match self.readiness().await {
            Some(readiness) => readiness.health,
            None => {
                Health { failure: Some("this node is stopping".to_owned()), ..Health::default() }
            }
        }
    }

    async fn node_status(self, _: Context) -> NodeStatus {
        self.status().await
    }

    async fn level(self, _: Context) -> LevelStatus {
        self.server.condition().await.unwrap_or_default().level
    }

    async fn program(self, _: Context) -> ProgramStatus {
        let mut program = self.server.condition().await.unwrap_or_default().program;
        // It can quote the command of another client.
        if let (Stage::Refused(reason), false) = (&mut program.stage, self.server.may_see_quotes())
        {
            HIDDEN_REASON.clone_into(reason);
        }
        program
    }

    async fn compare(self, context: Context) -> Worded<Comparison> {
        self.check_call(Role::Write, "a comparison of all data")?;
        Ok(self.compare_until(answer_deadline(context)).await?)
    }

    async fn effects_status(self, _: Context) -> Option<EffectsStatus> {
        let mut effects = self.server.condition().await?.effects?;
        if !self.server.may_see_quotes() {
            hide_from(&mut effects.warnings, 0);
        }
        Some(effects)
    }

    async fn effects(self, context: Context, request: EffectsRequest) -> Worded<EffectsAnswer> {
        let needed = if request == EffectsRequest::List { Role::Read } else { Role::Admin };
        self.check_call(needed, "the effects")?;
        if needed == Role::Admin {
            self.note_operation(format!("effects: {request:?}")).await;
        }
        let mut answer = self.operate_effects(answer_deadline(context), request).await?;
        if self.server.secrecy().hides_arguments() {
            hide_arguments(&mut answer);
        }
        Ok(answer)
    }

    async fn report(self, _: Context, topic: Topic) -> Bytes {
        let reports = &self.shared.reports;
        let json = match topic {
            Topic::Cluster => return Box::pin(self.overview_of_all()).await.unwrap_or_default(),
            Topic::Node => {
                let own = Box::pin(self.own_overview()).await;
                own.map(|it| serde_json::to_vec(&shown(&self.server, it)))
            }
            Topic::Decisions => {
                let mut all = reports.decisions.all();
                if self.server.check_unlimited("").is_err() {
                    all.iter_mut().for_each(hide_quotes);
                }
                Some(serde_json::to_vec(&all))
            }
            Topic::Backups => Some(serde_json::to_vec(&*reports.backups.borrow())),
        };
        json.and_then(Result::ok).unwrap_or_default().into()
    }

    async fn read_snapshot(self, _: Context, index: u64, offset: u64) -> Worded<Bytes> {
        self.check_call(Role::Admin, "a snapshot")?;
        let piece = self.read_piece(index, offset).await?;
        if offset == 0 {
            self.note_operation(format!("the snapshot up to entry {index}, to download it")).await;
        }
        Ok(piece)
    }
}
