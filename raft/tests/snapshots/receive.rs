//! Transfers that are interrupted or repeated, or that differ from the offer.

use std::sync::Arc;

use raft::snapshots::storage::{
    PIECE_BYTES, SPARE_BYTES, SnapshotError, SnapshotId, Store, StoredSnapshot,
};
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};

use super::model::{
    CLUSTER, DIR, content, damage_of, disk_with, empty, frame_of, frame_starts, open, read, reseal,
    small, take,
};
use crate::support::simulated_disk::SimulatedDisk;

/// Sends the rest of a file in chunks of this many bytes, from the receiver's position.
fn send(
    store: &Store,
    offered: &StoredSnapshot,
    file: &[u8],
    chunk_bytes: usize,
) -> Result<StoredSnapshot, SnapshotError> {
    let mut receiving = store.receive(offered, CLUSTER)?;
    while let Some(rest) = file.get(usize::try_from(receiving.offset()).unwrap()..) {
        let Some(chunk) = rest.chunks(chunk_bytes).next() else { break };
        let offset = receiving.offset();
        assert_eq!(receiving.push(offset, chunk)?, offset + chunk.len() as u64);
    }
    receiving.finish()
}

fn files(disk: &SimulatedDisk) -> Vec<Vec<u8>> {
    disk.files("").into_iter().map(|(_, bytes)| bytes).collect()
}

/// Checks that a failed transfer left no file and no list entry, and that the next transfer works.
fn nothing_is_left(disk: &Arc<SimulatedDisk>, store: &Store) {
    assert!(disk.files("").is_empty());
    assert_eq!(store.newest(), None);
    let (_, offered, _, file) = disk_with(&small(1));
    send(store, &offered, &file, 1000).unwrap();
}

#[test]
fn snapshot_arrives_unchanged_with_any_chunk_size() {
    let content = content(5, 1000, 2 * PIECE_BYTES + 1);
    let (_, offered, _, file) = disk_with(&content);
    for chunk_bytes in [7, 1000, PIECE_BYTES, 400_000, usize::MAX] {
        let (disk, store) = empty();
        assert_eq!(send(&store, &offered, &file, chunk_bytes).unwrap(), offered);
        assert_eq!(store.newest(), Some(offered.clone()));
        assert_eq!(read(&store, &offered).unwrap(), content);
        assert_eq!(files(&disk), [&file[..]]);
        assert_eq!(open(&disk.power_cut(|| false)).newest(), Some(offered.clone()));
    }
}

#[test]
fn repeated_lost_or_early_chunks_are_harmless() {
    let (_, offered, _, file) = disk_with(&small(1));
    let store = open(&SimulatedDisk::new());
    let mut receiving = store.receive(&offered, CLUSTER).unwrap();
    assert_eq!(receiving.push(0, &file[..50]).unwrap(), 50);
    assert_eq!(receiving.push(0, &file[..50]).unwrap(), 50, "repeated");
    assert_eq!(receiving.push(20, &file[20..90]).unwrap(), 50, "overlapping");
    assert_eq!(receiving.push(60, &file[60..]).unwrap(), 50, "the chunk before it is lost");
    assert_eq!(receiving.push(u64::MAX, &file).unwrap(), 50);
    assert_eq!(receiving.push(50, &[]).unwrap(), 50);
    let length = offered.bytes;
    assert_eq!(receiving.push(50, &file[50..]).unwrap(), length);
    assert_eq!(receiving.push(50, &file[50..]).unwrap(), length, "repeated after the end");
    assert_eq!(receiving.finish().unwrap(), offered);
}

#[test]
fn interrupted_transfer_resumes_at_last_complete_frame() {
    let (_, offered, _, file) = disk_with(&small(1));
    let starts = frame_starts(&file);
    for cut in 0..=file.len() {
        for restarts in [false, true] {
            let (disk, mut store) = empty();
            store.receive(&offered, CLUSTER).unwrap().push(0, &file[..cut]).unwrap();
            assert_eq!(store.newest(), None, "a partial file is not a snapshot");
            if restarts {
                store = open(&disk);
            }
            let whole = if cut == file.len() { cut as u64 } else { frame_of(&starts, cut) };
            let offset = store.receive(&offered, CLUSTER).unwrap().offset();
            assert_eq!(offset, whole, "cut at {cut}");
            assert_eq!(send(&store, &offered, &file, 11).unwrap(), offered);
            assert_eq!(files(&disk), [&file[..]]);
        }
    }
}

#[test]
fn transfer_resumes_after_power_cut() {
    let (_, offered, _, file) = disk_with(&content(1, 700, 3000));
    for seed in 0..40 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let (disk, store) = empty();
        let mut receiving = store.receive(&offered, CLUSTER).unwrap();
        receiving.push(0, &file[..rng.random_range(0..=file.len())]).unwrap();
        let disk = disk.power_cut(|| rng.random_bool(0.7));
        let store = open(&disk);
        assert_eq!(store.newest(), None);
        send(&store, &offered, &file, 500).unwrap();
        assert_eq!(files(&disk), [&file[..]], "seed {seed}");
    }
}

#[test]
fn start_deletes_partial_file_unless_it_is_newer() {
    for (received, stays) in [(8, false), (9, false), (10, true)] {
        let (_, offered, _, file) = disk_with(&small(received));
        let (disk, store) = empty();
        store.receive(&offered, CLUSTER).unwrap().push(0, &file[..file.len() - 1]).unwrap();
        take(&store, &small(9)).unwrap();
        open(&disk);
        assert_eq!(disk.files(".part").len(), usize::from(stays), "received up to {received}");
    }
}

#[test]
fn garbage_after_partial_file_is_truncated() {
    let (_, offered, _, file) = disk_with(&small(1));
    let starts = frame_starts(&file);
    let disk = SimulatedDisk::new();
    drop(open(&disk).receive(&offered, CLUSTER).unwrap());
    let (part, _) = disk.files(".part").pop().unwrap();
    for garbage in [vec![0; 1000], vec![0xff; 1000], file.clone(), file[starts[1]..].to_vec()] {
        for whole in starts.iter().copied().chain([file.len()]) {
            let disk = disk.copy_with(&part, [&file[..whole], &garbage].concat());
            let store = open(&disk);
            let offset = store.receive(&offered, CLUSTER).unwrap().offset();
            // The garbage may happen to equal the next frame.
            let is_next_frame = whole == starts[1] && garbage == file[starts[1]..];
            let expected =
                if is_next_frame || (whole == 0 && garbage == file) { file.len() } else { whole };
            assert_eq!(offset, expected as u64);
            send(&store, &offered, &file, 1000).unwrap();
            assert_eq!(files(&disk), [&file[..]]);
        }
    }
}

#[test]
fn different_snapshot_restarts_transfer() {
    let (_, first, _, first_file) = disk_with(&small(1));
    let (_, second, _, second_file) = disk_with(&small(1));
    let (disk, store) = empty();
    for _ in 0..2 {
        store.receive(&first, CLUSTER).unwrap().push(0, &first_file[..100]).unwrap();
        assert_eq!(store.receive(&second, CLUSTER).unwrap().offset(), 0);
    }
    // A different snapshot was offered under the same id.
    store.receive(&first, CLUSTER).unwrap().push(0, &first_file[..100]).unwrap();
    let other = StoredSnapshot { meta: small(2).meta, ..first.clone() };
    assert_eq!(store.receive(&other, CLUSTER).unwrap().offset(), 0);
    send(&store, &second, &second_file, 30).unwrap();
    assert_eq!(files(&disk), [second_file]);
}

#[test]
fn offer_without_disk_space_is_refused() {
    let (_, offered, _, file) = disk_with(&small(1));
    let (disk, store) = empty();
    let half = file.len() / 2;
    store.receive(&offered, CLUSTER).unwrap().push(0, &file[..half]).unwrap();
    let whole = store.receive(&offered, CLUSTER).unwrap().offset();
    assert!(whole > 0, "a frame has arrived");
    let enough = SPARE_BYTES + offered.bytes - whole;
    for free in [0, SPARE_BYTES, enough - 1] {
        disk.set_free(Some(free));
        let error = store.receive(&offered, CLUSTER).err().expect("too little space");
        assert_matches!(error, SnapshotError::NoRoom { .. });
        assert_contains!(error, (offered.bytes - whole).to_string(), free.to_string(), DIR);
    }
    disk.set_free(Some(enough));
    assert_eq!(store.receive(&offered, CLUSTER).unwrap().offset(), whole);
    assert_eq!(send(&store, &offered, &file, 11).unwrap(), offered);
    assert_eq!(files(&disk), [&file[..]]);
}

#[test]
fn flipped_bit_ends_transfer_with_its_offset() {
    let (_, offered, _, file) = disk_with(&small(1));
    let starts = frame_starts(&file);
    for bit in 0..file.len() * 8 {
        let mut wrong = file.clone();
        wrong[bit / 8] ^= 1 << (bit % 8);
        let (disk, store) = empty();
        let damage = damage_of(send(&store, &offered, &wrong, 13));
        assert_eq!(damage.offset, frame_of(&starts, bit / 8), "bit {bit}");
        assert!(damage.file.ends_with("incoming.part"));
        nothing_is_left(&disk, &store);
    }
}

#[test]
fn snapshot_different_from_offer_is_removed() {
    let (_, offered, _, file) = disk_with(&small(1));
    let mut other_id = offered.clone();
    other_id.id = SnapshotId(offered.id.0 ^ 1);
    let other_meta = StoredSnapshot { meta: small(2).meta, ..offered.clone() };
    let longer = StoredSnapshot { bytes: offered.bytes + 1, ..offered.clone() };
    for wrong in [other_id, other_meta, longer] {
        let (disk, store) = empty();
        let outcome = send(&store, &wrong, &file, 1000);
        assert!(matches!(outcome, Err(SnapshotError::Mismatch { .. })), "{wrong:?}: {outcome:?}");
        nothing_is_left(&disk, &store);
    }
}

#[test]
fn foreign_or_newer_snapshot_is_refused() {
    let (_, offered, _, file) = disk_with(&small(1));
    let (mut foreign, mut future) = (file.clone(), file);
    foreign[37] ^= 1;
    future[17] = 3;
    let (disk, store) = empty();
    reseal(&mut foreign, 0);
    reseal(&mut future, 0);
    let outcome = send(&store, &offered, &foreign, 1000);
    assert_matches!(outcome, Err(SnapshotError::Foreign { expected: CLUSTER, .. }));
    nothing_is_left(&disk.copy(), &open(&disk.copy()));
    let outcome = send(&store, &offered, &future, 1000);
    assert_matches!(outcome, Err(SnapshotError::UnknownVersion { found: 3, .. }));
    nothing_is_left(&disk, &store);
}

#[test]
fn trailing_bytes_and_endless_frames_are_refused() {
    let (_, offered, _, file) = disk_with(&small(1));
    let mut endless = file.clone();
    endless[..4].copy_from_slice(&u32::MAX.to_le_bytes());
    for wrong in [[&file[..], &[0; 10]].concat(), endless] {
        let (disk, store) = empty();
        let mut receiving = store.receive(&offered, CLUSTER).unwrap();
        damage_of(receiving.push(0, &wrong));
        assert!(matches!(receiving.push(0, &file), Err(SnapshotError::GivenUp)));
        assert!(matches!(receiving.finish(), Err(SnapshotError::GivenUp)));
        nothing_is_left(&disk, &store);
    }
}

#[test]
fn transfer_longer_than_offered_is_refused() {
    let (_, offered, _, file) = disk_with(&small(1));
    let starts = frame_starts(&file);
    for bytes in 0..offered.bytes {
        let (disk, store) = empty();
        let shorter = StoredSnapshot { bytes, ..offered.clone() };
        let outcome = send(&store, &shorter, &file[..usize::try_from(bytes).unwrap()], 1000);
        assert_matches!(outcome, Err(SnapshotError::Mismatch { .. } | SnapshotError::Damaged(_)));
        nothing_is_left(&disk, &store);
        let outcome = send(&store, &shorter, &file, starts[1]);
        assert_matches!(outcome, Err(SnapshotError::Mismatch { .. } | SnapshotError::Damaged(_)));
    }
}

#[test]
fn transfer_waits_for_missing_end() {
    let (_, offered, _, file) = disk_with(&small(1));
    let store = open(&SimulatedDisk::new());
    let mut receiving = store.receive(&offered, CLUSTER).unwrap();
    let busy = store.receive(&offered, CLUSTER);
    assert!(matches!(busy, Err(SnapshotError::Busy { .. })));
    receiving.push(0, &file[..100]).unwrap();
    assert_matches!(receiving.finish(), Err(SnapshotError::Incomplete { have: 100, .. }));
    send(&store, &offered, &file, 1000).unwrap();
}

#[test]
fn snapshot_can_be_taken_during_transfer() {
    let (_, offered, _, file) = disk_with(&small(9));
    let store = open(&SimulatedDisk::new());
    let mut receiving = store.receive(&offered, CLUSTER).unwrap();
    receiving.push(0, &file[..100]).unwrap();
    let own = take(&store, &small(3)).unwrap();
    receiving.push(100, &file[100..]).unwrap();
    receiving.finish().unwrap();
    assert_eq!(store.all(), [own, offered]);
}
