//! Finds, recognises and replaces files.

use std::fs::{File, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::fchown;
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

/// Returns an absolute path without symbolic links. The directory itself may have been deleted.
pub(crate) fn real_path(path: &Path) -> io::Result<PathBuf> {
    let path = std::path::absolute(path)?;
    let in_parent = || Some(path.parent()?.canonicalize().ok()?.join(path.file_name()?));
    Ok(path.canonicalize().ok().or_else(in_parent).unwrap_or(path))
}

/// Replaces a file at once and durably. Without a `group`, the file gets that of any new file.
pub(crate) fn replace(
    file: &Path,
    content: &[u8],
    permissions: Permissions,
    group: Option<u32>,
) -> io::Result<()> {
    replace_with(file, |new| {
        new.write_all(content)?;
        if group.is_some() {
            fchown(&*new, None, group)?;
        }
        new.set_permissions(permissions)
    })
}

/// Replaces a file at once and durably by the one that `fill` has written. At first, only its owner may read that. After an error, the old file stays.
pub(crate) fn replace_with(
    file: &Path,
    fill: impl FnOnce(&mut File) -> io::Result<()>,
) -> io::Result<()> {
    let file = std::path::absolute(file)?;
    let directory = file.parent().unwrap_or(&file);
    let mut new = NamedTempFile::new_in(directory)?;
    fill(new.as_file_mut())?;

    // The content must be durable before it has the name, and the name before the caller goes on.
    new.as_file().sync_all()?;
    new.persist(&file)?;
    File::open(directory)?.sync_all()
}

/// An export is easily taken for a backup.
pub(crate) fn is_sqlite_file(path: &Path) -> bool {
    let mut head = [0; 6];
    File::open(path).and_then(|mut it| it.read_exact(&mut head)).is_ok() && head == *b"SQLite"
}
