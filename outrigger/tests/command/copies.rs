//! Data directories that are rolled back or cloned.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::harness::cluster::Cluster;
use crate::harness::command::{is_alive, pids, succeed};
use crate::harness::plain_http::is_ready;
use crate::harness::settings::LOYAL;
use crate::harness::wait::wait_until;

/// Number of a directory that no node runs in.
const BACKUP: usize = 9;

/// Replaces a directory by a copy of what another one has on its disk.
fn copy(cluster: &Cluster, from: usize, to: usize) {
    let directories = [from, to].map(|node| cluster.directory(node));
    // The files of a running node can be renamed meanwhile.
    wait_until("a whole copy", || {
        drop(fs::remove_dir_all(&directories[1]));
        Command::new("cp").arg("-a").args(&directories).status().unwrap().success()
    });
}

async fn until_new_node(cluster: &Cluster, node: usize, old_id: &str) {
    cluster.until(node, "has started over", |it| it.id != old_id && is_ready(cluster, node)).await;
    let old = Path::new(&cluster.directory(node)).join("outdated/raft/identity");
    assert!(old.exists(), "the old data is kept");
}

/// Writes a value, and waits until the node has it.
async fn put(cluster: &Cluster, node: usize, value: &str) {
    let told = cluster.succeed(node, &["--output=json", "put", "k", value]);
    let index = serde_json::from_str::<Value>(&told).unwrap()["index"].as_u64().unwrap();
    cluster.until(node, "applies the write", |status| status.applied_index >= index).await;
}

#[tokio::test]
async fn old_directory_does_not_vote_and_starts_over_when_the_majority_is_back() {
    let mut cluster = Cluster::form(3, LOYAL).await.that_may_crash();
    let old_id = cluster.answer(3).await.id;
    cluster.node(3).shut_down();
    copy(&cluster, 3, BACKUP);
    let starts = cluster.path("data/node2/raft/starts");
    let before = fs::read(&starts).unwrap();
    cluster.member(3).launch(&[]);
    wait_until("node2 has met node3", || fs::read(&starts).unwrap() != before);
    cluster.node(2).shut_down();
    put(&cluster, 3, "only on 1 and 3").await;
    cluster.node(3).shut_down();
    cluster.node(1).shut_down();

    copy(&cluster, BACKUP, 3);

    // Together, nodes 2 and 3 could elect a leader that lacks the write.
    cluster.member(2).launch(&[]);
    cluster.member(3).launch(&[]);
    wait_until("node3 says for whom it waits", || cluster.log(3).contains("waiting for node1."));
    assert_eq!(cluster.answer(3).await.role, "refused");
    assert!(cluster.succeed(3, &["status"]).contains("FAIL: refused: "));
    assert!(!is_ready(&cluster, 2) && !is_ready(&cluster, 3));

    cluster.define(1).launch(&[]);
    until_new_node(&cluster, 3, &old_id).await;
    cluster.until_voters(3, 3).await;
    cluster.node(1).shut_down();
    assert_eq!(cluster.succeed(3, &["get", "k"]), "only on 1 and 3");
}

/// No start lies between the copy and its return. The node is the one that may create a cluster.
#[tokio::test]
async fn backup_of_a_running_node_is_refused_each_time_it_is_restored() {
    let mut cluster = Cluster::form(3, LOYAL).await.that_may_crash();
    let before = cluster.answer(1).await;
    cluster.ask(1, &["transfer", "node2"]);
    copy(&cluster, 1, BACKUP);
    for value in ["first", "second"] {
        put(&cluster, 1, value).await;
        cluster.node(1).shut_down();
        copy(&cluster, BACKUP, 1);
        cluster.define(1).launch(&[]);
        until_new_node(&cluster, 1, &before.id).await;
        assert_eq!(cluster.answer(1).await.cluster, before.cluster);
        assert_eq!(cluster.succeed(1, &["get", "k"]), value);
    }
    assert!(cluster.log(1).contains("which this node has acknowledged"));
}

#[tokio::test]
async fn clones_become_new_nodes_and_the_original_stays() {
    let mut cluster = Cluster::form(3, LOYAL).await.that_may_crash();
    let id = cluster.answer(3).await.id;
    cluster.node(3).shut_down();
    copy(&cluster, 3, 4);
    cluster.member(3).launch(&[]);
    cluster.until_voters(3, 3).await;
    // This copy has everything that the original has.
    copy(&cluster, 3, 5);
    for clone in [5, 4] {
        cluster.member(clone).launch(&[]);
        until_new_node(&cluster, clone, &id).await;
    }
    cluster.until_voters(3, 5).await;
    assert_eq!(cluster.answer(3).await.id, id);
}

/// The first machine serves as the image for the others.
#[tokio::test]
async fn clones_of_the_only_node_join_it() {
    let mut cluster = Cluster::form(1, LOYAL).await.that_may_crash();
    let id = cluster.answer(1).await.id;
    (2..=3).for_each(|clone| copy(&cluster, 1, clone));
    for clone in [2, 3] {
        cluster.member(clone).launch(&[]);
        until_new_node(&cluster, clone, &id).await;
        assert!(cluster.log(clone).contains("already running from another copy"));
    }
    cluster.until_voters(1, 3).await;
    assert_eq!(cluster.answer(1).await.id, id);
}

/// Found by review. The learner is down, so it cannot tell the clone.
#[tokio::test]
async fn clone_of_the_only_voter_joins_it() {
    let mut cluster = Cluster::form(1, LOYAL).await.that_may_crash();
    let id = cluster.answer(1).await.id;
    cluster.member(2).launch(&[]);
    wait_until("node2 is a learner", || is_ready(&cluster, 2));
    cluster.node(2).shut_down();
    copy(&cluster, 1, 3);
    cluster.member(3).launch(&[]);
    until_new_node(&cluster, 3, &id).await;
}

#[tokio::test]
async fn power_cuts_refuse_no_node() {
    let cluster = Cluster::form(3, LOYAL).await;
    let ids = async || {
        [cluster.answer(1).await, cluster.answer(2).await, cluster.answer(3).await].map(|it| it.id)
    };
    let control =
        |node, words: &[&str]| succeed(&[words, &["--data", &cluster.directory(node)]].concat());
    let before = ids().await;
    for (order, value) in [([1, 2, 3], "first"), ([3, 1, 2], "second"), ([2, 3, 1], "third")] {
        put(&cluster, 1, value).await;
        for node in order {
            let processes = pids(&control(node, &["ps"]));
            control(node, &["kill", "1"]);
            let alive = || processes.iter().filter(|pid| is_alive(**pid)).count();
            wait_until("only the supervisor is left", || alive() == 1);
        }
        for node in order {
            control(node, &["start", "1"]);
        }
        for node in order {
            cluster.until_voters(node, 3).await;
        }
        assert_eq!(cluster.succeed(2, &["get", "k"]), value);
    }
    assert_eq!(ids().await, before);
}
