//! One short statement can fill a disk. Once its result is committed, every copy must repeat it, so the leader
//! has to find out while it runs.

use std::path::Path;

use rusqlite::Connection;

/// New pages stand in the WAL and then in the file, and the log needs room, too.
const SHARE_OF_FREE: u64 = 3;
/// Whether such a small batch fits is left to the disk and to the quota.
const MIN_GROWTH_BYTES: u64 = 16 << 20;
/// The same for the writes of one run, which go into the log.
const MIN_WRITES_BYTES: u64 = 1 << 20;
/// The default of SQLite.
const NO_LIMIT: i64 = 0xffff_fffe;

/// Returns the free space of the disk that has this path, if the system tells it.
pub(super) fn free_bytes(path: &Path) -> Option<u64> {
    rustix::fs::statvfs(path).ok().map(|disk| disk.f_bavail.saturating_mul(disk.f_frsize))
}

/// Whether the log has room for these writes. They need it even if the tables do not grow, and no quota holds them back.
pub(super) fn fits_into_log(writes_bytes: usize, free_bytes: Option<u64>) -> bool {
    free_bytes
        .is_none_or(|free| writes_bytes as u64 <= (free / SHARE_OF_FREE).max(MIN_WRITES_BYTES))
}

/// Lets SQLite report a full disk when the tables have grown by their share of `free_bytes`. `None` lifts the limit.
pub(super) fn limit_growth(db: &Connection, free_bytes: Option<u64>) -> rusqlite::Result<()> {
    let read = |pragma| db.prepare_cached(pragma)?.query_one([], |row| row.get::<_, i64>(0));
    let pages = match free_bytes {
        Some(free) => {
            let growth = (free / SHARE_OF_FREE).max(MIN_GROWTH_BYTES).cast_signed();
            read("PRAGMA page_count")? + growth / read("PRAGMA page_size")?
        }
        None => NO_LIMIT,
    };
    db.pragma_update(None, "max_page_count", pages.min(NO_LIMIT))
}
