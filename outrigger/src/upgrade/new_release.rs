//! What a running node must have before it is restarted with this release. Afterwards, its clients would notice the lack.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use protocol::client::health::connect_monitor;
use protocol::level::FLOOR;
use protocol::settings::{File, NODE_FILE_VARIABLE, Program};
use state_machine::{bytes_of_tables, step_to_edition};
use tokio::process::Command;

use super::NOTHING_CHANGED;
use super::comparison::{OnDifference, Terms};
use super::nodes::{self, ANSWER_LIMIT, Change, Node, within};
use super::objection::Objection;
use crate::os::output::print;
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

    // A node of 0.1.22 does not tell whether its program has a package.
    bail!(
        "no node was restarted, because this release would refuse each command: {step}\n\
         If the program speaks the protocol without the package for Python or TypeScript, it needs only `\"edition\": 2027` beside its migrations in `hello`"
    );
}

/// Refuses a node whose local clients need no token only by the default of its release, because this release would lock them out.
pub(super) async fn check_client_auth(cluster: &Description) -> Result<()> {
    let credentials = cluster.client_options().credentials;
    for node in &cluster.nodes {
        let monitor = connect_monitor(&node.endpoint(), credentials.as_ref(), ANSWER_LIMIT).await;
        let Ok(monitor) = monitor else { continue };
        let Ok(status) = monitor.client.node_status(within(ANSWER_LIMIT)).await else { continue };
        let raft = node.select(Some(Program::Raft)).find_map(|process| process.pid);
        let Some(pid) = raft.filter(|_| is_earlier(&status.version)) else { continue };

        let is_explicit = names_client_auth(&Path::new("/proc").join(pid.to_string()))
            .with_context(|| format!("cannot read the settings of {}", node.name))?;
        if is_explicit {
            continue;
        }
        let step = if cluster.is_whole_cluster {
            "Run `outrigger stop`, and then `outrigger dev` again, which lets them in"
        } else {
            "Write client_auth = \"all\" into the file of --config if all clients have a token, or client_auth = \"remote\" to let \
             them in as before, and run `upgrade` again. Without such a file, add --raft-flags=--client-auth=KIND to the node's \
             command, and restart its service"
        };
        bail!(
            "no node was restarted, because the clients on this machine need no token for {}, and this release would refuse them. {step}",
            node.name
        );
    }
    Ok(())
}

/// Whether the `raft` with this directory in `/proc` gets the setting at its next start. Its supervisor repeats the flags and
/// the variables, but the files are read anew.
fn names_client_auth(process: &Path) -> Result<bool> {
    let (flags, variables) =
        (fs::read(process.join("cmdline"))?, fs::read(process.join("environ"))?);
    let flags: Vec<_> = flags.split(|byte| *byte == 0).collect();
    let variables: Vec<_> = variables.split(|byte| *byte == 0).collect();
    let is_given = |words, name| value_in(words, name).is_some();
    if is_given(&flags, "--client-auth") || is_given(&variables, "OUTRIGGER_CLIENT_AUTH") {
        return Ok(true);
    }

    let files = [value_in(&flags, "--config"), value_in(&variables, NODE_FILE_VARIABLE)];
    for path in files.into_iter().flatten() {
        if File::read(&process.join("cwd").join(path))?.texts("client_auth").is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Finds `NAME=VALUE`, or `NAME` and its value as two words. An empty value counts as none.
fn value_in<'a>(words: &[&'a [u8]], name: &str) -> Option<&'a OsStr> {
    let value = words.iter().enumerate().find_map(|(at, word)| {
        match word.strip_prefix(name.as_bytes())? {
            [] => words.get(at + 1).copied(),
            rest => rest.strip_prefix(b"="),
        }
    });
    value.filter(|value| !value.is_empty()).map(OsStr::from_bytes)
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

/// Returns the executable of the nodes, if they run an earlier release. Its file may have been replaced already.
///
/// Only that executable can make a dry run on them, because a trial speaks the contract of its node.
pub(super) fn earlier_executable(change: &Change) -> Option<PathBuf> {
    let node = change.nodes.iter().find(|node| is_earlier(&node.status.version))?;
    let raft = node.description.processes.iter().find(|it| it.program == Program::Raft)?;
    Some(format!("/proc/{}/exe", raft.pid?).into())
}

/// Lets the [`earlier_executable`] make the dry run, and prints what it finds.
pub(super) async fn dry_run_by(
    executable: &Path,
    cluster: &Description,
    terms: Terms,
) -> Result<(), Objection> {
    print("The nodes still run an earlier release, which makes the dry run…\n");
    let mut command = Command::new(executable);
    command.arg0("outrigger").args(["upgrade", "--dry-run", "--data"]).arg(&cluster.directory);
    command.arg(format!("--trial-time={}ms", terms.limit.as_millis()));
    // Without this flag, that release only shows differences.
    command.args((terms.on_difference != OnDifference::Accept).then_some("--strict"));

    let ended = command.kill_on_drop(true).output().await.map_err(|error| {
        Objection::OfEarlierRelease(format!(
            "cannot start the executable of the running nodes: {error}. Upgrade the program with the command of their release"
        ))
    })?;
    print(&String::from_utf8_lossy(&ended.stdout).replace(NOTHING_CHANGED, ""));
    if ended.status.success() {
        return Ok(());
    }
    let objection = String::from_utf8_lossy(&ended.stderr);
    let objection = objection.trim_start_matches("outrigger: ").trim_end();
    if objection.starts_with(&Objection::Differs.to_string()) {
        return Err(Objection::Differs);
    }
    Err(Objection::OfEarlierRelease(objection.to_owned()))
}

/// Whether a node runs a release before 0.2.0.
fn is_earlier(release: &str) -> bool {
    release.starts_with("0.0.") || release.starts_with("0.1.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_auth_is_explicit_by_a_flag_a_variable_or_a_file() {
        let process = tempfile::tempdir().unwrap();
        let write = |name, text: &str| fs::write(process.path().join(name), text).unwrap();
        fs::create_dir(process.path().join("cwd")).unwrap();
        write("cwd/with", "client_auth = 'remote'");
        write("cwd/without", "# client_auth = 'all'\netcd = true");

        for (flags, variables, expected) in [
            ("raft --etcd", "HOME=/", false),
            ("raft --client-auth remote", "", true),
            ("raft --client-auth=all", "", true),
            ("raft", "OUTRIGGER_CLIENT_AUTH=none", true),
            ("raft", "OUTRIGGER_CLIENT_AUTH= HOME=/", false),
            ("raft", "OUTRIGGER_NODE_CONFIG=with", true),
            ("raft", "OUTRIGGER_NODE_CONFIG=without", false),
            ("raft --config with", "OUTRIGGER_NODE_CONFIG=without", true),
        ] {
            write("cmdline", &flags.replace(' ', "\0"));
            write("environ", &variables.replace(' ', "\0"));
            assert_eq!(
                names_client_auth(process.path()).unwrap(),
                expected,
                "{flags}, {variables}"
            );
        }
    }
}
