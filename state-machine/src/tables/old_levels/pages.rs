//! Gives the pages of a file of the first format their checksums, by copying its rows into a new file.
//!
//! The format of a file is no part of the replicated state, so each node does this alone, before it uses the file. Damage from
//! before must not get valid checksums. So the old file is checked first, with its indexes, and the rows of both are compared.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Instant;

use crate::machine::MachineError;
use crate::tables::reads::queries::used_bytes;
use crate::tables::sql::{Sql, failure, free_bytes};
use crate::tables::storage::{checksum, file, vacuum};

const DOING: &str = "giving the tables checksums";
/// Removed at a start, like the other copies.
const CONVERTED: &str = "copy-converted";

/// Returns a new file with the same rows, unless this closed file has checksums already. The file itself keeps its rows,
/// so the work begins again after a crash.
pub(crate) fn with_checksums(path: &Path) -> Result<Option<PathBuf>, MachineError> {
    let old = Sql::existing(path).map_err(failure(DOING))?;
    if checked_pages::Pages::of(path).is_some() {
        return Ok(None);
    }
    file::check_format(&old, path)?;

    // The copy turns the syncs of this connection off. So its end must find nothing in the WAL.
    let checkpoint = old.db.query_one("PRAGMA wal_checkpoint(TRUNCATE)", [], |_| Ok(()));
    checkpoint.map_err(failure(DOING))?;

    let began = Instant::now();
    let bytes = used_bytes(&old).map_err(failure(DOING))?.cast_unsigned();
    check_room(bytes, free_bytes(path))?;
    tracing::info!(bytes, "the tables are of an earlier release, and get checksums");

    checksum::check_structure(&old.db, "integrity_check").map_err(failure(DOING))?;
    let rows_before = checksum::of_rows(&old).map_err(failure(DOING))?;
    let copy = vacuum::copy_now(old, path)?;
    if mark_and_sum(&copy.path).map_err(failure(DOING))? != rows_before {
        return Err(MachineError::storage(DOING)(io::Error::other("the new file has other rows")));
    }

    let new = path.with_file_name(CONVERTED);
    std::fs::rename(&copy.path, &new).map_err(MachineError::storage(DOING))?;
    tracing::info!(took_ms = began.elapsed().as_millis(), "the tables now have checksums");
    Ok(Some(new))
}

/// Converts a file that is not in use yet, and that no later process needs.
pub(crate) fn add_checksums(path: &Path) -> Result<(), MachineError> {
    let Some(new) = with_checksums(path)? else { return Ok(()) };
    std::fs::rename(new, path).map_err(MachineError::storage(DOING))
}

/// The pages of the new file hold a little less, and SQLite needs some room to sort.
fn check_room(used_bytes: u64, free_bytes: Option<u64>) -> Result<(), MachineError> {
    let needed = used_bytes + used_bytes / 4;
    let Some(free) = free_bytes.filter(|free| *free < needed) else { return Ok(()) };
    let reason = format!(
        "the tables are of an earlier release, and are copied once. That needs {} MiB, but their disk has {} MiB free. \
         Free some disk space",
        needed.div_ceil(1 << 20),
        free >> 20
    );
    Err(MachineError::storage(DOING)(io::Error::new(ErrorKind::StorageFull, reason)))
}

/// Names the format in the new file, and returns the checksum of its rows.
fn mark_and_sum(new: &Path) -> rusqlite::Result<u64> {
    let new = Sql::existing(new)?;
    new.db.pragma_update(None, "user_version", file::CHECKED)?;
    checksum::of_rows(&new)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_disk_is_told_how_much_it_lacks() {
        check_room(100 << 20, Some(125 << 20)).unwrap();
        let error = check_room(100 << 20, Some(124 << 20)).unwrap_err();
        assert!(error.is_disk_full());
        assert!(error.to_string().contains("needs 125 MiB, but their disk has 124 MiB"), "{error}");
    }
}
