//! Nodes without free file descriptors or connections, and without a name server.

use std::fs;

use protocol::keys::{ClusterKeys, KeyFile};
use rustix::process::{Pid, Resource, Rlimit, prlimit};

use crate::harness::nodes::Nodes;
use crate::harness::wait::{PATIENCE, wait_until};

fn limit_open_files(pid: u64, files: u64) {
    let pid = Pid::from_raw(pid.try_into().unwrap()).unwrap();
    let limit = Rlimit { current: Some(files), maximum: Some(files) };
    prlimit(Some(pid), Resource::Nofile, limit).unwrap();
}

/// Found with `prlimit`: the node ended for good, with "check the disk".
#[test]
fn log_without_a_free_descriptor_restarts_and_loses_nothing() {
    let nodes = Nodes::form("a", &["--raft-flags=--segment-mib 16"]);
    let mut client = nodes.http('a').unwrap();
    assert_eq!(client.ask("PUT /v1/kv/kept", &[], "yes").unwrap().status, 204);
    limit_open_files(nodes.status('a')["pid"].as_u64().unwrap(), 3);
    let value = "x".repeat(1_000_000);
    wait_until("the log needs a new file", || client.ask("PUT /v1/kv/big", &[], &value).is_err());
    wait_until("raft is back", || nodes.get('a', "/v1/kv/kept") == "yes");
    let log = nodes.log('a');
    assert!(log.contains("exit code 16") && !log.contains("Check the disk"), "{log}");
}

#[test]
fn health_answers_when_clients_use_all_connections() {
    let mut nodes = Nodes::one();
    // A new raft inherits the limit of the supervisor.
    let old = nodes.status('a')["pid"].clone();
    let status = fs::read_to_string(format!("/proc/{old}/status")).unwrap();
    let supervisor = status.lines().find_map(|line| line.strip_prefix("PPid:\t")).unwrap();
    limit_open_files(supervisor.parse().unwrap(), 64);
    let old = Pid::from_raw(old.as_i64().unwrap().try_into().unwrap()).unwrap();
    rustix::process::kill_process(old, rustix::process::Signal::KILL).unwrap();
    wait_until("a new raft", || nodes.log('a').contains("open_files=64") && nodes.is_ready('a'));
    let (runtime, mut clients) = (tokio::runtime::Runtime::new().unwrap(), Vec::new());
    let endpoint = nodes.address('a', 4).parse().unwrap();
    let refused = loop {
        match runtime.block_on(protocol::client::connect(&endpoint, None, 0, PATIENCE)) {
            Ok(client) => clients.push(client),
            Err(error) => break error.to_string(),
        }
    };
    assert!(refused.contains("too many connections"), "{refused}");
    wait_until("healthy", || nodes.ask('a', &["health", "--endpoint", &nodes.address('a', 4)]).0);
    nodes.stop('a');
}

#[test]
fn nodes_use_their_last_addresses_while_no_name_resolves() {
    let mut nodes = Nodes::none();
    let line = |name: char, offset| {
        let address = nodes.address(name, offset);
        format!("{} {address}\n", address.replace("127.0.0.1", &format!("{name}.invalid")))
    };
    let peers: String = "abc".chars().map(|name| line(name, 4)).collect();
    let (keys, seed) = (ClusterKeys::random(), nodes.address('a', 0));
    for name in "abc".chars() {
        KeyFile::new(nodes.path(name).join("cluster.key")).write(&keys).unwrap();
        for (process, text) in [("raft", &peers), ("member", &line(name, 0))] {
            fs::create_dir(nodes.path(name).join(process)).unwrap();
            fs::write(nodes.path(name).join(process).join("hosts"), text).unwrap();
        }
    }
    nodes.start('a', &["--advertise", "a.invalid", "--bootstrap", "now"]);
    nodes.until_voters('a', 1);
    nodes.start('b', &["--advertise", "b.invalid", "--join", &seed]);
    nodes.start('c', &["--advertise", "c.invalid", "--join", &seed]);
    "abc".chars().for_each(|name| nodes.until_voters(name, 3));
}
