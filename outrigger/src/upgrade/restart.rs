//! Restarts the nodes of this machine, one after the other.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail};
use protocol::compat::Fault;
use protocol::machine::KV_TYPE;
use tokio::time::sleep;

use super::snapshot::{client_of, commit_index, take_snapshot};
use super::{INTERVAL, STALL_LIMIT, new_release};
use crate::os::output::print;
use crate::supervisor::cluster_readiness::{self, CatchUp, PROGRAM_FAILS_AFTER, Problem};
use crate::supervisor::commands;
use crate::supervisor::control::{Description, NodeDescription, Request, RunningSupervisor};

const WITHOUT_SNAPSHOT: &str =
    "If the new program gives old commands the same results, use `upgrade --no-snapshot`.";

/// Whether a process runs an executable whose file was replaced.
pub(super) fn has_old_executable(cluster: &Description) -> bool {
    let pids = cluster.processes().filter_map(|process| process.pid);
    let mut files = pids.filter_map(|pid| fs::read_link(format!("/proc/{pid}/exe")).ok());
    files.any(|file| file.to_string_lossy().ends_with(" (deleted)"))
}

/// Restarts all nodes. `program` replaces their command, unless it is empty.
pub(super) async fn one_by_one(
    found: &mut RunningSupervisor,
    program: &[String],
    saves_state: bool,
) -> Result<()> {
    new_release::check_edition(&found.description).await?;
    new_release::check_client_auth(&found.description).await?;
    let problems = cluster_readiness::problems(&found.description, 0).await;
    let voters: Vec<_> = problems.iter().filter(|problem| problem.votes).collect();
    if voters.len() > 1 || voters.iter().any(|voter| voter.node.is_none()) {
        let reasons: Vec<_> = voters.iter().map(|voter| voter.reason.as_str()).collect();
        let reasons = reasons.join("\n");
        bail!(
            "the upgrade was not started, because other nodes do not work. A restart could stop the cluster:\n\
             {reasons}"
        );
    }
    // These are upgraded first: perhaps that repairs them.
    let broken: Vec<_> = problems.iter().filter_map(|problem| problem.node).collect();
    let mut left: Vec<usize> = (1..=found.description.nodes.len()).collect();
    while !left.is_empty() {
        let node = left.remove(next(&left, &broken, &found.description).await);
        if saves_state {
            let cluster = &found.description;
            save_state(cluster, cluster.node(node), broken.contains(&node)).await?;
        }
        if !program.is_empty() {
            found.ask(&Request::Replace { node, program: program.to_vec() })?;
        }
        // The node must apply all old commands: one of them can break the new program.
        let wanted = commit_index(&found.description).await.unwrap_or_default();
        commands::restart(found, node)?;
        let problem = wait_until_ready(found, node, wanted).await?;
        let own @ NodeDescription { name, .. } = found.description.node(node);
        if let Some(reason) = problem {
            let output = own.last_output();
            bail!(
                "{name} does not work with the new program, so the others were not restarted. Correct the \
                 program, and run `upgrade` again.\n{reason}\n{output}"
            );
        }
        let status = client_of(&found.description, own).status().await;
        let release = status.map(|it| about_release(&it.version));
        print(&format!("{name} was restarted, and works.{}\n", release.unwrap_or_default()));
    }
    print(&new_release::warning_of_edition(&found.description).await.unwrap_or_default());
    Ok(())
}

/// A node restarts from its own file, which need not be the file of this command.
fn about_release(running: &str) -> String {
    let own = protocol::release::version();
    if running == own {
        return format!(" It runs release {running}.");
    }
    format!(
        " It runs release {running}, not {own} as this command. To change that, replace the file from \
         which the node was started, and run `upgrade` again."
    )
}

/// Lets the old program take a snapshot, so that the new one does not run the old commands.
async fn save_state(cluster: &Description, node: &NodeDescription, is_broken: bool) -> Result<()> {
    let name = &node.name;
    let own = client_of(cluster, node).status().await.ok();
    let leader = match own {
        Some(_) => None,
        None => cluster.leader().await.map(|(_, status)| status),
    };
    // The key-value store continues from its own files.
    if own.iter().chain(&leader).any(|status| status.machine_type == KV_TYPE) {
        return Ok(());
    }
    if own.is_none() && (leader.is_some() || !node.program.is_empty()) {
        bail!(
            "{name} does not run, so its state cannot be saved. Start it with the old program \
             first.\n{WITHOUT_SNAPSHOT}"
        );
    }
    if is_broken {
        print(&format!(
            "{name} does not work, so its state cannot be saved. It runs the commands since its last \
             snapshot again. If they get other results, the nodes will differ.\n"
        ));
        return Ok(());
    }
    print(&format!("{name} is saving its state…\n"));
    let saved = take_snapshot(&client_of(cluster, node), commit_index(cluster).await?).await;
    let saved = saved.map_err(|reason| {
        anyhow!(
            "{name} was not restarted, because it cannot save its state: {reason}\n{WITHOUT_SNAPSHOT}"
        )
    })?;
    if commit_index(cluster).await.is_ok_and(|committed| committed > saved) {
        print(&format!(
            "The cluster is in use: both programs may run commands after entry {saved}. If their \
             results differ, the nodes will differ.\n"
        ));
    }
    Ok(())
}

/// Returns the position of the next node: a broken one first, and the leader last, so that
/// leadership moves only once.
async fn next(left: &[usize], broken: &[usize], cluster: &Description) -> usize {
    let leader = commands::find_leader(cluster).await.ok();
    let is_broken = left.iter().position(|node| broken.contains(node));
    is_broken.or_else(|| left.iter().position(|node| Some(*node) != leader)).unwrap_or_default()
}

/// Waits until the node works. Returns the problem if the program fails, or if the node stops
/// catching up. `wanted`: last entry that the node must apply.
async fn wait_until_ready(
    found: &mut RunningSupervisor,
    node: usize,
    wanted: u64,
) -> Result<Option<String>> {
    let started = Instant::now();
    let mut catch_up = CatchUp::new();
    loop {
        found.ask(&Request::Describe)?;
        let (cluster, own) = (&found.description, found.description.node(node));
        if let Some(failure) = own.failure(None) {
            return Ok(Some(failure));
        }
        let mut problems = cluster_readiness::problems(cluster, wanted).await.into_iter();
        let Some(Problem { reason, .. }) = problems.find(|it| it.node == Some(node)) else {
            return Ok(None);
        };
        if let Ok(status) = client_of(cluster, own).status().await {
            catch_up.observe(&status, wanted);
        }
        if has_failed(&reason, started.elapsed()) || catch_up.stalled() > STALL_LIMIT {
            return Ok(Some(catch_up.explain(&reason)));
        }
        sleep(INTERVAL).await;
    }
}

/// Whether it is useless to wait longer for a node that is not ready for this reason.
fn has_failed(reason: &str, waited: Duration) -> bool {
    Fault::CannotStart.is_in(reason)
        || Fault::Stuck.is_in(reason)
        || Fault::Exited.is_in(reason) && waited > PROGRAM_FAILS_AFTER
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recorded::sentence;

    #[test]
    fn recorded_states_decide_when_an_upgrade_gives_up() {
        for (name, expected) in [
            ("failure/cannot-start", [true, true]),
            ("status/stuck", [true, true]),
            ("failure/ended", [false, true]),
            ("status/ended", [false, false]),
            ("status/starting", [false, false]),
        ] {
            let gives_up =
                [Duration::ZERO, Duration::MAX].map(|waited| has_failed(sentence(name), waited));
            assert_eq!(gives_up, expected, "{name}");
        }
    }

    #[test]
    fn node_that_runs_another_release_than_the_command_is_pointed_out() {
        assert!(about_release("0.1.0").starts_with(" It runs release 0.1.0, not "));
        assert!(!about_release(protocol::release::version()).contains("replace"));
    }
}
