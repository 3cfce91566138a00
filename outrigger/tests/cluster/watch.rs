//! Clients that wait for changes, while the leader is killed.

use std::collections::BTreeSet;
use std::process::Stdio;

use protocol::settings::Program;
use raft_client::{Client, Options};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::timeout;

use crate::harness::cluster::Cluster;
use crate::harness::http::HttpCaller;
use crate::harness::process::called;
use crate::harness::settings::{QUICK, STEADY};
use crate::harness::wait::PATIENCE;

/// Commands before and after the leader is killed.
const ENOUGH_COMMANDS: u64 = 40;
/// Key of the last command.
const END: &str = "end";

/// Collects the events of `GET /v1/watch` until the last command. When a stream ends, continues
/// after the last event at the next node.
async fn events(addresses: Vec<String>) -> Vec<Value> {
    let (mut events, mut last_id) = (Vec::new(), "0".to_owned());
    for address in addresses.iter().cycle() {
        let Ok(mut stream) = TcpStream::connect(address).await else { continue };
        // An answer to HTTP/1.0 is not chunked.
        let request = format!("GET /v1/watch HTTP/1.0\r\nLast-Event-ID: {last_id}\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut lines = BufReader::new(stream).lines();
        let (mut id, mut data) = (last_id.clone(), None);
        while let Ok(Some(line)) = lines.next_line().await {
            if let Some(text) = line.strip_prefix("id: ") {
                text.clone_into(&mut id);
            } else if let Some(text) = line.strip_prefix("data: ") {
                data = Some(serde_json::from_str::<Value>(text).unwrap());
            } else if line.is_empty() {
                // An event counts only when it is complete.
                id.clone_into(&mut last_id);
                events.extend(data.take());
                let is_last = |event: &Value| event["command"] == format!("DEL {END}");
                if events.last().is_some_and(is_last) {
                    return events;
                }
            }
        }
    }
    unreachable!("the addresses are repeated");
}

/// Collects the commands that `raft-client log --follow` prints, until the last one.
async fn followed(endpoints: String) -> Vec<Value> {
    let mut log = Command::from(called("raft-client"))
        .args(["--endpoints", &endpoints, "--output=json", "log", "1", "--follow"])
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let mut output = BufReader::new(log.stdout.take().unwrap()).lines();
    let mut commands = Vec::new();
    while let Some(line) = output.next_line().await.unwrap() {
        let entry: Value = serde_json::from_str(&line).unwrap();
        let is_last = entry["command"] == format!("DEL {END}");
        commands.extend(Some(entry).filter(|entry| entry["kind"] == "command"));
        if is_last {
            return commands;
        }
    }
    panic!("raft-client ended after {commands:?}");
}

#[tokio::test]
async fn watchers_see_each_command_once_and_in_order_across_a_killed_leader() {
    let mut cluster = Cluster::form(3, QUICK).await;
    let leader = cluster.leader().await;
    let mut order: Vec<_> = cluster.numbers().collect();
    order.rotate_left(leader - 1);
    let addresses = order.iter().map(|node| cluster.http(*node)).collect();
    let endpoints: Vec<_> = order.iter().map(|node| cluster.endpoint(*node).to_string()).collect();
    let watchers = tokio::spawn(async move {
        timeout(PATIENCE, async { tokio::join!(events(addresses), followed(endpoints.join(","))) })
            .await
    });
    let client = Client::new(Options { timeout: PATIENCE, ..Options::new(cluster.endpoints()) });
    for number in 0..2 * ENOUGH_COMMANDS {
        if number == ENOUGH_COMMANDS {
            cluster.node(leader).kill(Program::Raft);
        }
        client.put("k", number.to_string()).await.unwrap();
    }
    client.delete(END).await.unwrap();

    let (events, followed) = watchers.await.unwrap().expect("the last command is seen");
    assert_eq!(events, followed);
    let indexes: Vec<_> = events.iter().map(|event| event["index"].as_u64().unwrap()).collect();
    assert!(indexes.is_sorted_by(|one, next| one < next), "{indexes:?}");
    // A command can be in the log again, because the client has repeated it.
    let mut seen = BTreeSet::new();
    let is_new = |event: &&Value| {
        seen.insert((event["session"].to_string(), event["sequence"].as_u64().unwrap()))
    };
    let commands = events.iter().filter(is_new).map(|event| event["command"].as_str().unwrap());
    let expected = (0..2 * ENOUGH_COMMANDS).map(|number| format!("PUT k {number}"));
    let expected: Vec<_> = expected.chain([format!("DEL {END}")]).collect();
    assert_eq!(commands.collect::<Vec<_>>(), expected);
}

#[tokio::test]
async fn blocking_query_returns_after_the_next_write_on_any_node() {
    let cluster = Cluster::form(3, STEADY).await;
    let client = Client::new(Options::new(cluster.endpoints()));
    for node in cluster.numbers() {
        let mut index = client.put("k", "old").await.unwrap().index;
        let mut caller = HttpCaller::new(vec![cluster.http(node)], 0);
        let change = async {
            loop {
                let line = format!("GET /v1/kv/k?after_index={index}");
                let reply = caller.ask(&line, &[], "").await.unwrap();
                let next = reply.header("outrigger-index").parse().unwrap();
                assert!(next > index, "node {node} answered without a change: {reply:?}");
                index = next;
                if reply.text() == "new" {
                    return;
                }
            }
        };
        let (changed, written) = tokio::join!(timeout(PATIENCE, change), client.put("k", "new"));
        changed.unwrap();
        written.unwrap();
    }
}
