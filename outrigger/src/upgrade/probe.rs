//! `upgrade --check`. A node tries changed files by itself, but gives them no command. This does.
//!
//! An orchestrator repeats it until it passes, and by then the newest commands are others. So a
//! failure holds until the node starts again, perhaps with other libraries. Even then, the node
//! offers that version only after a check has passed.

use anyhow::{Context, Result, bail};
use protocol::client::operator::{Operator, Request};
use protocol::machine::versions::FailedCheck;
use protocol::tables::brakes::Brakes;
use raft_client::Options;

use super::comparison::Terms;
use super::dry_run;
use super::nodes::{self, Change, Node};
use super::objection::Objection;
use crate::supervisor::control::Description;

pub(super) async fn run(cluster: &Description, terms: Terms) -> Result<()> {
    if let Some(obstacle) = obstacle(cluster).await? {
        if !nodes::ask_all(cluster).await.iter().any(|node| is_of_earlier_start(&obstacle, node)) {
            bail!(obstacle);
        }
        compare(cluster, terms).await?;
        bail!("the program's files have passed this time. The node tries them now");
    }
    compare(cluster, terms).await
}

/// Returns why `health --rollout` fails.
async fn obstacle(cluster: &Description) -> Result<Option<String>> {
    let Options { credentials, timeout, .. } = cluster.client_options();
    for node in &cluster.nodes {
        let node = Operator::connect(&node.endpoint(), credentials.as_ref(), 0, timeout).await?;
        if let found @ Some(_) = node.call(&Request::Rollout, timeout).await? {
            return Ok(found);
        }
    }
    Ok(None)
}

fn is_of_earlier_start(obstacle: &str, node: &Node) -> bool {
    FailedCheck::read(&node.description.directory)
        .is_some_and(|failed| failed.boot != node.status.boot && obstacle.ends_with(&failed.reason))
}

async fn compare(cluster: &Description, terms: Terms) -> Result<()> {
    let Some(change) = Change::read(cluster).await? else { return Ok(()) };
    // After a failed switch, the nodes offer the cluster's version, whatever their files are. An
    // operator has offered the new one only after its trial, or in spite of it.
    let is_settled = |node: &Node| {
        let offer = node.program.offer;
        offer.is_some_and(|it| {
            it.version == change.old || it.version == change.new && it.by_operator
        })
    };
    // The nodes do not offer the files of a version that was rolled back.
    let is_barred =
        brakes(cluster, &change).await.is_some_and(|it| it.0.barred.contains(&change.new));
    if change.old == change.new || change.nodes.iter().all(is_settled) || is_barred {
        return Ok(());
    }
    let outcome = dry_run::show(cluster, &change, terms).await;
    for Node { description, status, .. } in &change.nodes {
        let directory = &description.directory;
        let noted = match outcome.as_ref().map_err(Objection::lasting) {
            Ok(()) => FailedCheck::remove(directory),
            Err(Some(reason)) => FailedCheck::write(directory, change.new, status.boot, reason),
            Err(None) => Ok(()),
        };
        noted.with_context(|| format!("cannot note the result in {}", directory.display()))?;
    }
    outcome.map_err(|objection| objection.into_error(change.old))
}

/// Also returns whether the cluster can be rolled back.
pub(super) async fn brakes(cluster: &Description, change: &Change) -> Option<(Brakes, bool)> {
    let Options { credentials, timeout, .. } = cluster.client_options();
    let Node { description, .. } = change.nodes.first()?;
    let node =
        Operator::connect(&description.endpoint(), credentials.as_ref(), 0, timeout).await.ok()?;
    let brakes = node.call(&Request::Brakes, timeout).await.ok()?;
    Some((brakes, state_machine::bytes_of_tables(&description.directory).is_some()))
}
