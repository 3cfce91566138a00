//! Snapshots come back unchanged, for all sizes and chunkings.

use std::path::Path;
use std::sync::Arc;

use raft::consensus::{NodeId, NodeInfo};
use raft::snapshots::storage::{MAX_SESSION_TABLE_BYTES, PIECE_BYTES, SnapshotError, Store};
use raft::wal::RealDisk;

use super::model::{CLUSTER, content, empty, open, read, small, take, take_in};
use crate::support::simulated_disk::SimulatedDisk;

#[test]
fn snapshot_of_any_size_is_read_back() {
    let sizes = [0, 1, PIECE_BYTES - 1, PIECE_BYTES, PIECE_BYTES + 1, 3 * PIECE_BYTES];
    for session_table_bytes in sizes {
        for machine_bytes in sizes {
            for piece_bytes in [1000, PIECE_BYTES, usize::MAX] {
                let store = open(&SimulatedDisk::new());
                let content = content(5, session_table_bytes, machine_bytes);
                let stored = take_in(&store, &content, piece_bytes).unwrap();
                assert_eq!(store.newest(), Some(stored.clone()));
                assert_eq!(read(&store, &stored).unwrap(), content);
            }
        }
    }
}

#[test]
fn snapshot_survives_restart_in_small_chunks() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("raft/snapshots");
    let open = |path: &Path| Store::open(Arc::new(RealDisk), path, Some(CLUSTER), 2).unwrap().0;
    let content = content(5, 1000, 9 << 20);
    let stored = take(&open(&path), &content).unwrap();
    let store = open(&path);
    assert_eq!(store.newest(), Some(stored.clone()));
    assert_eq!(read(&store, &stored).unwrap(), content);
    let mut reader = store.read(&stored).unwrap();
    while let Some(piece) = reader.next_piece().unwrap() {
        assert!((1..=PIECE_BYTES).contains(&piece.len()));
    }
    assert_eq!(std::fs::read_dir(&path).unwrap().count(), 1, "there are no other files");
}

#[test]
fn removed_snapshot_stays_readable_while_open() {
    let (disk, store) = empty();
    let first = take(&store, &content(1, 10, 3 * PIECE_BYTES)).unwrap();
    let mut reader = store.read(&first).unwrap();
    let mut machine = reader.next_piece().unwrap().unwrap().to_vec();
    let later: Vec<_> = (2..=4).map(|index| take(&store, &small(index)).unwrap()).collect();
    assert_eq!(store.all(), later[1..]);
    assert_eq!(disk.files(".snapshot").len(), 2);
    while let Some(piece) = reader.next_piece().unwrap() {
        machine.extend_from_slice(&piece);
    }
    assert_eq!(machine, content(1, 10, 3 * PIECE_BYTES).machine);
    assert_eq!(reader.read_at(0, usize::MAX).unwrap().len() as u64, first.bytes);
    assert!(
        matches!(store.session_table(&first), Err(SnapshotError::Gone { id }) if id == first.id)
    );
}

#[test]
fn older_snapshot_does_not_replace_newer_ones() {
    let (disk, store) = empty();
    let kept: Vec<_> = (5..=6).map(|index| take(&store, &small(index)).unwrap()).collect();
    let older = take(&store, &small(3)).unwrap();
    assert_eq!(store.all(), kept);
    assert_eq!(disk.files("").len(), 2);
    assert!(matches!(store.session_table(&older), Err(SnapshotError::Gone { .. })));
}

#[test]
fn snapshot_with_same_index_replaces_first() {
    let (_, store) = empty();
    let first = take(&store, &small(1)).unwrap();
    let second = take(&store, &small(1)).unwrap();
    assert_ne!(first.id, second.id);
    assert_eq!(store.all(), [second]);
    assert!(matches!(store.read(&first), Err(SnapshotError::Gone { .. })));
}

#[test]
fn dropped_snapshot_leaves_no_file() {
    let (disk, store) = empty();
    let mut taking = store.take(&small(1).meta, CLUSTER, b"sessions").unwrap();
    taking.push(&[1; 1000]).unwrap();
    let busy = store.take(&small(2).meta, CLUSTER, b"");
    assert!(matches!(busy, Err(SnapshotError::Busy { .. })));
    assert_eq!(store.newest(), None, "an unfinished snapshot is not listed");
    drop(taking);
    assert!(disk.files("").is_empty());
    take(&store, &small(2)).unwrap();
}

#[test]
fn snapshot_too_large_to_receive_is_refused() {
    let disk = SimulatedDisk::new();
    let session_table = vec![0; usize::try_from(MAX_SESSION_TABLE_BYTES).unwrap() + 1];
    let refused = open(&disk).take(&small(1).meta, CLUSTER, &session_table);
    assert!(matches!(refused, Err(SnapshotError::TooLong { part: "the session table", .. })));
    let mut meta = small(1).meta;
    let info = NodeInfo { name: "n".repeat(1 << 20), ..NodeInfo::default() };
    meta.membership.nodes.insert(NodeId(7), info);
    let refused = open(&disk).take(&meta, CLUSTER, b"");
    assert!(matches!(refused, Err(SnapshotError::TooLong { part: "the head", .. })));
    assert!(disk.files("").is_empty());
}

#[test]
fn raw_read_returns_snapshot_file_unchanged() {
    let (disk, store) = empty();
    let stored = take(&store, &small(1)).unwrap();
    let reader = store.read(&stored).unwrap();
    let (_, file) = disk.files(".snapshot").pop().unwrap();
    for offset in 0..=file.len() {
        let end = file.len().min(offset + 7);
        assert_eq!(reader.read_at(offset as u64, 7).unwrap(), file[offset..end]);
    }
    assert_eq!(reader.read_at(u64::MAX, 7).unwrap(), b""[..]);
}
