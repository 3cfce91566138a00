//! Finds damage that fjall does not report when it opens a store.
//!
//! fjall checks its blocks, but not its lists of tables, nor that its journals are complete and in
//! order. These checks do not read all data. One of them knows a file format of fjall.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use xxhash_rust::xxh3::xxh3_128;

use super::position::{FORMAT_WITH_STUBS, Position};
use crate::machine::MachineError;

const DOING: &str = "opening the store";
const SYNCED: &str = "synced";
const OPENING: &str = "opening";
/// After this number of starts that died while they opened the store, it counts as damaged.
const MAX_FATAL_STARTS: u64 = 3;

pub(super) fn damaged(path: &Path, what: &str) -> MachineError {
    MachineError::Damaged { doing: DOING, what: format!("{} {what}", path.display()) }
}

/// Refuses the data of a newer version.
pub(super) fn check_format(path: &Path, format: u8) -> Result<(), MachineError> {
    if format <= FORMAT_WITH_STUBS {
        return Ok(());
    }
    Err(MachineError::UnknownFormat(format!(
        "{} has format {format}, but this version reads up to format {FORMAT_WITH_STUBS}. Use a \
         newer version",
        path.display()
    )))
}

/// Notes that the store is durable up to `position`. The note itself need not be durable: an older
/// note, or none, only proves less.
pub(super) fn note_synced(directory: &Path, position: Position) {
    let mut bytes = [&[position.format][..], &position.applied.index.to_le_bytes()].concat();
    bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
    drop(open_to_write(&directory.join(SYNCED)).and_then(|file| file.write_all_at(&bytes, 0)));
}

/// Returns the index that the store has at least.
pub(super) fn synced_index(directory: &Path) -> Result<u64, MachineError> {
    let bytes = read(&directory.join(SYNCED))?.unwrap_or_default();
    match bytes.split_last_chunk() {
        Some((fields @ [format, index @ ..], checksum))
            if crc32c::crc32c(fields) == u32::from_le_bytes(*checksum) =>
        {
            check_format(directory, *format)?;
            Ok(index.try_into().map_or(0, u64::from_le_bytes))
        }
        Some(_) | None => Ok(0),
    }
}

/// Checks the list of tables of both keyspaces: that of fjall, and ours. fjall writes the number
/// and the checksum of the list to `current`, but does not compare the checksum.
pub(super) fn check_manifests(store: &Path) -> Result<(), MachineError> {
    for keyspace in fs::read_dir(store.join("keyspaces")).into_iter().flatten() {
        let keyspace = keyspace.map_err(MachineError::storage(DOING))?.path();
        if !keyspace.is_dir() {
            continue;
        }
        let needed = |path: &Path| read(path)?.ok_or_else(|| damaged(path, "is missing"));
        let path = keyspace.join("current");
        let current = needed(&path)?;
        let (number, checksum) =
            current.split_first_chunk().ok_or_else(|| damaged(&path, "is truncated"))?;
        let path = keyspace.join(format!("v{}", u64::from_le_bytes(*number)));
        if !checksum.starts_with(&xxh3_128(&needed(&path)?).to_le_bytes()) {
            return Err(damaged(&path, "has a wrong checksum"));
        }
    }
    Ok(())
}

/// Runs `open`. A damaged length can make fjall panic, or ask for so much memory that the process
/// dies. The length of the file `opening` counts such starts.
pub(super) fn guard_opening<T>(
    directory: &Path,
    open: impl FnOnce() -> Result<T, MachineError>,
) -> Result<T, MachineError> {
    let path = directory.join(OPENING);
    let starts = path.metadata().map_or(0, |file| file.len());
    let opened = if starts < MAX_FATAL_STARTS {
        // On a full disk, the start is not counted.
        drop(open_to_write(&path).and_then(|file| file.set_len(starts + 1)));
        catch_unwind(AssertUnwindSafe(open))
            .unwrap_or_else(|_logged| Err(damaged(directory, "has a file that cannot be decoded")))
    } else {
        Err(damaged(directory, &format!("did not open: {starts} starts crashed or were killed")))
    };
    drop(fs::remove_file(path));
    opened
}

/// Returns the content of a file; `None` if it does not exist.
pub(super) fn read(path: &Path) -> Result<Option<Vec<u8>>, MachineError> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some).map_err(MachineError::storage(DOING)),
    }
}

fn open_to_write(path: &Path) -> io::Result<File> {
    File::options().create(true).truncate(false).write(true).open(path)
}
