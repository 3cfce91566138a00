//! `last_insert_rowid()` and `changes()`, which tell about the earlier statements of the same run.
//!
//! SQLite counts for the connection, which other runs and the node use, too. So the node keeps the values of a run,
//! and the log has them for each statement that may ask. Only unsafe code could set SQLite's values directly, and functions
//! of our own would not follow the statements within a trigger. So a write to a temporary table sets them.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::Relaxed};

use super::Sql;
use super::guard::COUNTERS;
use super::tokens::{calls, code, has_word};
use super::writes::Counters;

/// Notices a new row that has the same rowid as the last one of the connection.
#[derive(Default)]
pub(super) struct SameRowid {
    rowid: AtomicI64,
    is_seen: AtomicBool,
}

impl SameRowid {
    pub(super) fn note_insert(&self, rowid: i64) {
        if rowid == self.rowid.load(Relaxed) {
            self.is_seen.store(true, Relaxed);
        }
    }
}

impl Sql {
    /// Call it at the beginning of a run or a migration, and before a copy repeats a statement.
    pub(crate) fn set_counters(&self, counters: Counters) {
        self.counters.set(counters);
    }

    /// Call it before a statement of the program. Returns the values that the statement can see.
    pub(crate) fn show_counters(&self, text: &str) -> rusqlite::Result<Counters> {
        let may_ask = self.schema.get().asks_counters
            || COUNTERS.iter().any(|it| has_word(text, it)) && calls(text, &COUNTERS);
        let shown = if may_ask { self.counters.get() } else { Counters::default() };
        if may_ask {
            // FTS5 writes what it has gathered at the next savepoint, and that would count, too.
            self.execute_own("SAVEPOINT counters")?;
            self.execute_own("RELEASE counters")?;
            self.db
                .execute_batch("CREATE TEMP TABLE IF NOT EXISTS outrigger_counters (one UNIQUE)")?;
            let insert = "WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < ?2) \
                          REPLACE INTO temp.outrigger_counters (rowid, one) SELECT ?1, 1 FROM n";
            self.own(insert)?.execute([shown.last_rowid, shown.changes.cast_signed()])?;
            if shown.changes == 0 {
                self.execute_own("DELETE FROM temp.outrigger_counters WHERE false")?;
            }
        }
        self.same_rowid.rowid.store(self.db.last_insert_rowid(), Relaxed);
        self.same_rowid.is_seen.store(false, Relaxed);
        Ok(shown)
    }

    /// Call it directly after a statement that can write, if that has succeeded. Returns how many rows it has changed.
    pub(crate) fn read_counters(&self, text: &str) -> u64 {
        // `DROP TABLE IF EXISTS` can write, too, but leaves the count of some earlier statement.
        let Some(first) = code(text)
            .next()
            .filter(|it| it.is(&["INSERT", "REPLACE", "UPDATE", "DELETE", "WITH"]))
        else {
            return 0;
        };
        let (rowid, changes) = (self.db.last_insert_rowid(), self.db.changes());
        let is_new = rowid != self.same_rowid.rowid.load(Relaxed)
            || self.same_rowid.is_seen.load(Relaxed) && !first.is(&["UPDATE", "DELETE"]);
        let last_rowid = if is_new { rowid } else { self.counters.get().last_rowid };
        self.counters.set(Counters { last_rowid, changes });
        changes
    }
}
