//! The directory from which one start of a kept version runs.
//!
//! A program needs more than its own files: packages, data files, modules of its neighbours. So it runs
//! among links to all that lies around the originals. But a data directory is often part of a project, and
//! tools such as pytest follow links. So the links exist only while the program runs, and in a hidden
//! directory, which such tools do not enter. The kept copy has none.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

/// In the version store.
const DIRECTORY: &str = ".running";
/// Most links in one directory.
const MAX_LINKS: usize = 10_000;

/// Dropping it removes the directory, so it must outlive the program's process.
#[derive(Debug)]
pub(crate) struct Workplace {
    path: PathBuf,
    /// The directory of the copy's migrations, if the version has one.
    pub(crate) migrations: Option<PathBuf>,
}

impl Workplace {
    /// Creates an empty one.
    pub(super) fn new(store: &Path) -> io::Result<Self> {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let path = store.join(DIRECTORY).join(NEXT.fetch_add(1, Ordering::Relaxed).to_string());
        fs::create_dir_all(&path)?;
        Ok(Self { path, migrations: None })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for Workplace {
    fn drop(&mut self) {
        // The next start of this process tries again.
        drop(fs::remove_dir_all(&self.path));
    }
}

/// Gives a kept file a second name. Interpreters would follow a symbolic link, and look around its target.
pub(super) fn share(kept: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to.parent().unwrap_or(to))?;
    // Some file systems have no hard links.
    fs::hard_link(kept, to).or_else(|_refused| fs::copy(kept, to).map(drop))
}

pub(super) fn link_all(original: &Path, copy: &Path, except: &BTreeSet<PathBuf>) {
    for item in fs::read_dir(original).into_iter().flatten().flatten().take(MAX_LINKS) {
        // Python would take the cached code of the changed files.
        if item.file_name() != "__pycache__" && !except.contains(&item.path()) {
            // Fails where the copy has its own file.
            drop(symlink(item.path(), copy.join(item.file_name())));
        }
    }
}

/// Removes what a killed process has left, and the links that releases up to 0.1.12 made in the copies.
pub(super) fn remove_all(store: &Path) {
    drop(fs::remove_dir_all(store.join(DIRECTORY)));
    let mut unread = vec![store.to_owned()];
    while let Some(directory) = unread.pop() {
        for item in fs::read_dir(directory).into_iter().flatten().flatten() {
            match item.file_type() {
                Ok(kind) if kind.is_symlink() => drop(fs::remove_file(item.path())),
                Ok(kind) if kind.is_dir() => unread.push(item.path()),
                Ok(_) | Err(_) => {}
            }
        }
    }
}
