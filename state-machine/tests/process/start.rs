//! Start, refused starts and stop of the process.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;

use protocol::wire::Endpoint;
use tempfile::TempDir;

use crate::support::{Daemon, Raft, command, done, refusal};

fn assert_refused(command: std::process::Command, expected: i32, message: &str) {
    let (code, log) = refusal(command);
    assert!(code == Some(expected) && log.contains(message), "{code:?}: {log}");
}

#[tokio::test]
async fn ready_file_contains_addresses() {
    let data_dir = TempDir::new().unwrap();
    let daemon =
        Daemon::start(&data_dir, &["--machine", "register", "--listen", "127.0.0.1:0"]).await;
    assert_eq!(daemon.ready.machine, "register");
    assert_ne!(daemon.ready.pid, 0);
    let tcp = Endpoint::Tcp(daemon.ready.tcp.unwrap().to_string());
    for endpoint in [tcp, daemon.unix()] {
        let (_, info) = Raft::attach(&endpoint, 1).await;
        assert_eq!(info.name, "register");
    }
}

#[tokio::test]
async fn only_processes_of_the_same_user_can_connect() {
    let data_dir = TempDir::new().unwrap();
    let daemon = Daemon::start(&data_dir, &[]).await;
    assert_eq!(daemon.ready.tcp, None);
    let mode = fs::metadata(&daemon.ready.unix).unwrap().permissions().mode();
    assert_eq!(mode & 0o077, 0, "{mode:o}");
}

#[tokio::test]
async fn sigterm_syncs_and_exits_with_0() {
    let (data_dir, daemon, raft) = Daemon::fresh(&["--sync-interval-ms", "60000"]).await;
    let applied = raft.apply(1, &["PUT k v"]).await;
    assert_eq!((applied.results, applied.durable_index), (vec![done("")], 0));
    assert_eq!(daemon.terminate().await.code(), Some(0));
    let (_daemon, raft, info) = Daemon::attached(&data_dir, &[]).await;
    assert_eq!((info.applied_index, info.durable_index), (1, 1));
    assert_eq!(raft.get("k").await.as_deref(), Some("v"));
}

#[tokio::test]
async fn a_second_process_on_the_directory_is_refused() {
    let data_dir = TempDir::new().unwrap();
    let _first = Daemon::start(&data_dir, &[]).await;
    let second = command(data_dir.path(), &[]);
    assert_refused(second, 4, "another state-machine uses this data directory");
}

#[test]
fn port_in_use_is_reported() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let data_dir = TempDir::new().unwrap();
    let (code, log) = refusal(command(data_dir.path(), &["--listen", &address]));
    assert_eq!(code, Some(3), "{log}");
    assert!(log.contains(&format!("cannot listen on {address}")), "{log}");
}

#[test]
fn unusable_data_directory_is_reported() {
    let data_dir = TempDir::new().unwrap();
    let in_the_way = data_dir.path().join("file");
    fs::write(&in_the_way, "").unwrap();
    assert_refused(command(&in_the_way, &[]), 4, "cannot use the data directory");
}

#[test]
fn too_long_socket_path_is_refused() {
    let short = TempDir::new().unwrap();
    let long = TempDir::with_suffix_in("x".repeat(120), short.path()).unwrap();
    assert_refused(command(long.path(), &[]), 3, "choose a shorter --data-dir");
}
