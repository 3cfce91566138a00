//! Data directories that are rolled back or cloned.

use serde_json::Value;

use crate::harness::command::{is_alive, pids, succeed};
use crate::harness::nodes::Nodes;
use crate::harness::wait::wait_until;

/// Name of a directory that no node runs in.
const BACKUP: char = 'z';

fn until_new_node(nodes: &Nodes, name: char, old_id: &Value) {
    wait_until("the node has started over", || {
        let id = &nodes.status(name)["id"];
        id.is_string() && id != old_id && nodes.is_ready(name)
    });
    assert!(nodes.path(name).join("outdated/raft/identity").exists(), "the old data is kept");
}

/// Writes a value, and waits until the node has it.
fn put(nodes: &Nodes, name: char, value: &str) {
    let told = nodes.succeed(name, &["--output=json", "put", "k", value]);
    let index = serde_json::from_str::<Value>(&told).unwrap()["index"].as_u64();
    wait_until("the write is applied", || nodes.status(name)["applied_index"].as_u64() >= index);
}

#[test]
fn old_directory_does_not_vote_and_starts_over_when_the_majority_is_back() {
    let mut nodes = Nodes::three();
    let old_id = nodes.status('c')["id"].clone();
    nodes.stop('c');
    nodes.copy('c', BACKUP);
    let starts = nodes.path("b/raft/starts");
    let before = std::fs::read(&starts).unwrap();
    nodes.join('c');
    wait_until("b has met c", || std::fs::read(&starts).unwrap() != before);
    nodes.stop('b');
    put(&nodes, 'c', "only on a and c");
    "ca".chars().for_each(|name| nodes.stop(name));
    nodes.copy(BACKUP, 'c');

    // Together, b and c could elect a leader that lacks the write.
    "bc".chars().for_each(|name| nodes.join(name));
    wait_until("c says for whom it waits", || nodes.log('c').contains("waiting for a."));
    assert_eq!(nodes.status('c')["role"], "refused");
    assert!(nodes.succeed('c', &["status"]).contains("FAIL: refused: "));
    assert!(!nodes.is_ready('b') && !nodes.is_ready('c'));

    nodes.start('a', &[]);
    until_new_node(&nodes, 'c', &old_id);
    nodes.until_voters('c', 3);
    nodes.stop('a');
    assert_eq!(nodes.succeed('c', &["get", "k"]), "only on a and c");
}

/// No start lies between the copy and its return. The node is the one that may create a cluster.
#[test]
fn backup_of_a_running_node_is_refused_each_time_it_is_restored() {
    let mut nodes = Nodes::three();
    let before = nodes.status('a');
    nodes.ask('a', &["transfer", "b"]);
    nodes.copy('a', BACKUP);
    for value in ["first", "second"] {
        put(&nodes, 'a', value);
        nodes.stop('a');
        nodes.copy(BACKUP, 'a');
        nodes.start('a', &[]);
        until_new_node(&nodes, 'a', &before["id"]);
        assert_eq!(nodes.status('a')["cluster"], before["cluster"]);
        assert_eq!(nodes.succeed('a', &["get", "k"]), value);
    }
    assert!(nodes.log('a').contains("which this node has acknowledged"));
}

#[test]
fn clones_become_new_nodes_and_the_original_stays() {
    let mut nodes = Nodes::three();
    let id = nodes.status('c')["id"].clone();
    nodes.stop('c');
    nodes.copy('c', 'd');
    nodes.join('c');
    nodes.until_voters('c', 3);
    // This copy has everything that the original has.
    nodes.copy('c', 'e');
    for clone in ['e', 'd'] {
        nodes.join(clone);
        until_new_node(&nodes, clone, &id);
    }
    nodes.until_voters('c', 5);
    assert_eq!(nodes.status('c')["id"], id);
}

/// The first machine serves as the image for the others.
#[test]
fn clones_of_the_only_node_join_it() {
    let mut nodes = Nodes::one();
    let id = nodes.status('a')["id"].clone();
    "bc".chars().for_each(|clone| nodes.copy('a', clone));
    for clone in ['b', 'c'] {
        nodes.join(clone);
        until_new_node(&nodes, clone, &id);
        assert!(nodes.log(clone).contains("already running from another copy"));
    }
    nodes.until_voters('a', 3);
    assert_eq!(nodes.status('a')["id"], id);
}

/// Found by review. The learner is down, so it cannot tell the clone.
#[test]
fn clone_of_the_only_voter_joins_it() {
    let mut nodes = Nodes::one();
    let id = nodes.status('a')["id"].clone();
    nodes.join('b');
    wait_until("b is a learner", || nodes.is_ready('b'));
    nodes.stop('b');
    nodes.copy('a', 'c');
    nodes.join('c');
    until_new_node(&nodes, 'c', &id);
}

#[test]
fn power_cuts_refuse_no_node() {
    let nodes = Nodes::three();
    let ids = || ['a', 'b', 'c'].map(|name| nodes.status(name)["id"].clone());
    let control = |name: char, words: &[&str]| {
        succeed(&[words, &["--data", nodes.path(name).to_str().unwrap()]].concat())
    };
    let before = ids();
    for order in ["abc", "cab", "bca"] {
        put(&nodes, 'a', order);
        for name in order.chars() {
            let processes = pids(&control(name, &["ps"]));
            control(name, &["kill", "1"]);
            let alive = || processes.iter().filter(|pid| is_alive(**pid)).count();
            wait_until("only the supervisor is left", || alive() == 1);
        }
        order.chars().for_each(|name| drop(control(name, &["start", "1"])));
        order.chars().for_each(|name| nodes.until_voters(name, 3));
        assert_eq!(nodes.succeed('b', &["get", "k"]), order);
    }
    assert_eq!(ids(), before);
}
