//! What an operator can do without the nodes that are lost for good.

use rustix::process::{Pid, Signal, kill_process};

use crate::harness::cluster::Cluster;
use crate::harness::wait::wait_until;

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
fn slow_force_removes_a_node_that_has_just_frozen() {
    let cluster = Cluster::started(&[]);
    cluster.make_leader(1);
    let status: serde_json::Value =
        serde_json::from_str(&cluster.succeed(3, &["--output=json", "status"])).unwrap();
    let pid = Pid::from_raw(status["pid"].as_i64().unwrap().try_into().unwrap()).unwrap();
    kill_process(pid, Signal::STOP).unwrap();
    let (is_done, text) = cluster.ask(1, &["leave", "node3", "--force"]);
    kill_process(pid, Signal::KILL).unwrap();
    assert!(is_done && text.contains("has left"), "{text}");
}

#[test]
fn last_survivor_saves_its_state_as_possibly_old() {
    let cluster = Cluster::started(&[]);
    cluster.make_leader(1);
    cluster.succeed(1, &["put", "color", "blue"]);
    wait_until("all is well", || cluster.run(&["status", "--check"]).0);
    cluster.control(&["kill", "2"]);
    cluster.refuses(&["status", "--check"], "node1 leads");
    cluster.control(&["kill", "3"]);
    wait_until("node1 steps down", || {
        cluster.ask(1, &["--output=json", "status"]).1.contains("\"leader\":null")
    });
    assert!(cluster.control(&["status", "--all"]).contains("WRITES FAIL"));
    cluster.refuses(&["status", "--check"], "WRITES FAIL");
    let file = cluster.path("last");
    cluster.refuses(&["save", &file], "--stale");
    let text = cluster.control(&["save", &file, "--stale"]);
    assert!(text.contains("possibly old"), "{text}");
    let restored = Cluster::started(&["--nodes", "1", "--load", &file]);
    assert!(restored.client(&["get", "color"]).contains("blue"));

    // After a restart, the node may not know that its last entries are committed.
    cluster.control(&["start", "2"]);
    cluster.client(&["put", "color", "red"]);
    for words in [&["kill", "2"][..], &["kill", "1"], &["start", "1"]] {
        cluster.control(words);
    }
    let text = cluster.until_told(&["save", &cluster.path("later"), "--stale"], "Saved");
    let restored = Cluster::started(&["--nodes", "1", "--load", &cluster.path("later")]);
    assert!(restored.client(&["get", "color"]).contains("red") || text.contains("goes on to"));
}
