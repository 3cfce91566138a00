//! `upgrade`: brings a changed program, or a new Outrigger, into a running cluster.
//!
//! | module | content |
//! |---|---|
//! | [`nodes`] | asks the nodes of this machine about the versions of their program |
//! | [`history`], [`trial`], [`comparison`] | old commands; a version that runs them; both versions side by side |
//! | [`dry_run`], [`findings`] | the same for tables, on the data that each command has met; what it has found, and has not tried |
//! | [`differences`], [`waiting`] | groups the answers that differ; tries the timers and effects that wait |
//! | [`recorded_changes`] | the same for the rows, timers, effects and workflows that differ |
//! | [`commits`] | whether a version is an old one: by its migrations, and by its commit |
//! | [`admission`], [`objection`] | why a trial ends an upgrade; `--force` |
//! | [`decisions`] | keeps a refusal in the log, and ends it |
//! | [`replay_check`] | replays the workflows that wait with the new version |
//! | [`probe`] | `upgrade --check`, which an orchestrator runs after a start |
//! | [`switch`] | offers a version, and waits until the cluster runs it |
//! | [`deployed`] | the dry run and the switch as two steps, for `deploy` |
//! | [`restart`] | restarts the nodes, for everything that is not a version |
//! | [`new_release`] | what a running node must have before it gets this release |
//! | [`snapshot`] | the snapshots of a restart, and of `save` |
//! | [`check`] | `outrigger check`, which tries a program without a cluster |
//! | [`level`] | `outrigger level`, which keeps the way back to the previous Outrigger open |

mod admission;
pub(crate) mod check;
pub(crate) mod commits;
mod comparison;
mod decisions;
pub(crate) mod deployed;
mod differences;
mod dry_run;
mod findings;
mod history;
pub(crate) mod level;
pub(crate) mod new_release;
pub(crate) mod nodes;
mod objection;
mod probe;
mod recorded_changes;
mod replay_check;
mod restart;
mod snapshot;
mod switch;
pub(crate) mod trial;
mod waiting;

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use clap::Args;
use protocol::machine::versions::Version;

pub(crate) use self::comparison::OnDifference;
use self::comparison::Terms;
use self::decisions::Past;
use self::nodes::Change;
use self::objection::Objection;
pub(crate) use self::snapshot::{client_at, take_snapshot};
use self::switch::Outcome;
use protocol::client::operator::{Operator, Request};
use raft_client::Options;

use crate::os::error::usage;
use crate::os::output::print;
use crate::os::shell::{invoked_as, with_paths};
use crate::os::waiting::runtime;
use crate::supervisor::cluster_readiness;
use crate::supervisor::commands::ClusterArgs;
use crate::supervisor::control::{Description, RunningSupervisor};

/// Longest time to wait for a node whose state machine does not catch up.
const STALL_LIMIT: Duration = Duration::from_mins(2);
const INTERVAL: Duration = Duration::from_millis(50);
const NOTHING_CHANGED: &str = "Nothing was changed (--dry-run).\n";

/// Arguments of `outrigger upgrade`.
#[derive(Args, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct Upgrade {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Show what the new version would do with recent commands, and waiting timers and effects, and do not
    /// switch. An objection lasts, as without this flag
    #[arg(long, conflicts_with = "program")]
    dry_run: bool,
    /// For a probe after a start: fail unless `health --rollout` passes. If the files have changed, go on
    /// as with --dry-run
    #[arg(long, conflicts_with_all = ["dry_run", "recompute", "program"])]
    check: bool,
    /// Switch although the dry run objects, or the version was refused or rolled back. The log says who did
    /// it. The new version must still start on each node, and load the state. With a VERSION, which --check
    /// needs, it counts only for that version
    #[arg(long, value_name = "VERSION", require_equals = true, value_parser = parse_version, conflicts_with = "dry_run")]
    #[allow(clippy::option_option, reason = "a flag whose value is optional")]
    force: Option<Option<Version>>,
    /// For scripts of release 0.1.22, which also expect it to stop a cluster of `outrigger dev`
    #[arg(long, hide = true, conflicts_with_all = ["recompute", "program"])]
    strict: bool,
    /// Go on although answers, rows, timers, effects, workflows or schedules differ in the dry run. Unlike
    /// --force, it keeps the other checks
    #[arg(long, conflicts_with_all = ["recompute", "program"])]
    accept_differences: bool,
    /// How long the dry run compares commands [default: 1m]
    #[arg(long, value_name = "TIME", value_parser = parse_time, conflicts_with_all = ["recompute", "program"])]
    trial_time: Option<Duration>,
    /// Do not save the state first. The new program then runs the commands since the last snapshot
    /// again, and its rules decide their results. For an old program that cannot run
    #[arg(long, visible_alias = "no-snapshot")]
    recompute: bool,
    /// New program and arguments, for a cluster of `outrigger dev`. Omit them if only the files of
    /// the program have changed
    #[arg(last = true, value_name = "PROGRAM")]
    program: Vec<String>,
}

pub(crate) fn parse_time(text: &str) -> Result<Duration> {
    let time = humantime::parse_duration(text)?;
    ensure!(!time.is_zero(), "a dry run needs some time. To pass it, use --force");
    Ok(time)
}

fn parse_version(text: &str) -> Result<Version> {
    Version::parse(text).context("a version has 16 hexadecimal digits, as in `outrigger log`")
}

pub(crate) fn upgrade(upgrade: &Upgrade) -> Result<ExitCode> {
    if upgrade.check && upgrade.force == Some(None) {
        return Err(usage(
            "a probe also runs for later versions, so name the one to pass: --check --force=VERSION",
        ));
    }

    let mut found = upgrade.cluster.find()?;
    runtime()?.block_on(async {
        if upgrade.check {
            let terms = upgrade.terms(&found.description, None);
            let checked = probe::run(&found.description, terms, upgrade.force.flatten()).await;
            return checked.map(|()| ExitCode::SUCCESS);
        }
        // Otherwise they would count as broken, and their state would not be saved.
        cluster_readiness::wait_for_starting(&found.description).await;
        new_release::check_level(&found.description).await?;
        let cluster = found.description.clone();
        let upgrading = async {
            if upgrade.program.is_empty() {
                upgrade.to_present_files(&mut found).await
            } else {
                upgrade.to_other_command(&mut found).await
            }
        };
        tokio::select! {
            done = upgrading => done.map(|()| ExitCode::SUCCESS),
            never = accept_results(&cluster), if upgrade.recompute && !upgrade.dry_run => match never {},
        }
    })
}

/// Does what `outrigger recompute` does, whenever the cluster waits for that.
async fn accept_results(cluster: &Description) -> ! {
    let Options { credentials, connect_timeout, .. } = cluster.client_options();
    loop {
        if let Some((leader, _)) = raft_client::Client::new(cluster.client_options()).leader().await
            && let Ok(leader) =
                Operator::connect(&leader, credentials.as_ref(), 0, connect_timeout).await
            && leader.call(&Request::Recompute { unchecked: false }, STALL_LIMIT).await == Ok(true)
        {
            print("Old commands give other results now. They are accepted (--recompute).\n");
            // The other copies are restored from the accepted one.
            tokio::time::sleep(STALL_LIMIT).await;
        }
        tokio::time::sleep(5 * INTERVAL).await;
    }
}

/// Upgrades after a file of the program was saved. Restarts no node.
pub(crate) async fn upgrade_saved(cluster: &Description) -> Result<()> {
    let Some(change) = Change::read(cluster).await? else {
        bail!("the cluster has no version of the program yet. `outrigger status --all` says why");
    };
    if change.needs_switch() {
        let terms =
            Terms { is_of_author: true, on_difference: OnDifference::Accept, ..Terms::default() };
        admission::raise_or_pass(cluster, &change, terms).await?.confirm()?;
        return switch::run(cluster, &change, false, "restore the files").await.map(drop);
    }
    // This withdraws the offer of other files.
    for node in &change.nodes {
        node.offer(change.new, false).await?;
    }
    print(&unchanged(change.old));
    Ok(())
}

impl Upgrade {
    async fn to_present_files(&self, found: &mut RunningSupervisor) -> Result<()> {
        match Change::read(&found.description).await? {
            Some(change) if change.needs_switch() || self.recompute && change.is_any_down() => {
                return self.switch(found, &change).await;
            }
            Some(change) => {
                print(&unchanged(change.old));
                if self.dry_run {
                    replay_check::show_old_ways(&found.description, &change).await;
                }
            }
            None if self.dry_run => {
                print("No running node here keeps versions of a program. Nothing is compared.\n");
            }
            None => {}
        }
        if self.dry_run {
            new_release::check_edition(&found.description).await?;
            new_release::check_client_auth(&found.description).await?;
            print("Without --dry-run, the nodes are restarted one after the other.\n");
            return Ok(());
        }
        restart::one_by_one(found, &[], !self.recompute).await
    }

    async fn switch(&self, found: &mut RunningSupervisor, change: &Change) -> Result<()> {
        let terms = self.terms(&found.description, Some(change.new));
        if !self.dry_run
            && !terms.is_forced
            && change.old != change.new
            && Past::read(&found.description, change).await?.is_rolled_back
        {
            // Those files stay installed until somebody corrects them, and a new library or release must not wait for that.
            print(
                "The files have a version that was rolled back. The nodes are restarted on the cluster's version.\n",
            );
            restart::one_by_one(found, &[], !self.recompute).await?;
            return Err(Objection::RolledBack.into_error(change.old));
        }

        if self.recompute {
            admission::check_without_dry_run(&found.description, change, terms).await?;
            comparison::show_recomputed(change).await?;
        } else {
            admission::raise_or_pass(&found.description, change, terms).await?.confirm()?;
        }
        if change.old != change.new {
            commits::tell(&found.description, change, !self.dry_run).await;
        }
        if self.dry_run {
            print(NOTHING_CHANGED);
            return Ok(());
        }
        let way_back = if change.nodes.iter().any(comparison::has_tables) {
            format!("{} rollback{}", invoked_as(), self.cluster.as_flag())
        } else {
            format!("restore the files, and run `{}` again", self.as_command())
        };
        let outcome = switch::run(&found.description, change, self.recompute, &way_back).await?;
        if !restart::has_old_executable(&found.description) {
            return Ok(());
        }
        // After a restart, the node would offer the version without `recompute`. And the switch may bring the edition.
        if outcome == Outcome::Waits
            && (self.recompute || new_release::check_edition(&found.description).await.is_err())
        {
            print("Outrigger was replaced, too. After the switch, run `upgrade` here again.\n");
            return Ok(());
        }
        print("Outrigger was replaced, too, so the nodes are restarted.\n");
        restart::one_by_one(found, &[], !self.recompute).await
    }

    async fn to_other_command(&self, found: &mut RunningSupervisor) -> Result<()> {
        let before = nodes::ask_all(&found.description).await;
        let old = before.iter().find_map(|node| node.program.cluster);
        let old_command = found.description.nodes.first().map(|node| node.program.join(" "));
        // The nodes may run in another directory than this command.
        let program = with_paths(&self.program);
        restart::one_by_one(found, &program, !self.recompute).await?;
        let change = Change::read(&found.description).await?;
        // The nodes may have switched by themselves, when the last one started.
        let change = change.map(|change| Change { old: old.unwrap_or(change.old), ..change });
        let Some(change) = change.filter(Change::needs_switch) else { return Ok(()) };
        let way_back = format!("{} -- {}", self.as_command(), old_command.unwrap_or_default());
        let terms = self.terms(&found.description, Some(change.new));
        let checked = admission::check_without_dry_run(&found.description, &change, terms).await;
        checked.map_err(|error| {
            anyhow!("{error}\nThe nodes keep the new command. To give them the old one: {way_back}")
        })?;

        if self.recompute {
            comparison::show_recomputed(&change).await?;
        } else {
            print(
                "A new command gets no dry run: no old command, timer or effect was tried with it.\n",
            );
        }
        switch::run(&found.description, &change, self.recompute, &way_back).await.map(drop)
    }

    /// Only the terms for a `new` version can be forced.
    fn terms(&self, cluster: &Description, new: Option<Version>) -> Terms {
        // The author of a program changes its behaviour all day, so a cluster of `dev` only shows the differences.
        let accepts = self.accept_differences || cluster.is_whole_cluster && !self.strict;
        let mut on_difference = OnDifference::of_operator(accepts);
        // No switch would follow the answer.
        if on_difference == OnDifference::Ask && (self.dry_run || self.check) {
            on_difference = OnDifference::Stop;
        }

        Terms {
            limit: self.trial_time.unwrap_or(Terms::default().limit),
            is_forced: new.is_some()
                && self.force.is_some_and(|named| named.is_none() || named == new),
            is_of_author: false,
            on_difference,
        }
    }

    fn as_command(&self) -> String {
        format!("{} upgrade{}", invoked_as(), self.cluster.as_flag())
    }
}

fn unchanged(version: Version) -> String {
    format!("The files of the program have the cluster's version, {version}.\n")
}
