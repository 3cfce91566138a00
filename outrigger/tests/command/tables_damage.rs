//! Damaged tables are rebuilt, and no client or other node gets anything from them.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use super::releases::{fixtures, unpack};
use crate::harness::cluster::Cluster;
use crate::harness::command::{fail, is_installed};
use crate::harness::wait::wait_until;

const PROGRAM: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/python/tables_without_library.py");
const FILE: &str = "tables/tables.sqlite";
const ADD: &str = r#"add {"name": "the owner"}"#;

/// The owner has 1000. No comparison helps.
fn start(nodes: &str) -> Option<Cluster> {
    let flags = "--raft-flags=--compare-interval-ms=0 --keep-trailing-mib 0 --keep-snapshots 1";
    let cluster = is_installed("python3").then(Cluster::new)?;
    cluster.start(&["--nodes", nodes, flags, "--", "python3", PROGRAM]);
    cluster.client(&["submit", r#"add {"name": "the owner", "amount": 1000}"#]);
    Some(cluster)
}

fn machine(cluster: &Cluster, node: usize) -> PathBuf {
    Path::new(&cluster.directory(node)).join("machine")
}

/// Flips a bit of the count, which follows the name in its row.
fn flip_count(file: &Path) {
    // On a busy machine, a node can stop with its last pages still in the WAL.
    if fs::metadata(file.with_extension("sqlite-wal")).is_ok_and(|wal| wal.len() > 0) {
        let script =
            "import sqlite3, sys; sqlite3.connect(sys.argv[1]).execute('PRAGMA wal_checkpoint')";
        let copied = std::process::Command::new("python3").args(["-c", script]).arg(file).status();
        assert!(copied.unwrap().success());
    }

    let (bytes, row) = (fs::read(file).unwrap(), b"the owner\x03\xe8");
    let at = bytes.windows(row.len()).position(|it| it == row).unwrap() + row.len() - 2;
    let file = fs::File::options().write(true).open(file).unwrap();
    file.write_all_at(&[bytes[at] ^ 0x10], at as u64).unwrap();
}

/// The header of a file of SQLite has its `user_version` there.
fn format_of(file: &Path) -> Option<u8> {
    fs::read(file).ok()?.get(63).copied()
}

/// Found from outside: the node answered from the damaged row, and then replaced both sound copies.
#[test]
fn flipped_bit_on_the_next_leader_reaches_nobody() {
    let Some(cluster) = start("3") else { return };
    cluster.make_leader(2);
    assert_eq!(cluster.client(&["query", r#"count {"name": "the owner"}"#]), "1000\n");
    cluster.make_leader(1);
    cluster.control(&["stop", "2"]);
    flip_count(&machine(&cluster, 2).join(FILE));
    cluster.control(&["start", "2"]);
    cluster.make_leader(2);
    assert_eq!(cluster.client(&["submit", ADD]), "1001\n");
    cluster.until_told(&["compare"], "All 3 copies are equal");
    let rebuilt = [1, 2, 3].map(|node| machine(&cluster, node).join("damaged").exists());
    assert_eq!(rebuilt, [false, true, false]);
    // The words of the cause depend on who reads the page first: a statement, or the search for damage.
    let logs = cluster.control(&["logs", "--lines=1000"]);
    assert!(logs.contains("data is damaged; rebuilding it"), "{logs}");
}

#[test]
fn deleted_files_of_a_running_node_come_back() {
    let Some(cluster) = start("1") else { return };
    let machine = machine(&cluster, 1);
    for (name, count) in [FILE, "tables/tables.sqlite-wal", "tables"].into_iter().zip(1001..) {
        drop(fs::remove_dir_all(machine.join("damaged")));
        let path = machine.join(name);
        fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)).unwrap();
        wait_until(name, || path.exists());
        cluster.until_told(&["status"], "attached");
        assert_eq!(cluster.client(&["submit", ADD]), format!("{count}\n"), "{name}");
    }
}

#[test]
fn single_node_rebuilds_its_tables_and_without_its_snapshot_names_the_backup() {
    let Some(cluster) = start("1") else { return };
    let (file, data) = (machine(&cluster, 1).join(FILE), cluster.data());
    cluster.control(&["snapshot"]);
    cluster.control(&["stop"]);
    flip_count(&file);
    cluster.start(&[]);
    cluster.until_told(&["query", r#"count {"name": "the owner"}"#], "1000\n");

    cluster.control(&["stop"]);
    fs::remove_dir_all(machine(&cluster, 1)).unwrap();
    for snapshot in fs::read_dir(format!("{data}/node1/raft/snapshots")).unwrap() {
        let path = snapshot.unwrap().path();
        let mut bytes = fs::read(&path).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        fs::write(path, bytes).unwrap();
    }
    fail(&["dev", "--detach", "--data", &data], "Restore a backup");
}

#[test]
fn tables_of_the_last_release_without_checksums_are_converted() {
    let mut all = fixtures("tables");
    let fixture = all.find(|it| it.ends_with("9c647e73/tables")).unwrap();
    let Some(cluster) = is_installed("python3").then(|| unpack(&fixture)) else { return };
    let file = machine(&cluster, 1).join(FILE);
    assert_eq!(format_of(&file), Some(1));
    cluster.start(&["--raft-flags=--compare-interval-ms=0", "--", "python3", PROGRAM]);
    wait_until("the tables are converted", || format_of(&file) == Some(2));
    assert_eq!(cluster.client(&["submit", r#"add {"name": "tea"}"#]), "3\n");
    assert!(!machine(&cluster, 1).join("damaged").exists());
}
