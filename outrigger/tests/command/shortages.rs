//! Nodes without free file descriptors or connections, and without a name server.

use std::fs;

use rustix::process::{Pid, Resource, Rlimit, prlimit};

use crate::harness::cluster::Cluster;
use crate::harness::plain_http::{Http, body, is_ready};
use crate::harness::ports::{GOSSIP, RAFT};
use crate::harness::settings::LOYAL;
use crate::harness::wait::{PATIENCE, wait_until};

fn limit_open_files(pid: u32, files: u64) {
    let pid = Pid::from_raw(pid.try_into().unwrap()).unwrap();
    let limit = Rlimit { current: Some(files), maximum: Some(files) };
    prlimit(Some(pid), Resource::Nofile, limit).unwrap();
}

/// Found with `prlimit`: the node ended for good, with "check the disk".
#[tokio::test]
async fn log_without_a_free_descriptor_restarts_and_loses_nothing() {
    let cluster = Cluster::form(1, LOYAL).await.that_may_crash();
    let mut client = Http::connect(&cluster, 1).unwrap();
    assert_eq!(client.ask("PUT /v1/kv/kept", &[], "yes").unwrap().status, 204);
    limit_open_files(cluster.answer(1).await.pid, 3);
    let value = "x".repeat(1_000_000);
    wait_until("the log needs a new file", || client.ask("PUT /v1/kv/big", &[], &value).is_err());
    wait_until("raft is back", || body(&cluster, 1, "/v1/kv/kept") == "yes");
    let log = cluster.log(1);
    assert!(log.contains("exit code 16") && !log.contains("Check the disk"), "{log}");
}

#[tokio::test]
async fn health_answers_when_clients_use_all_connections() {
    let mut cluster = Cluster::form(1, LOYAL).await;
    // A new raft inherits the limit of the supervisor.
    let old = cluster.answer(1).await.pid;
    let status = fs::read_to_string(format!("/proc/{old}/status")).unwrap();
    let supervisor = status.lines().find_map(|line| line.strip_prefix("PPid:\t")).unwrap();
    limit_open_files(supervisor.parse().unwrap(), 64);
    let old = Pid::from_raw(old.cast_signed()).unwrap();
    rustix::process::kill_process(old, rustix::process::Signal::KILL).unwrap();
    wait_until("a new raft", || cluster.log(1).contains("open_files=64") && is_ready(&cluster, 1));
    let (endpoint, mut clients) = (cluster.endpoint(1), Vec::new());
    let refused = loop {
        match protocol::client::connect(&endpoint, None, 0, PATIENCE).await {
            Ok(client) => clients.push(client),
            Err(error) => break error.to_string(),
        }
    };
    assert!(refused.contains("too many connections"), "{refused}");
    wait_until("healthy", || cluster.ask(1, &["health", "--endpoint", &endpoint.to_string()]).0);
    cluster.node(1).shut_down();
}

#[tokio::test]
async fn nodes_use_their_last_addresses_while_no_name_resolves() {
    let mut cluster = Cluster::new();
    let line = |node, offset| {
        format!("node{node}.invalid:{0} 127.0.0.1:{0}\n", cluster.port(node, offset))
    };
    let peers: String = (1..=3).map(|node| line(node, RAFT)).collect();
    for node in 1..=3 {
        for (process, text) in [("raft", &peers), ("member", &line(node, GOSSIP))] {
            let directory = format!("{}/{process}", cluster.directory(node));
            fs::create_dir_all(&directory).unwrap();
            fs::write(directory + "/hosts", text).unwrap();
        }
    }
    cluster.member(1).launch(&["--advertise", "node1.invalid"]);
    cluster.until_voters(1, 1).await;
    cluster.member(2).launch(&["--advertise", "node2.invalid"]);
    cluster.member(3).launch(&["--advertise", "node3.invalid"]);
    for node in 1..=3 {
        cluster.until_voters(node, 3).await;
    }
}
