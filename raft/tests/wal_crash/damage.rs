//! Flipped bits, truncated files and torn last frames: each is recognized, and no entry is lost
//! silently.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use raft::consensus::{Entry, HardState, Index, LogId, NodeId, Payload, Persist, Term};
use raft::wal::{ReadError, Wal};

use super::model::{
    DIR, History, LogContent, Step, carry_out, empty, open, open_or_damage, snapshot_at,
};
use crate::support::simulated_disk::SimulatedDisk;
use crate::support::unsynced::SECTOR_BYTES;

/// A closed log of a few frames in two segments. The last frame spans several blocks.
pub(crate) fn small_log() -> (Arc<SimulatedDisk>, LogContent) {
    let (disk, mut model) = (SimulatedDisk::new(), LogContent::default());
    let (mut wal, _) = open(&disk, 0).unwrap();
    for number in 1..=4 {
        append(&mut wal, &mut model, number, 700);
    }
    assert_eq!(wal.segments(), 2);
    (disk, model)
}

fn append(wal: &mut Wal, model: &mut LogContent, number: u64, command_bytes: usize) {
    let term = Term(1 + number / 3);
    let elects = number.is_multiple_of(3);
    let vote = elects.then_some(NodeId(number));
    let hard_state = elects.then_some(HardState { term, vote });
    let next = model.last().index.0 + 1;
    let entry = |index| {
        let byte = u8::try_from(index).unwrap();
        Entry {
            id: LogId::new(term.max(model.last().term), Index(index)),
            payload: Payload::Command(vec![byte; command_bytes].into()),
        }
    };
    let commit_index = model.last().index;
    let append = vec![entry(next), entry(next + 1)];
    let batch = Persist { hard_state, append, commit_index, ..Persist::default() };
    model.write(wal, &Step::Append(vec![batch]));
}

fn segments(disk: &SimulatedDisk) -> Vec<(PathBuf, Vec<u8>)> {
    disk.files(".wal")
}

#[test]
fn slow_flipped_log_bit_is_refused_or_harmless() {
    let (disk, model) = small_log();
    let mut refused = 0;
    for (path, bytes) in segments(&disk) {
        for bit in 0..bytes.len() * 8 {
            let disk = disk.copy();
            disk.flip(&path, bit);
            let before = segments(&disk);
            match open_or_damage(&disk, 9) {
                Ok((mut wal, restored)) => model.check(&mut wal, &restored),
                Err(damage) => {
                    refused += 1;
                    let block = (bit / 8 / SECTOR_BYTES * SECTOR_BYTES) as u64;
                    assert_eq!((&damage.file, damage.offset), (&path, block), "bit {bit}");
                    assert_eq!(segments(&disk), before, "a refused log is untouched");
                }
            }
        }
    }
    let bits: usize = segments(&disk).iter().map(|(_, bytes)| bytes.len() * 8).sum();
    assert_eq!(refused, bits, "no bit of this log is free");
}

#[test]
fn flipped_bit_in_open_log_is_detected() {
    let (disk, model) = small_log();
    let (mut wal, _) = open(&disk, 9).unwrap();
    let last = model.last().index;
    let read = |wal: &mut Wal| wal.read(Index(1), last, usize::MAX);
    for (path, bytes) in segments(&disk) {
        for bit in (0..bytes.len() * 8).step_by(7) {
            disk.flip(&path, bit);
            match read(&mut wal) {
                Ok(entries) => assert_eq!(entries, model.entries),
                Err(ReadError::Damaged(damage)) => {
                    assert_eq!(damage.file, path);
                    assert_eq!(damage.offset, (bit / 8 / SECTOR_BYTES * SECTOR_BYTES) as u64);
                }
                Err(other) => panic!("{other}"),
            }
            disk.flip(&path, bit);
        }
    }
    assert_eq!(read(&mut wal).unwrap(), model.entries);
}

#[test]
fn misplaced_log_block_is_detected_when_read() {
    let (disk, model) = small_log();
    let (mut wal, _) = open(&disk, 9).unwrap();
    let files = segments(&disk);
    let (path, bytes) = &files[0];
    let block =
        |bytes: &[u8], at: usize| bytes[at * SECTOR_BYTES..(at + 1) * SECTOR_BYTES].to_vec();
    // The second block of the first frame, copied from the same offset of another segment.
    for foreign in [block(&files[1].1, 2), block(bytes, 3), block(bytes, 5), vec![0; SECTOR_BYTES]]
    {
        let mut misdirected = bytes.clone();
        misdirected[2 * SECTOR_BYTES..3 * SECTOR_BYTES].copy_from_slice(&foreign);
        disk.overwrite(path, misdirected);
        let error = wal.read(Index(1), Index(2), usize::MAX).unwrap_err();
        let ReadError::Damaged(damage) = error else { panic!("{error}") };
        assert_eq!((&damage.file, damage.offset), (path, 2 * SECTOR_BYTES as u64));
    }
    disk.overwrite(path, bytes.clone());
    model.check_entries(&mut wal);
}

#[test]
fn truncated_segment_is_refused() {
    let (disk, model) = small_log();
    for (path, bytes) in segments(&disk) {
        for length in 0..bytes.len() {
            let disk = disk.copy_with(&path, bytes[..length].to_vec());
            let damage =
                open_or_damage(&disk, 9).err().unwrap_or_else(|| panic!("cut at {length}"));
            assert_eq!(damage.file, path, "cut at {length}");
            assert!(damage.offset <= length as u64, "cut at {length}: {damage}");
        }
    }
    model.reopen(&disk, 9);
}

#[test]
fn missing_segment_is_refused() {
    let (disk, mut model) = small_log();
    let (mut wal, _) = open(&disk, 9).unwrap();
    for number in 7..20 {
        append(&mut wal, &mut model, number, 900);
    }
    drop(wal);
    let files = segments(&disk);
    assert!(files.len() > 4);
    for (at, (path, _)) in files.iter().enumerate() {
        let disk = disk.copy();
        disk.destroy(path);
        let damage = open_or_damage(&disk, 10).err().expect("a segment is missing");
        // Without the last segment, the one before it says that it is not the last.
        assert_eq!(damage.file, files[at.min(files.len() - 2)].0);
    }
}

/// Sector ranges of the frames in a segment, by the sequence number of each block.
fn frames_of(bytes: &[u8]) -> Vec<std::ops::Range<usize>> {
    let mut frames: Vec<(u64, std::ops::Range<usize>)> = Vec::new();
    for (at, block) in bytes.as_chunks::<SECTOR_BYTES>().0.iter().enumerate() {
        let seq = u64::from_le_bytes(block[8..16].try_into().unwrap());
        match frames.last_mut() {
            Some((last, sectors)) if *last == seq => sectors.end = at + 1,
            _ if seq > 0 => frames.push((seq, at..at + 1)),
            _ => {}
        }
    }
    frames.into_iter().map(|(_, sectors)| sectors).collect()
}

/// The segment before and after its last frame was written.
struct LastFrame {
    disk: Arc<SimulatedDisk>,
    path: PathBuf,
    before: Vec<u8>,
    after: Vec<u8>,
    old: LogContent,
    new: LogContent,
}

impl LastFrame {
    /// With `recycled`, the frame overwrites blocks from an earlier use of the file.
    fn new(recycled: bool, command_bytes: usize) -> Self {
        let (disk, mut model) = (SimulatedDisk::new(), LogContent::default());
        let (mut wal, _) = open(&disk, 0).unwrap();
        let mut number = 0;
        let mut step = |model: &mut LogContent, wal: &mut Wal, bytes| {
            number += 1;
            append(wal, model, number, bytes);
        };
        let rounds = if recycled { 30 } else { 1 };
        for round in 0..rounds {
            step(&mut model, &mut wal, 300);
            if recycled && round % 5 == 4 {
                let compact = Step::Compact(snapshot_at(model.last()));
                model.write(&mut wal, &compact);
            }
        }
        // Starts right after a segment change, so that the rest of the file still has its old
        // content.
        let segments_before = segments(&disk).len();
        while segments(&disk).len() == segments_before {
            step(&mut model, &mut wal, 300);
        }
        let (path, before) = segments(&disk).pop().unwrap();
        let old = model.clone();
        step(&mut model, &mut wal, command_bytes);
        let (after_path, after) = segments(&disk).pop().unwrap();
        assert_eq!(path, after_path, "the frame fits");
        drop(wal);
        Self { disk, path, before, after, old, new: model }
    }

    /// Sectors that the frame changed.
    fn sectors(&self) -> Vec<usize> {
        let pairs = self.before.chunks(SECTOR_BYTES).zip(self.after.chunks(SECTOR_BYTES));
        pairs.enumerate().filter(|(_, (before, after))| before != after).map(|(at, _)| at).collect()
    }

    fn with(&self, bytes: Vec<u8>) -> Arc<SimulatedDisk> {
        self.disk.copy_with(&self.path, bytes)
    }
}

#[test]
fn incomplete_last_frame_is_discarded() {
    for recycled in [false, true] {
        let frame = LastFrame::new(recycled, 900);
        let sectors = frame.sectors();
        assert!((4..=8).contains(&sectors.len()), "{sectors:?}");
        if recycled {
            assert!(frame.before[sectors[0] * SECTOR_BYTES..].iter().any(|byte| *byte != 0));
        }
        for kept in 0..1_u32 << sectors.len() {
            let mut bytes = frame.before.clone();
            for (_, sector) in sectors.iter().enumerate().filter(|(bit, _)| kept >> bit & 1 == 1) {
                let range = sector * SECTOR_BYTES..(sector + 1) * SECTOR_BYTES;
                bytes[range.clone()].copy_from_slice(&frame.after[range]);
            }
            let all = kept.count_ones() as usize == sectors.len();
            if all { &frame.new } else { &frame.old }.reopen(&frame.with(bytes), 77);
        }
    }
}

#[test]
fn truncated_last_frame_is_discarded_or_refused() {
    for recycled in [false, true] {
        let frame = LastFrame::new(recycled, 700);
        let start = frame.sectors()[0] * SECTOR_BYTES;
        for length in start..frame.after.len() {
            let bytes = [&frame.after[..length], &frame.before[length..]].concat();
            let complete = bytes == frame.after;
            match open_or_damage(&frame.with(bytes), 77) {
                Ok((mut wal, restored)) if complete => frame.new.check(&mut wal, &restored),
                Ok((mut wal, restored)) => frame.old.check(&mut wal, &restored),
                Err(damage) => {
                    assert_ne!(length % SECTOR_BYTES, 0, "whole sectors are a torn write");
                    let sector = length / SECTOR_BYTES * SECTOR_BYTES;
                    assert_eq!((damage.file, damage.offset), (frame.path.clone(), sector as u64));
                }
            }
        }
    }
}

#[test]
fn damaged_synced_frame_is_not_a_torn_write() {
    for recycled in [false, true] {
        let frame = LastFrame::new(recycled, 700);
        for sector in frame.sectors() {
            for byte in sector * SECTOR_BYTES..(sector + 1) * SECTOR_BYTES {
                let mut bytes = frame.after.clone();
                bytes[byte] ^= 0x10;
                let damage = open_or_damage(&frame.with(bytes), 77).err().expect("damage");
                assert_eq!(damage.offset, (sector * SECTOR_BYTES) as u64);
                assert!(
                    damage.affected.contains(&format!("above index {}", frame.old.last().index))
                );
            }
        }
    }
}

/// Only the salt differs: sequence number, offset and content all match.
#[test]
fn frame_from_earlier_file_use_is_ignored() {
    let (ours, theirs) = (SimulatedDisk::new(), SimulatedDisk::new());
    for (disk, seed, frames) in [(&ours, 1, 1), (&theirs, 2, 2)] {
        let (mut wal, _) = open(disk, seed).unwrap();
        let mut model = LogContent::default();
        for number in 1..=frames {
            append(&mut wal, &mut model, number, 100);
        }
    }
    let (path, mut bytes) = segments(&ours).pop().unwrap();
    let (_, foreign) = segments(&theirs).pop().unwrap();
    let last = frames_of(&foreign).pop().unwrap();
    let range = last.start * SECTOR_BYTES..last.end * SECTOR_BYTES;
    assert!(bytes[range.clone()].iter().all(|byte| *byte == 0));
    bytes[range.clone()].copy_from_slice(&foreign[range.clone()]);
    ours.overwrite(&path, bytes);
    let damage = open_or_damage(&ours, 9).err().expect("it is not ours");
    assert_eq!((damage.file, damage.offset), (path, range.start as u64));
}

#[test]
fn missing_frame_before_complete_frame_is_damage() {
    let (intact, mut model) = (SimulatedDisk::new(), LogContent::default());
    let (mut wal, _) = open(&intact, 0).unwrap();
    for (number, command_bytes) in [(1, 50), (2, 250), (3, 50), (4, 250)] {
        append(&mut wal, &mut model, number, command_bytes);
    }
    drop(wal);
    let (path, bytes) = segments(&intact).pop().unwrap();
    let frames = frames_of(&bytes);
    assert_eq!(frames.len(), 5, "the segment's start and four more");
    for sectors in &frames[1..frames.len() - 1] {
        let mut bytes = bytes.clone();
        let first = sectors.start;
        bytes[first * SECTOR_BYTES..sectors.end * SECTOR_BYTES].fill(0);
        let disk = intact.copy_with(&path, bytes);
        let damage = open_or_damage(&disk, 6).err().expect("a frame in the middle is lost");
        assert_eq!((&damage.file, damage.offset), (&path, (first * SECTOR_BYTES) as u64));
        assert!(damage.what.contains("exists"), "{damage}");
    }
}

#[test]
fn values_with_copied_log_bytes_are_harmless() {
    let (disk, mut model) = small_log();
    let (mut wal, _) = open(&disk, 9).unwrap();
    for round in 0..12 {
        let (_, newest) = segments(&disk).pop().unwrap();
        let (_, oldest) = segments(&disk).remove(0);
        // Covers every alignment within a block, torn at every sector.
        let copied = [vec![0; round * 41], newest, oldest].concat();
        let id = LogId::new(model.last().term, model.last().index.next());
        let entry = Entry { id, payload: Payload::Command(copied.into()) };
        let step = Step::Append(vec![Persist { append: vec![entry], ..Persist::default() }]);
        let (path, before) = segments(&disk).pop().unwrap();
        let old = model.clone();
        model.write(&mut wal, &step);
        let (after_path, after) = segments(&disk).pop().unwrap();
        if path == after_path {
            let torn_at = |length: usize| [&after[..length], &before[length..]].concat();
            let torn = (0..after.len()).step_by(SECTOR_BYTES).map(torn_at);
            for bytes in torn.take_while(|bytes| *bytes != after) {
                old.reopen(&disk.copy_with(&path, bytes), 7);
            }
        }
        drop(wal);
        wal = model.reopen(&disk, round as u64 + 100);
    }
}

#[test]
fn random_bytes_never_panic() {
    use rand::rngs::ChaCha8Rng;
    use rand::{RngExt, SeedableRng};
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let steps = History::new(3).steps(30);
    let (disk, mut wal) = empty();
    for (step, _) in &steps {
        carry_out(&mut wal, step).unwrap();
    }
    drop(wal);
    let files = segments(&disk);
    for round in 0..3000 {
        let disk = disk.copy();
        let (path, bytes) = &files[rng.random_range(0..files.len())];
        let mut bytes = bytes.clone();
        for _ in 0..rng.random_range(1..4) {
            let from = rng.random_range(0..bytes.len());
            let to = rng.random_range(from..=bytes.len().min(from + 2000));
            match rng.random_range(0..4) {
                0 => bytes[from..to].fill(0),
                1 => rng.fill(&mut bytes[from..to]),
                2 => bytes.copy_within(from..to, 0),
                _ => bytes.truncate(to.max(1)),
            }
        }
        disk.overwrite(path, bytes);
        if let Ok((mut wal, restored)) = open(&disk, round) {
            let mut states = steps.iter().map(|(_, model)| model).rev();
            let state = states.find(|model| model.is_like(&restored));
            state.expect("a state that the log once had").check(&mut wal, &restored);
        }
    }
    disk.overwrite(&Path::new(DIR).join("00000077.wal"), vec![0; 100_000]);
    assert!(open(&disk, 1).is_err());
}
