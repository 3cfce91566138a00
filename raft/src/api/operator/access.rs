//! Changes the access of clients, and keeps the [gate](crate::membership::gate) of this node recent.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use protocol::client::access::{
    Access, Change, MAX_AUTHORITIES, MAX_AUTHORITY_BYTES, MAX_GRANTS, MAX_REVOKED,
};
use protocol::client::operation::OperationError;
use protocol::client::{Answer, Outcome, Query, QueryError, SubmitError, Submitted};
use protocol::hex::from_hex;
use protocol::machine::KV_TYPE;
use protocol::machine::failure::one_line;
use protocol::machine::versions::Version;
use protocol::tables::OPENAPI_QUERY;
use protocol::token::{Role, check_name};
use protocol::wire::certificate::{Certificate, Flaw};
use rustls::RootCertStore;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout_at};

use super::OperatorServer;
use super::error::{CallError, Declined};
use crate::api::calls::stopping;
use crate::chores::next_round;
use crate::command::Tagged;
use crate::peer::forward::ForwardItem;
use crate::peer::later::Later;
use crate::peer::peer_contract::ForwardResponse;
use crate::pipeline::digest_entries::{EntriesEvent, TaggedWrite};
use crate::pipeline::{StageError, SubmitOutcome, ask};

/// Pause after an answer of the leader, and after none.
const PAUSE: (Duration, Duration) = (Duration::from_millis(500), Duration::from_millis(50));
/// Longest wait for the answer.
const ANSWER_LIMIT: Duration = Duration::from_secs(2);
/// An operation waits this long for the entry that records it. It may be what repairs the cluster.
const NOTE_LIMIT: Duration = Duration::from_secs(1);
/// Its text can quote a request.
const MAX_NOTE_BYTES: usize = 1_000;
/// Time between two looks at what expires.
const REVIEW_INTERVAL: Duration = Duration::from_secs(1);

impl OperatorServer {
    /// Runs forever.
    pub(crate) async fn follow_access(self) {
        loop {
            let (asked, has_entries) = (Instant::now(), self.shared.commits.borrow().level > 0);
            let is_confirmed = timeout_at((asked + ANSWER_LIMIT).into(), self.learn_access()).await;
            let is_confirmed = is_confirmed == Ok(Some(()));
            if is_confirmed {
                self.shared.node.gate.confirm(asked);
            }
            if is_confirmed || has_entries {
                self.shared.node.gate.note_informed();
            }
            next_round(if is_confirmed { PAUSE.0 } else { PAUSE.1 }).await;
        }
    }

    /// Runs forever. Logs each warning about an expiry once.
    pub(crate) async fn review_expiries(self) {
        let (node, mut told) = (&self.shared.node, BTreeSet::new());
        loop {
            let (access, keys) = (Arc::clone(&node.gate.access.borrow()), node.keys());
            let https_until_s = *self.shared.reports.certificate_expiry_s.borrow();
            let now_s = protocol::wall_clock_ms() / 1_000;
            let report = node.gate.expiries.review((&access, &keys), https_until_s, now_s);
            for warning in report.warnings.iter().filter(|it| !told.contains(&it.topic)) {
                tracing::warn!("{}", warning.text);
            }
            told = report.warnings.iter().map(|it| it.topic.clone()).collect();
            next_round(REVIEW_INTERVAL).await;
        }
    }

    /// Returns the names that a limit of calls can have. A program that owns its state declares none.
    pub(super) async fn calls(&self, due: Instant) -> Option<BTreeSet<String>> {
        if &*self.shared.commits.borrow().cluster_machine == KV_TYPE {
            return Some(BTreeSet::new());
        }
        self.shared.machine.borrow().can.has_tables.then_some(())?;
        let query =
            Query { query: OPENAPI_QUERY.into(), after_index: 0, forward: true, for_kv: false };
        let Outcome::Done(json) = self.server.answer_query(due, query).await.ok()?.outcome else {
            return None;
        };
        let routes: serde_json::Value = serde_json::from_slice(&json).ok()?;
        let paths = routes["paths"].as_object()?.keys();
        Some(paths.filter_map(|path| path.rsplit('/').next()).map(str::to_owned).collect())
    }

    /// `None` unless the leader has answered.
    async fn learn_access(&self) -> Option<()> {
        if self.own_access().await?.1 {
            return Some(());
        }
        let (gate, mut leader) = (&self.shared.node.gate, self.shared.leader.clone());
        let question = Later::Access(gate.access.borrow().changed_at).into_forward();
        let (item, answer) = ForwardItem::new(question, Instant::now() + ANSWER_LIMIT);
        let asked = *leader.borrow_and_update();
        self.server.forward_to(asked, item).then_some(())?;
        let answer = tokio::select! {
            answer = answer => answer.ok()?,
            Ok(()) = leader.changed() => return None,
        };
        let ForwardResponse::Query(Ok(Answer { outcome: Outcome::Done(json), .. })) = answer else {
            return None;
        };
        if let Some(access) = serde_json::from_slice(&json).ok()? {
            gate.learn(access);
        }
        Some(())
    }

    /// Returns what the log of this node says, and whether it is the leader's. The gate learns it.
    async fn own_access(&self) -> Option<(Arc<Access>, bool)> {
        let (access, leads) = ask(&self.shared.inbox, EntriesEvent::Access).await?;
        self.shared.node.gate.learn(Arc::clone(&access));
        Some((access, leads))
    }

    /// Answers [`Later::Access`].
    pub(crate) async fn tell_access(&self, known: u64) -> Result<Answer, QueryError> {
        let Some((access, true)) = self.own_access().await else {
            return Err(QueryError::NotLeader { hint: None });
        };
        let json = serde_json::json!(Some(&access).filter(|it| it.changed_at > known)).to_string();
        Ok(Answer { read_index: access.changed_at, outcome: Outcome::Done(json.into()) })
    }

    /// Returns the newest access that this node can get.
    pub(super) async fn newest_access(&self) -> Arc<Access> {
        _ = self.learn_access().await;
        self.shared.node.gate.access.borrow().clone()
    }

    /// Returns the index of its entry.
    pub(super) async fn change_access(
        &self,
        due: Instant,
        mut change: Change,
    ) -> Result<u64, CallError> {
        self.shared.node.gate.settled().await;
        if let Change::RevokeToken(_, at_ms) | Change::RevokeName(_, at_ms) = &mut change {
            // The clock of either machine may have made the token.
            *at_ms = protocol::wall_clock_ms().max(*at_ms);
        }
        check(&*self.newest_access().await, &change)?;
        let (client, what) = (self.server.who(), change.to_string());
        let index = self.record(due, Tagged::Access(change)).await.map_err(|error| {
            #[allow(clippy::wildcard_enum_match_arm, reason = "the safe answer for all others")]
            match error {
                SubmitError::NotLeader { hint } => OperationError::NotLeader { hint },
                other => OperationError::Unknown { reason: format!("{other}. Repeat the command") },
            }
        })?;
        tracing::info!(client, index, "{what}");
        _ = self.learn_access().await;
        Ok(index)
    }

    /// Writes into the log that the holder of a token or a certificate asks for an operation.
    pub(crate) async fn note_operation(&self, what: impl Into<String>) {
        if self.server.signature().is_some() && self.shared.leader.borrow().is_some() {
            self.note(Tagged::Operation(shortened(what.into()))).await;
        }
    }

    /// Writes into the log what has become of an operator's SQL. Its own entry cannot say that.
    pub(super) async fn note_sql_result(
        &self,
        entry: u64,
        statement: String,
        result: Result<u64, String>,
    ) {
        let (statement, result) = (shortened(statement), result.map_err(shortened));
        self.note(Tagged::SqlResult { entry, statement, result }).await;
    }

    pub(super) async fn note(&self, entry: Tagged) {
        if let Err(error) = Box::pin(self.record(Instant::now() + NOTE_LIMIT, entry)).await {
            tracing::warn!(client = self.server.who(), %error, "the log may lack the entry of an operation");
        }
    }

    /// Unlike other operations, it is written also for a client without a name, and must be written.
    pub(super) async fn note_forced_upgrade(
        &self,
        due: Instant,
        version: Version,
        user: &str,
        objection: &str,
    ) -> Result<u64, CallError> {
        let (user, objection) = (one_line(user), one_line(objection));
        let mut what =
            format!("version {version} with `upgrade --force`, as {user}, although {objection}");
        what.truncate(what.floor_char_boundary(MAX_NOTE_BYTES));
        let noted = Box::pin(self.record(due, Tagged::Operation(what))).await;
        let index = noted.map_err(|error| OperationError::Unknown { reason: error.to_string() })?;
        tracing::warn!(client = self.server.who(), user, %version, objection, "an operator passes a dry run");
        Ok(index)
    }

    /// All these entries can be written twice.
    pub(super) async fn record(&self, due: Instant, entry: Tagged) -> Result<u64, SubmitError> {
        loop {
            let error = match self.record_locally(due, entry.clone()).await {
                Ok((index, _)) => return Ok(index.0),
                Err(StageError::Final(error)) => return Err(error),
                Err(StageError::NotReady) => SubmitError::Busy,
                Err(StageError::NotLeader { leader }) => {
                    let later = Later::Record(
                        self.server.signature(),
                        serde_json::json!(entry).to_string(),
                    );
                    let (item, answer) = ForwardItem::new(later.into_forward(), due);
                    let is_sent = self.server.forward_to(leader, item);
                    match timeout_at(due.into(), answer).await {
                        _ if !is_sent => SubmitError::NotLeader { hint: None },
                        Ok(Ok(ForwardResponse::Submit(Ok(Submitted { index, .. })))) => {
                            return Ok(index);
                        }
                        Ok(Ok(ForwardResponse::Submit(Err(
                            error @ SubmitError::NotLeader { .. },
                        )))) => error,
                        _ => {
                            return Err(SubmitError::Unknown {
                                reason: "no answer of the leader".into(),
                            });
                        }
                    }
                }
            };
            if Instant::now() + PAUSE.1 >= due {
                return Err(error);
            }
            sleep(PAUSE.1).await;
        }
    }

    pub(crate) async fn record_locally(&self, due: Instant, entry: Tagged) -> SubmitOutcome {
        let (reply, outcome) = oneshot::channel();
        let (caller, timeout_ticks) = (self.server.signature(), self.server.timeout_ticks(due));
        let write = TaggedWrite { entry: entry.into(), caller, timeout_ticks, reply };
        self.server.queue(EntriesEvent::Write(write), SubmitError::Busy)?;
        outcome.await.map_err(|_gone| stopping())?
    }
}

pub(super) fn shortened(mut text: String) -> String {
    if text.len() > MAX_NOTE_BYTES {
        text.truncate(text.floor_char_boundary(MAX_NOTE_BYTES));
        text.push('…');
    }
    text
}

/// An authority may be trusted before its time begins.
fn check_authority(hex: &str) -> Result<(), Declined> {
    let der = from_hex(hex).filter(|der| der.len() <= MAX_AUTHORITY_BYTES);
    let der = der.filter(|der| RootCertStore::empty().add(der[..].into()).is_ok());
    let der = der.ok_or(Declined::Authorities)?;
    let authority = Certificate(&der);
    match authority.flaw_as_authority(protocol::wall_clock_ms() / 1_000) {
        None | Some(Flaw::Early(_)) => Ok(()),
        Some(flaw) => Err(Declined::Authority(authority.shown_name(), flaw)),
    }
}

fn check(access: &Access, change: &Change) -> Result<(), Declined> {
    let mut after = access.clone();
    after.fold(u64::MAX, change);
    match change {
        Change::RevokeToken(..) if after.tokens.len() + after.names.len() > MAX_REVOKED => {
            Err(Declined::Revocations)
        }
        // There is always room to lock somebody out by name.
        Change::RevokeName(..) if after.names.len() > MAX_REVOKED => Err(Declined::Revocations),
        Change::Grant(..) | Change::GrantMonitor(_)
            if after.grants.len() + after.monitors.len() > MAX_GRANTS =>
        {
            Err(Declined::Grants)
        }
        Change::RevokeName(name, _) | Change::GrantMonitor(name) => Ok(check_name(name)?),
        Change::Grant(_, rights) if rights.role == Role::Join => Err(Declined::Join),
        Change::Grant(name, rights) => Ok(check_name(name).and(rights.limits.check(rights.role))?),
        Change::Trust(all) if all.len() > MAX_AUTHORITIES => Err(Declined::Authorities),
        Change::Trust(all) => all.iter().try_for_each(|hex| check_authority(hex)),
        Change::RevokeToken(..) | _ => Ok(()),
    }
}
