//! The file with which an operator holds the [level](protocol::level).
//!
//! It is a file, because the hold must begin while the old release still runs. That release knows no
//! such command, refuses an unknown setting, and keeps its environment during `outrigger upgrade`.
//! But it ignores a file. The file lies beside `raft/`, so it stays when the node starts over.
//! *Cost:* each node has its own.
//!
//! No level below the [`FLOOR`] can be held. A node with such data and the file refuses to start, and so keeps the way back open.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use protocol::level::FLOOR;
use protocol::task::spawn_blocking;

use super::{RunError, Stored};
use crate::chores::next_round;
use crate::consensus::Index;
use crate::control::LoggedLevel;
use crate::fatal::FatalError;
use crate::session::SessionTable;
use crate::wal::{ReadError, Wal};

/// Its content has no meaning.
const FILE: &str = "hold-level";
const INTERVAL: Duration = Duration::from_millis(250);
/// Size of the entries that are read at once.
const READ_BYTES: usize = 4 << 20;

/// Returns whether the node with this data directory holds the level. In doubt it does, because a
/// raise cannot be undone.
fn is_held(directory: &Path) -> bool {
    !fs::symlink_metadata(directory.join(FILE)).is_err_and(|it| it.kind() == ErrorKind::NotFound)
}

/// Returns what the stored data says about the level. It reads the log only until it finds the floor.
fn logged_level(wal: &mut Wal, table: Option<&SessionTable>) -> Result<LoggedLevel, ReadError> {
    let mut logged = LoggedLevel::after(table.map_or(0, SessionTable::level));
    let mut next = table.map_or(Index(0), SessionTable::last_index).next().max(wal.first_index());
    while logged.highest < FLOOR && next <= wal.last().index {
        let entries = wal.read(next, wal.last().index, READ_BYTES)?;
        logged.follow(&entries);
        next = entries.last().expect("a read returns at least one entry").id.index.next();
    }
    Ok(logged)
}

/// Returns the level of the stored data, unless an operator holds it below the floor. The first leader would raise it for good.
pub(super) fn check(directory: &Path, stored: &mut Stored) -> Result<LoggedLevel, RunError> {
    let logged =
        logged_level(&mut stored.wal, stored.session_table.as_ref()).map_err(FatalError::from)?;
    let has_data = stored.restored.last.index > Index(0);
    if has_data && logged.highest < FLOOR && is_held(directory) {
        return Err(RunError::HeldBelowFloor {
            directory: directory.to_owned(),
            level: logged.highest,
        });
    }
    Ok(logged)
}

/// Begins or ends the hold of the node with this data directory, durably. The node need not run.
///
/// # Errors
/// The directory cannot be changed.
pub fn set(directory: &Path, holds: bool) -> io::Result<()> {
    let file = directory.join(FILE);
    let changed = if holds { File::create_new(file).map(drop) } else { fs::remove_file(file) };
    let needless = if holds { ErrorKind::AlreadyExists } else { ErrorKind::NotFound };
    changed.or_else(|error| if error.kind() == needless { Ok(()) } else { Err(error) })?;
    File::open(directory)?.sync_all()
}

/// Returns whether this node holds the level, and the task that keeps the answer current.
pub(super) fn watch(directory: PathBuf) -> (Arc<AtomicBool>, impl Future<Output = ()>) {
    let holds = Arc::new(AtomicBool::new(is_held(&directory)));
    let current = Arc::clone(&holds);
    let task = async move {
        let mut logged = false;
        loop {
            let directory = directory.clone();
            let holds = spawn_blocking(move || is_held(&directory)).await.unwrap_or(true);
            current.store(holds, Ordering::Relaxed);
            match (std::mem::replace(&mut logged, holds), holds) {
                (false, true) => tracing::info!("this node holds the level"),
                (true, false) => tracing::info!("this node no longer holds the level"),
                (false, false) | (true, true) => {}
            }
            next_round(INTERVAL).await;
        }
    };
    (holds, task)
}
