//! Keeps an old version from coming back by mistake: by its migrations, and by what git knows about its commit.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use protocol::client::operator::{CallError, Operator, Request};
use protocol::machine::versions::Version;
use protocol::tables::brakes::Brakes;
use protocol::tables::lineage::{Commit, Lineage};
use raft_client::Options;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::nodes::{Change, Node};
use super::objection::Objection;
use crate::os::git;
use crate::os::output::print;
use crate::supervisor::control::Description;

/// A node may have to start a version.
const ANSWER_LIMIT: Duration = Duration::from_mins(2);

/// The commits that a new one is compared with.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Past {
    running: Option<Commit>,
    rolled_back: Vec<Commit>,
}

impl Past {
    pub(crate) fn of(lineage: &Lineage, brakes: &Brakes, running: Option<Version>) -> Self {
        let commit_of = |version: &Version| lineage.commit_of(*version).cloned();
        Self {
            running: running.as_ref().and_then(commit_of),
            rolled_back: brakes.barred.iter().filter_map(commit_of).collect(),
        }
    }

    /// Returns a sentence unless the new commit is the running one, or follows it.
    pub(crate) fn doubt(&self, directory: &Path, new: &Commit) -> Option<String> {
        let is_same = |old: &Commit| old.id == new.id && !old.has_changes && !new.has_changes;
        if self.rolled_back.iter().any(is_same) {
            return Some("this commit was rolled back".to_owned());
        }

        let running = self.running.as_ref()?;
        let relation = match git::is_ancestor(directory, running, new) {
            Some(true) => return None,
            Some(false) if git::is_ancestor(directory, new, running) == Some(true) => {
                "is older than"
            }
            Some(false) if !git::is_shallow(directory) => "is on another branch than",
            Some(false) | None => {
                return Some(format!(
                    "this clone lacks the history of the running {running}, so this commit may be older. Fetch it to compare them"
                ));
            }
        };
        Some(format!("this commit {relation} the running {running}"))
    }
}

async fn ask<T: DeserializeOwned>(
    cluster: &Description,
    node: &Node,
    request: &Request,
) -> Result<T, CallError> {
    let Options { credentials, timeout, .. } = cluster.client_options();
    let endpoint = node.description.endpoint();
    let node = Operator::connect(&endpoint, credentials.as_ref(), 0, timeout).await;
    node.map_err(|error| CallError::NoAnswer(error.to_string()))?.call(request, ANSWER_LIMIT).await
}

/// Objects to a version that lacks a migration of the running one. After `rollback --force`, both can lack some.
pub(super) async fn check_migrations(
    cluster: &Description,
    change: &Change,
) -> Result<(), Objection> {
    let has_tables =
        |node: &&Node| state_machine::bytes_of_tables(&node.description.directory).is_some();
    let nodes = change.nodes.iter().filter(has_tables);
    let Some(node) = nodes.max_by_key(|node| node.status.applied_index) else { return Ok(()) };
    let lacking =
        async |version| match ask::<Vec<String>>(cluster, node, &Request::TryVersion { version })
            .await
        {
            Ok(lacking) => Ok(lacking),
            // A version with a new migration is refused, and the dry run tells why any other one is.
            Err(CallError::Failed(_)) => Ok(Vec::new()),
            Err(error) => Err(Objection::Untried(error.to_string())),
        };

    let mut lost = lacking(change.new).await?;
    if !lost.is_empty() {
        let known = lacking(change.old).await.unwrap_or_default();
        lost.retain(|what| !known.contains(what));
    }
    if lost.is_empty() { Ok(()) } else { Err(Objection::Lacks(lost.join(", "))) }
}

/// Returns a sentence if this directory has no known commit only because git refuses to answer.
pub(crate) fn not_compared(directory: &Path) -> Option<String> {
    let refusal = git::refusal(directory)?;
    Some(format!("{refusal}, so these files may be of an older commit than the running one"))
}

/// Returns the files that the command of the program names.
fn named_files(node: &Node) -> Vec<PathBuf> {
    let Some(directory) = &node.description.working_directory else { return Vec::new() };
    let words = node.description.program.iter().map(|word| directory.join(word));
    words.filter(|file| file.is_file()).collect()
}

/// Prints where the new files come from. With `is_noted`, the log says so, too.
pub(super) async fn tell(cluster: &Description, change: &Change, is_noted: bool) {
    let Some(node) = change.nodes.first() else { return };
    let files = named_files(node);
    let directory = files.iter().find(|file| git::is_tracked(file)).and_then(|main| main.parent());
    let Some((directory, commit)) = directory.zip(directory.and_then(git::commit_in)) else {
        // The first file can be an interpreter, in a clone of its own.
        if let Some(doubt) = files.last().and_then(|file| file.parent()).and_then(not_compared) {
            print(&format!("warning: {doubt}\n"));
        }
        return;
    };

    print(&format!("Version {} is {commit}.\n", change.new));
    let lineage = ask(cluster, node, &Request::Lineage).await.unwrap_or_default();
    let brakes = ask(cluster, node, &Request::Brakes).await.unwrap_or_default();
    if let Some(doubt) = Past::of(&lineage, &brakes, Some(change.old)).doubt(directory, &commit) {
        print(&format!("warning: {doubt}\n"));
    }
    if is_noted {
        // The note is only for people, so the upgrade goes on without it.
        drop(ask::<()>(cluster, node, &Request::NoteCommit { version: change.new, commit }).await);
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn commit_that_does_not_follow_the_running_one_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let directory = folder.path();
        let commit_after = |script: &str| {
            let identity =
                "git() { command git -c user.name=Tester -c user.email=t@localhost \"$@\"; }";
            let mut shell = Command::new("sh");
            shell.current_dir(directory).arg("-ec").arg(format!("{identity}; {script}"));
            assert!(shell.output().unwrap().status.success(), "{script}");
            git::commit_in(directory)
        };
        assert_eq!(commit_after("echo 1 >app"), None);
        let first = commit_after("git init; git add app; git commit -m 1").unwrap();
        let second = commit_after("echo 2 >app; git commit -am 2").unwrap();
        let other =
            commit_after("git checkout -b other HEAD~; echo 3 >app; git commit -am 3").unwrap();
        let changed = commit_after("echo 4 >app").unwrap();
        assert!(changed.to_string().ends_with("by Tester, with changes that were not committed"));

        let unknown = Commit { id: "a".repeat(40), ..first.clone() };
        for (running, new, expected) in [
            (&first, &second, ""),
            (&other, &changed, ""),
            (&second, &first, "is older than"),
            (&first, &other, "was rolled back"),
            (&second, &changed, "on another branch"),
            (&unknown, &second, "lacks the history"),
        ] {
            let past = Past { running: Some(running.clone()), rolled_back: vec![other.clone()] };
            let doubt = past.doubt(directory, new).unwrap_or_default();
            assert!(doubt.contains(expected) && doubt.is_empty() == expected.is_empty(), "{doubt}");
        }

        // Found from outside, in a clone of another user: the refusal of git counted as a project without git.
        assert_eq!(not_compared(directory), None);
        assert_eq!(commit_after("git config core.repositoryformatversion 99"), None);
        assert!(not_compared(directory).unwrap().starts_with("git refuses to read the clone ("));
        assert_eq!(commit_after("rm -r .git"), None);
        assert_eq!(not_compared(directory), None);
    }
}
