//! The file operations that log and snapshots need, and their implementation. Tests use a simulated
//! disk with faults.

use std::fs::{File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use protocol::large_file;
use protocol::shortage::retry;
use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};

/// What the kernel's cache holds together.
const PAGE_BYTES: u64 = 4096;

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
    /// No other thread may use the file meanwhile.
    ///
    /// # Errors
    /// The same.
    #[doc(hidden)]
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

    /// The first and the last page go through the cache: other writes share them, and the last is read back.
    fn write_past_cache(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let first = offset.next_multiple_of(PAGE_BYTES);
        let last = (offset + bytes.len() as u64).saturating_sub(1) / PAGE_BYTES * PAGE_BYTES;
        if first >= last {
            return self.write_all_at(bytes, offset);
        }
        let at = |place| usize::try_from(place - offset).expect("it is within the bytes");
        self.write_all_at(&bytes[..at(first)], offset)?;
        write_directly(self, &bytes[at(first)..at(last)], first)?;
        self.write_all_at(&bytes[at(last)..], last)
    }

    fn sync_data(&self) -> io::Result<()> {
        Self::sync_data(self).map_err(failed_sync)
    }
}

/// Writes with `O_DIRECT`, unless the file system lacks that, or needs another alignment.
fn write_directly(file: &File, pages: &[u8], offset: u64) -> io::Result<()> {
    let usual = fcntl_getfl(file)?;
    if fcntl_setfl(file, usual | OFlags::DIRECT).is_ok() {
        let written = file.write_all_at(pages, offset);
        fcntl_setfl(file, usual)?;
        if !written.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::InvalidInput) {
            return written;
        }
    }
    file.write_all_at(pages, offset)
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

    /// The cache has the old bytes of the file. A direct write needs an aligned buffer, which most here are not.
    #[test]
    fn write_past_the_cache_is_read_like_any_other() {
        let (file, mut expected) = (tempfile::tempfile().unwrap(), vec![0; 1 << 20]);
        file.write_all_at(&expected, 0).unwrap();
        let source: Vec<u8> = (0..200_000).map(|_| rand::random()).collect();
        let (aligned, mut offset) = (source.as_ptr().align_offset(4096), 0);
        for skew in [0, 1, 512] {
            for bytes in [0, 512, 3584, 8192, 8704, 100_352, 12_288] {
                let bytes = &source[aligned + skew..][..bytes];
                file.write_past_cache(bytes, offset as u64).unwrap();
                expected[offset..][..bytes.len()].copy_from_slice(bytes);
                offset += bytes.len();
                let mut found = vec![0; expected.len() - 1];
                DiskFile::read_at(&file, &mut found, 1).unwrap();
                assert!(found == expected[1..], "up to {offset}");
            }
        }
    }

    #[test]
    fn failed_sync_is_no_shortage() {
        assert!(!protocol::shortage::is_cause_of(&failed_sync(rustix::io::Errno::NOMEM.into())));
    }
}
