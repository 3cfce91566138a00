//! What an operator does about a bad version: `pause`, `resume` and `rollback`. Only the leader answers.
//!
//! None of these waits for the tables, because commands that hang may hold them up.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use protocol::client::operator::Request;
use protocol::machine::failure::one_line;
use protocol::machine::versions::Version;
use protocol::tables::brakes::{Brakes, MAX_PAUSED, Rollback};
use protocol::tables::edits::{Edit, Edited};
use protocol::tables::functions::Kind as FunctionKind;
use protocol::tables::is_name;
use protocol::wire::Endpoint;
use tokio::time::sleep;

use super::access::shortened;
use super::error::{CallError, UNKNOWN, Unbraked};
use super::functions::{ask_peer, own_functions};
use super::{OperatorServer, lineage, restored};
use crate::api::calls::{ClientServer, write_edit};
use crate::api::handles::Handles;
use crate::command::{Command, Kind, Tagged};
use crate::consensus::NodeId;
use crate::pipeline::ask;
use crate::pipeline::digest_entries::EntriesEvent;
use crate::pipeline::machine_link::{KnownMachine, RaftIdentity, versions};
use serde_json::{Value, json};

const INTERVAL: Duration = Duration::from_millis(5);
const MAX_USER_BYTES: usize = 200;

/// Also returns the newest version.
pub(crate) async fn known(node: &Handles) -> Option<(Brakes, Option<Version>)> {
    ask(&node.inbox, EntriesEvent::Brakes).await
}

/// One call that follows a bad version or a restore.
#[derive(Clone, Copy)]
pub(super) struct Repair<'a> {
    pub(super) server: &'a ClientServer,
    pub(super) due: Instant,
}

impl Repair<'_> {
    pub(super) async fn answer(self, request: Request) -> Result<Value, CallError> {
        let server = self.server;
        #[allow(clippy::wildcard_enum_match_arm, reason = "the caller has answered the others")]
        Ok(match request {
            Request::Brakes => json!(known(&server.shared).await.ok_or(CallError::Stopping)?.0),
            Request::Pause { function, user } => {
                json!(self.pause(function, &user).await?)
            }
            Request::Resume { function, user } => {
                json!(self.resume(function, &user).await?)
            }
            Request::Rollback { to, is_forced, user } => {
                json!(self.roll_back((to, is_forced), &user).await?)
            }
            Request::TryVersion { version } => json!(self.try_version(version).await?),
            Request::ReleaseEffect { id } => {
                json!(restored::release(&server.shared, id, &server.who()).await?)
            }
            Request::LaterEffects { offset } => {
                json!(restored::later_effects(&server.shared, offset).await?)
            }
            Request::Lineage => json!(lineage::fence_status(&server.shared).await?),
            Request::NoteSuccessor { note, began_ms } => {
                json!(lineage::note_look(&server.shared, began_ms, note).await?)
            }
            Request::NoteReversal => json!(lineage::note_reversal(&server.shared).await?),
            Request::Overrule { note, user } => json!(self.overrule(&note, &user).await?),
            Request::NoteCommit { version, commit } => {
                json!(
                    lineage::Writing { server, due: self.due }
                        .note_commit(version, &commit)
                        .await?
                )
            }
            Request::Decide { decision } => {
                json!(lineage::Writing { server, due: self.due }.decide(decision).await?)
            }
            Request::NoteHost { warning } => {
                server.shared.reports.host_warning.send_replace(warning.as_deref().map(one_line));
                Value::Null
            }
            Request::NoteUser { user, what } => {
                if server.signature().is_none() {
                    self.note_user(&user, &what).await;
                }
                Value::Null
            }
            _ => return Err(CallError::Refused(UNKNOWN.to_owned())),
        })
    }

    /// Writes into the log what a user does. Unlike other notes, it is written also for a client without a name.
    async fn note_user(&self, user: &str, what: &str) {
        let note = Tagged::Operation(shortened(format!("{what}, as {}", one_line(user))));
        OperatorServer::new(self.server.clone()).note(note).await;
    }

    async fn as_leader(&self) -> Result<(Brakes, Option<Version>), CallError> {
        let Self { server, due } = *self;
        server.wait_for_type(due).await;
        super::data::check(&server.shared)?;
        // A new leader may not have seen all entries of earlier terms.
        loop {
            let leader = *server.shared.leader.borrow();
            if leader != Some(server.shared.node.id) || Instant::now() >= due {
                return Err(server.not_leader(leader).into());
            } else if ask(&server.shared.inbox, EntriesEvent::Access).await.is_some_and(|it| it.1) {
                return known(&server.shared).await.ok_or(CallError::Stopping);
            }
            sleep(INTERVAL).await;
        }
    }

    /// The name of a token is proven. That of a user is only what the command says.
    fn named(&self, user: &str) -> String {
        let server = self.server;
        let user = one_line(&user[..user.floor_char_boundary(MAX_USER_BYTES)]);
        let token = server.identity.as_ref().and_then(|it| it.name());
        token.map_or_else(|| user.clone(), |name| format!("{name} ({user})"))
    }

    async fn check_name(&self, name: &str) -> Result<(), Unbraked> {
        let server = self.server;
        let all = own_functions(server, true).await.unwrap_or_default().functions;
        let (queries, others): (Vec<_>, Vec<_>) =
            all.iter().partition(|it| it.kind == FunctionKind::Query);
        let names: BTreeSet<_> = others.iter().map(|it| &*it.name).collect();
        // A leader whose program does not run knows no name, and a long list ends with a name for all others.
        let is_complete = !all.is_empty() && names.iter().all(|it| is_name(it));
        if is_name(name) && (names.contains(name) || !is_complete) {
            Ok(())
        } else if queries.iter().any(|it| it.name == name) {
            Err(Unbraked::Query(name.to_owned()))
        } else {
            Err(Unbraked::UnknownName(one_line(name), Vec::from_iter(names).join(", ")))
        }
    }

    /// Returns whether that is news.
    async fn pause(&self, function: Option<String>, user: &str) -> Result<bool, CallError> {
        let (brakes, _) = self.as_leader().await?;
        if brakes.pause_of(function.as_deref()).is_some() {
            return Ok(false);
        } else if let Some(name) = &function {
            self.check_name(name).await?;
            (brakes.functions.len() < MAX_PAUSED).then_some(()).ok_or(Unbraked::TooMany)?;
        }
        let edit = Edit::Pause { function: function.clone(), user: self.named(user) };
        self.commit(&edit, |it| it.pause_of(function.as_deref()).is_some()).await.map(|()| true)
    }

    /// Pauses effects before the fence ends. The successor has begun with the same waiting effects, and may have performed them.
    async fn overrule(&self, note: &str, user: &str) -> Result<bool, CallError> {
        let Self { server, due } = *self;
        let lineage = lineage::known(&server.shared).await?;
        if lineage.fence.as_ref().is_some_and(|fence| fence.id == note) {
            let KnownMachine { name, can, .. } = server.shared.machine.borrow().clone();
            name.ok_or(Unbraked::NotStarted)?;
            if can.has_tables {
                self.pause(None, user).await?;
            }
        }
        lineage::Writing { server, due }.overrule(note, &self.named(user)).await
    }

    /// Returns whether there was a pause.
    async fn resume(&self, function: Option<String>, user: &str) -> Result<bool, CallError> {
        let (brakes, _) = self.as_leader().await?;
        let Some(since_ms) = brakes.pause_of(function.as_deref()).map(|it| it.since_ms) else {
            return Ok(false);
        };
        let edit = Edit::Resume { function: function.clone(), user: self.named(user), since_ms };
        self.commit(&edit, |it| it.pause_of(function.as_deref()).is_none()).await.map(|()| true)
    }

    /// Writes an edit, and returns as soon as the session table has it.
    async fn commit(&self, edit: &Edit, has_it: impl Fn(&Brakes) -> bool) -> Result<(), CallError> {
        let Self { server, due } = *self;
        let is_committed = async || known(&server.shared).await.is_some_and(|it| has_it(&it.0));
        let watch = async {
            while !is_committed().await {
                sleep(INTERVAL).await;
            }
        };
        tokio::select! {
            () = watch => {}
            edited = write_edit(server, due, edit.encode()) => {
                if let Edited::Refused(why) | Edited::Undecided(why) = edited
                    && !is_committed().await
                {
                    return Err(Unbraked::Undecided(why).into());
                }
            }
        }
        tracing::warn!(client = server.who(), "{}", edit.words());
        Ok(())
    }

    /// Returns what the tables of this node have had, and this version lacks.
    async fn try_version(&self, version: Version) -> Result<Vec<String>, CallError> {
        let server = self.server;
        let (node, machine) = (&server.shared.node, server.shared.reports.machine.get());
        let Some(Endpoint::Unix(socket)) = machine else { return Err(Unbraked::NoVersions.into()) };
        let cluster = node.cluster().ok_or(CallError::NoCluster)?;
        let identity = RaftIdentity { cluster, node: node.id, boot: node.boot };
        Ok(versions::try_start(socket, identity, version).await.map_err(Unbraked::from)?)
    }

    /// Returns what the version lacks, as soon as a majority has started it.
    async fn try_on_voters(&self, version: Version) -> Result<Vec<String>, CallError> {
        let Self { server, due } = *self;
        let members = server.core_status().await.ok_or(CallError::Stopping)?.membership;
        let limit = due.saturating_duration_since(Instant::now()) / 2;
        let on_one = async |id: NodeId| {
            let info = members.nodes.get(&id).cloned().unwrap_or_default();
            let answer = if id == server.shared.node.id {
                let own = tokio::time::timeout(limit, self.try_version(version)).await;
                own.map_or_else(
                    |late| Err(late.to_string()),
                    |it| it.map_err(|why| why.to_string()),
                )
            } else {
                let request = Request::TryVersion { version };
                ask_peer(&server.shared, (id, &info), &request, limit)
                    .await
                    .map_err(|why| why.to_string())
            };
            (id, answer.map_err(|why| format!("{}: {why}", info.name)))
        };
        let voters = members.voters.union(&members.outgoing).copied();
        let mut answers: FuturesUnordered<_> = voters.map(on_one).collect();
        let (mut able, mut lacking, mut failures) = (BTreeSet::new(), Vec::new(), Vec::new());
        while let Some((id, answer)) = answers.next().await {
            match answer {
                // The tables of a follower may lack the newest migrations.
                Ok(its) if its.len() > lacking.len() => (lacking, _) = (its, able.insert(id)),
                Ok(_) => _ = able.insert(id),
                Err(why) => failures.push(why),
            }
            if members.is_quorum(|it| able.contains(&it)) {
                return Ok(lacking);
            }
        }
        Err(Unbraked::NoMajority(version, failures.join("\n")).into())
    }

    async fn roll_back(
        &self,
        (to, is_forced): (Option<Version>, bool),
        user: &str,
    ) -> Result<Rollback, CallError> {
        let Self { server, due } = *self;
        let (brakes, present) = self.as_leader().await?;
        let bad = present.ok_or(Unbraked::NoVersions)?;
        // Two operators who do the same must not go back two versions.
        let repeated = brakes.is_rolled_back.then_some(bad);
        let version =
            to.or(repeated).or(brakes.earlier.last().copied()).ok_or(Unbraked::NoEarlier)?;
        if version == bad {
            return Ok(Rollback { version, barred: None, staying: Vec::new() });
        }
        if brakes.barred.contains(&version) {
            return Err(Unbraked::Barred(version).into());
        } else if !brakes.earlier.contains(&version) && !is_forced {
            return Err(Unbraked::Unknown(version).into());
        }
        let staying = self.try_on_voters(version).await?;
        if !staying.is_empty() && !is_forced {
            return Err(Unbraked::Staying(version, staying.join(", ")).into());
        }
        let forced = if is_forced { " --force" } else { "" };
        self.note_user(user, &format!("`rollback{forced}` of version {bad} to {version}")).await;
        let entry =
            server.write_entry(due, Kind::Switch, Command::rollback_body(bad, version)).await?;
        if known(&server.shared).await.ok_or(CallError::Stopping)?.1 != Some(version) {
            return Err(Unbraked::Overtaken.into());
        }
        tracing::warn!(client = server.who(), user, %bad, %version, %entry, "an operator has rolled back");
        Ok(Rollback { version, barred: Some(bad), staying })
    }
}
