//! Nodes find each other again: without gossip, at a new address, with a new disk, after silence.

use std::fs;

use protocol::client::{self, MemberStatus};
use protocol::settings::Program;
use rustix::process::Signal;

use crate::harness::caller::Caller;
use crate::harness::cluster::Cluster;
use crate::harness::http::HttpCaller;
use crate::harness::load::{ENOUGH_COMMANDS, Load};
use crate::harness::settings::{QUICK, SMALL, STEADY};
use crate::harness::wait::{PATIENCE, eventually};

/// The directories of the processes of a node.
const DATA: [&str; 3] = ["member", "raft", "machine"];

#[tokio::test]
async fn member_crashes_do_not_affect_raft() {
    let mut cluster = Cluster::form(3, STEADY).await;
    let load = Load::start_connected(&cluster, "members").await;
    let terms = cluster.terms().await;
    for node in cluster.numbers() {
        load.proceeds(ENOUGH_COMMANDS).await;
        cluster.node(node).kill(Program::Member);
        cluster.until(node, "member away", |status| status.member != "connected").await;
        load.proceeds(ENOUGH_COMMANDS).await;
        cluster.node(node).start(Program::Member).await;
        cluster.all_vote().await;
        all_see_all_alive(&cluster).await;
    }
    assert_eq!(cluster.terms().await, terms, "no election");
    let ledger = load.stop().await;
    assert_eq!(ledger.failures(), Vec::<&str>::new(), "no attempt failed");
    ledger.check(&cluster).await;
}

#[tokio::test]
async fn raft_that_restarts_without_gossip_finds_its_peers() {
    let mut cluster = Cluster::form(3, QUICK).await;
    for node in cluster.numbers() {
        cluster.node(node).kill(Program::Member);
    }
    for node in cluster.numbers() {
        cluster.node(node).bounce(Program::Raft).await;
    }
    writes_and_applies(&cluster, 1).await;
}

#[tokio::test]
async fn node_with_a_new_address_is_found_again() {
    let mut cluster = Cluster::form(3, QUICK).await;
    let id = cluster.answer(3).await.id;
    cluster.node(3).kill_all();
    let (old, new) = (cluster.node(3).data_dir(), cluster.root().join("data/node4"));
    fs::create_dir(&new).unwrap();
    for name in DATA {
        fs::rename(old.join(name), new.join(name)).unwrap();
    }
    let moved = cluster.add_node().await;
    writes_and_applies(&cluster, moved).await;
    assert_eq!(cluster.answer(moved).await.id, id);
}

/// The first node has no seeds. It learns of the cluster only because the others call it.
#[tokio::test]
async fn slow_first_node_with_a_new_disk_replaces_its_old_id() {
    let mut cluster = Cluster::form(3, &[SMALL, "dead_after_ms = 5000"]).await;
    let old = cluster.answer(1).await;
    let first = cluster.node(1);
    first.kill_all();
    for name in DATA {
        fs::remove_dir_all(first.data_dir().join(name)).unwrap();
    }
    first.start_all().await;
    let new = cluster.until(1, "votes", |status| status.voters.contains(&status.id)).await;
    assert_eq!(new.cluster, old.cluster);
    assert!(!new.voters.contains(&old.id), "{new:?}");
}

/// A suspended process keeps its connections open, like a machine that lost its power.
#[tokio::test]
async fn slow_silent_connections_to_peer_and_state_machine_are_replaced() {
    let mut cluster = Cluster::form(3, QUICK).await;
    let mut caller = HttpCaller::new(vec![cluster.http(2)], 0);
    eventually("node 2 has the connections that shall fall silent", async || {
        let page = caller.ask("GET /metrics", &[], "").await.ok()?.text();
        let has = |line| page.lines().any(|found| found == line);
        (has("outrigger_peers_connected 2") && has("outrigger_machine_attached 1")).then_some(())
    })
    .await;
    let logged = cluster.node(2).log_text(Program::Raft).len();
    cluster.node(2).signal(Program::StateMachine, Signal::STOP);
    cluster.node(3).signal(Program::Raft, Signal::STOP);
    // A node also asks its store by itself, and such a query can run out of time before the ping.
    let silent_machine = ["its process does not answer", "no answer to a query"];
    for events in [&["disconnected from peer"][..], &silent_machine] {
        let node = cluster.node(2);
        let is_logged = |event: &&str| node.log_text(Program::Raft)[logged..].contains(event);
        eventually(events[0], async || events.iter().any(is_logged).then_some(())).await;
    }
    cluster.node(2).signal(Program::StateMachine, Signal::CONT);
    cluster.node(3).signal(Program::Raft, Signal::CONT);
    for node in [2, 3] {
        writes_and_applies(&cluster, node).await;
    }
}

/// Writes through a node, and waits until its own state machine has the write.
async fn writes_and_applies(cluster: &Cluster, node: usize) {
    let mut caller = Caller::with_session(vec![cluster.endpoint(node)]).await;
    caller.put("key", "value").await;
    let committed = cluster.answer(cluster.leader().await).await.commit_index;
    cluster.until(node, "applies the write", |status| status.applied_index >= committed).await;
}

async fn all_see_all_alive(cluster: &Cluster) {
    for node in cluster.numbers() {
        let client =
            client::connect(&cluster.endpoint(node), None, 0, PATIENCE).await.unwrap().client;
        eventually(&format!("node {node} sees all members alive"), async || {
            let members = client.members(tarpc::context::current()).await.ok()?;
            let good =
                |member: &MemberStatus| member.state == "alive" && member.configured == "voter";
            (members.len() == cluster.numbers().count() && members.iter().all(good)).then_some(())
        })
        .await;
    }
}
