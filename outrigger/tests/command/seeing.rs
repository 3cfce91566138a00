//! The overview, `top` and `explain`.

use serde_json::Value;

use crate::harness::cluster::Cluster;
use crate::harness::command::expect_outputs;
use crate::harness::plain_http::ask;
use crate::harness::wait::wait_until;

fn json(cluster: &Cluster, words: &[&str]) -> Value {
    let (_, text) = cluster.run(&[&["--output", "json"], words].concat());
    serde_json::from_str(&text).unwrap_or_default()
}

#[test]
fn every_node_shows_who_was_refused_what_and_the_size_of_the_store() {
    let cluster = Cluster::started(&[]);
    assert_eq!(ask(&cluster, 2, "PUT /v1/kv/name", &[], "\x1b[2Jann").status, 204);
    assert_eq!(ask(&cluster, 2, "POST /v1/submit", &[], "INCR name").status, 422);
    let overview = |node| ask(&cluster, node, "GET /v1/overview", &[], "").body;
    for node in 1..=3 {
        let mut all = Value::Null;
        wait_until("all is well, and counted", || {
            all = serde_json::from_str(&overview(node)).unwrap();
            all["verdict"] == "well" && all["machine"]["size"]["bytes"] == 11
        });
        let refused = &all["commands"][0];
        let found = ["command", "outcome", "node", "client"].map(|name| refused[name].clone());
        assert_eq!(found, ["INCR name 1", "refused", "node2", "HTTP"], "{all}");
        assert!(refused["answer"].as_str().unwrap().contains("whole number"), "{refused}");
    }
    wait_until("the metric has the count", || {
        ask(&cluster, 1, "GET /metrics", &[], "").body.contains("\noutrigger_store_keys 1\n")
    });
    wait_until("top shows the command as text", || {
        let top = cluster.client(&["top"]);
        top.starts_with("Writes work") && top.contains(r"PUT name \u{1b}[2Jann")
    });

    let page = ask(&cluster, 1, "GET /", &[], "");
    assert!(page.headers["content-security-policy"].contains("frame-ancestors 'none'"));
    let rebound = ask(&cluster, 1, "GET /v1/overview", &["Origin: http://other.example"], "");
    assert!(!rebound.headers.contains_key("access-control-allow-origin"));
}

#[test]
fn slow_explain_tells_a_transfer_from_a_stop_and_a_kill_also_after_restarts() {
    let cluster = Cluster::started(&[]);
    let last = || {
        let all = json(&cluster, &["explain", "--last", "1"]);
        all["elections"][0].clone()
    };
    for (fault, cause) in [("transfer", "operator"), ("stop", "stopped"), ("kill", "killed")] {
        // An overview can be older than the last election.
        let mut old = Value::Null;
        wait_until("all is well with the last leader", || {
            let all = json(&cluster, &["top"]);
            let mut nodes = all["nodes"].as_array().into_iter().flatten();
            old = nodes.find(|node| node["role"] == "leader").cloned().unwrap_or_default();
            all["verdict"] == "well" && old["term"].as_u64() >= last()["term"].as_u64().or(Some(1))
        });
        let (name, term) = (old["name"].as_str().unwrap(), old["term"].as_u64());
        if fault == "transfer" {
            cluster.control(&["transfer"]);
        } else {
            cluster.control(&[fault, name]);
            wait_until("another node leads", || last()["term"].as_u64() > term);
            let told = cluster.client(&["explain", name]);
            assert!(
                told.starts_with(&format!("{name} is not ready: it does not answer")),
                "{told}"
            );
            cluster.control(&["start", name]);
        }
        // On a busy machine, there can be further elections.
        wait_until(cause, || {
            let all = json(&cluster, &["explain", "--last", "99"]);
            let mut elections = all["elections"].as_array().into_iter().flatten();
            elections.any(|it| it["term"].as_u64() > term && it["cause"] == cause)
        });
    }
    expect_outputs(
        cluster.root(),
        &[
            ("outrigger --data data explain --at 1s", "Cause: the leader node"),
            ("outrigger --data data explain --at 2020-01-02T03:12", "No election is known at 2020"),
            ("outrigger --data data explain --at noon", "write 03:12"),
            ("outrigger --data data explain nobody", "only node1, node2, node3"),
        ],
    );
}
