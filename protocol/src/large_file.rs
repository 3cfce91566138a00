//! Writes and deletes large files without stalling the disk.
//!
//! The kernel collects gigabytes in its cache, and then writes them in one burst, for whose end the syncs of
//! the log must wait. So a large file is [synced in steps](Paced), even if it need not be durable.
//!
//! A file system that tells its disk about free space does so for a whole file at once. For gigabytes,
//! the syncs of the log then wait longer than an election timeout. So the name goes at once, and the
//! content in steps, when no reader has the file any more.

pub(crate) mod shrinking;

use std::fs::{self, File, TryLockError};
use std::io::{self, BufReader, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use self::shrinking::shrink_in_steps;

/// Smaller files go at once. The log deletes many segments together, so they count as large.
const LARGE_BYTES: u64 = 32 << 20;
const STEP_BYTES: u64 = 4 << 20;
const COPY_BYTES: usize = 256 << 10;
/// After each step of a removal, the disk is left alone for this many times as long.
const REST_FACTOR: u32 = 3;
const MAX_REST: Duration = Duration::from_millis(200);

/// Syncs a file after each few megabytes, but not at its end.
#[derive(Debug)]
pub struct Paced<'a> {
    file: &'a File,
    /// `None` for a pipe or a device, which cannot be synced.
    unsynced_bytes: Option<u64>,
}

impl<'a> Paced<'a> {
    /// Writes at the present position of this file.
    pub fn new(file: &'a File) -> Self {
        Self { file, unsynced_bytes: file.metadata().is_ok_and(|it| it.is_file()).then_some(0) }
    }

    /// Like [`io::copy`].
    ///
    /// # Errors
    /// A read, a write or a sync fails.
    pub fn copy(from: impl Read, to: &'a File) -> io::Result<u64> {
        io::copy(&mut BufReader::with_capacity(COPY_BYTES, from), &mut Self::new(to))
    }
}

impl Write for Paced<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(unsynced) = &mut self.unsynced_bytes else { return self.file.write(bytes) };
        if *unsynced >= STEP_BYTES {
            self.file.sync_data()?;
            *unsynced = 0;
        }
        self.file.write(bytes).inspect(|written| *unsynced += *written as u64)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Keeps the content of a file while it is open, even if it is [removed](remove).
///
/// # Errors
/// `NotFound`: it has just been removed.
pub fn kept(file: File) -> io::Result<File> {
    // Without locks, nothing is shrunk.
    let is_locked = matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock));
    let is_gone = is_locked && file.metadata()?.nlink() == 0;
    if is_gone { Err(io::ErrorKind::NotFound.into()) } else { Ok(file) }
}

/// Like [`fs::remove_file`]. Whoever may still read the file must have it [`kept`].
///
/// # Errors
/// The name cannot be removed.
pub fn remove(path: &Path) -> io::Result<()> {
    // On a tight disk, the caller may need the space at once.
    let free = || rustix::fs::statvfs(path).map_or(0, |it| it.f_bavail.saturating_mul(it.f_frsize));
    let is_large = fs::symlink_metadata(path)
        .is_ok_and(|it| it.is_file() && it.len() >= LARGE_BYTES && free() / 2 >= it.len());
    let file = is_large.then(|| File::options().write(true).open(path));
    fs::remove_file(path)?;
    if let Some(Ok(file)) = file {
        // After any failure, the rest goes when the file is closed.
        drop(thread::Builder::new().name("shrink".to_owned()).spawn(move || shrink(&file)));
    }
    Ok(())
}

/// Like [`fs::remove_dir_all`], with [`remove`] for each file.
///
/// # Errors
/// A part of the directory stays.
pub fn remove_all(directory: &Path) -> io::Result<()> {
    if fs::symlink_metadata(directory)?.is_dir() {
        for path in fs::read_dir(directory)?.flatten().map(|item| item.path()) {
            drop(remove(&path).or_else(|_| remove_all(&path)));
        }
    }
    fs::remove_dir_all(directory)
}

#[allow(clippy::disallowed_methods, reason = "the pause is the purpose")]
fn shrink(file: &File) -> io::Result<()> {
    file.lock()?;
    let facts = file.metadata()?;
    // Another name keeps the content.
    let bytes = if facts.nlink() == 0 { facts.len() } else { 0 };

    let mut began = Instant::now();
    shrink_in_steps(file, bytes, STEP_BYTES, || {
        thread::sleep(MAX_REST.min(REST_FACTOR * began.elapsed()));
        began = Instant::now();
        Ok(())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn large(path: &Path) -> File {
        let file = File::create(path).unwrap();
        file.set_len(LARGE_BYTES).unwrap();
        file
    }

    fn wait_until_empty(file: &File) {
        let began = Instant::now();
        while file.metadata().unwrap().len() > 0 {
            assert!(began.elapsed() < Duration::from_mins(1), "the file keeps its content");
            thread::yield_now();
        }
    }

    #[test]
    fn large_file_is_synced_in_steps() {
        let file = tempfile::tempfile().unwrap();
        let (mut paced, piece) = (Paced::new(&file), vec![7; COPY_BYTES]);
        let mut most = None;
        for _ in 0..40 {
            paced.write_all(&piece).unwrap();
            most = most.max(paced.unsynced_bytes);
        }
        assert_eq!(most, Some(STEP_BYTES));
        assert_eq!(file.metadata().unwrap().len(), 40 * COPY_BYTES as u64);
    }

    #[test]
    fn pipe_takes_a_large_copy() {
        let (mut reader, writer) = io::pipe().unwrap();
        let read = thread::spawn(move || io::copy(&mut reader, &mut io::sink()).unwrap());
        let pipe = File::from(std::os::fd::OwnedFd::from(writer));
        assert_eq!(Paced::copy(io::repeat(7).take(LARGE_BYTES), &pipe).unwrap(), LARGE_BYTES);
        drop(pipe);
        assert_eq!(read.join().unwrap(), LARGE_BYTES);
    }

    #[test]
    fn content_goes_after_the_last_reader() {
        let directory = tempfile::tempdir().unwrap();
        let tree = directory.path().join("tree");
        fs::create_dir_all(tree.join("inner")).unwrap();
        let (read, unread) = (large(&tree.join("read")), large(&tree.join("inner/unread")));
        let reader = kept(File::open(tree.join("read")).unwrap()).unwrap();
        remove_all(&tree).unwrap();
        assert!(!tree.exists());
        wait_until_empty(&unread);
        assert_eq!(reader.metadata().unwrap().len(), LARGE_BYTES);
        drop(reader);
        wait_until_empty(&read);
    }

    #[test]
    fn file_with_another_name_keeps_its_content() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name| directory.path().join(name);
        let file = large(&path("file"));
        std::os::unix::fs::symlink(path("file"), path("soft")).unwrap();
        remove(&path("soft")).unwrap();
        shrink(&file).unwrap();
        assert_eq!(fs::metadata(path("file")).unwrap().len(), LARGE_BYTES);
    }
}
