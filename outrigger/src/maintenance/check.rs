//! `upgrade --check`. A node tries changed files by itself, but gives them no command. This does.
//!
//! An orchestrator repeats it until it passes, and by then the newest commands are others. So a
//! failure holds until the node starts again, perhaps with other libraries. Even then, the node
//! offers that version only after a check has passed.

use anyhow::{Context, Result, bail};
use protocol::client::operator::{Operator, Request};
use protocol::machine::versions::FailedCheck;
use raft_client::Options;

use super::comparison::{self, FailedCommand};
use super::nodes::{self, Change, Node};
use crate::control::Description;

pub(super) async fn run(cluster: &Description) -> Result<()> {
    if let Some(obstacle) = obstacle(cluster).await? {
        if !nodes::ask_all(cluster).await.iter().any(|node| is_of_earlier_start(&obstacle, node)) {
            bail!(obstacle);
        }
        compare(cluster).await?;
        bail!("the program's files have passed this time. The node tries them now");
    }
    compare(cluster).await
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

async fn compare(cluster: &Description) -> Result<()> {
    let Some(change) = Change::read(cluster).await? else { return Ok(()) };
    // After a failed switch, the nodes offer the cluster's version, whatever their files are.
    let stays = |node: &Node| node.program.offer.is_some_and(|it| it.version == change.old);
    if change.old == change.new || change.nodes.iter().all(stays) {
        return Ok(());
    }
    let outcome = comparison::show(cluster, &change).await;
    for Node { description, status, .. } in &change.nodes {
        let directory = &description.directory;
        let noted = match outcome.as_ref().map_err(anyhow::Error::downcast_ref) {
            Ok(()) => FailedCheck::remove(directory),
            Err(Some(FailedCommand { whole, .. })) => {
                FailedCheck::write(directory, change.new, status.boot, whole.clone())
            }
            Err(None) => Ok(()),
        };
        noted.with_context(|| format!("cannot note the result in {}", directory.display()))?;
    }
    outcome
}
