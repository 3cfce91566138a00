//! Snapshots to take, and their expected content.

#![allow(clippy::missing_errors_doc, reason = "they are those of the store")]

use std::path::{Path, PathBuf};
use std::sync::Arc;

use raft::consensus::{Index, LogId, Membership, NodeId, SnapshotMeta, Term};
use raft::snapshots::storage::{SnapshotDamage, SnapshotError, Store, StoredSnapshot};
use raft::wal::Disk;

use super::simulated_disk::SimulatedDisk;

/// Snapshot directory of these tests.
pub const DIR: &str = "/snapshots";
pub const CLUSTER: u128 = 0x0123_4567_89ab_cdef;
/// Size of the last frame of every file.
pub const END_BYTES: usize = 29;

/// Content of one snapshot.
#[derive(Clone, Debug, PartialEq)]
pub struct Content {
    pub meta: SnapshotMeta,
    pub session_table: Vec<u8>,
    pub machine: Vec<u8>,
}

/// A snapshot up to `index`. Each byte of it depends on its position.
pub fn content(index: u64, session_table_bytes: usize, machine_bytes: usize) -> Content {
    let bytes = |seed: u64, count: usize| {
        let start = usize::try_from((index * 7 + seed) % 251).unwrap();
        (0..=250).cycle().skip(start).take(count).collect::<Vec<u8>>()
    };
    let membership = Membership { voters: [NodeId(7)].into(), ..Membership::default() };
    let last = LogId::new(Term(3), Index(index));
    let meta = SnapshotMeta { last, membership, membership_index: Index(1) };
    Content { meta, session_table: bytes(1, session_table_bytes), machine: bytes(2, machine_bytes) }
}

/// A snapshot with a few bytes in each frame.
pub fn small(index: u64) -> Content {
    content(index, 10, 20)
}

pub fn empty() -> (Arc<SimulatedDisk>, Store) {
    let disk = SimulatedDisk::new();
    let store = open(&disk);
    (disk, store)
}

/// Opens the store. Panics if it reports damage.
pub fn open(disk: &Arc<SimulatedDisk>) -> Store {
    let (store, damages) = try_open(disk).unwrap();
    assert_eq!(damages, []);
    store
}

pub fn try_open(disk: &Arc<SimulatedDisk>) -> Result<(Store, Vec<SnapshotDamage>), SnapshotError> {
    let disk: Arc<dyn Disk> = Arc::<SimulatedDisk>::clone(disk);
    Store::open(disk, Path::new(DIR), Some(CLUSTER), 2)
}

/// Takes a snapshot, writing the state machine's stream in chunks of this many bytes.
pub fn take_in(
    store: &Store,
    content: &Content,
    piece_bytes: usize,
) -> Result<StoredSnapshot, SnapshotError> {
    let mut taking = store.take(&content.meta, CLUSTER, &content.session_table)?;
    for piece in content.machine.chunks(piece_bytes) {
        taking.push(piece)?;
    }
    taking.finish()
}

pub fn take(store: &Store, content: &Content) -> Result<StoredSnapshot, SnapshotError> {
    take_in(store, content, 1 << 20)
}

/// Reads a whole snapshot.
pub fn read(store: &Store, of: &StoredSnapshot) -> Result<Content, SnapshotError> {
    let session_table = store.session_table(of)?;
    let mut reader = store.read(of)?;
    let mut machine = Vec::new();
    while let Some(piece) = reader.next_piece()? {
        machine.extend_from_slice(&piece);
    }
    Ok(Content { meta: of.meta.clone(), session_table, machine })
}

/// A disk with one snapshot. Returns the disk, the description, and the file with its bytes.
pub fn disk_with(content: &Content) -> (Arc<SimulatedDisk>, StoredSnapshot, PathBuf, Vec<u8>) {
    let disk = SimulatedDisk::new();
    let stored = take(&open(&disk), content).unwrap();
    let (path, bytes) = disk.files(".snapshot").pop().unwrap();
    assert_eq!(stored.bytes, bytes.len() as u64);
    (disk, stored, path, bytes)
}

/// Offsets of the frames in a file.
pub fn frame_starts(file: &[u8]) -> Vec<usize> {
    let mut starts = Vec::new();
    let mut at = 0;
    while at < file.len() {
        starts.push(at);
        let length = u32::from_le_bytes(file[at..at + 4].try_into().unwrap());
        at += 9 + usize::try_from(length).unwrap();
    }
    starts
}

/// Offset of the frame that holds this byte.
pub fn frame_of(starts: &[usize], byte: usize) -> u64 {
    starts[starts.partition_point(|start| *start <= byte) - 1] as u64
}

/// The damage reported by an error.
#[track_caller]
pub fn damage_of<T>(outcome: Result<T, SnapshotError>) -> SnapshotDamage {
    match outcome {
        Err(SnapshotError::Damaged(damage)) => damage,
        Err(error) => panic!("{error}"),
        Ok(_) => panic!("the damage was not detected"),
    }
}

/// Recomputes the checksum of the frame at `at`.
pub fn reseal(file: &mut [u8], at: usize) {
    let end = frame_starts(file).into_iter().find(|start| *start > at).unwrap_or(file.len());
    let id: [u8; 16] = file[21..37].try_into().unwrap();
    let seed = crc32c::crc32c_append(crc32c::crc32c(&id), &(at as u64).to_le_bytes());
    let sum = crc32c::crc32c_append(seed, &file[at..at + 4]);
    let sum = crc32c::crc32c_append(sum, &file[at + 8..end]);
    file[at + 4..at + 8].copy_from_slice(&sum.to_le_bytes());
}
