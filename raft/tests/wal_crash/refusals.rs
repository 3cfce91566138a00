//! `open` refuses other versions, other logs and invalid options. It keeps unknown files.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use raft::consensus::{BatchNo, Index, LogId, Persist, Term};
use raft::wal::{Disk, OpenError, Options, ReadError, Wal};

use super::model::{DIR, batch, entry, open, open_or_damage, options, snapshot_at};
use crate::support::simulated_disk::SimulatedDisk;
use crate::support::unsynced::SECTOR_BYTES;

const COMMAND_BYTES: usize = 500;

fn log_of(entries: u64, seed: u64) -> Arc<SimulatedDisk> {
    let disk = SimulatedDisk::new();
    let (mut wal, _) = open(&disk, seed).unwrap();
    for index in 1..=entries {
        wal.append(&[batch(index, COMMAND_BYTES)]).unwrap();
    }
    disk
}

/// Recomputes the checksum: CRC32C of the offset, then of the block without the checksum.
fn reseal(block: &mut [u8], offset: u64) {
    let place = crc32c::crc32c(&offset.to_le_bytes());
    let sum = crc32c::crc32c_append(place, &block[4..SECTOR_BYTES]);
    block[..4].copy_from_slice(&sum.to_le_bytes());
}

#[test]
fn unknown_log_version_is_refused_and_untouched() {
    let disk = log_of(3, 0);
    let (path, mut bytes) = disk.files(".wal").pop().unwrap();
    // Block header 24, record kind 1, length 4, magic 8.
    let version = 24 + 5 + 8;
    assert_eq!(&bytes[version - 8..version], b"OUTRIGGR");
    assert_eq!(bytes[version..version + 4], 1_u32.to_le_bytes());
    bytes[version] = 2;
    reseal(&mut bytes, 0);
    disk.overwrite(&path, bytes);
    let (before, operations) = (disk.files(""), disk.operations());
    let error = open(&disk, 1).err().expect("version 2 is refused");
    assert_matches!(error, OpenError::UnknownVersion { found: 2, supported: 1, .. });
    assert_contains!(error, path.to_str().unwrap());
    assert_eq!((disk.files(""), disk.operations()), (before, operations));
}

#[test]
fn segment_of_another_log_is_refused() {
    let (ours, theirs) = (log_of(30, 0), log_of(30, 999));
    let (path, bytes) = theirs.files(".wal").remove(1);
    ours.overwrite(&path, bytes);
    let error = open(&ours, 1).err().expect("a foreign segment");
    assert_matches!(error, OpenError::Foreign { file, .. } if *file == path);
}

#[test]
fn renamed_segment_is_refused() {
    let disk = log_of(30, 0);
    let files = disk.files(".wal");
    disk.overwrite(&files[1].0, files[2].1.clone());
    assert_eq!(open_or_damage(&disk, 1).err().expect("a misplaced segment").file, files[1].0);
}

#[test]
fn segment_contradicting_its_predecessor_is_refused() {
    let disk = log_of(30, 0);
    let (path, mut bytes) = disk.files(".wal").remove(1);
    // The state follows version, segment number, log id and length. It has no base, a term and no
    // vote.
    let term = 24 + 5 + 32 + 1;
    assert_eq!(bytes[term - 1..term + 2], [0, 0, 0]);
    bytes[term] = 5;
    reseal(&mut bytes, 0);
    disk.overwrite(&path, bytes);
    assert_eq!(open_or_damage(&disk, 1).err().expect("term 5 comes from nowhere").file, path);
}

#[test]
fn open_keeps_foreign_files_and_removes_unfinished() {
    let disk = log_of(3, 0);
    let kept =
        ["notes.txt", "1.wal", "0000000g.wal", "00000001.wal.bak", "next-1.tmp.bak", "lost+found"];
    for name in kept {
        disk.overwrite(&Path::new(DIR).join(name), b"not ours".to_vec());
    }
    let unfinished = Path::new(DIR).join("next-7.tmp");
    disk.overwrite(&unfinished, vec![0; 100]);
    let (_, restored) = open(&disk, 1).unwrap();
    assert_eq!(restored.last.index, Index(3));
    let names: Vec<PathBuf> = disk.files("").into_iter().map(|(path, _)| path).collect();
    assert!(kept.iter().all(|name| names.contains(&Path::new(DIR).join(name))), "{names:?}");
    assert!(!names.contains(&unfinished));
}

#[test]
fn invalid_segment_file_is_refused() {
    for bytes in [Vec::new(), vec![0; 4096], b"hello".repeat(1000)] {
        let disk = SimulatedDisk::new();
        let path = Path::new(DIR).join("00000001.wal");
        disk.overwrite(&path, bytes.clone());
        assert_eq!(open_or_damage(&disk, 1).err().expect("no segment").file, path);
        assert_eq!(disk.files(".wal"), [(path, bytes)]);
    }
}

#[test]
fn invalid_log_options_are_refused_by_name() {
    for segment_bytes in [0, 512, 4095, 4097, (1 << 30) + 512] {
        let disk: Arc<dyn Disk> = SimulatedDisk::new();
        let error =
            Wal::open(disk, Path::new(DIR), Options { segment_bytes, ..options() }).err().unwrap();
        assert_contains!(error, "segment_bytes");
    }
}

#[test]
fn read_outside_log_reports_its_range() {
    let disk = log_of(5, 0);
    let (mut wal, _) = open(&disk, 1).unwrap();
    wal.compact(&snapshot_at(LogId::new(Term(1), Index(2)))).unwrap();
    for (from, to) in [(0, 4), (1, 4), (2, 2)] {
        let error = wal.read(Index(from), Index(to), 1).unwrap_err();
        assert!(matches!(error, ReadError::Compacted { first: Index(3) }), "{from} {to}: {error}");
    }
    for (from, to) in [(3, 6), (6, 6), (7, 9), (5, 4)] {
        let error = wal.read(Index(from), Index(to), 1).unwrap_err();
        assert!(matches!(error, ReadError::Beyond { last: Index(5) }), "{from} {to}: {error}");
    }
    let entry = |index| entry(index, COMMAND_BYTES);
    assert_eq!(wal.read(Index(3), Index(5), 1).unwrap(), [entry(3)], "at least one entry");
    assert_eq!(wal.read(Index(3), Index(5), 2 * 596).unwrap(), [entry(3), entry(4)]);
    assert_eq!(wal.read(Index(3), Index(5), 3 * 596 - 1).unwrap(), [entry(3), entry(4)]);
}

#[test]
fn restarts_leave_no_files_behind() {
    let disk = log_of(20, 0);
    drop(open(&disk, 1).unwrap());
    let count = disk.files("").len();
    for seed in 2..30 {
        let (_, restored) = open(&disk, seed).unwrap();
        assert_eq!(restored.last.index, Index(20));
        assert_eq!(disk.files("").len(), count);
    }
}

#[test]
fn next_open_removes_leftover_segments() {
    let disk = log_of(60, 0);
    let (mut wal, _) = open(&disk, 1).unwrap();
    let dropped = disk.files(".wal");
    let meta = snapshot_at(LogId::new(Term(1), Index(50)));
    wal.compact(&meta).unwrap();
    drop(wal);
    let kept = disk.files(".wal");
    assert!(kept.len() + 3 < dropped.len());
    for (path, bytes) in &dropped[1..3] {
        disk.overwrite(path, bytes.clone());
    }
    let (_, restored) = open(&disk, 2).unwrap();
    assert_eq!((restored.base, restored.last.index), (Some(meta), Index(60)));
    for (path, _) in disk.files(".wal") {
        assert!(dropped[1..3].iter().all(|(old, _)| *old != path), "{}", path.display());
    }
}

#[test]
fn append_without_changes_writes_nothing() {
    let disk = log_of(2, 0);
    let (mut wal, _) = open(&disk, 1).unwrap();
    let empty = |number, commit| Persist {
        batch: BatchNo(number),
        commit_index: Index(commit),
        ..Persist::default()
    };
    wal.append(&[empty(1, 2)]).unwrap();
    let operations = disk.operations();
    let durable = wal.append(&[empty(2, 2), empty(3, 1)]).unwrap();
    assert_eq!((durable.batch.0, durable.last.index), (3, Index(2)));
    assert_eq!(disk.operations(), operations);
}
