//! The encrypted files that a release has written into a bucket can be read and restored. A rich set
//! has them in a directory, as an operator would copy them out of the bucket.

use std::fs;
use std::net::TcpListener;
use std::path::Path;

use serde_json::Value;

use super::rich_sets::{PARTS, RichSet};
use crate::harness::cluster::Cluster;
use crate::harness::command::{is_installed, outrigger, run_as};
use crate::harness::ports::RAFT;

/// The first level whose release has written into a bucket.
const BUCKETS: protocol::level::Level = 13;
const ITEMS: &str = "SELECT 'items: ' || group_concat(item ORDER BY item) || '.' AS n FROM orders";

/// Runs a command with the key of the set. Returns its output.
fn with_key(files: &Path, words: &[&str]) -> String {
    let mut command = outrigger();
    command.current_dir(files).env(bucket::KEY_VARIABLE, "archive.key");
    let (has_succeeded, said) = run_as(command, words);
    assert!(has_succeeded, "{words:?}: {said}");
    said
}

/// Returns the folder of the only cluster in the archive.
fn archive_in(files: &Path) -> String {
    let mut folders = fs::read_dir(files.join("bucket/archive")).unwrap();
    folders.next().unwrap().unwrap().path().to_str().unwrap().to_owned()
}

/// The first order is in the archive's backup, and the second one only in the entries after it.
fn check_moments(files: &Path) {
    let entries = fs::read(files.join("bucket.json")).unwrap();
    let entries: Value = serde_json::from_slice(&entries).unwrap();
    let archive = archive_in(files);

    let said = with_key(files, &["as-of", &archive, &entries["log"].to_string(), "sql", ITEMS]);
    assert!(said.contains("items: log,snapshot."), "{said}");

    let before = entries["log"].as_u64().unwrap() - 1;
    let said = with_key(files, &["as-of", &archive, &before.to_string(), "sql", ITEMS]);
    assert!(said.contains("items: snapshot."), "{said}");
}

fn check_restore(files: &Path) {
    with_key(files, &["unpack", &archive_in(files), "unpacked"]);
    let unpacked = files.join("unpacked");
    let program = files.join("orders.py");
    let cluster = Cluster::started(&[
        "--nodes",
        "1",
        "--load",
        unpacked.to_str().unwrap(),
        "--",
        "python3",
        program.to_str().unwrap(),
    ]);

    for part in PARTS {
        let note = cluster.client(&["query", &format!(r#"note {{"item": "{part}"}}"#)]);
        assert!(note.trim() == format!("\"{}\"", part.repeat(10_000)), "{note:.500}");
    }
}

fn check_single_backup(files: &Path) {
    with_key(files, &["export", "--from", "bucket/single.backup", "exported.sqlite"]);
    let exported = rusqlite::Connection::open(files.join("exported.sqlite")).unwrap();
    let items: String = exported.query_row(ITEMS, [], |row| row.get(0)).unwrap();
    assert_eq!(items, "items: snapshot.");
}

#[test]
fn slow_encrypted_archive_and_backup_of_each_release_are_restored() {
    if !is_installed("python3") {
        return;
    }
    let sets: Vec<_> = RichSet::all().filter(|set| set.level >= BUCKETS).collect();
    assert!(!sets.is_empty());

    for set in sets {
        let (files, _owner) = set.files();
        check_moments(&files);
        check_restore(&files);
        check_single_backup(&files);
    }
}

/// Expects that `dev` fails for this reason, and has left no file in its directory.
fn check_failed_load(cluster: &Cluster, files: &Path, reason: &str) {
    let mut dev = outrigger();
    dev.current_dir(files).env(bucket::KEY_VARIABLE, "archive.key");
    let (data, port_base) = (cluster.data(), cluster.port_base());
    let words =
        ["dev", "--data", &data, "--port-base", &port_base, "--load", "bucket/single.backup"];
    let (has_started, said) = run_as(dev, &words);
    assert!(!has_started && said.contains(reason), "{said}");

    let left: Vec<_> = fs::read_dir(&data).into_iter().flatten().collect();
    assert!(left.is_empty(), "{left:?}");
}

#[test]
fn load_of_a_damaged_backup_leaves_no_decrypted_part() {
    let (files, _owner) = RichSet::newest().files();
    let backup = files.join("bucket/single.backup");
    let whole = fs::read(&backup).unwrap();
    fs::write(&backup, &whole[..whole.len() - 1]).unwrap();

    check_failed_load(&Cluster::new(), &files, "cannot fetch");
}

#[test]
fn load_on_a_used_port_leaves_no_decrypted_copy() {
    let (files, _owner) = RichSet::newest().files();
    let cluster = Cluster::new();
    let _user = TcpListener::bind(cluster.address(1, RAFT)).unwrap();

    check_failed_load(&cluster, &files, "use other ports");
}
