//! Answers the [calls of the command line](protocol::client::operator).

use std::sync::atomic::Ordering;
use std::time::Instant;

use protocol::client::operation::{Operation, OperationOutcome};
use protocol::client::operator::{Described, OperatorService, Plea, Request};
use protocol::client::{MAX_COMMAND_BYTES, Outcome};
use protocol::compat::Worded;
use protocol::etcd::inquiry::{HISTORY_MIB, Retention};
use protocol::machine::KV_TYPE;
use protocol::machine::agenda::Event;
use protocol::tables::Refusal;
use protocol::tables::edits::Edit;
use protocol::token::Role;
use serde_json::{Value, json};
use tarpc::context::Context;

use super::brakes::Repair;
use super::error::{CallError, UNKNOWN};
use super::{OperatorServer, audit, data, own_functions};
use crate::api::calls::answer_deadline;
use crate::api::store::{Source, StoreClient};
use crate::command::Kind;
use crate::consensus::{Entry, NodeId};
use crate::pipeline::ask;
use crate::pipeline::digest_commits::CommitsStatus;
use crate::pipeline::digest_entries::EntriesEvent;
use crate::shown;

impl OperatorService for OperatorServer {
    async fn call(self, context: Context, request: String) -> Worded<String> {
        let request = serde_json::from_slice(request.as_bytes())
            .map_err(|error| format!("{UNKNOWN} ({error})"))?;
        let only_reads = matches!(
            request,
            Request::Calls
                | Request::Describe { .. }
                | Request::Timers { .. }
                | Request::Brakes
                | Request::Lineage
                | Request::History { limit_mib: None }
        );
        let needed = if only_reads { Role::Read } else { Role::Admin };
        // Every client may ask for health.
        if request != Request::Rollout {
            self.check_call(needed, "the log and the timers")?;
        }
        Ok(Box::pin(self.execute(answer_deadline(context), request)).await?.to_string())
    }
}

impl OperatorServer {
    #[allow(clippy::wildcard_enum_match_arm, reason = "`Repair` has the other calls")]
    async fn execute(&self, due: Instant, request: Request) -> Result<Value, CallError> {
        Ok(match request {
            Request::Describe { from } => json!(self.describe(due, from).await?),
            Request::Remove { node } => {
                let operation = Operation::Leave { node };
                self.announce(operation).await;
                let outcome = self.remove_silent(due, NodeId(node), true).await;
                let outcome = outcome.map(|()| OperationOutcome::Left { node });
                audit::operation(&self.shared.node, &self.server.who(), operation, &outcome);
                outcome.map(|_| Value::Null)?
            }
            Request::NoteBackup { schedule, note } => {
                json!(self.remember_backup(&schedule, note).await?)
            }
            Request::ForgetBackups { schedule } => json!(self.forget_backups(&schedule).await?),
            Request::StaleSnapshot => json!(self.stale_snapshot(due).await?),
            Request::Plea { node, plea } => json!(self.hear_plea(due, NodeId(node), plea).await?),
            Request::Recompute { unchecked } => {
                self.note_operation("accepting the results of a replay").await;
                let event = if unchecked {
                    EntriesEvent::RecomputeUnchecked
                } else {
                    EntriesEvent::Recompute
                };
                let waited = ask(&self.shared.inbox, event).await.ok_or(CallError::Stopping)?;
                if waited {
                    tracing::warn!(
                        client = self.server.who(),
                        "an operator accepts the results of the replay"
                    );
                }
                json!(waited)
            }
            Request::Timers { selection, after } => {
                json!(self.list_timers(due, selection, after).await?)
            }
            Request::RetryWork { ids } => json!(self.write_work(due, &ids, Event::retry).await?),
            Request::DropWork { ids } => json!(self.write_work(due, &ids, Event::drop).await?),
            Request::WriteSql { statement } => self.write_sql(due, statement).await?,
            Request::Access => json!(self.newest_access().await),
            Request::Calls => json!(self.calls(due).await),
            Request::ChangeAccess { change } => json!(self.change_access(due, change).await?),
            Request::ForceUpgrade { version, user, objection } => {
                json!(self.note_forced_upgrade(due, version, &user, &objection).await?)
            }
            Request::Entries { from } => json!(self.stretch(due, from).await?.0),
            Request::EntriesToArchive { from } => {
                let (stretch, next) = self.stretch(due, from).await?;
                self.shared.reports.archiver_lacks.store(next, Ordering::Relaxed);
                json!(stretch)
            }
            Request::VersionFiles { version } => json!(self.version_files(version).await?),
            Request::ReadVersion { version, path, offset } => {
                json!(self.read_version(version, path, offset).await?)
            }
            Request::NoteArchive { schedule, note } => {
                json!(self.remember_archive(&schedule, note).await?)
            }
            Request::History { limit_mib } => json!(self.operate_history(due, limit_mib).await?),
            Request::Rollout => json!(self.rollout_obstacle().await?),
            Request::Edit { edit } => json!(data::edit(self, due, &edit).await?),
            Request::PurgeState { entry } => json!(data::purge_state(self, due, entry).await?),
            Request::PurgeLog { entry, waits_for_archives } => {
                json!(data::purge_log(self, due, entry, waits_for_archives).await?)
            }
            Request::Functions => json!(own_functions(&self.server, false).await),
            request => Box::pin(Repair { server: &self.server, due }.answer(request)).await?,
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
        let sent = self.shared.inbox.send(EntriesEvent::Plea(node, plea)).await;
        sent.map_err(|_closed| CallError::Stopping)
    }

    async fn write_sql(&self, due: Instant, statement: String) -> Result<Value, CallError> {
        let refuse = |reason: &str| Err(CallError::Refused(reason.to_owned()));
        if !self.shared.machine.borrow().can.has_tables {
            return refuse("only a program with tables can be changed with SQL");
        }
        let event = Edit::Sql { script: statement.clone(), is_dry: false }.encode();
        if event.len() > MAX_COMMAND_BYTES {
            return refuse("the statement has more than 1 MiB");
        }
        let (index, outcome) = self.server.apply_entry(due, Kind::Event, event).await?;
        tracing::warn!(
            client = self.server.who(),
            index = index.0,
            "an operator has written with SQL"
        );
        match outcome {
            Outcome::Done(rows) if let Ok(rows) = serde_json::from_slice::<Value>(&rows) => {
                let changes = rows["changes"].as_u64().unwrap_or_default();
                self.note_sql_result(index.0, statement, Ok(changes)).await;
                Ok(rows)
            }
            Outcome::Refused(reason) if let Some(it) = Refusal::parse(&reason) => {
                self.note_sql_result(index.0, statement, Err(it.detail.clone())).await;
                refuse(&it.detail)
            }
            Outcome::Done(_) | Outcome::Refused(_) | Outcome::AlreadyApplied => {
                Err(CallError::Refused(format!(
                    "the statement is entry {index}, but its result is not known. Read the tables before you repeat it"
                )))
            }
        }
    }

    /// Answers `outrigger history`.
    async fn operate_history(
        &self,
        due: Instant,
        limit_mib: Option<u64>,
    ) -> Result<Retention, CallError> {
        self.server.wait_for_type(due).await;
        let status = self.shared.commits.borrow().clone();
        let refuse = |reason: String| Err(CallError::Refused(reason));
        if !["", KV_TYPE].contains(&&*status.cluster_machine) {
            return refuse("only the key-value store has a history".to_owned());
        }
        if let Some(limit_mib) = limit_mib {
            if !HISTORY_MIB.contains(&limit_mib) {
                let (least, most) = HISTORY_MIB.into_inner();
                return refuse(format!("the limit must be {least} to {most} MiB"));
            }
            let mut event = Event::default();
            event.history_bytes = Some(limit_mib << 20);
            self.server.write_entry(due, Kind::Event, event.encode()).await?;
            tracing::info!(
                client = self.server.who(),
                limit_mib,
                "an operator has set the limit of the history"
            );
        }
        let retention = StoreClient::of(&self.server).retention(due, Source::Leader).await;
        retention.map_err(|error| CallError::Refused(error.to_string()))
    }

    async fn describe(&self, due: Instant, from: u64) -> Result<Described, CallError> {
        let (entries, mut described) =
            (self.server.entries_until(due, from).await?, Described::default());
        let all = |of: fn(&Entry) -> Option<String>| {
            entries.0.iter().filter_map(|it| Some((it.id.index.0, of(it)?))).collect()
        };
        let words = if self.server.secrecy().hides_arguments() {
            shown::words_for_reader
        } else {
            shown::words
        };
        (described.entries, described.callers) = (all(words), all(shown::caller));
        described.next = entries.1;
        Ok(described)
    }
}
