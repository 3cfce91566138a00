//! What `outrigger dev` does when the files of the program change: before its start, or later.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use protocol::compat::{Fault, VersionRefusal};
use protocol::machine::versions::Stage;
use tokio::time::sleep;

use crate::os::error::keeps_running;
use crate::os::output::print;
use crate::os::shell::{invoked_as, with_paths};
use crate::supervisor::cluster_readiness::State;
use crate::supervisor::control::{Description, NodeDescription, Request, RunningSupervisor};
use crate::upgrade::nodes::{self, Node};
use crate::upgrade::upgrade_saved;

/// Time between two looks at the files, and for an editor to write all of them.
const FILE_INTERVAL: Duration = Duration::from_millis(200);

/// Upgrades the cluster each time a file of the program is saved.
pub(super) async fn upgrade_when_saved(mut found: RunningSupervisor) -> ! {
    if !found.description.nodes.iter().any(NodeDescription::has_program) {
        std::future::pending::<()>().await;
    }
    loop {
        sleep(FILE_INTERVAL).await;
        if found.ask(&Request::Describe).is_ok() && nodes::has_changed(&found.description).await {
            sleep(FILE_INTERVAL).await;
            wait_for_writers(&found.description).await;
            print("A file of the program was saved.\n");
            if let Err(error) = upgrade_saved(&found.description).await {
                print(&format!("The upgrade failed: {error}\n"));
            }
        }
    }
}

/// Waits while a generator writes a migration, because a migration that has run in part cannot be completed.
async fn wait_for_writers(cluster: &Description) {
    let program = cluster.nodes.first().map_or_default(|it| with_paths(&it.program));
    let files = program.iter().skip(1).map(Path::new).filter(|it| it.is_file());
    let directories = files.filter_map(Path::parent).chain([Path::new(".")]);
    let directories: Vec<_> = directories.filter_map(|it| it.canonicalize().ok()).collect();
    let Some(file) = sql_in_writing(&directories) else { return };
    print(&format!("Waiting for the process that writes {}…\n", file.display()));
    while sql_in_writing(&directories).is_some() {
        sleep(FILE_INTERVAL).await;
    }
}

/// Returns a file of SQL below these directories that a process has open for writing. Only Linux tells that.
fn sql_in_writing(directories: &[PathBuf]) -> Option<PathBuf> {
    let list = |directory: PathBuf| fs::read_dir(directory).into_iter().flatten().flatten();
    list("/proc".into()).flat_map(|process| list(process.path().join("fd"))).find_map(|open| {
        let file = fs::read_link(open.path()).ok()?;
        let is_ours = file.extension()?.eq_ignore_ascii_case("sql")
            && directories.iter().any(|it| file.starts_with(it));
        // The link has the permissions with which the file was opened.
        (is_ours && !open.metadata().ok()?.permissions().readonly()).then_some(file)
    })
}

/// The switch that nodes begin by themselves, if they start with changed files.
#[derive(Debug, Default)]
pub(super) struct FirstSwitch {
    is_announced: bool,
    /// What an operator must do if the switch does not go on by itself, as of the last look.
    pub(super) needs_operator: Option<String>,
    /// Why the cluster is ready, but runs other code than the files have.
    pub(super) unused_files: Option<String>,
}

impl FirstSwitch {
    /// Returns the state of the cluster. It is still starting while a switch can change that state.
    pub(super) async fn look(&mut self, cluster: &Description, state: State) -> Result<State> {
        let nodes = nodes::ask_all(cluster).await;
        let is_ready = matches!(state, State::Ready { .. });
        let is_any_missing = is_ready && nodes::is_any_missing(cluster, &nodes).await;
        self.judge(&nodes, is_any_missing, state)
    }

    fn judge(&mut self, nodes: &[Node], is_any_missing: bool, state: State) -> Result<State> {
        let refusal = nodes.iter().find_map(|node| {
            let Stage::Refused(reason) = &node.program.stage else { return None };
            Some(reason.trim_end())
        });
        let cause = refusal.map(VersionRefusal::of);
        self.unused_files = None;
        self.needs_operator = match &state {
            State::Stuck(failure) => Some(failure.clone()),
            State::Ready { .. } | State::Starting(_) | State::Failed(_) => {
                refusal.filter(|_| cause == Some(VersionRefusal::NeedsRecompute)).map(str::to_owned)
            }
        };
        if let Some(reason) = refusal.filter(|_| cause == Some(VersionRefusal::OtherProgram)) {
            return Err(keeps_running(format!(
                "{reason}\nThe nodes run the cluster's program from its copy. To end them: {} stop",
                invoked_as()
            )));
        }
        let is_pending = refusal.is_none() && is_pending(nodes);
        let has_version = nodes.iter().any(|node| node.program.cluster.is_some());
        let changed = nodes.iter().find_map(|node| {
            let (old, new) = node.program.cluster.zip(node.program.offer)?;
            (old != new.version).then_some((old, new.version))
        });
        if let Some((old, new)) = changed.filter(|_| is_pending && !self.is_announced) {
            self.is_announced = true;
            print(&format!("The program has changed. Switching from version {old} to {new}…\n"));
        }
        let is_ready = matches!(state, State::Ready { .. });
        if is_ready && (is_pending || is_any_missing) {
            return Ok(State::Starting(
                "the nodes have not agreed on a version of the program".to_owned(),
            ));
        }
        match (&state, refusal) {
            // The new version may repair that.
            (State::Stuck(failure) | State::Failed(failure), _) if is_pending && has_version => {
                return Ok(State::Starting(failure.clone()));
            }
            // The cluster has switched, and the tables are about to get the new version.
            (State::Failed(failure), None)
                if self.is_announced
                    && failure.contains(protocol::machine::failure::TABLES_GO_ON)
                    && nodes.iter().any(|it| it.program.running != it.program.cluster) =>
            {
                return Ok(State::Starting(failure.clone()));
            }
            // It has missed upgrades, and starts over by itself.
            (State::Failed(failure), _)
                if Fault::NoCopy.is_in(failure) && all_have_newest(nodes) =>
            {
                return Ok(State::Starting(failure.clone()));
            }
            // `upgrade` needs a cluster that runs.
            (State::Failed(failure), Some(reason))
                if cause == Some(VersionRefusal::NeedsRecompute) =>
            {
                return Err(keeps_running(format!("{failure}\n{reason}")));
            }
            (State::Failed(failure), None) if Fault::NoCopy.is_in(failure) && changed.is_some() => {
                return Err(keeps_running(format!(
                    "{failure}\nThe files have changed. To switch all nodes to them: {} upgrade",
                    invoked_as()
                )));
            }
            (State::Stuck(failure), Some(reason)) if has_version => {
                let text = format!("{failure}\nThe changed files are not used yet: {reason}");
                return Err(keeps_running(text));
            }
            (State::Ready { .. }, Some(reason)) if has_version => {
                self.unused_files = Some(format!(
                    "the files of the program are refused, so the cluster keeps its version:\n{reason}"
                ));
            }
            (State::Ready { .. }, None) => self.conclude(nodes, changed.is_some()),
            _ => {}
        }
        Ok(state)
    }

    fn conclude(&mut self, nodes: &[Node], has_other_offer: bool) {
        let Some(version) = nodes.iter().find_map(|node| node.program.cluster) else { return };
        if has_other_offer {
            self.unused_files = Some(format!(
                "only some nodes have read the changed program, so the cluster keeps version \
                 {version}. To switch: {} upgrade",
                invoked_as()
            ));
        } else if std::mem::take(&mut self.is_announced) {
            print(&format!(
                "The cluster runs version {version}. Old commands keep their answers.\n"
            ));
        }
    }
}

/// Whether a node runs the newest version in the log, and the files of all nodes have it.
fn all_have_newest(nodes: &[Node]) -> bool {
    let ahead = nodes.iter().max_by_key(|node| node.status.commit_index);
    let Some(newest) = ahead.and_then(|node| node.program.cluster) else { return false };
    nodes.iter().any(|node| node.program.running == Some(newest))
        && nodes.iter().all(|node| node.program.offer.is_none_or(|offer| offer.version == newest))
}

/// Whether the nodes are on their way to a version. With different offers, they wait for the user.
fn is_pending(nodes: &[Node]) -> bool {
    let offered = |node: &Node| node.program.offer.map(|offer| offer.version);
    let agree = nodes.windows(2).all(|pair| offered(&pair[0]) == offered(&pair[1]));
    nodes.iter().any(|node| match node.program.stage {
        Stage::Trying => true,
        Stage::Waits { .. } => agree,
        Stage::Current | Stage::Refused(_) | Stage::Unversioned => node.is_switching(),
    })
}

#[cfg(test)]
mod tests {
    use protocol::machine::versions::{Offer, ProgramStatus, Version};

    use super::*;
    use crate::recorded::sentence;
    use crate::supervisor::cluster_readiness;

    /// It runs the cluster's version 1, and its files have the version `files`.
    fn node(files: u64, stage: Stage) -> Node {
        let offer =
            Offer { version: Version(files), recompute: false, by_operator: false, number: 0 };
        let (cluster, running) = (Some(Version(1)), Some(Version(1)));
        Node {
            description: cluster_readiness::tests::node(Vec::new()),
            status: raft_client::NodeStatus::default(),
            program: ProgramStatus { cluster, running, offer: Some(offer), stage },
            cannot_run: None,
        }
    }

    /// Returns what `dev` does after a failure with this text.
    fn after(name: &str, node: Node) -> &'static str {
        match FirstSwitch::default().judge(&[node], false, State::Failed(sentence(name).to_owned()))
        {
            Ok(State::Starting(_)) => "waits",
            Ok(_) => "fails",
            Err(error) if error.to_string().contains("To end them") => "advises to stop",
            Err(_) => "advises to upgrade",
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn migration_is_in_writing_until_its_writer_closes_it() {
        let directory = tempfile::tempdir().unwrap();
        let ours = [directory.path().canonicalize().unwrap()];
        let [migration, log] = ["2.sql", "log"].map(|it| ours[0].join(it));
        let [writer, _other] = [&migration, &log].map(|it| fs::File::create(it).unwrap());
        let _reader = fs::File::open(&migration).unwrap();
        assert_eq!(sql_in_writing(&[ours[0].join("elsewhere")]), None);
        assert_eq!(sql_in_writing(&ours), Some(migration));
        drop(writer);
        assert_eq!(sql_in_writing(&ours), None);
    }

    #[test]
    fn recorded_texts_decide_what_follows_a_failure_at_the_start() {
        let refused = |name| node(2, Stage::Refused(sentence(name).to_owned()));
        assert_eq!(after("failure/ended", refused("offer/other-program")), "advises to stop");
        assert_eq!(after("failure/ended", refused("offer/no-snapshot")), "advises to upgrade");
        assert_eq!(after("failure/ended", refused("failure/changed-file")), "advises to upgrade");
        assert_eq!(after("failure/ended", refused("failure/ended")), "fails");
        assert_eq!(after("failure/no-copy", node(1, Stage::Current)), "waits");
        assert_eq!(after("failure/no-copy", node(2, Stage::Current)), "advises to upgrade");
        assert_eq!(after("failure/ended", node(1, Stage::Current)), "fails");

        let mut switching = node(1, Stage::Current);
        sentence("status/switching").clone_into(&mut switching.status.state_machine);
        assert_eq!(after("failure/ended", switching), "waits");
    }
}
