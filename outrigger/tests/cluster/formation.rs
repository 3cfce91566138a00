//! Leader addresses, and joining a cluster.

use std::process::Command;

use crate::harness::caller::Caller;
use crate::harness::cluster::Cluster;
use crate::harness::process::{binaries, outcome};
use crate::harness::settings::{QUICK, SMALL, STEADY};

#[tokio::test]
async fn request_without_forwarding_returns_leader_address() {
    let cluster = Cluster::form(3, STEADY).await;
    let (leader, follower) = (cluster.leader().await, cluster.follower().await);
    let mut caller = Caller::new(vec![cluster.endpoint(follower)], 0);
    let expected = cluster.endpoint(leader).to_string();
    assert_eq!(caller.get_here("k").await.unwrap_err().hint(), Some(&*expected));
    assert_eq!(caller.open_session_here().await.unwrap_err().hint(), Some(&*expected));
}

#[tokio::test]
async fn new_nodes_join_as_learners_then_vote() {
    let mut cluster = Cluster::form(3, QUICK).await;
    let mut caller = Caller::with_session(cluster.endpoints()).await;
    caller.put("k", "from before").await;

    let fourth = cluster.add_node().await;
    cluster
        .until(fourth, "is a learner", |status| {
            status.learners.contains(&status.id) && status.membership_committed
        })
        .await;
    cluster.all_catch_up().await;
    let mut through_fourth = Caller::new(vec![cluster.endpoint(fourth)], 0);
    assert_eq!(through_fourth.get("k").await.as_deref(), Some("from before"));

    // The number of voters stays odd, so the fourth node stays a learner. With a fifth node, both
    // become voters.
    cluster.add_node().await;
    cluster.all_vote().await;
    for node in cluster.numbers() {
        let mut caller = Caller::with_session(vec![cluster.endpoint(node)]).await;
        caller.put("k", &format!("through {node}")).await;
        assert_eq!(through_fourth.get("k").await, Some(format!("through {node}")));
    }
}

/// All other tests run the copies of these programs in `outrigger`.
#[tokio::test]
async fn separate_programs_work_together() {
    let client = binaries().join("raft-client");
    assert!(client.exists(), "build the programs first: cargo build --workspace --bins");
    let separate = format!("separate = '{}'", binaries().display());
    let cluster = Cluster::form(3, &[SMALL, &separate]).await;
    for node in cluster.numbers() {
        let running = format!("/proc/{}/exe", cluster.answer(node).await.pid);
        assert_eq!(std::fs::read_link(running).unwrap(), binaries().join("raft"));
        let words = ["--endpoints", &cluster.endpoint(node).to_string(), "INCR", "n"];
        let told = outcome(Command::new(&client).env_clear().args(words));
        assert_eq!(told, (Some(0), format!("{node}\n")));
    }
}
