//! Nodes that leave the cluster, one or several at once, and return.

use std::collections::BTreeSet;

use protocol::client::NodeStatus;
use protocol::settings::Program;

use crate::harness::caller::Caller;
use crate::harness::cluster::Cluster;
use crate::harness::load::{ENOUGH_COMMANDS, Load};
use crate::harness::settings::{IMPATIENT, LEAVERS, QUICK};
use crate::harness::typed::{ask, succeed};

/// Sends SIGTERM to these nodes at the same time, and waits until their `raft` processes exit with
/// 0.
async fn terminate_together(cluster: &mut Cluster, nodes: &[usize]) {
    for node in nodes {
        cluster.node(*node).stop(Program::Raft);
    }
    for node in nodes {
        assert_eq!(cluster.node(*node).ended(Program::Raft).await, Some(0), "node {node}");
    }
}

/// Waits until `node` has a committed configuration with `count` voters. Returns them.
async fn voters(cluster: &Cluster, node: usize, count: usize) -> NodeStatus {
    cluster
        .until(node, &format!("{count} voters"), |status| {
            status.voters.len() == count
                && status.outgoing.is_empty()
                && status.membership_committed
        })
        .await
}

async fn ids(cluster: &Cluster, nodes: &[usize]) -> BTreeSet<String> {
    let mut ids = BTreeSet::new();
    for node in nodes {
        ids.insert(cluster.answer(*node).await.id);
    }
    ids
}

#[tokio::test]
async fn slow_half_of_nodes_leave_at_once_under_load() {
    let mut cluster = Cluster::form(6, LEAVERS).await;
    let staying = [1, 2, 3];
    let expected = ids(&cluster, &staying).await;
    let load = Load::start(&cluster, "leaving");
    load.proceeds(ENOUGH_COMMANDS).await;
    // The leader is one of the leaving nodes.
    let status = cluster.answer(1).await;
    let leaving = ids(&cluster, &[4, 5, 6]).await;
    let next_leader = leaving.iter().find(|id| status.voters.contains(id)).unwrap();
    if status.leader.is_none_or(|leader| format!("{:016x}", leader.node) != *next_leader) {
        succeed(&cluster.endpoints(), &["transfer", next_leader]);
    }
    terminate_together(&mut cluster, &[4, 5, 6]).await;
    for node in staying {
        let status = voters(&cluster, node, 3).await;
        assert_eq!(BTreeSet::from_iter(status.voters), expected);
        cluster.until(node, "no learners", |status| status.learners.is_empty()).await;
    }
    load.proceeds(ENOUGH_COMMANDS).await;
    for node in [4, 5, 6] {
        assert!(cluster.node(node).data_dir().join("raft/left").exists(), "node {node}");
    }

    cluster.node(5).start(Program::Raft).await;
    cluster.until(5, "learns", |status| status.role == "learner").await;
    assert!(!cluster.node(5).data_dir().join("raft/left").exists());
    cluster.node(6).start(Program::Raft).await;
    let status = voters(&cluster, 5, 5).await;
    assert!(status.voters.contains(&status.id), "both are back: {status:?}");
    load.stop().await.check(&cluster).await;
}

#[tokio::test]
async fn cluster_keeps_three_voters_when_all_leave() {
    let mut cluster = Cluster::form(5, LEAVERS).await;
    let mut caller = Caller::with_session(cluster.endpoints()).await;
    caller.put("k", "v").await;
    terminate_together(&mut cluster, &[1, 2, 3, 4, 5]).await;
    let stayed: Vec<usize> = cluster
        .numbers()
        .filter(|node| !cluster.node(*node).data_dir().join("raft/left").exists())
        .collect();
    assert_eq!(stayed.len(), 3, "{stayed:?}");
    for node in cluster.numbers() {
        cluster.node(node).start(Program::Raft).await;
    }
    cluster.all_vote().await;
    assert_eq!(caller.get("k").await.as_deref(), Some("v"));
}

#[tokio::test]
async fn leave_command_keeps_minimum_number_of_voters() {
    let mut cluster = Cluster::form(4, QUICK).await;
    let leader = cluster.leader().await;
    let status = cluster.answer(leader).await;
    let learner =
        cluster.numbers().find(|node| *node != leader).map(|node| cluster.endpoint(node)).unwrap();
    // The learner takes the leader's place as voter, and another voter becomes leader.
    let told = succeed(&[learner], &["leave", &status.name]);
    assert!(told.contains(&status.id), "{told}");
    assert_eq!(cluster.node(leader).ended(Program::Raft).await, Some(0));
    let left: Vec<usize> = cluster.numbers().filter(|node| *node != leader).collect();
    for node in &left {
        let now = voters(&cluster, *node, 3).await;
        assert!(!now.voters.contains(&status.id) && now.learners.is_empty(), "{now:?}");
    }

    let refused = ask(&[cluster.endpoint(left[0])], &["leave", "--output=json"]);
    assert_eq!(refused.code, Some(1), "{}", refused.out);
    assert!(refused.out.contains("at least 3 voters must stay"), "{}", refused.out);
    let mut caller = Caller::with_session(vec![cluster.endpoint(left[0])]).await;
    caller.put("k", "still works").await;

    cluster.node(leader).start(Program::Raft).await;
    cluster.until(leader, "learns", |status| status.role == "learner").await;
}

#[tokio::test]
async fn learner_replaces_unreachable_voter() {
    let mut cluster = Cluster::form(4, IMPATIENT).await;
    let mut gone = 1;
    while cluster.answer(gone).await.role != "follower" {
        gone += 1;
    }
    let id = cluster.answer(gone).await.id;
    cluster.node(gone).kill_all();
    let rest: Vec<usize> = cluster.numbers().filter(|node| *node != gone).collect();
    for node in rest {
        let replaced = |status: &NodeStatus| {
            status.voters.len() == 3 && !status.voters.contains(&id) && status.membership_committed
        };
        cluster.until(node, "the dead voter is replaced", replaced).await;
    }
    cluster.node(gone).start_all().await;
    cluster.until(gone, "learns", |status| status.role == "learner").await;
}
