//! The service of clients. It passes each call to the room that answers it, and answers only
//! the calls about the cluster key and the log filter itself.

use std::time::Instant;

use protocol::client::introduction::Introduction;
use protocol::client::operation::{Operate, OperationError, OperationOutcome};
use protocol::client::{
    Answer, ChangeSession, ClientService, CommittedEntry, JoinResponse, LogFilter, MemberStatus,
    NodeStatus, OpenSession, Query, QueryError, SessionOpened, Submit, SubmitError, Submitted,
    Watch, WatchError, WatchResponse,
};
use protocol::compat::Worded;
use protocol::keys::{ClusterKeys, KeyError, SOURCE_VARIABLE};
use protocol::member::MAX_SEEDS;
use protocol::settings::log;
use protocol::token::{Denied, Role};
use tarpc::context::Context;

use crate::api::calls::ClientServer;
use crate::api::operator::{CallError, OperatorServer};
use crate::consensus::Index;
use crate::session::{granted_ttl_ms, session_id};

impl ClientService for ClientServer {
    async fn open_session(
        self,
        context: Context,
        request: OpenSession,
    ) -> Result<SessionOpened, SubmitError> {
        self.refuse_monitor()?;
        self.role.require(Role::Write)?;
        self.check_client()?;
        let nonce = rand::random_range(1..=u64::MAX);
        let ttl_ms = granted_ttl_ms(request.ttl_ms);
        let request = OpenSession { ttl_ms, ..request };
        let index = self.open_session_until(self.due(context), nonce, request).await?.index;
        Ok(SessionOpened { session: session_id(nonce, Index(index)), ttl_ms })
    }

    async fn submit(self, context: Context, request: Submit) -> Result<Submitted, SubmitError> {
        self.answer_submit(Instant::now(), context.deadline, request).await
    }

    async fn query(self, context: Context, request: Query) -> Result<Answer, QueryError> {
        self.answer_query(context.deadline, request).await
    }

    async fn status(self, _: Context) -> NodeStatus {
        OperatorServer::new(self).status().await
    }

    async fn members(self, _: Context) -> Vec<MemberStatus> {
        OperatorServer::new(self).members().await
    }

    async fn operate(
        self,
        context: Context,
        request: Operate,
    ) -> Result<OperationOutcome, OperationError> {
        OperatorServer::new(self).operate(context, request).await
    }

    async fn change_session(
        self,
        context: Context,
        request: ChangeSession,
    ) -> Result<(), SubmitError> {
        self.role.require(Role::Write)?;
        self.check_client()?;
        self.change_session_until(self.due(context), request).await.map(drop)
    }

    async fn watch(self, context: Context, request: Watch) -> Result<WatchResponse, WatchError> {
        let mut watched = self.watch_until(self.due(context), request.from).await?;
        for CommittedEntry { command, .. } in &mut watched.entries {
            let held = self.backlog.hold(std::mem::take(command));
            *command = held.ok_or_else(|| WatchError::Unavailable {
                reason: "too many answers wait to be read".to_owned(),
            })?;
        }
        Ok(watched)
    }

    async fn log_filter(self, _: Context, filter: Option<String>) -> Worded<LogFilter> {
        self.refuse_monitor().map_err(|barred| barred.to_string())?;
        let needed = if filter.is_some() { Role::Admin } else { Role::Read };
        self.check_operator(needed).map_err(|denied| denied.to_string())?;
        // The filter belongs to this node, and is not replicated.
        let node = self.shared.node.name.clone();
        let Some(wanted) = filter else { return Ok(LogFilter { node, filter: log::filter()? }) };
        let filter = log::set_filter(&wanted)?;
        let what = format!("the log filter {filter} on {node}");
        OperatorServer::new(self.clone()).note_operation(what).await;
        tracing::info!(filter, "log filter set by a client");
        Ok(LogFilter { node, filter })
    }

    async fn join(self, _: Context) -> Result<JoinResponse, Denied> {
        self.check_key_holder().await?;
        OperatorServer::new(self.clone()).note_operation("the cluster key, to join").await;
        tracing::info!(client = self.who(), "a new node got the cluster key");
        let view = self.shared.gossip_view.borrow();
        let alive = view.members.iter().filter(|member| member.is_alive());
        let seeds = alive.map(|member| member.gossip_address.clone());
        let seeds = seeds.filter(|address| !address.is_empty()).take(MAX_SEEDS).collect();
        Ok(JoinResponse { keys: self.shared.node.keys().to_text(), seeds })
    }

    async fn set_keys(self, _: Context, keys: String) -> Worded<()> {
        self.check_key_holder().await.map_err(|denied| denied.to_string())?;
        let keys: ClusterKeys = keys.parse().map_err(|error: KeyError| error.to_string())?;
        if let Some(source) = std::env::var_os(SOURCE_VARIABLE) {
            return Err(CallError::KeySource(source.into()).into());
        }
        let what = format!("other cluster keys on {}", self.shared.node.name);
        OperatorServer::new(self.clone()).note_operation(what).await;
        self.shared.key_file.write(&keys).map_err(|error| error.to_string())?;
        tracing::info!(client = self.who(), "cluster key replaced");
        self.shared.node.set_keys(&keys);
        Ok(())
    }

    async fn introduce(self, _: Context, caller: String) -> Result<Introduction, Denied> {
        self.check_key_holder().await?;
        let has_left = self.shared.leaving.has_left();
        Ok(self.shared.introductions.answer(&self.shared.node, has_left, caller))
    }
}
