//! The files of a busy history: with them, the store on disk stays equal to one in memory.

use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::{env, fs, process};

use protocol::etcd::messages::{CompactionRequest, PutRequest};

use super::history::MAX_HISTORY_BYTES;
use super::history_tests::encoded;
use super::tests::{dump, entries, open, restore};
use super::*;
use crate::os::crash_point::CRASH_POINT;

/// Environment variable for the child process: its data directory.
const DIRECTORY: &str = "STATE_MACHINE_CRASH_DIRECTORY";
const CRASH_TEST: &str = "kv::page_tests::crash_between_file_and_batch_loses_no_page";
const VALUE_BYTES: usize = 50_000;
/// After this many puts, the oldest pages are deleted.
const FULL: u64 = MAX_HISTORY_BYTES / (2 * VALUE_BYTES as u64);

/// Applies puts up to an index. Batches have very different sizes, so only some get a file.
fn write_until(store: &mut dyn Machine, last: u64) {
    for index in store.applied().index + 1..=last {
        let (key, value) =
            ((index % 3).to_string(), format!("{index:10}").repeat(VALUE_BYTES / 10));
        let put = PutRequest { key: key.into(), value: value.into(), ..PutRequest::default() };
        store.apply(&entries(&[&encoded(put)])).unwrap();
        if index % 60 < 2 || index == last {
            store.sync().unwrap();
        }
    }
}

fn state_at(index: u64) -> Vec<u8> {
    let mut store = Kv::new(MemoryEngine::new());
    write_until(&mut store, index);
    dump(&store)
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(directory.join("store-1/pages")).into_iter().flatten();
    files.map(|file| file.unwrap().path()).collect()
}

#[test]
fn files_are_bounded_and_keep_the_history_over_restarts() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    let format = || fs::read(path.join("synced")).unwrap()[0];
    write_until(&mut open(path), 2);
    assert_eq!((format(), files(path).len()), (3, 0), "a quiet store keeps its format");
    for last in [100, FULL + 50, 2 * FULL] {
        write_until(&mut open(path), last);
        assert!(dump(&open(path)) == state_at(last), "another state at {last}");
        let bytes: u64 = files(path).iter().map(|file| file.metadata().unwrap().len()).sum();
        assert!((4 << 20..MAX_HISTORY_BYTES + (5 << 20)).contains(&bytes), "{bytes} at {last}");
    }
    assert_eq!(format(), 4);

    let mut store = open(path);
    let (mut pinned, mut body) = (store.snapshot().unwrap(), Vec::new());
    let compaction = CompactionRequest { revision: (2 * FULL).cast_signed() };
    store.apply(&entries(&[&encoded(compaction)])).unwrap();
    store.sync().unwrap();
    pinned.read_to_end(&mut body).unwrap();
    assert!(body == state_at(2 * FULL), "a snapshot keeps its files");
    drop(pinned);
    store.sync().unwrap();
    assert_eq!(files(path), [] as [PathBuf; 0]);

    // The pages of a snapshot are in fjall, and newer ones follow in files.
    restore(&mut store, &body, 2 * FULL).unwrap();
    write_until(&mut store, 2 * FULL + 100);
    assert!(dump(&store) == state_at(2 * FULL + 100));
}

#[test]
fn damaged_file_of_pages_is_reported() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    write_until(&mut open(path), 10);
    let file = files(path).pop().unwrap();
    let intact = fs::read(&file).unwrap();
    let mut flipped = intact.clone();
    flipped[intact.len() / 2] ^= 1;
    for content in [Some(&flipped[..]), Some(&intact[..intact.len() - 1]), None] {
        content.map_or_else(|| fs::remove_file(&file), |bytes| fs::write(&file, bytes)).unwrap();
        assert!(matches!(DiskEngine::verify(path), Err(MachineError::Damaged { .. })));
    }
    fs::write(&file, intact).unwrap();
    assert!(dump(&open(path)) == state_at(10));
}

#[test]
fn crash_between_file_and_batch_loses_no_page() {
    let last = FULL + 130;
    if let Some(directory) = env::var_os(DIRECTORY) {
        return write_until(&mut open(directory.as_ref()), last);
    }
    for step in ["wrote a file of pages", "removed a file of pages"] {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        write_until(&mut open(path), 30);
        let mut child = process::Command::new(env::current_exe().unwrap());
        child.args(["--exact", CRASH_TEST]).env(CRASH_POINT, step).env(DIRECTORY, path);
        let output = child.output().unwrap();
        assert_eq!(output.status.signal(), Some(6), "{step}: {output:?}");

        let mut store = open(path);
        assert!(dump(&store) == state_at(store.applied().index), "{step}: another state");
        write_until(&mut store, last);
        drop(store);
        assert!(dump(&open(path)) == state_at(last), "{step}: another state later");
    }
}
