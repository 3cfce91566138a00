//! Tests of snapshots that are read over a connection.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tarpc::context;
use tokio::time::timeout;

use super::*;
use crate::server::worker::{self, Ended, SyncPolicy};
use crate::test_support::{self, Control, TestMachine, batch};

const PATIENCE: Duration = Duration::from_secs(30);
const NEVER: SyncPolicy = SyncPolicy { interval: Duration::from_hours(1), entries: u64::MAX };

type TestConnection = Connection<TestMachine>;

fn start() -> (MachineHandle<TestMachine>, Ended, Control) {
    let control = Control::default();
    let host = test_support::attached(TestMachine::new(control.clone()));
    let (handle, ended) = worker::spawn(host, NEVER).unwrap();
    (handle, ended, control)
}

async fn attach(machine: &MachineHandle<TestMachine>) -> TestConnection {
    let connection = Connection::new(machine.clone());
    connection.clone().attach(context::current(), test_support::attach(1)).await.unwrap();
    connection
}

async fn apply(connection: &TestConnection, first_index: u64) -> Applied {
    let answer = connection.clone().apply(context::current(), batch(1, first_index, &["x"]));
    timeout(PATIENCE, answer).await.expect("apply is not blocked").unwrap()
}

async fn begin(connection: &TestConnection) -> u64 {
    let request = BeginSnapshot { boot: 1 };
    connection.clone().begin_snapshot(context::current(), request).await.unwrap().snapshot
}

async fn read(
    connection: TestConnection,
    snapshot: u64,
    offset: u64,
) -> Result<SnapshotChunk, SnapshotError> {
    let request = ReadSnapshot { boot: 1, snapshot, offset };
    connection.read_snapshot(context::current(), request).await
}

#[tokio::test]
async fn apply_continues_while_a_snapshot_is_read() {
    let (machine, _ended, control) = start();
    let (feed, other) = (attach(&machine).await, attach(&machine).await);
    let snapshot = begin(&other).await;
    control.gate.close();
    let reading = tokio::spawn(read(other, snapshot, 0));
    for index in 1..100 {
        assert_eq!(apply(&feed, index).await.first_index, index);
    }
    assert!(!reading.is_finished());
    control.gate.open();
    let piece = timeout(PATIENCE, reading).await.unwrap().unwrap().unwrap();
    assert!(piece.bytes.ends_with(&[0]), "the state when the snapshot began");
}

#[tokio::test]
async fn snapshot_piece_can_be_read_again_after_cancellation() {
    let (machine, _ended, control) = start();
    let connection = attach(&machine).await;
    let snapshot = begin(&connection).await;
    control.gate.close();
    let reading = tokio::spawn(read(connection.clone(), snapshot, 0));
    // Wait until the piece is being read on its own thread.
    while connection.session.read_lock.try_lock().is_ok() {
        task::yield_now().await;
    }
    reading.abort();
    assert!(reading.await.unwrap_err().is_cancelled());
    control.gate.open();
    let piece = timeout(PATIENCE, read(connection, snapshot, 0)).await.unwrap().unwrap();
    assert_eq!(piece.offset, 0);
}

#[tokio::test]
async fn failed_snapshot_read_stops_the_machine() {
    let (machine, ended, control) = start();
    let connection = attach(&machine).await;
    let snapshot = begin(&connection).await;
    control.fails.store(true, Ordering::SeqCst);
    let stopping = SnapshotError::Access(AccessError::Stopping);
    assert_eq!(read(connection, snapshot, 0).await, Err(stopping));
    let error = timeout(PATIENCE, ended).await.unwrap().unwrap().unwrap_err().to_string();
    assert!(error.starts_with("storage failed while reading a snapshot"), "{error}");
}
