//! Tests of pinned snapshots: how long they are kept, and that nothing waits for them.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread;

use protocol::machine::{
    BeginRestore, BeginSnapshot, FinishRestore, MAX_CHUNK_BYTES, ReadSnapshot, RestoreError,
    SnapshotChunk, SnapshotError, WriteRestore,
};

use super::tests::{read, read_all};
use super::*;
use crate::test_support::{self, BODY_BYTES, Control, TestMachine, attached, batch};

type TestHost = Host<TestMachine, ()>;

fn attach(host: &mut TestHost, boot: u64) -> Info {
    host.attach(&test_support::attach(boot)).unwrap().0.unwrap()
}

/// Returns a host to which boot 1 is attached.
fn start() -> (TestHost, Control) {
    let control = Control::default();
    (attached(TestMachine::new(control.clone())), control)
}

fn apply(host: &mut TestHost) -> Applied {
    let next_index = host.machine().applied().index + 1;
    let mut answers = host.apply(Instant::now(), &batch(1, next_index, &["x"]), ()).unwrap();
    answers.pop().unwrap().1.unwrap()
}

fn pin(host: &mut TestHost, now: Instant) -> Arc<PinnedSnapshot> {
    host.begin_snapshot(now, &BeginSnapshot { boot: 1 }).unwrap().unwrap().1
}

#[test]
fn pinned_state_is_released_when_unreadable() {
    type Event = fn(&mut TestHost, Arc<PinnedSnapshot>, Instant) -> Option<Arc<PinnedSnapshot>>;
    let cases: [(&str, Event); 6] = [
        ("dropped", |_, _, _| None),
        ("read completely", |_, held, _| {
            read_all(&held);
            Some(held)
        }),
        ("a newer boot attached", |host, held, _| {
            attach(host, 2);
            Some(held)
        }),
        ("store replaced by a restore", |host, held, _| {
            let (mut source, _) = start();
            apply(&mut source);
            apply(&mut source);
            let pieces = read_all(&pin(&mut source, Instant::now()));
            host.load(source.hosted.applied, &pieces).unwrap();
            Some(held)
        }),
        ("idle", |host, held, now| {
            host.expire(now + SNAPSHOT_IDLE);
            Some(held)
        }),
        ("replaced by a new snapshot", |host, held, now| {
            drop(pin(host, now));
            Some(held)
        }),
    ];
    for (name, event) in cases {
        let (mut host, control) = start();
        apply(&mut host);
        let now = Instant::now();
        let held = pin(&mut host, now);
        assert_eq!(control.pins(), 1);
        let held = event(&mut host, held, now);
        assert_eq!(control.pins(), 0, "{name}");
        drop(held);
    }
}

#[test]
fn reading_a_snapshot_postpones_its_expiry() {
    let (mut host, control) = start();
    let now = Instant::now();
    let held = pin(&mut host, now);
    let request = ReadSnapshot { boot: 1, snapshot: held.id(), offset: 0 };
    let half = now + SNAPSHOT_IDLE / 2;
    host.pinned_snapshot(half, &request).unwrap();
    host.expire(now + SNAPSHOT_IDLE);
    assert_eq!((control.pins(), host.next_expiry()), (1, Some(half + SNAPSHOT_IDLE)));
    host.expire(half + SNAPSHOT_IDLE);
    assert_eq!((control.pins(), host.next_expiry()), (0, None));
    let unknown = SnapshotError::Unknown { snapshot: held.id() };
    assert_eq!(read(&mut host, held.id(), 0), Err(unknown));
}

#[test]
fn snapshot_does_not_expire_while_a_reader_waits_for_it() {
    let (mut host, _control) = start();
    let now = Instant::now();
    let held = pin(&mut host, now);
    for minutes in 1..10 {
        let later = now + Duration::from_mins(minutes);
        host.expire(later);
        assert!(held.keep(later));
    }
    host.expire(host.next_expiry().unwrap());
    assert!(!held.keep(now));
}

#[test]
fn apply_and_release_do_not_wait_for_reads() {
    let (mut host, control) = start();
    apply(&mut host);
    let held = pin(&mut host, Instant::now());
    control.gate.close();
    let (reading, name) = (Arc::clone(&held), held.id());
    let reader = thread::spawn(move || reading.read(0).unwrap());
    assert_eq!(apply(&mut host).first_index, 2);
    let newer = pin(&mut host, Instant::now());
    attach(&mut host, 2);
    // The read fails, because the store may be gone. That must not count as a broken machine.
    control.fails.store(true, Ordering::SeqCst);
    control.gate.open();
    assert_eq!(reader.join().unwrap(), Err(SnapshotError::Unknown { snapshot: name }));
    assert_eq!(control.pins(), 0);
    drop((held, newer));
}

#[test]
fn second_attach_of_same_boot_keeps_transfers() {
    let (mut source, _) = start();
    apply(&mut source);
    let held = pin(&mut source, Instant::now());
    let (mut host, _) = start();
    let restore = host.upload(source.hosted.applied, &[]).unwrap().restore;
    let mut offset = 0;
    for piece in 0.. {
        attach(&mut source, 1);
        attach(&mut host, 1);
        apply(&mut source);
        let SnapshotChunk { bytes, checksum, last, .. } =
            read(&mut source, held.id(), offset).unwrap_or_else(|error| panic!("{piece}: {error}"));
        assert!(last || bytes.len() == MAX_CHUNK_BYTES);
        let write = WriteRestore { boot: 1, restore, offset, bytes, checksum };
        offset = host.write_restore(&write).unwrap().unwrap().offset;
        if last {
            break;
        }
    }
    assert!(offset > BODY_BYTES as u64);
    let finish = FinishRestore { boot: 1, restore, snapshot_bytes: offset };
    assert_eq!(host.finish_restore(&finish).unwrap().unwrap().applied_index, 1);
}

#[test]
fn answers_say_whether_a_snapshot_is_wanted() {
    let (mut host, _) = start();
    for wanted in [false, true, false] {
        host.hosted.wants_snapshot = wanted;
        assert_eq!(apply(&mut host).wants_snapshot, wanted);
        assert_eq!(attach(&mut host, 1).wants_snapshot, wanted);
    }
}

#[test]
fn begin_snapshot_syncs_the_state() {
    let (mut host, _) = start();
    assert_eq!(apply(&mut host).durable_index, 0);
    drop(pin(&mut host, Instant::now()));
    assert_eq!(apply(&mut host).durable_index, 1);
}

#[test]
fn restore_can_be_retried_after_a_full_disk() {
    let (mut host, _) = start();
    let begin = BeginRestore { boot: 1, applied_term: 1, applied_index: 1, level: None };
    host.hosted.failing = "beginning a restore";
    let reason = "storage failed while beginning a restore: no storage space".to_owned();
    let refused = host.begin_restore(&begin).unwrap();
    assert_eq!((refused, host.hosted.abandoned), (Err(RestoreError::CannotStore { reason }), 1));
    host.hosted.failing = "";
    assert!(host.begin_restore(&begin).unwrap().is_ok());
}

#[test]
fn failed_switch_does_not_delete_the_restored_state() {
    let (mut source, _) = start();
    let pieces = read_all(&pin(&mut source, Instant::now()));
    let (mut host, _) = start();
    let finish = host.upload(source.hosted.applied, &pieces).unwrap();
    host.hosted.failing = "finishing a restore";
    assert!(host.finish_restore(&finish).is_err());
    assert_eq!(host.hosted.abandoned, 0);
}
