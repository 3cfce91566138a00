//! Asks nodes whether writes through them work.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use protocol::client::effects::EffectsStatus;
use protocol::client::health::{self as contract, Health, Topic};
use protocol::client::operator::{Operator, Request};
use protocol::client::schedules::Schedules;
use protocol::compat::MachineState;
use protocol::level::LevelStatus;
use protocol::machine::versions::{ProgramStatus, Stage};
use protocol::tables::lineage::Commit;
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::output::Report;
use crate::{Client, Endpoint, Error, NodeStatus, Options};

/// Time limit. Must be shorter than the timeout of the container health check (3 s). Otherwise the
/// reason is not printed.
const LIMIT: Duration = Duration::from_secs(2);
const INTERVAL: Duration = Duration::from_millis(250);

/// Said of a node that tells its status, but not its health.
pub(crate) const UNKNOWN: &str = "the node does not say whether writes work";

/// What a node says about itself. A part is missing if the node has not told it in time.
#[derive(Default)]
pub(crate) struct Details {
    pub(crate) status: NodeStatus,
    pub(crate) health: Option<Health>,
    pub(crate) level: Option<LevelStatus>,
    pub(crate) program: Option<ProgramStatus>,
    pub(crate) effects: Option<EffectsStatus>,
    pub(crate) backups: Option<Schedules>,
    /// Of the cluster's version. Only `status` asks for it.
    pub(crate) commit: Option<Commit>,
}

/// Returns options that connect to this node only.
pub(crate) fn options(endpoint: Endpoint, limit: Duration) -> Options {
    let timeout = limit.min(LIMIT);
    Options { timeout, discover: false, forward: false, ..Options::new(vec![endpoint]) }
}

/// Checks the processes of the node, and unless `is_local`, that writes through it work.
///
/// # Errors
/// Why the node is not healthy.
pub(crate) async fn probe(client: &Client, is_local: bool) -> Result<()> {
    let (options, began) = (client.options(), Instant::now());
    let status = tokio::select! {
        Some(status) = status_for_health_checks(options) => Ok(status),
        // This one also says why a node does not answer.
        status = client.status() => status,
    };
    // The advice of this error is for a whole cluster.
    if let Err(Error::NoLeader { tried, .. }) = &status {
        bail!("the node does not answer ({tried})");
    }
    let status = status?;
    failed_process(&status).map_or(Ok(()), |process| bail!(process))?;
    if is_local {
        return Ok(());
    }
    let left = options.timeout.saturating_sub(began.elapsed());
    let details = timeout(left, ask(options, &options.endpoints, status)).await;
    details.unwrap_or_default().health.context(UNKNOWN)?.failure.map_or(Ok(()), |it| bail!(it))
}

/// Checks that a rollout may go on from this node to the next one.
///
/// # Errors
/// What it must wait for.
pub(crate) async fn for_rollout(client: &Client) -> Result<Report> {
    let Options { endpoints, credentials, timeout: limit, .. } = client.options();
    let ask = async {
        let node = Operator::connect(&endpoints[0], credentials.as_ref(), 0, *limit).await?;
        if let Some(obstacle) = node.call::<Option<String>>(&Request::Rollout, *limit).await? {
            bail!(obstacle);
        }
        let node = contract::connect_monitor(&endpoints[0], credentials.as_ref(), *limit).await?;
        anyhow::Ok(node.client.program(tarpc::context::current()).await?)
    };
    Ok(deployment(timeout(*limit, ask).await.context("the node does not answer")??))
}

/// The check passes also before the switch: the next node can get the new files only then. But the last
/// answer of a deployment that has left out a node must not look like its end.
fn deployment(ProgramStatus { cluster, stage, .. }: ProgramStatus) -> Report {
    let runs =
        cluster.map_or_else(|| "has no version".to_owned(), |it| format!("stays at version {it}"));
    let (reason, missing) = match stage {
        Stage::Waits { missing, .. } if !missing.is_empty() => {
            (format!("until these voters have the same files: {}", missing.join(", ")), missing)
        }
        Stage::Refused(reason) => (format!("because the files are not used: {reason}"), Vec::new()),
        Stage::Waits { .. } | Stage::Unversioned | Stage::Trying | Stage::Current => {
            return Report::new("healthy", json!({ "healthy": true, "deployed": true }));
        }
    };
    Report::new(
        format!("this node is back, but the deployment is incomplete. The cluster {runs} {reason}"),
        json!({ "healthy": true, "deployed": false, "waits_for": missing }),
    )
}

/// Repeats a check until it passes, or the time is over.
///
/// # Errors
/// That of the last check.
pub(crate) async fn repeat(
    check: impl AsyncFn() -> Result<Report>,
    limit: Duration,
) -> Result<Report> {
    let began = Instant::now();
    loop {
        match check().await {
            Err(_) if began.elapsed() < limit => sleep(INTERVAL).await,
            outcome => return outcome,
        }
    }
}

/// Gets an answer also from a node that accepts no more clients.
async fn status_for_health_checks(options: &Options) -> Option<NodeStatus> {
    let (endpoint, credentials) = (options.endpoints.first()?, options.credentials.as_ref());
    let node = contract::connect_monitor(endpoint, credentials, LIMIT).await.ok()?;
    node.client.node_status(tarpc::context::current()).await.ok()
}

/// Asks the node that has this status, and one of these endpoints.
pub(crate) async fn ask(options: &Options, endpoints: &[Endpoint], status: NodeStatus) -> Details {
    let ask = async |endpoint| {
        let node =
            contract::connect_monitor(endpoint, options.credentials.as_ref(), LIMIT).await.ok()?;
        let health = node.client.health(tarpc::context::current()).await.ok()?;
        let level = node.client.level(tarpc::context::current()).await.ok();
        let program = node.client.program(tarpc::context::current()).await.ok();
        let effects = node.client.effects_status(tarpc::context::current()).await.ok().flatten();
        let backups = node.client.report(tarpc::context::current(), Topic::Backups).await.ok();
        let backups = backups.and_then(|json| serde_json::from_slice(&json).ok());
        let (status, health) = (status.clone(), Some(health));
        let is_meant = format!("{:016x}", node.theirs.node) == status.id;
        is_meant.then_some(Details {
            status,
            health,
            level,
            program,
            effects,
            backups,
            commit: None,
        })
    };
    let answers: FuturesUnordered<_> = endpoints.iter().map(ask).collect();
    let first = timeout(LIMIT, answers.filter_map(std::future::ready).next()).await;
    first.ok().flatten().unwrap_or(Details { status, ..Details::default() })
}

/// Returns which process of the node does not work, and its state.
fn failed_process(status: &NodeStatus) -> Option<String> {
    // A restart does not help a slow command, one that waits for a snapshot, or a switch.
    let machine = status.machine_state();
    let runs = machine.runs() || machine == MachineState::Switching;
    // Raft attaches the state machine only after the node belongs to a cluster.
    if status.cluster.is_some() && !runs {
        Some(format!("state-machine: {}", status.state_machine))
    } else if !status.finds_peers() {
        Some(format!("member: {}", status.member))
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recorded::sentence;

    fn status(cluster: bool, state_machine: &str, member: &str) -> NodeStatus {
        NodeStatus {
            name: "node1".to_owned(),
            id: "1".to_owned(),
            cluster: cluster.then(|| "c1".to_owned()),
            role: "candidate".to_owned(),
            state_machine: state_machine.to_owned(),
            member: member.to_owned(),
            ..NodeStatus::default()
        }
    }

    #[test]
    fn health_depends_only_on_the_nodes_own_processes() {
        for (cluster, machine, member, expected) in [
            (true, "attached", "connected", None),
            (true, "attached", "not used", None),
            (true, "busy with entry 7 for 4 s", "connected", None),
            (true, "switching to version 00000000000000ab", "connected", None),
            (false, "detached", "connected", None),
            (true, "detached", "connected", Some("state-machine: detached")),
            (true, "attached", "refused", Some("member: refused")),
            (false, "detached", "refused", Some("member: refused")),
        ] {
            assert_eq!(failed_process(&status(cluster, machine, member)).as_deref(), expected);
        }
    }

    #[test]
    fn recorded_states_decide_whether_a_restart_can_help() {
        for (name, helps) in [
            ("status/attached", false),
            ("status/busy", false),
            ("status/busy-with-snapshot", false),
            ("status/switching", false),
            ("status/absent", true),
            ("status/stuck", true),
        ] {
            let status = status(true, sentence(name), sentence("member/connected"));
            assert_eq!(failed_process(&status).is_some(), helps, "{name}");
        }
    }
}
