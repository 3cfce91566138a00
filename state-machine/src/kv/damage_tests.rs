//! Damage in any file of the engine is reported as damage, or changes nothing.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use super::tests::{apply, dump, open, restore};
use super::*;

const JOURNAL: &str = "store-2/0.jnl";

type Files = BTreeMap<PathBuf, Vec<u8>>;

/// A store with a table and several batches in its journal.
struct Sample {
    files: Files,
    dump: Vec<u8>,
    applied: LogId,
    /// Length of the journal before each batch.
    batches: Vec<usize>,
}

impl Sample {
    fn new() -> Sample {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        let mut source = Kv::new(MemoryEngine::new());
        apply(&mut source, &["PUT a old", "PUT b old", "PUT c old"]);
        restore(&mut open(path), &dump(&source), 3).unwrap();
        // This start removes the zeros at the end of the journal.
        let mut machine = open(path);
        let mut batches = Vec::new();
        for command in ["PUT a new", "DEL b", "PUT a newer", "INCR n"] {
            batches.push(fs::read(path.join(JOURNAL)).unwrap().len());
            apply(&mut machine, &[command]);
            machine.sync().unwrap();
        }
        let (dump, applied) = (dump(&machine), machine.applied());
        drop(machine);
        let (mut files, mut unread) = (Files::new(), vec![path.to_owned()]);
        while let Some(next) = unread.pop() {
            if next.is_dir() {
                unread.extend(next.read_dir().unwrap().map(|item| item.unwrap().path()));
            } else {
                files.insert(next.strip_prefix(path).unwrap().to_owned(), fs::read(&next).unwrap());
            }
        }
        Sample { files, dump, applied, batches }
    }

    /// Opens a copy in which a file has another content, or is missing. Returns whether the engine
    /// reports damage. Otherwise, it must have the right state.
    fn is_reported(&self, file: &Path, content: Option<&[u8]>, case: &str) -> bool {
        let copy = tempfile::tempdir().unwrap();
        for (name, bytes) in &self.files {
            let path = copy.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, bytes).unwrap();
        }
        let path = copy.path().join(file);
        content.map_or_else(|| fs::remove_file(&path), |bytes| fs::write(&path, bytes)).unwrap();
        let case = format!("{}: {case}", file.display());
        let read = DiskEngine::open(copy.path()).and_then(|engine| {
            for pair in engine.pairs_from(Bound::Unbounded) {
                let (key, value) = pair?;
                assert_eq!(engine.get(&key)?, Some(value), "{case}");
            }
            assert_eq!(engine.applied(), self.applied, "{case}");
            let mut machine = Kv::new(engine);
            assert_eq!(dump(&machine), self.dump, "{case}");
            apply(&mut machine, &["PUT a newest"]);
            machine.sync()
        });
        assert!(matches!(read, Ok(()) | Err(MachineError::Damaged { .. })), "{case}: {read:?}");
        read.is_err()
    }
}

/// `FLIP_EVERY=1` flips every bit.
#[test]
fn damaged_file_is_reported_or_harmless() {
    let step = std::env::var("FLIP_EVERY").map_or(211, |step| step.parse().unwrap());
    let sample = Sample::new();
    for (file, bytes) in &sample.files {
        assert!(!sample.is_reported(file, Some(bytes), "intact"));
        sample.is_reported(file, None, "missing");
        for length in [0, bytes.len() / 2, bytes.len().saturating_sub(1)] {
            sample.is_reported(file, Some(&bytes[..length]), &format!("cut at {length}"));
        }
        // A high number of sections ends the process. The tests of `outrigger` have that case.
        let sections = bytes.windows(4).position(|name| name == b"TOC!").map(|at| at + 7);
        for bit in (1..bytes.len() * 8).step_by(step).filter(|bit| Some(bit / 8) != sections) {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            sample.is_reported(file, Some(&flipped), &format!("bit {bit}"));
        }
    }
}

#[test]
fn lost_or_reordered_batch_is_reported() {
    let (sample, file) = (Sample::new(), Path::new(JOURNAL));
    let journal = &sample.files[file];
    let mut start = 0;
    for &end in &sample.batches {
        let without = [&journal[..start], &journal[end..]].concat();
        assert!(sample.is_reported(file, Some(&without), "lost"), "batch at {start}");
        // A batch begins with a tag, a count of four bytes, and its place in the order.
        let mut later = journal.clone();
        later[start + 6] ^= 1;
        assert!(sample.is_reported(file, Some(&later), "later"), "batch at {start}");
        start = end;
    }
    let mut highest = journal.clone();
    highest[start + 12] ^= 0x80;
    assert!(sample.is_reported(file, Some(&highest), "highest"));
}

#[test]
fn store_that_ends_each_start_is_damaged() {
    let (sample, file) = (Sample::new(), Path::new("opening"));
    assert!(!sample.is_reported(file, Some(&[0; 2]), "two starts"));
    assert!(sample.is_reported(file, Some(&[0; 3]), "three starts"));
}
