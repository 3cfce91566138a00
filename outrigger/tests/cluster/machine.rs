//! State machines that crash under load.

use protocol::client::NodeStatus;
use protocol::settings::Program;

use crate::harness::cluster::Cluster;
use crate::harness::load::{ENOUGH_COMMANDS, Load};
use crate::harness::settings::{FRAGILE, QUICK, STEADY};
use crate::harness::typed::{ask, succeed};
use crate::harness::wait::eventually;

#[tokio::test]
async fn writes_continue_while_state_machine_is_down() {
    let mut cluster = Cluster::form(3, QUICK).await;
    let load = Load::start(&cluster, "machines");
    let mut leaders = 0;
    for node in cluster.numbers() {
        load.proceeds(ENOUGH_COMMANDS).await;
        leaders += u32::from(node == cluster.leader().await);
        cluster.node(node).kill(Program::StateMachine);
        cluster.until(node, "machine away", |status| status.state_machine != "attached").await;
        load.proceeds(ENOUGH_COMMANDS).await;
        assert_ne!(cluster.leader().await, node, "a leader without a machine cannot answer");
        cluster.node(node).start(Program::StateMachine).await;
        cluster.all_catch_up().await;
    }
    assert!(leaders > 0, "leadership has moved");
    load.stop().await.check(&cluster).await;
}

#[tokio::test]
async fn slow_state_machine_catches_up_after_long_absence() {
    let mut cluster = Cluster::form(3, STEADY).await;
    let follower = cluster.follower().await;
    cluster.node(follower).kill(Program::StateMachine);
    let load = Load::start_connected(&cluster, "away").await;
    load.proceeds(20 * ENOUGH_COMMANDS).await;
    let ledger = load.stop().await;
    assert_eq!(ledger.failures(), Vec::<&str>::new(), "no attempt failed");
    cluster.node(follower).start(Program::StateMachine).await;
    cluster.all_catch_up().await;

    // When its node leads, all answers come from this state machine.
    succeed(&[cluster.endpoint(follower)], &["campaign"]);
    ledger.check(&cluster).await;
}

#[tokio::test]
async fn node_with_another_program_does_not_lead() {
    let mut cluster = Cluster::form(3, QUICK).await;
    succeed(&cluster.endpoints(), &["put", "k", "v"]);
    let leader = cluster.leader().await;
    cluster.node(leader).kill(Program::StateMachine);
    cluster.node(leader).set("machine = 'register'");
    cluster.node(leader).start(Program::StateMachine).await;
    let is_refused = |status: &NodeStatus| status.state_machine.contains("but this node runs");
    cluster.until(leader, "refuses the program", is_refused).await;
    eventually("another leader", async || (cluster.leader().await != leader).then_some(())).await;
    assert_eq!(succeed(&cluster.endpoints(), &["get", "k"]), "v");
}

#[tokio::test]
async fn programs_continue_after_quarantine() {
    let mut cluster = Cluster::form(3, FRAGILE).await;
    let through = cluster.endpoints();
    assert_eq!(succeed(&through, &["submit", "one"]), "1");
    ask(&through, &["--timeout-ms=60000", "submit", "crash"]).fails(5, "cannot apply this");

    // The status names the entry and the command.
    let advice = "outrigger quarantine ";
    let mut poison = String::new();
    for node in cluster.numbers() {
        let is_named = |status: &NodeStatus| status.state_machine.contains(advice);
        let reason = cluster.until(node, "names the entry", is_named).await.state_machine;
        let (_, index) = reason.split_once(advice).unwrap();
        index.split('`').next().unwrap().clone_into(&mut poison);
    }

    // The command "one" is acknowledged.
    let applied = poison.parse::<u64>().unwrap() - 1;
    ask(&through, &["quarantine", &applied.to_string()])
        .fails(1, "has already applied or skipped it");
    // The command asks all nodes first. On a busy machine, one can be late.
    let mut tries = (0..20).map(|_| ask(&through, &["quarantine", &poison]));
    let run = tries.find(|run| !run.err.contains("does not answer")).unwrap();
    assert_eq!(run.code, Some(0), "{}", run.err);
    let output = run.out;
    assert!(output.contains(&format!("skip entry {poison}")), "{output}");
    cluster.all_catch_up().await;
    assert_eq!(succeed(&through, &["submit", "two"]), "2");
    ask(&through, &["quarantine", &poison]).fails(1, "has already applied or skipped it");

    // After a restart, the log is read again. The program never gets the entry.
    let follower = cluster.follower().await;
    cluster.node(follower).kill_all();
    cluster.node(follower).start_all().await;
    cluster.all_catch_up().await;
    // It may have become the leader in the meantime.
    let moved = ask(&through, &["transfer", &format!("node{follower}")]);
    assert!(moved.code == Some(0) || moved.err.contains("already the leader"), "{}", moved.err);
    assert_eq!(succeed(&through, &["query", "count"]), "2");
}
