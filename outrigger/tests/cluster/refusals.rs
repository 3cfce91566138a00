//! Processes that cannot start. Each one prints the cause, the place and a remedy, and exits with
//! the documented code.

use std::fs;

use protocol::settings::Program;

use crate::harness::cluster::Cluster;
use crate::harness::ports::{GOSSIP, INTRODUCER, RAFT};
use crate::harness::process::{alone, ends_with};
use crate::harness::settings::{QUICK, SMALL};

#[test]
fn invalid_flags_and_configuration_are_refused() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("data");
    let file = |name: &str, text: &str| {
        let path = root.path().join(name);
        fs::write(&path, text).unwrap();
        format!("--config={}", path.display())
    };
    let unknown_key = file("unknown.toml", "prot_base = 1\n");
    let unknown_dashed_key = file("dashed.toml", "port-base = 1\n");
    let out_of_range = file("range.toml", "tick_ms = 500\n");
    let not_toml = file("not.toml", "{{{");
    let missing = format!("--config={}", root.path().join("nowhere.toml").display());
    for (program, flag, words) in [
        (Program::Raft, "--no-such-flag", &["--no-such-flag"][..]),
        (Program::Raft, "--tick-ms=0", &["tick_ms", "1 to 100"]),
        (Program::Raft, "--tick-ms=soon", &["tick_ms", "\"soon\"", "flag --tick-ms"]),
        (Program::Raft, "--heartbeat-ms=200", &["heartbeat_ms = 200", "10 to 150"]),
        (Program::Raft, "--segment-mib=1", &["segment_mib", "16 to 1024"]),
        (Program::Raft, "--target-voters=10", &["target_voters", "1 to 9"]),
        (Program::Raft, "--port-base=65535", &["raft_port", "65535"]),
        (Program::Raft, "--bind=localhost", &["bind", "localhost", "flag --bind"]),
        (Program::Raft, "--state-machine=nowhere", &["state_machine", "host:port"]),
        (Program::Raft, &unknown_key, &["unknown.toml", "line 1", "prot_base"]),
        (Program::Raft, &out_of_range, &["tick_ms = 500", "1 to 100", "range.toml", "line 1"]),
        (Program::Raft, &not_toml, &["not.toml"]),
        (Program::Raft, &missing, &["nowhere.toml"]),
        (Program::Member, "--no-such-flag", &["--no-such-flag"]),
        (Program::Member, "--probe-interval-ms=1", &["probe_interval_ms = 1", "50 to 60000"]),
        (Program::Member, "--seed=nowhere", &["nowhere", "host:port"]),
        (Program::Member, &unknown_dashed_key, &["dashed.toml", "write port_base"]),
        (Program::Member, &missing, &["nowhere.toml"]),
        (Program::StateMachine, "--no-such-flag", &["--no-such-flag"]),
        (Program::StateMachine, "--sync-interval-ms=0", &["sync_interval_ms", "60000"]),
        (Program::StateMachine, "--sync-entries=0", &["1 to 1000000000 (flag --sync-entries)"]),
        (Program::StateMachine, "--machine=abacus", &["machine = \"abacus\": must be kv"]),
        (Program::StateMachine, &unknown_dashed_key, &["dashed.toml", "port-base"]),
        (Program::StateMachine, &missing, &["nowhere.toml"]),
    ] {
        ends_with(alone(program, &dir).arg(flag), 2, words);
    }
    let variable = "OUTRIGGER_MACHINE_SYNC_INTERVAL_MS";
    ends_with(alone(Program::StateMachine, &dir).env(variable, "0"), 2, &["1 to 60000", variable]);
    assert!(!dir.exists(), "nothing is made before the settings are checked");
}

#[test]
fn unusable_directories_are_refused_by_name() {
    let root = tempfile::tempdir().unwrap();
    fs::write(root.path().join("file"), "").unwrap();
    let below_a_file = root.path().join("file/data");
    let words = [below_a_file.to_str().unwrap()];
    for program in Program::ALL {
        ends_with(&mut alone(program, &below_a_file), 4, &words);
    }
    for (program, name) in
        [(Program::Raft, "raft/wal"), (Program::Raft, "raft"), (Program::Member, "member")]
    {
        let dir = root.path().join(name.replace('/', "-"));
        let taken = dir.join(name);
        fs::create_dir_all(taken.parent().unwrap()).unwrap();
        fs::write(&taken, "").unwrap();
        ends_with(&mut alone(program, &dir), 4, &[taken.to_str().unwrap()]);
    }
}

#[tokio::test]
async fn directories_and_ports_in_use_are_refused() {
    let mut cluster = Cluster::form(1, QUICK).await;
    let in_use = cluster.node(1).data_dir();
    let other = cluster.root().join("other");
    for (program, offset, flag) in [
        (Program::Member, GOSSIP, "--gossip-port"),
        (Program::Member, INTRODUCER, "--introducer-port"),
        (Program::Raft, RAFT, "--raft-port"),
    ] {
        let words = [in_use.to_str().unwrap(), "another"];
        ends_with(&mut alone(program, &in_use), 4, &words);
        let address = cluster.address(1, offset);
        let port = format!("{flag}={}", address.rsplit_once(':').unwrap().1);
        let mut flags = vec![port.as_str()];
        if flag == "--introducer-port" {
            flags.push("--introducer");
        }
        ends_with(alone(program, &other).args(flags), 3, &[&address]);
        assert!(cluster.node(1).runs(program));
    }
    cluster.all_vote().await;
}

#[tokio::test]
async fn raft_refuses_state_machine_of_other_cluster() {
    let mut cluster = Cluster::form(1, QUICK).await;
    let socket = cluster.node(1).data_dir().join("machine.sock");
    let settings = format!("state_machine = 'unix:{}'", socket.display());
    let mut other = Cluster::with(&[SMALL, &settings]);
    other.add_node().await;
    other
        .until(1, "names the other cluster", |status| status.state_machine.contains("cluster"))
        .await;
    cluster.all_vote().await;
}
