//! Clusters of `outrigger dev`, used as a person would.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use crate::harness::cluster::Cluster;
use crate::harness::command::{fail, is_alive, pids, succeed};
use crate::harness::wait::wait_until;

#[test]
fn cluster_survives_the_loss_of_its_leader_and_grows() {
    let cluster = Cluster::new();
    let greeting = cluster.start(&[]);
    assert!(greeting.starts_with("3 nodes, with a key-value store. Leader: node"), "{greeting}");
    cluster.client(&["put", "color", "blue"]);
    let named = Command::new(env!("CARGO_BIN_EXE_outrigger"))
        .args(["--data", &cluster.data(), "get", "color"])
        .env("OUTRIGGER_ENDPOINTS", "127.0.0.1:1")
        .output()
        .unwrap();
    assert_eq!(named.stdout, b"blue\n", "--data has priority over the environment");
    cluster.control(&["kill", "leader"]);
    assert_eq!(cluster.client(&["get", "color"]), "blue\n");
    assert_eq!(cluster.pids().len(), 7, "the supervisor and two nodes");
    assert!(!cluster.start(&["--nodes", "4"]).contains("other flags"));
    assert!(cluster.start(&["--raft-flags=--quota-mib=9"]).contains("running with other flags"));
    assert_eq!(cluster.pids().len(), 13, "stopped and missing nodes were started");
    cluster.control(&["add"]);
    cluster.control(&["kill", "node5", "raft"]);
    cluster.control(&["stop", "5"]);
    let pids = cluster.pids();
    assert_eq!(pids.len(), 13);
    cluster.control(&["stop"]);
    assert!(!pids.into_iter().any(is_alive));
    cluster.start(&[]);
    assert_eq!(cluster.client(&["get", "color"]), "blue\n", "the data was kept");
}

#[test]
fn commands_work_after_directories_are_deleted() {
    let cluster = Cluster::started(&[]);
    cluster.client(&["put", "color", "blue"]);
    // The nodes can create files meanwhile.
    wait_until("the data is deleted", || fs::remove_dir_all(cluster.data()).is_ok());
    // A store ends too, or begins again: that depends on the moment at which it looks.
    let rafts = || {
        let table = cluster.control(&["ps"]);
        let rows = table.lines().map(|row| row.split_whitespace().collect::<Vec<_>>());
        rows.filter(|row| matches!(row[..], [_, "raft", _, "running" | "starting", ..])).count()
    };
    wait_until("each raft has noticed it, and ended", || rafts() == 0);
    cluster.control(&["kill", "1"]);
    cluster.control(&["start", "1"]);
    let pids = cluster.pids();
    assert_eq!(rafts(), 1);
    cluster.control(&["stop"]);
    assert!(!pids.into_iter().any(is_alive));
}

#[test]
fn used_ports_are_explained() {
    let cluster = Cluster::started(&["--nodes", "1"]);
    let reason = format!("is in use by the cluster in {}", cluster.data());
    let text = fail(&["dev", "--nodes", "1", "--port-base", &cluster.port_base()], &reason);
    assert!(text.contains("use other ports: --port-base "), "{text}");
}

#[test]
fn upgrade_restarts_all_nodes_and_a_saved_state_begins_a_new_cluster() {
    let cluster = Cluster::started(&[]);
    cluster.client(&["put", "color", "blue"]);
    let before = cluster.pids();
    cluster.control(&["upgrade"]);
    let after = cluster.pids();
    assert_eq!(after.iter().filter(|pid| before.contains(pid)).count(), 1, "only the supervisor");
    let file = &*cluster.path("state");
    cluster.control(&["save", file]);
    cluster.control(&["stop"]);

    let other = Cluster::started(&["--load", file]);
    assert_eq!(other.client(&["get", "color"]), "blue\n");
    other.control(&["stop"]);

    for source in [file, &cluster.directory(2)] {
        let mut new = Cluster::new();
        new.define(1).new_cluster(&["--load", source]).launch(&[]);
        assert_eq!(new.client(&["--timeout-ms=60000", "get", "color"]), "blue\n");
        succeed(&["stop", "--data", &new.directory(1)]);
        assert_eq!(new.node(1).exit_code(), Some(0));
    }
}

#[test]
fn node_without_its_program_does_not_start() {
    let directory = tempfile::tempdir().unwrap();
    let node = directory.path().join("node");
    let reason = "cannot find the program \"/nowhere/counter\"";
    fail(&["node", node.to_str().unwrap(), "--", "/nowhere/counter"], reason);
}

#[test]
fn saved_state_is_loaded_only_once() {
    const PROGRAM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/harness/fragile.sh");
    let (first, second) = (Cluster::new(), Cluster::new());
    let file = &*first.path("state");
    first.start(&["--nodes", "1", "--", "sh", PROGRAM]);
    first.client(&["submit", "one"]);
    first.control(&["save", file]);
    second.fails_to_start(&["--nodes", "1", "--load", file], "runs an external program");
    fs::remove_dir_all(second.data()).unwrap();
    second.start(&["--nodes", "1", "--load", file, "--", "sh", PROGRAM]);
    second.refuses(&["upgrade", "--", "hs", PROGRAM], r#"cannot find the program "hs""#);
    second.control(&["upgrade", "--", "sh", PROGRAM]);
    assert_eq!(second.client(&["submit", "two"]), "2\n");
    let settings = fs::read_to_string(Path::new(&second.data()).join("cluster.json")).unwrap();
    assert!(!settings.contains(file), "an empty disk would load it again: {settings}");
}

/// Starts `outrigger dev` in the foreground, and waits until it is ready. Returns it with the first
/// line that it printed.
fn start_in_foreground(port_base: &str, directory: &Path) -> (Child, String) {
    let mut dev = Command::new(env!("CARGO_BIN_EXE_outrigger"))
        .args(["dev", "--port-base", port_base])
        .env("TMPDIR", directory)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut line = String::new();
    BufReader::new(dev.stdout.take().unwrap()).read_line(&mut line).unwrap();
    (dev, line)
}

/// Returns the only directory in another one.
fn only_directory(directory: &Path) -> PathBuf {
    fs::read_dir(directory).unwrap().next().unwrap().unwrap().path()
}

#[test]
fn temporary_data_is_kept_if_the_next_start_names_it() {
    let cluster = Cluster::new();
    let (mut dev, _line) = start_in_foreground(&cluster.port_base(), cluster.root());
    let data = only_directory(cluster.root());
    let data = data.to_str().unwrap();
    cluster.client(&["put", "color", "blue"]);
    let pids = pids(&succeed(&["ps", "--data", data]));
    let supervisor = Pid::from_raw(pids[0].try_into().unwrap()).unwrap();
    kill_process(supervisor, Signal::KILL).unwrap();
    assert!(dev.wait().unwrap().success());
    wait_until("all processes end", || !pids.iter().copied().any(is_alive));
    succeed(&["dev", "--detach", "--data", data]);
    assert_eq!(cluster.client(&["get", "color"]), "blue\n");
    succeed(&["stop", "--data", data]);
    assert!(Path::new(data).exists());
}

#[test]
fn nothing_is_left_when_the_foreground_process_is_killed() {
    let cluster = Cluster::new();
    let directory = cluster.root();
    let (mut dev, line) = start_in_foreground(&cluster.port_base(), directory);
    assert!(line.contains("Data is temporary"), "{line}");
    let data = only_directory(directory);
    let pids = pids(&succeed(&["ps", "--data", data.to_str().unwrap()]));
    assert_eq!(pids.len(), 10);
    dev.kill().unwrap();
    dev.wait().unwrap();
    wait_until("all processes end", || !pids.iter().copied().any(is_alive));
    wait_until("the temporary directory is deleted", || !data.exists());
}
