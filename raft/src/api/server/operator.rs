//! Answers the [calls of the command line](protocol::client::operator).

use std::time::Instant;

use protocol::client::operation::{Operation, OperationOutcome};
use protocol::client::operator::{Described, OperatorService, Plea, Request};
use protocol::client::{MAX_COMMAND_BYTES, Outcome};
use protocol::compat::Worded;
use protocol::machine::agenda::Event;
use protocol::machine::tables::Refusal;
use protocol::token::Role;
use serde_json::{Value, json};
use tarpc::context::Context;

use super::audit;
use super::client_service::{ClientServer, answer_deadline};
use super::error::CallError;
use crate::command::{Command, Kind, Tagged};
use crate::consensus::{Entry, Membership, NodeId, Payload};
use crate::pipeline::ask;
use crate::pipeline::digest_commits::CommitsStatus;
use crate::pipeline::digest_entries::ExtraEvent;

const UNKNOWN: &str = "the node has an older release, which does not know this call. Upgrade it";

impl OperatorService for ClientServer {
    async fn call(self, context: Context, request: String) -> Worded<String> {
        let request =
            serde_json::from_str(&request).map_err(|error| format!("{UNKNOWN} ({error})"))?;
        let only_reads = matches!(request, Request::Describe { .. } | Request::Timers { .. });
        let needed = if only_reads { Role::Read } else { Role::Admin };
        self.role.require(needed).map_err(|denied| denied.to_string())?;
        Ok(Box::pin(self.execute(answer_deadline(context), request)).await?.to_string())
    }
}

impl ClientServer {
    async fn execute(&self, due: Instant, request: Request) -> Result<Value, CallError> {
        Ok(match request {
            Request::Describe { from } => json!(self.describe(due, from).await?),
            Request::Remove { node } => {
                let operation = Operation::Leave { node };
                audit::request(&self.shared, &self.client, operation);
                let outcome = self.remove_silent(due, NodeId(node), true).await;
                let outcome = outcome.map(|()| OperationOutcome::Left { node });
                audit::operation(&self.shared.node, &self.client, operation, &outcome);
                outcome.map(|_| Value::Null)?
            }
            Request::NoteBackup { schedule, note } => {
                json!(self.remember_backup(&schedule, note).await?)
            }
            Request::ForgetBackups { schedule } => json!(self.forget_backups(&schedule).await?),
            Request::StaleSnapshot => json!(self.stale_snapshot(due).await?),
            Request::Plea { node, plea } => json!(self.hear_plea(due, NodeId(node), plea).await?),
            Request::Recompute { unchecked } => {
                let event =
                    if unchecked { ExtraEvent::RecomputeUnchecked } else { ExtraEvent::Recompute };
                let orders = self.shared.leaving.orders().ok_or(CallError::Stopping)?;
                let waited = ask(orders, event).await.ok_or(CallError::Stopping)?;
                if waited {
                    tracing::warn!(client = %self.client, "an operator accepts the results of the replay");
                }
                json!(waited)
            }
            Request::Timers { selection, after } => {
                json!(self.list_timers(due, selection, after).await?)
            }
            Request::RetryWork { ids } => json!(self.write_work(due, &ids, Event::retry).await?),
            Request::DropWork { ids } => json!(self.write_work(due, &ids, Event::drop).await?),
            Request::WriteSql { statement } => self.write_sql(due, statement).await?,
            _ => return Err(CallError::Refused(UNKNOWN.to_owned())),
        })
    }

    async fn hear_plea(&self, due: Instant, node: NodeId, plea: Plea) -> Result<(), CallError> {
        let newest = self.shared.receiver.local_snapshots().store().newest();
        if let Plea::Snapshot { from } = plea
            && newest.is_none_or(|newest| newest.meta.last.index.0 < from)
        {
            let is_ready = |now: &CommitsStatus| now.is_attached() && now.applied.0 >= from;
            if !is_ready(&self.shared.commits.borrow()) {
                return Ok(());
            }
            self.snapshot_now(due).await?;
        }
        let orders = self.shared.leaving.orders().ok_or(CallError::Stopping)?;
        orders.send(ExtraEvent::Plea(node, plea)).await.map_err(|_closed| CallError::Stopping)
    }

    async fn write_sql(&self, due: Instant, statement: String) -> Result<Value, CallError> {
        let refuse = |reason: &str| Err(CallError::Refused(reason.to_owned()));
        if !self.shared.machine.borrow().can.has_tables {
            return refuse("only a program with tables can be changed with SQL");
        }
        let mut event = Event::default();
        event.sql = Some(statement);
        let event = event.encode();
        if event.len() > MAX_COMMAND_BYTES {
            return refuse("the statement has more than 1 MiB");
        }
        let (index, outcome) = self.apply_entry(due, Kind::Event, event).await?;
        tracing::warn!(client = %self.client, index = index.0, "an operator has written with SQL");
        match outcome {
            Outcome::Done(rows) if let Ok(rows) = serde_json::from_slice(&rows) => Ok(rows),
            Outcome::Refused(reason) if let Some(it) = Refusal::parse(&reason) => {
                refuse(&it.detail)
            }
            Outcome::Done(_) | Outcome::Refused(_) | Outcome::AlreadyApplied => {
                Err(CallError::Refused(format!(
                    "the statement is entry {index}, but its result is not known. Read the tables before you repeat it"
                )))
            }
        }
    }

    async fn describe(&self, due: Instant, from: u64) -> Result<Described, CallError> {
        let entries = self.committed_from(due, from).await?;
        let mut described = Described::default();
        described.next = entries.last().map_or(from, |entry| entry.id.index.next().0);
        described.entries.extend(entries.iter().filter_map(|it| Some((it.id.index.0, words(it)?))));
        Ok(described)
    }
}

/// `None` for the command of a client.
fn words(entry: &Entry) -> Option<String> {
    let command = match &entry.payload {
        Payload::Noop => return Some("a new leader begins".to_owned()),
        Payload::Membership(membership) => return Some(members(membership)),
        Payload::Command(payload) => match Command::decode(payload) {
            Some(command) => command,
            None => return Tagged::decode(payload).map(|it| it.to_string()),
        },
    };
    Some(match command.kind {
        Kind::Apply => return None,
        Kind::OpenSession => "a session is opened".to_owned(),
        Kind::RenewSession => "the session is renewed".to_owned(),
        Kind::CloseSession => "the session is closed".to_owned(),
        Kind::Quarantine => format!("entry {} is skipped", command.quarantined()),
        Kind::Machine if command.is_comparison() => "the copies are compared".to_owned(),
        Kind::Machine => format!("the state machine is {}", String::from_utf8_lossy(&command.body)),
        Kind::SetTime => "the cluster's time is set back".to_owned(),
        Kind::Level => format!("the level rises to {}", command.level()),
        Kind::Switch => match command.switch() {
            (version, None) => format!("version {version} of the program begins"),
            (version, Some(from)) => {
                format!("version {version} of the program begins at entry {from}")
            }
        },
        Kind::Event => match serde_json::from_slice(&command.body).ok()? {
            Event { effect: Some(id), error: Some(error), .. } => {
                format!("the effect {id} is given up: {error}")
            }
            Event { effect: Some(id), result: Some(result), .. } if !result.is_empty() => {
                format!("the effect {id} is done: {result}")
            }
            Event { effect: Some(id), .. } => format!("the effect {id} is done"),
            Event { failed: Some(id), reason, .. } => {
                format!("the work {id} has failed: {}", reason.unwrap_or_default())
            }
            Event { retry: Some(id), .. } => format!("the failed work {id} runs again"),
            Event { drop: Some(id), .. } => format!("the failed work {id} is dropped"),
            Event { sql: Some(statement), .. } => format!("an operator runs: {statement}"),
            Event { plan: Some(plan), .. } => {
                format!("the schedule {} gets its next time", plan.name)
            }
            Event { .. } => "time passes: timers, leases and sessions that are due end".to_owned(),
        },
        Kind::Resume => "effects are resumed".to_owned(),
    })
}

fn members(Membership { voters, outgoing, learners, nodes }: &Membership) -> String {
    let name = |id: &NodeId| {
        let info = nodes.get(id).filter(|info| !info.name.is_empty());
        info.map_or_else(|| id.to_string(), |info| info.name.clone())
    };
    let groups = [("voters", voters), ("voters before", outgoing), ("learners", learners)];
    let lists = groups.into_iter().filter(|(_, ids)| !ids.is_empty()).map(|(what, ids)| {
        let mut names: Vec<_> = ids.iter().map(name).collect();
        names.sort();
        format!("{what}: {}", names.join(", "))
    });
    lists.collect::<Vec<_>>().join("; ")
}
