//! Fuzz targets for snapshot files, read from disk or received from the leader, and for session
//! tables.

use std::path::Path;

use bytes::Bytes;
use protocol::client::Outcome;
use raft::command::{Command, Kind};
use raft::consensus::{Index, LogId, SnapshotMeta, Term};
use raft::session::{CommandId, SessionTable, Sessions};
use raft::snapshots::storage::{SnapshotError, SnapshotId, Store, StoredSnapshot, inspect};

use super::{FIX_CHECKSUMS, flagged};
use crate::support::membership;
use crate::support::simulated_disk::SimulatedDisk;
use crate::support::snapshot_model::{CLUSTER, Content, disk_with, empty, open, read, try_open};

const FILE: &str = "/snapshots/0000000000000009-0000000000000004.snapshot";
/// Size of a frame header.
const HEADER_BYTES: usize = 9;
const END: u8 = 4;

fn meta() -> SnapshotMeta {
    let last = LogId::new(Term(4), Index(9));
    SnapshotMeta { last, membership: membership(&[1, 2, 3], &[4]), membership_index: Index(2) }
}

/// Input: a byte of flags, then a snapshot file. The store refuses it, sets it aside, or reads it
/// to the end.
pub(super) fn file(bytes: &[u8]) -> bool {
    let Some((flags, bytes)) = bytes.split_first() else { return false };
    let file = fix_checksums(bytes, *flags);
    let disk = SimulatedDisk::new();
    disk.overwrite(Path::new(FILE), file.clone());
    let inspected = inspect(&*disk, Path::new(FILE));
    let is_sound = inspected.as_ref().is_ok_and(|inspection| inspection.fault.is_none());
    let Ok((store, _)) = try_open(&disk) else { return false };
    let Some(found) = store.newest() else {
        assert_eq!(disk.files(".damaged").len(), 1, "a damaged file is kept");
        assert!(!is_sound, "`inspect` does not find the damage");
        return false;
    };
    match read(&store, &found) {
        Ok(Content { session_table, machine, .. }) => {
            let inspection = inspected.unwrap();
            assert!(inspection.fault.is_none(), "`inspect` finds damage in a valid file");
            assert_eq!(inspection.session_table_bytes, session_table.len() as u64);
            assert_eq!(inspection.machine_bytes, machine.len() as u64);
            true
        }
        Err(SnapshotError::Damaged(damage)) => {
            assert!(!is_sound, "`inspect` does not find {damage}");
            assert_eq!(damage.file, Path::new(FILE));
            assert!(damage.offset <= file.len() as u64, "{damage}");
            false
        }
        Err(error) => panic!("{error}"),
    }
}

/// Input: a byte of flags, a byte for the chunk size, then the data that a leader sends. An
/// accepted snapshot must be readable.
pub(super) fn pieces(bytes: &[u8]) -> bool {
    let [flags, piece_bytes, bytes @ ..] = bytes else { return false };
    let file = fix_checksums(bytes, *flags);
    let (disk, store) = empty();
    let id = file.get(21..37).map_or([0; 16], |id| id.try_into().unwrap());
    let offered = StoredSnapshot {
        id: SnapshotId(u128::from_le_bytes(id)),
        meta: meta(),
        bytes: file.len() as u64,
    };
    if let Ok(taken) = receive(&store, &offered, &file, 1 + usize::from(*piece_bytes) * 4) {
        assert_eq!(taken, offered);
        read(&store, &taken).unwrap();
        assert_eq!(open(&disk.power_cut(|| false)).newest(), Some(offered));
        return true;
    }
    assert_eq!(store.newest(), None, "a refused snapshot is listed");
    false
}

fn receive(
    store: &Store,
    offered: &StoredSnapshot,
    file: &[u8],
    piece_bytes: usize,
) -> Result<StoredSnapshot, SnapshotError> {
    let mut receiving = store.receive(offered, CLUSTER)?;
    for piece in file.chunks(piece_bytes) {
        let offset = receiving.offset();
        assert_eq!(receiving.push(offset, piece)?, offset + piece.len() as u64);
    }
    let session_table = receiving.session_table()?;
    let taken = receiving.finish()?;
    assert_eq!(store.session_table(&taken)?, session_table);
    Ok(taken)
}

/// If `flags` contains [`FIX_CHECKSUMS`], recomputes all checksums and the end frame.
fn fix_checksums(bytes: &[u8], flags: u8) -> Vec<u8> {
    let mut file = bytes.to_vec();
    if flags & FIX_CHECKSUMS == 0 || file.len() < 37 {
        return file;
    }
    let id: [u8; 16] = file[21..37].try_into().unwrap();
    let (mut at, mut frames, mut chain) = (0, 0_u64, 0);
    while let Some(end) = end_of_frame(&file, at) {
        let frame = &mut file[at..end];
        if frame[8] == END && frame.len() == HEADER_BYTES + 20 {
            frame[9..17].copy_from_slice(&frames.to_le_bytes());
            frame[17..25].copy_from_slice(&(at as u64).to_le_bytes());
            frame[25..].copy_from_slice(&u32::to_le_bytes(chain));
        }
        let place = crc32c::crc32c_append(crc32c::crc32c(&id), &(at as u64).to_le_bytes());
        let sum = crc32c::crc32c_append(place, &frame[..4]);
        let sum = crc32c::crc32c_append(sum, &frame[8..]).to_le_bytes();
        frame[4..8].copy_from_slice(&sum);
        chain = crc32c::crc32c_append(chain, &sum);
        (at, frames) = (end, frames + 1);
    }
    file
}

fn end_of_frame(file: &[u8], at: usize) -> Option<usize> {
    let length: [u8; 4] = file.get(at..at + 4)?.try_into().unwrap();
    let end = at + HEADER_BYTES + usize::try_from(u32::from_le_bytes(length)).unwrap();
    (end <= file.len()).then_some(end)
}

fn files() -> Vec<Vec<u8>> {
    let taken = |session_table: &[u8], machine: &[u8]| {
        let (session_table, machine) = (session_table.to_vec(), machine.to_vec());
        disk_with(&Content { meta: meta(), session_table, machine }).3
    };
    vec![taken(b"", b""), taken(&session_table(), b"the machine's state"), taken(b"", &[3; 200])]
}

pub(super) fn file_seeds() -> Vec<Vec<u8>> {
    files().iter().flat_map(|file| flagged(file)).collect()
}

pub(super) fn piece_seeds() -> Vec<Vec<u8>> {
    let inputs =
        |file: Vec<u8>| [[0, 200], [FIX_CHECKSUMS, 3]].map(|flags| [&flags[..], &file].concat());
    files().into_iter().flat_map(inputs).collect()
}

/// Decodes a session table. An accepted table must encode to the same bytes and stay usable.
pub(super) fn decode_session_table(bytes: &[u8]) -> bool {
    let Ok(session_table) = SessionTable::decode(bytes) else { return false };
    let is_current = matches!(bytes, [3 | 4, 0, ..]);
    assert!(!is_current || session_table.encode() == bytes, "the table has a second encoding");
    let last_index = session_table.last_index();
    let mut sessions = Sessions::from_table(session_table);
    let Some(next) = last_index.0.checked_add(1) else { return true };
    sessions.fold(Index(next), &opening(u64::MAX));
    true
}

fn opening(time_ms: u64) -> Command {
    let body = Command::ttl_body(5000);
    Command { kind: Kind::OpenSession, time_ms, session: 0, sequence: 0, acked_below: 0, body }
}

/// A table with two sessions, results and skipped entries.
fn session_table() -> Vec<u8> {
    let mut sessions = Sessions::default();
    sessions.fold(Index(3), &opening(100));
    sessions.fold(Index(4), &opening(120));
    for (sequence, index) in [(1, 5), (2, 6), (4, 7)] {
        let (kind, body) = (Kind::Apply, Bytes::from_static(b"PUT a b"));
        let command = Command { kind, time_ms: 200, session: 3, sequence, acked_below: 1, body };
        sessions.fold(Index(index), &command);
    }
    let name = |sequence| CommandId::new(3, sequence).unwrap();
    sessions.keep_result(name(1), Index(5), &Outcome::Done(Bytes::from_static(b"ok")));
    sessions.keep_result(name(2), Index(6), &Outcome::Refused(Bytes::from_static(b"no")));
    let (kind, body) = (Kind::Quarantine, Command::quarantine_body(Index(5)));
    let command = Command { kind, time_ms: 200, session: 0, sequence: 0, acked_below: 0, body };
    sessions.fold(Index(9), &command);
    sessions.session_table().encode()
}

pub(super) fn session_table_seeds() -> Vec<Vec<u8>> {
    vec![Sessions::default().session_table().encode(), session_table()]
}
