//! Programs that change, are slow, or cannot save their state.

use std::fs;
use std::path::Path;

use crate::harness::cluster::Cluster;
use crate::harness::command::{fail, run};
use crate::harness::wait::wait_until;

pub(crate) const PROGRAM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/command/seats.sh");

/// Changes the program from its next start on, but not its version. Returns its argument.
pub(crate) fn edit(cluster: &Cluster, settings: &str) -> String {
    let path = cluster.path("settings");
    fs::write(&path, settings).unwrap();
    format!("--settings={path}")
}

pub(crate) fn cluster_that_sold(seats: usize, nodes: &str, settings: &str) -> Cluster {
    let cluster = Cluster::new();
    cluster.start(&["--nodes", nodes, "--", "sh", PROGRAM, &edit(&cluster, settings)]);
    for _ in 0..seats {
        cluster.client(&["submit", "sell"]);
    }
    cluster
}

fn sold(cluster: &Cluster) -> usize {
    cluster.client(&["query", "sold"]).trim().parse().unwrap()
}

fn log_of(cluster: &Cluster, process: &str) -> String {
    fs::read_to_string(Path::new(&cluster.data()).join(format!("node1/log/{process}.log"))).unwrap()
}

#[test]
fn upgrade_does_not_apply_a_new_rule_to_old_commands() {
    let cluster = cluster_that_sold(5, "3", "");
    edit(&cluster, "seats=2");
    cluster.control(&["upgrade"]);
    assert_eq!(cluster.client(&["submit", "sell"]), "5\n", "the new rule sells no more");
    // The new nodes have never run the old program.
    cluster.start(&["--nodes", "5"]);
    for node in 1..=5 {
        cluster.make_leader(node);
        assert_eq!(sold(&cluster), 5, "node {node}");
    }
    cluster.control(&["stop", "1"]);
    cluster.refuses(&["upgrade"], "node1 does not run");
}

#[test]
fn slow_upgrade_saves_the_state_of_a_program_that_is_still_starting() {
    let cluster = cluster_that_sold(3, "1", "");
    edit(&cluster, "echo loading >&2; sleep 18");
    cluster.control(&["kill", "1"]);
    cluster.control(&["start", "1"]);
    wait_until("the program starts", || log_of(&cluster, "state-machine").contains("loading"));
    edit(&cluster, "seats=1");
    cluster.control(&["upgrade"]);
    assert_eq!(sold(&cluster), 3);
}

/// A node that restarts with an older version replays entries that it does not understand, and
/// ignores them: <https://github.com/ArcadeData/arcadedb/issues/7255>.
#[test]
fn older_version_begins_at_the_newest_snapshot_after_a_crash() {
    let cluster = cluster_that_sold(2, "1", "");
    cluster.control(&["snapshot"]);
    cluster.client(&["submit", "sell"]);
    cluster.control(&["snapshot"]);
    edit(&cluster, "seats=0");
    cluster.control(&["kill", "1"]);
    cluster.start(&[]);
    assert_eq!(sold(&cluster), 3);
}

/// Found by a user's trial: after a new version of a library, an acknowledged invoice had changed.
#[test]
fn stop_takes_a_snapshot_so_that_no_command_runs_again() {
    let cluster = cluster_that_sold(3, "3", "");
    // The level must not go on rising after the restart.
    super::levels::wait_for_level(&cluster, 1);
    cluster.until_told(&["compare"], "All 3 copies are equal");
    cluster.control(&["stop"]);
    edit(&cluster, "seats=0");
    cluster.start(&[]);
    assert_eq!(sold(&cluster), 3);
    cluster.control(&["stop"]);
    for node in 1..=3 {
        let log = cluster.path(&format!("data/node{node}/log/raft.log"));
        let log = fs::read_to_string(log).unwrap();
        assert_eq!(log.matches("took a snapshot").count(), 1, "none without a command: {log}");
    }
}

#[test]
fn slow_stop_gives_up_a_snapshot_that_does_not_fit() {
    let cluster = cluster_that_sold(1, "1", "can_save() { cat >/dev/null; }");
    cluster.control(&["stop"]);
    let log = log_of(&cluster, "raft");
    assert!(log.contains("does not fit into the grace time"), "{log}");
    edit(&cluster, "");
    cluster.start(&[]);
    assert_eq!(sold(&cluster), 1);
}

#[test]
fn upgrade_restarts_nothing_if_the_state_cannot_be_saved() {
    let cluster = cluster_that_sold(2, "1", "can_save() { false; }");
    edit(&cluster, "");
    let before = cluster.pids();
    cluster.refuses(&["upgrade"], "out of paper");
    assert_eq!(cluster.pids(), before);
    cluster.control(&["upgrade", "--no-snapshot"]);
    assert_eq!(sold(&cluster), 2);
}

#[test]
fn upgrade_stops_at_the_first_node_that_does_not_come_back() {
    let cluster = cluster_that_sold(2, "3", "");
    let fails_with = |reason: &str, seats: &str| {
        let before = cluster.pids();
        let text = cluster.refuses(&["upgrade"], "the others were not restarted");
        assert!(text.contains(reason), "{text}");
        let kept = cluster.pids().into_iter().filter(|pid| before.contains(pid));
        assert_eq!(kept.count(), 7, "the supervisor and two nodes");
        assert_eq!(cluster.client(&["submit", "sell"]).trim(), seats);
    };
    edit(&cluster, "echo 'SyntaxError' >&2; exit 1");
    fails_with("SyntaxError", "3");
    edit(&cluster, "");
    assert_eq!(cluster.control(&["upgrade"]).matches("was restarted, and works").count(), 3);
    for node in 1..=3 {
        // Only a start reads beyond the end that it has written.
        let identity = format!("{}/node{node}/raft/identity", cluster.data());
        let mut file = fs::File::options().append(true).open(identity).unwrap();
        std::io::Write::write_all(&mut file, b"damaged").unwrap();
    }
    fails_with("raft: exit code 11", "4");
}

#[test]
fn failed_snapshot_is_shown_and_repeated_until_it_succeeds() {
    let settings = r#"file=$1; can_save() { [ ! -s "$file" ]; }; before_command() { sleep 0.5; }"#;
    let cluster = cluster_that_sold(10, "1", settings);
    let warning = "the last snapshot failed: the program reported an error: out of paper";
    let is_shown = || cluster.run(&["status"]).1.contains(warning);
    wait_until("status shows the failure", is_shown);
    edit(&cluster, "");
    wait_until("a snapshot is taken", || log_of(&cluster, "raft").contains("took a snapshot"));
    wait_until("the warning is gone", || !is_shown());
}

#[test]
fn slow_dev_waits_for_a_slow_program_and_shows_how_far_it_is() {
    let cluster = cluster_that_sold(40, "1", "");
    cluster.crash();
    edit(&cluster, "before_command() { sleep 0.25; }");
    let text = cluster.start(&["--wait-s=9", "--state-machine-flags=--answer-timeout-ms=4000"]);
    assert!(text.contains("node1 is catching up: entry "), "{text}");
    assert_eq!(sold(&cluster), 40);
    let log = log_of(&cluster, "state-machine");
    assert!(!log.contains("program failed"), "{log}");
    wait_until("a snapshot is taken", || log_of(&cluster, "raft").contains("took a snapshot"));
}

#[test]
fn slow_dev_reports_a_restore_that_hangs() {
    let cluster = cluster_that_sold(1, "1", "");
    cluster.control(&["snapshot"]);
    cluster.control(&["stop"]);
    edit(&cluster, "before_restore() { cat >/dev/null; }");
    let flags = ["--wait-s=10", "--state-machine-flags=--answer-timeout-ms=500"];
    cluster.fails_to_start(&flags, "no answer to restore");
}

#[test]
fn snapshot_and_save_say_why_the_program_ended() {
    let cluster = cluster_that_sold(1, "1", "can_save() { echo 'TypeError: a set' >&2; exit 1; }");
    let file = format!("{}/saved", cluster.data());
    for verb in [&["snapshot"][..], &["save", &file]] {
        cluster.client(&["submit", "sell"]);
        fail(&[&["--data", &cluster.data()], verb].concat(), "TypeError: a set");
    }
}

#[test]
fn healthy_start_does_not_log_a_broken_state_machine() {
    let cluster = cluster_that_sold(1, "1", "");
    let line = "the state machine runs";
    wait_until(line, || log_of(&cluster, "raft").contains(line));
    let log = log_of(&cluster, "raft");
    assert!(!log.split_once(line).unwrap().0.contains("machine is unavailable"), "{log}");
}

#[test]
fn python_needs_no_second_start_for_the_order_of_its_sets() {
    assert_eq!(sold(&cluster_that_sold(1, "1", "seats=${PYTHONHASHSEED:-1}")), 0);
}

#[test]
fn long_snapshot_is_shown() {
    let settings = r#"file=$1; can_save() { while [ -s "$file" ]; do sleep 0.1; done; }"#;
    let cluster = cluster_that_sold(1, "1", settings);
    let data = cluster.data();
    let snapshot = std::thread::spawn(move || run(&["--data", &data, "snapshot"]));
    cluster.until_told(&["status"], "a snapshot has been running for ");
    edit(&cluster, "");
    snapshot.join().unwrap();
    let status = || cluster.run(&["status"]).1;
    wait_until("the warning is gone", || !status().contains("has been running"));
}

#[test]
fn dev_waits_until_the_entry_that_breaks_the_program_is_found() {
    let cluster = cluster_that_sold(1, "1", "");
    cluster.crash();
    edit(&cluster, "sleep 1.5; before_command() { exit 1; }");
    let (_, text) = run(&["dev", "--detach", "--data", &cluster.data()]);
    assert!(text.contains("a command breaks your program"), "{text}");
}

#[test]
fn slow_stopped_learners_do_not_block_an_upgrade() {
    let cluster = Cluster::started(&["--nodes", "1", "--raft-flags=--target-voters=1"]);
    cluster.control(&["add"]);
    cluster.control(&["add"]);
    let members = || cluster.run(&["members"]).1;
    wait_until("both are learners", || members().matches("learner").count() >= 2);
    cluster.control(&["kill", "2"]);
    cluster.control(&["kill", "3"]);
    assert!(cluster.control(&["upgrade"]).contains("node1 was restarted, and works."));
}
