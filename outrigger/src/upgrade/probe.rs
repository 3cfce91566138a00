//! `upgrade --check`. A node tries changed files by itself, but gives them no command. This does.
//!
//! An orchestrator repeats it until it passes, and by then the newest commands are others. So a failure is
//! [a refusal](super::decisions), which a later dry run ends only if it meets the same cause again.

use anyhow::{Result, bail, ensure};
use protocol::client::operator::{Operator, Request};
use protocol::machine::decisions::{Decision, Outcome, Until};
use protocol::machine::versions::Version;
use raft_client::Options;

use super::admission;
use super::comparison::{OnDifference, Terms};
use super::decisions::{self, Past};
use super::nodes::{Change, Node};
use super::objection::Objection;
use crate::supervisor::control::Description;

/// `forced`: the version that may run in spite of any refusal.
pub(super) async fn run(
    cluster: &Description,
    terms: Terms,
    forced: Option<Version>,
) -> Result<()> {
    let obstacle = obstacle(cluster).await?;
    let may_pass = match &obstacle {
        Some(obstacle) => {
            forced.is_some_and(|it| obstacle.contains(&it.to_string()))
                || decisions::is_named_in(cluster, obstacle).await
        }
        None => true,
    };
    if may_pass
        && let Some(change) = Change::read(cluster).await?
        && compare(cluster, &change, terms, forced).await?
    {
        bail!("version {} is no longer refused. The node tries it now", change.new);
    }
    obstacle.map_or(Ok(()), |obstacle| bail!(obstacle))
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

/// Returns whether it has ended a refusal. The node must then try the version, before the rollout goes on.
async fn compare(
    cluster: &Description,
    change: &Change,
    terms: Terms,
    forced: Option<Version>,
) -> Result<bool> {
    // After a failed switch, the nodes offer the cluster's version, whatever their files are. An
    // operator has offered the new one only after its trial, or in spite of it.
    let is_settled = |node: &Node| {
        let offer = node.program.offer;
        offer.is_some_and(|it| {
            it.version == change.old || it.version == change.new && it.by_operator
        })
    };
    if change.old == change.new || change.nodes.iter().all(is_settled) {
        return Ok(false);
    }

    let past = Past::read(cluster, change).await?;
    let refusal = past.refusal(change);
    if let Some(Decision { outcome: Outcome::Forced, replaces, .. }) = past.decision {
        // The flag stays in the probe of each pod, and must not undo a later rollback.
        if past.is_rolled_back || replaces == change.old {
            return Ok(false);
        }
    }
    if forced == Some(change.new) {
        let is_logged = decisions::force(cluster, change).await?;
        ensure!(
            is_logged || !past.is_rolled_back,
            "the log has not taken the decision for version {}. Run `outrigger upgrade --force` on each node",
            change.new
        );
        return Ok(is_logged || refusal.is_some());
    }
    // The nodes do not offer the files of a version that was rolled back, and serve with the cluster's version.
    if past.is_rolled_back {
        return Ok(false);
    }

    let can_end =
        if terms.on_difference == OnDifference::Accept { Until::Accepted } else { Until::Passes };
    if let Some((reason, until)) = refusal.filter(|(_, until)| *until > can_end) {
        let objection = Objection::Refused { reason: reason.to_owned(), until };
        bail!(
            "{}\nThe new version is {}. `outrigger upgrade --dry-run` repeats its dry run.",
            objection.into_error(change.old),
            change.new
        );
    }
    admission::raise_or_pass(cluster, change, terms).await?.confirm()?;
    decisions::end_refusal(cluster, change).await?;
    Ok(refusal.is_some())
}
