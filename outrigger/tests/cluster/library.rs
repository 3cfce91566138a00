//! The client library while leaders crash. One client has many commands in flight, and no command
//! is lost or applied twice.

use std::time::Duration;

use protocol::settings::Program;
use raft_client::{Client, Options};

use crate::harness::cluster::{Cluster, QUICK};
use crate::harness::load::{CLIENTS, Load};
use crate::harness::wait::PATIENCE;

/// Concurrent commands of one session.
const COMMANDS: usize = 64;
/// Acknowledged commands that prove that the cluster works.
const ENOUGH_COMMANDS: u64 = 200;

#[tokio::test]
async fn client_with_many_commands_survives_leader_crashes() {
    let mut cluster = Cluster::form(3, QUICK).await;
    // The client gets only one endpoint, and must find the other nodes.
    let client = Client::new(Options {
        timeout: PATIENCE,
        hedging_delay: Duration::from_secs(1),
        ..Options::new(vec![cluster.endpoint(0)])
    });
    let mut load = Load::start_with("library", |_| client.clone());
    for number in CLIENTS..COMMANDS {
        load.add(number, client.clone());
    }
    for _ in 0..3 {
        let leader = cluster.leader().await;
        load.proceeds(ENOUGH_COMMANDS).await;
        cluster.node(leader).bounce(Program::Raft).await;
        load.proceeds(ENOUGH_COMMANDS).await;
        cluster.all_catch_up().await;
    }
    // Kills all processes of the only node that the client was given.
    cluster.node(0).kill_all();
    load.proceeds(ENOUGH_COMMANDS).await;
    cluster.node(0).start_all().await;
    load.stop().await.check(&cluster).await;
}
