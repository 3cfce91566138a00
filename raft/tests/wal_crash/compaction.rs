//! Compaction removes a segment when the log's base includes all its entries, and not earlier.

use std::sync::Arc;

use raft::consensus::{Index, LogId, SnapshotMeta, Term};

use super::model::{batch, empty, entry, open, snapshot_at};
use crate::support::simulated_disk::SimulatedDisk;

const ENTRIES: u64 = 60;
const COMMAND_BYTES: usize = 500;

fn base(index: u64) -> SnapshotMeta {
    snapshot_at(LogId::new(Term(1), Index(index)))
}

/// Total size of the segments.
fn disk_bytes(disk: &Arc<SimulatedDisk>) -> usize {
    disk.files(".wal").iter().map(|(_, bytes)| bytes.len()).sum()
}

#[test]
fn compaction_removes_only_segments_below_base() {
    let (disk, mut wal) = empty();
    for index in 1..=ENTRIES {
        wal.append(&[batch(index, COMMAND_BYTES)]).unwrap();
    }
    let (segments, per_entry) = (wal.segments(), disk_bytes(&disk) / 60);
    assert!(segments >= 10, "{segments}");
    for index in 1..ENTRIES {
        wal.compact(&base(index)).unwrap();
        let rest = wal.read(Index(index + 1), Index(ENTRIES), usize::MAX).unwrap();
        let expected = (index + 1..=ENTRIES).map(|index| entry(index, COMMAND_BYTES));
        assert_eq!(rest, expected.collect::<Vec<_>>());
        let (_, restored) = open(&disk.power_cut(|| false), index).unwrap();
        assert_eq!((restored.base, restored.last.index), (Some(base(index)), Index(ENTRIES)));
        // The records of the compactions add to the newest segments.
        let kept = usize::try_from(ENTRIES - index).unwrap() * per_entry;
        let written = usize::try_from(index).unwrap() * 512;
        assert!(disk_bytes(&disk) <= kept + written + 3 * 4096, "after {index}");
    }
}

/// Segments are reused, so the disk usage stays constant.
#[test]
fn regular_compaction_keeps_disk_usage_constant() {
    let (disk, mut wal) = empty();
    let mut creates = Vec::new();
    for index in 1..=2000 {
        wal.append(&[batch(index, COMMAND_BYTES)]).unwrap();
        if index % 3 == 0 {
            let to = wal.compaction_index(Index(index - 3), 5000);
            wal.compact(&base(to.0)).unwrap();
            assert!(wal.segments() <= 8, "{} segments at {index}", wal.segments());
            assert!(wal.disk_bytes() <= 8 * 4096, "{} bytes at {index}", wal.disk_bytes());
        }
        if index % 1000 == 0 {
            creates.push(disk.trace().iter().filter(|name| name.starts_with("create ")).count());
        }
    }
    assert_eq!(creates[0], creates[1], "compacted segment files are reused");
}
