//! What an operator needs for an upgrade: the release that each node runs, and a hold of the level.

use protocol::level::{FLOOR, KNOWN};
use protocol::release::NUMBER;
use serde_json::Value;

use super::levels::wait_for_level;
use super::releases::{fixtures, unpack};
use crate::harness::cluster::Cluster;
use crate::harness::command::{fail, succeed};
use crate::harness::plain_http::ask;
use crate::harness::wait::wait_until;

const STATUS: &[&str] = &["status", "--all"];

#[test]
fn programs_status_and_metrics_show_the_release_with_its_commit() {
    let commit = env!("BUILT_FROM_COMMIT");
    let version = if commit.is_empty() { NUMBER.to_owned() } else { format!("{NUMBER}+{commit}") };
    assert_eq!(succeed(&["--version"]), format!("outrigger {version}\n"));
    for program in ["raft", "member", "state-machine"] {
        assert_eq!(succeed(&[program, "--version"]), format!("{program} {version}\n"));
    }

    let cluster = Cluster::started(&["--nodes", "1"]);
    let table = cluster.control(STATUS);
    assert!(table.split_whitespace().any(|cell| cell == version), "{table}");
    let json = cluster.control(&["status", "--output", "json"]);
    assert_eq!(serde_json::from_str::<Value>(&json).unwrap()["version"], version);
    let metrics = ask(&cluster, 1, "GET /metrics", &[], "").body;
    assert!(metrics.contains(&format!("version=\"{NUMBER}\",commit=\"{commit}\"")), "{metrics}");
    let upgraded = cluster.control(&["upgrade"]);
    assert!(upgraded.contains(&format!("It runs release {version}.")), "{upgraded}");
}

#[test]
fn hold_is_shown_until_the_last_node_lets_go() {
    let cluster = Cluster::started(&[]);
    (1..=3).for_each(|node| wait_for_level(&cluster, node));
    let directory = |node| format!("{}/node{node}", cluster.data());
    cluster.control(&["level", "hold"]);
    cluster.until_told(
        STATUS,
        &format!("level {KNOWN} is held by node1, node2, node3. To let go, run"),
    );

    for node in [1, 2] {
        succeed(&["level", "release", "--data", &directory(node)]);
    }
    let by_the_third = &format!(
        "node1, node2, node3: level {KNOWN} is held by node3. To let go, run `outrigger \
                        level release` there. No hold is known of node1, node2"
    );
    cluster.until_told(STATUS, by_the_third);
    cluster.control(&["stop"]);
    cluster.start(&[]);
    cluster.make_leader(1);
    cluster.client(&["put", "a", "1"]);
    cluster.until_told(STATUS, by_the_third);
    let metrics = ask(&cluster, 1, "GET /metrics", &[], "").body;
    for line in [&format!("outrigger_level {KNOWN}"), "outrigger_level_held{name=\"node3\"} 1"] {
        assert!(metrics.lines().any(|it| it == line), "{line}: {metrics}");
    }

    cluster.control(&["level", "release"]);
    wait_until("no node holds the level", || !cluster.succeed(1, &["status"]).contains("is held"));
}

#[test]
fn data_below_the_floor_cannot_be_held_and_does_not_start_with_a_hold() {
    let of_level_3 = |path: &std::path::PathBuf| path.ends_with("cc7d8ecf/3-log");
    let cluster = fixtures("3-log").filter(of_level_3).map(|it| unpack(&it)).next().unwrap();
    let hold = |node| std::path::Path::new(&cluster.directory(node)).join("hold-level");
    cluster.refuses(&["level", "hold"], "has level 3, but this release cannot hold");
    assert!((1..=3).all(|node| !hold(node).exists()));

    // The old release has written these files.
    (1..=3).for_each(|node| std::fs::write(hold(node), "").unwrap());
    let told = cluster.fails_to_start(&[], "holds level 3, but this release needs");
    assert!(told.contains("`outrigger level release --data"), "{told}");
    cluster.refuses(&["level", "hold"], "has level 3");

    cluster.control(&["level", "release"]);
    cluster.start(&[]);
    wait_for_level(&cluster, 1);
}

#[test]
fn new_cluster_with_a_hold_begins_at_the_floor() {
    let cluster = Cluster::new();
    for node in 1..=3 {
        std::fs::create_dir_all(cluster.directory(node)).unwrap();
        std::fs::write(format!("{}/hold-level", cluster.directory(node)), "").unwrap();
    }
    cluster.start(&[]);
    cluster.client(&["put", "a", "1"]);
    cluster.until_told(STATUS, &format!("level {FLOOR} is held by node1, node2, node3"));
}

#[test]
fn hold_in_the_wrong_place_is_refused() {
    let empty = tempfile::tempdir().unwrap();
    let directory = empty.path().to_str().unwrap();
    fail(&["level", "hold", "--data", directory], "has no data of a node");
    fail(&["level", "hold", "--data", &format!("{directory}/missing")], "No such file");
    fail(&["level", "3", "--data", directory], "possible values: hold, release");
    assert_eq!(empty.path().read_dir().unwrap().count(), 0);
}
