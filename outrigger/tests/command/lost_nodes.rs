//! What an operator can do without the nodes that are lost for good.

use crate::harness::cluster::Cluster;

#[test]
fn slow_key_is_replaced_without_a_dead_node_and_force_removes_it() {
    let cluster = Cluster::started(&[]);
    cluster.make_leader(1);
    cluster.control(&["kill", "3"]);
    let (is_done, text) = cluster.ask(1, &["rotate-key", "--without=node2", "--without=node3"]);
    assert!(!is_done && text.contains("only 1 of 3 voters"), "{text}");
    let text = cluster.succeed(1, &["rotate-key", "--without=node3"]);
    assert!(text.contains("2 nodes use a new cluster key"), "{text}");

    let (is_done, text) = cluster.ask(2, &["leave", "node3"]);
    assert!(!is_done && text.contains("--force"), "{text}");
    let text = cluster.succeed(2, &["leave", "node3", "--force"]);
    assert!(text.contains("has left") && text.contains("writes fail if"), "{text}");
    cluster.succeed(1, &["put", "color", "blue"]);
    assert!(cluster.succeed(1, &["status"]).contains("only two nodes vote"));
    let log = cluster.succeed(1, &["log"]);
    assert!(log.contains("(membership) voters: node1, node2\n"), "{log}");
}

#[test]
fn last_survivor_saves_its_state_as_possibly_old() {
    let cluster = Cluster::started(&[]);
    cluster.make_leader(1);
    cluster.succeed(1, &["put", "color", "blue"]);
    cluster.control(&["kill", "2"]);
    cluster.control(&["kill", "3"]);
    crate::harness::wait::wait_until("node1 steps down", || {
        cluster.ask(1, &["--output=json", "status"]).1.contains("\"leader\":null")
    });
    let file = cluster.path("last");
    cluster.refuses(&["save", &file], "--stale");
    let text = cluster.control(&["save", &file, "--stale"]);
    assert!(text.contains("possibly old"), "{text}");
    let restored = Cluster::started(&["--nodes", "1", "--load", &file]);
    assert!(restored.client(&["get", "color"]).contains("blue"));
}
