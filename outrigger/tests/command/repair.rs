//! A node repairs damage in `DIR/machine` from its own snapshot and log.

use std::fs;
use std::path::{Path, PathBuf};

use super::releases::pairs_at;
use crate::harness::cluster::Cluster;
use crate::harness::command::is_installed;

const COUNTER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/python/counter.py");
const ONE_NODE: [&str; 3] =
    ["--nodes", "1", "--raft-flags=--keep-trailing-mib 0 --keep-snapshots 1"];

type Damage = fn(&Path);

fn edit(file: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(file).unwrap();
    change(&mut bytes);
    fs::write(file, bytes).unwrap();
}

fn flip(file: &Path) {
    edit(file, |bytes| bytes[0] ^= 4);
}

fn cut(file: &Path) {
    fs::write(file, "").unwrap();
}

fn remove(file: &Path) {
    fs::remove_file(file).unwrap();
}

/// The store then asks for more memory than there is.
fn flip_number_of_sections(table: &Path) {
    edit(table, |bytes| {
        let at = bytes.windows(4).position(|name| name == b"TOC!").unwrap();
        bytes[at + 7] ^= 0x80;
    });
}

fn machine(cluster: &Cluster) -> PathBuf {
    Path::new(&cluster.data()).join("node1/machine")
}

fn repairs(cluster: &Cluster) -> usize {
    let log = format!("{}/node1/log/state-machine.log", cluster.data());
    fs::read_to_string(log).unwrap().matches("data is damaged; rebuilding it").count()
}

#[test]
fn single_node_rebuilds_its_damaged_store() {
    let cluster = Cluster::started(&ONE_NODE);
    let cases: [(&str, Damage); 8] = [
        ("store-1/keyspaces/1/current", flip),
        ("attachment", flip),
        ("attachment", remove),
        ("current", flip),
        ("store-2/version", remove),
        ("store-2/0.jnl", cut),
        ("store-2/keyspaces/1/tables/0", cut),
        ("store-2/keyspaces/1/tables/0", flip_number_of_sections),
    ];
    for (number, (file, damage)) in (1..).zip(cases) {
        if file == "current" {
            // From now on, a repair needs the snapshot, and restores it into the second store.
            cluster.control(&["snapshot"]);
        }
        cluster.client(&["append", "files", file]);
        let pairs = pairs_at(&cluster, 1);
        cluster.control(&["stop"]);
        damage(&machine(&cluster).join(file));
        cluster.start(&[]);
        assert_eq!(pairs_at(&cluster, 1), pairs, "{file}");
        assert_eq!(repairs(&cluster), number, "{file}");
    }
}

/// Like etcd#7628: a node did not start, because its database was older than its snapshot.
#[test]
fn store_that_is_older_than_the_snapshot_is_rebuilt() {
    let cluster = Cluster::new();
    let journal = machine(&cluster).join("store-1/0.jnl");
    cluster.start(&ONE_NODE);
    cluster.client(&["incr", "n"]);
    cluster.control(&["stop"]);
    cluster.start(&[]);
    let old = fs::read(&journal).unwrap();
    cluster.client(&["incr", "n"]);
    cluster.control(&["snapshot"]);
    cluster.control(&["stop"]);
    fs::write(journal, old).unwrap();
    cluster.start(&[]);
    assert_eq!((cluster.client(&["get", "n"]).trim(), repairs(&cluster)), ("2", 1));
}

#[test]
fn program_with_a_damaged_attachment_is_rebuilt() {
    if !is_installed("python3") {
        return;
    }
    let cluster = Cluster::started(&["--nodes", "1", "--", "python3", COUNTER]);
    cluster.client(&["submit", "5"]);
    cluster.control(&["stop"]);
    flip(&machine(&cluster).join("attachment"));
    cluster.start(&[]);
    assert_eq!((cluster.client(&["submit", "2"]).trim(), repairs(&cluster)), ("7", 1));
}
