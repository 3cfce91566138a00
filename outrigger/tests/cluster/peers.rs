//! Clusters without gossip, from a peers file.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use protocol::client::NodeStatus;
use protocol::settings::Program;
use serde_json::{Value, json};

use crate::harness::caller::Caller;
use crate::harness::cluster::Cluster;
use crate::harness::load::{ENOUGH_COMMANDS, Load};
use crate::harness::settings::{IMPATIENT, QUICK};
use crate::harness::typed::succeed;
use crate::harness::wait::eventually;

/// Lists `size` nodes in a peers file, without starting them.
fn listed(size: usize, settings: &[&str]) -> Cluster {
    let mut cluster = Cluster::with(settings);
    while cluster.list_node() < size {}
    cluster
}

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
    let mut cluster = listed(3, IMPATIENT);
    start(&mut cluster, &[3, 1, 2]).await;
    let key_file = cluster.path("peers.json.key");
    assert_eq!(fs::metadata(&key_file).unwrap().permissions().mode() & 0o777, 0o600);
    cluster.all_vote().await;
    let id = cluster.answer(1).await.cluster;
    assert_eq!(cluster.answer(1).await.member, "not used");
    let key = format!("--key-file={key_file}");
    succeed(&[], &[&key, "health", "--endpoint", &cluster.endpoint(1).to_string()]);
    let load = Load::start(&cluster, "listed");
    load.proceeds(ENOUGH_COMMANDS).await;

    for order in [[1, 2, 3], [3, 1, 2]] {
        for node in order {
            cluster.node(node).kill_all();
        }
        start(&mut cluster, &[order[1], order[2], order[0]]).await;
        load.proceeds(ENOUGH_COMMANDS).await;
        cluster.all_vote().await;
    }

    // The first node in the list loses its disk. It joins its cluster again, and does not create a
    // second one.
    let old = cluster.answer(1).await.id;
    cluster.node(1).kill_all();
    fs::remove_dir_all(cluster.node(1).data_dir()).unwrap();
    start(&mut cluster, &[1]).await;
    let replaced = cluster.until(1, "votes as a new node", is_voter).await;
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
    succeed(&[cluster.endpoint(1)], &[&key, "leave", "node2"]);
    assert_eq!(cluster.node(2).ended(Program::Raft).await, Some(0));
    cluster.until(added, "replaces node2", is_voter).await;
}

#[tokio::test]
async fn nodes_with_different_peers_files_refuse_each_other_and_log_why() {
    let mut cluster = listed(2, QUICK);
    let right = cluster.root().join("peers.json");
    let other = cluster.root().join("other.json");
    let mut list: Value = serde_json::from_slice(&fs::read(&right).unwrap()).unwrap();
    list["peers"][0] = json!("127.0.0.1:1");
    fs::write(&other, list.to_string()).unwrap();
    cluster.node(2).set(&format!("peers = '{}'", other.display()));
    start(&mut cluster, &[1, 2]).await;
    logs(&mut cluster, 1, &["another cluster key", "peers.json.key"]).await;

    cluster.node(2).kill_all();
    fs::copy(cluster.path("peers.json.key"), cluster.path("other.json.key")).unwrap();
    start(&mut cluster, &[2]).await;
    logs(&mut cluster, 1, &["peer refused", "node2", "peer 1 is 127.0.0.1:1 there"]).await;
    logs(&mut cluster, 2, &["peer refused", "node1", "and 127.0.0.1:1 here"]).await;
    for node in [1, 2] {
        assert_eq!(cluster.answer(node).await.cluster, None, "node {node}");
    }

    cluster.node(2).kill_all();
    cluster.node(2).set(&format!("peers = '{}'", right.display()));
    start(&mut cluster, &[2]).await;
    cluster.until(2, "joins", |status| status.cluster.is_some() && status.leader.is_some()).await;
    let mut caller = Caller::with_session(cluster.endpoints()).await;
    caller.put("k", "v").await;
    assert_eq!(caller.get("k").await.as_deref(), Some("v"));
}
