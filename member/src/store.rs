//! The file with the id, incarnation and tags of this member: `data/member/identity`.
//!
//! | offset | bytes | content |
//! |---|---|---|
//! | 0 | 8 | `OUTRMEMB` |
//! | 8 | 1 | version, 1 |
//! | 9 | … | [`Saved`] as postcard |
//! | end − 4 | 4 | CRC32C of everything before, big-endian |
//!
//! Each save replaces the file atomically: write a temporary file, sync it, rename it, sync the
//! directory. `data/member/lock` prevents a second process from using the directory.

#[cfg(test)]
mod crash_tests;

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use protocol::member::Tags;
use protocol::shortage::retry;
use serde::{Deserialize, Serialize};

use crate::swim::{Incarnation, MemberId};

const MAGIC: [u8; 8] = *b"OUTRMEMB";
const VERSION: u8 = 1;
/// Incarnations are reserved in blocks. So a refutation never waits for the disk.
const BLOCK: u64 = 1_000;
/// Limit for reading the file. A longer file is damaged.
const MAX_FILE_BYTES: u64 = 64 << 10;

/// Content of the file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saved {
    /// Member id; never changes.
    pub id: MemberId,
    /// Highest incarnation that may be used before the next save.
    pub reserved: Incarnation,
    /// The tags that were set last.
    pub tags: Tags,
}

impl Saved {
    /// Returns true if more than half of the reserved block is used.
    pub(crate) fn needs_new_block(&self, used: Incarnation) -> bool {
        used.0 + BLOCK / 2 > self.reserved.0
    }

    /// Reserves a new block above `used`.
    #[must_use]
    pub(crate) fn with_reserved_above(self, used: Incarnation) -> Self {
        let end = (used.0 + BLOCK).min(Incarnation::MAX.0);
        Self { reserved: self.reserved.max(Incarnation(end)), ..self }
    }
}

/// Why the data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// No permission, no space, or no directory.
    #[error("cannot use {}: {source}. Check owner, permissions and free space, or choose another --data-dir", path.display())]
    Unusable {
        /// Path of the file or directory.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// Another process uses the directory.
    #[error("{} is locked by another member process. Stop it, or choose another --data-dir", path.display())]
    Locked {
        /// Path of the lock file.
        path: PathBuf,
    },
    /// Wrong checksum, or invalid content.
    #[error("{} is damaged: {reason}. Delete it: the node then starts as a new member, and no other data is lost", path.display())]
    Damaged {
        /// Path of the file.
        path: PathBuf,
        /// Cause.
        reason: String,
    },
}

/// The data directory, locked until this is dropped.
#[derive(Debug)]
pub struct Store {
    directory: PathBuf,
    _lock: File,
}

impl Store {
    /// Creates the directory if it does not exist, and locks it.
    ///
    /// # Errors
    /// The directory is not writable, or another process has locked it.
    pub fn open(directory: &Path) -> Result<Self, StoreError> {
        let unwritable = |path: &Path| {
            let path = path.to_owned();
            move |source| StoreError::Unusable { path, source }
        };
        fs::create_dir_all(directory).map_err(unwritable(directory))?;
        let path = directory.join("lock");
        let mut options = OpenOptions::new();
        let options = options.create(true).truncate(false).write(true);
        let lock = options.open(&path).map_err(unwritable(&path))?;
        match lock.try_lock() {
            Ok(()) => Ok(Self { directory: directory.to_owned(), _lock: lock }),
            Err(TryLockError::WouldBlock) => Err(StoreError::Locked { path }),
            Err(TryLockError::Error(source)) => Err(StoreError::Unusable { path, source }),
        }
    }

    /// Loads the last saved content. Returns None at the first start.
    ///
    /// # Errors
    /// The file cannot be read or is damaged.
    pub fn load(&self) -> Result<Option<Saved>, StoreError> {
        load(&RealDisk, &self.directory)
    }

    /// Replaces the saved content. Blocks until it is durable.
    ///
    /// # Errors
    /// The directory is not writable. The file has either the old or the new content.
    pub fn save(&self, saved: &Saved) -> Result<(), StoreError> {
        replace(&RealDisk, &self.directory, saved)
            .map_err(|source| StoreError::Unusable { path: path(&self.directory), source })
    }
}

/// File operations. Tests simulate power failures.
trait Disk {
    fn read(&self, path: &Path) -> io::Result<Vec<u8>>;
    /// Creates or replaces a file and syncs its content. Its name is not durable yet.
    fn write_synced(&self, path: &Path, bytes: &[u8]) -> io::Result<()>;
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Makes created and renamed files durable.
    fn sync_directory(&self, directory: &Path) -> io::Result<()>;
}

struct RealDisk;

impl Disk for RealDisk {
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        File::open(path)?.take(MAX_FILE_BYTES).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    fn write_synced(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let mut file = retry(|| File::create(path))?;
        file.write_all(bytes)?;
        file.sync_all()
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        retry(|| File::open(directory))?.sync_all()
    }
}

fn path(directory: &Path) -> PathBuf {
    directory.join("identity")
}

fn load(disk: &impl Disk, directory: &Path) -> Result<Option<Saved>, StoreError> {
    let path = path(directory);
    let bytes = match disk.read(&path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(source) => return Err(StoreError::Unusable { path, source }),
    };
    let damaged = |reason: &str| StoreError::Damaged { path, reason: reason.to_owned() };
    decode(&bytes).map(Some).map_err(damaged)
}

fn replace(disk: &impl Disk, directory: &Path, saved: &Saved) -> io::Result<()> {
    let temporary = directory.join("identity.tmp");
    disk.write_synced(&temporary, &encode(saved))?;
    disk.rename(&temporary, &path(directory))?;
    disk.sync_directory(directory)
}

fn encode(saved: &Saved) -> Vec<u8> {
    let mut bytes = [&MAGIC[..], &[VERSION]].concat();
    postcard::to_extend(saved, &mut bytes).expect("plain data encodes into memory");
    let crc = crc32c::crc32c(&bytes);
    bytes.extend_from_slice(&crc.to_be_bytes());
    bytes
}

fn decode(bytes: &[u8]) -> Result<Saved, &'static str> {
    let (rest, crc) = bytes.split_last_chunk::<4>().ok_or("the file is too short")?;
    let rest = rest.strip_prefix(&MAGIC).ok_or("the file does not start with OUTRMEMB")?;
    if crc32c::crc32c(&bytes[..bytes.len() - 4]).to_be_bytes() != *crc {
        return Err("wrong checksum");
    }
    let Some((&VERSION, saved)) = rest.split_first() else {
        return Err("it was written by another version of the program");
    };
    match postcard::take_from_bytes::<Saved>(saved) {
        Ok((saved, [])) if saved.id != MemberId(0) && saved.tags.check().is_ok() => Ok(saved),
        Ok(_) | Err(_) => Err("invalid content"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn saved() -> Saved {
        let tags = Tags { cluster: Some(9), role: "voter".to_owned(), ..Tags::default() };
        Saved { id: MemberId(7), reserved: Incarnation(3), tags }
    }

    #[test]
    fn every_flipped_bit_and_every_cut_is_noticed() {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(directory.path()).unwrap();
        let whole = encode(&saved());
        let refused = |bytes: &[u8]| {
            fs::write(path(&store.directory), bytes).unwrap();
            matches!(store.load(), Err(StoreError::Damaged { .. }))
        };
        for bit in 0..whole.len() * 8 {
            let mut damaged = whole.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(refused(&damaged), "bit {bit}");
        }
        for length in 0..whole.len() {
            assert!(refused(&whole[..length]), "cut at {length}");
        }
        // Files with a correct checksum: of another version, and without an id.
        let with_checksum = |mut bytes: Vec<u8>| {
            bytes.truncate(bytes.len() - 4);
            let crc = crc32c::crc32c(&bytes).to_be_bytes();
            [bytes, crc.to_vec()].concat()
        };
        let mut newer = whole.clone();
        newer[MAGIC.len()] += 1;
        assert!(refused(&with_checksum(newer)), "another version");
        assert!(refused(&encode(&Saved { id: MemberId(0), ..saved() })), "id 0");
        File::create(path(&store.directory)).unwrap().set_len(1 << 40).unwrap();
        assert!(matches!(store.load(), Err(StoreError::Damaged { .. })), "a huge file");
    }

    #[test]
    fn unreadable_file_is_not_reported_as_unwritable() {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(directory.path()).unwrap();
        // Root can read any file, but no directory.
        fs::create_dir(path(directory.path())).unwrap();
        let error = store.load().unwrap_err().to_string();
        assert!(error.contains("identity") && !error.contains("write"), "{error}");
    }

    #[test]
    fn incarnations_are_reserved_in_advance() {
        let first = saved().with_reserved_above(Incarnation(1));
        assert_eq!(first.reserved, Incarnation(1_001));
        assert!(
            !first.needs_new_block(Incarnation(501)) && first.needs_new_block(Incarnation(502))
        );
        assert_eq!(first.clone().with_reserved_above(Incarnation(0)), first);
    }
}
