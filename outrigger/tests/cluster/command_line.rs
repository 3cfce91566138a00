//! The `raft-client` command line against a cluster of real processes.

use std::fs;
use std::path::Path;

use protocol::settings::Program;
use raft_client::{Endpoint, MAX_COMMAND_BYTES};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::harness::cluster::Cluster;
use crate::harness::settings::{QUICK, STEADY};
use crate::harness::typed::{ask, client, client_with_input, succeed};
use crate::harness::wait::eventually;

/// Enough time for a process to start and connect on a busy machine, but short enough to wait for.
const SHORT: &str = "--timeout-ms=1500";

#[tokio::test]
async fn put_and_get_work_with_endpoints_file() {
    let cluster = Cluster::form(3, QUICK).await;
    let lines: Vec<_> = cluster.endpoints().iter().map(Endpoint::to_string).collect();
    fs::write(cluster.root().join("data/endpoints"), lines.join("\n")).unwrap();

    let words = ["PUT", "pizzatoppings", "peporoni", "peppr", "cheddar", "anchoves", "onn", "it"];
    let run = client(cluster.root(), &words);
    let value = "peporoni peppr cheddar anchoves onn it";
    assert_eq!(run.out, format!("Success! Set \"pizzatoppings\" to: \"{value}\"\n"));
    assert_eq!((run.code, run.err.as_str()), (Some(0), ""));
    for endpoint in cluster.endpoints() {
        assert_eq!(succeed(&[endpoint], &["GET", "pizzatoppings"]), value);
    }
}

#[tokio::test]
async fn client_commands_work_through_any_node() {
    let cluster = Cluster::form(3, QUICK).await;
    for node in [cluster.leader().await, cluster.follower().await] {
        let through = [cluster.endpoint(node)];
        let counter = format!("counter {node}");
        for (words, expected) in [
            (&["INCR", &counter][..], "1"),
            (&["incr", &counter, "-5"], "-4"),
            (&["Get", &counter], "-4"),
            (&["PUT", "k", "--", "-5"], "Success! Set \"k\" to: \"-5\""),
            (&["PUT", "k", "--", "--output", "json"], "Success! Set \"k\" to: \"--output json\""),
            (&["PUT", "k", ""], "Success! Set \"k\" to: \"\""),
            (&["GET", "k"], ""),
            (&["PUT", "käse", "zwei\nZeilen"], "Success! Set \"käse\" to: \"zwei\nZeilen\""),
            (&["GET", "käse"], "zwei\nZeilen"),
            (&["submit", "PUT", "raw", "a", "b"], "Success! Applied at index"),
            (&["--no-forward", "GET", "raw"], "a b"),
            (&["query", "GET", "raw"], "\u{1}a b"),
            (&["DEL", "raw"], "Success! Removed \"raw\""),
            (&["CAS", "c", "--absent", "one", "two"], "Success! Set \"c\" to: \"one two\""),
            (&["cas", "c", "one two", "three"], "Success! Set \"c\" to: \"three\""),
            (&["CAS", "c", "three", ""], "Success! Set \"c\" to: \"\""),
            (&["APPEND", "c", "a b", "ä"], "6"),
            (&["GET", "c"], "a b ä"),
            (&["DEL", "c"], "Success! Removed \"c\""),
            (&["PUT", "list/1", "a"], "Success! Set \"list/1\" to: \"a\""),
            (&["PUT", "list/2", "b\nc"], "Success! Set \"list/2\" to: \"b\nc\""),
            (&["LIST", "list/"], "list/1 = a\nlist/2 = $'b\\nc'"),
            (&["LIST", "list/", "--keys-only", "--after", "list/1"], "list/2"),
            (
                &["LIST", "list/", "--limit", "1"],
                "list/1 = a\n… there is more: continue with --after='list/1'",
            ),
            (&["LIST", "nothing/"], "No such keys"),
            (&["submit", "APPEND", "raw", "x"], "1"),
            (&["DEL", "raw"], "Success! Removed \"raw\""),
            (&["DEL", "raw"], "There was no \"raw\" to remove"),
        ] {
            let output = succeed(&through, words);
            let fits = if words[..2] == ["submit", "PUT"] {
                output.starts_with(expected)
            } else {
                output == expected
            };
            assert!(fits, "{words:?} through node {node}: {output}");
        }
    }
}

#[tokio::test]
async fn log_prints_every_entry_once() {
    let cluster = Cluster::form(1, QUICK).await;
    let through = cluster.endpoints();
    succeed(&through, &["PUT", "k", "a b"]);
    let written = succeed(&through, &["log"]);
    let indexes = written.lines().map(|line| line.split_once(' ').unwrap().0.parse().unwrap());
    let indexes: Vec<usize> = indexes.collect();
    assert!(indexes.iter().copied().eq(1..=indexes.len()), "{written}");
    assert!(written.contains("(membership)") && written.contains("(open-session)"), "{written}");
    let put = written.lines().find(|line| line.ends_with("  PUT k a b")).expect("the command");
    let index = put.split_once(' ').unwrap().0;
    assert_eq!(succeed(&through, &["log", index]).lines().next(), Some(put));
    let json: Value = serde_json::from_str(
        succeed(&through, &["--output=json", "log", index]).lines().next().unwrap(),
    )
    .unwrap();
    assert_eq!((&json["kind"], &json["command"]), (&json!("command"), &json!("PUT k a b")));
    let missing = ask(&through, &["log", "1000"]);
    assert_eq!(missing.code, Some(1));
    assert!(missing.err.contains("there is no entry 1000 yet"), "{}", missing.err);
}

#[tokio::test]
async fn refused_client_commands_explain_why() {
    let cluster = Cluster::form(1, QUICK).await;
    let through = cluster.endpoints();
    let status = cluster.answer(1).await;
    let id = status.cluster.unwrap();
    let http_port = format!("--endpoints={}", status.http_address);
    succeed(&through, &["PUT", "k", "no number"]);
    let long = "x".repeat(100_000);
    let too_long = [&["PUT", "k"][..], &[long.as_str(); 16]].concat();
    assert!(too_long.len() * long.len() > MAX_COMMAND_BYTES);
    let dead = ["--endpoints=127.0.0.1:1", SHORT, "PUT", "k", "v"];
    for (words, code, kind, part) in [
        (&["INCR", "k"][..], 1, "refused", "not a whole number"),
        (&["submit", "FROB"], 1, "refused", "unknown verb"),
        (&["query", "FROB"], 1, "refused", "unknown verb"),
        (&too_long, 1, "refused", "1572864"),
        (&["PUT", "", "v"], 1, "refused", "1 to 4096"),
        (&["GET", "missing"], 1, "not-found", "missing"),
        (&["CAS", "k", "something", "new"], 1, "mismatch", "\"k\" is \"no number\""),
        (&["CAS", "k", "--absent", "new"], 1, "mismatch", "\"k\" is \"no number\""),
        (&["CAS", "missing", "old", "new"], 1, "mismatch", "no key \"missing\""),
        (&["submit", "LIST"], 1, "refused", "LIST is a query"),
        (&["submit", "CAS", "--absent", "new", "v"], 1, "refused", "CAS key --absent value"),
        (&["CAS", "k", "no number"], 2, "usage", "the new value is missing"),
        (&["CAS", "--absent", "k", "new"], 1, "mismatch", "\"k\" is \"no number\""),
        (&["LIST", "--limit=0"], 2, "usage", "limit"),
        (&["--cluster", "f0", "GET", "k"], 1, "refused", &id),
        (&["--session", "f0f0", "--sequence", "1", "INCR", "n"], 3, "unknown", "f0f0"),
        (&["FROB", "k"], 2, "usage", "FROB"),
        (&["PUT", "k"], 2, "usage", "VALUE"),
        (&["GET"], 2, "usage", "KEY"),
        (&["INCR", "k", "x"], 2, "usage", "x"),
        (&["GTE", "k"], 2, "usage", "'get'"),
        (&["--endpoints=nowhere", "GET", "k"], 2, "usage", "nowhere"),
        (&["--endpoints=http://127.0.0.1:8080", "GET", "k"], 2, "usage", "without http://"),
        (&[&http_port, "GET", "k"], 1, "refused", "is an HTTP port"),
        (&["--timeout-ms=0", "GET", "k"], 2, "usage", "timeout-ms"),
        (&dead, 4, "no-leader", "127.0.0.1:1"),
    ] {
        // The last occurrence of a repeated option wins, so these endpoints apply only where the
        // command names none.
        let names_endpoints = words[0].starts_with("--endpoints");
        let run = |more: &[&str]| {
            let words = [more, words].concat();
            if names_endpoints { client(Path::new("/"), &words) } else { ask(&through, &words) }
        };
        let told = run(&[]);
        assert_eq!(told.code, Some(code), "{words:.80?}: {}{}", told.out, told.err);
        assert!(told.out.is_empty() && told.err.contains(part), "{words:.80?}: {}", told.err);
        let told = run(&["--output=json"]);
        assert_eq!((told.code, told.err.as_str()), (Some(code), ""), "{words:.80?}");
        assert_eq!(told.json()["error"], kind, "{words:.80?}: {}", told.out);
    }
    assert_eq!(succeed(&through, &["GET", "k"]), "no number");
    assert_eq!(ask(&through, &["GET", "n"]).code, Some(1));
}

#[tokio::test]
async fn put_reads_any_bytes_from_standard_input() {
    let cluster = Cluster::form(1, QUICK).await;
    let endpoints = format!("--endpoints={}", cluster.endpoints()[0]);
    let words = [&endpoints, "--output=json", "PUT", "k", "-"];
    let put = client_with_input(Path::new("/"), &words, b"\xff\n");
    assert_eq!((put.code, &put.json()["bytes"]), (Some(0), &2.into()), "{}", put.out);
    let got = ask(&cluster.endpoints(), &["--output=json", "GET", "k"]).json();
    assert_eq!(got["value_hex"], "ff0a", "{got}");
    let too_long = client_with_input(Path::new("/"), &words, &vec![b'x'; 2_000_000]);
    assert_eq!(too_long.code, Some(1), "{}", too_long.out);
}

/// The options that repeat the command of an earlier run.
fn again(told: &Value) -> [String; 2] {
    let (session, sequence) = (told["session"].as_str().unwrap(), &told["sequence"]);
    [format!("--session={session}"), format!("--sequence={sequence}")]
}

#[tokio::test]
async fn write_retried_with_same_number_applies_once() {
    let cluster = Cluster::form(3, QUICK).await;
    let first = ask(&cluster.endpoints(), &["--output=json", "INCR", "n", "7"]).json();
    assert_eq!((&first["key"], &first["value"]), (&json!("n"), &json!(7)));
    let [session, sequence] = again(&first);
    for endpoint in cluster.endpoints() {
        let words = ["--output=json", &session, &sequence, "INCR", "n", "7"];
        assert_eq!(ask(&[endpoint], &words).json(), first);
    }
    assert_eq!(succeed(&cluster.endpoints(), &["GET", "n"]), "7");
}

#[tokio::test]
async fn write_without_quorum_has_unknown_outcome() {
    let mut cluster = Cluster::form(3, STEADY).await;
    let leader = cluster.leader().await;
    let frozen: Vec<_> = cluster.numbers().filter(|node| *node != leader).collect();
    let through = [cluster.endpoint(leader)];
    // The session must exist already: without one, nothing is sent, and the outcome is certain.
    let [session, _] = again(&ask(&through, &["--output=json", "PUT", "k", "v"]).json());
    for node in &frozen {
        cluster.node(*node).signal(Program::Raft, Signal::STOP);
    }
    let add = ["--output=json", &session, "--sequence=9", "INCR", "n"];
    let told = ask(&through, &[&[SHORT], &add[..]].concat());
    let fresh = ask(&through, &[SHORT, "--output=json", "INCR", "n"]);
    for node in &frozen {
        cluster.node(*node).signal(Program::Raft, Signal::CONT);
    }
    assert_eq!((told.code, &told.json()["error"]), (Some(3), &json!("unknown")), "{}", told.out);
    assert_eq!((fresh.code, &fresh.json()["error"]), (Some(4), &json!("no-leader")));

    let [session, sequence] = again(&told.json());
    let settled = ask(&cluster.endpoints(), &[&session, &sequence, "INCR", "n"]);
    assert_eq!((settled.code, settled.out.as_str()), (Some(0), "1\n"), "{}", settled.err);
    assert_eq!(succeed(&cluster.endpoints(), &["GET", "n"]), "1");
}

#[tokio::test]
async fn write_without_state_machine_is_applied_later() {
    let mut cluster = Cluster::form(3, QUICK).await;
    let through = cluster.endpoints();
    let [session, _] = again(&ask(&through, &["--output=json", "PUT", "k", "v"]).json());
    for node in cluster.numbers() {
        cluster.node(node).kill(Program::StateMachine);
        cluster.until(node, "machine away", |status| status.state_machine != "attached").await;
    }
    let add = ["--output=json", &session, "--sequence=9", "INCR", "n"];
    // Leadership moves meanwhile, so an attempt may find no leader. A busy machine needs longer ones.
    let mut limits = (1..).map(|number| format!("--timeout-ms={}", 1_500 * number));
    let mut attempt = || Some(ask(&through, &[&[&*limits.next()?], &add[..]].concat()));
    let told =
        eventually("a commit", async || attempt().filter(|told| !matches!(told.code, Some(3 | 4))))
            .await;
    assert_eq!(told.code, Some(5), "{}", told.out);
    assert_eq!(told.json()["error"], "committed-not-applied");

    for node in cluster.numbers() {
        cluster.node(node).start(Program::StateMachine).await;
    }
    let settled = ask(&through, &add).json();
    assert_eq!(settled["value"], 1);
    // An attempt before the one that was told can be in the log, too. The first one counts.
    let [applied, committed] = [settled, told.json()].map(|it| it["index"].as_u64().unwrap());
    assert!(applied <= committed, "{applied} {committed}");
    assert_eq!(succeed(&through, &["GET", "n"]), "1");
}

#[tokio::test]
async fn status_shows_node_and_its_peers() {
    let mut cluster = Cluster::form(3, QUICK).await;
    let one = ask(&[cluster.endpoint(2)], &["--output=json", "status"]).json();
    assert_eq!((&one["name"], &one["fsync"]), (&json!("node2"), &json!(true)));
    for key in ["id", "role", "pid", "term", "commit_index", "applied_index", "version", "voters"] {
        assert!(!one[key].is_null(), "{key} is missing: {one}");
    }
    assert!(one["leader"]["id"].as_str().is_some_and(|id| id.len() == 16), "{one}");

    let follower = cluster.follower().await;
    cluster.node(follower).kill(Program::Raft);
    // One endpoint is enough to find all nodes.
    let other = cluster.numbers().find(|node| *node != follower).unwrap();
    let all = ask(&[cluster.endpoint(other)], &["--output=json", "status", "--all"]).json();
    let all = all.as_array().unwrap();
    assert_eq!(all.len(), 3, "{all:?}");
    for node in all {
        let killed = node["endpoint"] == cluster.endpoint(follower).to_string();
        assert_eq!((node["status"].is_null(), node["error"].is_string()), (killed, killed));
    }
    let table = succeed(&[cluster.endpoint(other)], &["status", "--all"]);
    assert_eq!(table.lines().count(), 6, "{table}");
    assert!(table.contains("leads; 2 of 3 voters can commit; missing: n"), "{table}");
    let members = ask(&[cluster.endpoint(other)], &["--output=json", "members"]).json();
    let configured = |member: &Value| member["configured"] == "voter";
    assert_eq!(members.as_array().unwrap().iter().filter(|member| configured(member)).count(), 3);
    assert_eq!(succeed(&[cluster.endpoint(other)], &["members"]).lines().count(), 4);
}

#[tokio::test]
async fn health_covers_one_node_and_its_processes() {
    let mut cluster = Cluster::form(3, QUICK).await;
    let probe = |endpoint: &Endpoint| {
        let endpoint = endpoint.to_string();
        ask(&[], &["--output=json", "health", "--local", "--endpoint", &endpoint])
    };
    for other in [1, 3] {
        cluster.node(other).kill_all();
    }
    assert_eq!(probe(&cluster.endpoint(2)).code, Some(0), "peers do not count");
    let dead = probe(&cluster.endpoint(3));
    assert_eq!((dead.code, &dead.json()["error"]), (Some(1), &json!("unhealthy")));
    cluster.node(2).kill(Program::StateMachine);
    cluster.until(2, "machine away", |status| status.state_machine != "attached").await;
    assert_eq!(probe(&cluster.endpoint(2)).code, Some(1));
}
