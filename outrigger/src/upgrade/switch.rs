//! Offers a version on the nodes of this machine, and waits until the cluster runs it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use protocol::compat::MachineState;
use protocol::machine::versions::{Offer, ProgramStatus, Stage, Version};
use protocol::tables::SIZE_QUERY;
use raft_client::{Client, DEFAULT_SNAPSHOT_TIMEOUT};
use state_machine::bytes_of_tables;
use tokio::task::JoinSet;

use super::nodes::{self, Change, Kept, Node};
use super::{INTERVAL, STALL_LIMIT, decisions};
use crate::os::output::print;
use crate::supervisor::cluster_readiness::CatchUp;
use crate::supervisor::control::Description;

/// Time in which the nodes hear of each other's offers, and the leader writes the switch.
const NEWS_TIME: Duration = Duration::from_secs(2);
/// Time after the switch from which a failure belongs to the new version.
const FAILS_AFTER: Duration = Duration::from_secs(10);

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Switched,
    /// Other machines do not have the version yet.
    Waits,
}

/// Prints the result. `way_back`: what the user must do to get the old version again.
pub(super) async fn run(
    cluster: &Description,
    change: &Change,
    recompute: bool,
    way_back: &str,
) -> Result<Outcome> {
    decisions::end_refusal(cluster, change).await?;
    let mut wait = Wait::new(change);
    for node in &change.nodes {
        wait.offer(node, recompute).await?;
    }
    for name in cluster.nodes.iter().map(|node| &node.name) {
        if !wait.unseen.contains_key(name.as_str()) {
            print(&format!(
                "{name} does not run. If it votes, the switch waits until it counts as dead.\n"
            ));
        }
    }
    let Change { old, new, .. } = *change;
    let mut late = BTreeSet::new();
    let has_tables =
        change.nodes.iter().any(|it| bytes_of_tables(&it.description.directory).is_some());
    // A version answers a query only after its migrations. They can still fail, and so can the replay check of its workflows.
    let (mut is_migrated, mut query) = (!has_tables, JoinSet::new());
    loop {
        is_migrated |= query.try_join_next().is_some_and(|it| it.unwrap_or(false));
        let mut nodes = nodes::ask_all(cluster).await;
        for node in &nodes {
            // It was paused, or its `raft` did not run. It may fail again meanwhile.
            if !wait.asked.contains(node.name()) && late.insert(node.name().to_owned()) {
                match node.keep().await {
                    Ok(Kept::Version(kept)) if kept == new => {
                        drop(wait.offer(node, recompute).await);
                    }
                    Ok(Kept::Version(_) | Kept::Unusable(_)) => {}
                    Ok(Kept::NotRunning) | Err(_) => _ = late.remove(node.name()),
                }
            }
        }
        nodes.retain(|node| wait.asked.contains(node.name()));
        wait.observe(&nodes);
        if wait.is_over(&nodes) && !is_migrated && query.is_empty() {
            let client = Client::new(cluster.client_options());
            query.spawn(async move {
                client.query(SIZE_QUERY.into()).await.is_ok()
                    && super::replay_check::has_passed_switch(&client, new).await
            });
        } else if wait.is_over(&nodes) && is_migrated {
            let back = (old != new).then(|| format!(" To go back to {old}: {way_back}"));
            print(&format!("The cluster runs version {new}.{}\n", back.unwrap_or_default()));
            return Ok(Outcome::Switched);
        }
        let mut decided = nodes.iter().filter(|node| !wait.may_relent(node, &nodes));
        if let Some(reason) = decided.find_map(|node| wait.failure_of(node, &nodes, way_back)) {
            bail!(reason);
        }
        if !cluster.is_whole_cluster
            && wait.changed.elapsed() > NEWS_TIME
            && let Some(count) = nodes.iter().find_map(|node| wait.count_of(node))
        {
            print(&format!(
                "Version {new}: {count}.\nThe cluster keeps version {old} until all have it. Run \
                 `upgrade` on their machines.\n"
            ));
            return Ok(Outcome::Waits);
        }
        let is_trying = nodes.iter().any(|node| node.program.stage == Stage::Trying);
        let may_migrate =
            !is_migrated && nodes.iter().any(|node| node.program.running == Some(new));
        if wait.stalled()
            > if is_trying || may_migrate { DEFAULT_SNAPSHOT_TIMEOUT } else { STALL_LIMIT }
        {
            bail!(wait.explain(&nodes));
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

/// What has become of the offers.
struct Wait<'a> {
    change: &'a Change,
    /// Offers that `raft` has not seen. Its stage is still that of an earlier offer.
    unseen: BTreeMap<String, Offer>,
    /// The nodes that have got an offer.
    asked: BTreeSet<String>,
    /// The commit index at the switch. A command up to it may break the new version, too.
    wanted: Option<u64>,
    stages: Vec<(Option<Version>, Stage)>,
    /// When `stages` last changed.
    changed: Instant,
    catch_up: CatchUp,
    /// Why the new version has last failed at an entry.
    failure: Option<String>,
    /// When a node was first seen to fail.
    fails_since: Option<Instant>,
}

impl<'a> Wait<'a> {
    fn new(change: &'a Change) -> Self {
        Self {
            change,
            unseen: BTreeMap::new(),
            asked: BTreeSet::new(),
            wanted: None,
            stages: Vec::new(),
            changed: Instant::now(),
            catch_up: CatchUp::new(),
            failure: None,
            fails_since: None,
        }
    }

    async fn offer(&mut self, node: &Node, recompute: bool) -> Result<()> {
        self.unseen.insert(node.name().to_owned(), node.offer(self.change.new, recompute).await?);
        self.asked.insert(node.name().to_owned());
        Ok(())
    }

    fn observe(&mut self, nodes: &[Node]) {
        let is_ill = |it: &Node| {
            it.cannot_run.is_some() || !MachineState::of(&it.status.state_machine).is_normal()
        };
        self.fails_since = self.fails_since.or(nodes.iter().any(is_ill).then(Instant::now));
        let mut fail = nodes.iter().filter(|node| node.status.poison_index > 0);
        if let Some(node) = fail.find(|node| node.program.cluster == Some(self.change.new)) {
            self.failure.get_or_insert_with(|| node.status.state_machine.clone());
        }
        let stages = nodes.iter().map(|node| (node.program.cluster, node.program.stage.clone()));
        let stages: Vec<_> = stages.collect();
        if stages != self.stages {
            (self.stages, self.changed) = (stages, Instant::now());
        }
        for node in nodes {
            // Another `upgrade` can replace the offer before it is seen here.
            let is_seen = self.unseen.get(node.name()) == node.program.offer.as_ref();
            if is_seen || self.changed.elapsed() > FAILS_AFTER {
                self.unseen.remove(node.name());
            }
            if node.program.cluster == Some(self.change.new) {
                self.wanted.get_or_insert(node.status.commit_index);
            }
            self.catch_up.observe(&node.status, self.wanted.unwrap_or_default());
        }
    }

    fn stalled(&self) -> Duration {
        self.catch_up.stalled().min(self.changed.elapsed())
    }

    fn is_over(&self, nodes: &[Node]) -> bool {
        let new = Some(self.change.new);
        let runs = |Node { program, status, .. }: &Node| {
            (program.cluster, program.running) == (new, new)
                && self.wanted.is_some_and(|wanted| status.applied_index >= wanted)
        };
        !nodes.is_empty() && nodes.iter().all(runs)
    }

    /// A node that lacks the old version refuses whenever it does not see the others run that one.
    /// That also happens while they switch.
    fn may_relent(&self, node: &Node, nodes: &[Node]) -> bool {
        node.cannot_run.is_some()
            && nodes.iter().any(|other| other.cannot_run.is_none())
            && self.stalled() <= FAILS_AFTER
    }

    fn failure_of(&self, node: &Node, all: &[Node], way_back: &str) -> Option<String> {
        let (Change { old, new, .. }, name) = (self.change, node.name());
        let ProgramStatus { cluster, offer, stage, .. } = &node.program;
        let machine = &node.status.state_machine;
        if self.unseen.contains_key(name) {
            return None;
        }
        if old != new && offer.is_some_and(|it| it.version == *old && !it.by_operator) {
            let is_back = |it: &Node| [it.program.running, it.program.cluster] == [Some(*old); 2];
            let end = match stage {
                // A trial that begins before `raft` knows the entry fails, and is repeated.
                Stage::Refused(why) if *cluster != Some(*old) && self.stalled() > FAILS_AFTER => {
                    format!(
                        "The cluster cannot go back: {why}\nCommands wait. Correct the program, and upgrade again."
                    )
                }
                _ if all.iter().all(is_back) => {
                    format!("The cluster has gone back to version {old}.")
                }
                // Another voter has restarted, and does not know the previous version.
                Stage::Waits { .. } if self.stalled() > STALL_LIMIT / 2 => {
                    format!("Commands wait. To go back: {way_back}")
                }
                Stage::Refused(_)
                | Stage::Waits { .. }
                | Stage::Trying
                | Stage::Current
                | Stage::Unversioned => {
                    return None;
                }
            };
            let failure = self.failure.clone().or_else(|| node.description.last_failure());
            let failure = failure.unwrap_or_else(|| node.description.last_output());
            return Some(format!(
                "version {new} has failed at the switch, and has changed nothing: {failure}\n{end}"
            ));
        }
        if let Stage::Refused(reason) = stage {
            let reason = reason.trim_end();
            return Some(format!(
                "{name} refuses version {new}: {reason}\nThe cluster keeps version {old}."
            ));
        }
        if *cluster == Some(*new) {
            let fails = !MachineState::of(machine).is_normal() || node.cannot_run == Some(*new);
            // After a failed migration, the nodes go back by themselves.
            let has_tables = bytes_of_tables(&node.description.directory).is_some();
            let has_lasted =
                !has_tables || self.fails_since.is_some_and(|at| at.elapsed() > 3 * FAILS_AFTER);
            return (fails && has_lasted && self.stalled() > FAILS_AFTER).then(|| {
                let output = node.description.last_output();
                format!(
                    "the cluster has switched to version {new}, but {name} does not work: {machine}\n\
                     {output}\nCorrect the program, and upgrade again. To go back: {way_back}"
                )
            });
        }
        let other = offer.map(|offer| offer.version).filter(|offered| offered != new)?;
        Some(format!(
            "the files have changed again: {name} now offers version {other}. Run `upgrade` again"
        ))
    }

    /// Says how many nodes have the version, if this node only waits for others.
    fn count_of(&self, node: &Node) -> Option<String> {
        let Stage::Waits { ready, missing } = &node.program.stage else { return None };
        (!missing.is_empty() && !self.unseen.contains_key(node.name()))
            .then(|| count(*ready, missing))
    }

    fn explain(&self, nodes: &[Node]) -> String {
        let lines = nodes.iter().map(|node| {
            let state = match &node.program.stage {
                _ if node.status.leader.is_none() => "no leader is known".to_owned(),
                Stage::Trying => "the dry run has not ended".to_owned(),
                Stage::Waits { ready, missing } if !missing.is_empty() => count(*ready, missing),
                Stage::Waits { .. } | Stage::Refused(_) | Stage::Current | Stage::Unversioned => {
                    node.status.state_machine.clone()
                }
            };
            format!("\n{}: {state}", node.name())
        });
        self.catch_up.explain(&format!(
            "the switch to version {} makes no progress. It continues when the nodes work; \
             `outrigger status --all` shows them.{}",
            self.change.new,
            lines.collect::<Vec<_>>().concat()
        ))
    }
}

fn count(ready: usize, missing: &[String]) -> String {
    let has = if ready == 1 { "has" } else { "have" };
    format!("{ready} of {} nodes {has} it; missing: {}", ready + missing.len(), missing.join(", "))
}
