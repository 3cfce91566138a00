//! Green means that writes work, and in the right cluster.

use std::fs;

use crate::harness::nodes::Nodes;
use crate::harness::wait::wait_until;

fn last_line(nodes: &Nodes) -> String {
    nodes.succeed('a', &["status", "--all"]).lines().last().unwrap().to_owned()
}

#[test]
fn all_signs_are_red_without_a_majority() {
    let mut nodes = Nodes::three();
    nodes.stop('c');
    wait_until("c is missed", || {
        last_line(&nodes).ends_with("2 of 3 voters can commit; missing: c")
    });
    wait_until("a is healthy", || nodes.ask('a', &["health"]).0);

    nodes.stop('b');
    let reason = "no majority of the voters can commit; missing: b, c";
    wait_until("the log says it twice", || {
        let is_alarm = |line: &&str| line.contains("ERROR") && line.contains(reason);
        nodes.log('a').lines().filter(is_alarm).count() >= 2
    });
    let (is_healthy, text) = nodes.ask('a', &["health"]);
    assert!(!is_healthy && text.contains(reason), "{text}");
    assert_eq!(nodes.succeed('a', &["health", "--local"]), "healthy");
    assert!(!nodes.is_ready('a') && nodes.get('a', "/readyz").contains(reason));
    assert_eq!(last_line(&nodes), format!("WRITES FAIL: {reason}"));
    let metrics = nodes.get('a', "/metrics");
    for line in ["\noutrigger_ready 0\n", "\noutrigger_voters_working 1\n"] {
        assert!(metrics.contains(line), "{line}: {metrics}");
    }

    nodes.join('b');
    wait_until("the end is logged", || nodes.log('a').contains("writes are committed again"));
}

#[test]
fn node_that_forgot_to_join_once_ends_with_code_12() {
    let mut nodes = Nodes::one();
    nodes.start('b', &["--bootstrap", "now"]);
    nodes.until_voters('b', 1);
    nodes.stop('b');
    let (token, seed) = (nodes.token.clone(), nodes.address('a', 0));
    for flags in [["--join-token", &token], ["--join", &seed]] {
        nodes.start('b', &flags);
        assert_eq!(nodes.exit_code('b'), Some(12), "{}", flags[0]);
    }
    assert!(nodes.log('b').contains("(--join) belongs to another cluster"));

    nodes.stop('a');
    nodes.start('b', &["--join", &seed]);
    nodes.until_voters('b', 1);
    nodes.start('a', &[]);
    assert_eq!(nodes.exit_code('b'), Some(12), "the other cluster came later");
}

#[test]
fn member_survives_an_old_token_and_a_stranger_behind_its_join() {
    let mut nodes = Nodes::three();
    nodes.succeed('a', &["rotate-key"]);
    "ab".chars().for_each(|name| nodes.stop(name));
    fs::remove_dir_all(nodes.path('a')).unwrap();
    nodes.start('a', &["--bootstrap", "now"]);
    nodes.until_voters('a', 1);
    nodes.join('b');
    nodes.until_voters('b', 3);
}

#[test]
fn empty_replacement_joins_when_it_gets_the_token() {
    let mut nodes = Nodes::three();
    nodes.stop('c');
    fs::remove_dir_all(nodes.path('c')).unwrap();
    nodes.start('c', &["--raft-flags=--discovery-window-ms=60000"]);
    wait_until("c waits", || nodes.log('c').contains("found an existing cluster"));
    nodes.stop('c');
    nodes.join('c');
    wait_until("c has joined", || nodes.is_ready('c'));
    assert_eq!(nodes.status('c')["cluster"], nodes.status('a')["cluster"]);
}
