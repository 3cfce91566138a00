//! Deletes large files without stalling the disk.
//!
//! A file system that tells its disk about free space does so for a whole file at once. For gigabytes,
//! the syncs of the log then wait longer than an election timeout. So the name goes at once, and the
//! content in steps, when no reader has the file any more.

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

/// Smaller files go at once. The log deletes many segments together, so they count as large.
const LARGE_BYTES: u64 = 32 << 20;
const STEP_BYTES: u64 = 4 << 20;
/// After each step, the disk is left alone for this many times as long.
const REST_FACTOR: u32 = 3;
const MAX_REST: Duration = Duration::from_millis(200);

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
    let mut bytes = if facts.nlink() == 0 { facts.len() } else { 0 };
    while bytes > 0 {
        let began = Instant::now();
        bytes = bytes.saturating_sub(STEP_BYTES);
        file.set_len(bytes)?;
        thread::sleep(MAX_REST.min(REST_FACTOR * began.elapsed()));
    }
    Ok(())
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
