//! After damage, the process continues with an empty store.

use std::fs;
use std::path::Path;
use std::time::Instant;

use protocol::machine::{self, Attach, AttachError};
use tarpc::context;
use tempfile::TempDir;

use crate::support::{
    CLUSTER, Daemon, NODE, PATIENCE, Raft, attach_request, blob, command, refusal,
};

const KEYS: u64 = 2_000;

/// Starts a process whose keys are in a table, and not in memory.
async fn start_with_table(data_dir: &TempDir) -> (Daemon, Raft) {
    let (daemon, raft, _) = Daemon::attached(data_dir, &[]).await;
    let puts: Vec<_> = (0..KEYS).map(|key| format!("PUT k{key} {key}")).collect();
    raft.try_apply(1, blob(&puts)).await.unwrap().unwrap();
    let (info, pieces) = raft.snapshot().await;
    raft.restore(&info, pieces).await.unwrap();
    (daemon, raft)
}

fn flip_bit_in_table(machine: &Path) {
    for table in machine.join("store-2/keyspaces/1/tables").read_dir().unwrap() {
        let path = table.unwrap().path();
        let mut bytes = fs::read(&path).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        fs::write(path, bytes).unwrap();
    }
}

async fn wait_until_empty(daemon: &Daemon) {
    let deadline = Instant::now() + PATIENCE;
    loop {
        if let Ok(connection) = machine::connect(&daemon.unix(), CLUSTER, NODE, 1, PATIENCE).await
            && let Ok(Ok(info)) =
                connection.client.attach(context::current(), attach_request(1)).await
        {
            return assert_eq!(info.applied_index, 0);
        }
        assert!(Instant::now() < deadline, "it does not serve again");
        tokio::time::sleep(PATIENCE / 3_000).await;
    }
}

#[tokio::test]
async fn damage_that_a_read_finds_is_repaired() {
    let data_dir = TempDir::new().unwrap();
    let (daemon, raft) = start_with_table(&data_dir).await;
    flip_bit_in_table(&data_dir.path().join("machine"));
    for key in 0.. {
        let Ok(Ok(value)) = raft.query(format!("GET k{key}")).await else { break };
        assert_eq!(value, crate::support::done(&format!("\x01{key}")));
    }
    wait_until_empty(&daemon).await;
}

#[tokio::test]
async fn damage_that_a_snapshot_finds_is_repaired() {
    let data_dir = TempDir::new().unwrap();
    let (daemon, raft) = start_with_table(&data_dir).await;
    flip_bit_in_table(&data_dir.path().join("machine"));
    let snapshot = raft.begin_snapshot().await.snapshot;
    let request = machine::ReadSnapshot { boot: 1, snapshot, offset: 0 };
    assert!(!matches!(raft.client.read_snapshot(context::current(), request).await, Ok(Ok(_))));
    wait_until_empty(&daemon).await;
}

#[tokio::test]
async fn damage_that_a_background_thread_finds_is_repaired() {
    let damages: [fn(&Path); 3] = [
        flip_bit_in_table,
        |machine| fs::remove_dir_all(machine.join("store-2")).unwrap(),
        |machine| fs::rename(machine, machine.with_extension("moved")).unwrap(),
    ];
    let puts = blob(&(0..900).map(|key| format!("PUT k{key} {key:1000}")).collect::<Vec<_>>());
    for damage in damages {
        let data_dir = TempDir::new().unwrap();
        assert!(start_with_table(&data_dir).await.0.terminate().await.success());
        let (daemon, raft, _) = Daemon::attached(&data_dir, &["--sync-entries", "1"]).await;
        damage(&data_dir.path().join("machine"));
        let (mut next, deadline) = (KEYS + 1, Instant::now() + PATIENCE);
        while let Ok(Ok(applied)) = raft.try_apply(next, puts.clone()).await {
            next += applied.results.len() as u64;
            assert!(Instant::now() < deadline, "the damage is not found");
        }
        wait_until_empty(&daemon).await;
    }
}

#[tokio::test]
async fn idle_store_is_rebuilt_when_its_files_are_deleted() {
    for part in ["store-2/keyspaces/1/tables", "store-2", ""] {
        let data_dir = TempDir::new().unwrap();
        let (daemon, raft) = start_with_table(&data_dir).await;
        let machine = data_dir.path().join("machine");
        fs::rename(machine.join(part), data_dir.path().join("gone")).unwrap();
        let deadline = Instant::now() + PATIENCE;
        while raft
            .client
            .attach(context::current(), attach_request(1))
            .await
            .is_ok_and(|it| it.is_ok())
        {
            assert!(Instant::now() < deadline, "the loss of {part:?} is not noticed");
            tokio::time::sleep(PATIENCE / 3_000).await;
        }
        wait_until_empty(&daemon).await;
    }
}

#[tokio::test]
async fn repaired_directory_still_refuses_another_cluster() {
    let data_dir = TempDir::new().unwrap();
    start_with_table(&data_dir).await.0.kill();
    fs::remove_file(data_dir.path().join("machine/current")).unwrap();
    let daemon = Daemon::start(&data_dir, &[]).await;
    let client = Raft::connect(&daemon.unix(), 2).await.client;
    let answer = client.attach(context::current(), Attach { cluster: 5, ..attach_request(2) });
    assert!(matches!(answer.await, Ok(Err(AttachError::ForeignCluster { .. }))));
    assert!(data_dir.path().join("machine/damaged/store-2").exists());
    wait_until_empty(&daemon).await;
}

#[tokio::test]
async fn files_of_a_newer_version_are_not_damage() {
    for (file, content) in [("attachment", &b"OUTRATT2 more"[..]), ("synced", b"\xc8 more")] {
        let data_dir = TempDir::new().unwrap();
        let machine = data_dir.path().join("machine");
        start_with_table(&data_dir).await.0.kill();
        fs::write(machine.join("store-2/version"), b"FJL\x04").unwrap();
        let checksum = crc32c::crc32c(content).to_le_bytes();
        fs::write(machine.join(file), [content, &checksum].concat()).unwrap();
        let (code, log) = refusal(command(data_dir.path(), &[]));
        assert!(code == Some(11) && log.contains("Use a newer version"), "{code:?}: {log}");
        assert!(!machine.join("damaged").exists());
    }
}
