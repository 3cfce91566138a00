//! The quota. `scripts/scenarios/full_disk.py` fills a disk.

use crate::harness::cluster::Cluster;
use crate::harness::command::expect_outputs;
use crate::harness::plain_http::ask;
use crate::harness::wait::wait_until;

#[test]
fn quota_warns_then_refuses_writes_but_no_read_or_delete_and_ends_by_itself() {
    let cluster = Cluster::started(&["--raft-flags=--quota-mib=1"]);
    let status = || cluster.run(&["status", "--all"]).1;
    let put =
        |key: &str, bytes| ask(&cluster, 2, &format!("PUT /v1/kv/{key}"), &[], &"x".repeat(bytes));
    let get = |path: &str| ask(&cluster, 2, &format!("GET {path}"), &[], "").status;
    assert_eq!(put("a", 900_000).status, 204);
    wait_until("it warns", || status().contains("over 80 % of its quota of 1.0 MiB"));
    assert_eq!(put("b", 200_000).status, 204);

    wait_until("it says so", || status().contains("WRITES FAIL: no room for writes: on node"));
    wait_until("the node is not ready", || get("/readyz") == 503);
    // The two values do not fit into one answer.
    let listed = cluster.client(&["list"]);
    let starts: Vec<_> = listed.lines().map(|line| &line[..5]).collect();
    assert_eq!(starts, ["a = x", "b = x"]);

    let refused = put("c", 1);
    assert!(refused.status == 507 && refused.body.contains(r#""outcome":"refused""#));
    assert_eq!([get("/v1/kv/a"), get("/v1/kv/c"), get("/readyz?exclude=room")], [200, 404, 200]);
    let session = ["Outrigger-Session: 000000000000001f", "Outrigger-Sequence: 1"];
    let repeated = ask(&cluster, 2, "PUT /v1/kv/c", &session, "x").body;
    assert!(repeated.contains(r#""outcome":"unknown""#), "{repeated}");
    let cases = [
        ("outrigger --data data incr c", "delete keys, or raise --quota-mib"),
        ("outrigger --data data del a", "Success"),
    ];
    expect_outputs(cluster.root(), &cases);

    wait_until("writes go on", || put("c", 1).status == 204);
    wait_until("it warns no more", || !status().contains("quota"));
}
