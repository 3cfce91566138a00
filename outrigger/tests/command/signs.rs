//! Green means that writes work, and in the right cluster.

use std::fs;

use crate::harness::cluster::Cluster;
use crate::harness::plain_http::{body, is_ready};
use crate::harness::ports::GOSSIP;
use crate::harness::settings::LOYAL;
use crate::harness::wait::wait_until;

fn last_line(cluster: &Cluster) -> String {
    cluster.succeed(1, &["status", "--all"]).lines().last().unwrap().to_owned()
}

#[tokio::test]
async fn all_signs_are_red_without_a_majority() {
    let mut cluster = Cluster::form(3, LOYAL).await;
    cluster.node(3).shut_down();
    wait_until("node3 is missed", || {
        last_line(&cluster).ends_with("2 of 3 voters can commit; missing: node3")
    });
    wait_until("node1 is healthy", || cluster.ask(1, &["health"]).0);

    cluster.node(2).shut_down();
    let reason = "no majority of the voters can commit; missing: node2, node3";
    wait_until("the log says it twice", || {
        let is_alarm = |line: &&str| line.contains("ERROR") && line.contains(reason);
        cluster.log(1).lines().filter(is_alarm).count() >= 2
    });
    let (is_healthy, text) = cluster.ask(1, &["health"]);
    assert!(!is_healthy && text.contains(reason), "{text}");
    assert_eq!(cluster.succeed(1, &["health", "--local"]), "healthy");
    assert!(!is_ready(&cluster, 1) && body(&cluster, 1, "/readyz").contains(reason));
    assert_eq!(last_line(&cluster), format!("WRITES FAIL: {reason}"));
    let metrics = body(&cluster, 1, "/metrics");
    for line in ["\noutrigger_ready 0\n", "\noutrigger_voters_working 1\n"] {
        assert!(metrics.contains(line), "{line}: {metrics}");
    }

    cluster.member(2).launch(&[]);
    wait_until("the end is logged", || cluster.log(1).contains("writes are committed again"));
}

#[tokio::test]
async fn node_that_began_a_cluster_of_its_own_ends_with_code_12() {
    let mut cluster = Cluster::form(1, LOYAL).await;
    cluster.define(2).new_cluster(&[]).launch(&["--bootstrap", "now"]);
    cluster.until_voters(2, 1).await;
    cluster.node(2).shut_down();
    let (token, seed) = (cluster.succeed(1, &["token", "join"]), cluster.address(1, GOSSIP));
    for flags in [["--join-token", &token], ["--join", &seed]] {
        cluster.define(2).launch(&flags);
        assert_eq!(cluster.node(2).exit_code(), Some(12), "{}", flags[0]);
    }
    assert!(cluster.log(2).contains("(--join) belongs to another cluster"));

    cluster.node(1).shut_down();
    cluster.define(2).launch(&["--join", &seed]);
    cluster.until_voters(2, 1).await;
    cluster.define(1).launch(&[]);
    assert_eq!(cluster.node(2).exit_code(), Some(12), "the other cluster came later");
}

#[tokio::test]
async fn member_survives_an_old_token_and_a_stranger_behind_its_join() {
    let mut cluster = Cluster::form(3, LOYAL).await;
    let token = cluster.succeed(1, &["token", "join"]);
    cluster.succeed(1, &["rotate-key"]);
    cluster.node(1).shut_down();
    cluster.node(2).shut_down();

    fs::remove_dir_all(cluster.directory(1)).unwrap();
    cluster.define(1).new_cluster(&[]).launch(&["--bootstrap", "now"]);
    cluster.until_voters(1, 1).await;
    let seed = cluster.address(1, GOSSIP);
    cluster.define(2).launch(&["--join-token", &token, "--join", &seed]);
    cluster.until_voters(2, 3).await;
}

#[tokio::test]
async fn empty_replacement_joins_when_it_gets_the_token() {
    let mut cluster = Cluster::form(3, LOYAL).await;
    cluster.node(3).shut_down();
    fs::remove_dir_all(cluster.directory(3)).unwrap();
    cluster.define(3).new_cluster(&[]).launch(&["--raft-flags=--discovery-window-ms=60000"]);
    wait_until("node3 waits", || cluster.log(3).contains("found an existing cluster"));
    cluster.node(3).shut_down();
    let (token, seed) = (cluster.succeed(1, &["token", "join"]), cluster.address(1, GOSSIP));
    cluster.define(3).launch(&["--join-token", &token, "--join", &seed]);
    wait_until("node3 has joined", || is_ready(&cluster, 3));
    assert_eq!(cluster.answer(3).await.cluster, cluster.answer(1).await.cluster);
}
