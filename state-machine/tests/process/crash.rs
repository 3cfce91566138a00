//! SIGKILL under load, and disk errors. Entry `i` of the log depends only on its index, so the
//! applied index determines the whole state.

use std::collections::VecDeque;

use protocol::machine::entries::EntryBatch;
use protocol::machine::{AccessError, Applied, ApplyError, CommandResult, RestoreError};
use tempfile::TempDir;
use tokio::task::JoinHandle;

use crate::support::{Daemon, Raft, blob, done};

const KILLS: u64 = 12;
const IN_FLIGHT: usize = 4;
const BATCH_ENTRIES: u64 = 25;
/// Upper limit of answers. A sync is due every 5 ms, so this many take minutes.
const MOST_ANSWERS: u64 = 100_000;

/// Odd entries increment a counter. Even ones write a serial number.
fn entry(index: u64) -> String {
    if index % 2 == 1 { "INCR n".to_owned() } else { format!("PUT serial-{index} {index}") }
}

fn result(index: u64) -> CommandResult {
    if index % 2 == 1 { done(&index.div_ceil(2).to_string()) } else { done("") }
}

fn batch(first_index: u64) -> EntryBatch {
    let lines: Vec<String> = (first_index..first_index + BATCH_ENTRIES).map(entry).collect();
    blob(&lines)
}

/// Checks that the state is that after exactly `applied_index` entries.
async fn check_state(raft: &Raft, applied_index: u64) {
    let count = applied_index.div_ceil(2);
    assert_eq!(raft.get("n").await, (count > 0).then(|| count.to_string()));
    for index in (2..=applied_index + 2 * BATCH_ENTRIES).step_by(2) {
        let serial = (index <= applied_index).then(|| index.to_string());
        assert_eq!(raft.get(&format!("serial-{index}")).await, serial, "of {applied_index}");
    }
}

/// Checks the answer to a batch. Entries up to `known` were applied before.
fn check_answer(answer: &Applied, known: u64) {
    for (index, got) in (answer.first_index..).zip(&answer.results) {
        let expected = if index <= known { CommandResult::Skipped } else { result(index) };
        assert_eq!(*got, expected, "entry {index}");
    }
}

fn call(raft: &Raft, first_index: u64) -> JoinHandle<Applied> {
    let raft = raft.clone();
    tokio::spawn(
        async move { raft.try_apply(first_index, batch(first_index)).await.unwrap().unwrap() },
    )
}

/// Feeds batches from `first_index` on, several at a time. Stops after this many answers, as soon
/// as `durable_index`, the highest that was reported, is not 0.
async fn feed(
    raft: &Raft,
    mut first_index: u64,
    known: u64,
    answers: u64,
    durable_index: &mut u64,
) {
    let mut in_flight = VecDeque::new();
    for answered in 1.. {
        while in_flight.len() < IN_FLIGHT {
            in_flight.push_back(call(raft, first_index));
            first_index += BATCH_ENTRIES;
        }
        let oldest = in_flight.pop_front().unwrap();
        let answer = oldest.await.unwrap();
        check_answer(&answer, known);
        *durable_index = answer.durable_index.max(*durable_index);
        if answered >= answers && *durable_index > 0 {
            return;
        }
        assert!(answered < MOST_ANSWERS, "nothing is ever made durable");
    }
}

#[tokio::test]
async fn slow_data_matches_applied_index_after_kill() {
    let data_dir = TempDir::new().unwrap();
    let mut durable_index = 0;
    for round in 0..KILLS {
        let (daemon, raft, info) = Daemon::attached(&data_dir, &["--sync-interval-ms", "5"]).await;
        assert!(info.applied_index >= durable_index, "{info:?}, {durable_index}");
        assert!(info.durable_index >= durable_index, "{info:?}, {durable_index}");
        check_state(&raft, info.applied_index).await;
        // Sends some applied entries again.
        let again = (info.applied_index + 1).saturating_sub(7 * round).max(1);
        feed(&raft, again, info.applied_index, 5 + 3 * round, &mut durable_index).await;
        daemon.kill();
    }
    let (_daemon, raft, info) = Daemon::attached(&data_dir, &[]).await;
    check_state(&raft, info.applied_index).await;
}

#[tokio::test]
async fn write_error_exits_with_13_without_loss() {
    let (data_dir, daemon, _) = Daemon::fresh(&[]).await;
    daemon.kill();

    let daemon = Daemon::start_with_small_files(&data_dir, &["--sync-interval-ms", "5"]).await;
    let (raft, _) = Raft::attach(&daemon.unix(), 1).await;
    let (mut acknowledged, mut durable) = (0, 0);
    while let Ok(answer) = raft.try_apply(acknowledged + 1, batch(acknowledged + 1)).await {
        match answer {
            Ok(answer) => {
                acknowledged += answer.results.len() as u64;
                durable = answer.durable_index;
            }
            Err(error) => {
                assert_eq!(error, ApplyError::Access(AccessError::Stopping));
                break;
            }
        }
    }
    assert_eq!(daemon.wait().await.code(), Some(13));

    let (_daemon, raft, info) = Daemon::attached(&data_dir, &[]).await;
    assert!(info.applied_index >= durable && durable > 0, "{info:?}, {durable}");
    check_state(&raft, info.applied_index).await;
}

#[tokio::test]
async fn failed_restore_keeps_old_state() {
    let (_source_dir, _source, raft) = Daemon::fresh(&[]).await;
    // Incompressible data, so that a table of the store exceeds the file size limit.
    let word = |n: u32, key| crc32c::crc32c(&[n, key].map(u32::to_le_bytes).concat());
    let noise =
        |key: u32| (0..1 << 17).map(|n| format!("{:08x}", word(n, key))).collect::<Vec<_>>();
    for key in 0..2 {
        let put = format!("PUT key-{key} {}", &noise(key).concat()[..1_000_000]);
        raft.apply(u64::from(key) + 1, &[&put]).await;
    }
    let (info, pieces) = raft.snapshot().await;

    let (data_dir, daemon, raft) = Daemon::fresh(&[]).await;
    raft.apply(1, &["PUT k old"]).await;
    assert!(daemon.terminate().await.success());
    let daemon = Daemon::start_with_small_files(&data_dir, &[]).await;
    let (raft, _) = Raft::attach(&daemon.unix(), 1).await;
    for _ in 0..2 {
        let error = raft.restore(&info, pieces.clone()).await.unwrap_err();
        let RestoreError::CannotStore { reason } = &error else { panic!("{error}") };
        assert!(reason.starts_with("storage failed while"), "{reason}");
        assert_eq!(raft.get("k").await.as_deref(), Some("old"));
    }
    raft.apply(2, &["INCR n"]).await;
    assert!(daemon.terminate().await.success());

    let (_daemon, raft, before) = Daemon::attached(&data_dir, &[]).await;
    assert_eq!(before.applied_index, 2);
    assert_eq!(raft.get("n").await.as_deref(), Some("1"));
    assert_eq!(raft.restore(&info, pieces).await.unwrap().applied_index, 2);
    assert_eq!((raft.get("k").await, raft.get("n").await), (None, None));
}
