//! Clusters without gossip, from a peers file.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use protocol::client::NodeStatus;
use protocol::settings::Program;
use serde_json::{Value, json};

use crate::harness::caller::Caller;
use crate::harness::cluster::{Cluster, IMPATIENT, QUICK};
use crate::harness::load::{ENOUGH_COMMANDS, Load};
use crate::harness::typed::succeed;
use crate::harness::wait::eventually;

async fn start(cluster: &mut Cluster, nodes: &[usize]) {
    for node in nodes {
        cluster.node(*node).start_all().await;
    }
}

/// Waits until the log of a node contains all these words in one line.
async fn logs(cluster: &mut Cluster, node: usize, words: &[&str]) {
    eventually(&format!("node {node} logs {words:?}"), async || {
        let log = cluster.node(node).log_text(Program::Raft);
        log.lines().any(|line| words.iter().all(|word| line.contains(word))).then_some(())
    })
    .await;
}

fn is_voter(status: &NodeStatus) -> bool {
    status.voters.contains(&status.id) && status.voters.len() == 3 && status.outgoing.is_empty()
}

#[tokio::test]
async fn slow_listed_nodes_keep_their_cluster_through_restarts_and_replacements() {
    let mut cluster = Cluster::listed(3, IMPATIENT);
    start(&mut cluster, &[2, 0, 1]).await;
    let key_file = cluster.use_listed_key();
    assert_eq!(fs::metadata(&key_file).unwrap().permissions().mode() & 0o777, 0o600);
    cluster.all_vote().await;
    let id = cluster.answer(0).await.cluster;
    assert_eq!(cluster.answer(0).await.member, "not used");
    let key = format!("--key-file={}", key_file.display());
    succeed(&[], &[&key, "health", "--endpoint", &cluster.endpoint(0).to_string()]);
    let load = Load::start(&cluster, "listed");
    load.proceeds(ENOUGH_COMMANDS).await;

    for order in [[0, 1, 2], [2, 0, 1]] {
        for node in order {
            cluster.node(node).kill_all();
        }
        start(&mut cluster, &[order[1], order[2], order[0]]).await;
        load.proceeds(ENOUGH_COMMANDS).await;
        cluster.all_vote().await;
    }

    // The first node in the list loses its disk. It joins its cluster again, and does not create a
    // second one.
    let old = cluster.answer(0).await.id;
    cluster.node(0).kill_all();
    fs::remove_dir_all(cluster.node(0).data_dir()).unwrap();
    start(&mut cluster, &[0]).await;
    let replaced = cluster.until(0, "votes as a new node", is_voter).await;
    assert_ne!(replaced.id, old);
    load.proceeds(ENOUGH_COMMANDS).await;

    let added = cluster.list_node();
    start(&mut cluster, &[added]).await;
    cluster.until(added, "learns", |status| status.learners.contains(&status.id)).await;
    cluster.all_catch_up().await;
    for node in cluster.numbers() {
        assert_eq!(cluster.answer(node).await.cluster, id, "node {node}");
    }
    load.proceeds(ENOUGH_COMMANDS).await;
    load.stop().await.check(&cluster).await;

    // A voter can leave, because the new node replaces it.
    succeed(&[cluster.endpoint(0)], &[&key, "leave", "n1"]);
    assert_eq!(cluster.node(1).ended(Program::Raft).await, Some(0));
    cluster.until(added, "replaces n1", is_voter).await;
}

#[tokio::test]
async fn nodes_with_different_peers_files_refuse_each_other_and_log_why() {
    let mut cluster = Cluster::listed(2, QUICK);
    let right = cluster.root().join("peers.json");
    let other = cluster.root().join("other.json");
    let mut list: Value = serde_json::from_slice(&fs::read(&right).unwrap()).unwrap();
    list["peers"][0] = json!("127.0.0.1:1");
    fs::write(&other, list.to_string()).unwrap();
    cluster.node(1).set(&format!("peers = '{}'", other.display()));
    start(&mut cluster, &[0, 1]).await;
    logs(&mut cluster, 0, &["another cluster key", "peers.json.key"]).await;

    cluster.node(1).kill_all();
    fs::copy(cluster.use_listed_key(), cluster.root().join("other.json.key")).unwrap();
    start(&mut cluster, &[1]).await;
    logs(&mut cluster, 0, &["peer refused", "n1", "peer 1 is 127.0.0.1:1 there"]).await;
    logs(&mut cluster, 1, &["peer refused", "n0", "and 127.0.0.1:1 here"]).await;
    for node in [0, 1] {
        assert_eq!(cluster.answer(node).await.cluster, None, "node {node}");
    }

    cluster.node(1).kill_all();
    cluster.node(1).set(&format!("peers = '{}'", right.display()));
    start(&mut cluster, &[1]).await;
    cluster.until(1, "joins", |status| status.cluster.is_some() && status.leader.is_some()).await;
    let mut caller = Caller::with_session(cluster.endpoints()).await;
    caller.put("k", "v").await;
    assert_eq!(caller.get("k").await.as_deref(), Some("v"));
}
