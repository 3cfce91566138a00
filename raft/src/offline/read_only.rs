//! A disk that can only be read.

use std::fs::File;
use std::io;
use std::path::Path;

use crate::wal::{Disk, DiskFile, RealDisk};

/// Changes nothing, and takes no lock.
#[derive(Clone, Copy, Debug)]
pub enum ReadOnlyDisk {
    /// Each change is an error.
    Strict,
    /// Acts as if it had tidied a directory, which a store of snapshots does when it opens.
    Quiet,
}

impl ReadOnlyDisk {
    fn tidy(self) -> io::Result<()> {
        if matches!(self, Self::Quiet) { Ok(()) } else { refused() }
    }
}

fn refused<T>() -> io::Result<T> {
    Err(io::ErrorKind::ReadOnlyFilesystem.into())
}

impl Disk for ReadOnlyDisk {
    fn create_dir(&self, _dir: &Path) -> io::Result<()> {
        self.tidy()
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        RealDisk.list(dir)
    }

    fn create(&self, _path: &Path) -> io::Result<Box<dyn DiskFile>> {
        refused()
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(protocol::large_file::kept(File::open(path)?)?))
    }

    fn rename(&self, _from: &Path, _to: &Path) -> io::Result<()> {
        self.tidy()
    }

    fn remove(&self, _path: &Path) -> io::Result<()> {
        self.tidy()
    }

    fn sync_dir(&self, _dir: &Path) -> io::Result<()> {
        self.tidy()
    }

    fn lock(&self, _path: &Path) -> io::Result<Box<dyn Send>> {
        refused()
    }
}
