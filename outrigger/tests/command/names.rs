//! Logs, answers and metrics name nodes by name, and say whether a failure is over.

use crate::harness::command::succeed;
use crate::harness::nodes::Nodes;
use crate::harness::wait::wait_until;

/// Returns a node as the log shows it.
fn named(nodes: &Nodes, name: char) -> String {
    format!("{name}/{}", nodes.status(name)["id"].as_str().unwrap())
}

fn until_logged(nodes: &Nodes, names: &str, parts: &[&str]) {
    let has_all = |line: &str| parts.iter().all(|part| line.contains(part));
    wait_until(&format!("{names} logs {parts:?}"), || {
        names.chars().any(|name| nodes.log(name).lines().any(has_all))
    });
}

/// Three nodes that hold no election just because the machine is busy.
fn patient_nodes() -> Nodes {
    let timeouts = "--raft-flags=--election-timeout-min-ms=3000 --election-timeout-max-ms=4000";
    Nodes::form("abc", &[timeouts])
}

#[test]
fn log_of_a_killed_leader_names_node_cause_and_end() {
    let nodes = patient_nodes();
    let [a, b] = ['a', 'b'].map(|name| named(&nodes, name));
    nodes.succeed('a', &["transfer", "b"]);
    until_logged(&nodes, "a", &[&format!("operation=\"Transfer {b}\" outcome=\"{b} leads\"")]);
    until_logged(&nodes, "b", &["INFO", &format!("leader hands over leader={a}")]);
    for name in ["a", "c"] {
        until_logged(&nodes, name, &[&format!("new leader leader={b}"), "without_leader_ms="]);
    }

    let (term, data) = (nodes.status('b')["term"].clone(), nodes.path('b'));
    succeed(&["kill", "1", "--data", data.to_str().unwrap()]);
    let lost = format!("leader={b} term={term}");
    until_logged(&nodes, "ac", &["WARN", "leader lost", &lost, "killed or crashed"]);
    for name in ["a", "c"] {
        until_logged(&nodes, name, &["WARN", "leader lost", &lost]);
        until_logged(&nodes, name, &["WARN", "writes work", "missing=\"b\" working=2"]);
    }
    until_logged(&nodes, "ac", &["member is", &format!("peer={b}"), "before=\"alive\""]);
    wait_until("status and metrics name the dead node", || {
        let (_, table) = nodes.ask('a', &["status", "--all"]);
        table.contains(&format!("{}  b  ", nodes.address('b', 4)))
            && nodes.get('a', "/metrics").contains("outrigger_voter_missing{name=\"b\"} 1")
    });

    succeed(&["start", "1", "--data", data.to_str().unwrap()]);
    until_logged(&nodes, "a", &[&format!("connected to peer peer={b}"), "again_after_ms="]);
    until_logged(&nodes, "a", &["all voters work again working=3"]);
}

#[test]
fn metrics_have_cluster_disk_and_memory() {
    let nodes = Nodes::one();
    let cluster = format!(",cluster={}}} 1\n", nodes.status('a')["cluster"]);
    assert!(nodes.get('a', "/metrics").contains(&cluster));
    for name in [
        "outrigger_disk_free_bytes",
        "outrigger_machine_bytes",
        "outrigger_memory_bytes{process=\"member\"}",
        "outrigger_memory_bytes{process=\"state-machine\"}",
    ] {
        wait_until(name, || {
            let value = |line: &str| line.strip_prefix(name)?.trim().parse::<u64>().ok();
            nodes.get('a', "/metrics").lines().find_map(value) > Some(0)
        });
    }
}

#[test]
fn reused_sequence_number_is_named_as_a_bug_of_the_client() {
    let nodes = Nodes::one();
    let mut http = nodes.http('a').unwrap();
    let opened = http.ask("POST /v1/sessions", &[], "").unwrap().body;
    let opened: serde_json::Value = serde_json::from_str(&opened).unwrap();
    let session = opened["session"].as_str().unwrap();
    let headers = [&format!("Outrigger-Session: {session}"), "Outrigger-Sequence: 7"];
    let mut put = |value| http.ask("PUT /v1/kv/k", &headers, value).unwrap();
    let (first, other) = (put("first"), put("other"));
    assert_eq!(other.status, 409, "{other:?}");
    assert!(other.body.contains("\"outcome\":\"refused\""), "{other:?}");
    assert!(other.body.contains("meant as a retry, keep the number"), "{other:?}");
    assert_eq!(put("first").headers["etag"], first.headers["etag"], "a retry");

    let put = |value| nodes.ask('a', &["put", "--session", session, "--sequence", "7", "k", value]);
    let (is_applied, text) = put("other");
    assert!(!is_applied && text.contains("sequence 7 was used for another command"), "{text}");
    assert!(put("first").0, "a retry may use another port");
    assert_eq!(nodes.succeed('a', &["get", "k"]), "first");
}
