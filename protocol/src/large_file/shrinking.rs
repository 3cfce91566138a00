//! Frees the content of a large file in steps.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The steps for which a caller waits.
const STEP_BYTES: u64 = 32 << 20;

/// Shortens a file of this size until it is empty. `pace` runs after each step.
pub(super) fn shrink_in_steps(
    file: &File,
    mut bytes: u64,
    step_bytes: u64,
    mut pace: impl FnMut() -> io::Result<()>,
) -> io::Result<()> {
    while bytes > 0 {
        bytes = bytes.saturating_sub(step_bytes);
        file.set_len(bytes)?;
        pace()?;
    }
    Ok(())
}

/// Empties the large files at or below a temporary path, which nothing reads any more.
///
/// Unlike [`remove`](super::remove), it waits for the end, because the caller may need the room next, or may end.
pub fn empty_in_steps(path: &Path) {
    let Ok(facts) = fs::symlink_metadata(path) else { return };
    if facts.is_dir() {
        for item in fs::read_dir(path).into_iter().flatten().flatten() {
            empty_in_steps(&item.path());
        }
    } else if facts.is_file()
        && facts.nlink() == 1
        && facts.len() > STEP_BYTES
        && let Ok(file) = File::options().write(true).open(path)
    {
        // After a failure, the rest goes with the name.
        drop(shrink_in_steps(&file, facts.len(), STEP_BYTES, || file.sync_data()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_files_without_another_name_are_emptied() {
        let root = tempfile::tempdir().unwrap();
        let path = |name| root.path().join(name);
        fs::create_dir_all(path("temporary/inner")).unwrap();
        let files = ["temporary/inner/own", "hard", "soft"].map(|name| {
            let file = File::create(path(name)).unwrap();
            file.set_len(2 * STEP_BYTES + 1).unwrap();
            file
        });
        fs::hard_link(path("hard"), path("temporary/hard")).unwrap();
        std::os::unix::fs::symlink(path("soft"), path("temporary/soft")).unwrap();
        empty_in_steps(&path("temporary"));
        assert_eq!(files.map(|it| it.metadata().unwrap().len() == 0), [true, false, false]);
    }
}
