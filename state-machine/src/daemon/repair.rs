//! Repairs a damaged state machine by emptying its directory. `raft` then restores its snapshot,
//! and sends the entries after it.
//!
//! The files move to the subdirectory `damaged`, where they replace those of the repair before. An
//! intact attachment stays, so the directory still refuses other clusters and older boots.

use std::collections::VecDeque;
use std::ffi::OsString;
use std::fs;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::machine::MachineError;
use crate::machine::attachment::{ATTACHMENT_FILE, AttachmentFile, AttachmentStore};
use crate::machine::hosted::AnyMachine;
use crate::os::files::{DAMAGED, sync_directory};
use crate::programs::versions;

/// Name of that directory until all files are in it.
const UNFINISHED: &str = "damaged.new";
const STAYING: [&str; 7] = [
    DAMAGED,
    UNFINISHED,
    ATTACHMENT_FILE,
    "lock",
    "program.lock",
    "lost+found",
    versions::DIRECTORY,
];
const DOING: &str = "moving damaged files aside";

/// With more repairs than this in [`REPAIR_WINDOW`], the disk is probably broken.
const MAX_REPAIRS: usize = 5;
const REPAIR_WINDOW: Duration = Duration::from_mins(10);

/// Times of the last repairs.
#[derive(Default)]
pub(crate) struct Repairs(VecDeque<Instant>);

impl Repairs {
    /// Counts a repair. Returns `false` if there were too many.
    pub(crate) fn allow(&mut self, now: Instant) -> bool {
        self.0.retain(|time| now.duration_since(*time) < REPAIR_WINDOW);
        self.0.push_back(now);
        self.0.len() <= MAX_REPAIRS
    }
}

/// Call it before the state machine is opened. Finishes an interrupted repair. Sets the state aside
/// if its attachment is damaged, because its owner is then unknown.
pub(crate) fn prepare(directory: &Path) -> Result<(), MachineError> {
    if directory.join(UNFINISHED).exists() {
        move_files(directory).map_err(MachineError::storage(DOING))?;
    }
    AttachmentFile::new(directory).load().map(drop).or_else(|error| set_aside(directory, error))
}

/// Returns the state machine, unless it has a state but no attachment.
pub(crate) fn with_owner(
    machine: AnyMachine,
    directory: &Path,
) -> Result<AnyMachine, MachineError> {
    if machine.applied().index > 0 && AttachmentFile::new(directory).load()?.is_none() {
        let what = format!("{} is missing", directory.join(ATTACHMENT_FILE).display());
        return Err(MachineError::Damaged { doing: "reading the attachment", what });
    }
    Ok(machine)
}

/// Removes the attachment if it is damaged.
pub(crate) fn forget_damaged_owner(directory: &Path) -> Result<(), MachineError> {
    if has_damaged_attachment(directory) {
        tracing::warn!(path = %directory.display(), "the attachment is damaged; replacing it");
        AttachmentFile::new(directory).remove()?;
    }
    Ok(())
}

/// Empties the directory of a closed state machine. Returns `error` if that cannot help.
pub(crate) fn set_aside(directory: &Path, error: MachineError) -> Result<(), MachineError> {
    let MachineError::Damaged { doing, what } = &error else { return Err(error) };
    if files_to_move(directory).map_err(MachineError::storage(DOING))?.is_empty() {
        return Err(error);
    }
    tracing::error!(
        damage = format!("while {doing}: {what}"),
        moved_to = %directory.join(DAMAGED).display(),
        "the state machine's data is damaged; rebuilding it from raft's snapshot and log. Check \
         the disk"
    );
    move_files(directory).map_err(MachineError::storage(DOING))
}

/// Whether files were set aside within [`REPAIR_WINDOW`], by any process.
pub(crate) fn was_recent(directory: &Path) -> bool {
    let time = directory.join(DAMAGED).metadata().and_then(|found| found.modified());
    time.is_ok_and(|time| time.elapsed().is_ok_and(|age| age < REPAIR_WINDOW))
}

/// Deletes the files that were set aside, unless twice their size is free for the new state.
pub(crate) fn free_space(directory: &Path) -> io::Result<()> {
    let (damaged, disk) = (directory.join(DAMAGED), rustix::fs::statvfs(directory)?);
    if disk.f_bavail.saturating_mul(disk.f_frsize) / 2 < size_bytes(&damaged)? {
        tracing::warn!(path = %damaged.display(), "deleting the damaged files to make room");
        fs::remove_dir_all(damaged)?;
    }
    Ok(())
}

fn size_bytes(path: &Path) -> io::Result<u64> {
    let found = path.symlink_metadata()?;
    if !found.is_dir() {
        return Ok(found.len());
    }
    fs::read_dir(path)?.map(|item| size_bytes(&item?.path())).sum()
}

fn has_damaged_attachment(directory: &Path) -> bool {
    matches!(AttachmentFile::new(directory).load(), Err(MachineError::Damaged { .. }))
}

fn files_to_move(directory: &Path) -> io::Result<Vec<OsString>> {
    let names = fs::read_dir(directory)?.map(|item| Ok(item?.file_name()));
    let mut names = names.collect::<io::Result<Vec<_>>>()?;
    names.retain(|name| STAYING.iter().all(|staying| name != staying));
    names.extend(has_damaged_attachment(directory).then(|| ATTACHMENT_FILE.into()));
    Ok(names)
}

fn move_files(directory: &Path) -> io::Result<()> {
    let (unfinished, damaged) = (directory.join(UNFINISHED), directory.join(DAMAGED));
    if damaged.exists() {
        fs::remove_dir_all(&damaged)?;
    }
    fs::create_dir_all(&unfinished)?;
    sync_directory(directory)?;
    for name in files_to_move(directory)? {
        fs::rename(directory.join(&name), unfinished.join(&name))?;
    }
    sync_directory(&unfinished)?;
    sync_directory(directory)?;
    fs::rename(unfinished, damaged)?;
    sync_directory(directory)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interrupted_repair_is_finished() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        fs::create_dir_all(path.join(UNFINISHED).join("first")).unwrap();
        fs::write(path.join("second"), "").unwrap();
        assert!(!was_recent(path));
        prepare(path).unwrap();
        assert!(was_recent(path));
        assert_eq!(fs::read_dir(path).unwrap().count(), 1);
        assert_eq!(fs::read_dir(path.join(DAMAGED)).unwrap().count(), 2);
    }

    #[test]
    fn damaged_files_are_deleted_only_without_free_space() {
        let directory = tempfile::tempdir().unwrap();
        let (path, damaged) = (directory.path(), directory.path().join(DAMAGED));
        fs::create_dir(&damaged).unwrap();
        let disk = rustix::fs::statvfs(path).unwrap();
        for (bytes, stays) in [(1, true), (disk.f_blocks * disk.f_frsize, false)] {
            // A hole takes no space.
            fs::File::create(damaged.join("table")).unwrap().set_len(bytes).unwrap();
            free_space(path).unwrap();
            assert_eq!(damaged.exists(), stays);
        }
    }

    #[test]
    fn repairs_are_limited() {
        let (mut repairs, now) = (Repairs::default(), Instant::now());
        assert!((0..MAX_REPAIRS).all(|_| repairs.allow(now)));
        assert!(!repairs.allow(now));
        assert!(repairs.allow(now + REPAIR_WINDOW));
    }
}
