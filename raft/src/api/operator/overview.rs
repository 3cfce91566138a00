//! Describes this node, and the cluster, for the page and `top`.
//!
//! Nothing is sent between nodes until somebody looks. Then this node asks each member, and all who
//! look in the same moment share the answer.

use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::join_all;
use protocol::client::NodeStatus;
use protocol::client::decisions::What;
use protocol::client::effects::{EffectsAnswer, EffectsRequest};
use protocol::client::health::{Topic, connect_monitor};
use protocol::client::overview::{LogLine, Machine, NodeRow, Overview, Verdict};
use protocol::compat::MachineState;
use protocol::internal::ShownOverview;
use protocol::machine::KV_TYPE;
use protocol::settings::recent_lines;
use protocol::tables::{HIDDEN, without_arguments};
use protocol::wall_clock_ms;
use protocol::wire::Endpoint;
use tokio::time::timeout;

use super::{OperatorServer, Readiness};
use crate::api::calls::ClientServer;
use crate::consensus::{NodeId, NodeInfo};

/// A member that has not answered in this time is shown as unreachable.
const ANSWER_LIMIT: Duration = Duration::from_millis(800);
/// An overview is used for this long.
const FRESH_FOR: Duration = Duration::from_millis(400);

impl OperatorServer {
    /// Returns the overview of the cluster in JSON. `None` if the first stage has ended.
    pub(crate) async fn overview_of_all(&self) -> Option<Bytes> {
        let json = self.shared_overview().await?;
        let all = serde_json::from_slice(&json).ok()?;
        serde_json::to_vec(&shown(&self.server, all)).ok().map(Into::into)
    }

    async fn shared_overview(&self) -> Option<Bytes> {
        let mut last = self.shared.last_overview.0.lock().await;
        if let Some((_, json)) = last.as_ref().filter(|(at, _)| at.elapsed() < FRESH_FOR) {
            return Some(json.clone());
        }
        let members = self.server.core_status().await?.membership.nodes;
        let peers = members.iter().filter(|(id, _)| **id != self.shared.node.id);
        let (mut others, mut silent) = (Vec::new(), Vec::new());
        for answer in join_all(peers.map(|(id, info)| self.overview_of_peer(*id, info))).await {
            match answer {
                Ok(other) => others.push(other),
                Err(row) => silent.push(*row),
            }
        }
        let all = self.own_overview().await?.merge(others, silent);
        let json = Bytes::from(serde_json::to_vec(&all).ok()?);
        *last = Some((Instant::now(), json.clone()));
        Some(json)
    }

    async fn overview_of_peer(
        &self,
        id: NodeId,
        info: &NodeInfo,
    ) -> Result<Overview, Box<NodeRow>> {
        let route = self.shared.routes.borrow().get(&id).map(|route| route.address.clone());
        let endpoint = Endpoint::Tcp(route.unwrap_or_else(|| info.raft_address.clone()));
        let ask = async {
            let credentials = self.shared.node.credentials();
            let peer = connect_monitor(&endpoint, Some(&credentials), ANSWER_LIMIT).await;
            let peer = peer.map_err(|error| error.to_string())?;
            if peer.theirs.node != id.0 {
                return Err("a node with another id has its address".to_owned());
            }
            let json = peer.client.report(crate::deadline(ANSWER_LIMIT), Topic::Node).await;
            let json = json.map_err(|error| format!("it stops ({error})"))?;
            serde_json::from_slice(&json).map_err(|error| error.to_string())
        };
        let silence = || format!("no answer within {} ms", ANSWER_LIMIT.as_millis());
        let answer = timeout(ANSWER_LIMIT, ask).await.unwrap_or_else(|_elapsed| Err(silence()));
        answer.map_err(|reason| {
            Box::new(NodeRow {
                name: if info.name.is_empty() { id.to_string() } else { info.name.clone() },
                role: "unreachable".to_owned(),
                http_address: info.http_address.clone(),
                failure: Some(format!("{} does not reach it: {reason}", self.shared.node.name)),
                ..NodeRow::default()
            })
        })
    }

    pub(super) async fn own_overview(&self) -> Option<Overview> {
        let Readiness { condition, health, .. } = self.readiness().await?;
        let status = self.status().await;
        let (reports, now_ms, name) = (&self.shared.reports, wall_clock_ms(), &status.name);
        let kind = self.shared.commits.borrow().cluster_machine.to_string();
        let commands = reports.activity.commands(name, kind == KV_TYPE);
        let last_error = reports.decisions.all().into_iter().rev().find_map(|decision| {
            let What::MachineFails { reason } = decision.what else { return None };
            Some((decision.at_ms, format!("{name}: {reason}")))
        });
        let effects = match condition.effects.filter(|_| status.is_leader()) {
            Some(_) => self.operate_effects(Instant::now(), EffectsRequest::List).await.ok(),
            None => None,
        };
        let machine = Machine {
            next_timer_ms: condition.wake_at_ms.filter(|_| kind != KV_TYPE),
            kind,
            state: status.state_machine.clone(),
            version: condition.program.cluster.map(|version| version.to_string()),
            last_error,
            effects,
            size: reports.ask_store_size(),
            quota_bytes: self.shared.quota_bytes,
        };
        let mut warnings = process_warnings(&status, health.failure.as_deref());
        warnings.extend(health.warnings);
        if status.is_leader() && !health.missing_voters.is_empty() && health.failure.is_none() {
            warnings
                .push(format!("no new entries are stored by {}", health.missing_voters.join(", ")));
        }
        let disk_free_bytes = reports.room.borrow().disk_free_bytes;
        let backups = reports.backups.borrow().summary();
        Some(Overview {
            asked: name.clone(),
            now_ms,
            commands,
            seconds: reports.activity.seconds(now_ms),
            log: recent_lines()
                .into_iter()
                .map(|it| LogLine { node: name.clone(), ..it })
                .collect(),
            machine,
            backups,
            nodes: vec![NodeRow {
                name: status.name,
                role: status.role,
                term: status.term,
                version: status.version,
                program: condition.program.running.map(|version| version.to_string()),
                http_address: status.http_address,
                commit_index: status.commit_index,
                applied_index: status.applied_index,
                lag: None,
                disk_free_bytes,
                failure: health.failure,
                warnings,
            }],
            ..Overview::default()
        })
    }
}

/// Takes out what this client may not see.
pub(super) fn shown(server: &ClientServer, mut all: Overview) -> ShownOverview {
    let hides_data = server.check_unlimited("").is_err();
    if hides_data {
        all = without_data(all);
    } else if all.machine.kind != KV_TYPE && server.secrecy().is_below_admin() {
        // A program can answer with a secret that it stores nowhere. Without an entry, the answer is the node's.
        for row in all.commands.iter_mut().filter(|it| it.index.is_some()) {
            "(only an admin may read the answer)".clone_into(&mut row.answer);
        }
    }
    if server.secrecy().hides_arguments() {
        all.commands.iter_mut().for_each(|row| row.command = without_arguments(&row.command));
        all.machine.effects.iter_mut().for_each(hide_arguments);
    }
    ShownOverview { all, hides_data }
}

pub(super) fn hide_arguments(answer: &mut EffectsAnswer) {
    for effect in &mut answer.effects {
        HIDDEN.clone_into(&mut effect.summary.data);
    }
}

/// For a client that may not see all data.
fn without_data(mut all: Overview) -> Overview {
    for node in all.nodes.iter_mut().filter(|it| !it.warnings.is_empty()) {
        node.warnings = vec!["it has warnings that this client may not read".to_owned()];
    }
    if all.verdict == Verdict::Attention {
        "Writes work, with warnings that this client may not read".clone_into(&mut all.headline);
    }
    let machine = Machine { last_error: None, effects: None, ..all.machine };
    Overview { commands: Vec::new(), log: Vec::new(), machine, ..all }
}

/// Writes through a follower work without these processes.
fn process_warnings(status: &NodeStatus, failure: Option<&str>) -> Vec<String> {
    let machine = &*status.state_machine;
    let is_told =
        matches!(status.machine_state(), MachineState::Attached | MachineState::Switching)
            || failure == Some(machine);
    let machine = (!is_told).then(|| format!("state machine: {machine}"));
    let member = (!status.finds_peers()).then(|| format!("member: {}", status.member));
    let fsync = (!status.fsync).then(|| "fsync is off: acknowledged writes can be lost".to_owned());
    [machine, member, fsync].into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recorded::sentence;

    #[test]
    fn recorded_states_that_are_normal_cause_no_warning() {
        for (name, warnings) in
            [("status/attached", 0), ("status/switching", 0), ("status/absent", 1)]
        {
            let (state_machine, member) =
                (sentence(name).to_owned(), sentence("member/connected").to_owned());
            let status = NodeStatus { state_machine, member, fsync: true, ..NodeStatus::default() };
            assert_eq!(process_warnings(&status, None).len(), warnings, "{name}");
        }
    }
}
