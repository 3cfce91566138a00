//! Logs, answers and metrics name nodes by name, and say whether a failure is over.

use crate::harness::cluster::Cluster;
use crate::harness::command::succeed;
use crate::harness::plain_http::{Http, body};
use crate::harness::settings::{LOYAL, PATIENT};
use crate::harness::wait::wait_until;

/// Returns a node as the log shows it.
async fn named(cluster: &Cluster, node: usize) -> String {
    format!("node{node}/{}", cluster.answer(node).await.id)
}

fn until_logged(cluster: &Cluster, nodes: &[usize], parts: &[&str]) {
    let has_all = |line: &str| parts.iter().all(|part| line.contains(part));
    wait_until(&format!("one of {nodes:?} logs {parts:?}"), || {
        nodes.iter().any(|node| cluster.log(*node).lines().any(has_all))
    });
}

#[tokio::test]
async fn log_of_a_killed_leader_names_node_cause_and_end() {
    let cluster = Cluster::form(3, &[LOYAL, &[PATIENT]].concat()).await;
    let [a, b] = [named(&cluster, 1).await, named(&cluster, 2).await];
    cluster.succeed(1, &["transfer", "node2"]);
    until_logged(&cluster, &[1], &[&format!("operation=\"Transfer {b}\" outcome=\"{b} leads\"")]);
    until_logged(&cluster, &[2], &["INFO", &format!("leader hands over leader={a}")]);
    for node in [1, 3] {
        until_logged(&cluster, &[node], &[&format!("new leader leader={b}"), "without_leader_ms="]);
    }

    let (term, data) = (cluster.answer(2).await.term, cluster.directory(2));
    succeed(&["kill", "1", "--data", &data]);
    let lost = format!("leader={b} term={term}");
    until_logged(&cluster, &[1, 3], &["WARN", "leader lost", &lost, "killed or crashed"]);
    for node in [1, 3] {
        until_logged(&cluster, &[node], &["WARN", "leader lost", &lost]);
        until_logged(&cluster, &[node], &["WARN", "writes work", "missing=\"node2\" working=2"]);
    }
    until_logged(&cluster, &[1, 3], &["member is", &format!("peer={b}"), "before=\"alive\""]);
    wait_until("status and metrics name the dead node", || {
        let (_, table) = cluster.ask(1, &["status", "--all"]);
        table.contains(&format!("{}  node2  ", cluster.endpoint(2)))
            && body(&cluster, 1, "/metrics").contains("outrigger_voter_missing{name=\"node2\"} 1")
    });

    succeed(&["start", "1", "--data", &data]);
    until_logged(&cluster, &[1], &[&format!("connected to peer peer={b}"), "again_after_ms="]);
    until_logged(&cluster, &[1], &["all voters work again working=3"]);
}

#[tokio::test]
async fn metrics_have_cluster_disk_and_memory() {
    let cluster = Cluster::form(1, LOYAL).await;
    let label = format!(",cluster={:?}}} 1\n", cluster.answer(1).await.cluster.unwrap());
    assert!(body(&cluster, 1, "/metrics").contains(&label));
    for name in [
        "outrigger_disk_free_bytes",
        "outrigger_machine_bytes",
        "outrigger_memory_bytes{process=\"member\"}",
        "outrigger_memory_bytes{process=\"state-machine\"}",
    ] {
        wait_until(name, || {
            let value = |line: &str| line.strip_prefix(name)?.trim().parse::<u64>().ok();
            body(&cluster, 1, "/metrics").lines().find_map(value) > Some(0)
        });
    }
}

#[tokio::test]
async fn reused_sequence_number_is_named_as_a_bug_of_the_client() {
    let cluster = Cluster::form(1, LOYAL).await;
    let mut http = Http::connect(&cluster, 1).unwrap();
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

    let put = |value| cluster.ask(1, &["put", "--session", session, "--sequence", "7", "k", value]);
    let (is_applied, text) = put("other");
    assert!(!is_applied && text.contains("sequence 7 was used for another command"), "{text}");
    assert!(put("first").0, "a retry may use another port");
    assert_eq!(cluster.succeed(1, &["get", "k"]), "first");
}
