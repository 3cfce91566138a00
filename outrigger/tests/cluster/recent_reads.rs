//! Reads of a known age (`max_stale_ms`).

use std::time::{Duration, Instant};

use protocol::settings::Program;
use raft_client::{Client, Options};
use rustix::process::Signal;

use crate::harness::cluster::Cluster;
use crate::harness::http::HttpCaller;
use crate::harness::settings::{QUICK, STEADY};
use crate::harness::typed::ask;
use crate::harness::wait::{PATIENCE, eventually};

const HOUR: Duration = Duration::from_hours(1);

/// Returns a client that stays with one node.
fn client_of(cluster: &Cluster, node: usize) -> Client {
    let options = Options::new(vec![cluster.endpoint(node)]);
    Client::new(Options { discover: false, timeout: PATIENCE, ..options })
}

#[tokio::test]
async fn node_without_a_leader_answers_until_its_copy_is_too_old() {
    let mut cluster = Cluster::form(3, STEADY).await;
    let node = cluster.follower().await;
    let client = client_of(&cluster, node);
    client.put("color", "blue").await.unwrap();
    cluster.all_catch_up().await;
    eventually("the copy answers", async || {
        let read = client.get_recent("color", HOUR).await.unwrap();
        (!read.stale.is_zero() && read.answer.result.is_some()).then_some(())
    })
    .await;
    // The leader is last. Otherwise, the other follower could still elect this node.
    let leader = cluster.leader().await;
    for other in [6 - node - leader, leader] {
        cluster.node(other).kill_all();
    }
    let cut_off = Instant::now();

    let mut http = HttpCaller::new(vec![cluster.http(node)], 0);
    let refused =
        http.ask("GET /v1/kv/color?max_stale_ms=0&timeout_ms=300", &[], "").await.unwrap();
    assert_eq!(refused.status, 503, "{refused:?}");
    assert!(refused.text().contains("more than max_stale_ms = 0"), "{refused:?}");
    for (line, body, status) in [
        ("GET /v1/kv/color", "", 200),
        ("GET /v1/kv/missing", "", 404),
        ("GET /v1/kv", "", 200),
        ("POST /v1/query", "GET color", 200),
    ] {
        let at_least_ms = cut_off.elapsed().as_millis();
        let reply = http.ask(&format!("{line}?max_stale_ms=3600000"), &[], body).await.unwrap();
        assert_eq!(
            (reply.status, reply.text().contains("blue")),
            (status, status == 200),
            "{line}"
        );
        assert!(reply.header("outrigger-stale-ms").parse::<u128>().unwrap() >= at_least_ms);
    }
    for (wrong, advice) in [("-1", "0 or more"), ("1s", "unit"), ("1&after_index=1", "only one")] {
        let reply = http.ask(&format!("GET /v1/kv/k?max_stale_ms={wrong}"), &[], "").await.unwrap();
        assert!(reply.status == 400 && reply.text().contains(advice), "{reply:?}");
    }

    let endpoints = [cluster.endpoint(node)];
    for words in [&["GET", "color"][..], &["LIST"], &["query", "GET color"]] {
        let run = ask(&endpoints, &[&["--max-stale-ms=3600000", "--output=json"], words].concat());
        assert!(run.out.contains("blue") && run.json()["stale_ms"].is_u64(), "{}", run.out);
    }
    ask(&endpoints, &["--max-stale-ms=1", "PUT", "k", "v"]).fails(2, "only for reads");
}

/// Found by review: a query that hangs a program went to the copy of every node.
#[tokio::test]
async fn query_that_one_copy_does_not_answer_goes_to_the_leader_only() {
    let mut cluster = Cluster::form(3, STEADY).await;
    let leader = cluster.leader().await;
    let followers: Vec<_> = cluster.numbers().filter(|node| *node != leader).collect();
    for node in &followers {
        let client = client_of(&cluster, *node);
        let is_local = async || !client.get_recent("k", HOUR).await.unwrap().stale.is_zero();
        eventually("the copy answers", async || is_local().await.then_some(())).await;
    }
    let options = Options::new(followers.iter().map(|node| cluster.endpoint(*node)).collect());
    let hedging_delay = Duration::from_millis(500);
    let client = Client::new(Options { discover: false, hedging_delay, ..options });
    cluster.node(followers[0]).signal(Program::StateMachine, Signal::STOP);
    assert_eq!(client.get_recent("k", HOUR).await.unwrap().stale, Duration::ZERO);
    cluster.node(followers[0]).signal(Program::StateMachine, Signal::CONT);
}

/// A frozen leader is replaced. When it wakes up, it has old heartbeats and greetings to read.
#[tokio::test]
async fn no_answer_is_older_than_it_says_even_after_a_node_was_frozen() {
    // Before, during and after the freeze. The first read after it accepts any age.
    const ROUNDS: usize = 40;
    let mut cluster = Cluster::form(3, QUICK).await;
    let clients: Vec<_> = cluster.numbers().map(|node| client_of(&cluster, node)).collect();
    let (mut acknowledged, mut from_copies) = (Vec::new(), 0);
    for freezes_leader in [false, true] {
        let frozen = if freezes_leader { cluster.leader().await } else { cluster.follower().await };
        let writer = &clients[frozen % 3];
        for round in 0..3 * ROUNDS {
            if let Some(signal) = [(ROUNDS, Signal::STOP), (2 * ROUNDS, Signal::CONT)]
                .into_iter()
                .find_map(|(at, signal)| (at == round).then_some(signal))
            {
                cluster.node(frozen).signal(Program::Raft, signal);
            }
            if round != 2 * ROUNDS {
                writer.incr("n", 1).await.unwrap();
                acknowledged.push(Instant::now());
            }
            let reader = if round / ROUNDS == 1 { writer } else { &clients[frozen - 1] };
            let max_stale = [HOUR, Duration::from_millis(40), Duration::ZERO][(round + 1) % 3];
            let asked = Instant::now();
            let read = reader.get_recent("n", max_stale).await.unwrap();
            let value = read.answer.result.unwrap_or("0".into());
            let value: usize = str::from_utf8(&value).unwrap().parse().unwrap();
            let due = acknowledged.partition_point(|at| *at + read.stale < asked);
            assert!(read.stale <= max_stale && value >= due, "{value} < {due}, {:?}", read.stale);
            from_copies += usize::from(!read.stale.is_zero());
        }
    }
    assert!(from_copies >= ROUNDS, "only {from_copies} answers came from a copy");
}
