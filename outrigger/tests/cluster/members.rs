//! `member` processes that crash under load.

use protocol::client::{self, MemberStatus};
use protocol::settings::Program;

use crate::harness::cluster::{Cluster, STEADY};
use crate::harness::load::{ENOUGH_COMMANDS, Load};
use crate::harness::wait::{PATIENCE, eventually};

#[tokio::test]
async fn member_crashes_do_not_affect_raft() {
    let mut cluster = Cluster::form(3, STEADY).await;
    let load = Load::start(&cluster, "members");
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

async fn all_see_all_alive(cluster: &Cluster) {
    for node in cluster.numbers() {
        let client =
            client::connect(&cluster.endpoint(node), None, 0, PATIENCE).await.unwrap().client;
        eventually(&format!("node {node} sees all members alive"), async || {
            let members = client.members(tarpc::context::current()).await.ok()?;
            let good =
                |member: &MemberStatus| member.state == "alive" && member.configured == "voter";
            (members.len() == cluster.numbers().len() && members.iter().all(good)).then_some(())
        })
        .await;
    }
}
