//! Finds the process that uses a data directory. Does not take the lock, because then a raft
//! process could not start at the same time.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Returns the process that has this lock file open. Processes of other users or in other
/// containers are not visible. A child has the files of its parent until it starts its program,
/// and does not count.
pub(super) fn of(lock: &Path) -> Option<u32> {
    let wanted = fs::metadata(lock).ok()?;
    let is_lock = |file: &Path| {
        fs::metadata(file)
            .is_ok_and(|found| (found.dev(), found.ino()) == (wanted.dev(), wanted.ino()))
    };
    let processes = fs::read_dir("/proc").ok()?.flatten();
    let ids = processes.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let has_lock = |id: &u32| {
        let files = fs::read_dir(format!("/proc/{id}/fd")).into_iter().flatten().flatten();
        files.map(|file| file.path()).any(|file| is_lock(&file))
    };
    ids.filter(has_lock).find(|id| parent(*id).is_some_and(|parent| !has_lock(&parent)))
}

/// Returns `None` if the process has ended.
fn parent(id: u32) -> Option<u32> {
    let status = fs::read_to_string(format!("/proc/{id}/status")).ok()?;
    status.lines().find_map(|line| line.strip_prefix("PPid:")?.trim().parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_with_the_open_file_is_found() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("lock");
        assert_eq!(of(&path), None, "there is no such file");
        let open = fs::File::create(&path).unwrap();
        assert_eq!(of(&path), Some(std::process::id()));
        drop(open);
        assert_eq!(of(&path), None);
    }
}
