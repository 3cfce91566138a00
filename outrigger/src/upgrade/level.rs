//! `level hold` and `level release`. They only change files, so they also work beside the processes
//! of an earlier release, and for stopped nodes.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Result, anyhow};
use clap::{Args, ValueEnum};
use protocol::level::{FLOOR, STOP_ALL_NODES};
use raft::offline::level::below_floor;
use raft::process::level_hold;

use crate::os::error::usage;
use crate::os::output::print;
use crate::supervisor::control;

/// Arguments of `outrigger level`.
#[derive(Args, Debug)]
pub(crate) struct Level {
    #[arg(value_enum)]
    action: Action,
    /// Directory of a node, or of a cluster on this machine. It need not run [default: the one that
    /// runs]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Action {
    /// Keep the cluster at its present level
    Hold,
    /// Let the level rise. Once it has risen, only a backup leads back to the old release
    Release,
}

pub(crate) fn run(level: &Level) -> Result<ExitCode> {
    let directory = match &level.data {
        Some(directory) => directory.clone(),
        None => control::find(None)?.description.directory,
    };
    let failed = |verb: &str, path: &Path, error: io::Error| {
        anyhow!("cannot {verb} {}: {error}", path.display())
    };
    let nodes = nodes_in(&directory).map_err(|error| failed("read", &directory, error))?;
    if nodes.is_empty() {
        return Err(usage(format!(
            "{} has no data of a node. Give --data the directory of `outrigger node` or `outrigger dev`",
            directory.display()
        )));
    }
    let holds = level.action == Action::Hold;
    if holds && let Some((node, level)) = nodes.iter().find_map(|it| Some((it, below_floor(it)?))) {
        return Err(anyhow!(
            "the node in {} has level {level}, but this release cannot hold a level below {FLOOR}. Nothing was changed. \
             Only a backup leads back to the old release, so make one first. {STOP_ALL_NODES}",
            node.display()
        ));
    }

    for node in nodes {
        level_hold::set(&node, holds).map_err(|error| failed("change", &node, error))?;
        let state = if holds { "holds" } else { "does not hold" };
        print(&format!("The node in {} {state} the level.\n", node.display()));
    }
    print(if holds {
        "`outrigger status` shows the hold while its node runs. Run this on the other machines, too, and for \
         each node that you add.\n"
    } else {
        "The level can rise when no node holds it. `outrigger status` names those that do. A stopped \
         node lets go when it starts again.\n"
    });
    Ok(ExitCode::SUCCESS)
}

/// Returns the directory itself if it is that of a node, and otherwise the nodes directly in it.
fn nodes_in(directory: &Path) -> io::Result<Vec<PathBuf>> {
    if is_node(directory)? {
        return Ok(vec![directory.to_owned()]);
    }
    let mut nodes = Vec::new();
    for item in fs::read_dir(directory)? {
        let path = item?.path();
        if is_node(&path)? {
            nodes.push(path);
        }
    }
    nodes.sort();
    Ok(nodes)
}

/// In doubt, this fails: a node must not be left out silently.
fn is_node(path: &Path) -> io::Result<bool> {
    // A node that starts over has only its old data for a moment.
    for identity in ["raft/identity", "outdated/raft/identity"] {
        let Err(error) = fs::metadata(path.join(identity)) else { return Ok(true) };
        let is_absent = matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory);
        // The root of a volume has this directory, which only root can read.
        if !is_absent && !path.ends_with("lost+found") {
            return Err(error);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_that_starts_over_is_not_left_out() {
        let cluster = tempfile::tempdir().unwrap();
        for raft in ["node1/raft", "node2/outdated/raft"] {
            fs::create_dir_all(cluster.path().join(raft)).unwrap();
            fs::write(cluster.path().join(raft).join("identity"), "").unwrap();
        }
        fs::write(cluster.path().join("endpoints"), "").unwrap();
        let nodes = ["node1", "node2"].map(|node| cluster.path().join(node));
        assert_eq!(nodes_in(cluster.path()).unwrap(), nodes);
    }
}
