//! The HTTP port of real nodes.

use std::time::{Duration, Instant};

use protocol::settings::Program;
use serde_json::json;

use crate::harness::cluster::Cluster;
use crate::harness::http::{HttpCaller, Reply};
use crate::harness::settings::{QUICK, STEADY};
use crate::harness::wait::eventually;

#[tokio::test]
async fn every_node_accepts_http_requests() {
    let mut cluster = Cluster::form(3, QUICK).await;
    let (leader, follower) = (cluster.leader().await, cluster.follower().await);
    let mut caller = HttpCaller::new(vec![cluster.http(follower)], 0);
    let put = caller.until_done("PUT /v1/kv/pizza/toppings", &[], "peppr cheddar").await;
    assert_eq!(put.status, 204, "{put:?}");
    let got = caller.until_done("GET /v1/kv/pizza%2Ftoppings", &[], "").await;
    assert_eq!((got.status, got.text().as_str()), (200, "peppr cheddar"));
    let index = |reply: &str| reply.parse::<u64>().unwrap();
    assert!(index(got.header("outrigger-index")) >= index(put.header("outrigger-index")));
    let same = caller.until_done("POST /v1/query", &[], "GET pizza/toppings").await;
    assert_eq!(same.text(), "\u{1}peppr cheddar");
    assert_eq!(caller.until_done("DELETE /v1/kv/pizza/toppings", &[], "").await.status, 204);
    assert_eq!(caller.until_done("GET /v1/kv/pizza/toppings", &[], "").await.status, 404);
    let refused = caller.until_done("POST /v1/submit", &[], "INCR").await;
    assert_eq!((refused.status, refused.json()["outcome"].as_str()), (422, Some("refused")));

    let forbidden = [("outrigger-forward", "no")];
    let misdirected = caller.ask("PUT /v1/kv/k", &forbidden, "v").await.unwrap();
    assert_eq!(misdirected.status, 421, "{misdirected:?}");
    let there = format!("http://{}", cluster.http(leader));
    assert_eq!(misdirected.header("outrigger-leader"), there);

    let status = caller.until_done("GET /v1/status", &[], "").await.json();
    assert_eq!(status["id"], cluster.answer(follower).await.id);
    assert_eq!(status["http_address"], cluster.http(follower));
    let members = caller.until_done("GET /v1/members", &[], "").await.json();
    let addresses = members.as_array().unwrap().iter().map(|member| &member["http_address"]);
    let mut addresses: Vec<_> = addresses.map(|address| address.as_str().unwrap()).collect();
    let mut expected: Vec<_> = cluster.numbers().map(|node| cluster.http(node)).collect();
    addresses.sort_unstable();
    expected.sort_unstable();
    assert_eq!(addresses, expected);

    let ready = caller.until_done("GET /readyz?verbose", &[], "").await;
    assert_eq!(ready.status, 200, "{}", ready.text());
    cluster.node(follower).kill(Program::StateMachine);
    eventually("ready without a machine: the leader answers", async || {
        let ready = caller.ask("GET /readyz?verbose", &[], "").await.expect("it runs");
        (ready.status == 200 && ready.text().contains("[-]machine ")).then_some(())
    })
    .await;
    assert_eq!(caller.ask("GET /livez", &[], "").await.unwrap().status, 200);
    let page = caller.ask("GET /metrics", &[], "").await.unwrap().text();
    for line in [
        "outrigger_role{role=\"follower\"} 1",
        "outrigger_peers_connected 2",
        "outrigger_machine_attached 0",
        "outrigger_gossip_members{state=\"alive\"} 3",
    ] {
        assert!(page.lines().any(|found| found == line), "{line} in:\n{page}");
    }
    for node in cluster.numbers().filter(|node| *node != follower) {
        cluster.node(node).kill(Program::StateMachine);
    }
    eventually("not ready: no leader could answer", async || {
        let ready = caller.ask("GET /readyz", &[], "").await.expect("it runs");
        (ready.status == 503 && ready.text().contains("[-]leader ")).then_some(())
    })
    .await;
    let synced =
        page.lines().find_map(|line| line.strip_prefix("outrigger_log_sync_seconds_count "));
    assert!(synced.is_some_and(|count| count.parse::<u64>().unwrap() > 0), "{page}");
}

#[tokio::test]
async fn every_node_returns_the_same_log() {
    let cluster = Cluster::form(3, STEADY).await;
    let leader = cluster.leader().await;
    let mut pages = Vec::new();
    for node in cluster.numbers() {
        let mut caller = HttpCaller::new(vec![cluster.http(node)], 0);
        let sent = caller.until_done("POST /request", &[], r#"{"entry": "PUT k v"}"#).await;
        let sent = sent.json();
        assert_eq!(
            (&sent["success"], &sent["leader"]),
            (&json!(true), &json!(cluster.http(leader)))
        );
        let index = sent["index"].as_u64().unwrap();
        let one = caller.until_done(&format!("GET /log?index={index}"), &[], "").await.json();
        assert_eq!((&one["index"], &one["command"]), (&sent["index"], &json!("PUT k v")));
        pages.push((caller, index));
    }
    let last = pages.last().unwrap().1;
    let mut logs = Vec::new();
    for (mut caller, _) in pages {
        // A follower waits until it knows the last entry.
        caller.until_done(&format!("GET /v1/log?from={last}"), &[], "").await;
        logs.push(caller.until_done(&format!("GET /v1/log?limit={last}"), &[], "").await.json());
    }
    assert_eq!(logs[0]["next"], last + 1);
    assert_eq!(logs[0]["entries"][0]["kind"], "membership");
    assert!(logs.iter().all(|log| *log == logs[0]), "{logs:?}");
}

#[tokio::test]
async fn write_with_an_old_etag_changes_nothing_on_any_node() {
    let mut cluster = Cluster::form(3, QUICK).await;
    let mut caller = HttpCaller::new(cluster.numbers().map(|node| cluster.http(node)).collect(), 0);
    let key = "/v1/kv/config";
    let mut ask = async |verb: &str, condition: (&str, &str), value: &str| {
        caller.until_done(&format!("{verb} {key}"), &[condition], value).await
    };
    let created = ask("PUT", ("if-none-match", "*"), "one").await;
    assert_eq!(created.status, 204, "{created:?}");
    assert_eq!(ask("PUT", ("if-none-match", "*"), "two").await.status, 412);
    let first = created.header("etag").to_owned();
    assert_eq!(ask("GET", ("if-none-match", &first), "").await.status, 304);
    let changed = ask("PUT", ("if-match", &first), "two").await;
    assert_eq!(changed.status, 204, "{changed:?}");
    assert_eq!(ask("PUT", ("if-match", &first), "three").await.status, 412);
    assert_eq!(ask("DELETE", ("if-match", &first), "").await.status, 412);

    // The version index is part of the state and survives a restart of the state machine.
    let leader = cluster.leader().await;
    cluster.node(leader).bounce(Program::StateMachine).await;
    let read = ask("GET", ("if-none-match", &first), "").await;
    assert_eq!((read.text().as_str(), read.header("etag")), ("two", changed.header("etag")));
    assert_eq!(ask("DELETE", ("if-match", changed.header("etag")), "").await.status, 204);
    assert_eq!(ask("PUT", ("if-match", "*"), "four").await.status, 412);
}

#[tokio::test]
async fn http_operations_match_command_line() {
    let cluster = Cluster::form(3, STEADY).await;
    let mut caller = HttpCaller::new(vec![cluster.http(cluster.follower().await)], 0);
    for (body, status, member, expected) in [
        (r#"{"op":"incr","key":"a/n","by":5}"#, 200, "value", json!(5)),
        (r#"{"op":"append","key":"a/log","value":"x y"}"#, 200, "bytes", json!(3)),
        (
            r#"{"op":"cas","key":"a/log","expected":null,"value":"new"}"#,
            412,
            "present",
            json!("x y"),
        ),
        (r#"{"op":"cas","key":"a/log","expected":"x y","value":"new"}"#, 200, "value", json!(null)),
        (r#"{"op":"put","key":"a/raw","value_hex":"ff00"}"#, 200, "value", json!(null)),
        (r#"{"op":"incr","key":"a/log"}"#, 422, "operation", json!(0)),
        (
            r#"[{"op":"put","key":"b","value":""},{"op":"incr","key":"a/log"}]"#,
            422,
            "operation",
            json!(1),
        ),
        (
            r#"[{"op":"delete","key":"a/n"},{"op":"check","key":"a/n","index":1}]"#,
            412,
            "operation",
            json!(1),
        ),
    ] {
        let reply = caller.until_done("POST /v1/kv", &[], body).await;
        assert_eq!((reply.status, &reply.json()[member]), (status, &expected), "{body}: {reply:?}");
    }
    let batch = r#"[{"op":"delete","key":"a/n"},{"op":"put","key":"a/x","value":"1"}]"#;
    let applied = caller.until_done("POST /v1/kv", &[], batch).await.json();
    assert_eq!(applied[0]["removed"], true, "{applied}");
    let first = caller.until_done("GET /v1/kv?prefix=a/&limit=2", &[], "").await.json();
    assert_eq!((&first["pairs"][0]["value"], &first["after"]), (&json!("new"), &json!("a/raw")));
    let rest = caller.until_done("GET /v1/kv?prefix=a/&after=a/raw", &[], "").await.json();
    let expected = json!([{ "key": "a/x", "value": "1", "index": applied[1]["index"] }]);
    assert_eq!((&rest["pairs"], &rest["more"]), (&expected, &json!(false)));

    let wrong_order = caller.until_done("POST /v1/submit", &[], "CAS --absent k v").await;
    assert_eq!(wrong_order.status, 422, "{wrong_order:?}");
    let swapped = caller.until_done("POST /v1/submit", &[], "CAS k --absent v").await;
    assert_eq!((swapped.status, swapped.text().as_str()), (200, "\u{2}"));
}

#[tokio::test]
async fn unused_session_expires_on_every_node() {
    const TTL: Duration = Duration::from_millis(400);
    let cluster = Cluster::form(3, STEADY).await;
    let follower = cluster.follower().await;
    let mut caller = HttpCaller::new(vec![cluster.http(follower)], 0);
    let lasting = caller.until_done("POST /v1/sessions", &[], "").await;
    let brief = caller.until_done("POST /v1/sessions?ttl_ms=400", &[], "").await;
    assert_eq!(brief.json()["ttl_ms"], 400, "{brief:?}");
    let name = |session: &Reply| session.header("outrigger-session").to_owned();
    let (lasting, brief) = (name(&lasting), name(&brief));
    let used = Instant::now();
    eventually("log time passes", async || (used.elapsed() > 2 * TTL).then_some(())).await;
    for node in cluster.numbers() {
        let mut caller = HttpCaller::new(vec![cluster.http(node)], 0);
        let sequence = node.to_string();
        let under = |session| [("outrigger-session", session), ("outrigger-sequence", &*sequence)];
        let alive = caller.until_done("POST /v1/submit", &under(&lasting), "INCR k").await;
        assert_eq!(alive.status, 200, "{alive:?}");
        let expired = caller.until_done("POST /v1/submit", &under(&brief), "INCR k").await;
        assert_eq!((expired.status, &expired.json()["outcome"]), (410, &"unknown".into()));
        let renewal = format!("PUT /v1/sessions/{brief}");
        assert_eq!(caller.until_done(&renewal, &[], "").await.status, 410);
    }
    let line = |verb: &str| format!("{verb} /v1/sessions/{lasting}");
    assert_eq!(caller.until_done(&line("PUT"), &[], "").await.status, 204);
    assert_eq!(caller.until_done(&line("DELETE"), &[], "").await.status, 204);
    assert_eq!(caller.until_done(&line("PUT"), &[], "").await.status, 410);
    let counted = caller.until_done("GET /v1/kv/k", &[], "").await;
    assert_eq!(counted.text(), "3", "nothing was applied under the expired one");
}
