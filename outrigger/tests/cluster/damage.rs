//! Damaged data directories: a node that has one must not vote.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use protocol::settings::Program;
use raft_client::{Client, Options};

use crate::harness::caller::Caller;
use crate::harness::cluster::Cluster;
use crate::harness::process::{alone, called, ends_with};
use crate::harness::settings::QUICK;
use crate::harness::wait::wait_until;

/// Block size of the log's checksums, in bytes.
const BLOCK_BYTES: usize = 512;

/// Flips a bit in the middle of the newest segment's data. Returns its path and the offset of the
/// block.
fn damage_log(wal: &Path) -> (PathBuf, usize) {
    let files = fs::read_dir(wal).unwrap().map(|file| file.unwrap().path());
    let path = files.filter(|path| path.extension().is_some_and(|e| e == "wal")).max().unwrap();
    let mut bytes = fs::read(&path).unwrap();
    let used =
        bytes.chunks(BLOCK_BYTES).filter(|block| block.iter().any(|byte| *byte != 0)).count();
    assert!(used > 20, "only {used} blocks are written");
    let place = used / 2 * BLOCK_BYTES;
    bytes[place + 100] ^= 1;
    fs::write(&path, bytes).unwrap();
    (path, place)
}

/// A cluster with some log entries, and a follower that joined later.
async fn cluster_and_victim() -> (Cluster, usize, Caller) {
    let cluster = Cluster::form(3, QUICK).await;
    let mut caller = Caller::with_session(cluster.endpoints()).await;
    for number in 0..25 {
        caller.put("k", &number.to_string()).await;
    }
    cluster.all_catch_up().await;
    let leader = cluster.leader().await;
    let victim = cluster.numbers().skip(1).find(|node| *node != leader).unwrap();
    (cluster, victim, caller)
}

#[tokio::test]
async fn node_with_damaged_log_rejoins_as_new_node() {
    let (mut cluster, victim, mut caller) = cluster_and_victim().await;
    let old_id = cluster.answer(victim).await.id;
    let data_dir = cluster.node(victim).data_dir();
    let mut verify = called("raft");
    verify.args(["log", "verify"]).arg(&data_dir);
    ends_with(&mut verify, 0, &["has this log in use"]);
    cluster.node(victim).kill(Program::Raft);
    let (path, place) = damage_log(&data_dir.join("raft/wal"));
    let place = format!("{} at byte {place}", path.display());
    let output = ends_with(&mut verify, 11, &[&place]);
    assert!(!output.contains("has this log in use"), "{output}");
    for _ in 0..2 {
        ends_with(&mut alone(Program::Raft, &data_dir), 11, &[&place, "empty data directory"]);
    }
    caller.put("k", "while it is away").await;

    // Follows the instructions of the error message.
    cluster.node(victim).kill_all();
    fs::remove_dir_all(&data_dir).unwrap();
    cluster.member(victim).start_all().await;
    let new = cluster.until(victim, "learns", |status| status.learners.contains(&status.id)).await;
    assert_ne!(new.id, old_id);
    let leader = cluster.leader().await;
    let committed = cluster.answer(leader).await.commit_index;
    cluster.until(victim, "caught up", |status| status.applied_index >= committed).await;
    let mut through_it = Caller::new(vec![cluster.endpoint(victim)], 0);
    assert_eq!(through_it.get("k").await.as_deref(), Some("while it is away"));
}

/// Found by an operator: a node whose directory was deleted looked healthy, and could acknowledge
/// commands that no restart would find.
#[tokio::test]
async fn node_ends_when_its_directory_is_deleted() {
    let (mut cluster, victim, _caller) = cluster_and_victim().await;
    let directory = cluster.node(victim).data_dir().join("raft");
    // The node can create files meanwhile.
    wait_until("the directory is deleted", || fs::remove_dir_all(&directory).is_ok());
    assert_eq!(cluster.node(victim).ended(Program::Raft).await, Some(13));
    let log = cluster.node(victim).log_text(Program::Raft);
    assert!(log.contains("is missing, or was replaced"), "{log}");
}

/// A clean-up job deleted the logs of all nodes. They acknowledged further writes, and then advised
/// to delete the rest.
#[tokio::test]
async fn no_write_is_acknowledged_after_the_logs_are_deleted() {
    let (mut cluster, _victim, _caller) = cluster_and_victim().await;
    let nodes: Vec<_> = cluster.numbers().collect();
    let options = Options { timeout: Duration::from_secs(3), ..Options::new(cluster.endpoints()) };
    let client = Client::new(options);
    client.put("k", "before").await.unwrap();
    for node in &nodes {
        remove_files(&cluster.node(*node).data_dir().join("raft/wal"), "wal");
    }
    client.put("k", "after").await.expect_err("no restart would find it");
    for node in nodes {
        assert_eq!(cluster.node(node).ended(Program::Raft).await, Some(13));
        let log = cluster.node(node).log_text(Program::Raft);
        assert!(log.contains(".wal is missing") && !log.contains("data is safe"), "{log}");
        let data_dir = cluster.node(node).data_dir();
        ends_with(&mut alone(Program::Raft, &data_dir), 11, &["Delete nothing"]);
    }
}

#[tokio::test]
async fn idle_node_ends_when_its_snapshot_is_deleted_or_its_identity_replaced() {
    let (mut cluster, victim, _caller) = cluster_and_victim().await;
    let other = cluster.numbers().find(|node| *node != victim).unwrap();
    let raft = [victim, other].map(|node| cluster.node(node).data_dir().join("raft"));
    cluster.succeed(victim, &["snapshot"]);
    remove_files(&raft[0].join("snapshots"), "snapshot");
    fs::copy(raft[0].join("identity"), raft[1].join("identity")).unwrap();
    for (node, file) in [(victim, ".snapshot is missing"), (other, "identity is missing")] {
        assert_eq!(cluster.node(node).ended(Program::Raft).await, Some(13));
        let log = cluster.node(node).log_text(Program::Raft);
        assert!(log.contains(file), "{log}");
    }
}

fn remove_files(directory: &Path, extension: &str) {
    let files = fs::read_dir(directory).unwrap().map(|file| file.unwrap().path());
    let files = files.filter(|path| path.extension().is_some_and(|it| it == extension));
    assert_ne!(files.map(|path| fs::remove_file(path).unwrap()).count(), 0);
}

#[tokio::test]
async fn node_without_log_or_identity_is_refused() {
    let (mut cluster, victim, mut caller) = cluster_and_victim().await;
    let data_dir = cluster.node(victim).data_dir();
    cluster.node(victim).kill_all();
    let (identity, wal, aside) =
        (data_dir.join("raft/identity"), data_dir.join("raft/wal"), data_dir.join("aside"));

    fs::rename(&wal, &aside).unwrap();
    ends_with(&mut alone(Program::Raft, &data_dir), 11, &[identity.to_str().unwrap(), "log"]);
    // The refused start has not created a new directory.
    fs::rename(&aside, &wal).unwrap();

    for (file, program) in [("raft/identity", Program::Raft), ("member/identity", Program::Member)]
    {
        let path = data_dir.join(file);
        let whole = fs::read(&path).unwrap();
        let mut damaged = whole.clone();
        damaged[whole.len() / 2] ^= 1;
        fs::write(&path, damaged).unwrap();
        ends_with(&mut alone(program, &data_dir), 11, &[path.to_str().unwrap()]);
        fs::write(&path, whole).unwrap();
    }

    cluster.node(victim).start_all().await;
    cluster.all_vote().await;
    cluster.all_catch_up().await;
    caller.put("k", "all are back").await;
}
