//! What a running node must have before it is restarted with this release. Afterwards, its clients would notice the lack.

use anyhow::{Context, Result, bail};
use protocol::client::health::connect_monitor;
use protocol::level::FLOOR;
use protocol::machine::versions::Version;
use state_machine::{bytes_of_tables, step_to_edition};

use super::nodes::{self, ANSWER_LIMIT, Node, within};
use super::trial::Trial;
use crate::supervisor::control::Description;

/// Refuses a cluster that this release cannot join node by node.
pub(crate) async fn check_level(cluster: &Description) -> Result<()> {
    let credentials = cluster.client_options().credentials;
    for node in &cluster.nodes {
        let monitor = connect_monitor(&node.endpoint(), credentials.as_ref(), ANSWER_LIMIT).await;
        let Ok(monitor) = monitor else { continue };
        let Ok(level) = monitor.client.level(within(ANSWER_LIMIT)).await else { continue };
        let Ok(status) = monitor.client.node_status(within(ANSWER_LIMIT)).await else { continue };

        // This release raises the level by itself, as soon as there is a leader.
        if level.cluster < FLOOR && is_earlier(&status.version) {
            bail!(
                "{} runs release {} at level {}, and this release joins a running cluster only at level {FLOOR}. \
                 With release 0.1.22 on all nodes, run `outrigger level release` on each machine, and try again. \
                 Otherwise stop all nodes, and then start them with this release",
                node.name,
                status.version,
                level.cluster
            );
        }
    }
    Ok(())
}

/// Refuses tables that this release would not admit.
pub(crate) async fn check_edition(cluster: &Description) -> Result<()> {
    let nodes = nodes::ask_all(cluster).await;
    let with_tables = |node: &&Node| bytes_of_tables(&node.description.directory).is_some();
    let earlier = nodes.iter().filter(with_tables).filter(|node| is_earlier(&node.status.version));
    let Some(node) = earlier.max_by_key(|node| node.status.applied_index) else { return Ok(()) };

    let step = step_to_edition(&node.description.directory)
        .with_context(|| format!("cannot read the tables of {}", node.name()))?;
    let Some(step) = step else { return Ok(()) };

    // Without a version, no trial can ask the program for its package.
    let Some(version) = node.program.cluster else {
        bail!(
            "no node was restarted, because this release may refuse each command. If the program has no package for Python or \
             TypeScript, restart the service of each node yourself. Otherwise {step}"
        );
    };
    if may_have_package(node, version).await {
        bail!("no node was restarted, because this release would refuse each command: {step}");
    }
    Ok(())
}

/// Returns a line for the operator if the nodes run, but refuse each command because their tables lack the edition.
pub(crate) async fn warning_of_edition(cluster: &Description) -> Option<String> {
    let directory = &cluster.nodes.first()?.directory;
    bytes_of_tables(directory)?;
    step_to_edition(directory).ok()??;

    // Only the nodes know whether the program has a package, and only the leader has looked for old times.
    let (leader, _) = cluster.leader().await?;
    let credentials = cluster.client_options().credentials;
    let monitor = connect_monitor(&leader, credentials.as_ref(), ANSWER_LIMIT).await.ok()?;
    let failure = monitor.client.health(within(ANSWER_LIMIT)).await.ok()?.failure?;
    Some(format!("warning: commands are refused: {failure}\n"))
}

/// A program without a package is admitted at once. One that does not start has probably got the new package already.
async fn may_have_package(node: &Node, version: Version) -> bool {
    let Ok(trial) = Trial::start(node, version, 0).await else { return true };
    let surroundings = trial.surroundings().await;
    trial.end().await;
    surroundings.map_or(true, |it| it.may_have_package())
}

/// Whether a node runs a release before 0.2.0.
fn is_earlier(release: &str) -> bool {
    release.starts_with("0.0.") || release.starts_with("0.1.")
}
