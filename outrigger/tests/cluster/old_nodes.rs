//! Nodes of this release meet running nodes of earlier releases. The tests build those from the git history.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use protocol::level::{FLOOR, KNOWN};
use serde_json::Value;

use crate::harness::cluster::Cluster;
use crate::harness::command::{run, skip};
use crate::harness::plain_http::body;
use crate::harness::process::binaries;
use crate::harness::wait::wait_until;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
const RELEASE_0_1_21: &str = "a4231c1b";
const RELEASE_0_1_22: &str = "11a38790";

/// Calls [`skip`] if the history does not have this commit.
fn release(commit: &str) -> Option<PathBuf> {
    let mut build = Command::new(format!("{ROOT}/scripts/checks/build-release.sh"));
    build.env("CARGO_TARGET_DIR", Path::new(env!("CARGO_TARGET_TMPDIR")).parent().unwrap());
    let built = build.arg(commit).output().unwrap();
    let [path, log] = [built.stdout, built.stderr].map(|it| String::from_utf8(it).unwrap());
    if built.status.code() == Some(77) {
        skip(log.trim());
        return None;
    }
    assert!(built.status.success(), "{log}");
    Some(path.trim().into())
}

fn present() -> PathBuf {
    binaries().join("outrigger")
}

fn launch(cluster: &mut Cluster, node: usize, program: &Path) {
    let node = cluster.member(node);
    program.clone_into(&mut node.executable);
    node.launch(&[]);
}

async fn form(programs: [&Path; 3]) -> Cluster {
    let mut cluster = Cluster::with(&[]).that_may_crash();
    for (node, program) in (1..).zip(programs) {
        // Alone, a first node of this release would rise to a level that the earlier one does not know.
        if node == 1 && program == present() {
            fs::create_dir_all(cluster.directory(node)).unwrap();
            fs::write(hold(&cluster, node), "").unwrap();
        }
        launch(&mut cluster, node, program);
        cluster.node(node).start_all().await;
    }
    cluster.all_vote().await;
    cluster
}

/// Stops these nodes, and then starts them with another release.
async fn restart(cluster: &mut Cluster, nodes: &[usize], program: &Path) {
    for node in nodes {
        cluster.node(*node).shut_down();
    }
    for node in nodes {
        launch(cluster, *node, program);
    }
    for node in nodes {
        cluster.node(*node).start_all().await;
    }
}

fn status(cluster: &Cluster, node: usize) -> Value {
    serde_json::from_str(&body(cluster, node, "/v1/status")).unwrap()
}

fn until_level(cluster: &Cluster, nodes: &[usize], level: u16) {
    wait_until("the level is reached", || {
        nodes.iter().all(|node| status(cluster, *node)["level"]["cluster"] == level)
    });
}

fn until_refuses(cluster: &Cluster, node: usize, why: &str) {
    wait_until("the log says why, and what to do", || {
        cluster.log(node).lines().any(|line| line.contains(why) && line.contains("Stop all nodes"))
    });
}

fn put(cluster: &Cluster, node: usize, key: &str) {
    wait_until("the key is written", || cluster.ask(node, &["put", key, "v"]).0);
}

fn hold(cluster: &Cluster, node: usize) -> PathBuf {
    Path::new(&cluster.directory(node)).join("hold-level")
}

#[tokio::test]
async fn node_of_0_1_21_and_a_new_one_exchange_no_entries() {
    let Some(old) = release(RELEASE_0_1_21) else { return };
    let mut cluster = form([&old; 3]).await;
    until_level(&cluster, &[1, 2, 3], 13);

    // The old nodes lead, and go on without the new one.
    restart(&mut cluster, &[3], &present()).await;
    until_refuses(&cluster, 3, "runs a release before 0.1.22");
    put(&cluster, 1, "old");
    assert_eq!(status(&cluster, 1)["level"]["cluster"], 13);
    assert!(
        status(&cluster, 3)["commit_index"].as_u64() < status(&cluster, 1)["commit_index"].as_u64()
    );

    // The new nodes lead, and the old one gets none of their entries.
    restart(&mut cluster, &[2], &present()).await;
    put(&cluster, 2, "fresh");
    until_level(&cluster, &[2, 3], FLOOR);
    until_refuses(&cluster, 2, "runs a release before 0.1.22");
    let logged = |node| run(&["raft", "log", "dump", &cluster.directory(node)]).1;
    assert!(logged(2).contains("fresh") && !logged(1).contains("fresh"), "{}", logged(2));

    restart(&mut cluster, &[1], &present()).await;
    until_level(&cluster, &[1], KNOWN);
    for key in ["old", "fresh"] {
        assert_eq!(cluster.succeed(1, &["get", key]).trim(), "v");
    }
}

#[tokio::test]
async fn new_node_leaves_a_cluster_of_0_1_22_at_the_level_that_it_holds() {
    let Some((older, old)) = release(RELEASE_0_1_21).zip(release(RELEASE_0_1_22)) else { return };
    let mut cluster = form([&older; 3]).await;
    until_level(&cluster, &[1, 2, 3], 13);
    (1..=3).for_each(|node| fs::write(hold(&cluster, node), "").unwrap());
    restart(&mut cluster, &[1, 2, 3], &old).await;
    put(&cluster, 1, "held");

    // A node with a hold does not start.
    cluster.node(3).shut_down();
    let node = cluster.member(3);
    node.executable = present();
    node.spawn(&[], &[]);
    wait_until("the node says why", || {
        cluster.log(3).contains("holds level 13, but this release needs")
    });
    wait_until("the node ends", || cluster.node(3).exit_code().is_some());

    // Without its hold, it stays out, and so does a node that joins.
    fs::remove_file(hold(&cluster, 3)).unwrap();
    for node in [3, 4] {
        launch(&mut cluster, node, &present());
        until_refuses(&cluster, node, "holds a level below");
    }

    // The way back is still open.
    cluster.node(4).shut_down();
    restart(&mut cluster, &[3], &older).await;
    until_level(&cluster, &[1, 2, 3], 13);
    assert_eq!(cluster.succeed(3, &["get", "held"]).trim(), "v");
}

#[tokio::test]
async fn new_cluster_can_have_nodes_of_0_1_22_and_of_this_release() {
    let Some(old) = release(RELEASE_0_1_22) else { return };
    let new = present();
    for programs in [[&*new, &*old, &*old], [&*old, &*new, &*new]] {
        let cluster = form(programs).await;
        until_level(&cluster, &[1, 2, 3], FLOOR);
        for node in 1..=3 {
            cluster.make_leader(node);
            cluster.succeed(node, &["incr", "a"]);
        }
        assert_eq!(cluster.succeed(1, &["get", "a"]).trim(), "3");
    }
}
