//! Reads and writes what the cluster has [decided](protocol::machine::decisions) about a version.
//!
//! Where the log cannot take a refusal, a file in the directory of each node of this machine keeps it. That holds the cluster back,
//! too, because a switch needs each voter that is not dead.

use std::time::Duration;

use anyhow::{Context, Result};
use protocol::client::health::connect_monitor;
use protocol::client::operator::{Operator, Request};
use protocol::machine::decisions::{Decision, LEVEL, Outcome, Until};
use protocol::machine::versions::FailedCheck;
use protocol::tables::brakes::Brakes;
use protocol::tables::lineage::Lineage;
use raft_client::Options;
use serde::de::DeserializeOwned;

use super::nodes::{ANSWER_LIMIT, Change, Node, within};
use crate::supervisor::control::Description;

/// Longest wait for an entry.
const WRITE_LIMIT: Duration = Duration::from_secs(20);

/// What is known about the new version of a change.
pub(super) struct Past {
    pub(super) is_rolled_back: bool,
    pub(super) decision: Option<Decision>,
}

impl Past {
    pub(super) async fn read(cluster: &Description, change: &Change) -> Result<Self> {
        let brakes: Brakes = ask(cluster, change, &Request::Brakes).await?;
        let lineage: Lineage = ask(cluster, change, &Request::Lineage).await?;

        let mut files =
            change.nodes.iter().filter_map(|it| FailedCheck::read(&it.description.directory));
        let in_file = files.find(|it| it.version == change.new).map(
            |FailedCheck { reason, until, .. }| Decision {
                version: change.new,
                replaces: change.old,
                outcome: Outcome::Refused { reason, until },
            },
        );
        Ok(Self {
            is_rolled_back: brakes.barred.contains(&change.new),
            decision: in_file.or_else(|| lineage.decision_about(change.new).cloned()),
        })
    }

    /// Returns the reason of the refusal, and what ends it now.
    pub(super) fn refusal(&self, change: &Change) -> Option<(&str, Until)> {
        let Decision { replaces, outcome: Outcome::Refused { reason, until }, .. } =
            self.decision.as_ref()?
        else {
            return None;
        };
        // A version in between is the usual way to remove a function, and the old comparison says nothing about that version.
        Some((reason, if *replaces == change.old { *until } else { Until::Passes }))
    }

    /// Whether only a dry run could find the cause of the refusal.
    pub(super) fn has_refusal_by_commands(&self) -> bool {
        let outcome = self.decision.as_ref().map(|it| &it.outcome);
        matches!(outcome, Some(Outcome::Refused { until, .. }) if *until > Until::Passes)
    }

    /// Keeps each node from offering the new version by itself. A refusal that is harder to end stays.
    pub(super) async fn refuse(
        &self,
        cluster: &Description,
        change: &Change,
        (reason, until): (String, Until),
    ) -> Result<()> {
        if self.refusal(change).is_some_and(|known| known.1 > until || known == (&reason, until)) {
            return Ok(());
        }
        if write(cluster, change, Outcome::Refused { reason: reason.clone(), until }).await {
            return remove_files(change);
        }

        for node in &change.nodes {
            let (directory, boot) = (&node.description.directory, node.status.boot);
            let failed = FailedCheck { version: change.new, boot, reason: reason.clone(), until };
            failed
                .write(directory)
                .with_context(|| format!("cannot note the refusal in {}", directory.display()))?;
        }
        Ok(())
    }
}

/// Lets the nodes offer the new version by themselves, if it was refused.
pub(super) async fn end_refusal(cluster: &Description, change: &Change) -> Result<()> {
    remove_files(change)?;
    // An operator's offer counts without the entry, and its version may be what lets the cluster answer again.
    if Past::read(cluster, change).await.is_ok_and(|past| past.refusal(change).is_some()) {
        write(cluster, change, Outcome::Passed).await;
    }
    Ok(())
}

/// Lets the nodes offer the new version by themselves, also if it was rolled back or lacks a migration. Returns whether the
/// log says so.
pub(super) async fn force(cluster: &Description, change: &Change) -> Result<bool> {
    remove_files(change)?;
    Ok(write(cluster, change, Outcome::Forced).await)
}

/// Whether this text of a node says that a decision holds its files back.
pub(super) async fn is_named_in(cluster: &Description, text: &str) -> bool {
    let Options { credentials, timeout, .. } = cluster.client_options();
    for node in &cluster.nodes {
        let in_log = async {
            let node =
                Operator::connect(&node.endpoint(), credentials.as_ref(), 0, timeout).await.ok()?;
            node.call::<Lineage>(&Request::Lineage, timeout).await.ok()
        };
        let in_log = in_log.await.unwrap_or_default().decisions;
        if in_log.iter().any(|it| text.contains(&it.to_string()))
            || FailedCheck::read(&node.directory).is_some_and(|it| text.contains(&it.reason))
        {
            return true;
        }
    }
    false
}

fn remove_files(change: &Change) -> Result<()> {
    for directory in change.nodes.iter().map(|node| &node.description.directory) {
        if FailedCheck::read(directory).is_some_and(|it| it.version == change.new) {
            FailedCheck::remove(directory)
                .with_context(|| format!("cannot end the refusal in {}", directory.display()))?;
        }
    }
    Ok(())
}

/// Returns whether the log has the decision.
async fn write(cluster: &Description, change: &Change, outcome: Outcome) -> bool {
    let decision = Decision { version: change.new, replaces: change.old, outcome: outcome.clone() };
    let is_written = has_level(cluster, change).await
        && ask::<()>(cluster, change, &Request::Decide { decision }).await.is_ok();

    // A follower applies the entry after the leader has answered, and until then goes by the former decision.
    let has_spread = async {
        for node in &change.nodes {
            while let Ok(lineage) = ask_node::<Lineage>(cluster, node, &Request::Lineage).await {
                if lineage
                    .decision_about(change.new)
                    .is_some_and(|it| acts_like(&it.outcome, &outcome))
                {
                    break;
                }
                tokio::time::sleep(super::INTERVAL).await;
            }
        }
    };
    if is_written {
        // A node that is further behind does not hold up the command.
        _ = tokio::time::timeout(ANSWER_LIMIT, has_spread).await;
    }
    is_written
}

/// The log keeps only the beginning of a reason.
fn acts_like(known: &Outcome, written: &Outcome) -> bool {
    match (known, written) {
        (Outcome::Refused { until: one, .. }, Outcome::Refused { until: other, .. }) => {
            one == other
        }
        _ => known == written,
    }
}

async fn has_level(cluster: &Description, change: &Change) -> bool {
    let credentials = cluster.client_options().credentials;
    let level = async {
        let endpoint = change.nodes.first()?.description.endpoint();
        let node = connect_monitor(&endpoint, credentials.as_ref(), ANSWER_LIMIT).await.ok()?;
        node.client.level(within(ANSWER_LIMIT)).await.ok()
    };
    level.await.is_some_and(|it| it.cluster >= LEVEL)
}

/// Asks the node that has seen the most of the log.
async fn ask<T: DeserializeOwned>(
    cluster: &Description,
    change: &Change,
    request: &Request,
) -> Result<T> {
    let node =
        change.nodes.iter().max_by_key(|node| node.status.commit_index).context("no node runs")?;
    ask_node(cluster, node, request).await
}

async fn ask_node<T: DeserializeOwned>(
    cluster: &Description,
    node: &Node,
    request: &Request,
) -> Result<T> {
    let Options { credentials, timeout, .. } = cluster.client_options();
    let answer = async {
        let operator =
            Operator::connect(&node.description.endpoint(), credentials.as_ref(), 0, timeout)
                .await?;
        anyhow::Ok(operator.call(request, WRITE_LIMIT).await?)
    };
    answer.await.map_err(|error| {
        anyhow::anyhow!("{} does not say whether the version was refused: {error}. Nothing was changed. Try again", node.name())
    })
}
