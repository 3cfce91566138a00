//! The data of every release opens, whole. `tests/releases` has the data, and its README says which
//! tests open which sets.
//!
//! This file opens the plain sets, which have the same few keys in clusters of one and three nodes.

mod buckets;
mod rich_sets;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::harness::cluster::Cluster;
use crate::harness::command::{fail, is_installed, run, succeed};
use crate::harness::plain_http::ask;
use crate::harness::ports::{GOSSIP, RAFT};
use crate::harness::wait::wait_until;

const RELEASES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/releases");
/// The first digits of all ports in the fixtures.
const RECORDED_PORTS: &str = "279";
/// Release 0.0.1, whose store must be converted.
const OLDEST: &str = "9e7614db";
/// Release 0.1.0.
const FIRST_STABLE: &str = "cc7d8ecf";
/// The last release whose data is recorded.
const NEWEST: &str = "11a38790";
const ALL_FIELDS: &[&str] = &["key", "value", "index"];

/// Returns the names of the archives that have this extension, without it.
fn archives(extension: &str) -> Vec<String> {
    let files = fs::read_dir(RELEASES).unwrap().map(|item| item.unwrap().file_name());
    let mut names: Vec<_> =
        files.filter_map(|file| Some(file.to_str()?.strip_suffix(extension)?.to_owned())).collect();
    names.sort();
    assert!(names.len() >= 4);
    names
}

/// Returns this fixture of each of these releases, as a path without an extension. The files end
/// with the iterator.
fn fixtures_of(commits: Vec<String>, name: &str) -> impl Iterator<Item = PathBuf> {
    let unpacked = tempfile::tempdir().unwrap();
    commits.into_iter().map(move |commit| {
        untar(&Path::new(RELEASES).join(format!("{commit}.tar")), unpacked.path());
        unpacked.path().join(commit).join(name)
    })
}

/// Like [`fixtures_of`] all releases.
pub(crate) fn fixtures(name: &str) -> impl Iterator<Item = PathBuf> {
    fixtures_of(archives(".tar"), name)
}

/// Like [`fixtures_of`] the oldest release.
fn oldest_fixture(name: &str) -> impl Iterator<Item = PathBuf> {
    fixtures_of(vec![OLDEST.to_owned()], name)
}

/// Like [`fixtures_of`] the releases with which every way of opening is tried.
fn few_fixtures(name: &str) -> impl Iterator<Item = PathBuf> {
    let few = [OLDEST, FIRST_STABLE, NEWEST].map(str::to_owned);
    fixtures_of(if wants_all_releases() { archives(".tar") } else { few.into() }, name)
}

/// `ALL_RELEASES=1` asks for every way with every release, which takes many minutes.
fn wants_all_releases() -> bool {
    std::env::var_os("ALL_RELEASES").is_some()
}

fn untar(archive: &Path, into: &Path) {
    assert!(
        Command::new("tar").arg("-xf").arg(archive).current_dir(into).status().unwrap().success()
    );
}

/// Returns the file with the last pairs of a fixture. Two fixtures with the same pairs share one.
fn last_pairs(fixture: &Path) -> PathBuf {
    let own = fixture.with_extension("jsonl");
    if own.exists() { own } else { own.to_str().unwrap().replace("-snapshots.", "-log.").into() }
}

/// Unpacks a fixture, and gives it free ports. Its nodes learn the new addresses by gossip.
pub(crate) fn unpack(fixture: &Path) -> Cluster {
    eprintln!("{}", fixture.display());
    let cluster = Cluster::new();
    let data = PathBuf::from(cluster.data());
    fs::create_dir(&data).unwrap();
    untar(&fixture.with_extension("tar.gz"), &data);
    for file in ["cluster.json", "endpoints"].map(|name| data.join(name)) {
        if let Ok(text) = fs::read_to_string(&file) {
            fs::write(file, text.replace(RECORDED_PORTS, &cluster.port_base()[..3])).unwrap();
        }
    }
    cluster
}

/// Returns all pairs as the state machine of this node has them. Only a leader answers reads.
pub(crate) fn pairs_at(cluster: &Cluster, node: usize) -> Vec<Value> {
    let (name, mut pairs) = (format!("node{node}"), None);
    let client = |words: &[&str]| cluster.ask(node, words).0;
    let leads = || get(cluster, node, "status")["role"] == "leader";
    wait_until(&format!("{name} leads and answers"), || {
        client(&["status"]) && (leads() || client(&["transfer", &name])) && {
            pairs = get(cluster, node, "kv")["pairs"].as_array().cloned();
            pairs.is_some() && leads()
        }
    });
    pairs.unwrap()
}

fn get(cluster: &Cluster, node: usize, route: &str) -> Value {
    serde_json::from_str(&ask(cluster, node, &format!("GET /v1/{route}"), &[], "").body).unwrap()
}

/// Checks that all nodes have the same pairs and indexes, with these fields as in the file.
fn check_pairs(cluster: &Cluster, nodes: usize, file: &Path, fields: &[&str]) {
    let (pairs, expected) = (pairs_at(cluster, 1), fs::read_to_string(file).unwrap());
    assert_eq!(pairs.len(), expected.lines().count(), "{pairs:?}");
    for (pair, line) in pairs.iter().zip(expected.lines()) {
        let expected: Value = serde_json::from_str(line).unwrap();
        for field in fields.iter().filter(|field| expected.get(field).is_some()) {
            assert_eq!(pair[field], expected[field], "{pair} is not {line}");
        }
    }
    for node in 2..=nodes {
        assert_eq!(pairs_at(cluster, node), pairs, "node {node}");
    }
}

fn check_conditional_write(cluster: &Cluster, etag: &str) {
    for status in [204, 412] {
        let reply = ask(cluster, 1, "PUT /v1/kv/k1", &[&format!("If-Match: {etag}")], "new");
        assert_eq!(reply.status, status, "{reply:?}");
    }
}

fn etag(cluster: &Cluster) -> String {
    ask(cluster, 1, "GET /v1/kv/k1", &[], "").headers["etag"].clone()
}

fn check_dev(nodes: usize, fixtures: impl Iterator<Item = PathBuf>) {
    for fixture in fixtures {
        let cluster = unpack(&fixture);
        let machine = |node| Path::new(&cluster.data()).join(format!("node{node}/machine"));
        succeed(&["dev", "--detach", "--data", &cluster.data()]);
        let first_etag = etag(&cluster);
        check_pairs(&cluster, nodes, &last_pairs(&fixture), ALL_FIELDS);
        check_conditional_write(&cluster, &first_etag);
        super::levels::wait_for_level(&cluster, nodes);

        // The old snapshots and logs give the same state as the old stores.
        let pairs = pairs_at(&cluster, nodes);
        cluster.control(&["stop"]);
        for node in 1..=nodes {
            assert!(!machine(node).join("damaged").exists());
            fs::remove_dir_all(machine(node)).unwrap();
        }
        cluster.start(&[]);
        for node in 1..=nodes {
            assert_eq!(pairs_at(&cluster, node), pairs, "node {node}");
        }
    }
}

#[test]
fn slow_dev_opens_one_node_without_a_snapshot() {
    check_dev(1, few_fixtures("1-log"));
}

#[test]
fn dev_opens_one_node_with_a_snapshot() {
    check_dev(1, oldest_fixture("1-snapshots"));
}

/// This fixture has a store, a snapshot and a log, so it has each format that its release writes.
#[test]
fn slow_dev_opens_one_node_of_each_later_release() {
    let later = archives(".tar").into_iter().filter(|commit| commit != OLDEST);
    check_dev(1, fixtures_of(later.collect(), "1-snapshots"));
}

#[test]
fn slow_dev_opens_three_nodes_without_snapshots() {
    check_dev(3, few_fixtures("3-log"));
}

#[test]
fn slow_dev_opens_three_nodes_with_snapshots() {
    check_dev(3, few_fixtures("3-snapshots"));
}

fn check_refusal_of_a_program(fixtures: impl Iterator<Item = PathBuf>) {
    for fixture in fixtures {
        let cluster = unpack(&fixture);
        let reason = "has the data of the key-value store";
        fail(&["dev", "--detach", "--data", &cluster.data(), "--", "cat"], reason);
    }
}

#[test]
fn dev_refuses_a_program_for_the_oldest_store() {
    check_refusal_of_a_program(oldest_fixture("1-log"));
}

#[test]
fn slow_dev_refuses_a_program_for_later_stores() {
    let is_later = |fixture: &PathBuf| !fixture.with_file_name("").ends_with(OLDEST);
    check_refusal_of_a_program(few_fixtures("1-log").filter(is_later));
}

/// Before the conversion, the nodes would give different answers to the same condition.
#[test]
fn conditional_write_is_not_committed_before_the_conversion() {
    let mut files = oldest_fixture("1-log");
    let oldest = files.next().unwrap();
    let mut cluster = unpack(&oldest);
    // The state machine cannot start, so nothing is converted.
    let lock = fs::File::open(format!("{}/node1/machine/lock", cluster.data())).unwrap();
    lock.lock().unwrap();
    start_node(&mut cluster, 1, &[]);
    wait_until("the node leads", || {
        run(&["--data", &cluster.directory(1), "status"]).0
            && get(&cluster, 1, "status")["role"] == "leader"
    });
    let reply = ask(&cluster, 1, "PUT /v1/kv/k1?timeout_ms=300", &["If-Match: \"1\""], "new");
    assert!(reply.body.contains("refused"), "{reply:?}");
    lock.unlock().unwrap();
    check_pairs(&cluster, 1, &last_pairs(&oldest), &["value"]);
}

pub(crate) fn start_node(cluster: &mut Cluster, node: usize, more: &[&str]) {
    let data = cluster.data();
    // On its own machine, a node has its own copy. The first release had no key.
    drop(fs::copy(format!("{data}/cluster.key"), format!("{data}/node{node}/cluster.key")));
    cluster.define(node).launch(more);
}

#[test]
fn slow_node_opens_with_the_commands_of_the_manual() {
    for (nodes, name) in [(1, "1-log"), (3, "3-snapshots")] {
        for fixture in few_fixtures(name) {
            let mut cluster = unpack(&fixture);
            start_node(&mut cluster, 1, &[]);
            // An earlier token would contain only the recorded addresses.
            let address = cluster.address(1, RAFT);
            wait_until("the first node knows its new address", || {
                let (answers, members) = run(&["--data", &cluster.directory(1), "members"]);
                answers && members.contains(&address)
            });
            let token = succeed(&["--data", &cluster.directory(1), "token", "join"]);
            let seed = cluster.address(1, GOSSIP);
            let join = ["--join", &seed, "--join-token", token.lines().next().unwrap()];
            (2..=nodes).for_each(|node| start_node(&mut cluster, node, &join));
            check_pairs(&cluster, nodes, &last_pairs(&fixture), ALL_FIELDS);
        }
    }
}

fn check_load(source: &Path, nodes: usize, expected: &Path) {
    let cluster =
        Cluster::started(&["--nodes", &nodes.to_string(), "--load", source.to_str().unwrap()]);
    let first_etag = etag(&cluster);
    check_pairs(&cluster, nodes, expected, &["key", "value"]);
    check_conditional_write(&cluster, &first_etag);
}

#[test]
fn slow_directory_of_a_release_loads() {
    for (nodes, name) in [(1, "1-log"), (3, "3-snapshots")] {
        for fixture in few_fixtures(name) {
            let old = unpack(&fixture);
            check_load(old.path("data/node1").as_ref(), nodes, &last_pairs(&fixture));
        }
    }
}

#[test]
fn slow_snapshot_of_a_release_loads() {
    for fixture in few_fixtures("1-snapshots") {
        let old = unpack(&fixture);
        let mut files = fs::read_dir(format!("{}/node1/raft/snapshots", old.data())).unwrap();
        let file = files.next().unwrap().unwrap().path();
        check_load(&file, 3, &fixture.with_extension("snapshot.jsonl"));
    }
}

/// The rich sets restore the tables of each level from their snapshot, so this test does that only on request.
#[test]
fn slow_tables_without_a_library_open_with_their_keys() {
    let program =
        concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/python/tables_without_library.py");
    let mut opened = 0;
    for fixture in fixtures("tables").filter(|it| it.with_extension("tar.gz").exists()) {
        for is_lost in [false].into_iter().chain(wants_all_releases().then_some(true)) {
            let Some(cluster) = is_installed("python3").then(|| unpack(&fixture)) else { return };
            if is_lost {
                fs::remove_dir_all(format!("{}/node1/machine/tables", cluster.data())).unwrap();
            }
            cluster.start(&["--", "python3", program]);
            until_keys_are(&cluster, "/first=1,/second=2");
            for _ in 0..2 {
                let (key, body) = ("Idempotency-Key: third", r#"{"name": "tea"}"#);
                assert_eq!(ask(&cluster, 1, "POST /v1/call/add", &[key], body).body, "3");
            }
            opened += 1;
        }
    }
    assert!(opened >= 1);
}

/// A key answers only for a day, and `outrigger sql` does not show its answer. So this reads the file of node 1.
fn until_keys_are(cluster: &Cluster, expected: &str) {
    let read = "import sqlite3, sys
rows = sqlite3.connect(f'file:{sys.argv[1]}?mode=ro', uri=True).execute(
    'SELECT caller, key, CAST(result AS TEXT) FROM outrigger_keys ORDER BY key')
print(','.join(f'{caller}/{key}={result}' for caller, key, result in rows))";
    let file = format!("{}/node1/machine/tables/tables.sqlite", cluster.data());
    wait_until(expected, || {
        let keys = Command::new("python3").args(["-c", read, &file]).output().unwrap();
        String::from_utf8_lossy(&keys.stdout).contains(expected)
    });
}
