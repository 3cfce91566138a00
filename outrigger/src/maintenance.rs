//! `upgrade`: brings a changed program, or a new Outrigger, into a running cluster.
//!
//! | module | content |
//! |---|---|
//! | [`nodes`] | asks the nodes of this machine about the versions of their program |
//! | [`history`], [`trial`], [`comparison`] | old commands; a version that runs them; what differs |
//! | [`switch`] | offers a version, and waits until the cluster runs it |
//! | [`restart`] | restarts the nodes, for everything that is not a version |
//! | [`snapshot`] | the snapshots of a restart, and of `save` |

mod comparison;
mod history;
pub(crate) mod nodes;
mod restart;
mod snapshot;
mod switch;
pub(crate) mod trial;

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use protocol::machine::versions::Version;
use tokio::runtime::Runtime;

use self::nodes::Change;
pub(crate) use self::snapshot::{client_at, take_snapshot};
use self::switch::Outcome;
use crate::commands::{self, ClusterArgs, CommandError, print, runtime};
use crate::control::{Description, RunningSupervisor};
use crate::readiness;

/// Longest time to wait for a node whose state machine does not catch up.
const STALL_LIMIT: Duration = Duration::from_mins(2);
const INTERVAL: Duration = Duration::from_millis(50);

/// Arguments of `outrigger upgrade`.
#[derive(Args, Debug)]
pub(crate) struct Upgrade {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Only show which old commands the new version would answer differently
    #[arg(long, conflicts_with = "program")]
    dry_run: bool,
    /// Do not save the state first. The new program then runs the commands since the last snapshot
    /// again, and its rules decide their results. For an old program that cannot run
    #[arg(long, visible_alias = "no-snapshot")]
    recompute: bool,
    /// New program and arguments, for a cluster of `outrigger dev`. Omit them if only the files of
    /// the program have changed
    #[arg(last = true, value_name = "PROGRAM")]
    program: Vec<String>,
}

pub(crate) fn upgrade(upgrade: &Upgrade) -> Result<ExitCode, CommandError> {
    let mut found = upgrade.cluster.find()?;
    let runtime = runtime()?;
    // Otherwise they would count as broken, and their state would not be saved.
    runtime.block_on(readiness::wait_for_starting(&found.description));
    if upgrade.program.is_empty() {
        upgrade.to_present_files(&runtime, &mut found)?;
    } else {
        upgrade.to_other_command(&runtime, &mut found)?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Upgrades after a file of the program was saved. Restarts no node.
pub(crate) async fn upgrade_saved(cluster: &Description) -> Result<(), CommandError> {
    let Some(change) = Change::read(cluster).await? else {
        return Err(CommandError::Failed(
            "the cluster has no version of the program yet. `outrigger status --all` says why"
                .to_owned(),
        ));
    };
    if change.needs_switch() {
        comparison::show(&change).await?;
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
    fn to_present_files(
        &self,
        runtime: &Runtime,
        found: &mut RunningSupervisor,
    ) -> Result<(), CommandError> {
        match runtime.block_on(Change::read(&found.description))? {
            Some(change) if change.needs_switch() || self.recompute && change.is_any_down() => {
                return self.switch(runtime, found, &change);
            }
            Some(change) => print(&unchanged(change.old)),
            None if self.dry_run => {
                print("No running node here keeps versions of a program. Nothing is compared.\n");
            }
            None => {}
        }
        if self.dry_run {
            print("Without --dry-run, the nodes are restarted one after the other.\n");
            return Ok(());
        }
        restart::one_by_one(runtime, found, &[], !self.recompute)
    }

    fn switch(
        &self,
        runtime: &Runtime,
        found: &mut RunningSupervisor,
        change: &Change,
    ) -> Result<(), CommandError> {
        if self.recompute {
            runtime.block_on(comparison::show_recomputed(change))?;
        } else if change.old != change.new {
            runtime.block_on(comparison::show(change))?;
        }
        if self.dry_run {
            print("Nothing was changed (--dry-run).\n");
            return Ok(());
        }
        let way_back = format!("restore the files, and run `{}` again", self.as_command());
        let switching = switch::run(&found.description, change, self.recompute, &way_back);
        let outcome = runtime.block_on(switching)?;
        if !restart::has_old_executable(&found.description) {
            return Ok(());
        }
        // After a restart, the node would offer the version without `recompute`.
        if outcome == Outcome::Waits && self.recompute {
            print("Outrigger was replaced, too. After the switch, run `upgrade` here again.\n");
            return Ok(());
        }
        print("Outrigger was replaced, too, so the nodes are restarted.\n");
        restart::one_by_one(runtime, found, &[], !self.recompute)
    }

    fn to_other_command(
        &self,
        runtime: &Runtime,
        found: &mut RunningSupervisor,
    ) -> Result<(), CommandError> {
        let before = runtime.block_on(nodes::ask_all(&found.description));
        let old = before.iter().find_map(|node| node.program.cluster);
        let old_command = found.description.nodes.first().map(|node| node.program.join(" "));
        // The nodes may run in another directory than this command.
        let program = commands::with_paths(&self.program);
        restart::one_by_one(runtime, found, &program, !self.recompute)?;
        let change = runtime.block_on(Change::read(&found.description))?;
        // The nodes may have switched by themselves, when the last one started.
        let change = change.map(|change| Change { old: old.unwrap_or(change.old), ..change });
        let Some(change) = change.filter(Change::needs_switch) else { return Ok(()) };
        if self.recompute {
            runtime.block_on(comparison::show_recomputed(&change))?;
        }
        let way_back = format!("{} -- {}", self.as_command(), old_command.unwrap_or_default());
        let switching = switch::run(&found.description, &change, self.recompute, &way_back);
        runtime.block_on(switching).map(drop)
    }

    fn as_command(&self) -> String {
        format!("{} upgrade{}", commands::invoked_as(), self.cluster.as_flag())
    }
}

fn unchanged(version: Version) -> String {
    format!("The files of the program have the cluster's version, {version}.\n")
}
