//! Each disk error stops the log. No acknowledged entry is lost, and no write is retried.

use raft::consensus::{Entry, HardState, Index, LogId, NodeId, Payload, Persist, Term};
use raft::wal::{OpenError, ReadError, WriteError};

use super::model::{At, History, assert_stopped, batch, empty, entry, open, open_to, run};
use crate::support::simulated_disk::{Fault, SimulatedDisk};

#[test]
fn slow_io_error_stops_log_without_losing_entries() {
    for (seed, fault) in [(0, Fault::Error), (1, Fault::Error), (2, Fault::NoSpace)] {
        let steps = History::new(seed).steps(30);
        let all = {
            let disk = SimulatedDisk::new();
            run(&disk, &steps).unwrap();
            disk.operations()
        };
        for at in 0..all {
            let _at = At { seed, operation: at };
            let disk = SimulatedDisk::new();
            disk.fail_at(at, fault);
            let error = run(&disk, &steps).expect_err("the error is reported").to_string();
            assert!(fault != Fault::NoSpace || error.contains("free some space"), "{error}");
            let acknowledged = disk.marked();
            drop(open_to(&disk.power_cut(|| false), &steps, acknowledged, 50));
            drop(open_to(&disk.power_cut(|| true), &steps, acknowledged, 50));
            // The process restarts, but the page cache stays. It can contain data that a failed
            // sync did not write.
            let restarted = disk.copy();
            let (_, model) = open_to(&restarted, &steps, acknowledged, 51);
            model.reopen(&restarted.power_cut(|| false), 52);
        }
    }
}

#[test]
fn full_disk_stops_log_until_space_is_freed() {
    let disk = SimulatedDisk::new();
    disk.set_capacity(Some(5 * 4096));
    let (mut wal, _) = open(&disk, 0).unwrap();
    let mut acknowledged = Vec::new();
    let error = loop {
        let batch = batch(acknowledged.len() as u64 + 1, 600);
        match wal.append(std::slice::from_ref(&batch)) {
            Ok(_) => acknowledged.extend(batch.append),
            Err(error) => break error,
        }
    };
    assert!(acknowledged.len() > 10);
    assert_matches!(error, WriteError::NoSpace(_));
    assert_contains!(error, "free some space");
    drop(wal);
    disk.set_capacity(Some(disk.files("").iter().map(|(_, bytes)| bytes.len()).sum()));
    assert_matches!(open(&disk, 1).err().expect("no space for a segment"), OpenError::NoSpace(_));
    disk.set_capacity(None);
    let (mut wal, restored) = open(&disk, 2).unwrap();
    let last = restored.last.index;
    assert_eq!(wal.read(Index(1), last, usize::MAX).unwrap(), acknowledged);
}

#[test]
fn invalid_record_sequence_is_refused_before_writing() {
    let entry =
        |term, index| Entry { id: LogId::new(Term(term), Index(index)), payload: Payload::Noop };
    let vote = |term, vote| Some(HardState { term: Term(term), vote: Some(NodeId(vote)) });
    let good = Persist {
        append: vec![entry(2, 1), entry(2, 2), entry(2, 3)],
        commit_index: Index(2),
        hard_state: vote(2, 1),
        ..Persist::default()
    };
    let bad = [
        ("gap", Persist { append: vec![entry(2, 5)], ..Persist::default() }),
        ("existing index", Persist { append: vec![entry(2, 3)], ..Persist::default() }),
        ("older term", Persist { append: vec![entry(1, 4)], ..Persist::default() }),
        (
            "truncation of a committed entry",
            Persist { truncate_from: Some(Index(2)), ..Persist::default() },
        ),
        ("truncation from 0", Persist { truncate_from: Some(Index(0)), ..Persist::default() }),
        ("second vote in a term", Persist { hard_state: vote(2, 2), ..Persist::default() }),
        ("older hard state", Persist { hard_state: vote(1, 1), ..Persist::default() }),
    ];
    for (name, batch) in bad {
        let (disk, mut wal) = empty();
        wal.append(std::slice::from_ref(&good)).unwrap();
        let before = disk.files(".wal");
        assert!(matches!(wal.append(&[batch]), Err(WriteError::InvalidRecord(_))), "{name}");
        assert_eq!(disk.files(".wal"), before, "{name}");
        assert_stopped(&mut wal, &disk);
        drop(wal);
        let (_, restored) = open(&disk, 1).unwrap();
        assert_eq!(restored.last, LogId::new(Term(2), Index(3)), "{name}");
    }
}

#[test]
fn log_continues_after_read_error() {
    let (disk, mut wal) = empty();
    wal.append(&[batch(1, 9)]).unwrap();
    disk.fail_reads(true);
    let error = wal.read(Index(1), Index(1), 1).unwrap_err();
    assert_matches!(error, ReadError::Disk(_));
    assert_contains!(error, "/wal/00000001.wal");
    wal.append(&[batch(2, 9)]).unwrap();
    let restarted = disk.copy();
    restarted.fail_reads(true);
    let before = restarted.files("");
    assert!(matches!(open(&restarted, 1), Err(OpenError::Disk(_))));
    assert_eq!(restarted.files(""), before, "the files are unchanged");
    disk.fail_reads(false);
    assert_eq!(wal.read(Index(1), Index(2), 1000).unwrap(), [entry(1, 9), entry(2, 9)]);
}
