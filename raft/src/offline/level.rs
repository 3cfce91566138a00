//! Reads the level of a node from its files. The node may be running, and may be of any release.

use std::fs;
use std::path::Path;

use protocol::level::{FLOOR, Level};

use super::read_only::ReadOnlyDisk;
use crate::control::LoggedLevel;
use crate::session::SessionTable;
use crate::snapshots::storage::SnapshotReader;
use crate::wal::{self, Item};

/// Returns the level of the node with this data directory, if that is below the [`FLOOR`].
///
/// Also returns `None` if the node has no entries, or if its log cannot be read.
pub fn below_floor(directory: &Path) -> Option<Level> {
    let saved = of_snapshots(directory);
    if saved >= Some(FLOOR) {
        return None;
    }

    let mut logged: Option<LoggedLevel> = None;
    let mut follow = |item| {
        if let Item::Entry(entry) = item {
            logged.get_or_insert_default().follow(&[entry]);
        }
    };
    wal::inspect(&ReadOnlyDisk::Strict, &directory.join("raft/wal"), &mut follow).ok()?;

    // Meanwhile, a running node may have replaced the raise by a snapshot.
    let level = logged.map(|it| it.highest).max(saved).max(of_snapshots(directory));
    level.filter(|level| *level < FLOOR)
}

fn of_snapshots(directory: &Path) -> Option<Level> {
    let level_of = |file: fs::DirEntry| {
        let mut snapshot = SnapshotReader::open(&ReadOnlyDisk::Strict, &file.path()).ok()?;
        Some(SessionTable::header(&snapshot.session_table().ok()?)?.level)
    };
    fs::read_dir(directory.join("raft/snapshots")).ok()?.flatten().filter_map(level_of).max()
}
