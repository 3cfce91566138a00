//! Lets a [`SnapshotReader`] read a backup as it comes from the archive, so that it needs no copy on the disk.

use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::ArchiveError;
use super::file::OpenFile;
use crate::snapshots::storage::{SnapshotError, SnapshotReader};
use crate::wal::DiskFile;

/// A file that can be read only from its beginning to its end. The last read can be repeated.
#[derive(Clone)]
pub(super) struct BackupStream(Arc<Mutex<State>>);

struct State {
    file: OpenFile,
    /// What has come from the last read's offset on.
    kept: Vec<u8>,
    kept_from: u64,
    /// It tells a bucket that is out of reach from a damaged file, which the error of a disk cannot.
    failure: Option<ArchiveError>,
}

impl BackupStream {
    pub(super) fn new(file: OpenFile) -> Self {
        Self(Arc::new(Mutex::new(State { file, kept: Vec::new(), kept_from: 0, failure: None })))
    }

    pub(super) fn reader(&self, name: PathBuf) -> Result<SnapshotReader, SnapshotError> {
        let bytes = self.state().file.header.bytes;
        SnapshotReader::on(Box::new(self.clone()), name, bytes)
    }

    /// Returns why the backup could not be read.
    pub(super) fn blame(&self, error: &dyn std::fmt::Display) -> ArchiveError {
        let mut state = self.state();
        state.failure.take().unwrap_or_else(|| state.file.damaged(error))
    }

    pub(super) fn has_failed(&self) -> bool {
        self.state().failure.is_some()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl DiskFile for BackupStream {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let State { file, kept, kept_from, failure } = &mut *self.state();
        let passed = offset.checked_sub(*kept_from).and_then(|bytes| usize::try_from(bytes).ok());
        let passed = passed.filter(|passed| *passed <= kept.len()).ok_or(ErrorKind::NotSeekable)?;
        kept.drain(..passed);
        *kept_from = offset;

        let missing = buffer.len().saturating_sub(kept.len());
        if let Err(error) = file.read_into(kept, missing as u64) {
            *failure = Some(error);
            return Err(ErrorKind::Other.into());
        }
        buffer.copy_from_slice(&kept[..buffer.len()]);
        Ok(())
    }

    fn size_bytes(&self) -> io::Result<u64> {
        Ok(self.state().file.header.bytes)
    }

    fn resize(&self, _: u64) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn write_at(&self, _: &[u8], _: u64) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }
}
