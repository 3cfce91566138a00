//! Nodes that all have the same settings, as the pods of the chart do.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use crate::harness::cluster::Cluster;
use crate::harness::command::{fail, is_installed, outrigger, run, run_as, succeed};
use crate::harness::ports::{GOSSIP, RAFT};
use crate::harness::process::Process;
use crate::harness::settings::IMPATIENT;
use crate::harness::wait::wait_until;

const WAITS: &str = "It waits for the others";

/// Each of three nodes gets its own source of the same key. None is started.
fn define(more: &str) -> Cluster {
    let mut cluster = Cluster::with(IMPATIENT);
    let (key, join) = (succeed(&["new-key"]), [1, 2, 3].map(|node| cluster.address(node, GOSSIP)));
    for node in 1..=3 {
        give_key(&cluster, node, &key);
        let source = cluster.path(&format!("key{node}"));
        let lines = format!("join = {join:?}\nbootstrap = 'if-all-new'\nkey_source = '{source}'");
        cluster.define(node).set(&lines).set("discovery_window_ms = 300").set(more);
    }
    cluster
}

fn give_key(cluster: &Cluster, node: usize, key: &str) {
    fs::write(cluster.path("key.new"), key).unwrap();
    fs::rename(cluster.path("key.new"), cluster.path(&format!("key{node}"))).unwrap();
}

fn start(cluster: &mut Cluster) {
    for node in [2, 3, 1] {
        cluster.node(node).launch(&[]);
    }
    until_ready(cluster);
}

fn until_ready(cluster: &Cluster) {
    wait_until("three nodes vote", || {
        cluster.ask(1, &["status", "--all"]).1.contains("3 of 3 voters")
    });
    for node in 1..=3 {
        cluster.succeed(node, &["health", "--rollout", "--wait", "1m"]);
    }
}

#[test]
fn empty_first_node_waits_for_the_others_and_makes_no_second_cluster() {
    let mut cluster = define("");
    start(&mut cluster);
    cluster.succeed(1, &["put", "color", "blue"]);
    (1..=3).for_each(|node| cluster.node(node).shut_down());
    fs::remove_dir_all(cluster.directory(1)).unwrap();
    cluster.node(1).spawn(&[], &[]);
    wait_until("it waits", || cluster.log(1).contains(WAITS));
    cluster.node(1).shut_down();
    assert!(!fs::exists(cluster.directory(1) + "/raft").unwrap(), "no process has started");

    cluster.node(1).spawn(&[], &[]);
    for node in [2, 3] {
        cluster.node(node).launch(&[]);
    }
    wait_until("it joins", || cluster.log(1).contains("the node is running"));
    cluster.node(1).until_supervised();
    until_ready(&cluster);
    assert_eq!(cluster.succeed(1, &["get", "color"]), "blue");
}

#[test]
fn no_cluster_is_created_while_one_node_is_silent_or_has_another_key() {
    let mut cluster = define("");
    cluster.node(2).launch(&[]);
    cluster.node(1).spawn(&[], &[]);
    let only_third = format!("a cluster: {}", cluster.address(3, RAFT));
    wait_until("it waits for the third alone", || cluster.log(1).contains(&only_third));
    give_key(&cluster, 3, &succeed(&["new-key"]));
    cluster.node(3).launch(&[]);
    wait_until("it names the key", || cluster.log(1).contains("the cluster keys differ"));
    assert!(!cluster.log(1).contains("creating it"));
}

/// Found in the first pod of the chart, where `status` advised to start a cluster.
#[test]
fn node_that_waits_before_its_start_says_for_what_and_can_be_stopped() {
    let mut cluster = define("");
    let directory = cluster.directory(1);
    cluster.node(1).spawn(&[], &[]);
    wait_until("it waits", || cluster.log(1).contains(WAITS));
    for words in [&["status", "--all"][..], &["upgrade", "--check"], &["ps"]] {
        fail(&[words, &["--data", &directory]].concat(), &cluster.address(3, RAFT));
    }
    fs::remove_file(cluster.key_file(1)).unwrap();
    let status = || run(&["status", "--data", &directory]).1;
    wait_until("it names the key", || status().contains("waits for the cluster key in"));
    succeed(&["stop", "--data", &directory]);
    assert_eq!(cluster.node(1).exit_code(), Some(0));
}

#[test]
fn only_the_first_node_loads_what_was_unpacked_and_only_once() {
    let old = Cluster::started(&["--nodes", "1"]);
    let archive = old.path("archive");
    old.client(&["put", "color", "blue"]);
    let mut save = outrigger();
    save.args(["save", "--archive", &archive, "--data", &old.data()])
        .stdout(std::process::Stdio::null());
    let saving = Process::spawn(&mut save, &old.root().join("save.log"));
    old.until_told(&["status"], "restores from");
    drop(saving);
    let unpacked = old.path("unpacked");
    fail(&["unpack", &archive, &unpacked, "--until", "999999"], "999999");
    assert!(succeed(&["unpack", &archive, &unpacked]).contains("the state after entry"));
    fail(&["unpack", &archive, &unpacked], "exists already");
    let mode = fs::metadata(&unpacked).unwrap().permissions().mode();
    assert_eq!(mode & 0o077, 0, "other users can read the data: {mode:o}");

    let mut cluster = define(&format!("load = '{unpacked}'"));
    start(&mut cluster);
    assert_eq!(cluster.succeed(3, &["get", "color"]), "blue");
    cluster.succeed(1, &["put", "color", "red"]);
    cluster.node(1).shut_down();
    fs::remove_dir_all(cluster.directory(1)).unwrap();
    cluster.node(1).launch(&[]);
    until_ready(&cluster);
    assert_eq!(cluster.succeed(1, &["get", "color"]), "red");
}

#[test]
fn directory_that_the_user_cannot_enter_is_not_taken_for_empty() {
    let cluster = Cluster::new();
    let unpacked = cluster.path("unpacked");
    fs::create_dir(&unpacked).unwrap();
    fs::set_permissions(&unpacked, fs::Permissions::from_mode(0o600)).unwrap();

    let mut dev = outrigger();
    if rustix::process::geteuid().is_root() {
        if !is_installed("setpriv") {
            return;
        }
        // Without these rights, permissions hold for root too.
        let rights = "-dac_override,-dac_read_search";
        dev = Command::new("setpriv");
        dev.args(["--inh-caps", rights, "--bounding-set", rights, env!("CARGO_BIN_EXE_outrigger")]);
    }
    let (data, port_base) = (cluster.data(), cluster.port_base());
    let words = ["dev", "--data", &data, "--port-base", &port_base, "--load", &unpacked];
    let (has_started, said) = run_as(dev, &words);

    assert!(!has_started && said.contains("Give it to this user"), "{said}");
}

#[test]
fn slow_new_key_reaches_the_nodes_at_different_times_and_no_write_fails() {
    let mut cluster = define("");
    // The third node came later, so the first one does not name it.
    let join = [1, 2].map(|node| cluster.address(node, GOSSIP));
    cluster.node(1).set(&format!("join = {join:?}"));
    start(&mut cluster);
    assert!(cluster.ask(1, &["rotate-key"]).1.contains("outrigger new-key"));
    let (token, endpoint) = (cluster.succeed(1, &["token", "write"]), cluster.address(2, RAFT));
    let put = ["--endpoints", &endpoint, "--token", &token, "put", "k", "v"];
    let until_logged = |node, text: &str| {
        wait_until(text, || !succeed(&put).is_empty() && cluster.log(node).contains(text));
    };
    give_key(&cluster, 1, "no key");
    until_logged(1, "The node keeps its key");

    let key = succeed(&["new-key", "--grace", "1h", "--data", &cluster.directory(1)]);
    for node in [1, 2] {
        give_key(&cluster, node, &key);
    }
    until_logged(1, &format!("too address=\"{}", cluster.address(3, RAFT)));
    assert!(!cluster.log(1).contains("using the new cluster key"));
    give_key(&cluster, 3, &key);
    for node in 1..=3 {
        until_logged(node, "the old cluster key is gone");
        assert_eq!(fs::read_to_string(cluster.key_file(node)).unwrap(), key);
    }

    // Without a grace, and while one node is down.
    cluster.node(3).shut_down();
    let key = succeed(&["new-key"]);
    (1..=3).for_each(|node| give_key(&cluster, node, &key));
    let has_it =
        |cluster: &Cluster, node| fs::read_to_string(cluster.key_file(node)).unwrap() == key;
    wait_until("the others have only the new key", || has_it(&cluster, 1) && has_it(&cluster, 2));
    cluster.node(3).launch(&[]);
    until_ready(&cluster);
    fail(&put, "keys differ");
}

#[test]
fn settings_that_cannot_work_are_refused() {
    let cluster = Cluster::new();
    let (directory, base) = (cluster.path("node"), cluster.port_base());
    for (flags, reason) in [
        ("--bootstrap if-all-new", "needs --join with all nodes"),
        ("--key-source /no/such", "/no/such does not exist (--key-source)"),
        ("--load /", "new-cluster"),
    ] {
        let words = ["node", &directory, "--port-base", &base].into_iter().chain(flags.split(' '));
        fail(&words.collect::<Vec<_>>(), reason);
    }
}

#[test]
fn copy_of_the_program_runs() {
    let cluster = Cluster::new();
    succeed(&["copy-self", &cluster.path("")]);
    let said = Command::new(cluster.path("outrigger")).arg("--version").output().unwrap().stdout;
    assert_eq!(said, succeed(&["--version"]).as_bytes());
    fail(&["copy-self", &cluster.path("no/such")], "cannot write");
}
