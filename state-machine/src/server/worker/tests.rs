//! Tests of the thread and its queue.

use std::time::Duration;

use tokio::time::timeout;

use super::*;
use crate::test_support::{TestMachine, attached, batch};

const PATIENCE: Duration = Duration::from_secs(30);
const SOON: SyncPolicy = SyncPolicy { interval: Duration::from_millis(1), entries: u64::MAX };
const NEVER: SyncPolicy = SyncPolicy { interval: Duration::from_hours(1), entries: u64::MAX };

/// Starts the thread of a state machine to which boot 1 is attached.
fn start(machine: TestMachine, policy: SyncPolicy) -> (MachineHandle<TestMachine>, Ended) {
    spawn(attached(machine), policy).unwrap()
}

/// Sends a batch of one command.
fn apply(
    handle: &MachineHandle<TestMachine>,
    index: u64,
) -> oneshot::Receiver<Result<Applied, ApplyError>> {
    let (ticket, answer) = oneshot::channel();
    let work = move |host: &mut LiveHost<_>| {
        deliver(host.apply(Instant::now(), &batch(1, index, &["x"]), ticket)?);
        Ok(())
    };
    handle.send(0, work).unwrap();
    answer
}

/// Blocks the thread until the sender is dropped.
fn block(handle: &MachineHandle<TestMachine>) -> mpsc::Sender<()> {
    let (gate, opened) = mpsc::channel::<()>();
    let work = move |_: &mut LiveHost<_>| {
        let _ = opened.recv();
        Ok(())
    };
    handle.send(0, work).unwrap();
    gate
}

async fn end(ended: Ended) -> Result<(), MachineError> {
    timeout(PATIENCE, ended).await.unwrap().expect("the thread ended by itself")
}

#[tokio::test]
async fn failed_write_is_not_acknowledged() {
    let (handle, ended) = start(TestMachine { failing: "applying", ..Default::default() }, NEVER);
    let answer = apply(&handle, 1);
    let error = end(ended).await.unwrap_err().to_string();
    assert!(error.starts_with("storage failed while applying"), "{error}");
    assert!(answer.await.is_err(), "the batch was answered");
    assert_eq!(handle.send(0, |_| Ok(())), Err(AccessError::Stopping));
}

#[tokio::test]
async fn failed_sync_is_never_reported_as_durable() {
    let machine = TestMachine { failing: "syncing", ..Default::default() };
    let (handle, ended) = start(machine, SOON);
    let answer = apply(&handle, 1).await.unwrap().unwrap();
    assert_eq!(answer.durable_index, 0);
    let error = end(ended).await.unwrap_err().to_string();
    assert!(error.starts_with("storage failed while syncing"), "{error}");
}

#[tokio::test]
async fn stop_finishes_queued_calls_and_syncs() {
    let machine = TestMachine { failing: "syncing", ..Default::default() };
    let (handle, ended) = start(machine, NEVER);
    let gate = block(&handle);
    let answers: Vec<_> = (1..=20).map(|index| apply(&handle, index)).collect();
    handle.stop();
    assert_eq!(handle.send(0, |_| Ok(())), Err(AccessError::Stopping));
    drop(gate);
    for answer in answers {
        assert!(answer.await.unwrap().is_ok());
    }
    assert!(end(ended).await.is_err(), "the last sync must fail");
}

#[tokio::test]
async fn full_queue_returns_busy_and_recovers() {
    let (handle, _ended) = start(TestMachine::default(), NEVER);
    let gate = block(&handle);
    assert_eq!(handle.send(MAX_QUEUED_BYTES + 1, |_| Ok(())), Err(AccessError::Busy));
    let refused = (0..=MAX_QUEUED_CALLS + 1).find_map(|_| handle.send(1, |_| Ok(())).err());
    assert_eq!(refused, Some(AccessError::Busy));
    drop(gate);
    let bytes_are_given_back = async {
        while handle.ask(MAX_QUEUED_BYTES, |_| Ok(())).await.is_err() {
            tokio::task::yield_now().await;
        }
    };
    timeout(PATIENCE, bytes_are_given_back).await.unwrap();
}

#[tokio::test]
async fn batch_without_predecessor_is_refused_in_time() {
    let (handle, _ended) = start(TestMachine::default(), NEVER);
    let answer = timeout(PATIENCE, apply(&handle, 2)).await.unwrap().unwrap();
    assert_eq!(answer, Err(ApplyError::Gap { expected: 1, got: 2 }));
}

#[tokio::test]
async fn panic_of_the_machine_thread_is_reported() {
    let (handle, ended) = start(TestMachine::default(), NEVER);
    handle.send(0, |_| panic!("requested by this test")).unwrap();
    assert!(timeout(PATIENCE, ended).await.unwrap().is_err());
}

fn quick(failing: &'static str) -> TestMachine {
    TestMachine { is_quick: true, failing, ..Default::default() }
}

/// Returns whether the work was done on this thread.
async fn runs_here(handle: &MachineHandle<TestMachine>, bytes: usize) -> bool {
    let (reply, thread) = oneshot::channel();
    let work = move |_: &mut LiveHost<_>| {
        let _ = reply.send(thread::current().id());
        Ok(())
    };
    handle.run_or_send(bytes, work).unwrap();
    thread.await.unwrap() == thread::current().id()
}

#[tokio::test]
async fn only_small_work_of_a_quick_machine_runs_on_the_thread_of_the_caller() {
    assert!(runs_here(&start(quick(""), NEVER).0, MAX_QUICK_BYTES).await);
    assert!(!runs_here(&start(quick(""), NEVER).0, MAX_QUICK_BYTES + 1).await);
    assert!(!runs_here(&start(TestMachine::default(), NEVER).0, 0).await);
    let (handle, _ended) = start(quick(""), NEVER);
    let gate = block(&handle);
    let (is_here, ()) = tokio::join!(runs_here(&handle, 0), async { drop(gate) });
    assert!(!is_here, "it has overtaken the queue");
}

#[tokio::test]
async fn work_runs_on_the_thread_of_the_caller_only_if_its_condition_holds() {
    for holds in [true, false] {
        let (handle, _ended) = start(quick(""), NEVER);
        let (reply, thread) = oneshot::channel();
        let work = move |_: &mut LiveHost<_>| {
            let _ = reply.send(thread::current().id());
            Ok(())
        };
        handle.run_if(|_| holds, 0, work).unwrap();
        assert_eq!(thread.await.unwrap() == thread::current().id(), holds);
    }
}

#[tokio::test]
async fn quick_work_is_synced_and_its_errors_end_the_thread() {
    for failing in ["applying", "syncing"] {
        let (handle, ended) = start(quick(failing), SOON);
        let work = |host: &mut LiveHost<_>| {
            host.apply(Instant::now(), &batch(1, 1, &["x"]), oneshot::channel().0).map(drop)
        };
        handle.run_or_send(0, work).unwrap();
        let error = end(ended).await.unwrap_err().to_string();
        assert!(error.starts_with(&format!("storage failed while {failing}")), "{error}");
    }
}

#[tokio::test]
async fn nothing_runs_after_a_panic_in_quick_work() {
    let (handle, ended) = start(quick(""), NEVER);
    handle.run_or_send(0, |_| panic!("requested by this test")).unwrap();
    let (reply, has_run) = oneshot::channel();
    let _ = handle.run_or_send(0, move |_| {
        let _ = reply.send(());
        Ok(())
    });
    assert!(timeout(PATIENCE, ended).await.unwrap().is_err());
    assert!(has_run.await.is_err());
    assert!(handle.panic().unwrap().text.contains("requested by this test"));
}
