//! A node is closed, and begins no cluster by itself.

use std::fs;
use std::path::Path;

use protocol::settings::Program;

use crate::harness::cluster::Cluster;
use crate::harness::command::{expect_outputs, fail, succeed};
use crate::harness::plain_http::{ask, is_ready};
use crate::harness::ports::RAFT;
use crate::harness::process::{called, ends_with};
use crate::harness::wait::wait_until;

#[tokio::test]
async fn unit_of_an_earlier_release_keeps_its_data_and_founds_nothing_without_it() {
    let mut cluster = Cluster::new();
    let (directory, backup) = (cluster.directory(1), cluster.path("backup"));
    cluster.define(1).new_cluster(&[]).new_cluster(&[]).launch(&["--bootstrap=now"]);
    cluster.until_voters(1, 1).await;
    cluster.succeed(1, &["put", "seat", "free"]);
    succeed(&["save", &backup, "--data", &directory]);
    cluster.succeed(1, &["put", "seat", "sold"]);
    fail(&["new-cluster", &directory], "belongs to a cluster already");
    cluster.node(1).shut_down();
    fail(&["new-cluster", &directory, "--load", &backup], "belongs to a cluster already");

    let units = [&[][..], &["--bootstrap=now"], &["--bootstrap=if-none"], &["--load", &backup]];
    for flags in units {
        cluster.define(1).launch(flags);
        cluster.until_voters(1, 1).await;
        assert_eq!(cluster.succeed(1, &["get", "seat"]), "sold", "{flags:?}");
        cluster.node(1).shut_down();
    }

    fs::remove_dir_all(&directory).unwrap();
    for flags in units {
        cluster.define(1).launch(flags);
        assert_eq!(cluster.node(1).exit_code(), Some(2), "{flags:?}");
        assert!(!Path::new(&directory).join("raft").exists(), "{flags:?}");
    }
    assert!(cluster.log(1).contains(&format!("new-cluster {directory} --load {backup}")));

    // The service has the flag, but the command was typed without it.
    cluster.node(1).new_cluster(&[]);
    cluster.define(1).launch(&["--load", &backup]);
    assert_eq!(cluster.node(1).exit_code(), Some(2));
    assert!(cluster.log(1).contains("has prepared an empty cluster"));

    // The command has taken what it needs, and a second one does not replace that.
    cluster.node(1).new_cluster(&["--load", &backup]);
    fail(&["new-cluster", &directory, "--load", &backup], "nothing was changed");
    fail(&["new-cluster", &directory], "nothing was changed");
    fs::remove_file(&backup).unwrap();
    cluster.define(1).launch(&[]);
    cluster.until_voters(1, 1).await;
    assert_eq!(cluster.succeed(1, &["get", "seat"]), "free");
}

#[tokio::test]
async fn disk_that_is_lost_under_the_supervisor_begins_no_cluster() {
    let mut cluster = Cluster::new();
    cluster.member(1).set("discovery_window_ms = 0").start_all().await;
    cluster.until_voters(1, 1).await;

    let node = cluster.node(1);
    node.kill_all();
    for name in ["member", "raft", "machine"] {
        fs::remove_dir_all(node.data_dir().join(name)).unwrap();
    }
    node.start(Program::Raft).await;

    let pid = fs::read_to_string(node.data_dir().join("run/raft.pid")).unwrap();
    let flags = fs::read_to_string(format!("/proc/{}/cmdline", pid.trim())).unwrap();
    assert!(!flags.contains("--bootstrap"), "{flags}");
    assert_eq!(cluster.answer(1).await.cluster, None);
}

#[test]
fn source_that_cannot_be_loaded_is_refused_at_once() {
    let root = tempfile::tempdir().unwrap();
    expect_outputs(
        root.path(),
        &[
            ("outrigger new-cluster d --load missing", "cannot read missing"),
            ("echo text >f; outrigger new-cluster d --load f", "cannot load f"),
            ("mkdir e; outrigger new-cluster d --load e", "there is no data of a node"),
            ("outrigger new-cluster d --until 10m", "--until needs --load"),
            ("outrigger new-cluster f", "is a file"),
        ],
    );
    assert!(!root.path().join("d/raft").exists());
}

#[test]
fn node_wants_a_token_from_its_own_machine_where_the_command_line_finds_the_key() {
    let mut cluster = Cluster::new();
    // The harness opens its nodes by their file.
    let no_file = [("OUTRIGGER_CONFIG", "".into())];
    cluster.define(1).new_cluster(&[]).launch_with(&["--bootstrap=now"], &no_file);
    wait_until("the node is ready", || is_ready(&cluster, 1));

    for line in ["PUT /v1/kv/k", "GET /v1/kv/k", "GET /v1/log"] {
        assert_eq!(ask(&cluster, 1, line, &[], "").status, 401, "{line}");
    }
    let bearer = format!("Authorization: Bearer {}", cluster.succeed(1, &["token", "write"]));
    assert_eq!(ask(&cluster, 1, "PUT /v1/kv/k", &[&bearer], "v").status, 204);

    let endpoint = format!("--endpoints={}", cluster.address(1, RAFT));
    for name in ["raft-client", "outrigger"] {
        ends_with(called(name).args([&endpoint, "PUT", "k", name]), 0, &["Success"]);
        let without_key = [&endpoint, "--key-file=/nowhere", "GET", "k"];
        ends_with(called(name).args(without_key), 1, &["not allowed"]);
    }
}
