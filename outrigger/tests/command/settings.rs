//! Settings as people and orchestrators write them: files, variables, old flags. Log rotation.

use std::fs;
use std::net::TcpStream;

use crate::harness::cluster::Cluster;
use crate::harness::command::{expect_outputs, run, shell};
use crate::harness::plain_http::is_ready;
use crate::harness::ports::GOSSIP;
use crate::harness::wait::wait_until;

/// Returns the lines of a printed configuration that are in force, without their comments.
fn values(text: &str) -> Vec<&str> {
    protocol::text_file::lines(text).map(|(_, line)| line).collect()
}

fn from_notepad(text: &str) -> Vec<u8> {
    let text = format!("\u{feff}\n{text}\n\n").replace('\n', "\r\n");
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn one_file_has_the_settings_of_the_whole_node() {
    let root = tempfile::tempdir().unwrap();
    let lines = [
        r#"data_dir = "d""#,
        r#"program = ["sh", "a b.sh"]"#,
        r#"join = ["a", "b:7000"]"#,
        r#"name = "Zürich""#,
        "port_base = 7000",
        "log_files = true",
        "tick_ms = 20",
        "probe_interval_ms = 900",
        "answer_timeout_ms = 30000",
    ];
    fs::write(root.path().join("file"), from_notepad(&lines.join("\n"))).unwrap();
    for line in [
        "outrigger node --config file --print-config | tee printed",
        "OUTRIGGER_CONFIG=printed outrigger node --print-config",
        "OUTRIGGER_CONFIG=missing outrigger node --config file --print-config",
    ] {
        let text = shell(root.path(), line);
        assert_eq!(values(&text), lines, "{line}");
        assert!(text.contains("# raft_port = 7004 "), "{text}");
    }
    assert!(!root.path().join("d").exists());
}

#[test]
fn nothing_in_the_file_is_ignored() {
    let root = tempfile::tempdir().unwrap();
    for (text, expected) in [
        ("nmae = 'a'", "line 1: unknown setting \"nmae\"; write name"),
        ("probe_intervall_ms = 1", "write probe_interval_ms"),
        ("sync_entries = 0", "state-machine: sync_entries = 0: must be 1 to"),
        ("name = 'a'", "name has no effect (file \"f\", line 1): flag --name overrides it"),
        ("ready_file = 'a'", "ready_file has no effect"),
        ("executable = 'a'\nmachine = 'register'", "machine has no effect"),
        ("join = 'http://b:6003'", "without http://"),
        ("log_files = 'maybe'", "must be true or false"),
        ("log_files = True", "in lower case"),
        ("key_file = '~/key'", "only a shell knows ~"),
        ("program = 'sh a.sh'", r#"write a list: ["sh", "a.sh"]"#),
    ] {
        fs::write(root.path().join("f"), text).unwrap();
        expect_outputs(
            root.path(),
            &[("outrigger node d --name n --config f --print-config", expected)],
        );
    }
}

#[test]
fn flag_of_a_process_and_a_missing_key_get_the_right_advice() {
    let (mut cluster, advice) = (Cluster::new(), "write --raft-flags='--heartbeat-ms …'");
    expect_outputs(cluster.root(), &[("outrigger node d --heartbeat-ms=40", advice)]);
    let seed = cluster.address(1, GOSSIP);
    cluster.define(2).launch(&["--join", &seed]);
    let status = ["--data", &cluster.directory(2), "status", "--timeout-ms=100"];
    wait_until("status names the cause", || run(&status).1.contains("waits for the cluster key"));
}

#[test]
fn variables_lose_their_quotes_and_those_of_services_are_no_settings() {
    let root = tempfile::tempdir().unwrap();
    let line = r#"OUTRIGGER_NAME='"m72" ' OUTRIGGER_PORT_BASE=$'7000\r' OUTRIGGER_BIND= \
        OUTRIGGER_TICK_MS="'20'" OUTRIGGER_RAFT_PORT=tcp://127.0.0.1:1 OUTRIGGER_SERVICE_HOST=a \
        OUTRIGGER_HTTP_PORT=tcp://127.0.0.1:1 OUTRIGGER_PORT_6004_TCP_ADDR=a \
        OUTRIGGER_NODE_FLAGS=a OUTRIGGER_TOKEN=a outrigger node --print-config"#;
    assert_eq!(
        values(&shell(root.path(), line)),
        ["name = \"m72\"", "port_base = 7000", "tick_ms = 20"]
    );
}

#[test]
fn existing_path_in_a_variable_stays_whole() {
    let root = tempfile::tempdir().unwrap();
    fs::create_dir(root.path().join("a # b")).unwrap();
    for (value, path) in [("a # b", "a # b"), ("a # b/new", "a # b/new"), ("a # why", "a")] {
        let line = format!("OUTRIGGER_DATA_DIR='{value}' outrigger raft --print-config");
        expect_outputs(root.path(), &[(&line, &format!("data_dir = {path:?}"))]);
    }
}

#[test]
fn misspelt_variables_get_a_warning() {
    let root = tempfile::tempdir().unwrap();
    for (line, warning) in [
        ("OUTRIGGER_PORTBASE=1 outrigger node", "did you mean OUTRIGGER_PORT_BASE?"),
        ("OUTRIGER_NAME=a outrigger raft", "did you mean OUTRIGGER_NAME?"),
        ("OUTRIGGER_JOIN=a outrigger node", "use `outrigger node --join`"),
        ("OUTRIGGER_XYZZY=5ecret outrigger node", "\"OUTRIGGER_XYZZY\" has no effect"),
    ] {
        let text = shell(root.path(), &format!("{line} --print-config && echo started"));
        assert!(text.contains(warning) && text.ends_with("started"), "{line}: {text}");
        assert!(!text.contains("5ecret"), "{text}");
    }
}

#[test]
fn flags_that_can_have_a_token_are_not_printed() {
    let root = tempfile::tempdir().unwrap();
    let text = shell(root.path(), "outrigger node --raft-flags=--join-token= --print-config");
    assert!(text.contains("raft_flags is not shown"), "{text}");
}

#[test]
fn ports_without_authentication_are_on_loopback_only() {
    let mut cluster = Cluster::new();
    let [member, machine] = [2, 5].map(|offset| cluster.port(1, offset));
    let rpc_port = format!("--member-flags=--rpc-port {member}");
    let listen = format!("--state-machine-flags=--listen 0.0.0.0:{machine}");
    cluster.define(1).new_cluster(&[]).launch(&["--bootstrap=now", &rpc_port, &listen]);
    wait_until("all processes run", || cluster.log(1).contains("the node is running"));
    for port in [member, machine] {
        assert!(TcpStream::connect(("127.0.0.1", port)).is_ok(), "{port}");
        assert!(TcpStream::connect(("127.0.0.2", port)).is_err(), "{port}");
    }
}

#[test]
fn each_process_reads_what_it_prints() {
    let root = tempfile::tempdir().unwrap();
    for program in ["raft", "member", "state-machine"] {
        let print = format!("outrigger {program} --print-config");
        let first = shell(root.path(), &format!("{print} | tee f"));
        assert_eq!(values(&shell(root.path(), &format!("{print} --config f"))), values(&first));
    }
}

#[test]
fn processes_follow_the_file_of_their_node_and_a_rotated_log() {
    let mut cluster = Cluster::new();
    let (root, file) = (cluster.root().join("data"), cluster.root().join("node.toml"));
    let (port, key) = (cluster.port(1, 7), cluster.root().join("key"));
    fs::write(&key, from_notepad(&"ab".repeat(32))).unwrap();
    let text = format!(
        "bootstrap = 'now'\nlog_files = true\nmachine = 'register'\nraft_port = {port}\nkey_file = '{}'\n",
        key.display()
    );
    fs::write(&file, from_notepad(&text)).unwrap();
    cluster
        .define(1)
        .new_cluster(&[])
        .launch_with(&[], &[("OUTRIGGER_CONFIG", file.clone()), ("RUST_LOG", "".into())]);
    wait_until("the node is ready", || is_ready(&cluster, 1));
    wait_until("all processes handle signals", || cluster.log(1).contains("the node is running"));
    expect_outputs(&root, &[("outrigger status --data node1 --output json", "register")]);
    fs::write(&file, text + "log = 'info,other=trace'").unwrap();
    for program in ["raft", "member", "state-machine"] {
        let log = format!("node1/log/{program}.log");
        shell(&root, &format!("mv {log} {log}.1; kill -HUP $(cat node1/run/{program}.pid)"));
        wait_until(&format!("a new {log}"), || {
            fs::read_to_string(root.join(&log)).is_ok_and(|new| new.contains("other=trace"))
        });
    }
    shell(&root, "mv node1.log node1.log.1; touch node1.log");
    cluster.node(1).shut_down();
    assert!(cluster.node(1).output().contains("stopping"));
}
