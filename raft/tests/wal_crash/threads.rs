//! The writer thread and the thread that prepares segments, on simulated and real disks.

use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use bytes::Bytes;
use raft::consensus::{BatchNo, Entry, Index, LogId, Payload, Persist, Term};
use raft::wal::{Options, RealDisk, Wal, WalEvent, WriteError, Writer};

use super::model::{
    self, DIR, History, LogContent, Step, carry_out, empty, open, options, snapshot_at,
};
use crate::support::simulated_disk::{Fault, SimulatedDisk};

const DEADLINE: Duration = Duration::from_secs(30);

const COMMAND_BYTES: usize = 200;

fn batch(number: u64) -> Persist {
    model::batch(number, COMMAND_BYTES)
}

/// Starts the writer of an empty log, and submits this many batches.
fn writing(batches: u64) -> (Arc<SimulatedDisk>, Writer, Receiver<WalEvent>) {
    let (disk, wal) = empty();
    let (sender, events) = channel();
    let writer = Writer::spawn(wal, Box::new(move |event| drop(sender.send(event)))).unwrap();
    (1..=batches).for_each(|number| writer.submit(batch(number)));
    (disk, writer, events)
}

fn next(events: &Receiver<WalEvent>) -> WalEvent {
    events.recv_timeout(DEADLINE).expect("an event")
}

#[test]
fn reported_batches_are_durable() {
    let (disk, writer, events) = writing(200);
    let mut durable = 0;
    while durable < 200 {
        let WalEvent::Synced { batch, last, .. } = next(&events) else { panic!("not synced") };
        assert!(batch.0 > durable);
        assert_eq!(last, LogId::new(Term(1), Index(batch.0)));
        durable = batch.0;
        let (_, restored) = open(&disk.power_cut(|| false), durable).unwrap();
        assert!(restored.last >= last, "reported before it was durable");
    }
    writer.close();
    assert!(events.recv().is_err(), "nothing follows a close");
}

#[test]
fn close_writes_submitted_batches() {
    let (disk, writer, events) = writing(50);
    writer.fetch(9, Index(2), Index(50), usize::MAX);
    writer.close();
    let events: Vec<WalEvent> = events.into_iter().collect();
    let Some(WalEvent::Fetched { token: 9, entries }) = events.last() else { panic!("{events:?}") };
    assert_eq!(
        *entries.as_ref().unwrap(),
        (2..=50).map(|index| model::entry(index, COMMAND_BYTES)).collect::<Vec<_>>()
    );
    assert_eq!(open(&disk.power_cut(|| false), 1).unwrap().1.last.index, Index(50));
}

#[test]
fn compaction_runs_in_order_with_batches() {
    let (disk, writer, events) = writing(20);
    let meta = snapshot_at(LogId::new(Term(1), Index(15)));
    writer.compact(meta.clone());
    writer.submit(batch(21));
    writer.fetch(1, Index(15), Index(21), usize::MAX);
    writer.close();
    let Some(WalEvent::Fetched { entries: Err(error), .. }) = events.into_iter().last() else {
        panic!("index 15 is in the snapshot")
    };
    assert_contains!(error, "index 16");
    let (_, restored) = open(&disk, 1).unwrap();
    assert_eq!((restored.base, restored.last.index), (Some(meta), Index(21)));
}

#[test]
fn compaction_limit_is_answered_in_order() {
    let (_, writer, events) = writing(20);
    let record_bytes = 21 + COMMAND_BYTES as u64;
    writer.compaction_index(Index(20), 3 * record_bytes);
    writer.compaction_index(Index(10), 3 * record_bytes + 1);
    writer.close();
    let answers: Vec<Index> = events
        .into_iter()
        .filter_map(
            |event| if let WalEvent::CompactionIndex(index) = event { Some(index) } else { None },
        )
        .collect();
    assert_eq!(answers, [Index(17), Index(6)]);
}

#[test]
fn sync_reports_size_of_entries_in_log() {
    let (_, writer, events) = writing(20);
    writer.weigh(Index(0));
    writer.close();
    let (mut synced, mut weighed) = (0, 0);
    for event in events {
        match event {
            WalEvent::Synced { cost, .. } => synced += cost.entry_bytes,
            WalEvent::Weighed(bytes) => weighed = bytes,
            WalEvent::Fetched { .. } | WalEvent::CompactionIndex(_) | WalEvent::Failed(_) => {}
        }
    }
    assert!(weighed > 0);
    assert_eq!(synced, weighed);
}

#[test]
fn writer_reports_error_once_and_stops() {
    let (disk, writer, events) = writing(0);
    disk.fail_at(disk.operations() + 1, Fault::Error);
    writer.submit(batch(1));
    assert_matches!(next(&events), WalEvent::Failed(WriteError::Disk(_)));
    let operations = disk.operations();
    let command = Bytes::from(vec![7; 200]);
    let payload = Payload::Command(command.clone());
    let id = LogId::new(Term(1), Index(2));
    writer.submit(Persist { append: vec![Entry { id, payload }], ..Persist::default() });
    assert!(command.is_unique(), "the stopped writer frees the command");
    writer.fetch(1, Index(1), Index(1), 1);
    writer.close();
    assert!(events.recv().is_err());
    assert_eq!(disk.operations(), operations);
}

#[test]
fn writer_panic_is_reported() {
    let disk = SimulatedDisk::new();
    let (sender, events) = channel();
    let mut first = true;
    let on_event = move |event| {
        assert!(!std::mem::take(&mut first), "the first event panics, for this test");
        drop(sender.send(event));
    };
    let writer = Writer::spawn(open(&disk, 0).unwrap().0, Box::new(on_event)).unwrap();
    writer.submit(batch(1));
    assert!(matches!(next(&events), WalEvent::Failed(WriteError::Panicked)));
    assert!(std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| writer.close())).is_err());
}

/// The thread is busy with an event instead of a sync, so the test needs no slow disk.
#[test]
fn submissions_during_sync_form_one_batch() {
    let disk = SimulatedDisk::new();
    let (sender, events) = channel();
    let (resume, resumed) = channel();
    let on_event = move |event| {
        drop(sender.send(event));
        resumed.recv_timeout(DEADLINE).unwrap();
    };
    let writer = Writer::spawn(open(&disk, 0).unwrap().0, Box::new(on_event)).unwrap();
    writer.submit(batch(1));
    assert!(matches!(next(&events), WalEvent::Synced { batch: BatchNo(1), .. }));
    let before = disk.operations();
    (2..=11).for_each(|number| writer.submit(batch(number)));
    (0..2).for_each(|_| resume.send(()).unwrap());
    assert!(matches!(next(&events), WalEvent::Synced { batch: BatchNo(11), .. }));
    writer.close();
    assert_eq!(disk.operations() - before, 2, "one write and one sync");
}

/// Uses a real file system, a background thread that prepares segments, and recycled segments.
#[test]
fn log_on_real_disk_matches_model() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path().join("new").join("wal");
    let options = Options { segment_bytes: 8192, tail_cache_bytes: 3000, ..Options::default() };
    let open = || Wal::open(Arc::new(RealDisk), &dir, options.clone()).unwrap();
    let (mut wal, restored) = open();
    assert_eq!(restored.last, LogId::default());
    for (step, model) in History::new(5).steps(400) {
        if matches!(step, Step::Reopen) {
            drop(wal);
            let (again, restored) = open();
            wal = again;
            model.check(&mut wal, &restored);
        }
        carry_out(&mut wal, &step).unwrap();
        model.check_entries(&mut wal);
    }
    let names: Vec<_> = std::fs::read_dir(&dir).unwrap().collect();
    assert!(names.len() <= wal.segments() + 5, "compacted segments are reused or removed");
}

#[test]
fn log_directory_has_one_owner_at_a_time() {
    let dir = tempfile::tempdir().unwrap();
    let first = Wal::open(Arc::new(RealDisk), dir.path(), Options::default()).unwrap();
    let error = Wal::open(Arc::new(RealDisk), dir.path(), Options::default()).err().unwrap();
    assert_contains!(error, "in use");
    drop(first);
    Wal::open(Arc::new(RealDisk), dir.path(), Options::default()).unwrap();
}

fn syncs(disk: &SimulatedDisk) -> usize {
    disk.trace().iter().filter(|operation| operation.starts_with("sync /")).count()
}

#[test]
fn appends_larger_than_a_segment_are_kept() {
    let (disk, mut wal) = empty();
    let mut model = LogContent::default();
    for (number, bytes) in [(0, 10), (1, 20_000), (2, 10), (3, 3 << 20)] {
        let next = model.last().index.0 + 1;
        let count = if bytes > 1 << 20 { 7 } else { 2 };
        let command = |index: u64| vec![u8::try_from(index).unwrap(); bytes];
        let entry = |index| Entry {
            id: LogId::new(Term(1), Index(index)),
            payload: Payload::Command(command(index).into()),
        };
        let append = (next..next + count).map(entry).collect();
        let step =
            Step::Append(vec![Persist { batch: BatchNo(number), append, ..Persist::default() }]);
        let before = syncs(&disk);
        model.write(&mut wal, &step);
        model.check_entries(&mut wal);
        // The start of a segment is synced too.
        let frames = if count == 7 { 4 } else { 1 };
        assert!((frames..=2 * frames).contains(&(syncs(&disk) - before)), "of {bytes} bytes");
    }
    drop(wal);
    let (mut wal, _) = open(&disk.power_cut(|| false), 1).unwrap();
    model.check_entries(&mut wal);
}

/// Waits until the disk has run an operation with this prefix.
fn await_operation(disk: &SimulatedDisk, name: &str) {
    let start = Instant::now();
    while !disk.trace().iter().any(|operation| operation.starts_with(name)) {
        assert!(start.elapsed() < DEADLINE, "no {name}: {:#?}", disk.trace());
        std::thread::yield_now();
    }
}

#[test]
fn segment_preparation_error_is_reported_when_needed() {
    for space_comes_back in [false, true] {
        let disk = SimulatedDisk::new();
        disk.set_capacity(Some(8192 + 4096));
        let options = Options { segment_bytes: 8192, background: true, ..options() };
        let (mut wal, _) =
            Wal::open(Arc::<SimulatedDisk>::clone(&disk), Path::new(DIR), options).unwrap();
        await_operation(&disk, "remove /wal/next-2.tmp");
        wal.append(&[batch(1)]).unwrap();
        if space_comes_back {
            disk.set_capacity(None);
        }
        let failure = (2..40).find_map(|number| wal.append(&[batch(number)]).err());
        match failure {
            None => assert!(space_comes_back),
            Some(WriteError::NoSpace(_)) => assert!(!space_comes_back),
            Some(other) => panic!("{other}"),
        }
        let (_, restored) = open(&disk.power_cut(|| false), 1).unwrap();
        let expected = if space_comes_back { 39 } else { 12 };
        assert!(restored.last.index >= Index(expected), "{}", restored.last);
    }
}

#[test]
fn compacted_segment_file_is_reused() {
    let (disk, mut wal) = empty();
    let mut number = 0;
    let mut fill = |wal: &mut Wal, segments: usize| {
        while wal.segments() < segments {
            number += 1;
            wal.append(&[batch(number)]).unwrap();
        }
        number
    };
    let last = fill(&mut wal, 4);
    wal.compact(&snapshot_at(LogId::new(Term(1), Index(last)))).unwrap();
    assert_eq!((wal.segments(), disk.files(".tmp").len()), (1, 2), "two files are kept for reuse");
    let creates = |disk: &SimulatedDisk| {
        disk.trace().iter().filter(|name| name.starts_with("create")).count()
    };
    let before = creates(&disk);
    fill(&mut wal, 3);
    assert_eq!((creates(&disk), disk.files(".tmp").len()), (before, 0));
    fill(&mut wal, 4);
    assert_eq!(creates(&disk), before + 1);
}
