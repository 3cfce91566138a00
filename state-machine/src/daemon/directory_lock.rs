//! Keeps a second process out of a data directory.

use std::fs::{File, TryLockError};
use std::path::Path;

use crate::daemon::error::DaemonError;
use crate::os::files::create_directory;

/// Creates the directory and locks it until the returned file is closed.
pub(crate) fn lock(directory: &Path) -> Result<File, DaemonError> {
    let path = directory.join("lock");
    let refused = |source| DaemonError::Directory { path: path.clone(), source };
    create_directory(directory).map_err(refused)?;
    let file = File::options().create(true).truncate(false).write(true).open(&path);
    let file = file.map_err(refused)?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(DaemonError::Locked { path: path.clone() }),
        Err(TryLockError::Error(error)) => Err(refused(error)),
    }
}
