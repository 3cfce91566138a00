//! A crash during a write can cut the store's journal at any byte. After the next start, the state
//! must match the applied index.

use std::fs;
use std::io::Write;
use std::path::Path;

use protocol::kv::command::encode_value;
use tempfile::TempDir;

use super::tests::{apply, open};
use super::*;

const JOURNAL: &str = "store-1/0.jnl";

/// Number of zeros after the cut. The store allocates its journal in advance, so a crash can leave
/// some.
const ZEROS: [u64; 2] = [0, 4096];

/// Applies a batch of two commands, and writes it to the journal.
fn apply_batch(machine: &mut Kv<DiskEngine>) {
    let next = machine.applied().index + 1;
    apply(machine, &["INCR n", &format!("PUT serial {next}")]);
    machine.sync().unwrap();
}

fn get(machine: &Kv<DiskEngine>, key: &str) -> CommandResult {
    machine.query(&Bytes::from(format!("GET {key}"))).unwrap()
}

/// Checks that the state matches the applied index, and contains only whole batches. Returns the
/// applied index.
fn check_state(machine: &Kv<DiskEngine>) -> u64 {
    let applied = machine.applied().index;
    assert_eq!(applied % 2, 0, "half a batch is applied");
    let value = |number: u64| {
        let text = (applied > 0).then(|| number.to_string());
        CommandResult::Done(encode_value(text.as_ref().map(String::as_bytes)))
    };
    assert_eq!(get(machine, "n"), value(applied / 2), "of {applied}");
    assert_eq!(get(machine, "serial"), value(applied.saturating_sub(1)), "of {applied}");
    applied
}

fn copy_directory(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for item in fs::read_dir(from).unwrap() {
        let item = item.unwrap();
        let target = to.join(item.file_name());
        if item.file_type().unwrap().is_dir() {
            copy_directory(&item.path(), &target);
        } else if item.path().extension().is_none_or(|extension| extension != "jnl") {
            fs::copy(item.path(), target).unwrap();
        }
    }
}

/// Returns the length of the journal without the zeros at its end.
fn written_bytes(directory: &Path) -> usize {
    let journal = fs::read(directory.join(JOURNAL)).unwrap();
    journal.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1)
}

#[test]
fn a_journal_cut_anywhere_opens_to_the_state_of_its_applied_index() {
    let directory = TempDir::new().unwrap();
    let mut machine = open(directory.path());
    apply_batch(&mut machine);
    let before = written_bytes(directory.path());
    apply_batch(&mut machine);
    let end = written_bytes(directory.path());
    let journal = fs::read(directory.path().join(JOURNAL)).unwrap();

    let mut seen = Vec::new();
    for (cut, zeros) in (before..=end).flat_map(|cut| ZEROS.map(|zeros| (cut, zeros))) {
        let copy = TempDir::new().unwrap();
        copy_directory(directory.path(), copy.path());
        // A torn batch was never synced.
        fs::remove_file(copy.path().join("synced")).unwrap();
        let mut file = fs::File::create(copy.path().join(JOURNAL)).unwrap();
        file.write_all(&journal[..cut]).unwrap();
        file.set_len(cut as u64 + zeros).unwrap();
        let mut machine = open(copy.path());
        seen.push(check_state(&machine));
        // The state machine continues from there.
        apply_batch(&mut machine);
        check_state(&machine);
    }
    seen.dedup();
    assert_eq!(seen, [2, 4], "the batch is in the state only if its last byte is in the journal");
}
