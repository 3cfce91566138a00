//! Copies the WAL into the file of the tables, as far as the readers allow.
//!
//! The WAL starts again only at a moment at which nobody reads an older state. While long reads overlap, there is no such
//! moment, and the WAL grows. That costs only disk, so long reads end only when the disk is short.
//!
//! Short queries can overlap for ever, too. So if the WAL is long, and only short queries run, new ones leave a *gap*.

use std::collections::BTreeMap;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use checked_pages::PAGE_BYTES;
use protocol::internal::system::reserve_space;

use super::Database;
use crate::os::mutex::locked;
use crate::tables::sql::{BUSY_LIMIT, CHECKPOINT_PAGES, FILE, Sql, free_bytes};

/// From this size of the WAL on (256 MiB), queries leave a gap.
pub(crate) const LONG_WAL_PAGES: i32 = if cfg!(test) { 5000 } else { 1 << 16 };
/// A gap takes at most this long for each [`LONG_WAL_PAGES`], and never more than [`SHORT_QUERY`].
const GAP: Duration = Duration::from_millis(100);
/// The time for a query while the disk is short.
pub(super) const SHORT_QUERY: Duration = Duration::from_secs(1);
/// After a gap, there is none for this many times its limit.
const GAP_PAUSE_FACTOR: u32 = 20;
const PAUSE: Duration = Duration::from_millis(5);
/// A WAL that has started again keeps this size (64 MiB).
const USUAL_WAL_PAGES: i32 = 1 << 14;
const USUAL_WAL_BYTES: u64 = 64 << 20;
/// Commands alone let the WAL grow to about 16 MiB.
const NEEDED_WAL_BYTES: u64 = 24 << 20;
/// The disk is short if less than this is free, and the WAL is longer than usual. A node then warns of its disk, too.
const LEAST_FREE_BYTES: u64 = 1 << 30;

/// The pages that the WAL had, and how many of them are in the file.
#[derive(Clone, Copy)]
pub(crate) struct Copied {
    pub(crate) all: i32,
    pub(crate) done: i32,
}

/// The queries that read now.
#[derive(Debug, Default)]
pub(super) struct Readers {
    state: Mutex<State>,
    has_changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// When each has begun, by its number. So the oldest is first.
    began: BTreeMap<u64, Instant>,
    count: u64,
    /// New queries wait until then.
    gap_ends: Option<Instant>,
    next_gap: Option<Instant>,
}

/// One of the [`Readers`], until it is dropped.
pub(super) struct Read<'a> {
    readers: &'a Readers,
    number: u64,
    /// Whether it has only the time of a [`SHORT_QUERY`].
    pub(super) lacks_room: bool,
}

impl Drop for Read<'_> {
    fn drop(&mut self) {
        let mut state = locked(&self.readers.state);
        state.began.remove(&self.number);
        if state.gap_ends.is_some() {
            self.readers.has_changed.notify_all();
        }
    }
}

impl Readers {
    /// Begins a gap of at most this time, unless a query has taken longer already. Returns when it ends.
    fn begin_gap(&self, limit: Duration) -> Option<Instant> {
        let mut state = locked(&self.state);
        let now = Instant::now();
        let has_long_read = state.began.values().next().is_some_and(|oldest| *oldest + limit < now);
        if has_long_read || state.next_gap.is_some_and(|next| now < next) {
            return None;
        }

        state.next_gap = Some(now + GAP_PAUSE_FACTOR * limit);
        Some(*state.gap_ends.insert(now + limit))
    }

    fn wait_until(&self, end: Instant, is_over: impl Fn(&State) -> bool) -> MutexGuard<'_, State> {
        let left = end.saturating_duration_since(Instant::now());
        let waited =
            self.has_changed.wait_timeout_while(locked(&self.state), left, |it| !is_over(it));
        waited.unwrap_or_else(PoisonError::into_inner).0
    }

    fn enter(&self, lacks_room: bool) -> Read<'_> {
        let mut state = locked(&self.state);
        if let Some(end) = state.gap_ends {
            drop(state);
            state = self.wait_until(end, |state| state.gap_ends.is_none());
        }

        state.count += 1;
        let number = state.count;
        state.began.insert(number, Instant::now());
        Read { readers: self, number, lacks_room }
    }
}

impl Database {
    /// Call it before the transaction of a query begins.
    pub(super) fn begin_read(&self, sql: &Sql) -> rusqlite::Result<Read<'_>> {
        let Some(Copied { all, done }) = look(sql)? else {
            return Ok(self.readers.enter(self.lacks_room_for_wal()));
        };
        if all <= USUAL_WAL_PAGES.min(LONG_WAL_PAGES) || done == all {
            return Ok(self.readers.enter(false));
        }

        let lacks_room = self.lacks_room_for_wal();
        let limit = if lacks_room {
            SHORT_QUERY
        } else if all - done <= CHECKPOINT_PAGES {
            SHORT_QUERY.min(GAP * (all / LONG_WAL_PAGES).unsigned_abs())
        } else {
            // To copy so many pages is left to the thread of the checkpoints.
            Duration::ZERO
        };
        let is_copied = !limit.is_zero() && self.leave_gap(sql, limit)?;
        Ok(self.readers.enter(lacks_room && !is_copied))
    }

    /// Returns whether the whole WAL is in the file now.
    fn leave_gap(&self, sql: &Sql, limit: Duration) -> rusqlite::Result<bool> {
        // No gap helps while a snapshot, a comparison or a cursor reads.
        let is_pinned = Arc::strong_count(&self.copying) > 1;
        let Some(end) = (!is_pinned).then(|| self.readers.begin_gap(limit)).flatten() else {
            return Ok(false);
        };

        let is_quiet =
            self.readers.wait_until(end, |state| state.began.is_empty()).began.is_empty();
        let is_copied = if is_quiet { copy_all(sql, end) } else { Ok(false) };

        locked(&self.readers.state).gap_ends = None;
        self.readers.has_changed.notify_all();
        is_copied
    }

    /// Whether the WAL has grown, and the disk has little room for more.
    pub(super) fn lacks_room_for_wal(&self) -> bool {
        self.wal_bytes() > USUAL_WAL_BYTES && self.is_disk_short()
    }

    fn wal_bytes(&self) -> u64 {
        self.path.with_file_name(format!("{FILE}-wal")).metadata().map_or(0, |wal| wal.len())
    }

    fn is_disk_short(&self) -> bool {
        free_bytes(&self.path).is_some_and(|free| free < LEAST_FREE_BYTES)
    }

    /// Shrinks a WAL that has filled the disk, if its readers have ended. The next commit would do that, but a full disk admits none.
    pub(crate) fn give_room_back(&self, writer: &Sql) -> rusqlite::Result<()> {
        if !writer.db.is_autocommit() || self.wal_bytes() <= NEEDED_WAL_BYTES {
            return Ok(());
        }

        // The WAL goes only when the file has its new pages, too. So their room is taken while there is some.
        let pages: u32 = writer.own("PRAGMA page_count")?.query_one([], |row| row.get(0))?;
        if let Ok(file) = self.open_file()
            && let Ok(now) = file.metadata()
            && let Some(growth @ 1..) =
                (u64::from(pages) * PAGE_BYTES as u64).checked_sub(now.len())
        {
            reserve_space(&file, now.len(), growth);
        }

        if self.is_disk_short() {
            writer.db.busy_timeout(Duration::ZERO)?;
            shrink(writer);
            writer.db.busy_timeout(BUSY_LIMIT)?;
        }
        Ok(())
    }
}

/// Gives the space of the WAL back, unless a reader needs it for longer than SQLite waits.
pub(crate) fn shrink(sql: &Sql) {
    drop(checkpoint(sql, "PRAGMA wal_checkpoint(TRUNCATE)"));
}

/// Returns whether the whole WAL was in the file before `end`.
///
/// The pages of a command that commits during a copy are not part of that copy. So while commands go on, only a commit
/// can copy the last pages, and a copy of this thread would be in its way.
#[allow(clippy::disallowed_methods, reason = "SQLite does not tell the end of another checkpoint")]
fn copy_all(sql: &Sql, end: Instant) -> rusqlite::Result<bool> {
    let mut earlier_pages = None;
    while Instant::now() < end {
        if let Some(Copied { all, done }) = look(sql)? {
            let earlier = earlier_pages.replace(all);
            let has_started_again = earlier.is_some_and(|earlier| all < earlier);
            if done == all || has_started_again {
                return Ok(true);
            } else if earlier == Some(all) {
                copy(sql)?;
                earlier_pages = None;
                continue;
            }
        }
        std::thread::sleep(PAUSE);
    }
    Ok(look(sql)?.is_some_and(|Copied { all, done }| done == all))
}

/// Returns `None` while another connection makes a checkpoint.
fn look(sql: &Sql) -> rusqlite::Result<Option<Copied>> {
    checkpoint(sql, "PRAGMA wal_checkpoint(NOOP)")
}

/// Copies the pages that no reader holds back. Returns `None` if another connection is doing that.
pub(crate) fn copy(sql: &Sql) -> rusqlite::Result<Option<Copied>> {
    checkpoint(sql, "PRAGMA wal_checkpoint(PASSIVE)")
}

fn checkpoint(sql: &Sql, pragma: &'static str) -> rusqlite::Result<Option<Copied>> {
    let (is_busy, all, done) =
        sql.own(pragma)?.query_one([], |row| <(bool, i32, i32)>::try_from(row))?;
    Ok((!is_busy).then_some(Copied { all, done }))
}
