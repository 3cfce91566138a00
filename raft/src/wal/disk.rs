//! The file operations that log and snapshots need, and their implementation. Tests use a simulated
//! disk with faults.

use std::fs::{File, OpenOptions, TryLockError};
use std::io;
use std::num::NonZero;
use std::os::unix::fs::FileExt;
use std::path::Path;

use protocol::internal::system::drop_from_cache;
use protocol::large_file;
use protocol::shortage::retry;

/// The kernel's cache holds up to this many bytes together, and drops only whole pieces.
const CACHE_PIECE_BYTES: u64 = 2 << 20;

/// A file system. File names are durable only after [`Disk::sync_dir`].
pub trait Disk: Send + Sync {
    /// Creates a directory and its parents if they are missing, and makes their names durable.
    ///
    /// # Errors
    /// The error of the operating system. The directory may exist or not.
    fn create_dir(&self, dir: &Path) -> io::Result<()>;

    /// Returns the names in a directory, in no order. Skips names that are not UTF-8.
    ///
    /// # Errors
    /// The error of the operating system.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;

    /// Creates an empty file.
    ///
    /// # Errors
    /// `AlreadyExists`, or another error of the operating system.
    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>>;

    /// Opens an existing file for reading and writing.
    ///
    /// # Errors
    /// `NotFound`, or another error of the operating system.
    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>>;

    /// Opens an existing file for reading only.
    ///
    /// # Errors
    /// As for [`Disk::open`].
    fn open_to_read(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        self.open(path)
    }

    /// Renames a file. Atomically replaces a file with the new name.
    ///
    /// # Errors
    /// The error of the operating system. Nothing has changed.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Deletes a file.
    ///
    /// # Errors
    /// The error of the operating system.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Makes all earlier changes of names in this directory durable.
    ///
    /// # Errors
    /// The error of the operating system. Never retry, as for [`DiskFile::sync_data`].
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;

    /// Returns the free space of the file system, in bytes. `u64::MAX` if it is unknown.
    ///
    /// # Errors
    /// The error of the operating system.
    fn free_bytes(&self, _dir: &Path) -> io::Result<u64> {
        Ok(u64::MAX)
    }

    /// Takes an exclusive lock on this file, and creates the file if needed. The lock ends when the
    /// guard is dropped or the process ends.
    ///
    /// # Errors
    /// `WouldBlock` if the file is already locked, or another error of the operating system.
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Send>>;
}

/// An open file.
pub trait DiskFile: Send + Sync {
    /// Size in bytes.
    ///
    /// # Errors
    /// The error of the operating system.
    fn size_bytes(&self) -> io::Result<u64>;

    /// Cuts the file, or extends it with zeros. Reserves the space if the file system can.
    ///
    /// # Errors
    /// `StorageFull`, or another error of the operating system.
    fn resize(&self, bytes: u64) -> io::Result<()>;

    /// Fills the whole buffer with bytes from `offset`.
    ///
    /// # Errors
    /// `UnexpectedEof` after the end, or another error of the operating system.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;

    /// Writes all bytes at `offset`.
    ///
    /// # Errors
    /// The error of the operating system. A part of the bytes may be written.
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;

    /// Like [`DiskFile::write_at`], for many bytes that will be synced at once, and probably never read.
    /// The cache may drop as many bytes before them.
    ///
    /// # Errors
    /// The same.
    fn write_past_cache(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.write_at(bytes, offset)
    }

    /// Makes all earlier writes and the file size durable.
    ///
    /// # Errors
    /// The error of the operating system. Never retry: written data may be lost although reads
    /// still return it, and a second sync can succeed without writing it.
    fn sync_data(&self) -> io::Result<()>;
}

/// The real file system. It waits a short time for a free file descriptor.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealDisk;

impl Disk for RealDisk {
    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        let parents = || dir.ancestors().skip(1);
        let missing = parents().take_while(|parent| !parent.exists()).count();
        std::fs::create_dir_all(dir)?;
        parents().take(missing + 1).try_for_each(|parent| self.sync_dir(or_current_dir(parent)))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let names = retry(|| std::fs::read_dir(dir))?
            .map(|entry| Ok(entry?.file_name().into_string().ok()));
        names.filter_map(Result::transpose).collect()
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        let file = retry(|| OpenOptions::new().read(true).write(true).create_new(true).open(path))?;
        Ok(Box::new(large_file::kept(file)?))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        let file = retry(|| OpenOptions::new().read(true).write(true).open(path))?;
        Ok(Box::new(large_file::kept(file)?))
    }

    fn open_to_read(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(large_file::kept(retry(|| File::open(path))?)?))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        std::fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        large_file::remove(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        retry(|| File::open(dir))?.sync_all().map_err(failed_sync)
    }

    fn free_bytes(&self, dir: &Path) -> io::Result<u64> {
        let system = rustix::fs::statvfs(or_current_dir(dir))?;
        // Some file systems report 0 for all sizes.
        let is_known = system.f_blocks > 0;
        Ok(if is_known { system.f_bavail.saturating_mul(system.f_frsize) } else { u64::MAX })
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Send>> {
        let file =
            retry(|| OpenOptions::new().write(true).create(true).truncate(false).open(path))?;
        match file.try_lock() {
            Ok(()) => Ok(Box::new(file)),
            Err(TryLockError::WouldBlock) => Err(io::ErrorKind::WouldBlock.into()),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }
}

impl DiskFile for File {
    fn size_bytes(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn resize(&self, bytes: u64) -> io::Result<()> {
        if bytes > self.size_bytes()? {
            reserve(self, bytes)?;
        }
        self.set_len(bytes)
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.read_exact_at(buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.write_all_at(bytes, offset)
    }

    /// The cache then uses the same pages again. `O_DIRECT` would also save
    /// a copy, but some virtual disks take such writes more slowly.
    fn write_past_cache(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        if let Some((from, length)) = displaced(offset, bytes.len() as u64) {
            drop_from_cache(self, from, length.get());
        }
        self.write_all_at(bytes, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        Self::sync_data(self).map_err(failed_sync)
    }
}

/// Returns the start and the length of what a write displaces in the cache: a piece for each one that it fills.
fn displaced(offset: u64, bytes: u64) -> Option<(u64, NonZero<u64>)> {
    let [first, last] = [offset, offset + bytes].map(|at| at - at % CACHE_PIECE_BYTES);
    let length = NonZero::new(first.min(last - first))?;
    Some((first - length.get(), length))
}

/// Wraps the error, so that it never counts as a shortage: written data may be lost.
fn failed_sync(error: io::Error) -> io::Error {
    io::Error::new(error.kind(), error)
}

/// The parent of a relative name is the empty path, which system calls reject.
fn or_current_dir(path: &Path) -> &Path {
    if path.as_os_str().is_empty() { Path::new(".") } else { path }
}

/// Reserves space up to `bytes`, if the file system can.
fn reserve(file: &File, bytes: u64) -> io::Result<()> {
    use rustix::io::Errno;
    match rustix::fs::fallocate(file, rustix::fs::FallocateFlags::empty(), 0, bytes) {
        Ok(()) | Err(Errno::OPNOTSUPP | Errno::NOSYS | Errno::INVAL) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_displaces_as_many_whole_pieces_before_it_as_it_fills() {
        for (write, expected) in [
            ((0, 9), None),
            ((4, 1), None),
            ((5, 1), Some((2, 2))),
            ((9, 4), Some((4, 4))),
            ((3, 8), Some((0, 2))),
        ] {
            let found = displaced(write.0 << 20, write.1 << 20);
            assert_eq!(found.map(|(from, length)| (from >> 20, length.get() >> 20)), expected);
        }
    }

    #[test]
    fn displaced_bytes_are_read_like_any_others() {
        let (file, mut expected) = (tempfile::tempfile().unwrap(), Vec::new());
        for number in 1..=9 {
            let bytes = vec![number; 700_001];
            file.write_past_cache(&bytes, expected.len() as u64).unwrap();
            file.sync_data().unwrap();
            expected.extend(bytes);
        }
        let mut found = vec![0; expected.len()];
        DiskFile::read_at(&file, &mut found, 0).unwrap();
        assert!(found == expected);
    }

    #[test]
    fn failed_sync_is_no_shortage() {
        assert!(!protocol::shortage::is_cause_of(&failed_sync(rustix::io::Errno::NOMEM.into())));
    }
}
