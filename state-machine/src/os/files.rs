//! Durable changes of files.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use crate::os::crash_point::crash_point;

/// The directory of a state machine in which its damaged files are set aside.
pub(crate) const DAMAGED: &str = "damaged";

/// Replaces a file atomically and durably. After an error, the old file is unchanged. Exception: if
/// only the last sync failed, the new file is in place, but may not survive a power failure.
pub(crate) fn replace_file(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let temporary = path.with_extension("new");
    let mut file = File::create(&temporary)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    crash_point("wrote the new file");
    fs::rename(&temporary, path)?;
    crash_point("renamed the new file");
    let directory = path.parent().filter(|directory| !directory.as_os_str().is_empty());
    sync_directory(directory.unwrap_or(Path::new(".")))
}

/// Creates a directory and its missing parents, and makes their names durable.
pub(crate) fn create_directory(directory: &Path) -> io::Result<()> {
    let directory = std::path::absolute(directory)?;
    let missing = directory.ancestors().take_while(|path| !path.exists()).count();
    fs::create_dir_all(&directory)?;
    // An earlier call may have crashed before its sync. The parent of an old one need not be readable.
    match directory.ancestors().skip(1).take(missing.max(1)).try_for_each(sync_directory) {
        Err(error) if missing == 0 && error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        synced => synced,
    }
}

/// Makes created, renamed and removed files of a directory durable.
pub(crate) fn sync_directory(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}
