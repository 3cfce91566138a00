//! When the new tables of the store are merged into the older ones.
//!
//! For writes, that should be rare. But an iterator must search each new table. So they are merged
//! early once the iterators have spent about as much time on them as the merge takes. A large memtable
//! counts as such a table, because an iterator passes all its old values of a key.

use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{Builder, JoinHandle};

use fjall::compaction::Leveled;
use fjall::{Database, Keyspace};
use lsm_tree::AbstractTree;

/// New tables are merged when there are this many. With fjall's defaults, each 12 MiB of changes
/// would rewrite up to 256 MiB.
const NEW_TABLES: u8 = 12;
/// Size of the first level below the new tables.
const LEVEL_BYTES: u64 = 96 << 20;
/// A memtable of this size is large.
const LARGE_MEMTABLE_BYTES: u64 = 512 << 10;
/// An early merge begins after this many searches in new tables.
const SEARCHES: usize = 20_000;

/// The rule for writes.
pub(super) fn usual() -> Arc<Leveled> {
    at(NEW_TABLES)
}

/// The library takes the product of both settings as the size of the first level.
fn at(new_tables: u8) -> Arc<Leveled> {
    let rule = Leveled::default().with_l0_threshold(new_tables);
    Arc::new(rule.with_table_target_size(LEVEL_BYTES / u64::from(new_tables)))
}

/// Dropping it waits for the end of a merge.
#[derive(Default)]
pub(super) struct EarlyMerges(Mutex<(usize, Option<JoinHandle<()>>)>);

impl EarlyMerges {
    pub(super) fn note_iterator(&self, database: &Database, keyspace: &Keyspace) {
        let (searches, thread) = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let tables = keyspace.l0_table_count();
        let is_large = keyspace.tree.active_memtable().size() >= LARGE_MEMTABLE_BYTES;
        let new = tables + usize::from(is_large);
        *searches = if new == 0 { 0 } else { *searches + new };
        if *searches < SEARCHES || thread.as_ref().is_some_and(|it| !it.is_finished()) {
            return;
        }
        let keyspace = keyspace.clone();
        let unused_below = database.supervisor.snapshot_tracker.get_seqno_safe_to_gc();
        let merge = move || {
            let merged = keyspace.tree.compact(at(1), unused_below).map_err(Into::into);
            let merged =
                merged.and_then(|()| if is_large { keyspace.rotate_memtable() } else { Ok(false) });
            // The old tables stay in use. The next usual merge meets the same error, and reports it.
            if let Err(error) = merged {
                tracing::debug!(%error, "cannot merge the new tables early");
            }
        };
        (*searches, *thread) = (0, Builder::new().name("merge".to_owned()).spawn(merge).ok());
    }
}

impl Drop for EarlyMerges {
    fn drop(&mut self) {
        let (_, thread) = self.0.get_mut().unwrap_or_else(PoisonError::into_inner);
        drop(thread.take().map(JoinHandle::join));
    }
}
